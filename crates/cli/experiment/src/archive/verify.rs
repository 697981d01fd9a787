//! `splay experiment verify`: repeats some runs of an archive, and shows that the program makes its results. Recordings,
//! samples and metrics of these runs have to be the same, and tables and plots have to follow from those of all runs.
//!
//! That only holds for an archive that this very build has made, where any difference means that it was altered. Another
//! release or build may simply compute other results. So its archives only have their checksums checked and their runs repeated,
//! and a difference is attributed to that release, with an exit status of its own.

mod archived;
mod restore;
mod results;
mod runs;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueHint};
use rand::seq::IteratorRandom;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_common::shell::shell_line;
use splay_common::shipped;
use splay_common::temporary::TemporaryFolder;
use splay_reporters::warnings::note;

use crate::file::Experiment;
use crate::file::engine::{Engine, Mode};
use crate::file::task::Task;
use crate::file::variant::Variant;
use crate::run::check::CommandLine;
use crate::run::loaded::Loaded;
use crate::run::location::Location;
use crate::run::runner::{Runner, Signals, default_jobs};
use crate::store::Store;
use crate::store::plan::{Machines, PlannedRun};
use crate::store::provenance::Build;
use archived::{Archived, unpack};

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// An archive made by `splay experiment pack`, or the folder it was unpacked into.
    #[arg(value_name = "ARCHIVE", value_hint = ValueHint::AnyPath)]
    archive: PathBuf,
    /// Repeat N randomly chosen runs.
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// Hide progress (a status line on a terminal, or one line a minute in a log).
    #[arg(long)]
    no_progress: bool,
}

/// Greatest relative difference between two computations of a metric.
const TOLERANCE: f64 = 1e-9;

pub fn verify(args: &VerifyArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let temporary = TemporaryFolder::create("verify")?;
    let folder =
        if args.archive.is_dir() { args.archive.clone() } else { unpack(&args.archive, temporary.path())? };
    let archived = Archived::open(&folder, &Build::new(cli.version()))?;
    let altered = archived.altered_files();
    if !altered.is_empty() {
        print_status(&format!(
            "some files were altered; they were changed after the runs, or removed: {}",
            altered.join(", ")
        ));
    }
    let outcome = check(args, &archived, altered.len(), temporary.path(), cli);
    let Some(maker) = archived.other_maker.as_ref().filter(|_| altered.is_empty()) else {
        return outcome.map(ExitCode::from);
    };
    match outcome {
        Ok(STATUS_INSTANCE_FAILED) => {}
        // Its files may use options or libraries that this build doesn't have.
        Err(
            failure @ (Failure::Options { .. }
            | Failure::Program(_)
            | Failure::NotFound(_)
            | Failure::Usage(_)),
        ) => {
            print_status(&format!("the runs can't be repeated: {failure}"));
        }
        outcome => return outcome.map(ExitCode::from),
    }
    Err(Failure::NotRepeated(format!(
        "{maker} made this archive, and only the SPLAY that made a run promises to repeat it; verify the archive with that one"
    )))
}

/// Repeats runs in the folder `temporary`, prints every difference, and returns the exit status.
fn check(
    args: &VerifyArgs,
    archived: &Archived,
    altered_files: usize,
    temporary: &Path,
    cli: &'static dyn CommandLine,
) -> Result<u8, Failure> {
    let (loaded, ids) = load(archived, Store::new(&temporary.join("runs"), "repeated"), cli)?;
    let known = loaded.planned.iter().zip(&ids).filter_map(|(run, id)| Some((run, id.as_deref()?)));
    let chosen =
        known.filter(|(run, _)| run.engine == Engine::Sim).sample(&mut rand::rng(), args.count as usize);
    if !repeat(&loaded, archived, &chosen, !args.no_progress)? {
        return Ok(STATUS_INTERRUPTED);
    }

    let now = loaded.report()?;
    let parts = archived.store(&temporary.join("archived"))?;
    let mut different_runs = 0;
    for (run, id) in &chosen {
        let record = now.records.iter().find(|record| record.seed == run.seed && record.levels == run.levels);
        if let Some(what) = archived.difference(id, record, &loaded, &parts) {
            // The listed command would name the unpacked program instead of the path that the run saw.
            let command = match run.resolve() {
                Ok(Task::Sim(task)) => task.spec.command_line(),
                _ => loaded.listed_command(run),
            };
            print_status(&format!("{what}: {}", shell_line(&command)));
            different_runs += 1;
        }
    }
    let mut wrong_files = Vec::new();
    match &archived.other_maker {
        None => wrong_files = archived.wrong_results(&loaded, &ids, &parts)?,
        Some(maker) => {
            note(&format!("the tables and plots of {maker} aren't computed again"));
        }
    }
    for what in &wrong_files {
        print_status(what);
    }
    let is_right = different_runs == 0 && wrong_files.is_empty() && altered_files == 0;
    if chosen.is_empty() && is_right {
        let mut message = "only simulations repeat exactly: these runs used real sockets".to_owned();
        if archived.other_maker.is_none() {
            message += "; their tables and plots follow from runs.csv";
        }
        print_status(&message);
        return Ok(Failure::Usage(message).status());
    }
    if loaded.engines() != [Engine::Sim].into() {
        print_status("runs on real sockets can't be repeated, so only the simulations are");
    }
    let conclusion = conclude(different_runs, wrong_files.len(), altered_files);
    print_status(&format!("{} of {} runs repeated: {conclusion}", chosen.len(), loaded.planned.len()));
    Ok(if is_right { 0 } else { STATUS_INSTANCE_FAILED })
}

/// Returns the archive's experiment, and the identifier that each of its planned runs has in the archive.
fn load(
    archived: &Archived,
    mut store: Store,
    cli: &'static dyn CommandLine,
) -> Result<(Loaded, Vec<Option<String>>), Failure> {
    store.working_folder.path = archived.working_folder()?;
    let mut file = archived.folder.join(&archived.index.experiment);
    if store.working_folder.path.is_some() {
        file = std::path::absolute(&file).map_err(|source| Failure::Read { path: file, source })?;
    }
    let mut experiment = Experiment::load(&file, Variant::default())?;
    experiment.archived_metrics.clone_from(&archived.index.figures);
    let mut loaded = Loaded::of(experiment, store, cli)?;
    loaded.check_keys()?;
    let ids = find_runs(&mut loaded, archived);
    if ids.iter().all(Option::is_none) {
        let mut message =
            "results/runs.csv has none of the runs that the program and the experiment file describe"
                .to_owned();
        if archived.other_maker.is_none() {
            message += ": they were changed after the runs";
        }
        return Err(Failure::NotFound(message));
    }
    Ok((loaded, ids))
}

/// Returns the identifier of each planned run in the archive, and gives the run the options that repeat it.
fn find_runs(loaded: &mut Loaded, archived: &Archived) -> Vec<Option<String>> {
    let mut machines = Machines::new();
    for id in archived.rows.keys() {
        let name = archived.cell(id, "run.machines").filter(|name| !name.is_empty());
        machines.extend(archived.cell(id, "engine").and_then(Engine::named).zip(name.map(str::to_owned)));
    }
    loaded.plan(&machines);
    let ids = archived.ids_of(loaded);
    for (run, id) in loaded.planned.iter_mut().zip(&ids) {
        let Some(id) = id else { continue };
        let Task::Sim(task) = Arc::make_mut(&mut run.task) else { continue };
        if let Some(path) = archived.program_path(id) {
            task.spec.common.app = path.to_owned();
        }
        run.mode = archived.index.runs.get(id).and_then(|run| Mode::of_simulation(run.mode.as_deref()?));
    }
    ids
}

/// Executes runs with the shipped files that they have loaded. Returns false after an interrupt.
fn repeat(
    loaded: &Loaded,
    archived: &Archived,
    runs: &[(&PlannedRun, &str)],
    show_progress: bool,
) -> Result<bool, Failure> {
    let mut by_program: BTreeMap<&str, Vec<(&PlannedRun, &str)>> = BTreeMap::new();
    for (run, id) in runs {
        by_program.entry(archived.cell(id, "program").unwrap_or_default()).or_default().push((run, id));
    }
    let signals = Signals::listen()?;
    for (program, runs) in by_program {
        let files = archived.shipped_files(program)?;
        let other = files.iter().filter(|(path, source)| shipped::file(path) != Some(source));
        let other: Vec<&str> = other.map(|(path, _)| path.as_str()).collect();
        if !other.is_empty() {
            note(&format!(
                "the runs use the archive's {}; this release ships another version",
                other.join(", ")
            ));
        }
        restore::restore_files(loaded, archived, &runs, files)?;
        let runner = Runner {
            target: None,
            loaded,
            repeats: Default::default(),
            jobs: default_jobs(Engine::Sim),
            awaits_others: true,
            appends_rows: false,
            from_start: true,
            show_progress,
            signals: &signals,
            check_first: |_| Ok(Vec::new()),
        };
        let runs: Vec<&PlannedRun> = runs.into_iter().map(|(run, _)| run).collect();
        if runner.execute(&runs, &mut Location::Here)?.was_interrupted {
            return Ok(false);
        }
    }
    Ok(true)
}

fn conclude(different_runs: usize, wrong_files: usize, altered_files: usize) -> String {
    match (different_runs, wrong_files, altered_files) {
        (0, 0, 0) => "every recording is the same, and so is every metric".to_owned(),
        (0, 0, 1) => "1 file was altered".to_owned(),
        (0, 0, files) => format!("{files} files were altered"),
        (0, 1, _) => "they are the same, but 1 file does not follow from them".to_owned(),
        (0, files, _) => format!("they are the same, but {files} files do not follow from them"),
        (1, ..) => "1 differs".to_owned(),
        (runs, ..) => format!("{runs} differ"),
    }
}

/// Whether two computations of a metric gave the same.
fn are_same(then: Option<f64>, now: Option<f64>) -> bool {
    match (then, now) {
        (Some(then), Some(now)) => then == now || (then - now).abs() <= TOLERANCE * then.abs().min(now.abs()),
        (then, now) => then == now,
    }
}
