//! Draws a heat map: each measured line is a row, each category a column, and y decides the colour of their cell.

use crate::axis::Scale;
use crate::font::{widest, wrap};
use crate::frame::Frame;
use crate::number::{tick_labels, with_margin};
use crate::picture::{Anchor, Colour, Paint, Picture, Pixel, Shape, Stroke, TEXT_COLOUR, TextStyle};
use crate::{Chart, Line, Panel, Point, Source};

/// The colours of the lowest and the highest value. They differ mostly in lightness, which survives printing in grey.
pub const SHADES: [Colour; 2] = [[238, 245, 250], [0, 62, 112]];

/// An infinite value must not pass for the highest one.
const INFINITE_SHADE: Colour = [150, 60, 0];

/// From this position on the scale of colours, a cell is so dark that its text is white.
const DARK: f64 = 0.55;

/// A cell without a value is crossed out, or it would look like the lowest one.
const CROSS: Stroke = Stroke::solid([150, 150, 150], 1.0);

const CELL: TextStyle = TextStyle::new(11.0, Anchor::Middle);
const KEY: TextStyle = TextStyle::new(12.0, Anchor::Middle);

/// The size of the bar that explains the colours, and the space around it, in pixels.
const BAR_WIDTH: f64 = 280.0;
const BAR_HEIGHT: f64 = 10.0;
const GAP: f64 = 3.0;

/// The bar is drawn as this many rectangles.
const BAR_STEPS: u32 = 56;

const MOST_TICKS: usize = 5;

fn shade(position: f64) -> Colour {
    let [light, dark] = SHADES;
    [0, 1, 2].map(|part| {
        (f64::from(light[part]) + position * (f64::from(dark[part]) - f64::from(light[part]))).round() as u8
    })
}

fn fill(picture: &mut Picture, (left, top): Pixel, (right, bottom): Pixel, colour: Colour) {
    let corners = vec![(left, top), (right, top), (right, bottom), (left, bottom)];
    picture.shapes.push(Shape::Polygon(corners, Paint::Fill(colour)));
}

/// Writes a text over the cross of the cell between two corners, if there's room.
fn explain_cross(picture: &mut Picture, text: &str, from: Pixel, to: Pixel) {
    let text = wrap(text, CELL.size, to.0 - from.0 - GAP);
    let (half_width, half_height) = (widest(&text, CELL.size) / 2.0, CELL.height(text.len()) / 2.0);
    if 2.0 * half_height > to.1 - from.1 {
        return;
    }
    let (x, y) = ((from.0 + to.0) / 2.0, (from.1 + to.1) / 2.0);
    fill(picture, (x - half_width, y - half_height), (x + half_width, y + half_height), [255; 3]);
    picture.add_text(&text, (x, y - half_height), CELL);
}

impl Chart {
    /// The names of the rows, from the bottom up.
    pub(crate) fn rows(&self) -> Vec<&str> {
        let mut rows: Vec<&str> = Vec::new();
        for line in self.lines().filter(|line| line.source == Source::Measured) {
            if !rows.contains(&line.name.as_str()) {
                rows.push(&line.name);
            }
        }
        rows
    }

    /// The scale of the colours, which all panels share.
    pub(crate) fn colour_scale(&self) -> Scale {
        let measured = self.lines().filter(|line| line.source == Source::Measured);
        let values = measured.flat_map(|line| &line.points).map(|point| point.y);
        Scale::new(values, self.y.is_log, false, self.y.range)
    }

    /// Draws the bar that explains the colours between two columns, below `top`. Returns its lower edge.
    pub(crate) fn draw_colour_bar(
        &self,
        picture: &mut Picture,
        (left, right): (f64, f64),
        top: f64,
        notes: &str,
    ) -> f64 {
        let (middle, width) = ((left + right) / 2.0, BAR_WIDTH.min(0.8 * (right - left)));
        let label =
            if notes.is_empty() { self.y.label.clone() } else { format!("{}; {notes}", self.y.label) };
        let label = wrap(&label, KEY.size, right - left);
        picture.add_text(&label, (middle, top), KEY);
        let top = top + KEY.height(label.len()) + GAP;
        let column = |position: f64| middle + (position - 0.5) * width;
        for step in 0..BAR_STEPS {
            // Each rectangle reaches to the end, so that no seam shows between them.
            let position = f64::from(step) / f64::from(BAR_STEPS);
            fill(picture, (column(position), top), (column(1.0), top + BAR_HEIGHT), shade(position));
        }
        let scale = self.colour_scale();
        let ticks = scale.ticks(MOST_TICKS);
        for (tick, text) in ticks.iter().zip(tick_labels(&ticks, self.y.unit)) {
            let at = (column(scale.position(*tick).unwrap_or_default()), top + BAR_HEIGHT + GAP);
            picture.add_text(&[text], at, CELL);
        }
        top + BAR_HEIGHT + GAP + CELL.height(1)
    }

    /// Draws the cells of a panel.
    pub(crate) fn draw_cells(&self, picture: &mut Picture, panel: &Panel, frame: &Frame) {
        let (rows, scale) = (self.rows(), self.colour_scale());
        for line in panel.lines.iter().filter(|line| line.source == Source::Measured) {
            let row = rows.iter().position(|name| *name == line.name).expect("each line has a row") as f64;
            for (column, point) in self.cells(line).enumerate() {
                let corner = |side: f64| (frame.pixel_x(column as f64 + side), frame.pixel_y(row - side));
                let (from, to) = (corner(-0.5), corner(0.5));
                let Some(point) = point else {
                    picture.add_path(vec![from, to], CROSS);
                    picture.add_path(vec![(from.0, to.1), (to.0, from.1)], CROSS);
                    if let Some(lack) = line.lacks.iter().find(|lack| lack.x == Some(column as f64)) {
                        explain_cross(picture, &lack.text, from, to);
                    }
                    continue;
                };
                let beyond = if point.y == f64::INFINITY { 1.0 } else { 0.0 };
                let position = scale.position(point.y).unwrap_or(beyond).clamp(0.0, 1.0);
                let shade = if point.y == f64::INFINITY { INFINITE_SHADE } else { shade(position) };
                fill(picture, (from.0 + 0.5, from.1 + 0.5), (to.0 - 0.5, to.1 - 0.5), shade);
                let (width, height) = (to.0 - from.0 - GAP, to.1 - from.1);
                let mut text = self.cell_text(panel, line, point);
                while !text.is_empty()
                    && (widest(&text, CELL.size) > width || CELL.height(text.len()) > height)
                {
                    text.pop();
                }
                let colour = if position > DARK { [255; 3] } else { TEXT_COLOUR };
                let at = ((from.0 + to.0) / 2.0, (from.1 + to.1 - CELL.height(text.len())) / 2.0);
                picture.add_text(&text, at, TextStyle { colour, ..CELL });
            }
        }
    }

    /// The point of a row in each column.
    pub(crate) fn cells<'a>(&self, row: &'a Line) -> impl Iterator<Item = Option<&'a Point>> {
        (0..self.categories.len()).map(|column| row.points.iter().find(|point| point.x == column as f64))
    }

    /// The lines in a cell: its mean, its references, its runs if others have more, and its margin. A small cell only shows the
    /// first ones.
    pub(crate) fn cell_text(&self, panel: &Panel, row: &Line, point: &Point) -> Vec<String> {
        if point.y == f64::INFINITY {
            return vec!["∞".to_owned()];
        }
        let (prefix, factor) = if self.y.unit.is_some() { crate::prefix_of(point.y) } else { ("", 1.0) };
        let unit = self.y.unit.map(|unit| format!(" {prefix}{unit}")).unwrap_or_default();
        let (mean, margin) = with_margin(point.y / factor, point.margin.map(|margin| margin / factor));
        let margin = (!margin.is_empty()).then(|| format!("± {margin}"));
        let runs = point.n.filter(|n| self.points().any(|other| other.n > Some(*n))).map(|n| self.counted(n));
        let mut text = vec![mean + &unit];
        for reference in panel.lines.iter().filter(|line| line.source != Source::Measured) {
            let is_of_row = reference.follows.is_none_or(|index| panel.lines[index].name == row.name);
            if is_of_row && let Some(other) = reference.points.iter().find(|other| other.x == point.x) {
                text.push(format!("ref. {}", crate::number(other.y / factor)));
            }
        }
        text.extend(runs.into_iter().chain(margin));
        text
    }
}
