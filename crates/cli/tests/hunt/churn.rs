//! Tests hunts with `--churn`, generated joins and leaves, and the limits of shrinking.

use serde_json::Value;

use crate::support::{Outcome, Workspace};

/// Each node follows the next live one, which it learns from heartbeats.
const RING: &str = r#"require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local bug, heard = arg[1], {}
check.tolerates "join leave"
function messages.on.beat(from)
  if bug ~= "closed" or misc.time() < job.started + 2 or heard[from.position] then heard[from.position] = 0 end
end
check.expose(function()
  for step = 1, job.total do
    local node = (job.position + step - 1) % job.total + 1
    if heard[node] and (heard[node] < 4 or bug == "trusting") then return node end
  end
end)
check.converges("the ring is closed", 8, function(nodes)
  for i, node in ipairs(nodes) do
    if node.state ~= nodes[i % #nodes + 1].position then return false, "wrong at " .. node.position end
  end
  return true
end)
events.run(function()
  messages.every(1, function()
    messages.broadcast(messages.nodes(), "beat")
    for node in pairs(heard) do heard[node] = heard[node] + 1 end
    heard[job.position] = 0
  end)
end)"#;

/// The first nodes keep the log that the first argument names, and the others expect it to answer.
const CLIENTS: &str = r#"require "splay.base"
local check, answers = require "splay.check", 0
check.tolerates "join leave"
local log = require(arg[1]).start { replicas = tonumber(arg[2]) }
events.run(function()
  if log.is_replica then return end
  events.periodic(5, function()
    local before = answers
    check.eventually("the log answers", function() return answers > before end, 20)
  end)
  while log:submit "next" do
    answers = answers + 1
    events.sleep(3)
  end
end)"#;

/// A node that leaves hands its coins to the next one, and doesn't notice if that one is leaving too.
const HANDOVER: &str = r#"require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local coins = 1
function messages.on.take(_, count) coins = coins + count end
function job.on_stop()
  local live = splay.nodes.without(messages.nodes(), job.me)
  local heir = live[1]
  for i = #live, 1, -1 do heir = live[i].position > job.position and live[i] or heir end
  if heir then messages.send(heir, "take", coins) end
end
check.expose(function() return coins end)
check.converges("no coin is lost", 5, function(nodes)
  local sum = 0
  for _, node in ipairs(nodes) do sum = sum + node.state end
  return sum == job.total
end)
events.run(function() events.sleep(100) end)"#;

fn hunt(program: &str, words: &[&str], status: i32) -> (Workspace, Value) {
    let workspace = Workspace::with(program);
    let outcome =
        Outcome::of(workspace.splay(&[&["hunt", "app.lua", "--json"], words].concat())).ended(status);
    let report = serde_json::from_str(&outcome.out).unwrap();
    (workspace, report)
}

fn repeat(workspace: &Workspace, command: &Value) -> Outcome {
    let words: Vec<&str> = command.as_array().unwrap().iter().flat_map(Value::as_str).collect();
    Outcome::of(workspace.splay(&words[1..]))
}

#[test]
fn a_program_gets_no_churn_unless_it_says_so() {
    hunt(&RING.replace("check.tolerates \"join leave\"", ""), &["-n5", "--count=60", "--", "trusting"], 0);
}

#[test]
fn a_hunt_names_the_tolerated_faults_that_it_leaves_out() {
    let words = ["hunt", "app.lua", "-n5", "--count=2", "--kinds=join,delay"];
    let said = Outcome::of(Workspace::with(RING).splay(&words)).ended(0).err;
    assert!(said.contains("not tried: leave, which the program tolerates"), "{said}");
}

#[test]
#[ignore = "full tier: slow"]
fn churn_leaves_a_log_its_quorum() {
    hunt(CLIENTS, &["-n7", "--count=15", "--kinds=leave", "--", "raft", "3"], 0);
    hunt(CLIENTS, &["-n7", "--count=15", "--kinds=leave", "--", "pbft", "5"], 0);
}

#[test]
fn raft_answers_a_distant_client() {
    let faults = "--faults=at 3s delay 1.5s between {4} and all";
    let words = ["sim", "app.lua", "-n4", "--for=60s", faults, "--", "raft", "3"];
    Outcome::of(Workspace::with(CLIENTS).splay(&words)).ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn neighbours_leave_together() {
    let (_, report) = hunt(HANDOVER, &["-n7", "--count=100", "--kinds=graceful-leave", "--latency=5ms"], 1);
    let faults = report["violation"]["faults"].as_str().unwrap();
    assert!(faults.lines().count() == 2 && faults.matches("gracefully").count() == 2, "{report:#}");
}

#[test]
fn shrinking_keeps_a_size_that_passes_without_faults() {
    let copies = r#"require "splay.base"
    local messages, check = require "splay.messages", require "splay.check"
    check.assume_no("crash restart", "blocks are in memory")
    local has = false
    function messages.on.block() has = true end
    check.expose(function() return has end)
    check.global("three copies", function(nodes)
      local copies = 0
      for _, node in ipairs(nodes) do copies = copies + (node.state and 1 or 0) end
      return misc.time() < job.started + 10 or copies >= 3, copies .. " copies"
    end)
    events.run(function()
      events.sleep(5)
      for i = 1, job.position == 1 and math.min(3, #job.nodes) or 0 do messages.send(job.nodes[i], "block") end
    end)"#;
    let (_, report) = hunt(copies, &["-n5", "--count=40"], 1);
    let after = &report["violation"]["after"];
    assert!(after["instances"].as_u64() >= Some(3) && after["rules"].as_u64() >= Some(1), "{report:#}");
}

#[test]
#[ignore = "full tier: slow"]
fn a_node_starts_under_a_clock_that_is_far_behind() {
    let boots = r#"require "splay.base"
    local check = require "splay.check"
    local start = misc.time()
    check.always("the start is not in the past", function() return start > job.started - 10 end)
    events.run(function() events.sleep(100) end)"#;
    let (_, report) = hunt(boots, &["-n3", "--count=300"], 1);
    let faults = report["violation"]["faults"].as_str().unwrap();
    assert!(faults.lines().count() == 2 && faults.contains("behind"), "{report:#}");
}

#[test]
fn shipped_protocols_recover_from_a_start_under_a_wrong_clock() {
    for (app, clock, nodes, arguments) in
        [("chord", "behind", "{3}", "r=8"), ("raft", "ahead", "all", "files=raft")]
    {
        let faults =
            format!("--faults=from 10s to 15s clock of {nodes} {clock} 900s\nat 14.5s restart {nodes}");
        let words =
            ["sim", app, "-n5", "--sandbox", "--judge-after=20s", "--for=300s", &faults, "--", arguments];
        Outcome::of(Workspace::new().splay(&words)).ended(0);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn joins_and_leaves_are_generated_and_shrunk() {
        hunt(RING, &["-n5", "--count=60"], 0);
        for (bug, kinds, rule) in
            [("trusting", &[][..], " leave {"), ("closed", &["--kinds=join,leave"], " join {")]
        {
            let (workspace, report) = hunt(RING, &[&["-n5", "--count=60"], kinds, &["--", bug]].concat(), 1);
            let found = &report["violation"];
            let faults = found["faults"].as_str().unwrap();
            assert!(faults.lines().count() == 1 && faults.contains(rule), "{found:#}");
            assert!(found["messages"].to_string().contains(rule), "{found:#}");
            for command in ["command_line", "original_command_line"] {
                assert!(repeat(&workspace, &found[command]).ended(1).err.contains("the ring is closed"));
            }
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn a_hunt_has_the_nodes_of_its_churn() {
        // The number of nodes differs from seed to seed.
        let random = "at 0s set replacement ratio 50%\nfrom 1s to 15s const churn 100%";
        for churn in
            [&["-n3", "--churn=at 1s join 2"][..], &["-n4", "--churn", random], &["--churn=four.trace"]]
        {
            let workspace = Workspace::with(RING);
            workspace.write("four.trace", "0\n0\n0 4\n2\n");
            let splay =
                |words: &[&str], bug| Outcome::of(workspace.splay(&[words, churn, &["--", bug]].concat()));
            splay(&["hunt", "app.lua", "--count=30"], "none").ended(0);
            let found = splay(&["hunt", "app.lua", "--count=30", "--json"], "trusting");
            let report: Value = serde_json::from_str(&found.out).unwrap();
            if churn[1..] == ["--churn=at 1s join 2"] {
                assert_eq!(found.status, Some(0), "{found:#?}");
            } else {
                assert_eq!(report["violation"]["confirmed"], true, "{found:#?}");
            }
        }
    }
}
