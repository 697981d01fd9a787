//! Tries the answers to each decision of a run. The process forks at a decision, and each copy goes on with another
//! answer, so what came before is never computed again.
//!
//! The search deepens by two decisions at a time. Messages to different instances have the same effect in any
//! order, so it tries only one. A call that is retransmitted while its first copy still waits counts once.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, set_parent_process_death_signal, waitpid};
use splay_common::failure::{Failure, STATUS_MACHINE};
use splay_engines::sim::fork::leave;
use splay_model::departure::{Departure, DepartureKind};
use splay_runtime::fork::descriptors::Descriptor;
use splay_runtime::fork::with_single_thread;
use splay_simulator::SimulationConfig;
use splay_simulator::recording::hash;
use splay_simulator::simulation::choices::{Moment, Move};

use super::files::BranchFiles;
use super::shared::Shared;
use crate::monitor::{Judgement, observe};

/// Rust's exit status after a panic.
const STATUS_PANIC: i32 = 101;

/// Depths grow by this number.
const STEP: u32 = 2;

/// Data that all runs of an exploration share.
pub struct Exploration {
    pub shared: &'static Shared,
    pub config: SimulationConfig,
    pub files: Rc<BranchFiles>,
    /// Virtual time of a run.
    pub limit: Duration,
    /// What counts as a violation.
    pub judgement: Judgement,
    pub processes: u16,
}

/// Forks this process. The copy has its own positions in the files that it reads. An exploration that is killed leaves no
/// copy behind.
pub fn fork() -> io::Result<Option<Pid>> {
    with_single_thread(|single_thread| {
        // The original goes on at once, and moves the offsets.
        let mut inputs = Descriptor::list(single_thread)?;
        inputs.retain(|descriptor| descriptor.kind.is_file() && descriptor.is_read_only);
        let copy = splay_engines::sim::fork::fork(single_thread)?;
        if copy.is_none() {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            inputs.iter().try_for_each(Descriptor::reopen_for_reading)?;
        }
        Ok(copy)
    })
}

/// Waits for a copy, and returns its exit status. If the machine fell short, this process ends too.
fn wait(copy: Pid) -> u8 {
    let status = waitpid(Some(copy), WaitOptions::empty()).ok().flatten();
    match exit_status(status.map(|(_, status)| status)) {
        Ok(STATUS_MACHINE) => leave(STATUS_MACHINE.into()),
        Ok(status) => status,
        Err(crash) => crash.print(),
    }
}

/// The status with which a process of the search has exited. Unless it's 0, some process has printed the reason.
pub fn exit_status(status: Option<WaitStatus>) -> Result<u8, Failure> {
    match status.and_then(WaitStatus::exit_status) {
        Some(status) if status != STATUS_PANIC => Ok(status as u8),
        _ => Err(Failure::system("finish the exploration")(io::Error::other("a process crashed"))),
    }
}

impl Exploration {
    /// Tries all decisions up to greater and greater depths, until `deepest`, a violation, or everything is covered.
    pub fn run(&self, deepest: u32) -> Result<(), Failure> {
        let mut depth = STEP.min(deepest);
        loop {
            self.shared.begin(depth, self.processes.into());
            match self.files.branch(fork).map_err(Failure::system("fork the exploration"))? {
                None => leave(self.try_all(depth)),
                Some(copy) => match wait(copy) {
                    0 => {}
                    status => leave(status.into()),
                },
            }
            if self.shared.stop.load(SeqCst) {
                return Ok(());
            }
            self.shared.covered.store(depth, SeqCst);
            if !self.shared.was_cut.load(SeqCst) {
                self.shared.is_whole.store(true, SeqCst);
                return Ok(());
            }
            if depth == deepest {
                return Ok(());
            }
            depth = (depth + STEP).min(deepest);
        }
    }

    /// Makes a run, and copies of it at each decision. Every copy returns its exit status.
    fn try_all(&self, depth: u32) -> i32 {
        let explorer = Explorer {
            shared: self.shared,
            files: self.files.clone(),
            depth: depth as usize,
            path: Vec::new(),
            asleep: Vec::new(),
            copies: Vec::new(),
            is_extra: false,
            is_given_up: false,
            status: 0,
        };
        let explorer = Rc::new(RefCell::new(explorer));
        let chooser = explorer.clone();
        let outcome =
            observe::<()>(self.config.clone(), self.limit, self.judgement, false, None, |simulation| {
                simulation.choose(Box::new(move |moment| chooser.borrow_mut().choose(moment)));
            });
        let mut explorer = explorer.borrow_mut();
        match outcome {
            Ok(outcome) => {
                self.shared.checks.add(&outcome.checks);
                if outcome.found.is_some() {
                    self.shared.report(&explorer.path);
                }
                let is_unread = |departure: &Departure| departure.kind == DepartureKind::UnreadSetting;
                if !explorer.is_given_up && !outcome.departures.iter().any(is_unread) {
                    self.shared.has_read_settings.store(true, SeqCst);
                }
                self.shared.runs.fetch_add(u64::from(!explorer.is_given_up), SeqCst);
            }
            Err(failure) => {
                explorer.add_status(failure.print());
            }
        }
        explorer.end()
    }
}

/// One run, which becomes several.
struct Explorer {
    shared: &'static Shared,
    files: Rc<BranchFiles>,
    depth: usize,
    /// The decisions so far.
    path: Vec<Move>,
    /// Moves that need not be tried until something happens that depends on them: they have been tried before another
    /// move, with the same result.
    asleep: Vec<Move>,
    /// Copies that work at the same time.
    copies: Vec<Pid>,
    /// This process is such a copy.
    is_extra: bool,
    /// The run ends early, because another one covers the rest.
    is_given_up: bool,
    /// The exit status of the first failure here or in a copy; 0 if there was none.
    status: u8,
}

/// Whether two moves have the same effect in any order: two messages that reach different nodes. Time passes for all.
fn commute(one: Move, other: Move) -> bool {
    matches!((one, other), (Move::Deliver(one), Move::Deliver(other)) if one.to != other.to)
}

impl Explorer {
    fn choose(&mut self, moment: &Moment<'_>) -> Option<usize> {
        let left = self.depth - self.path.len();
        // A periodic protocol always returns to a known state, but one run has to end, to show what the program checks.
        let must_end = left == 0 && self.shared.runs.load(SeqCst) == 0;
        if self.shared.stop.load(SeqCst) || !self.is_new(moment, left) && !must_end {
            return self.give_up();
        }
        if left == 0 {
            self.shared.was_cut.store(true, SeqCst);
            return Some(0);
        }
        let awake = (0..moment.moves.len()).filter(|&index| !self.asleep.contains(&moment.moves[index]));
        let mut awake: Vec<usize> = awake.collect();
        let Some(last) = awake.pop() else { return self.give_up() };
        let mut tried = Vec::new();
        for index in awake {
            let is_extra = self.shared.may_enter();
            match self.files.branch(fork) {
                Ok(None) => {
                    (self.is_extra, self.copies) = (is_extra, Vec::new());
                    self.go(moment.moves[index], &tried);
                    return Some(index);
                }
                Ok(Some(copy)) if is_extra => self.copies.push(copy),
                Ok(Some(copy)) => self.add_status(wait(copy)),
                Err(error) => {
                    self.add_status(Failure::system("fork the exploration")(error).print());
                    return self.give_up();
                }
            }
            tried.push(moment.moves[index]);
        }
        self.go(moment.moves[last], &tried);
        Some(last)
    }

    fn is_new(&self, moment: &Moment<'_>, left: usize) -> bool {
        let Some(state) = moment.state else { return true };
        // From the same state with other moves asleep, other things are tried.
        let mut asleep: Vec<String> = self.asleep.iter().map(ToString::to_string).collect();
        asleep.sort();
        let context = hash(asleep.join(",").as_bytes()) as u64;
        self.shared.is_new(state ^ context, left as u32)
    }

    fn give_up(&mut self) -> Option<usize> {
        self.is_given_up = true;
        None
    }

    /// Waits for the copies of this process. Returns its exit status.
    fn end(&mut self) -> i32 {
        if self.is_extra {
            self.shared.leave();
        }
        for copy in std::mem::take(&mut self.copies) {
            self.add_status(wait(copy));
        }
        if self.files.are_mixed() {
            self.shared.has_mixed_files.store(true, SeqCst);
            self.shared.stop.store(true, SeqCst);
        }
        self.files.remove();
        self.status.into()
    }

    fn add_status(&mut self, status: u8) {
        if self.status == 0 {
            self.status = status;
        }
    }

    fn go(&mut self, chosen: Move, tried: &[Move]) {
        self.asleep.extend(tried);
        self.asleep.retain(|one| commute(*one, chosen));
        self.path.push(chosen);
    }
}
