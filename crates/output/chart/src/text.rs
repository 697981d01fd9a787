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
    let is_number = text.trim_end_matches('%').parse::<f64>().is_ok_and(f64::is_finite);
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && !is_number;
    if is_formula { format!("'{text}") } else { text.to_owned() }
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
    fn formulas_stay_text() {
        for text in ["=2+2", "+A1", "-2+3", "@SUM(A1)", "\t=1", "-inf"] {
            assert_eq!(spreadsheet_text(text), format!("'{text}"));
        }
        for text in ["-5", "-5%", "+1e-3", "a=b", ""] {
            assert_eq!(spreadsheet_text(text), text);
        }
    }
}
