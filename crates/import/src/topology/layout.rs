//! Where the values of a table of latencies are.
//!
//! | layout | recognised by |
//! |---|---|
//! | square | as many rows as columns, with or without names of rows and columns |
//! | triangle | each row has one value more, or one fewer, than the row before |
//! | pairs | lines with two places and values, such as `i j ms`, with or without a heading |
//!
//! p2psim's files (`topology`, `node` and `i,j microseconds`) are pairs.

use std::collections::{HashMap, HashSet};

use super::TopologyError;
use super::columns::{name_ends, name_figures};
use super::sheet::{Sheet, is_name};
use splay_model::table::{Separator, is_missing, measured, names_a_sum, number};

/// Which half of the square a triangle fills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Half {
    Lower,
    Upper,
}

/// Where the values are. `heading`: the first line has names. `labels`: the first column has names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Layout {
    Square {
        heading: bool,
        labels: bool,
    },
    /// `diagonal`: the delays from a place to itself are there.
    Triangle {
        heading: bool,
        labels: bool,
        half: Half,
        diagonal: bool,
    },
    /// A square whose names have another order in the heading, or that has further columns. For each place, in the order
    /// of the rows, its name, its column and its row.
    Named(Vec<(String, usize, usize)>),
    /// Lines with two places each.
    Pairs {
        heading: bool,
    },
}

/// Whether cells count from 0 or 1.
fn consecutive(cells: &[&str]) -> bool {
    let first = cells.first().and_then(|cell| cell.parse::<usize>().ok()).filter(|&first| first <= 1);
    first.is_some_and(|first| (first..).zip(cells).all(|(wanted, cell)| cell.parse() == Ok(wanted)))
}

/// The number in a cell that may name a place.
pub(super) fn place_number(cell: &str) -> Option<u64> {
    let whole = |number: f64| number >= 0.0 && number.fract() == 0.0 && number < 1e15;
    cell.parse()
        .ok()
        .or_else(|| cell.parse::<f64>().ok().filter(|&number| whole(number)).map(|number| number as u64))
}

/// Whether a column has the name of a row. R names the columns of `1` and `New York` V1 or X1 and New.York.
fn same_name(column: &str, row: &str) -> bool {
    if column == row {
        return true;
    }
    if column.len() > 1
        && column.get(1..) == Some(row)
        && column.starts_with(['V', 'X'])
        && place_number(row).is_some()
    {
        return true;
    }
    let plain = |name: &str| -> String {
        name.chars().map(|c| if c.is_alphanumeric() || c == '_' { c } else { '.' }).collect()
    };
    column.contains('.')
        && is_name(row)
        && plain(column).trim_start_matches('X') == plain(row).trim_start_matches('X')
}

impl Sheet<'_> {
    /// Recognises the layout.
    pub fn layout(&mut self, warnings: &mut Vec<TopologyError>) -> Result<Layout, TopologyError> {
        let (first, rows) = (self.cells(0), self.lines.len());
        match self.labelled_heading(&first) {
            Ok(Some(labels)) => return Ok(self.values(true, labels)),
            other => {
                if let Some(named) = self.named_square(warnings)? {
                    return Ok(named);
                }
                other?;
            }
        }
        if let Some(pairs) = self.pairs(&first) {
            return Ok(pairs);
        }
        if first.len() == 2 && rows > 1 && name_figures(&first) {
            let problem = "names one place a line: a list of latencies has the places `from` and `to`";
            return Err(TopologyError::new(self.lines[0].0, "heading", problem));
        }
        let all_names = first.iter().all(|cell| is_name(cell));
        if rows == first.len() + 1 && (all_names || consecutive(&first)) {
            return Ok(self.values(true, false));
        }
        let all_labels = || self.lines.iter().all(|(_, line)| is_name(self.first(line)));
        let numbered = || {
            let column: Vec<&str> = self.lines.iter().map(|(_, line)| self.first(line)).collect();
            first.len() == rows + 1 && consecutive(&column) && self.has_diagonal(false, |row, _| row + 1)
        };
        if first.len() > 1 && !is_name(first[1]) && (all_labels() || numbered()) {
            return Ok(self.values(false, true));
        }
        let names = first.iter().filter(|cell| is_name(cell)).count();
        let is_heading = names > 1 && first.iter().all(|cell| is_name(cell) || is_missing(cell));
        if is_heading && (rows > 1 || first.len() > 2) {
            let problem = match rows {
                1 => "has names, and no line with values follows".to_owned(),
                rows => {
                    format!("has {names} names, and the {} lines below do not have the same ones", rows - 1)
                }
            };
            return Err(TopologyError::new(self.lines[0].0, "heading", problem));
        }
        // A square may have a wrong value in its first cell.
        let has_numbers = first.len() == rows && first.iter().any(|cell| number(cell).is_some());
        if is_name(first[0]) && !has_numbers || first.len() == 1 && rows == 1 {
            let problem =
                format!("is neither a row of values separated by commas nor `i j ms`. {}", super::FORMATS);
            return Err(TopologyError::new(self.lines[0].0, "latency matrix", problem));
        }
        Ok(self.values(false, false))
    }

    /// Matches the names of columns and rows. Rows of sums and columns of remarks have no effect.
    fn named_square(&mut self, warnings: &mut Vec<TopologyError>) -> Result<Option<Layout>, TopologyError> {
        let mut first = self.cells(0);
        if self.lines.len() < 3 || !first.iter().all(|cell| is_name(cell) || is_missing(cell)) {
            return Ok(None);
        }
        if first.len() + 1 == self.cells(1).len() {
            first.insert(0, "");
        }
        let key = |name: &str| name.to_lowercase();
        for labels in [0, first.len() - 1] {
            let rows = 1..self.lines.len();
            let label = |row: usize| self.cells(row).get(labels).copied().unwrap_or_default();
            let columns: HashMap<String, usize> = first
                .iter()
                .enumerate()
                .filter(|(column, name)| *column != labels && is_name(name))
                .map(|(column, name)| (key(name), column))
                .collect();
            // Lists of measurements end here.
            if !columns.contains_key(&key(label(1))) {
                continue;
            }
            let (named, others): (Vec<usize>, Vec<usize>) =
                rows.partition(|&row| columns.contains_key(&key(label(row))));
            let places: Vec<(String, usize, usize)> =
                named.iter().map(|&row| (label(row).to_owned(), columns[&key(label(row))], row)).collect();
            let used: HashSet<usize> = places.iter().map(|(_, column, _)| *column).collect();
            let unused = |column: &usize| *column != labels && !used.contains(column);
            let remarks: Vec<usize> = (0..first.len()).filter(unused).collect();
            let cell = |row: usize, column: usize| self.cells(row).get(column).copied().unwrap_or_default();
            let has_remarks =
                |column: &usize| !named.iter().any(|&row| measured(cell(row, *column)).is_some());
            let is_own = |(_, column, row): &(String, usize, usize)| {
                let own = cell(*row, *column);
                is_missing(own) || number(own) == Some(0.0)
            };
            let fits = places.len() > 1
                && used.len() == places.len()
                && others.iter().all(|&row| names_a_sum(label(row)))
                && remarks.iter().all(has_remarks)
                && places.iter().all(is_own);
            if !fits {
                continue;
            }
            let without_effect =
                |line: u32, element: String| TopologyError::new(line, element, "has no effect");
            let heading = self.lines[0].0;
            let unread = remarks.iter().filter(|&&column| !first[column].is_empty());
            warnings
                .extend(unread.map(|&column| without_effect(heading, format!("column `{}`", first[column]))));
            warnings.extend(
                others.iter().map(|&row| without_effect(self.lines[row].0, format!("row `{}`", label(row)))),
            );
            self.declare_corner(first[labels])?;
            return Ok(Some(Layout::Named(places)));
        }
        Ok(None)
    }

    /// Whether the first line has the names of the columns and the first column the same names.
    fn labelled_heading(&mut self, first: &[&str]) -> Result<Option<bool>, TopologyError> {
        let rows = self.lines.len();
        // Some programs write no cell above the names of the rows.
        let short = first.len() + 1 == rows && rows > 1 && self.cells(rows - 1).len() == rows;
        let (corner, names) = if short { ("", first) } else { (first[0], &first[1..]) };
        if names.is_empty() || names.len() + 1 != rows {
            return Ok(None);
        }
        let labels = self.lines[1..].iter().map(|(_, line)| self.first(line));
        let different = names.iter().zip(labels).find(|(name, label)| !same_name(name, label));
        let words = names.iter().all(|name| is_name(name));
        if let Some((name, label)) = different {
            let second = self.cells(1);
            let is_matrix =
                second.get(1).is_some_and(|cell| !is_name(cell)) && !name_ends(first) && !name_figures(names);
            if words && is_name(label) && is_matrix {
                let problem = format!(
                    "has column `{name}` where the rows have `{label}`: their order must be the same"
                );
                return Err(TopologyError::new(self.lines[0].0, "heading", problem));
            }
            return Ok(None);
        }
        if !(is_missing(corner) || is_name(corner)) {
            return Ok(None);
        }
        // `about 0` is a value that somebody has commented, not the name of a column of numbers.
        let corner_is_name = is_name(corner) && !corner.contains(char::is_numeric);
        if !(short || words || corner_is_name || names.len() > 1 && names[0] == "0" && consecutive(names)) {
            // Without delays of places to themselves, or with only two places, this is a plain square.
            let own_delay = |row: usize| self.cells(row).get(row).is_some_and(|cell| !is_missing(cell));
            if names.len() == 1 || !(1..rows).any(own_delay) {
                return Ok(None);
            }
            // `20.5` is no name of a place.
            if names.iter().any(|name| place_number(name).is_none()) {
                return Ok(None);
            }
            if !consecutive(names) {
                let problem =
                    "may have names or values: write `from` into its first cell for names, or 0 for values";
                return Err(TopologyError::new(self.lines[0].0, "first line", problem));
            }
        }
        self.declare_corner(corner)?;
        Ok(Some(true))
    }

    /// Recognises lines with two places and values.
    fn pairs(&self, first: &[&str]) -> Option<Layout> {
        let rows = self.lines.len();
        // pandas calls a column without a name 0.
        let may_name = |cell: &&str| is_name(cell) || ["", "0"].contains(cell);
        if rows > 1 && first.len() > 2 && first.iter().all(may_name) {
            let second = self.cells(1);
            let is_square = || rows == first.len() + 1 && self.has_diagonal(true, |row, _| row);
            let two_names = second.iter().filter(|cell| is_name(cell)).count() > 1;
            let ends = &second[..second.len().min(2)];
            let are_places =
                ends.iter().all(|cell| is_name(cell)) || ends.iter().all(|cell| place_number(cell).is_some());
            let three = second.len() == 3 && are_places && !is_name(second[2]);
            if name_ends(first) || (two_names || three) && !first.contains(&"0") && !is_square() {
                return Some(Layout::Pairs { heading: true });
            }
            return None;
        }
        let found = Some(Layout::Pairs { heading: false });
        let [from, to, value] = first else {
            let names = first.iter().filter(|cell| is_name(cell)).count();
            return found.filter(|_| names > 1 && names < first.len());
        };
        if is_name(from) && is_name(to) {
            return found.filter(|_| !is_name(value));
        }
        let by_commas = !matches!(self.separator, Separator::Blanks | Separator::Character('\t'));
        let numbered = || {
            (0..rows).all(|row| {
                let cells = self.cells(row);
                cells.len() < 2 || place_number(cells[0]).is_some() && place_number(cells[1]).is_some()
            })
        };
        let is_square = match rows {
            // Three pairs of three places look like a square.
            3 if self.has_diagonal(false, |row, _| row) => by_commas || !self.lists_pairs(),
            3 => self.is_symmetric() || !self.lists_pairs(),
            2 => {
                self.has_diagonal(false, |row, _| row + 1)
                    && consecutive(&[self.first(self.lines[0].1), self.first(self.lines[1].1)])
            }
            _ => {
                by_commas && !numbered()
                    || rows == 4 && consecutive(first) && self.has_diagonal(true, |row, _| row)
            }
        };
        found.filter(|_| !is_square && !is_name(from))
    }

    /// Whether each of three lines begins with the numbers of two places.
    fn lists_pairs(&self) -> bool {
        (0..3).all(|row| {
            let cells = self.cells(row);
            let ends = [cells.first(), cells.get(1)].map(|cell| cell.and_then(|cell| place_number(cell)));
            ends[0].is_some() && ends[1].is_some() && ends[0] != ends[1]
        })
    }

    /// Whether a square of three rows has the same values in both directions.
    fn is_symmetric(&self) -> bool {
        let values: Vec<Vec<Option<f64>>> =
            (0..3).map(|row| self.cells(row).iter().map(|cell| number(cell)).collect()).collect();
        let value = |row: usize, column: usize| values[row].get(column).copied().flatten();
        [(0, 1), (0, 2), (1, 2)].iter().all(|&(a, b)| value(a, b).is_some() && value(a, b) == value(b, a))
    }

    /// Tells a triangle from a square.
    fn values(&self, heading: bool, labels: bool) -> Layout {
        let (skipped, start) = (usize::from(labels), usize::from(heading));
        let rows = self.lines.len() - start;
        let width = |row: usize| self.cells(row).len() - skipped;
        let (top, bottom) = (width(start), width(self.lines.len() - 1));
        let half = match (top, bottom) {
            (1, bottom) if bottom == rows && rows > 1 => Half::Lower,
            (top, 1) if top == rows && rows > 1 => Half::Upper,
            _ => return Layout::Square { heading, labels },
        };
        let regular =
            (0..rows).all(|row| width(start + row) == if half == Half::Lower { row + 1 } else { rows - row });
        let diagonal =
            self.has_diagonal(heading, |_, width| if half == Half::Lower { width - 1 } else { skipped });
        let zero = |row: usize| self.cells(row).iter().any(|cell| number(cell) == Some(0.0));
        if !regular || !diagonal && (labels || (start..self.lines.len()).any(zero)) {
            return Layout::Square { heading, labels };
        }
        Layout::Triangle { heading, labels, half, diagonal }
    }
}
