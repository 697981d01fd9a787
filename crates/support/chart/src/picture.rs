//! A drawn chart: shapes in pixels from the upper left corner. `svg.rs` and `pdf.rs` write them.

use std::collections::BTreeSet;

use crate::font::glyph;

pub type Pixel = (f64, f64);

/// Red, green and blue.
pub type Colour = [u8; 3];

pub const TEXT_COLOUR: Colour = [50, 50, 50];

/// Distance between two lines of text, in units of the font size.
pub const LINE_SPACING: f64 = 1.25;

/// Distance from the middle of a line of text to its baseline, in units of the font size.
const BASELINE: f64 = 0.35;

/// A chart after its layout.
#[derive(Debug, Default)]
pub struct Picture {
    pub(crate) width: f64,
    pub(crate) height: f64,
    pub(crate) shapes: Vec<Shape>,
    pub(crate) texts: Vec<Text>,
    /// A sentence for each part of the chart that the picture cannot show.
    pub(crate) omissions: Vec<String>,
}

#[derive(Debug)]
pub enum Shape {
    Path(Vec<Pixel>, Stroke),
    Polygon(Vec<Pixel>, Paint),
    /// Centre and radius.
    Circle(Pixel, f64, Paint),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Stroke {
    pub colour: Colour,
    pub width: f64,
    /// Lengths of dashes and gaps in pixels; empty for a solid line.
    pub dashes: &'static [f64],
}

impl Stroke {
    pub const fn solid(colour: Colour, width: f64) -> Stroke {
        Stroke { colour, width, dashes: &[] }
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Paint {
    Fill(Colour),
    Outline(Stroke),
}

/// One line of printable text.
#[derive(Debug)]
pub struct Text {
    pub text: String,
    /// The anchor, on the baseline.
    pub at: Pixel,
    pub style: TextStyle,
}

#[derive(Debug, Clone, Copy)]
pub struct TextStyle {
    /// Font size in pixels.
    pub size: f64,
    pub anchor: Anchor,
    pub colour: Colour,
    /// The text reads upwards.
    pub is_vertical: bool,
}

/// The point of a text that stands at its position.
#[derive(Debug, Clone, Copy)]
pub enum Anchor {
    Start,
    Middle,
    End,
}

impl TextStyle {
    pub const fn new(size: f64, anchor: Anchor) -> TextStyle {
        TextStyle { size, anchor, colour: TEXT_COLOUR, is_vertical: false }
    }

    pub const fn vertical(self) -> TextStyle {
        TextStyle { is_vertical: true, ..self }
    }

    /// Height of these lines of text.
    pub fn height(&self, lines: usize) -> f64 {
        lines as f64 * self.size * LINE_SPACING
    }
}

impl Picture {
    pub(crate) fn add_path(&mut self, path: Vec<Pixel>, stroke: Stroke) {
        if path.len() > 1 {
            self.shapes.push(Shape::Path(path, stroke));
        }
    }

    /// Adds lines of text below `y`, or vertical ones to the right of `x`.
    pub(crate) fn add_text(&mut self, lines: &[String], (x, y): Pixel, style: TextStyle) {
        for (number, line) in lines.iter().enumerate() {
            let offset = style.height(number) + style.height(1) / 2.0 + style.size * BASELINE;
            let at = if style.is_vertical { (x + offset, y) } else { (x, y + offset) };
            self.texts.push(Text { text: line.clone(), at, style });
        }
    }

    /// All characters of the texts.
    pub(crate) fn characters(&self) -> BTreeSet<char> {
        self.texts.iter().flat_map(|text| text.text.chars()).collect()
    }

    /// A sentence for each part of the chart that the SVG or the PDF does not show.
    pub fn warnings(&self) -> Vec<String> {
        let missing: String = self.characters().into_iter().filter(|one| glyph(*one).is_none()).collect();
        let missing = (!missing.is_empty()).then(|| {
            format!(
                "the PDF has boxes for the characters {missing}, which its font cannot show; the SVG has them"
            )
        });
        self.omissions.iter().cloned().chain(missing).collect()
    }
}
