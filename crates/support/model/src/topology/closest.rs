//! Finds the lowest latency between two instances of a topology, which no built-in delay of the simulator may exceed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use super::{Graph, Topology};

impl Topology {
    /// The lowest latency within a site or between two, or `limit` if that is lower. Latencies of zero don't count.
    pub fn least_latency(&self, limit: Duration) -> Duration {
        let sites = 0..self.sites();
        let between = match self {
            Topology::Graph(graph) => between_sites(graph, limit),
            Topology::Matrix(matrix) => {
                let all =
                    sites.clone().flat_map(|from| sites.clone().map(move |to| matrix.latency(from, to)));
                all.filter(|latency| !latency.is_zero()).fold(limit, Duration::min)
            }
        };
        sites
            .map(|site| self.latency_within(site))
            .filter(|latency| !latency.is_zero())
            .fold(between, Duration::min)
    }
}

/// Runs Dijkstra's algorithm from all sites at once. Each vertex passes on its two nearest sites, so that at least one of them
/// differs from the destination.
fn between_sites(graph: &Graph, limit: Duration) -> Duration {
    let mut is_site = vec![false; graph.vertices().len()];
    graph.sites().iter().for_each(|site| is_site[*site as usize] = true);
    let mut nearest = vec![[None; 2]; is_site.len()];
    let mut open: BinaryHeap<_> =
        graph.sites().iter().map(|&site| Reverse((Duration::ZERO, site, site))).collect();
    while let Some(Reverse((latency, source, vertex))) = open.pop() {
        if is_site[vertex as usize] && vertex != source && !latency.is_zero() {
            return latency;
        }
        let known = &mut nearest[vertex as usize];
        if known.contains(&Some(source)) {
            continue;
        }
        let Some(free) = known.iter_mut().find(|known| known.is_none()) else { continue };
        *free = Some(source);
        let links = graph.leaving(vertex).iter().map(|link| &graph.links()[*link as usize]);
        let next = links.map(|link| (latency.saturating_add(link.latency), source, link.to));
        open.extend(next.filter(|(latency, ..)| *latency < limit).map(Reverse));
    }
    limit
}
