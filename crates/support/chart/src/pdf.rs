//! Writes pictures as PDF. The file embeds the glyphs that it uses as a TrueType font, with their characters, so that readers
//! can search and copy the text.

use pdf_writer::types::{CidFontType, FontFlags, LineJoinStyle, SystemInfo, UnicodeCmap};
use pdf_writer::{Content, Finish, Name, Pdf, Rect, Ref, Str};
use subsetter::GlyphRemapper;

use crate::font::{FONT, advance, glyph, text_width};
use crate::picture::{Anchor, Colour, Paint, Picture, Pixel, Shape, Text};

/// Points in a pixel: a chart of 720 pixels is as wide as a page of text.
pub const POINTS: f64 = 0.6;

/// Name of the font among the page's resources.
const FONT_KEY: Name<'static> = Name(b"F");

/// Font metrics are in thousandths of the font size.
const GLYPH_UNITS: f32 = 1000.0;

impl Picture {
    pub fn pdf(&self) -> Vec<u8> {
        // The code of a character is its index here plus one: code 0 means a missing glyph.
        let characters: Vec<char> = self.characters().into_iter().take(usize::from(u16::MAX) - 1).collect();
        let (width, height) = ((self.width * POINTS) as f32, (self.height * POINTS) as f32);
        let mut content = Content::new();
        content.transform([POINTS as f32, 0.0, 0.0, -POINTS as f32, 0.0, height]);
        content.set_line_join(LineJoinStyle::RoundJoin);
        self.shapes.iter().for_each(|shape| draw_shape(&mut content, shape));
        self.texts.iter().for_each(|text| draw_text(&mut content, text, &characters));

        let mut next = Ref::new(1);
        let [catalog, pages, page, stream] = [(); 4].map(|()| next.bump());
        let mut pdf = Pdf::new();
        // pdflatex warns of included files of a later version than its own.
        pdf.set_version(1, 5);
        let font = embed_font(&mut pdf, &mut next, &characters);
        pdf.catalog(catalog).pages(pages);
        pdf.pages(pages).kids([page]).count(1);
        let mut only = pdf.page(page);
        only.media_box(Rect::new(0.0, 0.0, width, height)).parent(pages).contents(stream);
        only.resources().fonts().pair(FONT_KEY, font);
        only.finish();
        pdf.stream(stream, &content.finish());
        pdf.finish()
    }
}

fn draw_shape(content: &mut Content, shape: &Shape) {
    let paint = match shape {
        Shape::Path(_, stroke) => Paint::Outline(*stroke),
        Shape::Polygon(_, paint) | Shape::Circle(_, _, paint) => *paint,
    };
    match paint {
        Paint::Fill(colour) => set_colour(content, colour),
        Paint::Outline(stroke) => {
            set_colour(content, stroke.colour);
            content.set_line_width(stroke.width as f32);
            content.set_dash_pattern(stroke.dashes.iter().map(|length| *length as f32), 0.0);
        }
    }
    match shape {
        Shape::Path(path, _) => add_path(content, path),
        Shape::Polygon(path, _) => {
            add_path(content, path);
            content.close_path();
        }
        Shape::Circle(centre, radius, _) => add_circle(content, *centre, *radius),
    }
    match paint {
        Paint::Fill(_) => content.fill_nonzero(),
        Paint::Outline(_) => content.stroke(),
    };
}

fn set_colour(content: &mut Content, colour: Colour) {
    let [red, green, blue] = colour.map(|part| f32::from(part) / 255.0);
    content.set_fill_rgb(red, green, blue).set_stroke_rgb(red, green, blue);
}

fn add_path(content: &mut Content, path: &[Pixel]) {
    for (at, &(x, y)) in path.iter().enumerate() {
        if at == 0 {
            content.move_to(x as f32, y as f32);
        } else {
            content.line_to(x as f32, y as f32);
        }
    }
}

fn add_circle(content: &mut Content, (x, y): Pixel, radius: f64) {
    // Four Bézier curves: this part of the radius comes closest to a circle.
    const BEND: f32 = 0.5523;
    let (x, y, r) = (x as f32, y as f32, radius as f32);
    content.move_to(x + r, y);
    for (cos, sin) in [(1.0, 0.0), (0.0, 1.0), (-1.0, 0.0), (0.0, -1.0)] {
        let (next_cos, next_sin) = (-sin, cos);
        content.cubic_to(
            x + r * (cos + BEND * next_cos),
            y + r * (sin + BEND * next_sin),
            x + r * (next_cos + BEND * cos),
            y + r * (next_sin + BEND * sin),
            x + r * next_cos,
            y + r * next_sin,
        );
    }
}

fn draw_text(content: &mut Content, Text { text, at, style }: &Text, characters: &[char]) {
    let before_anchor = match style.anchor {
        Anchor::Start => 0.0,
        Anchor::Middle => text_width(text, style.size) / 2.0,
        Anchor::End => text_width(text, style.size),
    };
    // In a font y grows upwards.
    let matrix = if style.is_vertical {
        [0.0, -1.0, -1.0, 0.0, at.0, at.1 + before_anchor]
    } else {
        [1.0, 0.0, 0.0, -1.0, at.0 - before_anchor, at.1]
    };
    let code = |character: char| characters.binary_search(&character).map_or(0, |at| at as u16 + 1);
    let codes: Vec<u8> = text.chars().flat_map(|character| code(character).to_be_bytes()).collect();
    set_colour(content, style.colour);
    content.begin_text().set_font(FONT_KEY, style.size as f32);
    content.set_text_matrix(matrix.map(|part| part as f32)).show(Str(&codes)).end_text();
}

/// Writes a font with the glyphs of these characters (ISO 32000-1, 9.7).
fn embed_font(pdf: &mut Pdf, next: &mut Ref, characters: &[char]) -> Ref {
    let [font, glyph_font, descriptor, program, to_glyph, to_unicode] = [(); 6].map(|()| next.bump());
    let system = SystemInfo { registry: Str(b"Adobe"), ordering: Str(b"Identity"), supplement: 0 };
    let name = subset_name(characters);
    let name = Name(name.as_bytes());

    let (mut subset, mut glyphs) = (GlyphRemapper::new(), 0_u16.to_be_bytes().to_vec());
    let mut unicode = UnicodeCmap::new(Name(b"Custom"), system);
    for (code, &character) in (1_u16..).zip(characters) {
        glyphs.extend(subset.remap(glyph(character).unwrap_or_default().0).to_be_bytes());
        unicode.pair(code, character);
    }
    let file =
        subsetter::subset(dejavu::sans::regular(), 0, &subset).expect("the font is part of the program");
    pdf.stream(program, &file).pair(Name(b"Length1"), file.len() as i32);
    pdf.stream(to_glyph, &glyphs);
    pdf.cmap(to_unicode, &unicode.finish());

    pdf.type0_font(font)
        .base_font(name)
        .encoding_predefined(Name(b"Identity-H"))
        .descendant_font(glyph_font)
        .to_unicode(to_unicode);
    pdf.cid_font(glyph_font)
        .subtype(CidFontType::Type2)
        .base_font(name)
        .system_info(system)
        .font_descriptor(descriptor)
        .cid_to_gid_map_stream(to_glyph)
        .widths()
        .consecutive(1, characters.iter().map(|character| advance(*character) as f32 * GLYPH_UNITS));
    let scaled = |units: i16| f32::from(units) * GLYPH_UNITS / f32::from(FONT.units_per_em());
    let bounds = FONT.global_bounding_box();
    let [left, bottom, right, top] = [bounds.x_min, bounds.y_min, bounds.x_max, bounds.y_max].map(scaled);
    pdf.font_descriptor(descriptor)
        .name(name)
        .flags(FontFlags::SYMBOLIC)
        .bbox(Rect::new(left, bottom, right, top))
        .italic_angle(0.0)
        .ascent(scaled(FONT.ascender()))
        .descent(scaled(FONT.descender()))
        .cap_height(scaled(FONT.capital_height().unwrap_or(FONT.ascender())))
        // Required, but only used for fonts that are not embedded; 0 means unknown.
        .stem_v(0.0)
        .font_file2(program);
    font
}

/// The name of the font after six capitals. These differ between subsets, which a paper with several plots must not merge.
fn subset_name(characters: &[char]) -> String {
    let hash = characters.iter().fold(0_u32, |hash, one| hash.wrapping_mul(31).wrapping_add(u32::from(*one)));
    let tag: String = (0..6).map(|place| char::from(b'A' + (hash / 26_u32.pow(place) % 26) as u8)).collect();
    format!("{tag}+DejaVuSans")
}
