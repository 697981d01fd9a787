//! Draws a ring: instances on a circle, positioned by their identifiers, clockwise from the top.

mod picture;
mod places;

use std::collections::{BTreeMap, BTreeSet};

use super::overlay::{InstanceView, Overlay, address, places_of};
use super::{PlotError, overlay};
use places::Scale;

/// The kind of links that must lead to the next node on the ring.
const SUCCESSOR: &str = "successor";
const PREDECESSOR: &str = "predecessor";

/// An occupied position on the circle.
#[derive(Debug)]
struct RingPosition<'a> {
    /// `None`: only other instances name this node.
    node: Option<&'a InstanceView>,
    address: String,
    /// Position as a fraction of the circle, 0 to 1.
    at: f64,
    dead: bool,
}

/// A link that does not lead to a neighbour.
#[derive(Debug, PartialEq)]
struct Chord {
    from: usize,
    to: usize,
    /// Index of the kind in `kinds`.
    kind: Option<usize>,
    label: Option<String>,
    /// The program claims that it leads to a neighbour.
    wrong: bool,
}

#[derive(Debug)]
struct Ring<'a> {
    /// Live nodes in the order of the ring, then dead nodes that others still name.
    positions: Vec<RingPosition<'a>>,
    living: usize,
    /// For each live node, whether it links to the next one.
    forward: Vec<bool>,
    /// For each live node, whether it links to the previous one.
    backward: Vec<bool>,
    chords: Vec<Chord>,
    /// Links to dead nodes with an unknown position: source and address.
    lost: Vec<(usize, String)>,
    /// Kinds of links across the ring, by name.
    kinds: Vec<String>,
    /// Number of live instances without a position.
    unplaced: usize,
}

/// Positions of the instances on the ring, in the order of the overlay.
pub fn positions(overlay: &Overlay) -> Result<Vec<Option<f64>>, PlotError> {
    let scale = Scale::of(overlay)?;
    overlay.nodes.iter().map(|node| scale.at(node)).collect()
}

pub fn draw(overlay: &Overlay) -> Result<String, PlotError> {
    let ring = Ring::new(overlay)?;
    Ok(picture::Picture::new(&ring, overlay).draw())
}

impl<'a> Ring<'a> {
    fn new(overlay: &'a Overlay) -> Result<Ring<'a>, PlotError> {
        let fields = |node: &InstanceView| node.view.id.is_some() || node.view.links.is_some();
        if !overlay.nodes.iter().any(fields) {
            return Err(PlotError::Undeclared { needed: "`id` or `links`" });
        }
        let scale = Scale::of(overlay)?;
        let mut positions = Vec::new();
        let mut unplaced = 0;
        for node in overlay.living() {
            match scale.at(node)? {
                Some(at) => positions.push(RingPosition {
                    node: Some(node),
                    address: node.address(),
                    at,
                    dead: false,
                }),
                None => unplaced += 1,
            }
        }
        positions.sort_by(|a, b| a.at.total_cmp(&b.at).then_with(|| a.address.cmp(&b.address)));
        let living = positions.len();
        let mut ring = Ring {
            positions,
            living,
            forward: vec![false; living],
            backward: vec![false; living],
            chords: Vec::new(),
            lost: Vec::new(),
            kinds: Vec::new(),
            unplaced,
        };
        ring.add_dead(overlay, &scale)?;
        ring.add_links();
        Ok(ring)
    }

    /// Adds dead nodes that live ones still name, if their position is known.
    fn add_dead(&mut self, overlay: &'a Overlay, scale: &Scale) -> Result<(), PlotError> {
        let living: BTreeSet<String> = overlay.living().iter().map(|node| node.address()).collect();
        let gone: Vec<&InstanceView> = overlay.nodes.iter().filter(|node| node.gone).collect();
        let gone_at = places_of(&gone);
        let mut dead: BTreeMap<String, Option<f64>> = BTreeMap::new();
        for link in self.positions.iter().filter_map(|position| position.node).flat_map(links) {
            let name = address(&link.to);
            if !living.contains(&name) {
                let known = scale.of_peer(&link.to);
                let at = dead.entry(name).or_default();
                *at = at.or(known);
            }
        }
        for (name, at) in dead {
            let node = gone_at.get(&name).map(|&index| gone[index]);
            let at = match node {
                Some(node) => scale.at(node)?.or(at),
                None => at,
            };
            if let Some(at) = at {
                self.positions.push(RingPosition { node, address: name, at, dead: true });
            }
        }
        Ok(())
    }

    fn add_links(&mut self) {
        let place: BTreeMap<String, usize> = self
            .positions
            .iter()
            .enumerate()
            .map(|(index, position)| (position.address.clone(), index))
            .collect();
        let all: Vec<_> = (0..self.living)
            .flat_map(|from| {
                self.positions[from].node.into_iter().flat_map(links).map(move |link| (from, link))
            })
            .collect();
        let kinds = all.iter().filter_map(|(_, link)| link.kind.as_deref());
        let kinds: BTreeSet<&str> = kinds.filter(|&kind| kind != SUCCESSOR && kind != PREDECESSOR).collect();
        let kinds: Vec<String> = kinds.into_iter().map(str::to_owned).collect();
        let mut seen = BTreeSet::new();
        for (from, link) in all {
            let Some(&to) = place.get(&address(&link.to)) else {
                self.lost.push((from, address(&link.to)));
                continue;
            };
            if to == from {
                continue;
            }
            let (next, previous) = ((from + 1) % self.living, (from + self.living - 1) % self.living);
            let claims = |name| link.kind.as_deref() == Some(name);
            // With two nodes, each one is the next and the previous of the other.
            match to {
                to if to == next && !claims(PREDECESSOR) => self.forward[from] = true,
                to if to == previous => self.backward[from] = true,
                to if to == next => self.forward[from] = true,
                to => {
                    let kind = link.kind.as_ref().and_then(|kind| kinds.iter().position(|have| have == kind));
                    if seen.insert((from, to, kind)) {
                        let wrong = claims(SUCCESSOR) || claims(PREDECESSOR);
                        self.chords.push(Chord { from, to, kind, label: link.label.clone(), wrong });
                    }
                }
            }
        }
        self.lost.sort();
        self.lost.dedup();
        self.kinds = kinds;
    }

    /// Number of nodes that do not link to the next one.
    fn broken(&self) -> usize {
        if self.living < 2 { 0 } else { self.forward.iter().filter(|&&kept| !kept).count() }
    }

    fn name(&self, position: usize) -> String {
        match self.positions[position].node {
            Some(node) => format!("instance {}, {}", node.instance, self.positions[position].address),
            None => self.positions[position].address.clone(),
        }
    }
}

fn links(node: &InstanceView) -> impl Iterator<Item = &splay_model::view::Link> {
    node.view.links.iter().flatten()
}

#[cfg(test)]
mod tests;
