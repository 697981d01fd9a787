//! Hunts the small protocols in `tests/hunt/`, whose parameter `bug` switches a mistake on.

use std::collections::BTreeSet;

use serde_json::Value;

use super::subject::{Bug, Subject, events, lua_files, program, subjects, switched};
use crate::support::Outcome;

const fn protocol(file: &'static str, words: &'static [&'static str], bugs: &'static [Bug]) -> Subject {
    Subject { words, bugs, ..program(file) }
}

/// A program whose bug needs a fault at the right moment.
const fn of_moment(file: &'static str) -> Subject {
    const BUGS: &[Bug] = &[switched("true")];
    protocol(file, &["-n", "3"], BUGS)
}

subjects! {
    twophase: protocol(
        "crates/cli/tests/hunt/twophase.lua",
        &["-n", "3", "--for", "30s", "--sandbox"],
        &[switched("silence"), switched("impatient"), switched("once")],
    ),
    register: protocol(
        "crates/cli/tests/hunt/register.lua",
        &["-n", "4", "--for", "20s", "--sandbox"],
        &[switched("quorum"), switched("clock"), switched("forget")],
    ),
    // With three nodes, two are a majority: data that one of them lacks is easily missed.
    small_register: protocol(
        "crates/cli/tests/hunt/register.lua",
        &["-n", "3", "--for", "20s", "--sandbox"],
        &[switched("read")],
    ),
    election: protocol(
        "crates/cli/tests/hunt/election.lua",
        &["-n", "4", "--for", "20s", "--sandbox"],
        &[switched("quorum"), switched("forget"), switched("late")],
    ),
    commit: of_moment("crates/cli/tests/hunt/moments/commit.lua"),
    vote: of_moment("crates/cli/tests/hunt/moments/vote.lua"),
    sequencer: of_moment("crates/cli/tests/hunt/moments/sequencer.lua"),
    store: of_moment("crates/cli/tests/hunt/moments/store.lua"),
    broker: of_moment("crates/cli/tests/hunt/moments/broker.lua"),
    backup: of_moment("crates/cli/tests/hunt/moments/backup.lua"),
    writer: of_moment("crates/cli/tests/hunt/moments/writer.lua"),
    worker: of_moment("crates/cli/tests/hunt/moments/worker.lua"),
    cache: of_moment("crates/cli/tests/hunt/moments/cache.lua"),
    epoch: of_moment("crates/cli/tests/hunt/moments/epoch.lua"),
    snapshot: of_moment("crates/cli/tests/hunt/moments/snapshot.lua"),
    manifest: of_moment("crates/cli/tests/hunt/moments/manifest.lua"),
    ticket: of_moment("crates/cli/tests/hunt/moments/ticket.lua"),
}

#[test]
fn each_protocol_is_hunted() {
    let hunted: BTreeSet<String> = SUBJECTS.iter().map(|subject| subject.file.to_owned()).collect();
    let folders = ["crates/cli/tests/hunt", "crates/cli/tests/hunt/moments"];
    assert_eq!(hunted, folders.into_iter().flat_map(lua_files).collect());
}

#[test]
fn a_bug_is_found_whatever_the_number_of_cores() {
    let (subject, bug) = (twophase::SUBJECT, &switched("silence"));
    // Seeds that find the bugs after few runs.
    let (outcome, first) = subject.hunt(Some(bug), &["--seed", "6", "--latency", "20ms", "--jobs", "1"]);
    outcome.ended(1);
    let (outcome, second) = subject.hunt(Some(bug), &["--seed", "6", "--latency", "20ms", "--jobs", "3"]);
    outcome.ended(1);
    let [first, second] = [first, second].map(|report| report["violation"].clone());
    assert_eq!(first["name"], "all or nothing");
    assert_eq!(first["confirmed"], true);
    assert!(events(&first["after"]) * 10 <= events(&first["before"]), "{first}");
    for same in ["run", "message", "at_seconds", "faults", "before", "after"] {
        assert_eq!(first[same], second[same], "{same}");
    }
}

#[test]
fn nothing_is_found_where_nothing_is_wrong() {
    let (outcome, report) = twophase::SUBJECT.hunt(None, &["--seeds", "20"]);
    outcome.ended(0);
    assert_eq!((&report["runs"], &report["violation"]), (&20.into(), &Value::Null));
    assert!(report["states"].as_u64().unwrap() > 100, "{report}");
}

/// Each bug is found within 200 runs, and as many runs find nothing in the correct program.
fn hunt_moments(subjects: &[Subject]) {
    for subject in subjects {
        let (outcome, report) = subject.hunt(subject.bugs.first(), &["--seeds", "200"]);
        outcome.ended(1);
        assert_eq!(report["violation"]["confirmed"], true, "{}", subject.file);
        subject.hunt(None, &["--seeds", &report["violation"]["run"].to_string()]).0.ended(0);
    }
}

#[test]
fn decisions_told_before_they_are_durable_are_found() {
    hunt_moments(&[commit::SUBJECT, vote::SUBJECT, sequencer::SUBJECT]);
}

#[test]
fn acknowledgements_before_the_write_are_found() {
    hunt_moments(&[store::SUBJECT, broker::SUBJECT, backup::SUBJECT]);
}

#[test]
fn leases_used_after_a_pause_are_found() {
    hunt_moments(&[writer::SUBJECT, worker::SUBJECT, cache::SUBJECT]);
}

#[test]
fn files_renamed_before_they_are_synced_are_found() {
    hunt_moments(&[epoch::SUBJECT, snapshot::SUBJECT, manifest::SUBJECT]);
}

#[test]
fn a_missing_sync_after_a_rename_is_found() {
    hunt_moments(&[ticket::SUBJECT]);
}

#[test]
fn the_report_names_the_moment_and_spared_nodes_stay_up() {
    let workspace = vote::SUBJECT.workspace(None);
    let hunt = |option| {
        Outcome::of(workspace.splay(&[
            "hunt",
            "app.lua",
            "-n3",
            "--seeds=60",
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
