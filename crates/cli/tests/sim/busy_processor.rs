//! Tests the work of a simulated processor under faults. The times follow from the costs and the factors.

use crate::support::{Outcome, Workspace};

/// Runs a thread in instance 1. Its function `say` prints the seconds since the start, and so does instance 2 for each message.
fn simulate(body: &str, faults: &str) -> (Outcome, Workspace) {
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
        local cpu, messages, signatures = require 'splay.cpu', require 'splay.messages', require 'splay.signatures'
        local start = misc.time()
        local function say() print(('%.1f'):format(misc.time() - start)) end
        messages.on.note = say
        signatures.set_costs {{ sign = 1 }}
        events.run(function() if job.position == 1 then {body} end events.sleep(100) end)"
    ));
    workspace.write("app.faults", &format!("{faults}\nat 50s crash {{2}}\n"));
    let outcome = Outcome::of(workspace.splay(&[
        "sim",
        "app.lua",
        "-n=2",
        "--for=60s",
        "--latency=1ms",
        "--faults=app.faults",
    ]));
    (outcome.ended(0), workspace)
}

fn times(body: &str, faults: &str) -> Vec<String> {
    simulate(body, faults).0.lines().into_iter().map(str::to_owned).collect()
}

#[test]
fn faults_act_on_unfinished_work_while_they_last() {
    assert_eq!(times("cpu.spend(3) say()", "from 1s to 3s slow {1} by 10 times"), ["4.8"]);
    assert_eq!(times("events.sleep(2) cpu.spend(1) say()", "from 1s to 3s slow {1} by 10 times"), ["3.9"]);
    assert_eq!(times("cpu.spend(3) say()", "from 1s to 3s pause {1}"), ["5.0"]);
}

#[test]
fn a_message_leaves_after_the_signatures_before_it() {
    let body = "for _ = 1, 3 do messages.send(job.nodes[2], 'note') signatures.sign(1) end";
    assert_eq!(times(body, ""), ["0.0", "1.0", "2.0"]);
    assert_eq!(times(body, "at 1.5s crash {1}"), ["0.0", "1.0"]);
    assert_eq!(times(body, "from 0.5s to 2.5s slow {1} by 10 times"), ["0.0", "2.8", "3.8"]);
}

#[test]
fn no_thread_runs_during_a_signature() {
    let body = "events.thread(say) signatures.sign(1) say() signatures.sign(1)";
    assert_eq!(times(body, ""), ["1.0", "2.0"]);
}

#[test]
fn a_fault_within_a_batch_of_signatures_is_followed_or_warned_of() {
    let batch = |between| {
        format!(
            "signatures.set_costs {{ sign = 0.001 }} for _ = 1, 2000 do signatures.sign(1) {between} end say()"
        )
    };
    let (fault, warning) = ("at 1s slow {1} by 10 times", "1.000 s of signatures left");
    assert!(simulate(&batch(""), fault).0.err.contains(warning));
    let (outcome, _) = simulate(&batch("events.yield()"), fault);
    // 1,000 signatures at full speed, and 1,000 that each take 10 ms and a slow node's resume of 0.1 ms.
    assert_eq!(outcome.lines(), ["11.1"]);
    assert!(!outcome.err.contains("signatures left"), "{outcome:#?}");
}

#[test]
fn work_after_the_end_of_the_run_gives_no_samples() {
    let body =
        "events.sleep(49.5) for _ = 1, 100 do signatures.sign(1) require 'splay.measure'('signed', 1) end";
    let (_, workspace) = simulate(body, "");
    assert_eq!(workspace.read("runs/app/latest/samples.csv").matches("signed").count(), 10);
}
