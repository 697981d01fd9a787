//! LuaJIT's own operators: replaces them for the parser, and finds those that compute otherwise than in Lua 5.3.

use splay_compat::operators::{BIT_OPERATOR, find};

use crate::{Finding, FindingKind, Position};

/// Returns a source that the parser can read, with the same positions.
pub fn replace(source: &str) -> (String, Vec<Finding>) {
    let (mut plain, mut findings) = (source.to_owned(), Vec::new());
    for operator in find(source.as_bytes()) {
        plain
            .replace_range(operator.offset..operator.offset + operator.substitute.len(), operator.substitute);
        if operator.is_of_bits {
            let column = source[..operator.offset].chars().rev().take_while(|c| *c != '\n').count() + 1;
            findings.push(Finding {
                at: Position { line: operator.line(source.as_bytes()), column },
                code: FindingKind::BitOperator,
                message: BIT_OPERATOR.to_owned(),
                hint: Some(
                    "use `2 ^ n` and `%` up to 53 bits, or the library `bit` if 32 bits are meant".to_owned(),
                ),
            });
        }
    }
    (plain, findings)
}
