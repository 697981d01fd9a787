//! counters.csv of a job, from the rows that its controller has added up.

use std::path::Path;

use splay_common::failure::Failure;
use splay_protocol::api::JobCounters;
use splay_reporters::counters;

/// Writes the counters of a job whose last instance has ended after `duration` seconds. The
/// controller cannot count lost datagrams.
pub fn write(folder: &Path, rows: &[JobCounters], duration: f64) -> Result<(), Failure> {
    if rows.is_empty() {
        return Ok(());
    }
    // Splayds count whole seconds, and a job with churn outlasts its instances. All of that is the last row.
    let (whole, later) = rows.split_at(rows.partition_point(|row| f64::from(row.seconds) < duration));
    let mut rest =
        JobCounters { seconds: u32::MAX, live: 0, messages: 0, bytes: 0, calls: 0, cpu_seconds: 0.0 };
    for row in later {
        rest.messages += row.messages;
        rest.bytes += row.bytes;
        rest.calls += row.calls;
        rest.cpu_seconds += row.cpu_seconds;
    }
    let path = folder.join(counters::NAME);
    let write = || -> Result<(), csv::Error> {
        let mut table = csv::Writer::from_path(&path)?;
        table.write_record(counters::COLUMNS.split(','))?;
        for row in whole.iter().chain([&rest]) {
            let drops: Option<u64> = None;
            table.serialize((
                f64::from(row.seconds).min((duration * 1e6).round() / 1e6).to_string(),
                row.live,
                row.messages,
                row.bytes,
                row.calls,
                drops,
                row.cpu_seconds,
            ))?;
        }
        Ok(table.flush()?)
    };
    write().map_err(|error| Failure::Write { path: path.clone(), source: error.into() })
}
