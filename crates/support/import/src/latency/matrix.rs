//! Matrices of latencies: squares and triangles, with or without names of rows and columns.
//!
//! The first row and the first column can have the names of the sites. A triangle can leave out its diagonal
//! if it has no names.
//!
//! * Values are one-way milliseconds, unless a cell has a unit (`20 ms`), or the cell above the names says
//!   otherwise (`rtt (us)`). A line `# rtt` declares round trips, a line `# unit us` microseconds.
//! * A missing or negative value is taken from the other direction. So is a half of the square that has only
//!   zeros.
//! * Files of p2psim (`topology`, `node`, `i,j latency`) have one-way microseconds.

use std::collections::{HashMap, HashSet};

use super::values::{Scale, Values};
use super::{Latencies, plain};
use splay_model::quantity::counted;

use crate::graph::attribute::Property;
use crate::table::cell::{is_missing, is_text, is_total, measured, number, whole_number};
use crate::table::header::{Header, Word};
use crate::table::{Row, Table, TableError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Square,
    /// Row i has i + 1 values.
    Lower,
    /// Row i begins with its site's own column.
    Upper,
}

/// The position of the values in a table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    has_header: bool,
    /// The column with the names of the rows.
    labels: Option<usize>,
    shape: Shape,
    /// The rows of a triangle may lack the delay from a site to itself.
    has_diagonal: bool,
}

/// The layouts that fit a table. `header` is the user's word on the first row.
pub(super) fn layouts(table: &Table<'_>, header: Option<bool>) -> Vec<Layout> {
    let last = table.rows[0].cells.len() - 1;
    let mut found = Vec::new();
    for (has_header, labels) in
        [(true, Some(0)), (true, Some(last)), (true, None), (false, Some(0)), (false, None)]
    {
        let is_allowed = header.map_or(has_header || !table.has_header, |header| header == has_header);
        if is_allowed && table.rows.len() > usize::from(has_header) {
            found.extend(Layout::of(table, has_header, labels).filter(|layout| layout.fits(table)));
        }
    }
    // A first row that is the same as the first column has names if it counts, or if it has texts.
    let names = &table.rows[0].cells[1..];
    let has_clear_names =
        is_consecutive(names.iter().map(|name| &**name)) || names.iter().any(|name| is_text(name));
    if has_clear_names && found.iter().any(Layout::is_named) {
        found.retain(Layout::is_named);
    }
    found
}

/// Whether cells count from 0 or 1.
fn is_consecutive<'a>(cells: impl Iterator<Item = &'a str> + Clone) -> bool {
    (0..=1).any(|first| (first..).zip(cells.clone()).all(|(wanted, cell)| whole_number(cell) == Some(wanted)))
}

fn is_zero(cell: &str) -> bool {
    is_missing(cell) || measured(cell).is_some_and(|(number, _)| number == 0.0)
}

/// Whether a column has the name of a row. R names the columns of `1` and `New York` V1 or X1 and New.York.
fn is_same_site(column: &str, row: &str) -> bool {
    let without_prefix = column.strip_prefix(['V', 'X']).filter(|_| row.starts_with(char::is_numeric));
    column == row || plain(without_prefix.unwrap_or(column)) == plain(row) && number(column).is_none()
}

impl Layout {
    /// Finds the shape by the lengths of the rows.
    fn of(table: &Table<'_>, has_header: bool, labels: Option<usize>) -> Option<Layout> {
        let rows = &table.rows[usize::from(has_header)..];
        let (count, skipped) = (rows.len(), usize::from(labels.is_some()));
        let has =
            |row: &Row<'_>, values: usize| (row.filled()..=row.cells.len()).contains(&(skipped + values));
        let is_short = |row: &Row<'_>| row.cells.len() != skipped + count && count > 1;
        let shape = if is_short(&rows[0]) && (1..).zip(rows).all(|(values, row)| has(row, values)) {
            Shape::Lower
        } else if is_short(&rows[count - 1])
            && (1..).zip(rows.iter().rev()).all(|(values, row)| has(row, values))
        {
            Shape::Upper
        } else if has(&rows[0], count) || has_header && labels.is_some() {
            Shape::Square
        } else {
            return None;
        };
        let layout = Layout { has_header, labels, shape, has_diagonal: true };
        if shape == Shape::Square || layout.diagonal(table).all(is_zero) {
            return Some(layout);
        }
        // With names or some zeros on its edge, it is a square whose rows are too short.
        let is_broken =
            has_header || labels.is_some() || layout.diagonal(table).any(|cell| number(cell) == Some(0.0));
        Some(if is_broken {
            Layout { shape: Shape::Square, ..layout }
        } else {
            Layout { has_diagonal: false, ..layout }
        })
    }

    fn is_named(&self) -> bool {
        self.has_header && self.labels.is_some()
    }

    fn rows<'t, 'a>(&self, table: &'t Table<'a>) -> &'t [Row<'a>] {
        &table.rows[usize::from(self.has_header)..]
    }

    fn first_column(&self) -> usize {
        usize::from(self.labels == Some(0))
    }

    fn diagonal<'a>(&self, table: &'a Table<'_>) -> impl Iterator<Item = &'a str> {
        let column = |row: usize| self.first_column() + if self.shape == Shape::Upper { 0 } else { row };
        self.rows(table).iter().enumerate().map(move |(index, row)| row.cell(column(index)))
    }

    /// Whether the first row has the names of most other rows.
    fn names_rows(&self, table: &Table<'_>, labels: usize) -> bool {
        let first = &table.rows[0];
        let matched: HashSet<usize> = self.columns_of_rows(table).into_iter().flatten().collect();
        let is_name = |cell: &str| measured(cell).is_none() || whole_number(cell).is_some();
        // Numbers alone are names if the corner is empty and the diagonal is not.
        let has_diagonal =
            || first.cell(1) == "0" || matched.len() > 1 && !self.diagonal(table).all(is_missing);
        let has_names = first.cells.iter().all(|cell| is_name(cell))
            && (first.cells.iter().any(|cell| is_text(cell)) || has_diagonal());
        // One match is chance in a list such as `a,b,ms`.
        let is_chance = matched.len() == 1 && first.filled() > 2;
        measured(first.cell(labels)).is_none()
            && has_names
            && 2 * matched.len() > self.rows(table).len()
            && !is_chance
    }

    /// Whether header and labels are names, and the rest is values.
    fn fits(&self, table: &Table<'_>) -> bool {
        if let Some(labels) = self.labels.filter(|_| self.has_header) {
            return self.names_rows(table, labels);
        }
        let (first, rows) = (&table.rows[0], self.rows(table));
        let has_zero_diagonal = || self.diagonal(table).all(is_zero);
        let are_names = |mut cells: Vec<&str>| {
            cells.truncate(rows.len());
            cells.iter().all(|cell| is_text(cell)) || is_consecutive(cells.into_iter()) && has_zero_diagonal()
        };
        let header_fits = !self.has_header
            || first.filled() == rows.len() && are_names(first.cells.iter().map(|cell| &**cell).collect());
        let labels_fit = self.labels.is_none() || are_names(rows.iter().map(|row| row.cell(0)).collect());
        let has_only_texts = |column: usize| rows.iter().all(|row| is_text(row.cell(column)));
        let has_values = rows.len() > 1 && !(self.first_column()..first.cells.len()).any(has_only_texts);
        header_fits && labels_fit && (has_zero_diagonal() || has_values && !self.is_list(table))
    }

    /// Whether a square of numbers is a list with as many rows as columns: `1 2 15`, `1 3 26`, `2 3 37`.
    fn is_list(&self, table: &Table<'_>) -> bool {
        let rows = self.rows(table);
        let names_role = |name: &str| {
            Header::parse(name).has(&[Word::From, Word::RoundTrip, Word::Latency, Word::Mean])
                || Property::of(name).is_besides_latency()
        };
        let begins_with_sites = |row: &Row<'_>| (0..2).all(|column| whole_number(row.cell(column)).is_some());
        let has_three_pairs = rows.len() == 3 && rows.iter().all(begins_with_sites);
        let may_be_list =
            has_three_pairs || self.has_header && table.rows[0].cells.iter().any(|name| names_role(name));
        let is_symmetric = || (0..rows.len()).all(|a| (0..a).all(|b| rows[a].cell(b) == rows[b].cell(a)));
        self.shape == Shape::Square && self.labels.is_none() && may_be_list && !is_symmetric()
    }

    /// The column that has the name of each row.
    fn columns_of_rows(&self, table: &Table<'_>) -> Vec<Option<usize>> {
        let (first, labels) = (&table.rows[0], self.labels.unwrap_or_default());
        let named = (0..first.filled()).filter(|&column| column != labels);
        let by_name: HashMap<String, usize> =
            named.map(|column| (first.cell(column).to_lowercase(), column)).collect();
        let column = |(own, row): (usize, &Row<'_>)| {
            let label = Some(row.cell(labels)).filter(|label| !label.is_empty())?;
            if own < first.filled() && is_same_site(first.cell(own), label) {
                Some(own)
            } else {
                by_name.get(&label.to_lowercase()).copied()
            }
        };
        (self.first_column()..).zip(self.rows(table)).map(column).collect()
    }

    /// The row and the column of each site of a matrix that names both. Totals and remarks have no effect.
    fn named_sites<'t>(
        &self,
        table: &'t Table<'t>,
        labels: usize,
        ignored: &mut Vec<TableError>,
    ) -> Result<Vec<(&'t Row<'t>, usize)>, TableError> {
        let (first, mut sites) = (&table.rows[0], Vec::new());
        let mut has_row = vec![false; first.cells.len().max(labels + 1)];
        has_row[labels] = true;
        for (row, column) in self.rows(table).iter().zip(self.columns_of_rows(table)) {
            let field = || format!("row `{}`", row.cell(labels));
            match column {
                _ if is_total(row.cell(labels)) && !column.is_some_and(|own| is_zero(row.cell(own))) => {
                    ignored.push(row.error(field(), "has no effect"))
                }
                None => return Err(row.error(field(), "no column has this name")),
                Some(column) if has_row[column] => return Err(row.error(field(), "is there twice")),
                Some(column) => {
                    has_row[column] = true;
                    sites.push((row, column));
                }
            }
        }
        for column in (0..first.filled()).filter(|&column| !has_row[column]) {
            let (name, field) = (first.cell(column), format!("column `{}`", first.cell(column)));
            if !is_total(name) && sites.iter().any(|(row, _)| measured(row.cell(column)).is_some()) {
                return Err(first.error_at(name, field, "no row has this name"));
            }
            ignored.extend((!name.is_empty()).then(|| first.error_at(name, field, "has no effect")));
        }
        // The diagonal shows that the names are right, and not only in another order than the values.
        if !sites.is_sorted_by_key(|(_, column)| *column)
            && let Some((row, _)) = sites.iter().find(|(row, own)| !is_zero(row.cell(*own)))
        {
            let problem =
                "the columns are in a different order from the rows, and its delay to itself is not 0";
            return Err(row.error(format!("row `{}`", row.cell(labels)), problem));
        }
        Ok(sites)
    }

    pub fn options(&self) -> String {
        if self.has_header { "--header" } else { "--no-header" }.to_owned()
    }

    pub fn read(&self, table: &Table<'_>, mut scale: Scale<'_>) -> Result<Latencies, TableError> {
        let (first, mut ignored) = (&table.rows[0], Vec::new());
        let sites = match self.labels.filter(|_| self.has_header) {
            Some(labels) => {
                let corner = Header::parse(first.cell(labels));
                if corner.is_latency() || corner.unit.is_some() && !corner.is_other_number() {
                    scale.add_header(first, first.cell(labels))?;
                }
                self.named_sites(table, labels, &mut ignored)?
            }
            None => self.rows(table).iter().zip(self.first_column()..).collect(),
        };
        let name = |(row, column): &(&Row<'_>, usize)| match self.labels {
            Some(labels) => Some(row.cell(labels).to_owned()),
            None => self.has_header.then(|| first.cell(*column).to_owned()),
        };
        let gap = usize::from(!self.has_diagonal);
        let mut latencies =
            Latencies::missing(sites.len() + gap, sites.iter().filter_map(name).collect(), first)?;
        let width = if self.is_named() { first.filled() } else { self.first_column() + sites.len() };
        let mut values = Values::new(table, scale);
        for (index, (row, _)) in sites.iter().enumerate() {
            if self.shape == Shape::Square
                && (row.cells.len() < width || row.filled() > width.max(first.cells.len()))
            {
                let problem = format!("has {} values where the first row has {width}", row.cells.len());
                return Err(row.error(format!("row {}", index + 1), problem));
            }
            let (from, first_to, shift) = match self.shape {
                Shape::Square => (index, 0, 0),
                Shape::Lower => (index + gap, 0, 0),
                Shape::Upper => (index, gap, index),
            };
            for (to, (_, column)) in (first_to..).zip(&sites).skip(shift) {
                let column = column.saturating_sub(shift);
                let (cell, field) =
                    (row.cell(column), || format!("row {}, column {}", index + 1, column + 1));
                let value =
                    values.read(row, cell, None).map_err(|problem| row.error_at(cell, field(), problem))?;
                latencies.milliseconds[from * latencies.sites + to] = value;
            }
        }
        latencies.warnings.extend(ignored.into_iter().map(Into::into));
        let shape = if self.shape == Shape::Square { "square" } else { "triangle" };
        let scale = values.finish()?;
        latencies.note = format!("a {shape} of {}, values {scale}", counted(latencies.sites, "site"));
        drop_half_of_zeros(&mut latencies);
        Ok(latencies)
    }
}

/// Marks a half of the square as missing if it has only zeros, and the other half does not.
fn drop_half_of_zeros(Latencies { sites, milliseconds, .. }: &mut Latencies) {
    let sites = *sites;
    let half = |is_lower: bool| {
        let pairs = (0..sites).flat_map(|from| (0..from).map(move |to| (from, to)));
        pairs.map(move |(from, to)| if is_lower { from * sites + to } else { to * sites + from })
    };
    let [lower, upper] = [true, false].map(|is_lower| half(is_lower).all(|at| milliseconds[at] == 0.0));
    if lower != upper && half(!lower).any(|at| milliseconds[at] > 0.0) {
        half(lower).for_each(|at| milliseconds[at] = f32::NAN);
    }
}
