//! Positions in a user's text, and errors that show them.

use std::borrow::Cow;
use std::fmt;

use crate::long_lines::abridged;

/// An excerpt shows this many characters on each side of the place where the error begins.
const EXCERPT_CHARACTERS: usize = 120;

/// An error in a user's text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceError {
    /// Line, from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
    /// Number of wrong characters, at least 1.
    pub length: u32,
    /// The reason, without the position.
    pub message: String,
    /// The whole line.
    pub text: String,
}

impl SourceError {
    /// Makes an error for the bytes `from..to` of a line.
    pub fn at(line: u32, text: &str, from: usize, to: usize, message: impl Into<String>) -> Self {
        let before = text.get(..from).unwrap_or(text);
        let wrong = text.get(from..to).unwrap_or("");
        SourceError {
            line,
            column: before.chars().count() as u32 + 1,
            length: (wrong.chars().count() as u32).max(1),
            message: abridged(&message.into()).into_owned(),
            text: text.to_owned(),
        }
    }

    /// Formats the line with a mark under the wrong characters:
    ///
    /// ```text
    ///   |
    /// 3 | at 5m jion 10
    ///   |       ^^^^
    /// ```
    pub fn excerpt(&self) -> String {
        let number = self.line.to_string();
        let margin = " ".repeat(number.len());
        let before = self.column as usize - 1;
        let skipped = before.saturating_sub(EXCERPT_CHARACTERS);
        let mut rest = self.text.chars().skip(skipped);
        let mut shown = if skipped > 0 { "...".to_owned() } else { String::new() };
        let indent = " ".repeat(shown.len() + before - skipped);
        for character in rest.by_ref().take(before - skipped + EXCERPT_CHARACTERS) {
            // A tab is as wide as the terminal likes: one space keeps the mark in its place.
            shown.push(if character.is_control() { ' ' } else { character });
        }
        if rest.next().is_some() {
            shown.push_str("...");
        }
        let mark = "^".repeat(EXCERPT_CHARACTERS.min(self.length as usize));
        format!("{margin} |\n{number} | {}\n{margin} | {indent}{mark}", shown.trim_end())
    }
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

impl std::error::Error for SourceError {}

/// The place of a rule in a script. The default is no place, for rules that a program makes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceSpan {
    /// Line, from 1.
    pub line: u32,
    /// The whole line.
    pub text: String,
    /// First byte of the rule's action in the line.
    pub from: usize,
    /// First byte after the action.
    pub to: usize,
}

impl SourceSpan {
    /// Makes an error that shows the rule.
    pub fn error(&self, message: impl Into<String>) -> SourceError {
        SourceError::at(self.line, &self.text, self.from, self.to, message)
    }
}

/// Splits a text into lines and replaces comments by as many spaces, so that columns stay the same.
/// `#` and `//` comment out the rest of the line, `/* */` may span several lines.
pub fn without_comments(text: &str) -> Result<Vec<Cow<'_, str>>, SourceError> {
    lines_without_comments(text).collect()
}

/// Like [`without_comments`], one line at a time. A comment that is never closed gives an error after the last line.
pub fn lines_without_comments(text: &str) -> impl Iterator<Item = Result<Cow<'_, str>, SourceError>> {
    let mut lines = (1..).zip(text.lines());
    let mut open = None;
    std::iter::from_fn(move || {
        if let Some((number, line)) = lines.next() {
            return Some(Ok(blank_comments(number, line, &mut open)));
        }
        let OpenComment { number, line, at } = open.take()?;
        Some(Err(SourceError::at(number, line, at, at + 2, "this comment is never closed: `*/` is missing")))
    })
}

/// The place of a `/*` that still lacks its `*/`.
struct OpenComment<'a> {
    number: u32,
    line: &'a str,
    at: usize,
}

fn blank_comments<'a>(number: u32, line: &'a str, open: &mut Option<OpenComment<'a>>) -> Cow<'a, str> {
    let mut kept = Cow::Borrowed(line);
    let mut at = 0;
    while at < line.len() {
        let rest = &line.as_bytes()[at..];
        let (length, is_comment) = match rest {
            _ if open.is_some() => match line[at..].find("*/") {
                Some(end) => {
                    *open = None;
                    (end + 2, true)
                }
                None => (rest.len(), true),
            },
            [b'#', ..] | [b'/', b'/', ..] => (rest.len(), true),
            [b'/', b'*', ..] => {
                *open = Some(OpenComment { number, line, at });
                (2, true)
            }
            // Lua code between backquotes has operators that look like comments, and so can a name in quotes.
            [quote @ (b'`' | b'"'), ..] => {
                (line[at + 1..].find(char::from(*quote)).map_or(1, |end| end + 2), false)
            }
            _ => (1, false),
        };
        if is_comment {
            kept.to_mut().replace_range(at..at + length, &" ".repeat(length));
        }
        at += length;
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_become_spaces() {
        let lines = without_comments("a # b\n/* x */ c // d\ne /* f\ng */ h\nä/*é*/ i").unwrap();
        // As many bytes as before: a letter of two becomes two spaces.
        assert_eq!(lines, ["a    ", "        c     ", "e     ", "     h", "ä       i"]);
        let error = without_comments("a\n  /* b").unwrap_err();
        assert_eq!((error.line, error.column), (2, 3));
    }

    #[test]
    fn excerpt_marks_the_place() {
        let error = SourceError::at(12, "\tat 5m jion 10", 7, 11, "what is `jion`?");
        assert_eq!(error.excerpt(), "   |\n12 |  at 5m jion 10\n   |        ^^^^");
        assert_eq!(error.to_string(), "12:8: what is `jion`?");
    }

    #[test]
    fn the_excerpt_of_a_long_line_shows_the_place() {
        let line = format!("{}jion{}", "é".repeat(5000), "x".repeat(5000));
        let excerpt = SourceError::at(1, &line, 10_000, 10_004, "").excerpt();
        let [_, shown, mark] = Vec::from_iter(excerpt.lines())[..] else { panic!("{excerpt}") };
        let marked = shown.chars().zip(mark.chars()).filter(|(_, mark)| *mark == '^');
        assert_eq!(String::from_iter(marked.map(|(character, _)| character)), "jion");
        assert!(shown.chars().count() < 300, "{shown}");
    }
}
