//! The properties of the path between two sites of a topology, for the simulated and the emulated network. Pure.
//!
//! Of two paths with equal latency, packets take the one that the graph's [`TieBreak`](super::TieBreak) selects. If that leaves
//! several, and the graph has limited links, flows are spread over them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{Graph, Route, Routes, Topology};
use crate::seed::SplitMix64;

/// A link with limited capacity, and its place on a path.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PathLink {
    /// Its number in the graph.
    pub number: u32,
    pub bits_per_second: u64,
    pub queue_packets: Option<u32>,
    /// It's the sender's access link, so packets pass it before they meet faults.
    pub is_uplink: bool,
    /// The latency from the start of this link to the end of the path.
    pub latency_left: Duration,
    /// The probability that a packet is lost before it gets here.
    pub lost_before: f64,
}

impl PathLink {
    /// Describes a link by itself. Returns `None` if it's unlimited.
    fn new(graph: &Graph, number: u32, is_uplink: bool) -> Option<PathLink> {
        let link = &graph.links()[number as usize];
        let (bits_per_second, queue_packets) = (link.bandwidth_bps?, link.queue_packets);
        Some(PathLink {
            number,
            bits_per_second,
            queue_packets,
            is_uplink,
            latency_left: link.latency,
            lost_before: 0.0,
        })
    }
}

/// See [`PathTable::access_links`].
fn find_access_links(graph: &Graph) -> Vec<Option<[u32; 2]>> {
    let mut of_sites: BTreeMap<u32, [Vec<u32>; 2]> =
        graph.sites().iter().map(|vertex| (*vertex, Default::default())).collect();
    for (number, link) in (0..).zip(graph.links()) {
        for (direction, vertex) in [link.from, link.to].iter().enumerate() {
            if let Some(links) = of_sites.get_mut(vertex) {
                links[direction].push(number);
            }
        }
    }
    let find = |vertex: &u32| {
        let [&[up], &[down]] = of_sites[vertex].each_ref().map(Vec::as_slice) else { return None };
        let router = graph.links()[up as usize].to;
        (router == graph.links()[down as usize].from && !of_sites.contains_key(&router)).then_some([up, down])
    };
    graph.sites().iter().map(find).collect()
}

/// The path from one site to another, in one direction.
#[derive(Debug, Clone, PartialEq)]
pub struct NetworkPath {
    /// One-way delay.
    pub latency: Duration,
    /// Probability from 0 to 1 that a packet is lost.
    pub loss: f64,
    /// Links with limited capacity, from the sender on.
    pub links: Vec<PathLink>,
    /// Datagrams that the narrowest link queues, if it sets a number.
    pub queue_packets: Option<u32>,
    /// Each flow has its own path, with the same latency: see [`PathTable::of_flow`].
    pub is_multipath: bool,
}

impl NetworkPath {
    /// The path to a site that cannot be reached: all packets are lost.
    pub const UNREACHABLE: NetworkPath = NetworkPath {
        latency: Duration::ZERO,
        loss: 1.0,
        links: Vec::new(),
        queue_packets: None,
        is_multipath: false,
    };

    /// A path without delay, loss or limit.
    pub const DIRECT: NetworkPath = NetworkPath {
        latency: Duration::ZERO,
        loss: 0.0,
        links: Vec::new(),
        queue_packets: None,
        is_multipath: false,
    };

    /// Whether packets pass without delay, loss or limit.
    pub fn is_direct(&self) -> bool {
        self.latency.is_zero() && self.loss <= 0.0 && self.links.is_empty()
    }
}

/// The paths between the sites of a topology, computed when they are first needed.
#[derive(Debug)]
pub struct PathTable {
    topology: Arc<Topology>,
    routes: Option<Routes>,
    /// By site; empty for a matrix.
    access_links: Vec<Option<[u32; 2]>>,
    has_limited_links: bool,
}

impl PathTable {
    /// Makes an empty table.
    pub fn new(topology: Arc<Topology>) -> PathTable {
        let routes = match &*topology {
            Topology::Graph(graph) => Some(Routes::new(graph.clone())),
            Topology::Matrix(_) => None,
        };
        let access_links = routes.as_ref().map_or(Vec::new(), |routes| find_access_links(routes.graph()));
        let mut links = routes.iter().flat_map(|routes| routes.graph().links());
        let has_limited_links = links.any(|link| link.bandwidth_bps.is_some());
        PathTable { topology, routes, access_links, has_limited_links }
    }

    /// A site's limited uplink and downlink, if its only connection leads to a router, like a spoke of a star.
    pub fn access_links(&self, site: usize) -> [Option<PathLink>; 2] {
        let link = |direction: usize| {
            PathLink::new(self.routes.as_ref()?.graph(), self.access_links[site]?[direction], direction == 0)
        };
        [link(0), link(1)]
    }

    /// Number of sites.
    pub fn sites(&self) -> usize {
        self.topology.sites()
    }

    /// The name of a site.
    pub fn name(&self, site: usize) -> String {
        self.topology.site_name(site)
    }

    /// Returns the path from one site to another. Sites are numbered from 0.
    pub fn between(&mut self, from: usize, to: usize) -> NetworkPath {
        if from == to {
            let (latency, loss) = (self.topology.latency_within(from), self.topology.loss_within(from));
            return NetworkPath { latency, loss, ..NetworkPath::DIRECT };
        }
        let Some(routes) = &mut self.routes else {
            let Topology::Matrix(matrix) = &*self.topology else { unreachable!("graphs have routes") };
            let (latency, loss) = (matrix.latency(from, to), matrix.loss(from, to));
            return NetworkPath { latency, loss, ..NetworkPath::DIRECT };
        };
        let sites = routes.graph().sites();
        let route = routes.route(sites[from], sites[to]);
        self.describe(from, route)
    }

    /// Returns the path of one flow between two sites that have [several](NetworkPath::is_multipath). `flow` is a random number.
    pub fn of_flow(&mut self, from: usize, to: usize, flow: u64) -> NetworkPath {
        let route = self.routes.as_mut().and_then(|routes| {
            let sites = routes.graph().sites();
            routes.random_route(sites[from], sites[to], &mut SplitMix64::new(flow))
        });
        self.describe(from, route)
    }

    fn describe(&self, from: usize, route: Option<Route>) -> NetworkPath {
        let (Some(routes), Some(route)) = (&self.routes, route) else { return NetworkPath::UNREACHABLE };
        let uplink = self.access_links[from].map(|[up, _]| up);
        let (mut links, mut latency_left, mut passes) = (Vec::new(), route.latency, 1.0);
        for &number in &route.links {
            let limited = PathLink::new(routes.graph(), number, uplink == Some(number));
            links.extend(limited.map(|link| PathLink { latency_left, lost_before: 1.0 - passes, ..link }));
            let link = &routes.graph().links()[number as usize];
            latency_left = latency_left.saturating_sub(link.latency);
            passes *= 1.0 - link.loss;
        }
        let Route { latency, loss, queue_packets, has_equals, .. } = route;
        NetworkPath {
            latency,
            loss,
            links,
            queue_packets,
            is_multipath: has_equals && self.has_limited_links,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUMBBELL: &str = r#"<topology>
        <vertices><vertex int_idx="0" role="gateway"/><vertex int_idx="1" role="virtnode" int_vn="1"/>
        <vertex int_idx="2" role="virtnode" int_vn="2"/></vertices>
        <edges><edge int_idx="1" int_src="1" int_dst="0" specs="client-stub" int_delayms="5"/>
        <edge int_idx="2" int_src="0" int_dst="2" specs="client-stub" int_delayms="20" dbl_kbps="512"/></edges>
        <specs><client-stub dbl_plr="0.1" dbl_kbps="1024" int_delayms="50" int_qlen="10"/></specs>
        </topology>"#;

    #[test]
    fn paths_add_up() {
        let mut paths = PathTable::new(Arc::new(Topology::parse(DUMBBELL).unwrap()));
        let path = paths.between(0, 1);
        assert_eq!(path.latency, Duration::from_millis(25));
        assert!((path.loss - 0.19).abs() < 1e-9, "{}", path.loss);
        let rates: Vec<u64> = path.links.iter().map(|link| link.bits_per_second).collect();
        assert_eq!((rates, path.queue_packets), (vec![1_024_000, 512_000], Some(10)));
        assert!(paths.between(1, 1).is_direct());
        assert_eq!(paths.between(1, 0).latency, path.latency);
        let mut paths = PathTable::new(Arc::new(Topology::parse("0,7\n9,0").unwrap()));
        assert_eq!(paths.between(1, 0).latency, Duration::from_millis(9));
        assert_eq!((paths.sites(), paths.name(1)), (2, "2".to_owned()));
    }
}
