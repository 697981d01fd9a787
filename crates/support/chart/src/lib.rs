//! Plots as SVG, PDF and CSV, and as scripts for matplotlib. This file has their data; `layout.rs` turns it into a
//! [`Picture`]. Lines differ by colour, dashes and marks, so that they survive printing in grey.

#![forbid(unsafe_code)]

mod axis;
mod data;
mod events;
mod font;
mod frame;
mod heat_map;
mod lacks;
mod layout;
mod legend;
mod lines;
mod number;
mod pdf;
mod picture;
mod prefix;
mod script;
mod svg;
#[cfg(test)]
mod tests;
mod text;
mod ticks;

use std::collections::BTreeMap;

pub use lacks::Lack;
pub use number::{in_detail, number, with_margin};
pub use picture::Picture;
pub use prefix::{data_unit, prefix_of};
pub use svg::stacked_svg;
pub use text::{one_line, original_text, spreadsheet_text};

/// The percentiles at the ends of a box's whiskers and at its edges.
pub const BOX_PERCENTILES: [usize; 4] = [5, 25, 75, 95];

/// A point of a line.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Point {
    pub x: f64,
    /// An infinite value is marked at the top of the panel.
    pub y: f64,
    /// Half the width of the confidence interval of `y`.
    pub margin: Option<f64>,
    /// The same for `x`, if that is a mean too.
    pub x_margin: Option<f64>,
    /// The lowest and the highest of the values behind `y`, which are drawn as a band.
    pub spread: Option<[f64; 2]>,
    /// The [`BOX_PERCENTILES`] of the values whose median is `y`.
    pub percentiles: Option<[f64; 4]>,
    /// None of the values behind `y` is negative, so its interval is drawn only down to zero.
    pub is_non_negative: bool,
    /// Number of runs behind the mean.
    pub n: Option<usize>,
    /// Level of the factor [`Chart::along`].
    pub label: Option<String>,
    /// Values are missing before it, so no line leads to it.
    pub follows_gap: bool,
}

impl Point {
    /// The ends of the interval of `y`, as it is drawn.
    pub(crate) fn interval(&self) -> Option<[f64; 2]> {
        let floor = if self.is_non_negative && self.y >= 0.0 { 0.0 } else { f64::NEG_INFINITY };
        self.margin.map(|margin| [(self.y - margin).max(floor), self.y + margin])
    }

    /// The highest value that it shows, apart from its interval.
    pub(crate) fn top(&self) -> f64 {
        self.percentiles.map_or(self.y, |[.., highest]| highest)
    }

    /// A point that is no mean.
    pub fn new(x: f64, y: f64) -> Point {
        Point { x, y, ..Point::default() }
    }
}

/// A chart with its data.
#[derive(Debug, Clone, PartialEq)]
pub struct Chart {
    pub title: String,
    pub x: ChartAxis,
    pub y: ChartAxis,
    /// Names of the x values 0, 1, 2 ...; empty: x is a number.
    pub categories: Vec<String>,
    /// In a chart of one metric against another, the factor along which each line runs; otherwise empty.
    pub along: String,
    /// The factors that distinguish the measured lines; may be empty.
    pub legend: String,
    /// The factors that distinguish the panels; may be empty.
    pub panel_factor: String,
    /// Panels by the level that each shows.
    pub panels: Vec<Panel>,
    pub style: Style,
    /// This many measured lines in a row belong together, and share a colour.
    pub lines_per_colour: usize,
    /// The factor whose levels [`Point::n`] counts; empty if it counts seeds.
    pub repetitions: String,
    /// As wide as a column of a page with two.
    pub is_narrow: bool,
    /// The texts that pictures show instead of the names of lines, panels and categories. The CSV keeps the names.
    pub labels: BTreeMap<String, String>,
}

/// An axis of a chart.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ChartAxis {
    /// Name in the data.
    pub name: String,
    /// Text beside the axis.
    pub label: String,
    /// A [`data_unit`]. Each tick shows it with a decimal prefix; the CSV keeps plain numbers.
    pub unit: Option<&'static str>,
    pub is_log: bool,
    pub range: Option<(f64, f64)>,
}

/// A part of a chart with axes of its own.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Panel {
    pub name: String,
    pub lines: Vec<Line>,
    /// Sorted by `x`.
    pub events: Vec<Event>,
}

/// Something that happened at a value of x, such as a fault at a time.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    pub name: String,
    pub x: f64,
    /// Its end, if it has one.
    pub until: Option<f64>,
}

/// Points that belong together.
#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    pub name: String,
    pub points: Vec<Point>,
    pub source: Source,
    /// For a reference: index in [`Panel::lines`] of the measured line whose colour it takes.
    pub follows: Option<usize>,
    pub lacks: Vec<Lack>,
}

impl Line {
    pub fn new(name: String, points: Vec<Point>, source: Source) -> Line {
        Line { name, points, source, follows: None, lacks: Vec::new() }
    }

    /// Its points, divided at the gaps.
    fn pieces(&self) -> impl Iterator<Item = &[Point]> {
        self.points.chunk_by(|_, next| !next.follows_gap)
    }
}

/// Where a line comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Measured,
    /// Single values of a reference.
    Values,
    /// A formula.
    Formula,
}

/// The way in which a line connects its measured points.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Style {
    /// Each point has a mark and its intervals.
    Points,
    /// The same without a line between them.
    Marks,
    Curve,
    /// A curve on which each value holds for `width` from its point on, but not beyond `end`.
    Intervals {
        width: f64,
        end: f64,
    },
    /// Each value holds up to the next point.
    Steps,
    /// Steps that fall from this value, as those of a complementary CDF do.
    Tail(f64),
    /// Each value holds for an interval of this width around it.
    Bars(f64),
    /// Each value is a filled bar with its interval. The bars of a category stand side by side.
    Columns,
    /// Each value is a box with whiskers, and they stand as columns do.
    Boxes,
    /// Each value is a coloured cell, and each line a row of them.
    HeatMap,
}

impl Style {
    pub fn has_marks(self) -> bool {
        matches!(self, Style::Points | Style::Marks)
    }
}

impl Chart {
    /// A chart of a single curve.
    pub fn curve(title: &str, [x, y]: [&str; 2], points: Vec<Point>) -> Chart {
        let axis =
            |name: &str| ChartAxis { name: name.to_owned(), label: name.to_owned(), ..ChartAxis::default() };
        let line = Line::new(String::new(), points, Source::Measured);
        Chart {
            title: title.to_owned(),
            x: axis(x),
            y: axis(y),
            categories: Vec::new(),
            along: String::new(),
            legend: String::new(),
            panel_factor: String::new(),
            panels: vec![Panel { lines: vec![line], ..Panel::default() }],
            style: Style::Curve,
            lines_per_colour: 1,
            repetitions: String::new(),
            is_narrow: false,
            labels: BTreeMap::new(),
        }
    }

    /// The text that stands for a name in pictures.
    fn label<'a>(&'a self, name: &'a str) -> &'a str {
        self.labels.get(name).map_or(name, String::as_str)
    }

    /// A number of repetitions, such as `5 seeds`.
    fn counted(&self, count: usize) -> String {
        let ending = if count == 1 { "" } else { "s" };
        match self.repetitions.as_str() {
            "" => format!("{count} seed{ending}"),
            factor => format!("{count} level{ending} of {}", self.label(factor)),
        }
    }

    fn category_labels(&self) -> Vec<String> {
        self.categories.iter().map(|name| self.label(name).to_owned()).collect()
    }

    fn has_spread(&self) -> bool {
        self.points().any(|point| point.spread.is_some_and(|[lowest, highest]| lowest < highest))
    }

    fn lines(&self) -> impl Iterator<Item = &Line> {
        self.panels.iter().flat_map(|panel| &panel.lines)
    }

    fn points(&self) -> impl Iterator<Item = &Point> {
        self.lines().flat_map(|line| &line.points)
    }
}
