//! Hunts the overlays and logs of `apps/` with `--permanent`. Each has to recover without the nodes that are gone for good.

use serde_json::Value;

use super::subject::{Bug, Subject, long_runs, patched, program};
use crate::support::{Outcome, Workspace};

/// Runs for a correct program, unless `SPLAY_LONG_RUNS` says otherwise. About half of them have permanent faults.
const RUNS: u64 = 8;

/// Greatest number of runs for a bug.
const MAX_RUNS: &str = "200";

const VIEWS: &str = "the views are live and connected";
const BROADCASTS: &str = "broadcasts reach all over live views";
const RING: &str = "the ring is right";
const LOG: &str = "the log makes progress";

/// Among four replicas, a majority is also the quorum of a Byzantine protocol.
const fn byzantine(file: &'static str) -> Subject {
    Subject { words: &["-n", "4"], ..program(file) }
}

fn recovers(subject: &Subject, check: &str) {
    recovers_in(long_runs(RUNS), subject, check);
}

fn recovers_in(runs: u64, subject: &Subject, check: &str) {
    let (outcome, report) = subject.hunt(None, &["--permanent", "--count", &runs.to_string()]);
    assert_eq!(outcome.status, Some(0), "{}: {outcome:#?}", subject.file);
    let checks = report["checks"].as_array().expect("a list of checks");
    assert!(checks.iter().any(|one| one["name"] == check && one["state"] == "held"), "{report:#}");
    assert!(report["permanent_progress"].as_u64() > Some(0), "{report:#}");
}

macro_rules! recoveries {
    (#[$tier:meta] $($name:ident: $subject:expr, $check:expr;)*) => {
        $(#[test]
        #[$tier]
        fn $name() {
            recovers(&$subject, $check);
        })*
    };
}

recoveries! {
    #[ignore = "full tier: slow"]
    chord: program("apps/chord.lua"), RING;
    cyclon: program("apps/cyclon.lua"), VIEWS;
    raft: program("apps/raft.lua"), LOG;
}

/// While the demonstration has removed a server, this core has no majority. The clients need time after that server's return.
#[test]
#[ignore = "full tier: slow"]
fn the_deadline_of_rafts_clients_restarts_when_its_excuse_ends() {
    let workspace = Workspace::new();
    workspace
        .write("faults", "group core = {1, 4, 5}\nat 4.025s crash {2}\nat 3.425s drop from {3} to {1}\n");
    let line = "sim raft -n 5 --faults faults --seeds 31-70 --for 60s --judge-after 86400s --excuse-deadlines -- files=raft";
    Outcome::of(workspace.splay(&Vec::from_iter(line.split(' ')))).ended(0);
}

/// Node 1 waits for all three nodes to answer, so it blocks if one of them is gone.
const WAITS_FOR_ALL: &str = r#"
require "splay.base"
local check, messages = require "splay.check", require "splay.messages"
check.assume_no(arg[1], "the state is in memory")
check.assume_no("partition drop", "only crashes are under test")
local answered = {}
function messages.on.ask(from) messages.send(from, "answer") end
function messages.on.answer(from) answered[from.position] = true end
events.run(function()
  while job.position == 1 do
    answered = {}
    local function has_all() return answered[2] and answered[3] end
    check.eventually("all answer", has_all, 2)
    repeat
      for position = 2, 3 do messages.send(job.nodes[position], "ask") end
      events.sleep(0.5)
    until has_all()
    events.sleep(0.5)
  end
  events.sleep(100)
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn programs_without_disks_get_crashes_that_never_end() {
    let workspace = Workspace::with(WAITS_FOR_ALL);
    let hunt = |options: &str, assumed: &str| {
        let line = format!("hunt app.lua --groups servers=3 --for 15s --count 20 --json {options} --");
        Outcome::of(workspace.splay(&line.split_whitespace().chain([assumed]).collect::<Vec<_>>()))
    };
    for assumed in ["crash restart", "crash:1-3 restart:1-3"] {
        let report: Value = serde_json::from_str(&hunt("--permanent", assumed).ended(1).out).unwrap();
        let faults = report["violation"]["faults"].as_str().unwrap();
        assert!(faults.lines().any(|rule| rule.starts_with("at ") && rule.contains("crash")), "{faults}");
        hunt("", assumed).ended(0);
    }
    // Nodes that the program or the user singles out stay up.
    hunt("--permanent", "crash:2-3 restart").ended(0);
    hunt("--permanent --spare crash:1-3", "crash restart").ended(0);
}

/// A bug that violates a convergence check if a fault of some kind never ends.
struct PermanentBug {
    file: &'static str,
    bug: Bug,
    kind: &'static str,
    check: &'static str,
}

const CHORD_BUG: PermanentBug = PermanentBug {
    file: "apps/chord.lua",
    bug: patched("a dead successor stays", "      nodes.remove(N.successors, successor)\n", "", &[]),
    kind: "crash",
    check: RING,
};

const PEER_SAMPLING_BUG: PermanentBug = PermanentBug {
    file: "apps/peersampling.lua",
    bug: patched("a silent partner stays", "      view:remove(partner)\n", "", &[]),
    kind: "crash",
    check: VIEWS,
};

/// Its heartbeats keep the followers from electing another leader.
const RAFT_BUG: PermanentBug = PermanentBug {
    file: "apps/raft.lua",
    bug: patched(
        "a leader that hears nobody stays",
        "if not cluster.majority_answers() then follow(disk.term) end",
        "",
        &[],
    ),
    kind: "drop",
    check: LOG,
};

impl PermanentBug {
    fn words(&self) -> [&str; 5] {
        ["--permanent", "--kinds", self.kind, "--count", MAX_RUNS]
    }

    fn is_found(&self) {
        self.is_shown_by(&program(self.file).first_violation(Some(&self.bug), &self.words()));
    }

    fn is_found_and_shrunk(&self) {
        let (outcome, report) = program(self.file).hunt(Some(&self.bug), &self.words());
        assert_eq!(outcome.status, Some(1), "{}: {outcome:#?}", self.bug.name);
        assert_eq!(report["violation"]["confirmed"], true, "{report:#}");
        self.is_shown_by(&report["violation"]);
    }

    fn is_shown_by(&self, hit: &Value) {
        assert_eq!(hit["name"], self.check, "{hit:#}");
        assert!(hit["faults"].as_str().is_some_and(|faults| faults.contains("group core")), "{hit:#}");
    }
}

#[test]
fn the_patches_apply() {
    for planted in [CHORD_BUG, PEER_SAMPLING_BUG, RAFT_BUG] {
        drop(program(planted.file).workspace(Some(&planted.bug)));
    }
}

mod long {
    use super::*;

    recoveries! {
        #[ignore = "long tier"]
        gossipsub: program("apps/gossipsub.lua"), "messages reach all peers";
        hotstuff: byzantine("apps/hotstuff.lua"), LOG;
        hyparview: program("apps/hyparview.lua"), BROADCASTS;
        kademlia: program("apps/kademlia.lua"), "lookups find the closest nodes";
        pastry: program("apps/pastry.lua"), "the leaf sets are right";
        pbft: byzantine("apps/pbft.lua"), LOG;
        peersampling: program("apps/peersampling.lua"), VIEWS;
        plumtree: program("apps/plumtree.lua"), BROADCASTS;
        scribe: program("apps/scribe.lua"), "multicasts reach all members";
        splitstream: program("apps/splitstream.lua"), "all have the file";
        tman: program("apps/tman.lua"), "the shape is right";
    }

    #[test]
    #[ignore = "long tier"]
    fn raft_with_files() {
        recovers_in(long_runs(300), &Subject { arguments: &["files=raft"], ..program("apps/raft.lua") }, LOG);
    }

    #[test]
    #[ignore = "long tier"]
    fn peer_sampling_has_to_drop_a_dead_partner() {
        PEER_SAMPLING_BUG.is_found_and_shrunk();
    }

    #[test]
    #[ignore = "long tier"]
    fn chord_has_to_drop_a_dead_successor() {
        CHORD_BUG.is_found();
    }

    #[test]
    #[ignore = "long tier"]
    fn a_raft_leader_has_to_step_down() {
        RAFT_BUG.is_found();
    }
}
