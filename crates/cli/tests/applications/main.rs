//! Every application proves its property: simulated, and over real sockets. `cargo nextest run -p splay-cli chord` runs the
//! tests of one.
//!
//! The long tests have large numbers of instances. With `--no-capture` they print a line for each run.

#![allow(clippy::print_stdout)] // the table of the runs, with --no-capture

mod chord_and_kademlia;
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

        mod simulated { $(#[test] fn $name() { super::simulate(stringify!($name)); })* }

        mod real { $(#[test] fn $name() { super::run(stringify!($name)); })* }

        mod large { $(#[test] #[ignore = "long"] fn $name() { super::prove_large(stringify!($name)); })* }
    };
}

tests! {
    antientropy chord cyclon epidemic etcd_registry hyparview kademlia kvstore nbd_replicas objstore pastry peersampling
    raft rbd rumor scribe splitstream swarm tman traffic_matrix vivaldi webcache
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
    assert!(right, "`{run}`: status {:?}, {first:#?}, {}", outcome.status, outcome.err);
}

/// Proves the property with the application's default options.
fn prove_usual(engine: &str, application: &Application, sizes: &[u32]) {
    for &instances in sizes {
        let verdict = format!(" {}{instances} ", application.verdict);
        let detail =
            application.details.iter().find(|(size, _)| *size == instances).map_or("", |(_, text)| *text);
        prove(engine, application.name, instances, &[], &[&verdict, detail]);
    }
}

fn simulate(name: &str) {
    let application = application(name);
    prove_usual("sim", application, application.simulated);
    for (arguments, instances, verdict) in application.variants {
        prove("sim", name, *instances, arguments, &[verdict]);
    }
}

fn run(name: &str) {
    let application = application(name);
    prove_usual("run", application, application.real);
}

fn prove_large(name: &str) {
    let application = application(name);
    prove_usual("sim", application, &[300, 1000]);
    prove_usual("sim", application, &[application.largest.0]);
    prove_usual("run", application, &[50, application.largest.1]);
    for (arguments, instances, verdict) in application.variants {
        // An expected latency is that of the simulated network.
        if !arguments.iter().any(|word| word.starts_with("latency=")) {
            prove("run", name, *instances, arguments, &[verdict]);
        }
    }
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
