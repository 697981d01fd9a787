//! The samples of a run by measure, and their table in its summary. Pure.

use std::collections::BTreeMap;
use std::fmt::Write;

use splay_chart::{number, one_line};
use splay_model::statistics::{median, percentile};
use splay_runtime::host::Sample;

const MICROSECONDS: i64 = 1_000_000;

/// On real sockets the timers of a workload are late, so its last second can seem shorter by this many microseconds.
const TIMER_SLACK: i64 = 20_000;

/// The time of a sample in microseconds, and its value.
pub type Timed = (i64, f64);

/// The successful requests of all instances in each second of a workload, with the start of that second. `None`: the measure
/// `name` is not the throughput that `splay.load` gives for each instance.
///
/// It counts the latencies, because the seconds of instances begin at different times, and one that stops loses its last.
pub fn service_throughput(name: &str, samples_of: impl Fn(&str) -> Vec<Timed>) -> Option<Vec<Timed>> {
    let workload = name.strip_suffix("throughput")?;
    let [own, pending, successes] =
        ["throughput", "pending", "latency"].map(|name| samples_of(&format!("{workload}{name}")));
    let counts_successes = own.iter().all(|(_, value)| value.fract() == 0.0)
        && own.iter().map(|(_, value)| value).sum::<f64>() <= successes.len() as f64;
    if pending.is_empty() || !counts_successes {
        return None;
    }
    let start =
        own.iter().map(|(at, _)| at - MICROSECONDS).chain(successes.iter().map(|(at, _)| *at)).min()?;
    let end = own.iter().map(|(at, _)| at + TIMER_SLACK).max()?;
    let mut seconds: Vec<Timed> =
        (0..(end - start) / MICROSECONDS).map(|second| (start + second * MICROSECONDS, 0.0)).collect();
    for (at, _) in successes {
        // Times are truncated.
        if let Some((_, count)) = seconds.get_mut(((at + 1 - start) / MICROSECONDS) as usize) {
            *count += 1.0;
        }
    }
    Some(seconds)
}

#[derive(Debug, Default)]
pub struct Measures(BTreeMap<String, Vec<Timed>>);

impl Measures {
    pub fn add(&mut self, samples: &[Sample]) {
        for Sample { at, name, value, .. } in samples {
            let sample = (at.as_micros() as i64, *value);
            match self.0.get_mut(name) {
                Some(known) => known.push(sample),
                None => drop(self.0.insert(name.clone(), vec![sample])),
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A heading, and a line for each measure; none without samples.
    pub fn table(&self) -> Vec<String> {
        let width = self.0.keys().map(|name| name.chars().count().max("measure".len())).max();
        let Some(width) = width else { return Vec::new() };
        let line = |name: &str, cells: [String; 5]| {
            cells.iter().fold(format!("{:<width$}", one_line(name)), |mut line, cell| {
                let _ = write!(line, " {cell:>10}");
                line
            })
        };
        let mut lines = vec![line("measure", ["samples", "mean", "median", "p95", "max"].map(str::to_owned))];
        for (name, samples) in &self.0 {
            let of_service = service_throughput(name, |name| self.0.get(name).cloned().unwrap_or_default());
            let mut values: Vec<f64> =
                of_service.as_ref().unwrap_or(samples).iter().map(|sample| sample.1).collect();
            splay_model::statistics::sort(&mut values);
            let mean = values.iter().sum::<f64>() / values.len() as f64;
            let statistics = [Some(mean), median(&values), percentile(&values, 0.95), values.last().copied()];
            let [mean, median, p95, max] = statistics.map(|value| value.map(number).unwrap_or_default());
            lines.push(line(name, [values.len().to_string(), mean, median, p95, max]));
        }
        lines
    }
}
