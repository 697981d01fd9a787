//! Tests `splay hunt`: its options and reports here, and in the modules that it finds planted bugs and reports none in correct programs.
//!
//! The long tier hunts every program and every planted bug; the other tiers hunt a sample.
//! `scripts/check long -- hunt:: --no-capture` prints a row for each hunt.

mod applications;
mod blackouts;
mod byzantine;
mod churn;
mod explanations;
mod explore;
mod guide;
mod lab;
mod liveness;
mod permanent;
mod planted;
mod published;
mod stepping;
mod subject;
mod twins;
mod verdicts;
mod writers;

use crate::support::{Outcome, Workspace};
use serde_json::Value;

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
fn the_first_node_of_chord_finds_back_into_its_ring() {
    let workspace = Workspace::new();
    workspace.write("faults", "from 5s to 20s partition {1}");
    let words = ["sim", "chord", "-n", "5", "--faults", "faults", "--", "timeout=2", "after=20"];
    assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines().last(), Some(&"ring correct: 5 nodes"));
}

#[test]
fn the_exchanges_of_antientropy_do_not_pile_up_on_slow_links() {
    let faults = "--faults=from 0s to 30s reorder 50% by 4s";
    let words = [
        "sim",
        "antientropy",
        "-n3",
        faults,
        "--latency=150ms",
        "--for=30s",
        "--judge-after=36s",
        "--",
        "stay",
    ];
    let workspace = Workspace::new();
    Outcome::of(workspace.splay(&words)).ended(0);
    let summary: Value =
        serde_json::from_str(&workspace.read("runs/antientropy/latest/summary.json")).unwrap();
    // Each of six links gets at most one more in 10 s. Those that still wait count as dropped.
    assert!(summary["messages"]["stamps"]["dropped"].as_u64().unwrap() <= 6 * 3, "{summary:#}");
}

#[test]
fn a_violation_is_repeated_and_drawn() {
    let workspace = Workspace::with(include_str!("broken/lock.lua"));
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n", "3", "--for", "20s"])).ended(1);
    assert!(outcome.err.contains("splay: violated: one holds the lock: 2 hold it\n"), "{outcome:?}");
    assert_eq!(outcome.out, workspace.result("found.faults"));
    assert!(workspace.result("found.svg").contains("acquire -&gt; true"), "the same lines");
    assert!(workspace.result("found.html").contains(r#""changes":["holding = true"]"#), "the same lines");
    assert!(outcome.err.contains("` the run passes\nsplay: in that run, "), "{outcome:?}");
    let (_, messages) = outcome.err.split_once("splay: it follows from:\n").expect("messages");
    let messages: Vec<&str> = messages.lines().take_while(|line| line.starts_with(' ')).collect();
    assert!(messages.iter().any(|line| line.contains(" > 1  acquire(")), "{outcome:?}");
    let command = outcome.err.lines().find_map(|line| line.strip_prefix("splay: to see it again: splay "));
    let command = command.expect("a command").replace('\'', "");
    let words: Vec<&str> = command.split(' ').collect();
    let again = Outcome::of(workspace.splay(&words)).ended(1);
    assert!(again.err.contains("one holds the lock: 2 hold it"), "{again:?}");
}

#[test]
fn a_hunt_without_a_violation_says_what_it_covered() {
    let workspace = Workspace::with(include_str!("broken/lock.lua"));
    let words = ["hunt", "app.lua", "-n", "3", "--kinds", "duplicate", "--count", "4"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    assert!(
        outcome.err.contains("splay: covered: 3 instances; runs with duplicate 3; coverage last grew"),
        "{outcome:?}"
    );
    let page = outcome.err.lines().find_map(|line| line.strip_prefix("splay: coverage: ")).expect("a path");
    assert!(workspace.read(page).contains("acquire"));
}

#[test]
fn a_hunt_reports_errors_and_counts_its_faults() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        require "splay.check".always("true", function() return true end)
        events.thread(function() assert(misc.time() == job.started, "started late") end)
        events.run(function() events.sleep(100) end)"#,
    );
    let hunt = |words: &[&str]| {
        Outcome::of(workspace.splay(&[&["hunt", "app.lua", "-n3"], words].concat())).ended(0).err
    };
    let restarts =
        Outcome::of(workspace.splay(&["hunt", "app.lua", "-n3", "--kinds=restart", "--count=4"])).ended(1);
    assert!(restarts.err.contains("violated: no instance fails: app.lua:3: started late"), "{restarts:#?}");
    let disks = hunt(&["--kinds=disk", "--count=4"]);
    assert!(disks.contains("; runs with ") && !disks.contains("fails in"), "{disks}");
    assert!(hunt(&["--kinds=disk", "--count=4", "--sandbox"]).contains("; runs with "));
    // Each run has them with the probability 1/2; the range is three standard deviations.
    workspace.write("app.lua", &workspace.read("app.lua").replace("misc.time() == job.started", "true"));
    let permanent = hunt(&["--permanent", "--count=40"]);
    assert!(
        (10..30).any(|runs| permanent.contains(&format!("permanent faults in {runs} of"))),
        "{permanent}"
    );
}

/// The order of keys and the address depend on each allocation before them.
const SENSITIVE: &str = r#"
require "splay.base"
local keys = {}
local function deep(n) return n > 0 and deep(n - 1) + 1 or 0 end
events.run(function()
  for round = 1, 300 do
    events.thread(function() keys["key" .. round % 40 .. deep(round % 9)] = ("x"):rep(2000 + round) end)
    events.sleep(0.001)
  end
  require "splay.check".unreachable("the end", next(keys) .. " " .. tostring({}))
end)"#;

#[test]
fn following_the_data_does_not_change_the_run() {
    let workspace = Workspace::with(SENSITIVE);
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n", "1", "--json"])).ended(1);
    let report: Value = serde_json::from_str(&outcome.out).unwrap();
    let (message, picture) =
        (report["violation"]["message"].as_str().unwrap(), workspace.result("found.svg"));
    assert!(picture.contains(message), "{message}: {picture}");
    assert!(picture.contains("keys.key"), "the data were followed: {picture}");
}

/// Bans a peer after three silences of twelve beats each.
const BANS: &str = r#"
require "splay.base"
local messages = require "splay.messages"
local silence, suspicions = 0, 0
function messages.on.beat() silence = 0 end
messages.every(0.1, function()
  messages.send(job.nodes[3 - job.position] or job.me, "beat")
  silence = silence + 1
  if silence == 12 then suspicions = suspicions + 1 end
  if suspicions == 3 then require("splay.check").unreachable("no ban") end
end)
events.run()"#;

#[test]
#[ignore = "full tier: slow"]
fn shrinking_adds_no_rule() {
    let three = "at 1s partition {2} for 1.5s\nat 3s partition {2} for 1.5s\nat 5s partition {2} for 1.5s";
    for faults in [three, "from 1s to 7s every 2s for 1.5s partition {2}"] {
        let workspace = Workspace::with(BANS);
        workspace.write("cuts", faults);
        let found = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n2", "--for=8s", "--faults=cuts"]))
            .ended(1)
            .out;
        assert_eq!(found.lines().count(), faults.lines().count(), "{found}");
    }
}

/// Fewer instances need longer.
const SHARED_WORK: &str = r#"
require "splay.base"
events.run(function()
  events.sleep(20 / #job.nodes)
  require "splay.check".unreachable("the end")
end)"#;

#[test]
fn shrinking_takes_no_longer_run() {
    let workspace = Workspace::with(SHARED_WORK);
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n", "4", "--json"])).ended(1);
    let after = &serde_json::from_str::<Value>(&outcome.out).unwrap()["violation"]["after"];
    assert!(after["instances"] == 4 && after["virtual_seconds"].as_f64() < Some(6.0), "{after}");
}

/// The check remembers the first leader, who has resigned before the second one comes.
const FORGETFUL: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local term, leaders = 0, {}
function messages.on.lead(_, new) term = new end
function messages.on.chatter() end
check.expose(function() return { term = term } end)
check.global("one leader", function(nodes)
  for _, node in ipairs(nodes) do
    local led = node.state and node.state.term or 0
    if led > 0 and (leaders[led] or node.position) ~= node.position then return false, "term " .. led end
    if led > 0 then leaders[led] = node.position end
  end
  return true
end)
events.run(function()
  for _, order in ipairs(job.position == 1 and { { 2, 7 }, { 2, 0 }, { 3, 8 }, { 3, 7 } } or {}) do
    events.sleep(1)
    messages.send(job.nodes[order[1]] or job.me, "lead", order[2])
    messages.send(job.nodes[order[1]] or job.me, "chatter")
  end
  events.sleep(9)
end)"#;

#[test]
fn states_that_a_check_remembers_are_explained() {
    let outcome =
        Outcome::of(Workspace::with(FORGETFUL).splay(&["hunt", "app.lua", "-n", "3", "--json"])).ended(1);
    let report: Value = serde_json::from_str(&outcome.out).unwrap();
    let lines = report["violation"]["explanation"]["lines"].as_array().unwrap();
    let messages = lines.iter().filter(|line| line["kind"] == "message");
    let texts: Vec<&str> =
        messages.map(|line| line["text"].as_str().unwrap().split("  ").nth(1).unwrap()).collect();
    assert_eq!(texts, ["lead(7) (app.lua:5)"; 2], "{report:#}");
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
#[ignore = "full tier: slow"]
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
    assert!(outcome.err.contains("x.faults:1: a corpus file must begin with"), "{outcome:?}");
}

#[test]
fn a_condition_gets_time_without_faults() {
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'\n\
         check.eventually('well', function() return true end, 30)\n\
         events.run(function() events.sleep(50) end)",
    );
    let hunt =
        |limit: &str| Outcome::of(workspace.splay(&["hunt", "app.lua", "--count", "3", "--for", limit]));
    assert!(hunt("20s").ended(0).err.contains("try --for 62s"));
    assert!(hunt("35s").ended(0).err.contains("try --for 62s"));
    assert!(!hunt("60s").ended(0).err.contains("try --for"));
}

#[test]
fn a_node_may_stop_when_its_disk_fails() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        require "splay.check".always("true", function() return true end)
        events.run(function()
          events.sleep(2)
          local file = assert(io.open("data", "w"))
          assert(file:write("x"))
          assert(file:close())
          assert(job.position ~= tonumber(arg[1]), "unrelated")
        end)"#,
    );
    let hunt = |node| {
        let words = [
            "hunt",
            "app.lua",
            "-n2",
            "--count=1",
            "--sandbox",
            "--faults=at 1s full disk of {1}",
            "--",
            node,
        ];
        Outcome::of(workspace.splay(&words))
    };
    assert!(hunt("0").ended(0).err.contains("a node failed after its disk did in 1 of the runs"));
    assert!(hunt("2").ended(1).err.contains("unrelated"));
}

#[test]
fn a_shortened_failure_can_be_repeated_although_its_churn_comes_later() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() events.sleep(1) error('oh') end)");
    let words = ["hunt", "app.lua", "-n3", "--count=1", "--churn=at 30s leave 1", "--json"];
    let report: Value = serde_json::from_str(&Outcome::of(workspace.splay(&words)).ended(1).out).unwrap();
    let again =
        report["violation"]["command_line"].as_array().unwrap().iter().map(|word| word.as_str().unwrap());
    Outcome::of(workspace.splay(&Vec::from_iter(again.skip(1)))).ended(1);
}

#[test]
fn invalid_hunts_are_rejected() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() events.sleep(1) error('oh') end)");
    let outcome = Outcome::of(workspace.splay(&["hunt", "app.lua", "--count", "2"])).ended(1);
    assert!(outcome.err.contains("no instance fails: app.lua:1: oh"), "{outcome:?}");
    workspace.write("bad.faults", "at 1s crash {9}\n");
    Outcome::of(workspace.splay(&["hunt", "app.lua", "--faults", "bad.faults"])).ended(4);
    for words in [["--kinds", "rain"], ["--spare", "loss:1"], ["--at-most", "disk"]] {
        Outcome::of(workspace.splay(&["hunt", "app.lua", words[0], words[1]])).ended(2);
    }
    Outcome::of(workspace.splay(&["hunt", "none.lua"])).ended(3);
}

#[test]
fn a_crash_during_a_slow_write_warns() {
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function() events.sleep(1) io.open('data', 'w') events.sleep(9) end)",
    );
    for (crash, is_early) in [("1.5s", true), ("2.5s", false)] {
        workspace.write("faults", &format!("at 0.5s slow disk by 1s of {{1}}\nat {crash} crash {{1}}"));
        let words = ["sim", "app.lua", "-n1", "--sandbox", "--faults=faults"];
        let said = Outcome::of(workspace.splay(&words)).ended(0).err;
        assert_eq!(said.contains("waits for a slow disk"), is_early, "{said}");
    }
}

#[test]
fn shrinking_does_not_move_a_scripted_fault_to_a_spared_node() {
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'
        check.assume_no('pause:1-4', 'they keep the time')
        events.run(function()
          local start = misc.time()
          events.sleep(2)
          if misc.time() > start + 3 then check.unreachable('late') end
        end)",
    );
    let command = workspace.splay(&["hunt", "app.lua", "-n5", "--faults=from 1s to 5s pause {5}"]);
    Outcome::of(command).ended(1);
    assert!(workspace.result("found.faults").contains("pause {5}"));
}
