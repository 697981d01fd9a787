//! Notices the parts of a program that never worked: remote functions that never answered, and nodes that never joined.
//!
//! It's normal for a local check to run on only a few nodes, such as a store's one client. The other nodes are then busy serving it,
//! so a node only counts as absent if it takes no part in the check, and also never sent or never received anything.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_report::{CallProgress, InstanceNumber, ResourceUsage};

/// If a function is first called this close to the end of the run, its answer may simply be on its way.
const TIME_TO_ANSWER: Duration = Duration::from_secs(2);

/// A program can compute its functions' names, so there may be any number of them.
const MAX_NAMED_FUNCTIONS: usize = 5;

#[derive(Debug, Default)]
pub(crate) struct Participation {
    /// When each remote function was first called, and all that has become of its calls.
    functions: BTreeMap<String, (Duration, BTreeSet<CallProgress>)>,
    /// By instance number: whether the node has sent, and whether it has received. `None`: unknown.
    traffic: Vec<Option<(bool, bool)>>,
    /// How many nodes are silent. A program can have a check for each node, so they aren't counted again for each check.
    silent: usize,
}

impl Participation {
    pub fn add_call(&mut self, at: Duration, function: String, progress: CallProgress) {
        self.functions.entry(function).or_insert((at, BTreeSet::new())).1.insert(progress);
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

    /// The functions that were called before `end`, and never answered.
    pub fn unanswered_functions(&self, end: Duration) -> impl Iterator<Item = &str> {
        let unanswered = self.functions.iter().filter(move |(_, (first_call, seen))| {
            let has_failed = seen.contains(&CallProgress::Failed) && *first_call < end;
            let is_overdue = seen.contains(&CallProgress::Sent) && *first_call + TIME_TO_ANSWER < end;
            !seen.contains(&CallProgress::Answered) && (has_failed || is_overdue)
        });
        unanswered.map(|(name, _)| name.as_str()).filter(|name| !name.is_empty())
    }

    /// The warnings about functions that never worked. `explained` is one that a check has already named.
    pub fn departures(&self, end: Duration, explained: Option<&str>) -> Vec<Departure> {
        let mut texts = Vec::new();
        for (name, (_, seen)) in &self.functions {
            if name.is_empty() {
                texts.push(
                    "a remote call had no function name; put the name in quotes, as in {\"notify\", x}"
                        .to_owned(),
                );
            } else if seen.contains(&CallProgress::Missing) && !seen.contains(&CallProgress::Found) {
                texts.push(format!(
                    "no call to `{name}` was ever answered by a function or a value, because no receiver had a global with that name"
                ));
            }
        }
        for name in self.unanswered_functions(end).filter(|name| Some(*name) != explained) {
            texts.push(format!(
                "no call to `{name}` was ever answered; print the call's second result to see why, and check that it goes to a \
                 node that serves the same transport on its own port"
            ));
        }
        texts.truncate(MAX_NAMED_FUNCTIONS);
        let warning = |text| Departure::warning(Cause::Program, text).of_kind(DepartureKind::UnansweredCalls);
        texts.into_iter().map(warning).collect()
    }

    pub fn count_absent(&self, participants: &BTreeSet<InstanceNumber>) -> usize {
        self.silent - participants.iter().filter(|node| self.is_silent(**node)).count()
    }
}
