//! Splits the text of a table into lines, comments and cells.

use std::borrow::Cow;

use csv_core::{ReadFieldResult, ReaderBuilder, Terminator};

use super::cell::{is_missing, is_value};

/// Separator of the cells of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separator {
    /// An ASCII character.
    Character(char),
    Spaces,
}

impl Separator {
    /// Recognizes the separator of a line. A comma between digits is a decimal comma if another separator is there.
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
        // A cell such as `New York` has a space. Numbers may have both tabs and spaces between them.
        if bare.contains('\t') && bare.split('\t').all(inner_comma) && !(numbers && bare.contains(' ')) {
            return Separator::Character('\t');
        }
        let decimal_commas = numbers && bare.contains(char::is_whitespace);
        if bare.contains(',') && !decimal_commas {
            Separator::Character(',')
        } else if bare.contains('|') {
            Separator::Character('|')
        } else {
            Separator::Spaces
        }
    }

    /// Recognizes the separator of a table by some of its lines: that which gives them equally many cells.
    pub fn of_table(lines: &[(u32, &str)]) -> Separator {
        let samples = [0, 1, 2, lines.len().saturating_sub(1)];
        let lines: Vec<&str> = samples.iter().filter_map(|&row| Some(lines.get(row)?.1)).collect();
        let mut found: Vec<Separator> = lines.iter().map(|line| Separator::of(line)).collect();
        if lines.iter().skip(usize::from(lines.len() > 1)).all(|line| has_commas_only_in_names(line)) {
            for separator in found.iter_mut().filter(|separator| **separator == Separator::Character(',')) {
                *separator = Separator::Spaces;
            }
        }
        let is_regular = |separator: &Separator, lines: &[&str]| {
            let mut widths = lines.iter().map(|line| separator.split(line).len());
            let first = widths.next().unwrap_or(0);
            first > 1 && widths.all(|width| width == first)
        };
        // The first line may be a title.
        let regular = [&lines[..], lines.get(1..).unwrap_or_default()]
            .into_iter()
            .find_map(|lines| found.iter().find(|separator| is_regular(separator, lines)).copied());
        // A triangle begins or ends with a single value: its longest line has the most separators.
        let longest =
            lines.iter().zip(&found).max_by_key(|(line, _)| line.len()).map(|(_, separator)| *separator);
        regular.or(longest).unwrap_or(Separator::Spaces)
    }

    /// Splits a single line. For many lines, a [`Splitter`] is much faster.
    pub fn split(self, line: &str) -> Vec<Cow<'_, str>> {
        Splitter::new(self).split(line)
    }
}

/// Splits lines into cells, without the spaces and quotes around them.
pub enum Splitter {
    Csv { separator: char, reader: Box<csv_core::Reader> },
    Spaces,
}

impl Splitter {
    pub fn new(separator: Separator) -> Splitter {
        let Separator::Character(separator) = separator else { return Splitter::Spaces };
        // The lines are already split, and a text has no NUL.
        let reader = ReaderBuilder::new().delimiter(separator as u8).terminator(Terminator::Any(0)).build();
        Splitter::Csv { separator, reader: Box::new(reader) }
    }

    /// A cell is a slice of the line, so that an error can point at it, unless it had doubled quotes.
    pub fn split<'a>(&mut self, line: &'a str) -> Vec<Cow<'a, str>> {
        let Splitter::Csv { separator, reader } = self else { return split_at_spaces(line) };
        let (mut cells, mut rest, mut output) = (Vec::new(), line, vec![0; line.len()]);
        loop {
            // People type a space after the separator, where CSV would take a quote literally.
            rest = rest.trim_start_matches(|c: char| c.is_whitespace() && c != *separator);
            reader.reset();
            let (result, read, written) = reader.read_field(rest.as_bytes(), &mut output);
            let cell = str::from_utf8(&output[..written]).expect("only whole characters are removed").trim();
            let start = if rest.starts_with(cell) { Some(0) } else { rest[..read].find(cell) };
            cells.push(match start {
                Some(start) => Cow::Borrowed(&rest[start..start + cell.len()]),
                None => Cow::Owned(cell.to_owned()),
            });
            if !matches!(result, ReadFieldResult::Field { .. }) {
                return cells;
            }
            rest = &rest[read..];
        }
    }
}

fn split_at_spaces(line: &str) -> Vec<Cow<'_, str>> {
    let mut quoted = false;
    let pieces = line.split(|c: char| {
        quoted ^= c == '"';
        !quoted && c.is_whitespace()
    });
    pieces.filter(|piece| !piece.is_empty()).map(|piece| unquoted(piece).into()).collect()
}

/// Whether a line is like Rocketfuel's `Oslo,+Norway Bern,+Switzerland 12`: splitting it at spaces gives two names and a
/// value, while splitting it at commas gives no value at all.
fn has_commas_only_in_names(line: &str) -> bool {
    Separator::Spaces.split(line).get(2).is_some_and(|cell| is_value(cell))
        && !Separator::Character(',').split(line).iter().any(|cell| is_value(cell))
}

fn unquoted(cell: &str) -> &str {
    let cell = cell.trim();
    cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')).map_or(cell, str::trim)
}

/// Whether a line has separators and nothing else, as spreadsheets write for rows that were emptied.
pub fn is_empty_row(line: &str) -> bool {
    line.chars().all(|c| c.is_whitespace() || ",;\"".contains(c))
}

/// Splits a text into lines with their numbers. A quoted cell may have line breaks.
pub fn numbered_lines(text: &str) -> impl Iterator<Item = (u32, &str)> {
    /// A quote that is still open after these is none.
    const MAX_LINES: usize = 10;
    let (mut rest, mut next) = (text, 1);
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let ends =
            |text: &str| text.match_indices('\n').map(|(at, _)| at).take(MAX_LINES).collect::<Vec<usize>>();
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

/// Splits a line into its content and its comment. `#` begins a comment after a space, a number, `up` or `down`, unless it is
/// a part of a cell as in `#N/A` and `rack #3`. `//` does so too.
pub fn split_comment(line: &str) -> (&str, &str) {
    let begins = |&(at, _): &(usize, &str)| {
        let (before, rest) = line.split_at(at);
        let word = rest.split([',', ';', '\t', ' ']).next().unwrap_or_default();
        let is_number = rest[1..].starts_with(char::is_numeric) && !before.trim().is_empty();
        let is_quoted = !before.matches('"').count().is_multiple_of(2);
        let follows_space = before.is_empty() || before.ends_with(char::is_whitespace);
        let last = before.rsplit([',', ';', '\t', ' ']).next().unwrap_or_default();
        let follows_value = ["up", "down"].contains(&last) || last.parse::<f64>().is_ok();
        (rest.starts_with('#') || rest.starts_with("//"))
            && (follows_space || follows_value)
            && !is_missing(word)
            && !is_number
            && !is_quoted
    };
    match line.match_indices(['#', '/']).find(begins) {
        Some((at, _)) => (&line[..at], line[at..].trim_start_matches(['#', '/']).trim_matches(' ')),
        None => (line, ""),
    }
}

/// The separator in Excel's first line `sep=;`.
pub fn declared_separator(line: &str) -> Option<Separator> {
    let line = line.trim_end_matches(['\r', '\n']).trim_matches('"');
    let mut rest = line.strip_prefix("sep=").or_else(|| line.strip_prefix("SEP="))?.chars();
    let separator = rest.next().filter(char::is_ascii)?;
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
            ("1, \"New York, NY\" , 2", vec!["1", "New York, NY", "2"]),
            ("\"the \"\"Big\"\" Apple\",\"\",5", vec!["the \"Big\" Apple", "", "5"]),
            ("New York,0,220", vec!["New York", "0", "220"]),
            ("a,2024-01-01 00:00:00,up", vec!["a", "2024-01-01 00:00:00", "up"]),
            ("  1   2 3", vec!["1", "2", "3"]),
            ("New York | 5 | 6", vec!["New York", "5", "6"]),
        ] {
            assert_eq!(Separator::of(line).split(line), expected, "{line}");
        }
    }

    #[test]
    fn lines_and_comments() {
        assert!(is_empty_row(";;\t") && is_empty_row("\"\",") && !is_empty_row(",0"));
        assert_eq!(declared_separator("sep=;"), Some(Separator::Character(';')));
        assert_eq!(declared_separator("sepal,petal"), None);
        assert_eq!(split_comment("a 5 up # new disk"), ("a 5 up ", "new disk"));
        for line in ["#N/A,5", "rack #3,5", "http://a,5", "\"a # b\",5"] {
            assert_eq!(split_comment(line), (line, ""));
        }
        assert_eq!(
            Separator::of_table(&[(1, "a title; or two"), (2, "x,y"), (3, "<b>&lt;</b>,5")]),
            Separator::Character(',')
        );
        let lines: Vec<(u32, &str)> = numbered_lines("a\n\"b\nc\",1\r\n5\" d\ne").collect();
        assert_eq!(lines, [(1, "a"), (2, "\"b\nc\",1"), (4, "5\" d"), (5, "e")]);
    }
}
