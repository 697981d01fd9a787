//! Properties of all traces and scripts.

use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::script::{ChurnAction, ChurnRate, ChurnRule, LeaveMode, NodeAmount, RuleTime, Script, SourceSpan};

const S: fn(u64) -> Duration = Duration::from_secs;

fn amount() -> impl Strategy<Value = NodeAmount> {
    prop_oneof![
        (0u32..40).prop_map(|n| NodeAmount::Nodes(n.into())),
        // Greater percentages would reach the bound of starts and stops after a few rules, which takes
        // minutes.
        (0u32..1000).prop_map(|n| NodeAmount::Percent(f64::from(n) / 8.0)),
    ]
}

fn leave() -> impl Strategy<Value = LeaveMode> {
    prop_oneof![Just(LeaveMode::Crash), Just(LeaveMode::Graceful)]
}

fn rule() -> impl Strategy<Value = ChurnRule> {
    let when = prop_oneof![
        (0u64..100_000).prop_map(|at| RuleTime::At(Duration::from_millis(at * 10))),
        (0u64..100_000, 1u64..60_000).prop_map(|(from, length)| {
            RuleTime::During(Duration::from_millis(from * 10), Duration::from_millis((from + length) * 10))
        }),
    ];
    let action = prop_oneof![
        1 => (20u32..60).prop_map(|n| ChurnAction::MaxPopulation(NodeAmount::Nodes(n.into()))),
        1 => (0u32..=100).prop_map(|n| ChurnAction::ReplacementRatio(n.into())),
        5 => amount().prop_map(ChurnAction::Join),
        3 => (amount(), leave()).prop_map(|(amount, leave)| ChurnAction::Leave(amount, leave)),
        3 => Just(ChurnAction::Const),
        1 => leave().prop_map(ChurnAction::Stop),
    ];
    let churn = (amount(), proptest::option::of(10u64..600), leave())
        .prop_map(|(amount, per, leave)| ChurnRate { amount, per: per.map(S), leave });
    let span = SourceSpan { line: 1, text: String::new(), from: 0, to: 0 };
    (when, action, proptest::option::of(churn)).prop_map(move |(when, action, churn)| ChurnRule {
        when,
        action,
        churn,
        group: None,
        span: span.clone(),
    })
}

fn rules() -> impl Strategy<Value = Script> {
    (proptest::collection::vec(rule(), 1..12), proptest::option::of(any::<u64>()))
        .prop_map(|(rules, seed)| Script { churn: rules, faults: Vec::new(), groups: Vec::new(), seed })
}

fn trace() -> impl Strategy<Value = ChurnTrace> {
    let line = (proptest::collection::vec((1u64..5_000_000, leave()), 1..8)).prop_map(|steps| {
        let mut at = Duration::ZERO;
        let times: Vec<_> = steps
            .into_iter()
            .map(|(step, leave)| {
                at += Duration::from_micros(step - 1) + Duration::from_micros(u64::from(!at.is_zero()));
                (at, leave)
            })
            .collect();
        let pairs = times.chunks(2);
        pairs.map(|pair| NodeSession { start: pair[0].0, end: pair.get(1).copied() }).collect::<Vec<_>>()
    });
    proptest::collection::vec(line, 1..20).prop_filter_map("strictly increasing", ChurnTrace::new)
}

proptest! {
    #[test]
    fn traces_are_read_as_written(trace in trace()) {
        prop_assert_eq!(ChurnTrace::parse(&trace.to_string()).unwrap(), trace);
    }

    #[test]
    fn scripts_are_read_as_written(script in rules()) {
        let again = Script::parse(&script.to_string()).unwrap();
        prop_assert_eq!(again.to_string(), script.to_string());
        prop_assert_eq!(again.seed, script.seed);
        for (a, b) in again.churn.iter().zip(&script.churn) {
            prop_assert_eq!((a.when, &a.action, a.churn), (b.when, &b.action, b.churn));
        }
    }

    #[test]
    fn populations_stay_in_their_bounds(script in rules(), seed: u64, latest_wins: bool, least in 0u64..30) {
        let settings = ExpandOptions {
            seed: Some(seed), latest_wins, repair: true, ignore_empty: true,
            allow_creation: true, min_offline: S(least), min_online: S(least / 2), numbers: None, returning_share: 0.5,
            max_nodes: None,
        };
        let Ok(expansion) = expand(&script, &settings) else { return Ok(()) };
        prop_assert_eq!(&expand(&script, &settings).unwrap(), &expansion);
        // A trace accepts only sessions that alternate and times that increase.
        let trace = expansion.trace;
        let again = ChurnTrace::new(trace.lines().to_vec());
        prop_assert_eq!(again.as_ref(), Some(&trace));
        let schedule = trace.schedule();
        let mut up = vec![false; trace.nodes() as usize];
        for event in schedule.events() {
            let node = &mut up[event.node as usize - 1];
            prop_assert_eq!(*node, event.action != NodeAction::Start);
            *node = !*node;
        }
        let ordered = order_rules(&script, &settings).unwrap().rules;
        let mut most = u32::MAX;
        let mut limits: Vec<(Duration, u32)> = vec![(Duration::ZERO, most)];
        for rule in &ordered {
            if let ChurnAction::MaxPopulation(NodeAmount::Nodes(n)) = rule.action {
                most = n as u32;
                limits.push((rule.when.start(), most));
            }
        }
        for (at, population) in stats::population_steps(schedule.events()) {
            let limit = limits[..limits.partition_point(|limit| limit.0 <= at)].last().unwrap().1;
            prop_assert!(population <= limit, "{} of {} at {:?}", population, limit, at);
        }
        for sessions in trace.lines() {
            for pair in sessions.windows(2) {
                let pause = pair[1].start - pair[0].end.unwrap().0;
                prop_assert!(pause >= S(least));
            }
        }
    }

    #[test]
    fn reading_never_panics(text in "[ -~\\n]{0,80}", words in proptest::collection::vec(
        prop_oneof!["at", "from", "to", "join", "churn", "%", "per", "set", "max", "pop", "5", "2.5", "s", "m",
            "\\(", "\\)", "\\*", "\\+", "-", "and", ",", "stop", "/\\*", "\\*/", "//", "é", "\\n", " "], 0..30)) {
        let _ = Script::parse(&text).map_err(|error| error.excerpt());
        let joined = words.concat();
        let spaced = words.join(" ");
        for text in [joined, spaced] {
            let _ = Script::parse(&text).map_err(|error| error.excerpt());
            let _ = ChurnTrace::parse(&text).map_err(|error| error.excerpt());
        }
    }
}
