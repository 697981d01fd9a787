//! Gives a replay the spec and the files of its recorded run, and says which program it runs.
//!
//! A recording contains its files, so it works anywhere. But users also replay in order to see whether an edit has changed the
//! run. So an edited Lua file beside the recording takes precedence, unless they pass `--saved`. "Beside" follows the recording:
//! after copying a project, it means the copy and not the original.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;
use splay_common::failure::{Failure, print_status};
use splay_common::program_files::read_file;
use splay_common::shipped;
use splay_files::saved::{self, RecordedFile};
use splay_files::snapshot::Content;

use super::other_release;
use crate::sim::args::SimArgs;
use crate::sim::recording::{Header, Trailer, short_list};
use crate::sim::spec::SimSpec;
use crate::spec::RELEASE;

/// Puts the run's files into this command's snapshot. `recording` is absolute.
///
/// # Safety
/// The process has one thread: this changes its environment and its current folder.
pub unsafe fn restore(recording: &Path, header: &Header, only_saved: bool) -> Result<SimSpec, Failure> {
    let Some(Trailer { spec, written_to, .. }) = Trailer::<Value>::read(recording)? else {
        // A command line only has a meaning with the flags and defaults of its release.
        if header.version != RELEASE {
            let problem = "the recording doesn't contain its program";
            return Err(Failure::NotRepeated(other_release::explain(&header.version, problem)));
        }
        if only_saved {
            return Err(Failure::Usage("--saved: this recording doesn't contain its program".to_owned()));
        }
        return from_command_line(recording, header);
    };
    let spec: SimSpec = serde_json::from_value(spec).map_err(|error| {
        let failure = Failure::Recording { path: recording.to_owned(), source: error.into() };
        other_release::attribute(&header.version, failure)
    })?;
    let files = spec.files.clone().unwrap_or_default();
    let then = spec.working_directory.clone().unwrap_or_default();
    let now = moved_folder(&then, &written_to, recording);
    enter(&now)?;
    let (mut edited, mut ignored) = (Vec::new(), Vec::new());
    for (path, file) in &files.own {
        let within = path.strip_prefix(&then).unwrap_or(path);
        let present = now.join(within);
        let is_beside = within.is_relative() || now == then;
        if is_beside && !matches!(file, RecordedFile::Large { .. }) && file.differs_from(&present) {
            if matches!(file, RecordedFile::Code(_)) && !only_saved {
                saved::restore(path, Content::Bytes(&read_file(&present)?))?;
                edited.push(within);
                continue;
            }
            ignored.push(within);
        }
        let next_to_recording = recording.with_file_name(path.file_name().unwrap_or_default());
        file.restore(path, &[present, next_to_recording, then.join(path)])?;
    }
    files.restore_bundled()?;
    print_status(&match short_list(edited) {
        Some(names) => format!(
            "{names} has changed since it was recorded; running your version (use --saved for the recorded one)"
        ),
        None => "running the program saved in the recording".to_owned(),
    });
    if let Some(names) = short_list(ignored) {
        print_status(&format!("not using the changes to {names}"));
    }
    // SAFETY: as promised by the caller.
    unsafe { files.restore_search_paths() };
    Ok(spec)
}

/// Where the run's working folder is now, if it has moved together with the recording.
fn moved_folder(then: &Path, written_to: &Path, recording: &Path) -> PathBuf {
    if written_to == recording && then.is_dir() {
        return then.to_owned();
    }
    let within = written_to.strip_prefix(then).ok().filter(|within| recording.ends_with(within));
    let depth = within.map_or(1, |within| within.components().count());
    recording.ancestors().nth(depth).unwrap_or(then).to_owned()
}

#[allow(clippy::disallowed_methods)] // nothing else is done in this process, and no thread runs yet
fn enter(folder: &Path) -> Result<(), Failure> {
    std::env::set_current_dir(folder).map_err(|source| Failure::Folder { path: folder.to_owned(), source })
}

/// Reads the recording of a killed run, which has no trailer. It needs the user's files.
fn from_command_line(recording: &Path, header: &Header) -> Result<SimSpec, Failure> {
    let args = SimArgs::from_words(header.command_line.get(2..).unwrap_or_default()).map_err(|_| {
        let source =
            io::Error::new(io::ErrorKind::InvalidData, "its command line is not a valid `splay sim` command");
        Failure::Recording { path: recording.to_owned(), source }
    })?;
    let is_bundled = shipped::path_in_apps(&header.app).is_some();
    let then = header.working_directory.clone().unwrap_or_default();
    let scenario = &args.world.common;
    let topology = args.world.engine.network.topology().map(PathBuf::from);
    let landmark = if is_bundled {
        [&scenario.faults, &scenario.churn, &args.rules.schedule, &topology].into_iter().flatten().next()
    } else {
        Some(&header.app)
    };
    // Such a recording doesn't say where it was written, so look for one of the run's files around it.
    let beside = recording
        .ancestors()
        .find(|folder| landmark.is_some_and(|file| file.is_relative() && folder.join(file).is_file()));
    match beside {
        Some(folder) if !recording.starts_with(&then) => enter(folder)?,
        _ if then.is_dir() => enter(&then)?,
        _ => {}
    }
    let spec = SimSpec::simulated(&args)?;
    if !is_bundled {
        let path = std::path::absolute(&spec.common.app).map_err(Failure::Input)?;
        print_status(&format!("the recording doesn't contain its program, so {} runs", path.display()));
    }
    Ok(spec)
}
