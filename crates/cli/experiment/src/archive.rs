//! `splay experiment pack`: the experiment, its program and its results in one archive for reviewers.

mod expansion;
mod sources;
pub mod verify;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueHint};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use splay_common::failure::{Failure, print_status};
use splay_common::program_files::{files_below, read_file};
use splay_common::shipped;
use splay_engines::report::loaded_program::sha256;
use splay_reporters::warnings::note;

use crate::file::engine::Engine;
use crate::metrics::row::{DEFINITIONS, WholeRun};
use crate::report::table::Format;
use crate::report::{PLOT_ENDINGS, Report};
use crate::run::check::CommandLine;
use crate::run::loaded::Loaded;
use crate::run::machines::Choice;
use crate::run::selection::Selection;
use crate::run::warnings;
use crate::store::provenance::RELEASE;
use crate::{FileArgs, StoredRuns, runs_are};
use sources::Sources;

/// Folder of the results in the archive.
pub const RESULTS: &str = "results";

/// File there with an [`Index`].
pub const INDEX: &str = "results/archive.json";

/// Folder there with the shipped files that the runs have loaded. Each version of a program has its own folder.
const SHIPPED: &str = "results/shipped";

/// Results that belong into the archive, if they are there.
const TABLES: [&str; 12] = [
    "runs.csv",
    "checks.csv",
    "samples.csv.gz",
    "counters.csv.gz",
    "instances.csv.gz",
    "traffic.csv.gz",
    "drops.csv.gz",
    "wire.csv.gz",
    "fault_times.csv.gz",
    "sessions.csv.gz",
    "comparison.json",
    "report.html",
];

#[derive(Debug, Args)]
pub struct PackArgs {
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    stored: StoredRuns,
    /// Write the archive to this file [default: the experiment's name plus .tar.gz].
    #[arg(long, short, value_name = "FILE.tar.gz", value_hint = ValueHint::FilePath)]
    output: Option<PathBuf>,
}

/// What the results in an archive are. Readers have to allow for the fields that older archives lack.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Index {
    /// The experiment's file in the archive.
    pub experiment: String,
    /// See [`DEFINITIONS`].
    pub definitions: u32,
    /// The release that drew the plots.
    #[serde(default)]
    pub packed_by: String,
    /// Names of the metrics, in the order of their columns in runs.csv.
    pub figures: Vec<String>,
    /// By run: the release that made it.
    #[serde(default)]
    pub releases: BTreeMap<String, String>,
    /// By run: the path under which its program saw itself. Programs that the experiment selects by a bundled name have none.
    #[serde(default)]
    pub program_names: BTreeMap<String, String>,
    /// The folder in the archive from which the programs find their files. `None`: they read none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_folder: Option<PathBuf>,
    /// The build that drew the plots.
    pub packed_by_build: Option<String>,
    /// By run, for those that record it: how it was made.
    #[serde(default)]
    pub runs: BTreeMap<String, ArchivedRun>,
    /// By the hash of a program: the shipped files among those that it has loaded, by their path in apps/.
    #[serde(default)]
    pub shipped: BTreeMap<String, Vec<String>>,
    /// The SHA-256 of every file but the README and the experiment's file, whose wording an author may improve.
    #[serde(default)]
    pub checksums: BTreeMap<String, String>,
    /// By run, if a plot or table has another warm-up than runs.csv.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub whole_runs: BTreeMap<String, WholeRun>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ArchivedRun {
    pub build: String,
    pub mode: Option<String>,
}

/// The place of a shipped file in an archive.
pub fn shipped_file(program: &str, path_in_apps: &str) -> PathBuf {
    Path::new(SHIPPED).join(program.get(..12).unwrap_or(program)).join(path_in_apps)
}

/// Puts the experiment, its program and its results into one archive.
pub fn pack(args: &PackArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let loaded = Loaded::open(&args.file, &Selection::default(), Choice::Stored(&args.stored), cli)?;
    loaded.refuse_damaged_runs()?;
    let mut report = loaded.report()?;
    let missing = loaded.planned.len() - report.records.len();
    // No command could complete another release's sweep, so it's packed as it is.
    if missing > 0 && (loaded.store.release.is_none() || report.records.is_empty()) {
        loaded.warn_of_changed_files();
        let message =
            format!("{} missing: splay experiment run {}", runs_are(missing), args.file.file.display());
        return Err(Failure::NotFound(message));
    }
    report.warnings = warnings::print(loaded.warnings(&report.records)?, warnings::of_runs(&report.records));
    report.write(false)?;
    let name = loaded.store.name();
    let output = args.output.clone().unwrap_or_else(|| PathBuf::from(format!("{name}.tar.gz")));
    let files = files_of(&loaded, &report)?;
    write_archive(&output, &name, &files)
        .map_err(|source| Failure::Write { path: output.clone(), source })?;
    print_status(&format!("{} files in {}", files.len(), output.display()));
    Ok(ExitCode::SUCCESS)
}

/// All files of the archive by their paths in it.
fn files_of(loaded: &Loaded, report: &Report<'_>) -> Result<BTreeMap<PathBuf, Vec<u8>>, Failure> {
    let experiment = &loaded.experiment;
    let sources = Sources::collect(loaded)?;
    let mut files = BTreeMap::new();
    let plots = (1..=experiment.plots.len())
        .flat_map(|number| PLOT_ENDINGS.map(|ending| format!("plot-{number}.{ending}")));
    let tables = report.table_files()?.into_iter().map(|(name, _)| name);
    for result in TABLES.map(str::to_owned).into_iter().chain(plots).chain(tables) {
        let path = loaded.store.folder().join(&result);
        if path.is_file() {
            files.insert(Path::new(RESULTS).join(result), read_file(&path)?);
        }
    }
    let figures = report.metric_names().into_iter().map(str::to_owned).collect();
    let releases = report.records.iter().map(|record| (record.id.clone(), record.version.clone())).collect();
    let (file, working_folder) =
        (sources.experiment.to_string_lossy().into_owned(), sources.working_folder.clone());
    let mut program_names = BTreeMap::new();
    for (run, record) in loaded.finished() {
        let name = match shipped::path_in_apps(&run.app) {
            None => record.command.get(2).cloned(),
            // The archive of a bundled experiment contains its program, like that of any other.
            Some(path) if shipped::path_in_apps(&experiment.path).is_some() => {
                Some(shipped::path_of(path).display().to_string())
            }
            Some(_) => None,
        };
        program_names.extend(name.map(|name| (record.id, name)));
    }
    let mut index = Index {
        experiment: file,
        definitions: DEFINITIONS,
        packed_by: RELEASE.to_owned(),
        figures,
        releases,
        program_names,
        working_folder,
        packed_by_build: Some(loaded.store.build.id.clone()),
        runs: BTreeMap::new(),
        shipped: BTreeMap::new(),
        checksums: BTreeMap::new(),
        whole_runs: BTreeMap::new(),
    };
    if experiment.has_other_warm_ups() {
        index
            .whole_runs
            .extend(report.records.iter().map(|record| (record.id.clone(), record.whole_run.clone())));
    }
    add_shipped_files(loaded, &mut index, &mut files)?;
    for (path, content) in files.iter().chain(&sources.files).filter(|(path, _)| **path != sources.experiment)
    {
        index.checksums.insert(path.to_string_lossy().into_owned(), sha256(content));
    }
    let versions =
        Vec::from_iter(BTreeSet::from_iter(index.releases.values().map(String::as_str))).join(" and ");
    let index = serde_json::to_vec_pretty(&index).expect("plain data always has a JSON form");
    files.insert(INDEX.into(), index);
    let is_repeated = loaded.engines().contains(&Engine::Sim);
    let table = report.summary(Format::Text)?.print(Format::Text);
    let readme = readme(&loaded.store.name(), &sources, &versions, is_repeated, &table);
    files.insert("README.md".into(), readme.into_bytes());
    for (path, content) in sources.files {
        if files.insert(path.clone(), content).is_some() {
            let message = format!("{}: the archive reserves this name; rename the file", path.display());
            return Err(Failure::Usage(message));
        }
    }
    Ok(files)
}

/// Packs the shipped files in the versions that the runs have loaded.
fn add_shipped_files(
    loaded: &Loaded,
    index: &mut Index,
    files: &mut BTreeMap<PathBuf, Vec<u8>>,
) -> Result<(), Failure> {
    let mut unlisted = BTreeSet::new();
    for (run, record) in loaded.finished() {
        let Some(build) = record.build else {
            unlisted.insert(record.version);
            continue;
        };
        index.runs.insert(record.id, ArchivedRun { build, mode: record.mode });
        if record.shipped.is_empty() || index.shipped.contains_key(&record.program) {
            continue;
        }
        let folder = loaded.store.versions_folder(run).join(&record.program);
        let copies =
            files_below(&folder)?.iter().map(|file| read_file(file)).collect::<Result<Vec<_>, _>>()?;
        for (path, hash) in &record.shipped {
            let copy = copies.iter().find(|copy| sha256(copy) == *hash);
            let copy = copy.ok_or_else(|| {
                Failure::NotFound(format!("{}: the copy of {path} is damaged", folder.display()))
            })?;
            files.insert(shipped_file(&record.program, path), copy.clone());
        }
        index.shipped.insert(record.program, record.shipped.into_keys().collect());
    }
    for release in unlisted {
        note(&format!(
            "release {release} kept no copies of shipped protocols; if its runs use any, only that release repeats them exactly"
        ));
    }
    Ok(())
}

fn readme(name: &str, sources: &Sources, versions: &str, is_repeated: bool, table: &str) -> String {
    let (file, command) = (sources.experiment.display(), sources.command());
    let verify = if is_repeated {
        "
Repeat ten of the simulations, and compare their recordings and metrics with these:

    splay experiment verify . --count 10
"
    } else {
        ""
    };
    format!(
        "# {name}

`{file}` describes the experiment. `results/` has the report, each plot with its data, a row for each run in `runs.csv`,
and the samples and counters of all runs. Any shipped Lua files that the runs loaded are in `results/shipped/`. splay {versions} executed the runs.
{verify}
Repeat the whole experiment:

    {command}

## Results

```text
{table}```
"
    )
}

fn write_archive(output: &Path, name: &str, files: &BTreeMap<PathBuf, Vec<u8>>) -> std::io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(output)?, Compression::default()));
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        // The same results give the same archive.
        header.set_mtime(0);
        archive.append_data(&mut header, Path::new(name).join(path), &content[..])?;
    }
    let file = archive.into_inner()?.finish()?;
    if file.metadata()?.is_file() {
        expansion::pad(output)?;
    }
    file.sync_all()
}
