//! A small table whose first row names its columns, as people type it and spreadsheets save it. `#` begins a comment line. Pure.

use splay_model::table::{
    DecimalMarks, Separator, declared_separator, is_empty_row, number, numbered_lines, spreadsheet_error,
};

/// The number of a line, and what is wrong with it.
pub type WrongLine = (u32, String);

/// The cells of a table.
#[derive(Debug)]
pub struct NamedColumns<'a> {
    /// The cells of the first row.
    pub names: Vec<&'a str>,
    /// The other rows with the numbers of their lines. Each has a cell for each name.
    pub rows: Vec<(u32, Vec<&'a str>)>,
    separator: Separator,
}

impl<'a> NamedColumns<'a> {
    /// Splits a text into cells. The first row shows the separator.
    pub fn parse(text: &'a str) -> Result<NamedColumns<'a>, WrongLine> {
        let is_comment = |line: &str| line.starts_with('#') && spreadsheet_error(line).is_none();
        let mut lines = numbered_lines(text).filter(|(_, line)| {
            !is_empty_row(line) && !is_comment(line) && declared_separator(line).is_none()
        });
        let (_, heading) = lines.next().ok_or((1, "the table is empty".to_owned()))?;
        let separator = Separator::of(heading);
        let split = |line| {
            let mut cells = Vec::new();
            separator.split(line, &mut cells);
            cells
        };
        let names = split(heading);
        let rows: Vec<_> = lines.map(|(number, line)| (number, split(line))).collect();
        if let Some((line, cells)) = rows.iter().find(|(_, cells)| cells.len() != names.len()) {
            return Err((
                *line,
                format!("the row has {} cells, and the heading {}", cells.len(), names.len()),
            ));
        }
        Ok(NamedColumns { names, rows, separator })
    }

    /// Finds a column. Upper and lower case count only where they tell two columns apart.
    pub fn column(&self, name: &str) -> Option<usize> {
        let exact = self.names.iter().position(|own| *own == name);
        exact.or_else(|| self.names.iter().position(|own| own.eq_ignore_ascii_case(name)))
    }

    /// The cells of a column. Numbers have a decimal point in place of a comma. Fails if a mark may as well separate thousands.
    pub fn cells(&self, column: usize) -> Result<Vec<String>, WrongLine> {
        let mut marks = DecimalMarks::new(self.separator);
        let mut cells = Vec::new();
        for (line, row) in &self.rows {
            let cell = row[column];
            if number(cell).is_some() {
                marks.add(*line, cell);
                cells.push(cell.replace(',', "."));
            } else {
                cells.push(cell.replace("\"\"", "\""));
            }
        }
        match marks.doubt(false) {
            Some((line, cell, question)) => Err((line, format!("`{cell}` {question}"))),
            None => Ok(cells),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hops(text: &str) -> Result<Vec<String>, WrongLine> {
        let table = NamedColumns::parse(text)?;
        table.cells(table.column("hops").expect("the column"))
    }

    #[test]
    fn all_forms_have_the_same_cells() {
        for text in [
            "# a source; with, marks\nn,hops\n16,2.5\n  \n64,\n",
            "sep=;\r\nN;Hops\r\n16;2,5\r\n64;\r\n;\r\n",
            "n\thops\n16\t2.5\n64\t\n",
            "\"n\", \"hops\"\n16, \"2,5\"\n64,\"\"",
        ] {
            assert_eq!(hops(text).unwrap(), ["2.5", ""], "{text}");
        }
    }

    #[test]
    fn doubtful_rows_are_refused_with_their_line() {
        assert_eq!(hops("n,hops\n16,2,5\n"), Err((2, "the row has 3 cells, and the heading 2".to_owned())));
        let (line, message) = hops("n;hops\n1;7\n2;1,024\n").unwrap_err();
        assert!(line == 3 && message.contains("thousands or decimals"), "{message}");
        assert_eq!(hops("# nothing\n"), Err((1, "the table is empty".to_owned())));
    }
}
