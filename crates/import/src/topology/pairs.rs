//! Lists of measurements between two places each. `columns` chooses the columns; this file makes a value for each pair. Of
//! several values of a pair the median counts.

use std::collections::{BTreeSet, HashMap};

use super::TopologyError;
use super::cells::CellReader;
use super::columns::{Choice, choose};
use super::layout::place_number;
use super::matrix::{Values, bounded};
use super::sheet::Sheet;
use splay_model::quantity::unit_seconds;
use splay_model::statistics::median;

/// A measurement: the places from and to, milliseconds one way, and the line.
type Measurement = (u32, u32, f64, u32);

/// The headings of the columns, as many as a row has cells.
fn headings<'a>(sheet: &Sheet<'a>, heading: bool) -> Vec<&'a str> {
    let row = sheet.cells(usize::from(heading).min(sheet.lines.len() - 1));
    if !heading {
        return vec![""; row.len()];
    }
    let mut names = sheet.cells(0);
    // R writes no heading above the names of the rows. Others end rows, or the heading, with a separator.
    if names.len() + 1 == row.len() {
        let at = if row.last() == Some(&"") { names.len() } else { 0 };
        names.insert(at, "");
    }
    while names.len() > row.len() && names.last() == Some(&"") {
        names.pop();
    }
    names
}

/// Reads a list. The note tells how it was understood.
pub(super) fn read<'a>(
    sheet: &Sheet<'a>,
    heading: bool,
    warnings: &mut Vec<TopologyError>,
) -> Result<(Values, Option<String>), TopologyError> {
    let names = headings(sheet, heading);
    let first_line = sheet.lines[0].0;
    let rows = &sheet.lines[usize::from(heading)..];
    // Joined files repeat the heading.
    let is_row = |line: &str| !heading || line != sheet.lines[0].1;
    let each_row = |visit: &mut dyn FnMut(&[&'a str])| {
        let mut cells = Vec::new();
        for (_, line) in rows.iter().filter(|(_, line)| is_row(line)) {
            sheet.split(line, &mut cells);
            visit(&cells);
        }
    };
    let choice = match (heading, names.len()) {
        (false, 3) => Choice { ends: [0, 1], value: 2, ..Choice::default() },
        _ => choose(&names, &each_row, sheet.declared.column.as_deref())
            .map_err(|problem| TopologyError::new(first_line, "columns", problem))?,
    };
    let mut declared = sheet.declared.clone();
    declared.add(choice.unit, choice.round_trip).map_err(|problem| {
        TopologyError::new(first_line, format!("column `{}`", names[choice.value]), problem)
    })?;
    if choice.from_ping {
        declared.round_trip = declared.round_trip.or(Some(true));
    }
    let mut reader = CellReader::new(declared.clone(), sheet.separator);
    let mut places = Places::default();
    let mut measurements: Vec<Measurement> = Vec::with_capacity(rows.len());
    let mut cells = Vec::new();
    for (line, text) in rows.iter().filter(|(_, line)| is_row(line)) {
        sheet.split(text, &mut cells);
        while cells.len() > names.len() && cells.last() == Some(&"") {
            cells.pop();
        }
        if cells.len() != names.len() {
            let problem = format!("has {} fields where the first row has {}", cells.len(), names.len());
            return Err(TopologyError::new(*line, "row", problem));
        }
        let ends = choice.ends.map(|end| cells[end]);
        if ends.contains(&"") {
            return Err(TopologyError::new(*line, "row", "does not name both places"));
        }
        let unit = choice.units.and_then(|column| unit_seconds(cells[column]));
        let value = reader.read_with_unit(*line, || "latency".to_owned(), cells[choice.value], unit)?;
        measurements.push((places.number(ends[0]), places.number(ends[1]), value.into(), *line));
    }
    reader.finish(warnings)?;
    let (names_of_places, order) = places.in_order();
    let count = bounded(first_line, order.len())?;
    let (medians, pairs, repeated) = medians(measurements);
    let mut values = vec![f32::NAN; count * count];
    for (from, to, value) in &medians {
        values[order[*from as usize] as usize * count + order[*to as usize] as usize] = *value;
    }
    let halved = choice.round_trip == Some(true) || choice.from_ping;
    // Numbers that are no positions could be taken for some.
    let numbers =
        names_of_places.first().filter(|_| names_of_places.iter().all(|name| place_number(name).is_some()));
    let understood = halved || repeated.is_some() || choice.among_others || numbers.is_some();
    let note = understood.then(|| {
        let name = Some(names[choice.value]).filter(|name| !name.is_empty()).unwrap_or("latencies");
        let unit = unit_name(declared.unit);
        let halved = if declared.round_trip == Some(true) { "halved" } else { "one way" };
        let count = |number: usize, noun: &str| {
            format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
        };
        let total = count(pairs.0, "measurement");
        let repeats = repeated.map_or(total.clone(), |line| {
            format!("{total} of {} (line {line} repeats one), median", count(pairs.1, "pair"))
        });
        let positions = numbers.map_or(String::new(), |first| format!("; position 1 is place {first}"));
        format!("{name} in {unit}, {halved}; {repeats}{positions}")
    });
    Ok(((count, values, names_of_places), note))
}

/// Places in the order in which the list names them.
#[derive(Default)]
struct Places<'a> {
    numbers: HashMap<&'a str, u32>,
    names: Vec<&'a str>,
}

impl<'a> Places<'a> {
    fn number(&mut self, name: &'a str) -> u32 {
        let names = &mut self.names;
        *self.numbers.entry(name).or_insert_with(|| {
            names.push(name);
            names.len() as u32 - 1
        })
    }

    /// The names, and the position of each place. Numbers from 0 or 1 without gaps are positions themselves, and places
    /// without other names.
    fn in_order(&self) -> (Vec<String>, Vec<u32>) {
        let numbers: Option<Vec<u64>> = self.names.iter().map(|name| place_number(name)).collect();
        if let Some(numbers) = numbers {
            let sorted: BTreeSet<u64> = numbers.iter().copied().collect();
            let first = sorted.first().copied().unwrap_or(0);
            let last = sorted.last().copied().unwrap_or(0);
            if first <= 1 && last - first + 1 == numbers.len() as u64 {
                return (Vec::new(), numbers.iter().map(|number| (number - first) as u32).collect());
            }
        }
        let names = self.names.iter().map(|&name| name.to_owned()).collect();
        (names, (0..self.names.len() as u32).collect())
    }
}

type Medians = (Vec<(u32, u32, f32)>, (usize, usize), Option<u32>);

/// The median of each pair, the numbers of measurements and pairs, and the first line that measures a pair again.
fn medians(mut measurements: Vec<Measurement>) -> Medians {
    measurements.retain(|(from, to, value, _)| from != to && !value.is_nan());
    let total = measurements.len();
    measurements.sort_by(|a, b| (a.0, a.1).cmp(&(b.0, b.1)).then(a.2.total_cmp(&b.2)));
    let mut medians = Vec::new();
    let mut repeated: Option<u32> = None;
    for same in measurements.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
        let values: Vec<f64> = same.iter().map(|measurement| measurement.2).collect();
        medians.push((same[0].0, same[0].1, median(&values).unwrap_or(f64::NAN) as f32));
        if same.len() > 1 {
            let mut lines: Vec<u32> = same.iter().map(|measurement| measurement.3).collect();
            lines.sort_unstable();
            repeated = Some(repeated.map_or(lines[1], |line| line.min(lines[1])));
        }
    }
    let pairs = medians.len();
    (medians, (total, pairs), repeated)
}

fn unit_name(seconds: Option<f64>) -> String {
    match seconds.unwrap_or(1e-3) {
        1.0 => "s".to_owned(),
        1e-3 => "ms".to_owned(),
        1e-6 => "us".to_owned(),
        1e-9 => "ns".to_owned(),
        seconds => format!("units of {seconds} s"),
    }
}

/// Separates the thousands: `72,902`.
fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
