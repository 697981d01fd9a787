//! Reading and writing Jepsen's histories.

use splay_history::jepsen::{ReadOptions, keys, read, write};
use splay_history::{Budget, History, Level, Model, Phase, Verdict, check};

use super::random::{Plan, falsify, history, honest};
use super::{Random, is_fine, value};

pub fn verdict_with(text: &str, options: &ReadOptions) -> Result<(Model, usize, bool), String> {
    let history = read(text, options).map_err(|error| error.to_string())?.history;
    Ok((history.model(), history.operations().count(), is_fine(&history)))
}

pub fn verdict(text: &str) -> Result<(Model, usize, bool), String> {
    verdict_with(text, &ReadOptions::default())
}

const REGISTER: &str = r#"{:type :invoke, :f :write, :value 1, :process 0, :time 10, :index 0}
{:type :info, :f :start, :process :nemesis, :value nil}
#jepsen.history.Op{:index 2, :time 12, :type :ok, :process 0, :f :write, :value 1}
{:type :info, :f :start, :process :nemesis, :value [:isolated {"n1" #{"n2" "n3"}, :at #inst "2020-01-01T00:00:00Z"}]}
; The outcome of this one is unknown.
{:type :invoke, :f :cas, :value [1 2], :process 1}
{:type :info, :f :cas, :value [1 2], :process 1, :error [:timeout "a \"quoted\" [ \\"], :ratio 1/3, :skew -1.5E-4, :char \(
 :odd [##NaN 12N -1.50M "\u00e9\b\u0022\u000a\ud83d\ude00" \formfeed \u00e9]
 :exception {:via [{:type java.net.SocketTimeoutException, :at [a.b$c$fn__12 <init> "B.java" -2]}], :on #object[Foo 0x1f "x"]}}
{:type :invoke, :f :cas, :value [1 3], :process 0}
{:type :fail, :f :cas, :value [1 3], :process 0}
{:type :invoke, :f :read, :value nil, :process 6}
{:type :ok, :f :read, :value 2, :process 6}
{:type :invoke, :f :read, :process 6}"#;

#[test]
fn edn_comes_in_lines_a_vector_or_a_list() {
    for text in [REGISTER.to_owned(), format!("[{REGISTER}]\n"), format!("; A comment.\n({REGISTER})")] {
        assert_eq!(verdict(&text), Ok((Model::Register, 4, true)));
        assert_eq!(verdict(&text.replace(":value 2,", ":value 3,")), Ok((Model::Register, 4, false)));
    }
}

#[test]
fn json_comes_in_lines_or_an_array() {
    let lines = [
        r#"{"type":"invoke","f":"txn","value":[["append",1,5],["r","y",null]],"process":0}"#,
        r#"{"type":"info","f":"kill","value":{"n1":true},"process":"nemesis"}"#,
        r#"{"type":"ok","f":"txn","value":[["append",1,5],["r","y",null]],"process":0}"#,
        r#"{"type":"invoke","f":"txn","value":[["r",1,null]],"process":1}"#,
        r#"{"type":"ok","f":"txn","value":[["r",1,[5]]],"process":1}"#,
    ];
    for text in [lines.join("\n"), format!("[\n  {}\n]", lines.join(",\r\n"))] {
        assert_eq!(verdict(&text), Ok((Model::Append, 2, true)));
        assert_eq!(verdict(&text.replace("[5]", "[]")), Ok((Model::Append, 2, false)));
    }
}

/// Each line is a function, the value of its invocation and the value of its completion.
pub fn edn(operations: &[[&str; 3]]) -> String {
    let events = |[f, called, result]: &[&str; 3]| {
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {called}}}\n{{:process 0 :type :ok :f :{f} :value {result}}}\n"
        )
    };
    operations.iter().map(events).collect()
}

#[test]
fn the_model_follows_from_the_operations() {
    let independent =
        [["write", "[1 5]", "[1 5]"], ["cas", "[1 [5 6]]", "[1 [5 6]]"], ["read", "[2 nil]", "[2 nil]"]];
    for (model, operations) in [
        (Model::Map, &independent[..]),
        (Model::Register, &[["cas", "[nil 1]", "[nil 1]"], ["cas", "[1 2]", "[1 2]"]]),
        (Model::Set, &[["add", "1", "1"], ["add", "2", "2"], ["read", "nil", "#{2 1}"]]),
        (Model::Queue, &[["enqueue", ":a", ":a"], ["dequeue", "nil", ":a"]]),
        (Model::Registers, &[["txn", "[[:w :x 1]]", "[[:w :x 1]]"], ["txn", "[[:r :x nil]]", "([:r :x 1])"]]),
        (Model::Registers, &[["write", "[[:w 1 1]]", "[[:w 1 1]]"], ["read", "[[:r 1 nil]]", "[[:r 1 1]]"]]),
        (Model::Map, &[["put", "1 :key \"a\"", "1"], ["get", "nil :key \"b\"", "nil"]]),
    ] {
        assert_eq!(verdict(&edn(operations)), Ok((model, operations.len(), true)), "{operations:?}");
    }
    let ambiguous = edn(&[["write", "[1 5]", "[1 5]"], ["read", "nil", "[2 nil]"]]);
    assert!(verdict(&ambiguous).unwrap_err().contains("pass `--model map` or `--model register`"));
    let options = ReadOptions { model: Some(Model::Map), initial: None };
    assert_eq!(verdict_with(&ambiguous, &options), Ok((Model::Map, 2, true)));
}

#[test]
fn completions_alone_only_order_each_process() {
    let text = |reader| {
        format!(
            "{{:process 0 :type :ok :value [[:w :x 1]]}} {{:process {reader} :type :ok :value [[:r :x nil]]}}"
        )
    };
    assert_eq!([0, 1].map(|reader| verdict(&text(reader)).unwrap().2), [false, true]);
}

#[test]
fn an_error_names_its_line() {
    let first = "{:process 0 :type :invoke :f :read}\n";
    let json = r#"{"process":0,"type":"invoke","f":"read"}"#;
    for (text, expected) in [
        (format!("{first}{{:process 0\n :type]"), "3: invalid EDN: unexpected `]`"),
        (format!("{first}{{:process 0\n :type"), "2: invalid EDN: this operation is incomplete"),
        (format!("[{first}"), "2: the file ends without its closing `]`"),
        (format!("[{first}] 5"), "2: there's more text"),
        (format!("{first}17"), "2: expected an operation"),
        (format!("{first}{first}"), "2: process 0 hasn't completed the operation that it invoked on line 1"),
        (
            format!("{first}{{:process 1 :type :ok}}"),
            "2: process 1 completes an operation that it hasn't invoked",
        ),
        (format!("{first}{{:process 0 :type :ok :f :write}}"), "2: process 0 invoked `read` on line 1"),
        (format!("{first}{{:process 0 :type :done}}"), "2: `type` is done"),
        (format!("{first}{{:type :ok}}"), "2: the operation has no `process`"),
        (
            format!("{first}{{:process 1 :type :invoke :f :rename}}"),
            "2: a register has no operation `rename`",
        ),
        (
            edn(&[["add", "1", "1"], ["read", "nil", ":a"]]),
            "4: the value of `read` is a, but must be a set's elements",
        ),
        (edn(&[["txn", "[[:r :x nil]]", "nil"]]), "2: the transaction succeeded, but has no `value`"),
        (edn(&[["txn", "[[:append :x 1]]", "[[:append :x 2]]"]]), r#"2: { { "append", "x", 2 } } doesn't"#),
        (edn(&[["read", "[2 nil]", "[1 5]"]]), "2: { 1, 5 } doesn't match"),
        (edn(&[["txn", "[[:inc :x 1]]", "[[:inc :x 1]]"]]), r#"2: the transaction is { { "inc","#),
        (format!("[{json}\n{json}]"), "2: expected `,` or `]`"),
        (format!("[{json},\n{{\"process\":\n}}]"), "3: invalid JSON: expected value"),
        (
            format!("{json}\n{{\"value\":{}", "[".repeat(100_000)),
            "2: values are nested more than 128 levels deep",
        ),
        (format!("{first}{{:value {}", "[".repeat(100_000)), "2: values are nested"),
        (format!("{first}{{:value {}1}}", "#a #_ 1 ".repeat(100_000)), "2: values are nested"),
    ] {
        let error = verdict(&text).unwrap_err();
        assert!(error.starts_with(expected), "{error} instead of {expected}");
    }
    assert_eq!(verdict(&edn(&[["write", "7N", "7"], ["read", "nil", "7"]])), Ok((Model::Register, 2, true)));
}

pub fn written(history: &History) -> String {
    let mut file = Vec::new();
    write(history, Level::Linearizable, &[], &mut file).unwrap();
    String::from_utf8(file).unwrap()
}

#[test]
fn every_model_survives_writing_and_reading() {
    for model in [Model::Register, Model::Map, Model::Set, Model::Queue, Model::Append, Model::Registers] {
        for seed in 0..20 {
            let plan = Plan { clients: 3, operations: 20, unknown: 8, repeats: false };
            let original = history(model, &honest(model, &plan, &mut Random(seed)));
            let text = written(&original);
            serde_json::from_str::<serde_json::Value>(&text).unwrap();
            // Other checkers don't have SPLAY's hint about the model.
            for text in [text.replace(r#""model""#, r#""ignored""#), text] {
                let copy = read(&text, &ReadOptions::default()).unwrap().history;
                assert_eq!(
                    (copy.model(), copy.operations().count()),
                    (model, original.operations().count()),
                    "{text}"
                );
                assert_eq!(check(&copy, Budget::default()), Verdict::Holds, "seed {seed}: {text}");
            }
        }
    }
}

#[test]
fn a_map_holds_if_the_file_of_each_key_does() {
    let mut counts = [0, 0];
    for seed in 0..100 {
        let mut random = Random(seed);
        let plan = Plan { clients: 3, operations: 20, unknown: 8, repeats: false };
        let mut events = honest(Model::Map, &plan, &mut random);
        falsify(&mut events, &mut random);
        let map = history(Model::Map, &events);
        let (mut operations, mut all_hold) = (0, true);
        for key in keys(&map, Level::Linearizable) {
            let mut file = Vec::new();
            key.write(&[], &mut file).unwrap();
            let text = String::from_utf8(file).unwrap().replace(r#""model""#, r#""ignored""#);
            let (model, count, holds) = verdict(&text).unwrap();
            assert_eq!(model, Model::Register, "{text}");
            operations += count;
            all_hold &= holds;
        }
        assert_eq!((operations, all_hold), (map.operations().count(), is_fine(&map)), "seed {seed}");
        counts[usize::from(all_hold)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 10), "{counts:?}");
}

#[test]
fn a_dequeue_from_an_empty_queue_is_written_as_a_failure() {
    // Jepsen would take a success for an element that nobody has enqueued.
    let old = edn(&[["enqueue", "1", "1"], ["dequeue", "nil", "nil"]]);
    let new = written(&read(&old, &ReadOptions::default()).unwrap().history);
    assert!(new.contains(r#""type":"fail","f":"dequeue","value":null"#), "{new}");
    assert_eq!([verdict(&old), verdict(&new)], [Ok((Model::Queue, 2, false)), Ok((Model::Queue, 2, false))]);
}

#[test]
fn a_process_is_not_used_again_after_an_unknown_outcome() {
    let mut history = History::new(Model::Map);
    let binary = b"1:\xff"[..].into();
    for (name, arguments, end) in [
        ("put", vec![value("x"), binary], Some(Phase::Info)),
        (
            "cas",
            vec![value("x"), value("nil"), b"d1:ai1.5ee"[..].into()],
            Some(Phase::Ok(vec![value("false")])),
        ),
        ("get", vec![value("x")], None),
    ] {
        history.add(7, 0, Phase::Invoke { name: name.to_owned(), arguments }).unwrap();
        end.into_iter().for_each(|end| history.add(7, 0, end).unwrap());
    }
    let expected = r#"[{"index":0,"process":0,"type":"invoke","f":"write","value":["x",{"benc":"1:\\xff"}],"node":7,"session":7,"model":"map","level":"linearizable"},
{"index":1,"process":0,"type":"info","f":"write","value":["x",{"benc":"1:\\xff"}],"node":7,"session":7},
{"index":2,"process":1,"type":"invoke","f":"cas","value":["x",[null,{"a":1.5}]],"node":7,"session":7},
{"index":3,"process":1,"type":"fail","f":"cas","value":["x",[null,{"a":1.5}]],"node":7,"session":7,"mismatch":true},
{"index":4,"process":1,"type":"invoke","f":"read","value":["x",null],"node":7,"session":7},
{"index":5,"process":1,"type":"info","f":"read","value":["x",null],"node":7,"session":7}]
"#;
    assert_eq!(written(&history), expected);
}
