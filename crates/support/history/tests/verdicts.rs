//! Verdicts on histories known from the literature.

use splay_history::{Budget, History, Model, Phase, Value, Verdict, check};

use super::{is_fine, value};

/// A history in short form: `1 write a` calls; `1 ok`, `1 ok a`, `1 fail` and `1 info` end the pending call
/// of client 1.
fn history(model: Model, events: &str) -> History {
    let mut history = History::new(model);
    for event in events.split(',') {
        let mut words = event.split_whitespace();
        let client: u32 = words.next().unwrap().parse().unwrap();
        let name = words.next().unwrap();
        let values: Vec<Value> = words.map(value).collect();
        let phase = match name {
            "ok" => Phase::Ok(values),
            "fail" => Phase::Fail,
            "info" => Phase::Info,
            name => Phase::Invoke { name: name.to_owned(), arguments: values },
        };
        history.add(client, 0, phase).unwrap();
    }
    history
}

fn fine(model: Model, events: &str) -> bool {
    is_fine(&history(model, events))
}

#[test]
fn registers() {
    let fine = |events| fine(Model::Register, events);
    assert!(fine("1 read, 1 ok nil"));
    assert!(!fine("1 read, 1 ok a"));
    assert!(fine("1 write a, 1 ok, 2 read, 2 ok a"));
    assert!(!fine("1 write a, 1 ok, 2 read, 2 ok nil"), "a stale read");
    assert!(fine("1 write a, 2 read, 2 ok nil, 3 read, 3 ok a, 1 ok"));
    assert!(!fine("1 write a, 2 read, 2 ok a, 3 read, 3 ok nil, 1 ok"), "new, then old");
    assert!(fine("1 write a, 2 write b, 1 ok, 2 ok, 3 read, 3 ok a, 3 read, 3 ok a"));
    assert!(!fine("1 write a, 2 write b, 1 ok, 2 ok, 3 read, 3 ok a, 3 read, 3 ok b"));
    // An operation without an answer may take effect at any later time, or never.
    assert!(fine("1 write a, 1 info, 2 read, 2 ok nil, 2 read, 2 ok a"));
    assert!(fine("1 write a, 1 info, 2 read, 2 ok nil"));
    assert!(fine("1 write a, 2 read, 2 ok a"));
    assert!(!fine("1 write a, 1 info, 2 read, 2 ok a, 2 read, 2 ok nil"));
    // A failed operation has no effect.
    assert!(!fine("1 write a, 1 fail, 2 read, 2 ok a"));
    assert!(fine("1 cas nil a, 1 ok true, 2 cas nil b, 2 ok false, 2 read, 2 ok a"));
    assert!(!fine("1 cas nil a, 1 ok true, 2 cas nil b, 2 ok true"), "two winners");
    assert!(!fine("1 cas nil a, 1 ok false"));
}

#[test]
fn a_violation_names_few_operations_that_contradict_each_other() {
    let mut events = String::new();
    for number in 0..50 {
        events.push_str(&format!("1 write v{number}, 1 ok, 2 read, 2 ok v{number}, "));
    }
    // A stale read among many others, and later operations that are all right.
    events.push_str("3 read, 3 ok v20, 1 write end, 1 ok, 2 read, 2 ok end");
    let Verdict::Violated(violation) = check(&history(Model::Register, &events), Budget::default()) else {
        panic!("a stale read")
    };
    let names: Vec<&str> = violation.contradiction.iter().map(|operation| operation.kind.name()).collect();
    assert_eq!(names, ["write", "write", "read"], "{violation:?}");
    assert_eq!(violation.contradiction[0].arguments, [value("v20")]);
    assert_eq!(violation.contradiction[2].client, 3);
}

#[test]
fn maps_sets_and_queues() {
    assert!(fine(
        Model::Map,
        "1 put x a, 1 ok, 1 get y, 1 ok nil, 2 get x, 2 ok a, 2 delete x, 2 ok, 1 get x, 1 ok nil"
    ));
    assert!(!fine(Model::Map, "1 put x a, 1 ok, 2 get x, 2 ok b"));
    assert!(!fine(Model::Map, "1 cas k nil 1, 1 ok true, 2 cas k nil 2, 2 ok true"));
    assert!(fine(
        Model::Set,
        "1 add a, 1 ok, 2 contains a, 2 ok true, 2 remove a, 2 ok, 1 contains a, 1 ok false"
    ));
    assert!(!fine(Model::Set, "1 add a, 1 ok, 2 contains a, 2 ok false"), "lost");
    assert!(fine(Model::Set, "1 add a, 1 ok, 2 add b, 3 read, 3 ok [a], 2 ok, 3 read, 3 ok [b;a]"));
    assert!(!fine(Model::Set, "1 add a, 1 ok, 2 add b, 2 ok, 3 read, 3 ok [b]"), "lost");
    assert!(!fine(Model::Set, "1 add a, 1 ok, 2 add b, 2 ok, 3 read, 3 ok [b;b]"), "twice");
    assert!(!fine(Model::Set, "1 add a, 2 add b, 3 read, 3 ok [a], 4 read, 4 ok [b], 1 ok, 2 ok"));
    assert!(!fine(Model::Set, "1 read, 1 ok [a]"), "from nowhere");
    assert!(fine(Model::Set, "1 read, 1 ok [], 1 read, 1 ok nil, 1 add a, 1 info, 2 read, 2 ok [a]"));
    // Results of their own are elements too.
    assert!(fine(Model::Set, "1 add a, 1 ok, 2 add b, 2 ok, 3 read, 3 ok b a"));
    assert!(fine(
        Model::Queue,
        "1 enqueue a, 2 enqueue b, 1 ok, 2 ok, 1 dequeue, 1 ok b, 1 dequeue, 1 ok a, 1 dequeue, 1 ok nil"
    ));
    assert!(!fine(Model::Queue, "1 enqueue a, 1 ok, 1 enqueue b, 1 ok, 1 dequeue, 1 ok b"), "out of order");
    assert!(!fine(Model::Queue, "1 enqueue a, 1 ok, 1 dequeue, 1 ok a, 2 dequeue, 2 ok a"), "twice");
}

#[test]
fn a_violation_names_what_does_not_fit() {
    let history = history(Model::Map, "1 put x a, 1 ok, 2 put y b, 2 ok, 1 get y, 1 ok b, 2 get x, 2 ok c");
    let Verdict::Violated(violation) = check(&history, Budget::default()) else { panic!("violated") };
    assert_eq!(violation.part, Some(value("x")));
    let names: Vec<&str> = violation.contradiction.iter().map(|operation| operation.kind.name()).collect();
    assert_eq!(names, ["get"]);
}

#[test]
fn a_wrongly_empty_queue_is_shown_with_the_value_that_it_held() {
    let events = "1 enqueue a, 1 ok, 1 enqueue b, 1 ok, 1 dequeue, 1 ok a, 1 dequeue, 1 ok nil";
    let Verdict::Violated(violation) = check(&history(Model::Queue, events), Budget::default()) else {
        panic!("b is lost")
    };
    let names: Vec<&str> = violation.contradiction.iter().map(|operation| operation.kind.name()).collect();
    assert_eq!(names, ["enqueue", "dequeue"]);
    assert_eq!(violation.contradiction[0].arguments, [value("b")]);
}

#[test]
fn values_have_all_their_digits() {
    assert!(!fine(Model::Register, "1 write 12345678901234567, 1 ok, 2 read, 2 ok 12345678901234568"));
    let mut history = History::new(Model::Register);
    let write = Phase::Invoke { name: "write".into(), arguments: vec![value("5")] };
    let text: Value = b"1:5"[..].into();
    let read = Phase::Invoke { name: "read".into(), arguments: vec![] };
    for phase in [write, Phase::Ok(vec![]), read, Phase::Ok(vec![text])] {
        history.add(1, 0, phase).unwrap();
    }
    assert!(is_fine(&history), "a store returned the text of a number");
}

#[test]
fn impossible_events_are_errors() {
    let refusal = |model: Model, events: &str| {
        let mut history = History::new(model);
        let mut refused = None;
        for event in events.split(", ") {
            let mut words = event.split(' ').map(value);
            let name = crate::text(&words.next().unwrap());
            let phase = match name.as_str() {
                "ok" => Phase::Ok(words.collect()),
                _ => Phase::Invoke { name, arguments: words.collect() },
            };
            refused = history.add(1, 7, phase).err().or(refused);
        }
        refused.expect(events).to_string()
    };
    assert_eq!(
        refusal(Model::Queue, "push a"),
        "a queue has no operation `push` of 1 arguments: it has enqueue(value), dequeue()"
    );
    assert_eq!(refusal(Model::Queue, "ok"), "operation 7 of client 1 ends, and is not under way");
    assert_eq!(refusal(Model::Register, "cas 1 2, ok 7"), "the result of `cas` is true or false");
    let steps = "a step of append is {\"append\", key, value} or {\"read\", key, list}";
    for wrong in ["txn [write;x;1]", "txn [append;x]", "txn x", "txn [read;x], ok [read;x;5]"] {
        assert_eq!(refusal(Model::Append, wrong), steps, "{wrong}");
    }
    for wrong in
        ["txn [read;x], ok", "txn [write;x;1], ok [write;x;2]", "txn [write;x;1], ok [write;x;1] [read;x]"]
    {
        assert!(
            refusal(Model::Registers, wrong).contains("ends with other steps than it began with"),
            "{wrong}"
        );
    }
}
