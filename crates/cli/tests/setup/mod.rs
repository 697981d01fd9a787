//! Tests `splay.setup` in whole jobs: parts, the job's first nodes, and chosen identifiers.

use crate::support::testbed::inside;
use crate::support::{Workspace, splay};

/// Nodes 1, 2 and 4 start with the job. Node 2 leaves and returns, node 4 restarts, and the others join later.
fn workspace_with_churn() -> Workspace {
    let workspace = Workspace::with(include_str!("parts.lua"));
    workspace.write("words.txt", &Vec::from_iter((0..30).map(|word| format!("w{word}"))).join("\n"));
    workspace.write("a.trace", "0\n0 1 2\n1\n0\n3\n");
    workspace.write("a.faults", "at 2s restart {4}\n");
    workspace
}

const OPTIONS: &str = "app.lua --churn a.trace --faults a.faults --groups some=40% --file words.txt";

fn parts(output: &str) -> Vec<&str> {
    let mut parts = Vec::from_iter(output.lines().filter_map(|line| Some(line.split_once("part of ")?.1)));
    parts.sort_unstable();
    parts
}

#[test]
fn a_simulation_runs_it_once_and_every_start_gets_its_part() {
    let workspace = workspace_with_churn();
    let run = |options: &str| splay(&workspace, &format!("sim {OPTIONS} {options}")).ended(0).out;
    let output = run("--seed 1");
    assert_eq!(output.matches("the set-up runs").count(), 1, "{output}");
    let lines = parts(&output);
    let starts =
        Vec::from_iter(lines.iter().map(|line| line.split(' ').take(3).collect::<Vec<_>>().join(" ")));
    let expected = ["1 converged", "2 converged", "2 joins", "3 joins", "4 converged", "4 joins", "5 joins"];
    assert_eq!(starts, expected.map(|start| start.replace(' ', " 1,2,4 ")));
    for first in [1, 4] {
        assert_eq!(lines[first].replace("converged", "joins"), lines[first + 1]);
    }
    for options in ["--lua-states shared", "--sandbox", "--jit", "--list-type random --list-size 1"] {
        assert_eq!(parts(&run(&format!("--seed 1 {options}"))), lines, "{options}");
    }
    assert_ne!(parts(&run("--seed 2")), lines);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn parts_are_equal_on_all_engines() {
    let workspace = workspace_with_churn();
    let script = format!(
        "lines() {{ splay \"$@\" {OPTIONS} --seed 3 > $1; }}
         lines sim; lines run --workers 3 & lines submit --wait; wait"
    );
    let outcome = inside(&workspace, 2, &script).ended(0);
    let simulated = workspace.read("sim");
    assert_eq!(parts(&simulated).len(), 7, "{outcome:#?}");
    for (engine, processes) in [("run", 1), ("submit", 2)] {
        let output = workspace.read(engine);
        assert_eq!(parts(&output), parts(&simulated), "{engine}: {}", outcome.err);
        assert_eq!(output.matches("the set-up runs").count(), processes, "{engine}: {output}");
    }
}

/// Each case passes just inside a limit, and is refused just outside it.
fn cross_limits(cases: &[&str]) {
    let workspace = Workspace::with(include_str!("limits.lua"));
    for case in cases {
        let outcome = splay(&workspace, &format!("sim app.lua -n 2 --for 1h -- {case}"));
        assert_eq!(outcome.ended(0).lines(), ["crossed"], "{case}");
    }
}

#[test]
fn small_limits_hold_on_both_sides() {
    cross_limits(&["roster_arguments", "positions", "depth", "digits", "sized", "datagrams"]);
}

#[test]
#[ignore = "full tier: slow"]
fn large_limits_hold_on_both_sides() {
    cross_limits(&["rosters", "vectors_kept", "strings_kept", "vector_length", "large_messages"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_set_up_has_the_memory_and_the_slice_of_one_instance() {
    let workspace = Workspace::with(
        "require('splay.setup').run('s', function()
           local zeros = require('splay.vector').float32(2 ^ 18 * arg[1])
           for _ = 1, tonumber(arg[2]) do end
         end)",
    );
    let run =
        |arguments| splay(&workspace, &format!("run app.lua -n 2 --memory 16MiB --slice 1s -- {arguments}"));
    run("14 1000").ended(0);
    for (arguments, text) in [("17 1000", "not enough memory"), ("1 1e18", "ran longer than 1s")] {
        let outcome = run(arguments);
        assert!(outcome.status != Some(0) && format!("{outcome:?}").contains(text), "{outcome:#?}");
    }
}

#[test]
fn node_values_have_the_identifiers_that_are_hashed_or_chosen() {
    let workspace = Workspace::with(include_str!("node_values.lua"));
    for states in ["shared", "separate"] {
        let outcome = splay(&workspace, &format!("sim app.lua -n 30 --lua-states {states}")).ended(0);
        assert_eq!(outcome.lines(), ["equal"; 2]);
    }
    assert_eq!(workspace.run(8, &["--workers", "2"]).ended(0).lines(), ["equal"; 2]);
}

#[test]
fn what_would_depend_on_the_engine_is_refused() {
    const CHOOSE: &str = "setup.run('s', function() setup.choose_id(1, 'ab') end)";
    for (program, text) in [
        ("local own = job.position setup.run('s', function() return nil, own end)", "differs between nodes"),
        ("setup.run('s', function() return { [4] = 1 } end)", "it has the key 4"),
        ("setup.choose_id(1, 'ab')", "only a set-up function can choose"),
        (&format!("require('chord').start {{}} {CHOOSE}"), "must call `setup.run` before"),
        (
            &format!("if job.position == 1 then {CHOOSE} end require('chord').start {{}}"),
            "must call `setup.run` before",
        ),
        (&format!("{CHOOSE} {}", CHOOSE.replace("'s'", "'t'")), "has chosen identifiers already"),
    ] {
        let workspace = Workspace::with(&format!("local setup = require 'splay.setup' {program}"));
        let outcome = splay(&workspace, "sim app.lua -n 3 --for 1s");
        assert!(
            outcome.status != Some(0) && format!("{outcome:?}").contains(text),
            "{program}: {outcome:#?}"
        );
    }
}
