//! Tests that seeds give independent numbers.

use std::collections::BTreeSet;

use crate::support::{Outcome, Workspace};

/// The number of different lines from four instances with four seeds.
fn streams(start: &str, engine: &str) -> usize {
    let workspace = Workspace::with(&format!("{start} print(math.random())"));
    let lines = |seed| {
        let outcome = Outcome::of(workspace.splay(&[engine, "app.lua", "-n=4", "--seed", seed])).ended(0);
        outcome.lines().into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    ["1", "2", "3", "4"].into_iter().flat_map(lines).collect::<BTreeSet<_>>().len()
}

#[test]
fn each_seed_and_instance_has_a_stream_of_its_own() {
    for engine in ["sim", "run"] {
        assert_eq!(streams("", engine), 16);
        assert_eq!(streams("math.randomseed(job.position * os.time())", engine), 16);
        assert_eq!(streams("math.randomseed(os.time())", engine), 16);
        assert_eq!(streams("os.time() math.randomseed(42)", engine), 4);
    }
    for seed in
        ["os.clock()", "os.time() % 1000", "require('socket').gettime() * 1e4", "os.time() + job.me.port"]
    {
        assert_eq!(streams(&format!("math.randomseed({seed})"), "sim"), 16, "{seed}");
    }
}

#[test]
fn an_experiment_has_the_seeds_of_sim_and_says_if_they_have_no_effect() {
    for (value, is_constant) in [("math.random(1e9)", false), ("123456789", true)] {
        let workspace =
            Workspace::with(&format!("local x = {value} print(x) require('splay.measure').record('x', x)"));
        workspace.write("e.toml", "app = 'app.lua'\ninstances = 1\nseeds = '1-3'\n");
        let outcome = Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(0);
        assert_eq!(outcome.err.contains("the same samples"), is_constant, "{outcome:#?}");
        let alone = Outcome::of(workspace.splay(&["sim", "app.lua", "-n=1", "--seed=3"])).ended(0);
        assert!(
            workspace.read("runs/experiments/e/runs.csv").lines().last().unwrap().contains(alone.lines()[0])
        );
    }
}
