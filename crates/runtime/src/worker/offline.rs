//! Keeps the instances of offline nodes from running, and from being seen as live. The engine cuts them off from the network.
//!
//! Faults go on meanwhile. A pause can begin or end, and a crashed node can restart, so being offline is a property of the node
//! and not of its instance. The instance only continues once its node is neither offline nor paused.

use super::Worker;
use crate::host::InstanceNumber;

/// A node that churn has taken offline.
pub(super) struct OfflineNode {
    /// A fault pauses its instance as well.
    pub is_paused: bool,
}

impl Worker {
    /// Suspends a node's instance, and any that starts before [`Worker::bring_online`].
    pub fn take_offline(&mut self, number: InstanceNumber) {
        let slot = self.by_number.get(&number).copied();
        let is_paused = slot.is_some_and(|slot| self.slots[slot as usize].suspended);
        self.suspend(number);
        self.offline.insert(number, OfflineNode { is_paused });
        if let Some(slot) = slot {
            self.expose_again(slot);
        }
    }

    pub fn bring_online(&mut self, number: InstanceNumber) {
        let Some(OfflineNode { is_paused }) = self.offline.remove(&number) else { return };
        *self.totals.returns.borrow_mut().entry(number).or_default() += 1;
        if let Some(&slot) = self.by_number.get(&number) {
            self.expose_again(slot);
        }
        if !is_paused {
            self.resume(number);
        }
    }

    pub fn is_offline(&self, number: InstanceNumber) -> bool {
        self.offline.contains_key(&number)
    }

    /// The number of instances that haven't ended, but whose nodes are offline.
    pub fn offline_instances(&self) -> usize {
        self.offline.keys().filter(|number| self.is_live(**number)).count()
    }
}
