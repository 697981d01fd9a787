//! A failure that a hunt or an exploration has saved: a script, a report and a recording in one folder.
//!
//! Users run the script again to check a fix. But the script's times fit only one exact run, so any change can make the violation
//! vanish while the bug remains. A run with such a script therefore says which files have changed, or that another release
//! found the failure, and never passes without a remark.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use serde_json::Value;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::pool::execute_all;
use splay_common::program_files::read_file;
use splay_common::shell::shell_line;
use splay_common::shipped;
use splay_files::paths::plain;
use splay_reporters::history_files::HISTORIES;
use splay_reporters::results::{ReadError, Results, read_if_present};

use super::recording::{RecordedViolation, SavedProgram, Trailer, short_list};
use super::spec::{SearchRules, SimSpec};
use super::task::SimTask;
use crate::report::loaded_program::{FOLDER, read_list};
use crate::spec::RELEASE;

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

/// Whether a run uses the script and the seed of a saved failure.
pub(super) fn is_repeated_by(spec: &SimSpec) -> Result<bool, ReadError> {
    Ok(find_report(spec)?.is_some())
}

fn find_report(spec: &SimSpec) -> Result<Option<(&Path, Value)>, ReadError> {
    for script in spec.inputs() {
        if let Some(report) = report_beside(script, spec.seed().number)? {
            return Ok(Some((script, report)));
        }
    }
    Ok(None)
}

fn other_release(report: &Value) -> Option<String> {
    match report["version"].as_str() {
        Some(RELEASE) => None,
        Some(version) => Some(format!("release {version}")),
        // The first releases didn't name themselves in their reports.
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

pub(super) struct SavedFailure {
    /// The words for the release that found it, unless that is this one.
    other_release: Option<String>,
    is_edited: bool,
    /// The command that searches for the failure again.
    hunt: String,
}

impl SavedFailure {
    /// Announces a run that repeats a saved failure. Returns `None` for any other run.
    pub fn open(spec: &SimSpec) -> Result<Option<SavedFailure>, Failure> {
        let Some((script, report)) = find_report(spec)? else { return Ok(None) };
        let (other_release, mut is_edited) = (other_release(&report), false);
        if let Some(release) = &other_release {
            print_status(&format!("repeating a saved failure that {release} found"));
        } else if let Ok(Some(trailer)) = Trailer::read(&script.with_file_name(RECORDING)) {
            // The script works without its recording too, but then there's nothing to compare with.
            let edited = edited_files(&trailer.spec, &spec.common.app);
            is_edited = !edited.is_empty();
            print_status(&match short_list(edited.iter().map(PathBuf::as_path)) {
                Some(names) => format!("repeating a saved failure with your edited {names}"),
                None => "repeating a saved failure; the program hasn't changed since".to_owned(),
            });
        }
        Ok(Some(SavedFailure { other_release, is_edited, hunt: hunt_from(spec) }))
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
fn hunt_from(spec: &SimSpec) -> String {
    let mut spec = spec.clone();
    // A search cuts a failing run off right after its violation, which may come later now.
    spec.common.time_limit = spec.common.time_limit.map(|limit| limit * 2);
    spec.has_default_limit = false;
    spec.common.plot.clear();
    spec.engine.rules = SearchRules::default();
    let mut words = spec.command_line_with(&[]);
    words[1] = "hunt".to_owned();
    shell_line(&words)
}

/// The saved files that are different now. The program may have moved to `app`, along with the files around it.
fn edited_files(saved: &SavedProgram, app: &Path) -> Vec<PathBuf> {
    let saved_app = plain(&saved.app);
    let mut edited = Vec::new();
    for (path, file) in &saved.files.own {
        let present = match path.strip_prefix(saved_app.with_file_name("")) {
            _ if path == saved_app => app.to_owned(),
            Ok(within) => app.with_file_name(within),
            Err(_) => path.clone(),
        };
        if file.differs_from(&present) {
            edited.push(present);
        }
    }
    // These change when somebody edits a checkout, perhaps to fix this very failure.
    for (path, source) in &saved.files.bundled {
        if shipped::file(path) != Some(&source.0) {
            edited.push(Path::new("apps").join(path));
        }
    }
    edited
}
