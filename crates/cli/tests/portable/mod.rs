//! Runs, copies and saved failures keep their meaning in another folder, on another engine and in a later release.

mod copies;
mod habits;
mod modules;
mod other_releases;
mod recordings;
mod same_spec;

use std::path::Path;

use crate::support::{Outcome, Workspace};

/// Runs `splay LINE` in a folder of the workspace, which has its own cache of the bundled applications.
fn splay_in(workspace: &Workspace, folder: &str, line: &str) -> Outcome {
    let mut command = workspace.splay(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(workspace.path().join(folder)).env("XDG_CACHE_HOME", workspace.path().join("cache"));
    Outcome::of(command)
}

fn splay(workspace: &Workspace, line: &str) -> Outcome {
    splay_in(workspace, "", line)
}

#[track_caller]
fn says(outcome: Outcome, status: i32, text: &str) {
    let outcome = outcome.ended(status);
    assert!(outcome.out.contains(text) || outcome.err.contains(text), "no `{text}` in {outcome:#?}");
}

#[track_caller]
fn shell(workspace: &Workspace, script: &str) {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let mut command = std::process::Command::new("sh");
    command.args(["-ec", script]).current_dir(workspace.path()).env("RELEASED", released);
    assert!(command.status().unwrap().success(), "{script}");
}
