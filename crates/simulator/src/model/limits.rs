//! Finds the limited links between two hosts.

use splay_drivers::driver::Owner;
use splay_model::access::Access;
use splay_model::faults::{AccessSchedules, Fault};
use splay_model::seed::{Purpose, SplitMix64};
use splay_model::topology::NetworkPath;
use splay_tcp_model::links::{LinkId, Links, Route, Stage};

use super::{DelaySource, NetworkModel, node, nodes};

impl NetworkModel {
    /// Gives hosts the access links that have a timetable, before any packet is sent.
    pub(crate) fn add_scheduled_links(&mut self, schedules: AccessSchedules) {
        (self.schedules, self.limits_hosts) = (schedules, true);
    }

    fn access(&self, host: Owner) -> Access {
        let access = self.config.access(host);
        if self.schedules.is_empty() { access } else { self.schedules.complete(node(host), access) }
    }

    /// Whether a limited link is on the path.
    pub(crate) fn is_limited(&mut self, from: Owner, to: Owner) -> bool {
        (self.limits_hosts || self.fixed_delay.is_none())
            && (self.access(from).up_bps.or(self.access(to).down_bps).is_some()
                || self.way(from, to).is_limited
                || self.pair_rate(nodes(from, to)).is_some())
    }

    /// The lowest rate that any fault allows from one node to another.
    pub(crate) fn pair_rate(&self, (from, to): (u32, u32)) -> Option<u64> {
        let rates = self.faults.of_pair((from, to)).filter_map(|fault| match fault {
            Fault::Bandwidth(between, rate) if between.covers(from, to) => Some(*rate),
            _ => None,
        });
        rates.min()
    }

    /// The link that faults put between two hosts, and its rate.
    pub(super) fn throttle(&self, from: Owner, to: Owner) -> Option<(LinkId, u64)> {
        self.pair_rate(nodes(from, to)).map(|rate| (LinkId::Pair(node(from), node(to)), rate))
    }

    /// Calls a function with the other limited links of a flow, and with the topology's loss. `port` tells flows apart.
    fn with_stages<T>(
        &mut self,
        (from, to): (Owner, Owner),
        port: u16,
        call: impl FnOnce(&mut dyn Iterator<Item = Stage>, f64) -> T,
    ) -> T {
        let ([sender, receiver], way) =
            ([from, to].map(|host| (node(host), self.access(host))), self.way(from, to));
        if let (true, DelaySource::Topology(topology), Some(paths)) =
            (way.is_multipath, &self.config.base, &mut self.paths)
        {
            let key = self.generators.seed.derive(Purpose::Multipath { from: from.0, to: to.0 });
            let flow = SplitMix64::keyed(key, port.into()).next_u64();
            let path = paths.of_flow(self.config.site(topology, from), self.config.site(topology, to), flow);
            return call(&mut Stage::between(sender, &path, receiver), path.loss);
        }
        let path = self.path(from, to).unwrap_or(const { &NetworkPath::DIRECT });
        call(&mut Stage::between(sender, path, receiver), way.loss)
    }

    /// The route of a connection whose client has this port, or of the datagrams if the port is 0.
    pub(crate) fn route<P: Clone>(
        &mut self,
        links: &mut Links<P>,
        hosts: (Owner, Owner),
        port: u16,
    ) -> Route {
        self.with_stages(hosts, port, |stages, loss| links.route(stages, loss))
    }
}
