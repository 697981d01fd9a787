//! `splay.graph_core`: properties of undirected graphs with many thousand nodes. A graph is a string, which Lua code
//! keeps and passes back.

mod links;

use super::function_table;
use crate::native;
use crate::vm::{NativeError, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.graph_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"pack", links::pack),
                (c"look", links::look),
                (c"without", without),
                (c"degrees", degrees),
                (c"clustering", clustering),
                (c"paths", paths),
                (c"components", components),
            ],
        );
    },
};

/// Searches that run together, one in each bit.
const SEARCHES: usize = 64;

/// Largest graph whose paths are searched from all nodes. The time for that grows with the square of their number.
const MAX_EXACT_NODES: usize = 100_000;

/// Nodes from which the paths of a larger graph are searched.
const SAMPLED_NODES: usize = 1024;

/// Nodes from which one call searches the paths. With 100,000 nodes that takes 3 s, well within the slice of a thread.
const SOURCES_OF_A_PART: usize = 10_000;

/// Neighbours of all nodes, in order and without repetition. Nodes count from 0.
#[derive(Debug, PartialEq)]
struct Graph {
    /// Where the neighbours of each node begin in `near`, and the end of the last ones.
    first: Vec<u32>,
    near: Vec<u32>,
}

impl Graph {
    /// A link in one direction or in both joins two nodes. Links of a node to itself do not count.
    fn new(count: u32, links: impl Iterator<Item = (u32, u32)>) -> Graph {
        let mut both: Vec<(u32, u32)> =
            links.filter(|(a, b)| a != b).flat_map(|(a, b)| [(a, b), (b, a)]).collect();
        both.sort_unstable();
        both.dedup();
        let mut first = Vec::with_capacity(count as usize + 1);
        for node in 0..=count {
            first.push(both.partition_point(|(from, _)| *from < node) as u32);
        }
        Graph { first, near: both.into_iter().map(|(_, to)| to).collect() }
    }

    fn count(&self) -> usize {
        self.first.len() - 1
    }

    fn near(&self, node: usize) -> &[u32] {
        &self.near[self.first[node] as usize..self.first[node + 1] as usize]
    }

    fn to_bytes(&self) -> Vec<u8> {
        let count = [self.first.len() as u32];
        count.iter().chain(&self.first).chain(&self.near).flat_map(|number| number.to_ne_bytes()).collect()
    }

    /// `None`: the bytes are not those of a graph.
    fn from_bytes(bytes: &[u8]) -> Option<Graph> {
        let (numbers, []) = bytes.as_chunks::<4>() else { return None };
        let mut numbers = numbers.iter().map(|number| u32::from_ne_bytes(*number));
        let length = numbers.next()? as usize;
        let first: Vec<u32> = numbers.by_ref().take(length).collect();
        let near: Vec<u32> = numbers.collect();
        let fits = first.len() == length
            && first.is_sorted()
            && first.first() == Some(&0)
            && first.last().is_some_and(|end| *end as usize == near.len())
            && near.iter().all(|node| (*node as usize) < length - 1);
        fits.then_some(Graph { first, near })
    }

    /// Mean over all nodes of the share of pairs of neighbours that are neighbours of each other. A node with fewer
    /// than two neighbours counts as 0.
    fn clustering(&self) -> f64 {
        let mut sum = 0.0;
        for (node, triangles) in self.triangles().into_iter().enumerate() {
            let degree = self.near(node).len();
            if degree > 1 {
                sum += (2 * triangles) as f64 / (degree * (degree - 1)) as f64;
            }
        }
        sum / self.count().max(1) as f64
    }

    /// The number of triangles that each node is in.
    ///
    /// Following every link from both ends would read a hub's neighbours once for each of them. So a link only leads to the node
    /// with more neighbours, and no node has more than √(2·links) such links.
    fn triangles(&self) -> Vec<usize> {
        let rank = |node: usize| (self.near(node).len(), node);
        let mut upwards = Graph { first: vec![0], near: Vec::new() };
        for node in 0..self.count() {
            upwards.near.extend(self.near(node).iter().filter(|other| rank(**other as usize) > rank(node)));
            upwards.first.push(upwards.near.len() as u32);
        }
        let mut triangles = vec![0; self.count()];
        let mut neighbour_of = vec![usize::MAX; self.count()];
        for node in 0..self.count() {
            for &other in upwards.near(node) {
                neighbour_of[other as usize] = node;
            }
            for &other in upwards.near(node) {
                for &third in upwards.near(other as usize) {
                    if neighbour_of[third as usize] == node {
                        for corner in [node, other as usize, third as usize] {
                            triangles[corner] += 1;
                        }
                    }
                }
            }
        }
        triangles
    }

    /// The nodes from which the paths are searched.
    fn sources(&self) -> Vec<usize> {
        let count = self.count();
        let sources = if count <= MAX_EXACT_NODES { count } else { SAMPLED_NODES };
        (0..sources).map(|index| index * count / sources).collect()
    }

    /// Pairs of a source and a node that it reaches, the sum of their distances, and the longest distance.
    fn paths_from(&self, sources: &[usize]) -> (u64, u64, u32) {
        let count = self.count();
        let (mut pairs, mut sum, mut longest) = (0, 0, 0);
        for group in sources.chunks(SEARCHES) {
            let mut reached = vec![0_u64; count];
            for (bit, source) in group.iter().enumerate() {
                reached[*source] = 1 << bit;
            }
            let (mut edge, mut distance) = (reached.clone(), 0);
            loop {
                distance += 1;
                let mut next = vec![0_u64; count];
                for (node, searches) in edge.iter().enumerate().filter(|(_, searches)| **searches != 0) {
                    self.near(node).iter().for_each(|other| next[*other as usize] |= searches);
                }
                let mut found = 0;
                for (next, reached) in next.iter_mut().zip(&mut reached) {
                    *next &= !*reached;
                    *reached |= *next;
                    found += u64::from(next.count_ones());
                }
                if found == 0 {
                    break;
                }
                (pairs, sum, longest) =
                    (pairs + found, sum + found * u64::from(distance), longest.max(distance));
                edge = next;
            }
        }
        (pairs, sum, longest)
    }

    /// Sizes of the parts that no link joins, the largest first.
    fn components(&self) -> Vec<u32> {
        let (mut seen, mut sizes) = (vec![false; self.count()], Vec::new());
        for start in 0..self.count() {
            let (mut open, mut size) = (vec![start], 0);
            while let Some(node) = open.pop() {
                if !std::mem::replace(&mut seen[node], true) {
                    size += 1;
                    open.extend(
                        self.near(node).iter().map(|other| *other as usize).filter(|other| !seen[*other]),
                    );
                }
            }
            if size > 0 {
                sizes.push(size);
            }
        }
        sizes.sort_unstable_by(|a, b| b.cmp(a));
        sizes
    }

    /// The graph without some nodes. The others keep their order.
    fn without(&self, gone: &[bool]) -> Graph {
        let mut places = Vec::with_capacity(gone.len());
        let mut left = 0;
        for is_gone in gone {
            places.push(left);
            left += u32::from(!is_gone);
        }
        let links = (0..self.count()).filter(|node| !gone[*node]).flat_map(|node| {
            let others = self.near(node).iter().map(|other| *other as usize).filter(|other| !gone[*other]);
            others.map(move |other| (node, other))
        });
        Graph::new(left, links.map(|(a, b)| (places[a], places[b])))
    }
}

fn graph(stack: Stack) -> Result<Graph, NativeError> {
    Graph::from_bytes(&stack.check_bytes(1)?)
        .ok_or_else(|| NativeError::Argument(1, "graph expected".to_owned()))
}

/// Converts a position from 1 to `count` into an index from 0.
fn index_of(position: f64, count: usize) -> Option<u32> {
    (position.fract() == 0.0 && position >= 1.0 && position <= count as f64).then(|| position as u32 - 1)
}

fn push_numbers(stack: Stack, numbers: impl ExactSizeIterator<Item = u32>) {
    stack.new_table(numbers.len() as i32, 0);
    for (n, number) in numbers.enumerate() {
        stack.push_int(number.into());
        stack.raw_set_index(-2, n as i32 + 1);
    }
}

native! {
    /// `without(graph, positions) -> graph`
    fn without(cx, stack) {
        let graph = graph(stack)?;
        stack.check_table(2)?;
        let mut gone = vec![false; graph.count()];
        stack.push_nil();
        while stack.next(2) {
            let node = stack.number(-1).and_then(|position| index_of(position, gone.len()));
            stack.pop(1);
            let wrong = || format!("nodes to remove: each value must be a position from 1 to {}", graph.count());
            gone[node.ok_or_else(wrong)? as usize] = true;
        }
        stack.push_bytes(&graph.without(&gone).to_bytes());
        Ok(Return::Values(1))
    }

    /// `degrees(graph) -> array`
    fn degrees(cx, stack) {
        let graph = graph(stack)?;
        push_numbers(stack, (0..graph.count()).map(|node| graph.near(node).len() as u32));
        Ok(Return::Values(1))
    }

    /// `clustering(graph) -> number`
    fn clustering(cx, stack) {
        stack.push_number(graph(stack)?.clustering());
        Ok(Return::Values(1))
    }

    /// `paths(graph, part) -> pairs, sum of distances, longest distance, whether a part follows`. Parts count from 0.
    fn paths(cx, stack) {
        let graph = graph(stack)?;
        let sources = graph.sources();
        let mut parts = sources.chunks(SOURCES_OF_A_PART).skip(stack.check_number(2)? as usize);
        let (pairs, sum, longest) = graph.paths_from(parts.next().unwrap_or_default());
        stack.push_number(pairs as f64);
        stack.push_number(sum as f64);
        stack.push_int(longest.into());
        stack.push_bool(parts.next().is_some());
        Ok(Return::Values(4))
    }

    /// `components(graph) -> array` of sizes, the largest first.
    fn components(cx, stack) {
        push_numbers(stack, graph(stack)?.components().into_iter());
        Ok(Return::Values(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A triangle with a tail, and two nodes apart.
    fn example() -> Graph {
        Graph::new(7, [(0, 1), (1, 2), (2, 0), (2, 3), (3, 2), (3, 3), (4, 5)].into_iter())
    }

    #[test]
    fn a_graph_survives_its_bytes() {
        let graph = example();
        assert_eq!(Graph::from_bytes(&graph.to_bytes()), Some(graph));
        let mut damaged = example().to_bytes();
        damaged[8] = 200;
        assert_eq!((Graph::from_bytes(&damaged), Graph::from_bytes(b"abcde")), (None, None));
        assert_eq!(Graph::from_bytes(&[0; 4]), None);
    }

    #[test]
    fn properties_are_those_of_a_small_graph() {
        let graph = example();
        // Nodes 0 and 1: 1; node 2: one of three pairs.
        assert!((graph.clustering() - (2.0 + 1.0 / 3.0) / 7.0).abs() < 1e-12);
        // 0-1, 0-2, 1-2, 2-3, 4-5 at distance 1; 0-3 and 1-3 at 2.
        assert_eq!(graph.paths_from(&graph.sources()), (14, 18, 2));
        assert_eq!(graph.components(), [4, 2, 1]);
        let rest = graph.without(&[false, false, true, false, false, false, false]);
        assert_eq!((rest.count(), rest.components()), (6, vec![2, 2, 1, 1]));
    }

    #[test]
    fn triangles_are_those_of_a_search_through_all_pairs() {
        for seed in 0..50 {
            let mut random = splay_model::seed::SplitMix64::new(seed);
            let links =
                Vec::from_iter((0..4 * seed).map(|_| (random.below(6) * random.below(6), random.below(30))));
            let graph = Graph::new(30, links.into_iter());
            for (node, found) in graph.triangles().into_iter().enumerate() {
                let near = graph.near(node);
                let shared = |other: &u32| {
                    graph.near(*other as usize).iter().filter(|third| near.contains(third)).count()
                };
                assert_eq!(2 * found, near.iter().map(shared).sum::<usize>(), "seed {seed}, node {node}");
            }
        }
    }

    #[test]
    fn a_ring_longer_than_one_batch_has_known_distances() {
        let graph = Graph::new(201, (0..201).map(|node| (node, (node + 1) % 201)));
        // Each node has two others at every distance from 1 to 100.
        assert_eq!(graph.paths_from(&graph.sources()), (201 * 200, 201 * 2 * 5050, 100));
    }
}
