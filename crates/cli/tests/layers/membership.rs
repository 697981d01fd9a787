//! Tests the membership protocols and their bench.

use super::{bench_with, says, splay, two_layers_stop};
use crate::support::{Outcome, Workspace};

const PROTOCOLS: [&str; 3] = ["cyclon", "hyparview", "peersampling"];
const WRONG: &str = include_str!("membership_wrong.lua");

#[test]
#[ignore = "full tier: slow"]
fn each_protocol_passes_the_bench_averages_and_stops() {
    let average = Workspace::with(include_str!("../../../../docs/code/layers/average.lua"));
    for protocol in PROTOCOLS {
        let command = format!("sim app.lua -n 20 --sandbox -- protocol={protocol}");
        says(&bench_with("membership", WRONG), &command, 0, "membership correct: 14 nodes");
        says(&average, &format!("sim app.lua -n 70 --for 45s -- over={protocol}"), 0, "average 35.5");
        two_layers_stop(protocol, "#second:neighbours() >= 2");
    }
}

/// Its connections tell HyParView nothing of a silent crash, so it has to wait for three rounds.
#[test]
fn the_bench_crashes_nodes_silently() {
    let workspace = bench_with("membership", WRONG);
    for (silent, has_dead_links) in [(true, true), (false, false)] {
        says(&workspace, &format!("sim app.lua -n 12 -- protocol=hyparview silent={silent}"), 0, "correct");
        let samples = workspace.read("runs/app/latest/samples.csv");
        assert_eq!(!samples.contains(",dead_links,0.0,1\n"), has_dead_links, "{samples}");
    }
}

#[test]
fn the_bench_rejects_a_protocol_that_only_notices_closed_connections() {
    let source = std::fs::read_to_string(crate::support::testbed::app("apps/hyparview.lua")).unwrap();
    let workspace = bench_with("membership", &source.replace("monitor.check(active:nodes())", ""));
    says(&workspace, "sim app.lua -n 8 -- watch=3 limit=40 silent=false", 0, "correct");
    says(&workspace, "sim app.lua -n 8 -- watch=3 limit=40", 1, "knows a dead node");
}

#[test]
fn the_bench_rejects_each_planted_bug_for_its_reason() {
    let workspace = bench_with("membership", WRONG);
    says(&workspace, "sim app.lua -n 12 -- wrong.bug=ring fail=0", 0, "12 nodes, in-degree 1 to 1");
    for (bug, reason) in [
        ("self", "has a wrong view"),
        ("ring", "knows a dead node"),
        ("pairs", "2 of 12 nodes reached"),
        ("fixed", "`sample` is not random"),
        ("short", "is not k different neighbours"),
        ("mute", "missed a change"),
    ] {
        says(&workspace, &format!("sim app.lua -n 12 -- limit=5 wrong.bug={bug}"), 1, reason);
    }
}

#[test]
fn hyparview_stays_whole_if_the_first_node_crashes_during_the_joins() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local overlay = require('hyparview').start {}
         events.run(function() events.sleep(30) print(#overlay:neighbours() >= 3) end)",
    );
    let words = ["sim", "app.lua", "-n10", "--seed=1", "--for=31s", "--faults=at 1.2s crash {1}"];
    assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines(), ["true"; 9]);
}

/// Many nodes have one free slot after the crash, and ask for a neighbour while they're being asked.
#[test]
#[ignore = "full tier: slow"]
fn hyparview_refills_its_views_without_dropping_a_live_neighbour() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local function down(node)
           if node.position <= 24 and misc.time() > job.started + 15 then print('dropped', node.position) end
         end
         local overlay = require('hyparview').start { down = down }
         events.run(function() events.sleep(job.started + 24 - misc.time()) print(#overlay:neighbours() >= 4) end)",
    );
    workspace.write("f", "at 15s crash {25..30}");
    let is_spoilt = |seed: &u32| {
        let command = format!("sim app.lua -n 30 --latency 50ms --for 25s --faults f --seed {seed}");
        splay(&workspace, &command).ended(0).lines() != ["true"; 24]
    };
    // In about one run of six, some nodes ask each other in a circle, and give up their offers after a timeout.
    let spoilt = Vec::from_iter((1..=10).filter(is_spoilt));
    assert!(spoilt.len() <= 4, "{spoilt:?}");
}

mod long {
    use super::*;

    /// Five nodes with room for five neighbours form a complete graph. If a node gives up its first contact, 7 % of these runs split.
    #[test]
    #[ignore = "long tier"]
    fn hyparview_is_whole_after_many_restarts() {
        let workspace = Workspace::with(
            "require 'splay.base'
             local overlay = require('hyparview').start {}
             events.run(function() events.sleep(job.started + 50 - misc.time()) print(#overlay:neighbours()) end)",
        );
        let faults = "--faults=from 0s to 20s every 0.7s for 0.6s crash 2";
        for seed in 1..=50 {
            let words = ["sim", "app.lua", "-n5", "--for=51s", faults, "--seed", &seed.to_string()];
            assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines(), ["4"; 5], "seed {seed}");
        }
    }
}
