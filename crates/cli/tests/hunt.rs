//! Tests `splay hunt`: it finds planted bugs, and reports none in correct programs.
//!
//! A planted bug replaces a few lines of an application in `apps/`, or is a parameter of a program in
//! `tests/hunt/`. Some are searched each time. `SPLAY_LONG_TESTS=1 cargo nextest run -p splay-cli hunt::
//! --no-capture` searches all of them, runs the correct programs for as long, and prints a table.

use std::path::Path;
use std::time::Duration;

use crate::support::{Outcome, Workspace};
use serde_json::Value;

/// A program with the options for its hunt.
struct Subject {
    /// Name of the file in `apps/` or `tests/hunt/`.
    file: &'static str,
    words: &'static [&'static str],
    arguments: &'static [&'static str],
    bugs: &'static [Bug],
}

/// A planted bug.
struct Bug {
    name: &'static str,
    /// Lines to replace, and their replacement; `None`: the program has a parameter `bug`.
    patch: Option<(&'static str, &'static str)>,
}

const fn switched(name: &'static str) -> Bug {
    Bug { name, patch: None }
}

const fn patched(name: &'static str, from: &'static str, to: &'static str) -> Bug {
    Bug { name, patch: Some((from, to)) }
}

const SUBJECTS: &[Subject] = &[
    Subject {
        file: "tests/hunt/twophase.lua",
        words: &["-n", "3", "--for", "30s", "--sandbox"],
        arguments: &[],
        bugs: &[switched("silence"), switched("impatient"), switched("once")],
    },
    Subject {
        file: "tests/hunt/register.lua",
        words: &["-n", "4", "--for", "20s", "--sandbox"],
        arguments: &[],
        bugs: &[switched("quorum"), switched("clock"), switched("forget")],
    },
    // With three nodes, two are a majority: data that one of them lacks is easily missed.
    Subject {
        file: "tests/hunt/register.lua",
        words: &["-n", "3", "--for", "20s", "--sandbox"],
        arguments: &[],
        bugs: &[switched("read")],
    },
    Subject {
        file: "tests/hunt/election.lua",
        words: &["-n", "4", "--for", "20s", "--sandbox"],
        arguments: &[],
        bugs: &[switched("quorum"), switched("forget"), switched("late")],
    },
    Subject {
        file: "apps/raft.lua",
        words: &["-n", "5", "--for", "30s", "--sandbox"],
        arguments: &["files=raft"],
        bugs: &[
            patched(
                "half of the votes",
                "disk.term == term and votes > #config / 2",
                "disk.term == term and votes >= #config / 2",
            ),
            patched(
                "a repeated command",
                "if entry.sequence > session.sequence then",
                "if entry.sequence >= session.sequence then",
            ),
        ],
    },
    Subject {
        file: "apps/chord.lua",
        words: &["-n", "6", "--for", "66s", "--failures", "--kinds", "pause,loss,delay,drop"],
        arguments: &["timeout=2"],
        bugs: &[patched(
            "a node that stays alone",
            "if successors[1].id == n.id and job.position > 1 then",
            "if false then",
        )],
    },
    Subject {
        file: "apps/antientropy.lua",
        words: &["-n", "4", "--for", "80s", "--failures", "--kinds", "pause,loss,delay,drop,partition,reset"],
        arguments: &[],
        bugs: &[patched("two writes of one version", "version * 2 ^ 20 + job.position", "version * 2 ^ 20")],
    },
    // Its guarantees hold as long as no live node is considered dead.
    Subject {
        file: "apps/kvstore.lua",
        words: &["-n", "5", "--for", "110s", "--failures", "--kinds", "delay,reorder,reset"],
        arguments: &["timeout=6"],
        bugs: &[
            patched(
                "a write replaces what its client has not seen",
                "number = clock, past = context or {} } })",
                "number = clock, past = context_of(fetch(key)) } })",
            ),
            patched(
                "a write is acknowledged by one node less",
                "return quorum(key, p.w, question) ~= nil",
                "return quorum(key, p.w - 1, question) ~= nil",
            ),
        ],
    },
];

/// Programs in `tests/hunt/moments/` whose bug needs a fault at the right moment.
macro_rules! of_moments {
    ($($name:literal),*) => {
        &[$(Subject {
            file: concat!("tests/hunt/moments/", $name, ".lua"),
            words: &["-n", "3"],
            arguments: &[],
            bugs: &[switched("true")],
        }),*]
    };
}

const EARLY_DECISIONS: &[Subject] = of_moments!("commit", "vote", "sequencer");
const EARLY_ACKNOWLEDGEMENTS: &[Subject] = of_moments!("store", "broker", "backup");
const LATE_LEASES: &[Subject] = of_moments!("writer", "worker", "cache");
const EARLY_RENAMES: &[Subject] = of_moments!("epoch", "snapshot", "manifest");

/// Greatest number of runs for a bug.
const MAX_RUNS: &str = "1500";

/// Least number of runs for a correct program.
const MIN_RUNS_WITHOUT_BUG: u64 = 100;

/// Correct programs that get only the runs which their bugs needed, because longer hunts reach their limits. Long cuts and pauses
/// split Chord into two rings. After a long cut, TCP waits beyond the time that anti-entropy has for its verdict.
const WITH_LIMITS: [&str; 2] = ["apps/chord.lua", "apps/antientropy.lua"];

impl Subject {
    /// Writes the program with the bug into a folder of its own.
    fn workspace(&self, bug: Option<&Bug>) -> Workspace {
        let crate_folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let root =
            if self.file.starts_with("apps/") { crate_folder.join("../..") } else { crate_folder.into() };
        let mut source = std::fs::read_to_string(root.join(self.file)).expect(self.file);
        if let Some(Bug { name, patch: Some((from, to)) }) = bug {
            let times = source.matches(from).count();
            assert_eq!(times, 1, "{}: `{name}` no longer applies: {from}", self.file);
            source = source.replace(from, to);
        }
        Workspace::with(&source)
    }

    fn hunt(&self, bug: Option<&Bug>, more: &[&str]) -> (Outcome, Value) {
        let workspace = self.workspace(bug);
        let switch = bug.filter(|bug| bug.patch.is_none()).map(|bug| format!("bug={}", bug.name));
        let mut words = vec!["hunt", "app.lua", "--json"];
        words.extend(self.words);
        words.extend(more);
        words.push("--");
        words.extend(self.arguments);
        words.extend(switch.as_deref());
        let mut command = workspace.splay(&words);
        command.timeout(Duration::from_secs(1800));
        let outcome = Outcome::of(command);
        let report =
            serde_json::from_str(&outcome.out).unwrap_or_else(|error| panic!("{error}: {outcome:?}"));
        (outcome, report)
    }
}

fn named(file: &str, bug: &str) -> (&'static Subject, &'static Bug) {
    let subject = SUBJECTS.iter().find(|subject| subject.file.ends_with(file)).expect("a program");
    (subject, subject.bugs.iter().find(|known| known.name == bug).expect("a bug of it"))
}

/// Number of fault events.
fn events(size: &Value) -> u64 {
    let of = |kind: &str| size["events"][kind].as_u64().expect("a number");
    of("strikes") + of("messages")
}

#[test]
fn a_bug_is_found_whatever_the_number_of_cores() {
    let (subject, bug) = named("twophase.lua", "silence");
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
fn a_hunt_writes_no_file_of_the_instances_to_the_current_folder() {
    for position in [1, 2] {
        let workspace = Workspace::with(&format!(
            r#"require "splay.base"
            assert(io.open("state" .. job.position, "w")):close()
            require "splay.check".always("never", function() return job.position ~= {position} end)
            events.run(function() events.sleep(5) end)"#
        ));
        let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n", "2", "--json"])).ended(1);
        let report: Value = serde_json::from_str(&outcome.out).unwrap();
        assert_eq!(report["violation"]["confirmed"], true);
        assert_eq!(report["violation"]["after"]["instances"], position);
        assert!(!workspace.path().join("state1").exists());
    }
}

#[test]
fn decisions_told_before_they_are_durable_are_found() {
    hunt_moments(EARLY_DECISIONS);
}

#[test]
fn acknowledgements_before_the_write_are_found() {
    hunt_moments(EARLY_ACKNOWLEDGEMENTS);
}

#[test]
fn leases_used_after_a_pause_are_found() {
    hunt_moments(LATE_LEASES);
}

#[test]
fn files_renamed_before_they_are_synced_are_found() {
    hunt_moments(EARLY_RENAMES);
}

#[test]
fn the_report_names_the_moment_and_spared_nodes_stay_up() {
    let workspace = EARLY_DECISIONS[1].workspace(None);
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

#[test]
fn the_first_node_of_chord_finds_back_into_its_ring() {
    let workspace = Workspace::new();
    workspace.write("faults", "from 5s to 20s partition {1}");
    let words = ["sim", "chord", "-n", "5", "--faults", "faults", "--", "timeout=2", "after=20"];
    assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines().last(), Some(&"ring correct: 5 nodes"));
}

#[test]
fn a_violation_is_repeated_and_drawn() {
    let workspace = Workspace::with(include_str!("../../../docs/guide/code/hunting/lock.lua"));
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n", "3", "--for", "20s"])).ended(1);
    assert!(outcome.err.contains("splay: violated: one holds the lock: 2 hold it\n"), "{outcome:?}");
    assert_eq!(outcome.out, workspace.result("found.faults"));
    assert!(workspace.result("found.svg").contains("acquire"), "the last calls");
    let (_, messages) = outcome.err.split_once("splay: messages before it:\n").expect("messages");
    let messages: Vec<&str> = messages.lines().take_while(|line| line.starts_with(' ')).collect();
    assert!(messages.iter().any(|line| line.contains(" > 1  acquire(")), "{outcome:?}");
    let command = outcome.err.lines().find_map(|line| line.strip_prefix("splay: to see it again: splay "));
    let command = command.expect("a command").replace('\'', "");
    let words: Vec<&str> = command.split(' ').collect();
    let again = Outcome::of(workspace.splay(&words)).ended(1);
    assert!(again.err.contains("one holds the lock: 2 hold it"), "{again:?}");
}

/// Reads ask a majority for the newest value and do not write it back: a later read can find an older one.
const REGISTER: &str = r#"
require "splay.base"
local rpc, check = require "splay.urpc", require "splay.check"
local value, version = nil, 0
function store(v, n) if n > version then value, version = v, n end return true end
function fetch() return value, version end
local history = check.history("register", "register")
local function majority(call)
  local answers = {}
  for _, node in ipairs(job.nodes) do
    events.thread(function()
      local ok, results = rpc.acall(node, call, 5)
      if ok then answers[#answers + 1] = results events.fire("answer") end
    end)
  end
  while #answers <= #job.nodes / 2 do events.wait("answer", 5) end
  return answers
end
events.run(function()
  assert(rpc.server(job.me))
  events.sleep(0.1)
  for n = 1, 10 do
    if job.position == 1 then
      local op = history:invoke("write", n)
      majority { "store", n, n }
      op:ok()
    else
      local op, best, newest = history:invoke("read"), nil, 0
      for _, answer in ipairs(majority { "fetch" }) do
        if answer[2] > newest then best, newest = answer[1], answer[2] end
      end
      op:ok(best)
    end
    events.sleep(math.random() * 0.2)
  end
end)"#;

#[test]
fn a_corpus_finds_an_old_mistake_at_once() {
    let workspace = Workspace::with(REGISTER);
    let hunt = || {
        let words = ["hunt", "app.lua", "-n", "3", "--for", "10s", "--corpus", "kept", "--json"];
        let outcome = Outcome::of(workspace.splay(&words)).ended(1);
        let report: Value = serde_json::from_str(&outcome.out).expect("JSON");
        report["violation"]["run"].as_u64().expect("a number")
    };
    let first = hunt();
    let kept = std::fs::read_dir(workspace.path().join("kept")).unwrap().count() as u64;
    assert!(kept > 0 && hunt() <= kept + 1, "{kept} kept after {first} runs");
    let page = workspace.result("coverage.html");
    assert!(page.contains("<td>fetch</td><td>first in run 1</td>"), "{page}");
    workspace.write("kept/x.faults", "at 1s crash {2}\n");
    let words = ["hunt", "app.lua", "-n", "3", "--corpus", "kept"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(4);
    assert!(outcome.err.contains("x.faults:1: a run of a corpus begins with"), "{outcome:?}");
}

#[test]
fn a_condition_gets_time_without_faults() {
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'\n\
         check.eventually('well', function() return true end, 30)\n\
         events.run(function() events.sleep(50) end)",
    );
    let hunt =
        |limit: &str| Outcome::of(workspace.splay(&["hunt", "app.lua", "--seeds", "3", "--for", limit]));
    assert!(hunt("20s").ended(0).err.contains("try --for 62s"));
    assert!(!hunt("60s").ended(0).err.contains("try --for"));
}

#[test]
fn nothing_is_found_where_nothing_is_wrong() {
    let (subject, _) = named("twophase.lua", "silence");
    let (outcome, report) = subject.hunt(None, &["--seeds", "20"]);
    outcome.ended(0);
    assert_eq!((&report["runs"], &report["violation"]), (&20.into(), &Value::Null));
    assert!(report["states"].as_u64().unwrap() > 100, "{report}");
}

#[test]
fn invalid_hunts_are_rejected() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() events.sleep(1) error('oh') end)");
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "--seeds", "2"])).ended(5);
    assert!(outcome.err.contains("nothing was checked"), "{outcome:?}");
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "--failures"])).ended(1);
    assert!(outcome.err.contains("no instance fails"), "{outcome:?}");
    workspace.write("bad.faults", "at 1s crash {9}\n");
    Outcome::of(workspace.splay(&["hunt", "app.lua", "--faults", "bad.faults"])).ended(4);
    for words in [["--kinds", "rain"], ["--spare", "loss:1"], ["--at-most", "disk"]] {
        Outcome::of(workspace.splay(&["hunt", "app.lua", words[0], words[1]])).ended(2);
    }
    Outcome::of(workspace.splay(&["hunt", "none.lua"])).ended(3);
}

/// Processor time of this process's ended children, in seconds.
fn used() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
    fields[13..15].iter().map(|ticks| ticks.parse::<f64>().unwrap() / 100.0).sum()
}

#[test]
fn planted_bugs_are_found() {
    if std::env::var_os("SPLAY_LONG_TESTS").is_none() {
        // Even without a hunt, all patches must apply.
        SUBJECTS
            .iter()
            .for_each(|subject| subject.bugs.iter().for_each(|bug| drop(subject.workspace(Some(bug)))));
        return;
    }
    let (mut all, mut found, mut large, mut small) = (0, 0, 0, 0);
    println!(
        "| program | bug | runs | processor time | instances | fault events |\n|---|---|---|---|---|---|"
    );
    for subject in
        [SUBJECTS, EARLY_DECISIONS, EARLY_ACKNOWLEDGEMENTS, LATE_LEASES, EARLY_RENAMES].into_iter().flatten()
    {
        let mut most = if WITH_LIMITS.contains(&subject.file) { 1 } else { MIN_RUNS_WITHOUT_BUG };
        for bug in subject.bugs {
            let begun = used();
            let (outcome, report) = subject.hunt(Some(bug), &["--seeds", MAX_RUNS]);
            let (taken, hit) = (used() - begun, &report["violation"]);
            all += 1;
            let name = Path::new(subject.file).file_stem().unwrap().to_string_lossy();
            if outcome.status != Some(1) {
                println!("| {name} | {} | not in {MAX_RUNS} | {taken:.0} s | | |", bug.name);
                continue;
            }
            let (before, after, run) = (events(&hit["before"]), events(&hit["after"]), &hit["run"]);
            found += 1;
            most = most.max(run.as_u64().expect("a number"));
            // Of fewer than ten events, a tenth is none.
            large += u32::from(before >= 10);
            small += u32::from(before >= 10 && after * 10 <= before);
            let instances = (&hit["before"]["instances"], &hit["after"]["instances"]);
            println!(
                "| {name} | {} | {run} | {taken:.0} s | {} to {} | {before} to {after} |",
                bug.name, instances.0, instances.1
            );
        }
        // A correct program gets as many runs as its bugs needed.
        let (outcome, report) = subject.hunt(None, &["--seeds", &most.to_string()]);
        println!("{}, unbroken: {} runs, {}", subject.file, report["runs"], report["violation"]);
        outcome.ended(0);
    }
    println!("{found} of {all} found; of {large} with ten fault events or more {small} shrunk to a tenth");
    assert_eq!(found, all);
}
