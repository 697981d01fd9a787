//! Finds the heading and the scale of a table's column: in its `labels`, or on the axes of the plots.

use splay_chart::{data_unit, number, prefix_of};

use crate::decimal::product;
use crate::file::Experiment;
use crate::level::Level;
use crate::plot::{Axis, Plot, PlotKind};
use crate::propagation::Reach;
use crate::statistic::Statistic;
use crate::table_spec::Label;

/// The text above a column, and the factor of its numbers.
#[derive(Debug, Clone)]
pub struct Heading {
    pub text: String,
    pub times: f64,
    /// The unit that the file gives for the multiplied numbers.
    pub unit: Option<String>,
}

impl Heading {
    /// The name as it is, with the numbers of `runs.csv`.
    pub fn plain(name: &str) -> Heading {
        Heading { text: name.to_owned(), times: 1.0, unit: None }
    }

    pub fn of_metric(experiment: &Experiment, name: &str, own: Option<&Label>) -> Heading {
        let mut axes: Vec<(&str, Axis)> = Vec::new();
        // The label of a plot of means fits a mean best.
        for is_of_means in [true, false] {
            let plots = experiment.plots.iter().filter(|plot| plot.metrics().is_empty() != is_of_means);
            axes.extend(plots.flat_map(measured_axes));
        }
        let same = axes.iter().find(|(metric, _)| *metric == name).map(|(_, axis)| label_of(axis));
        // The mean, median and percentile of a measure have the same unit.
        let over_time = experiment.plots.iter().filter(|plot| matches!(plot.kind, PlotKind::Time { .. }));
        // Over time, a name without a statistic can be a counter per second.
        axes.extend(over_time.flat_map(y_axes).filter(|(metric, _)| Statistic::split(metric).is_some()));
        let is_related = |(metric, axis): &&(&str, Axis)| {
            axis.unit.is_some() && measure_of(name).is_some() && measure_of(metric) == measure_of(name)
        };
        let related = || axes.iter().find(is_related).map(|(_, axis)| Label { text: None, ..label_of(axis) });
        Heading::of(name, own, same.or_else(related).unwrap_or_default())
    }

    pub fn of_factor(experiment: &Experiment, name: &str, own: Option<&Label>) -> Heading {
        let is_on_x = |plot: &&Plot| matches!(&plot.kind, PlotKind::Metric { x, .. } if x == name);
        let of_plot = experiment.plots.iter().find(is_on_x).map(|plot| label_of(&plot.x)).unwrap_or_default();
        if experiment.levels(name).iter().all(|level| level.plain_number().is_some()) {
            return Heading::of(name, own, of_plot);
        }
        // Other levels have their unit with them.
        Heading::plain(own.and_then(|own| own.text.as_deref()).or(of_plot.text.as_deref()).unwrap_or(name))
    }

    fn of(name: &str, own: Option<&Label>, of_plot: Label) -> Heading {
        let own_scale = own.filter(|own| own.has_scale());
        // The text of a plot can name the plot's unit.
        let text_of_plot = of_plot.text.as_deref().filter(|_| own_scale.is_none() || of_plot.unit.is_some());
        let text = own.and_then(|own| own.text.as_deref()).or(text_of_plot);
        let scale = own_scale.unwrap_or(&of_plot);
        let text = match (text, scale.unit.as_deref(), scale.times) {
            (text, Some(unit), _) if !unit.is_empty() => {
                let (text, unit) = (text.unwrap_or(name), format!("({unit})"));
                if text.ends_with(&unit) { text.to_owned() } else { format!("{text} {unit}") }
            }
            // Only the label of a plot, or one with its own scale, can be meant for scaled numbers.
            (text, _, Some(times)) if text.is_none() || (own_scale.is_none() && text != text_of_plot) => {
                format!("{} × {}", text.unwrap_or(name), number(times))
            }
            (text, ..) => text.unwrap_or(name).to_owned(),
        };
        Heading { text, times: scale.times.unwrap_or(1.0), unit: scale.unit.clone() }
    }

    /// Scales a column of bytes or bits by the decimal prefix of its smallest mean. `of_metric` is the metric's own unit.
    pub fn add_prefix(&mut self, of_metric: Option<&str>, smallest_mean: f64) {
        let written = self.unit.as_deref().or(of_metric.filter(|_| self.times == 1.0)).unwrap_or_default();
        let (prefix, factor) = prefix_of(smallest_mean * self.times);
        let Some(unit) = data_unit(written).filter(|_| !prefix.is_empty()) else { return };
        let text = self.text.replace(&format!(" ({written})"), "");
        // A label can spell out the same unit.
        let own = text.strip_suffix(')').and_then(|text| text.rsplit_once(" ("));
        let name =
            own.filter(|(_, own)| data_unit(own) == Some(unit)).map_or(text.as_str(), |(name, _)| name);
        self.text = format!("{name} ({prefix}{unit})");
        self.times /= factor;
    }

    /// Scales an unscaled column by the power of 1,000 that brings this mean between 1 and 1,000.
    pub fn add_power(&mut self, mean: f64) {
        let power = (mean.log10() / 3.0).floor() as i32 * 3;
        let unit = self.unit.as_deref().unwrap_or_default();
        let scaled = match (unit, power) {
            ("s" | "seconds", -6) => "µs".to_owned(),
            ("s" | "seconds", -9) => "ns".to_owned(),
            _ => format!("10{} {unit}", raised(power)),
        };
        self.text = format!("{} ({})", self.text.replace(&format!(" ({unit})"), ""), scaled.trim_end());
        self.times = 10_f64.powi(-power);
    }

    /// A level of the factor, in its scale.
    pub fn level(&self, text: &str) -> String {
        let scaled = Level::parse(text).plain_number().filter(|_| self.times != 1.0);
        scaled.map_or_else(|| text.to_owned(), |value| product(value, self.times).to_string())
    }

    /// A level above columns. A name speaks for itself, a number needs its factor.
    pub fn level_above(&self, text: &str) -> String {
        let is_name = text.starts_with(char::is_alphabetic) && !["true", "false", "none"].contains(&text);
        if is_name { text.to_owned() } else { format!("{} = {}", self.text, self.level(text)) }
    }
}

/// An exponent in raised digits.
fn raised(power: i32) -> String {
    let digit = |digit: u32| "⁰¹²³⁴⁵⁶⁷⁸⁹".chars().nth(digit as usize);
    power.to_string().chars().map(|character| character.to_digit(10).and_then(digit).unwrap_or('⁻')).collect()
}

/// The axes of a plot that show metrics or measures. A plot over time may show another quantity, such as a rate.
fn measured_axes(plot: &Plot) -> Vec<(&str, Axis)> {
    let ([x, _], on_y) = (plot.columns(), y_axes(plot));
    match plot.kind {
        PlotKind::Versus { .. } => std::iter::once((x, plot.x.clone())).chain(on_y).collect(),
        PlotKind::Distribution { .. } | PlotKind::Histogram { .. } => vec![(x, plot.x.clone())],
        PlotKind::Metric { .. } | PlotKind::Key { .. } => on_y.collect(),
        PlotKind::Time { .. } => Vec::new(),
    }
}

/// The vertical axis of a plot, for each of its metrics.
fn y_axes(plot: &Plot) -> impl Iterator<Item = (&str, Axis)> {
    let Axis { label, unit, times, .. } = &plot.y;
    // The label of a scaled axis can have the unit, as in `latency (ms)`.
    let in_label = label
        .as_deref()
        .filter(|_| *times != 1.0)
        .and_then(|label| label.strip_suffix(')')?.rsplit_once(" ("))
        .filter(|(_, text)| can_be_unit(text));
    let unit = unit.clone().or(in_label.map(|(_, unit)| unit.to_owned()));
    // A label for several metrics tells no column from another.
    let label = in_label.map(|(text, _)| text.to_owned()).filter(|_| plot.y.unit.is_none()).or(label.clone());
    let axis = Axis { label: label.filter(|_| plot.further_y.is_empty()), unit, ..plot.y.clone() };
    std::iter::once(plot.columns()[1])
        .chain(plot.further_y.iter().map(String::as_str))
        .map(move |y| (y, axis.clone()))
}

/// A label can also end in a statistic, as in `latency (99th percentile)`, which mustn't head the measure's other columns.
fn can_be_unit(text: &str) -> bool {
    let lower = text.to_lowercase();
    let is_statistic = Statistic::split(&format!("measure.{lower}")).is_some()
        || ["average", "avg", "maximum", "minimum", "tail", "worst"].contains(&lower.as_str());
    !is_statistic && !text.contains(|character: char| character.is_whitespace() || character.is_ascii_digit())
}

fn label_of(axis: &Axis) -> Label {
    Label {
        text: axis.label.clone(),
        unit: axis.unit.clone(),
        times: Some(axis.times).filter(|times| *times != 1.0),
    }
}

/// The measure whose unit a metric has. A count or a share has none.
fn measure_of(metric: &str) -> Option<&str> {
    let measure = match Statistic::split(metric) {
        Some((measure, statistic)) => statistic.has_unit().then_some(measure)?,
        None => metric,
    };
    match Reach::split(measure) {
        Some((recorded, Reach::Time(_))) => Some(recorded),
        _ => Some(measure),
    }
}
