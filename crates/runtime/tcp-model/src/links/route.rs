//! Describes the limited links between two nodes, in the order in which a packet meets them.

use std::sync::Arc;

use smallvec::SmallVec;
use splay_model::access::Access;
use splay_model::topology::{NetworkPath, PathLink};

use crate::Nanos;

/// Identifies one direction of a limited link. Nodes have their numbers in fault scripts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LinkId {
    /// A node's uplink.
    Up(u32),
    /// A node's downlink.
    Down(u32),
    /// A link of the topology.
    Link(u32),
    /// The limit that faults put on packets from one node to another.
    Pair(u32, u32),
}

/// A limited link, and its place on a path. [`PathLink`] explains the fields.
#[derive(Debug, Clone, Copy)]
pub struct Stage {
    pub id: LinkId,
    pub bits_per_second: u64,
    pub queue_packets: Option<u32>,
    pub is_uplink: bool,
    pub latency_left: Nanos,
    pub lost_before: f64,
}

impl Stage {
    /// Describes a link that has no latency, loss or queue length of its own.
    pub fn new(id: LinkId, bits_per_second: u64) -> Stage {
        let is_uplink = matches!(id, LinkId::Up(_));
        Stage { id, bits_per_second, queue_packets: None, is_uplink, latency_left: 0, lost_before: 0.0 }
    }

    /// Lists the links from one node to another, given their numbers and access links, and the path between their sites.
    pub fn between(
        from: (u32, Access),
        path: &NetworkPath,
        to: (u32, Access),
    ) -> impl Iterator<Item = Stage> {
        let up = from.1.up_bps.map(|rate| Stage::new(LinkId::Up(from.0), rate));
        let down =
            to.1.down_bps
                .map(|rate| Stage { lost_before: path.loss, ..Stage::new(LinkId::Down(to.0), rate) });
        up.into_iter().chain(path.links.iter().map(Stage::from)).chain(down)
    }
}

impl From<&PathLink> for Stage {
    fn from(link: &PathLink) -> Stage {
        let PathLink { number, bits_per_second, queue_packets, is_uplink, latency_left, lost_before } = *link;
        let latency_left = latency_left.as_nanos() as Nanos;
        Stage {
            id: LinkId::Link(number),
            bits_per_second,
            queue_packets,
            is_uplink,
            latency_left,
            lost_before,
        }
    }
}

/// The compact form of a [`Stage`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Hop {
    pub(super) link: u32,
    pub(super) lost_before: f32,
    pub(super) latency_left: Nanos,
}

/// A path, as [`Links::route`](super::Links::route) has prepared it. Every packet carries one, so it's small.
#[derive(Debug, Clone)]
pub struct Route(Hops);

#[derive(Debug, Clone)]
enum Hops {
    /// At most two links, with no latency or loss between them: the usual uplink and downlink.
    Short {
        links: [u32; 2],
        count: u8,
        uplinks: u8,
    },
    Long(Arc<LongRoute>),
}

#[derive(Debug, Clone)]
struct LongRoute {
    hops: SmallVec<Hop, 4>,
    uplinks: u16,
    /// The probability that the topology loses a packet anywhere on the path.
    loss: f32,
}

impl Route {
    /// Makes a route of hops, each with whether it comes before the crossing.
    pub(super) fn new(hops: impl Iterator<Item = (Hop, bool)>, loss: f64) -> Route {
        let mut uplinks = 0;
        let hops =
            hops.inspect(|(_, is_uplink)| uplinks += u16::from(*is_uplink)).map(|(hop, _)| hop).collect();
        Route::of(LongRoute { hops, uplinks, loss: loss as f32 })
    }

    fn of(route: LongRoute) -> Route {
        let LongRoute { hops, uplinks, loss } = &route;
        if hops.len() > 2 || *loss > 0.0 || hops.iter().any(|hop| hop.latency_left > 0) {
            return Route(Hops::Long(Arc::new(route)));
        }
        let links = [0, 1].map(|hop| hops.get(hop).map_or(0, |hop| hop.link));
        Route(Hops::Short { links, count: hops.len() as u8, uplinks: *uplinks as u8 })
    }

    /// The number of hops that come before the crossing.
    #[inline]
    pub(super) fn uplinks(&self) -> u16 {
        match &self.0 {
            Hops::Short { uplinks, .. } => (*uplinks).into(),
            Hops::Long(route) => route.uplinks,
        }
    }

    #[inline]
    pub(super) fn link(&self, hop: u16) -> Option<u32> {
        match &self.0 {
            Hops::Short { links, count, .. } => {
                (hop < u16::from(*count)).then(|| links[usize::from(hop) & 1])
            }
            Hops::Long(route) => route.hops.get(usize::from(hop)).map(|hop| hop.link),
        }
    }

    pub(super) fn insert_after_crossing(&mut self, link: u32) {
        let plain = |link| Hop { link, lost_before: 0.0, latency_left: 0 };
        let mut route = match &self.0 {
            Hops::Short { links, count, uplinks } => {
                let hops = links.iter().take((*count).into()).map(|link| plain(*link)).collect();
                LongRoute { hops, uplinks: (*uplinks).into(), loss: 0.0 }
            }
            Hops::Long(route) => LongRoute::clone(route),
        };
        let latency_left = route.hops.get(usize::from(route.uplinks)).map_or(0, |next| next.latency_left);
        route.hops.insert(route.uplinks.into(), Hop { latency_left, ..plain(link) });
        *self = Route::of(route);
    }

    /// Returns the delay in front of a hop, for a packet whose whole path takes `delay`. Whatever jitter and faults have added
    /// is spent at the crossing.
    #[inline]
    pub(super) fn delay_before(&self, hop: u16, delay: Nanos) -> Nanos {
        let left = |hop: u16| match &self.0 {
            Hops::Short { .. } => 0,
            Hops::Long(route) => {
                route.hops.get(usize::from(hop)).map_or(0, |hop| hop.latency_left.min(delay))
            }
        };
        match hop.cmp(&self.uplinks()) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => delay - left(hop),
            std::cmp::Ordering::Greater => left(hop - 1) - left(hop),
        }
    }

    /// Returns the hop in front of which the topology loses one of a packet's fragments, for a random number from 0 to 1.
    #[inline]
    pub(super) fn place_of_loss(&self, luck: f64, fragments: usize) -> Option<u16> {
        let Hops::Long(route) = &self.0 else { return None };
        let lost_before =
            |hop: u16| route.hops.get(usize::from(hop)).map_or(route.loss, |hop| hop.lost_before);
        let is_lost = |loss: f32| loss > 0.0 && luck < 1.0 - (1.0 - f64::from(loss)).powi(fragments as i32);
        (route.uplinks..=route.hops.len() as u16).find(|hop| is_lost(lost_before(*hop)))
    }
}
