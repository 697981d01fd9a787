//! Lists of latencies: each row has two sites and a measurement. Of several values of a pair the median counts.
//!
//! * Time stamps, counts, deviations and losses are no latencies. Of several statistics the median counts,
//!   then the mean. A line `# column p95` chooses another column.
//! * `rtt`, `ping` and `round trip` are round trips, which are halved. So is `avg` next to `mdev`, `rcvd`, or
//!   `min` and `max`, as `ping` writes them. Other latencies are one way.
//! * If a pair has several values, the median counts. `timeout` is a lost packet. So is a round trip of 0, if
//!   the pair has another value.
//! * If a further column tells quantities, statistics or outcomes apart (`rtt` and `jitter`, `ok` and
//!   `timeout`), the reader stops. `splay topology convert --rows status=ok` selects rows, and `--value`
//!   without `--rows` takes all.
//! * A list without latencies can have lengths instead, which light in fibre has to travel.
//! * Numbers from 0 or 1 without gaps are positions. Other numbers, such as those of autonomous systems, are
//!   names: the first site in the file gets the first position.

use std::collections::{BTreeMap, HashMap, HashSet};

use splay_model::quantity::{counted, unit_seconds};
use splay_model::statistics::median;
use splay_model::topology::TopologyError;

use super::links::{self, Links};
use super::losses;
use super::values::{Scale, Values};
use super::{Content, Latencies, LatencyReading};
use crate::graph::attribute::Property;
use crate::graph::distance::{FIBRE_KM_PER_MS, length_km};
use crate::table::cell::{
    DecimalMarks, flag, is_lost, is_missing, is_text, is_value, measured, number, whole_number,
};
use crate::table::header::{Header, Statistic, Word};
use crate::table::{Column, Reading, Row, Table, TableError, candidates, keep_finest, narrow, shell_word};

/// A table with more columns that could name sites is a matrix with a mistake. Their pairs would take long to try.
const MAX_SITE_COLUMNS: usize = 16;

/// The roles of the columns.
pub(super) struct List<'a> {
    pub columns: &'a [Column<'a>],
    pub ends: [&'a Column<'a>; 2],
    pub value: &'a Column<'a>,
}

/// The values of each pair of sites in milliseconds, with their rows.
type Pairs<'a> = BTreeMap<[usize; 2], Vec<(f64, &'a Row<'a>)>>;

/// What a list says about its sites, whether it describes pairs or links.
pub(super) struct Measurements<'a> {
    /// The position of each site, by its name in the file.
    pub positions: HashMap<&'a str, usize>,
    /// The median of each pair that has a value.
    pub milliseconds: BTreeMap<[usize; 2], f32>,
    pub are_round_trips: bool,
    pub note: String,
    pub warnings: Vec<TopologyError>,
}

/// The readings that fit the columns. `chosen` has the user's names of the two ends and of the value.
pub(super) fn readings<'a>(
    table: &Table<'_>,
    columns: &'a [Column<'a>],
    chosen: [Option<&str>; 3],
) -> Result<Vec<List<'a>>, TableError> {
    let mut roles = [None; 3];
    for (role, name) in chosen.into_iter().enumerate() {
        roles[role] = name.map(|name| table.column(columns, name)).transpose()?;
    }
    // Three columns without names are `i j ms`.
    if let [from, to, value] = columns
        && !table.has_header
        && roles.iter().all(Option::is_none)
        && has_names(from)
        && has_names(to)
        && value.values().any(is_value)
    {
        return Ok(vec![List { columns, ends: [from, to], value }]);
    }
    let is_free = |column: &&Column<'_>| !roles.iter().flatten().any(|chosen| chosen.index == column.index);
    let free: Vec<&Column<'_>> = columns.iter().filter(is_free).collect();
    let mut lists = Vec::new();
    for ends in ends(&free, [roles[0], roles[1]]) {
        let mut others = free.clone();
        others.retain(|column| ends.iter().all(|end| end.index != column.index));
        let values = roles[2].map_or_else(|| values(&others), |value| vec![value]);
        lists.extend(values.into_iter().map(|value| List { columns, ends, value }));
    }
    Ok(lists)
}

fn has_units(column: &Column<'_>) -> bool {
    let is_short_unit = |cell: &str| unit_seconds(cell).is_some_and(|seconds| seconds <= 1.0);
    column.name.eq_ignore_ascii_case("unit")
        || column.most(is_short_unit) && column.values().all(is_short_unit)
}

fn has_names(column: &Column<'_>) -> bool {
    column.most(|cell| is_text(cell) || whole_number(cell).is_some())
}

/// pandas and R begin each row with its number.
fn is_index(column: &Column<'_>) -> bool {
    column.index == 0 && column.name.is_empty() && column.numbers_the_rows()
}

fn has_unit_or_statistic(column: &Column<'_>) -> bool {
    column.header.unit.is_some() || column.header.statistic() != Statistic::Unnamed
}

/// Whether a header names a latency, or has a statistic or a unit alone.
fn names_latency(column: &Column<'_>) -> bool {
    let header = &column.header;
    let is_bare =
        !header.has_unknown && !header.has(&[Word::Time, Word::Duration]) && !header.is_other_number();
    header.is_latency() || is_bare && has_unit_or_statistic(column)
}

/// The pairs of columns that can name the two ends of paths.
fn ends<'a>(columns: &[&'a Column<'a>], chosen: [Option<&'a Column<'a>>; 2]) -> Vec<[&'a Column<'a>; 2]> {
    let names_number = |column: &Column<'_>| {
        names_latency(column)
            || column.header.is_other_number()
            || column.has(&[Word::Value, Word::Time])
            || Property::of(column.name).is_besides_latency()
    };
    let named = |word: Word| candidates(columns, &[&|column| column.has(&[word]) && !names_number(column)]);
    let [from, to] = [(Word::From, chosen[0]), (Word::To, chosen[1])]
        .map(|(word, chosen)| chosen.map_or_else(|| named(word), |column| vec![column]));
    // Columns that name no end stand for those that are missing. Headers such as `city1` and `city2` come first.
    let missing = usize::from(from.is_empty()) + usize::from(to.is_empty());
    let is_one_of_two = |column: &Column<'_>| {
        let is_partner =
            |other: &&Column<'_>| follows(column.name, other.name) || follows(other.name, column.name);
        !column.header.is_latency() && columns.iter().any(is_partner)
    };
    let is_free = |column: &Column<'_>| {
        (!names_number(column) || is_one_of_two(column)) && !column.has(&[Word::From, Word::To])
    };
    let open = candidates(
        columns,
        &[&|column| is_free(column) && has_names(column) && !has_units(column) && !is_index(column)],
    );
    let sites = candidates(&open, &[&|column| column.has(&[Word::Node, Word::Site, Word::Name])]);
    let are_named = sites.len() >= missing;
    let open = if are_named { sites } else { open };
    if missing > 0 && open.len() > MAX_SITE_COLUMNS {
        return Vec::new();
    }
    let [from, to] = [from, to].map(|named| if named.is_empty() { open.clone() } else { named });
    let mut pairs: Vec<[&Column<'_>; 2]> =
        from.iter().flat_map(|from| to.iter().map(move |to| [*from, *to])).collect();
    pairs.retain(|[from, to]| if missing == 2 { from.index < to.index } else { from.index != to.index });
    pairs
        .iter_mut()
        .filter(|[from, to]| missing == 2 && follows(from.name, to.name))
        .for_each(|ends| ends.reverse());
    // Both ends name the same sites.
    narrow(&mut pairs, |[from, to]| from.most(is_text) == to.most(is_text));
    narrow(&mut pairs, |[from, to]| {
        let starts: HashSet<&str> = from.values().collect();
        to.values().any(|site| starts.contains(site))
    });
    if are_named {
        keep_finest(&mut pairs, |ends| ends.to_vec());
        // Sites can have both names and numbers. Numbers can be positions, which names are not.
        narrow(&mut pairs, |[from, _]| !from.most(is_text));
    }
    pairs
}

/// Whether a header continues another one, as `node2` does `node1`.
fn follows(second: &str, first: &str) -> bool {
    let both = second.as_bytes().split_last().zip(first.as_bytes().split_last());
    both.is_some_and(|((second, stem), (first, other_stem))| {
        stem == other_stem && second.checked_sub(1) == Some(*first)
    })
}

/// The columns that can have the latencies.
fn values<'a>(columns: &[&'a Column<'a>]) -> Vec<&'a Column<'a>> {
    let is_length = |column: &Column<'_>| matches!(Property::of(column.name), Property::Length(_));
    let has_numbers = |column: &Column<'_>| column.values().any(|cell| measured(cell).is_some());
    let is_open = |column: &Column<'_>| {
        let names_sites = column.has(&[Word::From, Word::To, Word::Node, Word::Site, Word::Name, Word::Id]);
        let is_other = column.header.is_other_number()
            || column.has_times_since_1970()
            || is_index(column)
            || Property::of(column.name).is_besides_latency();
        column.most(|cell| measured(cell).is_some())
            && (!names_sites || column.header.unit.is_some())
            && !is_other
    };
    let is_general = |column: &Column<'_>| column.has(&[Word::Value, Word::Time, Word::Duration]);
    // pandas calls a column without a name 0. `z` in `x,y,z` says nothing either.
    let says_nothing = |column: &Column<'_>| column.name.len() == 1 || !column.header.has_unknown;
    let is_unnamed =
        |column: &Column<'_>| ["", "0"].contains(&column.name) || columns.len() == 1 && says_nothing(column);
    let mut found = candidates(
        columns,
        &[
            &|column| names_latency(column) && has_numbers(column) && !is_length(column),
            &|column| is_open(column) && has_unit_or_statistic(column),
            &|column| is_open(column) && is_general(column),
            &|column| is_open(column) && is_unnamed(column),
            &is_length,
        ],
    );
    // A time that only grows is that of the measurement.
    narrow(&mut found, |column| {
        names_latency(column) || !column.has(&[Word::Time]) || !column.is_sorted_by(f64::le)
    });
    // A median or a mean stands for the other statistics of its quantity.
    let all = found.clone();
    let quantity =
        |column: &Column<'_>| (column.header.is_latency(), column.header.round_trip() == Some(true));
    found.retain(|column| {
        let statistic = column.header.statistic();
        let is_related =
            |other: &Column<'_>| statistic == Statistic::Extreme || quantity(other) == quantity(column);
        !all.iter().any(|other| other.header.statistic() < statistic && is_related(other))
    });
    found
}

impl<'a> List<'a> {
    pub fn options(&self) -> String {
        let [from, to, value] =
            [self.ends[0], self.ends[1], self.value].map(|column| column.argument(self.columns));
        format!("--from {from} --to {to} --value {value}")
    }

    /// Refuses a table in which a further column tells quantities, statistics or outcomes apart. Their median would mean nothing.
    pub fn check_rows_are_alike(&self, table: &Table<'_>, file: &str) -> Result<(), TableError> {
        // A bandwidth such as `10Mbps` is made of known words too.
        let is_bandwidth =
            |column: &Column<'_>| matches!(Property::of(column.name), Property::Bandwidth { .. });
        for column in self.other_columns().filter(|column| !is_bandwidth(column)) {
            let has_outcomes =
                column.has(&[Word::Up, Word::Down, Word::State]) && !column.has(&[Word::Loss, Word::Other]);
            let is_kind = |cell: &str| {
                let names_kind = is_text(cell)
                    && (is_lost(cell)
                        || Header::parse(cell).is_meaningful() && !Header::parse(cell).has_unknown);
                names_kind || has_outcomes && flag(cell).is_some()
            };
            // A lost packet has no value, whatever the other columns say.
            let measurements = column
                .rows
                .iter()
                .filter(|row| measured(self.value.cell(row)).is_some_and(|(value, _)| value > 0.0));
            let mut kinds = measurements.map(|row| column.cell(row));
            let Some(first) = kinds.next().filter(|cell| is_kind(cell)) else { continue };
            if let Some(other) = kinds.find(|cell| *cell != first).filter(|cell| is_kind(cell)) {
                let command = format!("{} {} {}", LatencyReading::COMMAND, shell_word(file), self.options());
                let only = format!("--rows {}={}", column.argument(self.columns), shell_word(first));
                let problem = format!(
                    "has rows of `{first}` and of `{other}`. Choose some: {command} {only}  or all: {command}"
                );
                return Err(table.rows[0].error(format!("column {column}"), problem));
            }
        }
        Ok(())
    }

    /// Whether the headers are those with which `ping` sums up its round trips.
    fn is_from_ping(&self) -> bool {
        let has = |word: &str| self.columns.iter().any(|column| column.header.has_word(word));
        let is_bare = names_latency(self.value) && !self.value.header.is_latency();
        is_bare && (has("mdev") || has("rcvd") || has("min") && has("avg") && has("max"))
    }

    /// The position of each site, and the names. Numbers from 0 or 1 without gaps are positions, and no names.
    fn sites(&self) -> Result<(HashMap<&'a str, usize>, Vec<String>), TableError> {
        let (mut positions, mut names) = (HashMap::new(), Vec::new());
        for (row, end) in self.value.rows.iter().flat_map(|row| self.ends.map(|end| (row, end))) {
            if end.cell(row).is_empty() {
                return Err(end.error(row, "the site is missing"));
            }
            positions.entry(end.cell(row)).or_insert_with(|| {
                names.push(end.cell(row));
                names.len() - 1
            });
        }
        let mut numbers: Vec<(Option<u64>, &str)> =
            names.iter().map(|name| (whole_number(name), *name)).collect();
        numbers.sort_unstable();
        if (0..=1).any(|first| (first..).zip(&numbers).all(|(wanted, (number, _))| *number == Some(wanted))) {
            return Ok((numbers.into_iter().map(|(_, name)| name).zip(0..).collect(), Vec::new()));
        }
        Ok((positions, names.into_iter().map(str::to_owned).collect()))
    }

    /// The columns that contain neither the sites nor the latency and its unit.
    pub fn other_columns(&self) -> impl Iterator<Item = &'a Column<'a>> {
        let used = [self.ends[0].index, self.ends[1].index, self.value.index];
        self.columns.iter().filter(move |column| !used.contains(&column.index) && !has_units(column))
    }

    pub fn read(&self, table: &'a Table<'a>, scale: Scale<'a>) -> Result<Content, TableError> {
        let (positions, names) = self.sites()?;
        let mut measured = self.measure(table, scale, positions)?;
        if let Some(first) = names.first().filter(|name| whole_number(name).is_some()) {
            measured.note += &format!("; position 1 is site {first}");
        }
        if links::are_declared(table) || links::missing_pairs(self, &measured.positions) > 0 {
            return Links::of(self, table, measured).map(Content::Links);
        }
        let mut latencies = Latencies::missing(measured.positions.len(), names, &table.rows[0])?;
        for ([from, to], milliseconds) in measured.milliseconds {
            latencies.milliseconds[from * latencies.sites + to] = milliseconds;
        }
        (latencies.note, latencies.warnings) = (measured.note, measured.warnings);
        if let Some((column, losses)) =
            losses::of_pairs(self, table, &measured.positions, measured.are_round_trips)?
        {
            let meaning = if measured.are_round_trips { "of round trips" } else { "one way" };
            latencies.note += &format!("; loss {column}, {meaning}");
            latencies.losses = losses;
        }
        latencies.warnings.extend(links::ignored_properties(self, table));
        latencies.note +=
            &links::unused_columns(self.other_columns().filter(|column| !links::names_property(column)));
        Ok(Content::Pairs(latencies))
    }

    fn measure(
        &self,
        table: &'a Table<'a>,
        mut scale: Scale<'a>,
        positions: HashMap<&'a str, usize>,
    ) -> Result<Measurements<'a>, TableError> {
        let mut warnings = Vec::new();
        // `--unit` says that the values are times, whatever their header is.
        let (values, meaning) = match Property::of(self.value.name) {
            Property::Length(unit) if scale.options.unit.is_none() && !self.has_times(unit, scale) => {
                scale.round_trip = None;
                self.lengths(table, unit)?
            }
            _ => {
                scale.add_header(&table.rows[0], self.value.name)?;
                scale.round_trip = scale.round_trip.or(self.is_from_ping().then_some(true));
                self.latencies(table, scale)?
            }
        };
        let mut pairs = Pairs::new();
        for (row, value) in self.value.rows.iter().zip(values) {
            let [from, to] = self.ends.map(|end| positions[end.cell(row)]);
            if value > 0.0 || from != to && !value.is_nan() {
                pairs.entry([from, to]).or_default().push((value.into(), row));
            }
        }
        let are_round_trips = scale.round_trip == Some(true);
        if are_round_trips || self.columns.iter().any(|column| column.has(&[Word::Loss])) {
            warnings.splice(..0, self.drop_zeros(&mut pairs).map(Into::into));
        }
        let mut milliseconds = BTreeMap::new();
        for (ends, measurements) in &pairs {
            let mut sorted: Vec<f64> = measurements.iter().map(|(value, _)| *value).collect();
            sorted.sort_by(f64::total_cmp);
            milliseconds.insert(*ends, median(&sorted).unwrap_or(f64::NAN) as f32);
        }
        let ([from, to], value, total) = (self.ends, self.value, pairs.values().map(Vec::len).sum::<usize>());
        let mut note = format!("from {from} to {to}, {value} {meaning}; {}", counted(total, "measurement"));
        if let Some(line) = pairs.values().filter_map(|rows| Some(rows.get(1)?.1.line)).min() {
            note += &format!(" of {} (line {line} repeats one), median", counted(pairs.len(), "pair"));
        }
        Ok(Measurements { positions, milliseconds, are_round_trips, note, warnings })
    }

    /// Whether a column such as `distance`, whose header has no unit, holds latencies: the user has chosen it as their
    /// column, or its cells are times.
    fn has_times(&self, unit: Option<f64>, scale: Scale<'_>) -> bool {
        let is_time =
            |cell: &str| measured(cell).is_some_and(|(_, unit)| unit.is_some_and(|unit| unit <= 1.0));
        let is_chosen = scale.is_column_chosen && self.value.most(|cell| number(cell).is_some());
        unit.is_none() && (is_chosen || self.value.most(is_time))
    }

    /// The one-way milliseconds in each row (`NaN`: missing), and their unit in words.
    fn latencies(&self, table: &'a Table<'a>, scale: Scale<'a>) -> Result<(Vec<f32>, String), TableError> {
        let is_end = |column: &Column<'_>| self.ends.iter().any(|end| end.index == column.index);
        let units = self.columns.iter().find(|column| !is_end(column) && has_units(column));
        let (mut values, mut milliseconds) = (Values::new(table, scale), Vec::new());
        for row in self.value.rows {
            let unit = units.filter(|units| !units.cell(row).is_empty()).map(|units| {
                let wrong =
                    || units.error(row, format!("`{}` is not a unit of time such as ms", units.cell(row)));
                unit_seconds(units.cell(row)).ok_or_else(wrong)
            });
            let value = values.read(row, self.value.cell(row), unit.transpose()?);
            milliseconds.push(value.map_err(|problem| self.value.error(row, problem))?);
        }
        Ok((milliseconds, values.finish()?))
    }

    /// The same for a column of lengths, whose header has a unit of this many kilometres.
    fn lengths(&self, table: &Table<'_>, unit: Option<f64>) -> Result<(Vec<f32>, String), TableError> {
        if let Some(units) = self.columns.iter().find(|column| column.name.eq_ignore_ascii_case("unit")) {
            let problem = "isn't read for lengths: put the unit in their header, as in `length_km`";
            return Err(table.rows[0].error(format!("column {units}"), problem));
        }
        // Lengths often exceed 1000.
        let mut marks = DecimalMarks::new(table.separator, true);
        let (mut milliseconds, mut is_any_bare) = (Vec::new(), false);
        for row in self.value.rows {
            let cell = self.value.cell(row);
            if is_missing(cell) {
                milliseconds.push(f32::NAN);
                continue;
            }
            let (km, is_bare) = length_km(cell, unit).map_err(|problem| self.value.error(row, problem))?;
            let value = Some((km / FIBRE_KM_PER_MS) as f32).filter(|value| value.is_finite());
            milliseconds.push(value.ok_or_else(|| self.value.error(row, format!("`{cell}` is too long")))?);
            marks.add(row, cell);
            is_any_bare |= is_bare;
        }
        marks.check()?;
        let meaning = if is_any_bare { "taken as km" } else { "as lengths" };
        Ok((milliseconds, format!("{meaning}, at {FIBRE_KM_PER_MS} km/ms")))
    }

    /// Scripts write 0 for a ping that was lost. Drops the zeros of pairs that have another value in either direction.
    fn drop_zeros(&self, pairs: &mut Pairs<'a>) -> Option<TableError> {
        let has_value = |rows: &Vec<(f64, &Row<'_>)>| rows.iter().any(|(value, _)| *value > 0.0);
        let measured: HashSet<[usize; 2]> =
            pairs.iter().filter(|(_, rows)| has_value(rows)).map(|(ends, _)| *ends).collect();
        let mut first: Option<TableError> = None;
        pairs.retain(|&[from, to], rows| {
            let is_lost = measured.contains(&[from, to]) || measured.contains(&[to, from]);
            if let Some((_, row)) = rows.iter().find(|(value, _)| *value == 0.0) {
                let effect = if is_lost { "counts as a lost packet" } else { "makes a path without delay" };
                if first.is_none() || !is_lost {
                    first = Some(self.value.error(row, format!("0 {effect}")));
                }
            }
            rows.retain(|(value, _)| *value > 0.0 || !is_lost);
            !rows.is_empty()
        });
        first
    }
}
