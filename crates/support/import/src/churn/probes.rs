//! Logs of probes, such as the Overnet trace. A comment gives the time of each probe, and the rows below it have a node, perhaps
//! its address, and its state:
//!
//! ```text
//! # Timestamp of probe: 1100000000
//! a1f0c3d94b7e  192.0.2.17  1
//! ```
//!
//! The readers of tables expect a time in every row, so this module moves the times there.

use super::states::is_state;
use crate::table::cell::is_value;
use crate::table::header::{Header, Word};

/// The time in a comment such as `Timestamp of probe: 1100000000` or `time 60`.
fn time_in(comment: &str) -> Option<&str> {
    let names_time = |label: &str| Header::parse(label).has(&[Word::Time, Word::Timestamp, Word::Date]);
    let splits = [comment.split_once([':', '=']), comment.rsplit_once(' ')];
    let (_, time) =
        splits.into_iter().flatten().find(|(label, time)| names_time(label) && is_value(time.trim()))?;
    Some(time.trim())
}

/// Rewrites a log as rows of node, time and state, with the same line numbers. `None`: the text has another layout.
pub(super) fn as_table(text: &str) -> Option<String> {
    let (mut table, mut time, mut probes) = (String::new(), None, 0);
    let mut is_first_row = true;
    for line in text.lines().map(str::trim) {
        if let Some(comment) = line.strip_prefix('#') {
            match time_in(comment.trim()) {
                Some(found) => (time, probes) = (Some(found), probes + 1),
                None => table += line,
            }
        } else if !line.is_empty() {
            let cells: Vec<&str> =
                line.split([' ', '\t', ',', ';']).filter(|cell| !cell.is_empty()).collect();
            let (node, others) = cells.split_first()?;
            let (state, between) = others.split_last().unwrap_or((&"", &[]));
            // The first row decides the layout. Mistakes in the others get the errors of any table.
            if is_first_row && (!is_state(state) || between.iter().any(|cell| is_value(cell))) {
                return None;
            }
            is_first_row = false;
            table += &format!("{node}\t{}\t{state}", time?);
        }
        table.push('\n');
    }
    (probes > 1).then_some(table)
}
