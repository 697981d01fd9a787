//! Runs the quick form of each shipped figure: the protocol has its verdict, and the control differs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::{Outcome, Workspace};

/// A test for each experiment with a verdict: `long::chord::path_length` for chord/path-length.
macro_rules! figures {
    ($($app:ident: $($figure:ident)*;)*) => {
        const TESTED: &[&str] = &[$($(concat!(stringify!($app), "/", stringify!($figure)),)*)*];

        mod long {
            $(mod $app {
                $(#[test]
                #[ignore = "long tier"]
                fn $figure() {
                    crate::experiment::figures::check(concat!(stringify!($app), "/", stringify!($figure)));
                })*
            })*
        }
    };
}

figures! {
    antientropy: rounds;
    chord: churn failures lost_keys path_length route_lengths;
    cyclon: convergence dead_links failures gossip hubs in_degree overlay;
    epidemic: rounds;
    gossipsub: degree idontwant;
    hotstuff: messages;
    hyparview: failures grafts overlay plumtree recovery;
    kademlia: steps;
    kvstore: staleness visibility;
    pastry: failures hops massive_failure stretch;
    pbft: messages throughput;
    peersampling: in_degree;
    raft: randomness timeouts wan;
    rumor: blind pull push;
    splitstream: trees;
    tman: convergence;
    trees: dissemination;
    vivaldi: error;
}

fn folder(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn check(test: &str) {
    let (workspace, figure) = (Workspace::new(), test.replace('_', "-"));
    let run = |forms: &[&str]| {
        let mut command = workspace.splay(&[&["experiment", "run", &figure, "--jobs=1"], forms].concat());
        command.timeout(Duration::from_secs(300));
        Outcome::of(command).ended(0)
    };
    let outcome = run(&["--quick"]);
    assert!(outcome.err.contains("values within") && !outcome.err.contains("warning"), "{outcome:#?}");
    assert!(run(&["--quick", "--control"]).err.contains("as it should"));
}

#[test]
fn a_sample_for_the_quick_tier() {
    check("pbft/messages");
}

#[test]
#[ignore = "full tier: slow"]
fn every_reference_has_a_kind_and_every_verdict_a_test() {
    let page = fs::read_to_string(folder("../../docs/reference/figures.md")).unwrap();
    let apps = fs::read_dir(folder("../../apps"))
        .unwrap()
        .flatten()
        .filter(|app| app.file_name() != "bench")
        .filter_map(|app| fs::read_dir(app.path()).ok());
    let files = apps.flatten().flatten().map(|file| file.path());
    let mut judged = Vec::new();
    for file in files.filter(|file| file.extension().is_some_and(|ending| ending == "toml")) {
        let text = fs::read_to_string(&file).unwrap();
        let name = file.with_extension("").strip_prefix(folder("../../apps")).unwrap().display().to_string();
        assert_eq!(text.contains("\nreference = "), text.contains("\n[reference."), "{name}");
        assert!(page.contains(&format!("\n### {name}\n")), "scripts/bench/figures {name}");
        judged.extend(text.contains("\ntolerance = ").then(|| name.replace('-', "_")));
    }
    judged.sort();
    assert_eq!(judged, TESTED);
}

/// Little's law: in a closed loop, throughput times the time for a round is the number of clients.
#[test]
#[ignore = "full tier: slow"]
fn throughput_of_raft() {
    let workspace = Workspace::new();
    let words =
        ["experiment", "run", "raft/throughput", "--seeds=1", "--only=clients=1,8", "--only=delay=1–2 ms"];
    Outcome::of(workspace.splay(&words)).ended(0);
    let plot = workspace.read("runs/experiments/raft-throughput/plot-1.tidy.csv");
    let cell = |row: &str, column| row.split(',').nth(column).unwrap().parse::<f64>().unwrap();
    // Between two requests, a client is resumed once, which costs 0.2 ms.
    let in_flight = |row: &str| cell(row, 1) * (cell(row, 2) + 0.2);
    let milli_clients: Vec<f64> = plot.lines().skip(1).map(in_flight).collect();
    assert!((milli_clients[0] - 1000.0).abs() < 10.0 && (milli_clients[1] - 8000.0).abs() < 80.0, "{plot}");
}
