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
        "G2, an anti-dependency cycle: T1 did not see what T2 wrote to x; T2 did not see what T1 wrote to y"
    );
    assert_eq!(
        reasons(&["append x 1, append y 1 | read x 1, read y"]),
        "G-single, a read skew: T2 read what T1 had written to x; T2 did not see what T1 wrote to y"
    );
    assert_eq!(
        reasons(&["append x 1 | append x 2", "read x 1 2", "read x 2 1"]),
        "incompatible orders: they saw the values of x in different orders"
    );
    assert_eq!(
        reasons(&["append x 1", "read x 7"]),
        "a value from nowhere: T1 read 7 of x, which no transaction has written, or one that failed"
    );
    assert_eq!(
        reasons(&["append x 1 !", "read x 1"]),
        "G1a, an aborted read: T1 read 1 of x, which only a transaction that failed has written"
    );
    assert!(reasons(&["append x 1, append x 2 | read x 1"]).contains("replaced before it ended"));
    assert!(reasons(&["append x 1, read x"]).contains("without what it had appended itself"));
    assert_eq!(
        reasons(&["append x 1", "append x 2", "read x 1 2 2"]),
        "duplicate elements: it read 2 twice in the list x"
    );
    assert!(reasons(&["read x 1, append x 1"]).contains("it read 1 of x before it appended it"));
    assert!(
        reasons(&["append x 1, append x 2", "read x 2 1"]).contains("another order than T2 appended them")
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
        "G-single in real time: a stale read: T1 had ended when T2 began; T2 did not see what T1 wrote to x"
    );
    assert_eq!(reasons(Model::Append, &["append x 1 | read x"]), "");
    assert_eq!(
        reasons(Model::Registers, &["write x 1", "write x 2", "read x 1"]),
        "G-single in real time: a stale read: T1 had ended when T2 began; \
         T2 did not see what T1 wrote to x, because T3 had ended when T1 began"
    );
}

#[test]
fn registers_have_one_value() {
    let reasons = |groups: &[&str]| reasons(Model::Registers, groups);
    assert_eq!(reasons(&["write x 1", "read x 1, write x 2", "read x 2"]), "");
    assert_eq!(
        reasons(&["write x 1", "read x 1, write x 2 | read x 1, write x 3"]),
        "a lost update: T2 and T3 both replaced the value of x that T1 had written"
    );
    assert!(reasons(&["write x 1, write y 1 | read x 1, read y"]).contains("did not see what T1 wrote to y"));
    assert!(reasons(&["write x 1", "read x 1, read x"]).contains("twice with different results"));
    assert!(reasons(&["write x 1, write x 2 | read x 1"]).starts_with("G1b"));
    assert!(reasons(&["read x 1, write x 1"]).contains("it read 1 of x before it wrote it"));
    assert!(reasons(&["write x 1, read x 2 | write x 2"]).contains("without what it had written itself"));
    // A value that is written again does not accuse the store.
    assert_eq!(reasons(&["write x 1", "write x 1", "read x 1"]), "");
}

/// Above 5,000 transactions, the search has to find out what the checker otherwise deduces beforehand.
#[test]
#[ignore = "full tier: slow"]
fn unrelated_transactions_never_change_a_verdict() {
    let padding: Vec<String> = (0..5_000).map(|key| format!("write p{key} 1")).collect();
    let (mut held, mut violated) = (0, 0);
    for bits in 0..16 {
        // Two blind writers of two keys, whose order only the readers reveal.
        let read = |bits: u32| format!("read x {}, read y {}", 1 + bits % 2, 1 + bits / 2 % 2);
        let case = ["write x 1, write y 1 | write x 2, write y 2".to_owned(), read(bits), read(bits / 4)];
        let mut groups: Vec<&str> = case.iter().map(String::as_str).collect();
        let holds = reasons(Model::Registers, &groups).is_empty();
        groups.extend(padding.iter().map(String::as_str));
        assert_eq!(reasons(Model::Registers, &groups).is_empty(), holds, "{case:?}");
        held += u32::from(holds);
        violated += u32::from(!holds);
    }
    assert_eq!((held, violated), (2, 14));
}
