//! Hunts the small protocols in `tests/hunt/`, whose parameter `bug` switches a mistake on.

use std::collections::BTreeSet;

use serde_json::Value;

use super::subject::{Bug, SILENCE, Subject, events, lua_files, program, subjects, switched};
use crate::support::Outcome;

const fn protocol(file: &'static str, words: &'static [&'static str], bugs: &'static [Bug]) -> Subject {
    Subject { words, bugs, max_runs: "1000", max_events: 2, ..program(file) }
}

/// A program whose bug needs a fault at the right moment.
macro_rules! of_moment {
    ($name:literal: $($about:expr),*) => {
        Subject {
            max_runs: "200",
            max_events: 1,
            ..protocol(concat!("crates/cli/tests/hunt/moments/", $name, ".lua"), &["-n", "3"], &[switched("true", &[$($about),*])])
        }
    };
}

const CRASH: &str = "crash {|restart {";
const PAUSE: &str = "pause {";

subjects! {
    twophase + planted_bugs: protocol(
        "crates/cli/tests/hunt/twophase.lua",
        &["-n", "3", "--for", "30s", "--sandbox"],
        &[
            switched("silence", &[SILENCE, "prepare(", "= \"commit\"", "= \"abort\""]),
            switched("impatient", &[SILENCE, "timer of", "= \"commit\"", "= \"abort\""]),
            switched("once", &[SILENCE, "= \"prepared\""]),
        ],
    ),
    // With fewer nodes, this register fails without faults, so shrinking has to keep all four.
    register_with_a_small_quorum + planted_bugs: Subject { max_events: 5, ..protocol(
        "crates/cli/tests/hunt/register.lua",
        &["-n", "4", "--for", "20s", "--sandbox"],
        &[switched("quorum", &["keep(", ": put(", "fetch(\"key 0\") -> ", ": get("])],
    ) },
    register + planted_bugs: protocol(
        "crates/cli/tests/hunt/register.lua",
        &["-n", "4", "--for", "20s", "--sandbox"],
        &[
            switched("clock", &["keep(", "keep -> true", ": put(", ": get("]),
            switched("forget", &[CRASH, "keep(", "fetch -> {count = 0"]),
        ],
    ),
    // With three nodes, two are a majority: data that one of them lacks is easily missed.
    small_register + planted_bugs: protocol(
        "crates/cli/tests/hunt/register.lua",
        &["-n", "3", "--for", "20s", "--sandbox"],
        &[switched("read", &["keep(", "fetch -> ", ": get("])],
    ),
    election + planted_bugs: protocol(
        "crates/cli/tests/hunt/election.lua",
        &["-n", "4", "--for", "20s", "--sandbox"],
        &[
            switched("quorum", &["cas(1, nil, 1)", "cas(1, nil, 2)"]),
            switched("forget", &[CRASH, "starts again", "cas("]),
            switched("late", &["ask_for_vote -> 1, true, sent at", "ask_for_vote -> 2, true"]),
        ],
    ),
    slots + planted_bugs: Subject { max_events: u64::MAX, limits: &["crash", "restart"], ..protocol(
        "crates/cli/tests/hunt/slots.lua",
        &["-n", "4", "--for", "5s"],
        &[switched("true", &["propose(4, \"a4\")", "propose(4, \"other\")", "vote(4, \"a4\"", "vote(4, \"other\""])],
    ) },
    ledger + planted_bugs: Subject { max_events: u64::MAX, is_judged: true, limits: &["crash", "restart"], ..protocol(
        "crates/cli/tests/hunt/ledger.lua",
        &["-n", "4", "--latency", "20ms"],
        &[switched("true", &["1 > 2  pay(", "2 > 1  report -> "])],
    ) },
    causal + planted_bugs: Subject { max_events: u64::MAX, ..protocol(
        "crates/cli/tests/hunt/causal.lua",
        &["-n", "3", "--for", "20s", "--sandbox"],
        &[switched("order", &[": put(", ": get("]), switched("forget", &[": put(", ": get("])],
    ) },
    isolation + planted_bugs: protocol(
        "crates/cli/tests/hunt/isolation.lua",
        &["-n", "3", "--for", "20s", "--sandbox"],
        &[switched("forget", &[CRASH, "commit(", ": txn("]), switched("latest", &[": txn("])],
    ),
    commit + planted_bugs: of_moment!("commit": CRASH, "decide(", "outcome_of -> \"abort\""),
    vote + planted_bugs: of_moment!("vote": CRASH, "1 > 2  \"vote", "1 > 3  \"vote"),
    sequencer + planted_bugs: of_moment!("sequencer": CRASH, "learn(", "slots["),
    store + planted_bugs: of_moment!("store": CRASH, "put -> true", "get -> true, nil"),
    broker + planted_bugs: of_moment!("broker": CRASH, "publish(", "has -> \"no\""),
    backup + planted_bugs: of_moment!("backup": CRASH, "\"stored ", "\"length "),
    writer + planted_bugs: of_moment!("writer": PAUSE, "acquire -> 1", "write(2)", "write(1)"),
    // A long run of lost segments shows this bug too, and a hunt can find that first.
    worker + planted_bugs: Subject {
        words: &["-n", "3", "--kinds", "pause"],
        ..of_moment!("worker": PAUSE, "take -> ", "finish(", "paid[")
    },
    cache + planted_bugs: of_moment!("cache": PAUSE, "lease -> true", "write(", "read()"),
    epoch + planted_bugs: of_moment!("epoch": CRASH, "advance(", "epoch = nil"),
    snapshot + planted_bugs: of_moment!("snapshot": CRASH, "increment -> ", "count = 0"),
    manifest + planted_bugs: of_moment!("manifest": CRASH, "fetch -> ", "whole = false"),
    // These need a second fault during the recovery from the first.
    catchup + planted_bugs: Subject {
        max_events: u64::MAX,
        ..of_moment!("catchup": CRASH, "position = ")
    },
    takeover + planted_bugs: Subject {
        max_runs: "1000",
        max_events: u64::MAX,
        ..of_moment!("takeover": "resign(", "took_over = ")
    },
    ticket + planted_bugs: of_moment!("ticket": CRASH, "draw -> ", "starts again: ticket"),
}

#[test]
#[ignore = "full tier: slow"]
fn each_protocol_is_hunted() {
    let hunted: BTreeSet<String> = SUBJECTS.iter().map(|subject| subject.file.to_owned()).collect();
    let folders = ["crates/cli/tests/hunt", "crates/cli/tests/hunt/moments"];
    assert_eq!(hunted, folders.into_iter().flat_map(lua_files).collect());
}

#[test]
#[ignore = "full tier: slow"]
fn a_bug_is_found_whatever_the_number_of_cores() {
    let (subject, bug) = (twophase::SUBJECT, &twophase::SUBJECT.bugs[0]);
    // Seeds that find the bugs after few runs.
    let (outcome, first) = subject.hunt(Some(bug), &["--seed", "4", "--latency", "20ms", "--jobs", "1"]);
    outcome.ended(1);
    let (outcome, second) = subject.hunt(Some(bug), &["--seed", "4", "--latency", "20ms", "--jobs", "3"]);
    outcome.ended(1);
    for same in ["runs", "virtual_seconds", "states"] {
        assert_eq!(first[same], second[same], "{same}");
    }
    let [first, second] = [first, second].map(|report| report["violation"].clone());
    assert_eq!(first["name"], "all or nothing");
    assert_eq!(first["confirmed"], true);
    assert!(events(&first["after"]) * 10 <= events(&first["before"]), "{first}");
    for same in ["run", "message", "at_seconds", "faults", "messages", "before", "after"] {
        assert_eq!(first[same], second[same], "{same}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn nothing_is_found_where_nothing_is_wrong() {
    let (outcome, report) = twophase::SUBJECT.hunt(None, &["--count", "20"]);
    outcome.ended(0);
    assert_eq!((&report["runs"], &report["violation"]), (&20.into(), &Value::Null));
    let without_faults = twophase::SUBJECT.hunt(None, &["--count", "1"]).1;
    assert!(report["states"].as_u64() > without_faults["states"].as_u64(), "{report}");
}

#[test]
#[ignore = "full tier: slow"]
fn the_explanation_of_a_slot_has_no_other_slot() {
    let (subject, bug) = (slots::SUBJECT, &slots::SUBJECT.bugs[0]);
    let hit = &subject.hunt(Some(bug), &[]).1["violation"];
    bug.is_explained_by(hit);
    let mut lines = hit["messages"].as_array().unwrap().iter().map(|line| line.as_str().unwrap());
    assert!(lines.all(|line| line.contains("(4, ") || line.contains("log[4]")), "{hit:#}");
}

#[test]
#[ignore = "full tier: slow"]
fn the_explanation_of_a_verdict_has_the_wrong_answer_and_the_repeated_message() {
    let workspace = ledger::SUBJECT.workspace(None);
    // The acknowledgement of the fourth payment.
    workspace.write("lost.faults", "from 2.01s to 2.03s drop from {2} to {1}");
    let words =
        ["hunt", "app.lua", "--json", "-n4", "--latency=20ms", "--faults=lost.faults", "--", "bug=true"];
    let report: Value = serde_json::from_str(&Outcome::of(workspace.splay(&words)).ended(1).out).unwrap();
    ledger::SUBJECT.bugs[0].is_explained_by(&report["violation"]);
    let lines = report["violation"]["messages"].as_array().unwrap();
    let count = |text| lines.iter().filter(|line| line.as_str().unwrap().contains(text)).count();
    // The payments sum up to 2,210.
    let counts = ["1 > 2  pay(4, 104)", "read total = 2210", "read total = 2314"].map(count);
    assert_eq!(counts, [2, 1, 1], "{lines:#?}");
}

/// The long tier hunts every bug. These need a crash at the right moment, a pause, and a file that wasn't synced.
#[test]
#[ignore = "full tier: slow"]
fn a_sample_of_the_bugs_is_found() {
    for subject in [commit::SUBJECT, writer::SUBJECT, ticket::SUBJECT] {
        subject.shows_bug(&subject.bugs[0]);
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_bug_that_needs_restarts_during_a_change_of_leader_is_found() {
    let hit = takeover::SUBJECT.first_violation(takeover::SUBJECT.bugs.first(), &[]);
    assert_eq!(hit["name"], "the old leader has no support after a takeover");
}

#[test]
#[ignore = "full tier: slow"]
fn the_report_names_the_moment_and_spared_nodes_stay_up() {
    let workspace = vote::SUBJECT.workspace(None);
    let hunt = |option| {
        Outcome::of(workspace.splay(&[
            "hunt",
            "app.lua",
            "-n3",
            "--count=60",
            "--kinds=restart",
            option,
            "--",
            "bug=true",
        ]))
    };
    let found = hunt("--sandbox").ended(1);
    let moment = found.err.lines().find(|line| line.contains(" s, instance 1 ")).expect("a moment");
    assert!(moment.contains(" between ") && moment.contains("writing `votes`"), "{moment}");
    assert!(found.out.contains("restart {1}") && found.out.contains("before step"), "{found:?}");
    hunt("--spare=1").ended(0);
}
