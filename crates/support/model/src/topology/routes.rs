//! Routes of least delay through a graph. Each is searched when it is needed. Once the searches of a source have cost as much
//! as all its routes would, these are computed, and stored for a bounded number of sources.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Graph;
use super::branches::{Branches, Ends};
use super::search::{NO_LINK, Search, TIED};
use crate::seed::SplitMix64;

/// Bound of the stored links over all sources: at four bytes each, 512 MiB. All sources of a core of 11,500 vertices fit.
const MAX_STORED_LINKS: usize = 128 << 20;

/// A tree costs about as much as searches that open each vertex this often: they settle few of those that they open.
const TREE_EFFORT: usize = 2;

/// The number of pairs of vertices whose equal routes are stored.
const MAX_STORED_PAIRS: usize = 1 << 18;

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
    /// Other routes are just as good.
    pub has_equals: bool,
}

/// The routes of a graph, stored within a bound.
#[derive(Debug)]
pub struct Routes {
    graph: Graph,
    branches: Branches,
    search: Search,
    /// By source: the vertices that its searches have opened. Sources have their numbers in the core.
    effort: Vec<usize>,
    /// By source: the last link of the route to each vertex of the core.
    trees: BTreeMap<usize, Box<[u32]>>,
    order: VecDeque<usize>,
    /// What [`Search::equal_routes`] has returned.
    equal_routes: BTreeMap<(usize, usize), BTreeMap<usize, Vec<u32>>>,
    most: usize,
    computed: u64,
}

impl Routes {
    /// Starts without routes.
    pub fn new(graph: Graph) -> Routes {
        let branches = Branches::of(&graph);
        let most = (MAX_STORED_LINKS / branches.core_size().max(1)).max(16);
        let (search, effort) = (Search::new(&graph, &branches), vec![0; branches.core_size()]);
        Routes {
            graph,
            branches,
            search,
            effort,
            trees: BTreeMap::new(),
            order: VecDeque::new(),
            equal_routes: BTreeMap::new(),
            most,
            computed: 0,
        }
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
        let mut has_equals = false;
        if entry != exit {
            let source = self.branches.core_number(entry)?;
            if self.effort[source] >= TREE_EFFORT * self.branches.core_size() {
                self.compute(source);
            }
            let (tree, effort) = match self.trees.get(&source) {
                Some(tree) => (&tree[..], 0),
                None => self.search.route(source, self.branches.core_number(exit)?),
            };
            self.effort[source] += effort;
            let mut at = exit;
            while at != entry {
                let via = tree[self.branches.core_number(at)?];
                if via == NO_LINK {
                    return None;
                }
                has_equals |= via & TIED != 0;
                down.push(via & !TIED);
                at = self.graph.links()[(via & !TIED) as usize].from;
            }
        }
        up.extend(down.iter().rev());
        Some(summary(&self.graph, up, has_equals))
    }

    /// Chooses among the routes between two vertices whose route [has equals](Route::has_equals). As with ECMP, each hop is
    /// chosen separately.
    pub fn random_route(&mut self, from: u32, to: u32, random: &mut SplitMix64) -> Option<Route> {
        let Ends { mut up, entry, exit: mut at, mut down } = self.branches.ends(&self.graph, from, to);
        let ends = (self.branches.core_number(entry)?, self.branches.core_number(at)?);
        if self.equal_routes.len() >= MAX_STORED_PAIRS {
            self.equal_routes.clear();
        }
        let entering =
            self.equal_routes.entry(ends).or_insert_with(|| self.search.equal_routes(ends.0, ends.1));
        while at != entry {
            let links = &entering[&self.branches.core_number(at)?];
            let link = links[random.below(links.len() as u32) as usize];
            down.push(link);
            at = self.graph.links()[link as usize].from;
        }
        up.extend(down.iter().rev());
        Some(summary(&self.graph, up, true))
    }

    /// Stores the routes from a vertex of the core.
    fn compute(&mut self, from: usize) {
        self.effort[from] = 0;
        if self.trees.len() >= self.most
            && let Some(oldest) = self.order.pop_front()
        {
            self.trees.remove(&oldest);
        }
        self.trees.insert(from, self.search.tree(from).into());
        self.order.push_back(from);
        self.computed += 1;
    }
}

fn summary(graph: &Graph, links: Vec<u32>, has_equals: bool) -> Route {
    let on_way = || links.iter().map(|&link| &graph.links()[link as usize]);
    let slowest = on_way().filter(|link| link.bandwidth_bps.is_some()).min_by_key(|link| link.bandwidth_bps);
    Route {
        latency: on_way().map(|link| link.latency).sum(),
        bandwidth_bps: slowest.and_then(|link| link.bandwidth_bps),
        // A packet arrives if every link delivers it.
        loss: 1.0 - on_way().map(|link| 1.0 - link.loss).product::<f64>(),
        queue_packets: slowest.and_then(|link| link.queue_packets),
        has_equals,
        links,
    }
}
