//! Draws the parts of a chart: texts, lines with dashes and marks, cut at the frame of their panel.

use plotters::coord::Shift;
use plotters::prelude::*;

use crate::axis::Scale;

pub const TEXT: RGBColor = RGBColor(50, 50, 50);

/// Parts of a pixel that are drawn: plotters has whole numbers for all places, and slanted dashes would be jagged.
pub const PARTS: i32 = 8;

pub type Area<B> = DrawingArea<B, Shift>;
pub type Drawn<B> = Result<(), DrawingAreaErrorKind<<B as DrawingBackend>::ErrorType>>;

/// The inside of a panel's axes, in pixels.
pub struct Frame {
    pub left: i32,
    pub top: i32,
    pub right: i32,
    pub bottom: i32,
    pub x: Scale,
    pub y: Scale,
}

impl Frame {
    pub fn pixel_x(&self, x: f64) -> i32 {
        let place = self.x.place(x).unwrap_or_default();
        self.left + (place * f64::from(self.right - self.left)).round() as i32
    }

    pub fn pixel_y(&self, y: f64) -> i32 {
        let place = self.y.place(y).unwrap_or_default();
        self.bottom - (place * f64::from(self.bottom - self.top)).round() as i32
    }

    /// The place of a point, which can be outside.
    pub fn pixel(&self, x: f64, y: f64) -> Option<(f64, f64)> {
        let (x, y) = (self.x.place(x)?, self.y.place(y)?);
        let width = f64::from(self.right - self.left);
        let height = f64::from(self.bottom - self.top);
        Some((f64::from(self.left) + x * width, f64::from(self.bottom) - y * height))
    }

    /// The part of a segment that is inside (Liang and Barsky).
    pub fn clip(&self, from: (f64, f64), to: (f64, f64)) -> Option<((f64, f64), (f64, f64))> {
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let (mut begin, mut end) = (0.0_f64, 1.0_f64);
        for (change, room) in [
            (-dx, from.0 - f64::from(self.left)),
            (dx, f64::from(self.right) - from.0),
            (-dy, from.1 - f64::from(self.top)),
            (dy, f64::from(self.bottom) - from.1),
        ] {
            // Rounding must not cut what lies on the edge.
            let room = room + 0.5;
            if change == 0.0 && room < 0.0 {
                return None;
            }
            match change {
                change if change < 0.0 => begin = begin.max(room / change),
                change if change > 0.0 => end = end.min(room / change),
                _ => {}
            }
        }
        let at = |share: f64| (from.0 + share * dx, from.1 + share * dy);
        (begin <= end).then(|| (at(begin), at(end)))
    }

    pub fn contains(&self, (x, y): (f64, f64)) -> bool {
        self.clip((x, y), (x, y)).is_some()
    }
}

pub fn font(size: i32) -> TextStyle<'static> {
    ("sans-serif", size * PARTS).into_font().color(&TEXT)
}

/// A place in parts of a pixel.
pub fn pixel((x, y): (f64, f64)) -> (i32, i32) {
    ((x * f64::from(PARTS)).round() as i32, (y * f64::from(PARTS)).round() as i32)
}

pub fn draw_text<B: DrawingBackend>(
    root: &Area<B>,
    text: &str,
    (x, y): (i32, i32),
    style: TextStyle<'static>,
) -> Drawn<B> {
    root.draw(&Text::new(text.to_owned(), (x * PARTS, y * PARTS), style))
}

pub fn draw_path<B: DrawingBackend>(
    root: &Area<B>,
    path: &[(f64, f64)],
    colour: RGBColor,
    width: u32,
) -> Drawn<B> {
    let path: Vec<(i32, i32)> = path.iter().copied().map(pixel).collect();
    root.draw(&PathElement::new(path, colour.stroke_width(width * PARTS as u32)))
}

/// Draws straight lines between whole pixels.
pub fn draw_lines<B: DrawingBackend>(root: &Area<B>, path: &[(i32, i32)], colour: RGBColor) -> Drawn<B> {
    let path: Vec<(f64, f64)> = path.iter().map(|&(x, y)| (f64::from(x), f64::from(y))).collect();
    draw_path(root, &path, colour, 1)
}

/// Number of the first mark that is only an outline.
pub const OPEN_MARKS: usize = 5;

/// How a line looks.
#[derive(Clone, Copy)]
pub struct Look {
    pub colour: RGBColor,
    pub dashes: &'static [f64],
    pub mark: usize,
    pub width: u32,
}

impl Look {
    pub fn draw_path<B: DrawingBackend>(
        &self,
        root: &Area<B>,
        corners: &[(f64, f64)],
        frame: &Frame,
    ) -> Drawn<B> {
        // A point without a place, such as 0 on a logarithmic axis, interrupts the line.
        let mut path: Vec<(f64, f64)> = Vec::new();
        for pair in corners.windows(2) {
            let ends = frame.pixel(pair[0].0, pair[0].1).zip(frame.pixel(pair[1].0, pair[1].1));
            let Some((from, to)) = ends.and_then(|(from, to)| frame.clip(from, to)) else {
                self.draw_dashes(root, &std::mem::take(&mut path))?;
                continue;
            };
            if path.last().is_some_and(|last| (last.0 - from.0).abs() + (last.1 - from.1).abs() > 1e-6) {
                self.draw_dashes(root, &std::mem::take(&mut path))?;
            }
            if path.is_empty() {
                path.push(from);
            }
            path.push(to);
        }
        self.draw_dashes(root, &path)
    }

    /// Draws a path of pixels with the dashes of the line.
    pub fn draw_dashes<B: DrawingBackend>(&self, root: &Area<B>, path: &[(f64, f64)]) -> Drawn<B> {
        let draw = |piece: &[(f64, f64)]| match piece.len() {
            0 | 1 => Ok(()),
            _ => draw_path(root, piece, self.colour, self.width),
        };
        let (Some(&first), Some(mut left)) = (path.first(), self.dashes.first().copied()) else {
            return draw(path);
        };
        let (mut piece, mut number) = (vec![first], 0);
        for pair in path.windows(2) {
            let (mut from, to) = (pair[0], pair[1]);
            loop {
                let length = (to.0 - from.0).hypot(to.1 - from.1);
                if length <= left {
                    left -= length;
                    piece.push(to);
                    break;
                }
                let share = left / length;
                from = (from.0 + share * (to.0 - from.0), from.1 + share * (to.1 - from.1));
                piece.push(from);
                if number % 2 == 0 {
                    draw(&piece)?;
                }
                piece = vec![from];
                number += 1;
                left = self.dashes[number % self.dashes.len()];
            }
        }
        if number % 2 == 0 { draw(&piece) } else { Ok(()) }
    }

    pub fn draw_mark<B: DrawingBackend>(&self, root: &Area<B>, place: (f64, f64)) -> Drawn<B> {
        let (style, thin) = (self.colour.filled(), self.colour.stroke_width(2 * PARTS as u32));
        let (x, y) = pixel(place);
        let corner = |(dx, dy): &(i32, i32)| (x + dx * PARTS, y + dy * PARTS);
        let shape = |corners: &[(i32, i32)]| corners.iter().map(corner).collect::<Vec<_>>();
        let triangle = [(0, -5), (5, 4), (-5, 4), (0, -5)];
        let diamond = [(0, -5), (5, 0), (0, 5), (-5, 0), (0, -5)];
        let square = [(-4, -4), (4, -4), (4, 4), (-4, 4), (-4, -4)];
        match self.mark % 10 {
            0 => root.draw(&Circle::new((x, y), 4 * PARTS, style)),
            1 => root.draw(&Polygon::new(shape(&square), style)),
            2 => root.draw(&Polygon::new(shape(&triangle), style)),
            3 => root.draw(&Polygon::new(shape(&diamond), style)),
            4 => {
                root.draw(&PathElement::new(shape(&[(-5, 0), (5, 0)]), thin))?;
                root.draw(&PathElement::new(shape(&[(0, -5), (0, 5)]), thin))
            }
            OPEN_MARKS => {
                root.draw(&PathElement::new(shape(&[(-5, -5), (5, 5)]), thin))?;
                root.draw(&PathElement::new(shape(&[(-5, 5), (5, -5)]), thin))
            }
            6 => root.draw(&Circle::new((x, y), 5 * PARTS, thin)),
            7 => root.draw(&PathElement::new(shape(&square), thin)),
            8 => root.draw(&PathElement::new(shape(&triangle), thin)),
            _ => root.draw(&PathElement::new(shape(&diamond), thin)),
        }
    }
}
