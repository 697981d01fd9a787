//! Faults between instances on real sockets, applied and lifted like those of a simulated network. The
//! model crate has their effect on packets (`faults::packets`).

use std::rc::Rc;
use std::time::Duration;

use splay_model::faults::{CrashMode, Fault, NodeSet};

use super::{EmulatedDriver, EmulatedSocket, SocketKind, nanos};
use crate::driver::{Driver, Owner, SocketId, SocketOption};

/// More than a receive buffer holds.
const MAX_DISCARDED_DATAGRAMS: usize = 1 << 16;

impl EmulatedDriver {
    /// Says how long ago the fault script began, for the access links that follow a timetable.
    pub fn set_script_time(&mut self, script_time: Duration) {
        if let Some(network) = self.traffic.emulation() {
            network.links().links.set_script_time(nanos(self.traffic.elapsed()), nanos(script_time));
        }
    }

    /// Starts a fault. The host applies faults of programs, clocks and disks. A crash resets connections
    /// here.
    pub fn begin_fault(&mut self, fault: &Fault) {
        self.run_links(self.time());
        match fault {
            // An instance that stops gracefully closes its sockets itself.
            Fault::Crash { mode: CrashMode::Gracefully, .. }
            | Fault::Restart { mode: CrashMode::Gracefully, .. } => {}
            Fault::Crash { nodes, .. } | Fault::Restart { nodes, .. } => self.drop_sockets(nodes),
            Fault::Reset(between) => {
                for index in 0..self.sockets.len() {
                    self.with_stream(SocketId(index as u32), |stream, _| {
                        let [here, there] = stream.positions();
                        if between.covers(here, there) || between.covers(there, here) {
                            stream.reset();
                        }
                    });
                }
            }
            _ => {}
        }
        if !fault.is_momentary() {
            self.faults = self.faults.iter().cloned().chain([fault.clone()]).collect();
        }
    }

    /// Ends a fault. An unknown fault is ignored.
    pub fn end_fault(&mut self, fault: &Fault) {
        self.run_links(self.time());
        let mut faults = self.faults.to_vec();
        if let Some(index) = faults.iter().position(|other| other == fault) {
            faults.remove(index);
        }
        self.faults = Rc::from(faults);
    }

    /// Drops all packets from and to a node that has gone offline.
    pub fn disconnect(&mut self, node: u32) {
        self.begin_fault(&Fault::Partition(vec![NodeSet::numbers([node])]));
    }

    /// Connects a node again. The datagrams that were already on their way to it have reached its sockets, and are discarded.
    pub fn reconnect(&mut self, node: u32) {
        for socket in (0..self.sockets.len() as u32).map(SocketId) {
            let is_of_node = |entry: &EmulatedSocket| {
                matches!(entry.kind, SocketKind::Datagram(_))
                    && self.instances.get(&entry.owner).is_some_and(|instance| instance.position == node)
            };
            if self.sockets[socket.0 as usize].as_deref().is_some_and(is_of_node) {
                // An outsider could keep sending.
                for _ in 0..MAX_DISCARDED_DATAGRAMS {
                    if self.recv_from(socket, &mut [0; 64]).is_err() {
                        break;
                    }
                }
            }
        }
        self.end_fault(&Fault::Partition(vec![NodeSet::numbers([node])]));
    }

    /// Whether a fault that satisfies `is` affects an instance.
    pub(super) fn has_fault(&self, owner: Owner, is: impl Fn(&Fault) -> bool) -> bool {
        let position = self.position(owner);
        let strikes = |fault: &Fault| fault.targets().iter().any(|nodes| nodes.contains(position));
        self.faults.iter().any(|fault| is(fault) && strikes(fault))
    }

    /// Closes the sockets of nodes, and resets their connections. Packets in flight still arrive.
    fn drop_sockets(&mut self, nodes: &NodeSet) {
        for socket in (0..self.sockets.len() as u32).map(SocketId) {
            let owner = self.entry(socket).map(|entry| entry.owner);
            let instance = owner.and_then(|owner| self.instances.get(&owner));
            if instance.is_some_and(|instance| nodes.contains(instance.position)) {
                // Datagram sockets have no connection to reset.
                let _ = self.inner.set_option(socket, &SocketOption::Linger(Some(0)));
                self.close(socket);
            }
        }
    }
}
