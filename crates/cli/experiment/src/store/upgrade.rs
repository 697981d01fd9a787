//! Brings the record of an earlier release's run into today's form when it's read. The stored files never change.
//!
//! Its metrics are computed again by today's definitions, and those that the release didn't count stay absent. Whatever the release
//! is known to have got wrong becomes a departure of the run, so reports need no knowledge of releases.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use serde::de::IgnoredAny;
use splay_engines::sim::spec::LuaStates;
use splay_model::churn::{ChurnTrace, NodeSession};
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::host::HOSTS_FILE;
use splay_reporters::counted::{KINDS, WIRE_BYTES, names};
use splay_reporters::results::{ReadError, read_if_present};
use splay_reporters::summary::Summary;
use splay_reporters::{counters, traffic};

use crate::file::engine::{Engine, Mode};
use crate::metrics;
use crate::metrics::parts;
use crate::metrics::parts::{INSTANCES, OPTIONS, TABLES};
use crate::metrics::row::{DEFINITIONS, RunRecord};
use crate::store::provenance::numbers;

/// What was wrong with all simulations before a release.
const SIMULATION_CAVEATS: [([u32; 2], &str); 3] = [
    ([0, 3], "had another network model, and runs with low seeds shared random numbers"),
    (
        [0, 6],
        "gave wrong times on busy bandwidth-limited links and for reliable links on a busy CPU, and its `cpu_seconds` is \
         the simulator's own CPU time",
    ),
    (
        [0, 7],
        "gave wrong results with --cpu-model, changing rates, FIFO queues, equal paths and latencies below 50 µs",
    ),
];

fn is_before(record: &RunRecord, release: [u32; 2]) -> bool {
    numbers(&record.version)[..] < release[..]
}

impl RunRecord {
    /// Releases up to 0.8.0 counted the warm-up in the engine's metrics, and most didn't store what it takes to leave it out. So
    /// their runs keep the values that they had.
    pub fn counts_warm_up(&self) -> bool {
        is_before(self, [0, 9])
    }

    /// Releases up to 0.8.0 gave the rounding of the clock a margin, and their tables keep it.
    pub fn keeps_clock_error(&self) -> bool {
        is_before(self, [0, 9])
    }

    /// Says that the warm-up is counted, unless the run says it already.
    pub fn note_counted_warm_up(&mut self) {
        let text = format!("release {} counted the warm-up in traffic, CPU time and `live`", self.version);
        let note = Departure::note(Cause::Unknown, text).of_kind(DepartureKind::Release);
        if !self.departures.contains(&note) {
            self.departures.push(note);
        }
    }
}

/// `folder` has the run's files, which are intact.
pub fn upgrade(record: &mut RunRecord, folder: &Path) -> Result<(), ReadError> {
    if record.definitions < DEFINITIONS {
        let mut summary = Summary::read_if_present(folder)?;
        if let Some(summary) = &mut summary {
            summary.counted = summary.counted.take().or_else(|| Some(counted(folder, summary)));
            summary.mean_live = summary.mean_live.or_else(|| mean_of_trace(folder, summary));
        }
        record.figures = metrics::of_run(folder, summary.as_ref(), record.engine)?;
        record.counted = parts::counted(summary.as_ref());
        record.definitions = DEFINITIONS;
    }
    let mut caveats = Vec::new();
    if record.engine == Engine::Sim {
        for (corrected_in, caveat) in SIMULATION_CAVEATS {
            if is_before(record, corrected_in) {
                caveats.push(caveat);
            }
        }
        if is_before(record, [0, 3]) {
            record.mode = Some(Mode::LuaStates(LuaStates::Separate).to_string());
        }
    }
    let has_queued_calls = record.figures.get("engine.messages:rpcq.call").is_some_and(|calls| *calls > 0.0);
    if has_queued_calls && !record.counted.contains(WIRE_BYTES) {
        caveats.push("counted calls that share a write as one message, so `messages` is too low");
    }
    if is_before(record, [0, 9]) && has_hung_operations(record) {
        caveats.push("didn't record the operations of hung requests, so percentiles such as `read.latency.p99` leave them out");
    }
    if record.build.is_none() {
        caveats.push("kept no copy of the program, so the run may have used another version of it");
    }
    for caveat in caveats {
        let text = format!("release {} {caveat}", record.version);
        record.departures.push(Departure::note(Cause::Unknown, text).of_kind(DepartureKind::Release));
    }
    Ok(())
}

/// Whether a workload of `load.ycsb` has requests that never finished.
fn has_hung_operations(record: &RunRecord) -> bool {
    let count = |name: String| record.figures.get(&name).copied().unwrap_or(0.0);
    let mut workloads = record.figures.keys().filter_map(|name| name.strip_suffix("pending.count"));
    workloads.any(|prefix| {
        count(format!("{prefix}latency.missed")) > count(format!("{prefix}failed.count"))
            && ["read", "update", "insert", "scan"]
                .iter()
                .any(|operation| count(format!("{prefix}{operation}.latency.count")) > 0.0)
    })
}

/// The summaries of releases up to 0.6.0 don't list a run's counts, but its files show them.
fn counted(folder: &Path, summary: &Summary) -> Vec<String> {
    let engine = match (folder.join("simulation.json").exists(), &summary.machines) {
        (true, _) => splay_report::Engine::Simulator,
        (false, None) => splay_report::Engine::Local,
        (false, Some(_)) => splay_report::Engine::Testbed,
    };
    let has_drops = folder.join(format!("{}.gz", traffic::DROPS_NAME)).exists();
    let mut counted = names(engine);
    counted.retain(|name| match name.as_str() {
        WIRE_BYTES => false,
        KINDS => summary.messages.is_some(),
        name => has_drops || !name.starts_with("drops"),
    });
    counted
}

/// The mean number of live nodes in a run with churn of a release up to 0.3.0.
fn mean_of_trace(folder: &Path, summary: &Summary) -> Option<f64> {
    let trace = ChurnTrace::parse(&std::fs::read_to_string(folder.join("churn.trace")).ok()?).ok()?;
    let end = Some(summary.duration_seconds).filter(|end| *end > 0.0)?;
    let length = |session: &NodeSession| {
        session.end.map_or(end, |(at, _)| at.as_secs_f64().min(end)) - session.start.as_secs_f64().min(end)
    };
    Some(trace.lines().iter().flatten().map(length).sum::<f64>() / end)
}

/// Releases up to 0.7.0 stored no checksums. Their files are read to the end instead, and a run's record and summary tell which
/// tables it must have.
pub fn check_without_checksums(folder: &Path, record: &RunRecord) -> Result<(), ReadError> {
    let mut required = Vec::new();
    if record.succeeded() {
        required = required_tables(record, &Summary::read(folder)?);
        for name in [OPTIONS, HOSTS_FILE] {
            read_if_present::<IgnoredAny>(&folder.join(name))?;
        }
    } else {
        Summary::read_if_present(folder)?;
    }
    for (name, _) in TABLES {
        let path = folder.join(format!("{name}.gz"));
        match File::open(&path) {
            // Each member of a gzip file ends with its own checksum.
            Ok(file) => {
                let unpacked = io::copy(&mut MultiGzDecoder::new(file), &mut io::sink());
                unpacked.map_err(|problem| ReadError::damaged(&path, problem))?;
            }
            Err(error) if error.kind() == ErrorKind::NotFound && !required.contains(&name) => {}
            Err(source) => return Err(ReadError { path, source }),
        }
    }
    Ok(())
}

/// The tables that a successful run is known to have written.
fn required_tables(record: &RunRecord, summary: &Summary) -> Vec<&'static str> {
    let has_samples = record.figures.keys().any(|name| name.ends_with(".median"));
    let has_counted = |name: &str| summary.counted.iter().flatten().any(|counted| counted.starts_with(name));
    // A job may have no tables of traffic. For other runs, they came with the same release as `mean_live`.
    let is_job = record.command.get(1).is_some_and(|word| word == Engine::Testbed.command());
    let has_traffic = !is_job && summary.mean_live.is_some();
    let tables = [
        (INSTANCES, true),
        ("samples.csv", has_samples),
        (counters::NAME, record.figures.contains_key("engine.messages")),
        (traffic::NAME, has_traffic || has_counted(WIRE_BYTES)),
        (traffic::DROPS_NAME, has_traffic && !is_before(record, [0, 6]) || has_counted("drops")),
        (traffic::WIRE_NAME, has_counted(WIRE_BYTES)),
    ];
    tables.into_iter().filter(|(_, is_required)| *is_required).map(|(name, _)| name).collect()
}
