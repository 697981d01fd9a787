//! Routes of least delay through a graph. They are computed for a source in the core of the graph when they are first
//! needed, and a bounded number of sources is stored.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::Duration;

use super::Graph;
use super::branches::{Branches, Ends};

/// Bound of the stored links over all sources: at four bytes each, 512 MiB. All sources of a core of 11,500 vertices fit.
const MAX_STORED_LINKS: usize = 128 << 20;

/// Marks a vertex that no link leads to.
const NONE: u32 = u32::MAX;

/// The route between two vertices, and the sum of its links.
#[derive(Debug, Clone, PartialEq)]
pub struct Route {
    /// Indices of its links, from the source on.
    pub links: Vec<u32>,
    /// Sum of the delays.
    pub latency: Duration,
    /// Least capacity in bits per second; `None`: no link is limited.
    pub bandwidth_bps: Option<u64>,
    /// Probability from 0 to 1 that a packet is lost on the way.
    pub loss: f64,
    /// Packets that the link of least capacity queues, if it sets a number.
    pub queue_packets: Option<u32>,
}

/// The routes of a graph, stored within a bound.
#[derive(Debug)]
pub struct Routes {
    graph: Graph,
    branches: Branches,
    /// By source: the last link of the route to each vertex of the core.
    trees: BTreeMap<u32, Box<[u32]>>,
    order: VecDeque<u32>,
    most: usize,
    computed: u64,
}

impl Routes {
    /// Starts without routes.
    pub fn new(graph: Graph) -> Routes {
        let branches = Branches::of(&graph);
        let most = (MAX_STORED_LINKS / branches.core_size().max(1)).max(16);
        Routes { graph, branches, trees: BTreeMap::new(), order: VecDeque::new(), most, computed: 0 }
    }

    /// Starts with room for this many sources, at least one.
    pub fn with_sources(graph: Graph, most: usize) -> Routes {
        Routes { most: most.max(1), ..Routes::new(graph) }
    }

    /// The graph.
    pub fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Number of sources that were computed.
    pub fn computed(&self) -> u64 {
        self.computed
    }

    /// Number of stored sources.
    pub fn remembered(&self) -> usize {
        self.trees.len()
    }

    /// Returns the route from one vertex to another; among equally fast ones always the same. `None`: there
    /// is none. The route from a vertex to itself is empty.
    pub fn route(&mut self, from: u32, to: u32) -> Option<Route> {
        let Ends { mut up, entry, exit, mut down } = self.branches.ends(&self.graph, from, to);
        if entry != exit {
            self.compute(entry);
            let tree = &self.trees[&entry];
            let mut at = exit;
            while at != entry {
                let via = tree[self.branches.core_number(at)?];
                if via == NONE {
                    return None;
                }
                down.push(via);
                at = self.graph.links()[via as usize].from;
            }
        }
        up.extend(down.iter().rev());
        Some(summary(&self.graph, up))
    }

    /// Stores the routes from a vertex of the core, unless they are stored.
    fn compute(&mut self, from: u32) {
        if self.trees.contains_key(&from) {
            return;
        }
        if self.trees.len() >= self.most
            && let Some(oldest) = self.order.pop_front()
        {
            self.trees.remove(&oldest);
        }
        self.trees.insert(from, shortest(&self.graph, &self.branches, from));
        self.order.push_back(from);
        self.computed += 1;
    }
}

fn summary(graph: &Graph, links: Vec<u32>) -> Route {
    let on_way = || links.iter().map(|&link| &graph.links()[link as usize]);
    let slowest = on_way().filter(|link| link.bandwidth_bps.is_some()).min_by_key(|link| link.bandwidth_bps);
    Route {
        latency: on_way().map(|link| link.latency).sum(),
        bandwidth_bps: slowest.and_then(|link| link.bandwidth_bps),
        // A packet arrives if every link delivers it.
        loss: 1.0 - on_way().map(|link| 1.0 - link.loss).product::<f64>(),
        queue_packets: slowest.and_then(|link| link.queue_packets),
        links,
    }
}

/// Dijkstra's algorithm in the core. Among equal delays fewer links win, then the lower vertex.
fn shortest(graph: &Graph, branches: &Branches, from: u32) -> Box<[u32]> {
    let number = |vertex| branches.core_number(vertex).expect("the search stays in the core");
    let mut best = vec![(u128::MAX, u32::MAX); branches.core_size()];
    let mut via = vec![NONE; best.len()].into_boxed_slice();
    let mut heap = BinaryHeap::from([Reverse((0u128, 0u32, from))]);
    best[number(from)] = (0, 0);
    while let Some(Reverse((delay, hops, vertex))) = heap.pop() {
        if (delay, hops) > best[number(vertex)] {
            continue;
        }
        for &leaving in graph.leaving(vertex) {
            let link = &graph.links()[leaving as usize];
            let Some(next) = branches.core_number(link.to) else { continue };
            let reached = (delay + link.latency.as_nanos(), hops + 1);
            if reached < best[next] {
                best[next] = reached;
                via[next] = leaving;
                heap.push(Reverse((reached.0, reached.1, link.to)));
            }
        }
    }
    via
}
