//! Reads the samples and the counters of a stored run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use splay_chart::original_text;
use splay_reporters::counters::{self, COLUMNS};
use splay_reporters::results::ReadError;

use crate::file::statistic::Statistic;
use crate::metrics::parts;

/// Nanoseconds to which the tables of a run truncate times.
pub const CLOCK_TICK: i64 = 1000;

/// A time in a table of a run.
pub fn nanoseconds(seconds: f64) -> i64 {
    (seconds * 1e6).round() as i64 * CLOCK_TICK
}

pub const NAME: &str = "samples.csv";

/// What many samples of a run have in common.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Label {
    pub measure: String,
    pub group: Option<String>,
    pub site: Option<String>,
}

/// A row of samples.csv.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Sample {
    pub seconds: f64,
    pub instance: u32,
    /// The index in [`Samples::labels`]. It has no meaning in a sample that is derived from others.
    pub label: usize,
    pub value: f64,
    pub key: Rc<str>,
    /// It stands for a request that failed or never finished, and its value is infinite. No table has such a row.
    pub is_unsuccessful: bool,
}

impl Sample {
    /// Nanoseconds since the start of the run, rounded up: a timer for 0.3 s can have the row 0.299999.
    pub fn time(&self) -> i64 {
        nanoseconds(self.seconds) + CLOCK_TICK
    }

    pub fn counts_for(&self, statistic: Statistic) -> bool {
        !self.is_unsuccessful || !statistic.is_of_successes()
    }

    /// Without a warm-up all samples count, also those before 0 from a splayd whose clock is late.
    pub fn is_after(&self, warm_up: Duration) -> bool {
        warm_up.is_zero() || u128::try_from(self.time()).is_ok_and(|time| time >= warm_up.as_nanos())
    }
}

/// The samples of a run, in the order of its table.
#[derive(Debug, Default)]
pub struct Samples {
    pub rows: Vec<Sample>,
    pub labels: Vec<Label>,
    numbers: BTreeMap<Label, usize>,
}

impl Samples {
    /// A run can have millions of rows, so this shares their texts, and does without serde.
    pub fn read(folder: &Path) -> Result<Samples, ReadError> {
        let mut samples = Samples::default();
        let (mut reader, mut row) = (parts::read_part(folder, NAME), csv::StringRecord::new());
        let (mut label, mut key) = (0, Rc::<str>::default());
        while reader.read_record(&mut row).map_err(|problem| parts::damaged(folder, NAME, problem))? {
            // The first column is the run. The last two may be missing.
            let cell = |column: usize| row.get(column).unwrap_or("");
            let (Ok(seconds), Ok(instance), Ok(value), Some(own_key)) =
                (cell(1).parse(), cell(2).parse(), cell(4).parse(), row.get(5))
            else {
                return Err(parts::damaged(
                    folder,
                    NAME,
                    format!("row {} is no sample", samples.rows.len() + 1),
                ));
            };
            let (measure, group, site) = (original_text(cell(3)), cell(6), original_text(cell(7)));
            if !samples.labels.get(label).is_some_and(|last| last.is(measure, group, site)) {
                let [group, site] = [group, site].map(|name| (!name.is_empty()).then(|| name.to_owned()));
                label = samples.number_of(Label { measure: measure.to_owned(), group, site });
            }
            let own_key = original_text(own_key);
            if *key != *own_key {
                key = own_key.into();
            }
            samples.rows.push(Sample {
                seconds,
                instance,
                label,
                value,
                key: key.clone(),
                is_unsuccessful: false,
            });
        }
        Ok(samples)
    }

    /// The index of a label, which is added if it's new.
    pub fn number_of(&mut self, label: Label) -> usize {
        *self.numbers.entry(label).or_insert_with_key(|label| {
            self.labels.push(label.clone());
            self.labels.len() - 1
        })
    }

    pub fn label(&self, sample: &Sample) -> &Label {
        &self.labels[sample.label]
    }

    /// The samples that the program has recorded under a name.
    pub fn of_measure(&self, measure: &str) -> impl Iterator<Item = &Sample> {
        let is_wanted = Vec::from_iter(self.labels.iter().map(|label| label.measure == measure));
        self.rows.iter().filter(move |sample| is_wanted[sample.label] && !sample.is_unsuccessful)
    }

    pub fn measures(&self) -> BTreeSet<&str> {
        self.labels.iter().map(|label| label.measure.as_str()).collect()
    }
}

impl Label {
    fn is(&self, measure: &str, group: &str, site: &str) -> bool {
        self.measure == measure
            && self.group.as_deref().unwrap_or("") == group
            && self.site.as_deref().unwrap_or("") == site
    }
}

/// Counters of the engine over time: name, then seconds and value of each row.
pub type Counters = BTreeMap<String, Vec<(f64, f64)>>;

pub fn counters(folder: &Path) -> Result<Counters, ReadError> {
    let mut all = Counters::new();
    for row in parts::read_part(folder, counters::NAME).into_records() {
        let row = row.map_err(|problem| parts::damaged(folder, counters::NAME, problem))?;
        let number = |cell: &str| {
            cell.parse::<f64>().map_err(|problem| parts::damaged(folder, counters::NAME, problem))
        };
        // The first column is the run, the second the time.
        let at = number(row.get(1).unwrap_or_default())?;
        for (name, cell) in COLUMNS.split(',').skip(1).zip(row.iter().skip(2)) {
            // The value is empty if the engine cannot count it.
            if !cell.is_empty() {
                all.entry(name.to_owned()).or_default().push((at, number(cell)?));
            }
        }
    }
    Ok(all)
}

/// The rows of a counter that begin at `start` or later. Each covers the time since the one before.
pub fn rows_from(rows: &[(f64, f64)], start: f64) -> &[(f64, f64)] {
    if start == 0.0 {
        return rows;
    }
    rows.get(rows.partition_point(|(end, _)| *end < start) + 1..).unwrap_or_default()
}
