//! Nodes and edges with named attributes, as GraphML and GML have them, and what the attributes mean.
//!
//! Programs have different names for the same property. A number without a unit has that of its attribute's name;
//! `11ms`, `100 Mbit` and `5%` have their own. Vertices with `role` = `virtnode` host instances, in the order of the
//! file; if none has a role, all do. An edge without latency between nodes with `Latitude` and `Longitude` has that of
//! light in fibre along the great circle.
//!
//! Of parallel edges the fastest counts, then the one with more bandwidth. Coordinates are `Latitude` and
//! `Longitude`, or `lat` and `lon`. A vertex without them counts as halfway between its neighbours. Capital
//! letters, `_` and `-` in the names of attributes have no meaning.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::attribute::{Meanings, Property};
use super::{Graph, Link, Role, TopologyError, Vertex};
use crate::table::cell::{is_missing, number};
use splay_model::quantity::{duration, rate, share};

/// Two thirds of the speed of light, in kilometres per millisecond.
const FIBRE_KM_PER_MS: f64 = 200.0;

const EARTH_RADIUS_KM: f64 = 6371.0;

/// Attributes by their names, in which capital letters have no meaning.
#[derive(Debug, Clone, Default)]
pub(super) struct Attributes(Vec<(String, String)>);

impl Attributes {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Adds an attribute or replaces its value.
    pub(super) fn insert(&mut self, name: &str, value: &str) {
        match self.0.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
            Some((_, known)) => *known = value.to_owned(),
            None => self.0.push((name.to_owned(), value.to_owned())),
        }
    }

    fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// A node or edge in its file, for errors.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub line: u32,
    pub element: String,
}

impl Origin {
    fn wrong(&self, problem: impl Into<String>) -> TopologyError {
        TopologyError::new(self.line, self.element.clone(), problem)
    }
}

#[derive(Debug)]
pub(super) struct RawNode {
    pub id: String,
    pub attributes: Attributes,
    /// The node contains others. It is a vertex only if an edge leads to it.
    pub group: bool,
    pub origin: Origin,
}

#[derive(Debug)]
pub(super) struct RawEdge {
    pub source: String,
    pub target: String,
    pub directed: bool,
    pub attributes: Attributes,
    pub origin: Origin,
}

#[derive(Debug, Default)]
pub(super) struct RawGraph {
    pub nodes: Vec<RawNode>,
    pub edges: Vec<RawEdge>,
}

impl RawGraph {
    /// Makes the graph. `warnings` gets each attribute without effect once.
    pub(super) fn interpret(mut self, warnings: &mut Vec<TopologyError>) -> Result<Graph, TopologyError> {
        if self.nodes.iter().any(|node| node.group) {
            let ends = self.edges.iter().flat_map(|edge| [&edge.source, &edge.target]);
            let used: std::collections::HashSet<&String> = ends.collect();
            self.nodes.retain(|node| !node.group || used.contains(&node.id));
        }
        let mut unread = BTreeMap::new();
        let mut meanings = Meanings::default();
        let mut numbers = HashMap::new();
        let (mut vertices, mut sites) = (Vec::new(), Vec::new());
        let mut any_role = false;
        for node in &self.nodes {
            if numbers.insert(node.id.as_str(), vertices.len() as u32).is_some() {
                return Err(node.origin.wrong("another node has the same id"));
            }
            let role = match node.attributes.get("role") {
                None => None,
                Some("virtnode" | "host" | "client") => Some(Role::Host),
                Some(_) => Some(Role::Router),
            };
            any_role |= role.is_some();
            if role == Some(Role::Host) {
                sites.push(vertices.len() as u32);
            }
            note_unread(&mut unread, &node.origin, &node.attributes, |name| {
                let name = name.to_ascii_lowercase();
                ["bandwidth", "loss", "latency", "delay", "capacity"].iter().any(|word| name.contains(word))
            });
            let name = |attribute| node.attributes.get(attribute).filter(|name| !name.is_empty());
            vertices.push(Vertex {
                name: name("label").or_else(|| name("name")).unwrap_or(&node.id).to_owned(),
                role: role.unwrap_or(Role::Router),
                at: coordinate(node, LONGITUDE, 180.0)?.zip(coordinate(node, LATITUDE, 90.0)?),
            });
        }
        if !any_role {
            sites = (0..vertices.len() as u32).collect();
            vertices.iter_mut().for_each(|vertex| vertex.role = Role::Host);
        }
        let mut ends = Vec::with_capacity(self.edges.len());
        for edge in &self.edges {
            let end = |name: &str, id: &str| {
                let problem = || edge.origin.wrong(format!("`{name}` is `{id}`, which is no node"));
                numbers.get(id).copied().ok_or_else(problem)
            };
            ends.push((end("source", &edge.source)?, end("target", &edge.target)?));
        }
        let (located, guessed) = locate(&vertices, &ends);
        let mut from_guess = false;
        // Among parallel links of a multigraph the best is used: the fastest, then the widest.
        let quality = |link: &Link| {
            (link.latency, Reverse(link.bandwidth_bps.unwrap_or(u64::MAX)), (link.loss * 1e9) as u64)
        };
        let mut links: BTreeMap<(u32, u32), Link> = BTreeMap::new();
        for (edge, (from, to)) in self.edges.iter().zip(ends) {
            let is_unread = |name: &str| *meanings.of(name) == Property::Unknown;
            note_unread(&mut unread, &edge.origin, &edge.attributes, is_unread);
            let at = [from, to].map(|end| located[end as usize]);
            let reader = LinkReader { edge, found: meanings.find(edge.attributes.iter()) };
            if from == to && reader.found.latency.is_none() {
                continue;
            }
            let link = reader.read(from, to, at, &mut unread)?;
            let guesses = [from, to].iter().any(|&end| vertices[end as usize].at.is_none());
            from_guess |= guesses && reader.found.latency.is_none();
            let back = (!edge.directed).then(|| Link { from: to, to: from, ..link.clone() });
            for link in [link].into_iter().chain(back) {
                let kept = links.entry((link.from, link.to)).or_insert_with(|| link.clone());
                if quality(&link) < quality(kept) {
                    *kept = link;
                }
            }
        }
        if from_guess {
            let problem =
                "have no Latitude and Longitude: latencies assume that they are between their neighbours";
            warnings.push(TopologyError::new(None, format!("{guessed} nodes"), problem));
        }
        warnings.extend(unread.into_values());
        let (loops, links): (Vec<Link>, _) = links.into_values().partition(|link| link.from == link.to);
        if let Some(link) = loops.iter().find(|link| link.loss > 0.0 || link.bandwidth_bps.is_some()) {
            let element = format!("edge from {} to itself", vertices[link.from as usize].name);
            warnings.push(TopologyError::new(None, element, "only its latency has an effect"));
        }
        let within = loops.iter().map(|link| (link.from, link.latency)).collect();
        Ok(Graph::new(vertices, links, sites)?.with_latencies_within(within))
    }
}

type Unread = BTreeMap<String, TopologyError>;

/// Notes the attributes with a number other than 0 that `is_unread`.
fn note_unread(
    unread: &mut Unread,
    origin: &Origin,
    attributes: &Attributes,
    mut is_unread: impl FnMut(&str) -> bool,
) {
    for (name, value) in attributes.iter() {
        let matters = value.starts_with(|c: char| c.is_ascii_digit()) && number(value) != Some(0.0);
        if matters && is_unread(name) && !unread.contains_key(name) {
            unread.insert(name.to_owned(), origin.wrong(format!("its `{name}` has no effect")));
        }
    }
}

const LATITUDE: &[&str] = &["latitude", "lat"];
const LONGITUDE: &[&str] = &["longitude", "lon", "lng", "long"];

/// A coordinate in degrees, at most `most` on both sides of 0.
fn coordinate(node: &RawNode, names: &[&str], most: f64) -> Result<Option<f64>, TopologyError> {
    let found = names.iter().find_map(|name| Some((name, node.attributes.get(name)?)));
    let Some((name, text)) = found.filter(|(_, text)| !is_missing(text)) else { return Ok(None) };
    let degrees = number(text).filter(|degrees| degrees.abs() <= most).map(Some);
    let problem = || format!("its `{name}` is `{text}`, which is not a number of degrees up to {most}");
    degrees.ok_or_else(|| node.origin.wrong(problem()))
}

/// An edge, and those of its attributes that describe a link.
struct LinkReader<'e> {
    edge: &'e RawEdge,
    found: super::attribute::Found<'e>,
}

impl LinkReader<'_> {
    /// Parses a value with a unit of its own, or with the factor of its attribute's name.
    fn amount(
        &self,
        found: Option<(&str, &str, f64)>,
        with_unit: impl Fn(&str) -> Result<f64, String>,
    ) -> Result<Option<f64>, TopologyError> {
        let Some((name, text, factor)) = found else { return Ok(None) };
        let value = match number(text) {
            Some(value) => value * factor,
            None => with_unit(text).map_err(|problem| self.wrong(format!("its `{name}`: {problem}")))?,
        };
        match value {
            value if value < 0.0 => Err(self.wrong(format!("its `{name}` is less than 0"))),
            value if value.is_finite() => Ok(Some(value)),
            _ => Err(self.wrong(format!("its `{name}` is `{text}`, which is not a number"))),
        }
    }

    fn wrong(&self, problem: impl Into<String>) -> TopologyError {
        self.edge.origin.wrong(problem)
    }

    fn read(
        &self,
        from: u32,
        to: u32,
        ends: [Option<(f64, f64)>; 2],
        unread: &mut Unread,
    ) -> Result<Link, TopologyError> {
        let found = &self.found;
        if let Some((name, unit)) = &found.unknown_unit {
            return Err(self
                .wrong(format!("its `{name}` has the unit `{unit}`, which is not one such as ms, us or s")));
        }
        let given = self.amount(found.latency, |text| Ok(duration(text)?.as_secs_f64() * 1e3))?;
        let latency_ms = match (given, ends) {
            (Some(given), _) => given,
            (None, [Some(a), Some(b)]) => great_circle_km(a, b) / FIBRE_KM_PER_MS,
            _ => {
                return Err(self.wrong("tells no `latency_ms`, and its ends tell no Latitude and Longitude"));
            }
        };
        let latency = Duration::try_from_secs_f64(latency_ms / 1e3);
        let mut bits = self.amount(found.bandwidth, |text| Ok(rate(text)? as f64))?;
        if let Some((name, text, 0.0)) = found.bandwidth
            && number(text).is_some_and(|value| value != 0.0)
        {
            bits = None;
            let problem = format!(
                "its `{name}` has no effect without a unit: write `bandwidth_kbps`, or a value such as 10Mbps"
            );
            unread.entry(name.to_owned()).or_insert_with(|| self.wrong(problem));
        }
        let loss = self.amount(found.loss, share)?.unwrap_or(0.0);
        if loss > 1.0 {
            let name = found.loss.map_or("loss", |(name, _, _)| name);
            return Err(self.wrong(format!("its `{name}` is more than 1")));
        }
        let queue = self.amount(found.queue, |text| Err(format!("`{text}` is not a number of packets")))?;
        Ok(Link {
            from,
            to,
            latency: latency.map_err(|_| self.wrong("its latency is too long"))?,
            bandwidth_bps: bits.map(|bits| bits.round() as u64).filter(|&bits| bits > 0),
            loss,
            queue_packets: queue.map(|packets| packets as u32).filter(|&packets| packets > 0),
        })
    }
}

type Location = Option<(f64, f64)>;

/// Places vertices without coordinates at the mean of their neighbours. Returns the number of these vertices too.
fn locate(vertices: &[Vertex], ends: &[(u32, u32)]) -> (Vec<Location>, usize) {
    let mut located: Vec<Location> = vertices.iter().map(|vertex| vertex.at).collect();
    let guessed = located.iter().filter(|at| at.is_none()).count();
    if guessed == 0 || guessed == located.len() {
        return (located, guessed);
    }
    let mut neighbours = vec![Vec::new(); vertices.len()];
    for &(from, to) in ends {
        neighbours[from as usize].push(to);
        neighbours[to as usize].push(from);
    }
    let mean = |points: Vec<(f64, f64)>| {
        let count = points.len() as f64;
        let sum = points.iter().fold((0.0, 0.0), |sum, at| (sum.0 + at.0, sum.1 + at.1));
        (count > 0.0).then(|| (sum.0 / count, sum.1 / count))
    };
    let everywhere = mean(located.iter().flatten().copied().collect());
    // Each round places the vertices next to those of the round before.
    let mut next: Vec<usize> = (0..vertices.len()).filter(|&vertex| located[vertex].is_none()).collect();
    loop {
        let near =
            |vertex: usize| neighbours[vertex].iter().filter_map(|&other| located[other as usize]).collect();
        let placed: Vec<(usize, Location)> =
            next.iter().map(|&vertex| (vertex, mean(near(vertex)))).collect();
        placed.iter().for_each(|&(vertex, at)| located[vertex] = at);
        let left: Vec<usize> = next.iter().copied().filter(|&vertex| located[vertex].is_none()).collect();
        if left.len() == next.len() {
            left.iter().for_each(|&vertex| located[vertex] = everywhere);
            return (located, guessed);
        }
        next = left;
    }
}

/// Distance along the surface between two points (longitude, latitude) in degrees.
fn great_circle_km(a: (f64, f64), b: (f64, f64)) -> f64 {
    let (longitude, latitude) = ((b.0 - a.0).to_radians(), (b.1 - a.1).to_radians());
    let (from, to) = (a.1.to_radians(), b.1.to_radians());
    let h = (latitude / 2.0).sin().powi(2) + from.cos() * to.cos() * (longitude / 2.0).sin().powi(2);
    2.0 * EARTH_RADIUS_KM * h.sqrt().min(1.0).asin()
}
