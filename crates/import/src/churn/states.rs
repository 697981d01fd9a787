//! The cells that say whether a node is up.

use super::UptimeOptions;
use crate::table::Column;
use crate::table::cell::{is_one_of, number};
use crate::table::header::{Word, meanings};

const TRUE: [&str; 7] = ["true", "t", "yes", "y", "wahr", "ja", "vrai"];
const FALSE: [&str; 7] = ["false", "f", "no", "n", "falsch", "nein", "faux"];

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

/// Parses `true`, `no`, `1` and the like, whose meaning depends on the header.
fn flag(cell: &str) -> Option<bool> {
    match number(cell) {
        Some(1.0) => Some(true),
        Some(0.0) => Some(false),
        Some(_) => None,
        None if is_one_of(cell, &TRUE) => Some(true),
        None => is_one_of(cell, &FALSE).then_some(false),
    }
}

pub(super) fn is_state(cell: &str) -> bool {
    flag(cell).or_else(|| word(cell)).is_some()
}

/// Whether a cell of a column says that the node is up. The user's lists replace all known words.
pub(super) fn is_up(cell: &str, column: &Column<'_>, options: &UptimeOptions) -> Option<bool> {
    if options.up.is_empty() {
        return flag(cell).map(|flag| flag != column.has(&[Word::Down])).or_else(|| word(cell));
    }
    let is_in = |list: &[String]| list.iter().any(|word| word.eq_ignore_ascii_case(cell));
    if is_in(&options.up) { Some(true) } else { is_in(&options.down).then_some(false) }
}
