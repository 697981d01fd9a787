use std::time::Duration;

use super::{Due, FaultEvent, FaultPlan, OccurrenceId, Order, Scenario, ScenarioConfig};
use crate::faults::{Fault, NodeSet};
use crate::script::Script;
use crate::seed::Seed;

const S: fn(u64) -> Duration = Duration::from_secs;

/// Each form of each fault, and its canonical text.
const FORMS: &[(&str, &str)] = &[
    ("from 60s to 90s partition {1..5} from rest", "from 60s to 90s partition {1..5} from rest"),
    ("from 1s to 2s partition 50%", "from 1s to 2s partition 50% from rest"),
    ("at 1s partition {1} from {2, 3} from {4..6}", "at 1s partition {1} from {2, 3} from {4..6}"),
    ("at 1s drop between node 3 and all", "at 1s drop between {3} and all"),
    ("at 1s drop", "at 1s drop between all and all"),
    ("from 10s to 20s loss 5% between A and B one-way", "from 10s to 20s loss 5% from A to B"),
    ("at 1s lose 0.5% of {3}", "at 1s loss 0.5% between {3} and all"),
    ("at 1s delay 50ms from A to rest", "at 1s delay 50ms from A to rest"),
    ("at 1s delay 50ms to 1s", "at 1s delay 50ms to 1s between all and all"),
    ("at 1s jitter 5ms", "at 1s jitter 5ms between all and all"),
    ("at 1s duplicate 1%", "at 1s duplicate 1% between all and all"),
    ("at 1s reorder 10% by 20ms", "at 1s reorder 10% by 20ms between all and all"),
    ("at 1s corrupt 1%", "at 1s corrupt 1% between all and all"),
    ("at 1s bandwidth 1Mbps between A and B", "at 1s bandwidth 1Mbps between A and B"),
    ("at 1s refuse connections from all to {2}", "at 1s refuse connections from all to {2}"),
    ("at 1s full backlog of {2}", "at 1s full backlog of {2}"),
    ("at 1s reset connections", "at 1s reset connections between all and all"),
    ("at 1s slow names by 200ms of {2}", "at 1s slow names by 200ms of {2}"),
    ("at 1s no names on {2}", "at 1s no names of {2}"),
    ("at 1s no sockets of {2}", "at 1s no sockets of {2}"),
    ("at 1s pause 2 for 3s", "from 1s to 4s pause 2"),
    ("at 30s crash 10%", "at 30s crash 10%"),
    ("at 30s crash {1..3} silently for 10s", "from 30s to 40s crash {1..3} silently"),
    ("at 30s crash 1 gracefully without its files", "at 30s crash 1 gracefully without files"),
    ("at 30s restart 10% with files", "at 30s restart 10%"),
    ("at 30s restart all without files", "at 30s restart all without files"),
    ("at 1s slow {3} by 10 times", "at 1s slow {3} by 10 times"),
    ("at 1s clock of {3} ahead 200ms", "at 1s clock of {3} ahead 200ms"),
    ("at 1s clock of {3} behind 2s", "at 1s clock of {3} behind 2s"),
    ("at 1s clock of all fast 1%", "at 1s clock of all fast 1%"),
    ("at 1s clock of all slow 0.02%", "at 1s clock of all slow 0.02%"),
    ("at 1s full disk of {3}", "at 1s full disk of {3}"),
    ("at 1s read errors 10% of {3}", "at 1s read errors 10% of {3}"),
    ("at 1s write errors 10% of {3}", "at 1s write errors 10% of {3}"),
    ("at 1s slow disk by 10ms of {3}", "at 1s slow disk by 10ms of {3}"),
    (
        "from 1m to 2m every 20s for 5s partition A from B",
        "from 60s to 120s every 20s for 5s partition A from B",
    ),
];

const GROUPS: &str = "group A = {1, 2}\ngroup B = 3\n";

fn parse(rule: &str) -> Script {
    let text = format!("{GROUPS}{rule}\n");
    Script::parse(&text).unwrap_or_else(|error| panic!("{rule}: {error}\n{}", error.excerpt()))
}

#[test]
fn every_kind_is_read_and_written() {
    for (rule, canonical) in FORMS {
        let script = parse(rule);
        assert_eq!(script.to_string(), format!("{GROUPS}{canonical}\n"));
        let again = Script::parse(&script.to_string()).unwrap();
        assert_eq!((again.faults[0].fault == script.faults[0].fault, again.faults[0].when), {
            (true, script.faults[0].when)
        });
    }
    let mut names: Vec<&str> = FORMS.iter().map(|(rule, _)| parse(rule).faults[0].fault.name()).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), 24, "{names:?}");
}

#[test]
fn errors_name_their_place() {
    let of = |text: &str| {
        let error = Script::parse(text).map(|script| FaultPlan::new(&script, 9, Seed::new(1)));
        let error = match error {
            Ok(planned) => planned.err().unwrap_or_else(|| panic!("{text} is accepted")),
            Err(error) => error,
        };
        (error.line, error.column, error.message)
    };
    let cases = [
        ("at 1s loss 5", 12, "expected a percentage between 0% and 100%"),
        ("at 1s loss 101%", 12, "expected a percentage between 0% and 100%"),
        ("at 1s loss 5% between {1}", 26, "expected `and` here"),
        ("at 1s partition all", 20, "one side of a partition can't be `all`"),
        ("at 1s partition {1..3} from {3..5}", 7, "node 3 is on two sides of this partition"),
        ("at 1s partition rest from rest", 7, "only one part of a rule can be the rest"),
        ("at 1s pause {5..3}", 14, "this range ends before it begins"),
        ("at 1s pause {0}", 14, "expected a node number (1 or more), found `0}`"),
        ("at 1s pause {3..12}", 7, "there is no node 12: the run has 9"),
        ("at 1s pause left", 7, "the script has no group `left`; define it with `group left = {1..5}`"),
        ("from 1s to 2s restart 1", 15, "restart is instantaneous, so it takes `at` and no duration"),
        ("at 1s slow {1} by 0.5 times", 19, "the factor must be between 1 and 1000000"),
        ("at 1s clock of {1} late", 20, "expected `ahead` or `behind` or `fast` or `slow`, found `late`"),
        (
            "at 1s bandwidth 10MB",
            17,
            "`10MB` is not a rate such as 10Mbps or 125MB/s (units: bps, kbps, Mbps or Gbps for bits, kB/s, MB/s or MiB/s for bytes)",
        ),
        ("at 1s every 2s for 1s drop", 7, "`every` needs a period (`from ... to ...`)"),
        ("from 1s to 9s every 2s for 3s drop", 15, "each repetition would overlap the next"),
        ("from 1s to 9s drop for 3s", 20, "`for` only works with `at`, and this rule already has a period"),
        ("group rest = {1}", 7, "`rest` is a reserved word"),
        ("at 1s pause \"New York", 13, "this quote is never closed"),
        ("at 1s pause 1 where x", 21, "expected Lua code between two backquotes, found `x`"),
        ("at 1s pause rest where `x`", 13, "`where` can't follow `rest`; use `all` or a group"),
        ("at 1s pause {12} where `x`", 7, "there is no node 12: the run has 9"),
        (
            "at 1s uplink 1Mbps of 1 where `x`",
            7,
            "`uplink` is planned before the run, so it can't select nodes with `where`",
        ),
        (
            "at 1s leave {1} where `x`",
            7,
            "`leave` is planned before the run, so it can't select nodes with `where`",
        ),
    ];
    for (text, column, message) in cases {
        assert_eq!(of(text), (1, column, message.to_owned()), "{text}");
    }
    let (line, _, message) = of("group a = {1}\ngroup a = {2}\nat 1s drop");
    assert_eq!((line, message.as_str()), (2, "the group `a` is defined twice"));
    let (_, _, message) = of("at 1s jion 10");
    assert!(message.contains("or a fault such as `crash`"), "{message}");
}

#[test]
fn churn_and_faults_share_a_script() {
    let script = Script::parse("seed 4\nat 0s join 10\nat 5s crash {1} for 5s\nat 9s leave 50%\n").unwrap();
    assert_eq!((script.churn.len(), script.faults.len()), (2, 1));
    assert_eq!(Script::parse(&script.to_string()).unwrap().faults[0].fault, script.faults[0].fault);
}

/// All events of a script while every node is live.
fn followed(text: &str, population: u32) -> Vec<(u64, FaultEvent)> {
    let script = Script::parse(text).unwrap();
    let mut plan = FaultPlan::new(&script, population, Seed::new(1)).unwrap();
    let mut happened = Vec::new();
    while let Some(at) = plan.next_at() {
        while let Some(strike) = plan.due(at, || (1..=population).collect()) {
            happened.push((at.as_secs(), strike));
        }
    }
    happened
}

#[test]
fn faults_begin_and_end_in_their_order() {
    let happened = followed("from 2s to 4s pause {1}\nat 4s pause {2} for 2s\nat 1s restart {3}\n", 5);
    let pause = |node| Fault::Pause(NodeSet::Numbers([node].into()));
    let expected = [
        (2, FaultEvent::Begin(OccurrenceId(1), pause(1))),
        // One pause ends before the other begins.
        (4, FaultEvent::End(OccurrenceId(1), pause(1))),
        (4, FaultEvent::Begin(OccurrenceId(2), pause(2))),
        (6, FaultEvent::End(OccurrenceId(2), pause(2))),
    ];
    assert_eq!(happened[1..], expected);
    assert!(matches!(&happened[0], (1, FaultEvent::Begin(OccurrenceId(0), Fault::Restart { .. }))));
}

#[test]
fn a_node_starts_again_after_the_last_of_its_crashes() {
    for (second, expected) in [("from 2s to 6s", 6), ("from 2s to 4s", 4), ("from 2s to 3s", 4)] {
        let script = parse(&format!("from 1s to 4s crash {{1}}\n{second} crash {{1}}"));
        let faults = Some(FaultPlan::new(&script, 3, Seed::new(1)).unwrap());
        let mut scenario = Scenario::new(ScenarioConfig { faults, ..ScenarioConfig::default() });
        let (mut is_live, mut starts) = (true, Vec::new());
        while let Some(now) = scenario.next_at() {
            let Some(Due::Fault(event)) = scenario.due(now, || vec![1, 2, 3]) else {
                panic!("a fault is due")
            };
            for order in scenario.apply_fault(event, 3, |_| is_live) {
                match order {
                    Order::Stop(_) => is_live = false,
                    Order::Start(_) => {
                        is_live = true;
                        starts.push(now);
                    }
                    _ => {}
                }
            }
        }
        assert_eq!(starts, [S(expected)], "{second}");
    }
}

#[test]
fn faults_repeat_within_their_period() {
    let happened = followed("from 10s to 31s every 10s for 4s drop", 2);
    let times: Vec<(u64, bool)> =
        happened.iter().map(|(at, strike)| (*at, matches!(strike, FaultEvent::Begin(..)))).collect();
    assert_eq!(times, [(10, true), (14, false), (20, true), (24, false), (30, true), (31, false)]);
}

#[test]
fn nodes_are_drawn_among_live_nodes() {
    let script = Script::parse("group g = 3\nat 1s crash 50%\nat 2s partition 4 from g from rest\n").unwrap();
    let up: Vec<u32> = (10..20).collect();
    let draw = |seed| {
        let mut plan = FaultPlan::new(&script, 30, seed).unwrap();
        let crash = plan.due(S(1), || up.clone());
        let partition = plan.due(S(2), || up.clone());
        assert!(plan.due(S(9), || up.clone()).is_none());
        (crash.unwrap(), partition.unwrap())
    };
    let (FaultEvent::Begin(_, Fault::Crash { nodes: NodeSet::Numbers(crashed), .. }), partition) =
        draw(Seed::new(7))
    else {
        panic!("a crash of some nodes");
    };
    assert_eq!(crashed.len(), 5);
    assert!(crashed.iter().all(|node| up.contains(node)), "{crashed:?}");
    let FaultEvent::Begin(_, Fault::Partition(groups)) = partition else { panic!("a partition") };
    let sizes: Vec<usize> = groups.iter().map(|group| group.members(30).len()).collect();
    assert_eq!(sizes, [4, 3, 23]);
    let all: std::collections::BTreeSet<u32> = groups.iter().flat_map(|group| group.members(30)).collect();
    assert_eq!(all.len(), 30, "no node is in two groups");
    assert_eq!(draw(Seed::new(7)), draw(Seed::new(7)));
    assert_ne!(draw(Seed::new(7)), draw(Seed::new(8)));
    // A small percentage of few nodes is still one node.
    let one = followed("at 1s pause 1%", 3);
    assert!(
        matches!(&one[0].1, FaultEvent::Begin(_, Fault::Pause(NodeSet::Numbers(nodes))) if nodes.len() == 1)
    );
}

#[test]
fn faults_cut_some_pairs() {
    let begun = |text| match followed(text, 6).remove(0).1 {
        FaultEvent::Begin(_, fault) => fault,
        FaultEvent::End(..) => panic!("an end first"),
    };
    let partition = begun("at 1s partition {1, 2} from {3}");
    let cut = |fault: &Fault, from, to| fault.cuts(from, to);
    assert!(
        cut(&partition, 1, 3) && cut(&partition, 4, 1) && !cut(&partition, 1, 2) && !cut(&partition, 4, 5)
    );
    let one_way = begun("at 1s drop from {1} to all");
    assert!(cut(&one_way, 1, 2) && !cut(&one_way, 2, 1));
    let off = begun("at 1s crash {1} silently");
    assert!(cut(&off, 1, 2) && cut(&off, 2, 1) && !cut(&off, 2, 3));
    assert!(!cut(&begun("at 1s crash {1}"), 1, 2));
}
