//! Gives a sample to each request of `splay.load` that failed or never finished. Pure.
//!
//! Such a request records no `latency`, so an outage would leave the percentiles looking perfect. Here it becomes infinitely slow,
//! as a message is that never arrives.

use std::time::Duration;

use splay_reporters::measures::{ACTIVE, failures_of};
use splay_reporters::requests::Requests;

use crate::file::engine::Engine;
use crate::file::metric::MISSED;
use crate::metrics::row::RunRecord;
use crate::metrics::samples::{CLOCK_TICK, Label, Sample, Samples, nanoseconds};
use crate::metrics::sessions::Session;

fn microseconds(seconds: f64) -> i64 {
    nanoseconds(seconds) / CLOCK_TICK
}

/// `end` is the run's duration in seconds.
pub fn add_unsuccessful(samples: &mut Samples, sessions: &[Session], end: f64, engine: Engine) {
    // Each new sample's measure, and a sample that has its other fields.
    let mut added: Vec<(String, Sample)> = Vec::new();
    let names = samples.measures();
    for sample in &samples.rows {
        let Some(prefix) = samples.label(sample).measure.strip_suffix("failed") else { continue };
        let latency = format!("{prefix}latency");
        if failures_of(&latency, |name| names.contains(name)).is_some() {
            added.push((latency, sample.clone()));
        }
    }

    // Each instance's samples in their order, and after those of each life, its end.
    let mut sorted: Vec<&Sample> = samples.rows.iter().collect();
    sorted.sort_by_cached_key(|sample| (sample.instance, microseconds(sample.seconds)));
    let end_of =
        |session: &Session| (session.instance, microseconds(session.exit.or(session.end).unwrap_or(end)));
    let mut ends: Vec<(u32, i64)> = sessions.iter().map(end_of).collect();
    ends.sort_unstable();
    let mut ends = ends.into_iter().peekable();
    let mut requests = Requests::default();
    let time = |at: i64| Duration::from_micros(at.max(0) as u64);
    for sample in &sorted {
        let at = microseconds(sample.seconds);
        let measure = &samples.label(sample).measure;
        // A node that restarts at once begins its next workload in the same instant.
        let begins = measure.ends_with(ACTIVE) && sample.value > 0.0;
        while let Some((instance, ended)) =
            ends.next_if(|ended| *ended < (sample.instance, at + i64::from(begins)))
        {
            requests.end(instance, time(ended));
        }
        requests.add_sample(sample.instance, at, measure, sample.value);
    }
    for (instance, ended) in ends {
        requests.end(instance, time(ended));
    }
    for hung in requests.hung(engine == Engine::Sim) {
        // Any sample of the client has its group and site.
        let of_client = sorted[sorted.partition_point(|sample| sample.instance < hung.instance)];
        let like = Sample { seconds: hung.at as f64 / 1e6, key: "".into(), ..of_client.clone() };
        added.extend(std::iter::repeat_n((hung.latency, like), hung.requests));
    }
    for (measure, like) in added {
        let label = samples.number_of(Label { measure, ..samples.label(&like).clone() });
        samples.rows.push(Sample { label, value: f64::INFINITY, is_unsuccessful: true, ..like });
    }
}

impl RunRecord {
    /// Whether a metric is the mean of a latency, and some of this run's requests aren't part of it.
    pub fn has_mean_of_successes(&self, metric: &str) -> bool {
        let measure = metric.strip_suffix(".mean").unwrap_or(metric);
        measure.ends_with("latency")
            && self.figures.get(&format!("{measure}{MISSED}")).is_some_and(|count| *count > 0.0)
    }
}
