//! GraphML, such as the files of the Internet Topology Zoo, NetworkX and yEd. `graph` has the meaning of the data.

use std::collections::BTreeMap;

use super::TopologyError;
use super::xml::{Element, Lines, document};
use crate::graph::{Attributes, Origin, RawEdge, RawGraph, RawNode};

/// The `<key>` elements: names by their ids, and defaults of nodes and edges.
#[derive(Default)]
struct Keys<'a> {
    names: BTreeMap<&'a str, String>,
    node_defaults: Attributes,
    edge_defaults: Attributes,
}

pub(super) fn parse(text: &str) -> Result<RawGraph, TopologyError> {
    let document = document(text)?;
    let (root, lines) = (Element(document.root_element()), Lines::of(&document));
    let graph = root.child("graph").ok_or_else(|| root.wrong("has no <graph> inside"))?;
    let mut keys = Keys::default();
    for key in root.children("key") {
        let id = key.required("id")?;
        let name = key.text("attr.name").unwrap_or(id).to_owned();
        if let Some(value) = key.child("default").and_then(|value| value.0.text()) {
            let target = key.text("for").unwrap_or("all");
            for (wanted, defaults) in [("node", &mut keys.node_defaults), ("edge", &mut keys.edge_defaults)] {
                if [wanted, "all"].contains(&target) {
                    defaults.insert(&name, value.trim());
                }
            }
        }
        keys.names.insert(id, name);
    }
    let mut raw = RawGraph::default();
    // A group of yEd is a node with a graph inside.
    let mut graphs = vec![graph];
    while let Some(graph) = graphs.pop() {
        for node in graph.children("node") {
            let inner = node.child("graph");
            raw.nodes.push(read_node(node, &keys, inner.is_some(), &lines)?);
            graphs.extend(inner);
        }
        let directed = graph.text("edgedefault") == Some("directed");
        for edge in graph.children("edge") {
            raw.edges.push(RawEdge {
                source: edge.required("source")?.to_owned(),
                target: edge.required("target")?.to_owned(),
                directed: edge.text("directed").map_or(directed, |text| ["true", "1"].contains(&text.trim())),
                attributes: keys.attributes(edge, &keys.edge_defaults)?,
                origin: origin(edge, &lines),
            });
        }
    }
    Ok(raw)
}

impl Keys<'_> {
    fn attributes(
        &self,
        element: Element<'_, '_>,
        defaults: &Attributes,
    ) -> Result<Attributes, TopologyError> {
        let mut found = defaults.clone();
        for data in element.children("data") {
            let key = data.required("key")?;
            let name =
                self.names.get(key).ok_or_else(|| data.wrong(format!("no <key> has the id `{key}`")))?;
            found.insert(name, data.0.text().unwrap_or("").trim());
        }
        Ok(found)
    }
}

fn read_node(
    node: Element<'_, '_>,
    keys: &Keys<'_>,
    group: bool,
    lines: &Lines,
) -> Result<RawNode, TopologyError> {
    let mut attributes = keys.attributes(node, &keys.node_defaults)?;
    // yEd has the name in its drawing of the node.
    let mut drawing = node.children("data").flat_map(|data| data.0.descendants());
    if attributes.get("label").is_none()
        && let Some(label) =
            drawing.find(|part| part.tag_name().name() == "NodeLabel").and_then(|part| part.text())
    {
        attributes.insert("label", label.trim());
    }
    Ok(RawNode { id: node.required("id")?.to_owned(), attributes, group, origin: origin(node, lines) })
}

fn origin(element: Element<'_, '_>, lines: &Lines) -> Origin {
    Origin { line: lines.line(element), element: element.described() }
}
