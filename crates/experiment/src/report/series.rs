//! The data of a plot: computes its lines from the runs, and adds the references.

use std::collections::BTreeMap;

use splay_chart::{Chart, ChartAxis, Line, Panel, Point, Source, Style};
use splay_engines::failure::Failure;

use super::Report;
use crate::factor::{Factor, Level, Role};
use crate::interval::Estimate;
use crate::metrics::{self, Sample};
use crate::plot::{Axis, Plot, PlotKind, ReferenceSource, Size};
use crate::reference::{Compared, add_reference};
use crate::store::RunRecord;

/// Points of one run by place. The lines show their means over the runs.
type Places = BTreeMap<u64, f64>;

/// A number as a key that has the order of numbers.
fn key_of(number: f64) -> u64 {
    let bits = (number + 0.0).to_bits();
    if number.is_sign_negative() && number != 0.0 { !bits } else { bits | 1 << 63 }
}

fn number_of(key: u64) -> f64 {
    f64::from_bits(if key >> 63 == 1 { key & !(1 << 63) } else { !key })
}

impl Report<'_> {
    /// The chart of a plot with its references, and the measured values beside those.
    pub fn picture(&self, plot: &Plot) -> Result<(Chart, Vec<Compared>), Failure> {
        let mut chart = self.chart(plot);
        let is_file = |source: &ReferenceSource| matches!(source, ReferenceSource::File(_));
        // A formula beside values is only a line for the eye.
        let has_file = plot.references.iter().any(|reference| is_file(&reference.source));
        let mut compared = Vec::new();
        for reference in &plot.references {
            let compares = is_file(&reference.source) || !has_file;
            compared.extend(add_reference(&mut chart, self.experiment, plot, reference, compares)?);
        }
        // Others may have measured more than this experiment asks for.
        if compared.iter().any(|one| one.own.is_some()) {
            compared.retain(|one| one.own.is_some());
        }
        for one in &mut compared {
            one.is_near =
                one.own.zip(plot.tolerance).is_none_or(|(own, allowed)| allowed.allows(one.reference, own));
        }
        Ok((chart, compared))
    }

    /// The own data of a plot.
    pub fn chart(&self, plot: &Plot) -> Chart {
        let chosen: Vec<&RunRecord> = self
            .records
            .iter()
            .filter(|record| {
                record.succeeded() && plot.only.iter().all(|(name, level)| record.levels[name] == *level)
            })
            .collect();
        let (mut axes, style) = self.axes(plot);
        let mut places = Vec::new();
        if let PlotKind::Metric { x, .. } = &plot.kind {
            places = places_of(self.experiment.factor(x).expect("checked when the file was read"));
        }
        if let PlotKind::Key { measure } = &plot.kind {
            let all = chosen.iter().flat_map(|record| self.samples(record, measure));
            let mut keys: Vec<String> = all.map(|sample| sample.key).collect();
            keys.sort_unstable();
            keys.dedup();
            if keys.iter().any(|key| key.parse::<f64>().is_err()) {
                places = keys;
            }
        }
        let panels = self.groups(&plot.panels, &chosen).into_iter().map(|(name, records)| {
            let lines = self.groups(&plot.by, &records).into_iter().map(|(name, records)| {
                let scaled = |point: Point| Point {
                    x: if places.is_empty() { point.x * plot.x.times } else { point.x },
                    y: point.y * plot.y.times,
                    margin: point.margin.map(|margin| margin * plot.y.times),
                    ..point
                };
                let points = self.points(plot, &places, &records).into_iter().map(scaled).collect();
                Line { name, points, source: Source::Measured, follows: None }
            });
            Panel { name, lines: lines.collect() }
        });
        let mut panels: Vec<Panel> = panels.collect();
        if panels.is_empty() {
            panels.push(Panel::default());
        }
        let only =
            plot.only.iter().map(|(name, level)| format!("{name} {level}")).collect::<Vec<_>>().join(", ");
        if !places.is_empty() {
            axes[0].is_log = false;
        }
        let style = if let Style::Bars(width) = style { Style::Bars(width * plot.x.times) } else { style };
        let [x, y] = axes;
        Chart {
            title: plot.title.clone().unwrap_or(only),
            x,
            y,
            categories: places,
            along: String::new(),
            legend: plot.by.clone().unwrap_or_default(),
            panel_factor: plot.panels.clone().unwrap_or_default(),
            panels,
            style,
            is_narrow: plot.size == Size::Column,
        }
    }

    /// The runs of each level of a factor; without one, all of them. Levels without a run are left out.
    fn groups<'r>(
        &self,
        factor: &Option<String>,
        records: &[&'r RunRecord],
    ) -> Vec<(String, Vec<&'r RunRecord>)> {
        let Some(factor) = factor.as_ref().and_then(|name| self.experiment.factor(name)) else {
            return vec![(String::new(), records.to_vec())];
        };
        let of = |level: &str| {
            records.iter().copied().filter(|record| record.levels[&factor.name] == level).collect::<Vec<_>>()
        };
        let groups = factor.levels.iter().map(|level| (level.name.clone(), of(&level.name)));
        groups.filter(|(_, records)| !records.is_empty()).collect()
    }

    fn axes(&self, plot: &Plot) -> ([ChartAxis; 2], Style) {
        let share = "fraction of samples";
        let [x, y] = plot.columns();
        let (y_label, style) = match &plot.kind {
            PlotKind::Metric { .. } | PlotKind::Key { .. } => (None, Style::Points),
            PlotKind::Time { y, .. } => (self.is_counter(y).then(|| format!("{y} per second")), Style::Curve),
            PlotKind::Distribution { .. } => (Some(share.to_owned()), Style::Steps),
            PlotKind::Histogram { bin, .. } => (Some(share.to_owned()), Style::Bars(*bin)),
        };
        let axis = |name: &str, label: Option<String>, axis: &Axis| {
            let label = axis.label.clone().or(label).unwrap_or_else(|| name.to_owned());
            let unit = axis.unit.as_ref().map(|unit| format!(" ({unit})")).unwrap_or_default();
            ChartAxis { name: name.to_owned(), label: label + &unit, is_log: axis.is_log, range: axis.range }
        };
        ([axis(x, None, &plot.x), axis(y, y_label, &plot.y)], style)
    }

    fn is_counter(&self, name: &str) -> bool {
        let first = self.records.iter().find(|record| record.succeeded());
        first.is_some_and(|record| metrics::counters(&self.store.run(&record.id)).contains_key(name))
    }

    fn samples(&self, record: &RunRecord, measure: &str) -> impl Iterator<Item = Sample> {
        let measure = measure.to_owned();
        metrics::samples(&self.store.run(&record.id))
            .into_iter()
            .filter(move |sample| sample.measure == measure)
    }

    /// The points of a line, before they are scaled.
    fn points(&self, plot: &Plot, places: &[String], records: &[&RunRecord]) -> Vec<Point> {
        let all = |measure: &str| -> Vec<f64> {
            records
                .iter()
                .flat_map(|record| self.samples(record, measure))
                .map(|sample| sample.value)
                .collect()
        };
        match &plot.kind {
            PlotKind::Metric { x, y } => {
                let factor = self.experiment.factor(x).expect("checked when the file was read");
                let levels = factor.levels.iter().enumerate();
                let point = |(place, level): (usize, &Level)| {
                    let here = records.iter().filter(|record| record.levels[x] == level.name);
                    let values: Vec<f64> = here.filter_map(|record| record.figures.get(y).copied()).collect();
                    let estimate = Estimate::of(&values)?;
                    let x = if places.is_empty() { level.name.parse().ok()? } else { place as f64 };
                    Some(Point { x, y: estimate.mean, margin: estimate.margin, ..Point::default() })
                };
                let mut points: Vec<Point> = levels.filter_map(point).collect();
                points.sort_by(|one, other| one.x.total_cmp(&other.x));
                points
            }
            PlotKind::Time { y, every } => {
                let is_counter = self.is_counter(y);
                let runs = records.iter().map(|record| {
                    let rows: Vec<(f64, f64)> = if is_counter {
                        metrics::counters(&self.store.run(&record.id)).remove(y).unwrap_or_default()
                    } else {
                        self.samples(record, y).map(|sample| (sample.seconds, sample.value)).collect()
                    };
                    let interval = |seconds: f64| {
                        if *every == 1.0 && is_counter { seconds } else { (seconds / every).floor() * every }
                    };
                    means(rows.into_iter().map(|(seconds, value)| (interval(seconds), value)))
                });
                let mut points = over_runs(runs);
                // Runs of different length: later times have fewer runs, and each counts those that it has.
                points.iter_mut().for_each(|point| point.margin = None);
                points
            }
            PlotKind::Key { measure } => {
                let place = |key: &str| {
                    if places.is_empty() {
                        key.parse().ok()
                    } else {
                        places.binary_search_by(|place| place.as_str().cmp(key)).ok().map(|at| at as f64)
                    }
                };
                over_runs(records.iter().map(|record| {
                    let samples = self.samples(record, measure);
                    means(samples.filter_map(|sample| Some((place(&sample.key)?, sample.value))))
                }))
            }
            PlotKind::Distribution { measure } => distribution(all(measure)),
            PlotKind::Histogram { measure, bin } => histogram(&all(measure), *bin),
        }
    }
}

/// Names of the places on the x axis, unless all levels are numbers.
fn places_of(factor: &Factor) -> Vec<String> {
    let is_number =
        factor.role != Role::App && factor.levels.iter().all(|level| level.name.parse::<f64>().is_ok());
    if is_number { Vec::new() } else { factor.levels.iter().map(|level| level.name.clone()).collect() }
}

/// The mean of the values at each place.
fn means(values: impl Iterator<Item = (f64, f64)>) -> Places {
    let mut sums: BTreeMap<u64, (f64, f64)> = BTreeMap::new();
    for (place, value) in values {
        let sum = sums.entry(key_of(place)).or_default();
        *sum = (sum.0 + value, sum.1 + 1.0);
    }
    sums.into_iter().map(|(place, (sum, count))| (place, sum / count)).collect()
}

/// Several runs as one line: their mean at each place.
fn over_runs(runs: impl Iterator<Item = Places>) -> Vec<Point> {
    let mut values: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
    for (place, value) in runs.flatten() {
        values.entry(place).or_default().push(value);
    }
    let point = |(place, values): (u64, Vec<f64>)| {
        let estimate = Estimate::of(&values).expect("there is a value");
        Point { x: number_of(place), y: estimate.mean, margin: estimate.margin, ..Point::default() }
    };
    values.into_iter().map(point).collect()
}

/// The distribution of values: at each of them, the share of values up to it. At most about 400 steps.
fn distribution(mut values: Vec<f64>) -> Vec<Point> {
    const STEPS: usize = 400;
    values.sort_by(f64::total_cmp);
    let count = values.len();
    let (mut steps, mut next) = (Vec::new(), 0);
    for (rank, &x) in values.iter().enumerate() {
        let is_last_of_value = values.get(rank + 1) != Some(&x);
        if is_last_of_value && (rank >= next || rank + 1 == count) {
            steps.push(Point::new(x, (rank + 1) as f64 / count as f64));
            next = rank + count.div_ceil(STEPS);
        }
    }
    steps
}

/// The share of the values in each interval of this width around its multiples.
fn histogram(values: &[f64], bin: f64) -> Vec<Point> {
    let mut counts: BTreeMap<u64, f64> = BTreeMap::new();
    for value in values {
        *counts.entry(key_of((value / bin).round() * bin)).or_default() += 1.0;
    }
    let share = |count: f64| count / values.len() as f64;
    counts.into_iter().map(|(x, count)| Point::new(number_of(x), share(count))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(points: &[Point]) -> Vec<(f64, f64)> {
        points.iter().map(|point| (point.x, point.y)).collect()
    }

    #[test]
    fn keys_have_the_order_of_numbers() {
        let numbers = [f64::MIN, -2.5, -1.0, 0.0, 1e-300, 1.0, 7.0, f64::MAX];
        let keys = numbers.map(key_of);
        assert!(keys.is_sorted());
        assert_eq!(keys.map(number_of), numbers);
        assert_eq!(key_of(-0.0), key_of(0.0));
    }

    #[test]
    fn distribution_ends_at_one() {
        let points = distribution((0..10_000).rev().map(f64::from).collect());
        assert!(points.len() <= 402);
        assert_eq!((points[0].x, points.last().unwrap().x, points.last().unwrap().y), (0.0, 9999.0, 1.0));
        // No sample is between 2 and 4.
        assert_eq!(places(&distribution(vec![2.0, 1.0, 2.0, 4.0])), [(1.0, 0.25), (2.0, 0.75), (4.0, 1.0)]);
    }

    #[test]
    fn intervals_of_a_histogram_are_around_their_places() {
        assert_eq!(places(&histogram(&[3.0, 3.0, 4.0, 7.0], 1.0)), [(3.0, 0.5), (4.0, 0.25), (7.0, 0.25)]);
        assert_eq!(places(&histogram(&[-0.4, 0.4, 0.6, 4.9], 5.0)), [(0.0, 0.75), (5.0, 0.25)]);
    }

    #[test]
    fn runs_are_averaged_at_each_place() {
        let run = |values: &[(f64, f64)]| means(values.iter().copied());
        let runs = [run(&[(0.0, 1.0), (1.0, 2.0), (1.0, 4.0)]), run(&[(0.0, 3.0)])];
        let points = over_runs(runs.into_iter());
        assert_eq!(places(&points), [(0.0, 2.0), (1.0, 3.0)]);
        assert_eq!(points[1].margin, None);
    }
}
