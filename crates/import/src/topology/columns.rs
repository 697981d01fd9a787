//! Columns of a list of latencies: which two name places, which one has the latency, in which unit, and whether it is a
//! round trip. Headings and cells of the whole table decide. If two readings are possible, the error names both.
//!
//! `pairs` makes a matrix of the choice. Pure.

use std::collections::HashSet;

use jiff::civil::Date;

use super::heading::{End, Heading, Quantity, Statistic};
use splay_model::quantity::unit_seconds;
use splay_model::table::{is_missing, measured};

/// Calls a function with the cells of each row.
pub(super) type Rows<'t, 'a> = &'t dyn Fn(&mut dyn FnMut(&[&'a str]));

/// Greater numbers in a column `time` are seconds since 1970: a latency of a day is none.
const GREATEST_LATENCY: f64 = 1e8;

/// Lists have fewer columns.
const MAX_COLUMNS: usize = 200;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Choice {
    /// Columns of the place where a path begins and of that where it ends.
    pub ends: [usize; 2],
    pub value: usize,
    /// Seconds of one unit; `None`: the heading names none.
    pub unit: Option<f64>,
    /// `None`: the heading does not tell.
    pub round_trip: Option<bool>,
    /// The headings are those of `ping`, which measures round trips.
    pub from_ping: bool,
    /// The column with the unit of each value.
    pub units: Option<usize>,
    /// Other columns could have been latencies as well.
    pub among_others: bool,
}

/// What the cells of a column are.
#[derive(Debug, Clone)]
struct Cells<'a> {
    numbers: usize,
    texts: usize,
    greatest: f64,
    last: f64,
    /// No number is less than the one before.
    ascending: bool,
    /// The numbers count the rows.
    counting: bool,
    first: Option<&'a str>,
    /// All cells are the same.
    constant: bool,
    /// All cells are units of time.
    units: bool,
}

impl<'a> Cells<'a> {
    fn new() -> Cells<'a> {
        Cells {
            numbers: 0,
            texts: 0,
            greatest: f64::MIN,
            last: f64::MIN,
            ascending: true,
            counting: true,
            first: None,
            constant: true,
            units: true,
        }
    }

    fn add(&mut self, cell: &'a str) {
        self.constant &= *self.first.get_or_insert(cell) == cell;
        self.units &= unit_seconds(cell).is_some();
        match measured(cell) {
            Some((number, _)) => {
                self.ascending &= number >= self.last;
                self.counting &= self.numbers == 0 && number.abs() <= 1.0 || number == self.last + 1.0;
                self.greatest = self.greatest.max(number);
                self.last = number;
                self.numbers += 1;
            }
            None if is_missing(cell) => {}
            None => self.texts += 1,
        }
    }

    fn is_numeric(&self) -> bool {
        self.numbers > 0 && self.texts == 0
    }
}

/// Whether the headings name both ends of paths.
pub(super) fn name_ends(headings: &[&str]) -> bool {
    // The heading of a square may have thousands of names.
    if headings.len() > MAX_COLUMNS {
        return false;
    }
    let parsed: Vec<Heading> = headings.iter().map(|heading| Heading::parse(heading)).collect();
    let has = |end| parsed.iter().any(|heading| heading.end == Some(end));
    let numbered = || {
        let numbered = numbered_ends(headings, &parsed);
        let is_end = |column: usize| numbered.iter().any(|ends| ends.contains(&column));
        let mut others = parsed.iter().enumerate().filter(|(column, _)| !is_end(*column));
        !numbered.is_empty() && others.any(|(_, heading)| heading.quantity.is_some())
    };
    has(End::From) && has(End::To) || numbered()
}

/// Whether a heading names a latency or another figure, and no place.
pub(super) fn name_figures(headings: &[&str]) -> bool {
    headings
        .iter()
        .map(|heading| Heading::parse(heading))
        .any(|heading| heading.is_latency() || heading.is_other)
}

/// Columns such as `city1` and `city2`, `a` and `b`, or `node_i` and `node_j`.
fn numbered_ends(headings: &[&str], parsed: &[Heading]) -> Vec<[usize; 2]> {
    const SUFFIXES: [&str; 6] = ["12", "01", "ab", "ij", "uv", "xy"];
    let stem = |column: usize| {
        let heading = headings[column].trim().to_lowercase();
        let mut characters = heading.chars();
        let suffix = characters.next_back()?;
        let stem = characters.as_str().trim_end_matches([' ', '_', '-', '.']).to_owned();
        let is_figure = parsed[column].quantity.is_some_and(|quantity| quantity != Quantity::Value);
        (!is_figure).then_some((stem, suffix))
    };
    let stems: Vec<Option<(String, char)>> = (0..headings.len()).map(stem).collect();
    let mut found = Vec::new();
    for (column, first) in stems.iter().enumerate() {
        let Some((name, suffix)) = first else { continue };
        let pair = SUFFIXES.iter().find(|pair| pair.starts_with(*suffix));
        let Some(wanted) = pair.and_then(|pair| pair.chars().nth(1)) else { continue };
        let is_second = |other: &Option<(String, char)>| other.as_ref() == Some(&(name.clone(), wanted));
        found.extend(stems.iter().position(is_second).map(|second| [column, second]));
    }
    found
}

/// Chooses the columns. `wanted` is the name of the column that the file itself declares to be the latency.
pub(super) fn choose<'a>(
    headings: &[&str],
    rows: Rows<'_, 'a>,
    wanted: Option<&str>,
) -> Result<Choice, String> {
    let parsed: Vec<Heading> = headings.iter().map(|heading| Heading::parse(heading)).collect();
    let mut cells = vec![Cells::new(); headings.len()];
    rows(&mut |row| cells.iter_mut().zip(row).for_each(|(column, cell)| column.add(cell)));
    let table = Table { headings, parsed, cells, rows };
    let ends = table.ends()?;
    let value = match wanted {
        Some(name) => {
            let position = headings.iter().position(|heading| heading.eq_ignore_ascii_case(name));
            position.ok_or_else(|| {
                format!("no column is called `{name}`: they are {}", table.names(0..headings.len()))
            })?
        }
        None => table.value(ends)?,
    };
    let heading = &table.parsed[value];
    let is_vague = heading.unknown > 0 && heading.words.iter().any(|word| word.len() > 1);
    if heading.quantity.is_none() && is_vague && wanted.is_none() {
        let name = headings[value];
        return Err(format!(
            "does `{name}` have latencies, and in which unit? Call it `latency_ms` or `rtt_ms`"
        ));
    }
    if let Some(unit) = &heading.unknown_unit {
        let name = headings[value];
        return Err(format!(
            "`{unit}` in `{name}` is not a unit of time such as ms, us or s: rename the column, for example `rtt_ms`"
        ));
    }
    let round_trip = match heading.quantity {
        Some(Quantity::RoundTrip) => Some(true),
        Some(Quantity::OneWay) => Some(false),
        _ => None,
    };
    let from_ping = heading.quantity == Some(Quantity::Unnamed) && table.is_from_ping();
    let figures = (0..headings.len()).filter(|&column| table.strength(column) > 1).count();
    let is_unit = |column: &usize| *column != value && !ends.contains(column) && table.cells[*column].units;
    let units = (0..headings.len()).find(is_unit);
    Ok(Choice { ends, value, unit: heading.unit, round_trip, from_ping, units, among_others: figures > 1 })
}

struct Table<'t, 'a> {
    headings: &'t [&'t str],
    parsed: Vec<Heading>,
    cells: Vec<Cells<'a>>,
    rows: Rows<'t, 'a>,
}

impl Table<'_, '_> {
    fn names(&self, columns: impl IntoIterator<Item = usize>) -> String {
        let name = |column: usize| match self.headings[column] {
            "" => format!("column {}", column + 1),
            name => format!("`{name}`"),
        };
        columns.into_iter().map(name).collect::<Vec<_>>().join(", ")
    }

    /// Number of places that two columns name.
    fn places(&self, ends: [usize; 2]) -> usize {
        let mut places = HashSet::new();
        (self.rows)(&mut |row| places.extend(ends.iter().filter_map(|&end| row.get(end).copied())));
        places.len()
    }

    /// Of several ways to name the same places, such as city and host, that which tells most of them apart.
    fn finest(&self, candidates: Vec<[usize; 2]>) -> Option<[usize; 2]> {
        if candidates.len() < 2 {
            return candidates.first().copied();
        }
        // Numbers may be positions, which names are not.
        let is_numeric = |ends: [usize; 2]| ends.iter().all(|&end| self.cells[end].is_numeric());
        let counted = candidates.into_iter().map(|ends| ((self.places(ends), is_numeric(ends)), ends));
        counted.reduce(|best, other| if other.0 > best.0 { other } else { best }).map(|(_, ends)| ends)
    }

    fn ends(&self) -> Result<[usize; 2], String> {
        let columns = || (0..self.headings.len()).filter(|&column| !self.parsed[column].is_other);
        let is_end = |column: usize, end| {
            self.parsed[column].end == Some(end) && self.parsed[column].quantity.is_none()
        };
        let with = |end| columns().filter(move |&column| is_end(column, end));
        let rest = |column: usize| -> Vec<&String> {
            let heading = &self.parsed[column];
            heading.words.iter().filter(|word| Heading::parse(word).end.is_none()).collect()
        };
        let (from, to): (Vec<usize>, Vec<usize>) = (with(End::From).collect(), with(End::To).collect());
        let alike = from.iter().flat_map(|&from| {
            to.iter().filter(move |&&to| rest(from) == rest(to)).map(move |&to| [from, to])
        });
        if let Some(ends) = self.finest(alike.collect()) {
            return Ok(ends);
        }
        let all = from.iter().flat_map(|&from| to.iter().map(move |&to| [from, to]));
        if let Some(ends) = self.finest(all.collect()) {
            return Ok(ends);
        }
        if let Some(ends) = self.finest(numbered_ends(self.headings, &self.parsed)) {
            return Ok(ends);
        }
        let is_place = |column: &usize| self.parsed[*column].is_place && !self.parsed[*column].is_latency();
        let unnamed = |column: &usize| self.parsed[*column].end.is_none() && is_place(column);
        let places: Vec<usize> = columns().filter(unnamed).collect();
        match (from.as_slice(), to.as_slice(), places.as_slice()) {
            ([from], [], [to]) | ([], [to], [from]) | ([], [], [from, to]) => return Ok([*from, *to]),
            _ => {}
        }
        // Without telling names, the two columns with texts name places, or the first two of three.
        let is_text = |column: &usize| {
            let cells = &self.cells[*column];
            let is_date =
                cells.first.is_some_and(|cell| cell.get(..10).is_some_and(|day| day.parse::<Date>().is_ok()));
            cells.texts > 0 && cells.numbers == 0 && !cells.units && !is_date
        };
        let texts: Vec<usize> = columns().filter(is_text).collect();
        // A column such as `undirected` has the same text everywhere.
        let different: Vec<usize> =
            texts.iter().copied().filter(|&column| !self.cells[column].constant).collect();
        let named = if texts.len() == 2 { texts } else { different };
        match named.as_slice() {
            [from, to] => Ok([*from, *to]),
            _ if self.headings.len() == 3 => Ok([0, 1]),
            _ => Err(format!(
                "two columns must name the places: call them `from` and `to` (found: {})",
                self.names(0..self.headings.len())
            )),
        }
    }

    /// How surely a column has latencies; 0: it has none.
    fn strength(&self, column: usize) -> u32 {
        let (heading, cells) = (&self.parsed[column], &self.cells[column]);
        let places_on_earth = self
            .parsed
            .iter()
            .flat_map(|heading| &heading.words)
            .any(|word| ["lon", "lng", "long", "longitude"].contains(&word.as_str()));
        let latitude =
            places_on_earth && heading.words.iter().any(|word| ["lat", "latitude"].contains(&word.as_str()));
        if heading.is_other || latitude || cells.numbers == 0 && cells.texts > 0 {
            return 0;
        }
        match heading.quantity {
            Some(Quantity::RoundTrip | Quantity::OneWay | Quantity::Latency) => 4,
            Some(Quantity::Unnamed) => 3,
            _ if cells.greatest >= GREATEST_LATENCY || !cells.is_numeric() => 0,
            Some(Quantity::Time) if heading.unit.is_some() => 3,
            Some(Quantity::Time | Quantity::Value) => 2,
            None if heading.is_place || heading.end.is_some() => 0,
            // Numbers of rows, as pandas and R write them.
            None if cells.counting && cells.numbers > 2 && self.headings[column].is_empty() => 0,
            None => 1,
        }
    }

    /// Chooses the column with latencies.
    fn value(&self, ends: [usize; 2]) -> Result<usize, String> {
        let columns = (0..self.headings.len()).filter(|column| !ends.contains(column));
        let rated: Vec<(usize, u32)> = columns.map(|column| (column, self.strength(column))).collect();
        let most = rated.iter().map(|(_, strength)| *strength).max().unwrap_or(0);
        let mut best: Vec<usize> = rated
            .iter()
            .filter(|(_, strength)| *strength == most && most > 0)
            .map(|(column, _)| *column)
            .collect();
        // A time that only grows is the time of the measurement.
        let is_stamp = |column: usize| {
            self.parsed[column].quantity == Some(Quantity::Time) && self.cells[column].ascending
        };
        if best.len() > 1 && best.iter().any(|&column| !is_stamp(column)) {
            best.retain(|&column| !is_stamp(column));
        }
        // The best statistic of each quantity.
        let kind = |column: usize| match self.parsed[column].quantity {
            Some(Quantity::OneWay) => Some(Quantity::Latency),
            other => other,
        };
        let statistic = |column: usize| self.parsed[column].statistic;
        let all = best.clone();
        best.retain(|&column| {
            !all.iter().any(|&other| kind(other) == kind(column) && statistic(other) < statistic(column))
        });
        if best.len() == 1 && statistic(best[0]) == Statistic::Least && all.len() > 1 {
            return Err(self.question(&all));
        }
        match best.as_slice() {
            [] => Err(format!(
                "no column has latencies: call it `rtt_ms` or `latency_ms` (found: {})",
                self.names(0..self.headings.len())
            )),
            [first, others @ ..] if others.iter().all(|&other| self.agree(*first, other)) => Ok(*first),
            _ => Err(self.question(&best)),
        }
    }

    fn question(&self, columns: &[usize]) -> String {
        let advice = match self.headings[columns[0]] {
            "" => "write a heading such as `from,to,rtt_ms`".to_owned(),
            name if columns.iter().filter(|&&column| self.headings[column] == name).count() > 1 => {
                "give each a name of its own".to_owned()
            }
            name => format!("choose with a line `# column {name}`"),
        };
        format!("which column has the latencies, {}? {advice}", self.names(columns.iter().copied()))
    }

    /// Seconds one way of the value 1 in a column.
    fn seconds(&self, column: usize) -> f64 {
        let heading = &self.parsed[column];
        heading.unit.unwrap_or(1e-3) / if heading.quantity == Some(Quantity::RoundTrip) { 2.0 } else { 1.0 }
    }

    /// Whether two columns say the same in all rows, such as round trips and half of them.
    fn agree(&self, one: usize, other: usize) -> bool {
        let factors = [self.seconds(one), self.seconds(other)];
        let mut same = true;
        (self.rows)(&mut |row| {
            let [a, b] = [one, other].map(|column| row.get(column).and_then(|cell| measured(cell)));
            if let (Some((a, _)), Some((b, _))) = (a, b) {
                let (a, b) = (a * factors[0], b * factors[1]);
                same &= (a - b).abs() <= 0.01 * a.abs().max(b.abs());
            }
        });
        same
    }

    /// Whether the headings are the words with which `ping` sums up its round trips: min, avg, max, mdev.
    fn is_from_ping(&self) -> bool {
        let has =
            |wanted: &str| self.parsed.iter().any(|heading| heading.words.iter().any(|word| word == wanted));
        has("mdev") || has("min") && has("avg") && has("max") || has("rcvd")
    }
}
