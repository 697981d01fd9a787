//! Tests `check.converges`, and hunts with faults that never end.

use serde_json::Value;

use crate::support::{Outcome, Workspace};

fn splay(command: &str, status: i32) -> Outcome {
    let workspace = Workspace::with(include_str!("liveness/gossip_set.lua"));
    workspace.write("cut", "from 0s to 20s partition {3}");
    workspace.write("restart", "at 20s restart {2}");
    workspace.write("early", "at 0s join 3\nat 10s join 1");
    workspace.write("late", "at 0s join 3\nat 20s join 1");
    Outcome::of(workspace.splay(&command.split(' ').collect::<Vec<_>>())).ended(status)
}

fn says(command: &str, status: i32, text: &str) {
    let said = splay(command, status).err;
    assert!(said.contains(text), "{command}: no `{text}` in {said}");
}

fn violation(command: &str) -> Value {
    let report: Value = serde_json::from_str(&splay(command, 1).out).unwrap();
    assert_eq!(report["violation"]["confirmed"], true, "{report:#}");
    report["violation"].clone()
}

#[test]
#[ignore = "full tier: slow"]
fn nodes_must_agree_in_time_and_stay_so() {
    for options in ["-n3", "-n3 --sandbox", "-n1000"] {
        let said = splay(&format!("sim app.lua {options} --for=20s -- forget=18"), 1).err;
        assert!(said.contains("items[3] is true at node 1, and nil at node 2"), "{said}");
        assert!(said.contains("violated at 18") && !said.contains("is slow"), "{said}");
    }
    splay("sim app.lua -n3 --for=40s -- forget=5", 0);
    says("sim app.lua -n3 --for=40s --faults=cut", 1, "violated at 15");
    splay("sim app.lua -n3 --for=40s --faults=cut --excuse-deadlines", 0);
    says("sim app.lua -n3 --for=40s --faults=cut --excuse-deadlines -- to=once", 1, "violated at 35");
    splay("sim app.lua --churn=late --for=40s", 0);
    says("sim app.lua --churn=late --for=40s -- to=once", 1, "violated at 35");
    says("sim app.lua -n3 --for=20s -- field=itmes", 1, "no instance exposes `itmes`");
    says("sim app.lua -n3 --for=10s", 0, "all have all");
    says("hunt app.lua --churn=early --for=20s --count=2", 5, "not checked: `all have all`");
    says("run app.lua -n3 --for=200ms", 0, "not checked: `all have all`");
}

#[test]
#[ignore = "full tier: slow"]
fn an_excused_disagreement_is_not_checked_until_the_nodes_agree() {
    let excused = "sim app.lua -n3 --faults=cut --excuse-deadlines";
    says(&format!("{excused} --for=30s -- to=once"), 0, "not checked: `all have all`");
    assert!(!splay(&format!("{excused} --for=30s"), 0).err.contains("not checked"));
    let hunt = "hunt app.lua -n3 --kinds=partition --count=60";
    let said = splay(&format!("{hunt} --for=30s"), 0).err;
    assert!(!said.contains("not counted"), "{said}");
    says(&format!("{hunt} --for=16s -- to=once"), 0, "of the runs ended before the nodes had to agree");
    // The nodes have agreed at 15 s. Then a restart gives them more time than the run has.
    says("sim app.lua -n3 --for=30s --faults=restart", 0, "not checked: `all have all`");
    says("hunt app.lua -n3 --for=30s --faults=restart --count=2", 5, "2 of the runs ended before");
    says("hunt app.lua -n3 --for=30s --faults=restart --count=2", 5, "except as scripted in --faults");
    assert!(!splay("sim app.lua -n3 --for=40s --faults=restart", 0).err.contains("not checked"));
}

#[test]
fn values_of_states_are_compared_and_shown_exactly() {
    let workspace = Workspace::with(
        r#"require "splay.base"
           local check, values = require "splay.check", loadstring("return " .. arg[1])()
           check.expose(function() return { v = values[job.position] } end)
           check.converges("same", 1)
           events.run(function() events.sleep(2) end)"#,
    );
    let compare = |values| Outcome::of(workspace.splay(&["sim", "app.lua", "-n2", "--", values]));
    compare("{ 0/0, 0/0 }").ended(0);
    for (values, text) in [
        ("{ 0/0, 1 }", "is nan at node 1, and 1 at"),
        (r#"{ "\255", "é" }"#, r#"is "\xff" at node 1, and "é" at"#),
    ] {
        let said = compare(values).ended(1).err;
        assert!(said.contains(text), "{said}");
    }
}

#[test]
fn a_hunt_finds_an_update_that_is_never_repaired() {
    let found = violation("hunt app.lua -n3 --json --kinds=drop -- to=once");
    assert_eq!(found["after"]["events"]["messages"], 1, "{found:#}");
    assert!(found["messages"].to_string().contains("is lost"), "{found:#}");
    // All sets arrive at one instant, and each has only the item of its sender.
    for line in
        found["explanation"]["lines"].as_array().unwrap().iter().filter(|line| line["kind"] == "message")
    {
        let own = format!("items[{}] = true", &line["text"].as_str().unwrap()[..1]);
        assert!(line["changes"].as_array().unwrap().iter().all(|change| *change == own), "{line}");
    }
}

#[test]
fn permanent_faults_that_cannot_work_are_refused() {
    for options in [
        "-n2",
        "-n3 --spare=1-3",
        "--groups=a=2,b=2",
        "-n3 --kinds=loss",
        "-n4 --twins=1",
        "-n3 --faults=cut",
    ] {
        says(&format!("hunt app.lua --permanent {options}"), 2, "--permanent");
    }
    says("hunt epidemic -n3 --permanent --count=6", 0, "can't check for progress");
    says("hunt chord -n3 --permanent --count=6 --for=10s", 5, "try a longer --for");
}

#[test]
fn a_hunt_counts_the_runs_with_excused_deadlines() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local rpc, check = require 'splay.urpc', require 'splay.check'
         rpc.server(job.me.port)
         events.run(function()
           while job.position == 1 and job.total > 1 do
             local answered
             check.eventually('answer', function() return answered end, 0.5)
             answered = rpc.ping(job.nodes[2], 0.4)
             events.sleep(0.2)
           end
         end)",
    );
    for (runs, is_excused) in [("--count=1", false), ("--count=10", true)] {
        let words = ["hunt", "app.lua", "-n2", "--kinds=pause", "--latency=20ms", runs];
        let said = Outcome::of(workspace.splay(&words)).ended(0).err;
        assert_eq!(said.contains("missed a deadline during a fault"), is_excused, "{said}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn only_permanent_faults_break_a_ring() {
        says("hunt app.lua -n5 --count=100 -- to=next", 0, "not tried: permanent faults (--permanent)");
        let found = violation("hunt app.lua -n5 --count=100 --permanent --spare=1 --json -- to=next");
        assert!(found["faults"].as_str().unwrap().starts_with("group core = {1, "), "{found:#}");
        assert!(!splay("hunt app.lua -n5 --count=100 --permanent", 0).err.contains("not tried: permanent"));
    }
}
