//! The names of nodes in a table of uptimes, which can take several columns, as an address and a port do.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use super::observation::Observed;
use crate::table::cell::{is_text, whole_number};
use crate::table::header::Word;
use crate::table::{Column, Row, Table, TableError};

/// A node's cell in the column of nodes, and its cells in the further columns of its name.
pub(super) type Name<'a> = (&'a str, Vec<&'a str>);

/// Splits `--node ip,port` into the first column's name and the further columns. A header can contain a comma too.
pub(super) fn split_option<'o, 'c, 't>(
    option: &'o str,
    table: &Table<'_>,
    columns: &'c [Column<'t>],
) -> Result<(&'o str, Vec<&'c Column<'t>>), TableError> {
    match option.split_once(',') {
        Some((first, rest)) if table.column(columns, option).is_err() => {
            let further = rest.split(',').map(|name| table.column(columns, name.trim()));
            Ok((first.trim(), further.collect::<Result<_, _>>()?))
        }
        _ => Ok((option, Vec::new())),
    }
}

/// The column of ports, if the nodes are named by their addresses and an address appears with more than one port.
pub(super) fn varying_port<'a>(node: &Column<'a>, columns: &'a [Column<'a>]) -> Option<&'a Column<'a>> {
    const ADDRESSES: [&str; 7] = ["ip", "address", "addr", "host", "hostname", "server", "machine"];
    let is_address = ADDRESSES.iter().any(|word| node.header.has_word(word))
        || node.most(|cell| cell.parse::<IpAddr>().is_ok());
    let varies = |port: &Column<'a>| {
        let mut ports = HashMap::new();
        node.rows.iter().any(|row| *ports.entry(node.cell(row)).or_insert(port.cell(row)) != port.cell(row))
    };
    let is_port = |column: &&Column<'a>| column.header.has_word("port") && column.index != node.index;
    columns.iter().filter(is_port).find(|port| is_address && varies(port))
}

/// Whether a column of ports can be part of the nodes' names. The ports that clients connect from only tell connections
/// apart, and some logs leave out the port, or write 0, while a node is down.
pub(super) fn may_name_nodes(port: &Column<'_>) -> bool {
    let is_port = |row: &Row<'_>| whole_number(row.cell(port.index)).is_some_and(|number| number > 0);
    !port.has(&[Word::From]) && port.rows.iter().all(is_port)
}

/// Whether two nodes with the same address were observed at the same time. Otherwise they may be a single node that
/// restarted on another port.
pub(super) fn share_an_address(numbers: &HashMap<Name<'_>, usize>, observations: &[Vec<Observed>]) -> bool {
    let mut spans = Vec::new();
    for ((address, _), number) in numbers {
        let times = observations[*number].iter().map(|observed| observed.times());
        let span = times.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        spans.extend(span.map(|(first, last)| (*address, first, last)));
    }
    spans.sort_unstable();
    spans.windows(2).any(|pair| pair[0].0 == pair[1].0 && (pair[1].1 < pair[0].2 || pair[1].1 == pair[0].1))
}

/// Refuses a node that is up and down at once, where another column tells two machines apart. In a restart, other columns
/// only describe the state, or have a number that is new, such as a process ID.
pub(super) fn check_unique<'a>(
    [node, time]: [&Column<'a>; 2],
    other: &Column<'a>,
    columns: &[Column<'_>],
    state_in: impl Fn(&Row<'a>) -> Option<bool>,
) -> Result<(), TableError> {
    let has_texts = other.most(is_text);
    let is_measured =
        other.header.is_latency() || other.header.unit.is_some() || other.has(&[Word::Other, Word::Loss]);
    if !has_texts && (is_measured || !other.most(|cell| whole_number(cell).is_some())) {
        return Ok(());
    }
    let name = |row: &'a Row<'a>| (node.cell(row), other.cell(row));
    let seen: HashSet<_> = node.rows.iter().map(|row| (name(row), state_in(row))).collect();
    let has_both =
        |row: &'a Row<'a>| [true, false].iter().all(|is_up| seen.contains(&(name(row), Some(*is_up))));
    let (mut firsts, mut first_times) = (HashMap::new(), HashMap::new());
    for row in node.rows {
        first_times.entry(name(row)).or_insert(time.cell(row));
        let is_known = |row: &'a Row<'a>| first_times[&name(row)] != time.cell(row);
        let first = *firsts.entry((node.cell(row), time.cell(row))).or_insert(row);
        if state_in(first) != state_in(row)
            && other.cell(first) != other.cell(row)
            && (has_both(first) || has_both(row))
            && (has_texts || is_known(first) && is_known(row))
        {
            let [own, further] = [node, other].map(|column| column.argument(columns));
            let problem = format!(
                "line {} has another state for the same time. If {other} is part of a node's name, add \
                 `--node {own},{further}`; otherwise add `--node {own}`",
                first.line
            );
            return Err(node.error(row, problem));
        }
    }
    Ok(())
}
