//! The engine's metrics of a run, for all its nodes and for each group, and its traffic by group and kind over time.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use splay_model::message_kind::{ALL_TRAFFIC, WIRE};
use splay_reporters::counted::WIRE_BYTES;
use splay_reporters::summary::Summary;
use splay_reporters::traffic::{NAME, WIRE_NAME};

use crate::{drops, parts};

/// A row of traffic.csv.
#[derive(Deserialize)]
struct Row {
    seconds: f64,
    group: String,
    kind: String,
    messages: f64,
    bytes: f64,
}

impl Row {
    /// Its values, under the names of their metrics without a group.
    fn values(&self) -> Vec<(String, f64)> {
        if self.kind == WIRE {
            return vec![(WIRE_BYTES.to_owned(), self.bytes)];
        }
        let ending = |kind| if kind == ALL_TRAFFIC { String::new() } else { format!(":{kind}") };
        let both =
            |ending| [(format!("messages{ending}"), self.messages), (format!("bytes{ending}"), self.bytes)];
        counted_as(&self.kind).map(ending).flat_map(both).collect()
    }
}

/// The kinds in whose metrics a kind counts: `chord.urpc.call` is a part of `urpc.call`.
fn counted_as(kind: &str) -> impl Iterator<Item = &str> {
    [kind].into_iter().chain(kind.find(".urpc.").map(|dot| &kind[dot + 1..]))
}

/// The rows of traffic.csv, and those of wire.csv as a kind of their own.
fn rows(folder: &Path) -> impl Iterator<Item = Row> {
    let row = |(_run, seconds, group, bytes): (String, f64, String, f64)| Row {
        seconds,
        group,
        kind: WIRE.to_owned(),
        messages: 0.0,
        bytes,
    };
    let wire = parts::read_part(folder, WIRE_NAME).into_deserialize().flatten().map(row);
    parts::read_part(folder, NAME).into_deserialize::<Row>().flatten().chain(wire)
}

/// Whether a run has traffic.csv.
pub fn is_counted(folder: &Path) -> bool {
    folder.join(format!("{NAME}.gz")).exists()
}

/// Splits `replicas/bytes` into group and metric.
pub fn split_group(name: &str) -> (Option<&str>, &str) {
    name.split_once('/').map_or((None, name), |(group, rest)| (Some(group), rest))
}

/// Whether a name is `messages`, `bytes` or `wire_bytes`, perhaps with a group and a kind.
pub fn is_traffic(name: &str) -> bool {
    matches!(split_group(name).1.split(':').next(), Some("messages" | "bytes" | WIRE_BYTES))
}

/// Whether a name is `bytes` or `wire_bytes`, perhaps with a group and a kind.
pub fn is_bytes(name: &str) -> bool {
    matches!(split_group(name).1.split(':').next(), Some("bytes" | WIRE_BYTES))
}

/// The messages or bytes with this name in each whole second of a run; empty if the run has not counted it.
pub fn by_second(folder: &Path, name: &str, duration: f64) -> Vec<f64> {
    let (group, name) = split_group(name);
    let mut seconds = vec![0.0; if is_counted(folder) { duration as usize } else { 0 }];
    for row in rows(folder).filter(|row| group.is_none_or(|group| group == row.group)) {
        if let Some(sum) = seconds.get_mut((row.seconds - 1.0) as usize) {
            *sum += row.values().iter().find(|(own, _)| own == name).map_or(0.0, |(_, value)| *value);
        }
    }
    seconds
}

/// The metrics without their prefix. `messages` is the sum of that counter.
pub fn metrics(folder: &Path, summary: &Summary, messages: Option<f64>) -> Vec<(String, f64)> {
    let mut metrics = vec![("duration".to_owned(), summary.duration_seconds)];
    let mut add = |prefix: &str, live: f64, bytes: u64, calls: u64, mut sums: BTreeMap<String, f64>| {
        metrics.push((format!("{prefix}live"), live));
        sums.insert("bytes".to_owned(), bytes as f64);
        sums.insert("calls".to_owned(), calls as f64);
        if live > 0.0 {
            metrics.extend(sums.iter().map(|(name, sum)| (format!("{prefix}{name}"), sum / live)));
        }
    };
    let mut sums = BTreeMap::from_iter(messages.map(|sum| ("messages".to_owned(), sum)));
    sums.extend(summary.usage.wire_bytes.map(|sum| (WIRE_BYTES.to_owned(), sum as f64)));
    for (kind, counts) in summary.messages.iter().flatten() {
        for (name, count) in [("messages", counts.sent), ("bytes", counts.bytes)] {
            for kind in counted_as(kind) {
                *sums.entry(format!("{name}:{kind}")).or_default() += count as f64;
            }
        }
    }
    for (group, totals) in &summary.groups {
        let mut own: BTreeMap<_, _> =
            sums.keys().filter(|_| is_counted(folder)).map(|name| (name.clone(), 0.0)).collect();
        for (name, value) in rows(folder).filter(|row| row.group == *group).flat_map(|row| row.values()) {
            *own.entry(name).or_default() += value;
        }
        add(&format!("{group}/"), totals.mean_live, totals.sent_bytes, totals.calls_made, own);
    }
    sums.extend(drops::sums(folder, summary));
    let usage = summary.usage.fields;
    add("", summary.mean_live.unwrap_or(summary.instances.into()), usage.sent_bytes, usage.calls_made, sums);
    metrics
}
