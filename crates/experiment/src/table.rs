//! Tables of results as text, Markdown, LaTeX and CSV.

use clap::ValueEnum;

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
    Csv,
}

impl Format {
    pub fn print(self, rows: &Rows) -> String {
        match self {
            Format::Text => aligned(rows),
            Format::Markdown => markdown(rows),
            Format::Latex => latex(rows),
            Format::Csv => csv(rows),
        }
    }
}

/// Columns as wide as they need, numbers to the right.
pub fn aligned(rows: &[Vec<String>]) -> String {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:>width$}"));
        cells.collect::<Vec<_>>().join("  ") + "\n"
    };
    rows.iter().map(line).collect()
}

fn markdown(rows: &Rows) -> String {
    let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let mut lines = rows.iter().map(|row| line(row.iter().map(|cell| cell.replace('|', "\\|")).collect()));
    let header = lines.next().unwrap_or_default();
    let columns = rows.first().map_or(0, Vec::len);
    header + &line(vec!["---:".to_owned(); columns]) + &lines.collect::<String>()
}

fn latex(rows: &Rows) -> String {
    let columns = rows.first().map_or(0, Vec::len);
    let line = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().map(|cell| escaped(cell)).collect();
        format!("  {} \\\\\n", cells.join(" & "))
    };
    let mut lines = rows.iter().map(line);
    let header = lines.next().unwrap_or_default();
    format!(
        "\\begin{{tabular}}{{{}}}\n  \\hline\n{header}  \\hline\n{}  \\hline\n\\end{{tabular}}\n",
        "r".repeat(columns),
        lines.collect::<String>()
    )
}

/// Text as LaTeX prints it.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        match letter {
            '&' | '%' | '$' | '#' | '_' | '{' | '}' => escaped.extend(['\\', letter]),
            '\\' => escaped += "\\textbackslash{}",
            '|' => escaped += "\\textbar{}",
            '~' => escaped += "\\textasciitilde{}",
            '^' => escaped += "\\textasciicircum{}",
            '<' => escaped += "$<$",
            '>' => escaped += "$>$",
            '±' => escaped += "$\\pm$",
            letter => escaped.push(letter),
        }
    }
    // A minus, not a hyphen.
    match escaped.strip_prefix('-') {
        Some(rest) if rest.starts_with(|letter: char| letter.is_ascii_digit()) => format!("$-${rest}"),
        _ => escaped,
    }
}

fn csv(rows: &Rows) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    rows.iter().for_each(|row| writer.write_record(row).expect("writing into memory does not fail"));
    let text = writer.into_inner().expect("writing into memory does not fail");
    String::from_utf8(text).expect("the cells are texts")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_keeps_the_text() {
        let rows: Rows =
            [["loss", "a|b"], ["5%", "-3 ± 0.5"]].map(|row| row.map(str::to_owned).to_vec()).to_vec();
        assert_eq!(Format::Text.print(&rows), "loss       a|b\n  5%  -3 ± 0.5\n");
        assert_eq!(Format::Markdown.print(&rows), "| loss | a\\|b |\n| ---: | ---: |\n| 5% | -3 ± 0.5 |\n");
        let latex = "\\begin{tabular}{rr}\n  \\hline\n  loss & a\\textbar{}b \\\\\n  \\hline\n  5\\% & $-$3 $\\pm$ 0.5 \\\\\n  \\hline\n\\end{tabular}\n";
        assert_eq!(Format::Latex.print(&rows), latex);
        assert_eq!(Format::Csv.print(&rows), "loss,a|b\n5%,-3 ± 0.5\n");
    }
}
