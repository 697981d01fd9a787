//! Tests that seeds give independent numbers, and that those of release 0.3.0 stay available. That release has made the files of
//! `released/0.3.0` from `draw.lua`.

use std::collections::BTreeSet;

use crate::support::{Outcome, Workspace};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.3.0");
const DRAW: &str = include_str!("released/0.3.0/draw.lua");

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
        assert_eq!(streams("math.randomseed(42)", engine), 4);
    }
}

#[test]
fn seeding_1_gives_the_numbers_of_the_release() {
    let words = [
        "sim",
        "app.lua",
        "-n=70",
        "--seed=3",
        "--list-type=random",
        "--list-size=3",
        "--loss=30%",
        "--seeding=1",
    ];
    let outcome = Outcome::of(Workspace::with(DRAW).splay(&words)).ended(0);
    assert_eq!(outcome.out, include_str!("released/0.3.0/draw.txt"));
}

#[test]
fn a_recording_selects_its_seeding() {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["replay", &format!("{FOLDER}/draw.rec")]);
    command.write_stdin(DRAW);
    assert!(Outcome::of(command).ended(0).err.contains("as recorded: "));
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

#[test]
fn the_command_of_a_hunt_keeps_its_seeding() {
    let workspace = Workspace::with("print(math.random())");
    workspace.write("found.faults", "at 1s crash {1}");
    let number = |more: &[&str]| {
        let words = [&["sim", "app.lua", "-n=1", "--seed=3", "--faults=found.faults"], more].concat();
        Outcome::of(workspace.splay(&words)).ended(0).out
    };
    let (first, second) = (number(&["--seeding=1"]), number(&[]));
    assert_ne!(first, second);
    workspace.write("hunt.json", r#"{"violation": {"after": {"seed": 3}}}"#);
    assert_eq!([number(&[]), number(&["--seeding=2"])], [first, second]);
}
