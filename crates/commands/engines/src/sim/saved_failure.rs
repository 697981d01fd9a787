//! A failure that a hunt or an exploration has saved: a script, a report and a recording in one folder.
//!
//! Users run the script again to check a fix. But the script's times fit only one exact run, so any change can make the violation
//! vanish while the bug remains. A run with such a script therefore keeps the bundled protocols of the release that found it,
//! says which of the user's files have changed, and never passes without a remark.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use serde_json::Value;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::pool::execute_all;
use splay_common::program_files::read_file;
use splay_common::shell::shell_line;
use splay_common::shipped::{self, released};
use splay_files::bundled::BUNDLED;
use splay_files::paths::plain;
use splay_model::quantity::duration_text;
use splay_model::seed::Seeding;
use splay_report::NO_FAILURE;
use splay_reporters::history_files::HISTORIES;
use splay_reporters::results::{ReadError, Results, read_if_present};
use splay_reporters::warnings::remark;
use splay_runtime::registry::{earlier_libraries, sources};

use super::args::SimArgs;
use super::recording::{RecordedViolation, Trailer, short_list};
use super::spec::{SearchRules, SimSpec};
use super::task::SimTask;
use crate::report::loaded_program::{FOLDER, read_list};
use crate::spec::RELEASE;
use crate::spec::recorded_files::{RecordedFiles, restore_bundled};

pub const SCRIPT: &str = "found.faults";
pub const ORIGINAL_SCRIPT: &str = "original.faults";
pub const SCHEDULE: &str = "found.schedule";
pub const RECORDING: &str = "found.rec";

/// Adds a failing run's recording, Lua files and histories to a search's results. The run's own results go below `runs`.
/// Returns whether it failed.
pub fn record(
    spec: &SimSpec,
    results: &Results,
    runs: &Path,
    interrupt: &Interrupt,
) -> Result<bool, Failure> {
    let record = Some(results.folder().join(RECORDING));
    let task = SimTask { record, is_repetition: true, ..SimTask::quiet(spec.clone(), runs) };
    let exits = execute_all([task.command()].into_iter(), 1, interrupt, None)?;
    let run = runs.join(&spec.name).join("latest");
    for file in read_list(&run)? {
        results.write_below(FOLDER, &file.name, &read_file(&run.join(FOLDER).join(&file.name))?)?;
    }
    copy_histories(&run.join(HISTORIES), "", results)?;
    Ok(exits.first().and_then(ExitStatus::code) == Some(STATUS_INSTANCE_FAILED.into()))
}

/// `prefix` is the folder's path below the histories.
fn copy_histories(folder: &Path, prefix: &str, results: &Results) -> Result<(), Failure> {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            copy_histories(&entry.path(), &format!("{name}/"), results)?;
        } else {
            results.write_below(HISTORIES, &name, &read_file(&entry.path())?)?;
        }
    }
    Ok(())
}

/// The report of the search that has saved this script for this seed.
fn report_beside(script: &Path, seed: u64) -> Result<Option<Value>, ReadError> {
    let run = match script.file_name().and_then(|name| name.to_str()) {
        Some(SCRIPT) => "after",
        Some(ORIGINAL_SCRIPT) => "before",
        Some(SCHEDULE) => return read_if_present(&script.with_file_name("explore.json")),
        _ => return Ok(None),
    };
    let report: Option<Value> = read_if_present(&script.with_file_name("hunt.json"))?;
    Ok(report.filter(|report| report["violation"][run]["seed"] == seed))
}

/// Reports name their release from 0.6.0 on. The two releases before it each added a field.
fn release_of(report: &Value) -> Option<&str> {
    let has_seeding = report["violation"]["command_line"]
        .as_array()
        .is_some_and(|words| words.contains(&"--seeding".into()))
        || report["violation"]["after"]["seeding"].is_number();
    report["version"].as_str().or(has_seeding.then_some(if report["checks"].is_null() {
        "0.4.0"
    } else {
        "0.5.0"
    }))
}

fn other_release(report: &Value) -> Option<String> {
    match release_of(report) {
        Some(RELEASE) => None,
        Some(version) => Some(format!("release {version}")),
        None => Some("an earlier release".to_owned()),
    }
}

/// The violation in the report beside a search's recording.
pub fn violation_beside(recording: &Path) -> Option<RecordedViolation> {
    if recording.file_name()? != RECORDING {
        return None;
    }
    // This only adds a remark to a replay, which doesn't depend on the report.
    ["hunt.json", "explore.json"].into_iter().find_map(|name| {
        let mut report: Value = read_if_present(&recording.with_file_name(name)).ok()??;
        serde_json::from_value(report.get_mut("violation")?.take()).ok()
    })
}

/// Selects the first seeding for the command that a hunt up to release 0.3.0 has printed.
pub(super) fn choose_seeding(args: &mut SimArgs) -> Result<(), ReadError> {
    let world = &mut args.world.common;
    let Some(script) = &world.faults else { return Ok(()) };
    let report = report_beside(script, world.seed().number)?;
    let is_earlier = report.is_some_and(|report| report["violation"]["after"]["seeding"].is_null());
    if world.seeding.chosen.is_none() && args.seeds.is_none() && is_earlier {
        remark("a hunt in an earlier release found these faults, so they run with --seeding 1");
        world.seeding.chosen = Some(Seeding::V1);
    }
    Ok(())
}

pub(super) struct SavedFailure {
    /// "release 0.4.0" or the like; `None`: this release found it.
    other_release: Option<String>,
    is_edited: bool,
    /// The command that searches for the failure again.
    hunt: String,
}

impl SavedFailure {
    /// Prepares this process for a run that repeats a saved failure. Returns `None` for any other run.
    pub fn open(spec: &SimSpec, runs: &Path) -> Result<Option<SavedFailure>, Failure> {
        let mut found = None;
        for script in spec.inputs() {
            if let Some(report) = report_beside(script, spec.seed().number)? {
                found = Some((script, report));
                break;
            }
        }
        let Some((script, report)) = found else { return Ok(SavedFailure::without_faults(spec, runs)) };
        let version = release_of(&report);
        // The script works without its recording too.
        let saved =
            Trailer::read(&script.with_file_name(RECORDING)).ok().flatten().map(|trailer| trailer.spec);
        let saved = saved.and_then(|saved| Some((saved.common.app, saved.files?)));
        let mut edited =
            saved.as_ref().map_or(Vec::new(), |(app, files)| edited_files(files, app, &spec.common.app));
        let bundled = saved
            .as_ref()
            .map(|(_, files)| files.bundled())
            .or_else(|| released::files_of(version?).cloned());
        let bundled = bundled.unwrap_or_default();
        let changed = bundled.iter().filter(|(path, source)| shipped::file(path) != Some(source));
        let changed: Vec<PathBuf> = changed.map(|(path, _)| Path::new("apps").join(path)).collect();
        match version {
            // Within a release, they change only when somebody edits a checkout, perhaps to fix this very failure.
            Some(RELEASE) => edited.extend(changed),
            Some(version) if !changed.is_empty() => {
                remark(&format!(
                    "release {version} found this failure, so your current program runs with that release's bundled protocols"
                ));
                released::use_libraries(version);
                restore_bundled(&bundled, Path::new(BUNDLED))?;
                let own =
                    sources().iter().map(|(name, _)| spec.common.app.with_file_name(format!("{name}.lua")));
                for file in own.filter(|file| {
                    earlier_libraries().is_some() && *file != spec.common.app && file.is_file()
                }) {
                    remark(&format!(
                        "as in that release, a built-in library takes the place of {}",
                        file.display()
                    ));
                }
            }
            _ => {}
        }
        match short_list(edited.iter().map(PathBuf::as_path)) {
            Some(names) => print_status(&format!("repeating a saved failure with your edited {names}")),
            None if saved.is_some() => {
                print_status("repeating a saved failure; the program hasn't changed since")
            }
            None => {}
        }
        Ok(Some(SavedFailure {
            other_release: other_release(&report),
            is_edited: !edited.is_empty(),
            hunt: hunt_from(spec, &report),
        }))
    }

    /// Some failures need only a certain seed, so their commands name no script. This looks for another release's hunt with the same
    /// seed, size and length among the results. The run stays as it is, since the match could be a coincidence.
    fn without_faults(spec: &SimSpec, runs: &Path) -> Option<SavedFailure> {
        let limit = Value::from(duration_text(spec.common.time_limit?));
        let is_same = |report: &Value| {
            let (run, words) =
                (&report["violation"]["after"], report["violation"]["command_line"].as_array());
            run["rules"] == 0
                && run["instances"] == spec.instances
                && words.is_some_and(|words| words.contains(&limit))
        };
        // The user hasn't named any of these folders, and another hunt may be writing its report right now.
        let folders = std::fs::read_dir(runs.join(&spec.name)).ok()?.flatten();
        let reports = folders
            .filter_map(|folder| report_beside(&folder.path().join(SCRIPT), spec.seed().number).ok()?);
        let report = reports.filter(is_same).find(|report| other_release(report).is_some())?;
        Some(SavedFailure {
            other_release: other_release(&report),
            is_edited: false,
            hunt: hunt_from(spec, &report),
        })
    }

    /// Says how much it means that the run has passed.
    pub fn explain_pass(&self) {
        print_status(&match &self.other_release {
            Some(release) => format!(
                "warning: the saved failure didn't occur, but {release} found it, and timing and the order of `pairs` can differ \
                 between releases, so the bug may still be there"
            ),
            None if self.is_edited => {
                "note: the saved failure no longer occurs; an edit can also just shift the timing, so hunt again to be sure".to_owned()
            }
            None => "note: the saved failure didn't occur with these options; hunt again before you call it fixed".to_owned(),
        });
        print_status(&format!("to search for it again: {}", self.hunt));
    }
}

/// The hunt that keeps a saved failure's nodes, network and faults, and tries other seeds and orders of packets.
fn hunt_from(spec: &SimSpec, report: &Value) -> String {
    let mut spec = spec.clone();
    // A search cuts a failing run off right after its violation, which may come later now.
    spec.common.time_limit = spec.common.time_limit.map(|limit| limit * 2);
    spec.common.plot.clear();
    spec.engine.rules = SearchRules::default();
    let counts_errors = report["violation"]["name"] == NO_FAILURE;
    let mut words = spec.command_line_with(counts_errors.then(|| "--failures".to_owned()).as_slice());
    words[1] = "hunt".to_owned();
    shell_line(&words)
}

/// The saved files that are different now. The program may have moved from `saved_app` to `app`, along with the files around it.
fn edited_files(files: &RecordedFiles, saved_app: &Path, app: &Path) -> Vec<PathBuf> {
    let saved_app = plain(saved_app);
    let mut edited = Vec::new();
    for (path, file) in &files.own {
        let present = match path.strip_prefix(saved_app.with_file_name("")) {
            _ if path == saved_app => app.to_owned(),
            Ok(within) => app.with_file_name(within),
            Err(_) => path.clone(),
        };
        if file.differs_from(&present) {
            edited.push(present);
        }
    }
    edited
}
