//! Decides which run of an experiment starts when, and whether it is a fork of a parent process. Pure: `runner.rs` executes
//! the actions and reports the events. Runs and families are indices.
//!
//! A common prefix forks as many runs at a time as `--jobs` and the available memory allow, also under the
//! limit of a cgroup (v1 or v2). `verify` shares no prefixes. Ctrl-C, SIGTERM, SIGHUP and `kill -9` end the
//! runs in progress too, also jobs on a testbed. Under `nohup` the experiment continues.

mod parents;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use parents::Parents;

/// The kernel can end a whole container for the memory of one run, but a preempted sweep dies in the same way. So a run with which
/// this many processes have died isn't blamed. It only comes last, and runs alone.
const SUSPICIOUS_DEATHS: u32 = 2;

/// A child process of the experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Process {
    Run(usize),
    /// Simulates the common prefix of a family, and forks its runs.
    Parent(usize),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Comes first, and then at intervals: runs that other processes hold are claimed again.
    Tick,
    /// The claim on a run has succeeded, after `deaths` processes had died with it.
    Claimed {
        run: usize,
        deaths: u32,
    },
    /// The claim has failed: the process `holder` executes the run.
    Held {
        run: usize,
        holder: String,
    },
    /// The claim was needless: another process has stored the run.
    Stored {
        run: usize,
    },
    /// A parent process of `memory` bytes has forked the requested run.
    Forked {
        family: usize,
        memory: u64,
    },
    Exited(Process),
    /// Machines were lost or have returned. `runs` have to be repeated, and `jobs` runs, possibly none, can execute at a time.
    MachinesChanged {
        runs: Vec<usize>,
        jobs: usize,
    },
    Interrupted,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// The answer is [`Event::Claimed`], [`Event::Held`] or [`Event::Stored`].
    Claim(usize),
    Start(Process),
    /// Ask a parent process to fork a run at a virtual time.
    Fork {
        family: usize,
        run: usize,
        at: Duration,
    },
    Stop(Process),
    /// Store the results of a run whose process has exited, and release its claim.
    Store(usize),
    /// Remove the files of an interrupted run, and release its claim.
    Discard(usize),
    /// Tell the user that another process executes some runs.
    NameHolder(String),
    /// The first run is over, and no other has started: check the plots.
    CheckFirst,
}

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Most runs at a time.
    pub jobs: usize,
    /// Bytes for all parent processes and their forks.
    pub memory: u64,
    /// Wait for the runs that other processes hold, and take them over if those die.
    pub awaits_others: bool,
}

pub struct Scheduler {
    limits: Limits,
    total: usize,
    waiting: VecDeque<usize>,
    /// Runs that other processes hold.
    held: Vec<usize>,
    is_claiming: bool,
    /// Runs that have a process, or have been requested from a parent process.
    running: BTreeSet<usize>,
    /// Claimed runs that must have the machine to themselves.
    suspects: Vec<usize>,
    /// One of them is running.
    is_exclusive: bool,
    parents: Parents,
    finished: usize,
    has_named_holder: bool,
    is_interrupted: bool,
}

impl Scheduler {
    /// Schedules the runs `0..total`. Each family lists its runs with the times of their forks, the earliest first.
    pub fn new(total: usize, families: &[Vec<(Duration, usize)>], limits: Limits) -> Scheduler {
        let parents = Parents::new(families, limits.memory);
        Scheduler {
            limits,
            total,
            waiting: parents.order(total),
            held: Vec::new(),
            is_claiming: false,
            running: BTreeSet::new(),
            suspects: Vec::new(),
            is_exclusive: false,
            parents,
            finished: 0,
            has_named_holder: false,
            is_interrupted: false,
        }
    }

    pub fn on(&mut self, event: Event) -> Vec<Action> {
        self.is_claiming &=
            !matches!(event, Event::Claimed { .. } | Event::Held { .. } | Event::Stored { .. });
        let mut actions = Vec::new();
        match event {
            Event::Tick if self.waiting.is_empty() => self.waiting.extend(self.held.drain(..)),
            Event::Tick => {}
            Event::Claimed { run, deaths } => self.claimed(run, deaths, &mut actions),
            Event::Held { run, holder } if self.limits.awaits_others => {
                self.parents.forget(run, &mut actions);
                self.held.push(run);
                if !std::mem::replace(&mut self.has_named_holder, true) {
                    actions.push(Action::NameHolder(holder));
                }
            }
            Event::Held { run, .. } | Event::Stored { run } => self.finish(run, &mut actions),
            Event::Forked { family, memory } => {
                let run = self.parents.forked(family, memory, &mut actions);
                actions.extend(self.is_interrupted.then_some(Action::Stop(Process::Run(run))));
            }
            Event::Exited(Process::Parent(family)) => match self.parents.exited(family) {
                Some(run) if self.is_interrupted => self.exited(run, &mut actions),
                Some(run) => actions.push(Action::Start(Process::Run(run))),
                None => {}
            },
            Event::Exited(Process::Run(run)) => self.exited(run, &mut actions),
            Event::MachinesChanged { runs, jobs } => {
                self.limits.jobs = jobs;
                for run in runs {
                    self.running.remove(&run);
                    self.waiting.push_front(run);
                    actions.push(Action::Discard(run));
                }
            }
            Event::Interrupted => {
                self.is_interrupted = true;
                actions.extend(self.suspects.drain(..).map(Action::Discard));
                actions.extend(self.parents.live().map(Process::Parent).map(Action::Stop));
                actions.extend(self.running.iter().copied().map(Process::Run).map(Action::Stop));
            }
        }
        actions.extend(self.next_action());
        actions
    }

    /// Most runs at a time.
    pub fn jobs(&self) -> usize {
        self.limits.jobs
    }

    /// Number of runs that need nothing more from this process.
    pub fn finished(&self) -> usize {
        self.finished
    }

    /// The runs that this process has yet to execute.
    pub fn remaining(&self) -> impl Iterator<Item = usize> {
        self.waiting.iter().chain(&self.suspects).chain(&self.running).copied()
    }

    pub fn is_over(&self) -> bool {
        self.running.is_empty() && (self.finished == self.total || self.is_interrupted)
    }

    /// The run that a parent process is asked to fork.
    pub fn requested(&self, family: usize) -> Option<usize> {
        self.parents.requested(family)
    }

    /// The virtual time of the common prefix of each forked run.
    pub fn prefixes(&self) -> &[Duration] {
        &self.parents.prefixes
    }

    fn claimed(&mut self, run: usize, deaths: u32, actions: &mut Vec<Action>) {
        if deaths > 0 {
            // A parent process takes memory too.
            self.parents.forget(run, actions);
        }
        if deaths >= SUSPICIOUS_DEATHS {
            self.suspects.push(run);
        } else {
            self.running.insert(run);
            self.parents.start(run, actions);
        }
    }

    fn exited(&mut self, run: usize, actions: &mut Vec<Action>) {
        self.running.remove(&run);
        if self.is_interrupted {
            actions.push(Action::Discard(run));
        } else {
            actions.push(Action::Store(run));
            self.finish(run, actions);
        }
    }

    fn finish(&mut self, run: usize, actions: &mut Vec<Action>) {
        self.parents.forget(run, actions);
        self.finished += 1;
        actions.extend((self.finished == 1).then_some(Action::CheckFirst));
    }

    /// Begins the next run, if there is room for one.
    fn next_action(&mut self) -> Option<Action> {
        // A mistake in the experiment's file costs one run, not all.
        let jobs = if self.finished == 0 { self.limits.jobs.min(1) } else { self.limits.jobs };
        let running = self.running.len();
        self.is_exclusive &= running > 0;
        if self.is_interrupted || self.is_claiming || self.is_exclusive || running >= jobs {
            return None;
        }
        if self.waiting.is_empty() && running == 0 {
            let run = self.suspects.pop()?;
            self.running.insert(run);
            self.is_exclusive = true;
            return Some(Action::Start(Process::Run(run)));
        }
        let next = self.waiting.iter().position(|&run| self.parents.may_start(run, running, jobs))?;
        self.is_claiming = true;
        self.waiting.remove(next).map(Action::Claim)
    }
}
