//! A testbed of real processes for a test.

use std::path::PathBuf;
use std::time::Duration;

use super::{Outcome, Workspace};

/// Path of `splay`. `splay up` needs the other programs beside it, so they are built with the workspace.
pub fn programs() -> PathBuf {
    let splay = assert_cmd::cargo::cargo_bin("splay");
    for name in ["splayd", "splay-controller"] {
        let beside = splay.with_file_name(name);
        assert!(beside.is_file(), "{} is not built: build the workspace", beside.display());
    }
    splay
}

/// Runs a bash script in a testbed.
pub fn inside(workspace: &Workspace, splayds: u32, script: &str) -> Outcome {
    programs();
    let count = splayds.to_string();
    let words = ["up", "-n", &count, "--seats", "30", "--exec", "bash", "-euc", script];
    let mut command = workspace.splay(&words);
    // A testbed with unfetched results is kept in the state folder.
    command.env("XDG_STATE_HOME", workspace.path().join(".state"));
    command.env("XDG_CONFIG_HOME", workspace.path()).timeout(Duration::from_secs(120));
    Outcome::of(command)
}

pub fn app(name: &str) -> String {
    format!("{}/../../{name}", env!("CARGO_MANIFEST_DIR"))
}
