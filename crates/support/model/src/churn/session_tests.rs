//! Compares the traces of `sessions` rules with the exact distributions, and with the steady state of a renewal process.

use std::time::Duration;

use super::{ChurnTrace, ExpandOptions, NodeAction, expand_for_job};
use crate::distribution::tests::{Cdf, assert_fits, lengths, limited_mean};
use crate::groups::Group;
use crate::script::{LeaveMode, Script};

const S: fn(u64) -> Duration = Duration::from_secs;

fn try_expand(text: &str, nodes: Option<u32>, groups: &[&str]) -> Result<ChurnTrace, String> {
    let script = Script::parse_for_job(text).map_err(|error| error.to_string())?;
    let groups: Vec<Group> = groups.iter().map(|group| group.parse().unwrap()).collect();
    let expanded =
        expand_for_job(&script, nodes, &groups, |_, _| Err("no sites".into()), &ExpandOptions::default());
    expanded.map(|expanded| expanded.trace).map_err(|error| error.to_string())
}

fn expand(text: &str, nodes: u32) -> ChurnTrace {
    try_expand(text, Some(nodes), &[]).unwrap()
}

/// Each distribution as that of the sessions, with the next one for the downtimes.
fn pairs() -> impl Iterator<Item = (String, Cdf, Cdf)> {
    let mut downtimes = lengths();
    downtimes.rotate_left(1);
    let pairs = lengths().into_iter().zip(downtimes);
    pairs.map(|((up, of_up), (down, of_down))| (format!("{up} downtimes {down}"), of_up, of_down))
}

#[test]
fn lengths_in_a_trace_follow_the_exact_cdf() {
    for (model, of_sessions, of_downtimes) in pairs() {
        let trace = expand(&format!("from 0s to 2h sessions {model}"), 150);
        let (mut sessions, mut downtimes) = (Vec::new(), Vec::new());
        // Those that begin in the first hour are chosen regardless of their length. The end cuts off almost none of them.
        let is_early = |at: Duration| !at.is_zero() && at < S(3600);
        for line in trace.lines() {
            for (index, session) in line.iter().enumerate() {
                let end = session.end.map_or(S(7200), |(at, _)| at);
                let next = line.get(index + 1).map_or(S(7200), |next| next.start);
                sessions.extend(is_early(session.start).then(|| (end - session.start).as_secs_f64()));
                downtimes.extend(is_early(end).then(|| (next - end).as_secs_f64()));
            }
        }
        assert_fits(sessions, of_sessions, 1e-6, &model);
        assert_fits(downtimes, of_downtimes, 1e-6, &model);
    }
}

/// Checks the population and the departures in periods that double in length, from the first second on.
fn assert_steady(trace: &ChurnTrace, from: Duration, live: f64, mean_session: f64, what: &str) {
    let schedule = trace.schedule();
    for (begin, end) in [(0, 1), (1, 2), (2, 4), (4, 8), (8, 16), (16, 32), (32, 64), (64, 128)] {
        let population = f64::from(trace.population(from + S(begin)));
        assert!((population - live).abs() < 4.5 * live.sqrt(), "{what}: {population} nodes at {begin}s");
        let inside =
            schedule.events().iter().filter(|event| event.at > from + S(begin) && event.at <= from + S(end));
        let departures = inside.filter(|event| event.action != NodeAction::Start).count() as f64;
        let expected = live * (end - begin) as f64 / mean_session;
        assert!(
            (departures - expected).abs() < 4.5 * expected.sqrt(),
            "{what}: {departures} departures instead of {expected} from {begin}s"
        );
    }
}

#[test]
fn population_and_departures_are_steady_from_the_first_second() {
    for (model, of_sessions, of_downtimes) in pairs() {
        let (up, down) = (limited_mean(&of_sessions, 1e6), limited_mean(&of_downtimes, 1e6));
        let open = expand(&format!("from 0s to 130s sessions {model}"), 10_000);
        assert_steady(&open, S(0), 10_000.0, up, &model);
        let group =
            try_expand(&format!("from 9s to 140s sessions of a {model}"), None, &["a=10000"]).unwrap();
        assert_steady(&group, S(9), 10_000.0 * up / (up + down), up, &model);
    }
}

#[test]
fn without_downtimes_a_new_node_replaces_each_one() {
    let trace = expand("from 0s to 130s sessions weibull(shape 0.5, mean 2m) gracefully", 10_000);
    assert_steady(&trace, S(0), 10_000.0, 120.0, "weibull");
    assert!([0, 1, 60, 200].iter().all(|at| trace.population(S(*at)) == 10_000));
    let is_single = |line: &Vec<super::NodeSession>| {
        line.len() == 1 && line[0].end.is_none_or(|(_, leave)| leave == LeaveMode::Graceful)
    };
    assert!(trace.lines().iter().all(is_single));
}

const MODEL: &str = "exponential(mean 1m) downtimes exponential(mean 1m)";

#[test]
fn nodes_return_unless_the_script_sets_a_replacement_ratio() {
    let twice = format!("from 0s to 1h sessions {MODEL}\nfrom 1h to 2h sessions {MODEL}");
    assert!((200..230).contains(&expand(&twice, 100).nodes()));
    let replaced = expand(&format!("at 0s set replacement ratio 100%\nfrom 0s to 1h sessions {MODEL}"), 100);
    assert!(replaced.lines().iter().all(|line| line.len() == 1));
}

#[test]
fn other_rules_act_before_and_after_the_period() {
    let text = format!(
        "from 0s to 1m join 100\nfrom 1m to 5m sessions {MODEL}\nat 5m leave 50%\nat 6m join 7\nat 7m stop"
    );
    let trace = try_expand(&text, None, &[]).unwrap();
    let before = trace.population(S(300) - Duration::from_micros(1));
    assert_eq!([60, 300, 360, 420].map(|at| trace.population(S(at))), [100, before / 2, before / 2 + 7, 0]);
}

#[test]
fn a_group_keeps_members_that_are_never_up() {
    let trace = try_expand(&format!("from 0s to 1s sessions of b {MODEL}"), None, &["a=3", "b=200"]).unwrap();
    assert_eq!((trace.nodes(), trace.population(S(0))), (203, 103));
    assert!(trace.to_string().starts_with("0\n0\n0\n"));
    // Which members are down has nothing to do with their positions, and so with their sites.
    let absent = trace.lines()[..103].iter().filter(|line| line.is_empty()).count();
    assert!((30..70).contains(&absent), "{absent}");
    assert_eq!(ChurnTrace::parse(&trace.to_string()), Ok(trace));

    let rare = "from 0s to 1s sessions of b exponential(mean 1s) downtimes exponential(mean 9d)";
    assert_eq!(try_expand(rare, None, &["a=1", "b=2"]).unwrap().to_string(), "0\nnever\nnever\n");
    assert!(try_expand(rare, None, &["b=2"]).unwrap_err().contains("no node ever starts"));
}

#[test]
fn a_rule_is_written_as_it_was_read() {
    let text = format!("from 0s to 60s sessions of clients {MODEL} gracefully\n");
    assert_eq!(Script::parse_for_job(&text).unwrap().to_string(), text);
}

#[test]
fn mistakes_name_their_place() {
    let rule = format!("from 0s to 1h sessions {MODEL}");
    for (text, nodes, groups, expected) in [
        (format!("at 0s sessions {MODEL}"), Some(5), &[][..], "1:7: `sessions` needs a period"),
        ("from 0s to 1h sessions".into(), Some(5), &[], "1:23: expected a distribution"),
        (
            "from 0s to 1h sessions pareto(shape 1, scale 1m)".into(),
            Some(5),
            &[],
            "1:24: this distribution has no",
        ),
        (format!("{rule} churn 5%"), Some(5), &[], "expected the end of the line"),
        (rule.clone(), None, &[], "1:15: no node is live at 0s"),
        (format!("{rule}\nat 5m leave 1"), Some(5), &[], "2:7: this overlaps the sessions in line 1"),
        (format!("from 0s to 1m join 9\n{rule}"), Some(5), &[], "1:15: this overlaps the sessions in line 2"),
        (format!("{rule}\n{rule}"), Some(5), &[], "overlaps the sessions"),
        (format!("at 0s set max population 6\n{rule}"), Some(5), &[], "more than 6 nodes"),
        ("from 0s to 1h sessions of a exponential(mean 1m)".into(), None, &["a=5"], "add `downtimes`"),
    ] {
        let error = try_expand(&text, nodes, groups).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn endless_churn_is_refused() {
    for model in ["exponential(mean 1s)", "exponential(mean 1s) downtimes exponential(mean 9000d)"] {
        let error = try_expand(&format!("from 0s to 9000d sessions {model}"), Some(99), &[]).unwrap_err();
        assert!(error.contains("more than 5000000 starts and stops"), "{error}");
    }
}
