//! Topologies: graphs of vertices and directed links, or matrices of latencies. Their own text forms,
//! generators, and the shortest paths. `splay-import` reads all other formats. Pure.
//!
//! A *site* is a vertex that hosts instances.

mod branches;
mod closest;
mod generate;
mod matrix;
mod modelnet;
mod names;
mod paths;
mod routes;
mod search;
mod sharing;
mod sites;
pub mod xml;

use std::collections::BTreeMap;
use std::time::Duration;

pub use crate::sites::Sites;
pub use generate::{Generator, Link as LinkQuality, REGIONS, Shape, region_rtt_ms};
pub use matrix::Matrix;
pub use names::SiteNames;
pub use paths::{NetworkPath, PathLink, PathTable};
pub use routes::{Route, Routes};
pub use sharing::{LinkLoad, shared};
pub use sites::{Pins, PlaceOrder, access_links};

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
    /// Makes an error of one line.
    pub fn new(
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

/// What a topology says about the instances at one site.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SiteProperties {
    /// One-way delay between two of its instances, if the file gives one.
    pub latency_within: Option<Duration>,
    /// Probability from 0 to 1 that a packet between two of its instances is lost.
    pub loss_within: f64,
    /// Each instance's uplink and downlink in bits per second; `None`: unlimited.
    pub host_bandwidth_bps: [Option<u64>; 2],
}

/// How packets choose between routes of equal latency.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TieBreak {
    FewestLinks,
    /// Shadow's rule. If the loss is equal too, the route with the fewest links wins.
    LeastLoss,
}

/// A network of vertices and links.
#[derive(Debug, Clone, PartialEq)]
pub struct Graph {
    vertices: Vec<Vertex>,
    links: Vec<Link>,
    /// Indices of the links that have no reverse, in ascending order.
    one_way: Vec<u32>,
    sites: Vec<u32>,
    /// By vertex. Vertices without an entry have the defaults.
    properties: BTreeMap<u32, SiteProperties>,
    tie_break: TieBreak,
    /// Its author has chosen the site of each node.
    names_nodes: bool,
    /// The links from vertex v are `leaving[first[v]..first[v + 1]]`.
    first: Vec<u32>,
    leaving: Vec<u32>,
}

impl Graph {
    /// Makes a graph with these sites, in the order of positions. A link without a reverse gets one with the
    /// same properties.
    pub fn new(vertices: Vec<Vertex>, links: Vec<Link>, sites: Vec<u32>) -> Result<Graph, TopologyError> {
        Graph::build(vertices, links, sites, |_| true)
    }

    /// Makes a graph that has exactly these links, so a link without a reverse is one-way.
    pub fn directed(
        vertices: Vec<Vertex>,
        links: Vec<Link>,
        sites: Vec<u32>,
    ) -> Result<Graph, TopologyError> {
        Graph::build(vertices, links, sites, |_| false)
    }

    fn build(
        vertices: Vec<Vertex>,
        mut links: Vec<Link>,
        sites: Vec<u32>,
        gets_reverse: impl Fn(&Link) -> bool,
    ) -> Result<Graph, TopologyError> {
        let count = u32::try_from(vertices.len()).ok().filter(|&count| count < u32::MAX);
        let count = count.ok_or_else(|| TopologyError::new(None, "graph", "too many vertices"))?;
        let named = |index: u32| vertices[index as usize].name.as_str();
        let mut known = std::collections::BTreeSet::new();
        for link in &links {
            assert!(link.from < count && link.to < count, "readers and generators know their vertices");
            let element = || format!("link {} -> {}", named(link.from), named(link.to));
            if link.from == link.to {
                return Err(TopologyError::new(None, element(), "connects a vertex to itself"));
            }
            if !known.insert((link.from, link.to)) {
                return Err(TopologyError::new(None, element(), "is there twice"));
            }
        }
        let (mut back, mut one_way) = (Vec::new(), Vec::new());
        for (number, link) in (0..).zip(&links).filter(|(_, link)| !known.contains(&(link.to, link.from))) {
            if gets_reverse(link) {
                back.push(Link { from: link.to, to: link.from, ..link.clone() });
            } else {
                one_way.push(number);
            }
        }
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
        let (properties, tie_break) = (BTreeMap::new(), TieBreak::FewestLinks);
        Ok(Graph {
            vertices,
            links,
            one_way,
            sites,
            properties,
            tie_break,
            names_nodes: false,
            first,
            leaving,
        })
    }

    /// Sets the properties of the sites at these vertices.
    pub fn with_site_properties(self, mut properties: BTreeMap<u32, SiteProperties>) -> Graph {
        properties.retain(|_, site| *site != SiteProperties::default());
        Graph { properties, ..self }
    }

    /// Sets the rule for routes of equal latency.
    pub fn with_tie_break(self, tie_break: TieBreak) -> Graph {
        Graph { tie_break, ..self }
    }

    /// Says whether site n is meant for node n, rather than one of a population from which the seed draws.
    pub fn naming_nodes(self, names_nodes: bool) -> Graph {
        Graph { names_nodes, ..self }
    }

    /// All vertices.
    pub fn vertices(&self) -> &[Vertex] {
        &self.vertices
    }

    /// All links, each direction separately.
    pub fn links(&self) -> &[Link] {
        &self.links
    }

    /// Indices of the links that have no reverse, in ascending order.
    pub fn one_way_links(&self) -> &[u32] {
        &self.one_way
    }

    /// Whether the link with this index has no reverse.
    pub fn is_one_way(&self, link: u32) -> bool {
        self.one_way.binary_search(&link).is_ok()
    }

    /// Vertices that host instances, in the order of positions.
    pub fn sites(&self) -> &[u32] {
        &self.sites
    }

    /// Indices of the links from a vertex.
    pub fn leaving(&self, vertex: u32) -> &[u32] {
        &self.leaving[self.first[vertex as usize] as usize..self.first[vertex as usize + 1] as usize]
    }

    fn properties_of(&self, vertex: u32) -> SiteProperties {
        self.properties.get(&vertex).copied().unwrap_or_default()
    }

    /// Returns the vertices of two sites with no route from the first to the second, if there are any.
    pub fn unreachable(&self) -> Option<[u32; 2]> {
        let &start = self.sites.first()?;
        let end = |link: &u32| self.links[*link as usize].to;
        if let Some(site) = self.site_not_reached(start, |vertex| self.leaving(vertex).iter().map(end)) {
            return Some([start, site]);
        }
        if self.one_way.is_empty() {
            return None;
        }
        let mut entering = vec![Vec::new(); self.vertices.len()];
        for link in &self.links {
            entering[link.to as usize].push(link.from);
        }
        let site = self.site_not_reached(start, |vertex| entering[vertex as usize].iter().copied())?;
        Some([site, start])
    }

    fn site_not_reached<I: Iterator<Item = u32>>(
        &self,
        start: u32,
        neighbours: impl Fn(u32) -> I,
    ) -> Option<u32> {
        let mut seen = vec![false; self.vertices.len()];
        let mut left = vec![start];
        seen[start as usize] = true;
        while let Some(vertex) = left.pop() {
            for next in neighbours(vertex) {
                if !std::mem::replace(&mut seen[next as usize], true) {
                    left.push(next);
                }
            }
        }
        self.sites.iter().copied().find(|&site| !seen[site as usize])
    }

    /// Parses ModelNet XML. `warnings` gets what the text says without effect.
    pub fn from_modelnet(text: &str, warnings: &mut Vec<TopologyError>) -> Result<Graph, TopologyError> {
        modelnet::parse(text, warnings)
    }

    /// Writes the graph as ModelNet XML, which [`Topology::parse`] reads.
    pub fn to_modelnet(&self) -> String {
        modelnet::write(self)
    }
}

/// The end of messages about files in other formats.
pub const FORMATS: &str = "SPLAY reads ModelNet XML, GraphML, GML, BRITE, and tables of latencies (a square, a triangle, or pairs or links as lines `from,to,ms`)";

/// A network for a run.
#[derive(Debug, Clone, PartialEq)]
pub enum Topology {
    /// Vertices and links.
    Graph(Graph),
    /// Latencies and losses between sites, without links.
    Matrix(Matrix),
}

impl Topology {
    /// Parses what [`Topology::to_text`] writes: ModelNet XML, or a square of one-way milliseconds.
    pub fn parse(text: &str) -> Result<Topology, TopologyError> {
        if text.trim_start().starts_with('<') {
            Topology::of_graph(Graph::from_modelnet(text, &mut Vec::new())?)
        } else {
            Matrix::from_csv(text).map(Topology::Matrix)
        }
    }

    /// Checks that a graph has sites, and that they reach each other.
    pub fn of_graph(graph: Graph) -> Result<Topology, TopologyError> {
        if graph.sites.is_empty() {
            return Err(TopologyError::new(None, "graph", "has no vertex that could host an instance"));
        }
        if let Some(ends) = graph.unreachable() {
            let [from, to] = ends.map(|vertex| &graph.vertices[vertex as usize].name);
            let problem = if graph.one_way.is_empty() {
                "cannot be reached from the first site".to_owned()
            } else {
                format!(
                    "cannot be reached from vertex {from}. Directed edges are one-way, so add the missing \
                     direction or make the edges undirected"
                )
            };
            return Err(TopologyError::new(None, format!("vertex {to}"), problem));
        }
        Ok(Topology::Graph(graph))
    }

    /// Writes the topology without its names.
    pub fn to_text(&self) -> String {
        match self {
            Topology::Graph(graph) => graph.to_modelnet(),
            Topology::Matrix(matrix) => matrix.to_csv(),
        }
    }

    /// The name of a site in its file: that of its vertex, or its number from 1.
    pub fn site_name(&self, site: usize) -> String {
        match self {
            Topology::Graph(graph) => graph.vertices[graph.sites[site] as usize].name.clone(),
            Topology::Matrix(matrix) => matrix.name(site),
        }
    }

    /// Finds a site by its name, or else by its number from 1.
    pub fn find_site(&self, name: &str) -> Result<usize, String> {
        let names: Vec<String> = (0..self.sites()).map(|site| self.site_name(site)).collect();
        let mut named = (0..names.len()).filter(|&site| names[site] == name);
        let number = name.parse().ok().filter(|number| (1..=names.len()).contains(number));
        match (named.next(), named.next(), number) {
            (Some(one), Some(other), _) => {
                Err(format!("the sites {} and {} are both called `{name}`", one + 1, other + 1))
            }
            (Some(site), ..) => Ok(site),
            (None, _, Some(number)) => Ok(number - 1),
            (None, _, None) => {
                let near = crate::similarity::most_similar(name, names.iter().map(String::as_str));
                let first = || format!("its first is `{}`", names[0]);
                let hint = near.map_or_else(first, |near| format!("did you mean `{near}`?"));
                Err(format!("the topology has no site `{name}`; {hint}"))
            }
        }
    }

    /// Whether any link or host has a bandwidth.
    pub fn limits_bandwidth(&self) -> bool {
        let Topology::Graph(graph) = self else { return false };
        graph.links().iter().any(|link| link.bandwidth_bps.is_some())
            || (0..self.sites()).any(|site| self.host_bandwidth(site) != [None; 2])
    }

    /// The latency between two instances at a site; zero if the topology has none.
    pub fn latency_within(&self, site: usize) -> Duration {
        match self {
            Topology::Graph(graph) => {
                graph.properties_of(graph.sites[site]).latency_within.unwrap_or_default()
            }
            Topology::Matrix(matrix) => matrix.latency(site, site),
        }
    }

    /// The probability from 0 to 1 that a packet between two instances at a site is lost.
    pub fn loss_within(&self, site: usize) -> f64 {
        match self {
            Topology::Graph(graph) => graph.properties_of(graph.sites[site]).loss_within,
            Topology::Matrix(matrix) => matrix.loss(site, site),
        }
    }

    /// The uplink and downlink of each instance at a site, in bits per second; `None`: unlimited.
    pub fn host_bandwidth(&self, site: usize) -> [Option<u64>; 2] {
        match self {
            Topology::Graph(graph) => graph.properties_of(graph.sites[site]).host_bandwidth_bps,
            Topology::Matrix(_) => [None; 2],
        }
    }

    /// See [`Graph::naming_nodes`].
    pub fn names_nodes(&self) -> bool {
        matches!(self, Topology::Graph(graph) if graph.names_nodes)
    }

    /// Number of sites.
    pub fn sites(&self) -> usize {
        match self {
            Topology::Graph(graph) => graph.sites.len(),
            Topology::Matrix(matrix) => matrix.sites(),
        }
    }
}

#[cfg(test)]
mod tests;
