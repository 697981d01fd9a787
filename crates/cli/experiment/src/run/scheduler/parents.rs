//! The scheduler's view of parent processes: which runs they can fork, and whether the memory suffices. A run that cannot be
//! forked is executed from its start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::{Action, Process};

pub struct Parents {
    /// By run that can still be forked: its family, and the virtual time of the fork.
    forks: BTreeMap<usize, (usize, Duration)>,
    /// By family with a process: the run that it is asked to fork.
    live: BTreeMap<usize, Option<usize>>,
    /// Bytes of the largest parent process so far.
    largest: u64,
    max_memory: u64,
    /// The times of all forks so far.
    pub prefixes: Vec<Duration>,
}

impl Parents {
    pub fn new(families: &[Vec<(Duration, usize)>], max_memory: u64) -> Parents {
        let mut forks = BTreeMap::new();
        for (family, members) in families.iter().enumerate() {
            forks.extend(members.iter().map(|&(at, run)| (run, (family, at))));
        }
        Parents { forks, live: BTreeMap::new(), largest: 0, max_memory, prefixes: Vec::new() }
    }

    /// Orders the runs so that each family follows its first member, in the order of its forks.
    pub fn order(&self, total: usize) -> VecDeque<usize> {
        let mut first_members = BTreeMap::new();
        let mut runs: Vec<usize> = (0..total).collect();
        runs.sort_by_cached_key(|&run| match self.forks.get(&run) {
            Some(&(family, at)) => (*first_members.entry(family).or_insert(run), at),
            None => (run, Duration::ZERO),
        });
        runs.into()
    }

    pub fn live(&self) -> impl Iterator<Item = usize> {
        self.live.keys().copied()
    }

    pub fn requested(&self, family: usize) -> Option<usize> {
        *self.live.get(&family)?
    }

    /// Whether a run can start next to `running` others. One run always can.
    pub fn may_start(&self, run: usize, running: usize, jobs: usize) -> bool {
        let Some((family, _)) = self.forks.get(&run).filter(|_| running > 0) else { return true };
        match self.live.get(family) {
            Some(requested) => requested.is_none() && self.has_memory_for(running + 1),
            None => self.live.len() < jobs && self.has_memory_for(running + 2),
        }
    }

    /// Whether the memory suffices for N processes next to the parents. A run may grow by half after its fork.
    fn has_memory_for(&self, processes: usize) -> bool {
        self.largest * (2 * self.live.len() + 3 * processes) as u64 / 2 <= self.max_memory
    }

    /// Starts a run, as a fork if it has a family.
    pub fn start(&mut self, run: usize, actions: &mut Vec<Action>) {
        let Some(&(family, at)) = self.forks.get(&run) else {
            return actions.push(Action::Start(Process::Run(run)));
        };
        if self.live.insert(family, Some(run)).is_none() {
            actions.push(Action::Start(Process::Parent(family)));
        }
        actions.push(Action::Fork { family, run, at });
    }

    /// Returns the run that a parent process has forked.
    pub fn forked(&mut self, family: usize, memory: u64, actions: &mut Vec<Action>) -> usize {
        let run = self.live.insert(family, None).flatten().expect("a parent process answers only requests");
        self.largest = self.largest.max(memory);
        self.prefixes.push(self.forks[&run].1);
        if !self.has_memory_for(1) {
            self.forks.retain(|other, (of, _)| *of != family || *other == run);
        }
        self.forget(run, actions);
        run
    }

    /// Returns the run that a parent process has failed to fork.
    pub fn exited(&mut self, family: usize) -> Option<usize> {
        self.forks.retain(|_, (of, _)| *of != family);
        self.live.remove(&family).flatten()
    }

    /// Notes that a run needs no fork any more. A parent process ends with its last fork.
    pub fn forget(&mut self, run: usize, actions: &mut Vec<Action>) {
        let Some((family, _)) = self.forks.remove(&run) else { return };
        if !self.forks.values().any(|(of, _)| *of == family) && self.live.remove(&family).is_some() {
            actions.push(Action::Stop(Process::Parent(family)));
        }
    }
}
