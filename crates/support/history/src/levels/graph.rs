//! Constraints on the order of transactions, and the short cycles and paths among them that explain an anomaly.
//!
//! Besides the transactions' own nodes, a graph has junctions, which let a few edges stand for many. A cycle that leads from one
//! transaction through junctions back to itself is harmless. That's how "all these writes come before T, except T itself" can be
//! a single edge.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use rustc_hash::FxHashMap;

use super::execution::Execution;
use super::label;
use super::sessions::Sessions;
use super::table::KeyId;
use crate::Operation;

/// The search for a shorter cycle ends once it has followed this many edges.
const MAX_CYCLE_EDGES: usize = 200_000;

/// Why one transaction comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The other wrote a later version of the key.
    WriteWrite(KeyId),
    /// The same, as the list that `reader` got shows.
    ListOrder {
        key: KeyId,
        reader: u32,
    },
    /// The other read its write.
    WriteRead(KeyId),
    /// It didn't see the other's write: an anti-dependency.
    ReadWrite(KeyId),
    Session,
    /// It had ended when the other began.
    RealTime,
    /// `reader` had to see its write, and returned the other's.
    Overwritten {
        key: KeyId,
        reader: u32,
    },
    /// The other's session had read its write before the other committed.
    Dependency,
    /// Leads into or out of a junction, or from a transaction's start to its commit.
    Onward,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    pub(super) to: u32,
    pub(super) relation: Relation,
}

/// A step from one transaction to another, which may pass through junctions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hop {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) relation: Relation,
}

impl Hop {
    pub(super) fn describe(&self, execution: &Execution<'_>) -> String {
        let (from, to) = (label(self.from), label(self.to));
        let name = |key| execution.key_name(key);
        match self.relation {
            Relation::WriteWrite(key) => format!("{to} wrote a later value of {} than {from}", name(key)),
            Relation::ListOrder { key, reader } => {
                format!("{to} appended to {} after {from}, as {} saw", name(key), label(reader as usize))
            }
            Relation::WriteRead(key) => format!("{to} read what {from} had written to {}", name(key)),
            Relation::ReadWrite(key) => format!("{from} did not see what {to} wrote to {}", name(key)),
            Relation::Session => format!("{to} follows {from} in their session"),
            Relation::RealTime => format!("{from} had ended when {to} began"),
            Relation::Overwritten { key, reader } => {
                let (reader, key) = (label(reader as usize), name(key));
                format!("{reader} read {key} from {to}, so {to} must have overwritten {from}")
            }
            Relation::Dependency => format!("{to} wrote after its session had read from {from}"),
            Relation::Onward => unreachable!("every hop has an edge with a reason"),
        }
    }

    pub(super) fn involved(&self) -> impl Iterator<Item = usize> + use<> {
        let reader = match self.relation {
            Relation::ListOrder { reader, .. } | Relation::Overwritten { reader, .. } => {
                Some(reader as usize)
            }
            _ => None,
        };
        [self.from, self.to].into_iter().chain(reader)
    }
}

#[derive(Clone)]
pub(super) struct Graph {
    transactions: usize,
    /// Node `t` is the start of transaction `t`, and node `t + commit_offset` its commit. They're the same node unless the graph
    /// is split.
    commit_offset: usize,
    pub(super) edges: Vec<Vec<Edge>>,
}

impl Graph {
    pub(super) fn new(transactions: usize) -> Graph {
        Graph { transactions, commit_offset: 0, edges: vec![Vec::new(); transactions] }
    }

    /// A graph in which other transactions can commit between a transaction's start and its commit.
    pub(super) fn split(transactions: usize) -> Graph {
        let mut graph =
            Graph { transactions, commit_offset: transactions, edges: vec![Vec::new(); 2 * transactions] };
        (0..transactions).for_each(|start| graph.add(start, start + transactions, Relation::Onward));
        graph
    }

    pub(super) fn commit(&self, transaction: usize) -> usize {
        transaction + self.commit_offset
    }

    /// The transaction that a node belongs to; `None` for a junction.
    pub(super) fn owner(&self, node: usize) -> Option<usize> {
        (node < self.transactions + self.commit_offset).then(|| node % self.transactions)
    }

    pub(super) fn add_junction(&mut self) -> usize {
        self.edges.push(Vec::new());
        self.edges.len() - 1
    }

    pub(super) fn add(&mut self, from: usize, to: usize, relation: Relation) {
        self.edges[from].push(Edge { to: to as u32, relation });
    }

    pub(super) fn add_sessions(&mut self, sessions: &Sessions) {
        for (next, previous) in sessions.previous.iter().enumerate() {
            previous.iter().for_each(|&one| self.add(self.commit(one), next, Relation::Session));
        }
    }

    /// Each of these transactions commits before those that begin after it has ended. A chain of junctions stands for the passing
    /// of time, so the number of edges is linear.
    pub(super) fn add_real_time<'a>(&mut self, transactions: impl Iterator<Item = (usize, &'a Operation)>) {
        let mut events = Vec::new();
        for (transaction, operation) in transactions {
            events.push((operation.called, transaction, false));
            events.extend(operation.answered.map(|at| (at, transaction, true)));
        }
        events.sort_unstable();
        let mut now = self.add_junction();
        for (_, transaction, is_end) in events {
            if !is_end {
                self.add(now, self.commit(transaction), Relation::Onward);
                continue;
            }
            // Ends without a beginning between them can share a junction.
            if !self.edges[now].is_empty() {
                let before = std::mem::replace(&mut now, self.add_junction());
                self.add(before, now, Relation::Onward);
            }
            self.add(self.commit(transaction), now, Relation::RealTime);
        }
    }

    pub(super) fn without_real_time(mut self) -> Graph {
        for edges in &mut self.edges {
            edges.retain(|edge| edge.relation != Relation::RealTime);
        }
        self
    }

    /// The nodes in an order that respects the edges, and otherwise prefers low priorities. It lacks the nodes on and behind a cycle.
    pub(super) fn sorted(&self, priority: impl Fn(usize) -> u64) -> Vec<usize> {
        let mut waiting_for = vec![0_u32; self.edges.len()];
        self.edges.iter().flatten().for_each(|edge| waiting_for[edge.to as usize] += 1);
        let entry = |node: usize| Reverse((priority(node), node));
        let mut ready: BinaryHeap<_> =
            (0..self.edges.len()).filter(|&node| waiting_for[node] == 0).map(entry).collect();
        let mut order = Vec::with_capacity(self.edges.len());
        while let Some(Reverse((_, node))) = ready.pop() {
            order.push(node);
            for edge in &self.edges[node] {
                waiting_for[edge.to as usize] -= 1;
                if waiting_for[edge.to as usize] == 0 {
                    ready.push(entry(edge.to as usize));
                }
            }
        }
        order
    }

    /// A short cycle through at least two transactions.
    pub(super) fn cycle(&self) -> Option<Vec<Hop>> {
        let mut is_suspect = vec![true; self.edges.len()];
        self.sorted(|_| 0).into_iter().for_each(|node| is_suspect[node] = false);
        let suspects = (0..self.edges.len()).filter(|&node| is_suspect[node]);
        let edges = suspects.flat_map(|from| self.edges[from].iter().map(move |edge| (from as u32, edge.to)));
        let mut component_of = vec![usize::MAX; self.edges.len()];
        // `tarjan_scc` is recursive, and a long history would overflow the stack.
        for (number, component) in kosaraju_scc(&DiGraph::<(), ()>::from_edges(edges)).into_iter().enumerate()
        {
            let mut owners = component.iter().filter_map(|node| self.owner(node.index()));
            if owners.next().is_some_and(|first| owners.any(|other| other != first)) {
                component.into_iter().map(NodeIndex::index).for_each(|node| component_of[node] = number);
            }
        }
        let (mut shortest, mut followed): (Option<Vec<Hop>>, usize) = (None, 0);
        for start in
            (0..self.transactions + self.commit_offset).filter(|&node| component_of[node] != usize::MAX)
        {
            let is_inside = |node: usize| component_of[node] == component_of[start];
            let cycle = self.search(start, start, is_inside, &mut followed);
            shortest = shortest.into_iter().chain(cycle).min_by_key(Vec::len);
            if followed > MAX_CYCLE_EDGES || shortest.as_ref().is_some_and(|cycle| cycle.len() == 2) {
                break;
            }
        }
        shortest
    }

    /// A short path between two transactions, or none.
    pub(super) fn path(&self, from: usize, to: usize) -> Vec<Hop> {
        self.search(from, to, |_| true, &mut 0).unwrap_or_default()
    }

    /// A breadth-first search, in which only the edges between sessions count. It has to reach a second transaction before it
    /// may end, so its states are pairs of a node and whether it has.
    fn search(
        &self,
        from: usize,
        to: usize,
        is_inside: impl Fn(usize) -> bool,
        followed: &mut usize,
    ) -> Option<Vec<Hop>> {
        type State = (usize, bool);
        let mut came_from: FxHashMap<State, (State, Relation)> = FxHashMap::default();
        let mut queue = VecDeque::from([((from, false), ((from, false), Relation::Onward))]);
        while let Some((state, arrival)) = queue.pop_front() {
            if came_from.contains_key(&state) {
                continue;
            }
            came_from.insert(state, arrival);
            if state == (to, true) {
                let (mut edges, mut state) = (Vec::new(), state);
                while state != (from, false) {
                    let (previous, relation) = came_from[&state];
                    edges.push((state.0, relation));
                    state = previous;
                }
                return Some(self.hops(from, edges.into_iter().rev()));
            }
            *followed += self.edges[state.0].len();
            for edge in self.edges[state.0].iter().filter(|edge| is_inside(edge.to as usize)) {
                let is_other =
                    self.owner(edge.to as usize).is_some_and(|owner| Some(owner) != self.owner(from));
                let next = ((edge.to as usize, state.1 || is_other), (state, edge.relation));
                match edge.relation {
                    Relation::Onward | Relation::Session => queue.push_front(next),
                    _ => queue.push_back(next),
                }
            }
        }
        None
    }

    fn hops(&self, start: usize, edges: impl Iterator<Item = (usize, Relation)>) -> Vec<Hop> {
        let mut hops: Vec<Hop> = Vec::new();
        let (mut from, mut reason) = (start % self.transactions, Relation::Onward);
        for (node, relation) in edges {
            if relation != Relation::Onward {
                reason = relation;
            }
            let Some(to) = self.owner(node).filter(|to| *to != from) else { continue };
            match hops.last_mut() {
                Some(last) if (last.relation, reason) == (Relation::Session, Relation::Session) => {
                    last.to = to
                }
                _ => hops.push(Hop { from, to, relation: reason }),
            }
            from = to;
        }
        hops
    }
}
