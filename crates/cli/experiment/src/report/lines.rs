//! Computes a line of a plot from its runs: its points, and the places where not all runs have a value.
//!
//! Over a factor, such a place has no point, because the mean of the lucky runs would pass for that of all. Over time, over keys and
//! in a distribution, the remaining runs still make the points, and the picture says which runs are missing.

use std::collections::BTreeMap;

use splay_chart::{Lack, Line, Point, Source, number};
use splay_common::failure::Failure;
use splay_reporters::across_runs::Shortfall;

use super::points::{self, Intervals, Values, mean_point, over_runs};
use super::view::{View, duration_of};
use super::x_axis::XAxis;
use crate::file::decimal::product;
use crate::file::level::Level;
use crate::file::metric::{ENGINE, EngineMetric, LIVE, seconds_after};
use crate::file::plot::{Plot, PlotKind, PlotStyle};
use crate::file::statistic::Statistic;
use crate::metrics::interval::{Cell, shortfall};
use crate::metrics::row::RunRecord;
use crate::metrics::samples;
use crate::metrics::traffic::Counts;
use crate::metrics::{self, Series};

/// Most intervals of a run for which a plot counts samples. Each takes memory, also an empty one.
const MAX_INTERVALS: i64 = 1_000_000;

type Course = (Vec<Point>, Vec<Lack>);

fn lack(shortfall: Shortfall) -> Lack {
    Lack { text: shortfall.to_string(), n: shortfall.with_value(), ..Lack::default() }
}

/// Each level on the axis of a factor, with its position and its runs.
fn by_level<'r, 'l>(
    runs: &[&'r RunRecord],
    factor: &str,
    axis: &'l XAxis,
) -> impl Iterator<Item = (&'l Level, f64, Vec<&'r RunRecord>)> {
    let mut levels: BTreeMap<&str, Vec<&RunRecord>> = BTreeMap::new();
    for run in runs {
        levels.entry(&run.levels[factor]).or_default().push(run);
    }
    axis.positions()
        .into_iter()
        .map(move |(level, x)| (level, x, levels.remove(level.text()).unwrap_or_default()))
}

fn succeeded<'r>(runs: &[&'r RunRecord]) -> Vec<&'r RunRecord> {
    runs.iter().copied().filter(|run| run.succeeded()).collect()
}

/// What a line with these runs lacks at each number for which only some have `values`, and what it lacks everywhere.
fn lacks_of(runs: &[&RunRecord], values: &[Values], place: impl Fn(i64, Lack) -> Lack) -> Vec<Lack> {
    let failed = runs.len() - values.len();
    let with_any = values.iter().filter(|own| !own.is_empty()).count();
    let mut counts: BTreeMap<i64, usize> = BTreeMap::new();
    for number in values.iter().flat_map(Values::keys) {
        *counts.entry(*number).or_default() += 1;
    }
    let mut lacks = Vec::from_iter(Shortfall::of(runs.len(), failed, with_any).map(lack));
    for (number, count) in counts.into_iter().filter(|(_, count)| *count < with_any) {
        lacks
            .extend(Shortfall::of(runs.len(), failed, count).map(|shortfall| place(number, lack(shortfall))));
    }
    lacks
}

impl View<'_> {
    /// A line in the units of the axes. `runs` include those that failed.
    pub fn line(&self, name: String, runs: &[&RunRecord]) -> Result<Line, Failure> {
        let Plot { kind, x: x_axis, y: y_axis, .. } = self.plot;
        let (mut points, mut lacks) = match kind {
            PlotKind::Metric { x, y } if self.plot.style == Some(PlotStyle::Box) => self.boxes(runs, x, y)?,
            PlotKind::Metric { x, y } => self.over_factor(runs, x, y),
            PlotKind::Versus { x, y, along } => self.along_factor(runs, [x, y], along),
            PlotKind::Time { every, .. } => match &self.plot.against {
                Some(x) => self.along_time(runs, x, Intervals::new(*every, self.warm_up))?,
                None => self.over_time(runs, Intervals::new(*every, self.warm_up))?,
            },
            PlotKind::Key { .. } => self.over_keys(runs)?,
            PlotKind::Distribution { measure } => match &self.plot.audience {
                Some(audience) => {
                    let lacks = Vec::from_iter(shortfall(runs, |_| true).map(lack));
                    (self.over_nodes(&succeeded(runs), measure, audience)?, lacks)
                }
                None => self.of_all_samples(runs, measure, |values| {
                    let total = values.len();
                    points::distribution(values, total, self.plot.is_tail)
                })?,
            },
            PlotKind::Histogram { measure, bin } => {
                self.of_all_samples(runs, measure, |values| points::histogram(values, *bin))?
            }
        };
        // The positions of levels are scaled already.
        let has_levels = matches!(kind, PlotKind::Metric { .. } | PlotKind::Key { .. });
        let x_times = if has_levels { 1.0 } else { x_axis.times };
        for point in &mut points {
            point.x = product(point.x, x_times);
            point.y = product(point.y, y_axis.times);
            point.x_margin = point.x_margin.map(|margin| margin * x_times);
            point.spread = point.spread.map(|ends| ends.map(|y| product(y, y_axis.times)));
            point.percentiles = point.percentiles.map(|all| all.map(|y| product(y, y_axis.times)));
            point.margin = point.margin.map(|margin| margin * y_axis.times);
        }
        for lack in &mut lacks {
            lack.x = lack.x.map(|x| product(x, x_times));
        }
        Ok(Line { lacks, ..Line::new(name, points, Source::Measured) })
    }

    fn over_factor(&self, runs: &[&RunRecord], factor: &str, metric: &str) -> Course {
        let (mut points, mut lacks) = (Vec::new(), Vec::new());
        for (_, x, runs) in by_level(runs, factor, &self.x_axis) {
            let cell = Cell::of(self.pooled, &runs, metric);
            if let Cell::Incomplete(shortfall) = cell {
                lacks.push(Lack { x: Some(x), ..lack(shortfall) });
            }
            points.push(cell.estimate().map(|mean| mean_point(x, mean)));
        }
        (points::with_gaps(points.into_iter()), lacks)
    }

    /// A box for each level: of all samples if `name` is a measure, and otherwise of the runs' values.
    fn boxes(&self, runs: &[&RunRecord], factor: &str, name: &str) -> Result<Course, Failure> {
        let is_measure = matches!(self.series, Some(Series::Samples(measure, _)) if measure == name);
        let (mut points, mut lacks) = (Vec::new(), Vec::new());
        for (_, x, runs) in by_level(runs, factor, &self.x_axis) {
            let mut each: Vec<Vec<f64>> = Vec::new();
            for run in succeeded(&runs) {
                each.push(if is_measure {
                    self.samples(run, name)?.iter().map(|sample| sample.value).collect()
                } else {
                    run.figures.get(name).copied().into_iter().collect()
                });
            }
            let with_values = each.iter().filter(|values| !values.is_empty()).count();
            match Shortfall::of(runs.len(), runs.len() - each.len(), with_values) {
                Some(shortfall) => lacks.push(Lack { x: Some(x), ..lack(shortfall) }),
                None => points.extend(points::box_point(x, each.concat(), each.len())),
            }
        }
        Ok((points, lacks))
    }

    fn along_factor(&self, runs: &[&RunRecord], [x, y]: [&str; 2], factor: &str) -> Course {
        let (mut points, mut lacks) = (Vec::new(), Vec::new());
        for (level, _, runs) in by_level(runs, factor, &self.axis_of_factor(factor)) {
            let has_both = |run: &RunRecord| run.figures.contains_key(x) && run.figures.contains_key(y);
            if let Some(shortfall) = shortfall(&runs, has_both) {
                lacks.push(Lack { level: Some(level.to_string()), ..lack(shortfall) });
            }
            let mean = |name: &str| Cell::of(self.pooled, &runs, name).estimate();
            points.push(mean(x).zip(mean(y)).map(|(x, y)| Point {
                x_margin: x.margin,
                label: Some(level.to_string()),
                ..mean_point(x.mean, y)
            }));
        }
        (points::with_gaps(points.into_iter()), lacks)
    }

    /// The values of each successful run or, if the plot pools repetitions, the means of each repetition.
    fn independent(&self, runs: &[&RunRecord], values: Vec<Values>) -> Vec<Values> {
        let Some(factor) = self.pooled else { return values };
        let mut levels: BTreeMap<&str, Vec<Values>> = BTreeMap::new();
        for (run, own) in succeeded(runs).into_iter().zip(values) {
            levels.entry(&run.levels[factor]).or_default().push(own);
        }
        levels.into_values().map(points::averaged).collect()
    }

    fn over_keys(&self, runs: &[&RunRecord]) -> Result<Course, Failure> {
        let Some(Series::Samples(measure, statistic)) = self.series else { return Ok(Course::default()) };
        let positions = self.x_axis.positions();
        let numbers: BTreeMap<&str, i64> = positions.iter().map(|(key, _)| key.text()).zip(0..).collect();
        let mut values = Vec::new();
        for run in succeeded(runs) {
            let samples = self.samples(run, measure)?;
            let counted = samples.iter().filter(|sample| sample.counts_for(statistic));
            let numbered = counted.map(|sample| (numbers[&*sample.key], sample.value));
            let seconds = seconds_after(&run.figures, self.warm_up);
            values.push(points::statistics(numbered, statistic, 0..positions.len() as i64, seconds));
        }
        let x = |number: i64| positions[number as usize].1;
        let lacks = lacks_of(runs, &values, |number, lack| Lack { x: Some(x(number)), ..lack });
        Ok((over_runs(self.independent(runs, values).into_iter(), x), lacks))
    }

    fn over_time(&self, runs: &[&RunRecord], intervals: Intervals) -> Result<Course, Failure> {
        let Some(series) = self.series else { return Ok(Course::default()) };
        let values = self.in_intervals(runs, series, intervals)?;
        let x = |number: i64| intervals.seconds(number);
        let lacks = lacks_of(runs, &values, |number, lack| Lack { x: Some(x(number)), ..lack });
        let mut points = points::with_spread(self.independent(runs, values).into_iter(), x);
        if matches!(series, Series::Samples(..)) {
            points::mark_pauses(&mut points);
        }
        Ok((points, lacks))
    }

    /// A point for each interval in which the runs have both `x` and the plot's `y`.
    fn along_time(&self, runs: &[&RunRecord], x: &str, intervals: Intervals) -> Result<Course, Failure> {
        let of_x = Series::named(x, &metrics::measures_in(&self.report.metric_names()));
        let (Some(of_x), Some(of_y)) = (of_x, self.series) else { return Ok(Course::default()) };
        let (mut xs, mut ys) =
            (self.in_intervals(runs, of_x, intervals)?, self.in_intervals(runs, of_y, intervals)?);
        for (x, y) in xs.iter_mut().zip(&mut ys) {
            x.retain(|number, _| y.contains_key(number));
            y.retain(|number, _| x.contains_key(number));
        }
        let time = |interval: i64| Some(number(intervals.seconds(interval)));
        let lacks = lacks_of(runs, &ys, |interval, lack| Lack { level: time(interval), ..lack });
        let means =
            |values: Vec<Values>| over_runs(self.independent(runs, values).into_iter(), |at| at as f64);
        let point =
            |(x, y): (Point, Point)| Point { x: x.y, x_margin: x.margin, label: time(x.x as i64), ..y };
        Ok((means(xs).into_iter().zip(means(ys)).map(point).collect(), lacks))
    }

    /// The values of each successful run. A count is a rate over time, but a running total in a plot along time.
    fn in_intervals(
        &self,
        runs: &[&RunRecord],
        series: Series<'_>,
        intervals: Intervals,
    ) -> Result<Vec<Values>, Failure> {
        let counts_samples = matches!(series, Series::Samples(_, Statistic::Count | Statistic::Rate));
        if counts_samples && intervals.whole(self.longest_duration()).end > MAX_INTERVALS {
            let message = format!("`every` divides a run into more than {MAX_INTERVALS} intervals");
            return Err(Failure::Options {
                path: self.report.experiment.path.clone(),
                line: self.plot.line,
                message,
            });
        }
        succeeded(runs).into_iter().map(|run| self.of_run(run, series, intervals)).collect()
    }

    fn of_run(&self, run: &RunRecord, series: Series<'_>, intervals: Intervals) -> Result<Values, Failure> {
        let (folder, is_real) = (self.report.store.run(&run.id), run.recording.is_none());
        let name = match series {
            Series::Samples(measure, statistic) => {
                return Ok(intervals.of_samples(
                    &self.samples(run, measure)?,
                    statistic,
                    duration_of(run),
                    is_real,
                ));
            }
            // Only the whole run is counted by the second.
            _ if run.site.is_some() => return Ok(Values::new()),
            Series::Counter(name) | Series::Traffic(name) => name,
        };
        let is_total = self.plot.against.is_some();
        // Without a total, the run hasn't counted it, or has no such group.
        let has_total = run.figures.contains_key(&format!("{ENGINE}{name}"));
        match (series, EngineMetric::parse(name)) {
            (_, Some(metric)) if has_total && (metric.is_drops() || matches!(series, Series::Traffic(_))) => {
                let seconds = Counts::read(&folder)?.by_second(&metric, duration_of(run));
                if is_total {
                    return Ok(intervals.totals(&Vec::from_iter((1_u32..).map(f64::from).zip(seconds))));
                }
                Ok(intervals.of_seconds(&seconds))
            }
            (Series::Counter(_), _) => {
                let rows = samples::counters(&folder)?.remove(name).unwrap_or_default();
                Ok(match name {
                    LIVE => intervals.of_live_instances(&rows, is_real),
                    _ if is_total => intervals.totals(&rows),
                    _ => intervals.of_counter(&rows),
                })
            }
            _ => Ok(Values::new()),
        }
    }

    /// The points that `compute` makes of the samples of all runs together.
    fn of_all_samples(
        &self,
        runs: &[&RunRecord],
        measure: &str,
        compute: impl Fn(Vec<f64>) -> Vec<Point>,
    ) -> Result<Course, Failure> {
        let (successful, mut values, mut with_samples) = (succeeded(runs), Vec::new(), 0);
        for run in &successful {
            let samples = self.samples(run, measure)?;
            with_samples += usize::from(!samples.is_empty());
            values.extend(samples.iter().map(|sample| sample.value));
        }
        let shortfall = Shortfall::of(runs.len(), runs.len() - successful.len(), with_samples);
        let points = compute(values).into_iter().map(|point| Point { n: Some(with_samples), ..point });
        Ok((points.collect(), Vec::from_iter(shortfall.map(lack))))
    }
}
