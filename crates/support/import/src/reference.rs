//! Reference data of plots: a table whose header names its columns. The plot chooses the columns by these names.

use std::collections::BTreeMap;

use splay_model::quantity::counted;

use crate::table::cell::{is_missing, number, thousands_advice, ungrouped};
use crate::table::{Column, Table, TableError};
use crate::text::composed;

/// A row of reference data. Its numbers have a decimal point.
#[derive(Debug, Clone, PartialEq)]
pub struct ReferenceRow {
    /// Its line in the file.
    pub line: u32,
    /// The text of x, which can name a category.
    pub x: String,
    /// The value.
    pub y: f64,
    /// The factors that have a column, and their levels. An empty cell gives none.
    pub levels: BTreeMap<String, String>,
}

/// Reads the rows that have a value. The note says in one line how the table was understood.
///
/// A value can be followed by `y_unit`. `factor` returns the factor that a header names.
pub fn read(
    text: &str,
    [x, y]: [&str; 2],
    y_unit: Option<&str>,
    factor: impl Fn(&str) -> Option<String>,
) -> Result<(Vec<ReferenceRow>, String), TableError> {
    let table = Table::read(text, Some(true))?;
    let columns = table.columns()?;
    let (x, y) = (table.column(&columns, x)?, table.column(&columns, y)?);
    let (mut factors, mut unused) = (Vec::new(), Vec::new());
    for column in columns.iter().filter(|column| ![x.index, y.index].contains(&column.index)) {
        match factor(column.name) {
            Some(name) if factors.iter().any(|(other, _)| *other == name) => {
                return Err(table.rows[0].error("columns", format!("several are called `{name}`")));
            }
            Some(name) => factors.push((name, column)),
            None if column.values().next().is_some() => unused.push(column.to_string()),
            None => {}
        }
    }
    for column in factors.iter().map(|(_, column)| *column).chain([x, y]) {
        Column::check_decimal_marks(&[column], table.separator, false)?;
    }
    let mut rows = Vec::new();
    for row in table.body().iter().filter(|row| !is_missing(y.cell(row))) {
        if x.cell(row).is_empty() {
            return Err(x.error(row, format!("is empty, but {y} has a value")));
        }
        let cell = y.cell(row);
        let digits = y_unit.and_then(|unit| cell.strip_suffix(unit)).map_or(cell, str::trim_end);
        let value = number(digits).filter(|value| value.is_finite());
        let levels = factors.iter().map(|(name, column)| (name.clone(), level_text(column.cell(row))));
        rows.push(ReferenceRow {
            line: row.line,
            x: level_text(x.cell(row)),
            y: value
                .ok_or_else(|| y.error(row, format!("`{cell}` is not a number{}", thousands_advice(cell))))?,
            levels: levels.filter(|(_, level)| !level.is_empty()).collect(),
        });
    }
    if rows.is_empty() {
        return Err(y.error(&table.rows[0], "has no value"));
    }
    let by: String = factors.iter().map(|(_, column)| format!(" and {column}")).collect();
    let mut note = format!("{y} by {x}{by}; {}{}", counted(rows.len(), "value"), table.skipped());
    if rows.len() < table.body().len() {
        note += &format!("; {} without a value", counted(table.body().len() - rows.len(), "row"));
    }
    if !unused.is_empty() {
        note += &format!("; not used: {}", unused.join(", "));
    }
    Ok((rows, note))
}

/// The text of a cell as an experiment's file would have it: `2,5 ms` becomes `2.5 ms`.
fn level_text(cell: &str) -> String {
    let digits = &cell[..cell.rfind(|c: char| c.is_ascii_digit()).map_or(0, |last| last + 1)];
    if let Some(plain) = ungrouped(digits) {
        plain + &cell[digits.len()..]
    } else if number(digits).is_some() {
        cell.replacen(',', ".", digits.matches(',').count())
    } else {
        composed(cell).replace("\"\"", "\"")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hops(text: &str) -> Result<Vec<(String, f64)>, String> {
        let (rows, _) = read(text, ["n", "hops"], Some("%"), |_| None).map_err(|error| error.to_string())?;
        Ok(rows.into_iter().map(|row| (row.x, row.y)).collect())
    }

    #[test]
    fn all_forms_have_the_same_cells() {
        for text in [
            "# a source; with, marks\nn,hops\n16,2.5\n  \n64,\n",
            "sep=;\r\nN;Hops\r\n16;2,5\r\n64;\r\n;\r\n",
            "Figure 10,\nn,hops,\n16,2.5,\n64,n/a,\n",
            "n,hops\n16,2.5 %\n",
            "n\thops\n16\t2.5\n64\t\n",
            "\"n\", \"hops\"\n16, \"2,5\"\n64,\"\"",
        ] {
            assert_eq!(hops(text).unwrap(), [("16".to_owned(), 2.5)], "{text}");
        }
    }

    #[test]
    fn doubtful_rows_are_refused_with_their_line() {
        for (text, reported) in [
            ("n,hops\n16,2,5\n", "2: row: has 3 fields where the first row has 2"),
            ("n;hops\n1;7\n2;1,024\n", "3: value `1,024`: may have thousands or decimals"),
            ("n,hops\n16,many\n", "2: column `hops`: `many` is not a number"),
            ("n;hops\n16;6 000,25\n", "2: column `hops`: `6 000,25` is not a number: write it without"),
            ("n,hops\n,2\n", "2: column `n`: is empty, but `hops` has a value"),
            ("n,path\n16,2\n", "1: columns: none is called `hops`: they are `n`, `path`"),
            ("n,hops,hops\n16,2,3\n", "1: columns: several are called `hops`"),
            ("# nothing\n", "1: table: has no rows"),
        ] {
            let error = hops(text).unwrap_err();
            assert!(error.starts_with(reported), "{text}: {error}");
        }
    }

    #[test]
    fn the_note_names_the_columns_that_count() {
        let factor = |name: &str| (name == "app").then(|| name.to_owned());
        let (rows, note) =
            read("app,n,source,hops\nchord,16,paper,2\nchord,64,,NA\n", ["n", "hops"], None, factor).unwrap();
        assert_eq!(rows[0].levels, [("app".to_owned(), "chord".to_owned())].into());
        assert_eq!(note, "`hops` by `n` and `app`; 1 value; 1 row without a value; not used: `source`");
    }
}
