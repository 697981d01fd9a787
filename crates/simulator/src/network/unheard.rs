//! Finds the ports that datagrams were sent to, but that no node ever opened.
//!
//! A datagram for a closed port is normal, because its node may be down or late. Only the whole run shows that the port was wrong.

use rustc_hash::FxHashSet;

#[derive(Debug, Default)]
pub(crate) struct UnheardPorts {
    opened: FxHashSet<u16>,
    refused: FxHashSet<u16>,
}

impl UnheardPorts {
    pub(super) fn open(&mut self, port: u16) {
        self.opened.insert(port);
    }

    pub(super) fn refuse(&mut self, port: u16) {
        self.refused.insert(port);
    }

    /// Whether datagrams have missed the port `wrong`, although the nodes listen on `right`.
    pub(crate) fn are_confused(&self, wrong: u16, right: u16) -> bool {
        self.refused.contains(&wrong) && !self.opened.contains(&wrong) && self.opened.contains(&right)
    }
}
