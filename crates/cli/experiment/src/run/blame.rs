//! Decides who ended a run: nobody, its program, or its environment.
//!
//! A table that counts a machine's trouble as a failure or a violation sends its reader after a bug that doesn't exist, so such a
//! run is repeated. But repeating a run can also hide a real bug. So the decision rests on the run's own record of
//! [departures](splay_model::departure), which says whose doing each was. The way in which its process ended only counts where
//! there's no record, because the process couldn't start or was killed. Four rules follow:
//!
//! * No trouble excuses a crash, or a broken invariant or history. It does excuse a missed deadline, as a fault does in a hunt.
//! * A run that exhausts a machine may do so anywhere. The machine is only to blame if the run succeeds on another one, and the
//!   program is if it doesn't.
//! * A run that runs out of memory is only repeated where it can get more, because a runaway may depend on timing.
//! * If the repeats don't settle the question, the run has no result, and the next command tries it again.
//!
//! This module is pure. [`Facts::read`] collects its input, and `runner/recovery.rs` acts on its decisions.

mod facts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt;

use splay_common::failure::{STATUS_INTERRUPTED, STATUS_MACHINE, STATUS_NOT_LOGGED_IN, STATUS_UNWRITTEN};
use splay_drivers::system::signals::is_crash;
use splay_model::departure::{Cause, Departure, DepartureKind, Severity};
use splay_report::checks::Check;

pub use facts::{Facts, kills_for_memory};

/// How often a run is repeated.
const MAX_REPEATS: usize = 3;

/// A machine gets no more runs after this many have failed there and succeeded elsewhere, with no success of its own in between.
const MAX_STRIKES: u32 = 2;

const STATUS_NO_CONTROLLER: u8 = 7;

/// The job failed to start, waited too long for machines, or lost them.
const STATUSES_OF_TESTBED: [u8; 3] = [11, 13, 14];

/// The signals with which a user, a scheduler or a shutdown asks a process to end.
const REQUESTS_TO_END: [i32; 4] = [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    pub kind: TroubleKind,
    /// What happened, and where.
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TroubleKind {
    /// Something that passes, such as an outage.
    Disturbance,
    /// Something on this machine has told the run to end, which says nothing about the program.
    Interruption(String),
    /// These machines couldn't give the run what it needed. The program may need too much.
    Shortage(BTreeSet<String>),
    /// This machine had no room for the results, or for the program's files.
    FullDisk(String),
    /// Every further run would fail in the same way, with this status.
    NoAccess(u8),
}

/// The machines that could repeat a run.
#[derive(Debug, Clone, Copy)]
pub enum Alternatives {
    /// All runs use this machine.
    None,
    /// Each run uses one of `size` machines. `has_untried`: one on which this run hasn't failed is available.
    Pool { size: usize, has_untried: bool },
    /// Each run is a job on a testbed, whose size is only known if the sweep has started it.
    Testbed { size: Option<usize> },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Result,
    /// The program has failed, perhaps amid some trouble.
    Program(Option<Trouble>),
    /// The environment has ended the run.
    Repeat(Trouble),
    /// The same, but no repeats are left.
    Spoiled(Trouble),
    /// The same, and the sweep has to stop with this status.
    Stop(u8, Trouble),
}

/// The machines that have fallen short of a run.
pub fn tried_machines<'a>(troubles: impl IntoIterator<Item = &'a Trouble>) -> BTreeSet<String> {
    let mut machines = BTreeSet::new();
    for trouble in troubles {
        match &trouble.kind {
            TroubleKind::Shortage(names) => machines.extend(names.iter().cloned()),
            TroubleKind::FullDisk(name) | TroubleKind::Interruption(name) => {
                machines.insert(name.clone());
            }
            TroubleKind::Disturbance | TroubleKind::NoAccess(_) => {}
        }
    }
    machines
}

/// Judges a run whose `earlier` attempts were discarded because of these troubles.
pub fn judge(facts: &Facts, earlier: &[Trouble], alternatives: Alternatives) -> Verdict {
    if is_crash(facts.exit) || facts.departures.iter().any(|one| one.kind == DepartureKind::Crash) {
        return Verdict::Program(None);
    }
    let trouble = trouble_of(facts);
    if facts.violations.iter().any(|check| !needs_progress(check)) {
        return Verdict::Program(trouble);
    }
    let Some(mut trouble) = trouble else {
        return if facts.has_succeeded() { Verdict::Result } else { Verdict::Program(None) };
    };
    if let Some(check) = facts.violations.first() {
        trouble.text += &format!(", which excuses `{}`", check.name);
    }
    // Nothing records who has sent the signal, so it takes a shortage of memory, or a kill of each repeat, to blame the program.
    let is_killed_from_outside =
        facts.exit.signal() == Some(libc::SIGKILL) && facts.memory_shortage.is_none();
    let may_repeat = earlier.len() < MAX_REPEATS
        && match alternatives {
            Alternatives::None => trouble.kind == TroubleKind::Disturbance || is_killed_from_outside,
            Alternatives::Pool { has_untried, .. } => {
                has_untried || matches!(trouble.kind, TroubleKind::Disturbance | TroubleKind::Interruption(_))
            }
            Alternatives::Testbed { .. } => !matches!(trouble.kind, TroubleKind::FullDisk(_)),
        };
    let everywhere = match alternatives {
        Alternatives::None => 1,
        // Repeats go to the machines with the most memory, so there's no need to try all.
        Alternatives::Pool { size, .. } => size.min(2),
        Alternatives::Testbed { size } => size.unwrap_or(facts.machines.len().max(2)),
    };
    let shortages =
        earlier.iter().chain([&trouble]).filter(|one| matches!(one.kind, TroubleKind::Shortage(_)));
    let is_short_everywhere = tried_machines(shortages).len() >= everywhere;
    match trouble.kind {
        TroubleKind::NoAccess(status) => Verdict::Stop(status, trouble),
        _ if may_repeat => Verdict::Repeat(trouble),
        TroubleKind::FullDisk(_) => Verdict::Stop(STATUS_UNWRITTEN, trouble),
        TroubleKind::Shortage(_)
            if is_short_everywhere && !(is_killed_from_outside && earlier.is_empty()) =>
        {
            Verdict::Program(Some(trouble))
        }
        TroubleKind::Shortage(_) | TroubleKind::Disturbance | TroubleKind::Interruption(_) => {
            Verdict::Spoiled(trouble)
        }
    }
}

fn needs_progress(check: &Check) -> bool {
    check.kind.demands_progress() || check.kind.row().must_be_reached
}

fn disturbance(text: String) -> Trouble {
    Trouble { kind: TroubleKind::Disturbance, text }
}

fn trouble_of(facts: &Facts) -> Option<Trouble> {
    // Even a job that has succeeded may have been placed without the lost machine.
    if let Some(loss) = &facts.loss {
        return Some(disturbance(loss.clone()));
    }
    if facts.has_succeeded() {
        return recorded_trouble(facts);
    }
    if let Some(trouble) = unfinished_record(facts) {
        return Some(trouble);
    }
    // Running out of memory can stall a machine too, which mustn't earn a runaway another attempt.
    if let Some(shortage) = &facts.memory_shortage {
        let mut machines = shortage.too_small.clone();
        machines.insert(facts.machine.clone());
        let text = format!("{} ran out of memory", facts.machine);
        return Some(Trouble { kind: TroubleKind::Shortage(machines), text });
    }
    recorded_trouble(facts)
        .or_else(|| if facts.is_job { trouble_of_job(facts) } else { trouble_of_process(facts) })
}

/// The departure with which a machine has spoiled the run. Refused writes come first, because they don't pass.
fn recorded_trouble(facts: &Facts) -> Option<Trouble> {
    let spoils = |departure: &&Departure| {
        departure.cause == Cause::Machine
            && (departure.severity == Severity::Flaw || departure.kind == DepartureKind::Disturbance)
    };
    let spoiling = facts.departures.iter().filter(spoils);
    let departure = spoiling.min_by_key(|departure| departure.kind != DepartureKind::RefusedWrites)?;
    let text =
        if facts.is_job { departure.to_string() } else { format!("{departure} (on {})", facts.machine) };
    if departure.kind != DepartureKind::RefusedWrites {
        return Some(disturbance(text));
    }
    let machine = departure.machine.as_ref().unwrap_or(&facts.machine);
    Some(Trouble { kind: TroubleKind::FullDisk(machine.clone()), text })
}

/// What has kept the run's own process from finishing its record.
fn unfinished_record(facts: &Facts) -> Option<Trouble> {
    let Facts { machine, message, .. } = facts;
    let trouble = |kind, text| Some(Trouble { kind, text });
    if facts.exit.signal().is_some_and(|signal| REQUESTS_TO_END.contains(&signal)) {
        return trouble(
            TroubleKind::Interruption(machine.clone()),
            format!("{machine} ended the run ({})", facts.exit),
        );
    }
    match facts.status()? {
        STATUS_INTERRUPTED => trouble(
            TroubleKind::Interruption(machine.clone()),
            format!("{machine} ended the run with a signal"),
        ),
        STATUS_UNWRITTEN if facts.is_job || !facts.has_summary => {
            let text = format!("{machine} couldn't save the results; is its disk full? {message}");
            trouble(TroubleKind::FullDisk(machine.clone()), text)
        }
        STATUS_NOT_LOGGED_IN if facts.is_job && facts.has_summary => {
            let text = "the controller no longer accepts your login; log in again, and run the same command to resume";
            trouble(TroubleKind::NoAccess(STATUS_NOT_LOGGED_IN), text.to_owned())
        }
        status @ STATUS_NOT_LOGGED_IN if facts.is_job => {
            trouble(TroubleKind::NoAccess(status), format!("{message}; or name machines with --on"))
        }
        status @ STATUS_NO_CONTROLLER if facts.is_job => {
            trouble(TroubleKind::NoAccess(status), format!("{message}; run the same command to resume"))
        }
        _ => None,
    }
}

fn trouble_of_job(facts: &Facts) -> Option<Trouble> {
    if let Some(machine) = &facts.cut_off {
        return Some(disturbance(format!("{machine} couldn't reach the controller")));
    }
    if !facts.lost_on.is_empty() {
        let names = Vec::from_iter(facts.lost_on.iter().map(String::as_str)).join(" and ");
        let text = format!("the instances on {names} were lost (out of memory?)");
        return Some(Trouble { kind: TroubleKind::Shortage(facts.lost_on.clone()), text });
    }
    if facts.status().is_none_or(|status| STATUSES_OF_TESTBED.contains(&status)) {
        return Some(disturbance(format!(
            "the testbed didn't finish the job ({}): {}",
            facts.exit, facts.message
        )));
    }
    None
}

fn trouble_of_process(facts: &Facts) -> Option<Trouble> {
    let Facts { machine, message, .. } = facts;
    let text = match (facts.status(), facts.exit.signal()) {
        (Some(STATUS_MACHINE | STATUS_UNWRITTEN), _) => {
            format!("{machine} couldn't finish the run: {message}")
        }
        (_, Some(libc::SIGKILL)) => format!("{machine} killed the run (out of memory?)"),
        (_, Some(signal @ (libc::SIGXCPU | libc::SIGXFSZ))) => {
            format!("a limit on {machine} ended the run with signal {signal}")
        }
        _ => return None,
    };
    Some(Trouble { kind: TroubleKind::Shortage([machine.clone()].into()), text })
}

/// Counts the runs that have failed on each machine, and then succeeded on another.
#[derive(Debug, Default)]
pub struct Strikes(BTreeMap<String, u32>);

impl Strikes {
    /// Notes that a run has a result from `machine`. Returns the machines that should get no more runs.
    pub fn add_result(&mut self, machine: &str, earlier: &[Trouble]) -> Vec<String> {
        self.0.remove(machine);
        let mut blamed = Vec::from_iter(tried_machines(earlier).into_iter().filter(|name| name != machine));
        blamed.retain(|name| {
            let strikes = self.0.entry(name.clone()).or_default();
            *strikes += 1;
            *strikes >= MAX_STRIKES
        });
        blamed
    }
}
