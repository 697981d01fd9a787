//! Prints tables as text, Markdown, LaTeX, HTML and CSV. A cell is text in each of them, whatever characters it has.
//!
//! The column `n` has the number of runs behind the means of a row. If some of a cell's runs haven't been made yet, its mean has its
//! own: `2.51 ± 0.12 (n = 3)`.
//!
//! The formats:
//!
//! * `text` (default): columns with aligned decimal points.
//! * `markdown`: the same cells as in LaTeX and in the report.
//! * `latex`: a `tabular` with aligned decimal points, which needs no package. It has Latin letters with
//!   common accents, Greek letters and the usual symbols. Other characters become `[U+5E73]`, with a message.
//! * `tidy`: one CSV table of plain numbers with all digits. Each mean has three columns: `NAME`,
//!   `NAME.margin` and `NAME.n`. If any cell is incomplete, `NAME.lacks` follows.
//! * `csv`: a `[[table]]` as with `tidy`; the summary with the cells of `text`.
//!
//! In `markdown`, `latex` and the report, a column of bytes is scaled by a decimal prefix, which its heading shows.
//! Except in CSV, so is any column whose means are all a million or more, or (outside the summary as `text`) all below 0.001:
//! `goodput (10⁶)`.
//!
//! In the CSV of tables and plots, a text that a spreadsheet would run as a formula has a quote before it:
//! `'=2+2`.
//!
//! The digits:
//!
//! * a mean with a margin: two significant digits of the margin; the mean ends at the same place; `0.99961 ±
//!   0.00043`, `12300 ± 1200`.
//! * the same in the summary as `text` or `csv`: four significant digits each; the mean reaches at least the
//!   margin's first digit; `0.99996 ± 0.00002196`.
//! * a mean on which all runs agree: six significant digits; `2.66667 ± 0`.
//! * a value without a margin: four significant digits, and all before the point; `2.667`, `33333`.
//!
//! In the last two cases, a decimal of up to eight digits is printed exactly. A value near 1 or 100 gets the
//! digits that show the difference.

mod align;
mod latex;

use std::ops::Range;

use clap::ValueEnum;
use splay_chart::{one_line, spreadsheet_text};
use splay_overlay_svg::svg::escape;
use unicode_width::UnicodeWidthStr;

pub use align::MISSING;
use align::{Column, Piece};

/// The first row is the header.
pub type Rows = Vec<Vec<String>>;

/// How a table is printed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Aligned columns.
    #[default]
    Text,
    Markdown,
    /// A `tabular` for a paper.
    Latex,
    /// The summary's cells as CSV; a `[[table]]` is printed as with tidy.
    Csv,
    /// CSV of plain numbers, with separate columns for mean, margin and n.
    Tidy,
}

impl Format {
    pub fn is_csv(self) -> bool {
        matches!(self, Format::Csv | Format::Tidy)
    }
}

/// Cells, and headings above groups of columns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Table {
    /// Each heading with the number of its columns, from the first column on. Empty: the table has no groups.
    pub groups: Vec<(String, usize)>,
    pub rows: Rows,
}

impl From<Rows> for Table {
    fn from(rows: Rows) -> Table {
        Table { groups: Vec::new(), rows }
    }
}

impl Table {
    pub fn print(&self, format: Format) -> String {
        match format {
            Format::Text => aligned(&self.with_one_header()),
            Format::Markdown => markdown(&self.with_one_header()),
            Format::Latex => latex::tabular(self),
            Format::Csv | Format::Tidy => csv(&self.with_one_header()),
        }
    }

    /// Divides a table without groups into parts that are at most `width` characters wide as text. Each part repeats the first
    /// `repeated` columns, and has at least one other.
    pub fn divided(&self, repeated: usize, width: usize) -> Vec<Table> {
        let part = |columns: Range<usize>| {
            let cells = |row: &Vec<String>| [&row[..repeated], &row[columns.clone()]].concat();
            Table::from(self.rows.iter().map(cells).collect::<Rows>())
        };
        let fits = |columns| aligned(&part(columns).rows).lines().all(|line| line.width() <= width);
        let (mut parts, mut start, count) = (Vec::new(), repeated, self.rows[0].len());
        while start < count {
            let end = (start + 2..=count).take_while(|end| fits(start..*end)).last().unwrap_or(start + 1);
            parts.push(part(start..end));
            start = end;
        }
        parts
    }

    /// Says which characters the table lacks in LaTeX.
    pub fn latex_warning(&self) -> Option<String> {
        let texts = self.groups.iter().map(|(heading, _)| heading).chain(self.rows.iter().flatten());
        let missing = latex::missing_characters(texts);
        (!missing.is_empty()).then(|| {
            format!("pdflatex lacks the characters {missing}; the LaTeX table has their Unicode numbers")
        })
    }

    pub fn html(&self) -> String {
        let group = |(heading, span): &(String, usize)| {
            format!("<th colspan=\"{span}\">{}</th>", escape(&one_line(heading)))
        };
        let groups: String = self.groups.iter().map(group).collect();
        let columns = align::columns(&self.rows);
        let row = |at: usize| {
            let tag = if at == 0 { "th" } else { "td" };
            let cell = |column: &Column| align::join(&column.cells[at], escape, typographic_spaces);
            columns.iter().map(|column| format!("<{tag}>{}</{tag}>", cell(column))).collect::<String>()
        };
        let rows = std::iter::once(groups).chain((0..self.rows.len()).map(row));
        let rows = rows.filter(|cells| !cells.is_empty()).map(|cells| format!("<tr>{cells}</tr>\n"));
        format!("<table>\n{}</table>\n", rows.collect::<String>())
    }

    /// The rows, with the heading of its group in the header of each column.
    pub fn with_one_header(&self) -> Rows {
        let mut rows = self.rows.clone();
        let groups = self.groups.iter().flat_map(|(heading, span)| std::iter::repeat_n(heading, *span));
        for (header, group) in rows.iter_mut().take(1).flatten().zip(groups) {
            let parts = [group.as_str(), header.as_str()].into_iter().filter(|part| !part.is_empty());
            *header = parts.collect::<Vec<_>>().join(": ");
        }
        rows
    }
}

/// Columns as wide as they need, with the decimal points of numbers below each other.
pub fn aligned(rows: &[Vec<String>]) -> String {
    let mut lines = vec![Vec::new(); rows.len()];
    for column in align::columns(rows) {
        let text = |cell: &Vec<Piece>| align::join(cell, str::to_owned, |room| " ".repeat(room.width()));
        let cells: Vec<String> = column.cells.iter().map(text).collect();
        let width = cells.iter().map(|cell| cell.width()).max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(cells) {
            line.push(" ".repeat(width - cell.width()) + &cell);
        }
    }
    lines.iter().map(|cells| format!("{}\n", cells.join("  ").trim_end())).collect()
}

/// Spaces as wide as the digits and points of a text.
fn typographic_spaces(room: &str) -> String {
    room.chars()
        .map(|character| if matches!(character, '.' | ' ') { '\u{2008}' } else { '\u{2007}' })
        .collect()
}

fn markdown(rows: &Rows) -> String {
    let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let mut lines = rows.iter().map(|row| line(row.iter().map(|cell| markdown_text(cell)).collect()));
    let header = lines.next().unwrap_or_default();
    let rule = |column: &Column| if column.has_numbers { "---:" } else { ":---" }.to_owned();
    header + &line(align::columns(rows).iter().map(rule).collect()) + &lines.collect::<String>()
}

fn markdown_text(text: &str) -> String {
    let characters: Vec<char> = one_line(text).chars().collect();
    let is_letter =
        |at: Option<usize>| at.and_then(|at| characters.get(at)).is_some_and(|one| one.is_alphanumeric());
    let escaped = |(at, &character): (usize, &char)| match character {
        // Within a word it emphasises nothing.
        '_' if is_letter(at.checked_sub(1)) && is_letter(Some(at + 1)) => character.to_string(),
        '\\' | '|' | '`' | '*' | '_' | '[' | '<' | '&' | '~' | '$' => format!("\\{character}"),
        _ => character.to_string(),
    };
    characters.iter().enumerate().map(escaped).collect()
}

fn csv(rows: &Rows) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        let cells = row.iter().map(|cell| spreadsheet_text(cell));
        writer.write_record(cells).expect("writing into memory does not fail");
    }
    let text = writer.into_inner().expect("writing into memory does not fail");
    String::from_utf8(text).expect("the cells are texts")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table<const N: usize>(rows: &[[&str; N]]) -> Table {
        Table::from(rows.iter().map(|row| row.map(str::to_owned).to_vec()).collect::<Rows>())
    }

    #[test]
    fn decimal_points_are_aligned() {
        let table =
            table(&[["size", "delay"], ["2.5", "-3.25 ± 0.50"], ["10", "120 ± 14 (n = 2)"], ["平", "-"]]);
        let lines = [
            "size                        delay",
            " 2.5   -3.25 ±  0.50",
            "10    120    ± 14    (n = 2)",
            "  平    -",
        ];
        assert_eq!(table.print(Format::Text).lines().skip(1).collect::<Vec<_>>(), lines[1..]);
        let latex = table.print(Format::Latex);
        assert!(
            latex.contains("10\\phantom{.0} & 120\\phantom{.00} $\\pm$ 14\\phantom{.00} ($n$ = 2)"),
            "{latex}"
        );
    }

    #[test]
    fn each_format_keeps_the_text() {
        let table = table(&[["list_size", "<a|*b*>"], ["[0,10)", "-3"], ["=2+2\nα ≤ 5%", "4"]]);
        assert_eq!(
            table.print(Format::Text),
            "   list_size  <a|*b*>\n      [0,10)       -3\n=2+2; α ≤ 5%        4\n"
        );
        assert_eq!(
            table.print(Format::Markdown),
            "| list_size | \\<a\\|\\*b\\*> |\n| :--- | ---: |\n| \\[0,10) | -3 |\n| =2+2; α ≤ 5% | 4 |\n"
        );
        assert_eq!(
            table.print(Format::Latex),
            "\\begin{tabular}{lr}\n  \\hline\n  list\\_size & $<$a$|${*}b{*}$>$ \\\\\n  \\hline\n  {[}0,10) & $-$3 \\\\\n  \
             =2+2; $\\alpha$ $\\leq$ 5\\% & 4 \\\\\n  \\hline\n\\end{tabular}\n"
        );
        assert_eq!(table.print(Format::Csv), "list_size,<a|*b*>\n\"[0,10)\",-3\n\"'=2+2\nα ≤ 5%\",4\n");
        assert!(table.html().contains("<tr><th>list_size</th><th>&lt;a|*b*&gt;</th></tr>\n"));
        assert_eq!(table.latex_warning(), None);
    }

    #[test]
    fn groups_stand_above_their_columns() {
        let groups = vec![(String::new(), 1), ("push".to_owned(), 2)];
        let table = Table { groups, ..table(&[["size", "hops", "bytes"], ["1", "2", "3"]]) };
        assert_eq!(table.print(Format::Csv), "size,push: hops,push: bytes\n1,2,3\n");
        assert!(
            table
                .print(Format::Latex)
                .contains("   & \\multicolumn{2}{c}{push} \\\\\n  \\cline{2-3}\n  size &")
        );
        assert!(table.html().contains("<th colspan=\"2\">push</th>"));
    }
}
