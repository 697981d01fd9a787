//! Well-known anomalies, each with exactly the levels that forbid it. The first table has the anomalies of Kleppmann's Hermitage
//! suite that need no predicate.

use splay_history::Level::{self, *};
use splay_history::{History, Model, Phase};

use super::anomaly;
use crate::transactions::steps;

/// Plays transactions such as `A: write x 1, read y`, one after another. The letter names the session, and `!` marks an abort.
/// For lists, a write becomes an append. For registers, a read returns the last of its values.
fn play(model: Model, transactions: &[&str]) -> History {
    let mut history = History::new(model);
    for text in transactions {
        let (session, text) = text.split_once(": ").unwrap();
        let adapt = |step: &str| match step.split(' ').collect::<Vec<_>>()[..] {
            _ if model == Model::Append => step.replace("write", "append"),
            ["read", key, .., last] => format!("read {key} {last}"),
            _ => step.to_owned(),
        };
        let text = text.split(", ").map(adapt).collect::<Vec<_>>().join(", ");
        let client = u32::from(session.as_bytes()[0]);
        history
            .add(client, 1, Phase::Invoke { name: "txn".into(), arguments: steps(model, &text, false) })
            .unwrap();
        let end = if text.ends_with('!') { Phase::Fail } else { Phase::Ok(steps(model, &text, true)) };
        history.add(client, 1, end).unwrap();
    }
    history
}

const ISOLATION: [Level; 3] = [ReadCommitted, SnapshotIsolation, Serializable];

/// The name that SPLAY gives the anomaly, the weakest isolation level that forbids it, and a history.
const HERMITAGE: &[(&str, Level, &[&str])] = &[
    (
        "G0",
        ReadCommitted,
        &["A: write x 1, write y 1", "B: write x 2, write y 2", "C: read x 1 2, read y 2 1"],
    ),
    ("G1a", ReadCommitted, &["A: write x 1 !", "B: read x 1"]),
    ("G1b", ReadCommitted, &["A: write x 1, write x 2", "B: read x 1"]),
    ("G1c", ReadCommitted, &["A: write x 1, read y 1", "B: write y 1, read x 1"]),
    // An observed transaction vanishes (OTV). Adya's read committed allows it, although PostgreSQL's doesn't.
    (
        "G-single",
        SnapshotIsolation,
        &["A: write x 1, write y 1", "B: write x 2, write y 2", "C: read x 1 2, read y 1"],
    ),
    ("P4", SnapshotIsolation, &["A: write x 1", "B: read x 1, write x 2", "C: read x 1, write x 3"]),
    ("G-single", SnapshotIsolation, &["A: read x, read y, write x 1, write y 1", "B: read x, read y 1"]),
    ("G2-item", Serializable, &["A: read x, read y, write x 1", "B: read x, read y, write y 1"]),
    // Fekete's example, in which a read-only transaction closes the cycle.
    ("G2-item", Serializable, &["A: read x, read y, write x 1", "B: write y 1", "C: read x, read y 1"]),
];

#[test]
fn each_isolation_level_rejects_exactly_the_anomalies_that_it_forbids() {
    let with_sessions =
        [StrongSessionReadCommitted, StrongSessionSnapshotIsolation, StrongSessionSerializable];
    for model in [Model::Append, Model::Registers] {
        for &(name, weakest, transactions) in HERMITAGE {
            // Registers don't reveal the order of writes, so a write cycle looks like a read skew.
            let (name, weakest) = match (model, name) {
                (Model::Registers, "G0") => ("G-single", SnapshotIsolation),
                _ => (name, weakest),
            };
            let history = play(model, transactions);
            for (level, with_sessions) in ISOLATION.into_iter().zip(with_sessions) {
                for found in [anomaly(&history, level), anomaly(&history, with_sessions)] {
                    let found = found.map(|found| found.split(',').next().unwrap());
                    assert_eq!(
                        found,
                        (level >= weakest).then_some(name),
                        "{model:?} at {level:?}: {transactions:?}"
                    );
                }
            }
            assert!(anomaly(&history, Linearizable).is_some(), "{model:?}: {transactions:?}");
        }
    }
}

const WEAK: [Level; 5] = [ReadYourWrites, MonotonicReads, MonotonicWrites, WritesFollowReads, Causal];

#[test]
fn each_session_guarantee_rejects_only_its_own_anomaly() {
    let cases: [(&[Level], &[&str]); 8] = [
        (&[ReadYourWrites, Causal], &["A: write x 1", "A: read x"]),
        (&[MonotonicReads, Causal], &["A: write x 1", "B: read x 1", "B: read x"]),
        (&[ReadYourWrites, Causal], &["A: write x 1", "A: write x 2", "A: read x 1"]),
        (&[MonotonicReads, Causal], &["A: write x 1", "A: write x 2", "B: read x 2", "B: read x 1"]),
        (&[MonotonicWrites, Causal], &["A: write x 1", "A: write y 1", "B: read y 1", "B: read x"]),
        (
            &[WritesFollowReads, Causal],
            &["A: write x 1", "B: read x 1", "B: write y 1", "C: read y 1", "C: read x"],
        ),
        // Two replicas settle a conflict in different ways.
        (&[ReadYourWrites, Causal], &["A: write x 1", "B: write x 2", "A: read x 1 2", "B: read x 2 1"]),
        // A long fork.
        (&[], &["A: write x 1", "B: write y 1", "C: read x 1, read y", "D: read x, read y 1"]),
    ];
    for (forbidding, transactions) in cases {
        let history = play(Model::Registers, transactions);
        let rejecting: Vec<Level> =
            WEAK.into_iter().filter(|level| anomaly(&history, *level).is_some()).collect();
        assert_eq!(rejecting, forbidding, "{transactions:?}");
        assert!(anomaly(&history, StrongSessionSnapshotIsolation).is_some(), "{transactions:?}");
    }
}

#[test]
fn anomalies_have_their_usual_names() {
    for (level, name, transactions) in [
        (Causal, "CyclicCO", &["A: read x 1", "A: write x 1"][..]),
        (Causal, "WriteCOInitRead", &["A: write x 1", "A: read x"]),
        (Causal, "WriteCORead", &["A: write x 1", "A: write x 2", "B: read x 2", "B: read x 1"]),
        (Causal, "CyclicCF", &["A: write x 1", "B: write x 2", "A: read x 2", "B: read x 1"]),
        (Causal, "a fractured read", &["A: write x 1, write y 1", "B: read x 1, read y"]),
        (
            SnapshotIsolation,
            "G-nonadjacent",
            &["A: write x 1", "B: write y 1", "C: read x 1, read y", "D: read x, read y 1"],
        ),
        (StrongSessionSerializable, "G-single-process", &["A: write x 1", "A: write x 2", "A: read x 1"]),
    ] {
        let found = anomaly(&play(Model::Registers, transactions), level);
        assert_eq!(found.and_then(|found| found.split(',').next()), Some(name), "{transactions:?}");
    }
}

#[test]
fn causal_replicas_may_see_concurrent_appends_before_each_other() {
    let history =
        play(Model::Append, &["A: write x 1", "B: write x 2", "A: read x 1", "B: read x 2", "B: read x 1 2"]);
    assert_eq!(WEAK.map(|level| anomaly(&history, level)), [None; 5]);
    assert_eq!(anomaly(&history, ReadCommitted), Some("incompatible orders"));
}
