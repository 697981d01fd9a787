//! `splay experiment verify`: repeats some runs of an archive, and shows that the program makes its results. Recordings,
//! samples and metrics of these runs have to be the same, and tables and plots have to follow from those of all runs.
//!
//! Runs of releases 0.1.0 and 0.2.0 are repeated with `--tcp ideal`, and with the latency that those releases
//! gave a message to oneself. If such a run differs, the command names its release and ends with status 1.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueHint};
use flate2::read::{GzDecoder, MultiGzDecoder};
use rand::seq::IteratorRandom;
use splay_engines::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_engines::input::program_files::read_file;
use splay_engines::report::options::shell_line;
use splay_engines::sim::release;
use splay_engines::temporary::TemporaryFolder;
use splay_report::results::read_json;
use splay_report::traffic;

use crate::archive::{INDEX, Index, RESULTS};
use crate::check::CommandLine;
use crate::engine::Engine;
use crate::file::Experiment;
use crate::loaded::Loaded;
use crate::location::Location;
use crate::metrics::{self, OF_ENGINE};
use crate::parts;
use crate::plan::PlannedRun;
use crate::read_files::ReadFiles;
use crate::report::Report;
use crate::runner::{Runner, Signals, default_jobs};
use crate::store::{DEFINITIONS, RunRecord, Store};
use crate::table::Format;
use crate::tables;
use crate::variant::Variant;

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Archive of `splay experiment pack`, or the folder that it was unpacked to.
    #[arg(value_name = "ARCHIVE", value_hint = ValueHint::AnyPath)]
    archive: PathBuf,
    /// Repeat N random runs.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Hide the progress: a line on a terminal, or a line every minute in a log.
    #[arg(long)]
    no_progress: bool,
}

/// Greatest relative difference between two computations of a metric.
const TOLERANCE: f64 = 1e-9;

/// Columns before the factors in the runs.csv of release 0.1.0.
const FIRST_RELEASE_COLUMNS: usize = 7;

pub fn verify(verify: &VerifyArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let temporary = TemporaryFolder::create("verify")?;
    let folder = if verify.archive.is_dir() {
        verify.archive.clone()
    } else {
        unpack(&verify.archive, temporary.path())?
    };
    let archived = Archived::open(&folder)?;
    let runs = temporary.path().join("runs");
    let mut store = Store::new(&runs, "repeated");
    store.working_folder.path = archived.working_folder()?;
    let mut file = folder.join(&archived.experiment);
    if store.working_folder.path.is_some() {
        file = std::path::absolute(&file).map_err(|source| Failure::Read { path: file, source })?;
    }
    let mut experiment = match archived.index {
        Some(_) => Experiment::load(&file, Variant::default())?,
        None => Experiment::load_without_plots(&file)?,
    };
    experiment.archived_metrics.extend(archived.index.iter().flat_map(|index| index.figures.clone()));
    let mut loaded = Loaded::of(experiment, store, cli)?;
    loaded.follow_seeding(|_, run| archived.rows.contains_key(&run.id))?;
    if loaded.experiment.engine != Engine::Sim {
        let message = "only simulations repeat exactly: these runs used real sockets";
        return Err(Failure::Usage(message.to_owned()));
    }
    for run in loaded.planned.iter_mut().filter(|run| archived.earlier_release(&run.id).is_some()) {
        run.options.push(release::EARLIER_NETWORK.to_owned());
        run.has_plain_seed = true;
    }
    for run in &mut loaded.planned {
        let name = archived.index.as_ref().and_then(|index| index.program_names.get(&run.id));
        run.options.extend(name.map(|name| format!("--program-name={name}")));
    }
    let known = loaded.planned.iter().filter(|run| archived.rows.contains_key(&run.id));
    let chosen: Vec<&PlannedRun> = known.sample(&mut rand::rng(), verify.runs as usize);
    if chosen.is_empty() {
        let message = "results/runs.csv has none of the runs that the program and the experiment file describe: \
                       they were changed after the runs";
        return Err(Failure::NotFound(message.to_owned()));
    }
    let signals = Signals::listen()?;
    let jobs = default_jobs(Engine::Sim);
    let runner = Runner {
        loaded: &loaded,
        jobs,
        awaits_others: true,
        from_start: true,
        show_progress: !verify.no_progress,
        signals: &signals,
        check_first: |_| Ok(Vec::new()),
    };
    if runner.execute(&chosen, &mut Location::Here)?.was_interrupted {
        return Ok(ExitCode::from(STATUS_INTERRUPTED));
    }
    let now = loaded.report()?;
    let parts = archived.store(&temporary.path().join("archived"))?;
    let mut different = 0;
    // By release: the runs that differ and had another model.
    let mut corrected: BTreeMap<&str, u32> = BTreeMap::new();
    for run in &chosen {
        let record = now.records.iter().find(|record| record.id == run.id);
        if let Some(what) = archived.difference(record, &loaded, &parts) {
            match archived.earlier_release(&run.id) {
                Some(version) => *corrected.entry(version).or_default() += 1,
                None => different += 1,
            }
            print_status(&format!("{what}: {}", shell_line(&loaded.words(run))));
        }
    }
    let wrong = archived.wrong_results(&loaded, &parts)?;
    wrong.iter().for_each(|what| print_status(what));
    for (version, runs) in &corrected {
        print_status(&release::explain(version, &format!("{runs} of the runs above")));
    }
    let changed: u32 = corrected.values().sum();
    print_status(&format!(
        "{} of {} runs repeated: {}",
        chosen.len(),
        loaded.planned.len(),
        match (different, wrong.len()) {
            (0, 0) if changed > 0 => format!("the corrected model changes {changed}"),
            (0, files) if changed > 0 => {
                format!(
                    "the corrected model changes {changed}, and {files} files do not follow from the archived runs"
                )
            }
            (0, 0) => "every recording is the same, and so is every metric".to_owned(),
            (0, files) => format!("they are the same, but {files} files do not follow from them"),
            (runs, _) => format!("{runs} differ"),
        }
    ));
    let is_right = different == 0 && changed == 0 && wrong.is_empty();
    Ok(ExitCode::from(if is_right { 0 } else { STATUS_INSTANCE_FAILED }))
}

/// The results in an archive.
struct Archived {
    folder: PathBuf,
    /// The experiment's file, relative to the folder.
    experiment: PathBuf,
    /// `None`: release 0.1.0 has made it.
    index: Option<Index>,
    columns: Vec<String>,
    /// Rows of runs.csv by run.
    rows: BTreeMap<String, Vec<String>>,
}

impl Archived {
    fn open(folder: &Path) -> Result<Archived, Failure> {
        let path = folder.join(INDEX);
        let index: Option<Index> = match fs::read(&path) {
            Ok(text) => Some(
                serde_json::from_slice(&text)
                    .map_err(|error| Failure::Read { path: path.clone(), source: error.into() })?,
            ),
            Err(_) => None,
        };
        if index.as_ref().is_some_and(|index| index.definitions > DEFINITIONS) {
            let message = format!("{}: a later version of splay has made this archive", folder.display());
            return Err(Failure::Usage(message));
        }
        let experiment = match &index {
            Some(index) => PathBuf::from(&index.experiment),
            None => experiment_in(folder)?,
        };
        let path = folder.join(RESULTS).join("runs.csv");
        let failed = |error: csv::Error| Failure::Read { path: path.clone(), source: error.into() };
        let mut reader = csv::Reader::from_path(&path).map_err(failed)?;
        let texts = |row: &csv::StringRecord| row.iter().map(str::to_owned).collect::<Vec<_>>();
        let columns = texts(reader.headers().map_err(failed)?);
        let rows = reader.records().map(|row| row.map(|row| (row[0].to_owned(), texts(&row))));
        let rows = rows.collect::<Result<_, _>>().map_err(failed)?;
        Ok(Archived { folder: folder.to_owned(), experiment, index, columns, rows })
    }

    /// The folder in which programs find the files of the archive.
    fn working_folder(&self) -> Result<Option<PathBuf>, Failure> {
        let Some(within) = self.index.as_ref().and_then(|index| index.working_folder.as_ref()) else {
            return Ok(None);
        };
        if !within.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Failure::Usage(format!("{INDEX}: `working_folder` leads out of the archive")));
        }
        let path = self.folder.join(within);
        // An archive has no empty folders.
        fs::create_dir_all(&path).map_err(|source| Failure::Write { path: path.clone(), source })?;
        Ok(Some(path))
    }

    /// The release that made a run, if it had another model.
    fn earlier_release(&self, run: &str) -> Option<&str> {
        let version = match &self.index {
            Some(index) => index.releases.get(run).map_or("0.2.0", String::as_str),
            None => "0.1.0",
        };
        release::has_earlier_model(version).then_some(version)
    }

    /// Whether its metrics, tables and plots are those that this version computes.
    fn has_present_definitions(&self) -> bool {
        self.index.as_ref().is_some_and(|index| index.definitions == DEFINITIONS)
    }

    fn cell(&self, run: &str, column: &str) -> Option<&str> {
        let at = self.columns.iter().position(|name| name == column)?;
        self.rows.get(run)?.get(at).map(String::as_str)
    }

    /// The metrics of a run by their names.
    fn figures(&self, loaded: &Loaded, run: &str) -> BTreeMap<&str, f64> {
        // Metrics are the last columns.
        let first = match &self.index {
            Some(index) => self.columns.len().saturating_sub(index.figures.len()),
            None => FIRST_RELEASE_COLUMNS + loaded.experiment.names().len(),
        };
        let names: Vec<&str> = match &self.index {
            Some(index) => index.figures.iter().map(String::as_str).collect(),
            None => self.columns.iter().skip(first).map(String::as_str).collect(),
        };
        let cells = self.rows.get(run).into_iter().flat_map(|row| row.iter().skip(first));
        names.into_iter().zip(cells).filter_map(|(name, cell)| Some((name, cell.parse().ok()?))).collect()
    }

    /// Puts samples and counters of each run into a folder of its own, as they were when it had ended.
    fn store(&self, folder: &Path) -> Result<Store, Failure> {
        let store = Store::new(folder, "archived");
        for name in parts::REPEATED {
            let path = self.folder.join(RESULTS).join(format!("{name}.gz"));
            if let Ok(file) = File::open(&path) {
                tables::divide(MultiGzDecoder::new(file), name, &store)
                    .map_err(|source| Failure::Read { path, source })?;
            }
        }
        Ok(store)
    }

    /// The first thing in which a repeated run differs.
    fn difference(&self, now: Option<&RunRecord>, loaded: &Loaded, parts: &Store) -> Option<String> {
        let Some(now) = now else { return Some("the run has no result now".to_owned()) };
        for (column, value) in [("recording", &now.recording), ("results", &now.results)] {
            // Runs of release 0.1.0 have no hash of their results, whichever release has packed them.
            let is_unknown = |cell: &str| {
                column == "results" && cell.is_empty() && self.earlier_release(&now.id).is_some()
            };
            let then = self.cell(&now.id, column).filter(|cell| !is_unknown(cell));
            if then.is_some() && then != Some(value.as_deref().unwrap_or_default()) {
                let what =
                    if column == "results" { "other samples or random numbers" } else { "another recording" };
                return Some(what.to_owned());
            }
        }
        if self.cell(&now.id, "status").is_some_and(|status| status != now.status.to_string()) {
            return Some(format!("it ends with status {}", now.status));
        }
        let then = self.figures(loaded, &now.id);
        let names: BTreeSet<&str> =
            then.keys().copied().chain(now.figures.keys().map(String::as_str)).collect();
        let is_of_kind = |name: &str| name.contains("messages:") || name.contains("bytes:");
        let instances = read_json(&loaded.store.run(&now.id).join("summary.json"))["instances"].as_f64();
        let had_nodes_down = now.figures.get("engine.live").copied() != instances;
        let is_comparable = |name: &&str| {
            // Releases with the earlier model did not count messages by kind.
            let is_uncounted = self.earlier_release(&now.id).is_some() && is_of_kind(name);
            // Earlier definitions have fewer metrics, and give a shared name to that of the engine.
            let is_shared = OF_ENGINE.contains(name) && now.figures.contains_key(&format!("{name}.count"));
            // Release 0.1.0 computed other medians.
            let is_other_median = self.index.is_none() && name.ends_with(".median");
            // Up to 0.3.0, metrics divided by all nodes that ever joined, and a throughput was that of one instance.
            let is_corrected =
                had_nodes_down && metrics::is_for_each_node(name) || name.contains("throughput");
            let is_redefined = is_shared || is_other_median || is_corrected;
            !is_uncounted && (self.has_present_definitions() || (then.contains_key(name) && !is_redefined))
        };
        for name in names.into_iter().filter(is_comparable) {
            let (then, now) = (then.get(name).copied(), now.figures.get(name).copied());
            if !are_same(then, now) {
                let text = |value: Option<f64>| value.map_or("none".to_owned(), |value| value.to_string());
                return Some(format!("`{name}` is {} and not {}", text(now), text(then)));
            }
        }
        // Runs of releases up to 0.3.0 have no traffic and no groups, also in a later archive.
        let is_present = !parts::repeated_rows(&parts.run(&now.id), traffic::NAME, &[]).is_empty();
        let ignored: &[&str] = if is_present { &["cpu_seconds"] } else { &["cpu_seconds", "group"] };
        let differs = |name: &&&str| {
            let rows = |store: &Store| parts::repeated_rows(&store.run(&now.id), name, ignored);
            let is_archived = self.index.is_some() && (is_present || **name != traffic::NAME);
            is_archived && rows(parts) != rows(&loaded.store)
        };
        parts::REPEATED.iter().find(differs).map(|name| format!("other rows in {name}.gz"))
    }

    /// Plots and tables that do not follow from the archive's own rows and samples.
    fn wrong_results(&self, loaded: &Loaded, parts: &Store) -> Result<Vec<String>, Failure> {
        if !self.has_present_definitions() {
            print_status(
                "an earlier release has written the tables and plots of the archive, so only its runs are checked",
            );
            return Ok(Vec::new());
        }
        let mut wrong = Vec::new();
        let record = |run: &PlannedRun| {
            let text = |column: &str| self.cell(&run.id, column).unwrap_or_default().to_owned();
            let figures =
                self.figures(loaded, &run.id).into_iter().map(|(name, value)| (name.to_owned(), value));
            self.rows.contains_key(&run.id).then(|| RunRecord {
                id: run.id.clone(),
                seed: run.seed,
                levels: run.levels.clone(),
                status: text("status").parse().unwrap_or(STATUS_INSTANCE_FAILED),
                reason: None,
                real_seconds: 0.0,
                program: text("program"),
                recording: None,
                results: None,
                version: String::new(),
                command: Vec::new(),
                figures: figures.collect(),
                definitions: DEFINITIONS,
                read_files: ReadFiles::default(),
            })
        };
        let report = Report {
            experiment: &loaded.experiment,
            store: parts,
            records: loaded.planned.iter().filter_map(record).collect(),
            planned: &loaded.planned,
            undefined: BTreeSet::new(),
            protocol: Vec::new(),
            is_silent: false,
        };
        if report.records.len() < loaded.planned.len() {
            let missing = loaded.planned.len() - report.records.len();
            wrong.push(format!("results/runs.csv lacks {missing} of the runs that the experiment asks for"));
        }
        let archived_by_this_release =
            self.index.as_ref().is_some_and(|index| index.packed_by == env!("CARGO_PKG_VERSION"));
        let mut comparisons = Vec::new();
        for (at, plot) in loaded.experiment.plots.iter().enumerate() {
            let (chart, comparison) = report.picture(plot)?;
            comparisons.push(comparison);
            // Another release can draw the same data in another way.
            let picture = archived_by_this_release.then(|| chart.draw());
            for (ending, bytes) in picture
                .iter()
                .flat_map(|picture| [("svg", picture.svg().into_bytes()), ("pdf", picture.pdf())])
            {
                let name = format!("{RESULTS}/plot-{}.{ending}", at + 1);
                if read_file(&self.folder.join(&name))? != bytes {
                    wrong.push(format!("{name} is not the picture of the results of the runs"));
                }
            }
            for (ending, data) in [("csv", chart.csv()), ("tidy.csv", chart.tidy_csv())] {
                let name = format!("{RESULTS}/plot-{}.{ending}", at + 1);
                if !are_same_tables(&read_file(&self.folder.join(&name))?, &data) {
                    wrong.push(format!("{name} does not follow from the results of the runs"));
                }
            }
        }
        report.verdicts(&comparisons).iter().for_each(|verdict| print_status(verdict));
        if archived_by_this_release && !report.has_verdicts_in(&self.folder.join(RESULTS), &comparisons)? {
            wrong.push("the verdicts in results/ do not follow from the results of the runs".to_owned());
        }
        for (name, text) in report.table_files() {
            let name = format!("{RESULTS}/{name}");
            if read_file(&self.folder.join(&name))? != text.as_bytes() {
                wrong.push(format!("{name} does not follow from results/runs.csv"));
            }
        }
        let (text, cells) = (report.summary(Format::Text)?.print(Format::Text), report.html_tables()?);
        for (name, part) in [("README.md", text), ("results/report.html", cells)] {
            if !String::from_utf8_lossy(&read_file(&self.folder.join(name))?).contains(&part) {
                wrong.push(format!("the table in {name} does not follow from results/runs.csv"));
            }
        }
        Ok(wrong)
    }
}

/// Whether two computations of a metric gave the same.
fn are_same(then: Option<f64>, now: Option<f64>) -> bool {
    match (then, now) {
        (Some(then), Some(now)) => then == now || (then - now).abs() <= TOLERANCE * then.abs().max(now.abs()),
        (then, now) => then == now,
    }
}

/// Whether two CSV files have the same cells. Numbers are compared as numbers.
fn are_same_tables(then: &[u8], now: &[u8]) -> bool {
    let rows = |text: &[u8]| {
        let reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(text);
        let rows: Result<Vec<csv::StringRecord>, _> = reader.into_records().collect();
        rows.ok()
    };
    let same = |(then, now): (&str, &str)| match (then.parse(), now.parse()) {
        (Ok(then), Ok(now)) => are_same(Some(then), Some(now)),
        _ => then == now,
    };
    let (Some(then), Some(now)) = (rows(then), rows(now)) else { return false };
    let same_row = |(then, now): (&csv::StringRecord, &csv::StringRecord)| {
        then.len() == now.len() && then.iter().zip(now).all(same)
    };
    then.len() == now.len() && then.iter().zip(&now).all(same_row)
}

/// Unpacks an archive and returns the folder that it holds.
fn unpack(archive: &Path, into: &Path) -> Result<PathBuf, Failure> {
    let failed = |source| Failure::Read { path: archive.to_owned(), source };
    let target = into.join("archive");
    let file = File::open(archive).map_err(failed)?;
    tar::Archive::new(GzDecoder::new(file)).unpack(&target).map_err(failed)?;
    let mut folders = fs::read_dir(&target).map_err(failed)?.flatten().map(|entry| entry.path());
    folders.next().ok_or_else(|| Failure::NotFound(format!("{}: an empty archive", archive.display())))
}

/// The experiment's file in an archive without an index, relative to its folder.
fn experiment_in(folder: &Path) -> Result<PathBuf, Failure> {
    let entries =
        fs::read_dir(folder).map_err(|source| Failure::Folder { path: folder.to_owned(), source })?;
    let mut files = entries
        .flatten()
        .map(|entry| PathBuf::from(entry.file_name()))
        .filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
    files
        .next()
        .ok_or_else(|| Failure::NotFound(format!("{}: no experiment file (*.toml)", folder.display())))
}
