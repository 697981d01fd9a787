//! The mean number of live nodes of a run, by which metrics for each node divide. Pure.
//!
//! A node is down until its instance has really started, while it is offline, and while churn, a fault, a lost machine or `cli.crash`
//! keeps it stopped. A node whose program has ended by itself stays live: it has done its share.

use std::collections::BTreeMap;

/// The beginning of each period, and its end unless it lasts, by node.
#[derive(Debug, Default)]
struct Periods(BTreeMap<u32, Vec<(f64, Option<f64>)>>);

impl Periods {
    fn begin(&mut self, node: u32, at: f64) {
        let own = self.0.entry(node).or_default();
        if own.last().is_none_or(|(_, end)| end.is_some()) {
            own.push((at, None));
        }
    }

    fn end(&mut self, node: u32, at: f64) {
        if let Some((_, end)) = self.0.get_mut(&node).and_then(|own| own.last_mut()) {
            end.get_or_insert(at);
        }
    }

    fn of(&self, node: u32) -> &[(f64, Option<f64>)] {
        self.0.get(&node).map_or(&[], Vec::as_slice)
    }
}

/// Times are seconds since the start of the run.
#[derive(Debug, Default)]
pub struct Population {
    /// By position; not a number for a node that has not started.
    first_starts: Vec<f64>,
    stopped: Periods,
    /// These can overlap the others, and a testbed reports them separately.
    offline: Periods,
}

impl Population {
    pub fn start(&mut self, node: u32, at: f64) {
        self.first_starts.resize(self.first_starts.len().max(node as usize + 1), f64::NAN);
        let first = &mut self.first_starts[node as usize];
        *first = first.min(at);
        self.stopped.end(node, at);
    }

    pub fn stop(&mut self, node: u32, at: f64) {
        if self.first_start(node).is_some() {
            self.stopped.begin(node, at);
        }
    }

    fn first_start(&self, node: u32) -> Option<f64> {
        self.first_starts.get(node as usize).copied().filter(|first| !first.is_nan())
    }

    pub fn take_offline(&mut self, node: u32, at: f64) {
        self.offline.begin(node, at);
    }

    pub fn bring_online(&mut self, node: u32, at: f64) {
        self.offline.end(node, at);
    }

    /// The nodes that are offline at present.
    pub fn offline_nodes(&self) -> impl Iterator<Item = u32> {
        let lasts = |own: &[(f64, Option<f64>)]| own.last().is_some_and(|(_, end)| end.is_none());
        self.offline.0.iter().filter(move |(_, own)| lasts(own)).map(|(node, _)| *node)
    }

    /// The fraction of the time up to `end` in which a node was live.
    pub fn share(&self, node: u32, end: f64) -> f64 {
        let Some(first) = self.first_start(node) else { return 0.0 };
        let before_joining = first.min(end);
        let mut periods = [self.stopped.of(node), self.offline.of(node)].concat();
        periods.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (mut down, mut counted_until) = (0.0, before_joining);
        for (from, to) in periods {
            let to = to.unwrap_or(end).max(counted_until);
            down += to - from.max(counted_until);
            counted_until = to;
        }
        down += before_joining;
        if down > 0.0 { (1.0 - down / end).max(0.0) } else { 1.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_counts_from_its_start_until_it_stops() {
        let mut population = Population::default();
        population.start(1, 0.0);
        population.start(2, 2.0);
        population.stop(2, 6.0);
        // It was already down.
        population.stop(3, 1.0);
        population.start(3, 6.0);
        assert_eq!([1, 2, 3, 4].map(|node| population.share(node, 8.0)), [1.0, 0.5, 0.25, 0.0]);
    }

    #[test]
    fn a_crash_while_offline_counts_once() {
        let mut population = Population::default();
        population.start(1, 1.0);
        population.stop(1, 3.0);
        population.start(1, 5.0);
        // A testbed's reports can arrive after later events.
        population.take_offline(1, 2.0);
        population.bring_online(1, 4.0);
        population.take_offline(1, 7.0);
        assert_eq!(population.share(1, 8.0), 3.0 / 8.0);
    }
}
