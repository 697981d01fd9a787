//! Writes a Python script that draws a chart from its CSV with matplotlib: `script.py` with the chart's settings.

use std::collections::BTreeSet;

use crate::axis::Scale;
use crate::events::{Events, NAME};
use crate::font::text_width;
use crate::heat_map::SHADES;
use crate::layout::MOST_Y_TICKS;
use crate::legend::{Legend, Look};
use crate::number::tick_labels;
use crate::pdf::POINTS;
use crate::svg::hex;
use crate::text::{one_line, spreadsheet_text};
use crate::ticks::Ticks;
use crate::{Chart, ChartAxis, Line, Panel, Source, Style};

const TEMPLATE: &str = include_str!("script.py");

/// The settings replace the text between these lines of the template.
const BEGIN: &str = "# The plot\n";
const END: &str = "\n# Drawing\n";

const POINTS_PER_INCH: f64 = 72.0;

impl Chart {
    /// A script for matplotlib. It reads the CSV file that has its name.
    pub fn matplotlib(&self) -> String {
        let (head, rest) = TEMPLATE.split_once(BEGIN).expect("the template has settings");
        let (_, tail) = rest.split_once(END).expect("the template draws");
        format!("{head}{BEGIN}{}{END}{tail}", self.settings())
    }

    fn settings(&self) -> String {
        let (picture, legend, columns) = (self.draw(), Legend::of(self), self.columns());
        let ((x, y), (grid_columns, grid_rows)) = (self.scales(), self.grid());
        let is_heat_map = self.style == Style::HeatMap;
        let y = if is_heat_map { self.colour_scale() } else { y };
        let shades = SHADES.iter().filter(|_| is_heat_map).map(|colour| literal(&hex(*colour)));
        let levels: BTreeSet<&String> = self.points().filter_map(|point| point.label.as_ref()).collect();
        let levels = levels
            .into_iter()
            .map(|level| format!("{}: {}", cell(level), literal(&one_line(self.label(level)))));
        let [width, height] = [picture.width, picture.height].map(|pixels| pixels * POINTS / POINTS_PER_INCH);
        // A quarter of the picture is for the labels of the y axis.
        let frame_width = 0.75 * picture.width / grid_columns as f64;
        let ticks = Ticks::of(self, &x, frame_width);
        let x_ticks = if self.categories.is_empty() {
            let labels = ticks.labels.iter().map(|(x, label)| format!("{x:?}: {}", shown(&label.concat())));
            format!("\"ticks\": {{{}}}", joined(labels))
        } else {
            let is_whole = |(name, (_, lines)): (&String, &(f64, Vec<String>))| *lines == [name.clone()];
            let is_plain =
                !ticks.is_vertical() && self.category_labels().iter().zip(&ticks.labels).all(is_whole);
            format!("\"rotation\": {}", if is_plain { 0 } else { 90 })
        };
        // matplotlib chooses the ticks of the y axis, unless they need prefixes.
        let values = if self.y.unit.is_some() { y.ticks(MOST_Y_TICKS) } else { Vec::new() };
        let labels = values.iter().zip(tick_labels(&values, self.y.unit));
        let y_ticks = joined(labels.map(|(y, label)| format!("{y:?}: {}", shown(&label))));
        let categories =
            self.categories.iter().map(|name| format!("{}: {}", cell(name), shown(self.label(name))));
        let bar_width = if let Style::Bars(width) = self.style { width } else { 0.0 };
        let first_step = if let Style::Tail(top) = self.style { top } else { 0.0 };
        let events = self
            .panels
            .iter()
            .map(|panel| event_settings(&Events::of(panel, &x, frame_width), &x, frame_width));
        let stops_at_zero =
            self.points().all(|point| point.margin.is_none() || point.is_non_negative && point.y >= 0.0);
        let mut text = [
            format!("TITLE, NOTE = {}, {}", shown(&self.title), shown(&legend.notes().join("; "))),
            format!("X = {{{}, {x_ticks}}}", axis(&columns.x, &self.x, &x)),
            format!("Y = {{{}, \"ticks\": {{{y_ticks}}}}}", axis(&columns.y, &self.y, &y)),
            format!(
                "MARGIN, X_MARGIN, LABEL = {}  # columns",
                joined([&columns.margin, &columns.x_margin, &columns.along].map(|name| literal(name)))
            ),
            format!(
                "LOWEST, HIGHEST = {}  # the columns of a band",
                joined(columns.spread.iter().map(|name| literal(name)))
            ),
            format!(
                "PERCENTILES = [{}]  # the columns of a box",
                joined(
                    columns
                        .percentiles
                        .iter()
                        .filter(|_| self.style == Style::Boxes)
                        .map(|name| literal(name))
                )
            ),
            format!("SHADES = [{}]  # of a heat map", joined(shades)),
            format!("LABELS = {{{}}}  # of the points", joined(levels)),
            format!("STOPS_AT_ZERO = {}  # for the intervals", if stops_at_zero { "True" } else { "False" }),
            format!("CATEGORIES = {{{}}}", joined(categories)),
            format!("INCHES, GRID = ({width:.2}, {height:.2}), ({grid_rows}, {grid_columns})"),
            format!("LEGEND_TITLE, BAR_WIDTH = {}, {bar_width:?}", shown(&self.legend)),
            format!("FIRST_STEP = {first_step:?}"),
            "# For each panel: the start and end of each fault, and their names with position and row"
                .to_owned(),
            format!("FAULTS = [{}]", joined(events)),
            "PANELS = [  # a heading, and for each line the cells of its rows and its style\n".to_owned(),
        ]
        .join("\n");
        for panel in &self.panels {
            text += &format!("    ({}, [\n", shown(&self.heading(panel)));
            for line in &panel.lines {
                let of_panel = (self.panels.len() > 1).then_some((&columns.panel, panel.name.as_str()));
                let of_line = [(&columns.line, line.name.as_str()), (&columns.source, line.source.name())];
                let cells = of_panel.into_iter().chain(of_line);
                let cells =
                    joined(cells.map(|(column, value)| format!("{}: {}", literal(column), cell(value))));
                text += &format!(
                    "        ({{{cells}}},\n         {{{}}}),\n",
                    self.style_of(&legend, panel, line)
                );
            }
            text += "    ]),\n";
        }
        text + "]\n"
    }

    /// The keyword arguments with which matplotlib draws a line.
    fn style_of(&self, legend: &Legend<'_>, panel: &Panel, line: &Line) -> String {
        let look = legend.look(panel, line);
        let Look { stroke, is_connected, mark, is_open, shift, column } = look;
        let (is_measured, colour) = (line.source == Source::Measured, literal(&hex(stroke.colour)));
        let is_bars = is_measured && matches!(self.style, Style::Bars(_));
        // matplotlib measures dashes in widths of their line.
        let dashes = joined(stroke.dashes.iter().map(|length| (length / stroke.width).to_string()));
        let line_style = match (is_connected, stroke.dashes) {
            (false, _) => literal("none"),
            (true, []) => literal("solid"),
            (true, _) => format!("(0, ({dashes}))"),
        };
        let mut style = vec![
            ("label", shown(&legend.label(panel, line).unwrap_or_default())),
            (if is_bars { "edgecolor" } else { "color" }, colour),
            ("linewidth", format!("{:.1}", stroke.width * POINTS)),
            ("linestyle", line_style),
        ];
        if is_measured && self.style == Style::HeatMap {
            let text = |point| literal(&self.cell_text(panel, line, point).join("\n"));
            let texts = self.cells(line).map(|point| point.map_or("None".to_owned(), text));
            style.push(("texts", format!("[{}]", joined(texts))));
        }
        let crosses =
            line.lacks.iter().filter_map(|lack| Some(format!("{:?}: {}", lack.x?, shown(&lack.text))));
        let crosses = joined(crosses);
        if !crosses.is_empty() {
            style.push(("lacks", format!("{{{crosses}}}")));
        }
        style.extend((shift != 0.0).then(|| ("shift", format!("{shift:.4}"))));
        style.extend(column.map(|width| ("width", format!("{width:.4}"))));
        if is_measured && matches!(self.style, Style::Steps | Style::Tail(_)) {
            style.push(("drawstyle", literal("steps-post")));
        }
        if let (true, Style::Intervals { width, end }) = (is_measured, self.style) {
            style.push(("intervals", format!("({width:?}, {end:?})")));
        }
        if let Some(mark) = mark {
            style.push(("marker", literal(mark.code)));
            style.push(("markersize", format!("{:.1}", 2.0 * look.radius() * POINTS)));
            style.extend(is_open.then(|| ("fillstyle", literal("none"))));
        }
        if line.pieces().count() > 1 {
            let gaps = line.points.iter().enumerate().filter(|(_, point)| point.follows_gap);
            style.push(("gaps", format!("[{}]", joined(gaps.map(|(row, _)| row.to_string())))));
        }
        joined(style.iter().map(|(key, value)| format!("\"{key}\": {value}")))
    }
}

fn event_settings(events: &Events<'_>, x: &Scale, width: f64) -> String {
    let spans = events.shown.iter().map(|event| {
        let end = event.until.filter(|_| !events.is_dense()).unwrap_or(event.x);
        format!("({:?}, {:?})", event.x.max(x.first), end.min(x.last))
    });
    let names = events.names.iter().map(|name| {
        let centre = (name.left + text_width(&name.text, NAME.size) / 2.0) / width;
        format!("({}, {centre:.4}, {})", shown(&name.text), name.row)
    });
    let bottom = if events.is_dense() { 0.97 } else { 0.0 };
    format!("{{\"spans\": [{}], \"bottom\": {bottom:?}, \"names\": [{}]}}", joined(spans), joined(names))
}

fn axis(column: &str, axis: &ChartAxis, scale: &Scale) -> String {
    let kind = if scale.is_log { "log" } else { "linear" };
    // Without a range, the axis fits the data of later runs too.
    let range = match axis.range {
        Some(_) => format!("({:?}, {:?})", scale.first, scale.last),
        None if scale.first == 0.0 => "(0, None)".to_owned(),
        None => "None".to_owned(),
    };
    format!(
        "\"column\": {}, \"label\": {}, \"scale\": \"{kind}\",\n     \"range\": {range}",
        literal(column),
        shown(&axis.label)
    )
}

fn joined(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// A text as a cell of the CSV has it.
fn cell(text: &str) -> String {
    literal(&spreadsheet_text(text))
}

/// A text that matplotlib shows. It would take the part between two `$` for mathematics.
fn shown(text: &str) -> String {
    literal(&one_line(text).replace('$', "\\$"))
}

/// A string of Python.
fn literal(text: &str) -> String {
    let escaped = |character: char| match character {
        '"' | '\\' => format!("\\{character}"),
        _ if character.is_control() => format!("\\x{:02x}", u32::from(character)),
        _ => character.to_string(),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}
