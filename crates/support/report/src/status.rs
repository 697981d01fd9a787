//! The exit statuses that a run can end with, and the messages of the command itself.

use std::borrow::Cow;
use std::io::{self, Write};

/// An instance of a run failed.
pub const STATUS_INSTANCE_FAILED: u8 = 1;
/// The machine cannot do it.
pub const STATUS_MACHINE: u8 = 5;
/// Results, a picture or output cannot be written.
pub const STATUS_UNWRITTEN: u8 = 6;
/// A history of `splay.check` was too long to check, or its clocks were too uncertain.
pub const STATUS_UNDECIDED: u8 = 15;
/// The results are incomplete, or a machine has spoiled them.
pub const STATUS_MISSING_RESULTS: u8 = 16;
/// Something broke down that should not: a bug in splay.
pub const STATUS_BROKEN: u8 = 70;
/// Ctrl-C or SIGTERM.
pub const STATUS_INTERRUPTED: u8 = 130;

/// Writes `splay: message` to standard error.
pub fn print_status(message: &str) {
    // A closed standard error cannot report its own failure.
    let _ = writeln!(io::stderr(), "splay: {}", terminal_text(message));
}

/// Escapes the characters with which a text could control a terminal, or reverse what follows it. Line breaks and tabs
/// stay. The escapes are those of JSON, so a JSON document keeps its meaning.
pub fn terminal_text(text: &str) -> Cow<'_, str> {
    let is_unsafe = |character: char| match character {
        '\n' | '\t' => false,
        '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => true,
        _ => character.is_control(),
    };
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::new();
    for character in text.chars() {
        if is_unsafe(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_control_character_reaches_a_terminal_and_json_keeps_its_meaning() {
        assert_eq!(terminal_text("é\x1b[2J\r\u{9b}\u{202e}\n\t"), "é\\u001b[2J\\u000d\\u009b\\u202e\n\t");
        let all: String = ('\0'..'\u{2100}').collect();
        assert!(terminal_text(&all).matches(char::is_control).eq(["\t", "\n"]));
        let json = serde_json::to_string_pretty(&[&all]).unwrap();
        assert_eq!(serde_json::from_str::<[String; 1]>(&terminal_text(&json)).unwrap(), [all]);
    }
}
