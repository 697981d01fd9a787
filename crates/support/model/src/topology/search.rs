//! Dijkstra's algorithm in the core of a graph: from one vertex to all, or from both ends of one route. Both find the same
//! route. Among equal delays the graph's tie-break decides, then the way over the vertex that is nearer to the source wins, then
//! the lower one. A search also marks the vertices that it could have reached in several equally good ways.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::branches::Branches;
use super::{Graph, Link, TieBreak};

/// Marks a vertex that no link leads to.
pub(super) const NO_LINK: u32 = u32::MAX;

/// Is added to the link that leads to a vertex, if another link is just as good.
pub(super) const TIED: u32 = 1 << 31;

/// Nanoseconds in the upper half, then the sum of the links' penalties. The lowest 32 bits are free for a vertex.
type Cost = u128;

/// Three of them can be added.
const UNREACHED: Cost = 1 << 126;

/// Scales a link's loss to its penalty. Losses that differ by 10^-7 still get different penalties, and a route's sum only
/// spills into its nanoseconds if fewer than one packet in 10^55 arrives.
const LOSS_SCALE: f64 = (1 << 25) as f64;

/// What a link counts for among routes of equal delay. Delivery probabilities multiply, so their logarithms add up.
fn penalty(link: &Link, tie_break: TieBreak) -> u32 {
    match tie_break {
        TieBreak::FewestLinks => 1,
        TieBreak::LeastLoss => ((-(1.0 - link.loss).ln() * LOSS_SCALE) as u32).saturating_add(1),
    }
}

#[derive(Debug, Clone, Copy)]
struct Step {
    nanoseconds: u64,
    penalty: u32,
    to: u32,
    link: u32,
}

impl Step {
    #[inline]
    fn cost(self) -> Cost {
        Cost::from(self.nanoseconds) << 64 | Cost::from(self.penalty) << 32
    }
}

/// The search from one end. Vertices have their numbers in the core.
#[derive(Debug)]
struct Front {
    /// By vertex, the shortest first.
    steps: Vec<Vec<Step>>,
    best: Vec<Cost>,
    via: Vec<u32>,
    reached: Vec<u32>,
    /// Costs with their vertices.
    open: BinaryHeap<Reverse<Cost>>,
}

impl Front {
    fn new(mut steps: Vec<Vec<Step>>) -> Front {
        steps.iter_mut().for_each(|steps| steps.sort_by_key(|step| step.cost()));
        let (best, via) = (vec![UNREACHED; steps.len()], vec![NO_LINK; steps.len()]);
        Front { steps, best, via, reached: Vec::new(), open: BinaryHeap::new() }
    }

    fn begin(&mut self, vertex: usize) {
        for earlier in self.reached.drain(..) {
            (self.best[earlier as usize], self.via[earlier as usize]) = (UNREACHED, NO_LINK);
        }
        self.open.clear();
        self.best[vertex] = 0;
        self.reached.push(vertex as u32);
        self.open.push(Reverse(vertex as Cost));
    }

    /// All vertices below this cost are settled.
    #[inline]
    fn radius(&self) -> Cost {
        self.open.peek().map_or(UNREACHED, |next| next.0 >> 32 << 32)
    }

    /// Settles the nearest open vertex, and opens the neighbours up to a cost that `is_wanted`.
    #[inline]
    fn advance(&mut self, most: Cost, mut is_wanted: impl FnMut(usize, Cost) -> bool) {
        let Some(Reverse(next)) = self.open.pop() else { return };
        let (cost, vertex) = (next >> 32 << 32, next as u32 as usize);
        if cost > self.best[vertex] {
            return;
        }
        for step in &self.steps[vertex] {
            let (cost, to) = (cost.saturating_add(step.cost()), step.to as usize);
            if cost > most {
                break;
            }
            if cost == self.best[to] && self.via[to] != step.link {
                self.via[to] |= TIED;
            } else if cost < self.best[to] && is_wanted(to, cost) {
                (self.best[to], self.via[to]) = (cost, step.link);
                self.reached.push(step.to);
                self.open.push(Reverse(cost | to as Cost));
            }
        }
    }
}

/// The tables of searches in one graph. A search clears only what the last one has touched.
#[derive(Debug)]
pub(super) struct Search {
    forward: Front,
    backward: Front,
}

impl Search {
    pub(super) fn new(graph: &Graph, branches: &Branches) -> Search {
        let mut leaving = vec![Vec::new(); branches.core_size()];
        let mut entering = leaving.clone();
        for (link, properties) in (0..).zip(graph.links()) {
            let ends = branches.core_number(properties.from).zip(branches.core_number(properties.to));
            let Some((from, to)) = ends else { continue };
            let nanoseconds = u64::try_from(properties.latency.as_nanos()).unwrap_or(u64::MAX);
            let penalty = penalty(properties, graph.tie_break);
            leaving[from].push(Step { nanoseconds, penalty, to: to as u32, link });
            entering[to].push(Step { nanoseconds, penalty, to: from as u32, link });
        }
        Search { forward: Front::new(leaving), backward: Front::new(entering) }
    }

    /// Returns the last link of the route to each vertex.
    pub(super) fn tree(&mut self, from: usize) -> &[u32] {
        self.forward.begin(from);
        while !self.forward.open.is_empty() {
            self.forward.advance(UNREACHED, |_, _| true);
        }
        &self.forward.via
    }

    /// Returns the same for the vertices of one route, and the number of vertices that the search has opened.
    pub(super) fn route(&mut self, from: usize, to: usize) -> (&[u32], usize) {
        let Search { forward, backward } = self;
        forward.begin(from);
        backward.begin(to);
        // Afterwards, each vertex of each shortest route is settled at one of the ends.
        let mut shortest = UNREACHED - 1;
        while forward.radius() + backward.radius() <= shortest {
            let (own, other) = if forward.reached.len() <= backward.reached.len() {
                (&mut *forward, &*backward)
            } else {
                (&mut *backward, &*forward)
            };
            let radius = other.radius();
            own.advance(shortest, |vertex, cost| {
                shortest = shortest.min(cost + other.best[vertex]);
                cost + other.best[vertex].min(radius) <= shortest
            });
        }
        // The search from the source goes on along these routes alone, and so breaks ties as that of a tree does.
        let is_on_a_route = |vertex: usize, cost: Cost| cost + backward.best[vertex] == shortest;
        forward.open.retain(|next| is_on_a_route(next.0 as u32 as usize, next.0 >> 32 << 32));
        while !forward.open.is_empty() {
            forward.advance(shortest, is_on_a_route);
        }
        (&forward.via, forward.reached.len() + backward.reached.len())
    }

    /// Returns all shortest routes between two vertices: for each vertex on them, the links by which they enter it.
    pub(super) fn equal_routes(&mut self, from: usize, to: usize) -> BTreeMap<usize, Vec<u32>> {
        self.route(from, to);
        let (best, mut entering, mut left) = (&self.forward.best, BTreeMap::new(), vec![to]);
        while let Some(vertex) = left.pop() {
            entering.entry(vertex).or_insert_with(|| {
                let steps = self.backward.steps[vertex].iter();
                let steps = steps.filter(|step| best[step.to as usize] + step.cost() == best[vertex]);
                left.extend(steps.clone().map(|step| step.to as usize));
                steps.map(|step| step.link).collect()
            });
        }
        entering
    }
}
