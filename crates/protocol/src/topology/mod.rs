//! Topologies: graphs of vertices and directed links, or matrices of latencies. Parsing, writing and
//! generating them, and the shortest paths through them. Pure.
//!
//! A *place* is a vertex that hosts an instance: the instance at position 1 is at the first place and so on.

mod attribute;
mod brite;
mod cells;
mod columns;
mod generate;
mod gml;
mod graphml;
mod heading;
mod layout;
mod matrix;
mod modelnet;
mod pairs;
mod paths;
mod raw_graph;
mod routes;
mod sharing;
mod sheet;
mod xml;

use std::time::Duration;

pub use generate::{Generator, Link as LinkQuality, REGIONS, Shape, region_rtt_ms};
pub use matrix::Matrix;
pub use paths::{DEFAULT_QUEUE_PACKETS, NetworkPath, PathTable, placement};
pub use routes::{Route, Routes};
pub use sharing::{LinkLoad, shared};

/// An error in a topology.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{element}: {problem}", line.map_or(String::new(), |line| format!("line {line}: ")))]
pub struct TopologyError {
    /// Line in the file, from 1.
    pub line: Option<u32>,
    /// The element or field, for example `<edge int_idx="4">`.
    pub element: String,
    /// The reason, a lower-case fragment.
    pub problem: String,
}

impl TopologyError {
    pub(crate) fn new(
        line: impl Into<Option<u32>>,
        element: impl Into<String>,
        problem: impl Into<String>,
    ) -> TopologyError {
        // A name in the file may have line breaks, or codes for colours.
        let plain = |text: String| {
            if text.contains(char::is_control) { text.replace(char::is_control, " ") } else { text }
        };
        TopologyError { line: line.into(), element: plain(element.into()), problem: plain(problem.into()) }
    }
}

/// Kinds of vertices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Hosts an instance (ModelNet's `virtnode`).
    Host,
    /// Only forwards packets (ModelNet's `gateway`).
    Router,
}

/// A vertex of a graph.
#[derive(Debug, Clone, PartialEq)]
pub struct Vertex {
    /// Name in its file.
    pub name: String,
    /// Kind.
    pub role: Role,
    /// Coordinates in drawings, if the file has them: x to the right, y upwards.
    pub at: Option<(f64, f64)>,
}

/// One direction of a link.
#[derive(Debug, Clone, PartialEq)]
pub struct Link {
    /// Index of the vertex at its beginning.
    pub from: u32,
    /// Index of the vertex at its end.
    pub to: u32,
    /// One-way delay.
    pub latency: Duration,
    /// Capacity in bits per second; `None`: unlimited.
    pub bandwidth_bps: Option<u64>,
    /// Probability from 0 to 1 that a packet is lost on it.
    pub loss: f64,
    /// Packets that it queues; `None`: the model's default.
    pub queue_packets: Option<u32>,
}

/// A network of vertices and links.
#[derive(Debug, Clone, PartialEq)]
pub struct Graph {
    vertices: Vec<Vertex>,
    links: Vec<Link>,
    places: Vec<u32>,
    /// The links from vertex v are `leaving[first[v]..first[v + 1]]`.
    first: Vec<u32>,
    leaving: Vec<u32>,
}

impl Graph {
    /// Makes a graph with these places, in the order of positions. A link without a reverse gets one with the
    /// same properties.
    pub fn new(
        vertices: Vec<Vertex>,
        mut links: Vec<Link>,
        places: Vec<u32>,
    ) -> Result<Graph, TopologyError> {
        let count = u32::try_from(vertices.len()).ok().filter(|&count| count < u32::MAX);
        let count = count.ok_or_else(|| TopologyError::new(None, "graph", "too many vertices"))?;
        let named = |index: u32| vertices[index as usize].name.as_str();
        let mut known = std::collections::BTreeSet::new();
        for link in &links {
            assert!(link.from < count && link.to < count, "readers and generators know their vertices");
            let element = || format!("link {} -> {}", named(link.from), named(link.to));
            if link.from == link.to {
                return Err(TopologyError::new(None, element(), "leads to where it comes from"));
            }
            if !known.insert((link.from, link.to)) {
                return Err(TopologyError::new(None, element(), "is there twice"));
            }
        }
        let missing = links.iter().filter(|link| !known.contains(&(link.to, link.from)));
        let back = missing.map(|link| Link { from: link.to, to: link.from, ..link.clone() });
        let back: Vec<Link> = back.collect();
        links.extend(back);
        let mut first = vec![0; vertices.len() + 1];
        for link in &links {
            first[link.from as usize + 1] += 1;
        }
        for index in 1..first.len() {
            first[index] += first[index - 1];
        }
        let mut next = first.clone();
        let mut leaving = vec![0; links.len()];
        for (number, link) in links.iter().enumerate() {
            let slot = &mut next[link.from as usize];
            leaving[*slot as usize] = number as u32;
            *slot += 1;
        }
        Ok(Graph { vertices, links, places, first, leaving })
    }

    /// All vertices.
    pub fn vertices(&self) -> &[Vertex] {
        &self.vertices
    }

    /// All links, each direction separately.
    pub fn links(&self) -> &[Link] {
        &self.links
    }

    /// Vertices that host instances, in the order of positions.
    pub fn places(&self) -> &[u32] {
        &self.places
    }

    /// Indices of the links from a vertex.
    pub fn leaving(&self, vertex: u32) -> &[u32] {
        &self.leaving[self.first[vertex as usize] as usize..self.first[vertex as usize + 1] as usize]
    }

    /// Returns a place that the first one does not reach, if there is one.
    pub fn unreachable(&self) -> Option<&Vertex> {
        let &start = self.places.first()?;
        let mut seen = vec![false; self.vertices.len()];
        let mut left = vec![start];
        seen[start as usize] = true;
        while let Some(vertex) = left.pop() {
            for &link in self.leaving(vertex) {
                let to = self.links[link as usize].to;
                if !std::mem::replace(&mut seen[to as usize], true) {
                    left.push(to);
                }
            }
        }
        let place = self.places.iter().find(|&&place| !seen[place as usize])?;
        Some(&self.vertices[*place as usize])
    }

    /// Writes the graph as ModelNet XML, which [`Topology::parse`] reads.
    pub fn to_modelnet(&self) -> String {
        modelnet::write(self)
    }
}

/// File formats of topologies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// ModelNet's XML, which the original SPLAY used.
    ModelNet,
    /// GraphML, for example from the Internet Topology Zoo.
    GraphMl,
    /// GML, for example from the Shadow simulator.
    Gml,
    /// The files of the BRITE generator.
    Brite,
    /// Latencies between places: a square or triangle of values, or lines `i j ms`.
    Matrix,
}

/// The end of messages about files in other formats.
const FORMATS: &str = "SPLAY reads ModelNet XML, GraphML, GML, BRITE, and tables of latencies (a square, a triangle, or lines `from,to,ms`)";

/// Names the format of a file that looks like none of the others.
fn other_format(start: &str) -> Option<&'static str> {
    let has_word = |words: &[&str]| {
        let first = start.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        words.iter().any(|word| first.eq_ignore_ascii_case(word)) && start.contains('{')
    };
    match start.chars().next()? {
        '{' | '[' => Some("JSON"),
        '*' if start.to_lowercase().starts_with("*vertices") => Some("a network of Pajek"),
        '%' if start.starts_with("%YAML") => Some("YAML"),
        _ if start.starts_with("---\n") => Some("YAML"),
        _ if has_word(&["graph", "digraph", "strict"]) => Some("a graph of Graphviz (DOT)"),
        _ => None,
    }
}

/// A network for a run.
#[derive(Debug, Clone, PartialEq)]
pub enum Topology {
    /// Vertices and links.
    Graph(Graph),
    /// Latencies between places only.
    Matrix(Matrix),
}

impl Topology {
    /// Recognizes the format of a text by its beginning.
    pub fn format_of(text: &str) -> Format {
        let start = text.trim_start_matches('\u{feff}').trim_start();
        if start.starts_with('<') {
            if start.contains("<graphml") { Format::GraphMl } else { Format::ModelNet }
        } else if gml::is_gml(start) {
            Format::Gml
        } else if brite::is_brite(start) {
            Format::Brite
        } else {
            Format::Matrix
        }
    }

    /// Parses a topology in any format.
    pub fn parse(text: &str) -> Result<Topology, TopologyError> {
        Topology::parse_with_warnings(text, &mut Vec::new())
    }

    /// Parses a topology in any format. `warnings` gets what the text says without effect.
    pub fn parse_with_warnings(
        text: &str,
        warnings: &mut Vec<TopologyError>,
    ) -> Result<Topology, TopologyError> {
        let text = &*crate::text::composed(text);
        let format = Topology::format_of(text);
        let start = text.trim_start_matches('\u{feff}').trim_start();
        if start.is_empty() {
            return Err(TopologyError::new(None, "file", "is empty"));
        }
        if format == Format::Matrix
            && let Some(name) = other_format(start)
        {
            return Err(TopologyError::new(None, "file", format!("is {name}. {FORMATS}")));
        }
        let graph = match format {
            Format::ModelNet => modelnet::parse(text, warnings)?,
            Format::GraphMl => graphml::parse(text, warnings)?,
            Format::Gml => gml::parse(text, warnings)?,
            Format::Brite => brite::parse(text, warnings)?,
            Format::Matrix => return Matrix::parse(text, warnings).map(Topology::Matrix),
        };
        if graph.places.is_empty() {
            return Err(TopologyError::new(None, "graph", "has no vertex that could host an instance"));
        }
        if let Some(vertex) = graph.unreachable() {
            let element = format!("vertex {}", vertex.name);
            return Err(TopologyError::new(None, element, "cannot be reached from the first place"));
        }
        Ok(Topology::Graph(graph))
    }

    /// Number of places.
    pub fn places(&self) -> usize {
        match self {
            Topology::Graph(graph) => graph.places.len(),
            Topology::Matrix(matrix) => matrix.places(),
        }
    }
}

#[cfg(test)]
mod list_tests;
#[cfg(test)]
mod tests;
