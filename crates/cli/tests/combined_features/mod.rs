//! Tests groups, load, churn, faults, topologies and metrics with each other.

mod folders;
mod metrics;
mod pairs;
mod queues;
mod scripts;
mod selectors;
mod site_names;
mod sites;
mod ycsb;

use std::collections::BTreeMap;

use assert_cmd::Command;

use crate::support::testbed::{app, inside};
use crate::support::{Outcome, Workspace, python_with, splay_with};

type Row = BTreeMap<String, String>;

fn rows(table: &str) -> Vec<Row> {
    csv::Reader::from_reader(table.as_bytes()).deserialize().map(|row| row.expect("a row")).collect()
}

fn number(row: &Row, column: &str) -> f64 {
    row.get(column).and_then(|cell| cell.parse().ok()).unwrap_or_else(|| panic!("no `{column}` in {row:?}"))
}

/// The line of a simulation that identifies everything that has happened in it.
#[track_caller]
fn fingerprint(outcome: &Outcome) -> &str {
    outcome.err.lines().find(|line| line.starts_with("splay: recording ")).expect("a simulation's summary")
}

/// The faults that began in the latest run, as its results record them.
fn recorded_faults(workspace: &Workspace) -> Vec<String> {
    let events = workspace.result("events.jsonl");
    let events = events.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    events
        .filter(|event| event["over"] != true)
        .filter_map(|event| Some(event["fault"].as_str()?.to_owned()))
        .collect()
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_sweep_on_a_testbed_names_what_is_wrong() {
    let workspace = Workspace::with("assert(arg[1] == 'fails=no', 'boom')");
    let file =
        "app = 'app.lua'\nengine = 'testbed'\ngroups = { a = 2 }\narguments = { fails = ['no', 'yes'] }\n";
    workspace.write("e.toml", &format!("{file}[[table]]\ncolumns = ['a/messages']"));
    let mut alone = workspace.splay(&["experiment", "run", "e.toml"]);
    alone.env_clear().env("HOME", workspace.path());
    assert!(Outcome::of(alone).ended(8).err.contains("--on"));
    let first = inside(&workspace, 2, "SPLAY_MACHINES=lab splay experiment run e.toml 2>&1");
    assert!(first.out.contains(", 2 to do") && first.out.contains("boom"), "{first:#?}");
    assert!(first.out.contains("a/messages") && !first.out.contains("not counted"), "{first:#?}");
    // The same testbed has lost a machine.
    let resumed = inside(
        &workspace,
        1,
        "SPLAY_MACHINES=lab splay experiment run e.toml --seeds 1-2 --only fails=no 2>&1",
    );
    assert!(resumed.out.contains("size used 2 and 1 machines"), "{resumed:#?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn the_evaluation_of_a_register_has_the_numbers_of_pandas() {
        let Some(python) = python_with("pandas, matplotlib") else { return };
        let file = app("crates/cli/tests/combined_features/register/evaluation.toml");
        let workspace = Workspace::new();
        splay_with(&workspace, "experiment run --matplotlib", &[&file]).ended(0);
        for script in [&app("crates/cli/tests/combined_features/evaluation.py"), "plot-1.py"] {
            let mut check = Command::new(&python);
            check.arg(script).current_dir(workspace.path().join("runs/experiments/evaluation"));
            Outcome::of(check).ended(0);
        }
        splay_with(&workspace, "experiment pack", &[&file]).ended(0);
        splay_with(&workspace, "experiment verify evaluation.tar.gz --count 1", &[]).ended(0);
    }
}
