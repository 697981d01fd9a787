//! A run says whatever didn't go as asked, on every engine, and says nothing otherwise.

use std::collections::BTreeSet;

use serde_json::Value;
use splay_model::seed::SplitMix64;

use crate::support::experiment::{column, experiment, says};
use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};
use crate::testbed::reports::{SUBMIT, program};

const IDLE: &str = "print('up') events.sleep(1000)";

const HARMLESS: &str = "at 0s delay 1ms";

fn sim(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat())).ended(0)
}

/// The departures of the last run, each as `SEVERITY KIND ASKED: HAPPENED`.
fn departures(workspace: &Workspace) -> Vec<String> {
    let summary = workspace.summary();
    let line = |departure: &Value| {
        let field = |name: &str| departure[name].as_str().unwrap_or("").to_owned();
        format!("{} {} {}: {}", field("severity"), field("kind"), field("asked"), field("happened"))
    };
    summary["departures"].as_array().expect("a list").iter().map(line).collect()
}

/// Checks that the last run has exactly one departure, with all of these parts, or none if there are no
/// parts.
#[track_caller]
fn departs(workspace: &Workspace, parts: &[&str]) {
    let all = departures(workspace);
    assert_eq!(all.len(), usize::from(!parts.is_empty()), "{parts:?}: {all:#?}");
    assert!(parts.iter().all(|part| all[0].contains(part)), "{parts:?}: {all:#?}");
}

fn events(workspace: &Workspace) -> Vec<Value> {
    workspace.result("events.jsonl").lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Each rule has a time and a node of its own, so the events show which rules began. Nodes exit at known
/// times, which decides whether a rule that began has hit anybody.
#[test]
fn every_rule_appears_in_the_events_or_is_reported_as_unused() {
    const FAULTS: [&str; 7] = [
        "crash {N}",
        "restart {N}",
        "pause {N}",
        "slow {N} by 2 times",
        "drop between {N} and all",
        "leave {N}",
        "call `x = 1` on {N}",
    ];
    let workspace = program("print('up') events.sleep(tonumber(arg[job.position])) events.exit()");
    let mut seen = BTreeSet::new();
    for seed in 0..20 {
        let mut random = SplitMix64::new(seed);
        let limit = 1 + random.below(30);
        let exits: Vec<f64> = (0..6).map(|_| f64::from(random.below(30)) + 0.75).collect();
        // Node 6 stays to the end, so that the run lasts as long as asked.
        let mut arguments: Vec<String> = exits[..5].iter().map(f64::to_string).collect();
        arguments.push("1000".to_owned());
        let mut rules = Vec::new();
        for node in 1..=5 {
            let at = f64::from(random.below(30)) + f64::from(node) / 8.0;
            let fault = FAULTS[random.below(FAULTS.len() as u32) as usize].replace('N', &node.to_string());
            rules.push((at, exits[node as usize - 1], format!("at {at}s {fault}")));
        }
        // A script in which no rule can take effect would be refused.
        let script: Vec<&str> = rules.iter().map(|(_, _, rule)| rule.as_str()).chain([HARMLESS]).collect();
        let (script, length) = (script.join("\n"), format!("{limit}s"));
        let mut words = vec!["-n=6", "-q", "--for", &length, "--faults", &script, "--"];
        words.extend(arguments.iter().map(String::as_str));
        let outcome = sim(&workspace, &words);
        let (events, departures) = (events(&workspace), departures(&workspace));
        for (at, exit, rule) in &rules {
            let is_its = |event: &&Value| {
                event["at"] == *at && (event["event"] == "fault" || event["event"] == "churn")
            };
            let appears = events.iter().any(|event| is_its(&event));
            let is_reported =
                departures.iter().any(|line| line.starts_with("warning unused_rule") && line.contains(rule));
            let context = format!("seed {seed}, {rule}, --for {length}: {departures:#?}");
            assert_eq!(appears, *at < f64::from(limit), "{context}");
            assert_eq!(is_reported, !appears || exit < at, "{context}");
            assert_eq!(outcome.err.contains(rule), is_reported, "{context}");
            seen.insert((appears, is_reported));
        }
    }
    assert_eq!(seen.len(), 3, "{seen:?}");
}

#[test]
fn rules_of_churn_and_traces_that_are_never_reached() {
    let workspace = program(IDLE);
    workspace.write("late.trace", "0\n0\n0 500 600\n");
    workspace.write("late.csv", "time_s,rate_Mbps\n5400,0.4\n5402,1.2\n");
    workspace.write("late.down", "5400000\n5400001\n");
    for (option, script, parts) in [
        (
            "--churn",
            "at 0s join 4\nat 30s leave 1",
            &["warning unused_rule", "at 30s leave 1", "ended at 20s"][..],
        ),
        ("--churn", "at 0s join 4\nfrom 25s to 90s const churn 100%", &["warning unused_rule", "churn 100%"]),
        ("--churn", "at 0s join 4\nat 5s leave 1\nfrom 6s to 15s join 3\nat 1h stop", &[]),
        ("--churn", "late.trace", &["warning unused_rule", "first changes the nodes at 500s"]),
        ("--faults", "at 0s downlink trace late.down of {1}", &["warning unused_rule", "rate never changed"]),
    ] {
        let nodes = if option == "--faults" { "-n=2" } else { "-n=1" };
        sim(&workspace, &[nodes, "--for=20s", "--latency=1ms", option, script]);
        departs(&workspace, parts);
    }
    let trace = "at 0s downlink trace late.csv of {1}";
    says(&sim(&workspace, &["-n=2", "--for=20s", "--latency=1ms", "--faults", trace]), "rate never changed");
}

#[test]
fn targets_that_the_rule_does_not_show() {
    let workspace = program(IDLE);
    let stale = "at 1s pause {1} for 3s\nat Ts crash 1 where `job.position <= 2`";
    for (script, parts) in [
        ("at 1s partition {3} from {4}", &["note targets", "{1..2}, form a further side"][..]),
        ("at 1s partition {3} from rest", &[]),
        ("at 1s partition 50%", &[]),
        ("at 1s crash {1..2}\nat 2s partition {1..2} from rest", &["warning unused_rule", "same side"]),
        ("at 1s crash {1}\nat 2s pause 4 for 1s", &["warning targets", "only 3 live nodes"]),
        ("at 1s crash {1} for 3s\nat 2s crash {1}", &[]),
        ("at 1s crash {1} for 3s\nat 2s pause {1} for 3s", &[]),
        (&format!("{HARMLESS}\nat 6s crash {{1}}"), &["warning unused_rule", "ended at 6s"]),
        (&stale.replace('T', "2"), &["warning targets", "2 nodes match", "node 1"]),
        (&stale.replace('T', "4"), &["warning targets", "2 nodes match", "node 1"]),
        (&stale.replace('T', "5"), &[]),
        ("at 1s crash 1 where `false`", &["warning unused_rule", "no live node matches"]),
    ] {
        sim(&workspace, &["-n=4", "--for=6s", "--faults", script]);
        departs(&workspace, parts);
    }
    let quiet = sim(
        &workspace,
        &["-n=4", "--for=6s", "-q", "--faults", "at 1s partition {3} from {4}\nat 9s crash {1}"],
    );
    assert!(
        quiet.err.contains("warning: the script has `at 9s crash {1}`") && !quiet.err.contains("note"),
        "{quiet:#?}"
    );
}

/// Node 3 exits at once.
const ONE_EXITS: &str = "check.always('true', function() return true end) print('up') \
                         if job.position == 3 then events.exit() end events.sleep(1000)";

#[test]
fn a_temporary_crash_only_excuses_later_crashes_of_the_nodes_that_it_stopped() {
    let workspace = program(ONE_EXITS);
    let missed = ["warning unused_rule", "at 5s crash {3}", "none of its nodes was running"];
    for (script, parts) in [
        ("at 1s crash {1} for 10s\nat 5s crash {3}", &missed[..]),
        ("at 1s crash {1, 3} for 10s\nat 5s crash {3}", &missed),
        ("at 1s crash {1} for 3s\nat 3s crash {1} for 5s\nat 7s crash {1}", &[]),
    ] {
        sim(&workspace, &["-n=4", "--for=20s", "--faults", script]);
        departs(&workspace, parts);
    }
}

#[test]
fn each_join_or_leave_is_matched_with_its_own_node() {
    let script = "at 5s leave {1}\nat 5s leave {3}\nat 5s leave {4}\nat 6s join {4}";
    let workspace = program(ONE_EXITS);
    sim(&workspace, &["-n=4", "--for=20s", "--faults", script]);
    departs(&workspace, &["warning unused_rule", "at 5s leave {3}"]);
    sim(&workspace, &["-n=7", "--for=20s", "--faults", "at 1s partition {2} from {4, 5}"]);
    departs(&workspace, &["note targets", "{1, 3, 6..7}, form a further side"]);
}

#[test]
fn control_levels_and_rules_that_the_end_cuts_short() {
    let workspace = program(IDLE);
    for (rule, parts) in [
        ("from 1s to 15s const churn 0%", &[][..]),
        ("at 5s leave 0%", &[]),
        ("at 5s join 0", &[]),
        ("from 19s to 100s join 100", &["warning unused_rule", "ended at 20s, partway"]),
        ("from 10s to 20s join 10", &[]),
        ("from 1s to 40s const churn 400%", &[]),
    ] {
        sim(&workspace, &["--for=20s", "--churn", &format!("at 0s join 4\n{rule}")]);
        departs(&workspace, parts);
    }
    for (rule, parts) in [
        ("at 5s crash 0", &[][..]),
        ("at 5s partition 0%", &[]),
        ("at 5s crash {1} for 60s", &[]),
        ("from 1s to 60s every 6s for 3s crash {1}", &[]),
    ] {
        sim(&workspace, &["-n=4", "--for=20s", "--faults", rule]);
        departs(&workspace, parts);
    }
}

#[test]
fn a_hunt_says_the_same_about_rules_as_a_simulation() {
    let workspace = program(ONE_EXITS);
    workspace.write("late.csv", "time_s,rate_Mbps\n5400,0.4\n5402,1.2\n");
    for (option, script, text) in [
        ("--faults", "at 5s crash {3}", "none of its nodes was running"),
        ("--faults", "at 1s loss 50% only nosuch", "no instance sent such a message"),
        ("--faults", "at 0s downlink trace late.csv of {2}", "rate never changed"),
        ("--faults", "at 5s partition {1} from {2}", "form a further side"),
        ("--churn", "at 0s join 4\nat 30s leave 1", "ended at 20s, before that took effect"),
    ] {
        let words = ["-n=4", "--for=20s", "--latency=1ms", option, script];
        says(&sim(&workspace, &words), text);
        let hunt =
            Outcome::of(workspace.splay(&[&["hunt", "app.lua", "--count=2"][..], &words[..]].concat()));
        assert_eq!(hunt.err.matches(text).count(), 1, "{hunt:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_without_a_results_folder_reports_rules() {
    let workspace = program("events.sleep(1) events.exit()");
    workspace.write("f.faults", "at 0.5s pause {2} for 0.1s\nat 30s crash {1}\n");
    let outcome = inside(&workspace, 1, "splay submit app.lua -n 8 --for 60 --wait --faults f.faults");
    says(&outcome, "`at 30s crash {1}`, but the run ended at");
    assert!(!outcome.err.contains("pause {2}`"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_that_is_submitted_again_reports_its_rules_too() {
    let workspace = program("events.sleep(0.2) events.exit()");
    workspace.write("f.faults", "at 8s crash {1}\nat 4s leave {2}\n");
    let script = "splay resubmit $(splay submit app.lua -n 2 --for 60 --detach --faults f.faults) --wait";
    let outcome = inside(&workspace, 1, script);
    says(&outcome, "crash {1}`, but the run ended at");
    says(&outcome, "the churn trace first changes the nodes at 4s, but the run ended at");
}

#[test]
fn a_sweep_of_seeds_passes_on_their_warnings() {
    let script = format!("{HARMLESS}\nat 9s crash {{1}}");
    let outcome = sim(&program(IDLE), &["-n=2", "--for=2s", "--seeds=1-3", "--faults", &script]);
    says(&outcome, "warning in 3 seeds: the script has `at 9s crash {1}`");
}

const SEEDINGS: [(&str, &[&str]); 11] = [
    ("math.randomseed(os.clock()) print(math.random())", &[]),
    ("math.randomseed(os.time() % 1000) print(math.random())", &[]),
    ("math.randomseed(tonumber(tostring(os.time()):reverse():sub(1, 6))) print(math.random())", &[]),
    (
        "local events = require 'splay.events'
         events.run(function() os.time() events.sleep(1) math.randomseed(42) print(math.random()) end)",
        &["note same_random_numbers"],
    ),
    ("math.randomseed(os.time()) print(math.random())", &[]),
    ("os.time() os.clock() math.randomseed(42) print(math.random())", &["note same_random_numbers"]),
    ("math.randomseed(42) print(math.random())", &["note same_random_numbers", "4 instances"]),
    ("math.randomseed(os.time() * 1000 + job.position) print(math.random())", &[]),
    ("math.randomseed(42) math.random() math.randomseed(job.position) print(math.random())", &[]),
    ("math.randomseed(os.time()) print('no number')", &[]),
    ("if job.position == 1 then math.randomseed(os.time()) end print(math.random())", &[]),
];

#[test]
fn instances_that_draw_the_same_numbers() {
    for (source, parts) in SEEDINGS {
        let workspace = Workspace::with(source);
        for states in ["shared", "separate"] {
            sim(&workspace, &["-n=4", "--lua-states", states]);
            departs(&workspace, parts);
        }
    }
}

#[test]
fn only_a_busy_program_is_cut_off_by_the_default_time_limit() {
    let status = |source: &str, words: &[&str]| {
        let workspace = program(source);
        Outcome::of(workspace.splay(&[&["sim", "app.lua", "-n=2"], words].concat()));
        workspace.summary()["status"].clone()
    };
    let busy = "while true do events.sleep(600) end";
    assert_eq!(status(busy, &[]), 16);
    assert_eq!(status(busy, &["--for=1h"]), 0);
    assert_eq!(status(busy, &["--churn=at 2h stop"]), 0);
    assert_eq!(status(busy, &["--faults=from 0s to 2h loss 1%"]), 0);
    assert_eq!(status("require('splay.rpc').server(job.me) require('splay.rpc').ping(job.nodes[1])", &[]), 0);
}

#[test]
fn every_command_refuses_a_script_that_cannot_take_effect() {
    let workspace = program(IDLE);
    workspace.write("late.faults", "at 1m crash 50%\n");
    workspace.write(
        "e.toml",
        "app = 'app.lua'\nfor = ['2m', '30s']\nfaults = { none = '', half = 'late.faults' }\n",
    );
    let options = "app.lua -n=4 --for=30s --faults=late.faults";
    let engines = ["sim", "run", "hunt", "submit"].map(|command| format!("{command} {options}"));
    for line in engines.iter().map(String::as_str).chain(["experiment run e.toml"]) {
        let refused = Outcome::of(workspace.splay(&Vec::from_iter(line.split(' ')))).ended(2);
        says(&refused, "late.faults:1: `at 1m crash 50%`: the run ends at 30s");
    }
}

/// Three clients whose requests take 0.3 s. After 3 s, the argument decides what becomes of them.
const CLIENTS: &str = r#"
local start = misc.time()
require("splay.load").closed { clients = 3, request = function(client)
  local is_late = misc.time() - start > 3
  events.sleep(is_late and arg[1] == "hang" and client < 3 and 1000 or 0.3)
  return not (is_late and arg[1] == "fail")
end }"#;

#[test]
fn requests_that_the_latencies_leave_out() {
    let workspace = program(CLIENTS);
    let run = |mode| sim(&workspace, &["--for=10.1s", "--", mode]);
    run("succeed");
    departs(&workspace, &[]);
    run("hang");
    departs(&workspace, &["warning unfinished_requests", "2 requests never finished"]);
    let outcome = run("fail");
    let count = |name| workspace.result("samples.csv").lines().filter(|row| row.contains(name)).count();
    says(
        &outcome,
        &format!("leaves out the {} of {} (", count(",failed,"), count(",failed,") + count(",latency,")),
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_without_a_results_folder_reports_requests_and_message_kinds() {
    let workspace = program(CLIENTS);
    workspace.write("f.faults", "from 1s to 2s loss 50% only nosuch\n");
    let outcome = inside(&workspace, 1, "splay submit app.lua --for 5s --wait -q --faults f.faults -- fail");
    says(&outcome, "that failed");
    says(&outcome, "nosuch");
    let outcome = inside(&workspace, 1, "splay submit app.lua --for 2s --wait -q -- succeed").ended(0);
    assert!(!outcome.err.contains("warning"), "{outcome:#?}");
}

#[test]
fn a_restart_keeps_the_hung_requests_of_the_earlier_life() {
    let workspace = program(CLIENTS);
    sim(&workspace, &["--for=10.1s", "--faults", "at 8.5s restart {1}", "--", "hang"]);
    departs(&workspace, &["warning unfinished_requests", "2 requests never finished"]);
}

#[test]
fn hung_requests_after_a_slow_one_or_before_a_stop() {
    let workspace = program(
        r#"
local start, slow, hang, stop = misc.time(), tonumber(arg[1]), tonumber(arg[2]), tonumber(arg[3])
local clients = require("splay.load").closed { clients = 5, request = function(client, number)
  events.sleep(misc.time() - start > hang and 1000 or client == 1 and number == 1 and slow or 0.07)
end }
events.sleep(stop)
clients.stop()
events.sleep(1000)"#,
    );
    let hung = ["warning unfinished_requests", "5 requests never finished"];
    for arguments in [["9", "12", "100"], ["0.07", "8.1", "10.5"]] {
        sim(&workspace, &[&["--for=20s", "--"][..], &arguments[..]].concat());
        departs(&workspace, &hung);
    }
    // The requests that are under way at the stop finish without a sample.
    sim(&workspace, &["--for=20s", "--", "0.07", "100", "10.01"]);
    assert!(departures(&workspace).iter().all(|line| line.starts_with("note")));
}

#[test]
fn an_experiment_shows_a_kind_that_only_some_nodes_handle() {
    let workspace = program(
        r#"
local messages = require "splay.messages"
function messages.on.other() end
if job.position < 3 then function messages.on.rumour() end end
events.sleep(1)
messages.broadcast(messages.nodes(), "rumour")
events.sleep(1000)"#,
    );
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 4\nseeds = '1-2'\nfor = '3s'\n");
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    says(&outcome, "note in 2 runs: messages that had no handler: 8 rumour");
}

#[test]
fn stored_texts_without_a_severity_have_a_neutral_label() {
    let workspace = program(IDLE);
    workspace.write("e.toml", "app = 'app.lua'\nseeds = [1]\nfor = '1s'\n");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    let id = column(&workspace, "id").remove(0);
    let file = format!("runs/experiments/e/runs/{id}/run.json");
    let mut record: Value = serde_json::from_str(&workspace.read(&file)).unwrap();
    record["warnings"] = serde_json::json!(["a square table"]);
    workspace.write(&file, &record.to_string());
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    says(&outcome, &format!("remark in run {id}: a square table"));
    assert_eq!(column(&workspace, "run.warnings"), ["remark: a square table"]);
}

#[test]
fn an_experiment_shows_warnings_but_not_how_its_files_were_read() {
    let workspace = program(&CLIENTS.replace("arg[1]", "arg[1]:match '%a+$'"));
    workspace.write("sites.csv", "rtt (ms),north,south\nnorth,1,40\nsouth,40,1\n");
    let file = |modes: &str| {
        let head = "app = 'app.lua'\nseeds = '1-2'\nfor = '8s'\ntopology = 'sites.csv'\n";
        workspace.write(
            "e.toml",
            &format!("{head}[arguments]\nmode = {modes}\n[[plot]]\nccdf = 'latency'\nby = 'mode'\n"),
        );
    };
    file("['succeed', 'fine']");
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    assert!(!outcome.err.contains("warning"), "{outcome:#?}");
    assert!(workspace.read("runs/experiments/e/report.html").contains("note in 4 runs: sites.csv: a square"));
    file("['succeed', 'fail', 'hang']");
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    says(&outcome, "warning in 2 runs: `latency`");
    assert!(workspace.read("runs/experiments/e/report.html").contains("warning in 2 runs: `latency`"));
    assert_eq!(column(&workspace, "latency.p99").iter().filter(|cell| *cell == "inf").count(), 4);
    assert_eq!(column(&workspace, "run.warnings").iter().filter(|cell| !cell.is_empty()).count(), 2);
}

#[test]
fn a_hunt_warns_of_the_users_rules_but_not_of_its_own() {
    let workspace = program("check.always('true', function() return true end) events.sleep(1000)");
    let hunt = |words: &[&str]| {
        Outcome::of(
            workspace.splay(&[&["hunt", "app.lua", "-n=3", "--for=5s", "--count=10"], words].concat()),
        )
        .err
    };
    let script = format!("{HARMLESS}\nat 9s crash {{1}}");
    assert!(hunt(&["--faults", &script]).contains("warning: the script has `at 9s crash {1}`"));
    let said = hunt(&["--kinds=crash,pause,partition"]);
    assert!(!said.contains("the script has"), "{said}");
}

/// Uses exactly the amount in its second argument of the resource in its first, and ignores all errors.
const GREEDY: &str = r#"
local limit, amount = arg[1], tonumber(arg[2])
local socket, kept = require "splay.socket", {}
local function transfer(bytes, peer)
  local connection = assert(socket.connect(job.nodes[peer].ip, job.nodes[peer].port))
  local block = ("x"):rep(2 ^ 20)
  while bytes > 0 and connection:send(block, 1, math.min(bytes, #block)) do bytes = bytes - #block end
  events.sleep(0.5)
  connection:close()
end
local function drain(connections)
  local server = assert(socket.bind(job.me.ip, job.me.port))
  for _ = 1, connections do
    local connection = assert(server:accept())
    while connection:receive(2 ^ 16) do end
    connection:close()
  end
end
print("up")
if limit == "max_send_bytes" then
  if job.position > 1 then return drain(1) end
  events.sleep(0.3)
  transfer(amount / 2, 2)
  transfer(amount / 2, 3)
elseif limit == "max_receive_bytes" then
  if job.position == 1 then return drain(2) end
  events.sleep(0.3)
  transfer(amount / 2, 1)
elseif job.position > 1 then
  return
elseif limit == "max_memory_bytes" then
  pcall(function() for n = 1, amount / 2 ^ 16 do kept[n] = n .. ("x"):rep(2 ^ 16) end end)
elseif limit == "max_disk_bytes" then
  local file = assert(io.open("big", "w"))
  for done = 0, amount - 1, 2 ^ 20 do file:write(("x"):rep(math.min(2 ^ 20, amount - done))) end
  file:close()
elseif limit == "max_files" then
  for n = 1, amount do pcall(function() io.open(tostring(n), "w"):close() end) end
elseif limit == "max_file_descriptors" then
  io.open("one", "w"):close()
  for n = 1, amount do kept[n] = io.open("one") end
elseif limit == "max_sockets" then
  for n = 1, amount do kept[n] = socket.udp() end
end"#;

/// The default limits, each with the margin within which a program can't know its own use. The last read may
/// exceed `max_receive_bytes`, and the heap also holds libraries and garbage.
const LIMITS: [(&str, u32, u32); 7] = [
    ("max_memory_bytes", 20 << 20, 5 << 20),
    ("max_disk_bytes", 64 << 20, 0),
    ("max_files", 1024, 0),
    ("max_file_descriptors", 1024, 0),
    ("max_sockets", 1024, 0),
    ("max_send_bytes", 128 << 20, 0),
    ("max_receive_bytes", 128 << 20, 1 << 20),
];

/// `command` runs app.lua on three instances, and `execute` runs a shell script.
fn each_limit_is_reported_only_when_it_is_hit(
    seed: u64,
    command: &str,
    execute: fn(&Workspace, &str) -> Outcome,
) {
    let (workspace, mut random) = (program(GREEDY), SplitMix64::new(seed));
    let (mut script, mut runs) = (String::new(), Vec::new());
    for (limit, allowed, margin) in LIMITS {
        let step = 2 * (1 + random.below(3));
        for (amount, is_hit) in [(allowed - margin - step + 2, false), (allowed + margin + step, true)] {
            let name = format!("{limit}-{amount}");
            script += &format!("{command} --results {name} -- {limit} {amount} 2>{name}.err\n");
            runs.push((name, format!("an instance reached the limit {limit} of {allowed}"), is_hit));
        }
    }
    execute(&workspace, &script).ended(0);
    for (name, text, is_hit) in runs {
        let summary: Value =
            serde_json::from_str(&workspace.read(&format!("{name}/app/latest/summary.json"))).unwrap();
        let all = summary["departures"].as_array().expect("a list").iter();
        let found: Vec<&Value> =
            all.filter(|one| one["kind"] == "limit").map(|one| &one["happened"]).collect();
        assert_eq!(found, [&text][..usize::from(is_hit)], "seed {seed}, {name}");
        let said = workspace.read(&format!("{name}.err"));
        assert_eq!(said.contains(&format!("warning: {text}")), is_hit, "seed {seed}, {name}: {said}");
    }
}

fn locally(workspace: &Workspace, script: &str) -> Outcome {
    let mut command = assert_cmd::Command::new("sh");
    command.args(["-ec", script]).current_dir(workspace.path());
    command.env("splay", assert_cmd::cargo::cargo_bin("splay"));
    Outcome::of(command)
}

#[test]
#[ignore = "full tier: slow"]
fn limits_in_a_simulation() {
    each_limit_is_reported_only_when_it_is_hit(
        1,
        "\"$splay\" sim app.lua -n 3 -q --sandbox --for 60s",
        locally,
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn limits_on_real_sockets() {
    each_limit_is_reported_only_when_it_is_hit(
        2,
        "\"$splay\" run app.lua -n 3 -q --sandbox --for 20s",
        locally,
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn limits_on_a_testbed() {
    let command = "splay submit app.lua -n 3 --wait --kill-on-exit --quiet --for 20";
    each_limit_is_reported_only_when_it_is_hit(3, command, |workspace, script| inside(workspace, 1, script));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_port_beyond_the_jobs_own() {
    let workspace = program("print(require('splay.socket').bind(job.me.ip, job.me.port + tonumber(arg[1])))");
    for (offset, is_hit) in [(0, false), (1, true)] {
        let outcome = inside(&workspace, 1, &format!("{SUBMIT} -n 1 -- {offset}")).ended(0);
        assert_eq!(outcome.err.contains("reached the limit ports of 1"), is_hit, "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_engines_report_rules_and_seeds_too() {
    let workspace = program(
        "math.randomseed(42) print(math.random()) events.sleep(job.position == 4 and 0.1 or 2) events.exit()",
    );
    let script = "at 0s pause {1} for 0.1s\nat 0.5s partition {1} from {2}\nat 1s crash {3}\n\
                  at 1.5s crash {4}\nat 30s crash {1}\nat 40s leave {2}\n";
    workspace.write("f.faults", script);
    let told = || {
        let lines = departures(&workspace).into_iter().filter(|line| line.split(' ').nth(1) != Some("other"));
        lines.map(|line| line.split_once(": ").expect("a colon").0.to_owned()).collect::<BTreeSet<_>>()
    };
    sim(&workspace, &["-n=4", "--for=3s", "--faults=f.faults"]);
    let simulated = told();
    assert_eq!(simulated.len(), 5, "{simulated:#?}");
    workspace.run(4, &["--for=3s", "--faults=f.faults", "--workers=2"]).ended(0);
    assert_eq!(told(), simulated);
    inside(&workspace, 2, &format!("{SUBMIT} -n 4 --for 3 --faults f.faults")).ended(0);
    assert_eq!(told(), simulated);
    let detached = inside(&workspace, 1, "splay submit app.lua -n 4 --for 3 --faults f.faults").ended(0);
    says(&detached, "`at 30s crash {1}`, but the time limit is 3s");
}
