//! `splay sim --seeds`: runs one simulation for each seed, in parallel processes.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Child, ExitCode};
use std::time::Duration;

use indicatif::ProgressBar;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;
use splay_runtime::program::Program;

use super::args::{Seeds, SimArgs};
use super::compare::{command, with_arguments};
use crate::failure::{Failure, STATUS_BROKEN, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, complain};
use crate::interrupt::{Interrupt, terminate};
use crate::report::options::Options;
use crate::report::progress;
use crate::report::results::Results;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The result of a seed in seeds.json.
#[derive(Debug, Serialize)]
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
}

impl SeedResult {
    /// Reads the results of a seed's run.
    fn read(seed: u64, status: u8, folder: &Path) -> SeedResult {
        let json = |name: &str| -> Value {
            let text = std::fs::read(folder.join(name)).unwrap_or_default();
            serde_json::from_slice(&text).unwrap_or_default()
        };
        let (simulation, summary) = (json("simulation.json"), json("summary.json"));
        let count = |value: &Value| value.as_u64().unwrap_or_default();
        let last_line = std::fs::read(folder.join("instances/1.log")).unwrap_or_default();
        let last_line = String::from_utf8_lossy(&last_line);
        // Lines of the instance itself have no mark after the time.
        let own = |line: &&str| !line.get(10..).unwrap_or_default().starts_with(['=', '!']);
        let last_line = last_line.lines().rfind(own).and_then(|line| line.get(10..)).unwrap_or_default();
        SeedResult {
            seed,
            status,
            recording: simulation["recording"].as_str().unwrap_or_default().to_owned(),
            results: simulation["results"].as_str().unwrap_or_default().to_owned(),
            entries: count(&simulation["entries"]),
            virtual_seconds: simulation["virtual_seconds"].as_f64().unwrap_or_default(),
            real_seconds: simulation["real_seconds"].as_f64().unwrap_or_default(),
            messages: count(&simulation["messages"]),
            failed: count(&summary["failed"]),
            threads_died: count(&summary["usage"]["thread_errors"]),
            last_line: last_line.to_owned(),
        }
    }
}

/// Runs all seeds and prints a table.
pub fn run(args: &SimArgs, seeds: &Seeds) -> Result<ExitCode, Failure> {
    let mut options = Options::simulated(args)?;
    // The command for a single seed is in that seed's folder.
    if let Some(at) = options.command_line.iter().position(|word| word == "--seed") {
        options.command_line.splice(at..at + 2, ["--seeds".to_owned(), seeds.to_string()]);
    }
    Program::load(&options.app)?;
    super::options::network(&options)?;
    let id = format!("{:04x}", rand::random::<u16>());
    let results = Results::create(&args.world.results.runs, &options.name, Timestamp::now(), &id)?;
    results.write_json("options.json", &options)?;
    let interrupt = Interrupt::default();
    interrupt.listen(|| {}).map_err(Failure::Worker)?;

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
    let well = rows.iter().filter(|row| row.status == 0).count();
    complain(&format!(
        "{well} of {} seeds ended well, results in {}",
        rows.len(),
        results.folder().display()
    ));
    let broken = rows.iter().any(|row| row.status == STATUS_BROKEN);
    Ok(ExitCode::from(match () {
        () if interrupt.is_requested() => STATUS_INTERRUPTED,
        () if broken => STATUS_BROKEN,
        () if well < rows.len() => STATUS_INSTANCE_FAILED,
        () => 0,
    }))
}

fn run_all(
    args: &SimArgs,
    seeds: &Seeds,
    results: &Results,
    interrupt: &Interrupt,
    bar: Option<&ProgressBar>,
) -> Result<Vec<SeedResult>, Failure> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut waiting: VecDeque<u64> = seeds.list().iter().copied().collect();
    let mut running: Vec<(u64, Child)> = Vec::new();
    let mut rows = Vec::new();
    let mut ended = false;
    let folder = |seed: u64| results.folder().join("seeds").join(seed.to_string());
    loop {
        while running.len() < cores && !interrupt.is_requested() {
            let Some(seed) = waiting.pop_front() else { break };
            let mut args = args.clone();
            args.world.seed = seed;
            let options = Options::simulated(&args)?;
            let command = with_arguments(command(&options, &folder(seed))?, &options);
            running.push((seed, { command }.spawn().map_err(Failure::Worker)?));
        }
        if running.is_empty() {
            return Ok(rows);
        }
        if interrupt.is_requested() && !std::mem::replace(&mut ended, true) {
            running.iter().for_each(|(_, child)| terminate(child));
        }
        let mut still = Vec::new();
        for (seed, mut child) in running {
            match child.try_wait().map_err(Failure::Worker)? {
                None => still.push((seed, child)),
                Some(status) => {
                    let status = status.code().map_or(STATUS_INTERRUPTED, |code| code as u8);
                    let name = &args.world.app.file_stem().unwrap_or_default();
                    rows.push(SeedResult::read(seed, status, &folder(seed).join(name).join("latest")));
                }
            }
        }
        running = still;
        if let Some(bar) = bar {
            bar.set_message(format!("{} of {} seeds", rows.len(), seeds.list().len()));
            bar.tick();
        }
        std::thread::sleep(POLL_INTERVAL);
    }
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
