//! Turns the files of a run whose process has exited into its record, and stores both.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, SystemTime};

use libc::SIGKILL;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED};
use splay_common::opened_files::{Inputs, fingerprint};
use splay_common::program_files::{folder_of, read_file};
use splay_common::shipped;
use splay_engines::report::loaded_program::{self, program_hash, sha256};
use splay_engines::sim::{SIMULATION, SimulationFile};
use splay_files::staleness::ReadFiles;
pub use splay_machines::ERRORS;
use splay_machines::{Identity, OPENED_FILES};
use splay_model::departure::{Cause, Departure, DepartureKind, Severity};
use splay_reporters::results::read_after_exit;
use splay_reporters::run_state::first_line;
use splay_reporters::summary::{SUMMARY, Summary};

use crate::file::engine::Engine;
use crate::metrics;
use crate::metrics::events::EVENTS;
use crate::metrics::parts;
use crate::metrics::row::{DEFINITIONS, RunRecord};
use crate::run::appended;
use crate::run::blame::Trouble;
use crate::run::loaded::Loaded;
use crate::store::plan::PlannedRun;
use crate::store::program::file_name;
use crate::store::provenance::RELEASE;

/// Thousands of files that nobody reads after a success: the command of the run brings them back.
pub const ONLY_OF_FAILED_RUNS: [&str; 2] = ["instances", EVENTS];

/// Folder for the results of an engine, in the folder of a run in flight: programs can have any name.
pub const RESULTS: &str = "results";

/// The environment variable with the folders that `require` searches.
const SEARCH_PATH: &str = "LUA_PATH";

/// Shells give a process that a signal has killed this status plus the number of the signal.
const SIGNAL_STATUS: i32 = 128;

/// The status of a run that its machines have left without a result, as for any failure of the machines.
const STATUS_SPOILED: u8 = 14;

/// The path under which an engine leaves the results of `app` in the folder of a run.
pub fn latest_results(app: &Path) -> PathBuf {
    Path::new(RESULTS).join(app.file_stem().unwrap_or_default()).join("latest")
}

/// The results of a run within its folder; that folder itself if the engine has written none. A job can have any name.
pub fn results_in(folder: &Path) -> PathBuf {
    let mut names = fs::read_dir(folder.join(RESULTS)).into_iter().flatten().flatten();
    names
        .find_map(|name| fs::canonicalize(name.path().join("latest")).ok())
        .unwrap_or_else(|| folder.to_owned())
}

/// A run whose process has exited.
pub struct Finished<'a> {
    pub folder: &'a Path,
    pub exit: ExitStatus,
    pub time: Duration,
    /// The machine of its process.
    pub host: &'a str,
    pub machines: Option<&'a Identity>,
    /// Why earlier attempts were discarded.
    pub earlier: &'a [Trouble],
    /// What has happened to this one.
    pub trouble: Option<&'a Trouble>,
    /// That trouble has left it without a result.
    pub is_spoiled: bool,
}

/// The exit by which a run is judged. C code can end the process with status 0 in the middle of a run,
/// which is a failure.
pub fn judged_exit(loaded: &Loaded, folder: &Path, exit: ExitStatus) -> Result<ExitStatus, Failure> {
    if !exit.success() || folder.join(OPENED_FILES).exists() || results_in(folder).join(SUMMARY).exists() {
        return Ok(exit);
    }
    let message = "splay: the program ended the process in the middle of the run, as C's exit(0) does\n";
    loaded.store.write(&folder.join(ERRORS), message.as_bytes())?;
    Ok(ExitStatus::from_raw(libc::W_EXITCODE(STATUS_INSTANCE_FAILED.into(), 0)))
}

/// Stores a run. `counts` says whether the store already has a result that need not be replaced.
pub fn store_run(
    loaded: &Loaded,
    run: &PlannedRun,
    finished: &Finished<'_>,
    counts: impl Fn() -> bool,
) -> Result<RunRecord, Failure> {
    let Finished { folder, exit, time, host, machines, earlier, trouble, is_spoiled } = *finished;
    let results = results_in(folder);
    let summary = Summary::read_after_exit(&results, exit)?;
    if summary.is_none() {
        // The run may have been killed while writing it.
        let _ = fs::remove_file(results.join(SUMMARY));
    }
    let summary = summary.as_ref();
    let flaw = summary.and_then(|summary| summary.flaws().first().cloned());
    let violated = summary.and_then(|summary| summary.violations().next());
    let violation = violated.map(|check| format!("{}: {}", check.name, first_line(&check.outcome())));
    let mut departures = summary.iter().flat_map(|summary| &summary.departures);
    let crash = departures.find(|departure| departure.kind == DepartureKind::Crash).map(ToString::to_string);
    let message = || {
        let error = summary.and_then(Summary::first_error).map(str::to_owned);
        crash
            .clone()
            .or(error)
            .or(violation.clone())
            .or(flaw.clone())
            .unwrap_or_else(|| first_message(folder))
    };
    let signal = exit.signal().unwrap_or_default();
    let (status, reason) = match exit.code().map(|code| code as u8) {
        _ if is_spoiled => (STATUS_SPOILED, trouble.map(|trouble| trouble.text.clone())),
        Some(0) if flaw.is_some() => (STATUS_INSTANCE_FAILED, flaw.clone()),
        Some(0) => (0, None),
        Some(code) => (code, Some(format!("exit status {code}: {}", message()))),
        None => {
            let why = if signal == SIGKILL { "out of memory?".to_owned() } else { last_words(folder) };
            ((SIGNAL_STATUS + signal) as u8, Some(format!("killed by signal {signal}: {why}")))
        }
    };
    // Only a failed run can lack the list. No edit of its inputs puts it out of date, so the report
    // mentions --again.
    let mut inputs = read_after_exit::<Inputs>(&folder.join(OPENED_FILES), exit)?.unwrap_or_default();
    appended::announce(&loaded.store, &results, &mut inputs)?;
    let mut record = RunRecord {
        read_files: ReadFiles::collect(inputs.files, folder, &run.app, &loaded.store.working_folder),
        variables: inputs.variables,
        is_spoiled,
        real_seconds: time.as_secs_f64(),
        ..new_record(loaded, run, status, reason)
    };
    if run.engine != Engine::Testbed {
        record.hosts.push(host.to_owned());
    }
    if let Some(summary) = summary {
        record.hosts.extend(summary.machines.iter().flatten().cloned());
        record.departures = loaded.stored_departures(&summary.departures);
        record.checks = summary.checks.clone().filter(|_| !is_spoiled);
    }
    if run.engine != Engine::Sim {
        record.grant = machines.and_then(|machines| machines.grant_for(&record.hosts));
    }
    for text in BTreeSet::from_iter(earlier.iter().map(|trouble| &trouble.text)) {
        record.troubles.push(format!("repeated because {text}"));
    }
    // A violation or an error takes precedence as the reason, but mustn't hide what else went wrong.
    let others: BTreeSet<String> =
        trouble.map(|trouble| trouble.text.clone()).into_iter().chain(flaw).collect();
    let is_new = |text: &String| !record.reason.as_ref().is_some_and(|reason| reason.contains(text));
    let others: Vec<String> = others.into_iter().filter(is_new).collect();
    record.troubles.extend(others);
    for path in inputs.changed {
        let text = format!(
            "{} changed after the run had read it, so runs can depend on each other, and later edits of it go unnoticed",
            path.display()
        );
        record.departures.push(Departure::warning(Cause::Program, text));
    }
    add_program(loaded, run, &results, &mut record)?;
    parts::keep_parts(&results, &record.id, summary)?;
    if run.engine == Engine::Sim
        && let Some(simulation) = read_after_exit::<SimulationFile>(&results.join(SIMULATION), exit)?
    {
        record.recording = Some(simulation.recording);
        record.results = Some(simulation.results);
    }
    record.figures = metrics::of_run(&results, summary, run.engine)?;
    record.counted = parts::counted(summary);
    if status == 0 {
        for name in ONLY_OF_FAILED_RUNS.into_iter().chain([loaded_program::FOLDER, ERRORS, OPENED_FILES]) {
            let _ = fs::remove_file(results.join(name)).or_else(|_| fs::remove_dir_all(results.join(name)));
        }
    }
    // Even an outdated result is worth more than none.
    loaded
        .store
        .keep(&record, &results, || counts() || is_spoiled && loaded.store.find_intact(run).is_some())?;
    Ok(record)
}

fn new_record(loaded: &Loaded, run: &PlannedRun, status: u8, reason: Option<String>) -> RunRecord {
    RunRecord {
        engine: run.engine,
        seed: run.seed,
        levels: run.levels.clone(),
        status,
        reason,
        version: RELEASE.to_owned(),
        build: Some(loaded.store.build.id.clone()),
        command: loaded.listed_command(run),
        definitions: DEFINITIONS,
        machines: run.machines.clone(),
        resolved_machines: loaded.identities.get(&run.engine).and_then(|machines| machines.resolved.clone()),
        mode: run.mode.map(|mode| mode.to_string()),
        finished_at: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64(),
        ..RunRecord::default()
    }
}

/// Keeps the Lua files that a run has loaded, and gives its record the identifier that follows from them.
fn add_program(
    loaded: &Loaded,
    run: &PlannedRun,
    results: &Path,
    record: &mut RunRecord,
) -> Result<(), Failure> {
    let mut list = match loaded_program::read_list(results) {
        // The run may have been killed, or its disk may have filled up, while it wrote the list.
        Err(_) if !record.succeeded() => Vec::new(),
        list => list?,
    };
    let mut sources = Vec::new();
    for file in &list {
        sources.push((file.name.clone(), read_file(&results.join(loaded_program::FOLDER).join(&file.name))?));
    }
    if list.is_empty() {
        // The run failed before it had results.
        let (name, path) = (file_name(&run.app), Some(run.app.display().to_string()));
        sources.push((name.clone(), run.program.source.clone()));
        list.push(loaded_program::ProgramFile { name, sha256: sha256(&run.program.source), path });
    }
    for file in &list {
        let Some(path) = &file.path else {
            record.shipped.insert(file.name.clone(), file.sha256.clone());
            continue;
        };
        if let Some(path) = shipped::path_in_apps(Path::new(path)) {
            record.shipped.insert(path.to_owned(), file.sha256.clone());
        } else if Path::new(path) != run.app {
            record.read_files.add_code(path, &file.sha256);
            if !Path::new(path).starts_with(folder_of(&run.app)) {
                // The search path may have led to it.
                let value = std::env::var_os(SEARCH_PATH).map(|value| fingerprint(value.as_encoded_bytes()));
                record.variables.entry(SEARCH_PATH.to_owned()).or_insert(value);
            }
        }
    }
    record.program =
        program_hash(&BTreeMap::from_iter(list.into_iter().map(|file| (file.name, file.sha256))));
    record.id = run.id(&record.program);
    loaded.store.keep_version(run, &record.program, &sources)
}

/// The first line of a run's standard error.
fn first_message(folder: &Path) -> String {
    let errors = fs::read(folder.join(ERRORS)).unwrap_or_default();
    let text = String::from_utf8_lossy(&errors);
    text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or("no message").to_owned()
}

/// The end of a crashed run's standard error, such as the text of a failed assertion. SPLAY's warnings may precede it.
fn last_words(folder: &Path) -> String {
    const MAX_LINES: usize = 3;
    let Ok(errors) = fs::read(folder.join(ERRORS)) else { return first_message(folder) };
    let text = String::from_utf8_lossy(&errors);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).rev();
    let mut last: Vec<&str> =
        lines.take_while(|line| !line.starts_with("splay: warning")).take(MAX_LINES).collect();
    last.reverse();
    if last.is_empty() { "no message".to_owned() } else { last.join(" ") }
}

impl Loaded {
    /// Prepares a run's notes and warnings for its record. They name the user's files instead of the copies
    /// that the run read.
    fn stored_departures(&self, departures: &[Departure]) -> Vec<Departure> {
        let mut stored = Vec::new();
        for departure in departures.iter().filter(|departure| departure.severity != Severity::Flaw) {
            let mut happened = shipped::without_folder(departure.happened.clone());
            for input in &self.inputs {
                if let Some(file) = &input.file {
                    let copy = self.store.folder().join(&input.name);
                    for path in std::path::absolute(&copy).into_iter().chain([copy.clone()]) {
                        happened = happened.replace(&*path.to_string_lossy(), &file.to_string_lossy());
                    }
                }
            }
            stored.push(Departure { happened, ..departure.clone() });
        }
        stored
    }
}
