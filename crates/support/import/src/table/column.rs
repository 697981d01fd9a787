//! Columns, and the choice of those that can play a role in a reading.

use std::collections::HashSet;
use std::fmt;

use super::cell::{DecimalMarks, is_missing, number};
use super::header::{Header, Word};
use super::split::Separator;
use super::time::is_date;
use super::{Row, TableError, shell_word};

/// Rows that show the kind of a column. The chosen reading checks all rows.
const SAMPLE_ROWS: usize = 1000;

/// Smaller numbers are no seconds since 1970, and greater ones no latencies.
const EPOCH_SECONDS: f64 = 1e8;

#[derive(Debug)]
pub(crate) struct Column<'a> {
    pub index: usize,
    /// The text of its header; empty: it has none.
    pub name: &'a str,
    pub header: Header,
    pub rows: &'a [Row<'a>],
}

impl<'a> Column<'a> {
    pub fn unnamed(index: usize, rows: &'a [Row<'a>]) -> Column<'a> {
        Column { index, name: "", header: Header::default(), rows }
    }

    pub fn named(self, name: &'a str) -> Column<'a> {
        Column { name, header: Header::parse(name), ..self }
    }

    /// Whether its header has one of these words.
    pub fn has(&self, words: &[Word]) -> bool {
        self.header.has(words)
    }

    pub fn cell<'r>(&self, row: &'r Row<'_>) -> &'r str {
        row.cell(self.index)
    }

    /// The cells that are not missing.
    pub fn values(&self) -> impl Iterator<Item = &'a str> {
        self.rows.iter().map(|row| self.cell(row)).filter(|cell| !is_missing(cell))
    }

    /// Whether at least half of the values are of a kind. So a mistyped cell is an error, and changes no reading.
    pub fn most(&self, is_of_kind: impl Fn(&str) -> bool) -> bool {
        let sample: Vec<&str> = self.values().take(SAMPLE_ROWS).collect();
        !sample.is_empty() && 2 * sample.iter().filter(|cell| is_of_kind(cell)).count() >= sample.len()
    }

    /// Whether all values are numbers, each in this relation to the next one.
    pub fn is_sorted_by(&self, relation: fn(&f64, &f64) -> bool) -> bool {
        let numbers = || self.values().map(number);
        numbers().all(|number| number.is_some()) && numbers().flatten().is_sorted_by(relation)
    }

    pub fn numbers_the_rows(&self) -> bool {
        self.rows.len() > 1 && self.is_sorted_by(f64::lt)
    }

    pub fn has_times_since_1970(&self) -> bool {
        self.most(|cell| number(cell).is_some_and(|number| number >= EPOCH_SECONDS))
    }

    /// Whether it has dates, as text or as times since 1970.
    pub fn has_dates(&self) -> bool {
        self.most(is_date) || self.has_times_since_1970()
    }

    /// Makes an error that marks its cell in a row.
    pub fn error(&self, row: &Row<'a>, problem: impl Into<String>) -> TableError {
        let field = if self.name.is_empty() { self.to_string() } else { format!("column {self}") };
        row.error_at(self.cell(row), field, problem)
    }

    /// Refuses numbers whose commas and points have two meanings.
    pub fn check_decimal_marks(
        columns: &[&Column<'_>],
        separator: Separator,
        often_thousands: bool,
    ) -> Result<(), TableError> {
        let mut marks = DecimalMarks::new(separator, often_thousands);
        for row in columns.first().map_or(&[][..], |column| column.rows) {
            for cell in columns.iter().map(|column| column.cell(row)).filter(|cell| number(cell).is_some()) {
                marks.add(row, cell);
            }
        }
        marks.check()
    }

    /// The word that names it in a command: its header, or its number if another column has the same header.
    pub fn argument(&self, columns: &[Column<'_>]) -> String {
        let is_unique = columns.iter().filter(|other| other.name == self.name).count() == 1;
        if is_unique && !self.name.is_empty() { shell_word(self.name) } else { (self.index + 1).to_string() }
    }
}

impl fmt::Display for Column<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.is_empty() {
            write!(f, "column {}", self.index + 1)
        } else {
            write!(f, "`{}`", self.name)
        }
    }
}

/// The columns that can play a role. The descriptions go from headers that name the role to those that leave it open,
/// and the first one that any column meets applies: a reading that ignores the column `from` does not fit the headers.
pub(crate) fn candidates<'a>(
    columns: &[&'a Column<'a>],
    descriptions: &[&dyn Fn(&Column<'a>) -> bool],
) -> Vec<&'a Column<'a>> {
    let meeting = |description: &&dyn Fn(&Column<'a>) -> bool| -> Vec<&'a Column<'a>> {
        columns.iter().copied().filter(|column| description(column)).collect()
    };
    descriptions.iter().map(meeting).find(|found| !found.is_empty()).unwrap_or_default()
}

/// Keeps the alternatives that fit. If none does, all stay, so that the error names them or a wrong cell.
pub(crate) fn narrow<T>(alternatives: &mut Vec<T>, fits: impl Fn(&T) -> bool) {
    if alternatives.len() > 1 && alternatives.iter().any(&fits) {
        alternatives.retain(fits);
    }
}

/// Of several ways to name machines, such as city and host, keeps those that tell most of them apart.
pub(crate) fn keep_finest<'a, T>(alternatives: &mut Vec<T>, columns: impl Fn(&T) -> Vec<&'a Column<'a>>) {
    let names = |one: &T| columns(one).into_iter().flat_map(Column::values).collect::<HashSet<&str>>().len();
    if alternatives.len() > 1 {
        let most = alternatives.iter().map(names).max();
        alternatives.retain(|one| Some(names(one)) == most);
    }
}
