//! Parses measurements of availability: a text with one observation a line, in any order of lines.
//!
//! ```text
//! # node, time, state: up or down, on or off, true or false, 1 or 0
//! a7f3, 0, up
//! a7f3, 1200, down
//! # or node, time from, time to
//! b001, 300, 4500
//! ```
//!
//! A node is any word. Times are seconds from any origin, milliseconds and shorter units since 1970, or dates. Blanks,
//! commas, semicolons or tabs separate the fields. `#` begins a comment. The first line may name the columns; then
//! they may be in any order. Observations may repeat what is known, as those of a poll do.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::columns::{
    Columns, Statement, Table, has_remarks, names_dates, state, state_or_bit, unit_of, with_heading,
    without_heading,
};
use super::fields;
use super::times::{TimeUnit, guessed_unit, is_day_number, length, time};
use splay_model::script::SourceError;
use splay_model::table::{DecimalMarks, Separator, is_missing, names_a_sum, number};

/// Statement of a line about its node.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Observed {
    Up(Duration),
    Down(Duration),
    During(Duration, Duration),
}

impl Observed {
    /// The first and the last time in the line.
    pub(super) fn times(self) -> (Duration, Duration) {
        match self {
            Observed::Up(at) | Observed::Down(at) => (at, at),
            Observed::During(from, to) => (from, to),
        }
    }
}

/// A measurement whose columns are known.
struct Measurement<'a> {
    table: Table<'a>,
    separator: Separator,
    columns: Columns,
    /// Names of the columns; empty: the file has none.
    headings: Vec<&'a str>,
}

impl<'a> Measurement<'a> {
    fn wrong(&self, row: usize, column: usize, message: impl Into<String>) -> SourceError {
        let (number, original) = self.table.lines[row];
        let (from, length) = self.table.fields[row * self.table.width + column];
        SourceError::at(number, original, from as usize, (from + length) as usize, message)
    }

    /// Parses a column of times.
    fn times(&self, column: usize) -> Result<Vec<Option<Duration>>, SourceError> {
        let named = self.headings.get(column).and_then(|heading| unit_of(heading));
        let has_dates = self.headings.get(column).is_some_and(|heading| names_dates(heading));
        let unit = match named {
            Some(seconds) => Ok(TimeUnit::Seconds(seconds)),
            None if has_dates
                && (0..self.table.lines.len()).all(|row| is_day_number(self.table.cell(row, column))) =>
            {
                Ok(TimeUnit::Seconds(86_400.0))
            }
            None => {
                let rows = 0..self.table.lines.len();
                let columns = self.time_columns();
                guessed_unit(
                    columns
                        .iter()
                        .flat_map(|&column| rows.clone().map(move |row| self.table.cell(row, column))),
                )
            }
        };
        let unit = unit.map_err(|problem| {
            let problem = format!("`{}` {problem}", self.table.cell(0, column));
            self.wrong(0, column, problem)
        })?;
        let parsed = |row: usize| {
            let cell = self.table.cell(row, column);
            if is_missing(cell) {
                return Ok(None);
            }
            time(cell, unit).map(Some).map_err(|message| self.wrong(row, column, message))
        };
        (0..self.table.lines.len()).map(parsed).collect()
    }

    /// Parses a column of times of which none may be missing.
    fn all_times(&self, column: usize) -> Result<Vec<Duration>, SourceError> {
        let times = self.times(column)?.into_iter().enumerate();
        times.map(|(row, at)| at.ok_or_else(|| self.wrong(row, column, "the time is missing"))).collect()
    }

    fn observations(&self) -> Result<Vec<(&'a str, Observed)>, SourceError> {
        let rows = 0..self.table.lines.len();
        let node = |row: usize| self.table.cell(row, self.columns.node);
        if let Some(row) = rows.clone().find(|&row| node(row).is_empty()) {
            return Err(self.wrong(row, self.columns.node, "the name of the node is missing"));
        }
        self.check_decimal_marks()?;
        match self.columns.statement {
            Statement::State { at, state, named, inverted } => {
                let observed = self.states(at, state, named, inverted)?;
                Ok(rows.map(node).zip(observed).collect())
            }
            Statement::Wide { at } => {
                let times = self.all_times(at)?;
                let mut found = Vec::new();
                for column in (0..self.table.width)
                    .filter(|&column| column != at && !has_remarks(self.headings[column]))
                {
                    for (row, &at) in times.iter().enumerate() {
                        let Some(up) = state_or_bit(self.table.cell(row, column)) else { continue };
                        found.push((
                            self.headings[column],
                            if up { Observed::Up(at) } else { Observed::Down(at) },
                        ));
                    }
                }
                Ok(found)
            }
            Statement::Period { up, down, state, may_be_outage } => {
                let (ups, downs) = (self.all_times(up)?, self.times(down)?);
                let both = ups.iter().zip(&downs).filter_map(|(up, down)| Some((up, (*down)?)));
                let outages =
                    may_be_outage && both.clone().count() > 0 && both.clone().all(|(up, down)| down < *up);
                let mut latest: HashMap<&str, Duration> = HashMap::new();
                for row in rows.clone() {
                    let known = latest.entry(node(row)).or_default();
                    *known = ups[row].max(*known);
                }
                let mut found = Vec::new();
                for row in rows {
                    let (name, from) = (node(row), ups[row]);
                    match downs[row] {
                        Some(to) if outages => {
                            found.extend([(name, Observed::Down(to)), (name, Observed::Up(from))])
                        }
                        Some(to) if to <= from => {
                            let text = self.table.cell(row, down);
                            let message = format!("this period ends at {text}, before it has begun");
                            return Err(self.wrong(row, down, message));
                        }
                        Some(to) if !self.was_up(row, state)? => {
                            found.extend([(name, Observed::Down(from)), (name, Observed::Down(to))]);
                        }
                        Some(to) => found.push((name, Observed::During(from, to))),
                        None if latest[name] > from => {
                            return Err(self.wrong(
                                row,
                                down,
                                "the end is missing, and the node starts again later",
                            ));
                        }
                        None => found.push((name, Observed::Up(from))),
                    }
                }
                Ok(if outages { with_beginnings(found) } else { found })
            }
            Statement::Length { at: start, since, length: column, outage } => {
                let times = self.all_times(start)?;
                let unit = self.headings.get(column).and_then(|heading| unit_of(heading));
                let unit =
                    unit.or(match guessed_unit(rows.clone().map(|row| self.table.cell(row, column))) {
                        Ok(TimeUnit::Seconds(days)) => Some(days),
                        _ => None,
                    });
                let mut found = Vec::new();
                for row in rows {
                    let (name, at, text) = (node(row), times[row], self.table.cell(row, column));
                    let length = length(text, unit).map_err(|message| self.wrong(row, column, message))?;
                    // Times since 1970 in milliseconds have probably lengths in milliseconds too.
                    let is_scaled = |cell: &str| number(cell).is_some_and(|number| number >= 1e11);
                    if unit.is_none() && number(text).is_some() && is_scaled(self.table.cell(row, start)) {
                        let message = "has no unit: call the column `duration_s` or `duration_ms`";
                        return Err(self.wrong(row, column, format!("`{text}` {message}")));
                    }
                    let (from, to) = if since { (at, at + length) } else { (at.saturating_sub(length), at) };
                    if from == to {
                        continue;
                    }
                    if outage {
                        found.extend([(name, Observed::Down(from)), (name, Observed::Up(to))]);
                    } else {
                        found.push((name, Observed::During(from, to)));
                    }
                }
                Ok(if outage { with_beginnings(found) } else { found })
            }
        }
    }

    /// Refuses times whose commas and points can be read in two ways.
    fn check_decimal_marks(&self) -> Result<(), SourceError> {
        let mut marks = DecimalMarks::new(self.separator);
        let cells = || {
            let mut columns = self.time_columns();
            if let Statement::Length { length, .. } = self.columns.statement {
                columns.push(length);
            }
            (0..self.table.lines.len())
                .flat_map(move |row| columns.clone().into_iter().map(move |column| (row, column)))
        };
        for (row, column) in cells() {
            let cell = self.table.cell(row, column);
            if number(cell).is_some() {
                marks.add(row as u32, cell);
            }
        }
        let Some((row, cell, question)) = marks.doubt(true) else { return Ok(()) };
        let place =
            cells().find(|&(other, column)| other == row as usize && self.table.cell(other, column) == cell);
        let (row, column) = place.unwrap_or_default();
        Err(self.wrong(row, column, format!("`{cell}` {question}")))
    }

    /// Whether a node was up in a period.
    fn was_up(&self, row: usize, state: Option<usize>) -> Result<bool, SourceError> {
        let Some(column) = state else { return Ok(true) };
        let text = self.table.cell(row, column);
        state_or_bit(text)
            .ok_or_else(|| self.wrong(row, column, format!("`{text}` is neither `up` nor `down`")))
    }

    fn time_columns(&self) -> Vec<usize> {
        match self.columns.statement {
            Statement::State { at, .. } | Statement::Wide { at } | Statement::Length { at, .. } => vec![at],
            Statement::Period { up, down, .. } => vec![up, down],
        }
    }

    /// Interprets lines with a node, a time, and a state or the end of a period.
    fn states(
        &self,
        at: usize,
        column: usize,
        named: bool,
        inverted: bool,
    ) -> Result<Vec<Observed>, SourceError> {
        let times = self.all_times(at)?;
        let cell = |row: usize| self.table.cell(row, column);
        let rows = 0..self.table.lines.len();
        // 0 and 1 are states if they could not all be ends of periods.
        let bits = rows.clone().all(|row| state_or_bit(cell(row)).is_some())
            && (named
                || rows
                    .clone()
                    .any(|row| matches!(cell(row), "0" | "0.0") || times[row] >= Duration::from_secs(1)));
        let heading = self.headings.get(at).and_then(|heading| unit_of(heading));
        let unit = heading.map_or(TimeUnit::ByMagnitude, TimeUnit::Seconds);
        let observed = |row: usize| {
            let (at, text) = (times[row], cell(row));
            match if bits { state_or_bit(text) } else { state(text) } {
                Some(up) if up != inverted => Ok(Observed::Up(at)),
                Some(_) => Ok(Observed::Down(at)),
                None if is_missing(text) && named => Err(self.wrong(row, column, "the state is missing")),
                // The node is still up.
                None if is_missing(text) => Ok(Observed::Up(at)),
                None if text.starts_with(|c: char| c.is_ascii_digit()) => {
                    let to = time(text, unit).map_err(|message| self.wrong(row, column, message))?;
                    if to <= at {
                        let message = format!("this period ends at {text}, before it has begun");
                        return Err(self.wrong(row, column, message));
                    }
                    Ok(Observed::During(at, to))
                }
                None => Err(self.wrong(row, column, format!("`{text}` is neither `up`, `down` nor a time"))),
            }
        };
        rows.map(observed).collect()
    }
}

/// Adds that each node was up before its first outage.
fn with_beginnings(mut outages: Vec<(&str, Observed)>) -> Vec<(&str, Observed)> {
    let start = outages.iter().map(|(_, observed)| observed.times().0).min().unwrap_or_default();
    let down: HashSet<&str> = outages
        .iter()
        .filter(|(_, observed)| *observed == Observed::Down(start))
        .map(|(name, _)| *name)
        .collect();
    let mut known = HashSet::new();
    let up: Vec<&str> = outages
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| !down.contains(name) && known.insert(*name))
        .collect();
    outages.extend(up.into_iter().map(|name| (name, Observed::Up(start))));
    outages
}

/// Parses all observations, with the names of their nodes.
pub(super) fn parse(text: &str) -> Result<Vec<(&str, Observed)>, SourceError> {
    let (table, headings, separator) = fields::read(text)?;
    if table.lines.is_empty() {
        return Ok(Vec::new());
    }
    let columns = if headings.is_empty() {
        without_heading(&table)
            .ok_or("names no columns: write a heading such as `node,time,state`".to_owned())
    } else {
        with_heading(&headings, &table)
    };
    let columns = columns.map_err(|message| {
        // The heading is the line before the first row.
        let (number, line) = table.lines[0];
        let heading = text
            .lines()
            .enumerate()
            .find(|(_, line)| headings.first().is_some_and(|name| line.contains(name)));
        let (number, line) = heading.map_or((number, line), |(index, line)| (index as u32 + 1, line));
        SourceError::at(number, line, 0, line.len(), message)
    })?;
    let last = table.lines.len() - 1;
    let measurement = Measurement { table, separator, columns, headings };
    let name = measurement.table.cell(last, measurement.columns.node);
    if names_a_sum(name) {
        return Err(measurement.wrong(
            last,
            measurement.columns.node,
            "this row has sums, and no measurement: delete it",
        ));
    }
    measurement.observations()
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    #[test]
    fn forms_of_an_observation() {
        let expected = vec![("a", Observed::Up(S(5))), ("a", Observed::Down(S(65)))];
        for text in [
            "a 5 on\na 65 off",
            "time,a,Remarks\n5,1,new disk\n65,0,down",
            "\u{feff}a,5,1\na,65,0",
            "\"a\",\"5\",\"Online\"\n\"a\",\"65\",\"Offline\"",
            "time;state;host\n5;true;a\n65;false;a",
            ",timestamp (ms),node,up\n0,5000,a,True\n1,65000,a,False",
            "a 1970-01-01 00:00:05 up\na 1970-01-01 00:01:05 down",
            "a,1970-01-01T00:00:05+00:00,up\na,1970-01-01T01:01:05+01:00,down",
        ] {
            assert_eq!(parse(text).unwrap(), expected, "{text}");
        }
        assert_eq!(parse("a,5,\n").unwrap(), [("a", Observed::Up(S(5)))]);
        assert_eq!(parse("a 0 1\n").unwrap(), [("a", Observed::During(S(0), S(1)))]);
    }

    #[test]
    fn two_readings_are_a_question() {
        for (text, line, part) in [
            ("node,time,state\na,46082.77083,up\n", 2, "call the column `time (days)` or `time (s)`"),
            ("node,start,duration\na,1600000000000,500\n", 2, "`duration_s` or `duration_ms`"),
            ("a,b,c,d\n1,2,3,4\n", 1, "Call the columns `node,time,state`"),
            ("1,2,3,4,5\n1,2,3,4,5\n", 1, "write a heading such as"),
            ("node,status,start,end\na,up,0,5\na,x,5,9\n", 3, "`x` is neither `up` nor `down`"),
            ("node;start;end\na;5.000;6.000\n", 2, "write `5000`, or `5.0000` with a fourth decimal"),
            ("time,node1,node2\n0,1,1\n5,about 1,0\n", 1, "which column has the states?"),
            ("node\tstart\tend\na\t0\t5,000\na\t7,000\t9,000\na\t10,000\t11\n", 2, "may have thousands"),
            ("{\"status\": \"success\"}\n", 1, "save the measurement as CSV"),
            ("node,start,end\na,50,20\n", 2, "before it has begun"),
            ("node,time,state\na,5,maybe\n", 2, "neither `up`, `down`"),
            ("node,start,end\na,0,20\nTotal,0,20\n", 3, "this row has sums"),
            ("node,start,end\na,0,\na,50,70\n", 2, "the end is missing"),
            ("node,time,state\n,0,up\n", 2, "the name of the node is missing"),
            ("node,start,end\na,0,\"1,200\"\n", 2, "may have thousands or decimals"),
            ("node,start,duration\na,0,\"1,200\"\n", 2, "may have thousands or decimals"),
            ("node;start;end\na;0,5;1.200\n", 2, "`0,5` has a comma where `1.200` has a point"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.line == line && error.message.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn cells_without_a_value_are_named() {
        for (text, line, message) in [
            ("node,time,state\na,5,\n", 2, "the state is missing"),
            ("a,5,up\n#DIV/0!,7,up\n", 2, "`#DIV/0!` is an error of a spreadsheet, not a value"),
        ] {
            let error = parse(text).unwrap_err();
            assert_eq!((error.line, error.message.as_str()), (line, message));
        }
        assert_eq!(parse("a,5,up\n,,\n").unwrap().len(), 1);
    }

    #[test]
    fn unknown_times_are_named() {
        let error = parse("a,01/02/2024,up").unwrap_err();
        assert_eq!((error.line, error.column), (1, 3));
        assert!(error.message.starts_with("`01/02/2024` is not a time"), "{error}");
    }
}
