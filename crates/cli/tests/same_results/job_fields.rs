//! The global `job` is the same on every engine, while instances exit, crash and churn.

use splay_model::seed::SplitMix64;

use crate::support::Workspace;
use crate::support::testbed::inside;

const NODES: usize = 7;

/// Each node starts and stops at random whole seconds. The first two are always there at the beginning.
fn random_trace(seed: u64) -> String {
    let mut random = SplitMix64::keyed(seed, 0);
    let line = |node| {
        let mut changes_at = |second| second == 0 && node < 2 || random.next_u64().is_multiple_of(3);
        let times: Vec<String> =
            (0..=4).filter(|second| changes_at(*second)).map(|at| at.to_string()).collect();
        if times.is_empty() { "2\n".to_owned() } else { times.join(" ") + "\n" }
    };
    (0..NODES).map(line).collect()
}

/// Runs the program on the three engines at once, and returns the lines on which they agree.
#[track_caller]
fn lines_of_all_engines(seed: u64, options: &str) -> String {
    let workspace = Workspace::with(include_str!("job_fields.lua"));
    workspace.write("a.trace", &random_trace(seed));
    workspace.write("a.churn", "at 0s join 5\nat 1s leave 2\nat 2s join 3\nat 3s leave 50%\nat 4s join 1\n");
    workspace.write("a.faults", "at 1s crash {2} for 2s\n");
    let script = format!(
        "lines() {{ splay \"$@\" app.lua --seed {seed} {options} | grep -o 'job at.*' | sort > $1; }}
         lines sim; lines run & lines submit --wait --etcd; wait"
    );
    let outcome = inside(&workspace, 2, &script).ended(0);
    let simulated = workspace.read("sim");
    assert!(simulated.contains("job at 4.5"), "{outcome:#?}");
    for engine in ["run", "submit"] {
        let lines = workspace.read(engine);
        assert!(
            lines == simulated,
            "seed {seed}, {options}\nsim:\n{simulated}\n{engine}:\n{lines}\n{}",
            outcome.err
        );
    }
    simulated
}

#[test]
#[ignore = "full tier: runs in real time"]
fn exits_and_crashes_change_nothing() {
    for options in ["-n 4", "-n 4 --faults a.faults"] {
        let lines = lines_of_all_engines(1, options);
        assert!(lines.lines().all(|line| line.contains("called={1=#1,2=#2,3=#3,4=#4}")), "{lines}");
    }
    lines_of_all_engines(2, "-n 7 --list-type random --list-size 3");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn churn_changes_the_same_things() {
    let options = [
        "--churn a.trace",
        "--churn a.trace --list-type random --list-size 3",
        "--churn a.churn --list-type head --list-size 4",
        "--churn a.trace --faults a.faults",
    ];
    for (seed, options) in (1..).zip(options) {
        let lines = lines_of_all_engines(seed, options);
        let list = |line: &str, name| line.split(name).nth(1).unwrap().split('}').next().unwrap().to_owned();
        assert!(lines.lines().any(|line| list(line, "called=") != list(line, "nodes=")), "{lines}");
    }
}
