//! Counts the requests of `splay.load` that its measure `latency` leaves out. Pure.
//!
//! A request that fails has a sample of `failed` instead, and one that never finishes has no sample at all,
//! so an outage can leave the latencies looking perfect. The unfinished ones follow from the samples: every
//! second, each instance records how many requests are `pending`, and each request that finishes later tells
//! when it began. Whatever remains never finished.

use std::collections::BTreeMap;

use splay_chart::number;
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::quantity::counted;
use splay_report::{InstanceNumber, Sample};

use crate::measures::{ACTIVE, MICROSECONDS, Measures, WARMING_UP};

/// The times that a request's sample implies can be off by this many microseconds in a simulation, because of
/// rounding.
pub const SIMULATED_SLACK: i64 = 2;

/// On real sockets, some time passes between reading the clock and recording the sample.
pub const REAL_SLACK: i64 = 1_000;

/// The workloads by the prefix of their measures.
#[derive(Debug, Default)]
pub struct Requests(BTreeMap<String, BTreeMap<InstanceNumber, Client>>);

/// The part of a workload in one instance. Times are in microseconds.
#[derive(Debug, Default)]
struct Client {
    /// The time and the value of each sample of `pending`.
    pending: Vec<(i64, usize)>,
    /// The start and the end of each request that has finished.
    finished: Vec<(i64, i64)>,
}

impl Client {
    /// How many of the requests that a sample counts as pending never finished.
    fn unfinished(&self, (at, pending): (i64, usize), slack: i64) -> usize {
        let finished = self.finished.iter().filter(|(start, end)| *start <= at + slack && *end >= at - slack);
        pending.saturating_sub(finished.count())
    }

    /// The unfinished requests that had waited for `patience` when the instance recorded its last sample. It
    /// takes two samples that agree, because a busy machine can delay one by more than the slack.
    fn overdue(&self, patience: i64, slack: i64) -> usize {
        let Some(&(last, _)) = self.pending.last() else { return 0 };
        let early = self.pending.partition_point(|(at, _)| at + patience <= last + slack);
        match self.pending[..early] {
            [.., before, after] => match [before, after].map(|sample| self.unfinished(sample, slack)) {
                [0, _] | [_, 0] => 0,
                [before, after] => before.max(after),
            },
            _ => 0,
        }
    }
}

impl Requests {
    pub fn add(&mut self, samples: &[Sample]) {
        for Sample { instance, at, name, value, .. } in samples {
            let (prefix, measure) = name.split_at(name.rfind('.').map_or(0, |dot| dot + 1));
            if measure == ACTIVE {
                self.0.entry(prefix.to_owned()).or_default().entry(*instance).or_default();
            }
            let Some(client) = self.0.get_mut(prefix).and_then(|clients| clients.get_mut(instance)) else {
                continue;
            };
            let at = at.as_micros() as i64;
            match measure {
                "pending" => client.pending.push((at, *value as usize)),
                "latency" | "failed" | WARMING_UP => {
                    client.finished.push((at - (value * MICROSECONDS as f64) as i64, at));
                }
                _ => {}
            }
        }
    }

    pub fn departures(&self, measures: &Measures, slack: i64) -> Vec<Departure> {
        let mut departures = Vec::new();
        for (prefix, clients) in &self.0 {
            let latency = format!("{prefix}latency");
            let failures = measures.count(&format!("{prefix}failed"));
            if failures > 0 {
                departures.push(failed(&latency, failures, failures + measures.count(&latency)));
            }
            let finished = clients.values().flat_map(|client| &client.finished);
            let patience = finished.map(|(start, end)| end - start).fold(MICROSECONDS, i64::max);
            let (mut overdue, mut in_flight) = (0, 0);
            for client in clients.values() {
                overdue += client.overdue(patience, slack);
                in_flight += client.pending.last().map_or(0, |last| client.unfinished(*last, slack));
            }
            let departure = if overdue > 0 {
                let text = format!(
                    "{} never finished, after waiting longer than any that did",
                    counted(overdue, "request")
                );
                Departure::warning(Cause::Program, text)
            } else if in_flight > 0 {
                let text = format!("the run ended with at least {} in flight", counted(in_flight, "request"));
                Departure::note(Cause::Program, text)
            } else {
                continue;
            };
            departures.push(departure.although(asked(&latency)).of_kind(DepartureKind::UnfinishedRequests));
        }
        departures
    }
}

fn asked(latency: &str) -> String {
    format!("`{latency}` is meant to cover every request")
}

/// The warning that a measure of latencies leaves out the requests that failed.
pub fn failed(latency: &str, failures: usize, requests: usize) -> Departure {
    let percent = number(100.0 * failures as f64 / requests as f64);
    let text = format!("it leaves out the {failures} of {requests} ({percent}%) that failed");
    Departure::warning(Cause::Program, text).although(asked(latency)).of_kind(DepartureKind::FailedRequests)
}
