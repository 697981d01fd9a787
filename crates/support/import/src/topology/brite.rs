//! The files of the BRITE generator (Medina, Lakhina, Matta, Byers, 2001). `Nodes:` has lines `id x y in-degree out-degree AS type`,
//! `Edges:` has lines `id from to length delay bandwidth AS AS type direction`, with milliseconds and Mbit/s.

use super::TopologyError;
use crate::graph::{Attributes, Origin, RawEdge, RawGraph, RawNode};

/// Whether a text begins as BRITE's files do.
pub(super) fn is_brite(text: &str) -> bool {
    text.starts_with("Topology:") && text.contains("Nodes") && text.contains("Edges:")
}

pub(super) fn parse(text: &str) -> Result<RawGraph, TopologyError> {
    let mut raw = RawGraph::default();
    // `Nodes:` or `Edges:`, whichever came last.
    let mut section = "";
    for (line, text) in (1..).zip(text.lines()) {
        let fields: Vec<&str> = text.split_whitespace().collect();
        let Some(&first) = fields.first() else { continue };
        if first.starts_with(|c: char| c.is_alphabetic()) {
            section = first;
            continue;
        }
        let (least, element) = match section {
            "Nodes:" => (3, format!("node {first}")),
            "Edges:" => (6, format!("edge {first}")),
            _ => continue,
        };
        if fields.len() < least {
            let problem = format!("has {} fields where BRITE writes at least {least}", fields.len());
            return Err(TopologyError::new(line, element, problem));
        }
        let origin = Origin { line, element };
        let mut attributes = Attributes::default();
        if section == "Nodes:" {
            raw.nodes.push(RawNode { id: first.to_owned(), attributes, group: false, origin });
            continue;
        }
        attributes.insert("delay_ms", fields[4]);
        attributes.insert("bandwidth_mbps", fields[5]);
        let [source, target] = [1, 2].map(|end| fields[end].to_owned());
        let directed = fields.last() == Some(&"D");
        raw.edges.push(RawEdge { source, target, directed, attributes, origin });
    }
    Ok(raw)
}
