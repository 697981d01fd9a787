//! `splay experiment pack`: the experiment, its program and its results in one archive for reviewers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueHint};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use splay_engines::failure::{Failure, print_status};
use splay_engines::input::program_files::{ProgramFiles, read_file};

use crate::check::CommandLine;
use crate::engine::Engine;
use crate::file::is_shipped;
use crate::loaded::Loaded;
use crate::report::Report;
use crate::store::DEFINITIONS;
use crate::table::aligned;
use crate::{FileArgs, reference};

/// Folder of the results in the archive.
pub const RESULTS: &str = "results";

/// File there with an [`Index`].
pub const INDEX: &str = "results/archive.json";

/// Results that belong into the archive, if they are there.
const TABLES: [&str; 5] =
    ["runs.csv", "samples.csv.gz", "counters.csv.gz", "instances.csv.gz", "report.html"];

#[derive(Debug, Args)]
pub struct PackArgs {
    #[command(flatten)]
    file: FileArgs,
    /// Write the archive to this file [default: the experiment's name, with .tar.gz].
    #[arg(long, short, value_name = "FILE.tar.gz", value_hint = ValueHint::FilePath)]
    output: Option<PathBuf>,
}

/// What the results in an archive are. Archives of release 0.1.0 have none.
#[derive(Debug, Serialize, Deserialize)]
pub struct Index {
    /// The experiment's file in the archive.
    pub experiment: String,
    /// See [`DEFINITIONS`].
    pub definitions: u32,
    /// Names of the metrics, in the order of their columns in runs.csv.
    pub figures: Vec<String>,
    /// By run: the release that made it. Archives of release 0.2.0 have none.
    #[serde(default)]
    pub releases: BTreeMap<String, String>,
}

/// Files for an archive, by their absolute paths.
#[derive(Default)]
struct Files(BTreeMap<PathBuf, Vec<u8>>);

impl Files {
    /// Reads a file, unless it is there.
    fn add(&mut self, path: &Path) -> Result<PathBuf, Failure> {
        let path = absolute(path)?;
        if !self.0.contains_key(&path) {
            self.0.insert(path.clone(), read_file(&path)?);
        }
        Ok(path)
    }

    /// The folder that holds all of them.
    fn common_folder(&self) -> PathBuf {
        let mut folders = self.0.keys().filter_map(|path| path.parent());
        let first = folders.next().unwrap_or(Path::new("/")).to_owned();
        folders.fold(first, |common, folder| {
            common.components().zip(folder.components()).take_while(|(a, b)| a == b).map(|(a, _)| a).collect()
        })
    }
}

/// Whether an experiment's file is in the same folder as a program, or below it.
fn is_within(app: &Path, file: &Path) -> bool {
    absolute(app).ok().is_some_and(|app| app.parent().is_some_and(|folder| file.starts_with(folder)))
}

/// The absolute path without `..`.
fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    let whole =
        std::path::absolute(path).map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    Ok(whole.components().fold(PathBuf::new(), |mut path, part| {
        match part {
            Component::ParentDir => drop(path.pop()),
            part => path.push(part),
        }
        path
    }))
}

/// Puts the experiment, its program and its results into one archive.
pub fn pack(args: &PackArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let loaded = Loaded::open(&args.file, cli)?;
    let report = loaded.report()?;
    let missing = loaded.planned.len() - report.records.len();
    if missing > 0 {
        let message =
            format!("{missing} runs are missing: splay experiment run {}", args.file.file.display());
        return Err(Failure::NotFound(message));
    }
    report.write()?;
    let name = loaded.store.name();
    let output = args.output.clone().unwrap_or_else(|| PathBuf::from(format!("{name}.tar.gz")));
    let files = files_of(&loaded, &report)?;
    write_archive(&output, &name, &files)
        .map_err(|source| Failure::Write { path: output.clone(), source })?;
    print_status(&format!("{} files in {}", files.len(), output.display()));
    Ok(ExitCode::SUCCESS)
}

/// All files of the archive by their paths in it.
fn files_of(loaded: &Loaded, report: &Report<'_>) -> Result<BTreeMap<String, Vec<u8>>, Failure> {
    let experiment = &loaded.experiment;
    let folder = experiment.path.parent().unwrap_or(Path::new(""));
    let mut own = Files::default();
    let file = own.add(&experiment.path)?;
    for app in experiment.apps() {
        // The name of an application is enough, unless the experiment comes with it.
        if !is_shipped(app) || is_within(app, &file) {
            let below = app.parent().unwrap_or(Path::new(""));
            for path in ProgramFiles::load(app)?.files.keys() {
                own.add(&below.join(path))?;
            }
        }
    }
    let inputs = loaded.inputs.iter().filter_map(|input| input.file.as_deref());
    for input in inputs.chain(reference::files(&experiment.plots)) {
        if input.is_absolute() {
            let message = format!("{}: an absolute path would not be found in the archive", input.display());
            return Err(Failure::Usage(message));
        }
        own.add(&folder.join(input))?;
    }
    if let Some(figures) = experiment.metrics_file() {
        own.add(&figures)?;
    }
    let root = own.common_folder();
    let within = |path: &Path| path.strip_prefix(&root).unwrap_or(path).to_string_lossy().into_owned();
    let file = within(&file);
    let mut files: BTreeMap<String, Vec<u8>> =
        own.0.into_iter().map(|(path, content)| (within(&path), content)).collect();

    let plots = (1..=experiment.plots.len())
        .flat_map(|number| ["svg", "pdf", "csv"].map(|ending| format!("plot-{number}.{ending}")));
    for result in TABLES.map(str::to_owned).into_iter().chain(plots) {
        let path = loaded.store.folder().join(&result);
        if path.is_file() {
            files.insert(format!("{RESULTS}/{result}"), read_file(&path)?);
        }
    }
    let figures = report.metric_names().into_iter().map(str::to_owned).collect();
    let releases = report.records.iter().map(|record| (record.id.clone(), record.version.clone())).collect();
    let index = Index { experiment: file.clone(), definitions: DEFINITIONS, figures, releases };
    let versions =
        Vec::from_iter(BTreeSet::from_iter(index.releases.values().map(String::as_str))).join(" and ");
    let index = serde_json::to_vec_pretty(&index).expect("plain data always has a JSON form");
    files.insert(INDEX.to_owned(), index);
    let is_repeated = experiment.engine == Engine::Sim;
    let readme = readme(&loaded.store.name(), &file, &versions, is_repeated, &aligned(&report.table()));
    files.insert("README.md".to_owned(), readme.into_bytes());
    Ok(files)
}

fn readme(name: &str, file: &str, versions: &str, is_repeated: bool, table: &str) -> String {
    let verify = if is_repeated {
        "
Repeat ten of the runs, and compare their recordings and metrics with these:

    splay experiment verify . --runs 10
"
    } else {
        ""
    };
    format!(
        "# {name}

`{file}` describes the experiment. `results/` has the report, each plot with its data, a row for each run in `runs.csv`,
and the samples and counters of all runs. splay {versions} executed the runs.
{verify}
Repeat the whole experiment:

    splay experiment run {file}

## Results

```text
{table}```
"
    )
}

fn write_archive(output: &Path, name: &str, files: &BTreeMap<String, Vec<u8>>) -> std::io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(output)?, Compression::default()));
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        // The same results give the same archive.
        header.set_mtime(0);
        archive.append_data(&mut header, Path::new(name).join(path), &content[..])?;
    }
    archive.into_inner()?.finish()?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_hold_in_the_archive() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("apps/chord")).unwrap();
        for name in ["apps/chord.lua", "apps/chord/path.toml"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let mut files = Files::default();
        files.add(&folder.path().join("apps/chord/path.toml")).unwrap();
        assert_eq!(files.common_folder(), folder.path().join("apps/chord"));
        files.add(&folder.path().join("apps/chord/../chord.lua")).unwrap();
        assert_eq!((files.common_folder(), files.0.len()), (folder.path().join("apps"), 2));
    }
}
