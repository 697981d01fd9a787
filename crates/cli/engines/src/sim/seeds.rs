//! `splay sim --seeds`: runs one simulation for each seed, in parallel processes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;
use std::process::{ExitCode, ExitStatus};

use indicatif::ProgressBar;
use serde::Serialize;
use splay_chart::{one_line, with_margin};
use splay_common::failure::{
    Failure, STATUS_BROKEN, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status,
};
use splay_common::interrupt::Interrupt;
use splay_common::pool::{cores, execute_all};
use splay_model::departure::{Departure, DepartureKind};
use splay_report::checks::{CheckState, Checks};
use splay_reporters::across_runs::{Shortfall, differ_by_clock_error, margin};
use splay_reporters::measures::OF_SUCCESSES;
use splay_reporters::progress;
use splay_reporters::results::{ReadError, Results, read_after_exit};
use splay_reporters::summary::Summary;
use splay_reporters::warnings;
use splay_runtime::program::Program;

use super::args::{Seeds, SimArgs};
use super::run_reporter::{SIMULATION, SimulationFile};
use super::spec::SimSpec;
use super::task::SimTask;

const MAX_PRINTED_DEPARTURES: usize = 10;
const MAX_PRINTED_MEASURES: usize = 16;

/// The result of a seed in seeds.json.
#[derive(Debug, Default, Serialize)]
struct SeedResult {
    seed: u64,
    status: u8,
    recording: String,
    results: String,
    entries: u64,
    virtual_seconds: f64,
    real_seconds: f64,
    messages: u64,
    failed: u64,
    threads_died: u64,
    last_line: String,
    means: BTreeMap<String, f64>,
    #[serde(skip)]
    counts: BTreeMap<String, usize>,
    #[serde(skip)]
    of_successes: BTreeSet<String>,
    checks: Checks,
    departures: Vec<Departure>,
}

impl SeedResult {
    /// Reads the results of a seed's run.
    fn read(seed: u64, exit: ExitStatus, folder: &Path) -> Result<SeedResult, ReadError> {
        let status = exit.code().map_or(STATUS_INTERRUPTED, |code| code as u8);
        let mut row = SeedResult { seed, status, ..SeedResult::default() };
        if let Some(simulation) = read_after_exit::<SimulationFile>(&folder.join(SIMULATION), exit)? {
            row.recording = simulation.recording;
            row.results = simulation.results;
            row.entries = simulation.entries;
            row.virtual_seconds = simulation.virtual_seconds;
            row.real_seconds = simulation.real_seconds;
            row.messages = simulation.messages;
            row.last_line = simulation.last_line;
            row.means = simulation.means;
            row.counts = simulation.counts;
            row.of_successes = simulation.of_successes;
        }
        if let Some(summary) = Summary::read_after_exit(folder, exit)? {
            row.failed = summary.failed.into();
            row.threads_died = summary.usage.fields.thread_errors;
            row.departures = summary.departures;
            row.checks = summary.checks.unwrap_or_default();
        }
        Ok(row)
    }
}

/// Runs all seeds and prints a table.
pub fn run(args: &SimArgs, seeds: &Seeds) -> Result<ExitCode, Failure> {
    let spec = SimSpec::simulated(args)?;
    // The command for a single seed is in that seed's folder.
    let more = ["--seeds".to_owned(), seeds.to_string()];
    Program::load(&spec.common.app)?;
    super::options::network(&spec)?;
    let results = Results::begin(&args.world.results.runs, &spec.name)?;
    results.write_json("options.json", &spec.json_with(spec.command_line_with(&more)))?;
    let interrupt = Interrupt::listen(|| {})?;

    let bar = if args.world.results.no_progress { None } else { progress::bar() };
    let ran = run_all(args, seeds, &results, &interrupt, bar.as_ref());
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }
    let mut rows = ran?;
    rows.sort_by_key(|row| row.seed);
    results.write_json("seeds.json", &rows)?;
    let text = table(&rows);
    results.write("seeds.txt", text.as_bytes())?;
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    print_measures(&rows);
    let all: Checks = rows.iter().flat_map(|row| row.checks.iter().cloned()).collect();
    for line in all.lines() {
        print_status(&line);
    }
    let idle =
        rows.iter().filter(|row| row.status == 0 && row.checks.has(CheckState::NeverExercised)).count();
    if idle > 0 && !all.has(CheckState::NeverExercised) {
        print_status(&format!(
            "not checked: {idle} of the seeds never exercised one of the checks; see seeds.json"
        ));
    }
    print_departures(&rows);
    let passed = rows.iter().filter(|row| row.status == 0).count();
    let outcome_of = |row: &SeedResult| if row.status == 0 { "passed" } else { "failed" };
    let outcome = match &rows[..] {
        [row] => format!("seed {} {}", row.seed, outcome_of(row)),
        _ => format!("{passed} of {} seeds passed", rows.len()),
    };
    print_status(&format!("{outcome}, results in {}", results.folder().display()));
    let broken = rows.iter().any(|row| row.status == STATUS_BROKEN);
    Ok(ExitCode::from(match () {
        () if interrupt.is_requested() => STATUS_INTERRUPTED,
        () if broken => STATUS_BROKEN,
        () if passed < rows.len() => STATUS_INSTANCE_FAILED,
        () => 0,
    }))
}

/// Prints the mean of each measure over the seeds, with the margin of its 95% confidence interval.
fn print_measures(rows: &[SeedResult]) {
    let names: BTreeSet<&String> = rows.iter().flat_map(|row| row.means.keys()).collect();
    let failed = rows.iter().filter(|row| row.status != 0).count();
    if !names.is_empty() {
        print_status("means over the seeds, with their 95% confidence intervals:");
    }
    for &name in names.iter().take(MAX_PRINTED_MEASURES) {
        let passed = rows.iter().filter(|row| row.status == 0);
        let values: Vec<f64> = passed.filter_map(|row| row.means.get(name).copied()).collect();
        let value = match Shortfall::of(rows.len(), failed, values.len()) {
            Some(shortfall) => shortfall.to_string(),
            None => {
                let mean = values.iter().sum::<f64>() / values.len() as f64;
                let means = Vec::from_iter(rows.iter().map(|row| (row.means[name], row.counts[name] as f64)));
                let is_exact = values.len() > 1 && differ_by_clock_error(&means);
                let (mean, margin) =
                    with_margin(mean, if is_exact { Some(0.0) } else { margin(&values, mean, 1) });
                if margin.is_empty() { mean } else { format!("{mean} ± {margin}") }
            }
        };
        let is_of_successes = rows.iter().any(|row| row.of_successes.contains(name));
        let ending = if is_of_successes { OF_SUCCESSES } else { "" };
        print_status(&format!("  {}{ending}: {value}", one_line(name)));
    }
    if names.len() > MAX_PRINTED_MEASURES {
        print_status(&format!("  and {} more, listed in seeds.json", names.len() - MAX_PRINTED_MEASURES));
    }
}

/// Leaves out the gaps of checks and the warnings about input files, which this process has already printed.
fn print_departures(rows: &[SeedResult]) {
    let told = warnings::of_command();
    let is_new = |departure: &&Departure| {
        warnings::is_prominent(departure)
            && departure.kind != DepartureKind::CheckGap
            && !told.contains(departure)
    };
    let runs = rows
        .iter()
        .map(|row| (row.seed.to_string(), row.departures.iter().filter(is_new).cloned().collect()));
    let lines = warnings::of_runs(runs, "seed");
    for line in lines.iter().take(MAX_PRINTED_DEPARTURES) {
        print_status(line);
    }
    if lines.len() > MAX_PRINTED_DEPARTURES {
        print_status(&format!("and {} more, listed in seeds.json", lines.len() - MAX_PRINTED_DEPARTURES));
    }
}

fn run_all(
    args: &SimArgs,
    seeds: &Seeds,
    results: &Results,
    interrupt: &Interrupt,
    bar: Option<&ProgressBar>,
) -> Result<Vec<SeedResult>, Failure> {
    let folder = |seed: u64| results.folder().join("seeds").join(seed.to_string());
    let commands = seeds.list().iter().map(|&seed| {
        let mut args = args.clone();
        args.world.common.seed = Some(seed);
        SimTask::quiet(SimSpec::simulated(&args)?, &folder(seed)).command()
    });
    let exits = execute_all(commands, cores(), interrupt, bar.map(|bar| (bar, "seeds")))?;
    let name = args.world.common.app.file_stem().unwrap_or_default();
    let mut rows = Vec::new();
    for (&seed, exit) in seeds.list().iter().zip(exits) {
        rows.push(SeedResult::read(seed, exit, &folder(seed).join(name).join("latest"))?);
    }
    Ok(rows)
}

fn table(rows: &[SeedResult]) -> String {
    let mut text = format!(
        "{:>8} {:>6} {:>12} {:>10} {:>12} {:>10} {:>8} {:>8}  {:<32}  {}\n",
        "seed",
        "status",
        "virtual s",
        "real s",
        "entries",
        "messages",
        "failed",
        "died",
        "recording",
        "last line of instance 1"
    );
    for row in rows {
        text.push_str(&format!(
            "{:>8} {:>6} {:>12.3} {:>10.2} {:>12} {:>10} {:>8} {:>8}  {:<32}  {}\n",
            row.seed,
            row.status,
            row.virtual_seconds,
            row.real_seconds,
            row.entries,
            row.messages,
            row.failed,
            row.threads_died,
            row.recording,
            row.last_line,
        ));
    }
    text
}
