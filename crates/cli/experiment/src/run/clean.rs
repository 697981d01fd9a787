//! `splay experiment clean`: deletes runs that no experiment asks for any more.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use sha2::{Digest, Sha256};
use splay_common::failure::{Failure, print_status};
use splay_common::shipped;
use splay_model::quantity::counted;
use splay_reporters::results::ReadError;

use crate::FileArgs;
use crate::file::Experiment;
use crate::file::variant::Variant;
use crate::metrics::row::RunRecord;
use crate::run::check::CommandLine;
use crate::run::loaded::Loaded;
use crate::run::selection::Selection;
use crate::store::Store;
use crate::store::provenance::RELEASE;

/// Folder with the paths of all files whose experiments have runs in the same folder: files of one name share it.
const FILES: &str = "files";

#[derive(Debug, Args)]
pub struct CleanArgs {
    #[command(flatten)]
    file: FileArgs,
    /// Count the runs that would be deleted, but keep them.
    #[arg(long)]
    dry_run: bool,
}

/// Notes that an experiment has runs in the folder.
pub fn note_file(loaded: &Loaded) -> Result<(), Failure> {
    let path = &loaded.experiment.path;
    let path = fs::canonicalize(path).map_err(|source| Failure::Read { path: path.clone(), source })?;
    let text = path.to_string_lossy();
    loaded.store.write(&loaded.store.folder().join(FILES).join(note_name(&text)), text.as_bytes())
}

fn note_name(path: &str) -> String {
    hex::encode(Sha256::digest(path))[..16].to_owned()
}

pub fn clean(args: &CleanArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let loaded = Loaded::read(&args.file, &Selection::default(), cli)?;
    loaded.check_keys()?;
    let store = &loaded.store;
    if !args.dry_run
        && store.has_runs()
        && let Some(process) = store.session()?.other_process()
    {
        // It may have other seeds, or an earlier version of the program.
        return Err(Failure::Usage(format!(
            "{process} is still running this experiment; clean up when it has finished"
        )));
    }
    store.refuse_damaged_records()?;
    let records = store.all_records();
    let mut wanted = wanted_runs(&loaded, &records);
    for file in files(store)?.iter().filter(|file| file.is_file()) {
        // An experiment that cannot be read may still want its runs, so its error ends the command.
        let other = Loaded::of(
            Experiment::load(file, Variant::default())?,
            Store::new(&args.file.runs, &store.name()),
            cli,
        )?;
        other.check_keys()?;
        wanted.extend(wanted_runs(&other, &records));
    }
    // A shipped experiment file changes with SPLAY, so another build's version of it may have asked for other runs.
    let is_shipped = shipped::path_in_apps(&loaded.experiment.path).is_some();
    for record in &records {
        // Nothing could bring back a run of another release.
        if record.version != RELEASE || is_shipped && !store.build.has_made(record) {
            wanted.insert(record.id.clone());
        }
    }
    let (mut count, mut bytes) = (0, 0);
    for run in store.ids().iter().filter(|id| !wanted.contains(*id)).map(|id| store.run(id)) {
        (count, bytes) = (count + 1, bytes + size(&run));
        if !args.dry_run {
            fs::remove_dir_all(&run).map_err(|source| Failure::Write { path: run, source })?;
        }
    }
    let what = if args.dry_run { "would delete" } else { "deleted" };
    print_status(&format!(
        "{what} {} that no experiment needs: {:.1} MB",
        counted(count, "run"),
        bytes as f64 / 1e6
    ));
    Ok(ExitCode::SUCCESS)
}

/// The stored runs that an experiment describes, on any machines. Runs of an earlier
/// version of the user's Lua files are not among them, but a file that is missing may come back.
fn wanted_runs(loaded: &Loaded, records: &[RunRecord]) -> BTreeSet<String> {
    let machines: BTreeSet<&Option<String>> = records.iter().map(|record| &record.machines).collect();
    let mut wanted = BTreeSet::new();
    for run in &loaded.planned {
        for &machines in &machines {
            let mut stored = loaded.store.stored(&run.on(machines.clone()));
            stored.retain(|record| {
                !record
                    .read_files
                    .edited_code(&run.app, &loaded.store.working_folder)
                    .iter()
                    .any(|path| path.exists())
            });
            wanted.extend(stored.into_iter().map(|record| record.id));
        }
    }
    wanted
}

/// A damaged note is an error, because the runs of its experiment would be deleted.
fn files(store: &Store) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for entry in fs::read_dir(store.folder().join(FILES)).into_iter().flatten().flatten() {
        let path = entry.path();
        // Another process is writing this one.
        if path.extension().is_some() {
            continue;
        }
        let text =
            fs::read_to_string(&path).map_err(|source| Failure::Read { path: path.clone(), source })?;
        if !path.ends_with(note_name(&text)) {
            return Err(
                ReadError::damaged(&path, "it should contain the path of an experiment's file").into()
            );
        }
        files.push(PathBuf::from(text));
    }
    Ok(files)
}

fn size(path: &Path) -> u64 {
    let entries = walkdir::WalkDir::new(path).min_depth(1).into_iter().flatten();
    entries
        .filter_map(|entry| entry.metadata().ok())
        .filter(|data| !data.is_dir())
        .map(|data| data.len())
        .sum()
}
