//! The values of a table of latencies: their unit, whether they are round trips, and lost packets.

use splay_model::topology::TopologyError;

use super::LatencyOptions;
use crate::table::cell::{DecimalMarks, is_lost, is_missing, measured, thousands_advice};
use crate::table::header::{Header, Word};
use crate::table::{Row, Table, TableError};

/// Latencies without a unit are probably seconds if all are below this range, and microseconds if all are above it.
const USUAL_MILLISECONDS: [f64; 2] = [1.0, 2000.0];

/// The statements of comments and headers about the values. Options override them.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scale<'a> {
    pub options: &'a LatencyOptions,
    /// Seconds of one unit.
    unit: Option<f64>,
    pub round_trip: Option<bool>,
    /// An option or a comment names the column of the values.
    pub is_column_chosen: bool,
}

impl<'a> Scale<'a> {
    /// Applies comments and titles: `rtt`, `unit: us`, `round trips in microseconds`. Returns the name in `column avg`.
    pub fn of_comments(
        table: &Table<'a>,
        options: &'a LatencyOptions,
        warnings: &mut Vec<TopologyError>,
    ) -> Result<(Scale<'a>, Option<&'a str>), TableError> {
        let mut scale =
            Scale { options, unit: options.unit, round_trip: options.round_trip, is_column_chosen: false };
        let mut column = None;
        for comment in &table.comments {
            let text = comment.text.trim_matches([',', ';', '\t', ' ', '"']);
            if let Some(name) = text.strip_prefix("column ").or_else(|| text.strip_prefix("column: ")) {
                column = Some(name.trim_matches([' ', '"', '`', '\'']));
                continue;
            }
            let (header, field) = (Header::parse(text), format!("comment `{text}`"));
            if let [first, unit, ..] = &header.words[..]
                && first.starts_with("unit")
                && header.unit.is_none()
                && Header::parse(unit).has_unknown
            {
                return Err(comment.error("unit", format!("`{unit}` is not a unit of time such as ms or us")));
            }
            // In a sentence, a unit counts after `in` or in brackets. `every 60 s` is no unit of the values.
            let has_number = header.words.iter().any(|word| word.parse::<u64>().is_ok());
            let names_sites = header.has(&[Word::From, Word::To, Word::Node, Word::Site, Word::Name]);
            let is_sentence = header.has_unknown || header.is_other_number() || names_sites || has_number;
            let clear_unit = header.introduced_unit().or(header.unit.filter(|_| text.contains(['(', '['])));
            if clear_unit.is_some() || !is_sentence {
                let stated = scale.add(clear_unit.or(header.unit), header.round_trip());
                stated.map_err(|problem| comment.error(field, problem))?;
            } else if header.round_trip().is_some()
                || header.unit.is_some_and(|unit| unit != 1e-3 && !has_number)
            {
                let problem = "has no effect. Write `# rtt` for round trips, `# unit us` for microseconds";
                warnings.push(comment.error(field, problem).into());
            }
        }
        scale.is_column_chosen = options.value.is_some() || column.is_some();
        Ok((scale, column))
    }

    /// Applies the header of the values, in the first row of a table.
    pub fn add_header(&mut self, row: &Row<'_>, name: &str) -> Result<(), TableError> {
        let header = Header::parse(name);
        let stated = match header.unknown_unit.as_ref().filter(|_| self.options.unit.is_none()) {
            Some(unit) => Err(format!("`{unit}` is not a unit of time such as ms, us or s. {NAME_UNIT}")),
            None => self.add(header.unit, header.round_trip()).map_err(str::to_owned),
        };
        stated.map_err(|problem| row.error(format!("header `{name}`"), problem))
    }

    fn add(&mut self, unit: Option<f64>, round_trip: Option<bool>) -> Result<(), &'static str> {
        if self.options.unit.is_none() && unit.is_some_and(|unit| *self.unit.get_or_insert(unit) != unit) {
            return Err("names another unit than a line before: which one is right?");
        }
        let differs = |round_trip| *self.round_trip.get_or_insert(round_trip) != round_trip;
        if self.options.round_trip.is_none() && round_trip.is_some_and(differs) {
            return Err(
                "contradicts a line before: are the values round trips (`# rtt`) or not (`# one way`)?",
            );
        }
        Ok(())
    }
}

const NAME_UNIT: &str = "Name the unit with `splay topology convert --unit`";

/// Turns cells into milliseconds one way, and notices those that have two meanings.
pub(super) struct Values<'a> {
    scale: Scale<'a>,
    marks: DecimalMarks<'a>,
    has_own_units: bool,
    first_without_unit: Option<(&'a Row<'a>, &'a str)>,
    /// The least and the greatest number that is not 0.
    range: (f64, f64),
}

impl<'a> Values<'a> {
    pub fn new(table: &Table<'_>, scale: Scale<'a>) -> Values<'a> {
        let marks = DecimalMarks::new(table.separator, scale.unit.is_some_and(|unit| unit < 1e-3));
        Values { scale, marks, has_own_units: false, first_without_unit: None, range: (f64::MAX, 0.0) }
    }

    /// Parses a cell; `NaN`: its value is missing. `row_unit` is the unit in another cell of the row.
    pub fn read(&mut self, row: &'a Row<'a>, cell: &'a str, row_unit: Option<f64>) -> Result<f32, String> {
        let wrong = || format!("`{cell}` is not a number of milliseconds{}", thousands_advice(cell));
        let (number, own_unit) = match measured(cell) {
            // Negative values mark failed measurements.
            Some((number, unit)) if number >= 0.0 => (number, unit.or(row_unit)),
            None if !is_missing(cell) && !is_lost(cell) => return Err(wrong()),
            _ => return Ok(f32::NAN),
        };
        if number > 0.0 {
            self.range = (self.range.0.min(number), self.range.1.max(number));
            self.first_without_unit = self.first_without_unit.or(own_unit.is_none().then_some((row, cell)));
        }
        self.has_own_units |= own_unit.is_some();
        self.marks.add(row, cell);
        let per_second = if self.scale.round_trip == Some(true) { 500.0 } else { 1000.0 };
        let milliseconds = (number * (own_unit.or(self.scale.unit).unwrap_or(1e-3) * per_second)) as f32;
        Some(milliseconds.abs()).filter(|value| value.is_finite()).ok_or_else(wrong)
    }

    /// Refuses cells that contradict each other, or that are implausible as milliseconds. Returns the unit and direction in words.
    pub fn finish(self) -> Result<String, TableError> {
        self.marks.check()?;
        let (least, greatest) = self.range;
        let doubtful = |row: &Row<'_>, range: String, name: &str, unit: &str| {
            let advice = format!("write a line `# unit {unit}` if they are {name}, or else `# unit ms`");
            Err(row.error("latencies", format!("have no unit, and are {range}: {advice}")))
        };
        match (self.scale.unit, self.first_without_unit) {
            (None, Some((row, cell))) if self.has_own_units => {
                return Err(row.error_at(
                    cell,
                    format!("value `{cell}`"),
                    "has no unit, and other values have one",
                ));
            }
            (None, Some((row, _))) if greatest < USUAL_MILLISECONDS[0] => {
                return doubtful(row, format!("at most {greatest}"), "seconds", "s");
            }
            (None, Some((row, _))) if least > USUAL_MILLISECONDS[1] => {
                return doubtful(row, format!("at least {least}"), "microseconds", "us");
            }
            _ => {}
        }
        let unit = match self.scale.unit {
            _ if self.has_own_units => "with their own units".to_owned(),
            Some(unit) => format!("in {}", crate::table::cell::unit_name(unit)),
            None => "taken as ms".to_owned(),
        };
        let direction = match self.scale.round_trip {
            Some(true) => "round trips halved",
            None if !unit.starts_with("taken") => "taken as one way",
            _ => "one way",
        };
        Ok(format!("{unit}, {direction}"))
    }
}
