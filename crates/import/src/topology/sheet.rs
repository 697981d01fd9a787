//! The lines of a table of latencies, its separator, and what comments declare about its values. `layout` finds out where
//! the values are.

use super::TopologyError;
use super::columns::name_ends;
use super::heading::{Heading, Quantity};
use splay_model::quantity::unit_seconds;
use splay_model::table::{
    Separator, declared_separator, is_empty_row, is_missing, measured, number, numbered_lines,
    spreadsheet_error,
};

/// The lines with values or names.
pub(super) struct Sheet<'a> {
    pub lines: Vec<(u32, &'a str)>,
    pub separator: Separator,
    pub declared: Declared,
}

/// Statements of comments and of the corner of a square.
#[derive(Debug, Default, Clone, PartialEq)]
pub(super) struct Declared {
    /// Seconds of one unit.
    pub unit: Option<f64>,
    pub round_trip: Option<bool>,
    /// The column with latencies.
    pub column: Option<String>,
}

impl Declared {
    /// Adds a statement, which must not contradict the others.
    pub fn add(&mut self, unit: Option<f64>, round_trip: Option<bool>) -> Result<(), &'static str> {
        if self.unit.zip(unit).is_some_and(|(known, other)| known != other) {
            return Err("names another unit than a line before: which one is right?");
        }
        if self.round_trip.zip(round_trip).is_some_and(|(known, other)| known != other) {
            return Err(
                "contradicts a line before: are the values round trips (`# rtt`) or not (`# one way`)?",
            );
        }
        self.unit = self.unit.or(unit);
        self.round_trip = self.round_trip.or(round_trip);
        Ok(())
    }

    /// Milliseconds one way that the value 1 stands for. A value can have a unit of its own.
    pub fn factor(&self, own_unit: Option<f64>) -> f64 {
        own_unit.or(self.unit).unwrap_or(1e-3) * if self.round_trip == Some(true) { 500.0 } else { 1000.0 }
    }
}

/// Whether a heading or comment says that values are round trips.
pub(super) fn round_trip(heading: &Heading) -> Option<bool> {
    match heading.quantity {
        Some(Quantity::RoundTrip) => Some(true),
        Some(Quantity::OneWay) => Some(false),
        _ => None,
    }
}

pub(super) fn is_name(cell: &str) -> bool {
    !is_missing(cell) && measured(cell).is_none()
}

impl<'a> Sheet<'a> {
    pub fn read(text: &'a str, warnings: &mut Vec<TopologyError>) -> Result<Sheet<'a>, TopologyError> {
        let mut sheet =
            Sheet { lines: Vec::new(), separator: Separator::Blanks, declared: Declared::default() };
        let (mut separator, mut comments) = (None, Vec::new());
        for (number, line) in numbered_lines(text) {
            let line = line.trim_start_matches('\u{feff}');
            if let Some(error) = spreadsheet_error(line) {
                let problem = "is an error of a spreadsheet, not a value";
                return Err(TopologyError::new(number, format!("`{error}`"), problem));
            }
            if number == 1
                && let Some(declared) = declared_separator(line)
            {
                separator = Some(declared);
                continue;
            }
            match line.trim().strip_prefix('#').filter(|_| !is_missing(first_word(line))) {
                Some(comment) => comments.push((number, comment.trim())),
                None if is_empty_row(line) => {}
                None => sheet.lines.push((number, line)),
            }
        }
        // NumPy writes the heading as a comment.
        if let Some(heading) = comments.iter().position(|comment| sheet.is_heading(*comment)) {
            sheet.lines.insert(0, comments.remove(heading));
        }
        for (number, comment) in comments {
            sheet.declare(number, comment, "comment", warnings)?;
        }
        if sheet.lines.first().is_some_and(|(_, line)| line.trim_start().starts_with("topology ")) {
            sheet.lines.retain(|(_, line)| line.trim_start().starts_with(|c: char| c.is_ascii_digit()));
            sheet.separator = Separator::CommasAndBlanks;
            sheet.declared.unit = Some(1e-6);
        } else {
            // The longest of these has the most separators: a triangle begins or ends with a single value.
            let samples = [0, 1, 2, sheet.lines.len().saturating_sub(1)];
            let samples: Vec<&str> =
                samples.iter().filter_map(|&row| Some(sheet.lines.get(row)?.1)).collect();
            sheet.separator = separator.unwrap_or_else(|| Separator::of_table(&samples));
        }
        if sheet.lines.is_empty() {
            return Err(TopologyError::new(None, "latency matrix", "has no line with numbers"));
        }
        sheet.drop_title(warnings)?;
        sheet.drop_last_separators();
        Ok(sheet)
    }

    /// Whether a comment above the first line names its columns.
    fn is_heading(&self, (number, comment): (u32, &str)) -> bool {
        let Some((first, line)) = self.lines.first().filter(|(first, _)| number < *first) else {
            return false;
        };
        let separator = Separator::of(line);
        let (mut names, mut cells) = (Vec::new(), Vec::new());
        separator.split(comment, &mut names);
        separator.split(line, &mut cells);
        number + 1 == *first && names.len() > 2 && names.len() == cells.len() && name_ends(&names)
    }

    /// Some programs end each line with a separator. That is no further column.
    fn drop_last_separators(&mut self) {
        let Separator::Character(separator) = self.separator else { return };
        let trimmed = |line: &'a str| line.trim_end_matches([' ', '\r']).strip_suffix(separator);
        let ends = self.lines.iter().all(|(_, line)| trimmed(line).is_some());
        if ends && self.cells(0).len() > self.lines.len() {
            for (_, line) in &mut self.lines {
                *line = trimmed(line).unwrap_or(line);
            }
        }
    }

    /// A title above a table is a comment.
    fn drop_title(&mut self, warnings: &mut Vec<TopologyError>) -> Result<(), TopologyError> {
        if self.lines.len() < 3 {
            return Ok(());
        }
        let [first, second, third] = [0, 1, 2].map(|row| self.cells(row));
        let mut filled = first.iter().filter(|cell| !cell.is_empty());
        let alone = filled.next().filter(|_| filled.next().is_none() || self.separator == Separator::Blanks);
        let is_title = alone.is_some_and(|cell| is_name(cell))
            && second.len() > 2
            && second.len() == third.len()
            && (first.len() == 1 || first.iter().any(|cell| cell.is_empty()));
        if is_title {
            let (line, title) = self.lines.remove(0);
            self.declare(line, title.trim_matches([',', ';', '\t', ' ', '"']), "title", warnings)?;
        }
        Ok(())
    }

    /// Applies what a text says about the values: `rtt`, `unit: us`, `round trips in microseconds`, `column avg`. Warns if it
    /// seems to say something among words that are not understood.
    fn declare(
        &mut self,
        line: u32,
        text: &str,
        element: &str,
        warnings: &mut Vec<TopologyError>,
    ) -> Result<(), TopologyError> {
        let text = text.trim();
        if let Some(column) = text.strip_prefix("column ").or_else(|| text.strip_prefix("column: ")) {
            self.declared.column = Some(column.trim().trim_matches(['"', '`', '\'']).to_owned());
            return Ok(());
        }
        let heading = Heading::parse(text);
        let words = &heading.words;
        let follows = |introduction: &[&str]| {
            let at = words.iter().position(|word| introduction.contains(&word.as_str()))?;
            words[at + 1..].iter().find(|word| !["is", "are", "of", "in", "all"].contains(&word.as_str()))
        };
        let named = follows(&["unit", "units"]);
        if let Some(unit) = named.filter(|unit| {
            words[0].starts_with("unit") && unit_seconds(unit).is_none() && Heading::parse(unit).unknown > 0
        }) {
            let problem = format!("`{unit}` is not a unit of time such as ms or us");
            return Err(TopologyError::new(line, "unit", problem));
        }
        let in_brackets = heading.unit.filter(|_| text.contains(['(', '[']));
        let clear = named.or_else(|| follows(&["in"])).and_then(|word| unit_seconds(word)).or(in_brackets);
        let has_number = words.iter().any(|word| word.bytes().all(|byte| byte.is_ascii_digit()));
        let is_prose = heading.unknown > 0
            || heading.is_other
            || heading.is_place
            || heading.end.is_some()
            || has_number;
        let (unit, trips) = match (clear, is_prose) {
            (Some(unit), _) => (Some(unit), round_trip(&heading)),
            (None, false) => (heading.unit, round_trip(&heading)),
            (None, true) => (None, None),
        };
        self.declared
            .add(unit, trips)
            .map_err(|problem| TopologyError::new(line, format!("{element} `{text}`"), problem))?;
        // `60 s` is no unit of the values.
        let mentions = heading.unit.is_some_and(|unit| unit != 1e-3) && !has_number;
        if (unit, trips) == (None, None) && (mentions || round_trip(&heading).is_some()) {
            let problem = "has no effect. Write `# rtt` for round trips, `# unit us` for microseconds";
            warnings.push(TopologyError::new(line, format!("{element} `{text}`"), problem));
        }
        Ok(())
    }

    /// Applies the heading above the names of the rows, such as `rtt (ms)`.
    pub fn declare_corner(&mut self, corner: &str) -> Result<(), TopologyError> {
        let (line, heading) = (self.lines[0].0, Heading::parse(corner));
        let wrong = |problem: String| TopologyError::new(line, format!("heading `{corner}`"), problem);
        if let Some(unit) = heading.unknown_unit.as_ref().filter(|_| heading.is_latency()) {
            return Err(wrong(format!("`{unit}` is not a unit of time such as ms, us or s")));
        }
        let is_latency = heading.quantity.is_some() && !heading.is_other;
        let (unit, trips) =
            (heading.unit.filter(|_| is_latency), round_trip(&heading).filter(|_| is_latency));
        self.declared.add(unit, trips).map_err(|problem| wrong(problem.to_owned()))
    }

    pub fn split(&self, line: &'a str, cells: &mut Vec<&'a str>) {
        self.separator.split(line, cells);
    }

    /// The first cell of a line.
    pub fn first(&self, line: &'a str) -> &'a str {
        self.separator.first(line)
    }

    pub fn cells(&self, row: usize) -> Vec<&'a str> {
        let mut cells = Vec::new();
        self.separator.split(self.lines[row].1, &mut cells);
        cells
    }

    /// Whether the delay of each place to itself is 0 or missing. `column` gives its column in a row.
    pub fn has_diagonal(&self, heading: bool, column: impl Fn(usize, usize) -> usize) -> bool {
        (usize::from(heading)..self.lines.len()).enumerate().all(|(row, line)| {
            let cells = self.cells(line);
            let own = cells.get(column(row, cells.len()));
            own.is_some_and(|cell| is_missing(cell) || number(cell) == Some(0.0))
        })
    }
}

fn first_word(line: &str) -> &str {
    line.trim_start_matches([' ', '"']).split([',', ';', '\t', ' ', '"']).next().unwrap_or_default()
}
