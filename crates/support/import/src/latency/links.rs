//! Lists of links, such as Rocketfuel's maps: packets between two sites that have no row travel through other sites.
//!
//! A list is read this way if it doesn't cover all pairs of sites, or if it has the line `# read as links`. A link that
//! is listed in one direction works in both, unless its row says that it's directed. Further columns are the link's
//! attributes, with the same names as in GraphML and GML.

use std::collections::{BTreeMap, HashMap, HashSet};

use splay_model::quantity::{counted, rate, share};
use splay_model::topology::{Topology, TopologyError};

use super::ask_about_spellings;
use super::list::{List, Measurements};
use crate::graph::attribute::Property;
use crate::graph::{Attributes, Origin, RawEdge, RawGraph, RawNode, is_nonzero_amount};
use crate::table::cell::{flag, is_missing, measured};
use crate::table::header::Word;
use crate::table::{Column, Row, Table, TableError};

const DECLARATION: &str = "read as links";

/// A list that covers this share of all pairs is more likely a measurement with gaps than a map of links.
const NEARLY_COMPLETE: f64 = 0.8;

/// Whether a comment says that the rows are links.
pub(super) fn are_declared(table: &Table<'_>) -> bool {
    let text = |comment: &Row<'_>| comment.text.trim_matches([',', ';', '\t', ' ', '"']).to_lowercase();
    table.comments.iter().any(|comment| text(comment) == DECLARATION)
}

fn all_pairs(sites: usize) -> usize {
    sites * sites.saturating_sub(1) / 2
}

/// The number of pairs of sites that have no row in either direction.
pub(super) fn missing_pairs<'a>(list: &List<'a>, positions: &HashMap<&'a str, usize>) -> usize {
    let pair = |row: &Row<'a>| {
        let [from, to] = list.ends.map(|end| positions[end.cell(row)]);
        (from != to).then(|| (from.min(to), from.max(to)))
    };
    all_pairs(positions.len()) - list.value.rows.iter().filter_map(pair).collect::<HashSet<_>>().len()
}

/// The end of a note that names those of these columns that contain amounts; empty if none does.
pub(super) fn unused_columns<'a>(columns: impl IntoIterator<Item = &'a Column<'a>>) -> String {
    let is_amount = |column: &&Column<'_>| {
        let is_label = column.has(&[Word::Id, Word::From, Word::To, Word::Time, Word::Timestamp, Word::Date]);
        !is_label
            && column.most(|cell| measured(cell).is_some() || rate(cell).is_ok() || share(cell).is_ok())
            && column.values().any(is_nonzero_amount)
    };
    let names: Vec<String> = columns.into_iter().filter(is_amount).map(ToString::to_string).collect();
    if names.is_empty() { String::new() } else { format!("; not used: {}", names.join(", ")) }
}

/// Whether a column has a link's bandwidth, loss or queue.
pub(super) fn names_property(column: &Column<'_>) -> bool {
    let words = ["bandwidth", "bw", "throughput", "goodput", "bitrate", "capacity", "loss"];
    matches!(Property::of(column.name), Property::Bandwidth { .. } | Property::Loss(_) | Property::Queue)
        || words.iter().any(|word| column.header.has_word(word))
        || crate::rate_trace::unit_in(column.name).is_some()
}

/// Warns about the bandwidths and directed edges in a list of all pairs, which only sets latencies and losses.
pub(super) fn ignored_properties<'a>(list: &List<'a>, table: &Table<'_>) -> Vec<TopologyError> {
    let mut warnings = Vec::new();
    for column in list.other_columns().filter(|column| names_property(column)) {
        let is_applied = super::losses::column(list).is_some_and(|(losses, _)| losses.index == column.index);
        if !is_applied && column.values().any(is_nonzero_amount) {
            let problem = format!(
                "has no effect, because a list of all pairs only sets latencies and losses. If the rows are links, add \
                 the line `# {DECLARATION}`"
            );
            warnings.push(table.rows[0].error(format!("column {column}"), problem).into());
        }
    }
    let others: Vec<&Column<'_>> = list.other_columns().collect();
    let ends = |row: &'a Row<'a>| list.ends.map(|end| end.cell(row));
    let directed: Vec<&Row<'_>> = list.value.rows.iter().filter(|row| is_directed(&others, row)).collect();
    let listed: HashSet<[&str; 2]> = directed.iter().map(|row| ends(row)).collect();
    let has_reverse = |[from, to]: [&'a str; 2]| listed.contains(&[to, from]);
    if let Some(row) = directed.iter().find(|row| !has_reverse(ends(row))) {
        let problem = format!(
            "is directed, but a list of all pairs uses it in both directions. If the rows are links, add the line \
             `# {DECLARATION}`"
        );
        warnings.push(row.error("row", problem).into());
    }
    warnings
}

/// Whether a row says that its link is one-way, as Gephi's column `Type` does.
fn is_directed<'a>(columns: &[&Column<'a>], row: &Row<'a>) -> bool {
    columns.iter().any(|column| {
        let cell = column.cell(row);
        cell.eq_ignore_ascii_case("directed")
            || column.name.eq_ignore_ascii_case("directed") && flag(cell) == Some(true)
    })
}

/// A list that has been read as links.
pub(super) struct Links {
    /// The latency of each link, by the positions of its ends.
    pub milliseconds: BTreeMap<[usize; 2], f32>,
    graph: RawGraph,
    note: String,
    warnings: Vec<TopologyError>,
}

impl Links {
    pub fn of<'a>(list: &List<'a>, table: &Table<'_>, read: Measurements<'a>) -> Result<Links, TableError> {
        let Measurements { positions, milliseconds, are_round_trips, mut note, mut warnings } = read;
        let mut names = vec![String::new(); positions.len()];
        for (name, position) in &positions {
            names[*position] = (*name).to_owned();
        }
        let missing = missing_pairs(list, &positions);
        if !are_declared(table) {
            if let Some(question) = ask_about_spellings(&names) {
                let problem = format!(
                    "{question} If they don't, and the rows are links, add the line `# {DECLARATION}`"
                );
                return Err(table.rows[0].error("sites", problem));
            }
            if are_round_trips || (missing as f64) < (1.0 - NEARLY_COMPLETE) * all_pairs(names.len()) as f64 {
                let problem = format!(
                    "look like measurements, but have no row for {} of sites. Add the missing rows, or the line \
                     `# {DECLARATION}`, with which packets take the fastest route even between measured sites",
                    counted(missing, "pair")
                );
                return Err(table.rows[0].error("latencies", problem));
            }
        }

        let others: Vec<&Column<'_>> = list.other_columns().collect();
        let (properties, unused): (Vec<&Column<'_>>, Vec<&Column<'_>>) =
            others.iter().partition(|column| Property::of(column.name).is_besides_latency());
        for &column in &properties {
            Column::check_decimal_marks(&[column], table.separator, false)?;
        }
        let first_rows = first_rows(list, &positions, &properties, &mut warnings);
        let mut graph = RawGraph::default();
        let mut mirrored = 0;
        for (&[from, to], &row) in &first_rows {
            let (latency, back) = (milliseconds.get(&[from, to]), milliseconds.get(&[to, from]));
            let mut attributes = Attributes::default();
            // The shortest decimal form of an `f32` is the number that the file has.
            if let Some(latency) = latency.or(back) {
                attributes.insert("latency_ms", &latency.to_string());
            }
            properties.iter().for_each(|column| attributes.insert(column.name, column.cell(row)));
            let directed = first_rows.contains_key(&[to, from]) || is_directed(&others, row);
            mirrored += usize::from(!directed);
            let (source, target) = (names[from].clone(), names[to].clone());
            let origin = Origin { line: row.line, element: format!("link {source} {target}") };
            graph.edges.push(RawEdge { source, target, directed, attributes, origin });
        }
        // Errors and warnings should name the first line that they apply to.
        graph.edges.sort_by_key(|edge| edge.origin.line);
        for id in names {
            let origin = Origin { line: table.rows[0].line, element: format!("site {id}") };
            graph.nodes.push(RawNode { id, attributes: Attributes::default(), group: false, origin });
        }

        note += "; read as links";
        if !are_declared(table) {
            note += ", because not every pair has a row";
        }
        if mirrored > 0 {
            note += &format!("; {} used in both directions", counted(mirrored, "row"));
        }
        note += &unused_columns(unused);
        Ok(Links { milliseconds, graph, note, warnings })
    }

    /// Returns the graph, and the note that says how the list was understood.
    pub fn into_topology(
        mut self,
        warnings: &mut Vec<TopologyError>,
    ) -> Result<(Topology, String), TopologyError> {
        warnings.append(&mut self.warnings);
        let (graph, mut notes) = self.graph.interpret(warnings)?;
        notes.insert(0, self.note);
        Ok((Topology::of_graph(graph)?, notes.join("; ")))
    }
}

/// The first row of each link, which gives its properties. Warns if a later row disagrees.
fn first_rows<'a>(
    list: &List<'a>,
    positions: &HashMap<&'a str, usize>,
    properties: &[&Column<'a>],
    warnings: &mut Vec<TopologyError>,
) -> BTreeMap<[usize; 2], &'a Row<'a>> {
    let mut rows = BTreeMap::new();
    let mut conflict: Option<TopologyError> = None;
    for row in list.value.rows {
        let first: &Row<'_> = rows.entry(list.ends.map(|end| positions[end.cell(row)])).or_insert(row);
        let differs =
            |column: &&&Column<'a>| !is_missing(column.cell(row)) && column.cell(row) != column.cell(first);
        if let Some(column) = properties.iter().find(differs).filter(|_| conflict.is_none()) {
            let problem =
                format!("has no effect here, because line {} already describes this link", first.line);
            conflict = Some(column.error(row, problem).into());
        }
    }
    warnings.extend(conflict);
    rows
}
