//! Recognizes the format of a topology file, and passes it to its reader.

mod brite;
mod edge_list;
mod gml;
mod graphml;

use splay_model::topology::{FORMATS, Graph, Topology, TopologyError, xml};

use crate::latency::{self, LatencyOptions};

/// Parses a job's topology, in any format.
pub fn parse(text: &str) -> Result<Topology, TopologyError> {
    let with = |options| read(text, "FILE", &options, &mut Vec::new()).map(|(topology, _)| topology);
    with(LatencyOptions::default()).or_else(|error| {
        // `Topology::to_text` writes milliseconds without naming them, however small or large they are.
        let Ok(Topology::Matrix(_)) = Topology::parse(text) else { return Err(error) };
        with(LatencyOptions { unit: Some(1e-3), ..LatencyOptions::default() }).map_err(|_| error)
    })
}

/// Parses the text of a file. It also returns a line that says how a table was understood, or anything
/// about a graph that could be understood differently.
/// `warnings` gets what the text says without effect.
pub fn read(
    text: &str,
    file: &str,
    options: &LatencyOptions,
    warnings: &mut Vec<TopologyError>,
) -> Result<(Topology, Option<String>), TopologyError> {
    let text = &*crate::text::composed(text);
    let start = text.trim_start();
    let (graph, notes) = if start.is_empty() {
        return Err(TopologyError::new(None, "file", "is empty"));
    } else if start.starts_with('<') && start.contains("<graphml") {
        graphml::parse(text)?.check_commas()?.interpret(warnings)?
    } else if start.starts_with('<') {
        (Graph::from_modelnet(text, warnings)?, Vec::new())
    } else if gml::is_gml(start) {
        gml::parse(text, warnings)?.check_commas()?.interpret(warnings)?
    } else if brite::is_brite(start) {
        brite::parse(text)?.interpret(warnings)?
    } else if let Some(name) = other_format(start) {
        return Err(TopologyError::new(None, "file", format!("is {name}. {FORMATS}")));
    } else if edge_list::is_edge_list(start) {
        let (graph, notes) = edge_list::parse(text)?.interpret(warnings)?;
        let form = "a NetworkX edge list, in which a lone `weight` is a one-way latency in ms".to_owned();
        (graph, [form].into_iter().chain(notes).collect())
    } else {
        let (topology, note) = latency::read(text, file, options, warnings)?;
        return Ok((topology, Some(note)));
    };
    if *options != LatencyOptions::default() {
        return Err(TopologyError::new(None, "file", "is a graph, and the options are for tables"));
    }
    Ok((Topology::of_graph(graph)?, (!notes.is_empty()).then(|| notes.join("; "))))
}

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

#[cfg(test)]
mod shadow_tests;
#[cfg(test)]
mod tests;
