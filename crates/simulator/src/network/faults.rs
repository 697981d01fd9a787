//! The effect of faults on sockets.

use std::time::Duration;

use splay_drivers::driver::{Owner, SocketId, SocketOption};
use splay_model::access::Access;
use splay_model::faults::{AccessSchedules, CrashMode, Fault, FaultError, LinkSet, NodeSet};

use super::socket::SocketRef;
use super::{Event, HostId, Network};
use crate::model::{DelaySource, FaultId, Latency, LinkId, ModelConfig, NetworkModel, covers, node};
use crate::time::{Time, nanoseconds};

impl Network {
    fn model_for_faults(&mut self) -> &mut NetworkModel {
        let base = DelaySource::AllPairs(Latency::Constant(Duration::from_nanos(self.latency)));
        self.model.get_or_insert_with(|| Box::new(NetworkModel::new(self.seed, ModelConfig::new(base))))
    }

    /// Makes access links follow their timetables. Call it before any packet is sent.
    pub fn follow_schedules(&mut self, schedules: &AccessSchedules) {
        if !schedules.is_empty() {
            self.model_for_faults().add_scheduled_links(schedules.clone());
            self.links.follow_schedules(schedules.clone());
        }
    }

    /// Gives the links between some pairs of nodes the rates that faults now allow.
    fn update_pair_rates(&mut self, between: &LinkSet) {
        let Some(model) = &self.model else { return };
        self.links.change_rates(self.now, |link| match link {
            LinkId::Pair(from, to) if between.covers(from, to) => {
                Some(model.pair_rate((from, to)).unwrap_or(Access::UNLIMITED))
            }
            _ => None,
        });
    }

    /// Begins a fault. It lasts until [`Network::end_fault`], unless it is [momentary](Fault::is_momentary).
    /// The network handles its own part: of a crash, that is the sockets, not the programs.
    pub fn begin_fault(&mut self, fault: Fault) -> Result<FaultId, FaultError> {
        fault.check()?;
        assert!(!self.holds_messages(), "a schedule excludes faults");
        let id = self.model_for_faults().begin_fault(fault.clone());
        match fault {
            // A graceful leave closes sockets from the program.
            Fault::Crash { mode: CrashMode::Gracefully, .. }
            | Fault::Restart { mode: CrashMode::Gracefully, .. } => {}
            Fault::Crash { nodes, mode, .. } | Fault::Restart { nodes, mode, .. } => {
                if mode == CrashMode::Silently {
                    self.forget_connections(&nodes);
                    self.discard_unsent(&nodes);
                }
                self.crash(&nodes);
            }
            Fault::Reset(between) => {
                self.reset_connections(|here, there| {
                    covers(&between, here, there) || covers(&between, there, here)
                });
            }
            Fault::Bandwidth(between, _) => self.update_pair_rates(&between),
            _ => {}
        }
        Ok(id)
    }

    /// Cuts a node off until [`Network::end_fault`]. It looks like a machine without power, so packets that are already on their
    /// way to it are lost too, but it keeps its sockets.
    pub fn cut_off(&mut self, node: u32) -> FaultId {
        let nodes = NodeSet::numbers([node]);
        self.model_for_faults().begin_fault(Fault::Crash {
            nodes,
            mode: CrashMode::Silently,
            keeps_files: true,
        })
    }

    /// Whether a fault drops all packets between two nodes, in either direction.
    pub(crate) fn is_cut_between(&self, one: u32, other: u32) -> bool {
        let mut faults = self.model.iter().flat_map(|model| model.faults().of_pair((one, other)));
        faults.any(|fault| fault.cuts(one, other) || fault.cuts(other, one))
    }

    /// Ends a fault. Unknown and ended faults are ignored.
    pub fn end_fault(&mut self, id: FaultId) {
        match self.model.as_mut().and_then(|model| model.end_fault(id)) {
            Some(Fault::Bandwidth(between, _)) => self.update_pair_rates(&between),
            Some(Fault::Pause(_)) => {
                self.ties.resumed_at = Some(self.now);
                for (host, event) in std::mem::take(&mut self.paused) {
                    if self.is_paused(host) {
                        self.paused.push((host, event))
                    } else {
                        self.events.schedule(self.now, event)
                    }
                }
            }
            _ => {}
        }
    }

    /// Empties the uplinks of machines that have lost power.
    fn discard_unsent(&mut self, nodes: &NodeSet) {
        self.links.discard_unsent(self.now, |parcel| nodes.contains(node(parcel.hosts.0)));
    }

    fn crash(&mut self, nodes: &NodeSet) {
        let faulted = |owner: usize| {
            let host = self.hosts.host_of(Owner(owner as u32));
            nodes.contains(node(self.hosts.owner_on(host)))
        };
        let owners = self.owned.iter().enumerate().filter(|(owner, _)| faulted(*owner));
        let ids: Vec<SocketId> = owners.flat_map(|(_, owned)| owned).map(|&key| SocketId(key)).collect();
        for id in ids {
            // With this option, closing resets the connection.
            if let Ok(socket) = self.entry(id) {
                let _ = socket.set_option(&SocketOption::Linger(Some(0)));
            }
            self.close(id);
        }
    }

    /// Searches the faults that can concern a pair of nodes, or one node if it's given twice.
    fn any_fault(&self, pair: (u32, u32), is: impl Fn(&Fault) -> bool) -> bool {
        self.model.as_ref().is_some_and(|model| model.faults().of_pair(pair).any(is))
    }

    /// Whether a fault or a NAT refuses connections between two hosts.
    pub(super) fn refuses(&self, from: HostId, at: HostId) -> bool {
        let (from, at) = (self.hosts.owner_on(from), self.hosts.owner_on(at));
        let refuses = |fault: &Fault| matches!(fault, Fault::Refuse(between) if covers(between, from, at));
        self.is_hidden_from(at, from) || self.any_fault((node(from), node(at)), refuses)
    }

    /// Whether an instance can open no more sockets.
    pub(super) fn has_no_sockets(&self, owner: Owner) -> bool {
        let node = node(self.hosts.owner_on(self.hosts.host_of(owner)));
        self.any_fault((node, node), |fault| matches!(fault, Fault::NoSockets(nodes) if nodes.contains(node)))
    }

    /// Whether a fault fills the backlogs of a host.
    pub(super) fn is_flooded(&self, host: HostId) -> bool {
        let node = node(self.hosts.owner_on(host));
        self.any_fault(
            (node, node),
            |fault| matches!(fault, Fault::FullBacklog(nodes) if nodes.contains(node)),
        )
    }

    /// Whether a host's machine has lost power.
    pub(super) fn is_off(&self, host: HostId) -> bool {
        let host = self.hosts.owner_on(host);
        let silently = |fault: &Fault| matches!(fault, Fault::Crash { mode: CrashMode::Silently, nodes, .. } if nodes.contains(node(host)));
        self.any_fault((node(host), node(host)), silently)
    }

    /// Returns the extra delay of the name service, and whether it resolves names.
    pub(super) fn name_faults(&self, owner: Owner) -> (Time, bool) {
        let (mut late, mut known, position) = (0, true, self.position(owner));
        for (_, fault) in self.model.iter().flat_map(|model| model.faults().of_node(position)) {
            match fault {
                Fault::SlowNames(nodes, by) if nodes.contains(position) => late += nanoseconds(*by),
                Fault::NoNames(nodes) => known &= !nodes.contains(position),
                _ => {}
            }
        }
        (late, known)
    }

    #[inline]
    pub(super) fn is_paused(&self, host: Owner) -> bool {
        self.model.as_ref().is_some_and(|model| model.is_paused(host))
    }

    /// Returns the event, unless it waits for a paused host.
    pub(super) fn unless_paused(&mut self, event: Event) -> Option<Event> {
        if !self.model.as_ref().is_some_and(|model| model.has_pauses()) {
            return Some(event);
        }
        let of = |network: &Network, socket: SocketRef| {
            let found = network.get(socket.id).ok()?;
            Some(network.hosts.owner_on(network.hosts.host_of(found.owner)))
        };
        let host = match &event {
            Event::Unreachable { to, .. } => of(self, *to),
            Event::ResumeConnection(host, _) => Some(*host),
            // The machine still fills the sockets' buffers.
            _ => None,
        };
        match host.filter(|host| self.is_paused(*host)) {
            Some(host) => {
                self.paused.push((host, event));
                None
            }
            None => Some(event),
        }
    }
}
