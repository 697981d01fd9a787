//! Splits measurements of availability into fields, and finds their heading.

use super::columns::Table;
use splay_model::script::{SourceError, without_comments};
use splay_model::table::{Separator, declared_separator, is_empty_row, spreadsheet_error};

/// Splits a line. A measurement may separate some fields otherwise than the rest.
fn fields(line: &str, usual: Separator, count: usize) -> Vec<&str> {
    let mut cells = Vec::new();
    usual.split(line, &mut cells);
    if cells.len() != count {
        Separator::of(line).split(line, &mut cells);
    }
    if cells.len() != count {
        let separator = |c: char| c.is_whitespace() || c == ',' || c == ';';
        cells = line.split(separator).filter(|field| !field.is_empty()).collect();
    }
    // A blank separates date and time of day.
    let mut index = 0;
    while cells.len() > count && index + 1 < cells.len() {
        let is_date = cells[index].len() == 10 && cells[index].parse::<jiff::civil::Date>().is_ok();
        if is_date && cells[index + 1].contains(':') {
            let start = offset(line, cells[index]);
            let end = offset(line, cells[index + 1]) + cells[index + 1].len();
            cells[index] = &line[start..end];
            cells.remove(index + 1);
        }
        index += 1;
    }
    cells
}

/// The first byte of a field in its line.
fn offset(line: &str, field: &str) -> usize {
    field.as_ptr() as usize - line.as_ptr() as usize
}

/// Splits a text into fields. Returns the heading as well.
pub(super) fn read(text: &str) -> Result<(Table<'_>, Vec<&str>, Separator), SourceError> {
    let first = text.lines().next().unwrap_or_default();
    if text.trim_start_matches('\u{feff}').trim_start().starts_with(['{', '[', '<']) {
        let message = "this is JSON or XML, and no table: save the measurement as CSV";
        return Err(SourceError::at(1, first, 0, first.len(), message));
    }
    let bare = without_comments(text)?;
    let mut table = Table::default();
    let mut headings = Vec::new();
    let mut commented: Option<&str> = None;
    let mut is_title = has_title(&bare);
    let mut separator = None;
    for ((number, original), line) in (1..).zip(text.lines()).zip(&bare) {
        if let Some(error) = spreadsheet_error(original) {
            let from = original.find(error).unwrap_or_default();
            let message = format!("`{error}` is an error of a spreadsheet, not a value");
            return Err(SourceError::at(number, original, from, from + error.len(), message));
        }
        if number == 1
            && let Some(declared) = declared_separator(original)
        {
            separator = Some(declared);
            continue;
        }
        if is_empty_row(line) {
            if table.lines.is_empty() && original.trim_start().starts_with('#') {
                commented = Some(original);
            }
            continue;
        }
        if std::mem::take(&mut is_title) {
            continue;
        }
        let usual = *separator.get_or_insert_with(|| Separator::of(line));
        if table.width == 0 {
            let mut cells = Vec::new();
            usual.split(line, &mut cells);
            let no_value = |cell: &&str| !cell.starts_with(|c: char| c.is_ascii_digit());
            if cells.len() >= 3 && cells.iter().all(no_value) {
                table.width = cells.len();
                headings = cells.iter().map(|cell| within(original, line, cell)).collect();
                continue;
            }
            table.width = 3;
            if cells.len() > 3 && fields(line, usual, 3).len() != 3 {
                table.width = cells.len();
                // Some archives write the heading as a comment.
                let mut names = Vec::new();
                usual.split(
                    commented.unwrap_or_default().trim_start_matches('#').trim_start_matches(' '),
                    &mut names,
                );
                if names.len() == cells.len() {
                    headings = names;
                }
            }
        }
        let cells = fields(line, usual, table.width);
        if cells.len() != table.width {
            let message = match table.width {
                3 => "three fields were expected: node, time, and `up`, `down` or another time".to_owned(),
                width => format!("{width} fields were expected, as in the first line, not {}", cells.len()),
            };
            let from = offset(line, line.trim());
            return Err(SourceError::at(number, original, from, from + line.trim().len(), message));
        }
        table.lines.push((number, original));
        table.fields.extend(cells.iter().map(|cell| (offset(line, cell) as u32, cell.len() as u32)));
    }
    Ok((table, headings, separator.unwrap_or(Separator::Blanks)))
}

/// Whether a line with a title is above the table: a single cell, where the next lines have three or more.
fn has_title(lines: &[String]) -> bool {
    let is_row = |line: &&String| !is_empty_row(line) && declared_separator(line).is_none();
    let mut rows = lines.iter().filter(is_row).take(3).map(|line| {
        let mut cells = Vec::new();
        Separator::of(line).split(line, &mut cells);
        let filled = cells.iter().filter(|cell| !cell.is_empty()).count();
        (filled, cells.len(), line.contains([',', ';', '\t']))
    });
    let (Some(first), Some(second), Some(third)) = (rows.next(), rows.next(), rows.next()) else {
        return false;
    };
    (first.0 == 1 || !first.2 && second.2 && first.1 != second.1) && second.1 > 2 && second.1 == third.1
}

/// The same part of the original line as a field has in the line without comments.
fn within<'a>(original: &'a str, line: &str, field: &str) -> &'a str {
    let from = offset(line, field);
    original.get(from..from + field.len()).unwrap_or_default()
}
