//! Makes a graph from nodes and edges with named attributes, as GraphML, GML and lists of links have them.
//!
//! Vertices with `role` = `virtnode` host instances, in the order of the file; if none has a role, all do. Coordinates
//! are `Latitude` and `Longitude`, or `lat` and `lon`. Of parallel edges the fastest counts, then the one with more
//! bandwidth, then the one with less loss. An edge from a vertex to itself describes the path between two instances at
//! that site.

pub(crate) mod attribute;
pub(crate) mod distance;
pub(crate) mod hosts;
mod link;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use splay_model::quantity::counted;
use splay_model::topology::{Graph, Link, Role, SiteProperties, TieBreak, TopologyError, Vertex};

use crate::table::cell::{is_missing, may_group_thousands, number};
use attribute::{Meanings, Property};
use distance::{FIBRE_KM_PER_MS, great_circle_km, locate};
use link::{LatencySource, LinkReader};

/// Attributes by their names, in which capital letters have no meaning.
#[derive(Debug, Clone, Default)]
pub(crate) struct Attributes(Vec<(String, String)>);

impl Attributes {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Adds an attribute or replaces its value.
    pub(crate) fn insert(&mut self, name: &str, value: &str) {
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
pub(crate) struct Origin {
    pub line: u32,
    pub element: String,
}

impl Origin {
    pub(crate) fn wrong(&self, problem: impl Into<String>) -> TopologyError {
        TopologyError::new(self.line, self.element.clone(), problem)
    }
}

#[derive(Debug)]
pub(crate) struct RawNode {
    pub id: String,
    pub attributes: Attributes,
    /// The node contains others. It is a vertex only if an edge leads to it.
    pub group: bool,
    pub origin: Origin,
}

#[derive(Debug)]
pub(crate) struct RawEdge {
    pub source: String,
    pub target: String,
    pub directed: bool,
    pub attributes: Attributes,
    pub origin: Origin,
}

#[derive(Debug, Default)]
pub(crate) struct RawGraph {
    pub nodes: Vec<RawNode>,
    pub edges: Vec<RawEdge>,
}

/// The warnings about attributes, by name: thousands of edges can have the same attribute.
type Unread = BTreeMap<String, TopologyError>;

/// The vertices of a graph, and the sites among them.
struct Vertices {
    all: Vec<Vertex>,
    sites: Vec<u32>,
    properties: BTreeMap<u32, SiteProperties>,
}

impl RawGraph {
    /// Makes the graph, and notes on how it was understood. `warnings` gets each attribute without effect once.
    pub(crate) fn interpret(
        mut self,
        warnings: &mut Vec<TopologyError>,
    ) -> Result<(Graph, Vec<String>), TopologyError> {
        if self.nodes.iter().any(|node| node.group) {
            let used: HashSet<&String> =
                self.edges.iter().flat_map(|edge| [&edge.source, &edge.target]).collect();
            self.nodes.retain(|node| !node.group || used.contains(&node.id));
        }
        let (mut unread, mut notes) = (Unread::new(), Vec::new());
        let mut vertices = self.vertices(&mut unread)?;
        // Only Shadow's graphs have host bandwidths.
        let is_shadow = !vertices.properties.is_empty();
        if is_shadow
            && let Some(site) = vertices.sites.iter().find(|site| !vertices.properties.contains_key(site))
        {
            let problem = "has no host bandwidth, although other nodes do, so its instances are unlimited";
            warnings.push(self.nodes[*site as usize].origin.wrong(problem));
        }
        let links = self.links(&mut vertices, &mut unread, &mut notes)?;
        warnings.extend(unread.into_values());

        let is_lossy = links.iter().any(|link| link.loss > 0.0);
        let tie_break = if is_shadow && is_lossy { TieBreak::LeastLoss } else { TieBreak::FewestLinks };
        let mut graph = Graph::directed(vertices.all, links, vertices.sites)?;
        let one_way = graph.one_way_links().len();
        if !is_shadow && let Some((undirected, warning)) = as_undirected(&graph)? {
            graph = undirected;
            warnings.push(warning);
        } else if one_way > 0 {
            notes.push(format!(
                "{} without a reverse, used in one direction only",
                counted(one_way, "directed edge")
            ));
        }
        let has_virtual_nodes = self.nodes.iter().any(|node| node.attributes.get("role") == Some("virtnode"));
        let graph = graph.with_site_properties(vertices.properties).with_tie_break(tie_break);
        Ok((graph.naming_nodes(is_shadow || has_virtual_nodes), notes))
    }

    /// Rejects values such as `1,200 km`, unless another value shows that the file uses decimal commas.
    pub(crate) fn check_commas(self) -> Result<RawGraph, TopologyError> {
        let (mut meanings, mut doubtful, mut is_decimal) = (Meanings::default(), None, false);
        for edge in &self.edges {
            for (name, value) in edge.attributes.iter().filter(|(_, value)| !value.contains('.')) {
                let Some((whole, fraction)) = value.split_once(',') else { continue };
                if matches!(meanings.of(name), Property::Other | Property::Unknown) {
                    continue;
                }
                is_decimal |= !may_group_thousands(whole, fraction);
                doubtful.get_or_insert_with(|| {
                    let readings = format!("write `{whole}{fraction}` or `{whole}.{fraction}`");
                    edge.origin.wrong(format!("its `{name}` may have thousands or decimals: {readings}"))
                });
            }
        }
        doubtful.filter(|_| !is_decimal).map_or(Ok(self), Err)
    }

    fn vertices(&self, unread: &mut Unread) -> Result<Vertices, TopologyError> {
        let has_roles = self.nodes.iter().any(|node| node.attributes.get("role").is_some());
        let mut vertices = Vertices { all: Vec::new(), sites: Vec::new(), properties: BTreeMap::new() };
        for (index, node) in (0..).zip(&self.nodes) {
            let is_site =
                !has_roles || matches!(node.attributes.get("role"), Some("virtnode" | "host" | "client"));
            let used = if is_site { hosts::attributes(node) } else { [None; 2] };
            note_unread(unread, &node.origin, &node.attributes, |name| {
                let name = name.to_ascii_lowercase();
                ["bandwidth", "loss", "latency", "delay", "capacity"].iter().any(|word| name.contains(word))
                    && !used.iter().flatten().any(|(used, _)| *used == name)
            });
            let [up, down] =
                used.map(|found| found.map_or(Ok(None), |found| hosts::read(node, found, unread)));
            let host_bandwidth_bps = [up?, down?];
            if host_bandwidth_bps != [None; 2] {
                vertices
                    .properties
                    .insert(index, SiteProperties { host_bandwidth_bps, ..Default::default() });
            }
            vertices.sites.extend(is_site.then_some(index));
            let name = |attribute| node.attributes.get(attribute).filter(|name| !name.is_empty());
            vertices.all.push(Vertex {
                name: name("label").or_else(|| name("name")).unwrap_or(&node.id).to_owned(),
                role: if is_site { Role::Host } else { Role::Router },
                at: coordinate(node, LONGITUDE, 180.0)?.zip(coordinate(node, LATITUDE, 90.0)?),
            });
        }
        Ok(vertices)
    }

    /// The vertices at the ends of each edge.
    fn ends(&self) -> Result<Vec<(u32, u32)>, TopologyError> {
        let mut numbers = HashMap::new();
        for (index, node) in (0..).zip(&self.nodes) {
            if numbers.insert(node.id.as_str(), index).is_some() {
                return Err(node.origin.wrong("another node has the same id"));
            }
        }
        let ends = |edge: &RawEdge| {
            let end = |name: &str, id: &str| {
                let problem = || edge.origin.wrong(format!("`{name}` is `{id}`, which is not a node"));
                numbers.get(id).copied().ok_or_else(problem)
            };
            Ok((end("source", &edge.source)?, end("target", &edge.target)?))
        };
        self.edges.iter().map(ends).collect()
    }

    /// Returns the links between different vertices, and adds self-loops to the properties of their vertices.
    fn links(
        &self,
        vertices: &mut Vertices,
        unread: &mut Unread,
        notes: &mut Vec<String>,
    ) -> Result<Vec<Link>, TopologyError> {
        let ends = self.ends()?;
        let (located, guessed) = locate(&vertices.all, &ends);
        let mut meanings = Meanings::default();
        let (mut uses_guess, mut bare_length) = (false, None);
        let quality = |link: &Link| {
            (link.latency, Reverse(link.bandwidth_bps.unwrap_or(u64::MAX)), (link.loss * 1e9) as u64)
        };
        let mut links: BTreeMap<(u32, u32), Link> = BTreeMap::new();
        for (edge, (from, to)) in self.edges.iter().zip(ends) {
            let is_unread = |name: &str| *meanings.of(name) == Property::Unknown;
            note_unread(unread, &edge.origin, &edge.attributes, is_unread);
            let reader = LinkReader { edge, found: meanings.find(edge.attributes.iter()) };
            if from == to {
                let site = vertices.properties.entry(from).or_default();
                reader.read_loop(site, vertices.all[from as usize].role, unread)?;
                continue;
            }
            let distance = |[a, b]: [Option<(f64, f64)>; 2]| Some(great_circle_km(a?, b?));
            let known_km = distance([from, to].map(|end| vertices.all[end as usize].at));
            let guessed_km = distance([from, to].map(|end| located[end as usize]));
            let (latency_ms, source) = reader.latency_ms(known_km, guessed_km, unread)?;
            match source {
                LatencySource::Stated => {}
                LatencySource::BareLength(name) => bare_length = Some(name),
                LatencySource::GuessedCoordinates => uses_guess = true,
            }
            let link = reader.read(from, to, latency_ms)?;
            let back = (!edge.directed).then(|| Link { from: to, to: from, ..link.clone() });
            for link in [link].into_iter().chain(back) {
                let kept = links.entry((link.from, link.to)).or_insert_with(|| link.clone());
                if quality(&link) < quality(kept) {
                    *kept = link;
                }
            }
        }
        if uses_guess {
            let problem =
                "have no Latitude and Longitude: latencies assume that they are between their neighbours";
            unread.insert(String::new(), TopologyError::new(None, format!("{guessed} nodes"), problem));
        }
        notes.extend(bare_length.map(|name| format!("`{name}` taken as km, at {FIBRE_KM_PER_MS} km/ms")));
        Ok(links.into_values().collect())
    }
}

/// Editors such as yEd save every drawing as a directed graph. If no edge has a reverse and the sites can't reach each other
/// along the arrows, the directions carry no meaning, so this returns the graph without them, and a warning.
fn as_undirected(graph: &Graph) -> Result<Option<(Graph, TopologyError)>, TopologyError> {
    let is_all_one_way = !graph.links().is_empty() && graph.one_way_links().len() == graph.links().len();
    let Some(ends) = is_all_one_way.then(|| graph.unreachable()).flatten() else { return Ok(None) };
    let [from, to] = ends.map(|vertex| &graph.vertices()[vertex as usize].name);
    let problem = format!(
        "is directed, but no edge has a reverse and {from} can't reach {to}, so every edge is used in both directions. \
         Make the graph undirected if that's what you mean"
    );
    let undirected = Graph::new(graph.vertices().to_vec(), graph.links().to_vec(), graph.sites().to_vec())?;
    Ok(Some((undirected, TopologyError::new(None, "graph", problem))))
}

/// Adds a warning about an attribute, unless there already is one.
fn warn_once(unread: &mut Unread, origin: &Origin, name: &str, problem: &str) {
    if !unread.contains_key(name) {
        unread.insert(name.to_owned(), origin.wrong(format!("its `{name}` {problem}")));
    }
}

/// Whether a value is a number other than 0, with or without a unit.
pub(crate) fn is_nonzero_amount(value: &str) -> bool {
    let digits = value.split(|c: char| !c.is_ascii_digit() && !".,".contains(c)).next().unwrap_or_default();
    value.starts_with(|c: char| c.is_ascii_digit()) && number(digits) != Some(0.0)
}

/// Notes the attributes with a number other than 0 that `is_unread`.
fn note_unread(
    unread: &mut Unread,
    origin: &Origin,
    attributes: &Attributes,
    mut is_unread: impl FnMut(&str) -> bool,
) {
    for (name, value) in attributes.iter() {
        if is_nonzero_amount(value) && is_unread(name) {
            warn_once(unread, origin, name, "has no effect");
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
