//! The plots of an experiment's file.
//!
//! Long titles and labels break into lines, and names on the x axis turn upright if they need to. The legend
//! shows *n*, the number of runs behind the means. A reference has the colour of the line that it belongs to.
//! A line is interrupted at a level without a value, and over time where its points are more than twice their
//! median distance apart.
//!
//! The PDF embeds DejaVu Sans, and its text can be searched. A message names characters that it cannot show,
//! such as Chinese or Arabic ones. Another says if the x axis has no room for all names.
//!
//! The tidy CSV has the column `panel` if the plot has several, and with `along` also `x_margin` and the
//! level. With a list in `y`, `line` ends with the name, and the column of `y` is `value`. If an axis has the
//! name of another column, that column gets `_` at its end. `plot-1.csv` has the columns up to `margin`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::similarity::most_similar;
use toml::Spanned;
use toml::de::DeValue;

use crate::file::audience::{Audience, OVER};
use crate::file::design::Combination;
use crate::file::limits;
use crate::file::origin::Origin;
use crate::file::source::{Lines, in_order, text_of};
use crate::file::tolerance::{Difference, Tolerance};

/// A plot of the report.
#[derive(Debug, Clone, PartialEq)]
pub struct Plot {
    pub line: usize,
    pub kind: PlotKind,
    /// `None`: the kind of plot and its levels decide.
    pub style: Option<PlotStyle>,
    /// The further names of a list in `y` or `cdf`. Each has lines of its own.
    pub further_y: Vec<String>,
    /// In a plot along time, the measure or counter that takes the place of the time on the x axis.
    pub against: Option<String>,
    /// The key `every`, until it's known whether `along` means the time or a factor of that name.
    every: Option<Duration>,
    /// For a CDF over nodes, who should have recorded a sample. `None`: fractions are of the samples.
    pub audience: Option<Audience>,
    /// The CDF is complementary: it shows the fraction above each value, on a logarithmic scale.
    pub is_tail: bool,
    /// Factors with a line for each combination of their levels.
    pub by: Vec<String>,
    /// Factor with a panel for each of its levels.
    pub panels: Option<String>,
    /// Level of a factor to which the plot is restricted.
    pub only: Combination,
    /// Replaces that of the file.
    pub warm_up: Option<Duration>,
    pub title: Option<String>,
    /// The texts that the picture shows for measures, factors, levels, references and faults, by their names.
    pub labels: BTreeMap<String, String>,
    pub x: Axis,
    pub y: Axis,
    pub size: Size,
    pub references: Vec<Reference>,
    pub tolerance: Option<Tolerance>,
    pub differs: Vec<Difference>,
}

/// Content of a plot.
#[derive(Debug, Clone, PartialEq)]
pub enum PlotKind {
    /// A metric of each run over the levels of a factor: mean and confidence interval over the seeds.
    Metric { x: String, y: String },
    /// One metric against another, with a point for each level of a factor.
    Versus { x: String, y: String, along: String },
    /// A counter of the engine or a measure over time, in intervals of this length.
    Time { y: String, every: Duration },
    /// A measure over its key.
    Key { measure: String },
    /// Distribution of the samples of a measure, all seeds together.
    Distribution { measure: String },
    /// Fraction of the samples of a measure in intervals of this width, all seeds together.
    Histogram { measure: String, bin: f64 },
}

/// How a plot over a factor, or `along` one, is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlotStyle {
    Line,
    /// Points without a line between them.
    Points,
    /// Percentiles instead of a mean.
    Box,
    /// A coloured cell for each mean, with a row for each line.
    HeatMap,
}

const STYLES: [(&str, PlotStyle); 4] = [
    ("line", PlotStyle::Line),
    ("points", PlotStyle::Points),
    ("box", PlotStyle::Box),
    ("heatmap", PlotStyle::HeatMap),
];

/// How an axis is drawn.
#[derive(Debug, Clone, PartialEq)]
pub struct Axis {
    pub label: Option<String>,
    pub unit: Option<String>,
    /// Values are multiplied by this before they are drawn.
    pub times: f64,
    pub is_log: bool,
    pub range: Option<(f64, f64)>,
}

/// Width of a picture on paper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// A column of a page with two.
    Column,
    Page,
}

/// Data that are drawn beside the measured ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    pub name: String,
    pub source: ReferenceSource,
    /// `None`: the file does not describe it.
    pub origin: Option<Origin>,
}

impl Reference {
    /// Its name in legends and tables.
    pub fn label(&self) -> String {
        let kind = self.origin.as_ref().map(|origin| format!(" ({})", origin.kind()));
        format!("{}{}", self.name, kind.unwrap_or_default())
    }

    pub fn is_unverified(&self) -> bool {
        matches!(self.origin, Some(Origin::Unverified(_)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReferenceSource {
    /// A table beside the experiment's.
    File(String),
    /// A Lua expression in `x`.
    Formula(String),
}

const TIME: &str = "time";

const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

/// All keys of a plot.
const KEYS: [&str; 32] = [
    "x",
    "y",
    "along",
    "cdf",
    "ccdf",
    "over",
    "messages",
    "histogram",
    "style",
    "by",
    "panels",
    "only",
    "warm_up",
    "title",
    "labels",
    "x_label",
    "y_label",
    "x_unit",
    "y_unit",
    "x_times",
    "y_times",
    "x_range",
    "y_range",
    "log",
    "every",
    "bin",
    "size",
    "reference",
    "tolerance",
    "differs",
    "quick",
    "control",
];

impl Plot {
    /// Names of x and y in the data of the plot, and in files with references.
    pub fn columns(&self) -> [&str; 2] {
        match &self.kind {
            PlotKind::Metric { x, y } | PlotKind::Versus { x, y, .. } => [x, y],
            PlotKind::Time { y, .. } => [self.against.as_deref().unwrap_or("seconds"), y],
            PlotKind::Key { measure } => ["key", measure],
            PlotKind::Distribution { measure } | PlotKind::Histogram { measure, .. } => [measure, "share"],
        }
    }

    /// The factors whose levels the plot tells apart.
    pub fn factors(&self) -> Vec<&str> {
        let along = match &self.kind {
            PlotKind::Metric { x: factor, .. } | PlotKind::Versus { along: factor, .. } => Some(factor),
            _ => None,
        };
        along.into_iter().chain(&self.by).chain(&self.panels).map(String::as_str).collect()
    }

    /// The metrics, measures or counters that the plot shows.
    pub fn measured(&self) -> Vec<&str> {
        let [x, y] = self.columns();
        let mut names = match self.kind {
            _ if self.has_measured_x() => vec![x, y],
            PlotKind::Distribution { .. } | PlotKind::Histogram { .. } => vec![x],
            _ => vec![y],
        };
        names.extend(self.further_y.iter().map(String::as_str));
        names
    }

    /// Whether it shows one thing that the runs have measured against another.
    pub fn has_measured_x(&self) -> bool {
        matches!(self.kind, PlotKind::Versus { .. }) || self.against.is_some()
    }

    /// Makes `along = "time"` a plot over time, unless the experiment has a factor with that name.
    pub fn resolve_time(&mut self, is_factor: bool) -> Result<(), &'static str> {
        let PlotKind::Versus { x, y, along } = &self.kind else { return Ok(()) };
        if along != TIME || is_factor {
            return if self.every.is_some() {
                Err("`every` needs x = \"time\", and `time` is a factor here")
            } else {
                Ok(())
            };
        }
        if self.style.is_some() {
            return Err("a plot along time can't have a `style`");
        }
        self.against = Some(x.clone());
        self.kind = PlotKind::Time { y: y.clone(), every: self.every.unwrap_or(DEFAULT_INTERVAL) };
        Ok(())
    }

    /// A plot for each name in `y`.
    pub fn parts(&self) -> Vec<Plot> {
        let first = Plot { further_y: Vec::new(), ..self.clone() };
        let with_y = |name: &String| {
            let mut part = first.clone();
            if let PlotKind::Metric { y, .. }
            | PlotKind::Versus { y, .. }
            | PlotKind::Time { y, .. }
            | PlotKind::Distribution { measure: y } = &mut part.kind
            {
                y.clone_from(name);
            }
            part
        };
        std::iter::once(first.clone()).chain(self.further_y.iter().map(with_y)).collect()
    }

    /// The name of the line of the runs with these levels.
    pub fn line_of(&self, levels: &Combination) -> String {
        self.by.iter().map(|factor| levels[factor].as_str()).collect::<Vec<_>>().join(", ")
    }

    /// The metrics among them, which have one value for each run.
    pub fn metrics(&self) -> Vec<&str> {
        let has_metrics = matches!(self.kind, PlotKind::Metric { .. } | PlotKind::Versus { .. });
        if has_metrics { self.measured() } else { Vec::new() }
    }

    pub fn read(lines: &Lines<'_>, item: &Spanned<DeValue<'_>>) -> Result<Plot, Failure> {
        let line = lines.of(item);
        let DeValue::Table(table) = item.get_ref() else {
            return Err(lines.error(line, "a plot is a table: [[plot]]"));
        };
        let mut texts: BTreeMap<&str, (usize, String)> = BTreeMap::new();
        let (mut only, mut references, mut ranges) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
        let (mut differs, mut by, mut further_y) = (Vec::new(), Vec::new(), Vec::new());
        let mut labels = BTreeMap::new();
        for (key, value) in in_order(table) {
            let at = lines.of(key);
            match (key.get_ref().as_ref(), value.get_ref()) {
                ("differs", _) => differs = Difference::read_all(lines, value)?,
                ("labels", value) => labels = read_labels(value).map_err(|why| lines.error(at, why))?,
                ("by", value) => by = names(lines, at, "by", value)?,
                (name @ ("y" | "cdf" | "ccdf"), value) => {
                    further_y = names(lines, at, name, value)?;
                    texts.insert(name, (at, further_y.remove(0)));
                }
                ("only", value) => {
                    let DeValue::Table(levels) = value else {
                        return Err(lines.error(at, "`only` must be a table: { loss = \"5%\" }"));
                    };
                    for (key, value) in levels {
                        let level = text_of(value.get_ref())
                            .ok_or_else(|| lines.error(at, "`only` takes one level of each factor"))?;
                        only.insert(key.get_ref().to_string(), level);
                    }
                }
                ("reference", DeValue::Table(named)) => {
                    for (name, value) in in_order(named) {
                        let text = text_of(value.get_ref())
                            .ok_or_else(|| lines.error(at, "a reference is a file or a formula"))?;
                        let source = ReferenceSource::of(lines, at, text)?;
                        references.push(Reference { name: name.get_ref().to_string(), source, origin: None });
                    }
                }
                (name @ ("x_range" | "y_range"), value) => {
                    ranges.insert(
                        &name[..1],
                        range(value).ok_or_else(|| {
                            lines.error(
                                at,
                                format!("`{name}` must be two numbers, the smaller one first: [0, 1.5]"),
                            )
                        })?,
                    );
                }
                (name, value) => {
                    if !KEYS.contains(&name) {
                        let near = most_similar(name, KEYS.into_iter());
                        let hint = near.map(|near| format!("did you mean `{near}`? ")).unwrap_or_default();
                        let message = format!(
                            "unknown key `{name}` in a plot; {hint}valid keys: {}. A key of the whole experiment belongs above \
                             the first table",
                            KEYS.join(", ")
                        );
                        return Err(lines.error(at, message));
                    }
                    let mut text = text_of(value)
                        .ok_or_else(|| lines.error(at, format!("`{name}` must be a string or a number")))?;
                    if ["title", "x_label", "y_label"].contains(&name) {
                        text = limits::checked_text(lines, at, name, text)?;
                    }
                    texts.insert(key.get_ref(), (at, text));
                }
            }
        }
        if let Some((at, text)) = texts.remove("reference") {
            let source = ReferenceSource::of(lines, at, text.clone())?;
            let is_own_name =
                matches!(source, ReferenceSource::Formula(_)) && text.len() <= limits::MAX_TEXT_CHARACTERS;
            let name = if is_own_name { text } else { "reference".to_owned() };
            references.push(Reference { name, source, origin: None });
        }
        let audience_line = texts.get("over").or(texts.get("messages")).map(|key| key.0);
        let style_line = texts.get("style").map_or(line, |key| key.0);
        let widths = [texts.get("every").map(|every| every.0), texts.get("bin").map(|bin| bin.0)];
        let mut time =
            |name: &str| texts.remove(name).map(|(at, text)| lines.duration(at, name, &text)).transpose();
        let (warm_up, every) = (time("warm_up")?, time("every")?.unwrap_or(DEFAULT_INTERVAL));
        if every.is_zero() {
            return Err(lines.error(widths[0].unwrap_or(line), "`every` must be a time above 0"));
        }
        let mut number = |name: &str, default: f64| match texts.remove(name) {
            None => Ok(default),
            Some((at, text)) => positive(&text)
                .ok_or_else(|| lines.error(at, format!("`{name}` must be a number above 0, not `{text}`"))),
        };
        let [x_times, y_times] = [number("x_times", 1.0)?, number("y_times", 1.0)?];
        let bin = number("bin", 1.0)?;
        let mut choice = |name: &str, known: &[&str]| match texts.remove(name) {
            None => Ok(String::new()),
            Some((_, text)) if known.contains(&text.as_str()) => Ok(text),
            Some((at, text)) => {
                let known = known.join("\", \"");
                Err(lines.error(at, format!("`{name}` must be one of \"{known}\", not \"{text}\"")))
            }
        };
        let log = choice("log", &["x", "y", "xy"])?;
        let style_name = choice("style", &STYLES.map(|(name, _)| name))?;
        let style = STYLES.iter().find(|(name, _)| *name == style_name).map(|(_, style)| *style);
        let over = choice("over", &OVER)?;
        let size = if choice("size", &["column", "page"])? == "column" { Size::Column } else { Size::Page };
        let tolerance = match texts.remove("tolerance") {
            None => None,
            Some((at, text)) => Some(Tolerance::parse(&text).ok_or_else(|| {
                lines.error(
                    at,
                    format!("`tolerance` must be a percentage such as \"10%\", a number, or both: \"10% + 0.5\", not `{text}`"),
                )
            })?),
        };
        if let (Some(_), true) = (tolerance, references.is_empty()) {
            return Err(lines.error(line, "`tolerance` needs a `reference`"));
        }
        if tolerance.is_none() && !differs.is_empty() {
            return Err(lines.error(line, "`differs` needs a `tolerance`"));
        }
        let is_tail = texts.contains_key("ccdf");
        if let (true, Some((at, _))) = (is_tail, texts.get("cdf")) {
            return Err(lines.error(*at, "a plot can't have both `cdf` and `ccdf`"));
        }
        let mut text = |name: &str| texts.remove(name).map(|(_, text)| text);
        let mut axis = |name: &str, times: f64| Axis {
            label: text(&format!("{name}_label")),
            unit: text(&format!("{name}_unit")),
            times,
            is_log: log.contains(name) || is_tail && name == "y",
            range: ranges.get(name).copied(),
        };
        let (x_axis, y_axis) = (axis("x", x_times), axis("y", y_times));
        let kind = match (text("x"), text("y"), text("cdf").or(text("ccdf")), text("histogram")) {
            (None, None, Some(measure), None) => PlotKind::Distribution { measure },
            (None, None, None, Some(measure)) => PlotKind::Histogram { measure, bin },
            (Some(x), Some(y), None, None) if x == TIME => PlotKind::Time { y, every },
            (Some(x), Some(measure), None, None) if x == "key" => PlotKind::Key { measure },
            (Some(x), Some(y), None, None) => PlotKind::Metric { x, y },
            _ => {
                return Err(
                    lines.error(line, "a plot needs either `x` and `y`, or `cdf`, `ccdf` or `histogram`")
                );
            }
        };
        let kind = match (kind, text("along")) {
            (kind, None) => kind,
            (PlotKind::Metric { x, y }, Some(along)) => PlotKind::Versus { x, y, along },
            _ => return Err(lines.error(line, "`along` needs a metric in `x` and in `y`")),
        };
        let is_along_time = matches!(&kind, PlotKind::Versus { along, .. } if along == TIME);
        let own_interval = widths[0].and(Some(every));
        let needs = [
            is_along_time || matches!(kind, PlotKind::Time { .. }),
            matches!(kind, PlotKind::Histogram { .. }),
        ];
        for ((at, needed), message) in
            widths.into_iter().zip(needs).zip(["`every` needs x = \"time\"", "`bin` needs `histogram`"])
        {
            if let (Some(at), false) = (at, needed) {
                return Err(lines.error(at, message));
            }
        }
        if !further_y.is_empty() && (matches!(kind, PlotKind::Key { .. }) || !references.is_empty()) {
            return Err(
                lines.error(line, "a plot over keys, or with a `reference`, can have only one name in `y`")
            );
        }
        if let Some(at) = audience_line.filter(|_| !matches!(kind, PlotKind::Distribution { .. })) {
            return Err(lines.error(at, "`over` and `messages` need `cdf`"));
        }
        let audience = Audience::of(&over, text("messages"))
            .map_err(|why| lines.error(audience_line.unwrap_or(line), why))?;
        let (panels, title) = (text("panels"), text("title"));
        let plot = Plot {
            line,
            kind,
            style,
            further_y,
            against: None,
            every: own_interval,
            audience,
            is_tail,
            by,
            panels,
            only,
            warm_up,
            title,
            labels,
            x: x_axis,
            y: y_axis,
            size,
            references,
            tolerance,
            differs,
        };
        plot.check_style()
            .map_err(|why| lines.error(style_line, format!("style = \"{style_name}\" {why}")))?;
        Ok(plot)
    }

    fn check_style(&self) -> Result<(), &'static str> {
        let scales_x = self.x.is_log || self.x.times != 1.0 || self.x.range.is_some();
        match (self.style, &self.kind) {
            (None, _)
            | (
                Some(PlotStyle::Line | PlotStyle::Points),
                PlotKind::Metric { .. } | PlotKind::Versus { .. },
            ) => Ok(()),
            (Some(PlotStyle::Line | PlotStyle::Points), _) => Err("needs a factor in `x` or in `along`"),
            (Some(PlotStyle::HeatMap), PlotKind::Metric { .. })
                if self.by.is_empty() || !self.further_y.is_empty() =>
            {
                Err("needs a factor in `by` for its rows, and a single metric in `y`")
            }
            (_, PlotKind::Metric { .. }) if scales_x => Err(
                "spaces the levels of `x` evenly, so it can't have `x_times`, `x_range` or a logarithmic x axis",
            ),
            (_, PlotKind::Metric { .. }) => Ok(()),
            _ => Err("needs a factor in `x`, and a measure or a metric in `y`"),
        }
    }
}

impl ReferenceSource {
    /// A text is a file if that exists, or if it has an ending such as `.csv`. The ending of `2 * math.pi` is none.
    fn of(lines: &Lines<'_>, line: usize, text: String) -> Result<ReferenceSource, Failure> {
        limits::check_formula(lines, line, &text)?;
        let has_ending = text.rsplit_once('.').is_some_and(|(_, ending)| {
            !ending.is_empty() && ending.chars().all(char::is_alphabetic) && !["pi", "huge"].contains(&ending)
        });
        let is_file = has_ending || lines.path.with_file_name(&text).is_file();
        Ok(if is_file { ReferenceSource::File(text) } else { ReferenceSource::Formula(text) })
    }
}

/// Reads one name, or a list of different ones.
pub fn names(lines: &Lines<'_>, line: usize, key: &str, value: &DeValue<'_>) -> Result<Vec<String>, Failure> {
    let names: Option<Vec<String>> = match value {
        DeValue::Array(items) => items.iter().map(|item| text_of(item.get_ref())).collect(),
        one => text_of(one).map(|name| vec![name]),
    };
    let is_valid = |names: &Vec<String>| !names.is_empty() && BTreeSet::from_iter(names).len() == names.len();
    names
        .filter(is_valid)
        .ok_or_else(|| lines.error(line, format!("`{key}` must be a name, or a list of different names")))
}

fn read_labels(value: &DeValue<'_>) -> Result<BTreeMap<String, String>, String> {
    let form = "`labels` must be a table of strings, with quotes around any name that contains a dot: \
                { \"latency.p99\" = \"99th percentile\" }";
    let DeValue::Table(table) = value else { return Err(form.to_owned()) };
    let mut labels = BTreeMap::new();
    for (name, label) in table {
        labels.insert(name.get_ref().to_string(), text_of(label.get_ref()).ok_or(form)?);
    }
    Ok(labels)
}

fn positive(text: &str) -> Option<f64> {
    text.parse().ok().filter(|&number: &f64| number > 0.0 && number.is_finite())
}

fn range(value: &DeValue<'_>) -> Option<(f64, f64)> {
    let DeValue::Array(ends) = value else { return None };
    let ends: Vec<f64> =
        ends.iter().map(|end| text_of(end.get_ref())?.parse().ok()).collect::<Option<_>>()?;
    match ends[..] {
        [first, last] if first < last && (last - first).is_finite() => Some((first, last)),
        _ => None,
    }
}
