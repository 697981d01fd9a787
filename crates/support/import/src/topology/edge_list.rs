//! Reads the edge list that NetworkX writes by default, with rows such as `0 1 {'weight': 4}`.
//!
//! Edges have the same attributes as in GraphML. A `weight` that stands alone is a latency in milliseconds, as in a weighted edge
//! list. The file doesn't say whether the graph is directed, so an edge works both ways unless its reverse has a row too.

use std::collections::HashSet;

use splay_model::topology::TopologyError;

use crate::graph::{Attributes, Origin, RawEdge, RawGraph, RawNode};

fn rows(text: &str) -> impl Iterator<Item = (u32, &str)> {
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'))
}

/// Splits at the separators that are outside quotes and brackets. The nodes of a grid have names such as `(0, 1)`.
fn split_outside(text: &str, is_separator: impl Fn(char) -> bool) -> impl Iterator<Item = &str> {
    let (mut quote, mut depth) = (None, 0);
    let parts = text.split(move |c| {
        match (quote, c) {
            (Some(open), _) => quote = Some(open).filter(|open| *open != c),
            (None, '\'' | '"') => quote = Some(c),
            (None, '(' | '[' | '{') => depth += 1,
            (None, ')' | ']' | '}') => depth -= 1,
            (None, _) => return depth == 0 && is_separator(c),
        }
        false
    });
    parts.map(str::trim).filter(|part| !part.is_empty())
}

/// Removes Python's quotes, and NumPy's wrappers as in `np.float64(1.5)`.
fn literal(text: &str) -> &str {
    let wrapped = text.strip_prefix("np.").and_then(|rest| rest.split_once('(')?.1.strip_suffix(')'));
    wrapped.unwrap_or(text).trim_matches(['\'', '"'])
}

fn read_row(line: &str) -> Option<([&str; 2], Attributes)> {
    let [source, target, dictionary] =
        Vec::from_iter(split_outside(line, |c| c.is_whitespace() || c == ',')).try_into().ok()?;
    let entries =
        Vec::from_iter(split_outside(dictionary.strip_prefix('{')?.strip_suffix('}')?, |c| c == ','));
    let mut attributes = Attributes::default();
    for entry in &entries {
        let [name, value] =
            Vec::from_iter(split_outside(entry, |c| c == ':').map(literal)).try_into().ok()?;
        attributes.insert(if name == "weight" && entries.len() == 1 { "latency_ms" } else { name }, value);
    }
    Some(([source, target], attributes))
}

pub(super) fn is_edge_list(text: &str) -> bool {
    rows(text).next().is_some_and(|(_, line)| line.contains(" {'") || read_row(line).is_some())
}

pub(super) fn parse(text: &str) -> Result<RawGraph, TopologyError> {
    let (mut graph, mut known, mut pairs) = (RawGraph::default(), HashSet::new(), HashSet::new());
    for (line, row) in rows(text) {
        let origin = Origin { line, element: "edge".to_owned() };
        let (ends, attributes) =
            read_row(row).ok_or_else(|| origin.wrong("is not of the form `a b {'weight': 4}`"))?;
        for id in ends.into_iter().filter(|id| known.insert(*id)) {
            graph.nodes.push(RawNode {
                id: id.to_owned(),
                attributes: Attributes::default(),
                group: false,
                origin: origin.clone(),
            });
        }
        pairs.insert(ends);
        let [source, target] = ends.map(str::to_owned);
        graph.edges.push(RawEdge { source, target, directed: false, attributes, origin });
    }
    for edge in &mut graph.edges {
        edge.directed = pairs.contains(&[edge.target.as_str(), edge.source.as_str()]);
    }
    Ok(graph)
}
