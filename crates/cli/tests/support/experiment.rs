//! `splay experiment` in a workspace.

use super::{Outcome, Workspace};

pub fn experiment(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["experiment"], words].concat()))
}

/// A column of the runs.csv of `e.toml`.
pub fn column(workspace: &Workspace, name: &str) -> Vec<String> {
    let table = workspace.read("runs/experiments/e/runs.csv");
    let mut reader = csv::Reader::from_reader(table.as_bytes());
    let at = reader.headers().unwrap().iter().position(|column| column == name).expect(&table);
    reader.records().map(|row| row.unwrap()[at].to_owned()).collect()
}

/// Checks that a command has printed this on its standard error.
#[track_caller]
pub fn says(outcome: &Outcome, text: &str) {
    assert!(outcome.err.contains(text), "{text}: {outcome:#?}");
}
