//! Tests the commands around layers.

use super::{says, splay};
use crate::support::Workspace;

const FLOOD: &str = include_str!("../../../../docs/code/layers/flood.lua");

const TWO_CYCLONS: &str = "require 'splay.base'
require('cyclon').start { c = 3 }
require('cyclon').start { c = 5, name = 'wide' }
events.run()";

#[test]
fn the_prompt_and_the_picture_tell_layers_apart() {
    for size in [10, 70] {
        let workspace = Workspace::with(TWO_CYCLONS);
        splay(&workspace, &format!("sim app.lua -n {size} --for 2s --record=a.rec --plot graph")).ended(0);
        let picture = workspace.result("graph.svg");
        assert!(picture.contains("cyclon") && picture.contains("wide"), "{picture}");
        says(
            &workspace,
            "replay a.rec --until 1ms -e #cyclon.cache..#wide.cache..#wide:sample(2)",
            0,
            "\"352\"",
        );
    }
    let workspace = Workspace::new();
    splay(&workspace, "sim raft -n 3 --for 1s --record=a.rec");
    says(&workspace, "replay a.rec --until 1ms -e role..commit_index", 0, "follower0");
}

#[test]
fn check_knows_shipped_modules_and_the_handlers_of_layers() {
    let workspace = Workspace::with(TWO_CYCLONS);
    says(&workspace, "check app.lua", 0, "nothing found");
    workspace.write(
        "flood.lua",
        &FLOOD.replace("(_, id,", "(from, id,").replace("if seen[id]", "if from == job.me"),
    );
    says(&workspace, "check flood.lua", 1, "flood.lua:10");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_gets_the_layers_that_parameters_name() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local p = require('splay.cli').parameters { over = '' }
         local channel = require(p.over).start { deliver = function(text) print(text) events.exit() end }
         events.run(function() channel:broadcast('over ' .. channel.p.over.name) end)",
    );
    workspace.write("flood.lua", FLOOD);
    let command = "up -n 1 --exec splay submit app.lua -n 2 --wait -- over=flood flood.over=peersampling";
    says(&workspace, command, 0, "over peersampling");
}

#[test]
#[ignore = "full tier: slow"]
fn bench_stops_at_a_wrong_verdict_and_compares_a_right_module() {
    let workspace = Workspace::new();
    says(&workspace, "bench broadcast flood.lua", 3, "flood.lua");
    workspace.write("flood.lua", &FLOOD.replace("deliver(value, origin)", "deliver(value)"));
    says(&workspace, "bench broadcast flood.lua", 1, "has the origin nil");
    says(&workspace, "bench log flood.lua", 2, "flood-bench.lua is not a bench for `log`");
    workspace.write("flood.lua", FLOOD);
    let small =
        [("--count 40", "--count 2"), ("1-3", "1"), ("instances = 50", "instances = 5"), ("0.4, 0.8", "0.4")];
    let plan =
        small.iter().fold(workspace.read("flood-bench.toml"), |plan, (from, to)| plan.replace(from, to));
    workspace.write("flood-bench.toml", &plan);
    says(&workspace, "bench broadcast flood.lua", 0, "flood has passed");
    let plot = workspace.read("runs/experiments/flood-bench/plot-1.csv");
    assert!(["flood", "rumor", "scribe"].iter().all(|name| plot.contains(name)), "{plot}");
}

#[test]
fn layers_know_groups() {
    for protocol in ["raft", "pbft", "hotstuff"] {
        let program = format!(
            "require 'splay.base' print(require('{protocol}').start {{ apply = type }}.is_replica) events.run()"
        );
        let workspace = Workspace::with(&program);
        let outcome = splay(&workspace, "sim app.lua --groups replicas=3,clients=2 --for 1ms").ended(0);
        assert_eq!(outcome.lines(), ["true", "true", "true", "false", "false"], "{protocol}");
        let outcome = splay(&workspace, "sim app.lua --groups clients=2,replicas=2 --for 1ms").ended(0);
        assert_eq!(outcome.lines(), ["false", "false", "true", "true"], "{protocol}");
    }
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function() require('splay.layer').new('ring'):wait_ready(61) end)",
    );
    says(&workspace, "sim app.lua -n 2 --for 61s", 0, "ring is not ready after 60 s");
}

#[test]
fn an_experiment_varies_the_settings_of_a_users_layer() {
    let workspace = Workspace::with(
        "require('splay.cli').parameters {} require('splay.measure')('size', require('mine').p.size)",
    );
    workspace.write("mine.lua", "return require('splay.layer').new('mine', {}, { size = 1 })");
    workspace.write("e.toml", "app = 'app.lua'\narguments = { 'mine.size' = [3, 4711] }");
    splay(&workspace, "experiment run e.toml").ended(0);
    assert!(workspace.read("runs/experiments/e/runs.csv").matches("4711").count() > 1);
}
