//! Keeps the cost of convergence checks proportional to the length of a run.
//!
//! Until its deadline, a set only looks for elements that nobody added. Lua doesn't say which entries of a table have changed, so
//! each look costs as much as the whole state, and looking after every step would take quadratic time. Instead, each step earns a
//! fixed number of bytes to read. Once an initial allowance has run out, a large state waits until its node's steps have paid for it.
//! `check.converges` compares nothing until its deadline, when every state is read, so it loses nothing by waiting.

use std::collections::BTreeMap;

/// Enough for about 300 numbers, and about as expensive as an average step.
const BYTES_PER_STEP: usize = 2 << 10;

/// Enough to see every step of a broadcast of 2,000 elements among a few dozen nodes.
const ALLOWANCE_FOR_SETS: usize = 512 << 20;

/// Enough for the runs of a hunt, whose explanations show when each state changed.
const ALLOWANCE: usize = 16 << 20;

#[derive(Default)]
pub(super) struct StateBudget {
    /// The part of the allowance that has been used.
    spent: usize,
    /// By slot: the number of steps since its state was last read.
    skipped: BTreeMap<u32, usize>,
}

impl StateBudget {
    /// Counts a step of the instance in a slot, whose state last had this size. Returns whether the state has to wait.
    pub fn skips(&mut self, slot: u32, bytes: usize, has_sets: bool) -> bool {
        let allowance = if has_sets { ALLOWANCE_FOR_SETS } else { ALLOWANCE };
        let steps = 1 + self.skipped.remove(&slot).unwrap_or(0);
        let missing = bytes.saturating_sub(steps * BYTES_PER_STEP);
        if missing > 0 && self.spent >= allowance {
            self.skipped.insert(slot, steps);
            return true;
        }
        self.spent += missing;
        false
    }

    /// The slots whose states are waiting.
    pub fn take_skipped(&mut self) -> impl Iterator<Item = u32> + use<> {
        std::mem::take(&mut self.skipped).into_keys()
    }
}
