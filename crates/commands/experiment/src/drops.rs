//! The metrics `drops` and `drops:CAUSE`, from a run's drops.csv. Like the counter of that name, `drops` covers only datagrams.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use splay_model::drops::DropCause;
use splay_reporters::summary::Summary;
use splay_reporters::traffic::DROPS_NAME;

use crate::parts;

const TOTAL: &str = "drops";

#[derive(Deserialize)]
struct Row {
    seconds: f64,
    cause: String,
    packets: f64,
}

pub fn is_drops(name: &str) -> bool {
    name == TOTAL || DropCause::of_metric(name).is_some()
}

/// The rows that count towards a metric, as seconds and packets.
fn rows(folder: &Path, name: &str) -> impl Iterator<Item = (f64, f64)> {
    let cause = DropCause::of_metric(name);
    let counts = move |row: &Row| {
        cause.map_or(row.cause != DropCause::TcpQueue.name(), |cause| row.cause == cause.name())
    };
    parts::read_part(folder, DROPS_NAME)
        .into_deserialize()
        .flatten()
        .filter(counts)
        .map(|row| (row.seconds, row.packets))
}

/// The sums of a run, for the causes that it has counted.
pub fn sums(folder: &Path, summary: &Summary) -> BTreeMap<String, f64> {
    let sum = |name: String| {
        let packets = rows(folder, &name).fold(0.0, |sum, (_, packets)| sum + packets);
        (name, packets)
    };
    parts::counted(Some(summary)).into_iter().filter(|name| is_drops(name)).map(sum).collect()
}

/// The drops in each whole second of a run.
pub fn by_second(folder: &Path, name: &str, duration: f64) -> Vec<f64> {
    let mut seconds = vec![0.0; duration as usize];
    for (end, packets) in rows(folder, name) {
        if let Some(sum) = seconds.get_mut((end - 1.0) as usize) {
            *sum += packets;
        }
    }
    seconds
}
