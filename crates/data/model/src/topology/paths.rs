//! The properties of the path between two sites of a topology, for the simulated and the emulated network. Pure.
//!
//! Of two paths with equal latency, packets take the one that the graph's [`TieBreak`](super::TieBreak) selects.

use std::sync::Arc;
use std::time::Duration;

use super::{Routes, Topology};

/// Datagrams that a limited link queues, where neither the topology nor an option says how many.
pub const DEFAULT_QUEUE_PACKETS: u32 = 100;

/// The path from one site to another, in one direction.
#[derive(Debug, Clone, PartialEq)]
pub struct NetworkPath {
    /// One-way delay.
    pub latency: Duration,
    /// Probability from 0 to 1 that a packet is lost.
    pub loss: f64,
    /// Links with limited capacity: number in the graph, and bits per second.
    pub links: Vec<(u32, u64)>,
    /// Datagrams that the narrowest link queues; `None`: [`DEFAULT_QUEUE_PACKETS`].
    pub queue_packets: Option<u32>,
}

impl NetworkPath {
    /// The path to a site that cannot be reached: all packets are lost.
    pub const UNREACHABLE: NetworkPath =
        NetworkPath { latency: Duration::ZERO, loss: 1.0, links: Vec::new(), queue_packets: None };

    /// A path without delay, loss or limit.
    pub const DIRECT: NetworkPath =
        NetworkPath { latency: Duration::ZERO, loss: 0.0, links: Vec::new(), queue_packets: None };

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
}

impl PathTable {
    /// Makes an empty table.
    pub fn new(topology: Arc<Topology>) -> PathTable {
        let routes = match &*topology {
            Topology::Graph(graph) => Some(Routes::new(graph.clone())),
            Topology::Matrix(_) => None,
        };
        PathTable { topology, routes }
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
            let latency = matrix.latency(from, to);
            return NetworkPath { latency, loss: 0.0, links: Vec::new(), queue_packets: None };
        };
        let sites = routes.graph().sites();
        let (from, to) = (sites[from], sites[to]);
        let Some(route) = routes.route(from, to) else { return NetworkPath::UNREACHABLE };
        let rate = |link: &u32| routes.graph().links()[*link as usize].bandwidth_bps;
        let links = route.links.iter().filter_map(|link| Some((*link, rate(link)?))).collect();
        NetworkPath { latency: route.latency, loss: route.loss, links, queue_packets: route.queue_packets }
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
        let rates: Vec<u64> = path.links.iter().map(|(_, rate)| *rate).collect();
        assert_eq!((rates, path.queue_packets), (vec![1_024_000, 512_000], Some(10)));
        assert!(paths.between(1, 1).is_direct());
        assert_eq!(paths.between(1, 0).latency, path.latency);
        let mut paths = PathTable::new(Arc::new(Topology::parse("0,7\n9,0").unwrap()));
        assert_eq!(paths.between(1, 0).latency, Duration::from_millis(9));
        assert_eq!((paths.sites(), paths.name(1)), (2, "2".to_owned()));
    }
}
