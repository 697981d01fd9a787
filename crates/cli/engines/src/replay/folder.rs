//! Finds the recording for `splay replay FOLDER`.
//!
//! A hunt or an exploration stores one with its results. A plain simulation only stores its options and its recording's hash, so
//! it's simulated again, and the new recording counts if it has that hash.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use splay_common::failure::{Failure, print_status};
use splay_common::temporary::TemporaryFolder;
use splay_reporters::results::{read, read_if_present};

use super::other_release;
use crate::sim::run_reporter::SIMULATION;
use crate::sim::saved_failure::RECORDING;
use crate::sim::spec::SimSpec;
use crate::sim::task::SimTask;
use crate::spec::RELEASE;

pub enum Found {
    Stored(PathBuf),
    /// A new recording, and the folder that contains it.
    Remade(PathBuf, TemporaryFolder),
}

/// The part of simulation.json that identifies a run. Some releases have no hash of the results.
#[derive(PartialEq, Deserialize)]
struct Hashes {
    recording: String,
    results: Option<String>,
}

/// The part of options.json that every release writes.
#[derive(Deserialize)]
struct Origin {
    version: String,
}

/// `folder` contains the results of one command, or is `runs/APP`.
pub fn find_recording(folder: &Path) -> Result<Found, Failure> {
    let latest = folder.join("latest");
    let folder = if latest.is_dir() { &latest } else { folder };
    let stored = folder.join(RECORDING);
    if stored.is_file() {
        return Ok(Found::Stored(stored));
    }
    match read_if_present(&folder.join(SIMULATION))? {
        Some(original) => record_again(folder, &original),
        None => {
            let reason = "this folder has neither a single simulation nor a violation that a search found";
            Err(Failure::Read { path: folder.to_owned(), source: std::io::Error::other(reason) })
        }
    }
}

fn record_again(folder: &Path, original: &Hashes) -> Result<Found, Failure> {
    let options = folder.join("options.json");
    let Origin { version } = read(&options)?;
    let not_repeated = |problem| Failure::NotRepeated(other_release::explain(&version, problem));
    let spec = match read(&options) {
        Ok(spec) => SimSpec { version: RELEASE.to_owned(), ..spec },
        Err(_) if version != RELEASE => return Err(not_repeated("this release doesn't support its options")),
        Err(error) => return Err(error.into()),
    };
    print_status(&format!("{} has no recording, so simulating the run again", folder.display()));
    let temporary = TemporaryFolder::create("replay")?;
    let (recording, runs) = (temporary.path().join("run.rec"), temporary.path().join("runs"));
    let result = runs.join(&spec.name).join("latest").join(SIMULATION);
    let working_folder = spec.working_directory.clone().filter(|folder| folder.is_dir());
    let task =
        SimTask { record: Some(recording.clone()), is_repetition: true, ..SimTask::quiet(spec, &runs) };
    let mut command = task.command()?;
    command.current_dir(working_folder.unwrap_or_else(|| ".".into()));
    // Its status doesn't matter, because the original run may have failed too.
    command.status().map_err(Failure::system("start a simulation"))?;
    if read_if_present(&result)?.as_ref() != Some(original) {
        return Err(not_repeated(
            "the run differs from the original, perhaps because its files or SPLAY have changed; \
             to keep a run together with its files, use `splay sim --record`",
        ));
    }
    Ok(Found::Remade(recording, temporary))
}
