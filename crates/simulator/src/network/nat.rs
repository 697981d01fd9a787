//! Hosts behind NAT. They keep their addresses, because programs identify nodes by these; only the filtering is modelled.

use std::time::Duration;

use splay_drivers::driver::Owner;

use super::Network;
use super::datagrams::Datagram;

impl Network {
    /// Whether packets from `outer` must pass a NAT to reach `inner`.
    pub(super) fn is_hidden_from(&self, inner: Owner, outer: Owner) -> bool {
        inner != outer && self.model.as_ref().is_some_and(|model| model.is_behind_nat(inner))
    }

    /// Opens the way for replies to a datagram that leaves its host.
    pub(super) fn open_mapping(&mut self, (here, there): (Owner, Owner), datagram: &Datagram) {
        if self.is_hidden_from(here, there) {
            self.mappings.open(datagram.ends.from(), datagram.ends.to(), Duration::from_nanos(self.now));
        }
    }

    /// Whether the receiver's NAT drops an arriving datagram.
    pub(super) fn is_filtered(&self, datagram: &Datagram) -> bool {
        let ((here, there), ends) = (self.datagram_ends(datagram), &datagram.ends);
        self.is_hidden_from(there, here)
            && !self.mappings.admits(ends.to(), ends.from(), Duration::from_nanos(self.now))
    }
}
