//! Writes the numbers of a chart as tidy CSV: a row for each point.

use crate::text::spreadsheet_text;
use crate::{BOX_PERCENTILES, Chart, Source, Style};

/// The headers of the CSV. No two are the same, and the names of the axes keep theirs before the later ones.
pub struct Columns {
    pub panel: String,
    pub line: String,
    pub x: String,
    pub y: String,
    pub margin: String,
    pub n: String,
    pub source: String,
    pub x_margin: String,
    pub along: String,
    pub spread: [String; 2],
    pub percentiles: [String; 4],
}

impl Source {
    /// The value in the column `source`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Source::Measured => "measured",
            Source::Values => "reference",
            Source::Formula => "formula",
        }
    }
}

impl Chart {
    pub(crate) fn columns(&self) -> Columns {
        let mut taken: Vec<String> = Vec::new();
        let mut unique = |name: &str| {
            let mut name = spreadsheet_text(name);
            // DuckDB does not distinguish letters by their case.
            while taken.iter().any(|earlier| earlier.eq_ignore_ascii_case(&name)) {
                name.push('_');
            }
            taken.push(name.clone());
            name
        };
        Columns {
            x: unique(&self.x.name),
            y: unique(&self.y.name),
            along: unique(&self.along),
            panel: unique("panel"),
            line: unique("line"),
            margin: unique("margin"),
            n: unique("n"),
            source: unique("source"),
            x_margin: unique("x_margin"),
            spread: ["lowest", "highest"].map(&mut unique),
            percentiles: BOX_PERCENTILES.map(|percent| unique(&format!("p{percent}"))),
        }
    }

    /// The points and their margins, with all digits.
    pub fn csv(&self) -> Vec<u8> {
        self.csv_without(4, false)
    }

    /// The same with everything else that the chart shows of a point.
    pub fn tidy_csv(&self) -> Vec<u8> {
        self.csv_without(if self.along.is_empty() { 2 } else { 0 }, self.has_spread())
    }

    /// Leaves out the last columns, and can add the spread instead. Boxes always have their percentiles.
    fn csv_without(&self, left_out: usize, adds_spread: bool) -> Vec<u8> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        let first = usize::from(self.panels.len() <= 1);
        let mut write = |cells: [String; 9], spread: [String; 2], percentiles: [String; 4]| {
            let spread = spread.iter().filter(|_| adds_spread);
            let percentiles = percentiles.iter().filter(|_| self.style == Style::Boxes);
            writer
                .write_record(cells[first..cells.len() - left_out].iter().chain(spread).chain(percentiles))
                .expect("writing into memory does not fail");
        };
        let Columns { panel, line, x, y, margin, n, source, x_margin, along, spread, percentiles } =
            self.columns();
        write([panel, line, x, y, margin, n, source, x_margin, along], spread, percentiles);
        let optional = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
        for panel in &self.panels {
            for line in &panel.lines {
                for point in &line.points {
                    let category = self.categories.get(point.x as usize);
                    write(
                        [
                            spreadsheet_text(&panel.name),
                            spreadsheet_text(&line.name),
                            category.map_or_else(|| point.x.to_string(), |name| spreadsheet_text(name)),
                            point.y.to_string(),
                            optional(point.margin),
                            point.n.map(|n| n.to_string()).unwrap_or_default(),
                            line.source.name().to_owned(),
                            optional(point.x_margin),
                            spreadsheet_text(point.label.as_deref().unwrap_or_default()),
                        ],
                        [0, 1].map(|end| optional(point.spread.map(|ends| ends[end]))),
                        [0, 1, 2, 3].map(|at| optional(point.percentiles.map(|all| all[at]))),
                    );
                }
            }
        }
        writer.into_inner().expect("writing into memory does not fail")
    }
}
