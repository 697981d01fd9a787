//! Tests `splay sim` and `splay replay` by their output, results and exit status.

mod at_most_once;
mod busy_processor;
mod departures;
mod error_names;
mod faults_between_steps;
mod file_descriptors;
mod identifiers;
mod loaded_program;
mod memory;
mod message_counts;
mod network;
mod recorded_causes;
mod seeds;
mod snapshot;
mod symmetry;
mod thresholds;
mod trace;
mod valgrind;

use std::time::Duration;

use crate::support::{Outcome, Workspace, eventually};
use rustix::process::Signal;

/// Instances that call each other, log and wait.
const TALK: &str = r#"
require "splay.base"
local rpc = require "splay.urpc"
heard = 0
function hear(from) heard = heard + 1 return from end
events.run(function()
  rpc.server(job.me)
  events.periodic(0.5, function() rpc.call(misc.random_pick(job.nodes()), { "hear", job.position }) end)
  for second = 1, 4 do
    events.sleep(1)
    print("second " .. second, heard)
  end
  os.exit(0)
end)
"#;

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).expect("JSON")
}

#[test]
fn results_are_those_of_a_run_in_virtual_time() {
    let workspace = Workspace::with(TALK);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--instance", "2"])).ended(0);
    assert_eq!(outcome.out.lines().count(), 4, "{outcome:?}");
    assert!(outcome.out.starts_with("[2]    1.000 second 1\t"), "{outcome:?}");
    assert!(outcome.err.contains("of virtual time in "), "{outcome:?}");
    assert!(workspace.result("instances/3.log").ends_with("= exited with status 0\n"));
    let options = json(&workspace.result("options.json"));
    assert_eq!((&options["network"]["latency"], &options["seed"]), (&"20ms".into(), &1.into()));
    let summary = workspace.summary();
    assert_eq!((&summary["ended_well"], &summary["duration_seconds"]), (&4.into(), &4.0.into()));
    let simulation = json(&workspace.result("simulation.json"));
    assert!(outcome.err.contains(simulation["recording"].as_str().unwrap()), "{outcome:?}");
    assert_eq!(simulation["virtual_seconds"], 4.0);

    // One row a second; their sums are the totals of the run.
    let counters = workspace.result("counters.csv");
    let mut lines = counters.lines();
    assert_eq!(lines.next(), Some("seconds,live,messages,bytes,calls,drops,cpu_seconds"));
    let rows: Vec<Vec<f64>> =
        lines.map(|line| line.split(',').map(|field| field.parse().unwrap()).collect()).collect();
    assert_eq!(rows.iter().map(|row| row[0]).take(3).collect::<Vec<_>>(), [1.0, 2.0, 3.0]);
    assert_eq!(rows[0][1], 4.0);
    let sum = |column: usize| rows.iter().map(|row| row[column]).sum::<f64>();
    assert_eq!(simulation["messages"].as_f64().unwrap(), sum(2));
    assert_eq!(simulation["calls"].as_f64().unwrap(), sum(4));
    assert!(sum(4) >= 4.0 * 7.0, "{counters}");

    // The stored command line repeats the run.
    let words: Vec<String> = options["command_line"]
        .as_array()
        .unwrap()
        .iter()
        .map(|word| word.as_str().unwrap().to_owned())
        .collect();
    let words: Vec<&str> = words[1..].iter().map(String::as_str).collect();
    Outcome::of(workspace.splay(&words)).ended(0);
    assert_eq!(json(&workspace.result("simulation.json"))["recording"], simulation["recording"]);
}

#[test]
fn a_stopped_run_and_a_failed_one_say_so() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(1e6) end)");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--for", "90s"])).ended(0);
    assert!(outcome.err.contains("time limit reached"), "{outcome:?}");
    assert_eq!(workspace.summary()["duration_seconds"], 90.0);
    workspace.write("app.lua", "require 'splay.base' events.run(function() error('oh no') end)");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"])).ended(1);
    assert!(outcome.err.contains("oh no"), "{outcome:?}");
    Outcome::of(workspace.splay(&["sim", "none.lua"])).ended(3);
    Outcome::of(workspace.splay(&["sim", "app.lua", "--cpu-model", "fast"])).ended(2);
    Outcome::of(workspace.splay(&["sim", "app.lua", "--instance", "9"])).ended(2);
}

#[test]
fn the_sandbox_has_files_of_its_own() {
    let workspace = Workspace::with(
        "local f = assert(io.open('note', 'w')) f:write(job.position) f:close() print(io.open('/etc/passwd'))",
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--sandbox"])).ended(0);
    assert!(!outcome.out.contains("file ("), "{outcome:?}");
    let files = workspace.path().join("runs/app/latest/files/2");
    assert_eq!(std::fs::read_dir(files).unwrap().count(), 1);
}

#[test]
fn several_instances_write_files_of_their_own() {
    let program = "local f = assert(io.open('note', 'a')) f:write(job.position) f:close()
        if job.position == job.total then io.open('table', 'w'):write('of results') end
        if job.position == 1 and not io.open('state') then io.open('state', 'w'):write('of node 1') end";
    let workspace = Workspace::with(program);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"])).ended(0);
    assert_eq!(workspace.read("runs/app/latest/files/2/note"), "2");
    assert_eq!(workspace.read("note"), "12");
    assert!(!workspace.path().join("state").exists());
    std::fs::remove_file(workspace.path().join("note")).unwrap();
    assert_eq!(workspace.read("table"), "of results");
    // A single instance uses the current folder.
    for _ in 0..2 {
        Outcome::of(workspace.splay(&["sim", "app.lua"])).ended(0);
    }
    assert_eq!(workspace.read("note"), "11");
}

#[test]
fn verify_finds_the_first_difference() {
    let workspace = Workspace::with(TALK);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--verify"])).ended(0);
    assert!(outcome.err.starts_with("splay: both runs are identical: "), "{outcome:?}");
    workspace.write(
        "app.lua",
        "require 'splay.base' events.run(function() events.sleep(job.position) \
         print('same') print(io.popen('date +%N'):read('*l')) end)",
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "3", "--verify"])).ended(9);
    // Three starts and an equal line come first.
    assert!(outcome.err.contains("first differ at entry 5 at 1.000000 s, instance 1"), "{outcome:?}");
    assert!(outcome.err.contains("first run ") && outcome.err.contains("second run "), "{outcome:?}");
}

/// What a run measures or draws can differ without another message.
#[test]
fn verify_compares_samples_and_random_numbers() {
    let workspace = Workspace::new();
    for (code, message) in [
        ("require 'splay.measure'('delay', nanoseconds, 'a key')", "measured delay "),
        ("for _ = 1, nanoseconds % 1000 do math.random() end", "different results from math.random"),
    ] {
        workspace.write(
            "app.lua",
            &format!("require 'splay.base'\nlocal nanoseconds = tonumber(io.popen('date +%N'):read('*l'))\n{code}\n"),
        );
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "--verify"])).ended(9);
        assert!(outcome.err.contains(message), "{outcome:?}");
    }
}

#[test]
fn seeds_make_a_table() {
    let workspace = Workspace::with(TALK);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--seeds", "1-3,7"])).ended(0);
    assert_eq!(outcome.out.lines().count(), 5, "{outcome:?}");
    let rows = json(&workspace.result("seeds.json"));
    let seeds: Vec<u64> = rows.as_array().unwrap().iter().map(|row| row["seed"].as_u64().unwrap()).collect();
    assert_eq!(seeds, [1, 2, 3, 7]);
    assert_ne!(rows[0]["recording"], rows[1]["recording"]);
    assert!(rows[0]["last_line"].as_str().unwrap().starts_with("second 4"), "{rows}");
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--seed", "7"])).ended(0);
    assert_eq!(json(&workspace.result("simulation.json"))["recording"], rows[3]["recording"]);
}

#[test]
fn a_recording_is_replayed_and_looked_into() {
    let workspace = Workspace::with(TALK);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--record", "app.rec", "-q"])).ended(0);
    let outcome = Outcome::of(workspace.splay(&["replay", "app.rec"])).ended(0);
    assert!(outcome.err.contains("splay: as recorded: "), "{outcome:?}");

    let words = ["replay", "app.rec", "--list", "--instance", "2", "--from", "1s", "--to", "2s"];
    let listed = Outcome::of(workspace.splay(&words)).ended(0).out;
    assert!(listed.lines().all(|line| line.contains("[  2]")), "{listed}");
    assert!(listed.contains("     1.000000 [  2] out      second 1\t"), "{listed}");
    assert!(listed.contains(r#"{call = {"hear", 2}, type = "call", key = ""#), "{listed}");

    let code = [":time", "job.position", ":threads", ":timers", ":sockets", ":flight all", ":globals"];
    let mut words = vec!["replay", "app.rec", "--until", "2.51s", "--instance", "3"];
    words.extend(code.iter().flat_map(|code| ["-e", code]));
    let seen = Outcome::of(workspace.splay(&words)).ended(0).out;
    let lines: Vec<&str> = seen.lines().collect();
    assert_eq!(lines[..2], ["2.51s", "3"], "{seen}");
    assert!(seen.contains("(main chunk): waits in events.run"), "{seen}");
    assert!(seen.contains("sleeps, at most until 3.000000 s") && seen.contains("app.lua:10"), "{seen}");
    assert!(seen.contains("udp            10.0.0.3:20000"), "{seen}");
    assert!(seen.contains("2.520000 s datagram") && seen.contains(r#"{"hear", "#), "{seen}");
    assert!(seen.contains("hear                 function") && seen.contains("heard "), "{seen}");
    assert!(!seen.contains("coxpcall"), "{seen}");

    // Virtual time passes only with `:go`.
    let words = ["replay", "app.rec", "--until", "1.5s", "-e", "events.sleep(1)"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(1);
    assert!(outcome.err.contains("virtual time is stopped"), "{outcome:?}");
    let words = ["replay", "app.rec", "--until", "1.5s", "-e", ":go 2s", "-e", ":time", "-e", ":nonsense"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(1);
    assert!(outcome.out.contains("3.5s") && outcome.err.contains("unknown command :nonsense"), "{outcome:?}");
}

#[test]
fn a_replay_notices_what_has_changed() {
    let workspace = Workspace::with(TALK);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--record", "app.rec", "-q"])).ended(0);
    workspace.write("app.lua", &TALK.replace("second \" .. second", "secund \" .. second"));
    let outcome = Outcome::of(workspace.splay(&["replay", "app.rec"])).ended(9);
    assert!(outcome.err.contains("app.lua has changed since it was recorded"), "{outcome:?}");
    assert!(outcome.err.contains("recorded ") && outcome.err.contains("secund 1"), "{outcome:?}");
    workspace.write("broken.rec", "something else");
    let outcome = Outcome::of(workspace.splay(&["replay", "broken.rec"])).ended(3);
    assert_eq!(outcome.err, "splay: cannot read the recording `broken.rec`: not a recording\n");
    Outcome::of(workspace.splay(&["replay", "none.rec"])).ended(3);
    Outcome::of(workspace.splay(&["replay", "app.rec", "--until", "1s", "--instance", "5"])).ended(2);
}

#[test]
fn computing_costs_virtual_time_if_asked() {
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function() \
         for n = 1, 100 do events.thread(function() events.yield() end) end \
         events.yield() events.yield() events.sleep(0.001) print(misc.time() % 1) end)",
    );
    let time = |words: &[&str]| -> f64 {
        let outcome = Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat())).ended(0);
        outcome.lines()[0].parse().unwrap()
    };
    let free = time(&[]);
    let costly = time(&["--cpu-model", "resume=1ms"]);
    assert!(free < 0.01, "{free}");
    // A hundred threads, each resumed twice.
    assert!(costly > 0.15 && costly < 0.4, "{costly}");
    assert_eq!(time(&["--cpu-model", "resume=1ms"]), costly);
    let cpu = workspace.summary()["usage"]["cpu_seconds"].as_f64().unwrap();
    assert!(cpu > 0.2 && cpu < 0.4, "{cpu}");
}

#[test]
fn faults_strike_as_the_script_says_and_are_replayed() {
    let workspace = Workspace::with(TALK);
    workspace.write("trouble.txt", "from 1s to 2s partition {1} from rest\nat 2.5s crash {4} for 1s\n");
    let words = ["sim", "app.lua", "-n", "4", "--faults", "trouble.txt", "--record", "app.rec"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    let messages: Vec<&str> = outcome.err.lines().filter(|line| line.starts_with("splay: ")).collect();
    for line in [
        "splay: 1.000s partition {1} from {2..4}",
        "splay: 2.000s over: partition {1} from {2..4}",
        "splay: 2.500s crash {4}",
        "splay: 3.500s over: crash {4}",
    ] {
        assert!(messages.contains(&line), "{line}: {outcome:?}");
    }
    let events = workspace.result("events.jsonl");
    assert!(events.contains(r#""event":"fault","fault":"crash {4}","over":true"#), "{events}");
    assert_eq!(events.matches(r#""event":"started","instance":4"#).count(), 2, "{events}");
    let replayed = Outcome::of(workspace.splay(&["replay", "app.rec"])).ended(0);
    assert!(replayed.err.contains("splay: as recorded: "), "{replayed:?}");

    workspace.write("trouble.txt", "at 1s pause {9}\n");
    let outcome = Outcome::of(workspace.splay(&words)).ended(4);
    assert!(outcome.err.contains("trouble.txt:1:7: there is no node 9: the run has 4"), "{outcome:?}");
}

/// A register that loses writes: clients read old values.
const FORGETFUL: &str = r#"
require "splay.base"
local rpc, check = require "splay.rpc", require "splay.check"
local value, old
function write(v) old, value = value, v return true end
function read() if math.random(3) == 1 then return old end return value end
events.run(function()
  if job.position == 1 then return rpc.server(job.me) end
  events.sleep(0.5)
  local history = check.history("store", "register")
  for round = 1, 30 do
    local op, ok, got
    if job.position == 2 then
      -- Meanwhile the others read what has long been written.
      events.sleep(0.1)
      op = history:invoke("write", round)
      ok = rpc.acall(job.nodes[1], { "write", round })
      if ok then op:ok() else op:info() end
    else
      events.sleep(0.07)
      op = history:invoke("read")
      ok, got = rpc.acall(job.nodes[1], { "read" })
      if ok then op:ok(got[1]) else op:fail() end
    end
  end
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: slow"]
fn checks_end_a_run_and_tell_how_to_see_it_again() {
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'\n\
         local count = 0\n\
         check.always('few', function() return count < 5, count .. ' are too many' end)\n\
         events.run(function() events.periodic(1, function() count = count + 1 print(count) end) end)",
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--for", "60s"])).ended(1);
    assert!(outcome.err.contains("splay: 5.000s violated in [1]: few: 5 are too many"), "{outcome:?}");
    assert!(outcome.err.contains("a check was violated: stopping 2 instances"), "{outcome:?}");
    assert!(outcome.err.contains("splay: last events:\n"), "{outcome:?}");
    assert!(
        outcome.err.contains("splay: violated at 5s with seed 1; to see it again: splay sim app.lua -n 2")
    );
    let outcome = workspace.run(1, &["--for", "60s"]).ended(1);
    assert!(outcome.err.contains("violated in [1]: few: 5 are too many"), "{outcome:?}");

    // One violation for each kind of check.
    workspace.write(
        "app.lua",
        "require 'splay.base' local check = require 'splay.check'\n\
         check.expose(function() return { leader = job.position < 3 } end)\n\
         local function leaders(nodes)\n\
           local n = 0 for _, node in ipairs(nodes) do n = n + (node.state.leader and 1 or 0) end\n\
           return n <= 1, n .. ' leaders among ' .. #nodes\n\
         end\n\
         local which = arg[1]\n\
         if which == 'global' then check.global('one leader', leaders) end\n\
         if which == 'eventually' then check.eventually('done', function() return false end, 3) end\n\
         if which == 'reachable' then check.reachable('the other side') end\n\
         events.run(function() events.sleep(5) if which == 'unreachable' then check.unreachable('here', 7) end\n\
           events.sleep(5) end)",
    );
    for (which, expected) in [
        ("global", "0.000s violated in [1]: one leader: 2 leaders among 4"),
        ("eventually", "3.000s violated in [1]: done: not within 3 s"),
        ("unreachable", "5.000s violated in [1]: here: 7"),
        ("reachable", "violated: the other side: no instance reached it"),
    ] {
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--", which])).ended(1);
        assert!(outcome.err.contains(expected), "{which}: {outcome:?}");
    }
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--", "nothing"])).ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn histories_of_all_instances_are_judged_at_the_end() {
    let workspace = Workspace::with(FORGETFUL);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--for", "60s"])).ended(1);
    assert!(outcome.err.contains("violated: store: the register is not linearizable ("), "{outcome:?}");
    assert!(
        outcome.err.contains("no order explains these:\n    [") && outcome.err.contains("read() -> "),
        "{outcome:?}"
    );
    let honest = FORGETFUL.replace("math.random(3) == 1", "false");
    workspace.write("app.lua", &honest);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--for", "60s"])).ended(0);
    workspace.run(4, &["--for", "6s"]).ended(0);
    workspace.write("app.lua", FORGETFUL);
    workspace.run(4, &["--for", "6s"]).ended(1);
}

#[test]
fn a_history_that_is_not_decided_has_a_status_of_its_own() {
    // Fourteen clients write two values again and again. A read that is stale contradicts every order.
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'\n\
         events.run(function()\n\
           local h = check.history('store', 'register')\n\
           for round = 1, 4 do\n\
             local open = {}\n\
             for i = 1, 14 do open[i] = h:invoke('write', i % 2) end\n\
             for i = 1, 14 do open[i]:ok() end\n\
           end\n\
           h:invoke('write', 2):ok()\n\
           h:invoke('read'):ok(1)\n\
         end)",
    );
    let sim = |time: &str| Outcome::of(workspace.splay(&["sim", "app.lua", "--check-time", time]));
    let outcome = sim("10ms").ended(15);
    assert!(outcome.err.contains("the history `store` is too long to check: 58 operations"), "{outcome:?}");
    assert!(outcome.err.contains("--check-time"), "{outcome:?}");
    let outcome = sim("10s").ended(1);
    assert!(outcome.err.contains("violated: store: the register is not linearizable"), "{outcome:?}");
    workspace.run(1, &["--check-time", "10ms"]).ended(15);
}

#[test]
fn too_little_memory_is_told() {
    let workspace = Workspace::with(
        "require 'splay.base' local send, text = require 'splay.messages'.send, ('x'):rep(60000)
         events.run(function() events.sleep(1) for _ = 1, 100 do send(job.first, 'm', text) end end)",
    );
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let line = format!("ulimit -v 700000; '{}' sim app.lua -n 1000 -q", splay.display());
    let output =
        std::process::Command::new("sh").args(["-c", &line]).current_dir(workspace.path()).output().unwrap();
    let outcome = Outcome::from(output).ended(5);
    assert!(outcome.err.contains("splay: not enough memory: "), "{outcome:?}");
    assert!(outcome.err.contains("716 MB (`ulimit -v`)"), "{outcome:?}");
    assert!(!outcome.err.contains("backtrace"), "{outcome:?}");
}

#[test]
#[ignore = "full tier: slow"]
fn interrupt_ends_a_simulation_while_it_computes() {
    let computes = "while true do pcall(function() while true do end end) end";
    // No hook reaches into a pattern match.
    let matches = "string.find(string.rep('a', 60), string.rep('a*', 60) .. 'b')";
    let waits = "while true do events.sleep(0.001) end";
    for (name, body) in [("computes", computes), ("matches", matches), ("waits", waits)] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base' print('begun') events.run(function() {body} end)"
        ));
        let running = workspace.start(&["sim", "app.lua", "-n", "3", "--for", "100000h"]);
        eventually("it has begun", || workspace.path().join("runs/app/latest/options.json").exists());
        std::thread::sleep(Duration::from_millis(500));
        running.signal(Signal::INT);
        let outcome = running.wait().ended(130);
        assert!(outcome.err.contains("3 stopped"), "{name}: {outcome:?}");
        assert!(
            name != "computes" || outcome.err.contains("was computing: app.lua:1: interrupted"),
            "{outcome:?}"
        );
        let summary = workspace.summary();
        assert_eq!(
            (&summary["stopped_by"], &summary["failed"]),
            (&"interrupted".into(), &0.into()),
            "{name}"
        );
        assert!(workspace.result("instances/1.log").contains(" begun\n"), "{name}");
        assert!(workspace.result("events.jsonl").contains(r#""cause":"interrupted""#), "{name}");
        assert!(json(&workspace.result("simulation.json"))["entries"].is_u64(), "{name}");
    }
}

#[test]
fn interrupt_ends_a_hunt_while_its_runs_compute() {
    let workspace = Workspace::with("while true do end");
    let running = workspace.start(&["hunt", "app.lua", "-n", "3"]);
    eventually("it has begun", || workspace.path().join("runs/app/latest").exists());
    std::thread::sleep(Duration::from_millis(500));
    running.signal(Signal::INT);
    running.wait().ended(130);
    assert_eq!(json(&workspace.result("hunt.json"))["runs"], 0);
}

#[test]
fn the_last_of_many_instances_is_not_charged_for_the_others() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() events.sleep(job.position) end)");
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "300"])).ended(0);
    let summary: serde_json::Value = serde_json::from_str(&workspace.result("summary.json")).unwrap();
    let memory = |index: usize| summary["per_instance"][index]["usage"]["memory_bytes"].as_u64().unwrap();
    assert!(memory(299) < 2 * memory(0), "{} and {}", memory(0), memory(299));
}

#[test]
fn a_name_fault_follows_its_node_through_late_starts_and_restarts() {
    let workspace = Workspace::with(
        "require 'splay.base'
        events.run(function() events.sleep(2) if not socket.dns.toip('node-10-0-0-3') then print(job.position) end end)",
    );
    for start in ["join", "restart"] {
        workspace.write("f", &format!("at 1s {start} {{1}}\nat 1.5s no names of {{1}}"));
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n3", "--faults=f"])).ended(0);
        assert_eq!(outcome.lines(), ["1"], "{start}");
    }
}
