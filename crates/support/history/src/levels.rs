//! Checks transactions at every level, and other operations at the levels below linearizability.
//!
//! Every operation is treated as a transaction ([`table`]). Once we know which write each read returned ([`execution`]), a level
//! is a set of constraints on the order of the transactions, and it holds if the constraints have no cycle. [`isolation`] has the
//! constraints of Adya's levels, including strict serializability, and [`visibility`] has those of causal consistency and the
//! session guarantees.
//!
//! If a value was written more than once, a read doesn't identify its writer, so this file searches through the possibilities.
//! It also reduces a violation to a set of operations from which none can be removed.
//!
//! Linearizability of single objects, or of transactions that repeat a value, has its own search, which
//! follows real time. `tests/levels/definitions.rs` states each level by brute force.

mod execution;
mod graph;
mod isolation;
mod sessions;
mod table;
mod version_order;
mod visibility;

use crate::search::OutOfBudget;
use crate::{Budget, History, Level, Model, Verdict, Violation, linearizability};
use execution::{Choices, Resolver, Slot, Source};
use table::Table;

/// `--check-time` limits searches. Work that grows linearly with the history gets this many steps for each of its reads, list
/// elements and transactions on top, which covers causal consistency with a few hundred sessions.
const STEPS_PER_ITEM: u64 = 40;

/// For reducing a violation. If they run out, the set of operations is still contradictory, but may be larger than necessary.
const REDUCTION_STEPS: u64 = 10_000_000;

/// Looking for a stronger level that's broken has to be cheap, so it gets few steps, and only checks the linearizability of the
/// first operations.
const STRONGER_LEVEL_STEPS: u64 = 50_000;
const STRONGER_LEVEL_OPERATIONS: usize = 1_000;

/// What remains of a [`Budget`].
struct Steps(u64);

impl Steps {
    fn spend(&mut self, steps: usize) -> Result<(), OutOfBudget> {
        let left = self.0.checked_sub(steps as u64);
        self.0 = left.unwrap_or(0);
        left.map(drop).ok_or(OutOfBudget)
    }

    /// Gives an attempt a quarter of the steps, so that it can't use them all up.
    fn with_share<T>(&mut self, attempt: impl FnOnce(&mut Steps) -> T) -> T {
        let mut share = Steps(self.0 / 4);
        self.0 -= share.0;
        let result = attempt(&mut share);
        self.0 += share.0;
        result
    }
}

/// An anomaly. Transactions are numbered by their positions among those that were checked.
#[derive(Debug)]
struct Finding {
    anomaly: &'static str,
    reasons: Vec<String>,
    /// Where to start looking for a small set that's contradictory by itself.
    involved: Vec<usize>,
}

/// Why a check didn't succeed.
enum Stop {
    Found(Finding),
    OutOfBudget,
}

impl From<OutOfBudget> for Stop {
    fn from(_: OutOfBudget) -> Stop {
        Stop::OutOfBudget
    }
}

fn found(anomaly: &'static str, involved: &[usize], reason: String) -> Stop {
    Stop::Found(Finding { anomaly, reasons: vec![reason], involved: involved.to_vec() })
}

/// What a transaction is called in a reason.
fn label(transaction: usize) -> String {
    format!("T{}", transaction + 1)
}

/// Checks a history at a level that [accepts](Level::accepts) its model.
pub fn check_at(history: &History, level: Level, budget: Budget) -> Verdict {
    if level == Level::Linearizable {
        return check(history, budget);
    }
    level.accepts(history.model()).expect("the caller has checked the model");
    match verdict(&Table::new(history), level, budget) {
        // Real time narrows the search down, and linearizability implies every other level.
        Verdict::Undecided if check(history, budget) == Verdict::Holds => Verdict::Holds,
        verdict => verdict,
    }
}

/// Checks a history for linearizability, which for transactions is strict serializability.
pub fn check(history: &History, budget: Budget) -> Verdict {
    match unique_transactions(history) {
        Some(table) => verdict(&table, Level::Linearizable, budget),
        None => linearizability::check(history, budget),
    }
}

/// If values repeat, it's much faster to follow real time with [`crate::search`] than to guess which write each read returned.
fn unique_transactions(history: &History) -> Option<Table<'_>> {
    if !matches!(history.model(), Model::Append | Model::Registers) {
        return None;
    }
    let table = Table::new(history);
    if table.has_repeated_value() { None } else { Some(table) }
}

fn verdict(table: &Table<'_>, level: Level, budget: Budget) -> Verdict {
    match decide(table, &table.everything(), level, &mut table.steps(budget.steps)) {
        Ok(()) => Verdict::Holds,
        Err(Stop::Found(finding)) => Verdict::Violated(explain(table, level, finding)),
        Err(Stop::OutOfBudget) => Verdict::Undecided,
    }
}

/// Looks briefly for a level above `level` that the history violates. Pass false for `is_timed_exactly` if the order of different
/// clients' events is uncertain.
pub fn stronger_level_broken(history: &History, level: Level, is_timed_exactly: bool) -> Option<Level> {
    if level == Level::Linearizable {
        return None;
    }
    let table = Table::new(history);
    let breaks = |table: &Table<'_>, level: Level| {
        let mut steps = Steps(STRONGER_LEVEL_STEPS + 4 * table.size);
        matches!(decide(table, &table.everything(), level, &mut steps), Err(Stop::Found(_)))
    };
    level.stronger().iter().copied().find(|&stronger| {
        if stronger != Level::Linearizable {
            return breaks(&table, stronger);
        }
        if !is_timed_exactly {
            return false;
        }
        let beginning = history.beginning(STRONGER_LEVEL_OPERATIONS);
        match unique_transactions(&beginning) {
            Some(table) => breaks(&table, stronger),
            None => matches!(
                linearizability::check(&beginning, Budget { steps: STRONGER_LEVEL_STEPS }),
                Verdict::Violated(_)
            ),
        }
    })
}

impl Table<'_> {
    fn steps(&self, for_searching: u64) -> Steps {
        Steps(for_searching.saturating_add(STEPS_PER_ITEM * self.size))
    }
}

/// Checks the `kept` transactions, ignoring whatever they read from the others.
///
/// For the reads that have several possible writers, it first guesses. If that leads to an anomaly which disappears without those
/// reads, it tries each writer of one of them in turn.
fn decide(table: &Table<'_>, kept: &[usize], level: Level, steps: &mut Steps) -> Result<(), Stop> {
    let resolver = Resolver::new(table, kept);
    let mut choices = Choices::default();
    let mut untried: Vec<(Slot, Vec<Source>)> = Vec::new();
    let mut first_finding = None;
    loop {
        let mut attempt = |guessed: Option<&mut Vec<Slot>>| {
            steps.spend(resolver.size)?;
            let execution = resolver.resolve(&choices, guessed)?;
            match level {
                Level::ReadYourWrites
                | Level::MonotonicReads
                | Level::MonotonicWrites
                | Level::WritesFollowReads
                | Level::Causal => visibility::check(&execution, level, steps),
                _ => isolation::check(&execution, level, steps),
            }
        };
        let mut guessed = Vec::new();
        let finding = match attempt(Some(&mut guessed)) {
            Err(Stop::Found(finding)) if !(guessed.is_empty() && untried.is_empty()) => finding,
            certain => return certain,
        };
        if let Some(first_guess) = guessed.first() {
            match attempt(None) {
                Ok(()) => {
                    let is_involved = |slot: &&Slot| finding.involved.contains(&slot.transaction);
                    // A list's elements are chosen from the front, and otherwise the latest read is the likeliest culprit.
                    let mut involved = guessed.iter().filter(is_involved);
                    let slot = *if table.is_lists { involved.next() } else { involved.next_back() }
                        .unwrap_or(first_guess);
                    let sources = resolver.sources(slot);
                    steps.spend(sources.len())?;
                    untried.push((slot, sources));
                }
                Err(Stop::Found(_)) if !untried.is_empty() => {}
                certain => return certain,
            }
        }
        first_finding.get_or_insert(finding);
        loop {
            let Some((slot, sources)) = untried.last_mut() else {
                let mut finding = first_finding.expect("it was set above");
                finding.reasons.push("it doesn't help to assume that the reads saw other writes".to_owned());
                return Err(Stop::Found(finding));
            };
            if let Some(source) = sources.pop() {
                choices.insert(*slot, source);
                break;
            }
            choices.remove(slot);
            untried.pop();
        }
    }
}

/// Reduces a violation to few operations, and names the worst anomaly among them.
fn explain(table: &Table<'_>, mut level: Level, mut finding: Finding) -> Violation {
    let steps = &mut table.steps(REDUCTION_STEPS);
    let violation_in = |kept: &[usize], level: Level, steps: &mut Steps| {
        steps.spend(kept.len()).ok()?;
        match steps.with_share(|steps| decide(table, kept, level, steps)) {
            Err(Stop::Found(finding)) => Some(finding),
            _ => None,
        }
    };
    let mut kept = table.everything();
    let (first, last) = (finding.involved.iter().min(), finding.involved.iter().max());
    let period: Vec<usize> = (*first.unwrap_or(&0)..=*last.unwrap_or(&0)).collect();
    for suspects in [table.with_writers(&finding.involved), table.with_writers(&period)] {
        if let Some(smaller) = violation_in(&suspects, level, steps) {
            (kept, finding) = (suspects, smaller);
            break;
        }
    }
    // Most anomalies involve a stale read too, which would be all that's left of them after the reduction.
    if level == Level::Linearizable
        && let Some(worse) = violation_in(&kept, Level::Serializable, steps)
    {
        level = Level::Serializable;
        finding = worse;
    }
    // Removing operations never creates a violation, so each one has to be tried by itself only once (delta debugging).
    let mut size = kept.len();
    while size > 1 {
        size = size.div_ceil(2);
        let mut from = 0;
        while from < kept.len() && steps.0 > 0 {
            let rest = [&kept[..from], &kept[(from + size).min(kept.len())..]].concat();
            match violation_in(&rest, level, steps) {
                Some(smaller) => (kept, finding) = (rest, smaller),
                None => from += size,
            }
        }
    }
    let worst =
        level.weaker().iter().find_map(|&weaker| violation_in(&kept, weaker, steps)).unwrap_or(finding);
    Violation {
        contradiction: kept.iter().map(|&index| table.transactions[index].operation.clone()).collect(),
        anomaly: Some(worst.anomaly),
        reasons: worst.reasons,
        caveat: visibility::caveat(level, table, &kept),
        ..Violation::default()
    }
}
