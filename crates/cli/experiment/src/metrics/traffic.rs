//! The engine's metrics of a run, for all its nodes and for each group.
//!
//! The run's summary has the totals. To leave out a warm-up, or to plot a count over time, it's added up again from the tables
//! that have a row for each second. A count without such a table has no value after a warm-up.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use splay_model::drops::DropCause;
use splay_model::message_kind::ALL_TRAFFIC;
use splay_reporters::counted::WIRE_BYTES;
use splay_reporters::results::ReadError;
use splay_reporters::summary::Summary;
use splay_reporters::traffic::{DROPS_NAME, NAME, WIRE_NAME};

use crate::file::metric::{CPU_SECONDS, ENGINE, EngineMetric, Metrics, Quantity, seconds_after};
use crate::metrics::parts;
use crate::metrics::row::WholeRun;
use crate::metrics::samples::{self, Counters};
use crate::metrics::sessions::Session;

/// A row of traffic.csv. In all these tables, `seconds` is the end of the row's second.
#[derive(Deserialize)]
struct Sent {
    seconds: f64,
    group: String,
    kind: String,
    messages: f64,
    bytes: f64,
}

#[derive(Deserialize)]
struct OnWire {
    seconds: f64,
    group: String,
    wire_bytes: f64,
}

#[derive(Deserialize)]
struct Dropped {
    seconds: f64,
    cause: String,
    packets: f64,
}

/// What a run has counted in each second.
pub struct Counts {
    sent: Vec<Sent>,
    on_wire: Vec<OnWire>,
    dropped: Vec<Dropped>,
    counters: Counters,
    has_traffic: bool,
}

/// The kinds in whose metrics a kind counts: `chord.urpc.call` is a part of `urpc.call`.
fn counted_as(kind: &str) -> impl Iterator<Item = &str> {
    [kind].into_iter().chain(kind.find(".urpc.").map(|dot| &kind[dot + 1..]))
}

/// Whether a run has traffic.csv.
pub fn is_counted(folder: &Path) -> bool {
    folder.join(format!("{NAME}.gz")).exists()
}

impl Counts {
    pub fn read(folder: &Path) -> Result<Counts, ReadError> {
        Ok(Counts {
            sent: parts::rows(folder, NAME)?,
            on_wire: parts::rows(folder, WIRE_NAME)?,
            dropped: parts::rows(folder, DROPS_NAME)?,
            counters: samples::counters(folder)?,
            has_traffic: is_counted(folder),
        })
    }

    /// The end of each second in which a traffic or a cause of drops has counted something, and that count.
    fn rows(&self, metric: &EngineMetric) -> Option<Vec<(f64, f64)>> {
        let is_member = |group: &String| metric.group.as_ref().is_none_or(|own| own == group);
        let sent = |kind: &Option<String>, count: fn(&Sent) -> f64| -> Vec<(f64, f64)> {
            let kind = kind.as_deref().unwrap_or(ALL_TRAFFIC);
            let is_wanted =
                |row: &&Sent| is_member(&row.group) && counted_as(&row.kind).any(|own| own == kind);
            self.sent.iter().filter(is_wanted).map(|row| (row.seconds, count(row))).collect()
        };
        match &metric.quantity {
            Quantity::Messages(kind) if self.has_traffic => Some(sent(kind, |row| row.messages)),
            Quantity::Bytes(kind) if self.has_traffic => Some(sent(kind, |row| row.bytes)),
            Quantity::WireBytes => {
                let rows = self.on_wire.iter().filter(|row| is_member(&row.group));
                Some(rows.map(|row| (row.seconds, row.wire_bytes)).collect())
            }
            Quantity::Drops(cause) => {
                let is_wanted = |row: &&Dropped| match cause {
                    Some(cause) => row.cause == cause.name(),
                    None => row.cause != DropCause::TcpQueue.name(),
                };
                Some(self.dropped.iter().filter(is_wanted).map(|row| (row.seconds, row.packets)).collect())
            }
            _ => None,
        }
    }

    /// A traffic or a cause of drops in each whole second of the run; empty if the run has not counted it.
    pub fn by_second(&self, metric: &EngineMetric, duration: f64) -> Vec<f64> {
        let Some(rows) = self.rows(metric) else { return Vec::new() };
        let mut seconds = vec![0.0; duration as usize];
        for (end, count) in rows {
            if let Some(sum) = seconds.get_mut((end - 1.0) as usize) {
                *sum += count;
            }
        }
        seconds
    }

    /// The sum of a count from a whole second on. `None`: it isn't counted by the second.
    fn sum_from(&self, start: f64, metric: &EngineMetric) -> Option<f64> {
        let column = match (&metric.group, &metric.quantity) {
            (None, Quantity::Messages(None)) => "messages",
            (None, Quantity::Bytes(None)) => "bytes",
            (None, Quantity::Calls) => "calls",
            (None, Quantity::CpuSeconds | Quantity::Utilization) => CPU_SECONDS,
            _ => return Some(sum(self.rows(metric)?.iter().filter(|(end, _)| *end > start))),
        };
        Some(sum(samples::rows_from(self.counters.get(column)?, start).iter()))
    }
}

fn sum<'a>(rows: impl Iterator<Item = &'a (f64, f64)>) -> f64 {
    // The sum of nothing would be -0.
    rows.fold(0.0, |sum, (_, count)| sum + count)
}

/// The part of a run that the engine's metrics cover.
struct Window<'a> {
    start: f64,
    end: f64,
    counts: Counts,
    /// The seconds that the nodes of each group were live in it. `None`: the run doesn't say when they were.
    live_seconds: Option<BTreeMap<String, f64>>,
    /// Very large runs don't list the groups of their nodes.
    knows_groups: bool,
    cores: &'a BTreeMap<String, u32>,
    is_simulated: bool,
}

impl Window<'_> {
    fn value(&self, metric: &EngineMetric) -> Option<f64> {
        if metric.quantity == Quantity::Duration {
            return Some(self.end);
        }
        let needs_groups = metric.group.is_some() || metric.quantity == Quantity::Utilization;
        // On real sockets, the counter has the CPU time of the whole process instead of the nodes'.
        if self.start >= self.end
            || needs_groups && !self.knows_groups
            || metric.is_of_processor() && !self.is_simulated
        {
            return None;
        }
        let (mut live_seconds, mut core_seconds) = (0.0, 0.0);
        for (group, seconds) in self.live_seconds.as_ref()? {
            if metric.group.as_ref().is_none_or(|own| own == group) {
                live_seconds += seconds;
                if metric.quantity == Quantity::Utilization {
                    core_seconds += seconds * f64::from(*self.cores.get(group)?);
                }
            }
        }
        let live = live_seconds / (self.end - self.start);
        match metric.quantity {
            Quantity::Live => Some(live),
            _ if live == 0.0 => None,
            Quantity::Utilization => Some(self.counts.sum_from(self.start, metric)? / core_seconds),
            _ => Some(self.counts.sum_from(self.start, metric)? / live),
        }
    }
}

impl WholeRun {
    /// The metrics from the first whole second after a warm-up on. A row that began earlier may contain the warm-up's traffic.
    pub fn after(&self, warm_up: Duration, folder: &Path, is_simulated: bool) -> Result<Metrics, ReadError> {
        if warm_up.is_zero() {
            return Ok(self.metrics.clone());
        }
        let (start, end) = (warm_up.as_secs_f64().ceil(), seconds_after(&self.metrics, Duration::ZERO));
        let groups: BTreeMap<u32, String> =
            parts::instances(folder)?.into_iter().map(|node| (node.number, node.group)).collect();
        let sessions = parts::sessions(folder)?;
        let live_seconds = |sessions: &Vec<Session>| {
            let mut sums: BTreeMap<String, f64> = BTreeMap::new();
            for session in sessions {
                let seconds = session.end.unwrap_or(end).min(end) - session.start.max(start);
                *sums.entry(groups.get(&session.instance).cloned().unwrap_or_default()).or_default() +=
                    seconds.max(0.0);
            }
            sums
        };
        let window = Window {
            start,
            end,
            counts: Counts::read(folder)?,
            live_seconds: sessions.as_ref().map(live_seconds),
            knows_groups: sessions.iter().flatten().all(|session| groups.contains_key(&session.instance)),
            cores: &self.cores,
            is_simulated,
        };
        let mut after = Metrics::new();
        for name in self.metrics.keys() {
            if let Some(value) = EngineMetric::parse(name).and_then(|metric| window.value(&metric)) {
                after.insert(name.clone(), value);
            }
        }
        Ok(after)
    }
}

/// The metrics of a run that has just ended, with the engine's prefix.
pub fn metrics(folder: &Path, summary: &Summary) -> Result<Metrics, ReadError> {
    let counts = Counts::read(folder)?;
    let mut metrics = Metrics::from([(format!("{ENGINE}duration"), summary.duration_seconds)]);
    let mut add = |prefix: &str, live: f64, bytes: u64, calls: u64, mut sums: BTreeMap<String, f64>| {
        metrics.insert(format!("{ENGINE}{prefix}live"), live);
        sums.insert("bytes".to_owned(), bytes as f64);
        sums.insert("calls".to_owned(), calls as f64);
        if live > 0.0 {
            metrics.extend(sums.iter().map(|(name, sum)| (format!("{ENGINE}{prefix}{name}"), sum / live)));
        }
    };
    let total = |name: &str| Some(sum(counts.rows(&EngineMetric::parse(name)?)?.iter()));
    let mut sums: BTreeMap<String, f64> = BTreeMap::new();
    sums.extend(counts.counters.get("messages").map(|rows| ("messages".to_owned(), sum(rows.iter()))));
    sums.extend(summary.usage.wire_bytes.map(|sum| (WIRE_BYTES.to_owned(), sum as f64)));
    for (kind, counts) in summary.messages.iter().flatten() {
        for (name, count) in [("messages", counts.sent), ("bytes", counts.bytes)] {
            for kind in counted_as(kind) {
                *sums.entry(format!("{name}:{kind}")).or_default() += count as f64;
            }
        }
    }
    for (group, totals) in &summary.groups {
        let own = sums.keys().filter_map(|name| Some((name.clone(), total(&format!("{group}/{name}"))?)));
        add(&format!("{group}/"), totals.mean_live, totals.sent_bytes, totals.calls_made, own.collect());
    }
    for name in parts::counted(Some(summary)) {
        if EngineMetric::parse(&name).is_some_and(|metric| metric.is_drops()) {
            sums.extend(total(&name).map(|packets| (name, packets)));
        }
    }
    let usage = summary.usage.fields;
    add("", summary.mean_live.unwrap_or(summary.instances.into()), usage.sent_bytes, usage.calls_made, sums);
    Ok(metrics)
}
