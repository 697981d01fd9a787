//! Holds the packets of an instance whose clock is ahead. A call has its result at once, and reaches the network later.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;
use splay_drivers::driver::Owner;

use super::Network;

type Departure = Box<dyn FnOnce(&mut Network)>;

/// By owner: the departures that follow each of its holds.
#[derive(Default)]
pub(super) struct Outboxes(FxHashMap<Owner, VecDeque<Vec<Departure>>>);

impl std::fmt::Debug for Outboxes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Network {
    /// See [`splay_drivers::driver::Driver::hold_packets`].
    pub(crate) fn hold_packets(&mut self, owner: Owner) {
        self.outboxes.0.entry(owner).or_default().push_back(Vec::new());
    }

    /// See [`splay_drivers::driver::Driver::release_packets`].
    pub(crate) fn release_packets(&mut self, owner: Owner) {
        let Some(mut holds) = self.outboxes.0.remove(&owner) else { return };
        holds.pop_front().into_iter().flatten().for_each(|departure| departure(self));
        if !holds.is_empty() {
            self.outboxes.0.insert(owner, holds);
        }
    }

    pub(super) fn discard_held_packets(&mut self, owner: Owner) {
        self.outboxes.0.remove(&owner);
    }

    #[inline]
    pub(crate) fn holds_packets(&self, owner: Owner) -> bool {
        !self.outboxes.0.is_empty() && self.outboxes.0.contains_key(&owner)
    }

    /// Executes the part of a call that peers can notice: at once, or when the owner's packets are released.
    #[inline]
    pub(super) fn depart(&mut self, owner: Owner, departure: impl FnOnce(&mut Network) + 'static) {
        if !self.holds_packets(owner) {
            departure(self);
        } else if let Some(last) = self.outboxes.0.get_mut(&owner).and_then(VecDeque::back_mut) {
            last.push(Box::new(departure));
        }
    }
}
