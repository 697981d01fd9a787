//! `splay experiment pack`: the experiment, its program and its results in one archive for reviewers.

mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueHint};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use splay_engines::failure::{Failure, print_status};
use splay_engines::input::program_files::read_file;

use crate::FileArgs;
use crate::check::CommandLine;
use crate::engine::Engine;
use crate::file::is_shipped;
use crate::loaded::Loaded;
use crate::report::{PLOT_ENDINGS, Report};
use crate::store::DEFINITIONS;
use crate::table::Format;
use sources::Sources;

/// Folder of the results in the archive.
pub const RESULTS: &str = "results";

/// File there with an [`Index`].
pub const INDEX: &str = "results/archive.json";

/// Results that belong into the archive, if they are there.
const TABLES: [&str; 7] = [
    "runs.csv",
    "samples.csv.gz",
    "counters.csv.gz",
    "instances.csv.gz",
    "traffic.csv.gz",
    "comparison.json",
    "report.html",
];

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
    /// The release that drew the plots. Archives of release 0.2.0 have none.
    #[serde(default)]
    pub packed_by: String,
    /// Names of the metrics, in the order of their columns in runs.csv.
    pub figures: Vec<String>,
    /// By run: the release that made it. Archives of release 0.2.0 have none.
    #[serde(default)]
    pub releases: BTreeMap<String, String>,
    /// By run: the path of its program, which errors of Lua contain. Shipped programs have none.
    #[serde(default)]
    pub program_names: BTreeMap<String, String>,
    /// The folder in the archive from which the programs find their files. `None`: they read none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_folder: Option<PathBuf>,
}

/// Puts the experiment, its program and its results into one archive.
pub fn pack(args: &PackArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let loaded = Loaded::open(&args.file, cli)?;
    let report = loaded.report()?;
    let missing = loaded.planned.len() - report.records.len();
    if missing > 0 {
        loaded.warn_of_changed_files();
        let message =
            format!("{missing} runs are missing: splay experiment run {}", args.file.file.display());
        return Err(Failure::NotFound(message));
    }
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
    let tables = report.table_files().into_iter().map(|(name, _)| name);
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
    let own = loaded.finished().filter(|(run, _)| !is_shipped(&run.app));
    let program_names =
        own.filter_map(|(_, record)| Some((record.id, record.command.get(2)?.clone()))).collect();
    let index = Index {
        experiment: file,
        definitions: DEFINITIONS,
        packed_by: env!("CARGO_PKG_VERSION").to_owned(),
        figures,
        releases,
        program_names,
        working_folder,
    };
    let versions =
        Vec::from_iter(BTreeSet::from_iter(index.releases.values().map(String::as_str))).join(" and ");
    let index = serde_json::to_vec_pretty(&index).expect("plain data always has a JSON form");
    files.insert(INDEX.into(), index);
    let is_repeated = experiment.engine == Engine::Sim;
    let table = report.summary(Format::Text)?.print(Format::Text);
    let readme = readme(&loaded.store.name(), &sources, &versions, is_repeated, &table);
    files.insert("README.md".into(), readme.into_bytes());
    for (path, content) in sources.files {
        if files.insert(path.clone(), content).is_some() {
            let message =
                format!("{}: the archive has a file of its own with this name: rename it", path.display());
            return Err(Failure::Usage(message));
        }
    }
    Ok(files)
}

fn readme(name: &str, sources: &Sources, versions: &str, is_repeated: bool, table: &str) -> String {
    let (file, command) = (sources.experiment.display(), sources.command());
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
    archive.into_inner()?.finish()?.sync_all()
}
