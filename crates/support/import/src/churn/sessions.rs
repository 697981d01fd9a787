//! Tells two kinds of tables apart that both have a start, an end and a state in each row.
//!
//! In a *timeline*, the state says whether the node was up or down during the period. In a list of *sessions*, such as a
//! crawler writes, the node was up during every period, and the state only says whether the session is over by now.

use std::collections::HashMap;
use std::time::Duration;

use super::UptimeOptions;
use super::states::is_up;
use crate::table::cell::is_one_of;
use crate::table::{Column, TableError, shell_word};

/// The start and the end of a period. Without an end, it still lasts.
pub(super) type Period = (Duration, Option<Duration>);

/// States that describe a session rather than a node.
const OVER: [&str; 4] = ["closed", "ended", "finished", "terminated"];

/// Timelines often end a period one second before the next one starts.
const TOUCHING: Duration = Duration::from_secs(1);

/// Whether the rows are sessions. `nodes` has the number of each row's node. Fails if both readings are plausible.
///
/// In a timeline, a period of downtime follows one of uptime, touches a neighbour, or spans the whole measurement.
/// Finished sessions rarely do any of this.
pub(super) fn are_sessions(
    state: &Column<'_>,
    nodes: &[usize],
    periods: &[Period],
    options: &UptimeOptions,
) -> Result<bool, TableError> {
    let cells: Vec<&str> = state.rows.iter().map(|row| state.cell(row)).collect();
    let states: Vec<Option<bool>> = cells.iter().map(|cell| is_up(cell, state, options)).collect();
    let down: Vec<usize> = (0..cells.len()).filter(|&row| states[row] == Some(false)).collect();
    let are_over = down.iter().all(|&row| is_one_of(cells[row], &OVER));
    let first = periods.iter().map(|period| period.0).min();
    let last = periods.iter().filter_map(|period| period.1).max();
    let mut by_node: HashMap<usize, Vec<usize>> = HashMap::new();
    for (row, node) in nodes.iter().enumerate() {
        by_node.entry(*node).or_default().push(row);
    }
    let touch = |a: usize, b: usize| periods[a].1.is_some_and(|end| end.abs_diff(periods[b].0) <= TOUCHING);
    let mut like_timeline = 0;
    for rows in by_node.values_mut() {
        rows.sort_by_key(|&row| periods[row].0);
        for (place, &row) in rows.iter().enumerate().filter(|(_, row)| states[**row] == Some(false)) {
            let (before, after) = (place.checked_sub(1).map(|place| rows[place]), rows.get(place + 1));
            let (start, end) = periods[row];
            like_timeline += usize::from(
                before.is_some_and(|before| states[before] == Some(true) || !are_over && touch(before, row))
                    || after.is_some_and(|&after| {
                        touch(row, after) && (!are_over || states[after] == Some(true))
                    })
                    || end.is_none()
                    || !are_over && Some(start) == first && end == last,
            );
        }
    }
    // A quick reconnection looks like a timeline too, so a majority isn't enough for a word such as `closed`.
    let is_likely_timeline = 2 * like_timeline >= down.len();
    if is_likely_timeline && (!are_over || like_timeline == down.len()) {
        return Ok(false);
    }
    // Without any uptime, other words more likely describe outages, which has its own error.
    if !is_likely_timeline && (are_over || !states.contains(&Some(true))) {
        return Ok(are_over);
    }
    let mut words = cells.clone();
    words.sort_unstable();
    words.dedup();
    let problem = format!(
        "`{}` can mean that the node was down during this period, or that its session is over. Add `--state {}` for the \
         former, or `--up {} --down none` for the latter",
        cells[down[0]],
        if state.name.is_empty() { (state.index + 1).to_string() } else { shell_word(state.name) },
        words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(",")
    );
    Err(state.error(&state.rows[down[0]], problem))
}
