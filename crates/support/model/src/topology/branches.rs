//! Divides a graph into its core and the trees that hang on it. In a tree there is one way, so only the core needs a search for
//! routes. Most hosts have a single link, and the core is small. Both ends of a one-way link belong to the core.

use super::Graph;

/// The links between a vertex of a tree and its neighbour towards the core.
#[derive(Debug, Clone, Copy)]
struct Stem {
    up: u32,
    down: u32,
    /// A vertex has a lower rank than those nearer to the core.
    rank: u32,
}

#[derive(Debug, Clone, Copy)]
enum Part {
    /// Its number among the vertices of the core.
    Core(u32),
    Tree(Stem),
}

/// The part of each vertex of a graph.
#[derive(Debug)]
pub(super) struct Branches {
    parts: Vec<Part>,
    core_size: usize,
}

/// The two ends of a route that are in trees.
pub(super) struct Ends {
    /// Links from the source to `entry`.
    pub(super) up: Vec<u32>,
    /// The first and the last vertex of the route in the core. They are equal if it needs no link of the core.
    pub(super) entry: u32,
    pub(super) exit: u32,
    /// Links from `exit` to the destination, the last one first.
    pub(super) down: Vec<u32>,
}

impl Branches {
    /// Removes vertices with a single neighbour until none is left. Of a graph without cycles, one vertex remains.
    pub(super) fn of(graph: &Graph) -> Branches {
        let count = graph.vertices().len() as u32;
        let end = |link: u32| graph.links()[link as usize].to;
        let mut reverse = vec![0; graph.links().len()];
        let mut by_ends: Vec<u32> =
            (0..reverse.len() as u32).filter(|&link| !graph.is_one_way(link)).collect();
        by_ends.sort_unstable_by_key(|&link| {
            let (from, to) = (graph.links()[link as usize].from, end(link));
            (from.min(to), from.max(to))
        });
        for &[one, other] in by_ends.as_chunks().0 {
            reverse[one as usize] = other;
            reverse[other as usize] = one;
        }

        let mut degrees: Vec<usize> = (0..count).map(|vertex| graph.leaving(vertex).len()).collect();
        for &link in graph.one_way_links() {
            // Removing neighbours never brings these down to one.
            for vertex in [graph.links()[link as usize].from, end(link)] {
                degrees[vertex as usize] = usize::MAX;
            }
        }
        let mut leaves: Vec<u32> = (0..count).filter(|&vertex| degrees[vertex as usize] == 1).collect();
        let mut stems = vec![None; count as usize];
        let mut rank = 0;
        while let Some(leaf) = leaves.pop() {
            let remains = |link: &&u32| stems[end(**link) as usize].is_none();
            let Some(&up) = graph.leaving(leaf).iter().find(remains) else { continue };
            stems[leaf as usize] = Some(Stem { up, down: reverse[up as usize], rank });
            rank += 1;
            degrees[end(up) as usize] -= 1;
            if degrees[end(up) as usize] == 1 {
                leaves.push(end(up));
            }
        }

        let mut core_size = 0;
        let mut next_of_core = || {
            core_size += 1;
            Part::Core(core_size - 1)
        };
        let parts = stems.into_iter().map(|stem| stem.map_or_else(&mut next_of_core, Part::Tree)).collect();
        Branches { parts, core_size: core_size as usize }
    }

    pub(super) fn core_size(&self) -> usize {
        self.core_size
    }

    /// The number of a vertex in the core. The numbers are in the order of the vertices.
    pub(super) fn core_number(&self, vertex: u32) -> Option<usize> {
        match self.parts[vertex as usize] {
            Part::Core(number) => Some(number as usize),
            Part::Tree(_) => None,
        }
    }

    /// Climbs from both vertices until they meet or both are in the core.
    pub(super) fn ends(&self, graph: &Graph, from: u32, to: u32) -> Ends {
        let stem = |vertex: u32| match self.parts[vertex as usize] {
            Part::Core(_) => None,
            Part::Tree(stem) => Some(stem),
        };
        let mut ends = Ends { up: Vec::new(), entry: from, exit: to, down: Vec::new() };
        while ends.entry != ends.exit {
            match (stem(ends.entry), stem(ends.exit)) {
                (Some(first), last) if last.is_none_or(|last| first.rank < last.rank) => {
                    ends.up.push(first.up);
                    ends.entry = graph.links()[first.up as usize].to;
                }
                (_, Some(last)) => {
                    ends.down.push(last.down);
                    ends.exit = graph.links()[last.up as usize].to;
                }
                (_, None) => break,
            }
        }
        ends
    }
}
