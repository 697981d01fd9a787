//! Adds the references of a plot to its chart. Compares each of their rows with the measured value, or reports it as not
//! planned.
//!
//! In a file, `x` and levels can have their own unit, and `y` can be followed by `y_unit`. Letter case does
//! not matter in the name of a factor. An empty cell of a factor holds for every level, and a row without a
//! value is left out. The measured value for a row depends on the plot:
//!
//! * over a factor or over keys: the point at its `x`.
//! * over time, `histogram`: the interval that contains its `x`; for a counter, the interval of the row that
//!   covers `x`.
//! * `cdf`: the fraction of all samples, or of all nodes, up to its `x`.
//! * `along`, with a column for that factor: the point of its level. Only a `tolerance` with a percentage
//!   judges `x` too.
//! * `along` time, or without that column: linear interpolation in the first segment of the line that contains its
//!   `x`.
//!
//! A row is *not planned* if no run of the plot has its levels, or if its `x` is outside the runs' time or
//! the interpolated line. A message names such rows. A key that no run has counts as a missing value. A
//! formula is compared with every point of every line, unless the plot also has a file.

use std::collections::BTreeSet;

use splay_chart::{Chart, Line, Point, Source, Style, number};
use splay_common::failure::Failure;
use splay_import::reference::ReferenceRow;

use super::points::bar_of;
use super::view::{View, level_in};
use crate::file::decimal::{ClockError, floor, is_close};
use crate::file::design::Combination;
use crate::file::plot::{PlotKind, Reference, ReferenceSource};
use crate::metrics::Series;
use crate::report::comparison::{Compared, Comparison, Verdict};
use crate::report::reference::{compute, read_rows};

/// Segments in which a formula is drawn.
const STEPS: u32 = 60;

/// Most rows that are not planned and get a message of their own, and most points of a curve in the table.
const MAX_LISTED: usize = 10;

/// The indices of a panel and of a measured line in it.
type LineIndex = (usize, usize);

/// Adds all references of the plot.
pub fn add(view: &View<'_>, chart: &mut Chart) -> Result<Comparison, Failure> {
    let plot = view.plot;
    let has_file = plot
        .references
        .iter()
        .any(|one| matches!(one.source, ReferenceSource::File(_)) && !one.is_unverified());
    // Without a verdict, a table of a curve's points tells nothing.
    let compares_formulas = !has_file && (plot.tolerance.is_some() || chart.style.has_marks());

    let comparison = Comparison::new(plot.tolerance, &plot.differs);
    let mut references = References { view, chart, comparison, current: 0 };
    for (index, reference) in plot.references.iter().enumerate() {
        references.current = index;
        match &reference.source {
            ReferenceSource::File(file) => references.add_file(file)?,
            ReferenceSource::Formula(formula) => {
                references.draw_formula(&reference.label(), formula)?;
                if compares_formulas {
                    references.compare_formula(formula)?;
                } else if plot.tolerance.is_some() {
                    references.comparison.only_drawn.push(reference.label());
                }
            }
        }
    }
    Ok(references.comparison)
}

struct References<'a> {
    view: &'a View<'a>,
    chart: &'a mut Chart,
    comparison: Comparison,
    /// Index of the reference that is being added.
    current: usize,
}

impl References<'_> {
    fn reference(&self) -> &Reference {
        &self.view.plot.references[self.current]
    }

    fn add_file(&mut self, file: &str) -> Result<(), Failure> {
        let (rows, note) = read_rows(self.view.report.experiment, self.view.plot, file)?;
        self.view.report.remark(&format!("{file}: {note}"));
        let not_planned: Vec<(u32, String)> =
            rows.iter().filter_map(|row| Some((row.line, self.add_row(row).err()?))).collect();
        self.comparison.not_planned += not_planned.len();
        // A smaller form leaves out rows on purpose.
        if self.view.report.experiment.variant.names().next().is_some() {
            return Ok(());
        }
        let (listed, others) = not_planned.split_at(not_planned.len().min(MAX_LISTED));
        for (line, what) in listed {
            self.view
                .report
                .remark(&format!("{file}:{line}: not compared: the experiment has no runs for {what}"));
        }
        if !others.is_empty() {
            let lines: Vec<String> = others.iter().map(|(line, _)| line.to_string()).collect();
            self.view
                .report
                .remark(&format!("{file}: other lines with no matching runs: {}", lines.join(", ")));
        }
        Ok(())
    }

    /// Draws and compares a row. The error is the part of it that is not planned.
    fn add_row(&mut self, row: &ReferenceRow) -> Result<(), String> {
        let (view, plot) = (self.view, self.view.plot);
        let mut runs: Vec<&Combination> = view.planned.iter().copied().collect();
        for (factor, cell) in &row.levels {
            let level = view.report.experiment.levels(factor).find_cell(cell);
            runs.retain(|levels| level.is_some_and(|level| levels[factor] == level.text()));
            if runs.is_empty() {
                return Err(format!("{factor} `{cell}`"));
            }
        }
        let other_x = || format!("{} `{}`", plot.columns()[0], row.x);
        let Some(x) = view.x_axis.position_of_cell(&row.x) else {
            if !matches!(plot.kind, PlotKind::Key { .. }) {
                return Err(other_x());
            }
            // The runs decide the keys, so a key that none has is a missing value.
            self.lines_of(&runs).into_iter().for_each(|line| self.compare(line, &row.x, row.y, None));
            return Ok(());
        };
        self.draw_row(&self.lines_of(&runs), Point::new(x, row.y));
        match &plot.kind {
            PlotKind::Metric { x: factor, .. } => {
                let level = view.x_axis.level_at(x);
                runs.retain(|levels| level.is_some_and(|level| levels[factor] == level.text()));
            }
            PlotKind::Versus { along, .. } if row.levels.contains_key(along) && !runs.is_empty() => {
                self.compare_at_level(&runs, along, Point::new(x, row.y));
                return Ok(());
            }
            _ => {}
        }
        let mut lines = self.lines_of(&runs);
        lines.retain(|line| self.covers(*line, x));
        for &line in &lines {
            self.compare(line, &view.x_axis.text_at(x), row.y, self.measured_at(line, x));
        }
        if lines.is_empty() { Err(other_x()) } else { Ok(()) }
    }

    /// The lines that these runs belong to.
    fn lines_of(&self, runs: &[&Combination]) -> BTreeSet<LineIndex> {
        let (plot, panels) = (self.view.plot, &self.chart.panels);
        let index = |levels: &&Combination| {
            let panel = panels.iter().position(|panel| panel.name == level_in(levels, &plot.panels))?;
            Some((panel, panels[panel].lines.iter().position(|line| line.name == plot.line_of(levels))?))
        };
        runs.iter().filter_map(index).collect()
    }

    fn points(&self, (panel, line): LineIndex) -> &[Point] {
        &self.chart.panels[panel].lines[line].points
    }

    /// Draws a point once in each panel of these lines. If it belongs to a single line, it takes that line's colour.
    fn draw_row(&mut self, lines: &BTreeSet<LineIndex>, point: Point) {
        let name = self.reference().label();
        for (index, panel) in self.chart.panels.iter_mut().enumerate() {
            let own: Vec<usize> = lines.iter().filter(|line| line.0 == index).map(|line| line.1).collect();
            let has_others = panel.lines.iter().filter(|line| line.source == Source::Measured).count() > 1;
            let (name, follows) = match own[..] {
                [] => continue,
                [line] if has_others => (format!("{name} {}", panel.lines[line].name), Some(line)),
                [line] => (name.clone(), Some(line)),
                _ => (name.clone(), None),
            };
            match panel.lines.iter_mut().find(|line| line.source == Source::Values && line.name == name) {
                Some(line) => line.points.push(point.clone()),
                None => {
                    panel.lines.push(Line { follows, ..Line::new(name, vec![point.clone()], Source::Values) })
                }
            }
        }
    }

    /// Whether a line is meant to have a value at x. A line without any point has failed to measure it.
    fn covers(&self, line: LineIndex, x: f64) -> bool {
        let view = self.view;
        match view.plot.kind {
            _ if self.points(line).is_empty() => true,
            PlotKind::Time { .. } if view.plot.against.is_some() => {
                interpolate(self.points(line), x).is_some()
            }
            PlotKind::Time { .. } => {
                let seconds = x / view.plot.x.times;
                is_between(seconds, view.warm_up.as_secs_f64(), view.longest_duration())
            }
            PlotKind::Versus { .. } => interpolate(self.points(line), x).is_some(),
            _ => true,
        }
    }

    /// The point of a line at x.
    fn measured_at(&self, line: LineIndex, x: f64) -> Option<Point> {
        let (plot, points) = (self.view.plot, self.points(line));
        let last_up_to =
            |x: f64| points[..points.partition_point(|one| one.x < x || is_close(one.x, x))].last();
        let at = |x: f64| last_up_to(x).filter(|point| is_close(point.x, x)).cloned();
        let or_zero =
            |point: Option<Point>| point.or_else(|| Some(Point { y: 0.0, ..points.first()?.clone() }));
        match plot.kind {
            PlotKind::Metric { .. } | PlotKind::Key { .. } => at(x),
            PlotKind::Versus { .. } => interpolate(points, x).map(|y| Point::new(x, y)),
            PlotKind::Time { .. } if plot.against.is_some() => {
                interpolate(points, x).map(|y| Point::new(x, y))
            }
            PlotKind::Time { every, .. } => {
                let length = every.as_secs_f64() * plot.x.times;
                // The live nodes are counted at the end of each second.
                let is_live = self.view.series == Some(Series::Counter(crate::file::metric::LIVE));
                let time = if is_live { -floor(-x / plot.x.times) * plot.x.times } else { x };
                at(length * floor(time / length))
            }
            PlotKind::Distribution { .. } => {
                let error = ClockError::of(&Vec::from_iter(points.iter().map(|point| point.x)));
                let above = points[points.partition_point(|one| one.x <= x)..].iter();
                let equal = above.take_while(|one| error.is_same(one.x, x)).last();
                let before_first = if plot.is_tail { plot.y.times } else { 0.0 };
                let reached = equal.or(last_up_to(x)).cloned();
                reached.or_else(|| Some(Point { y: before_first, ..points.first()?.clone() }))
            }
            PlotKind::Histogram { bin, .. } => or_zero(at(bar_of(x, bin * plot.x.times))),
        }
    }

    /// Compares a point of a reference with that of the same level of `along`.
    fn compare_at_level(&mut self, runs: &[&Combination], along: &str, reference: Point) {
        let ([x, y], level) = (self.view.plot.columns(), &runs[0][along]);
        for line in self.lines_of(runs) {
            let point = self.points(line).iter().find(|point| point.label.as_ref() == Some(level)).cloned();
            let at = |metric: &str| format!("{metric} at {along} {level}");
            let of_x =
                point.as_ref().map(|point| Point { y: point.x, margin: point.x_margin, ..point.clone() });
            // An absolute tolerance has the unit of y.
            if self.comparison.tolerance.is_some_and(|most| most.relative == 0.0) {
                self.list(line, &at(x), reference.x, of_x, Verdict::None);
            } else {
                self.compare(line, &at(x), reference.x, of_x);
            }
            self.compare(line, &at(y), reference.y, point);
        }
    }

    fn judge(&mut self, x: &str, reference: f64, measured: Option<f64>) -> Verdict {
        if self.reference().is_unverified() {
            Verdict::None
        } else {
            self.comparison.judge(x, reference, measured)
        }
    }

    fn compare(&mut self, line: LineIndex, x: &str, reference: f64, measured: Option<Point>) {
        let verdict = self.judge(x, reference, measured.as_ref().map(|point| point.y));
        self.list(line, x, reference, measured, verdict);
    }

    fn list(
        &mut self,
        (panel, line): LineIndex,
        x: &str,
        reference: f64,
        measured: Option<Point>,
        verdict: Verdict,
    ) {
        let (panel, source) = (&self.chart.panels[panel], self.current);
        let (panel, line) = (panel.name.clone(), panel.lines[line].name.clone());
        self.comparison.rows.push(Compared {
            plot: self.view.plot.line,
            source,
            panel,
            line,
            x: x.to_owned(),
            reference,
            measured,
            verdict,
        });
    }

    fn compute(&self, formula: &str, xs: &[f64]) -> Result<Vec<Option<f64>>, Failure> {
        let xs = xs.iter().map(|x| self.view.x_axis.number_at(*x));
        compute(self.view.report.experiment, self.view.plot, formula, xs)
    }

    fn draw_formula(&mut self, name: &str, formula: &str) -> Result<(), Failure> {
        let is_log = self.chart.x.is_log;
        let lines = self.chart.panels.iter().flat_map(|panel| &panel.lines);
        let points = lines.filter(|line| line.source == Source::Measured).flat_map(|line| &line.points);
        let mut xs: Vec<f64> = points.map(|point| point.x).filter(|x| !is_log || *x > 0.0).collect();
        xs.sort_by(f64::total_cmp);
        let (Some(&first), Some(&last)) = (xs.first(), xs.last()) else { return Ok(()) };
        if !self.chart.style.has_marks()
            && !matches!(self.chart.style, Style::Boxes | Style::Columns | Style::HeatMap)
        {
            xs.clear();
        }
        if !self.view.x_axis.has_names() {
            let between = |part: f64| {
                if is_log { first * (last / first).powf(part) } else { first + (last - first) * part }
            };
            xs.extend((0..=STEPS).map(|step| between(f64::from(step) / f64::from(STEPS))));
            xs.sort_by(f64::total_cmp);
        }
        xs.dedup();
        let values = xs.iter().zip(self.compute(formula, &xs)?);
        let points: Vec<Point> = values.filter_map(|(&x, y)| Some(Point::new(x, y?))).collect();
        for panel in &mut self.chart.panels {
            let measured = panel.lines.iter().filter(|line| line.source == Source::Measured).count();
            let follows = (measured == 1).then_some(0);
            panel.lines.push(Line { follows, ..Line::new(name.to_owned(), points.clone(), Source::Formula) });
        }
        Ok(())
    }

    /// Compares a formula with every point that a line has or should have.
    fn compare_formula(&mut self, formula: &str) -> Result<(), Failure> {
        let expected = self.expected_points();
        let xs: Vec<f64> = expected.iter().filter_map(|point| point.x).collect();
        let mut values = self.compute(formula, &xs)?.into_iter();
        let (first_row, mut undefined) = (self.comparison.rows.len(), Vec::new());
        for Expected { line, text, x, y } in expected {
            match x.map(|_| values.next().flatten()) {
                Some(Some(reference)) => self.compare(line, &text, reference, y),
                Some(None) => undefined.push(text),
                None => drop(self.judge("", f64::NAN, None)),
            }
        }
        if let Some(first) = undefined.first() {
            let count = undefined.len();
            self.view.report.remark(&format!(
                "`{formula}`: not compared at {count} of the points: it has no value at {first}"
            ));
        }
        if !self.chart.style.has_marks() {
            let distance =
                |row: &Compared| row.measured.as_ref().map_or(0.0, |point| (point.y - row.reference).abs());
            let rows = &mut self.comparison.rows;
            rows[first_row..]
                .sort_by(|a, b| a.verdict.cmp(&b.verdict).then(distance(b).total_cmp(&distance(a))));
            rows.truncate(first_row + MAX_LISTED);
        }
        Ok(())
    }

    fn expected_points(&self) -> Vec<Expected> {
        let view = self.view;
        let mut expected = Vec::new();
        let planned: Vec<&Combination> = view.planned.iter().copied().collect();
        for line in self.lines_of(&planned) {
            let points = self.points(line);
            let is_planned = |factor: &str, level: &str| {
                planned.iter().any(|run| run[factor] == level && self.lines_of(&[run]).contains(&line))
            };
            let at_point = |point: &Point| {
                let text =
                    if view.x_axis.has_names() { view.x_axis.text_at(point.x) } else { number(point.x) };
                Expected { line, text, x: Some(point.x), y: Some(point.clone()) }
            };
            let missing = || Expected { line, text: String::new(), x: None, y: None };
            match &view.plot.kind {
                PlotKind::Metric { x: factor, .. } => {
                    let levels = view.x_axis.positions().into_iter();
                    for (_, x) in levels.filter(|(level, _)| is_planned(factor, level.text())) {
                        let (text, y) = (view.x_axis.text_at(x), self.measured_at(line, x));
                        expected.push(Expected { line, text, x: Some(x), y });
                    }
                }
                PlotKind::Versus { along, .. } => {
                    let levels = view.report.experiment.levels(along).iter();
                    let count = levels.filter(|level| is_planned(along, level.text())).count();
                    expected.extend(points.iter().map(at_point));
                    expected.extend((points.len()..count).map(|_| missing()));
                }
                _ if points.is_empty() => expected.push(missing()),
                _ => expected.extend(points.iter().map(at_point)),
            }
        }
        expected
    }
}

/// A point that a line should have.
struct Expected {
    line: LineIndex,
    /// x as a table shows it.
    text: String,
    /// `None`: x is a measured value too, and is missing.
    x: Option<f64>,
    y: Option<Point>,
}

fn is_between(x: f64, one: f64, other: f64) -> bool {
    (one.min(other)..=one.max(other)).contains(&x) || is_close(x, one) || is_close(x, other)
}

/// The value at x of the first segment that contains x.
fn interpolate(points: &[Point], x: f64) -> Option<f64> {
    if let Some(first) = points.first().filter(|first| is_close(first.x, x)) {
        return Some(first.y);
    }
    let [from, to] = points.array_windows().find(|[from, to]| is_between(x, from.x, to.x))?;
    Some(from.y + (to.y - from.y) * (x - from.x) / (to.x - from.x))
}
