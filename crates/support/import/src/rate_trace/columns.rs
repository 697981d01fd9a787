//! Finds a table's columns of times and rates: those that the rule names, or else the only ones that fit. Where it takes the
//! user to decide, the error says what to add to the rule.

use splay_model::faults::TraceSource;

use super::{rate_cell, unit_in};
use crate::table::cell::{measured, number};
use crate::table::header::{Header, Word};
use crate::table::split::Separator;
use crate::table::{Column, Row, Table, TableError, candidates, narrow, time};

const RATE_WORDS: [&str; 6] = ["rate", "bitrate", "throughput", "goodput", "bandwidth", "capacity"];

fn is_time(cell: &str) -> bool {
    measured(cell).is_some() || time::is_date(cell) || time::is_clock(cell)
}

fn names_times(header: &Header) -> bool {
    header.unit.is_some()
        || header.words == ["t"]
        || header.has(&[Word::Time, Word::Timestamp, Word::Date, Word::Start])
}

/// Decides whether the table has a header. It may be in a comment, and have its own separator.
pub(super) fn find_header(table: &mut Table<'_>, source: &TraceSource) {
    // Cells such as `1 Mbps` are no values to the table, so it can't tell a header from them.
    let first = &table.rows[0];
    table.has_header = !first.cells.iter().any(|cell| is_time(cell));
    if table.has_header {
        return;
    }
    let above = table.comments.iter().filter(|row| row.line < first.line);
    if let Some(names) = above.filter_map(|row| as_header(row, first, source)).max_by_key(|row| row.line) {
        table.rows.insert(0, names);
        table.has_header = true;
    }
}

/// A comment as the header of a table that begins with `first`; `None`: it says something else.
fn as_header<'a>(comment: &Row<'a>, first: &Row<'_>, source: &TraceSource) -> Option<Row<'a>> {
    let mut names = Row { cells: Separator::of(comment.text).split(comment.text), ..comment.clone() };
    names.join_cells(|_, next| next.starts_with(['(', '[']));
    let has_role = |cell: &str| {
        [&source.time, &source.rate].iter().any(|column| column.name.as_deref() == Some(cell))
            || unit_in(cell).is_none() && names_times(&Header::parse(cell))
    };
    // A sentence can have as many words as the table has columns.
    let is_name =
        |cell: &str| !is_time(cell) && !cell.ends_with(':') && !["in", "of", "and", "per"].contains(&cell);
    if names.filled() != first.filled()
        || !names.cells.iter().any(|cell| has_role(cell))
        || !names.cells.iter().all(|cell| is_name(cell))
    {
        return None;
    }
    names.cells.resize(first.cells.len(), names.text[..0].into());
    Some(names)
}

/// The columns of times and of rates.
pub(super) fn choose<'a>(
    table: &Table<'_>,
    columns: &'a [Column<'a>],
    source: &TraceSource,
) -> Result<[&'a Column<'a>; 2], TableError> {
    let named = |name: &Option<String>| name.as_ref().map(|name| table.column(columns, name)).transpose();
    let (of_times, of_rates) = (named(&source.time.name)?, named(&source.rate.name)?);
    let without = |used: Option<&Column<'_>>| -> Vec<&'a Column<'a>> {
        columns.iter().filter(|column| used.is_none_or(|used| used.index != column.index)).collect()
    };
    let only = |role: &str, found: Vec<&'a Column<'a>>| match found[..] {
        [only] => Ok(only),
        [] => Err(table.rows[0]
            .error(format!("{role}s"), format!("are in none of the columns {}", table.first_cells()))),
        _ => {
            let names: Vec<String> = found.iter().map(ToString::to_string).collect();
            let problem = format!(
                "could be in several columns ({}): choose one after the file's name, as in `{role} {}`",
                names.join(", "),
                argument(found[0], columns)
            );
            Err(table.rows[0].error(format!("{role}s"), problem))
        }
    };
    let of_rates = of_rates.map_or_else(|| only("rate", rates(&without(of_times), columns.len())), Ok)?;
    let of_times = of_times.map_or_else(|| only("time", times(without(Some(of_rates)))), Ok)?;
    if of_times.index == of_rates.index {
        return Err(
            table.rows[0].error("columns", format!("{of_times} can't have both the times and the rates"))
        );
    }
    Ok([of_times, of_rates])
}

/// The word that names a column in a rule.
pub(super) fn argument(column: &Column<'_>, columns: &[Column<'_>]) -> String {
    let word = column.argument(columns);
    if word.starts_with('\'') { (column.index + 1).to_string() } else { word }
}

pub(super) fn has_rate_unit(column: &Column<'_>) -> bool {
    unit_in(column.name).is_some()
        || column.most(|cell| rate_cell(cell).is_some_and(|(_, unit)| unit.is_some()))
}

fn rates<'a>(columns: &[&'a Column<'a>], width: usize) -> Vec<&'a Column<'a>> {
    let has_numbers = |column: &Column<'_>| column.most(|cell| number(cell).is_some());
    let names_rates = |column: &Column<'_>| RATE_WORDS.iter().any(|word| column.header.has_word(word));
    let is_open = |column: &Column<'_>| has_numbers(column) && !names_times(&column.header);
    candidates(
        columns,
        &[
            &has_rate_unit,
            &|column| has_numbers(column) && names_rates(column),
            // Of two unnamed columns, the first has the times, unless the rule says otherwise.
            &|column| is_open(column) && width == 2 && column.index == 1,
            &is_open,
        ],
    )
}

/// The columns that can have the times. One that SPLAY can't read stays a candidate, so that the user gets an error about its
/// cells rather than a trace whose times are row numbers or distances.
fn times<'a>(columns: Vec<&'a Column<'a>>) -> Vec<&'a Column<'a>> {
    let (mut readable, mut unreadable): (Vec<&Column<'_>>, Vec<&Column<'_>>) = columns
        .into_iter()
        .filter(|column| column.values().next().is_some())
        .partition(|column| column.most(is_time));
    narrow(&mut readable, |column| !column.has(&[Word::RoundTrip, Word::OneWay, Word::Latency]));
    narrow(&mut readable, |column| names_times(&column.header));
    narrow(&mut readable, |column| !column.most(time::is_day));
    narrow(&mut readable, |column| column.has_dates());

    unreadable.retain(|column| column.most(|cell| cell.contains(|letter: char| letter.is_ascii_digit())));
    let is_called_time = |column: &Column<'_>| {
        (column.header.words == ["t"] || column.has(&[Word::Time, Word::Timestamp]))
            && !column.header.is_latency()
    };
    let is_evident = |column: &Column<'_>| {
        names_times(&column.header) && !column.header.is_latency()
            || column.has_dates()
            || column.most(time::is_clock)
    };
    if readable.iter().any(|column| is_called_time(column)) {
        return readable;
    }
    if let Some(column) = unreadable.iter().find(|column| is_called_time(column)) {
        return vec![column];
    }
    if readable.iter().any(|column| is_evident(column)) {
        return readable;
    }
    if let Some(column) = unreadable.iter().find(|column| names_times(&column.header)) {
        return vec![column];
    }
    unreadable.retain(|column| column.most(|cell| cell.contains([':', '-', '/', ' '])));
    [unreadable, readable].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column_of_times(text: &str) -> Result<usize, String> {
        let mut table = Table::read(text, None).unwrap();
        let source = TraceSource::default();
        find_header(&mut table, &source);
        let columns = table.columns().unwrap();
        choose(&table, &columns, &source).map(|[times, _]| times.index).map_err(|error| error.to_string())
    }

    #[test]
    fn no_other_column_stands_in_for_unreadable_times() {
        for times in [
            ["0 days 00:00:00", "0 days 00:00:10"],
            ["1 Mar 2026 18:30:00", "1 Mar 2026 18:30:10"],
            ["6:30:00 PM", "6:30:10 PM"],
            ["0.00-1.00", "1.00-2.00"],
        ] {
            for other in ["", "distance", "packets", "rtt_ms"] {
                let table =
                    |name: &str| format!("{other},{name},rate_Mbps\n0,{},1\n1,{},3\n", times[0], times[1]);
                for name in ["time", "t", "Timestamp", "date"] {
                    assert_eq!(column_of_times(&table(name)), Ok(1), "{}", table(name));
                }
                assert_ne!(column_of_times(&table("Zeit")), Ok(0), "{}", table("Zeit"));
            }
        }
        assert_eq!(column_of_times("time_s,timestamp,rate_Mbps\n0,1 Mar,1\n1,2 Mar,3\n"), Ok(0));
    }
}
