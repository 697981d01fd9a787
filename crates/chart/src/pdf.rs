//! Charts as PDF for LaTeX. Text is drawn as outlines, so that no document misses a font.

use std::convert::Infallible;
use std::sync::LazyLock;

use pdf_writer::{Content, Finish, Pdf, Rect, Ref};
use plotters_backend::text_anchor::{HPos, VPos};
use plotters_backend::{
    BackendColor, BackendCoord, BackendStyle, BackendTextStyle, DrawingBackend, DrawingErrorKind,
    FontTransform,
};
use ttf_parser::{Face, OutlineBuilder};

use crate::pen::PARTS;

/// Points of a part of a pixel: a chart of 720 pixels is as wide as a page of text.
const SCALE: f32 = 0.6 / PARTS as f32;

/// Plotters means the height of a line by the size of a font.
const LINE_HEIGHT: f32 = 1.24;

static FONT: LazyLock<Face<'static>> =
    LazyLock::new(|| Face::parse(dejavu::sans::regular(), 0).expect("the font is part of the program"));

/// Width of a text in pixels. `size` is the height of a line.
pub fn text_width(text: &str, size: f32) -> f32 {
    let glyphs = text.chars().map(|c| FONT.glyph_index(c).unwrap_or_default());
    let advances = glyphs.map(|glyph| f32::from(FONT.glyph_hor_advance(glyph).unwrap_or_default()));
    advances.sum::<f32>() * size / LINE_HEIGHT / f32::from(FONT.units_per_em())
}

type Drawn = Result<(), DrawingErrorKind<Infallible>>;

/// Collects a chart and writes it into `target` when it is whole.
pub struct PdfBackend<'a> {
    target: &'a mut Vec<u8>,
    size: (u32, u32),
    content: Content,
}

impl<'a> PdfBackend<'a> {
    pub fn new(target: &'a mut Vec<u8>, size: (u32, u32)) -> PdfBackend<'a> {
        let mut content = Content::new();
        // Plotters counts pixels from the upper left corner.
        content.transform([SCALE, 0.0, 0.0, -SCALE, 0.0, size.1 as f32 * SCALE]);
        PdfBackend { target, size, content }
    }

    fn set_colour(&mut self, colour: BackendColor) {
        // The page is white, so a mixture with white stands for transparency.
        let part = |value: u8| (f64::from(value) / 255.0 * colour.alpha + 1.0 - colour.alpha) as f32;
        let (red, green, blue) = colour.rgb;
        self.content.set_fill_rgb(part(red), part(green), part(blue));
        self.content.set_stroke_rgb(part(red), part(green), part(blue));
    }

    fn add_path(&mut self, path: impl IntoIterator<Item = BackendCoord>) {
        for (at, (x, y)) in path.into_iter().enumerate() {
            let (x, y) = (x as f32, y as f32);
            if at == 0 {
                self.content.move_to(x, y);
            } else {
                self.content.line_to(x, y);
            }
        }
    }
}

impl DrawingBackend for PdfBackend<'_> {
    type ErrorType = Infallible;

    fn get_size(&self) -> (u32, u32) {
        self.size
    }

    fn ensure_prepared(&mut self) -> Drawn {
        Ok(())
    }

    fn present(&mut self) -> Drawn {
        let [catalog, pages, page, content] = [1, 2, 3, 4].map(Ref::new);
        let (width, height) = (self.size.0 as f32 * SCALE, self.size.1 as f32 * SCALE);
        let mut pdf = Pdf::new();
        pdf.catalog(catalog).pages(pages);
        pdf.pages(pages).kids([page]).count(1);
        let mut only = pdf.page(page);
        only.media_box(Rect::new(0.0, 0.0, width, height)).parent(pages).contents(content);
        only.resources();
        only.finish();
        pdf.stream(content, &std::mem::replace(&mut self.content, Content::new()).finish());
        *self.target = pdf.finish();
        Ok(())
    }

    fn draw_pixel(&mut self, (x, y): BackendCoord, colour: BackendColor) -> Drawn {
        self.draw_rect((x, y), (x + 1, y + 1), &colour, true)
    }

    fn draw_line<S: BackendStyle>(&mut self, from: BackendCoord, to: BackendCoord, style: &S) -> Drawn {
        self.draw_path([from, to], style)
    }

    fn draw_rect<S: BackendStyle>(
        &mut self,
        (left, top): BackendCoord,
        (right, bottom): BackendCoord,
        style: &S,
        fill: bool,
    ) -> Drawn {
        let corners = [(left, top), (right, top), (right, bottom), (left, bottom), (left, top)];
        if fill { self.fill_polygon(corners, style) } else { self.draw_path(corners, style) }
    }

    fn draw_path<S: BackendStyle, I: IntoIterator<Item = BackendCoord>>(
        &mut self,
        path: I,
        style: &S,
    ) -> Drawn {
        if style.color().alpha > 0.0 {
            self.set_colour(style.color());
            self.content.set_line_width(style.stroke_width() as f32);
            self.add_path(path);
            self.content.stroke();
        }
        Ok(())
    }

    fn draw_circle<S: BackendStyle>(
        &mut self,
        (x, y): BackendCoord,
        radius: u32,
        style: &S,
        fill: bool,
    ) -> Drawn {
        if style.color().alpha > 0.0 {
            self.set_colour(style.color());
            self.content.set_line_width(style.stroke_width() as f32);
            // Four Bézier curves: this part of the radius comes closest to a circle.
            const BEND: f32 = 0.5523;
            let (x, y, r) = (x as f32, y as f32, radius as f32);
            self.content.move_to(x + r, y);
            for (cos, sin) in [(1.0, 0.0), (0.0, 1.0), (-1.0, 0.0), (0.0, -1.0)] {
                let (next_cos, next_sin) = (-sin, cos);
                self.content.cubic_to(
                    x + r * (cos + BEND * next_cos),
                    y + r * (sin + BEND * next_sin),
                    x + r * (next_cos + BEND * cos),
                    y + r * (next_sin + BEND * sin),
                    x + r * next_cos,
                    y + r * next_sin,
                );
            }
            if fill {
                self.content.fill_nonzero()
            } else {
                self.content.stroke()
            };
        }
        Ok(())
    }

    fn fill_polygon<S: BackendStyle, I: IntoIterator<Item = BackendCoord>>(
        &mut self,
        path: I,
        style: &S,
    ) -> Drawn {
        if style.color().alpha > 0.0 {
            self.set_colour(style.color());
            self.add_path(path);
            self.content.fill_nonzero();
        }
        Ok(())
    }

    fn draw_text<S: BackendTextStyle>(&mut self, text: &str, style: &S, (x, y): BackendCoord) -> Drawn {
        if style.color().alpha == 0.0 {
            return Ok(());
        }
        let size = style.size() as f32 / LINE_HEIGHT;
        let units = size / f32::from(FONT.units_per_em());
        let glyphs = text.chars().map(|c| FONT.glyph_index(c).unwrap_or_default());
        let advance = |glyph| f32::from(FONT.glyph_hor_advance(glyph).unwrap_or_default()) * units;
        let width = text_width(text, style.size() as f32);
        let mut right = match style.anchor().h_pos {
            HPos::Left => 0.0,
            HPos::Center => -width / 2.0,
            HPos::Right => -width,
        };
        // Where the letters stand, below the anchor.
        let baseline = match style.anchor().v_pos {
            VPos::Top => 0.76 * size,
            VPos::Center => 0.27 * size,
            VPos::Bottom => -0.27 * size,
        };
        let (cos, sin) = match style.transform() {
            FontTransform::None => (1.0, 0.0),
            FontTransform::Rotate90 => (0.0, 1.0),
            FontTransform::Rotate180 => (-1.0, 0.0),
            FontTransform::Rotate270 => (0.0, -1.0),
        };
        self.content.save_state();
        self.set_colour(style.color());
        self.content.transform([cos, sin, -sin, cos, x as f32, y as f32]);
        for glyph in glyphs {
            let mut outline =
                Outline { content: &mut self.content, right, baseline, units, last: (0.0, 0.0) };
            if FONT.outline_glyph(glyph, &mut outline).is_some() {
                self.content.fill_nonzero();
            }
            right += advance(glyph);
        }
        self.content.restore_state();
        Ok(())
    }
}

/// Draws a letter. In a font y grows upwards.
struct Outline<'a> {
    content: &'a mut Content,
    right: f32,
    baseline: f32,
    units: f32,
    last: (f32, f32),
}

impl Outline<'_> {
    fn at(&self, x: f32, y: f32) -> (f32, f32) {
        (self.right + x * self.units, self.baseline - y * self.units)
    }
}

impl OutlineBuilder for Outline<'_> {
    fn move_to(&mut self, x: f32, y: f32) {
        self.last = self.at(x, y);
        self.content.move_to(self.last.0, self.last.1);
    }

    fn line_to(&mut self, x: f32, y: f32) {
        self.last = self.at(x, y);
        self.content.line_to(self.last.0, self.last.1);
    }

    fn quad_to(&mut self, x1: f32, y1: f32, x: f32, y: f32) {
        let ((x0, y0), (x1, y1), (x, y)) = (self.last, self.at(x1, y1), self.at(x, y));
        let third = |end: f32, control: f32| end + (control - end) * 2.0 / 3.0;
        self.content.cubic_to(third(x0, x1), third(y0, y1), third(x, x1), third(y, y1), x, y);
        self.last = (x, y);
    }

    fn curve_to(&mut self, x1: f32, y1: f32, x2: f32, y2: f32, x: f32, y: f32) {
        let ((x1, y1), (x2, y2)) = (self.at(x1, y1), self.at(x2, y2));
        self.last = self.at(x, y);
        self.content.cubic_to(x1, y1, x2, y2, self.last.0, self.last.1);
    }

    fn close(&mut self) {
        self.content.close_path();
    }
}
