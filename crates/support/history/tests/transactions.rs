//! Verdicts about histories of transactions, and their reasons.

use splay_history::{Budget, History, Model, Phase, Value, Verdict, check};

use super::value;

/// Plays groups of transactions, one group after the other. Those of a group, separated by `|`, overlap in time. `?` at
/// the end: the outcome is unknown; `!`: it failed.
pub fn play(model: Model, groups: &[&str]) -> History {
    let mut history = History::new(model);
    for group in groups {
        let all: Vec<&str> = group.split(" | ").collect();
        for (client, text) in (1..).zip(&all) {
            let arguments = steps(model, text, false);
            history.add(client, 1, Phase::Invoke { name: "txn".to_owned(), arguments }).unwrap();
        }
        for (client, text) in (1..).zip(&all) {
            let phase = match text.chars().last() {
                Some('?') => Phase::Info,
                Some('!') => Phase::Fail,
                _ => Phase::Ok(steps(model, text, true)),
            };
            history.add(client, 1, phase).unwrap();
        }
    }
    history
}

/// Steps such as `append x 1`, `read x 1 2`, `write x 3` or `read x`.
pub fn steps(model: Model, text: &str, has_results: bool) -> Vec<Value> {
    let step = |text: &str| {
        let words: Vec<&str> = text.split(' ').collect();
        match (words[0], model) {
            ("read", _) if !has_results => value(&format!("[read;{}]", words[1])),
            ("read", Model::Append) => {
                let list = value(&format!("[{}]", words[2..].join(";")));
                [&b"l4:read"[..], &value(words[1]), &list, b"e"].concat().into()
            }
            _ => value(&format!("[{}]", words.join(";"))),
        }
    };
    text.trim_end_matches([' ', '?', '!']).split(", ").map(step).collect()
}

/// The anomaly and the reasons; empty: there is none.
fn reasons(model: Model, groups: &[&str]) -> String {
    match check(&play(model, groups), Budget::default()) {
        Verdict::Violated(why) => format!("{}: {}", why.anomaly.unwrap_or_default(), why.reasons.join("; ")),
        other => {
            assert_eq!(other, Verdict::Holds);
            String::new()
        }
    }
}

#[test]
fn lists_tell_the_order_of_appends() {
    let reasons = |groups: &[&str]| reasons(Model::Append, groups);
    assert_eq!(reasons(&["append x 1, append y 1 | append x 2", "read x 1 2, read y 1"]), "");
    // Write skew: each misses what the other has written.
    assert_eq!(
        reasons(&["read x, append y 1 | read y, append x 1", "read x 1, read y 1"]),
        "G2-item, a write skew: T1 did not see what T2 wrote to x; T2 did not see what T1 wrote to y"
    );
    assert_eq!(
        reasons(&["append x 1, append y 1 | read x 1, read y"]),
        "G-single, a read skew: T2 read what T1 had written to x; T2 did not see what T1 wrote to y"
    );
    assert_eq!(
        reasons(&["append x 1 | append x 2", "read x 1 2", "read x 2 1"]),
        "incompatible orders: T3 and T4 read lists from x, and neither list is a prefix of the other"
    );
    assert_eq!(
        reasons(&["append x 1", "read x 7"]),
        "a value from nowhere: T1 read 7 from x, which nobody wrote"
    );
    assert_eq!(
        reasons(&["append x 1 !", "read x 1"]),
        "G1a, an aborted read: T2 read 1 from x, but T1 failed"
    );
    assert!(reasons(&["append x 1, append x 2 | read x 1"]).contains("but missed another write of T1"));
    assert!(reasons(&["append x 1, read x"]).contains("doesn't end with its own writes"));
    assert_eq!(
        reasons(&["append x 1", "append x 2", "read x 1 2 2"]),
        "duplicate elements: T2 read 2 from x twice in one list"
    );
    assert!(reasons(&["read x 1, append x 1"]).contains("T1 read 1 from x before writing it"));
    assert!(
        reasons(&["append x 1, append x 2", "read x 2 1"])
            .contains("T1 appended its elements in another order")
    );
}

#[test]
fn an_unknown_outcome_counts_once_it_is_seen() {
    assert_eq!(reasons(Model::Append, &["append x 1 ?", "read x", "read x 1"]), "");
    assert_eq!(reasons(Model::Append, &["append x 1 ?", "read x"]), "");
    // Its other append is missing.
    assert!(
        reasons(Model::Append, &["append x 1, append y 1 ?", "read x 1, read y"]).starts_with("G-single")
    );
    assert!(reasons(Model::Registers, &["write x 1 ?", "read x 1", "read x"]).starts_with("G-single"));
}

#[test]
fn real_time_counts() {
    // The write had ended before the read began.
    assert_eq!(
        reasons(Model::Append, &["append x 1", "read x"]),
        "G-single-realtime, a stale read: T1 had ended when T2 began; T2 did not see what T1 wrote to x"
    );
    assert_eq!(reasons(Model::Append, &["append x 1 | read x"]), "");
    assert_eq!(
        reasons(Model::Registers, &["write x 1", "write x 2", "read x 1"]),
        "G-single-realtime, a stale read: T2 had ended when T3 began; \
         T3 did not see what T2 wrote to x; any other order of the writes leads to a cycle too"
    );
}

#[test]
fn registers_have_one_value() {
    let reasons = |groups: &[&str]| reasons(Model::Registers, groups);
    assert_eq!(reasons(&["write x 1", "read x 1, write x 2", "read x 2"]), "");
    assert_eq!(
        reasons(&["write x 1", "read x 1, write x 2 | read x 1, write x 3"]),
        "P4, a lost update: T3 read x and updated it, but T2 updated the same version"
    );
    assert!(reasons(&["write x 1, write y 1 | read x 1, read y"]).contains("did not see what T1 wrote to y"));
    assert!(reasons(&["write x 1", "read x 1, read x"]).contains("twice, and saw different writes"));
    assert!(reasons(&["write x 1, write x 2 | read x 1"]).starts_with("G1b"));
    assert!(reasons(&["read x 1, write x 1"]).contains("T1 read 1 from x before writing it"));
    assert!(reasons(&["write x 1, read x 2 | write x 2"]).contains("doesn't end with its own writes"));
    // A value that is written again does not accuse the store.
    assert_eq!(reasons(&["write x 1", "write x 1", "read x 1"]), "");
}
