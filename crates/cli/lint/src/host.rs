//! Determines which program runs a file. Most files are applications; some are scripts of services, which have other
//! globals than an instance, or of nbdkit, which are written for Lua 5.3.

use std::borrow::Cow;

use splay_services::{SERVICES, Scripts};

use crate::facts::Facts;

/// Recognises a script by the functions with which it registers hooks or handlers; `None`: the file is an application.
pub fn scripts_of(facts: &Facts) -> Option<&'static Scripts> {
    let mut kinds = SERVICES.iter().filter_map(|service| service.scripts.as_ref());
    kinds.find(|kind| facts.reads.iter().any(|(read, _)| (kind.has_global)(read) && !facts.assigns(read)))
}

/// Whether this is a script of nbdkit, by its first line. Such scripts are written for Lua 5.3.
pub fn is_nbdkit(text: &str) -> bool {
    text.starts_with("#!") && text.lines().next().is_some_and(|line| line.contains("nbdkit"))
}

/// Replaces operators of Lua 5.3 by operators of Lua 5.1 with the same length and number of operands. Checks
/// need the places of operations, not their results.
pub fn as_lua51(text: &str) -> Cow<'_, str> {
    let Some(rest) = text.strip_prefix('#') else { return Cow::Borrowed(text) };
    let (first, code) = rest.split_at(rest.find('\n').unwrap_or(rest.len()));
    let mut made = format!("--{}", first.strip_prefix('!').unwrap_or(first));
    let mut left = code;
    let mut operand = false; // an operand ends before
    while let Some(next) = left.chars().next() {
        let (taken, written) = match next {
            _ if comment_or_text(left) > 0 => {
                let length = comment_or_text(left);
                operand |= !left.starts_with("--");
                (length, None)
            }
            ' ' | '\t' | '\r' | '\n' => (1, None),
            _ if left.starts_with("//") => (2, Some(" /")),
            _ if left.starts_with("<<") || left.starts_with(">>") => (2, Some(" +")),
            _ if left.starts_with("~=") => (2, Some("~=")),
            '&' | '|' => (1, Some("+")),
            '~' if operand => (1, Some("+")),
            '~' => (1, Some("-")),
            _ if next.is_alphanumeric() || next == '_' => {
                let length = left.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(left.len());
                operand =
                    !matches!(&left[..length], "and" | "or" | "not" | "return" | "if" | "while" | "until");
                (length, None)
            }
            _ => {
                operand = matches!(next, ')' | ']' | '}');
                (next.len_utf8(), None)
            }
        };
        if written.is_some() {
            operand = false;
        }
        made.push_str(written.unwrap_or(&left[..taken]));
        left = &left[taken..];
    }
    Cow::Owned(made)
}

/// Length of the comment or string that begins here; 0: none does.
fn comment_or_text(code: &str) -> usize {
    let (mark, body) = match code.strip_prefix("--") {
        Some(body) => (2, body),
        None => (0, code),
    };
    if let Some(inner) = body.strip_prefix('[') {
        let level = inner.len() - inner.trim_start_matches('=').len();
        if inner[level..].starts_with('[') {
            let end = format!("]{}]", "=".repeat(level));
            return body.find(&end).map_or(code.len(), |at| mark + at + end.len());
        }
    }
    if mark > 0 {
        return code.find('\n').unwrap_or(code.len());
    }
    let Some(quote @ ('"' | '\'')) = code.chars().next() else { return 0 };
    let mut escaped = false;
    for (at, c) in code.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == quote => return at + 1,
            _ => {}
        }
    }
    code.len()
}
