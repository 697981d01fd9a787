//! Finds the requests of `splay.load` that have no sample of `latency`. Pure.
//!
//! A request that fails has a sample of `failed` instead, and one that never finishes has no sample at all,
//! so an outage can leave the latencies looking perfect. The unfinished ones follow from the samples: every
//! second, each instance records how many requests are `pending`, and each request that finishes later tells
//! when it began. Whatever remains never finished. A workload that has been stopped records nothing more, so
//! the counts are lower bounds. The same subtraction tells how many of them belong to each operation, such as `read`.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_chart::number;
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::quantity::counted;
use splay_report::{InstanceNumber, Sample};

use crate::measures::{ACTIVE, Hung, MICROSECONDS, Measures, OPERATION_PENDING, WARMING_UP};

/// The times that a request's sample implies can be off by this many microseconds in a simulation, because of
/// rounding.
const SIMULATED_SLACK: i64 = 2;

/// On real sockets, some time passes between reading the clock and recording the sample.
const REAL_SLACK: i64 = 1_000;

fn slack(is_simulated: bool) -> i64 {
    if is_simulated { SIMULATED_SLACK } else { REAL_SLACK }
}

/// The workloads by the prefix of their measures. An instance has one client for each of its lives.
#[derive(Debug, Default)]
pub struct Requests(BTreeMap<String, BTreeMap<InstanceNumber, Vec<Client>>>);

/// The part of a workload in one life of an instance. Times are in microseconds.
#[derive(Debug, Default)]
struct Client {
    censuses: Vec<Census>,
    /// In the order of their ends.
    finished: Vec<Finished>,
    /// The names of the operations. The other fields refer to them by their index.
    operations: Vec<String>,
    /// When its warm-up ended.
    measures_from: i64,
    /// When the workload was stopped, unless another one has begun since.
    stopped: Option<i64>,
    /// The end of the life.
    ended: Option<i64>,
}

/// A sample of `pending`.
#[derive(Debug)]
struct Census {
    at: i64,
    pending: usize,
    by_operation: BTreeMap<usize, usize>,
    /// How many requests had finished when it was recorded.
    finished: usize,
}

#[derive(Debug)]
struct Finished {
    start: i64,
    end: i64,
    seconds: f64,
    operation: Option<usize>,
}

/// Unfinished requests that began in the same second.
struct Beginning {
    /// The start of that second.
    at: i64,
    /// The index of the census at its end.
    census: usize,
    requests: usize,
}

impl Client {
    /// How many of the requests that a census counts never finished: those of one operation, or all.
    fn unfinished(&self, census: &Census, operation: Option<usize>, slack: i64) -> usize {
        let (earlier, later) = self.finished.split_at(census.finished);
        let (mut older, mut simultaneous) = (0, 0);
        for request in later.iter().filter(|request| operation.is_none() || request.operation == operation) {
            if request.start < census.at - slack {
                older += 1;
            } else if request.start <= census.at + slack {
                simultaneous += 1;
            }
        }
        if slack == SIMULATED_SLACK {
            // Requests of a round duration begin in the very instant of a census. It has only counted those that followed on
            // one that had already finished.
            let just_finished = earlier.iter().rev().take_while(|request| request.end >= census.at - slack);
            simultaneous = just_finished.take(simultaneous).count();
        }
        let pending = match operation {
            Some(operation) => census.by_operation.get(&operation).copied().unwrap_or(0),
            None => census.pending,
        };
        pending.saturating_sub(older + simultaneous)
    }

    /// When the oldest `count` unfinished requests began. Those from before the measurements are left out.
    fn beginnings(&self, count: usize, operation: Option<usize>, slack: i64) -> Vec<Beginning> {
        let (mut beginnings, mut left) = (Vec::new(), count);
        for (index, census) in self.censuses.iter().enumerate().rev() {
            if left == 0 || census.at <= self.measures_from + slack {
                break;
            }
            let (at, older) = match self.censuses[..index].last() {
                Some(before) => (before.at, self.unfinished(before, operation, slack).min(left)),
                None => (self.measures_from, 0),
            };
            if older < left {
                beginnings.push(Beginning { at, census: index, requests: left - older });
                left = older;
            }
        }
        beginnings.reverse();
        beginnings
    }

    /// The unfinished requests that had waited for `patience` when the workload or the life ended. It takes
    /// two samples that agree, because a busy machine can delay one by more than the slack. In a simulation,
    /// one is enough for a stopped workload, which has no later ones to offer.
    fn overdue(&self, patience: i64, slack: i64) -> usize {
        let Some(last) = self.censuses.last() else { return 0 };
        let unfinished = |census| self.unfinished(census, None, slack);
        let end = self.stopped.or(self.ended).unwrap_or(last.at).max(last.at);
        let early = self.censuses.partition_point(|census| census.at + patience <= end + slack);
        if early > 0 && self.stopped.is_some() && slack == SIMULATED_SLACK {
            return unfinished(&self.censuses[early - 1]).min(unfinished(last));
        }
        match &self.censuses[..early] {
            [.., before, after] => match [before, after].map(unfinished) {
                [0, _] | [_, 0] => 0,
                [before, after] => before.max(after),
            },
            _ => 0,
        }
    }

    /// Takes a sample such as `read.latency`, which directly follows the workload's own.
    fn add_operation_sample(&mut self, operation: &str, measure: &str, value: f64) {
        let index = self.operations.iter().position(|known| known == operation);
        let number = index.unwrap_or(self.operations.len());
        match (measure, self.censuses.last_mut(), self.finished.last_mut()) {
            (OPERATION_PENDING, Some(census), _) => {
                census.by_operation.insert(number, value as usize);
            }
            ("latency" | "failed", _, Some(request)) if request.seconds == value => {
                request.operation.get_or_insert(number);
            }
            _ => return,
        }
        if index.is_none() {
            self.operations.push(operation.to_owned());
        }
    }
}

/// Splits `writes.latency` into its prefix, which includes the dot, and the rest.
fn split_prefix(name: &str) -> (&str, &str) {
    name.split_at(name.rfind('.').map_or(0, |dot| dot + 1))
}

/// The time after which a request counts as hanging; `None`: none hangs. That's the time of the slowest one that finished, or
/// of 99% of them if the overdue requests outnumber the finished ones that were as slow. So neither a single slow request hides an
/// outage, nor does a long tail look like one.
fn patience(clients: &[&Client], slack: i64) -> Option<i64> {
    let finished = clients.iter().flat_map(|client| &client.finished);
    let mut durations: Vec<i64> = finished.map(|request| request.end - request.start).collect();
    durations.sort_unstable();
    for percent in [99, 100] {
        let rank = durations.len().saturating_sub(1) * percent / 100;
        let patience = durations.get(rank).map_or(MICROSECONDS, |duration| MICROSECONDS.max(*duration));
        let slower = durations.len() - durations.partition_point(|duration| *duration <= patience);
        let overdue: usize = clients.iter().map(|client| client.overdue(patience, slack)).sum();
        if overdue > slower {
            return Some(patience);
        }
    }
    None
}

impl Requests {
    /// Ends the present life of an instance.
    pub fn end(&mut self, instance: InstanceNumber, at: Duration) {
        for instances in self.0.values_mut() {
            if let Some(client) = instances.get_mut(&instance).and_then(|lives| lives.last_mut()) {
                client.ended.get_or_insert(at.as_micros() as i64);
            }
        }
    }

    pub fn add(&mut self, samples: &[Sample]) {
        for Sample { instance, at, name, value, .. } in samples {
            self.add_sample(*instance, at.as_micros() as i64, name, *value);
        }
    }

    /// `at` is in microseconds. The samples of an instance must come in the order of their times.
    pub fn add_sample(&mut self, instance: InstanceNumber, at: i64, name: &str, value: f64) {
        let (prefix, measure) = split_prefix(name);
        if measure == ACTIVE && value > 0.0 {
            let lives = self.0.entry(prefix.to_owned()).or_default().entry(instance).or_default();
            if lives.last().is_none_or(|client| client.ended.is_some()) {
                lives.push(Client { measures_from: at, ..Client::default() });
            }
        }
        let Some(client) = self.client(prefix, instance) else {
            if let Some((workload, operation)) = prefix.strip_suffix('.').map(split_prefix)
                && let Some(client) = self.client(workload, instance)
            {
                client.add_operation_sample(operation, measure, value);
            }
            return;
        };
        match measure {
            ACTIVE => client.stopped = (value == 0.0).then_some(at),
            "pending" => client.censuses.push(Census {
                at,
                pending: value as usize,
                by_operation: BTreeMap::new(),
                finished: client.finished.len(),
            }),
            "latency" | "failed" | WARMING_UP => {
                let start = at - (value * MICROSECONDS as f64) as i64;
                client.finished.push(Finished { start, end: at, seconds: value, operation: None });
            }
            _ => {}
        }
    }

    /// The client of an instance's latest life.
    fn client(&mut self, prefix: &str, instance: InstanceNumber) -> Option<&mut Client> {
        self.0.get_mut(prefix)?.get_mut(&instance)?.last_mut()
    }

    /// Each client with the prefix of its workload, its instance, and the number of its requests that never finished, apart from
    /// those that were too young to judge when it ended.
    fn overdue(&self, slack: i64) -> Vec<(&str, InstanceNumber, &Client, usize)> {
        let mut overdue = Vec::new();
        for (prefix, instances) in &self.0 {
            let Some(patience) = patience(&Vec::from_iter(instances.values().flatten()), slack) else {
                continue;
            };
            for (&instance, lives) in instances {
                overdue.extend(
                    lives
                        .iter()
                        .map(|client| (&prefix[..], instance, client, client.overdue(patience, slack))),
                );
            }
        }
        overdue
    }

    /// The requests that began after their workload's warm-up, and never finished. That of an operation is listed twice: for the
    /// workload's `latency`, and for the operation's.
    pub fn hung(&self, is_simulated: bool) -> Vec<Hung> {
        let (mut hung, slack) = (Vec::new(), slack(is_simulated));
        for (prefix, instance, client, count) in self.overdue(slack) {
            let mut add = |latency: String, beginnings: &[Beginning]| {
                for &Beginning { at, requests, .. } in beginnings {
                    hung.push(Hung { latency: latency.clone(), instance, at, requests });
                }
            };
            let beginnings = client.beginnings(count, None, slack);
            add(format!("{prefix}latency"), &beginnings);
            let Some(youngest) = beginnings.last() else { continue };
            for (number, operation) in client.operations.iter().enumerate() {
                let own =
                    client.unfinished(&client.censuses[youngest.census], Some(number), slack).min(count);
                add(format!("{prefix}{operation}.latency"), &client.beginnings(own, Some(number), slack));
            }
        }
        hung
    }

    pub fn departures(&self, measures: &Measures, is_simulated: bool) -> Vec<Departure> {
        let clients = self.overdue(slack(is_simulated));
        let mut departures = Vec::new();
        for prefix in self.0.keys() {
            let latency = format!("{prefix}latency");
            let mut warn = |kind: DepartureKind, text: String| {
                let asked = format!("`{latency}` is meant to cover every request");
                departures.push(Departure::warning(Cause::Program, text).although(asked).of_kind(kind));
            };
            let failures = measures.count(&format!("{prefix}failed"));
            if failures > 0 {
                let requests = failures + measures.count(&latency);
                let percent = number(100.0 * failures as f64 / requests as f64);
                let text =
                    format!("its mean leaves out the {failures} of {requests} ({percent}%) that failed");
                warn(DepartureKind::FailedRequests, text);
            }
            let overdue: usize =
                clients.iter().filter(|client| client.0 == prefix).map(|client| client.3).sum();
            if overdue > 0 {
                let text = format!(
                    "at least {} never finished, after waiting longer than nearly all that did",
                    counted(overdue, "request")
                );
                warn(DepartureKind::UnfinishedRequests, text);
            }
        }
        departures
    }
}
