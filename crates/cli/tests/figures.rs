//! Runs parts of the shipped figures by name. Each is within the tolerance of its own file.

use std::time::Duration;

use crate::support::{Outcome, Workspace};

fn agrees(figure: &str, part: &[&str]) {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&[&["experiment", "run", figure, "--seeds=1"], part].concat());
    command.timeout(Duration::from_secs(180));
    let outcome = Outcome::of(command).ended(0);
    assert!(outcome.err.contains("within"), "{outcome:#?}");
}

#[test]
fn blind_rumors() {
    agrees("rumor/blind", &["--only=k=2"]);
}

#[test]
fn gossip_over_cyclon() {
    agrees("cyclon/gossip", &["--only=fail=0.5"]);
}

#[test]
fn recovery_of_hyparview() {
    agrees("hyparview/recovery", &[]);
}

#[test]
fn elections_of_raft() {
    agrees("raft/randomness", &["--only=spread=0.005"]);
    agrees("raft/timeouts", &["--only=timeouts=12"]);
}

/// Little's law: in a closed loop, throughput times latency is the number of clients.
#[test]
fn throughput_of_raft() {
    let workspace = Workspace::new();
    let words =
        ["experiment", "run", "raft/throughput", "--seeds=1", "--only=clients=1,8", "--only=delay=1–2 ms"];
    Outcome::of(workspace.splay(&words)).ended(0);
    let plot = workspace.read("runs/experiments/raft-throughput/plot-1.tidy.csv");
    let in_flight =
        |row: &str| row.split(',').skip(1).take(2).map(|cell| cell.parse::<f64>().unwrap()).product();
    let milli_clients: Vec<f64> = plot.lines().skip(1).map(in_flight).collect();
    assert!((milli_clients[0] - 1000.0).abs() < 10.0 && (milli_clients[1] - 8000.0).abs() < 80.0, "{plot}");
}

#[test]
fn errors_of_vivaldi() {
    agrees("vivaldi/error", &["--only=neighbours=32"]);
}

#[test]
fn inner_nodes_of_splitstream() {
    agrees("splitstream/trees", &["--only=instances=64"]);
}

#[test]
fn stale_reads_of_partial_quorums() {
    agrees("kvstore/staleness", &[]);
}
