//! Lays out a chart: title, legend, panels and axes. The width is fixed; texts break into lines, and the height grows with
//! them.

use crate::axis::Scale;
use crate::events::{self, Events};
use crate::font::{widest, wrap};
use crate::frame::Frame;
use crate::legend::Legend;
use crate::lines::{INFINITE, draw_bands, draw_lines};
use crate::number::tick_labels;
use crate::picture::{Anchor, Picture, Stroke, TEXT_COLOUR, TextStyle};
use crate::text::one_line;
use crate::ticks::{TICK_SIZE, Ticks};
use crate::{Chart, Panel, Point, Source, Style};

const TITLE: TextStyle = TextStyle::new(14.0, Anchor::Middle);
const LABEL: TextStyle = TextStyle::new(13.0, Anchor::Middle);
const HEADING: TextStyle = TextStyle::new(12.0, Anchor::Middle);
const Y_TICK: TextStyle = TextStyle::new(TICK_SIZE, Anchor::End);

const GRID: Stroke = Stroke::solid([228, 228, 228], 1.0);
const AXES: Stroke = Stroke::solid(TEXT_COLOUR, 1.0);

/// Space between the parts of a chart, in pixels.
const GAP: f64 = 5.0;

/// Space to the right of each panel, in pixels.
const PANEL_GAP: f64 = 22.0;

pub const MOST_Y_TICKS: usize = 7;

impl Chart {
    pub fn draw(&self) -> Picture {
        if let Style::Intervals { width, end } = self.style {
            return self.with_intervals(width, end).draw();
        }
        let width = if self.is_narrow { 400.0 } else { 720.0 };
        let mut picture = Picture { width, ..Picture::default() };
        let title = wrap(&self.title, TITLE.size, width - 2.0 * GAP);
        picture.add_text(&title, (width / 2.0, GAP), TITLE);

        let (x, y) = self.scales();
        let (columns, rows) = self.grid();
        let is_heat_map = self.style == Style::HeatMap;
        let (y_ticks, y_tick_labels) = self.y_ticks(&y);
        let frame_height =
            Y_TICK.height(y_ticks.len()).max(if self.is_narrow || columns > 1 { 200.0 } else { 340.0 });
        let y_label = if is_heat_map { &self.legend } else { &self.y.label };
        let y_label = wrap(y_label, LABEL.size, frame_height * rows as f64);
        let y_label_width = LABEL.height(y_label.len());
        let left = (y_label_width + widest(&y_tick_labels, TICK_SIZE) + 3.0 * GAP).ceil();
        // Only a label of the y axis with many lines leaves no room.
        let cell_width = ((width - left) / columns as f64).floor().max(4.0 * PANEL_GAP);
        let right = left + cell_width * columns as f64;
        picture.width = width.max(right);
        let frame_width = cell_width - PANEL_GAP;
        let x_ticks = Ticks::of(self, &x, frame_width);
        if x_ticks.labels.len() < self.categories.len() {
            let (shown, all) = (x_ticks.labels.len(), self.categories.len());
            picture
                .omissions
                .push(format!("the x axis has room for {shown} of its {all} names; the CSV has all"));
        }

        let legend = Legend::of(self);
        let below_title = GAP + TITLE.height(title.len()) + if title.is_empty() { 0.0 } else { GAP };
        let top = GAP
            + if is_heat_map {
                self.draw_colour_bar(
                    &mut picture,
                    (left, right - PANEL_GAP),
                    below_title,
                    &legend.notes().join("; "),
                )
            } else {
                legend.draw(&mut picture, (left, right - GAP), below_title)
            };
        let headings: Vec<Vec<String>> = self
            .panels
            .iter()
            .map(|panel| wrap(&self.heading(panel), HEADING.size, cell_width - GAP))
            .collect();
        let events: Vec<Events<'_>> =
            self.panels.iter().map(|panel| Events::of(panel, &x, frame_width)).collect();
        let unnamed: usize = events.iter().map(|events| events.unnamed).sum();
        if unnamed > 0 {
            picture
                .omissions
                .push(format!("there is no room for the names of {unnamed} of the marked faults"));
        }
        let has_infinite = !is_heat_map && self.points().any(|point| point.top() == f64::INFINITY);
        let heading_height = INFINITE.height(usize::from(has_infinite)) / 2.0
            + HEADING.height(headings.iter().map(Vec::len).max().unwrap_or_default())
            + events::NAME.height(events.iter().map(Events::rows).max().unwrap_or_default())
            + GAP;
        let cell_height = heading_height + frame_height + x_ticks.height() + 2.0 * GAP;
        for (at, (panel, heading)) in self.panels.iter().zip(&headings).enumerate() {
            let (column, row) = (at % columns, at / columns);
            let (left, cell_top) = (left + column as f64 * cell_width, top + row as f64 * cell_height);
            let top = (cell_top + heading_height).round();
            let frame = Frame { left, top, right: left + frame_width, bottom: top + frame_height, x, y };
            picture.add_text(heading, (left + frame_width / 2.0, cell_top), HEADING);
            events[at].draw_spans(&mut picture, &frame);
            draw_bands(&mut picture, self, &legend, panel, &frame);
            for (&tick, label) in y_ticks.iter().zip(&y_tick_labels) {
                let at = frame.pixel_y(tick);
                if !is_heat_map {
                    picture.add_path(vec![(frame.left, at), (frame.right, at)], GRID);
                }
                // All panels have the same scales.
                if column == 0 {
                    let anchor = (left - GAP, at - Y_TICK.height(1) / 2.0);
                    picture.add_text(std::slice::from_ref(label), anchor, Y_TICK);
                }
            }
            self.draw_x_axis(&mut picture, &x_ticks, &frame);
            events[at].draw_lines(&mut picture, &frame);
            if is_heat_map {
                self.draw_cells(&mut picture, panel, &frame);
            } else {
                draw_lines(&mut picture, self, &legend, panel, &frame);
            }
            if panel.lines.iter().all(|line| line.points.is_empty()) {
                let middle = (left + frame_width / 2.0, top + frame_height / 2.0);
                picture.add_text(&["no data".to_owned()], middle, LABEL);
            }
        }

        let bottom = top + rows as f64 * cell_height;
        let middle = (top + heading_height + bottom - x_ticks.height() - 2.0 * GAP) / 2.0;
        picture.add_text(&y_label, (GAP, middle), LABEL.vertical());
        let x_label = wrap(&self.x.label, LABEL.size, right - PANEL_GAP - left);
        picture.add_text(&x_label, ((left + right - PANEL_GAP) / 2.0, bottom - GAP / 2.0), LABEL);
        picture.height = (bottom + LABEL.height(x_label.len()) + GAP / 2.0).ceil();
        picture
    }

    /// The ticks of the y axis, and their labels.
    fn y_ticks(&self, scale: &Scale) -> (Vec<f64>, Vec<String>) {
        if self.style == Style::HeatMap {
            let labels = self.rows().into_iter().map(|name| one_line(self.label(name)));
            return (0_u32..).map(f64::from).zip(labels).unzip();
        }
        let ticks = scale.ticks(MOST_Y_TICKS);
        let labels = tick_labels(&ticks, self.y.unit);
        (ticks, labels)
    }

    /// The same chart as plain curves, with a second point at the end of each interval.
    fn with_intervals(&self, width: f64, end: f64) -> Chart {
        let mut chart = Chart { style: Style::Curve, ..self.clone() };
        let lines = chart.panels.iter_mut().flat_map(|panel| &mut panel.lines);
        for line in lines.filter(|line| line.source == Source::Measured) {
            let ends = |point: &Point| {
                [
                    point.clone(),
                    Point { x: (point.x + width).min(end).max(point.x), follows_gap: false, ..point.clone() },
                ]
            };
            line.points = line.points.iter().flat_map(ends).collect();
        }
        chart
    }

    /// Columns and rows of panels.
    pub(crate) fn grid(&self) -> (usize, usize) {
        let count = self.panels.len().max(1);
        let columns = count.min(if self.is_narrow { 2 } else { 3 });
        (columns, count.div_ceil(columns))
    }

    /// The text above a panel.
    pub(crate) fn heading(&self, panel: &Panel) -> String {
        let level = if panel.name.is_empty() { "" } else { self.label(&panel.name) };
        format!("{} {level}", self.panel_factor).trim().to_owned()
    }

    /// The scales of all panels.
    pub(crate) fn scales(&self) -> (Scale, Scale) {
        if let Style::Intervals { width, end } = self.style {
            return self.with_intervals(width, end).scales();
        }
        let ends = |value: f64, margin: f64| [value, value - margin, value + margin];
        let half_bar = if let Style::Bars(width) = self.style { width / 2.0 } else { 0.0 };
        let of_names =
            |count: usize| Scale::new(std::iter::empty(), false, false, Some((-0.5, count as f64 - 0.5)));
        let x = if self.categories.is_empty() {
            let values = self.points().flat_map(|point| ends(point.x, point.x_margin.unwrap_or(half_bar)));
            let values = values.chain(self.lacks().filter_map(|lack| lack.x));
            Scale::new(values, self.x.is_log, !self.along.is_empty(), self.x.range)
        } else {
            of_names(self.categories.len())
        };
        if self.style == Style::HeatMap {
            return (x, of_names(self.rows().len().max(1)));
        }
        let values = self
            .points()
            .flat_map(|point| point.interval().or(point.spread).into_iter().flatten().chain([point.y]))
            .chain(self.points().filter_map(|point| point.percentiles).flatten());
        // Bars stand on the axis, however wide their intervals are.
        let stands_on_zero = self.style == Style::Columns && self.points().all(|point| point.y >= 0.0);
        let values = values.filter(|value| !stands_on_zero || *value >= 0.0);
        // On a logarithmic axis the lowest bar needs a height too.
        let feet = self
            .points()
            .filter(|_| matches!(self.style, Style::Bars(_) | Style::Columns))
            .map(|point| point.y / 2.0);
        let top = if let Style::Tail(top) = self.style { Some(top) } else { None };
        (x, Scale::new(values.chain(feet).chain(top), self.y.is_log, true, self.y.range))
    }

    fn draw_x_axis(&self, picture: &mut Picture, ticks: &Ticks, frame: &Frame) {
        let Frame { left, top, right, bottom, .. } = *frame;
        for (tick, label) in &ticks.labels {
            let at = frame.pixel_x(*tick);
            if self.categories.is_empty() {
                picture.add_path(vec![(at, top), (at, bottom)], GRID);
            }
            ticks.draw_label(picture, label, at, frame);
        }
        picture.add_path(vec![(left, top), (left, bottom), (right, bottom)], AXES);
    }
}
