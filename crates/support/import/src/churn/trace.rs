//! Traces as spreadsheets save them: commas or semicolons can separate the times, and empty cells can end a line.

use std::borrow::Cow;

use splay_model::churn::ChurnTrace;
use splay_model::script::{SourceError, lines_without_comments, without_comments};

use crate::table::cell::{is_missing, spreadsheet_error};
use crate::table::split::{Separator, Splitter, declared_separator, is_empty_row};

/// Whether a text looks like a trace rather than a script: its first word is a number, or `never`.
pub fn is_trace(text: &str) -> bool {
    for line in lines_without_comments(text).flatten() {
        if declared_separator(line.trim_start()).is_none()
            && let Some(word) = line.split_whitespace().next()
        {
            let word = word.trim_start_matches('"');
            return word.starts_with("never")
                || word.starts_with(|c: char| c.is_ascii_digit() || ".-+".contains(c));
        }
    }
    false
}

/// Parses a trace with any separator.
pub fn parse(text: &str) -> Result<ChurnTrace, SourceError> {
    ChurnTrace::check_nodes(text, ChurnTrace::MAX_NODES)?;
    let mut rows = (1..).zip(text.lines()).filter(|(_, line)| !is_empty_row(line));
    for (number, line) in rows.clone() {
        if let Some(error) = spreadsheet_error(line) {
            let from = line.find(error).unwrap_or_default();
            let message = format!("`{error}` is an error of a spreadsheet, not a time");
            return Err(SourceError::at(number, line, from, from + error.len(), message));
        }
    }
    let bare = without_comments(text)?;
    let mark = [';', ','].into_iter().find(|&mark| bare.iter().any(|line| line.contains(mark)));
    let mut splitter = Splitter::new(mark.map_or(Separator::Spaces, Separator::Character));
    let trace = ChurnTrace::parse_with(text, |line| times(line, &mut splitter))?;
    // R writes names of rows in quotes, and no times.
    let is_named = |line: &str| line.trim_start().starts_with('"') && line.matches('"').count() == 2;
    if rows.clone().all(|(_, line)| is_named(line))
        && trace.lines().iter().any(|sessions| sessions.first().is_some_and(|first| first.end.is_some()))
        && let Some((number, line)) = rows.next()
    {
        let message = "the first column has names of rows, and no times: write the table without them";
        return Err(SourceError::at(number, line, 0, line.len(), message));
    }
    Ok(trace)
}

fn times<'a>(line: &'a str, splitter: &mut Splitter) -> Vec<&'a str> {
    if is_empty_row(line) || declared_separator(line.trim_start()).is_some() {
        return Vec::new();
    }
    let mut cells = Vec::new();
    for cell in splitter.split(line) {
        // A cell with quotes in it isn't a time, and neither is its line, which the error then shows.
        cells.push(if let Cow::Borrowed(cell) = cell { cell } else { line });
    }
    while cells.len() > 1 && cells.last().is_some_and(|cell| is_missing(cell)) {
        cells.pop();
    }
    cells
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_write_traces_in_their_ways() {
        for (text, written) in [
            ("0 250\n60 1e+05\n", "0 250\n60 100000\n"),
            ("0,100,120,200\n50,,,\n0,7.25,,\n", "0 100 120 200\n50\n0 7.25\n"),
            ("sep=;\n0;7,25g;\n50;NA;NA\n", "0 7.25g\n50\n"),
            ("\"0\",\"100\"\n", "0 100\n"),
        ] {
            assert!(is_trace(text), "{text}");
            assert_eq!(parse(text).unwrap().to_string(), written, "{text}");
        }
    }

    #[test]
    fn errors_name_their_cell() {
        for (text, line, column, part) in [
            ("0 7,25", 1, 1, "`0 7` is not a time"),
            ("0,,10", 1, 3, "is not a time"),
            ("0,#DIV/0!,10", 1, 3, "is an error of a spreadsheet"),
            ("\"1\" 5 250\n\"2\" 7 300", 1, 1, "names of rows"),
        ] {
            let error = parse(text).unwrap_err();
            assert_eq!((error.line, error.column), (line, column), "{text}: {error}");
            assert!(error.message.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn traces_and_scripts_are_distinguished() {
        assert!(is_trace("# c\n\n0 5\n") && is_trace("50"));
        assert!(!is_trace("at 5s join 3") && !is_trace(""));
    }
}
