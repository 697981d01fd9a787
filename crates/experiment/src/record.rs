//! Turns the files of a run whose process has exited into its record, and stores both.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use libc::SIGKILL;
use splay_engines::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_NOT_LOGGED_IN};
pub use splay_machines::ERRORS;
use splay_report::results::read_json;
use splay_report::summary::first_error;

use crate::engine::Engine;
use crate::loaded::Loaded;
use crate::plan::PlannedRun;
use crate::read_files::{OPENED_FILES, ReadFiles};
use crate::store::{DEFINITIONS, RunRecord};
use crate::{metrics, parts, testbed};

/// Thousands of files that nobody reads after a success: the command of the run brings them back.
pub const ONLY_OF_FAILED_RUNS: [&str; 3] = ["instances", "program", "events.jsonl"];

/// Folder for the results of an engine, in the folder of a run in flight: programs can have any name.
pub const RESULTS: &str = "results";

/// Shells give a process that a signal has killed this status plus the number of the signal.
const SIGNAL_STATUS: i32 = 128;

/// The path under which an engine leaves the results of `app` in the folder of a run.
pub fn latest_results(app: &Path) -> PathBuf {
    Path::new(RESULTS).join(app.file_stem().unwrap_or_default()).join("latest")
}

/// The results of a run of `app` within its folder; that folder itself if the engine has written none.
pub fn results_in(folder: &Path, app: &Path) -> PathBuf {
    fs::canonicalize(folder.join(latest_results(app))).unwrap_or_else(|_| folder.to_owned())
}

/// Stores a run that took `time` in `folder`.
pub fn store_run(
    loaded: &Loaded,
    run: &PlannedRun,
    folder: &Path,
    exit: ExitStatus,
    time: Duration,
    testbed_variables: &[(&str, String)],
) -> Result<RunRecord, Failure> {
    let message = || first_error(&results_in(folder, &run.app)).unwrap_or_else(|| first_message(folder));
    let signal = exit.signal().unwrap_or_default();
    let mut status = exit.code().unwrap_or(SIGNAL_STATUS + signal) as u8;
    let mut why = match exit.code() {
        Some(0) => None,
        Some(code) => Some(format!("exit status {code}: {}", message())),
        None if signal == SIGKILL => Some(format!("killed by signal {signal}: out of memory?")),
        None => Some(format!("killed by signal {signal}: {}", message())),
    };
    if loaded.experiment.engine == Engine::Testbed {
        if status == STATUS_NOT_LOGGED_IN {
            // That says nothing about the run, so it is not stored as a failure.
            let errors = fs::read_to_string(folder.join(ERRORS)).unwrap_or_default();
            let reason = errors.rsplit("splay: ").next().unwrap_or_default().trim();
            return Err(Failure::NotLoggedIn(format!("{reason}; or name machines with --on")));
        }
        let collected = testbed::collect(folder, testbed_variables)?;
        if collected.reached_its_time {
            (status, why) = (0, None);
        } else if status != 0 && !collected.why.is_empty() {
            why = Some(collected.why);
        }
        if status == 0 && collected.flaw.is_some() {
            (status, why) = (STATUS_INSTANCE_FAILED, collected.flaw);
        }
    }
    let results = results_in(folder, &run.app);
    parts::keep_parts(&results, &run.id)?;
    let read_files = ReadFiles::collect(folder, &run.app, &loaded.store.working_folder);
    let record = RunRecord { read_files, ..new_record(loaded, run, status, why, time, &results) };
    if status == 0 {
        for name in ONLY_OF_FAILED_RUNS.into_iter().chain([ERRORS, OPENED_FILES, testbed::OUTPUT]) {
            let _ = fs::remove_file(results.join(name)).or_else(|_| fs::remove_dir_all(results.join(name)));
        }
    }
    loaded.store.keep(run, &record, &results)?;
    Ok(record)
}

/// Stores a run as failed, after `deaths` processes have died with it.
pub fn store_lost_run(loaded: &Loaded, run: &PlannedRun, deaths: u32) -> Result<RunRecord, Failure> {
    let why = format!("{deaths} processes were killed while they executed it: out of memory?");
    let folder = loaded.store.aside(&run.id)?;
    let record = new_record(loaded, run, (SIGNAL_STATUS + SIGKILL) as u8, Some(why), Duration::ZERO, &folder);
    loaded.store.keep(run, &record, &folder)?;
    Ok(record)
}

fn new_record(
    loaded: &Loaded,
    run: &PlannedRun,
    status: u8,
    reason: Option<String>,
    time: Duration,
    results: &Path,
) -> RunRecord {
    let simulation = read_json(&results.join("simulation.json"));
    RunRecord {
        id: run.id.clone(),
        seed: run.seed,
        levels: run.levels.clone(),
        status,
        reason,
        real_seconds: time.as_secs_f64(),
        program: run.program.clone(),
        recording: simulation["recording"].as_str().map(str::to_owned),
        results: simulation["results"].as_str().map(str::to_owned),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        command: loaded.words(run),
        figures: metrics::of_run(results),
        definitions: DEFINITIONS,
        read_files: ReadFiles::default(),
    }
}

/// The first line of a run's standard error.
fn first_message(folder: &Path) -> String {
    let errors = fs::read(folder.join(ERRORS)).unwrap_or_default();
    let text = String::from_utf8_lossy(&errors);
    text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or("no message").to_owned()
}
