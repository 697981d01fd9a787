//! Notices the parts of a program that never worked: remote functions that never answered, and nodes that never joined.
//!
//! It's normal for a local check to run on only a few nodes, such as a store's one client. The other nodes are then busy serving it,
//! so a node only counts as absent if it takes no part in the check, and also never sent or never received anything.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_report::{CallProgress, InstanceNumber, ResourceUsage};

/// If a function is first called this close to the end of the run, its answer may simply be on its way.
const TIME_TO_ANSWER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Participation {
    /// When each remote function was first called, and the furthest that a call has got.
    functions: BTreeMap<String, (Duration, CallProgress)>,
    /// By instance number: whether the node has sent, and whether it has received. `None`: unknown.
    traffic: Vec<Option<(bool, bool)>>,
    /// How many nodes are silent. A program can have a check for each node, so they aren't counted again for each check.
    silent: usize,
}

impl Participation {
    pub fn add_call(&mut self, at: Duration, function: String, progress: CallProgress) {
        let (_, furthest) = self.functions.entry(function).or_insert((at, progress));
        *furthest = progress.max(*furthest);
    }

    pub fn add_usage(&mut self, instance: InstanceNumber, usage: &ResourceUsage) {
        // A testbed doesn't always know an instance's usage.
        if *usage == ResourceUsage::default() {
            return;
        }
        self.silent -= usize::from(self.is_silent(instance));
        let index = instance as usize;
        self.traffic.resize(self.traffic.len().max(index + 1), None);
        let (has_sent, has_received) = self.traffic[index].get_or_insert_default();
        *has_sent |= usage.sent_bytes > 0;
        *has_received |= usage.received_bytes > 0;
        self.silent += usize::from(self.is_silent(instance));
    }

    /// Whether a node is known to have never sent or never received anything.
    fn is_silent(&self, instance: InstanceNumber) -> bool {
        matches!(self.traffic.get(instance as usize), Some(Some((false, _) | (_, false))))
    }

    /// A function that was called before `end`, and never answered.
    pub fn unanswered_function(&self, end: Duration) -> Option<&str> {
        let found = self.functions.iter().find(|(_, (first_call, furthest))| match furthest {
            CallProgress::Sent => *first_call + TIME_TO_ANSWER < end,
            CallProgress::Failed => *first_call < end,
            CallProgress::Answered => false,
        });
        found.map(|(name, _)| name.as_str())
    }

    pub fn count_absent(&self, participants: &BTreeSet<InstanceNumber>) -> usize {
        self.silent - participants.iter().filter(|node| self.is_silent(**node)).count()
    }
}
