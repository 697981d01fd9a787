//! Collects the files from which the results of an experiment follow, and keeps the relative paths between them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use splay_common::failure::Failure;
use splay_common::program_files::{ProgramFiles, files_below, read_file};
use splay_common::shell::shell_line;
use splay_files::bundled::path_in_apps;
use splay_files::paths::without_parents;
use splay_files::snapshot;
use splay_reporters::warnings::warn;

use crate::report::{reference, user_metrics};
use crate::run::loaded::Loaded;

/// The user's files. All paths are those in the archive.
pub struct Sources {
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    pub experiment: PathBuf,
    /// The folder from which the programs find their files. `None`: they look for none.
    pub working_folder: Option<PathBuf>,
}

impl Sources {
    pub fn collect(loaded: &Loaded) -> Result<Sources, Failure> {
        let experiment = absolute(&loaded.experiment.path)?;
        let (mut paths, shipped) = named_files(loaded, &experiment)?;
        let named = paths.iter().map(|path| absolute(path)).collect::<Result<Vec<_>, _>>()?;
        let (read, looks_for_files) = read_files(loaded);
        let (mut outside, mut needs_working_folder) = (Vec::new(), false);
        for path in read {
            if named.contains(&absolute(&path)?) || shipped.iter().any(|app| is_within(app, &path)) {
                continue;
            }
            // Modules follow their program, wherever that is.
            let is_beside_program = |app: &&Path| app.is_absolute() && is_within(app, &path);
            needs_working_folder |= path.is_relative();
            if path.is_relative() || loaded.experiment.apps().iter().any(is_beside_program) {
                paths.push(path);
            } else {
                outside.push(path);
            }
        }
        warn_of_absolute_paths(&outside);

        let mut files = BTreeMap::new();
        for path in paths {
            files.insert(absolute(&path)?, read_file(&snapshot::locate(&path))?);
        }
        let current = absolute(Path::new("."))?;
        let folders = files.keys().filter_map(|path| path.parent());
        let root = common_folder(folders.chain(needs_working_folder.then_some(current.as_path())));
        let within = |path: &Path| path.strip_prefix(&root).unwrap_or(Path::new("")).to_owned();
        Ok(Sources {
            files: files.into_iter().map(|(path, content)| (within(&path), content)).collect(),
            experiment: within(&experiment),
            working_folder: looks_for_files.then(|| within(&current)),
        })
    }

    /// The shell command that repeats the experiment, from the top of the archive.
    pub fn command(&self) -> String {
        let folder = self.working_folder.as_deref().unwrap_or(Path::new(""));
        let up: PathBuf = folder.components().map(|_| Component::ParentDir).collect();
        let line =
            |words: &str, path: &Path| format!("{words} {}", shell_line(&[path.display().to_string()]));
        let run = line("splay experiment run", &up.join(&self.experiment));
        if up.as_os_str().is_empty() {
            return run;
        }
        // An archive has no empty folders.
        format!("{} && {} && {run}", line("mkdir -p", folder), line("cd", folder))
    }
}

/// The experiment's file and those that it names. The second list has the programs that come with the command instead.
fn named_files(loaded: &Loaded, file: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), Failure> {
    let experiment = &loaded.experiment;
    let (mut own, mut shipped) = (vec![experiment.path.clone()], Vec::new());
    for app in experiment.apps() {
        own.extend(experiment.metrics_file(app));
        // The name of an application is enough, unless the experiment comes with it.
        if path_in_apps(app).is_some() && !is_within(app, file) {
            shipped.push(app.to_owned());
            continue;
        }
        own.push(app.to_owned());
        let mut seen = BTreeSet::new();
        for (_, record) in
            loaded.finished().filter(|(run, record)| run.app == app && seen.insert(record.program.clone()))
        {
            if record.build.is_none() {
                // The record doesn't list the modules, so the archive gets those that the program requires now.
                let names = ProgramFiles::load(app)?.files.into_keys();
                own.extend(names.map(|name| app.with_file_name(name)).filter(|file| file.is_file()));
            } else if path_in_apps(app).is_some() {
                own.extend(
                    record.shipped.keys().map(|path| app.with_file_name(path)).filter(|file| file.is_file()),
                );
            }
        }
    }
    let inputs = loaded.inputs.iter().filter_map(|input| input.file.as_deref());
    for input in inputs.chain(reference::files(&experiment.plots)) {
        if input.is_absolute() {
            let message = format!("{}: an absolute path would not be found in the archive", input.display());
            return Err(Failure::Usage(message));
        }
        own.extend(files_below(&experiment.path.with_file_name(input))?);
    }
    Ok((own, shipped))
}

/// The files that the runs and the user's metrics have read, and whether they have looked for any.
fn read_files(loaded: &Loaded) -> (BTreeSet<PathBuf>, bool) {
    let (mut paths, mut looks_for_files) = (BTreeSet::new(), false);
    for (run, record) in loaded.finished() {
        let of_metrics = loaded.experiment.metrics_file(&run.app);
        let of_metrics = of_metrics.map(|file| (file, user_metrics::read_files(&loaded.store, &record)));
        for (program, files) in [(run.app.clone(), record.read_files)].into_iter().chain(of_metrics) {
            looks_for_files |= !files.is_empty();
            paths.extend(files.existing(&program));
        }
    }
    (paths, looks_for_files)
}

/// Such files stay out: a program would not find a copy, and they can be libraries or keys of the machine.
fn warn_of_absolute_paths(paths: &[PathBuf]) {
    let Some((first, others)) = paths.split_first() else { return };
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    warn(&format!(
        "the archive lacks the files that runs read by an absolute path: {}{others}",
        first.display()
    ));
}

/// The deepest folder that holds all these.
fn common_folder<'a>(mut folders: impl Iterator<Item = &'a Path>) -> PathBuf {
    let first = folders.next().unwrap_or(Path::new("/")).to_owned();
    folders.fold(first, |common, folder| {
        common.components().zip(folder.components()).take_while(|(a, b)| a == b).map(|(a, _)| a).collect()
    })
}

/// Whether a file is in the same folder as a program, or below it.
fn is_within(app: &Path, file: &Path) -> bool {
    absolute(app).ok().is_some_and(|app| app.parent().is_some_and(|folder| file.starts_with(folder)))
}

/// The absolute path without `..`.
fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    let whole =
        std::path::absolute(path).map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    Ok(without_parents(&whole))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_hold_in_the_archive() {
        let folders =
            ["/study/apps/chord", "/study/apps/chord/.."].map(|path| absolute(Path::new(path)).unwrap());
        assert_eq!(common_folder(folders[..1].iter().map(PathBuf::as_path)), Path::new("/study/apps/chord"));
        assert_eq!(common_folder(folders.iter().map(PathBuf::as_path)), Path::new("/study/apps"));
    }
}
