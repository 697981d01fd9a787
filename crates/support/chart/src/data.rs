//! Writes the numbers of a chart as tidy CSV: a row for each point, and one without a value for each [`Lack`] that has no point.

use crate::text::spreadsheet_text;
use crate::{BOX_PERCENTILES, Chart, Lack, Line, Point, Source, Style};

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
    pub lacks: String,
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
            lacks: unique("lacks"),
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
        let has_lacks = self.lacks().next().is_some();
        let mut write = |cells: [String; 9], spread: [String; 2], percentiles: [String; 4], lacks: String| {
            let mut row = cells[first..cells.len() - left_out].to_vec();
            if adds_spread {
                row.extend(spread);
            }
            if self.style == Style::Boxes {
                row.extend(percentiles);
            }
            if has_lacks {
                row.push(lacks);
            }
            writer.write_record(row).expect("writing into memory does not fail");
        };
        let Columns { panel, line, x, y, margin, n, source, x_margin, along, spread, percentiles, lacks } =
            self.columns();
        write([panel, line, x, y, margin, n, source, x_margin, along], spread, percentiles, lacks);
        let optional = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
        let x_text = |x: f64| match self.categories.get(x as usize) {
            Some(name) => spreadsheet_text(name),
            None => x.to_string(),
        };
        for panel in &self.panels {
            for line in &panel.lines {
                for (point, lack) in rows(line) {
                    let x = point.map(|point| point.x).or(lack.and_then(|lack| lack.x));
                    let n = point.map_or(lack.map(|lack| lack.n), |point| point.n);
                    let level = point.and_then(|point| point.label.as_deref());
                    let level = level.or(lack.and_then(|lack| lack.level.as_deref()));
                    write(
                        [
                            spreadsheet_text(&panel.name),
                            spreadsheet_text(&line.name),
                            x.map(x_text).unwrap_or_default(),
                            optional(point.map(|point| point.y)),
                            optional(point.and_then(|point| point.margin)),
                            n.map(|n| n.to_string()).unwrap_or_default(),
                            line.source.name().to_owned(),
                            optional(point.and_then(|point| point.x_margin)),
                            spreadsheet_text(level.unwrap_or_default()),
                        ],
                        [0, 1].map(|end| optional(point.and_then(|point| Some(point.spread?[end])))),
                        [0, 1, 2, 3].map(|at| optional(point.and_then(|point| Some(point.percentiles?[at])))),
                        lack.map(|lack| lack.text.clone()).unwrap_or_default(),
                    );
                }
            }
        }
        writer.into_inner().expect("writing into memory does not fail")
    }
}

/// The points of a line, each with what it lacks, and in their places the lacks that have no point. Lacks are sorted as points are.
fn rows(line: &Line) -> Vec<(Option<&Point>, Option<&Lack>)> {
    let of_line = line.lacks.iter().find(|lack| lack.is_of_whole_line());
    let mut lacks = line.lacks.iter().filter(|lack| !lack.is_of_whole_line()).peekable();
    let mut rows = Vec::new();
    for point in &line.points {
        while let Some(earlier) = lacks.next_if(|lack| lack.x.is_some_and(|x| x < point.x)) {
            rows.push((None, Some(earlier)));
        }
        rows.push((Some(point), lacks.next_if(|lack| lack.x == Some(point.x)).or(of_line)));
    }
    rows.extend(lacks.map(|lack| (None, Some(lack))));
    if rows.is_empty() && of_line.is_some() {
        rows.push((None, of_line));
    }
    rows
}
