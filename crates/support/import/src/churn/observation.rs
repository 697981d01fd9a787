//! Reads the cells of a table of uptimes whose columns are known. Rows can be in any order, and can repeat what is
//! known, as those of a poll do.
//!
//! Times are dates, or seconds from any origin. Numbers above 100000000000 are milliseconds, microseconds or
//! nanoseconds since 1970. Dates that a spreadsheet saved as numbers of days are recognized by their
//! decimals. A header such as `time (ms)` or a comment such as `# times in minutes` sets the unit. Durations
//! are numbers, `1m30s` or `00:01:30`. A period without an end still lasts.

use std::collections::HashMap;
use std::time::Duration;

use super::UptimeOptions;
use super::columns::{self, Bounds, FAILURE_TRACE, Form, has_bits};
use super::names::{self, Name};
use super::sessions::{Period, are_sessions};
use super::states::is_up;
use splay_model::quantity::counted;

use crate::table::cell::{flag, is_missing, is_total, number, unit_name};
use crate::table::header::{Header, Word};
use crate::table::time::{self, MAX_SECONDS, is_clock, is_date, is_day};
use crate::table::{Column, Reading, Row, Table, TableError};

/// Statement of a row about its node.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Observed {
    Up(Duration),
    Down(Duration),
    During(Duration, Duration),
}

impl Observed {
    /// The first and the last time in the row.
    pub fn times(self) -> (Duration, Duration) {
        match self {
            Observed::Up(at) | Observed::Down(at) => (at, at),
            Observed::During(from, to) => (from, to),
        }
    }

    fn state(is_up: bool, at: Duration) -> Observed {
        if is_up { Observed::Up(at) } else { Observed::Down(at) }
    }
}

/// The observations of each node, in the order in which the table names the nodes.
pub(super) type Observations = Vec<Vec<Observed>>;

/// Reads a table. The note says in one line how it was understood. Errors have commands for `file`.
pub(super) fn read(
    text: &str,
    file: &str,
    options: &UptimeOptions,
) -> Result<(Observations, String), TableError> {
    let names_times = options.time.is_some() || options.start.is_some() || options.end.is_some();
    if !names_times && let Some(table) = super::probes::as_table(text) {
        let [node, time, state] = ["1", "2", "3"].map(|column| Some(column.to_owned()));
        let options = UptimeOptions { node, time, state, header: Some(false), ..options.clone() };
        let (observations, _) = read(&table, file, &options)?;
        let nodes = counted(observations.len(), "node");
        return Ok((
            observations,
            format!("node in the first column, state in the last, times in comments; {nodes}"),
        ));
    }
    let mut table = Table::read(text, options.header)?;
    // The three fields of a line can have different separators: `a 5,up`.
    let spaced;
    if !table.has_header && table.rows[0].cells.len() == 2 {
        spaced = text.replace([',', ';', '\t'], " ");
        table = Table::read(&spaced, options.header)?;
    }
    let first = &table.rows[0];
    if text.trim_start().starts_with(['{', '[', '<']) {
        return Err(first.error("file", "is JSON or XML, not a table: save the measurement as CSV"));
    }
    let mut columns = table.columns()?;
    if !table.has_header && columns.len() == FAILURE_TRACE.len() {
        columns = columns.into_iter().zip(FAILURE_TRACE).map(|(column, name)| column.named(name)).collect();
    }
    let split =
        options.node.as_deref().map(|node| names::split_option(node, &table, &columns)).transpose()?;
    let (node, further) =
        split.map_or((None, Vec::new()), |(node, further)| (Some(node.to_owned()), further));
    let options = &UptimeOptions { node, ..options.clone() };
    let forms = columns::forms(&table, &columns, options)?.into_iter();
    let comments: Vec<Header> = table.comments.iter().map(|comment| Header::parse(comment.text)).collect();
    let stated_unit = comments.iter().find_map(Header::introduced_unit);
    // Under a title that speaks of outages, periods have two readings.
    let is_chosen = options.start.is_some() || options.end.is_some();
    let names_outages = |comment: &Header| comment.has(&[Word::Down]) && !comment.has(&[Word::Up]);
    let may_be_outages = !is_chosen && comments.iter().any(names_outages);
    let forms = forms.flat_map(|form| match form {
        Form::Period { node, bounds, state: None, is_outage: false } if may_be_outages => {
            vec![Form::Period { node, bounds, state: None, is_outage: true }, form]
        }
        _ => vec![form],
    });
    let readings: Vec<UptimeReading<'_>> = forms
        .map(|form| UptimeReading { form, columns: &columns, further: &further, options, stated_unit })
        .collect();
    table.only_reading(&readings, file)
}

struct UptimeReading<'a> {
    form: Form<'a>,
    columns: &'a [Column<'a>],
    /// The columns that `--node` lists after its first one.
    further: &'a [&'a Column<'a>],
    options: &'a UptimeOptions,
    /// The unit that a comment or title gives numbers.
    stated_unit: Option<f64>,
}

/// A column of times and the seconds of its unit.
#[derive(Clone, Copy)]
struct Times<'a> {
    column: &'a Column<'a>,
    unit: Option<f64>,
    /// The next column, if it has the time of day.
    clock: Option<&'a Column<'a>>,
    /// All cells are dates such as `20260301`.
    is_compact: bool,
}

impl Times<'_> {
    fn at(&self, row: &Row<'_>) -> Result<Duration, TableError> {
        let cell = self.column.cell(row);
        let time = match self.clock.filter(|_| is_day(cell)) {
            _ if is_missing(cell) => Err("the time is missing".to_owned()),
            Some(clock) => time::time(&format!("{cell} {}", clock.cell(row)), None),
            None if self.is_compact => time::time(&time::expand_compact(cell).unwrap_or_default(), None),
            None => time::time(cell, self.unit),
        };
        time.map_err(|problem| self.column.error(row, problem))
    }

    fn described(&self) -> String {
        let Times { column, unit, clock, is_compact } = self;
        let is_short = |cell: &str| number(cell).is_some_and(|number| number >= MAX_SECONDS as f64);
        match (clock, unit) {
            (Some(clock), _) => format!("{column} and {clock}"),
            _ if *is_compact => format!("{column} as dates"),
            _ if column.most(is_date) || column.most(|cell| number(cell).is_none()) => column.to_string(),
            (_, None) if column.most(is_short) => format!("{column} in ms, us or ns since 1970"),
            _ => format!("{column} in {}", unit_name(unit.unwrap_or(1.0))),
        }
    }
}

/// Collects observations by node.
#[derive(Default)]
struct Nodes<'a> {
    /// The columns that belong to a name besides that of the nodes.
    further: Vec<&'a Column<'a>>,
    numbers: HashMap<Name<'a>, usize>,
    observations: Observations,
}

impl<'a> Nodes<'a> {
    fn number(&mut self, name: Name<'a>) -> usize {
        let next = self.observations.len();
        let number = *self.numbers.entry(name).or_insert(next);
        self.observations.resize_with(self.numbers.len(), Vec::new);
        number
    }

    fn number_in(&mut self, node: &Column<'a>, row: &'a Row<'a>) -> Result<usize, TableError> {
        let is_last = node.rows.last().is_some_and(|last| last.line == row.line);
        match node.cell(row) {
            "" => Err(node.error(row, "the name of the node is missing")),
            name if is_last && is_total(name) => {
                Err(node.error(row, "this row has sums, and no measurement: delete it"))
            }
            name => Ok(self.number((name, self.further.iter().map(|column| column.cell(row)).collect()))),
        }
    }

    /// The columns of a name in words.
    fn described(&self, node: &Column<'_>) -> String {
        self.further.iter().fold(format!("node {node}"), |text, column| format!("{text} and {column}"))
    }

    /// In a log of failures and repairs, each node appears with its first failure, and was up until then.
    fn begin_up_if_all_fail_first(&mut self) -> bool {
        let first_failure = |node: &Vec<Observed>| match node.iter().min_by_key(|one| one.times()) {
            Some(Observed::Down(at)) => Some(*at),
            _ => None,
        };
        let failures: Vec<Duration> =
            self.observations.iter().map(first_failure).collect::<Option<_>>().unwrap_or_default();
        let Some(&start) = failures.iter().min() else { return false };
        for (node, _) in self.observations.iter_mut().zip(&failures).filter(|(_, at)| **at > start) {
            node.push(Observed::Up(start));
        }
        failures.iter().any(|at| *at > start)
    }

    /// Takes the periods as outages, which can overlap. Nodes are up before, between and after them.
    fn invert(&mut self) {
        let start =
            self.observations.iter().flatten().map(|outage| outage.times().0).min().unwrap_or_default();
        for node in &mut self.observations {
            let mut outages = std::mem::take(node);
            outages.sort_by_key(|outage| outage.times());
            let mut up_since = Some(start);
            for outage in outages {
                let (from, to) = outage.times();
                node.extend(up_since.filter(|since| *since < from).map(Observed::Up));
                node.push(Observed::Down(from));
                up_since = up_since.filter(|_| outage != Observed::Up(from)).map(|since| since.max(to));
            }
            node.extend(up_since.map(Observed::Up));
        }
    }
}

impl<'a> UptimeReading<'a> {
    /// `related` are the columns with the same unit.
    fn times(&self, column: &'a Column<'a>, related: &[&Column<'_>]) -> Result<Times<'a>, TableError> {
        let unit = match self.options.unit {
            Some(unit) => Some(unit),
            None => time::unit(column, related)?.or(self.stated_unit),
        };
        let is_compact = unit.is_none()
            && related
                .iter()
                .flat_map(|column| column.values())
                .all(|cell| time::expand_compact(cell).is_some());
        if unit.is_none() && !is_compact {
            time::check_unit(column, "--unit")?;
        }
        let has_clock =
            |next: &&Column<'_>| !next.has(&[Word::Duration]) && next.most(is_clock) && column.most(is_day);
        Ok(Times { column, unit, clock: self.columns.get(column.index + 1).filter(has_clock), is_compact })
    }

    fn state(&self, column: &Column<'a>, row: &Row<'a>) -> Result<bool, TableError> {
        let cell = column.cell(row);
        is_up(cell, column, self.options).ok_or_else(|| {
            let unknown =
                format!("`{cell}` is neither `up` nor `down`. List the states with `--up` and `--down`");
            column.error(row, if is_missing(cell) { "the state is missing".to_owned() } else { unknown })
        })
    }

    /// A column of states can also have the ends of periods.
    fn events(
        &self,
        [node, time, state]: [&'a Column<'a>; 3],
        nodes: &mut Nodes<'a>,
    ) -> Result<String, TableError> {
        let starts = self.times(time, &[time])?;
        let ends = Times { column: state, clock: None, ..starts };
        let has_only_states =
            !self.options.up.is_empty() || self.options.state.is_some() || has_bits(time, state);
        for row in node.rows {
            let (own, at, cell) = (nodes.number_in(node, row)?, starts.at(row)?, state.cell(row));
            nodes.observations[own].push(
                if cell.starts_with(|c: char| c.is_ascii_digit()) && !has_only_states {
                    Observed::During(at, end_after(at, ends, row)?)
                } else if is_missing(cell) && state.name.is_empty() {
                    Observed::Up(at)
                } else {
                    Observed::state(self.state(state, row)?, at)
                },
            );
        }
        if self.options.node.is_none() && nodes.further.is_empty() {
            let used = [node.index, time.index, state.index];
            for other in self.columns.iter().filter(|column| !used.contains(&column.index)) {
                names::check_unique([node, time], other, self.columns, |row| self.state(state, row).ok())?;
            }
        }
        let before = if nodes.begin_up_if_all_fail_first() { ", up before the first failure" } else { "" };
        let is_assumed = !state.has(&[Word::Up]) && state.values().all(|cell| flag(cell).is_some());
        let meaning = match (self.options.up.is_empty(), state.has(&[Word::Down])) {
            (true, true) => ", where true is down",
            (true, false) if is_assumed => ", where true is up (otherwise use `--up` and `--down`)",
            _ => "",
        };
        Ok(format!("{}, time {}, state {state}{meaning}{before}", nodes.described(node), starts.described()))
    }

    /// The start and the end of the period in each row, and their columns in words. A period without an end still lasts.
    fn periods(&self, bounds: Bounds<'a>) -> Result<(Vec<Period>, String), TableError> {
        let (time, duration) = match bounds {
            Bounds::StartEnd(start, end) => {
                let [starts, ends] = [self.times(start, &[start, end])?, self.times(end, &[start, end])?];
                let period = |row: &Row<'_>| {
                    let from = starts.at(row)?;
                    Ok((from, (!is_missing(end.cell(row))).then(|| end_after(from, ends, row)).transpose()?))
                };
                let periods = start.rows.iter().map(period).collect::<Result<_, TableError>>()?;
                return Ok((periods, format!("from {} to {}", starts.described(), ends.described())));
            }
            Bounds::StartDuration(time, duration) | Bounds::EndDuration(time, duration) => (time, duration),
        };
        let (times, is_start) = (self.times(time, &[time])?, matches!(bounds, Bounds::StartDuration(..)));
        let unit = self
            .options
            .duration_unit
            .or_else(|| time::unit(duration, &[duration]).ok().flatten())
            .or(self.stated_unit);
        if unit.is_none() {
            time::check_unit(duration, "--duration-unit")?;
        }
        let period = |row: &Row<'_>| {
            let (at, cell) = (times.at(row)?, duration.cell(row));
            // Next to times in milliseconds, durations can be seconds or not.
            let is_seconds = number(time.cell(row)).is_none_or(|number| number < MAX_SECONDS as f64);
            if unit.is_none() && number(cell).is_some() && !is_seconds {
                let problem =
                    format!("`{cell}` has no unit: add `--duration-unit s` or `--duration-unit ms`");
                return Err(duration.error(row, problem));
            }
            let length = time::length(cell, unit).map_err(|problem| duration.error(row, problem))?;
            Ok(if is_start { (at, Some(at + length)) } else { (at.saturating_sub(length), Some(at)) })
        };
        let lengths = Times { column: duration, unit, clock: None, is_compact: false }.described();
        let note = format!("{} {} for {lengths}", if is_start { "from" } else { "until" }, times.described());
        Ok((time.rows.iter().map(period).collect::<Result<_, _>>()?, note))
    }

    fn add_periods(
        &self,
        (node, bounds, state, is_outage): (&'a Column<'a>, Bounds<'a>, Option<&'a Column<'a>>, bool),
        nodes: &mut Nodes<'a>,
    ) -> Result<String, TableError> {
        let (periods, note) = self.periods(bounds)?;
        let numbers: Vec<usize> =
            node.rows.iter().map(|row| nodes.number_in(node, row)).collect::<Result<_, _>>()?;
        let mut last_starts = vec![Duration::ZERO; nodes.observations.len()];
        for (&number, (from, _)) in numbers.iter().zip(&periods) {
            last_starts[number] = last_starts[number].max(*from);
        }
        let is_chosen = self.options.state.is_some() || !self.options.up.is_empty();
        let session_state = match state {
            Some(state) if !is_chosen && are_sessions(state, &numbers, &periods, self.options)? => {
                Some(state)
            }
            _ => None,
        };
        let state = state.filter(|_| session_state.is_none());
        let mut is_ever_up = false;
        for ((row, number), (from, to)) in node.rows.iter().zip(numbers).zip(periods) {
            let own = &mut nodes.observations[number];
            let is_up = state.map_or(Ok(true), |state| self.state(state, row))?;
            is_ever_up |= is_up;
            let is_last = last_starts[number] == from;
            let is_open = is_last && session_state.is_some_and(|state| self.state(state, row) == Ok(true));
            match to {
                None if !is_last => {
                    return Err(node.error(row, "the end is missing, and the node has a later period"));
                }
                None => own.push(Observed::state(is_up, from)),
                // The end of an open session is only the time at which the node was last seen.
                Some(to) if is_open => own.extend([Observed::Up(from), Observed::Up(to)]),
                Some(to) if to == from => {}
                Some(to) if is_up => own.push(Observed::During(from, to)),
                Some(to) => own.extend([Observed::Down(from), Observed::Down(to)]),
            }
        }
        if let Some(state) = state.filter(|_| !is_ever_up) {
            let problem = "all periods are down. If the nodes are up at all other times, add `--outages`";
            return Err(state.error(&node.rows[0], problem));
        }
        if is_outage {
            nodes.invert();
        }
        let state =
            state.map_or(if is_outage { "down" } else { "up" }.to_owned(), |state| format!("state {state}"));
        let sessions = session_state.map_or(String::new(), |state| {
            let option = state.argument(self.columns);
            format!(", {state} only says whether a session is over (otherwise use `--state {option}`)")
        });
        Ok(format!("{}, {state} {note}{sessions}", nodes.described(node)))
    }

    /// Reads all rows. `further` are the columns that belong to a name besides that of the nodes.
    fn observe(&self, further: Vec<&'a Column<'a>>) -> Result<(Nodes<'a>, String), TableError> {
        let mut nodes = Nodes { further, ..Nodes::default() };
        let note = match self.form {
            Form::Event { node, time, state } => self.events([node, time, state], &mut nodes)?,
            Form::Period { node, bounds, state, is_outage } => {
                self.add_periods((node, bounds, state, is_outage), &mut nodes)?
            }
            Form::Wide { time, nodes: ref columns } => self.wide(time, columns, &mut nodes)?,
        };
        Ok((nodes, note))
    }

    /// Reads all rows, and decides whether a port is part of a node's name, unless the user has.
    fn observe_with_ports(&self) -> Result<(Nodes<'a>, String), TableError> {
        let node = self.roles().into_iter().find(|(role, _)| *role == "node" && self.options.node.is_none());
        let found = node.and_then(|(_, node)| Some([node, names::varying_port(node, self.columns)?]));
        let Some([node, port]) = found else { return self.observe(self.further.to_vec()) };
        let [node_option, port_option] = [node, port].map(|column| column.argument(self.columns));
        if names::may_name_nodes(port) {
            let (nodes, note) = self.observe(vec![port])?;
            if names::share_an_address(&nodes.numbers, &nodes.observations) {
                return Ok((
                    nodes,
                    format!("{note}; a node for each port (otherwise use `--node {node_option}`)"),
                ));
            }
        }
        let (nodes, note) = self.observe(Vec::new())?;
        Ok((nodes, format!("{note}; {port} ignored (otherwise use `--node {node_option},{port_option}`)")))
    }

    fn wide(
        &self,
        time: &'a Column<'a>,
        columns: &[&'a Column<'a>],
        nodes: &mut Nodes<'a>,
    ) -> Result<String, TableError> {
        let times = self.times(time, &[time])?;
        for row in time.rows {
            let at = times.at(row)?;
            for column in columns.iter().filter(|column| !is_missing(column.cell(row))) {
                // The header is a name, and says nothing about `true`.
                let unnamed = Column::unnamed(column.index, column.rows);
                let own = nodes.number((column.name, Vec::new()));
                nodes.observations[own].push(Observed::state(self.state(&unnamed, row)?, at));
            }
        }
        Ok(format!("time {}, a column of states for each node", times.described()))
    }

    /// The columns of this reading, with the options that name them.
    fn roles(&self) -> Vec<(&'static str, &'a Column<'a>)> {
        match self.form {
            Form::Event { node, time, state } => vec![("node", node), ("time", time), ("state", state)],
            Form::Wide { time, .. } => vec![("time", time)],
            Form::Period { node, bounds, state, .. } => {
                let bounds = match bounds {
                    Bounds::StartEnd(start, end) => [("start", start), ("end", end)],
                    Bounds::StartDuration(start, duration) => [("start", start), ("duration", duration)],
                    Bounds::EndDuration(end, duration) => [("end", end), ("duration", duration)],
                };
                [("node", node)]
                    .into_iter()
                    .chain(bounds)
                    .chain(state.map(|state| ("state", state)))
                    .collect()
            }
        }
    }
}

fn end_after(start: Duration, ends: Times<'_>, row: &Row<'_>) -> Result<Duration, TableError> {
    let end = ends.at(row)?;
    let problem = || format!("this period ends at {}, before it has begun", ends.column.cell(row));
    if end < start { Err(ends.column.error(row, problem())) } else { Ok(end) }
}

impl Reading for UptimeReading<'_> {
    const COMMAND: &'static str = "splay churn convert";
    const OPTIONS: &'static str =
        "--node COLUMN --time COLUMN --state COLUMN (or --start COLUMN --end COLUMN)";
    const CONTENT: &'static str = "`node,time,state`, `node,start,end` or `node,start,duration`";
    type Result = (Observations, String);

    fn options(&self) -> String {
        let option = |(role, column): (&str, &Column<'_>)| {
            let further = self.further.iter().filter(|_| role == "node");
            let names: Vec<String> =
                [&column].into_iter().chain(further).map(|column| column.argument(self.columns)).collect();
            format!("--{role} {}", names.join(","))
        };
        let flag = match self.form {
            Form::Wide { .. } => " --wide",
            Form::Period { is_outage: true, .. } => " --outages",
            _ => "",
        };
        self.roles().into_iter().map(option).collect::<Vec<String>>().join(" ") + flag
    }

    fn read(&self, table: &Table<'_>) -> Result<(Observations, String), TableError> {
        let has_times = |(role, column)| (!["node", "state"].contains(&role)).then_some(column);
        let times: Vec<&Column<'_>> = self.roles().into_iter().filter_map(has_times).collect();
        Column::check_decimal_marks(&times, table.separator, true)?;
        let (nodes, note) = self.observe_with_ports()?;
        let (rows, count) = (counted(table.body().len(), "row"), counted(nodes.observations.len(), "node"));
        Ok((nodes.observations, format!("{note}; {rows} of {count}{}", table.skipped())))
    }

    fn agree(one: &Self::Result, other: &Self::Result) -> bool {
        one.0 == other.0
    }
}
