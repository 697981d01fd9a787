//! The cells that say whether a node is up.
//!
//! * `on`, `online`, `join` and `ready` mean up; `off`, `offline`, `leave` and `failed` mean down. `true` and
//!   `1` mean up, except under a header such as `down` or `error`. `--up green --down red,amber` replaces
//!   these words. Under an unknown header, such as `exit_code`, `true` and `1` need these options. The
//!   exception is a table of only node, time and state, such as `host,time,pingable`: there they mean up, and
//!   the command says so.

use super::UptimeOptions;
use crate::table::Column;
use crate::table::cell::flag;
use crate::table::header::{Word, meanings};

fn letters(cell: &str) -> String {
    cell.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase()
}

/// Parses a word that needs no header, such as `up` or `leave`.
pub(super) fn word(cell: &str) -> Option<bool> {
    meanings(&letters(cell)).iter().find_map(|meaning| match meaning {
        Word::Up | Word::Start | Word::Repair => Some(true),
        Word::Down | Word::End => Some(false),
        _ => None,
    })
}

pub(super) fn is_state(cell: &str) -> bool {
    flag(cell).or_else(|| word(cell)).is_some()
}

/// Whether the flags of a column are states by their place: in a table of only node, time and state, such as
/// `host,time,pingable`.
pub(super) fn is_state_by_place(column: &Column<'_>, options: &UptimeOptions) -> bool {
    let is_one_of_three = column.rows.first().is_some_and(|row| row.cells.len() == 3);
    is_one_of_three && options.state.is_none() && column.header.has_unknown && !column.has(&[Word::Loss])
}

/// Whether a cell of a column says that the node is up. The user's lists replace all known words.
pub(super) fn is_up(cell: &str, column: &Column<'_>, options: &UptimeOptions) -> Option<bool> {
    if options.up.is_empty() {
        // The header must say what is true. `packet_loss` and `exit_code` do not.
        let is_unknown = column.header.has_unknown || column.has(&[Word::Loss]);
        let has_meaning = !is_unknown
            || column.has(&[Word::Up, Word::Down, Word::State])
            || is_state_by_place(column, options);
        return flag(cell)
            .filter(|_| has_meaning)
            .map(|flag| flag != column.has(&[Word::Down]))
            .or_else(|| word(cell));
    }
    let is_in = |list: &[String]| list.iter().any(|word| word.eq_ignore_ascii_case(cell));
    if is_in(&options.up) { Some(true) } else { is_in(&options.down).then_some(false) }
}
