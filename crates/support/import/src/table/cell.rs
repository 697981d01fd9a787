//! The content of a cell: numbers, decimal commas, units and missing values.

use splay_model::quantity::unit_seconds;

use super::split::Separator;
use super::time::{is_clock, is_date};
use super::{Row, TableError};

const TRUE: [&str; 7] = ["true", "t", "yes", "y", "wahr", "ja", "vrai"];
const FALSE: [&str; 7] = ["false", "f", "no", "n", "falsch", "nein", "faux"];

/// Whether a cell says that its value is missing.
pub fn is_missing(cell: &str) -> bool {
    // `#NV` is Excel's `#N/A` in German. Word processors turn `-` into a longer dash.
    const MISSING: [&str; 20] = [
        "", "nan", "n/a", "na", "#n/a", "#nv", "<na>", "n.a.", "k.a.", "nat", "nil", "null", "none", "-",
        "--", "\u{2013}", "\u{2014}", "\u{2212}", "?", "*",
    ];
    is_one_of(cell, &MISSING)
}

/// Parses a number, which may have a decimal comma. If it has decimals, it may have thousands separators too.
pub fn number(cell: &str) -> Option<f64> {
    match cell.parse() {
        Ok(number) => Some(number),
        Err(_) if cell.contains('.') => ungrouped(cell)?.parse().ok(),
        Err(_) => cell.replacen(',', ".", 1).parse().ok(),
    }
}

/// Whether a mark between these two parts of a number could separate thousands.
pub fn may_group_thousands(whole: &str, fraction: &str) -> bool {
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    digits == 3 && (1..=3).contains(&whole.len()) && !whole.starts_with('0')
}

/// Rewrites `1,240.5` or `1.240,5` as `1240.5`. With both marks, a number has only one reading.
pub fn ungrouped(cell: &str) -> Option<String> {
    let (whole, fraction) = cell.rsplit_once([',', '.'])?;
    let (first, others) = whole.split_once(if cell[whole.len()..].starts_with('.') { ',' } else { '.' })?;
    let separator = &whole[first.len()..][..1];
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let lead = first.strip_prefix('-').unwrap_or(first);
    let is_grouped = is_digits(lead)
        && lead.len() <= 3
        && !lead.starts_with('0')
        && others.split(separator).all(|group| group.len() == 3 && is_digits(group));
    (is_grouped && is_digits(fraction)).then(|| format!("{}.{fraction}", whole.replace(separator, "")))
}

/// The end of an error about a cell that isn't a number, if thousands separators such as those in `1'240` are the cause.
pub fn thousands_advice(cell: &str) -> &'static str {
    let digits: String = cell.chars().filter(|c| !c.is_whitespace() && !",.'\u{2019}".contains(*c)).collect();
    let is_address = cell.parse::<std::net::Ipv4Addr>().is_ok();
    if digits.parse::<u128>().is_ok() && !is_address { ": write it without thousands separators" } else { "" }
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

/// Parses a number that can name a site: `7` or `7.0`.
pub fn whole_number(cell: &str) -> Option<u64> {
    let is_whole = |number: &f64| (0.0..1e15).contains(number) && number.fract() == 0.0;
    cell.parse().ok().or_else(|| cell.parse().ok().filter(is_whole).map(|number| number as u64))
}

/// Parses `true`, `no`, `1` and the like, whose meaning depends on the header.
pub fn flag(cell: &str) -> Option<bool> {
    match number(cell) {
        Some(1.0) => Some(true),
        Some(0.0) => Some(false),
        Some(_) => None,
        None if is_one_of(cell, &TRUE) => Some(true),
        None => is_one_of(cell, &FALSE).then_some(false),
    }
}

/// Whether a cell says that a packet was lost.
pub fn is_lost(cell: &str) -> bool {
    is_one_of(cell, &["timeout", "timed out", "unreachable", "lost", "fail", "failed"])
}

/// Whether a row or column with this name has the sums or means of the others.
pub fn is_total(name: &str) -> bool {
    is_one_of(
        name,
        &["all", "total", "totals", "subtotal", "sum", "mean", "average", "gesamt", "summe", "mittelwert"],
    )
}

pub fn is_one_of(cell: &str, words: &[&str]) -> bool {
    words.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// Whether a cell has a number, a date or a time.
pub fn is_value(cell: &str) -> bool {
    measured(cell).is_some() || is_date(cell) || is_clock(cell)
}

/// Whether a cell has a name or another text.
pub fn is_text(cell: &str) -> bool {
    !is_value(cell) && !is_missing(cell)
}

/// The name of a unit of time, given by its seconds.
pub fn unit_name(seconds: f64) -> &'static str {
    let names = ["ns", "us", "ms", "s", "minutes", "hours", "days", "weeks"];
    names.into_iter().find(|name| unit_seconds(name) == Some(seconds)).unwrap_or("the given unit")
}

/// Finds what a spreadsheet writes where a formula has failed.
pub fn spreadsheet_error(line: &str) -> Option<&str> {
    const ERRORS: [&str; 10] = [
        "#DIV/0!", "#REF!", "#VALUE!", "#NAME?", "#NUM!", "#NULL!", "#WERT!", "#BEZUG!", "#ZAHL!", "#SPILL!",
    ];
    let rest = &line[line.find('#')?..];
    ERRORS.into_iter().find_map(|error| rest.matches(error).next())
}

/// Notices numbers whose commas and points can be read in two ways: `1,234` has thousands or decimals.
#[derive(Debug)]
pub struct DecimalMarks<'a> {
    separator: Separator,
    /// The values often exceed 1000, so three digits after each mark are doubtful.
    often_thousands: bool,
    /// The first cells with a comma and with a point.
    first: [Option<(&'a Row<'a>, &'a str)>; 2],
    /// A comma, or a point, has surely begun decimals.
    is_decimal: [bool; 2],
    /// A number has neither. If all others have three decimals, this one would have some as well.
    has_plain: bool,
}

impl<'a> DecimalMarks<'a> {
    pub fn new(separator: Separator, often_thousands: bool) -> DecimalMarks<'a> {
        DecimalMarks {
            separator,
            often_thousands,
            first: [None; 2],
            is_decimal: [false; 2],
            has_plain: false,
        }
    }

    /// Looks at a cell with a number.
    pub fn add(&mut self, row: &'a Row<'a>, cell: &'a str) {
        if let Some((comma, point)) = cell.rfind(',').zip(cell.rfind('.')) {
            let decimal_mark = usize::from(point > comma);
            self.is_decimal[decimal_mark] = true;
            self.first[decimal_mark].get_or_insert((row, cell));
            return;
        }
        let mut is_plain = cell.bytes().any(|byte| (b'1'..=b'9').contains(&byte));
        for (index, mark) in [',', '.'].into_iter().enumerate() {
            let Some((whole, fraction)) = cell.split_once(mark) else { continue };
            let thousands = may_group_thousands(whole, fraction);
            self.is_decimal[index] |= !thousands || cell.contains(['e', 'E']);
            self.first[index].get_or_insert((row, cell));
            is_plain = false;
        }
        self.has_plain |= is_plain;
    }

    /// Refuses the numbers if they have two readings.
    pub fn check(&self) -> Result<(), TableError> {
        let wrong =
            |row: &Row<'_>, cell: &str, problem| Err(row.error_at(cell, format!("value `{cell}`"), problem));
        let may_group = self.has_plain || self.often_thousands;
        // Commas separate the cells of programs that write decimal points.
        let is_regional = matches!(self.separator, Separator::Character(';' | '\t'));
        let is_quoted = self.separator == Separator::Character(',');
        let (row, cell) = match self.first {
            [Some((row, cell)), Some((_, other))] => {
                return wrong(
                    row,
                    cell,
                    format!(
                        "has a comma where `{other}` has a point: which one begins the decimals? Remove any thousands separators"
                    ),
                );
            }
            [Some(comma), None] if !self.is_decimal[0] && (may_group || is_quoted) => comma,
            [None, Some(point)] if !self.is_decimal[1] && may_group && is_regional => point,
            _ => return Ok(()),
        };
        let whole = cell.replace([',', '.'], "");
        let (number, unit) = cell.split_at(cell.rfind(|c: char| c.is_ascii_digit()).map_or(0, |at| at + 1));
        wrong(
            row,
            cell,
            format!(
                "may have thousands or decimals: write `{whole}`, or `{number}0{unit}` with a fourth decimal"
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_missing_values() {
        assert_eq!([number("20,5"), number("20.5"), number("1e2")], [Some(20.5), Some(20.5), Some(100.0)]);
        assert_eq!(
            [number("1.234,5"), number("1,234.5"), number("-1,000,234.5")],
            [1234.5, 1234.5, -1_000_234.5].map(Some)
        );
        for cell in
            ["x", "", "12,34.5", "1234,567.5", "0,234.5", "1.234,5.6", "10.100.200.1", "1,234.", "1,234,567"]
        {
            assert_eq!(number(cell), None, "{cell}");
        }
        assert!(is_missing("N/A") && is_missing("") && is_missing("\u{2014}") && !is_missing("0"));
        assert_eq!(
            [measured("20 ms"), measured("20,5\u{a0}µs")],
            [Some((20.0, Some(1e-3))), Some((20.5, Some(1e-6)))]
        );
        assert_eq!(
            [measured("20"), measured("20 MB"), measured("p50"), measured("ms")],
            [Some((20.0, None)), None, None, None]
        );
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
            (',', &["1,240.500", "20.125", "30"], false),
            (';', &["1.240,5", "20,125", "30"], false),
            (';', &["1.240,5", "20.5"], true),
        ] {
            let row = |text| Row { line: 1, text, cells: Vec::new() };
            let rows: Vec<Row<'_>> = cells.iter().copied().map(row).collect();
            let mut marks = DecimalMarks::new(Separator::Character(separator), false);
            rows.iter().for_each(|row| marks.add(row, row.text));
            assert_eq!(marks.check().is_err(), is_doubtful, "{separator} {cells:?}");
        }
    }
}
