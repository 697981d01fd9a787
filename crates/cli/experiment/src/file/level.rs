//! Levels of factors and keys of samples: numbers with units, or names. This file has their only equality and order. Pure.
//!
//! A level that is listed twice counts once. A program can tell the strings "1.1" and "1.10" apart, so all
//! levels of a parameter with two such strings are names. Keys of samples are sorted: numbers first, then
//! names, with `m2` before `m10`.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use splay_model::quantity::{duration, rate_unit, size, unit_seconds};

use crate::file::decimal::{product, rounded};

/// Integers with more digits are identifiers: as floating-point numbers, different ones would be equal.
const MAX_INTEGER_DIGITS: usize = 15;

/// The kind of quantity that a unit measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Dimension {
    Number,
    Time,
    Size,
    Rate,
}

/// A unit such as `ms` or `%`. A plain number has the one with an empty symbol.
#[derive(Debug, Clone, PartialEq)]
pub struct Unit {
    pub symbol: String,
    dimension: Dimension,
    /// Its value in the base unit: seconds, bytes, bits per second, or 1.
    factor: f64,
}

impl Unit {
    pub fn plain() -> Unit {
        Unit { symbol: String::new(), dimension: Dimension::Number, factor: 1.0 }
    }

    pub fn seconds() -> Unit {
        Unit { symbol: "s".to_owned(), dimension: Dimension::Time, factor: 1.0 }
    }

    pub fn parse(symbol: &str) -> Option<Unit> {
        let bytes = || {
            let names_bytes = symbol.ends_with('B') || symbol.starts_with("byte");
            size(&format!("1{symbol}")).ok().filter(|_| names_bytes)
        };
        let (dimension, factor) = match symbol {
            "" => (Dimension::Number, 1.0),
            "%" => (Dimension::Number, 0.01),
            // `1M` is no minute, and `2D` no time.
            "D" | "H" | "M" | "S" | "W" => return None,
            _ => (unit_seconds(symbol).map(|seconds| (Dimension::Time, seconds)))
                .or_else(|| Some((Dimension::Rate, rate_unit(symbol)?)))
                .or_else(|| Some((Dimension::Size, bytes()? as f64)))?,
        };
        Some(Unit { symbol: symbol.to_owned(), dimension, factor })
    }

    /// The base unit of its dimension, without a symbol.
    pub fn base(&self) -> Unit {
        Unit { dimension: self.dimension, ..Unit::plain() }
    }

    pub fn converts_to(&self, other: &Unit) -> bool {
        self.dimension == other.dimension
    }
}

#[derive(Debug, Clone)]
struct Quantity {
    number: f64,
    unit: Unit,
    /// The number in the base unit.
    base: f64,
}

impl Quantity {
    fn parse(text: &str) -> Option<Quantity> {
        let text = text.trim();
        let (digits, symbol) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
        if digits.len() > MAX_INTEGER_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let unit = Unit::parse(symbol.trim_start())?;
        let (number, unit) = match digits.parse::<f64>() {
            Ok(number) => (number + 0.0, unit),
            // A sum such as `1m30s`.
            Err(_) => (duration(text).ok()?.as_secs_f64(), Unit::seconds()),
        };
        let base = product(number, unit.factor);
        base.is_finite().then_some(Quantity { number, unit, base })
    }

    /// Zero is the same in every dimension.
    fn dimension(&self) -> Dimension {
        if self.base == 0.0 { Dimension::Number } else { self.unit.dimension }
    }
}

/// A number with a unit, or a name. Quantities come before names, and `m2` before `m10`.
#[derive(Debug, Clone)]
pub struct Level {
    text: String,
    quantity: Option<Quantity>,
}

impl Level {
    pub fn parse(text: &str) -> Level {
        Level { text: text.to_owned(), quantity: Quantity::parse(text) }
    }

    fn name(text: &str) -> Level {
        Level { text: text.to_owned(), quantity: None }
    }

    /// The level as the user wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Its number, if it was written without a unit.
    pub fn plain_number(&self) -> Option<f64> {
        self.quantity.as_ref().filter(|one| one.unit.symbol.is_empty()).map(|one| one.number)
    }

    /// Its number in a unit. `None`: it is a name, or has another dimension.
    pub fn number_in(&self, unit: &Unit) -> Option<f64> {
        let quantity = self.quantity.as_ref().filter(|one| one.base == 0.0 || one.unit.converts_to(unit))?;
        let has_unit = quantity.unit.factor == unit.factor;
        Some(if has_unit { quantity.number } else { rounded(quantity.base / unit.factor) })
    }
}

impl Ord for Level {
    fn cmp(&self, other: &Level) -> Ordering {
        match (&self.quantity, &other.quantity) {
            (Some(one), Some(other)) => {
                one.dimension().cmp(&other.dimension()).then(one.base.total_cmp(&other.base))
            }
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => {
                natural_parts(&self.text).cmp(natural_parts(&other.text)).then(self.text.cmp(&other.text))
            }
        }
    }
}

impl PartialOrd for Level {
    fn partial_cmp(&self, other: &Level) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Level {
    fn eq(&self, other: &Level) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Level {}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A part of a name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    /// The digits have no leading zeros, so the longer number is the greater one.
    Number {
        length: usize,
        digits: &'a [u8],
    },
    Text(&'a [u8]),
}

fn natural_parts(name: &str) -> impl Iterator<Item = Part<'_>> {
    name.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()).map(|part| {
        if !part[0].is_ascii_digit() {
            return Part::Text(part);
        }
        let digits = &part[part.iter().take_while(|digit| **digit == b'0').count()..];
        Part::Number { length: digits.len(), digits }
    })
}

/// The levels of a factor, or the keys of a measure. No two are equal.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Levels {
    levels: Vec<Level>,
    /// Index of each level by its text.
    indices: BTreeMap<String, usize>,
}

impl Levels {
    /// Parses different texts. If two are the same number, such as the versions 1.1 and 1.10, all are names.
    pub fn parse(texts: &[&str]) -> Levels {
        let levels: Vec<Level> = texts.iter().copied().map(Level::parse).collect();
        let mut sorted: Vec<&Level> = levels.iter().collect();
        sorted.sort_unstable();
        let has_equal_ones = sorted.windows(2).any(|pair| pair[0] == pair[1]);
        Levels::of(if has_equal_ones { texts.iter().copied().map(Level::name).collect() } else { levels })
    }

    /// Different texts that are names, even if they look like numbers.
    pub fn of_names<'a>(texts: impl Iterator<Item = &'a str>) -> Levels {
        Levels::of(texts.map(Level::name).collect())
    }

    fn of(levels: Vec<Level>) -> Levels {
        let indices = levels.iter().enumerate().map(|(index, level)| (level.text.clone(), index)).collect();
        Levels { levels, indices }
    }

    pub fn sorted(mut self) -> Levels {
        self.levels.sort_unstable();
        Levels::of(self.levels)
    }

    /// The levels that meet a condition.
    pub fn filtered(&self, is_kept: impl Fn(&Level) -> bool) -> Levels {
        Levels::of(self.iter().filter(|level| is_kept(level)).cloned().collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Level> {
        self.levels.iter()
    }

    /// The index of the level with exactly this text.
    pub fn index(&self, text: &str) -> Option<usize> {
        self.indices.get(text).copied()
    }

    /// The level that equals a text.
    pub fn find(&self, text: &str) -> Option<&Level> {
        self.index(text).map(|index| &self.levels[index]).or_else(|| {
            let wanted = Level::parse(text);
            self.iter().find(|level| **level == wanted)
        })
    }

    /// The only level that a cell of someone else's table can mean. The cell may differ in letter case, or lack the unit.
    pub fn find_cell(&self, cell: &str) -> Option<&Level> {
        self.find(cell).or_else(|| {
            let (lowercase, number, unit) =
                (cell.to_lowercase(), Level::parse(cell).plain_number(), self.unit());
            let is_meant = |level: &&Level| match (number, &unit) {
                (Some(number), Some(unit)) => level.number_in(unit) == Some(number),
                _ => level.text.to_lowercase() == lowercase,
            };
            let mut meant = self.iter().filter(is_meant);
            meant.next().filter(|_| meant.next().is_none())
        })
    }

    /// The smallest of their units. `None`: they are not all quantities of one dimension.
    pub fn unit(&self) -> Option<Unit> {
        let units = self.iter().filter_map(|level| Some(&level.quantity.as_ref()?.unit));
        let written = units.filter(|unit| !unit.symbol.is_empty());
        let unit = written.min_by(|one, other| one.factor.total_cmp(&other.factor));
        let unit = unit.cloned().unwrap_or_else(Unit::plain);
        self.iter().all(|level| level.number_in(&unit).is_some()).then_some(unit)
    }
}

impl fmt::Display for Levels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Level::text).collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_quantities_are_one_level() {
        for (one, other) in [
            ("1", "1.0"),
            ("1e3", "1000"),
            ("7%", "0.07"),
            ("1s", "1000 ms"),
            ("1m30s", "90s"),
            ("70ms", "0.07s"),
            ("0", "0ms"),
            ("-0", "0%"),
            ("1MB", "1000kB"),
            ("1MB/s", "8Mbps"),
        ] {
            assert_eq!(Level::parse(one), Level::parse(other));
        }
        for (one, other) in [
            ("1", "1s"),
            ("5", "5%"),
            ("1M", "60s"),
            ("1k", "1024"),
            ("push", "Push"),
            ("m01", "m1"),
            ("9007199254740992", "9007199254740993"),
        ] {
            assert_ne!(Level::parse(one), Level::parse(other));
        }
    }

    #[test]
    fn numbers_come_before_names_in_natural_order() {
        let order = ["-1", "0", "5%", "2", "10", "900ms", "1s", "", "2pc", "inf", "m2", "m2b", "m10", "nan"];
        let mut texts = order;
        texts.reverse();
        assert_eq!(Levels::parse(&texts).sorted().to_string(), order.join(", "));
    }

    #[test]
    fn an_axis_has_the_smallest_unit() {
        let numbers = |texts: &[&str]| {
            let levels = Levels::parse(texts);
            let unit = levels.unit()?;
            Some((levels.iter().filter_map(|level| level.number_in(&unit)).collect::<Vec<_>>(), unit.symbol))
        };
        assert_eq!(numbers(&["0", "500ms", "1.1s"]), Some((vec![0.0, 500.0, 1100.0], "ms".into())));
        assert_eq!(numbers(&["0.07", "10%"]), Some((vec![7.0, 10.0], "%".into())));
        assert_eq!(numbers(&["1Gbps", "10Mbps"]), Some((vec![1000.0, 10.0], "Mbps".into())));
        for names in [["10", "1m"], ["1s", "1MB"], ["2pc", "3pc"], ["1.1", "1.10"], ["1", "none"]] {
            assert_eq!(numbers(&names), None, "{names:?}");
        }
    }

    #[test]
    fn a_cell_means_one_level_or_none() {
        let find = |texts: &[&str], cell| Levels::parse(texts).find_cell(cell).map(Level::to_string);
        assert_eq!(find(&["push", "pull"], "Pull").unwrap(), "pull");
        assert_eq!(find(&["10ms", "1s"], "1000").unwrap(), "1s");
        assert_eq!(find(&["1.1", "1.10"], "1.10").unwrap(), "1.10");
        assert_eq!([find(&["ab", "AB"], "Ab"), find(&["1.1", "1.10"], "1.100")], [None, None]);
    }
}
