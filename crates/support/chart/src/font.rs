//! Measures texts in the font of all charts, and breaks them into lines.

use std::sync::LazyLock;

use ttf_parser::{Face, GlyphId};

use crate::text::printable;

pub static FONT: LazyLock<Face<'static>> =
    LazyLock::new(|| Face::parse(dejavu::sans::regular(), 0).expect("the font is part of the program"));

/// Hebrew, Arabic and their neighbours. They run from right to left, and a PDF gets its glyphs from left to right.
const RIGHT_TO_LEFT: std::ops::RangeInclusive<char> = '\u{590}'..='\u{8ff}';

/// The glyph of a character, if a PDF can show it.
pub fn glyph(character: char) -> Option<GlyphId> {
    FONT.glyph_index(character).filter(|_| !RIGHT_TO_LEFT.contains(&character))
}

/// Width of a character in units of the font size. A viewer of SVG takes a missing one from another font, at most as a square.
pub fn advance(character: char) -> f64 {
    let units = glyph(character).and_then(|glyph| FONT.glyph_hor_advance(glyph));
    units.map_or(1.0, |units| f64::from(units) / f64::from(FONT.units_per_em()))
}

/// Width of a line of text in pixels.
pub fn text_width(text: &str, size: f64) -> f64 {
    text.chars().map(advance).sum::<f64>() * size
}

/// Width of the widest line.
pub fn widest(lines: &[String], size: f64) -> f64 {
    lines.iter().map(|line| text_width(line, size)).fold(0.0, f64::max)
}

/// Width of the widest word, below which [`wrap`] breaks words.
pub fn widest_word(text: &str, size: f64) -> f64 {
    text.split_whitespace().map(|word| text_width(&printable(word), size)).fold(0.0, f64::max)
}

/// Breaks a text into printable lines of at most this width: at line breaks, at spaces, and within words that are wider.
pub fn wrap(text: &str, size: f64, width: f64) -> Vec<String> {
    let mut lines = Vec::new();
    for paragraph in text.lines() {
        // The line's width is in units of the font size.
        let (mut line, mut used) = (String::new(), 0.0);
        for word in printable(paragraph).split(' ').filter(|word| !word.is_empty()) {
            let with_word = word.chars().map(advance).fold(used + advance(' '), |sum, own| sum + own);
            if !line.is_empty() && with_word * size <= width {
                line.extend([" ", word]);
                used = with_word;
                continue;
            }
            lines.push(std::mem::take(&mut line));
            used = 0.0;
            for character in word.chars() {
                let own = advance(character);
                if (used + own) * size > width {
                    lines.push(std::mem::take(&mut line));
                    used = 0.0;
                }
                line.push(character);
                used += own;
            }
        }
        lines.push(line);
    }
    lines.retain(|line| !line.is_empty());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_break_at_spaces_and_then_within_words() {
        // A digit is 0.636 of the size wide.
        assert_eq!(wrap("12 34 56\n7", 10.0, 30.0), ["12 34", "56", "7"]);
        assert_eq!(wrap("1234567890 1", 10.0, 30.0), ["1234", "5678", "90 1"]);
        assert!(wrap(" \n", 10.0, 30.0).is_empty());
    }
}
