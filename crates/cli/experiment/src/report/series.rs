//! Assembles the chart of a plot from its lines and references, and says which data it cannot show.

use splay_chart::{Chart, ChartAxis, Panel, Style, data_unit};
use splay_common::failure::Failure;
use splay_reporters::measures::OF_SUCCESSES;

use super::sites::SiteRequest;
use super::view::View;
use super::{Report, references};
use crate::file::audience::Audience;
use crate::file::decimal::product;
use crate::file::metric::{EngineMetric, LIVE, MISSED, Reach, names_engine_metric};
use crate::file::plot::{Axis, Plot, PlotKind, PlotStyle, Size};
use crate::metrics::{self, Series};
use crate::report::comparison::Comparison;

/// The axis of a CDF over nodes ends just above 1, so that it's obvious when a curve falls short.
const TOP_OVER_NODES: f64 = 1.04;

impl Report<'_> {
    /// The chart of a plot with its references, and the comparison with them.
    pub fn picture(&self, plot: &Plot) -> Result<(Chart, Comparison), Failure> {
        let whole = self.after(plot.warm_up)?;
        let Some(request) = SiteRequest::of_plot(self.experiment, plot) else {
            return whole.picture_of(plot);
        };
        let sites = whole.by_site(&request)?;
        if let Some(note) = &sites.note {
            self.remark(&format!("{}:{}: {note}", self.experiment.path.display(), plot.line));
        }
        sites.report(&whole).picture_of(plot)
    }

    /// The report has the plot's warm-up.
    fn picture_of(&self, plot: &Plot) -> Result<(Chart, Comparison), Failure> {
        let mut charts = Vec::new();
        for part in plot.parts() {
            let view = View::new(self, &part)?;
            let mut chart = view.chart()?;
            for warning in view.warnings(&chart) {
                self.remark(&format!("{}:{}: {warning}", self.experiment.path.display(), plot.line));
            }
            if plot.further_y.is_empty() {
                let comparison = references::add(&view, &mut chart)?;
                return Ok((self.with_labels(plot, chart)?, comparison));
            }
            charts.push(chart);
        }
        Ok((self.with_labels(plot, combined(plot, charts))?, Comparison::new(None, &[])))
    }
}

/// One chart with the lines of those for each name in `y`.
fn combined(plot: &Plot, mut charts: Vec<Chart>) -> Chart {
    let is_cdf = matches!(plot.kind, PlotKind::Distribution { .. });
    for (chart, part) in charts.iter_mut().zip(plot.parts()) {
        for line in chart.panels.iter_mut().flat_map(|panel| &mut panel.lines) {
            let separator = if line.name.is_empty() { "" } else { ", " };
            line.name = format!("{}{separator}{}", line.name, part.columns()[usize::from(!is_cdf)]);
        }
    }
    let axes: Vec<&ChartAxis> = charts.iter().map(|chart| if is_cdf { &chart.x } else { &chart.y }).collect();
    let mut labels: Vec<&str> = axes.iter().map(|axis| axis.label.as_str()).collect();
    labels.dedup();
    let lines_per_colour = if plot.by.is_empty() { 1 } else { charts.len() };
    let mut all = Chart { lines_per_colour, ..charts[0].clone() };
    let axis = if is_cdf { &mut all.x } else { &mut all.y };
    (axis.name, axis.label) = ("value".to_owned(), labels.join(", "));
    axis.unit = axis.unit.filter(|unit| axes.iter().all(|other| other.unit == Some(*unit)));
    for (number, panel) in all.panels.iter_mut().enumerate() {
        let of_level = |line: usize| charts.iter().map(move |chart| chart.panels[number].lines[line].clone());
        panel.lines = (0..panel.lines.len()).flat_map(of_level).collect();
    }
    all
}

impl View<'_> {
    /// The chart of the measured values. It has every planned line, also one without data.
    fn chart(&self) -> Result<Chart, Failure> {
        let plot = self.plot;
        let mut panels = Vec::new();
        for panel in self.planned_panels() {
            let (mut lines, mut by_line) = (Vec::new(), self.records_by_line(panel));
            for line in self.planned_lines(panel) {
                let records = by_line.remove(&line).unwrap_or_default();
                lines.push(self.line(line, &records)?);
            }
            panels.push(Panel { name: panel.to_owned(), lines, events: self.fault_marks(panel)? });
        }
        if panels.is_empty() {
            panels.push(Panel::default());
        }
        let only: Vec<String> = plot.only.iter().map(|(name, level)| format!("{name} {level}")).collect();
        let [x, y] = self.axes();
        let control = self.report.experiment.running_control().map(|name| format!("control: {name}"));
        let mut title = vec![plot.title.clone().unwrap_or_else(|| only.join(", "))];
        title.extend(control);
        title.retain(|part| !part.is_empty());
        let pools_samples = plot.style == Some(PlotStyle::Box)
            || matches!(plot.kind, PlotKind::Distribution { .. } | PlotKind::Histogram { .. });
        let has_faults = panels.iter().any(|panel| !panel.events.is_empty());
        Ok(Chart {
            title: title.join("; "),
            x,
            y,
            categories: self.x_axis.categories(),
            along: match &plot.kind {
                PlotKind::Versus { along, .. } => along.clone(),
                _ if plot.against.is_some() => "time".to_owned(),
                _ => String::new(),
            },
            legend: plot.by.join(", "),
            panel_factor: plot.panels.clone().unwrap_or_default(),
            panels,
            lines_per_colour: 1,
            repetitions: self.pooled.filter(|_| !pools_samples).unwrap_or_default().to_owned(),
            style: match plot.kind {
                _ if plot.style == Some(PlotStyle::Points) => Style::Marks,
                _ if plot.style == Some(PlotStyle::Box) => Style::Boxes,
                _ if plot.style == Some(PlotStyle::HeatMap) => Style::HeatMap,
                _ if self.x_axis.has_names() && plot.style.is_none() => Style::Columns,
                PlotKind::Metric { .. } | PlotKind::Versus { .. } | PlotKind::Key { .. } => Style::Points,
                // A slope between two points would show a fault's effect before the fault.
                PlotKind::Time { every, .. } if has_faults => Style::Intervals {
                    width: product(every.as_secs_f64(), plot.x.times),
                    end: product(self.longest_duration(), plot.x.times),
                },
                PlotKind::Time { .. } => Style::Curve,
                PlotKind::Distribution { .. } if plot.is_tail => Style::Tail(plot.y.times),
                PlotKind::Distribution { .. } => Style::Steps,
                PlotKind::Histogram { bin, .. } => Style::Bars(product(bin, plot.x.times)),
            },
            is_narrow: plot.size == Size::Column,
            labels: Default::default(),
        })
    }

    fn axes(&self) -> [ChartAxis; 2] {
        let [x, y] = self.plot.columns();
        let names = self.report.metric_names();
        let label_of = |metric: &str| {
            let is_per_node = metrics::is_of_engine(metric, &names)
                && names_engine_metric(metric, EngineMetric::is_for_each_node);
            if is_per_node { format!("{metric} per node") } else { metric.to_owned() }
        };
        let in_total = |name: &str| {
            if self.count_named(name).is_some() { format!("{name} in total") } else { name.to_owned() }
        };
        let x_label = match self.plot.kind {
            PlotKind::Versus { .. } => label_of(x),
            _ if self.plot.against.is_some() => in_total(x),
            _ => x.to_owned(),
        };
        let y_label = match (&self.plot.kind, self.series) {
            (PlotKind::Distribution { .. } | PlotKind::Histogram { .. }, _) => {
                let of_samples =
                    if Reach::split(x).is_some() { "fraction of messages" } else { "fraction of samples" };
                let fraction = self.plot.audience.as_ref().map_or(of_samples, Audience::label);
                if self.plot.is_tail { format!("{fraction} above x") } else { fraction.to_owned() }
            }
            _ if self.plot.against.is_some() => in_total(y),
            (PlotKind::Time { .. }, _) if self.count_named(y).is_some() => format!("{y} per second"),
            (PlotKind::Metric { .. } | PlotKind::Versus { .. }, _) => label_of(y),
            _ => y.to_owned(),
        };
        let [x_unit, y_unit] = self.units_of_engine();
        let shows_means =
            !matches!(self.plot.kind, PlotKind::Distribution { .. } | PlotKind::Histogram { .. })
                && self.plot.style != Some(PlotStyle::Box);
        let x_axis = self.named_truly(x, &x_label, &self.plot.x, self.plot.has_measured_x());
        let y_axis = self.named_truly(y, &y_label, &self.plot.y, shows_means);
        let x = chart_axis(x, &x_label, &x_axis, self.x_axis.symbol().or(x_unit), self.x_axis.has_names());
        let mut y = chart_axis(y, &y_label, &y_axis, y_unit, false);
        let may_end_below_one = Reach::split(&x.name).is_some()
            || names.contains(format!("{}{MISSED}", x.name).as_str()) && !self.plot.is_tail;
        if self.plot.audience.is_some()
            || matches!(self.plot.kind, PlotKind::Distribution { .. }) && may_end_below_one
        {
            y.range.get_or_insert((0.0, TOP_OVER_NODES * self.plot.y.times));
        }
        [x, y]
    }

    /// An axis whose label, even the user's own, says if its means leave out unsuccessful requests.
    fn named_truly(&self, metric: &str, default_label: &str, axis: &Axis, shows_means: bool) -> Axis {
        let label = axis.label.as_deref().unwrap_or(default_label);
        let is_of_successes = shows_means && self.records.iter().any(|run| run.has_mean_of_successes(metric));
        if !is_of_successes || label.to_lowercase().contains("success") {
            return axis.clone();
        }
        Axis { label: Some(format!("{label}{OF_SUCCESSES}")), ..axis.clone() }
    }

    /// What the engine adds up under a name in a plot over time; `None`: it's a measure, or the live nodes.
    fn count_named(&self, name: &str) -> Option<EngineMetric> {
        match Series::named(name, &metrics::measures_in(&self.report.metric_names()))? {
            Series::Counter(LIVE) | Series::Samples(..) => None,
            Series::Counter(name) | Series::Traffic(name) => EngineMetric::parse(name),
        }
    }

    /// The units of the axes that show the engine's counts of bytes, unless the plot multiplies them.
    fn units_of_engine(&self) -> [Option<&'static str>; 2] {
        let names = self.report.metric_names();
        let unit_of = |metric: &str| metrics::unit_of(metric, &names);
        let counts_bytes = |name: &str| self.count_named(name).is_some_and(|metric| metric.is_bytes());
        let [x, y] = match (&self.plot.kind, &self.plot.against) {
            (PlotKind::Metric { y, .. }, _) => [None, unit_of(y)],
            (PlotKind::Versus { x, y, .. }, _) => [unit_of(x), unit_of(y)],
            (PlotKind::Time { y, .. }, Some(x)) => [x, y].map(|name| counts_bytes(name).then_some("B")),
            (PlotKind::Time { y, .. }, None) => [None, counts_bytes(y).then_some("B/s")],
            _ => [None, None],
        };
        [x.filter(|_| self.plot.x.times == 1.0), y.filter(|_| self.plot.y.times == 1.0)]
    }

    /// Keys of the plot that have no effect, and data that the chart hides.
    fn warnings(&self, chart: &Chart) -> Vec<String> {
        let (plot, mut warnings) = (self.plot, Vec::new());
        let numeric_keys =
            [("log", plot.x.is_log), ("x_times", plot.x.times != 1.0), ("x_range", plot.x.range.is_some())];
        for (key, _) in numeric_keys.iter().filter(|(_, is_set)| *is_set && self.x_axis.has_names()) {
            warnings
                .push(format!("`{key}` does not apply to x, whose levels are not all numbers of one kind"));
        }
        for ((name, axis), counted) in
            [("x", &plot.x), ("y", &plot.y)].into_iter().zip(self.units_of_engine())
        {
            if let (Some(unit), Some(counted)) = (axis.unit.as_deref(), counted)
                && !unit.is_empty()
                && data_unit(unit) != Some(counted)
            {
                warnings.push(format!(
                    "`{name}_unit` labels the axis as {unit}, but its values are in {counted}; convert them with `{name}_times`"
                ));
            }
        }
        let points = chart.panels.iter().flat_map(|panel| &panel.lines).flat_map(|line| &line.points);
        // A tail always ends at 0, where its line meets the axis.
        let hidden = points
            .filter(|point| {
                let lowest = point.percentiles.map_or(point.y, |[lowest, ..]| lowest);
                chart.x.is_log && point.x <= 0.0 || chart.y.is_log && lowest <= 0.0 && !plot.is_tail
            })
            .count();
        if hidden > 0 {
            let effect = if chart.style == Style::Boxes {
                format!("cuts off {hidden} of the boxes")
            } else {
                format!("hides {hidden} of the points")
            };
            warnings.push(format!("a logarithmic axis cannot show 0 or less, which {effect}"));
        }
        if let (PlotKind::Versus { x, .. }, Some(most)) = (&plot.kind, plot.tolerance)
            && most.relative == 0.0
        {
            warnings.push(format!(
                "`tolerance` is in the unit of y, so `{x}` is not judged; use a percentage to judge both"
            ));
        }
        warnings
    }
}

/// `unit` is the unit of the levels or the metric on the axis, which the plot's own unit overrides.
fn chart_axis(
    name: &str,
    default_label: &str,
    axis: &Axis,
    unit: Option<&str>,
    has_names: bool,
) -> ChartAxis {
    let label = axis.label.as_deref().unwrap_or(default_label);
    let is_named = |unit: &&str| label.split([' ', '(', ')', '[', ']', '/']).any(|word| word == *unit);
    let of_ticks = axis.unit.as_deref().or(unit).and_then(data_unit).filter(|_| !has_names);
    let label = match axis.unit.as_deref().or(unit.filter(|unit| !is_named(unit))) {
        Some(unit) if of_ticks.is_none() => format!("{label} ({unit})"),
        _ => label.to_owned(),
    };
    ChartAxis {
        name: name.to_owned(),
        label,
        unit: of_ticks,
        is_log: axis.is_log && !has_names,
        range: axis.range,
    }
}
