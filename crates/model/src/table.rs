//! Tables as programs and spreadsheets write them: separators, quoted cells, missing values and decimal commas.
//! Topologies and measurements interpret the cells. Pure.

use crate::quantity::unit_seconds;

/// Separator of the cells of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separator {
    Character(char),
    Blanks,
    CommasAndBlanks,
}

impl Separator {
    /// Recognises the separator of a line. A comma between digits is a decimal comma if another separator is there.
    pub fn of(line: &str) -> Separator {
        let mut quoted = false;
        let bare: String = line
            .chars()
            .filter(|&c| {
                quoted ^= c == '"';
                !quoted
            })
            .collect();
        let bare = bare.trim();
        if bare.contains(';') {
            return Separator::Character(';');
        }
        let inner_comma = |word: &str| !word.starts_with(',') && !word.ends_with(',');
        let numeric = |word: &str| word.chars().all(|c| c.is_ascii_digit() || ".,-+eE".contains(c));
        let numbers = bare.split_whitespace().all(|word| inner_comma(word) && numeric(word));
        // A cell such as `New York` has a blank. Numbers may have both tabs and blanks between them.
        if bare.contains('\t') && bare.split('\t').all(inner_comma) && !(numbers && bare.contains(' ')) {
            return Separator::Character('\t');
        }
        let decimal_commas = numbers && bare.contains(char::is_whitespace);
        if bare.contains(',') && !decimal_commas {
            Separator::Character(',')
        } else if bare.contains('|') {
            Separator::Character('|')
        } else {
            Separator::Blanks
        }
    }

    /// Puts the cells of a line into `cells`, without the blanks and quotes around them.
    pub fn split<'a>(self, line: &'a str, cells: &mut Vec<&'a str>) {
        cells.clear();
        let mut quoted = false;
        let ends = |c: char| match self {
            Separator::Character(separator) => c == separator,
            Separator::Blanks => c.is_whitespace(),
            Separator::CommasAndBlanks => c.is_whitespace() || c == ',',
        };
        let gaps = matches!(self, Separator::Character(_));
        let line = if gaps { line } else { line.trim() };
        let pieces = line.split(|c: char| {
            quoted ^= c == '"';
            !quoted && ends(c)
        });
        cells.extend(pieces.filter(|piece| gaps || !piece.is_empty()).map(unquoted));
    }

    /// Returns the first cell of a line.
    pub fn first(self, line: &str) -> &str {
        match self {
            Separator::Character(separator) if !line.contains('"') => {
                unquoted(line.split(separator).next().unwrap_or(line))
            }
            _ => {
                let mut cells = Vec::new();
                self.split(line, &mut cells);
                cells.first().copied().unwrap_or_default()
            }
        }
    }
}

fn unquoted(cell: &str) -> &str {
    let cell = cell.trim();
    cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')).map_or(cell, str::trim)
}

/// Whether a line has separators and nothing else, as spreadsheets write for rows that were emptied.
pub fn is_empty_row(line: &str) -> bool {
    line.chars().all(|c| c.is_whitespace() || ",;\"".contains(c))
}

/// Whether a cell says that its value is missing.
pub fn is_missing(cell: &str) -> bool {
    // `#NV` is Excel's `#N/A` in German. Word processors turn `-` into a longer dash.
    const MISSING: [&str; 20] = [
        "", "nan", "n/a", "na", "#n/a", "#nv", "<na>", "n.a.", "k.a.", "nat", "nil", "null", "none", "-",
        "--", "\u{2013}", "\u{2014}", "\u{2212}", "?", "*",
    ];
    MISSING.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// Parses a number, which may have a decimal comma.
pub fn number(cell: &str) -> Option<f64> {
    match cell.parse() {
        Ok(number) => Some(number),
        Err(_) if cell.contains('.') => None,
        Err(_) => cell.replacen(',', ".", 1).parse().ok(),
    }
}

/// Parses a number that may have a unit of time: `20`, `20,5 ms`. Returns the seconds of the unit too.
pub fn measured(cell: &str) -> Option<(f64, Option<f64>)> {
    if let Some(number) = number(cell) {
        return Some((number, None));
    }
    // A text such as `Bern` costs no search for a unit.
    let end = cell.rfind(|c: char| c.is_ascii_digit())? + 1;
    let unit = unit_seconds(cell[end..].trim())?;
    Some((number(cell[..end].trim_end())?, Some(unit)))
}

impl Separator {
    /// Recognises the separator of a table by some of its lines: that which gives them equally many cells.
    pub fn of_table(lines: &[&str]) -> Separator {
        let found: Vec<Separator> = lines.iter().map(|line| Separator::of(line)).collect();
        let is_regular = |separator: &Separator, lines: &[&str]| {
            let mut cells = Vec::new();
            let mut widths = lines.iter().map(|line| {
                separator.split(line, &mut cells);
                cells.len()
            });
            let first = widths.next().unwrap_or(0);
            first > 1 && widths.all(|width| width == first)
        };
        // The first line may be a title.
        let regular = [lines, lines.get(1..).unwrap_or_default()]
            .into_iter()
            .find_map(|lines| found.iter().find(|separator| is_regular(separator, lines)).copied());
        // A triangle begins or ends with a single value: its longest line has the most separators.
        let longest =
            lines.iter().zip(&found).max_by_key(|(line, _)| line.len()).map(|(_, separator)| *separator);
        regular.or(longest).unwrap_or(Separator::Blanks)
    }
}

/// Notices numbers whose commas and points can be read in two ways: `1,234` has thousands or decimals.
#[derive(Debug)]
pub struct DecimalMarks {
    separator: Separator,
    /// The first cells with a comma and with a point, and their lines.
    first: [Option<(u32, String)>; 2],
    /// A comma, or a point, has surely begun decimals.
    is_decimal: [bool; 2],
    /// A number has neither. If all others have three decimals, this one would have some as well.
    is_plain: bool,
}

impl DecimalMarks {
    pub fn new(separator: Separator) -> DecimalMarks {
        DecimalMarks { separator, first: [None, None], is_decimal: [false; 2], is_plain: false }
    }

    /// Looks at a cell with a number.
    pub fn add(&mut self, line: u32, cell: &str) {
        if self.is_decimal[1] && !cell.contains(',') {
            return;
        }
        let mut is_plain = cell.bytes().any(|byte| (b'1'..=b'9').contains(&byte));
        for (index, mark) in [',', '.'].into_iter().enumerate() {
            let Some((whole, fraction)) = cell.split_once(mark) else { continue };
            let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
            let thousands = digits == 3 && (1..=3).contains(&whole.len()) && !whole.starts_with('0');
            self.is_decimal[index] |= !thousands || cell.contains(['e', 'E']);
            self.first[index].get_or_insert_with(|| (line, cell.to_owned()));
            is_plain = false;
        }
        self.is_plain |= is_plain;
    }

    /// A line, its cell and a question about it. Values that often exceed 1000 are doubtful if all of them have three digits
    /// behind the mark.
    pub fn doubt(&self, often_thousands: bool) -> Option<(u32, &str, String)> {
        let regional = matches!(self.separator, Separator::Character(';' | '\t'));
        let quoted = self.separator == Separator::Character(',');
        let (line, cell) = match &self.first {
            [Some((line, cell)), Some((_, other))] => {
                let question =
                    format!("has a comma where `{other}` has a point: which one begins the decimals?");
                return Some((*line, cell, question));
            }
            [Some(comma), None] if !self.is_decimal[0] && (quoted || self.is_plain || often_thousands) => {
                comma
            }
            // Commas separate the cells of programs that write decimal points.
            [None, Some(point)] if !self.is_decimal[1] && (self.is_plain || often_thousands) && regional => {
                point
            }
            _ => return None,
        };
        let whole = cell.replace([',', '.'], "");
        let (number, unit) = cell.split_at(cell.rfind(|c: char| c.is_ascii_digit()).map_or(0, |at| at + 1));
        let question = format!(
            "may have thousands or decimals: write `{whole}`, or `{number}0{unit}` with a fourth decimal"
        );
        Some((*line, cell, question))
    }
}

/// Splits a text into lines with their numbers. A quoted cell may have line breaks.
pub fn numbered_lines(text: &str) -> impl Iterator<Item = (u32, &str)> {
    /// A quote that is still open after these is none.
    const MOST_LINES: usize = 10;
    let (mut rest, mut next) = (text, 1);
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let ends =
            |text: &str| text.match_indices('\n').map(|(at, _)| at).take(MOST_LINES).collect::<Vec<usize>>();
        let is_closed = |end: usize| rest[..end].matches('"').count().is_multiple_of(2);
        let first = rest.find('\n').unwrap_or(rest.len());
        let end = if is_closed(first) {
            first
        } else {
            ends(rest).into_iter().find(|&end| is_closed(end)).unwrap_or(first)
        };
        let line = &rest[..end];
        let number = next;
        next += 1 + line.matches('\n').count() as u32;
        rest = rest.get(end + 1..).unwrap_or_default();
        Some((number, line.strip_suffix('\r').unwrap_or(line)))
    })
}

/// Finds what a spreadsheet writes where a formula has failed.
pub fn spreadsheet_error(line: &str) -> Option<&'static str> {
    const ERRORS: [&str; 10] = [
        "#DIV/0!", "#REF!", "#VALUE!", "#NAME?", "#NUM!", "#NULL!", "#WERT!", "#BEZUG!", "#ZAHL!", "#SPILL!",
    ];
    if !line.contains('#') {
        return None;
    }
    ERRORS.into_iter().find(|error| line.contains(error))
}

/// Whether a row with this name has the sums or means of the others.
pub fn names_a_sum(name: &str) -> bool {
    const SUMS: [&str; 9] =
        ["total", "totals", "sum", "mean", "average", "gesamt", "summe", "mittelwert", "subtotal"];
    SUMS.iter().any(|word| name.eq_ignore_ascii_case(word))
}

/// The separator in Excel's first line `sep=;`.
pub fn declared_separator(line: &str) -> Option<Separator> {
    let line = line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).trim_matches('"');
    let mut rest = line.strip_prefix("sep=").or_else(|| line.strip_prefix("SEP="))?.chars();
    let separator = rest.next()?;
    rest.as_str().trim().trim_matches([',', ';']).is_empty().then_some(Separator::Character(separator))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_as_they_were_written() {
        for (line, expected) in [
            ("a,0,up", vec!["a", "0", "up"]),
            ("0, 10,\t20", vec!["0", "10", "20"]),
            ("0;20,5;30,1", vec!["0", "20,5", "30,1"]),
            ("0 20,5\t30,1 ", vec!["0", "20,5", "30,1"]),
            ("New York\t\t5", vec!["New York", "", "5"]),
            ("0\t12.5\t40", vec!["0", "12.5", "40"]),
            ("\"New York, NY\",\"1\",", vec!["New York, NY", "1", ""]),
            ("New York,0,220", vec!["New York", "0", "220"]),
            ("a,2024-01-01 00:00:00,up", vec!["a", "2024-01-01 00:00:00", "up"]),
            ("  1   2 3", vec!["1", "2", "3"]),
            ("New York | 5 | 6", vec!["New York", "5", "6"]),
        ] {
            let mut cells = Vec::new();
            Separator::of(line).split(line, &mut cells);
            assert_eq!(cells, expected, "{line}");
        }
    }

    #[test]
    fn numbers_and_missing_values() {
        assert_eq!([number("20,5"), number("20.5"), number("1e2")], [Some(20.5), Some(20.5), Some(100.0)]);
        assert_eq!([number("1.234,5"), number("x"), number("")], [None; 3]);
        assert!(is_empty_row(";;\t") && is_empty_row("\"\",") && !is_empty_row(",0"));
        assert!(is_missing("N/A") && is_missing("") && is_missing("\u{2014}") && !is_missing("0"));
        assert_eq!(
            [measured("20 ms"), measured("20,5\u{a0}µs")],
            [Some((20.0, Some(1e-3))), Some((20.5, Some(1e-6)))]
        );
        assert_eq!(
            [measured("20"), measured("20 MB"), measured("p50"), measured("ms")],
            [Some((20.0, None)), None, None, None]
        );
        assert_eq!(declared_separator("sep=;"), Some(Separator::Character(';')));
        assert_eq!(declared_separator("sepal,petal"), None);
        for (separator, cells, is_doubtful) in [
            (';', &["1,200", "30"][..], true),
            (';', &["1,200", "2,500"], false),
            (';', &["1.200", "30"], true),
            (';', &["20.125", "30.5", "40"], false),
            (',', &["20.125", "30", "0"], false),
            (',', &["1,200"], true),
            (',', &["0,200"], false),
            ('\t', &["1211524407.906", "5"], false),
            ('\t', &["1,5", "1.5"], true),
        ] {
            let mut marks = DecimalMarks::new(Separator::Character(separator));
            cells.iter().for_each(|cell| marks.add(1, cell));
            assert_eq!(marks.doubt(false).is_some(), is_doubtful, "{separator} {cells:?}");
        }
        assert_eq!(
            Separator::of_table(&["a title; or two", "x,y", "<b>&lt;</b>,5"]),
            Separator::Character(',')
        );
        let lines: Vec<(u32, &str)> = numbered_lines("a\n\"b\nc\",1\r\n5\" d\ne").collect();
        assert_eq!(lines, [(1, "a"), (2, "\"b\nc\",1"), (4, "5\" d"), (5, "e")]);
    }
}
