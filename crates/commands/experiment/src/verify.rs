//! `splay experiment verify`: repeats some runs of an archive, and shows that the program makes its results. Recordings,
//! samples and metrics of these runs have to be the same, and tables and plots have to follow from those of all runs.
//!
//! A difference has one of two causes, and a reviewer must not confuse them: the archive was altered, or this release computes
//! the result differently from the one that made it. Both end with status 1, because neither confirms the results.
//!
//! Runs of releases 0.1.0 and 0.2.0 are repeated with `--tcp ideal`, and with the latency that those releases
//! gave a message to oneself.

mod archived;
mod restore;
mod results;
mod runs;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueHint};
use rand::seq::IteratorRandom;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_common::shell::shell_line;
use splay_common::shipped;
use splay_common::temporary::TemporaryFolder;
use splay_engines::sim::release;
use splay_model::quantity::counted;
use splay_model::seed::Seeding;

use crate::check::CommandLine;
use crate::engine::{Engine, Mode};
use crate::file::Experiment;
use crate::loaded::Loaded;
use crate::location::Location;
use crate::plan::{Machines, PlannedRun};
use crate::provenance::RELEASE;
use crate::runner::{Runner, Signals, default_jobs};
use crate::store::Store;
use crate::task::Task;
use crate::variant::Variant;
use archived::{Archived, unpack};

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// An archive made by `splay experiment pack`, or the folder it was unpacked into.
    #[arg(value_name = "ARCHIVE", value_hint = ValueHint::AnyPath)]
    archive: PathBuf,
    /// Repeat N randomly chosen runs.
    #[arg(long, alias = "runs", value_name = "N", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// Hide progress (a status line on a terminal, or one line a minute in a log).
    #[arg(long)]
    no_progress: bool,
}

/// Greatest relative difference between two computations of a metric.
const TOLERANCE: f64 = 1e-9;

/// Why a result is not the archive's.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Cause {
    Altered,
    /// This release made it, or another build of the present one.
    OtherRelease(String),
}

pub fn verify(args: &VerifyArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let temporary = TemporaryFolder::create("verify")?;
    let folder =
        if args.archive.is_dir() { args.archive.clone() } else { unpack(&args.archive, temporary.path())? };
    let archived = Archived::open(&folder)?;
    let altered = archived.altered_files();
    if !altered.is_empty() {
        print_status(&format!(
            "some files were altered; they were changed after the runs, or removed: {}",
            altered.join(", ")
        ));
    }
    let mut loaded = load(&archived, Store::new(&temporary.path().join("runs"), "repeated"), cli)?;
    let ids = find_runs(&mut loaded, &archived);
    let known = loaded.planned.iter().zip(&ids).filter_map(|(run, id)| Some((run, id.as_deref()?)));
    let chosen =
        known.filter(|(run, _)| run.engine == Engine::Sim).sample(&mut rand::rng(), args.count as usize);
    if ids.iter().all(Option::is_none) {
        let message = "results/runs.csv has none of the runs that the program and the experiment file describe: \
                       they were changed after the runs";
        return Err(Failure::NotFound(message.to_owned()));
    }
    if !repeat(&loaded, &archived, &chosen, !args.no_progress)? {
        return Ok(ExitCode::from(STATUS_INTERRUPTED));
    }

    let now = loaded.report()?;
    let parts = archived.store(&temporary.path().join("archived"))?;
    let mut runs = Vec::new();
    for (run, id) in &chosen {
        let record = now.records.iter().find(|record| record.seed == run.seed && record.levels == run.levels);
        if let Some((what, cause)) = archived.difference(id, record, &loaded, &parts) {
            // The listed command lacks what `find_runs` has added for an earlier release.
            let command = match run.resolve() {
                Ok(Task::Sim(task)) => task.spec.command_line(),
                _ => loaded.listed_command(run),
            };
            print_status(&format!("{what}: {}", shell_line(&command)));
            runs.push(cause);
        }
    }
    let mut files = Vec::new();
    for (what, cause) in archived.wrong_results(&loaded, &ids, &parts)? {
        print_status(&what);
        files.push(cause);
    }
    explain_releases(&runs, &files);
    let is_right = runs.is_empty() && files.is_empty() && altered.is_empty();
    if chosen.is_empty() && is_right {
        let message = "only simulations repeat exactly: these runs used real sockets; their tables and plots follow from runs.csv";
        return Err(Failure::Usage(message.to_owned()));
    }
    if loaded.engines() != [Engine::Sim].into() {
        print_status("runs on real sockets can't be repeated; only their tables and plots are checked");
    }
    let conclusion = conclude(&runs, &files, altered.len());
    print_status(&format!("{} of {} runs repeated: {conclusion}", chosen.len(), loaded.planned.len()));
    Ok(ExitCode::from(if is_right { 0 } else { STATUS_INSTANCE_FAILED }))
}

fn load(archived: &Archived, mut store: Store, cli: &'static dyn CommandLine) -> Result<Loaded, Failure> {
    store.working_folder.path = archived.working_folder()?;
    let mut file = archived.folder.join(&archived.experiment);
    if store.working_folder.path.is_some() {
        file = std::path::absolute(&file).map_err(|source| Failure::Read { path: file, source })?;
    }
    let mut experiment = match archived.index {
        Some(_) => Experiment::load(&file, Variant::default())?,
        None => Experiment::load_without_plots(&file)?,
    };
    experiment.archived_metrics.extend(archived.index.iter().flat_map(|index| index.figures.clone()));
    Loaded::of(experiment, store, cli)
}

/// Returns the identifier of each planned run in the archive, and gives the run the options that repeat it.
fn find_runs(loaded: &mut Loaded, archived: &Archived) -> Vec<Option<String>> {
    let mut machines = Machines::new();
    for id in archived.rows.keys() {
        let name = archived.cell(id, "run.machines").filter(|name| !name.is_empty());
        machines.extend(archived.cell(id, "engine").and_then(Engine::named).zip(name.map(str::to_owned)));
    }
    let mut ids = Vec::new();
    for seeding in [Seeding::default(), Seeding::V1] {
        loaded.plan(seeding, &machines);
        ids = loaded.planned.iter().map(|run| archived.id_of(run)).collect();
        if ids.iter().any(Option::is_some) {
            break;
        }
    }
    for (run, id) in loaded.planned.iter_mut().zip(&ids) {
        let Some(id) = id else { continue };
        let Task::Sim(task) = Arc::make_mut(&mut run.task) else { continue };
        if archived.has_earlier_model(id) {
            task.spec.engine.network.use_earlier_model();
            run.has_plain_seed = true;
        }
        run.repeated_release = Some(archived.release(id).to_owned());
        if let Some(path) = archived.program_path(id) {
            task.spec.common.app = path.to_owned();
        }
        run.mode = archived.details(id).and_then(|run| Mode::of_simulation(run.mode.as_deref()?));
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
            print_status(&format!(
                "note: the runs use the archive's {}; this release ships another version",
                other.join(", ")
            ));
        }
        restore::restore_files(loaded, archived, &runs, files)?;
        let runner = Runner {
            target: None,
            loaded,
            refreshes: false,
            jobs: default_jobs(Engine::Sim),
            awaits_others: true,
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

/// Names the releases whose results this one computes differently.
fn explain_releases(runs: &[Cause], files: &[Cause]) {
    for (causes, what) in [(runs, "runs"), (files, "files")] {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        for cause in causes {
            if let Cause::OtherRelease(version) = cause {
                *counts.entry(version).or_default() += 1;
            }
        }
        for (version, count) in counts {
            let what = format!("{count} of the {what} above");
            let maker = if version == RELEASE { "another build of release" } else { "release" };
            print_status(&if release::has_earlier_model(version) {
                release::explain(version, &what)
            } else {
                format!(
                    "{maker} {version} made {what}, and {} since (see the changelog), so the differences don't \
                     suggest tampering; to be sure, verify the archive with the release that made it",
                    release::changes_since(version)
                )
            });
        }
    }
}

fn conclude(runs: &[Cause], files: &[Cause], altered_files: usize) -> String {
    let altered = |causes: &[Cause]| causes.iter().filter(|cause| **cause == Cause::Altered).count();
    let (changed_runs, changed_files) = (runs.len() - altered(runs), files.len() - altered(files));
    let files_do =
        |count: usize| if count == 1 { "1 file does".to_owned() } else { format!("{count} files do") };
    match (altered(runs), altered(files)) {
        (0, 0) if altered_files == 1 => "1 file was altered".to_owned(),
        (0, 0) if altered_files > 0 => format!("{altered_files} files were altered"),
        (0, 0) if changed_runs > 0 => format!("this release computes {changed_runs} differently"),
        (0, 0) if changed_files > 0 => {
            format!(
                "they are the same, but this release computes {} differently",
                counted(changed_files, "file")
            )
        }
        (0, 0) => "every recording is the same, and so is every metric".to_owned(),
        (0, files) if changed_runs > 0 => {
            format!(
                "this release computes {changed_runs} differently, and {} not follow from the archived runs",
                files_do(files)
            )
        }
        (0, files) => format!("they are the same, but {} not follow from them", files_do(files)),
        (1, _) => "1 differs".to_owned(),
        (runs, _) => format!("{runs} differ"),
    }
}

/// Whether two computations of a metric gave the same.
fn are_same(then: Option<f64>, now: Option<f64>) -> bool {
    match (then, now) {
        (Some(then), Some(now)) => then == now || (then - now).abs() <= TOLERANCE * then.abs().min(now.abs()),
        (then, now) => then == now,
    }
}
