//! Pads the numbers of a column, so that their decimal points are below each other when the cells end at the right.

use splay_chart::one_line;

/// The cell of a value for which no run has finished.
pub const MISSING: &str = "-";

/// A part of a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    Text(String),
    /// Space as wide as this text.
    Room(String),
}

/// The cells of a column, the header first.
pub struct Column {
    pub cells: Vec<Vec<Piece>>,
    pub has_numbers: bool,
}

/// A cell such as `12.5 ± 0.25 (n = 3)`. Each part can be empty.
#[derive(Default)]
struct Number<'a> {
    /// Before the point, and from it on.
    mean: (&'a str, &'a str),
    margin: (&'a str, &'a str),
    /// With the space before it.
    note: &'a str,
}

impl<'a> Number<'a> {
    fn parse(cell: &'a str) -> Option<Number<'a>> {
        if cell == MISSING {
            return Some(Number { mean: (cell, ""), ..Number::default() });
        }
        let (mean, rest) = leading_number(cell)?;
        let (margin, note) = rest.strip_prefix(" ± ").map_or(Some((("", ""), rest)), leading_number)?;
        (note.is_empty() || note.starts_with(" (n = ") || note == " !").then_some(Number {
            mean,
            margin,
            note,
        })
    }
}

/// The two parts of the number that is the first word, and the rest of the text.
fn leading_number(text: &str) -> Option<((&str, &str), &str)> {
    let (word, rest) = text.split_at(text.find(' ').unwrap_or(text.len()));
    word.parse::<f64>().ok().filter(|number| number.is_finite())?;
    Some((word.split_at(word.find(['.', 'e']).unwrap_or(word.len())), rest))
}

/// The columns of rows, with each cell in one line.
pub fn columns(rows: &[Vec<String>]) -> Vec<Column> {
    let count = rows.first().map_or(0, Vec::len);
    (0..count).map(|at| column(&rows.iter().map(|row| one_line(&row[at])).collect::<Vec<_>>())).collect()
}

fn column(cells: &[String]) -> Column {
    let numbers: Vec<Option<Number<'_>>> =
        cells.iter().enumerate().map(|(at, cell)| Number::parse(cell).filter(|_| at > 0)).collect();
    let all = || numbers.iter().flatten();
    let longest = |part: fn(&Number<'_>) -> usize| all().map(part).max().unwrap_or(0);
    let (decimals, margin_decimals) = (longest(|one| one.mean.1.len()), longest(|one| one.margin.1.len()));
    let margin_digits = longest(|one| one.margin.0.len());
    let note = all().map(|one| one.note).max_by_key(|note| note.len()).unwrap_or_default();
    let padded = |number: &Number<'_>| {
        let mut pieces =
            vec![Piece::Text([number.mean.0, number.mean.1].concat()), after(number.mean.1, decimals)];
        if margin_digits > 0 {
            let sign = " ± ".to_owned();
            pieces.extend([
                if number.margin.0.is_empty() { Piece::Room(sign) } else { Piece::Text(sign) },
                Piece::Room("0".repeat(margin_digits - number.margin.0.len())),
                Piece::Text([number.margin.0, number.margin.1].concat()),
                after(number.margin.1, margin_decimals),
            ]);
        }
        let rest =
            if number.note.is_empty() { note.to_owned() } else { "0".repeat(note.len() - number.note.len()) };
        pieces.extend([Piece::Text(number.note.to_owned()), Piece::Room(rest)]);
        pieces
    };
    let pieces = |(cell, number): (&String, &Option<Number<'_>>)| {
        number.as_ref().map_or_else(|| vec![Piece::Text(cell.clone())], padded)
    };
    // A column of names can have one that is a number.
    let has_numbers = 2 * all().count() >= cells.len();
    let plain = |cell: &String| vec![Piece::Text(cell.clone())];
    let cells = if has_numbers {
        cells.iter().zip(&numbers).map(pieces).collect()
    } else {
        cells.iter().map(plain).collect()
    };
    Column { cells, has_numbers }
}

/// The room that fills decimals, with their point, up to this length.
fn after(decimals: &str, length: usize) -> Piece {
    let room = (decimals.len()..length).map(|at| if at == 0 { '.' } else { '0' });
    Piece::Room(room.collect())
}

/// A cell in a format, which writes its texts and its rooms.
pub fn join(cell: &[Piece], text: impl Fn(&str) -> String, room: impl Fn(&str) -> String) -> String {
    let piece = |piece: &Piece| match piece {
        Piece::Room(empty) if empty.is_empty() => String::new(),
        Piece::Room(wide) => room(wide),
        Piece::Text(shown) => text(shown),
    };
    cell.iter().map(piece).collect()
}
