//! Runs the Lua tests of all services: over real sockets, in the sandbox and in simulation.
//! `LUALIB_TEST=nbd` runs `nbd_test.lua` only.

#[path = "../../runtime/tests/side_by_side/mod.rs"]
mod side_by_side;
#[path = "../../runtime/tests/sandbox/stage.rs"]
mod stage;

mod lua53;
mod objstore;
mod traffic;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::driver::Driver;
use splay_drivers::real::RealDriver;
use splay_lualib as _;
use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, InstanceConfig, InstanceMode};
use splay_runtime::program::Program;
use splay_runtime::standalone::{ProgramOutput, run_program_over};
use splay_simulator::{NetworkConfig, VirtualDriver};

use self::side_by_side::side_by_side;
use self::stage::Stage;

/// Tests of functions that the sandbox removes.
const NOT_IN_SANDBOX: [&str; 2] = ["nbd_client_test.lua", "objstore_directory_test.lua"];

/// A sandbox whose programs have the libraries of the services.
fn new_stage() -> Stage {
    splay_services::init();
    Stage::new()
}

/// The files `tests/SERVICE/NAME_test.lua`.
fn test_files() -> Vec<PathBuf> {
    let entries = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten();
        entries.map(|entry| entry.expect("directory entry").path()).collect::<Vec<_>>()
    };
    let wanted = std::env::var("LUALIB_TEST")
        .map_or_else(|_| "_test.lua".to_owned(), |name| format!("/{name}_test.lua"));
    let services = entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"));
    let mut files: Vec<PathBuf> = services.iter().flat_map(|service| entries(service)).collect();
    files.retain(|file| file.to_string_lossy().ends_with(&wanted));
    files.sort();
    assert!(!files.is_empty(), "no test file");
    files
}

/// Runs a test file. Returns its output if it fails.
fn failure(file: &Path, driver: Box<dyn Driver>, limit: Duration) -> Option<String> {
    let config = InstanceConfig {
        program: Arc::new(Program::load(file).expect("program loads")),
        arguments: Vec::new(),
        job: None,
        mode: InstanceMode::Hosted,
        jit: false,
        compact: false,
        seed: Some(1),
        max_memory_bytes: None,
    };
    let (mut lines, mut deaths) = (Vec::new(), Vec::new());
    let mut line = |_, line: &[u8]| lines.push(String::from_utf8_lossy(line).into_owned());
    let mut thread_died = |error: &str| deaths.push(error.to_owned());
    let output = ProgramOutput { line: &mut line, thread_died: &mut thread_died };
    let (end, _) = run_program_over(driver, config, limit, output).expect("runs");
    let passed = lines.last().is_some_and(|line| line.ends_with(" passed, 0 failed"));
    (!passed || end != Some(EndReason::Exit(0)))
        .then(|| format!("--- {}\n{}\n{deaths:?}\nended: {end:?}", file.display(), lines.join("\n")))
}

#[test]
#[ignore = "full tier: runs in real time"]
fn libraries_work_over_real_sockets() {
    splay_services::init();
    let failures = side_by_side(&test_files(), |file| {
        failure(file, Box::new(RealDriver::new().expect("driver")), Duration::from_secs(120))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "full tier: slow"]
fn libraries_work_in_simulation() {
    splay_services::init();
    // Only the delay limits a stream to oneself. With the usual one, the tests of traffic copy memory for a minute.
    let network = NetworkConfig { loopback: Duration::from_millis(1), ..NetworkConfig::default() };
    let driver = || Box::new(VirtualDriver::new(Seed::new(1), &network));
    let run = |file: &PathBuf| failure(file, driver(), Duration::from_secs(3600));
    let failures: Vec<String> = test_files().iter().filter_map(run).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn libraries_work_in_the_sandbox() {
    let mut files = test_files();
    files.retain(|file| !NOT_IN_SANDBOX.iter().any(|name| file.ends_with(name)));
    let outputs = side_by_side(&files, |file| {
        let name = file.file_name().expect("has a name").to_string_lossy();
        let source = std::fs::read(file).expect("readable");
        new_stage().run_freely(&name, &source, file.parent().expect("in a folder"))
    });
    let wrong = |lines: &Vec<String>| {
        let ended = lines.last().is_some_and(|line| line.starts_with("1 END Exit("));
        !ended || lines.iter().any(|line| line.starts_with("1 not ok "))
    };
    let failed: Vec<String> =
        outputs.iter().filter(|lines| wrong(lines)).map(|lines| lines.join("\n")).collect();
    assert!(failed.is_empty(), "{}", failed.join("\n---\n"));
}
