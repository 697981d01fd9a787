//! Searches for an order of each key's versions that leaves the graph without a cycle. This is the NP-complete part of
//! serializability and snapshot isolation.
//!
//! The search keeps the nodes in a topological order, which begins as close to real time as the edges allow. Wherever two blocks of
//! versions overlap in that order, it decides which comes first, adds the edges and repairs the order (Pearce and Kelly, 2006). If
//! both choices close a cycle, it goes back to the latest decision that contributed an edge to either cycle.
//!
//! A wrong decision can go unnoticed for long if nothing ties the order to time. But most stores commit writes in real time and
//! respect sessions even if they don't promise it. So the search first assumes that they do: any order that it finds is still valid,
//! and a conflict shows where to look for a real one.

use std::collections::BTreeSet;

use super::Steps;
use super::execution::Execution;
use super::graph::{Graph, Hop, Relation};
use super::sessions::Sessions;
use super::table::KeyId;
use crate::search::OutOfBudget;

/// Following an edge or comparing two blocks takes much less time than a step of the budget.
const EDGES_PER_STEP: usize = 4;

/// Versions of a key that directly follow each other.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block {
    pub(super) key: KeyId,
    /// The writers of the first and the last version; `None` stands for the initial state.
    pub(super) first: Option<usize>,
    pub(super) last: Option<usize>,
    /// A junction after those who read the last version.
    pub(super) after_readers: Option<usize>,
}

impl Block {
    /// The edges that put this block before another one.
    pub(super) fn edges_to(
        &self,
        other: &Block,
        graph: &Graph,
    ) -> impl Iterator<Item = (usize, usize, Relation)> + use<> {
        let next = other.first.expect("nothing comes before the initial state");
        let of_writer = self.last.map(|last| (graph.commit(last), next, Relation::WriteWrite(self.key)));
        of_writer
            .into_iter()
            .chain(self.after_readers.map(|junction| (junction, graph.commit(next), Relation::Onward)))
    }
}

/// The decisions and the transactions that rule out a choice.
#[derive(Default)]
struct Conflict {
    decisions: BTreeSet<usize>,
    transactions: BTreeSet<usize>,
}

struct Decision {
    earlier: Block,
    later: Block,
    /// Why the opposite order is impossible, if it has been tried.
    opposite: Option<Conflict>,
}

struct Search<'a> {
    graph: &'a Graph,
    /// Each edge has the index of the decision that added it, if any.
    successors: Vec<Vec<(usize, Option<usize>)>>,
    predecessors: Vec<Vec<usize>>,
    position: Vec<usize>,
    decisions: Vec<Decision>,
    /// The edges of the decisions, oldest first.
    added: Vec<(usize, usize, usize)>,
    /// For each node, the last traversal that reached it, and the edge that it came by.
    reached: Vec<(u64, usize, Option<usize>)>,
    traversal: u64,
}

/// Returns `None` if there's an order, and otherwise the transactions that prevent one. `graph` must have no cycle.
pub(super) fn search(
    execution: &Execution<'_>,
    graph: &Graph,
    has_real_time: bool,
    keys: &mut [Vec<Block>],
    steps: &mut Steps,
) -> Result<Option<Vec<usize>>, OutOfBudget> {
    if keys.is_empty() {
        return Ok(None);
    }
    if has_real_time {
        return order_blocks(execution, graph, keys, steps);
    }
    let sessions = steps.with_share(|steps| Sessions::new(&execution.operations, steps)).ok();
    for (assumes_time, assumes_sessions) in [(true, true), (true, false), (false, true)] {
        let mut assumed = graph.clone();
        if assumes_time {
            assumed.add_real_time(
                execution.committed().filter(|(writer, _)| !execution.writes[*writer].is_empty()),
            );
        }
        if let Some(sessions) = sessions.as_ref().filter(|_| assumes_sessions) {
            assumed.add_sessions(sessions);
        }
        let suspects = match assumed.cycle() {
            Some(cycle) => cycle.iter().flat_map(Hop::involved).collect(),
            None => match steps.with_share(|steps| order_blocks(execution, &assumed, keys, steps)) {
                Ok(None) => return Ok(None),
                Ok(Some(suspects)) => suspects,
                Err(OutOfBudget) => continue,
            },
        };
        let mut suspect_keys = BTreeSet::new();
        for suspect in suspects {
            suspect_keys.extend(execution.reads[suspect].iter().map(|read| read.key));
            suspect_keys.extend(&execution.writes[suspect]);
        }
        let mut few: Vec<Vec<Block>> =
            keys.iter().filter(|blocks| suspect_keys.contains(&blocks[0].key)).cloned().collect();
        if let Ok(Some(involved)) = steps.with_share(|steps| order_blocks(execution, graph, &mut few, steps))
        {
            return Ok(Some(involved));
        }
    }
    order_blocks(execution, graph, keys, steps)
}

fn order_blocks(
    execution: &Execution<'_>,
    graph: &Graph,
    keys: &mut [Vec<Block>],
    steps: &mut Steps,
) -> Result<Option<Vec<usize>>, OutOfBudget> {
    let mut search = Search::new(execution, graph);
    loop {
        let mut has_changed = false;
        for blocks in keys.iter_mut() {
            steps.spend(blocks.len().div_ceil(EDGES_PER_STEP))?;
            blocks.sort_by_key(|block| block.first.map(|first| search.position[graph.commit(first)]));
            for pair in blocks.windows(2) {
                while !search.is_before(&pair[0], &pair[1]) && !search.is_before(&pair[1], &pair[0]) {
                    has_changed = true;
                    if let Some(conflict) = search.decide(pair[0], pair[1], steps)? {
                        return Ok(Some(conflict.transactions.into_iter().collect()));
                    }
                }
            }
        }
        if !has_changed {
            return Ok(None);
        }
    }
}

impl<'a> Search<'a> {
    fn new(execution: &Execution<'_>, graph: &'a Graph) -> Search<'a> {
        let nodes = graph.edges.len();
        // Junctions and read-only transactions get in nobody's way if they come as early as possible.
        let time = |node: usize| {
            let writer = graph.owner(node).filter(|&owner| !execution.writes[owner].is_empty())?;
            let operation = execution.operations[writer]?;
            Some(operation.answered.filter(|_| node == graph.commit(writer)).unwrap_or(operation.called))
        };
        let mut search = Search {
            graph,
            successors: vec![Vec::new(); nodes],
            predecessors: vec![Vec::new(); nodes],
            position: vec![0; nodes],
            decisions: Vec::new(),
            added: Vec::new(),
            reached: vec![(0, 0, None); nodes],
            traversal: 0,
        };
        let order = graph.sorted(|node| time(node).unwrap_or(0));
        assert_eq!(order.len(), nodes, "the graph has no cycle");
        for (position, node) in order.into_iter().enumerate() {
            search.position[node] = position;
            for edge in &graph.edges[node] {
                search.successors[node].push((edge.to as usize, None));
                search.predecessors[edge.to as usize].push(node);
            }
        }
        search
    }

    fn is_before(&self, one: &Block, other: &Block) -> bool {
        one.edges_to(other, self.graph).all(|(from, to, _)| self.position[from] < self.position[to])
    }

    /// Orders two blocks, or else reverses an earlier decision. Returns a conflict if none is left to reverse.
    fn decide(
        &mut self,
        earlier: Block,
        later: Block,
        steps: &mut Steps,
    ) -> Result<Option<Conflict>, OutOfBudget> {
        let mut decision = Decision { earlier, later, opposite: None };
        while let Some(mut conflict) = self.apply(&decision, steps)? {
            while let Some(mut opposite) = decision.opposite.take() {
                steps.spend((opposite.transactions.len() + conflict.transactions.len()) / EDGES_PER_STEP)?;
                conflict.decisions.append(&mut opposite.decisions);
                conflict.transactions.append(&mut opposite.transactions);
                let Some(culprit) = conflict.decisions.pop_last() else { return Ok(Some(conflict)) };
                self.remove_edges_from(culprit);
                self.decisions.truncate(culprit + 1);
                decision = self.decisions.pop().expect("the culprit is a decision");
            }
            decision =
                Decision { earlier: decision.later, later: decision.earlier, opposite: Some(conflict) };
        }
        self.decisions.push(decision);
        Ok(None)
    }

    /// Adds the next decision's edges, unless they close a cycle.
    fn apply(&mut self, decision: &Decision, steps: &mut Steps) -> Result<Option<Conflict>, OutOfBudget> {
        let number = self.decisions.len();
        for (from, to, _) in decision.earlier.edges_to(&decision.later, self.graph) {
            steps.spend(1)?;
            if self.position[from] > self.position[to]
                && let Some(mut conflict) = self.move_before(from, to, steps)?
            {
                self.remove_edges_from(number);
                conflict.decisions.remove(&number);
                return Ok(Some(conflict));
            }
            self.successors[from].push((to, Some(number)));
            self.predecessors[to].push(from);
            self.added.push((from, to, number));
        }
        Ok(None)
    }

    /// Removes the edges of this decision and of all later ones. The order remains topological.
    fn remove_edges_from(&mut self, decision: usize) {
        while let Some((from, to, _)) = self.added.pop_if(|edge| edge.2 >= decision) {
            self.successors[from].pop();
            self.predecessors[to].pop();
        }
    }

    /// A node and its descendants, as far as they come before `end` in the order; `None` if `end` is a descendant.
    fn descendants(
        &mut self,
        root: usize,
        end: usize,
        steps: &mut Steps,
    ) -> Result<Option<Vec<usize>>, OutOfBudget> {
        self.traversal += 1;
        let (mut descendants, mut index) = (vec![root], 0);
        while let Some(&node) = descendants.get(index) {
            index += 1;
            steps.spend(1 + self.successors[node].len() / EDGES_PER_STEP)?;
            for &(next, decision) in &self.successors[node] {
                if self.position[next] <= self.position[end] && self.reached[next].0 != self.traversal {
                    self.reached[next] = (self.traversal, node, decision);
                    descendants.push(next);
                }
            }
            if self.reached[end].0 == self.traversal {
                return Ok(None);
            }
        }
        Ok(Some(descendants))
    }

    /// Moves `from` and its ancestors before `to` and its descendants, unless `from` is one of those.
    fn move_before(
        &mut self,
        from: usize,
        to: usize,
        steps: &mut Steps,
    ) -> Result<Option<Conflict>, OutOfBudget> {
        let Some(mut descendants) = self.descendants(to, from, steps)? else {
            return Ok(Some(self.trace_back(from, to)));
        };
        let (mut ancestors, mut index) = (vec![from], 0);
        while let Some(&node) = ancestors.get(index) {
            index += 1;
            steps.spend(1 + self.predecessors[node].len() / EDGES_PER_STEP)?;
            for &previous in &self.predecessors[node] {
                if self.position[previous] > self.position[to] && self.reached[previous].0 != self.traversal {
                    self.reached[previous].0 = self.traversal;
                    ancestors.push(previous);
                }
            }
        }
        ancestors.sort_unstable_by_key(|&node| self.position[node]);
        descendants.sort_unstable_by_key(|&node| self.position[node]);
        ancestors.append(&mut descendants);
        let mut positions: Vec<usize> = ancestors.iter().map(|&node| self.position[node]).collect();
        positions.sort_unstable();
        ancestors.into_iter().zip(positions).for_each(|(node, position)| self.position[node] = position);
        Ok(None)
    }

    fn trace_back(&self, mut node: usize, origin: usize) -> Conflict {
        let mut conflict = Conflict::default();
        conflict.transactions.extend(self.graph.owner(origin));
        while node != origin {
            let (_, previous, decision) = self.reached[node];
            conflict.transactions.extend(self.graph.owner(node));
            conflict.decisions.extend(decision);
            node = previous;
        }
        conflict
    }
}
