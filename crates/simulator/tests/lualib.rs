//! Runs every test of lualib/tests in the simulation: virtual time, in-memory network.
//! `LUALIB_TEST=misc` runs `misc_test.lua` only.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::NetworkConfig;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Longest virtual time a test file may take.
const LIMIT: Duration = Duration::from_secs(3600);

fn test_files() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lualib/tests");
    let wanted = selected("LUALIB_TEST");
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder.canonicalize().expect("lualib/tests exists"))
        .expect("readable folder")
        .map(|entry| entry.expect("directory entry").path())
        .filter(|path| {
            let name = path.file_name().expect("has a name").to_string_lossy();
            match &wanted {
                Some(wanted) => *name == format!("{wanted}_test.lua"),
                None => name.ends_with("_test.lua"),
            }
        })
        .collect();
    files.sort();
    files
}

/// The value of an environment variable that selects tests.
#[allow(clippy::disallowed_methods)]
fn selected(variable: &str) -> Option<String> {
    std::env::var(variable).ok()
}

/// Returns the lines of output, the reason of the end, the virtual time and the recording's hash.
fn run(file: &Path, seed: u64, shares_lua_state: bool) -> (Vec<String>, Vec<EndReason>, Duration, u128) {
    let program = Arc::new(Program::load(file).expect("program loads"));
    let lines = Rc::new(RefCell::new(Vec::new()));
    let ends = Rc::new(RefCell::new(Vec::new()));
    let (heard, ended) = (lines.clone(), ends.clone());
    let sink = move |report: Event| match report.what {
        EventKind::Output { line, .. } => {
            heard.borrow_mut().push(String::from_utf8_lossy(&line).trim_end().to_owned());
        }
        EventKind::ThreadDied { error, .. } => heard.borrow_mut().push(format!("thread died: {error}")),
        EventKind::Ended { ending: reason, .. } => ended.borrow_mut().push(reason),
        _ => {}
    };
    // A library test runs without a job, on a network of one machine.
    let config = SimulationConfig {
        seed: Seed::new(seed),
        alone: true,
        shares_lua_state,
        network: NetworkConfig::default(),
        ..SimulationConfig::new(program)
    };
    let mut simulation = Simulation::new(config, Recorder::new(), sink).expect("an instance");
    simulation.run(LIMIT).expect("runs");
    let (now, (_, hash)) = (simulation.now(), simulation.fingerprint());
    drop(simulation);
    (lines.take(), ends.take(), now, hash)
}

#[test]
fn library_tests_pass() {
    let files = test_files();
    assert!(!files.is_empty(), "no test file");
    let mut failed = Vec::new();
    for file in files {
        let (lines, ends, time, _) = run(&file, 1, false);
        let summary = lines.last().map_or("no output", String::as_str);
        println!("{}: {summary} ({time:?})", file.display());
        if ends != [EndReason::Exit(0)] || !summary.ends_with(" passed, 0 failed") {
            println!("{}\nended: {ends:?}", lines.join("\n"));
            failed.push(file);
        }
    }
    assert!(failed.is_empty(), "failed: {failed:?}");
}

/// These tests need `collectgarbage()`, which a shared state may skip, with a warning.
const NEED_A_COLLECTION: [(&str, &str); 2] = [
    ("restricted_io_test.lua", "gives back the descriptors of forgotten files"),
    ("ssl_test.lua", "close when nobody holds them any more"),
];

#[test]
#[ignore = "full tier: takes several seconds"]
fn a_shared_state_gives_the_same_results() {
    let mut differences = Vec::new();
    for file in test_files() {
        let separate = run(&file, 1, false);
        let shared = run(&file, 1, true);
        let is_equal = match NEED_A_COLLECTION.iter().find(|(name, _)| file.ends_with(name)) {
            Some((_, exception)) => {
                let is_required = |line: &&String| line.starts_with("ok ") && !line.ends_with(exception);
                separate.0.iter().filter(is_required).eq(shared.0.iter().filter(is_required))
            }
            // TLS's random bytes change the recording's hash in every run.
            None if file.ends_with("smtp_test.lua") => separate.0 == shared.0 && separate.2 == shared.2,
            None => separate == shared,
        };
        if !is_equal {
            let new_lines: Vec<_> = shared.0.iter().filter(|line| !separate.0.contains(line)).collect();
            differences.push(format!("{}: ended with {:?}, after {new_lines:#?}", file.display(), shared.1));
        }
    }
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

#[test]
fn a_run_repeats_itself() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lualib/tests");
    let file = folder.join("socket_test.lua").canonicalize().expect("the test exists");
    assert_eq!(run(&file, 5, false), run(&file, 5, false));
}
