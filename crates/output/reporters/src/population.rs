//! The mean number of live nodes of a run, by which metrics for each node divide. Pure.
//!
//! A node is down before it joins, and while churn, a fault or a lost machine keeps it stopped. A node whose program has
//! ended by itself stays live: it has done its share.

use std::collections::BTreeMap;

/// Times are seconds since the start of the run.
#[derive(Debug, Default)]
pub struct Population {
    /// By position; not a number for a node that has not started.
    first_starts: Vec<f64>,
    /// Of the nodes that were stopped: their earlier time down, and the beginning of the present one.
    stops: BTreeMap<u32, (f64, Option<f64>)>,
    /// Without churn, all nodes count from the start, also if their instances take a moment.
    pub has_churn: bool,
}

impl Population {
    pub fn start(&mut self, node: u32, at: f64) {
        self.first_starts.resize(self.first_starts.len().max(node as usize + 1), f64::NAN);
        let first = &mut self.first_starts[node as usize];
        *first = first.min(at);
        if let Some((down, since)) = self.stops.get_mut(&node) {
            *down += at - since.take().unwrap_or(at);
        }
    }

    pub fn stop(&mut self, node: u32, at: f64) {
        self.stops.entry(node).or_default().1.get_or_insert(at);
    }

    /// The fraction of the time up to `end` in which a node was live.
    pub fn share(&self, node: u32, end: f64) -> f64 {
        let first = self.first_starts.get(node as usize).map_or(end, |first| first.min(end));
        let (down, since) = self.stops.get(&node).copied().unwrap_or_default();
        let down = down + since.map_or(0.0, |since| end - since) + if self.has_churn { first } else { 0.0 };
        if down > 0.0 { (1.0 - down / end).max(0.0) } else { 1.0 }
    }
}
