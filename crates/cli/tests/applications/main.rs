//! Every application proves its property: simulated, and over real sockets. `scripts/check tests -- chord`
//! runs the tests of one.
//!
//! The long tests have large numbers of instances. With `--no-capture` they print a line for each run.

#![allow(clippy::print_stdout)] // the table of the runs, with --no-capture

mod chord_and_kademlia;
mod gossipsub;
mod pastry_and_scribe;
#[path = "../support/mod.rs"]
mod support;
mod table;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use support::{Outcome, Workspace};
use table::{APPLICATIONS, Application};

/// Longest run, in real time.
const LIMIT: Duration = Duration::from_secs(900);

/// A test in simulation and one over real sockets for each application.
macro_rules! tests {
    ($($name:ident)*) => {
        const TESTED: &[&str] = &[$(stringify!($name)),*];

        mod simulated {
            $(#[test] #[ignore = "full tier: slow"] fn $name() { super::simulate(stringify!($name)); })*
        }

        mod real {
            $(#[test] #[ignore = "full tier: runs in real time"] fn $name() { super::run(stringify!($name)); })*
        }

        mod long {
            mod simulated {
                $(#[test] #[ignore = "long tier"] fn $name() { crate::simulate_large(stringify!($name)); })*
            }

            mod real {
                $(#[test] #[ignore = "long tier"] fn $name() { crate::run_large(stringify!($name)); })*
            }
        }
    };
}

tests! {
    antientropy chord cyclon epidemic etcd_registry gossipsub hotstuff hyparview kademlia kvstore nbd_replicas objstore
    pastry pbft peersampling plumtree raft rbd rumor scribe splitstream swarm tman traffic_matrix trees vivaldi webcache
}

fn apps() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps")
}

fn application(name: &str) -> &'static Application {
    APPLICATIONS.iter().find(|application| application.name == name).expect("a row of the table")
}

/// Checks that a run succeeds, and that exactly one line has all parts of the verdict.
fn prove(engine: &str, name: &str, instances: u32, arguments: &[&str], verdict: &[&str]) {
    let workspace = Workspace::new();
    let file = apps().join(name).with_extension("lua");
    let file = file.to_str().expect("the checkout's path is UTF-8");
    let count = instances.to_string();
    let begin = Instant::now();
    let mut command = workspace.splay(&[&[engine, file, "-n", &count, "--"], arguments].concat());
    command.timeout(LIMIT);
    let outcome = Outcome::of(command);
    let seconds = begin.elapsed().as_secs_f64();
    let verdicts = outcome.out.lines().filter(|line| verdict.iter().all(|part| line.contains(part))).count();
    let right = outcome.status == Some(0) && verdicts == 1 && !outcome.out.contains(" DIE ");
    let run = format!("splay {engine} apps/{name}.lua -n {instances} -- {}", arguments.join(" "));
    println!("{run}: {seconds:.1} s");
    let first: Vec<&str> = outcome.out.lines().take(20).collect();
    let summary = workspace.read(&format!("runs/{name}/latest/summary.json"));
    let summary: serde_json::Value = serde_json::from_str(&summary).expect("JSON");
    assert_eq!(summary["warnings"], serde_json::json!([]), "`{run}` is an ordinary run");
    assert!(right, "`{run}`: status {:?}, {first:#?}, {}", outcome.status, outcome.err);
}

/// Proves the property with arguments that don't change the verdict.
fn prove_usual(engine: &str, application: &Application, sizes: &[u32], arguments: &[&str]) {
    for &instances in sizes {
        let verdict = format!(" {}{instances} ", application.verdict);
        let detail =
            application.details.iter().find(|(size, _)| *size == instances).map_or("", |(_, text)| *text);
        prove(engine, application.name, instances, arguments, &[&verdict, detail]);
    }
}

fn simulate(name: &str) {
    let application = application(name);
    prove_usual("sim", application, application.simulated, &[]);
    for (arguments, instances, verdict) in application.variants {
        prove("sim", name, *instances, arguments, &[verdict]);
    }
}

fn run(name: &str) {
    let application = application(name);
    prove_usual("run", application, application.real, &[]);
}

fn simulate_large(name: &str) {
    let application = application(name);
    prove_usual("sim", application, &[application.largest.0], application.when_large.0);
}

fn run_large(name: &str) {
    let application = application(name);
    prove_usual("run", application, &[application.largest.1], application.when_large.1);
    for (arguments, instances, verdict) in application.variants {
        // An expected latency is that of the simulated network.
        if !arguments.iter().any(|word| word.starts_with("latency=")) {
            prove("run", name, *instances, arguments, &[verdict]);
        }
    }
}

#[test]
fn samples_for_the_quick_tier() {
    simulate("chord");
    simulate("raft");
    run("chord");
}

#[test]
fn each_application_is_tested() {
    let entries = std::fs::read_dir(apps()).expect("the folder of applications");
    let files = entries.map(|entry| entry.expect("directory entry").path());
    let mut names: Vec<String> = files
        .filter(|file| file.extension().is_some_and(|extension| extension == "lua"))
        .map(|file| file.file_stem().expect("has a name").to_string_lossy().into_owned())
        .collect();
    names.sort();
    assert_eq!(names, TESTED);
}

/// The tests of the simulator repeat other applications; these need services. Without a limit on its links,
/// `traffic_matrix` moves gigabytes.
#[test]
#[ignore = "full tier: slow"]
fn applications_over_services_repeat_themselves() {
    for name in ["etcd_registry", "nbd_replicas", "objstore", "traffic_matrix"] {
        let workspace = Workspace::new();
        let file = apps().join(name).with_extension("lua");
        let mut command = workspace.splay(&["sim", file.to_str().expect("UTF-8"), "-n", "5", "--verify"]);
        command.args(["--topology", "star:n=5,latency=20ms,bandwidth=10Mbps"]);
        Outcome::of(command).ended(0);
    }
}

#[test]
fn raft_adds_a_server_that_a_partition_has_hidden() {
    let workspace = Workspace::new();
    workspace.write("split.faults", "from 3s to 6s partition {1, 2} from rest\n");
    let outcome =
        Outcome::of(workspace.splay(&["sim", "raft", "-n", "5", "--faults", "split.faults"])).ended(0);
    assert!(outcome.out.contains("log correct: 5 nodes"), "{outcome:#?}");
}

/// The earliest of four timeouts that are uniform from 0.05 to 1.05 s has the mean 0.25 s, and 1,000 trials an error of
/// 0.005 s. Servers that sleep until a deadline that a heartbeat has replaced need 0.35 s.
#[test]
#[ignore = "full tier: slow"]
fn raft_campaigns_at_its_latest_deadline() {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["sim", "raft", "-n", "6", "--latency", "100us", "--", "servers=6"]);
    command.args(["elections", "trials=1000", "period=0.025", "timeout=0.05", "spread=1"]);
    Outcome::of(command).ended(0);
    let samples = workspace.read("runs/raft/latest/samples.csv");
    let values = samples.lines().filter_map(|line| line.split_once(",election,"));
    let sum: f64 = values.map(|(_, value)| value.trim_end_matches(',').parse::<f64>().unwrap()).sum();
    assert!((sum / 1000.0 - 0.25).abs() < 0.02, "1000 elections took {sum} s");
}

/// The second of two nodes asks the first in every round, so it has each rumor in round 1.
#[test]
fn rumor_counts_the_first_round_of_pull() {
    prove("sim", "rumor", 2, &["rounds", "mode=pull"], &["rumors correct: ", "delay 0.5 rounds, last 1.0"]);
}

/// The samples of a measure in a simulation of `hyparview`.
fn samples_of_hyparview(instances: &str, latency: &str, arguments: &[&str], measure: &str) -> Vec<f64> {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["sim", "hyparview", "-n", instances, "--latency", latency, "--"]);
    command.args(arguments);
    Outcome::of(command).ended(0);
    let samples = workspace.read("runs/hyparview/latest/samples.csv");
    let column = format!(",{measure},");
    let values = samples.lines().filter_map(|line| line.split_once(&column)?.1.split(',').next());
    values.map(|value| value.parse().expect("a number")).collect()
}

/// In table 1 of the Plumtree paper, each node gets one copy, also while the optimization changes the tree.
#[test]
fn hyparview_optimizes_its_tree_without_extra_copies() {
    let redundancy = samples_of_hyparview("100", "1ms", &["sample=5", "senders=0"], "redundancy");
    assert!(redundancy.len() == 10 && redundancy[1..].iter().all(|&extra| extra < 1e-9), "{redundancy:?}");
}

/// Figure 2(c) of the Plumtree paper. With random delays, the first message builds a tree with detours.
#[test]
#[ignore = "full tier: slow"]
fn the_optimization_of_plumtree_shortens_the_longest_path() {
    let saved_hops = |threshold| {
        let hops = samples_of_hyparview(
            "300",
            "exponential(20ms)",
            &["sample=5", "senders=1", threshold],
            "last_hop",
        );
        hops[0] - hops[9]
    };
    assert!(saved_hops("threshold=3") >= 2.0 && saved_hops("threshold=1000") < 0.5);
}

/// In figure 3 of the paper, the first message after 80 % have failed reaches 1.6 %, and the third 98.1 %.
#[test]
#[ignore = "full tier: slow"]
fn hyparview_repairs_its_views_only_after_the_first_message() {
    let arguments = ["flood", "sample=15", "fail=0.8", "messages=3"];
    let reached = samples_of_hyparview("500", "1ms", &arguments, "reliability");
    assert!(reached[0] < 0.3 && reached[2] > 0.9, "{reached:?}");
}

/// The period grows with the number of nodes, and a node list can be short. Neither may hide a node.
#[test]
#[ignore = "full tier: slow"]
fn samples_of_an_overlay_have_all_nodes() {
    for name in ["cyclon", "peersampling"] {
        let workspace = Workspace::new();
        let words = "-n 2000 --list-type random --list-size 20 -q -- c=20 sample=2".split(' ');
        Outcome::of(workspace.splay(&["sim", name].into_iter().chain(words).collect::<Vec<_>>())).ended(0);
        let samples = workspace.read(&format!("runs/{name}/latest/samples.csv"));
        assert_eq!(samples.matches(",indegree,").count(), 2000, "{name}");
    }
}

#[test]
fn seeds_change_the_identifiers_of_t_man() {
    let source = std::fs::read_to_string(apps().join("tman.lua")).expect("the application");
    let print_identifier = "require 'splay.events'.thread(function() print(view.id) os.exit() end)";
    let workspace = Workspace::with(&format!("{print_identifier}\n{source}"));
    let identifier = |seed| {
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "--seed", seed])).ended(0);
        outcome.lines()[0].parse::<f64>().expect("an identifier")
    };
    assert!((identifier("1") - identifier("2")).abs() >= 1.0);
}
