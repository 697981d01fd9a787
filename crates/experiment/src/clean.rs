//! `splay experiment clean`: deletes runs that no experiment asks for any more.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use sha2::{Digest, Sha256};
use splay_engines::failure::{Failure, print_status};

use crate::FileArgs;
use crate::check::CommandLine;
use crate::file::Experiment;
use crate::loaded::Loaded;
use crate::store::Store;
use crate::variant::Variant;

/// Folder with the paths of all files whose experiments have runs in the same folder: files of one name share it.
const FILES: &str = "files";

#[derive(Debug, Args)]
pub struct CleanArgs {
    #[command(flatten)]
    file: FileArgs,
    /// Count these runs without deleting them.
    #[arg(long)]
    dry_run: bool,
}

/// Notes that an experiment has runs in the folder.
pub fn note_file(loaded: &Loaded) -> Result<(), Failure> {
    let path = &loaded.experiment.path;
    let path = fs::canonicalize(path).map_err(|source| Failure::Read { path: path.clone(), source })?;
    let text = path.to_string_lossy();
    let name = &hex::encode(Sha256::digest(text.as_bytes()))[..16];
    loaded.store.write(&loaded.store.folder().join(FILES).join(name), text.as_bytes())
}

pub fn clean(args: &CleanArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let loaded = Loaded::open(&args.file, cli)?;
    let mut wanted: BTreeSet<String> = loaded.all_ids()?.into_iter().collect();
    for file in files(&loaded.store).iter().filter(|file| file.is_file()) {
        // An experiment that cannot be read may still want its runs, so its error ends the command.
        let store = Store::new(&args.file.runs, &loaded.store.name());
        wanted.extend(Loaded::of(Experiment::load(file, Variant::default())?, store, cli)?.all_ids()?);
    }
    let runs = loaded.store.run("");
    let stale = fs::read_dir(&runs).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_stale =
        |path: &PathBuf| path.file_name().is_some_and(|name| !wanted.contains(&*name.to_string_lossy()));
    let (mut count, mut bytes) = (0, 0);
    for run in stale.filter(is_stale) {
        (count, bytes) = (count + 1, bytes + size(&run));
        if !args.dry_run {
            fs::remove_dir_all(&run).map_err(|source| Failure::Write { path: run, source })?;
        }
    }
    let what = if args.dry_run { "could be deleted" } else { "deleted" };
    print_status(&format!("{count} runs that no experiment asks for {what}: {:.1} MB", bytes as f64 / 1e6));
    Ok(ExitCode::SUCCESS)
}

fn files(store: &Store) -> Vec<PathBuf> {
    let entries = fs::read_dir(store.folder().join(FILES)).into_iter().flatten().flatten();
    entries.filter_map(|entry| fs::read_to_string(entry.path()).ok()).map(PathBuf::from).collect()
}

fn size(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let of = |entry: fs::DirEntry| match entry.metadata() {
        Ok(data) if data.is_dir() => size(&entry.path()),
        Ok(data) => data.len(),
        Err(_) => 0,
    };
    entries.map(of).sum()
}
