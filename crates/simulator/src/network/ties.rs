//! Orders the packets that arrive at the same instant.
//!
//! With a constant latency, nodes that send together arrive together. In the order of sending, the lowest positions would win every
//! race, for every seed. So the seed gives each pair of hosts a rank, anew for each instant. The packets of one pair keep their order,
//! whatever their transport, and two receivers see their senders in independent orders.

use splay_model::seed::{Purpose, Seed, SplitMix64};
use splay_tcp_model::event_queue::QueuePart;

use super::{Event, NO_OWNER, Network};
use crate::time::Time;

#[derive(Debug)]
pub(super) struct Ties {
    key: u64,
    /// When a pause last ended. The events that had waited for it arrived at different times, so they keep their order.
    pub(super) resumed_at: Option<Time>,
    /// Events have been ranked since the reports were last sorted.
    has_ranked: bool,
}

impl Ties {
    pub(super) fn new(seed: Seed) -> Ties {
        Ties { key: seed.derive(Purpose::Ties), resumed_at: None, has_ranked: false }
    }
}

impl Network {
    /// Removes the event to handle next, among those that are due first.
    #[inline]
    pub(super) fn take_event(&mut self, at: Time, part: QueuePart) -> Option<Event> {
        let Network { events, ties, hosts, connections, held, .. } = self;
        events.take_ranked((at, part), |event| {
            // An exploration chooses the order itself.
            if held.is_some() || ties.resumed_at == Some(at) {
                return 0;
            }
            let pair = match event {
                Event::Datagram(datagram) => Some([Some(hosts.host_of(datagram.owner)), datagram.at]),
                Event::Connection(number) => connections.hosts(*number),
                _ => None,
            };
            let Some(pair) = pair else { return 0 };
            let [one, other] =
                pair.map(|host| u64::from(host.map_or(NO_OWNER, |host| hosts.owner_on(host)).0));
            ties.has_ranked = true;
            SplitMix64::keyed(ties.key ^ at, one.min(other) << 32 | one.max(other)).state()
        })
    }

    /// Lets the receivers of one instant run in a fixed order. Nothing depends on it, but their output is easier to read.
    #[inline]
    pub(super) fn sort_reports_after_ties(&mut self) {
        if std::mem::take(&mut self.ties.has_ranked) {
            let sockets = &self.sockets;
            self.reports
                .sort_by_cached_key(|which| sockets.get(which.id.0 as usize).map(|socket| socket.owner.0));
        }
    }
}
