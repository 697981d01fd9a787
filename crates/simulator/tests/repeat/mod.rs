//! Runs one simulation in several processes with different environments and compares the results.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::seed::Seed;
use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Set in a child process: the program's file.
const PROGRAM: &str = "SPLAY_TEST_PROGRAM";
/// Set in a child process: the number of instances.
const INSTANCES: &str = "SPLAY_TEST_INSTANCES";

/// Longest virtual time.
const LIMIT: Duration = Duration::from_secs(120);

/// Runs a program. Returns a summary of the run in one line, and the lines that the program logged.
pub fn simulate(program: Program, seed: Seed, instances: u32) -> (String, Vec<String>) {
    let lines = Rc::new(RefCell::new(Vec::new()));
    let heard = lines.clone();
    let config = SimulationConfig {
        instances,
        seed,
        shares_lua_state: instances > 64,
        ..SimulationConfig::new(Arc::new(program))
    };
    let mut simulation = Simulation::new(config, Recorder::new(), move |report: Event| match report.what {
        EventKind::Output { line, .. } => {
            heard.borrow_mut().push(String::from_utf8_lossy(&line).into_owned())
        }
        EventKind::ThreadDied { error, .. } => heard.borrow_mut().push(error),
        _ => {}
    })
    .expect("instances");
    simulation.run(LIMIT).expect("runs");
    simulation.stop();
    let (entries, hash) = simulation.fingerprint();
    drop(simulation);
    (format!("fingerprint {entries} {hash:032x}"), lines.take())
}

/// Runs the simulation that the environment names. Does nothing outside a child process.
#[allow(clippy::disallowed_methods, clippy::print_stdout)] // the parent tells and reads
pub fn be_child() {
    let Ok(program) = std::env::var(PROGRAM) else { return };
    let instances = std::env::var(INSTANCES).ok().and_then(|text| text.parse().ok()).unwrap_or(3);
    let program = Program::load(Path::new(&program)).expect("loads");
    let (fingerprint, lines) = simulate(program, Seed::new(7), instances);
    // With one processor core the test harness has already begun a line.
    println!();
    for line in lines {
        println!("line {line}");
    }
    println!("{fingerprint}");
}

/// Number of different process environments.
const SURROUNDINGS: usize = 4;

fn child(program: &Path, instances: u32, surroundings: usize) -> Command {
    let own = std::env::current_exe().expect("this test");
    let mut command = Command::new(&own);
    // Disables address randomisation, or uses one processor core, if the machine allows a process to do so.
    for (number, words) in [(1, ["setarch", "-R"].as_slice()), (2, &["taskset", "-c", "0"])] {
        let may = || Command::new(words[0]).args(&words[1..]).arg("true").status();
        if surroundings == number && may().is_ok_and(|end| end.success()) {
            command = Command::new(words[0]);
            command.args(&words[1..]).arg(&own);
        }
    }
    command.args(["--exact", "child", "--nocapture"]);
    command.env(PROGRAM, program).env(INSTANCES, instances.to_string());
    command.env("PADDING", "x".repeat([0, 1, 4001, 70_000][surroundings]));
    command.env("TZ", ["UTC", "Asia/Tokyo", "America/St_Johns", ""][surroundings]);
    command.env("LC_ALL", ["C", "de_DE.UTF-8", "C.UTF-8", "tr_TR.UTF-8"][surroundings]);
    command.env("HOME", ["/", "/tmp", "/root", "/nowhere"][surroundings]);
    command.env("TMPDIR", ["/tmp", "/", "/var/tmp", "/nowhere"][surroundings]);
    command.current_dir(["/", "/tmp", "/usr", "/"][surroundings]);
    command.stdin(Stdio::null()).stderr(Stdio::piped()).stdout(Stdio::piped());
    command
}

fn reported(command: &mut Command) -> String {
    let output = command.output().expect("runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let ours = |line: &&str| line.starts_with("line ") || line.contains("fingerprint ");
    let kept: Vec<&str> = text.lines().filter(ours).collect();
    assert!(
        kept.last().is_some_and(|line| line.contains("fingerprint ")),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    kept.join("\n")
}

/// Runs a program `times` times in changing environments and expects the same summary each time. Returns it.
pub fn repeat(program: &Path, instances: u32, times: usize) -> String {
    let first = reported(&mut child(program, instances, 0));
    for n in 1..times {
        let surroundings = n % SURROUNDINGS;
        // Every third run competes with another process for the processor.
        let busy = (n % 3 == 2).then(|| child(program, instances, 3).spawn().expect("runs"));
        let again = reported(&mut child(program, instances, surroundings));
        if let Some(mut busy) = busy {
            // The output of the competing process is not read, and it may wait for a reader.
            let _ = busy.kill();
            let _ = busy.wait();
        }
        assert_eq!(again, first, "{}, run {n}, surroundings {surroundings}", program.display());
    }
    first
}

/// The folder `apps` of the repository.
#[allow(dead_code)] // not every test needs them
pub fn apps() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").canonicalize().expect("apps")
}
