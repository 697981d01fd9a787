//! Lists of latencies: each row has two sites and a measurement. Of several values of a pair the median counts.
//!
//! * Time stamps, counts, deviations and losses are no latencies. Of several statistics the median counts,
//!   then the mean. A line `# column p95` chooses another column.
//! * `rtt`, `ping` and `round trip` are round trips, which are halved. So is `avg` next to `mdev`, `rcvd`, or
//!   `min` and `max`, as `ping` writes them. Other latencies are one way.
//! * If a pair has several values, the median counts. `timeout` is a lost packet. So is a round trip of 0, if
//!   the pair has another value.
//! * If a further column tells quantities, statistics or outcomes apart (`rtt` and `jitter`, `ok` and
//!   `timeout`), the reader stops. `splay topology convert --only status=ok` selects rows, and `--value`
//!   without `--only` takes all.
//! * Numbers from 0 or 1 without gaps are positions. Other numbers, such as those of autonomous systems, are
//!   names: the first site in the file gets the first position.

use std::collections::{BTreeMap, HashMap, HashSet};

use splay_model::quantity::unit_seconds;
use splay_model::statistics::median;

use super::values::{Scale, Values};
use super::{Latencies, LatencyReading};
use crate::table::cell::{flag, is_lost, is_text, is_value, measured, whole_number};
use crate::table::header::{Header, Statistic, Word};
use crate::table::{
    Column, Reading, Row, Table, TableError, candidates, counted, keep_finest, narrow, shell_word,
};

/// A table with more columns that could name sites is a matrix with a mistake. Their pairs would take long to try.
const MAX_SITE_COLUMNS: usize = 16;

/// The roles of the columns.
pub(super) struct List<'a> {
    columns: &'a [Column<'a>],
    ends: [&'a Column<'a>; 2],
    value: &'a Column<'a>,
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
        names_latency(column) || column.header.is_other_number() || column.has(&[Word::Value, Word::Time])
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
    let has_numbers = |column: &Column<'_>| column.values().any(|cell| measured(cell).is_some());
    let is_open = |column: &Column<'_>| {
        let names_sites = column.has(&[Word::From, Word::To, Word::Node, Word::Site, Word::Name, Word::Id]);
        let is_other = column.header.is_other_number() || column.has_times_since_1970() || is_index(column);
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
            &|column| names_latency(column) && has_numbers(column),
            &|column| is_open(column) && has_unit_or_statistic(column),
            &|column| is_open(column) && is_general(column),
            &|column| is_open(column) && is_unnamed(column),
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
        let is_used = |column: &Column<'_>| {
            [self.ends[0], self.ends[1], self.value].iter().any(|own| own.index == column.index)
        };
        for column in self.columns.iter().filter(|column| !is_used(column) && !has_units(column)) {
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
                let only = format!("--only {}={}", column.argument(self.columns), shell_word(first));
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

    pub fn read(&self, table: &'a Table<'a>, mut scale: Scale<'a>) -> Result<Latencies, TableError> {
        scale.add_header(&table.rows[0], self.value.name)?;
        scale.round_trip = scale.round_trip.or(self.is_from_ping().then_some(true));
        let (positions, names) = self.sites()?;
        let mut latencies = Latencies::missing(positions.len(), names, &table.rows[0])?;
        let is_end = |column: &Column<'_>| self.ends.iter().any(|end| end.index == column.index);
        let units = self.columns.iter().find(|column| !is_end(column) && has_units(column));
        let mut values = Values::new(table, scale);
        let mut pairs: BTreeMap<[usize; 2], Vec<(f64, &Row<'_>)>> = BTreeMap::new();
        for row in self.value.rows {
            let unit = units.filter(|units| !units.cell(row).is_empty()).map(|units| {
                let wrong =
                    || units.error(row, format!("`{}` is not a unit of time such as ms", units.cell(row)));
                unit_seconds(units.cell(row)).ok_or_else(wrong)
            });
            let value = values.read(row, self.value.cell(row), unit.transpose()?);
            let value = value.map_err(|problem| self.value.error(row, problem))?;
            let [from, to] = self.ends.map(|end| positions[end.cell(row)]);
            if value > 0.0 || from != to && !value.is_nan() {
                pairs.entry([from, to]).or_default().push((value.into(), row));
            }
        }
        if scale.round_trip == Some(true) || self.columns.iter().any(|column| column.has(&[Word::Loss])) {
            latencies.warnings.extend(self.drop_zeros(&mut pairs).map(Into::into));
        }
        for ([from, to], measurements) in &pairs {
            let mut sorted: Vec<f64> = measurements.iter().map(|(value, _)| *value).collect();
            sorted.sort_by(f64::total_cmp);
            latencies.milliseconds[from * latencies.sites + to] = median(&sorted).unwrap_or(f64::NAN) as f32;
        }
        let ([from, to], value) = (self.ends, self.value);
        let (scale, total) = (values.finish(&mut latencies.warnings)?, pairs.values().map(Vec::len).sum());
        latencies.note = format!("from {from} to {to}, {value} {scale}; {}", counted(total, "measurement"));
        if let Some(line) = pairs.values().filter_map(|rows| Some(rows.get(1)?.1.line)).min() {
            latencies.note +=
                &format!(" of {} (line {line} repeats one), median", counted(pairs.len(), "pair"));
        }
        if let Some(first) = latencies.names.first().filter(|name| whole_number(name).is_some()) {
            latencies.note += &format!("; position 1 is site {first}");
        }
        Ok(latencies)
    }

    /// Scripts write 0 for a ping that was lost. Drops the zeros of pairs that have another value in either direction.
    fn drop_zeros(&self, pairs: &mut BTreeMap<[usize; 2], Vec<(f64, &Row<'a>)>>) -> Option<TableError> {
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
