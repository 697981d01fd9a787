//! Runs every feature that a large run can use on 2,000 nodes, with the usual limit on open files.
//!
//! The other tests use a handful of nodes, so they miss whatever breaks with size. The features are the rows of `table.toml`,
//! which `scripts/bench/scale` also reads, to check their speed. `SCALE_ROW=where` runs only that row.

mod features;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use assert_cmd::Command;
use serde::Deserialize;

use crate::support::{Outcome, Workspace};

const NODES: u32 = 2000;

const ROWS_AT_ONCE: usize = 2;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    rows: BTreeMap<String, Row>,
    without_row: Vec<Exemption>,
}

/// The top of `table.toml` describes the fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    #[serde(default)]
    covers: Vec<String>,
    #[serde(default)]
    program: String,
    run: String,
    expect: String,
    quadratic: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Exemption {
    reason: String,
    features: Vec<String>,
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scale")
}

fn table() -> Table {
    let text = std::fs::read_to_string(folder().join("table.toml")).expect("the table");
    toml::from_str(&text).unwrap_or_else(|error| panic!("table.toml: {error}"))
}

/// Runs a row's commands in an empty folder, and returns what they print.
fn execute(commands: &str, program: &str) -> Result<String, String> {
    let workspace = Workspace::with(program);
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let path = format!("{}:{}", splay.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("source \"$0\"\n{commands}")]).arg(folder().join("helpers.sh"));
    shell.current_dir(workspace.path()).env("PATH", path).env("N", NODES.to_string());
    shell.timeout(Duration::from_secs(200));
    let outcome = Outcome::of(shell);
    if outcome.status != Some(0) || !outcome.err.is_empty() {
        return Err(format!("{commands}\nended with {:?}:\n{}", outcome.status, outcome.err));
    }
    Ok(outcome.out)
}

fn check(row: &Row) -> Result<(), String> {
    let expected = execute(&row.expect, "")?;
    if expected.trim().is_empty() {
        return Err("the row expects nothing".to_owned());
    }
    let printed = execute(&row.run, &row.program)?;
    if printed == expected {
        return Ok(());
    }
    let equal = printed.lines().zip(expected.lines()).take_while(|(one, other)| one == other).count();
    Err(format!(
        "line {} is {:?} instead of {:?}",
        equal + 1,
        printed.lines().nth(equal),
        expected.lines().nth(equal)
    ))
}

#[test]
#[ignore = "full tier: takes a minute"]
fn every_row_gives_its_result_on_2000_nodes() {
    let mut rows = table().rows;
    if let Ok(wanted) = std::env::var("SCALE_ROW") {
        rows.retain(|name, _| *name == wanted);
    }
    assert!(!rows.is_empty(), "the table has no such row");
    let waiting = Mutex::new(rows.iter());
    let next = || waiting.lock().unwrap().next();
    let failures = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..ROWS_AT_ONCE {
            scope.spawn(|| {
                while let Some((name, row)) = next() {
                    if let Err(reason) = check(row) {
                        failures.lock().unwrap().push(format!("SCALE_ROW={name}: {reason}"));
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}

#[test]
fn the_manual_lists_what_is_quadratic() {
    let page = include_str!("../../../../docs/limits.md");
    let sizes = page.split("\n## ").find(|section| section.starts_with("Runs")).expect("a section on runs");
    let sizes = sizes.replace('\n', " ");
    for (name, row) in table().rows {
        if let Some(words) = row.quadratic {
            assert!(sizes.contains(&words), "row {name}: \"Runs\" in limits.md doesn't mention {words}");
        }
    }
}
