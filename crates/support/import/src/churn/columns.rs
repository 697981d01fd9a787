//! Lists the readings of a table of uptimes: the columns of nodes, times and states. `observation` reads the cells.

use std::collections::HashSet;

use super::UptimeOptions;
use super::states::{self, is_state, is_state_by_place};
use crate::table::cell::{is_text, is_total, is_value, number};
use crate::table::header::Word;
use crate::table::time::{is_date, time};
use crate::table::{Column, Row, Table, TableError, candidates, keep_finest, narrow};

/// Columns of the tables of the Failure Trace Archive, whose files may lack a header.
pub(super) const FAILURE_TRACE: [&str; 9] = [
    "event_id",
    "component_id",
    "node_id",
    "platform_id",
    "node_name",
    "event_type",
    "event_start_time",
    "event_stop_time",
    "event_end_reason",
];

/// A wider table has a column for each node. The other roles of its columns would take long to try.
const MAX_COLUMNS: usize = 100;

type Col<'a> = &'a Column<'a>;

/// The statement of a row.
#[derive(Debug, Clone)]
pub(super) enum Form<'a> {
    /// A node has a state from a time on.
    Event { node: Col<'a>, time: Col<'a>, state: Col<'a> },
    /// A node is up in a period, or has the state in `state`. In an outage it is down, and up before and after.
    Period { node: Col<'a>, bounds: Bounds<'a>, state: Option<Col<'a>>, is_outage: bool },
    /// The states of all nodes at a time.
    Wide { time: Col<'a>, nodes: Vec<Col<'a>> },
}

/// The two columns that describe a period.
#[derive(Debug, Clone, Copy)]
pub(super) enum Bounds<'a> {
    StartEnd(Col<'a>, Col<'a>),
    StartDuration(Col<'a>, Col<'a>),
    EndDuration(Col<'a>, Col<'a>),
}

/// The role that its header gives a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Node,
    Time,
    /// The time at which a node came up.
    Came,
    /// The time at which it went down.
    Went,
    Duration,
    State,
    /// The header leaves the role open.
    Open,
    Unused,
}

impl Role {
    /// Among three columns each has a role, even `round` or `port`.
    fn of(column: &Column<'_>, width: usize) -> Role {
        let has = |word| column.has(&[word]);
        let is_time = column.has(&[Word::Time, Word::Timestamp, Word::Date]) || column.header.unit.is_some();
        let is_up_or_down = column.has(&[Word::Up, Word::Down]);
        let is_plain_state =
            !is_time && (has(Word::State) || is_up_or_down && column.header.words.len() == 1);
        let is_count = column.has(&[Word::Other, Word::Loss]);
        // Columns `up` and `down` can have times instead of states.
        let has_times = || !is_count && column.most(is_value) && !column.values().all(is_state);
        match () {
            () if has(Word::Remark) || has(Word::Reason) => Role::Unused,
            () if has(Word::Id) && !has(Word::Node) => Role::Open,
            () if is_plain_state && column.values().all(is_state) && column.most(is_state) => Role::State,
            () if has(Word::Repair) && has(Word::To) => Role::Duration,
            () if has(Word::Repair) => Role::Came,
            // The start of an outage is the time at which the node went down.
            () if has(Word::Start) && has(Word::Down) || has(Word::End) && !has(Word::Down) => Role::Went,
            () if has(Word::Start) || has(Word::End) => Role::Came,
            () if has(Word::Duration) => Role::Duration,
            () if has(Word::Down) && (is_time || has_times()) => Role::Went,
            () if has(Word::Up) && (is_time || has_times()) => Role::Came,
            () if is_time => Role::Time,
            () if is_up_or_down || has(Word::State) => Role::State,
            () if is_count && width > 3 => Role::Unused,
            () if has(Word::Node) => Role::Node,
            () => Role::Open,
        }
    }
}

/// The columns of a table with their roles.
struct Roles<'a> {
    columns: Vec<Col<'a>>,
    roles: Vec<Role>,
    options: &'a UptimeOptions,
}

/// The readings that fit the columns and the options.
pub(super) fn forms<'a>(
    table: &Table<'_>,
    columns: &'a [Column<'a>],
    options: &'a UptimeOptions,
) -> Result<Vec<Form<'a>>, TableError> {
    let chosen = [
        (Role::Node, &options.node),
        (Role::Time, &options.time),
        (Role::Came, &options.start),
        (Role::Went, &options.end),
        (Role::Duration, &options.duration),
        (Role::State, &options.state),
    ];
    if let [first, second, third] = columns
        && !table.has_header
        && !options.wide
        && chosen.iter().all(|(_, name)| name.is_none())
    {
        return Ok(without_header([first, second, third], options));
    }
    // A chosen time or pair of bounds decides the form, so headers name no further times.
    let bounds = [&options.start, &options.end, &options.duration].into_iter().flatten().count();
    let has_all_times = bounds > 1 || options.time.is_some();
    let is_replaced = |role: Role| {
        let is_time = [Role::Time, Role::Came, Role::Went, Role::Duration].contains(&role);
        is_time && has_all_times || chosen.iter().any(|(own, name)| *own == role && name.is_some())
    };
    let by_header = columns.iter().map(|column| Role::of(column, columns.len()));
    let mut roles: Vec<Role> =
        by_header.map(|role| if is_replaced(role) { Role::Unused } else { role }).collect();
    for (role, name) in chosen {
        if let Some(name) = name {
            roles[table.column(columns, name)?.index] = role;
        }
    }
    let roles = Roles { columns: columns.iter().collect(), roles, options };
    let wide = roles.wide();
    // Three columns with states leave none for nodes.
    if options.wide || columns.len() > MAX_COLUMNS || !wide.is_empty() && columns.len() > 3 {
        return Ok(wide);
    }
    let periods = roles.periods();
    let events = if periods.is_empty() && !options.outages { roles.events() } else { Vec::new() };
    Ok([wide, periods, events].concat())
}

impl<'a> Roles<'a> {
    fn is(&self, column: &Column<'_>, role: Role) -> bool {
        self.roles[column.index] == role
    }

    fn with(&self, role: Role) -> Vec<Col<'a>> {
        candidates(&self.columns, &[&|column| self.is(column, role)])
    }

    /// The columns that can have the time of a row.
    fn times(&self) -> Vec<Col<'a>> {
        let is_time = |column: &Column<'_>| self.is(column, Role::Time);
        let is_latency =
            |column: &Column<'_>| column.header.is_latency() || column.header.has_word("response");
        candidates(
            &self.columns,
            &[
                &|column| is_time(column) && column.has_dates(),
                &|column| is_time(column) && (!is_latency(column) || self.options.time.is_some()),
                &|column| self.is(column, Role::Came) || self.is(column, Role::Went),
                &|column| self.is(column, Role::Open) && column.most(is_date),
                &|column| self.is(column, Role::Open) && !column.has(&[Word::Id]) && column.most(is_value),
                &|column| self.is(column, Role::Duration),
            ],
        )
    }

    /// The columns whose header names states, and that have some.
    fn states(&self) -> Vec<Col<'a>> {
        let is_named = |column: &Column<'_>| self.is(column, Role::State);
        let has_states = |column: &Column<'_>| {
            let is_known = |cell: &str| states::is_up(cell, column, self.options).is_some();
            is_named(column) && column.most(is_known)
        };
        candidates(
            &self.columns,
            &[
                &|column| is_named(column) && self.options.state.is_some(),
                &|column| {
                    has_states(column)
                        && !column.has(&[Word::Other, Word::Loss])
                        && !column.header.has_unknown
                },
                &has_states,
            ],
        )
    }

    /// The columns that can name nodes, next to those in `used`. A node has several events, so no counter names it.
    fn nodes(&self, used: &[Col<'a>], has_events: bool) -> Vec<Col<'a>> {
        let is_open = |column: &Column<'_>| {
            let is_unused = used.iter().all(|other| other.index != column.index);
            let may_count = !has_events && !column.name.is_empty();
            let has_names = column.values().next().is_some() && !has_words(column);
            self.is(column, Role::Open) && is_unused && has_names && (may_count || !column.numbers_the_rows())
        };
        let mut named = self.with(Role::Node);
        keep_finest(&mut named, |column| vec![column]);
        candidates(
            &self.columns,
            &[
                &|column| named.iter().any(|other| other.index == column.index),
                &|column| is_open(column) && column.has(&[Word::Name]),
                &|column| is_open(column) && column.has(&[Word::Id]) && !column.numbers_the_rows(),
                &is_open,
            ],
        )
    }

    fn events(&self) -> Vec<Form<'a>> {
        let named = self.states();
        // `true` and `1` need a header that says what is true.
        let is_neutral = |column: &Column<'_>| {
            column.name.is_empty()
                || column.has(&[Word::Value, Word::RoundTrip])
                || is_state_by_place(column, self.options) && !self.with(Role::Node).is_empty()
        };
        let states = candidates(
            &self.columns,
            &[
                &|column| named.iter().any(|other| other.index == column.index),
                &|column| !self.is(column, Role::Node) && has_words(column) && !column.has(&[Word::Remark]),
                &|column| self.is(column, Role::Open) && is_neutral(column) && column.values().all(is_state),
                &|column| self.is(column, Role::State),
            ],
        );
        let mut forms = Vec::new();
        for (time, &state) in
            self.times().into_iter().flat_map(|time| states.iter().map(move |state| (time, state)))
        {
            let nodes = self.nodes(&[time, state], true).into_iter().filter(|_| time.index != state.index);
            forms.extend(nodes.map(|node| Form::Event { node, time, state }));
        }
        forms
    }

    fn periods(&self) -> Vec<Form<'a>> {
        let mut forms = Vec::new();
        for (bounds, is_outage) in self.bounds() {
            let is_outage = is_outage || self.options.outages;
            let mut states: Vec<Option<Col<'a>>> = self.states().into_iter().map(Some).collect();
            if states.is_empty() || is_outage {
                states = vec![None];
            }
            for node in self.nodes(&[], false) {
                forms.extend(states.iter().map(|&state| Form::Period { node, bounds, state, is_outage }));
            }
        }
        forms
    }

    /// The columns that can describe periods, and whether their headers speak of outages.
    fn bounds(&self) -> Vec<(Bounds<'a>, bool)> {
        let is_chosen = self.options.start.is_some() || self.options.end.is_some();
        let mut starts = self.with(Role::Came);
        let names_start = !starts.is_empty();
        if !names_start {
            starts = self.times();
            starts.retain(|column| self.is(column, Role::Time));
        }
        let (ends, mut found) = (self.with(Role::Went), Vec::new());
        for (&came, &went) in starts.iter().flat_map(|came| ends.iter().map(move |went| (came, went))) {
            found.push((Bounds::StartEnd(came, went), false));
            if !is_chosen
                && [came, went].iter().any(|column| column.has(&[Word::Up, Word::Down, Word::Repair]))
            {
                found.push((Bounds::StartEnd(went, came), true));
            }
        }
        narrow(
            &mut found,
            |(bounds, _)| matches!(bounds, Bounds::StartEnd(start, end) if is_before(start, end)),
        );
        // Next to a time and a state, a duration is that of a probe or a counter of uptime.
        let is_poll = !names_start && !self.states().is_empty() && self.options.duration.is_none();
        if !found.is_empty() || is_poll {
            return found;
        }
        for duration in self.with(Role::Duration) {
            for &time in starts.iter().chain(&ends) {
                let is_end =
                    if is_chosen { self.options.end.is_some() } else { time.has(&[Word::End, Word::Repair]) };
                let bounds = if is_end {
                    Bounds::EndDuration(time, duration)
                } else {
                    Bounds::StartDuration(time, duration)
                };
                let is_outage = [time, duration].iter().any(|column| column.has(&[Word::Down, Word::Repair]));
                found.push((bounds, is_outage && !is_chosen));
                // A counter of uptime is read at the end of its period.
                if !is_end && !is_chosen && self.is(time, Role::Time) && duration.header.has_word("uptime") {
                    found.push((Bounds::EndDuration(time, duration), false));
                }
            }
        }
        found
    }

    /// A table with a time, and states under the names of nodes.
    fn wide(&self) -> Vec<Form<'a>> {
        let is_node = |column: &Column<'_>| {
            let is_name = column.header.has_unknown
                || column.name.contains(char::is_numeric)
                || self.is(column, Role::Node)
                || self.is(column, Role::Open);
            self.options.wide || is_name && !column.name.is_empty() && column.most(is_state)
        };
        let mut forms = Vec::new();
        for time in self.times().into_iter().filter(|time| self.is(time, Role::Time) || self.options.wide) {
            let mut nodes = self.columns.clone();
            nodes.retain(|node| {
                let is_extra = node.has(&[Word::Remark]) || is_total(node.name);
                node.index != time.index && !is_extra && node.values().next().is_some()
            });
            if self.options.node.is_none() && !nodes.is_empty() && nodes.iter().all(|node| is_node(node)) {
                forms.push(Form::Wide { time, nodes });
            }
        }
        forms
    }
}

/// Whether a column has states that need no header.
fn has_words(column: &Column<'_>) -> bool {
    column.most(|cell| states::word(cell).is_some())
}

/// Whether most periods end after their start.
fn is_before(start: &Column<'_>, end: &Column<'_>) -> bool {
    let is_ordered =
        |row: &Row<'_>| Some(time(start.cell(row), None).ok()? < time(end.cell(row), None).ok()?);
    let (ordered, others): (Vec<bool>, Vec<bool>) =
        start.rows.iter().filter_map(is_ordered).partition(|is| *is);
    ordered.len() > others.len()
}

/// Three columns without names are a node, a time, and a state or an end. Their cells can show another order.
fn without_header<'a>(columns: [Col<'a>; 3], options: &UptimeOptions) -> Vec<Form<'a>> {
    let [first, second, state] = match columns {
        [state, first, second] | [first, state, second] if has_words(state) && !has_words(columns[2]) => {
            [first, second, state]
        }
        _ => columns,
    };
    if !state.values().any(is_text) && !has_bits(second, state) && options.up.is_empty() {
        let bounds = Bounds::StartEnd(second, state);
        return vec![Form::Period { node: first, bounds, state: None, is_outage: options.outages }];
    }
    let is_surely_time = |column: &Column<'_>| column.most(is_date) || column.has_times_since_1970();
    let all_begin_up = |nodes: &Column<'_>| {
        let mut known = HashSet::new();
        let mut first_rows = nodes.rows.iter().filter(|row| known.insert(nodes.cell(row)));
        first_rows.all(|row| states::is_up(state.cell(row), state, options) == Some(true))
    };
    let [node_first, time_first] =
        [[first, second], [second, first]].map(|[node, time]| Form::Event { node, time, state });
    if first.most(is_value) && !second.most(is_value) || is_surely_time(first) && !is_surely_time(second) {
        vec![time_first]
    } else if first.is_sorted_by(f64::le)
        && all_begin_up(second)
        && !all_begin_up(first)
        && !is_surely_time(second)
    {
        vec![node_first, time_first]
    } else {
        vec![node_first]
    }
}

/// Whether 0 and 1 in a column are states: they could not all be ends of periods.
pub(super) fn has_bits(times: &Column<'_>, states: &Column<'_>) -> bool {
    let is_end = |row: &Row<'_>| {
        number(times.cell(row)).zip(number(states.cell(row))).is_some_and(|(from, to)| from < to)
    };
    let may_be_ends = states.name.is_empty() && states.rows.iter().all(is_end);
    states.values().next().is_some() && states.values().all(is_state) && !may_be_ends
}
