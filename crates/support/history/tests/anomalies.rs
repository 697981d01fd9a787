//! Known kinds of anomalies, put at a random position in the history of a correct store.

use splay_history::{Budget, Model, Phase, Verdict, check};

use super::Random;
use super::random::{Events, Plan, history, honest};
use super::transactions::steps;

/// By name: transactions as in `transactions.rs`. Keys and values are those of no other transaction.
const APPEND: &[(&str, &[&str])] = &[
    ("G0", &["append a 1, append b 1 | append a 2, append b 2", "read a 1 2, read b 2 1"]),
    ("G1a", &["append a 1 !", "read a 1"]),
    ("G1b", &["append a 1, append a 2 | read a 1"]),
    ("G1c", &["append a 1, read b 1 | append b 1, read a 1"]),
    ("G-single", &["append a 1, append b 1 | read a 1, read b"]),
    ("G2", &["read a, append b 1 | read b, append a 1"]),
    ("P4", &["read a, append a 1 | read a, append a 2"]),
    ("internal", &["append a 1, read a"]),
    ("duplicate", &["append a 1", "read a 1 1"]),
    ("incompatible", &["append a 1 | append a 2", "read a 1 2 | read a 2 1"]),
    ("G-single-realtime", &["append a 1", "read a"]),
    ("G-single-realtime", &["append a 1", "append a 2", "read a 1"]),
    ("G-single", &["append a 1, append b 1 ?", "read a 1, read b"]),
];

const REGISTERS: &[(&str, &[&str])] = &[
    ("G1a", &["write a 1 !", "read a 1"]),
    ("G1b", &["write a 1, write a 2 | read a 1"]),
    ("G1c", &["write a 1, read b 1 | write b 1, read a 1"]),
    ("G-single", &["write a 1, write b 1 | read a 1, read b"]),
    ("G2", &["read a, write b 1 | read b, write a 1"]),
    ("P4", &["write a 1", "read a 1, write a 2 | read a 1, write a 3"]),
    ("internal", &["write a 1, read a"]),
    ("G-single, a non-repeatable read", &["write a 1", "read a 1, read a"]),
    ("G-single-realtime", &["write a 1", "read a"]),
    ("G-single-realtime", &["write a 1", "write a 2", "read a 1"]),
    ("G-single", &["write a 1 ?", "read a 1", "read a"]),
    // Both orders of the writes contradict a read.
    ("", &["write a 1, write b 1 | write a 2, write b 2", "read a 1, read b 2"]),
];

/// Puts transactions between the events, in their order. Each group ends before the next one begins.
fn insert(model: Model, events: &mut Events, groups: &[&str], random: &mut Random) {
    let mut at = random.below(events.len());
    let mut put = |event: (u32, Phase)| {
        at += random.below((events.len() - at) / 20 + 1);
        events.insert(at, event);
        at += 1;
    };
    for group in groups {
        let all: Vec<&str> = group.split(" | ").collect();
        for (client, text) in (100..).zip(&all) {
            put((client, Phase::Invoke { name: "txn".into(), arguments: steps(model, text, false) }));
        }
        for (client, text) in (100..).zip(&all) {
            put((
                client,
                match text.chars().last() {
                    Some('?') => Phase::Info,
                    Some('!') => Phase::Fail,
                    _ => Phase::Ok(steps(model, text, true)),
                },
            ));
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn each_kind_is_found_at_any_place() {
    for (model, kinds) in [(Model::Append, APPEND), (Model::Registers, REGISTERS)] {
        for (name, groups) in kinds {
            for seed in 0..30 {
                let mut random = Random(seed);
                let plan = Plan { clients: 5, operations: 200, unknown: 30, repeats: false };
                let mut events = honest(model, &plan, &mut random);
                insert(model, &mut events, groups, &mut random);
                let Verdict::Violated(found) = check(&history(model, &events), Budget::default()) else {
                    panic!("{model:?}, {name}, seed {seed}: not found")
                };
                let anomaly = found.anomaly.unwrap_or_default();
                assert!(anomaly.starts_with(name), "{model:?}, {name}, seed {seed}: {anomaly}");
                assert!(found.contradiction.len() <= 8, "{model:?}, {name}, seed {seed}: {found:#?}");
            }
        }
    }
}
