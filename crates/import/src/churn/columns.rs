//! Columns of a measurement of availability: which one names nodes, and what the others say about them. Headings and cells
//! of the whole table decide. If two readings are possible, the error asks. `observation` makes observations of it. Pure.

use std::collections::HashSet;

use crate::words::split_words;
use splay_model::quantity::unit_seconds;
use splay_model::table::{is_missing, number};

/// The fields of a measurement, row by row.
#[derive(Debug, Default)]
pub(super) struct Table<'a> {
    /// Number of each line and its text.
    pub lines: Vec<(u32, &'a str)>,
    /// First byte and length of each field in its line.
    pub fields: Vec<(u32, u32)>,
    pub width: usize,
}

impl<'a> Table<'a> {
    pub fn cell(&self, row: usize, column: usize) -> &'a str {
        let (from, length) = self.fields[row * self.width + column];
        &self.lines[row].1[from as usize..(from + length) as usize]
    }

    fn column(&self, column: usize) -> impl Iterator<Item = &'a str> + '_ {
        (0..self.lines.len()).map(move |row| self.cell(row, column))
    }

    /// Whether all cells with a value are like this, and some are there.
    fn all(&self, column: usize, like: impl Fn(&str) -> bool) -> bool {
        let mut filled = self.column(column).filter(|cell| !is_missing(cell)).peekable();
        filled.peek().is_some() && filled.all(like)
    }

    fn different(&self, column: usize) -> usize {
        self.column(column).collect::<HashSet<&str>>().len()
    }
}

/// What the columns say.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Statement {
    /// A state since a time. The column may also have the ends of periods, unless a heading names states.
    State { at: usize, state: usize, named: bool, inverted: bool },
    /// The times at which a node came and went. `state` tells whether it was up between them. If the headings name these
    /// events, each line may also be an outage, in which the node went before it came.
    Period { up: usize, down: usize, state: Option<usize>, may_be_outage: bool },
    /// A time up, or down, that is known by its length. `since`: the time is its beginning.
    Length { at: usize, since: bool, length: usize, outage: bool },
    /// A column of states for each node.
    Wide { at: usize },
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Columns {
    pub node: usize,
    pub statement: Statement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Node,
    /// It numbers the rows, and names nodes if nothing else does.
    Index,
    Time,
    /// The time at which a node came.
    Up,
    /// The time at which it went.
    Down,
    Length,
    State,
    /// A state if no other column has states.
    Reason,
    Unknown,
}

const REASON: &str = "reason cause";
const BACK: &str = "repair repaired recovery recovered restored";
const START: &str = "start starts started begin begins began beginning from since login boot booted join joined connect connected born \
    birth first arrival arrived anfang beginn von";
const END: &str = "end ends ended to until till stop stops stopped finish finished logout leave left disconnect disconnected last \
    departure departed death died shutdown ende bis";
const LENGTH: &str = "duration length uptime downtime session lifetime elapsed dauer";
const TIME: &str =
    "time timestamp date datetime day at when ts epoch clock zeit datum zeitpunkt zeitstempel seen";
const UP: &str = "up available online alive reachable ready healthy active running present availability";
const DOWN: &str =
    "down downtime unavailable offline dead unreachable unhealthy failed failure outage crash crashed";
const STATE: &str = "state status event action type zustand";
const NODE: &str = "node nodes host hosts hostname machine peer server instance pod client device computer vm container ip address \
    addr nodename user rechner knoten";
const REMARKS: &str =
    "remark remarks note notes comment comments description bemerkung bemerkungen kommentar notiz";
const INDEX: &str = "id index idx row nr no seq number name";

/// Columns of the tables of the Failure Trace Archive, whose files may lack a heading.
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

fn words(heading: &str) -> Vec<String> {
    let lists = [REASON, BACK, START, END, LENGTH, TIME, UP, DOWN, STATE, NODE, INDEX];
    let is_known = |word: &str| {
        lists.iter().any(|list| is_in(word, list)) || word.len() > 1 && unit_seconds(word).is_some()
    };
    split_words(heading, &is_known)
}

/// Whether a heading is that of a column with free text.
pub(super) fn has_remarks(heading: &str) -> bool {
    is_in(&heading.to_lowercase(), REMARKS)
}

fn is_in(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

/// The role of a column by its heading, and whether the heading speaks of nodes that are up or down.
fn role(heading: &str) -> (Role, bool) {
    let words = words(heading);
    let has = |list: &str| words.iter().any(|word| is_in(word, list));
    let is_time = has(TIME) || words.iter().any(|word| word.len() > 1 && unit_seconds(word).is_some());
    let (up, down) = (has(UP), has(DOWN));
    let role = match () {
        () if has(REASON) => Role::Reason,
        () if has("id") && !has(NODE) => Role::Index,
        () if has(BACK) => return (Role::Up, true),
        // The beginning of an outage is the time at which the node went.
        () if has(START) => {
            if down {
                Role::Down
            } else {
                Role::Up
            }
        }
        () if has(END) => {
            if down {
                Role::Up
            } else {
                Role::Down
            }
        }
        () if has(LENGTH) => Role::Length,
        () if is_time && down => Role::Down,
        () if is_time && up => Role::Up,
        () if is_time => Role::Time,
        () if up || down || has(STATE) => Role::State,
        () if has(NODE) => Role::Node,
        () if has(INDEX) => Role::Index,
        () => Role::Unknown,
    };
    (role, up || down)
}

/// The unit in a heading, in seconds.
pub(super) fn unit_of(heading: &str) -> Option<f64> {
    // `time_min` has minutes, and `m` is no word of a heading.
    words(heading)
        .iter()
        .filter(|word| word.len() > 1 || *word == "s" || *word == "h")
        .find_map(|word| unit_seconds(word))
}

/// Whether a heading speaks of dates, not of seconds.
pub(super) fn names_dates(heading: &str) -> bool {
    words(heading).iter().any(|word| ["date", "datetime", "day", "datum"].contains(&word.as_str()))
}

/// Parses a word for a state.
pub(super) fn state(text: &str) -> Option<bool> {
    const WORDS_UP: &str = "up on online true yes alive available reachable ready running active healthy started start starting join \
        joined joining connect connected boot booted born login present open ok nodeready added add arrive arrived enter entered live wahr vrai ein";
    const WORDS_DOWN: &str = "down off offline false no dead unavailable unreachable notready stopped stop stopping inactive unhealthy \
        leave left leaving disconnect disconnected crash crashed fail failed failure shutdown terminated killed exited exit \
        logout died absent lost closed nodenotready depart departed removed remove end ended falsch faux aus";
    let word: String = text.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase();
    if is_in(&word, WORDS_UP) { Some(true) } else { is_in(&word, WORDS_DOWN).then_some(false) }
}

/// Parses a state that may be 1 or 0.
pub(super) fn state_or_bit(text: &str) -> Option<bool> {
    match number(text) {
        Some(1.0) => Some(true),
        Some(0.0) => Some(false),
        _ => state(text),
    }
}

fn is_time(cell: &str) -> bool {
    cell.starts_with(|c: char| c.is_ascii_digit() || c == '.')
}

/// Finds the columns without a heading.
pub(super) fn without_heading(table: &Table<'_>) -> Option<Columns> {
    if table.width == FAILURE_TRACE.len() {
        return with_heading(&FAILURE_TRACE, table).ok();
    }
    if table.width != 3 {
        return None;
    }
    // Seconds since 1970 are no name of a node.
    let is_late = |column| table.all(column, |cell| number(cell).is_some_and(|number| number >= 1e8));
    let (first, second) = (table.all(0, is_time), table.all(1, is_time));
    let time_first = first && !second || is_late(0) && !is_late(1);
    let [node, at] =
        if time_first && table.all(2, |cell| state_or_bit(cell).is_some()) { [1, 0] } else { [0, 1] };
    Some(Columns { node, statement: Statement::State { at, state: 2, named: false, inverted: false } })
}

/// Finds the columns by their names.
pub(super) fn with_heading(headings: &[&str], table: &Table<'_>) -> Result<Columns, String> {
    let is_state = |column: usize| table.all(column, |cell| state_or_bit(cell).is_some());
    let mut roles: Vec<(Role, bool)> = headings.iter().map(|heading| role(heading)).collect();
    // Columns `up` and `down` may have times instead of states.
    for (column, (role, names_state)) in roles.iter_mut().enumerate() {
        if *role == Role::State && *names_state && !is_state(column) && table.all(column, is_time) {
            *role = if words(headings[column]).iter().any(|word| is_in(word, DOWN)) {
                Role::Down
            } else {
                Role::Up
            };
        }
    }
    let with =
        |wanted: Role| (0..roles.len()).filter(|&column| roles[column].0 == wanted).collect::<Vec<usize>>();
    let first = |wanted: Role| with(wanted).first().copied();
    let (time, up, down, length) =
        (first(Role::Time), first(Role::Up), first(Role::Down), first(Role::Length));
    let is_empty = |column: usize| table.column(column).all(is_missing);
    let others = || {
        (0..headings.len())
            .filter(|&column| Some(column) != time && !is_empty(column) && !has_remarks(headings[column]))
    };
    let alike = |role| others().all(|column| roles[column].0 == role && is_state(column));
    if let Some(at) = time
        && (alike(Role::Node) || alike(Role::Unknown))
    {
        return Ok(Columns { node: at, statement: Statement::Wide { at } });
    }
    // The states come first, then the reasons for them.
    let states = || with(Role::State).into_iter().chain(with(Role::Reason));
    let state = states().find(|&column| is_state(column)).or_else(|| first(Role::State));
    // Of several columns with names, that which tells most nodes apart.
    let finest =
        |columns: Vec<usize>| columns.into_iter().rev().max_by_key(|&column| table.different(column));
    let has_name = |column: &usize| words(headings[*column]).iter().any(|word| word == "name");
    let names = || with(Role::Index).into_iter().filter(has_name).collect::<Vec<usize>>();
    let node = finest(with(Role::Node)).or_else(|| finest(names())).or_else(|| first(Role::Index));
    // One column of three may have any name.
    let spare = |used: [Option<usize>; 2]| {
        let mut left = (0..headings.len()).filter(|column| !used.contains(&Some(*column)));
        left.next().filter(|_| headings.len() == 3 && left.next().is_none())
    };
    let question = |missing: &str| {
        let found: Vec<String> = headings.iter().map(|name| format!("`{name}`")).collect();
        let advice = "Call the columns `node,time,state`, `node,start,end` or `node,start,duration`";
        format!("which column has {missing}? {advice} (found: {})", found.join(", "))
    };
    let (statement, used) = match (up.or(time), down) {
        (Some(up), Some(down)) => {
            // Other texts, such as reasons, are no states. A single wrong cell among states is an error.
            let has_states = |column: &usize| table.column(*column).any(|cell| state_or_bit(cell).is_some());
            let state = state.filter(has_states);
            let may_be_outage = roles[up].1 || roles[down].1;
            (Statement::Period { up, down, state, may_be_outage }, [Some(up), Some(down)])
        }
        (start, end) if length.is_some() && state.is_none() => {
            let length = length.unwrap_or_default();
            let at = start.or(end).ok_or_else(|| question("the times"))?;
            let outage =
                words(headings[length]).iter().chain(&words(headings[at])).any(|word| is_in(word, DOWN));
            // An outage begins when the node goes.
            let since = (at == start.unwrap_or(usize::MAX)) != (outage && Some(at) != time);
            (Statement::Length { at, since, length, outage }, [Some(at), Some(length)])
        }
        (start, end) => {
            let at = start.or(end).or_else(|| spare([node, state])).ok_or_else(|| question("the times"))?;
            let unnamed = || spare([node, Some(at)]).filter(|&column| roles[column].0 != Role::Node);
            let state = state.or_else(unnamed).ok_or_else(|| question("the states"))?;
            let inverted = words(headings[state]).iter().any(|word| is_in(word, DOWN));
            (Statement::State { at, state, named: true, inverted }, [Some(at), Some(state)])
        }
    };
    let node = node.or_else(|| spare(used)).ok_or_else(|| question("the names of nodes"))?;
    Ok(Columns { node, statement })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Finds the columns of a table whose cells have blanks between them.
    fn columns(text: &'static str) -> Result<Columns, String> {
        let lines: Vec<&str> = text.lines().collect();
        let headings: Vec<&str> = lines[0].split(' ').collect();
        let mut table = Table { width: headings.len(), ..Table::default() };
        for (number, line) in (2..).zip(&lines[1..]) {
            table.lines.push((number, line));
            let cells =
                line.split(' ').map(|cell| (cell.as_ptr() as usize - line.as_ptr() as usize, cell.len()));
            table.fields.extend(cells.map(|(from, length)| (from as u32, length as u32)));
        }
        with_heading(&headings, &table)
    }

    #[test]
    fn headings_name_columns() {
        let state = |at, state| Statement::State { at, state, named: true, inverted: false };
        let period = |up, down| Statement::Period { up, down, state: None, may_be_outage: false };
        let outage = |up, down| Statement::Period { up, down, state: None, may_be_outage: true };
        for (text, node, statement) in [
            ("id node time state\n1 n1 0 up\n2 n1 9 down", 1, state(2, 3)),
            ("timestamp host reachable\n1600000000 5 1", 1, state(0, 2)),
            ("time instance up\n5 a 1", 1, state(0, 2)),
            ("LAST_SEEN NODE REASON\n5 a NodeReady", 1, state(0, 2)),
            ("id host start end\n17 a 0 600", 1, period(2, 3)),
            ("name from to\na 0 600", 0, period(1, 2)),
            ("end begin id\n600 0 7", 2, period(1, 0)),
            ("first_seen last_seen peer\n0 600 a", 2, period(0, 1)),
            ("node up down\na 100 600", 0, outage(1, 2)),
            ("host outage_start outage_end\na 100 600", 0, outage(2, 1)),
            ("node failure_time repair_time\na 100 600", 0, outage(2, 1)),
            (
                "node start duration\na 100 600",
                0,
                Statement::Length { at: 1, since: true, length: 2, outage: false },
            ),
            (
                "logout uptime user\n100 60 a",
                2,
                Statement::Length { at: 0, since: false, length: 1, outage: false },
            ),
            (
                "host time downtime\na 100 60",
                0,
                Statement::Length { at: 1, since: true, length: 2, outage: true },
            ),
            ("time a b\n0 1 0\n9 0 1", 0, Statement::Wide { at: 0 }),
            (
                "node time offline\na 0 1",
                0,
                Statement::State { at: 1, state: 2, named: true, inverted: true },
            ),
        ] {
            assert_eq!(columns(text), Ok(Columns { node, statement }), "{text}");
        }
        assert!(columns("a b c d\n1 2 3 4").unwrap_err().contains("(found: `a`, `b`, `c`, `d`)"));
    }

    #[test]
    fn words_for_states() {
        for (word, expected) in [
            ("Up", Some(true)),
            ("NotReady", Some(false)),
            ("join", Some(true)),
            ("FALSCH", Some(false)),
            ("5", None),
        ] {
            assert_eq!(state(word), expected, "{word}");
        }
    }
}
