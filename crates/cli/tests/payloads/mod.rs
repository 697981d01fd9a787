//! Compares values of a declared size with real strings, and vectors with NumPy's.

use std::process::Command;

use crate::support::{Outcome, Workspace, python_with};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/payloads");

/// What the nodes print, and the traffic that the run counts.
fn send_payloads(options: &[&str], arguments: &[&str]) -> (String, String) {
    let workspace = Workspace::with(&std::fs::read_to_string(format!("{FOLDER}/sizes.lua")).unwrap());
    let words = [&["sim", "app.lua", "-n3", "--for=5m"], options, &["--"], arguments].concat();
    (Outcome::of(workspace.splay(&words)).ended(0).out, workspace.result("traffic.csv"))
}

#[test]
fn a_declared_size_arrives_exactly_when_a_real_string_does() {
    let networks: [&[&str]; 3] = [
        &["--seed=1", "--bandwidth=10Mbps"],
        &["--seed=2", "--bandwidth=5Mbps", "--loss=2%", "--jitter=3ms", "--lua-states=shared"],
        &[
            "--seed=3",
            "--bandwidth=8Mbps",
            "--latency=weibull(shape 8, median 20ms)",
            "--churn=from 2s to 20s sessions exponential(8s) downtimes uniform(1s,2s) offline",
        ],
    ];
    for options in networks {
        let real = send_payloads(options, &[]);
        for what in ["datagram of", "link of", "layer of", "call of", "reply of", "do not fit"] {
            assert!(real.0.contains(what), "{options:?}: no `{what}`");
        }
        assert_eq!(send_payloads(options, &["declared=true"]), real, "{options:?}");
    }
    // The comparison notices a single byte.
    let arrivals = |arguments| {
        let lines = send_payloads(networks[0], arguments).0;
        Vec::from_iter(lines.lines().filter(|line| line.contains("link of")).map(str::to_owned))
    };
    assert_ne!(arrivals(&["declared=true", "extra=1"]), arrivals(&[]));
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn averaged_vectors_equal_those_of_numpy() {
    let Some(python) = python_with("numpy") else { return };
    let workspace = Workspace::new();
    let mut command = Command::new(python);
    command.args([&format!("{FOLDER}/averaging.py"), env!("CARGO_BIN_EXE_splay")]);
    Outcome::from(command.current_dir(workspace.path()).output().unwrap()).ended(0);
}
