//! Tests that checks accuse no correct program, and that no check hides the violation of another.

mod convergence;
mod global;
mod levels;
mod states;
mod vacuity;

use crate::support::{Outcome, Workspace};

fn workspace(body: &str) -> Workspace {
    Workspace::with(&format!("require 'splay.base' local check = require 'splay.check'\n{body}"))
}

fn simulate(body: &str, words: &[&str]) -> Outcome {
    Outcome::of(workspace(body).splay(&[&["sim", "app.lua", "--for=10s"], words].concat()))
}

#[track_caller]
fn is_violated(body: &str, reason: &str) {
    for instances in ["3", "70"] {
        let outcome = simulate(body, &["-n", instances]).ended(1);
        assert!(outcome.err.contains(reason), "{outcome:#?}");
    }
}

#[test]
fn a_second_check_of_a_name_keeps_the_first() {
    for kind in ["always", "eventually", "global"] {
        let body = format!(
            "check.expose(function() return 1 end)
            check.{kind}('name', function() return false, 'the first fails' end, 1)
            check.{kind}('name', function() return true end, 1)
            events.run(function() events.sleep(5) end)"
        );
        is_violated(&body, "the first fails");
    }
}

#[test]
fn equal_global_conditions_are_evaluated_once() {
    let body = "local round = 0
        check.expose(function() return round end)
        check.global('name', function(nodes) if nodes[1].state == 1 then print(#nodes) end return true end)
        events.run(function() for r = 1, 2 do events.sleep(1) round = r end events.sleep(20) end)";
    let once = simulate(body, &["-n", "1"]).ended(0).lines().len();
    assert!(once > 0);
    assert_eq!(simulate(body, &["-n", "200"]).ended(0).lines(), vec!["200"; once]);
}

#[test]
fn a_global_condition_reads_the_variables_of_its_own_instance() {
    for (declaration, variable) in [("local limit", "limit"), ("", "limit"), ("local own = {}", "own.limit")]
    {
        let body = format!(
            "{declaration}\n{variable} = 100 local round = 0
            check.expose(function() return round end)
            check.global('name', function(nodes) return nodes[1].state < {variable}, 'above the limit' end)
            events.run(function()
              events.sleep(1.5)
              if job.position == 3 then {variable} = 2 end
              for r = 1, 5 do events.sleep(1) round = r end
            end)"
        );
        is_violated(&body, "above the limit");
    }
}

#[test]
fn a_global_condition_remembers_beyond_the_end_of_an_instance() {
    let body = "local value, highest = 0, 0
        check.expose(function() return value end)
        check.global('name', function(nodes)
          for _, node in ipairs(nodes) do
            if node.state == 1 and highest == 2 then return false, 'went back' end
            highest = math.max(highest, node.state)
          end
          return true
        end)
        events.run(function()
          events.sleep(1)
          if job.position == 1 then value = 2 events.sleep(1) os.exit() end
          events.sleep(3) value = 1 events.sleep(1)
        end)";
    is_violated(body, "went back");
}

#[test]
fn a_global_condition_cannot_change_the_nodes_of_another() {
    let body = "check.expose(function() return { bad = true } end)
        check.global('first', function(nodes) nodes[1].state.bad = false return true end)
        check.global('second', function(nodes) return not nodes[1].state.bad, 'is bad' end)
        events.run(function() events.sleep(20) end)";
    is_violated(body, "is bad");
}

#[test]
fn a_global_condition_without_states_warns() {
    let body = "check.global('name', function() return true end) events.run(function() events.sleep(1) end)";
    let outcome = simulate(body, &["-n", "3"]);
    assert!(outcome.err.contains("check.expose"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: slow"]
fn an_excused_deadline_hides_no_later_violation() {
    let workspace = workspace(
        "local rpc = require 'splay.urpc'
        rpc.server(job.me.port)
        events.run(function()
          while job.position == 1 and job.total > 1 do
            local answered
            check.eventually('answer', function() return answered end, 0.5)
            answered = rpc.ping(job.nodes[2], 1)
            if not answered then check.unreachable('gave up') end
            events.sleep(0.5)
          end
        end)",
    );
    let outcome = Outcome::of(workspace.splay(&[
        "hunt",
        "app.lua",
        "-n",
        "2",
        "--kinds=partition",
        "--count=50",
        "--latency=20ms",
    ]))
    .ended(1);
    let report = outcome.out + &outcome.err;
    let command = report
        .lines()
        .find_map(|line| line.strip_prefix("splay: to see it again: splay sim "))
        .expect(&report);
    let words: Vec<&str> = ["sim"].into_iter().chain(command.split_whitespace()).collect();
    assert!(Outcome::of(workspace.splay(&words)).ended(1).err.contains("gave up"), "{report}");
}

fn done_after(work: &str, within: u32) -> String {
    format!(
        "local done, signatures = false, require 'splay.signatures'
        check.eventually('in time', function() return done end, {within})
        events.run(function() {work} done = true events.sleep(1) end)"
    )
}

#[test]
fn work_does_not_postpone_a_deadline() {
    for work in [
        "events.sleep(2)",
        "require('splay.cpu').spend(2)",
        "signatures.set_costs { sign = 2 } signatures.sign(1)",
    ] {
        is_violated(&done_after(work, 1), "not within 1 s");
        assert!(!simulate(&done_after(work, 2), &[]).ended(0).err.contains("not checked"));
    }
}

#[test]
fn a_deadline_after_the_end_is_named() {
    let outcome = simulate(&done_after("events.sleep(30)", 20), &[]).ended(0);
    assert!(outcome.err.contains("splay: not checked: `in time`;"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_violation_fails_a_job_of_a_testbed_however_its_instance_ends() {
    let workspace = Workspace::with(
        "require 'splay.base' local check = require 'splay.check'
        events.run(function()
          check.reachable 'never'
          check.history('h', 'register'):invoke('write', 1):ok()
          if job.position == 2 then check.unreachable 'bad' end
          if job.total == 3 then events.sleep(60) end
        end)",
    );
    workspace.write("app.churn", "at 0s join 3\nat 2s leave 3\nat 3s stop\n");
    workspace.write("e.toml", "app = 'app.lua'\nengine = 'testbed'\ninstances = 3\nfor = '2s'\n");
    let script = "splay submit app.lua -n 2 --wait > log 2>&1 || echo $?
        splay submit app.lua --churn app.churn --wait >&2 || echo $?
        splay experiment run e.toml >&2 || echo $?";
    let outcome = crate::support::testbed::inside(&workspace, 1, script).ended(0);
    assert_eq!(outcome.out, "1\n1\n1\n", "{outcome:#?}");
    let log = workspace.read("log");
    assert!(log.contains("1 finished, 1 failed"), "{log}");
}
