//! The values of a table of latencies: numbers with or without units, decimal commas, and cells without a value.

use super::TopologyError;
use super::sheet::Declared;
use splay_model::table::{DecimalMarks, Separator, is_missing, measured};

/// A cell and its line.
type Place = Option<(u32, String)>;

/// Turns cells into milliseconds one way, and notices what could be read in two ways.
pub(super) struct CellReader {
    declared: Declared,
    /// Cells with a unit and without one, if the table declares none.
    with_unit: bool,
    without_unit: Place,
    marks: DecimalMarks,
    /// The least and the greatest value that is not 0.
    range: (f64, f64),
}

impl CellReader {
    pub fn new(declared: Declared, separator: Separator) -> CellReader {
        CellReader {
            declared,
            with_unit: false,
            without_unit: None,
            marks: DecimalMarks::new(separator),
            range: (f64::MAX, 0.0),
        }
    }

    /// Parses a cell; `NaN`: its value is missing.
    pub fn read(
        &mut self,
        line: u32,
        element: impl Fn() -> String,
        text: &str,
    ) -> Result<f32, TopologyError> {
        self.read_with_unit(line, element, text, None)
    }

    /// Parses a cell whose unit, in seconds, may be in another one.
    pub fn read_with_unit(
        &mut self,
        line: u32,
        element: impl Fn() -> String,
        text: &str,
        other_unit: Option<f64>,
    ) -> Result<f32, TopologyError> {
        const LOST: [&str; 6] = ["timeout", "timed out", "unreachable", "lost", "fail", "failed"];
        let (number, unit) = match measured(text) {
            // Negative values mark failed measurements.
            Some((number, _)) if number < 0.0 || number.is_nan() => return Ok(f32::NAN),
            Some((number, unit)) if number.is_finite() => (number, unit),
            None if is_missing(text) || LOST.iter().any(|word| text.eq_ignore_ascii_case(word)) => {
                return Ok(f32::NAN);
            }
            _ => {
                let problem = format!("`{text}` is not a number of milliseconds");
                return Err(TopologyError::new(line, element(), problem));
            }
        };
        let unit = unit.or(other_unit);
        if number > 0.0 {
            self.range = (self.range.0.min(number), self.range.1.max(number));
        }
        let here = || Some((line, text.to_owned()));
        self.with_unit |= unit.is_some();
        if unit.is_none() && number != 0.0 && self.without_unit.is_none() {
            self.without_unit = here();
        }
        self.marks.add(line, text);
        Ok((number * self.declared.factor(unit)) as f32)
    }

    /// Warns if the values would be more likely in another unit than milliseconds, which nothing names.
    fn doubt_unit(&self) -> Option<TopologyError> {
        let (least, greatest) = self.range;
        let problem = match (self.declared.unit, self.with_unit) {
            (None, false) if greatest > 0.0 && greatest < 1.0 => {
                format!("are at most {greatest} ms. If they are seconds, write a line `# unit s`")
            }
            (None, false) if greatest > 0.0 && least > 2000.0 => {
                format!("are at least {least} ms. If they are microseconds, write a line `# unit us`")
            }
            _ => return None,
        };
        Some(TopologyError::new(None, "latencies", problem))
    }

    /// Refuses a table whose cells contradict each other.
    pub fn finish(&self, warnings: &mut Vec<TopologyError>) -> Result<(), TopologyError> {
        warnings.extend(self.doubt_unit());
        let wrong = |(line, cell): &(u32, String), problem: String| {
            Err(TopologyError::new(*line, format!("value `{cell}`"), problem))
        };
        if let (true, None, Some(place)) = (self.with_unit, self.declared.unit, &self.without_unit) {
            return wrong(place, "has no unit, and other values have one".to_owned());
        }
        match self.marks.doubt(false) {
            Some((line, cell, question)) => wrong(&(line, cell.to_owned()), question),
            None => Ok(()),
        }
    }
}
