//! The samples of a run by measure, and their table in its summary. Pure.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

use splay_chart::{number, one_line};
use splay_model::statistics::{median, percentile};
use splay_report::{InstanceNumber, Sample};

pub(crate) const MICROSECONDS: i64 = 1_000_000;

/// On real sockets, starts and timers miss their times by up to this many microseconds.
const TIMER_SLACK: i64 = 20_000;

/// The measure that is 1 when an instance begins to measure a workload, and 0 when its program ends that.
pub const ACTIVE: &str = "load_active";

/// The measure with the pending requests of one operation, such as `read`.
pub const OPERATION_PENDING: &str = "load_pending";

/// The measure that `cli.crash` records before it ends the program. Samples reach the results from every engine.
pub const CRASHED: &str = "cli_crashed";

/// What follows the name of a mean that leaves out failed requests.
pub const OF_SUCCESSES: &str = " of successes";

/// The time of a sample in microseconds, and its value.
pub type Timed = (i64, f64);

/// The measure with the successful requests of a warm-up.
pub const WARMING_UP: &str = "warming_up";

/// Whether a library records this measure only so that others can be computed, and tables leave it out. They show a warm-up that
/// goes on while other instances measure.
pub fn is_auxiliary(name: &str, samples_of: impl Fn(&str) -> Vec<Timed>) -> bool {
    let Some(workload) = name.strip_suffix(WARMING_UP) else {
        // A user's `upload_pending` is none of these.
        let last_part = name.rsplit(['.', '/']).next().unwrap_or(name);
        return last_part == ACTIVE || last_part == OPERATION_PENDING || name == CRASHED;
    };
    let start = samples_of(&format!("{workload}{ACTIVE}")).iter().map(|mark| mark.0).min();
    start.is_some_and(|start| samples_of(name).iter().all(|(at, _)| *at < start + MICROSECONDS / 2))
}

/// The whole seconds of the run that a workload covers. `None`: the measure `name` is not the throughput that `splay.load`
/// gives for each instance.
pub fn workload_seconds(
    name: &str,
    run_end: i64,
    samples_of: impl Fn(&str) -> Vec<Timed>,
) -> Option<Range<i64>> {
    let workload = name.strip_suffix("throughput")?;
    let [own, pending, successes, failures, marks] = ["throughput", "pending", "latency", "failed", ACTIVE]
        .map(|name| samples_of(&format!("{workload}{name}")));
    let counts_successes = own.iter().all(|(_, value)| value.fract() == 0.0)
        && own.iter().map(|(_, value)| value).sum::<f64>() <= successes.len() as f64;
    if pending.is_empty() || !counts_successes {
        return None;
    }
    let time = |sample: &Timed| sample.0;
    let (start, end) = match marks.iter().map(time).min() {
        Some(start) => {
            let last = [&own, &successes, &failures, &marks].into_iter().flatten().map(time).max()?;
            (start, if marks.contains(&(last, 0.0)) { last } else { run_end })
        }
        // A stored run can lack the marks.
        None => (own.iter().map(time).min()? - MICROSECONDS, own.iter().map(time).max()?),
    };
    Some((start - TIMER_SLACK + MICROSECONDS).max(0) / MICROSECONDS..(end + TIMER_SLACK) / MICROSECONDS)
}

/// The successful requests of all instances in each of these seconds, with its start. It counts single requests, because the
/// seconds of instances begin at different times, and one that stops loses its last.
pub fn service_throughput(
    name: &str,
    seconds: Range<i64>,
    samples_of: impl Fn(&str) -> Vec<Timed>,
) -> Vec<Timed> {
    let mut counts: Vec<Timed> = seconds.clone().map(|second| (second * MICROSECONDS, 0.0)).collect();
    let workload = name.strip_suffix("throughput").unwrap_or(name);
    for (at, _) in ["latency", WARMING_UP].iter().flat_map(|name| samples_of(&format!("{workload}{name}"))) {
        // Times are truncated.
        let second = (at + 1) / MICROSECONDS;
        if seconds.contains(&second) {
            counts[(second - seconds.start) as usize].1 += 1.0;
        }
    }
    counts
}

/// The requests that a client began within one second, and that never finished.
#[derive(Debug, PartialEq, Eq)]
pub struct Hung {
    /// The measure in which they would have had a sample.
    pub latency: String,
    pub instance: InstanceNumber,
    /// The beginning of that second, in microseconds.
    pub at: i64,
    pub requests: usize,
}

/// How many samples a measure lacks because their requests never finished.
pub fn count_hung(hung: &[Hung], latency: &str) -> usize {
    hung.iter().filter(|client| client.latency == latency).map(|client| client.requests).sum()
}

/// If `name` is the `latency` of a workload, or of one of its operations, returns the measure of its failed requests. `exists`
/// says whether the run has a measure.
pub fn failures_of(name: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    let prefix = name.strip_suffix("latency")?;
    if !prefix.is_empty() && !prefix.ends_with('.') {
        return None;
    }
    let without_operation = prefix.trim_end_matches('.').trim_end_matches(|character| character != '.');
    let is_workload = |prefix: &str| exists(&format!("{prefix}{ACTIVE}"));
    (is_workload(prefix) || is_workload(without_operation)).then(|| format!("{prefix}failed"))
}

#[derive(Debug, Default)]
pub struct Measures(BTreeMap<String, Vec<Timed>>);

impl Measures {
    pub fn add(&mut self, samples: &[Sample]) {
        for Sample { at, name, value, .. } in samples.iter().filter(|sample| sample.name != CRASHED) {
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

    pub fn count(&self, name: &str) -> usize {
        self.0.get(name).map_or(0, Vec::len)
    }

    fn samples_of(&self, name: &str) -> Vec<Timed> {
        self.0.get(name).cloned().unwrap_or_default()
    }

    /// The sorted values of each measure that tables show. The throughput of a workload is that of all its instances.
    fn shown(&self, duration: Duration) -> Vec<(&str, Vec<f64>)> {
        let samples_of = |name: &str| self.samples_of(name);
        let mut shown = Vec::new();
        for (name, samples) in self.0.iter().filter(|(name, _)| !is_auxiliary(name, samples_of)) {
            let seconds = workload_seconds(name, duration.as_micros() as i64, samples_of);
            let of_service = seconds.map(|seconds| service_throughput(name, seconds, samples_of));
            let mut values: Vec<f64> =
                of_service.as_ref().unwrap_or(samples).iter().map(|sample| sample.1).collect();
            splay_model::statistics::sort(&mut values);
            shown.push((name.as_str(), values));
        }
        shown
    }

    /// The requests that have no sample of this measure, because they failed or `hung`.
    pub fn count_unsuccessful(&self, name: &str, hung: &[Hung]) -> usize {
        let failures = failures_of(name, |name| self.0.contains_key(name));
        failures.map_or(0, |name| self.count(&name)) + count_hung(hung, name)
    }

    /// The mean of each measure that tables show.
    pub fn means(&self, duration: Duration) -> BTreeMap<String, f64> {
        let mut means = BTreeMap::new();
        for (name, values) in self.shown(duration) {
            means.extend(mean(&values).filter(|mean| mean.is_finite()).map(|mean| (name.to_owned(), mean)));
        }
        means
    }

    /// A heading, and a line for each measure; none without samples. Requests that failed or `hung` are infinitely slow, except in
    /// the mean, which then gets a line of its own.
    pub fn table(&self, duration: Duration, hung: &[Hung]) -> Vec<String> {
        let mut rows =
            vec![("measure".to_owned(), ["samples", "mean", "median", "p95", "max"].map(str::to_owned))];
        let mut add = |name: String, values: &[f64]| {
            let statistics = [mean(values), median(values), percentile(values, 0.95), values.last().copied()];
            let text = |value: f64| if value == f64::INFINITY { "∞".to_owned() } else { number(value) };
            let [mean, median, p95, max] = statistics.map(|value| value.map(text).unwrap_or_default());
            rows.push((one_line(&name), [values.len().to_string(), mean, median, p95, max]));
        };
        for (name, values) in self.shown(duration) {
            let unsuccessful = self.count_unsuccessful(name, hung);
            if unsuccessful == 0 {
                add(name.to_owned(), &values);
            } else {
                add(name.to_owned(), &[&values[..], &vec![f64::INFINITY; unsuccessful]].concat());
                add(format!("{name}{OF_SUCCESSES}"), &values);
            }
        }
        if rows.len() == 1 {
            return Vec::new();
        }
        let width = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
        let mut lines = Vec::new();
        for (name, cells) in rows {
            let mut line = format!("{name:<width$}");
            for cell in cells {
                let _ = write!(line, " {cell:>10}");
            }
            lines.push(line);
        }
        lines
    }
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of a client that has ten successes in each, from `start` until `stop`.
    fn seconds(start: i64, stop: i64, run_end: i64) -> Vec<Timed> {
        let every =
            |first: i64, step, value| (start + first..stop).step_by(step).map(|at| (at, value)).collect();
        let samples_of = |name: &str| match name {
            "latency" => every(50_000, 100_000, 0.1),
            "warming_up" | "failed" => Vec::new(),
            ACTIVE => [(start, 1.0), (stop, 0.0)].into_iter().filter(|mark| mark.0 < run_end).collect(),
            _ => every(MICROSECONDS, 1_000_000, 10.0),
        };
        service_throughput(
            "throughput",
            workload_seconds("throughput", run_end, samples_of).unwrap(),
            samples_of,
        )
    }

    #[test]
    #[ignore = "full tier: needs a process of its own"]
    fn the_last_second_of_a_failed_service_counts() {
        let every = |times: Range<i64>, step, value| times.step_by(step).map(|at| (at, value)).collect();
        for requests_hang in [false, true] {
            let samples_of = |name: &str| match name {
                "latency" => every(50_000..5_000_000, 100_000, 0.1),
                ACTIVE => vec![(0, 1.0)],
                "failed" if requests_hang => Vec::new(),
                "failed" => every(5_050_000..10_000_000, 100_000, 0.1),
                _ => every(MICROSECONDS..10_000_000, 1_000_000, 1.0),
            };
            assert_eq!(workload_seconds("throughput", 10_000_000, samples_of), Some(0..10));
        }
    }

    #[test]
    #[ignore = "full tier: needs a process of its own"]
    fn all_engines_count_the_same_seconds() {
        let three = [0, 1, 2].map(|second| (second * MICROSECONDS, 10.0));
        assert_eq!(seconds(0, 3_000_000, 3_000_000), three, "a simulation");
        assert_eq!(seconds(-700, 3_015_000, 3_015_000), three, "a splayd whose clock is late");
        assert_eq!(seconds(4000, 3_001_000, 3_001_000), three, "real sockets");
        assert_eq!(seconds(0, 3_300_000, 4_000_000), three, "the load stops before the run does");
    }
}
