//! Makes sure that a detached command sees the same inputs as it would on the user's machine.
//!
//! Only the working folder is copied, but a file outside it may still be available through a shared file system. So the user's
//! machine hashes the files that a sweep names, and the first machine compares its own before the sweep starts.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Component, Path, PathBuf};

use splay_common::failure::Failure;
use splay_files::paths::without_parents;
use splay_files::snapshot;
use xxhash_rust::xxh3::Xxh3;

use crate::detached_plan::{self, Input, Plan};

fn is_inside(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// Whether this command is detached, and so can't tell if the user's machine has the file.
pub fn is_outside_copy(path: &Path) -> bool {
    detached_plan::folder().is_some() && !is_inside(path)
}

/// The files and folders that the command names or has read, as far as they're in the working folder, and relative to it.
pub fn needed(
    named: &BTreeSet<PathBuf>,
    arguments: &BTreeSet<PathBuf>,
    working_folder: &Path,
) -> BTreeSet<PathBuf> {
    let mut needed = BTreeSet::new();
    let files = arguments.iter().filter(|path| working_folder.join(path).is_file());
    for path in named.iter().chain(files).chain(&snapshot::fixed_files()) {
        let absolute = without_parents(&working_folder.join(path));
        // `--file .` mustn't send everything.
        if let Ok(relative) = absolute.strip_prefix(working_folder)
            && relative.file_name().is_some()
            && absolute.exists()
        {
            needed.insert(relative.to_owned());
        }
    }
    needed
}

/// Refuses the paths on the command line that the copy of the working folder won't have.
pub fn check_paths(runs: &Path) -> Result<(), Failure> {
    let words: Vec<String> =
        std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let named = words.iter().map(|word| Path::new(word.split_once('=').map_or(&**word, |(_, value)| value)));
    let mut paths = named.filter(|path| path.file_name().is_some() && path.exists()).chain([runs]);
    match paths.find(|path| !is_inside(path)) {
        None => Ok(()),
        Some(path) => Err(Failure::Usage(format!(
            "--detach copies only the working folder, so {} has to be a relative path within it",
            path.display()
        ))),
    }
}

/// The environment variables that were set when the user detached this command, but that it hasn't inherited.
pub fn unsent_variables() -> BTreeSet<String> {
    Plan::own().map(|plan| plan.unsent_variables).unwrap_or_default()
}

/// Skips the paths that name nothing on this machine. A word such as `target` can match an excluded folder by coincidence, so
/// folders only count if they're outside the working folder.
pub fn describe_all(paths: &BTreeSet<PathBuf>) -> Vec<Input> {
    let named =
        paths.iter().filter(|path| path.file_name().is_some() && (path.is_file() || !is_inside(path)));
    named.filter_map(|path| describe(path).ok()).collect()
}

fn describe(path: &Path) -> io::Result<Input> {
    if !path.metadata()?.is_file() {
        return Ok(Input { path: path.into(), hash: None });
    }
    let (mut file, mut hasher) = (BufReader::new(File::open(path)?), Xxh3::new());
    while let part @ [_, ..] = file.fill_buf()? {
        hasher.update(part);
        let length = part.len();
        file.consume(length);
    }
    Ok(Input { path: path.into(), hash: Some(hasher.digest()) })
}

/// Runs on the first machine.
pub fn compare(inputs: &[Input]) -> Result<(), Failure> {
    for input in inputs {
        let problem = match describe(input.path.as_ref()) {
            Ok(here) if here == *input => continue,
            Ok(_) => "differs from your copy",
            Err(_) => "is missing",
        };
        return Err(Failure::Usage(format!("{} {problem}", input.path.display())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_makes_a_file_needed_but_not_a_folder() {
        let study = tempfile::tempdir().unwrap();
        for folder in ["data", "private"] {
            std::fs::create_dir(study.path().join(folder)).unwrap();
        }
        std::fs::write(study.path().join("trace"), "").unwrap();
        let paths = |names: &[&str]| names.iter().map(PathBuf::from).collect::<BTreeSet<_>>();
        let needed = needed(&paths(&["data"]), &paths(&["private", "trace", "7"]), study.path());
        assert_eq!(needed, paths(&["data", "trace"]));
    }
}
