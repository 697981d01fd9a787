//! The x axis of a plot: the position of a level, of a number, or of a cell of a reference. Pure.
//!
//! The level 0 fits every kind of quantity. The unit of a numeric axis is `x_unit` if that is of the same
//! kind, and otherwise the smallest unit among the levels. `x_times` multiplies seconds, bytes, bits per
//! second or fractions instead.

use crate::file::decimal::{is_close, product};
use crate::file::level::{Level, Levels, Unit};
use crate::file::plot::Axis;

#[derive(Debug)]
pub struct XAxis {
    /// The levels of a factor or the keys of a measure; empty if x is a measured number.
    levels: Levels,
    /// `None`: the levels are names, at the positions 0, 1, 2 ...
    unit: Option<Unit>,
    /// Multiplies a number in that unit.
    times: f64,
}

impl XAxis {
    /// `all`: the levels of the whole file. They decide the unit, so that `--only` does not change it.
    pub fn of_levels(all: &Levels, is_shown: impl Fn(&Level) -> bool, axis: &Axis) -> XAxis {
        let unit = all.unit().map(|own| {
            let chosen = axis.unit.as_deref().and_then(Unit::parse);
            let chosen = chosen.filter(|unit| !own.symbol.is_empty() && own.converts_to(unit));
            if axis.times == 1.0 { chosen.unwrap_or(own) } else { own.base() }
        });
        XAxis { levels: all.filtered(is_shown), unit, times: axis.times }
    }

    /// An axis on which even numbers are spaced evenly, in ascending order.
    pub fn of_categories(all: &Levels, is_shown: impl Fn(&Level) -> bool) -> XAxis {
        let levels = all.filtered(is_shown);
        XAxis { levels: if all.unit().is_some() { levels.sorted() } else { levels }, unit: None, times: 1.0 }
    }

    pub fn of_time(axis: &Axis) -> XAxis {
        XAxis { levels: Levels::default(), unit: Some(Unit::seconds().base()), times: axis.times }
    }

    /// An axis of measured values, whose unit only `x_unit` tells.
    pub fn of_values(axis: &Axis) -> XAxis {
        let unit = axis.unit.as_deref().and_then(Unit::parse).unwrap_or_else(Unit::plain);
        XAxis { levels: Levels::default(), unit: Some(unit), times: 1.0 }
    }

    pub fn has_names(&self) -> bool {
        self.unit.is_none()
    }

    /// The names at the positions 0, 1, 2 ...; none on a numeric axis.
    pub fn categories(&self) -> Vec<String> {
        self.levels.iter().filter(|_| self.has_names()).map(Level::to_string).collect()
    }

    /// The symbol of its unit, if it has one.
    pub fn symbol(&self) -> Option<&str> {
        self.unit.as_ref().map(|unit| unit.symbol.as_str()).filter(|symbol| !symbol.is_empty())
    }

    /// Its levels with their positions, from left to right.
    pub fn positions(&self) -> Vec<(&Level, f64)> {
        let placed = self.levels.iter().filter_map(|level| Some((level, self.position(level)?)));
        let mut placed: Vec<(&Level, f64)> = placed.collect();
        placed.sort_by(|one, other| one.1.total_cmp(&other.1));
        placed
    }

    fn position(&self, level: &Level) -> Option<f64> {
        match &self.unit {
            Some(unit) => Some(product(level.number_in(unit)?, self.times)),
            None => self.levels.index(level.text()).map(|index| index as f64),
        }
    }

    /// The level at a position.
    pub fn level_at(&self, x: f64) -> Option<&Level> {
        let is_there = |level: &&Level| self.position(level).is_some_and(|own| is_close(own, x));
        let exact = self.levels.iter().find(|level| self.position(level) == Some(x));
        exact.or_else(|| self.levels.iter().find(is_there))
    }

    /// The value of `x` in a formula. Boxes stand evenly spaced even if their levels are numbers.
    pub fn number_at(&self, x: f64) -> Option<f64> {
        if self.has_names() { self.level_at(x)?.number_in(&self.levels.unit()?) } else { Some(x) }
    }

    /// The position of a cell of a reference. A number without a unit has that of the axis.
    pub fn position_of_cell(&self, cell: &str) -> Option<f64> {
        if self.has_names() {
            return self.position(self.levels.find_cell(cell)?);
        }
        let level = Level::parse(cell);
        let Some(number) = level.plain_number() else { return self.position(&level) };
        // On an axis in percent, 0.05 is the level 5%, unless there is a level 0.05%.
        let is_fraction = self.symbol() == Some("%") && self.level_at(number).is_none();
        match self.levels.find(cell).filter(|_| is_fraction) {
            Some(level) => self.position(level),
            None => Some(number),
        }
    }

    /// A position as a table shows it.
    pub fn text_at(&self, x: f64) -> String {
        match self.level_at(x) {
            Some(level) if self.times == 1.0 || self.has_names() => level.to_string(),
            _ => splay_chart::number(x),
        }
    }
}
