//! Singular and plural in the reasons that users read.

use std::fmt::Display;

/// Formats a number with a noun whose plural ends in `s`.
pub(super) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    if count == "1" { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// Rewrites a reason for several splayds, such as `are offline`, for a single one.
pub(super) fn singular(why: &str) -> String {
    let (verb, rest) = why.split_once(' ').unwrap_or((why, ""));
    match verb {
        "are" => format!("is {rest}"),
        "have" => format!("has {rest}"),
        "do" => format!("does {rest}"),
        _ => format!("{verb}s {rest}"),
    }
}
