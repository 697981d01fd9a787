//! Faults, files and histories mean the same on a testbed as in a simulation.

use std::collections::BTreeSet;

use serde_json::json;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};
use crate::testbed::reports::{SUBMIT, fields, program, rows, submit};

/// Counts its starts in a file, and greets all nodes in the middle of every second, as far as possible from the faults.
const GREETER: &str = r#"local messages = require "splay.messages"
local file = io.open("results/starts")
local starts = (file and file:read "*n" or 0) + 1
file = io.open("results/starts", "w") file:write(starts) file:close()
measure.record("starts", starts)
local function now() return misc.time() - job.started end
function messages.on.hello(from, sent)
  measure.record("hello " .. from.position .. " " .. sent, math.floor(now()))
end
for second = math.floor(now() + 0.1), 5 do
  events.sleep(second + 0.5 - now())
  measure.record("nodes " .. second, #messages.nodes())
  messages.broadcast(messages.nodes(), "hello", second)
end
events.sleep(0.45)
events.exit()"#;

fn assert_as_simulated(faults: &str) -> Workspace {
    let workspace = program(GREETER);
    workspace.write("f", faults);
    let observed = || {
        let faults: BTreeSet<String> =
            fields(&workspace, "fault", "fault").iter().map(ToString::to_string).collect();
        (faults, BTreeSet::from_iter(rows(&workspace, "samples.csv")))
    };
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n4", "--faults=f", "--seed=3", "--sandbox"])).ended(0);
    let simulated = observed();
    submit(&workspace, "-n 4 --faults f --seed 3 --grace 1s").ended(0);
    let real = observed();
    assert_eq!(real.0, simulated.0);
    assert_eq!(Vec::from_iter(real.1.symmetric_difference(&simulated.1)), [""; 0]);
    workspace
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_network_fails_as_in_a_simulation() {
    let workspace = assert_as_simulated(
        "at 1s partition 2 from rest for 1s\nat 2s loss 100% from {1} to {2, 3} for 1s\n\
         at 3s delay 1s from {4} to {1, 2} for 1s\nat 4s pause {3} for 1.2s\n",
    );
    assert_eq!(rows(&workspace, "faults.csv").len(), 16, "four beginnings and ends on two machines");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn nodes_crash_and_keep_their_files_as_in_a_simulation() {
    let workspace = assert_as_simulated(
        "at 1s crash all for 1s\nat 3s restart {1} gracefully\nat 3s restart {2} without its files\nat 4s crash 1\nat 5s crash 1\n",
    );
    assert_eq!(
        [1, 2, 3].map(|node| workspace.result(&format!("files/{node}/results/starts"))),
        ["3", "1", "2"]
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn churn_meets_crashes_as_in_a_simulation() {
    assert_as_simulated("at 1s crash {3, 4} for 2s\nat 2s leave {3}\nat 2s join {4}\nat 4s join {3}\n");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_partition_heals_for_the_bytes_of_an_instance_that_has_exited() {
    let workspace = program(
        r#"local socket = require "splay.socket"
        if job.position == 1 then
          return print(socket.bind("*", job.me.port):accept():receive "*a")
        end
        events.sleep(0.4)
        local stream = assert(socket.connect(job.nodes[1].ip, job.nodes[1].port))
        events.sleep(1)
        stream:send "late"
        stream:close()"#,
    );
    submit(&workspace, "-n 2 --for 10s --faults 'from 1s to 2s partition {1}'").ended(0);
    assert!(workspace.result("instances/1.log").contains("late"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_fault_spares_other_jobs() {
    let workspace = program(GREETER);
    let other = "splay submit app.lua -n 4 --faults 'at 0s loss 100%\nat 4s crash {1..3}'";
    inside(&workspace, 2, &format!("{other}; {SUBMIT} -n 4")).ended(0);
    assert_eq!(workspace.result("samples.csv").matches("hello").count(), 4 * 4 * 6);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn histories_are_judged_unless_they_are_incomplete() {
    let workspace = program(
        r#"local history = check.history("h", "register")
        if job.position == 1 then return history:invoke("write", 1):ok() end
        events.sleep(1)
        history:invoke("read"):ok(tonumber(arg[1]))"#,
    );
    let script = format!(
        "{SUBMIT} -n 2 -- 1 2>held
        {SUBMIT} -n 2 -- stale 2>violated || echo $?
        splay submit app.lua -n 2 --wait -- stale >&2 || echo $?
        {SUBMIT} -n 2 --max-log 200 -- stale"
    );
    assert_eq!(inside(&workspace, 2, &script).ended(0).out, "1\n1\n");
    assert!(workspace.read("held").contains("checks held: `h`"));
    assert!(workspace.read("violated").contains("not linearizable"));
    assert_eq!(workspace.summary()["checks"][0]["state"], "not_supported");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_file_that_was_not_sent_is_a_flaw() {
    let workspace = program("io.open('nowhere') io.open('degree') pcall(require, 'pu' .. arg[1])");
    workspace.write("degree", "64");
    workspace.write("push.lua", "return {}");
    let outcome = submit(&workspace, "-- sh").ended(16);
    assert!(
        ["`degree`", "push.lua`", "--file"].iter().all(|text| outcome.err.contains(text)),
        "{outcome:#?}"
    );
    submit(&workspace, "--file degree --file push.lua -- sh").ended(0);
    assert_eq!(workspace.summary()["flaws"], json!([]));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_paused_instance_does_not_lengthen_the_run() {
    let workspace = program("function job.on_stop() end events.sleep(60)");
    submit(&workspace, "-n 1 --for 2s --grace 20s --faults 'at 1s pause {1}'").ended(0);
    assert!(workspace.summary()["duration_seconds"].as_f64().unwrap() < 10.0);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_link_waits_for_its_peer_and_a_fault_that_spares_it_is_named() {
    let workspace = program(
        r#"local messages = require "splay.messages"
        events.sleep(job.position == 2 and 0.3 or 0)
        local links = messages.reliable()
        function messages.on.hi() print "arrived" end
        if job.position == 1 then links.send(job.nodes[2], "hi") end"#,
    );
    let outcome = submit(&workspace, "-n 2 --for 2s --faults 'at 0s loss 100% only hi'").ended(16);
    assert!(workspace.result("instances/2.log").contains("arrived"));
    assert!(outcome.err.contains("1 of its messages took reliable links"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_fault_that_targets_an_exited_instance_is_named() {
    let workspace = program("events.sleep(job.position == 1 and 0 or 3)");
    for (size, target, is_named) in [(12, 1, true), (2, 1, true), (12, 2, false)] {
        let outcome = submit(&workspace, &format!("-n {size} --faults 'at 2s crash {{{target}}}'")).ended(0);
        assert_eq!(outcome.err.contains("had already exited"), is_named, "{outcome:#?}");
    }
}
