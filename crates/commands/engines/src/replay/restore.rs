//! Gives a replay the spec and the files of its recorded run, and says which program it runs.
//!
//! A recording contains its files, so it works anywhere. But users also replay in order to see whether an edit has changed the
//! run. So an edited Lua file beside the recording takes precedence, unless they pass `--saved`. "Beside" follows the recording:
//! after copying a project, it means the copy and not the original.

use std::io;
use std::path::{Path, PathBuf};

use splay_common::copies;
use splay_common::failure::{Failure, print_status};
use splay_common::program_files::{folder_of, read_file};
use splay_common::shipped::{self, released};
use splay_files::bundled::BUNDLED;
use splay_files::code;
use splay_files::saved::{self, RecordedFile};
use splay_files::snapshot::Content;
use splay_runtime::vm::error_names;

use crate::sim::args::SimArgs;
use crate::sim::recording::{Header, Trailer, short_list};
use crate::sim::release;
use crate::sim::spec::SimSpec;
use crate::spec::recorded_files::restore_bundled;

/// Puts the run's files into this command's snapshot. `recording` is absolute.
///
/// # Safety
/// The process has one thread: this changes its environment and its current folder.
pub unsafe fn restore(recording: &Path, header: &Header, only_saved: bool) -> Result<SimSpec, Failure> {
    if release::has_paths_in_errors(&header.version) {
        error_names::keep_paths();
    }
    let Some(Trailer { spec, written_to, .. }) = Trailer::read(recording)? else {
        if only_saved {
            return Err(Failure::Usage("--saved: this recording doesn't contain its program".to_owned()));
        }
        return from_command_line(recording, header);
    };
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
    let version = files.libraries.as_ref().unwrap_or(&spec.version);
    use_release(version, &files.bundled(), files.bundled_folder_of(&spec.common.app))?;
    code::rename_modules(files.renamed_modules.clone());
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

/// Restores a release's libraries and bundled files. `folder` is where the run found its application, if that was a bundled one.
fn use_release(version: &str, files: &released::Files, folder: Option<&Path>) -> Result<(), Failure> {
    released::use_libraries(version);
    restore_bundled(files, Path::new(BUNDLED))?;
    match folder {
        Some(folder) if folder != Path::new(BUNDLED) => restore_bundled(files, folder),
        _ => Ok(()),
    }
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

/// Reads a recording without a trailer. It needs the user's files, and gets the bundled ones of its release.
fn from_command_line(recording: &Path, header: &Header) -> Result<SimSpec, Failure> {
    let mut args = SimArgs::from_words(header.command_line.get(2..).unwrap_or_default()).map_err(|_| {
        let source =
            io::Error::new(io::ErrorKind::InvalidData, "its command line is not a valid `splay sim` command");
        Failure::Recording { path: recording.to_owned(), source }
    })?;
    args.world.common.seeding.chosen = Some(header.seed.seeding);
    // A schedule has ideal connections anyway, and refuses the option.
    if release::has_earlier_model(&header.version) && args.rules.schedule.is_none() {
        args.world.engine.network.use_ideal_tcp();
    }
    let bundled_folder = bundled_folder_of(header);
    let is_bundled = bundled_folder.is_some();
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
    if let Some(files) = released::files_of(&header.version) {
        args.world.common.app.clone_from(&header.app);
        use_release(&header.version, files, bundled_folder)?;
    } else {
        copies::use_helpers_of_their_release(&args.world.common.app);
    }
    let spec = SimSpec::simulated(&args)?;
    if !is_bundled {
        let path = std::path::absolute(&spec.common.app).map_err(Failure::Input)?;
        print_status(&format!("the recording doesn't contain its program, so {} runs", path.display()));
    }
    Ok(spec)
}

/// The folder in which the recorded run saw the bundled files, if its application is one of them.
fn bundled_folder_of(header: &Header) -> Option<&Path> {
    if shipped::path_in_apps(&header.app).is_some() {
        return Some(Path::new(BUNDLED));
    }
    // Up to release 0.6.0, a name such as `chord` stood for a file in the user's cache.
    let is_named = header.command_line.get(2).is_some_and(|argument| Path::new(argument) != header.app);
    is_named.then(|| folder_of(&header.app))
}
