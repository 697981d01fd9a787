//! Draws the lines of a panel, with their intervals, marks and labels.

use crate::font::{widest, wrap};
use crate::frame::{Frame, distance};
use crate::lacks::draw_crosses;
use crate::legend::{Legend, Look};
use crate::picture::{Anchor, Colour, Paint, Picture, Pixel, Shape, Stroke, TEXT_COLOUR, TextStyle};
use crate::{Chart, Line, Panel, Point, Source, Style};

const LABEL: TextStyle = TextStyle::new(10.5, Anchor::Start);

/// Greatest width of a label in pixels.
const LABEL_WIDTH: f64 = 110.0;

/// Distances of a label from its point in pixels, the preferred one first.
const LABEL_DISTANCES: [f64; 2] = [6.0, 13.0];

/// Directions of a label from its point, the preferred one first.
const LABEL_DIRECTIONS: [Pixel; 8] =
    [(-0.7, -0.7), (0.7, 0.7), (0.0, -1.0), (0.0, 1.0), (1.0, 0.0), (-1.0, 0.0), (0.7, -0.7), (-0.7, 0.7)];

/// A line with more points has no room to say which of its means have fewer runs.
const MOST_ANNOTATED_POINTS: usize = 12;

/// The share of a line's colour in its band, and in the band's edges. The rest is white.
const BAND_TINTS: (f64, f64) = (0.14, 0.45);

/// The share of a line's colour in its boxes.
const BOX_TINT: f64 = 0.3;

/// Half the width of a box, as a share of its column. It's never more than the second number of pixels.
const BOX_HALF_WIDTH: (f64, f64) = (0.42, 30.0);

pub const INFINITE: TextStyle = TextStyle::new(16.0, Anchor::Middle);

fn tint(colour: Colour, share: f64) -> Colour {
    colour.map(|part| 255 - (f64::from(255 - part) * share) as u8)
}

/// Draws the spread of each line. The edges come last, so a band that another one covers can still be followed.
pub fn draw_bands(picture: &mut Picture, chart: &Chart, legend: &Legend<'_>, panel: &Panel, frame: &Frame) {
    let mut edges = Vec::new();
    for line in panel.lines.iter().filter(|_| chart.has_spread()) {
        let tint = |share: f64| tint(legend.look(panel, line).stroke.colour, share);
        for piece in line.pieces().filter(|piece| piece.iter().any(|point| point.spread.is_some())) {
            let edge = |end: usize| {
                piece.iter().map(move |point| (point.x, point.spread.map_or(point.y, |ends| ends[end])))
            };
            let inside = |(x, y)| {
                (
                    frame.pixel_x(x).clamp(frame.left, frame.right),
                    frame.pixel_y(y).clamp(frame.top, frame.bottom),
                )
            };
            let outline = edge(0).chain(edge(1).rev()).map(inside).collect();
            picture.shapes.push(Shape::Polygon(outline, Paint::Fill(tint(BAND_TINTS.0))));
            for end in [0, 1] {
                let paths = frame.visible_paths(&Vec::from_iter(edge(end).map(|(x, y)| frame.pixel(x, y))));
                edges.extend(paths.into_iter().map(|path| (path, Stroke::solid(tint(BAND_TINTS.1), 0.7))));
            }
        }
    }
    edges.into_iter().for_each(|(path, stroke)| picture.add_path(path, stroke));
}

pub fn draw_lines(picture: &mut Picture, chart: &Chart, legend: &Legend<'_>, panel: &Panel, frame: &Frame) {
    let first_shape = picture.shapes.len();
    let most_runs = chart.points().filter_map(|point| point.n).max();
    let mut labels = Vec::new();
    for (number, line) in panel.lines.iter().enumerate() {
        let look = legend.look(panel, line);
        let row = if look.column.is_some() { 0 } else { number };
        mark_infinite_points(picture, line, &look, row, frame);
        draw_crosses(picture, line, &look, frame);
        if look.is_connected {
            let paths = frame.visible_paths(&corners(line, chart.style, frame));
            paths.into_iter().for_each(|path| picture.add_path(path, look.stroke));
        }
        // A curve of a single point has no length.
        for piece in line.pieces() {
            let is_curve = chart.style == Style::Curve || line.source == Source::Formula;
            let ([point], true, None) = (piece, is_curve, look.mark) else { continue };
            let dot = frame.pixel(point.x, point.y).filter(|at| frame.contains(*at));
            let paint = Paint::Fill(look.stroke.colour);
            picture.shapes.extend(dot.map(|at| Shape::Circle(at, look.stroke.width, paint)));
        }
        for point in line.points.iter().filter(|_| look.mark.is_some() || look.column.is_some()) {
            let point = &Point { x: point.x + look.shift, ..point.clone() };
            if let (Some(width), Some(percentiles)) = (look.column, point.percentiles) {
                draw_box(picture, point, percentiles, width, look.stroke.colour, frame);
            } else if let Some(width) = look.column.filter(|_| point.y.is_finite()) {
                let corner =
                    |x: f64, y: f64| (frame.pixel_x(x), frame.pixel_y(y).clamp(frame.top, frame.bottom));
                look.draw_column(
                    picture,
                    corner(point.x - width / 2.0, 0.0),
                    corner(point.x + width / 2.0, point.y),
                );
            }
            let Some(at) = frame.pixel(point.x, point.y).filter(|at| frame.contains(*at)) else { continue };
            draw_intervals(picture, point, &look, frame);
            look.draw_mark(picture, at);
            let has_fewer = |n: &usize| Some(*n) < most_runs && line.points.len() <= MOST_ANNOTATED_POINTS;
            let runs = point.n.filter(has_fewer).map(|n| chart.counted(n));
            let label: Vec<String> =
                point.label.iter().map(|level| chart.label(level).to_owned()).chain(runs).collect();
            labels.extend((!label.is_empty()).then(|| (at, label.join(", "), look.stroke.colour)));
        }
    }
    if !labels.is_empty() {
        let ink: Vec<Pixel> = picture.shapes[first_shape..].iter().flat_map(ink_of).collect();
        draw_labels(picture, &labels, ink, frame);
    }
}

/// Marks what no axis can show at the panel's edge. Each line has its own `row` there.
fn mark_infinite_points(picture: &mut Picture, line: &Line, look: &Look, row: usize, frame: &Frame) {
    let offset = row as f64 * INFINITE.size / 2.0;
    for point in &line.points {
        let highest = point.top();
        let x = if point.x == f64::INFINITY { frame.right } else { frame.pixel_x(point.x + look.shift) };
        let y = if highest == f64::INFINITY { frame.top + offset } else { frame.pixel_y(point.y) };
        if [point.x, highest].contains(&f64::INFINITY) && frame.contains((x, y)) {
            let style = TextStyle { colour: look.stroke.colour, ..INFINITE };
            picture.add_text(&["∞".to_owned()], (x, y - 0.8 * INFINITE.height(1)), style);
        }
    }
}

fn draw_box(
    picture: &mut Picture,
    point: &Point,
    percentiles: [f64; 4],
    width: f64,
    colour: Colour,
    frame: &Frame,
) {
    let x = frame.pixel_x(point.x);
    let half = ((frame.pixel_x(point.x + width) - x) * BOX_HALF_WIDTH.0).min(BOX_HALF_WIDTH.1);
    let [lowest, lower, upper, highest] =
        percentiles.map(|y| frame.pixel_y(y).clamp(frame.top, frame.bottom));
    let stroke = Stroke::solid(colour, 1.25);
    picture.add_path(vec![(x, lowest), (x, highest)], stroke);
    let corners = vec![(x - half, lower), (x - half, upper), (x + half, upper), (x + half, lower)];
    picture.shapes.push(Shape::Polygon(corners, Paint::Fill(tint(colour, BOX_TINT))));
    for side in [x - half, x + half] {
        picture.add_path(vec![(side, lower), (side, upper)], stroke);
    }
    // Where the axis cuts off a whisker or the box, it stays open.
    for (y, half, width) in [
        (percentiles[0], half / 2.0, 1.25),
        (percentiles[1], half, 1.25),
        (percentiles[2], half, 1.25),
        (percentiles[3], half / 2.0, 1.25),
        (point.y, half, 2.5),
    ] {
        if frame.y.shows(y) {
            picture.add_path(
                vec![(x - half, frame.pixel_y(y)), (x + half, frame.pixel_y(y))],
                Stroke::solid(colour, width),
            );
        }
    }
}

fn corners(line: &Line, style: Style, frame: &Frame) -> Vec<Option<Pixel>> {
    // Steps and bars begin at 0, which is the edge of a logarithmic axis.
    let from_edge = |(x, y): (f64, f64)| Some((frame.pixel_x(x), frame.pixel_y(y)));
    match (line.source, style) {
        (Source::Measured, Style::Steps) => steps(&line.points, 0.0).into_iter().map(from_edge).collect(),
        (Source::Measured, Style::Tail(top)) => steps(&line.points, top).into_iter().map(from_edge).collect(),
        (Source::Measured, Style::Bars(width)) => {
            bars(&line.points, width).into_iter().map(from_edge).collect()
        }
        _ => {
            let pixel = |point: &Point| frame.pixel(point.x, point.y);
            line.pieces().flat_map(|piece| piece.iter().map(pixel).chain([None])).collect()
        }
    }
}

fn draw_intervals(picture: &mut Picture, point: &Point, look: &Look, frame: &Frame) {
    let vertical = point.interval().map(|ends| ends.map(|y| (point.x, y)));
    let horizontal = point.x_margin.map(|margin| [point.x - margin, point.x + margin].map(|x| (x, point.y)));
    for ends in vertical.into_iter().chain(horizontal) {
        for path in frame.visible_paths(&ends.map(|(x, y)| Some((frame.pixel_x(x), frame.pixel_y(y))))) {
            picture
                .add_path(path, Stroke::solid(look.column.map_or(look.stroke.colour, |_| TEXT_COLOUR), 1.0));
        }
    }
}

/// Pixels that a label should not cover, about two apart.
fn ink_of(shape: &Shape) -> Vec<Pixel> {
    match shape {
        Shape::Path(path, _) | Shape::Polygon(path, _) => {
            let between = |pair: &[Pixel]| {
                let (from, to) = (pair[0], pair[1]);
                let count = (distance(from, to) / 2.0).ceil().max(1.0);
                let fractions = (0..=count as u32).map(move |step| f64::from(step) / count);
                fractions.map(move |part| (from.0 + part * (to.0 - from.0), from.1 + part * (to.1 - from.1)))
            };
            path.windows(2).flat_map(between).collect()
        }
        &Shape::Circle((x, y), r, _) => vec![(x, y), (x - r, y), (x + r, y), (x, y - r), (x, y + r)],
    }
}

/// Puts each label beside its point and within the frame, where it covers least.
fn draw_labels(
    picture: &mut Picture,
    labels: &[(Pixel, String, Colour)],
    mut ink: Vec<Pixel>,
    frame: &Frame,
) {
    // Upper left and lower right corners.
    let mut taken: Vec<(Pixel, Pixel)> = Vec::new();
    // A plot of hundreds of sites has too much ink to search all of it for each label.
    ink.sort_by(|one, other| one.0.total_cmp(&other.0));
    for ((x, y), label, colour) in labels {
        let text = wrap(label, LABEL.size, LABEL_WIDTH.min(frame.right - frame.left));
        let (width, height) = (widest(&text, LABEL.size), LABEL.height(text.len()));
        let area = |gap: f64, (dx, dy): Pixel| {
            let side = |direction: f64| if direction == 0.0 { 0.0 } else { direction.signum() };
            let left = x + dx * gap + (side(dx) - 1.0) * width / 2.0;
            let top = y + dy * gap + (side(dy) - 1.0) * height / 2.0;
            let left = left.min(frame.right - width).max(frame.left + 2.0);
            let top = top.min(frame.bottom - height).max(frame.top);
            ((left, top), (left + width, top + height))
        };
        let on_labels = |&(from, to): &(Pixel, Pixel)| {
            let overlaps = |(other_from, other_to): &&(Pixel, Pixel)| {
                from.0 - 2.0 < other_to.0
                    && other_from.0 < to.0 + 2.0
                    && from.1 < other_to.1
                    && other_from.1 < to.1
            };
            taken.iter().filter(overlaps).count()
        };
        let on_ink = |&(from, to): &(Pixel, Pixel)| {
            let first = ink.partition_point(|pixel| pixel.0 <= from.0 - 2.0);
            let last = ink.partition_point(|pixel| pixel.0 < to.0 + 2.0);
            ink[first..last].iter().filter(|pixel| from.1 < pixel.1 && pixel.1 < to.1).count()
        };
        let areas = Vec::from_iter(
            LABEL_DISTANCES.iter().flat_map(|gap| LABEL_DIRECTIONS.map(|direction| area(*gap, direction))),
        );
        let fewest = areas.iter().map(on_labels).min();
        let free = areas.iter().filter(|area| Some(on_labels(area)) == fewest);
        let best = *free.min_by_key(|area| on_ink(area)).expect("there are directions");
        picture.add_text(&text, best.0, TextStyle { colour: *colour, ..LABEL });
        taken.push(best);
    }
}

/// The corners of steps that change at each point, from the value `start`.
fn steps(points: &[Point], start: f64) -> Vec<(f64, f64)> {
    let before = std::iter::once(start).chain(points.iter().map(|point| point.y));
    points.iter().zip(before).flat_map(|(point, before)| [(point.x, before), (point.x, point.y)]).collect()
}

/// The outline of bars of this width. Where no point is, it is at 0.
fn bars(points: &[Point], width: f64) -> Vec<(f64, f64)> {
    let (mut corners, half) = (Vec::new(), width / 2.0);
    for (at, point) in points.iter().enumerate() {
        let is_near =
            |other: Option<&Point>| other.is_some_and(|other| (other.x - point.x).abs() < width * 1.5);
        let (left, right) = (point.x - half, point.x + half);
        if !is_near(at.checked_sub(1).and_then(|before| points.get(before))) {
            corners.push((left, 0.0));
        }
        corners.extend([(left, point.y), (right, point.y)]);
        if !is_near(points.get(at + 1)) {
            corners.push((right, 0.0));
        }
    }
    corners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distributions_are_steps_and_histograms_bars() {
        let points = [Point::new(1.0, 0.25), Point::new(2.0, 1.0)];
        assert_eq!(steps(&points, 0.0), [(1.0, 0.0), (1.0, 0.25), (2.0, 0.25), (2.0, 1.0)]);
        let outline = [(0.5, 0.0), (0.5, 0.25), (1.5, 0.25), (1.5, 1.0), (2.5, 1.0), (2.5, 0.0)];
        assert_eq!(bars(&points, 1.0), outline);
        assert_eq!(bars(&[Point::new(1.0, 0.5), Point::new(4.0, 0.5)], 1.0).len(), 8);
    }
}
