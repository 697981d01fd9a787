//! Relations between transactions, and cycles among them.

use std::collections::VecDeque;

use petgraph::algo::{kosaraju_scc, toposort};
use petgraph::graph::{DiGraph, NodeIndex};

use crate::value::show_name as show;

/// Why one transaction came before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation<'a> {
    /// The other wrote a later value of this key.
    Follows(&'a [u8]),
    /// The other read its value of this key.
    IsRead(&'a [u8]),
    /// It did not see what the other wrote to this key.
    Misses(&'a [u8]),
    /// The same, but only times show that the other wrote a later value.
    MissesLater(&'a [u8]),
    /// It had ended when the other began.
    Time,
    /// The other wrote a later value of this key, as the times of others show that used one of the two.
    Precedes(&'a [u8]),
    /// The relation that led to a node which is no transaction goes on.
    Onward,
}

impl Relation<'_> {
    pub(super) fn tell(&self, before: usize, after: usize) -> String {
        let (before, after) = (format!("T{before}"), format!("T{after}"));
        match self {
            Relation::Follows(key) | Relation::Precedes(key) => {
                format!("{after} wrote a later value of {} than {before}", show(key))
            }
            Relation::IsRead(key) => format!("{after} read what {before} had written to {}", show(key)),
            Relation::Misses(key) | Relation::MissesLater(key) => {
                format!("{before} did not see what {after} wrote to {}", show(key))
            }
            Relation::Time | Relation::Onward => format!("{before} had ended when {after} began"),
        }
    }

    /// Anomalies are named after the relations that they need: those of a lower rank are worse.
    fn rank(&self) -> u32 {
        match self {
            Relation::Follows(_) | Relation::Onward => 0,
            Relation::IsRead(_) => 1,
            Relation::Misses(_) | Relation::MissesLater(_) => 2,
            Relation::Time => 3,
            Relation::Precedes(_) => 4,
        }
    }
}

/// Transactions that would each have to come before the next one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cycle<'a> {
    /// Each with its relation to the next one.
    pub(super) steps: Vec<(usize, Relation<'a>)>,
    /// Its name after Adya, with the additions of Elle.
    pub(super) anomaly: &'static str,
}

/// Longer searches for the shortest cycle begin at this number of transactions only.
const MAX_STARTS: usize = 500;

pub(super) struct Graph<'a> {
    pub(super) transactions: usize,
    /// By node: the next ones. Nodes beyond the transactions join relations, so that a few edges stand for many.
    pub(super) next: Vec<Vec<(usize, Relation<'a>)>>,
}

impl<'a> Graph<'a> {
    pub(super) fn new(transactions: usize) -> Graph<'a> {
        Graph { transactions, next: vec![Vec::new(); transactions] }
    }

    /// Adds a node that is no transaction.
    pub(super) fn add_node(&mut self) -> usize {
        self.next.push(Vec::new());
        self.next.len() - 1
    }

    pub(super) fn relate(&mut self, before: usize, after: usize, relation: Relation<'a>) {
        if before != after {
            self.next[before].push((after, relation));
        }
    }

    /// Relates transactions that began after the end of others. `ends`: call and answer of each.
    pub(super) fn add_time(&mut self, ends: &[(u64, Option<u64>)]) {
        let answered = |(place, (_, answered)): (usize, &(u64, Option<u64>))| Some(((*answered)?, place));
        let mut answers: Vec<(u64, usize)> = ends.iter().enumerate().filter_map(answered).collect();
        answers.sort_unstable();
        // The node of an answer leads to the next one, and to transactions that were called in between.
        let first = self.next.len();
        for (index, (_, place)) in answers.iter().enumerate() {
            let node = self.add_node();
            self.relate(*place, node, Relation::Time);
            if index > 0 {
                self.relate(node - 1, node, Relation::Onward);
            }
        }
        for (place, (called, _)) in ends.iter().enumerate() {
            let before = answers.partition_point(|(answered, _)| answered < called);
            if before > 0 {
                self.relate(first + before - 1, place, Relation::Onward);
            }
        }
    }

    /// The nodes in an order that all relations allow; `None`: there is a cycle.
    pub(super) fn order(&self) -> Option<Vec<usize>> {
        let order = toposort(&self.with_relations(&|_| true), None).ok()?;
        Some(order.into_iter().map(NodeIndex::index).collect())
    }

    /// The same nodes with the allowed relations only.
    fn with_relations(&self, allowed: &dyn Fn(&Relation<'a>) -> bool) -> DiGraph<(), ()> {
        let mut graph = DiGraph::new();
        let nodes: Vec<NodeIndex> = self.next.iter().map(|_| graph.add_node(())).collect();
        for (from, next) in self.next.iter().enumerate() {
            for (to, _) in next.iter().filter(|(_, relation)| allowed(relation)) {
                graph.add_edge(nodes[from], nodes[*to], ());
            }
        }
        graph
    }

    /// The worst cycle, as short as possible.
    pub(super) fn shortest_cycle(&self) -> Option<Cycle<'a>> {
        if self.order().is_some() {
            return None;
        }
        let with_time = [(0, true), (1, true), (2, true), (4, true)];
        let levels = [(0, false), (1, false), (2, false)].into_iter().chain(with_time);
        for (rank, time) in levels {
            let allowed = |relation: &Relation<'a>| match relation {
                Relation::Time => time,
                Relation::MissesLater(_) => time && rank >= 2,
                other => other.rank() <= rank,
            };
            if let Some(steps) = self.cycle_of(&allowed) {
                let anomaly = anomaly(&steps);
                return Some(Cycle { steps, anomaly });
            }
        }
        unreachable!("the last level has all relations")
    }

    fn cycle_of(&self, allowed: &dyn Fn(&Relation<'a>) -> bool) -> Option<Vec<(usize, Relation<'a>)>> {
        let members = self.circular(allowed);
        let starts = members.into_iter().filter(|&node| node < self.transactions).take(MAX_STARTS);
        let mut shortest: Option<Vec<(usize, Relation<'a>)>> = None;
        for start in starts {
            let cycle = self.cycle_from(start, allowed);
            let is_better = |cycle: &Vec<_>| shortest.as_ref().is_none_or(|best| cycle.len() < best.len());
            shortest = cycle.filter(is_better).or(shortest);
            if shortest.as_ref().is_some_and(|cycle| cycle.len() == 2) {
                break;
            }
        }
        shortest
    }

    /// The nodes that are on a cycle, in ascending order.
    fn circular(&self, allowed: &dyn Fn(&Relation<'a>) -> bool) -> Vec<usize> {
        // `tarjan_scc` is recursive, and a long history would overflow the stack.
        let components = kosaraju_scc(&self.with_relations(allowed));
        let cycles = components.into_iter().filter(|component| component.len() > 1);
        let mut nodes: Vec<usize> = cycles.flatten().map(NodeIndex::index).collect();
        nodes.sort_unstable();
        nodes
    }

    /// The shortest cycle through a transaction. Other nodes on the way do not count.
    fn cycle_from(
        &self,
        start: usize,
        allowed: &dyn Fn(&Relation<'a>) -> bool,
    ) -> Option<Vec<(usize, Relation<'a>)>> {
        let mut came: Vec<Option<(usize, Relation<'a>)>> = vec![None; self.next.len()];
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            for (to, relation) in self.next[node].iter().filter(|(_, relation)| allowed(relation)) {
                if came[*to].is_some() {
                    continue;
                }
                came[*to] = Some((node, *relation));
                if *to == start {
                    return Some(self.way_back(start, &came));
                }
                if *to < self.transactions { queue.push_back(*to) } else { queue.push_front(*to) }
            }
        }
        None
    }

    fn way_back(&self, start: usize, came: &[Option<(usize, Relation<'a>)>]) -> Vec<(usize, Relation<'a>)> {
        let (mut cycle, mut node) = (Vec::new(), start);
        while let Some((from, relation)) = came[node] {
            if from < self.transactions {
                cycle.push((from, relation));
            }
            node = from;
            if node == start {
                break;
            }
        }
        cycle.reverse();
        cycle
    }
}

/// Names a cycle.
fn anomaly(steps: &[(usize, Relation<'_>)]) -> &'static str {
    let count = |rank: u32| steps.iter().filter(|(_, relation)| relation.rank() == rank).count();
    let key = |(_, relation): &(usize, Relation<'_>)| match relation {
        Relation::Misses(key) | Relation::MissesLater(key) => Some(key.to_vec()),
        _ => None,
    };
    let by_time = |(_, relation): &(usize, Relation<'_>)| matches!(relation, Relation::MissesLater(_));
    match (count(2), count(1), count(3) + count(4) > 0 || steps.iter().any(by_time)) {
        (2, _, false) if steps.len() == 2 && key(&steps[0]) == key(&steps[1]) => "a lost update",
        (0, 0, false) => "G0, a write cycle",
        (0, _, false) => "G1c, circular information flow",
        (1, _, false) => "G-single, a read skew",
        (_, _, false) => "G2, an anti-dependency cycle",
        (0, 0, true) => "G0 in real time",
        (0, _, true) => "G1c in real time",
        (1, _, true) => "G-single in real time: a stale read",
        (_, _, true) => "G2 in real time",
    }
}
