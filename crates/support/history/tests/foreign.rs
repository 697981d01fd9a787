//! Files that other tools have written, or that people have put together.

use splay_history::jepsen::{ReadOptions, Remark, read};
use splay_history::{Budget, Level, Model, Tally, Verdict, check_at};

use super::files::{edn, verdict, verdict_with, written};
use super::random::{Plan, falsify, history, honest};
use super::{Random, is_fine};

#[test]
fn numbers_are_exact() {
    for (written, returned, is_same) in [
        ("129127208515966861313", "129127208515966861314", false),
        ("129127208515966861313", "\"129127208515966861313\"", true),
        ("0.1", "0.10000000000000000001", false),
        ("9007199254740993.0", "9007199254740992.0", false),
        ("1.50E+2", "150", true),
        ("-25e-3", "-0.025", true),
        ("-0.0", "0", true),
    ] {
        let json = format!(
            r#"{{"process":0,"type":"ok","f":"write","value":{written}}} {{"process":0,"type":"ok","f":"read","value":{returned}}}"#
        );
        for text in [json, edn(&[["write", written, written], ["read", "nil", returned]])] {
            assert_eq!(verdict(&text), Ok((Model::Register, 2, is_same)), "{text}");
        }
    }
    assert!(verdict(&edn(&[["write", "0xFF", "2r11111111"], ["read", "nil", "255.0M"]])).unwrap().2);
    assert!(verdict(&edn(&[["write", "1e999999999", "1"]])).unwrap_err().starts_with("1: a number is"));
}

#[test]
fn unused_fields_may_contain_anything() {
    let odd = r#"[12345678901234567890N #"\d+[" 1x2 {:a 1 :a 2} {:b} #'user/f #:db{:id 1} \] ::c #_ 5]"#;
    let text = format!(
        "{{:process :nemesis :type :info :f :kill :value {odd}}}
         {{:process 0 :type :invoke :f :write :value 1 :error {odd}}} {{:process 0 :type :info :value {odd}}}"
    );
    assert_eq!(verdict(&text), Ok((Model::Register, 1, true)));
}

#[test]
fn joined_logs_get_the_verdict_of_the_real_order() {
    let mut counts = [0, 0];
    for seed in 0..100 {
        let mut random = Random(seed);
        let plan = Plan { clients: 3, operations: 12, unknown: 0, repeats: false };
        let mut events = honest(Model::Register, &plan, &mut random);
        falsify(&mut events, &mut random);
        let original = history(Model::Register, &events);
        let mut lines: Vec<serde_json::Value> = serde_json::from_str(&written(&original)).unwrap();
        lines.sort_by_key(|event| event["process"].as_u64());
        let joined: String = lines.iter().map(|event| format!("{event}\n")).collect();
        for field in ["index", "time"] {
            let file = read(&joined.replace("index", field), &ReadOptions::default()).unwrap();
            assert_eq!(is_fine(&file.history), is_fine(&original), "seed {seed}, by {field}");
            assert!(matches!(file.remark, Some(Remark::Note(_))), "seed {seed}, by {field}");
        }
        counts[usize::from(is_fine(&original))] += 1;
    }
    assert!(counts.iter().all(|count| *count > 10), "{counts:?}");
}

#[test]
fn an_ambiguous_order_gets_a_warning() {
    // A read of nil, and then a write.
    let judge = |fields: [&str; 4]| {
        let events =
            ["0 :type :invoke :f :read", "0 :type :ok", "1 :type :invoke :f :write :value 1", "1 :type :ok"];
        let text: String =
            events.iter().zip(fields).map(|(event, more)| format!("{{:process {event} {more}}}")).collect();
        let file = read(&text, &ReadOptions::default()).unwrap();
        let remark = file.remark.map(|remark| matches!(remark, Remark::Warning(_)));
        (is_fine(&file.history), remark.map(|is_warning| if is_warning { "warning" } else { "note" }))
    };
    assert_eq!(
        judge([":index 0 :time 3", ":index 1 :time 4", ":index 2 :time 1", ":index 5 :time 2"]),
        (true, None)
    );
    assert_eq!(judge([":time 1", ":time 2", ":time 2", ""]), (true, None));
    let restarted = [":index 0 :time 1.5", ":index 1 :time 2", ":index 0 :time 1", ":index 1 :time 1.25"];
    assert_eq!(judge(restarted), (false, Some("note")));
    for fields in [
        [":time 3", ":time 4", ":time 1", ":time 3"],
        [":time 4", ":time 3", ":time 1", ":time 2"],
        [":time 3", "", ":time 1", ":time 2"],
        [":index 0", ":index 1", ":index 0", ":index 1"],
        [r#":time #inst "2020-01-02""#, "", r#":time #inst "2020-01-01""#, ""],
    ] {
        assert_eq!(judge(fields), (true, Some("warning")), "{fields:?}");
    }
}

#[test]
fn every_model_can_have_an_initial_state() {
    // The last operation returns the initial state, which is only right as long as it precedes the update.
    for (initial, update, read_of_initial) in [
        ("0", ["write", "1", "1"], ["read", "nil", "0"]),
        ("0", ["write", "[:x 1]", "[:x 1]"], ["read", "[:x nil]", "[:x 0]"]),
        ("0", ["txn", "[[:w :x 1]]", "[[:w :x 1]]"], ["txn", "[[:r :x nil]]", "[[:r :x 0]]"]),
        (
            "[7 8]",
            ["txn", "[[:append :x 1]]", "[[:append :x 1]]"],
            ["txn", "[[:r :x nil]]", "[[:r :x [7 8]]]"],
        ),
        ("#{7 8}", ["add", "[:x 1]", "[:x 1]"], ["read", "[:x nil]", "[:x #{7 8}]"]),
        ("[7 8]", ["enqueue", "1", "1"], ["drain", "nil", "[7 8]"]),
    ] {
        let judge = |operations: &[[&str; 3]], initial: &str, level: Level| {
            let options = ReadOptions { model: None, initial: Some(initial.to_owned()) };
            let history = read(&edn(operations), &options).unwrap().history;
            level
                .accepts(history.model())
                .ok()
                .map(|()| check_at(&history, level, Budget::default()) == Verdict::Holds)
        };
        for level in Level::ALL {
            let case = format!("{update:?} at {level:?}");
            assert_ne!(judge(&[read_of_initial, update], initial, level), Some(false), "{case}");
            assert_ne!(
                judge(&[read_of_initial, update], &initial.replace(['0', '7'], "9"), level),
                Some(true),
                "{case}"
            );
        }
        for level in
            [Level::Linearizable, Level::StrongSessionSerializable, Level::Causal, Level::ReadYourWrites]
        {
            assert_ne!(
                judge(&[update, read_of_initial], initial, level),
                Some(true),
                "{update:?} at {level:?}"
            );
        }
    }
    let options = ReadOptions { model: None, initial: Some("0".to_owned()) };
    assert!(verdict_with(&edn(&[["add", "1", "1"]]), &options).unwrap_err().contains("needs a list"));
}

#[test]
fn an_initial_state_does_not_count_as_a_write() {
    let options = ReadOptions { model: None, initial: Some("0".to_owned()) };
    let file = read(&edn(&[["read", "nil", "0"]]), &options).unwrap();
    let tally = Tally::of(&file.history);
    assert_eq!((tally.reads, tally.writes), (1, 0));
}

#[test]
fn independent_keys_are_separate_objects() {
    for (model, update, [function, asked, empty]) in [
        (Model::Set, ["add", "[1 5]", "[1 5]"], ["read", "[K nil]", "[K #{}]"]),
        (Model::Set, ["add", "5 :key 1", "5"], ["read", "nil :key K", "[]"]),
        (Model::Queue, ["enqueue", "[1 5]", "[1 5]"], ["drain", "[K nil]", "[K []]"]),
        (
            Model::Append,
            ["txn", "[1 [[:append :x 5]]]", "nil"],
            ["txn", "[K [[:r :x nil]]]", "[K [[:r :x []]]]"],
        ),
        (
            Model::Registers,
            ["write", "[1 [[:w :x 5]]]", "nil"],
            ["read", "[K [[:r :x nil]]]", "[K [[:r :x nil]]]"],
        ),
    ] {
        let text = edn(&[update, [function, asked, empty]]);
        assert_eq!(verdict(&text.replace('K', "2")), Ok((model, 2, true)), "{text}");
        assert_eq!(verdict(&text.replace('K', "1")), Ok((model, 2, false)), "{text}");
    }
}

#[test]
fn a_drain_returns_all_elements_in_order() {
    let enqueued = edn(&[["enqueue", "1", "1"], ["enqueue", "2", "2"], ["enqueue", "3", "3"]]);
    let dequeue = "{:process 0 :type :invoke :f :dequeue} {:process 0 :type :ok :value 2}";
    for (meanwhile, end, is_right) in [
        ("", ":ok :value [1 2 3]", true),
        ("", ":ok :value #{3 2 1}", true),
        ("", ":ok :value [1 3 2]", false),
        ("", ":ok :value [1 2]", false),
        (dequeue, ":ok :value [1 3]", true),
        (dequeue, ":ok :value [3 1]", false),
        (dequeue, ":ok :value [1]", false),
        (dequeue, ":ok :value [1 2 3]", false),
        (dequeue, ":info", true),
        (dequeue, ":fail", false),
    ] {
        let text = format!(
            "{enqueued}{{:process 1 :type :invoke :f :drain}} {meanwhile} {{:process 1 :type {end}}}"
        );
        assert_eq!(verdict(&text).unwrap().2, is_right, "{text}");
    }
}

#[test]
fn another_workload_is_refused_by_name() {
    for (workload, operations) in [
        ("bank", &[["read", "nil", "{0 10, 1 10}"]][..]),
        ("bank", &[["read", "nil", "nil"], ["transfer", "{:from 0 :to 1 :amount 5}", "nil"]]),
        ("counter", &[["add", "1", "1"], ["read", "nil", "1"]]),
        ("mutex", &[["acquire", "nil", "nil"]]),
        ("comments", &[["write", "[1 5]", "[1 5]"], ["read", "[1 nil]", "[1 #{5}]"]]),
        ("sequential", &[["add", "[1 5]", "[1 5]"], ["read", "[1 nil]", "[1 [nil 5]]"]]),
    ] {
        let error = verdict(&edn(operations)).unwrap_err();
        assert!(error.contains(&format!("`{workload}` workload")), "{error}");
    }
    let records = edn(&[["write", "{0 10}", "{0 10}"], ["read", "nil", "{0 10}"]]);
    assert_eq!(verdict(&records), Ok((Model::Register, 2, true)));
}
