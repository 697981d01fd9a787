//! Makes users' texts harmless in pictures and spreadsheets, without making two of them alike.

/// Replaces the characters that XML or a terminal cannot show by escapes such as `\x1b`. A tab becomes a space.
pub fn printable(text: &str) -> String {
    let shown = |character: char| match character {
        '\t' => " ".to_owned(),
        '\u{fffe}' | '\u{ffff}' => character.escape_unicode().to_string(),
        _ if character.is_control() => format!("\\x{:02x}", u32::from(character)),
        _ => character.to_string(),
    };
    text.chars().map(shown).collect()
}

/// A printable text in one line, with `; ` for each line break.
pub fn one_line(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(printable).collect::<Vec<_>>().join("; ")
}

/// Puts `'` before a text that a spreadsheet would run as a formula. A number such as `-5` or `-5%` stays as it is.
pub fn spreadsheet_text(text: &str) -> String {
    if needs_quote(text) { format!("'{text}") } else { text.to_owned() }
}

/// The reverse of [`spreadsheet_text`].
pub fn original_text(cell: &str) -> &str {
    if let [b'\'', ..] = cell.as_bytes()
        && needs_quote(cell)
    {
        &cell[1..]
    } else {
        cell
    }
}

/// A formula that already has quotes gets one more, or it would lose one when it's read back.
fn needs_quote(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    text.trim_start().starts_with(['=', '+', '-', '@'])
        && !text.trim_end_matches('%').parse::<f64>().is_ok_and(f64::is_finite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_escapes() {
        assert_eq!(printable("id\u{1}\u{1b}\u{ffff}é"), "id\\x01\\x1b\\u{ffff}é");
        assert_eq!(
            one_line("\n  at 1s crash {1}\r\n  at 2s crash {2}\n"),
            "at 1s crash {1}; at 2s crash {2}"
        );
    }

    #[test]
    fn every_short_text_is_read_back_unchanged() {
        let parts = ["", "'", "=", "-", "5", " ", "a"];
        for number in 0..7_usize.pow(4) {
            let text: String = (0..4).map(|place| parts[number / 7_usize.pow(place) % 7]).collect();
            assert_eq!(original_text(&spreadsheet_text(&text)), text);
        }
    }

    #[test]
    fn formulas_stay_text() {
        for text in ["=2+2", "+A1", "-2+3", "@SUM(A1)", "\t=1", "-inf"] {
            assert_eq!(spreadsheet_text(text), format!("'{text}"));
        }
        for text in ["-5", "-5%", "+1e-3", "a=b", ""] {
            assert_eq!(spreadsheet_text(text), text);
        }
    }
}
