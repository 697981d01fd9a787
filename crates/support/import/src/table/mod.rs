//! Tables as people type them and programs save them. All readers of tables share this module, and one rule:
//!
//! 1. [`Table::read`] splits the text into comments, a header and rows.
//! 2. The reader lists each reading that fits the headers and the cells.
//! 3. [`Table::only_reading`] returns the only one. With none or several, its error has the command that chooses one.
//!
//! All tables can have these forms:
//!
//! * encodings: UTF-8, UTF-16 with a byte order mark, Windows-1252.
//! * separators: comma, semicolon, tab, bar, spaces; Excel's first line `sep=;`.
//! * skipped: comments after `#` or `//`, empty rows, titles above the table, repeated headers.
//! * decimals: point or comma. A mark that can also separate thousands (`1,200` next to `30`) is an error.
//!   `1,200.5` and `1.200,5` have only one reading.
//! * missing values: an empty cell, `nan`, `N/A`, `null`, a dash.
//! * dates: `2026-03-01 18:30:00` (UTC without an offset), `2026/03/01 18:30`, `01.03.2026 18:30`,
//!   `2026.03.01_18.30.00`; in uptimes and rates also `20260301` and `20260301183000`.

pub(crate) mod cell;
mod column;
pub(crate) mod header;
pub(crate) mod split;
pub(crate) mod time;

use std::borrow::Cow;
use std::ops::Range;

use splay_model::quantity::counted;
use splay_model::script::SourceError;
use splay_model::topology::TopologyError;

use cell::{is_lost, is_text, is_value, spreadsheet_error, whole_number};
pub(crate) use column::{Column, candidates, keep_finest, narrow};
use header::{Header, Word};
use split::{Separator, Splitter, declared_separator, is_empty_row, numbered_lines, split_comment};

/// Most lines above a header.
const MAX_TITLES: usize = 10;

/// Most readings that are compared, or shown in an error.
const MAX_READINGS: usize = 4;

/// An error in a table, or a warning.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {field}: {}", at.line, at.message)]
pub struct TableError {
    /// The column, cell or row.
    pub field: String,
    /// The position and the reason.
    pub at: SourceError,
}

impl From<TableError> for SourceError {
    fn from(TableError { field, at }: TableError) -> SourceError {
        SourceError { message: format!("{field}: {}", at.message), ..at }
    }
}

impl From<TableError> for TopologyError {
    fn from(TableError { field, at }: TableError) -> TopologyError {
        TopologyError::new(at.line, field, at.message)
    }
}

/// A line and its cells.
#[derive(Debug, Clone)]
pub(crate) struct Row<'a> {
    pub line: u32,
    pub text: &'a str,
    pub cells: Vec<Cow<'a, str>>,
}

impl<'a> Row<'a> {
    /// The cell in a column; empty after the end of the row.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or(&self.text[self.text.len()..], |cell| cell)
    }

    /// Number of cells without the empty ones at the end.
    pub fn filled(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }

    /// Makes an error that marks the whole line.
    pub fn error(&self, field: impl Into<String>, problem: impl Into<String>) -> TableError {
        self.error_at(self.text, field, problem)
    }

    /// Makes an error that marks a cell of this row.
    pub fn error_at(&self, cell: &str, field: impl Into<String>, problem: impl Into<String>) -> TableError {
        let range = self.range(cell).unwrap_or(0..self.text.len());
        let at = SourceError::at(self.line, self.text, range.start, range.end, problem);
        TableError { field: field.into(), at }
    }

    /// The place of a cell in the line. A cell that had doubled quotes has none.
    fn range(&self, cell: &str) -> Option<Range<usize>> {
        let from = cell.as_ptr().addr().checked_sub(self.text.as_ptr().addr())?;
        (from + cell.len() <= self.text.len()).then_some(from..from + cell.len())
    }

    fn has_only_names(&self) -> bool {
        !self.cells.iter().any(|cell| is_value(cell))
    }

    /// Whether its words alone show that it is a header.
    fn names_roles(&self) -> bool {
        let headers: Vec<Header> = self.cells.iter().map(|cell| Header::parse(cell)).collect();
        let has = |word| headers.iter().any(|header| header.has(&[word]));
        let is_known = |header: &Header| header.words.is_empty() || header.is_meaningful();
        has(Word::From) && has(Word::To) || has(Word::Node) && headers.iter().all(is_known)
    }

    /// Makes one cell of neighbours that belong together, such as a date and a time of day that a space separates.
    pub fn join_cells(&mut self, is_split: impl Fn(&str, &str) -> bool) {
        while let Some(at) = self.cells.windows(2).position(|pair| is_split(&pair[0], &pair[1])) {
            let next = self.cells.remove(at + 1);
            self.cells[at] = match (self.range(&self.cells[at]), self.range(&next)) {
                (Some(first), Some(second)) => self.text[first.start..second.end].into(),
                _ => format!("{} {next}", self.cells[at]).into(),
            };
        }
    }
}

/// The rows of a text. There is at least one.
#[derive(Debug)]
pub(crate) struct Table<'a> {
    /// The comments, and the titles above the table.
    pub comments: Vec<Row<'a>>,
    /// All other rows, the header too.
    pub rows: Vec<Row<'a>>,
    pub has_header: bool,
    pub separator: Separator,
    titles: usize,
}

impl<'a> Table<'a> {
    /// Splits a text. `header` says whether the first row names the columns; `None`: the cells show it.
    pub fn read(text: &'a str, header: Option<bool>) -> Result<Table<'a>, TableError> {
        let (mut lines, mut comments, mut declared) = (Vec::new(), Vec::new(), None);
        let mut in_block_comment = false;
        for (line, text) in numbered_lines(text) {
            if let Some(error) = spreadsheet_error(text) {
                let row = Row { line, text, cells: Vec::new() };
                return Err(row.error_at(
                    error,
                    format!("`{error}`"),
                    "is an error of a spreadsheet, not a value",
                ));
            }
            in_block_comment |= text.trim_start().starts_with("/*");
            let Some(text) =
                (if in_block_comment { text.split_once("*/").map(|(_, rest)| rest) } else { Some(text) })
            else {
                continue;
            };
            in_block_comment = false;
            let (content, comment) = split_comment(text);
            if let Some(separator) = declared_separator(text).filter(|_| lines.is_empty()) {
                declared = Some(separator);
            } else if !is_empty_row(content) {
                lines.push((line, content));
            } else if !comment.is_empty() {
                comments.push((line, comment));
            }
        }
        if in_block_comment {
            return Err(Row { line: 1, text: "", cells: Vec::new() }.error("comment", "`/*` has no `*/`"));
        }
        if lines.is_empty() {
            return Err(Row { line: 1, text: "", cells: Vec::new() }.error("table", "has no rows"));
        }
        let separator = declared.unwrap_or_else(|| Separator::of_table(&lines));
        let mut splitter = Splitter::new(separator);
        let mut split = |lines: Vec<(u32, &'a str)>| {
            lines.into_iter().map(|(line, text)| Row { line, text, cells: splitter.split(text) }).collect()
        };
        let mut table =
            Table { comments: split(comments), rows: split(lines), has_header: false, separator, titles: 0 };
        table.remove_titles();
        table.align_rows();
        if header != Some(false) {
            table.find_header(header == Some(true));
        }
        Ok(table)
    }

    /// A title is a single text. Above a header it can also be a name and a value: `Exported,2026-03-01`.
    fn remove_titles(&mut self) {
        let count = |row: &Row<'_>| row.cells.iter().filter(|cell| !cell.is_empty()).count();
        let is_single_text = |row: &&Row<'_>| count(row) == 1 && row.cells.iter().any(|cell| is_text(cell));
        let top = &self.rows[..(self.rows.len() - 1).min(MAX_TITLES)];
        let header = top.iter().position(|row| count(row) > 2).filter(|&row| top[row].has_only_names());
        self.titles = header.unwrap_or_else(|| top.iter().take_while(is_single_text).count());
        self.comments.extend(self.rows.drain(..self.titles));
    }

    /// Gives rows the cells of the first one, where their separator differs or is also a part of a date.
    fn align_rows(&mut self) {
        let width = self.rows[0].cells.len();
        let header_width = self.rows[0].has_only_names().then_some(width);
        for row in &mut self.rows {
            if row.cells.len() == 1 && width > 2 {
                let cells = Separator::of(row.text).split(row.text);
                if cells.len() == width {
                    row.cells = cells;
                }
            }
            if self.separator == Separator::Spaces && Some(row.cells.len()) != header_width {
                row.join_cells(|day, clock| time::is_clock(clock) && time::is_day(day));
            }
        }
    }

    fn find_header(&mut self, is_declared: bool) {
        if self.lacks_corner() {
            let first = &mut self.rows[0];
            first.cells.insert(0, first.text[..0].into());
        }
        self.has_header = is_declared || self.first_row_is_header();
        if self.has_header {
            // Joined files repeat their header.
            let (line, text) = (self.rows[0].line, self.rows[0].text);
            self.rows.retain(|row| row.line == line || row.text != text || !row.has_only_names());
        } else if let Some(comment) = self.comments.iter().position(|comment| self.names_columns(comment)) {
            self.rows.insert(0, self.comments.remove(comment));
            self.has_header = true;
        }
    }

    /// R writes no cell above the names of the rows.
    fn lacks_corner(&self) -> bool {
        let [first, second, ..] = &self.rows[..] else { return false };
        let is_longer = |row: &Row<'_>| row.cells.len() == first.cells.len() + 1;
        let has_last = self.rows.iter().any(|row| row.filled() > first.cells.len());
        let is_spaced = self.separator == Separator::Spaces && first.has_only_names();
        let names_rows = is_spaced || second.text.starts_with('"') || second.cell(0) == first.cell(0);
        first.cells.len() > 1 && names_rows && has_last && self.rows[1..].iter().all(is_longer)
    }

    /// A header has a text above values. It can have numbers as names, but only after a corner: `from,1,2,3`.
    fn first_row_is_header(&self) -> bool {
        let [first, second, ..] = &self.rows[..] else { return false };
        let is_name = |column: usize| is_text(first.cell(column)) && !is_lost(first.cell(column));
        let is_above_values =
            |column: usize| is_name(column) && Column::unnamed(column, &self.rows[1..]).most(is_value);
        let mut columns = 0..first.cells.len();
        if first.cell(0).is_empty() && !second.cell(0).is_empty() {
            columns.any(is_name)
        } else if first.has_only_names() {
            columns.any(is_above_values) || first.names_roles()
        } else {
            is_above_values(0) && (1..first.filled()).all(|column| whole_number(first.cell(column)).is_some())
        }
    }

    /// NumPy and many archives write the header as a comment above the first row.
    fn names_columns(&self, comment: &Row<'_>) -> bool {
        let first = &self.rows[0];
        comment.line + 1 == first.line && comment.cells.len() == first.cells.len() && comment.names_roles()
    }

    /// The rows without the header.
    pub fn body(&self) -> &[Row<'a>] {
        &self.rows[usize::from(self.has_header)..]
    }

    /// The columns of a table whose rows must have the same number of cells.
    pub fn columns(&self) -> Result<Vec<Column<'_>>, TableError> {
        let first = &self.rows[0];
        // Some programs end lines with a separator.
        let width = self.rows.iter().map(Row::filled).fold(3, usize::max).min(first.cells.len());
        if let Some(row) = self.rows.iter().find(|row| row.filled() > width || row.cells.len() < width) {
            return Err(
                row.error("row", format!("has {} fields where the first row has {width}", row.cells.len()))
            );
        }
        let name = |index| if self.has_header { first.cell(index) } else { "" };
        Ok((0..width).map(|index| Column::unnamed(index, self.body()).named(name(index))).collect())
    }

    /// Finds the column that the user has named, by its header or its number from 1.
    pub fn column<'c, 't>(
        &self,
        columns: &'c [Column<'t>],
        name: &str,
    ) -> Result<&'c Column<'t>, TableError> {
        let mut found: Vec<&Column<'t>> =
            columns.iter().filter(|column| column.name.eq_ignore_ascii_case(name)).collect();
        narrow(&mut found, |column| column.name == name);
        let numbered = name.parse::<usize>().ok().and_then(|number| columns.get(number.checked_sub(1)?));
        let problem = match (&found[..], numbered) {
            (&[column], _) | ([], Some(column)) => return Ok(column),
            ([], None) => format!("none is called `{name}`: they are {}", self.first_cells()),
            _ => format!("several are called `{name}`"),
        };
        Err(self.rows[0].error("columns", problem))
    }

    /// Removes the rows that have another cell in a column.
    pub fn keep_rows(&mut self, column: &str, cell: &str) -> Result<(), TableError> {
        let index = self.column(&self.columns()?, column)?.index;
        let body = self.rows.split_off(usize::from(self.has_header));
        let missing = body[0].error(format!("column `{column}`"), format!("no row has `{cell}`"));
        let before = self.rows.len();
        self.rows.extend(body.into_iter().filter(|row| row.cell(index) == cell));
        if self.rows.len() > before { Ok(()) } else { Err(missing) }
    }

    pub fn first_cells(&self) -> String {
        const MAX_SHOWN: usize = 20;
        let first = &self.rows[0];
        let cells: Vec<String> = first.cells.iter().take(MAX_SHOWN).map(|cell| format!("`{cell}`")).collect();
        cells.join(", ") + if first.cells.len() > MAX_SHOWN { " ..." } else { "" }
    }

    /// Applies the only reading. Readings whose results agree count as one.
    pub fn only_reading<R: Reading>(&self, readings: &[R], file: &str) -> Result<R::Result, TableError> {
        let (command, columns) = (format!("{} {}", R::COMMAND, shell_word(file)), self.first_cells());
        let problem = match readings {
            [] => {
                let (rows, width) = (self.rows.len(), self.rows[0].cells.len());
                let shape = format!("{} of {} ({columns})", counted(rows, "row"), counted(width, "column"));
                format!("{shape} is not {}. Name the columns: {command} {}", R::CONTENT, R::OPTIONS)
            }
            [only] => return only.read(self),
            [first, others @ ..] => {
                if readings.len() <= MAX_READINGS
                    && let Ok(result) = first.read(self)
                    && others
                        .iter()
                        .all(|other| other.read(self).is_ok_and(|other| R::agree(&result, &other)))
                {
                    return Ok(result);
                }
                let shown = readings.iter().take(MAX_READINGS);
                let commands: Vec<String> =
                    shown.map(|reading| format!("{command} {}", reading.options())).collect();
                let count = readings.len();
                format!("{count} readings fit the columns {columns}. Choose one: {}", commands.join("  or  "))
            }
        };
        Err(self.rows[0].error("table", problem))
    }

    /// The end of a note, if lines were skipped.
    pub fn skipped(&self) -> String {
        if self.titles == 0 {
            String::new()
        } else {
            format!("; the table begins in line {}", self.rows[0].line)
        }
    }
}

/// One way to understand a table.
pub(crate) trait Reading {
    /// The command that reads such tables explicitly.
    const COMMAND: &'static str;
    /// Its options, with placeholders.
    const OPTIONS: &'static str;
    /// The kinds of tables that have a reading.
    const CONTENT: &'static str;
    type Result;

    /// The options of the command that choose this reading.
    fn options(&self) -> String;

    /// Reads all cells. A cell that is not understood is an error.
    fn read(&self, table: &Table<'_>) -> Result<Self::Result, TableError>;

    fn agree(one: &Self::Result, other: &Self::Result) -> bool;
}

/// Quotes a word for a shell, if it needs that.
pub(crate) fn shell_word(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL can't be quoted").into_owned()
}
