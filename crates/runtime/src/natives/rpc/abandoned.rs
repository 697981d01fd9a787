//! Remembers the calls that ended without a reply, so that a late reply counts as one, and not as a retransmission.

use std::collections::BTreeMap;

use crate::vm::reporting::kinds::Kind;

/// Calls to a dead node never get a reply, so the oldest ones are forgotten beyond this number.
const MAX_CALLS: usize = 4096;

/// The kinds of the missing replies, by the numbers of their calls.
#[derive(Default)]
pub(super) struct AbandonedCalls(BTreeMap<u64, Kind>);

impl AbandonedCalls {
    pub fn add(&mut self, number: u64, reply: Kind) {
        self.0.insert(number, reply);
        if self.0.len() > MAX_CALLS {
            self.0.pop_first();
        }
    }

    /// Returns the kind of a reply if it is the first one to its call.
    pub fn take(&mut self, number: u64) -> Option<Kind> {
        self.0.remove(&number)
    }
}
