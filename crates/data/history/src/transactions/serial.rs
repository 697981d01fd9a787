//! Searches for a serial order of transactions on registers, where the known relations leave a choice.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;

use super::graph::{Graph, Relation};
use super::registers::Orders;
use crate::search::{OutOfBudget, identity};

/// With more transactions, the table of who comes before whom takes too much memory.
const MAX_COMPARED: usize = 5_000;

/// Adds the relations that follow from others: if a transaction that used a value comes before one that used another
/// value, the one value was written before the other.
pub(super) fn add_forced_orders(graph: &mut Graph<'_>, orders: &Orders<'_>) {
    if graph.transactions > MAX_COMPARED {
        return;
    }
    let words = graph.transactions.div_ceil(64);
    while let Some(order) = graph.order() {
        // By node: the transactions after it.
        let mut after = vec![0_u64; words * graph.next.len()];
        for &node in order.iter().rev() {
            for &(to, _) in &graph.next[node] {
                if to < graph.transactions {
                    after[node * words + to / 64] |= 1 << (to % 64);
                }
                for word in 0..words {
                    after[node * words + word] |= after[to * words + word];
                }
            }
        }
        let is_after = |node: usize, place: usize| after[node * words + place / 64] >> (place % 64) & 1 == 1;
        let mut forced = Vec::new();
        for all in &orders.keys {
            for values in all {
                // Transactions after any that used these values.
                let mut later = vec![0_u64; words];
                for user in &values.users {
                    (0..words).for_each(|word| later[word] |= after[user * words + word]);
                }
                let is_later = |place: &usize| later[place / 64] >> (place % 64) & 1 == 1;
                for other in all.iter().filter(|other| !std::ptr::eq(*other, values)) {
                    let Some(first) = other.first.filter(|first| !is_after(values.after, *first)) else {
                        continue;
                    };
                    if other.users.iter().any(is_later) {
                        forced.push((values.after, first));
                    }
                }
            }
        }
        if forced.is_empty() {
            return;
        }
        forced.into_iter().for_each(|(node, first)| graph.relate(node, first, Relation::Onward));
    }
}

/// The evidence that no order exists.
pub(super) struct Blocked {
    /// The longest order that was found.
    pub(super) longest: Vec<usize>,
    /// None of these can follow.
    pub(super) candidates: Vec<usize>,
}

/// Returns `None` if there is an order. `ends`: call and answer of each transaction. Takes its steps from `left`.
pub(super) fn search(
    graph: &Graph<'_>,
    orders: &Orders<'_>,
    ends: &[(u64, Option<u64>)],
    left: &mut u64,
) -> Result<Option<Blocked>, OutOfBudget> {
    let mut front = Front::new(graph, orders, ends);
    let mut visited: FxHashSet<u128> = FxHashSet::default();
    let mut hash = 0_u128;
    let mut placed: Vec<(usize, Vec<usize>)> = Vec::new();
    let mut blocked = Blocked { longest: Vec::new(), candidates: Vec::new() };
    let mut candidates = front.candidates();
    while placed.len() < graph.transactions {
        *left = left.checked_sub(1).ok_or(OutOfBudget)?;
        if let Some(place) = candidates.pop() {
            let with = hash.wrapping_add(identity(place));
            if visited.insert(with) {
                hash = with;
                front.place(place);
                placed.push((place, candidates));
                candidates = front.candidates();
            }
            continue;
        }
        if placed.len() >= blocked.longest.len() {
            blocked.longest = placed.iter().map(|(place, _)| *place).collect();
            blocked.candidates = front.ready.iter().map(|(_, place)| *place).collect();
        }
        let Some((last, others)) = placed.pop() else { return Ok(Some(blocked)) };
        front.take_back(last);
        hash = hash.wrapping_sub(identity(last));
        candidates = others;
    }
    Ok(None)
}

/// The transactions that can come next.
struct Front<'a> {
    graph: &'a Graph<'a>,
    orders: &'a Orders<'a>,
    ends: &'a [(u64, Option<u64>)],
    /// By node: those that have to come before, and are not placed.
    before: Vec<u32>,
    /// Nothing has to come before these: the end of each, and its index.
    ready: BTreeSet<(u64, usize)>,
    /// By register: the values that are in use, and how many of their transactions are not placed.
    open: Vec<Option<usize>>,
    unplaced: Vec<Vec<usize>>,
}

impl<'a> Front<'a> {
    fn new(graph: &'a Graph<'a>, orders: &'a Orders<'a>, ends: &'a [(u64, Option<u64>)]) -> Front<'a> {
        let mut before = vec![0; graph.next.len()];
        graph.next.iter().flatten().for_each(|(to, _)| before[*to] += 1);
        let unplaced = orders.keys.iter().map(|all| all.iter().map(|values| values.users.len()).collect());
        let mut front = Front {
            graph,
            orders,
            ends,
            ready: BTreeSet::new(),
            open: vec![None; orders.keys.len()],
            unplaced: unplaced.collect(),
            before,
        };
        let first: Vec<usize> = (0..graph.next.len()).filter(|&node| front.before[node] == 0).collect();
        first.into_iter().for_each(|node| front.release(node));
        front
    }

    fn end(&self, place: usize) -> (u64, usize) {
        (self.ends[place].1.unwrap_or(u64::MAX), place)
    }

    /// Nothing has to come before this node any more.
    fn release(&mut self, node: usize) {
        let mut free = vec![node];
        while let Some(node) = free.pop() {
            if node < self.graph.transactions {
                self.ready.insert(self.end(node));
            } else {
                self.pass(node, &mut free);
            }
        }
    }

    /// Counts the node as placed; `free` gets those that only waited for it.
    fn pass(&mut self, node: usize, free: &mut Vec<usize>) {
        for &(to, _) in &self.graph.next[node] {
            self.before[to] -= 1;
            if self.before[to] == 0 {
                free.push(to);
            }
        }
    }

    fn place(&mut self, place: usize) {
        self.ready.remove(&self.end(place));
        let mut free = Vec::new();
        self.pass(place, &mut free);
        free.into_iter().for_each(|node| self.release(node));
        for &(key, values) in &self.orders.uses[place] {
            self.unplaced[key][values] -= 1;
            self.open[key] = (self.unplaced[key][values] > 0).then_some(values);
        }
    }

    fn take_back(&mut self, place: usize) {
        for &(key, values) in &self.orders.uses[place] {
            self.unplaced[key][values] += 1;
            let is_begun = self.unplaced[key][values] < self.orders.keys[key][values].users.len();
            self.open[key] = is_begun.then_some(values);
        }
        let mut nodes = vec![place];
        while let Some(node) = nodes.pop() {
            for &(to, _) in &self.graph.next[node] {
                if self.before[to] == 0 {
                    if to < self.graph.transactions {
                        self.ready.remove(&self.end(to));
                    } else {
                        nodes.push(to)
                    }
                }
                self.before[to] += 1;
            }
        }
        self.ready.insert(self.end(place));
    }

    /// The transactions that can come next; the best is last. It ends early, and replaces no value that others still
    /// have to read.
    fn candidates(&self) -> Vec<usize> {
        let opens = |place: usize| {
            let mut opened = false;
            for &(key, values) in &self.orders.uses[place] {
                match self.open[key] {
                    Some(open) if open != values => return None,
                    open => opened |= open.is_none(),
                }
            }
            Some(opened)
        };
        let mut found: Vec<(bool, u64, usize)> =
            self.ready.iter().filter_map(|&(end, place)| Some((opens(place)?, end, place))).collect();
        found.sort_unstable_by(|a, b| b.cmp(a));
        found.into_iter().map(|(_, _, place)| place).collect()
    }
}
