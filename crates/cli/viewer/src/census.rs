//! Counts the nodes of each status over the whole run, for any number of nodes. It reports only times at which the states
//! of all nodes are known, so each count is exact.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value as Json;

use super::states::State;

/// The field that a program gives its status.
const STATUS: &str = "status";

/// Further values of `status` are counted together.
const MAX_STATUSES: usize = 12;

/// Without `status`, a field with two to this number of values stands for it.
const MAX_VALUES: usize = 4;

/// A chart has fewer pixels.
const MAX_TIMES: usize = 2_000;

/// Nodes that are down, and nodes without a status, come first in the counts.
const DOWN: usize = 0;
const NO_VALUE: u8 = 1;
const FIRST_VALUE: usize = 2;

/// The history of one field of the states.
#[derive(Debug, Default)]
struct Field {
    values: Vec<String>,
    /// It has more values than a status.
    has_more: bool,
    /// Time, node, and the row of its counts from then on.
    changes: Vec<(Duration, u32, u8)>,
}

#[derive(Debug, Default)]
pub struct Census {
    fields: BTreeMap<String, Field>,
    /// Time, node, and whether it starts or stops.
    lives: Vec<(Duration, u32, bool)>,
    /// Time, node, and whether it goes offline or comes back.
    absences: Vec<(Duration, u32, bool)>,
    /// Times at which nodes have ended well. They keep their status.
    finishes: Vec<Duration>,
    /// Periods in which states were missed, each between two looks.
    gaps: Vec<(Duration, Duration)>,
    last_look: Duration,
}

/// See `Census` in `data.js`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    pub field: String,
    pub values: Vec<String>,
    has_more: bool,
    times: Vec<u64>,
    counts: Vec<Vec<u32>>,
    offline: Vec<u32>,
    finished: Vec<usize>,
    exact_until: Option<u64>,
}

impl Field {
    fn add(&mut self, at: Duration, node: u32, value: &Json, is_status: bool) {
        if self.has_more && !is_status {
            return;
        }
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let row = match self.values.iter().position(|known| *known == text) {
            _ if value.is_null() => return self.changes.push((at, node, NO_VALUE)),
            Some(index) => index,
            None if self.values.len() < if is_status { MAX_STATUSES } else { MAX_VALUES } => {
                self.values.push(text);
                self.values.len() - 1
            }
            None if is_status => {
                self.has_more = true;
                MAX_STATUSES
            }
            None => return *self = Field { has_more: true, ..Field::default() },
        };
        self.changes.push((at, node, (FIRST_VALUE + row) as u8));
    }
}

impl Census {
    pub fn add_change(&mut self, at: Duration, node: u32, change: &State) {
        for (name, value) in change {
            if !self.fields.contains_key(name) {
                self.fields.insert(name.clone(), Field::default());
            }
            self.fields.get_mut(name).expect("it was added").add(at, node, value, name == STATUS);
        }
    }

    pub fn set_live(&mut self, at: Duration, node: u32, is_live: bool) {
        self.lives.push((at, node, is_live));
    }

    pub fn set_offline(&mut self, at: Duration, node: u32, is_offline: bool) {
        self.absences.push((at, node, is_offline));
    }

    pub fn add_finish(&mut self, at: Duration) {
        self.finishes.push(at);
    }

    /// Whether any node has had this field.
    pub fn has_field(&self, name: &str) -> bool {
        self.fields.contains_key(name)
    }

    /// See [`splay_runtime::worker::StateWatcher::end_look`].
    pub fn end_look(&mut self, at: Duration, is_complete: bool) {
        let before = std::mem::replace(&mut self.last_look, at);
        if !is_complete {
            self.gaps.push((before, at));
        }
    }

    /// Whether any node has shown a state.
    pub fn has_states(&self) -> bool {
        !self.fields.is_empty()
    }

    /// Whether the watcher has missed states, and from which time on.
    pub fn first_gap(&self) -> Option<Duration> {
        self.gaps.first().map(|(from, _)| *from)
    }

    /// Counts at each change, except in gaps. `is_link`: a field names other nodes, so it is no status.
    pub fn counts(&self, nodes: u32, end: Duration, is_link: impl Fn(&str) -> bool) -> Counts {
        let is_fit = |(name, field): &(&String, &Field)| {
            // An empty text is an empty list.
            field.values.len() > 1 && !is_link(name) && field.values.iter().all(|value| !value.is_empty())
        };
        let chosen = self.fields.get_key_value(STATUS).or_else(|| self.fields.iter().find(is_fit));
        let none = Field::default();
        let (name, field) = chosen.map_or((STATUS, &none), |(name, field)| (name, field));
        let (mut changes, mut lives) = (field.changes.clone(), self.lives.clone());
        changes.sort_by_key(|change| change.0);
        lives.sort_by_key(|life| life.0);
        let instants = changes.iter().map(|change| change.0).chain(lives.iter().map(|life| life.0));
        let mut finishes = self.finishes.clone();
        finishes.sort_unstable();
        let instants =
            instants.chain(finishes.iter().copied()).chain(self.absences.iter().map(|absence| absence.0));
        let restarts = restart_periods(&lives);
        let after_restart = |time: Duration| {
            let period = restarts.get(restarts.partition_point(|period| period.end <= time));
            period.filter(|period| period.contains(&time)).map_or(time, |period| period.end.min(end))
        };
        let all = self.known_times(instants.map(after_restart), end);
        let times = thinned(&all, end);

        let mut tally = Tally::new(nodes, FIRST_VALUE + field.values.len() + usize::from(field.has_more));
        let mut counts = vec![Vec::new(); tally.counts.len()];
        let (mut changes, mut lives) = (changes.into_iter().peekable(), lives.into_iter().peekable());
        let mut absences = self.absences.iter().peekable();
        let mut offline = Vec::new();
        for &time in &times {
            while let Some((_, node, row)) = changes.next_if(|change| change.0 <= time) {
                tally.update(node, |state| state.row = row);
            }
            while let Some((_, node, is_live)) = lives.next_if(|life| life.0 <= time) {
                tally.update(node, |state| state.is_live = is_live);
            }
            while let Some(&(_, node, is_offline)) = absences.next_if(|absence| absence.0 <= time) {
                tally.update(node, |state| state.is_offline = is_offline);
            }
            offline.push(tally.offline);
            counts.iter_mut().zip(&tally.counts).for_each(|(row, count)| row.push(*count));
        }
        let exact_until = if times.len() < all.len() { Some(Duration::ZERO) } else { self.first_gap() };
        Counts {
            field: name.to_owned(),
            values: field.values.clone(),
            has_more: field.has_more,
            times: times.iter().map(|time| time.as_micros() as u64).collect(),
            counts,
            offline,
            finished: times.iter().map(|time| finishes.partition_point(|at| at <= time)).collect(),
            exact_until: exact_until.map(|time| time.as_micros() as u64),
        }
    }

    /// The last instant of each microsecond with a change outside the gaps, the last instant of each gap, and the end.
    fn known_times(&self, changes: impl Iterator<Item = Duration>, end: Duration) -> Vec<Duration> {
        const INSTANT: Duration = Duration::from_nanos(1);
        let is_known = |time: &Duration| {
            let gap = self.gaps.partition_point(|(_, to)| to <= time);
            self.gaps.get(gap).is_none_or(|(from, _)| from > time)
        };
        let whole = |time: Duration| Duration::from_micros(time.as_micros() as u64 + 1) - INSTANT;
        let ends = self.gaps.iter().map(|(_, to)| to.saturating_sub(INSTANT));
        let mut times: Vec<Duration> =
            changes.map(whole).filter(is_known).chain(ends).chain([whole(end)]).collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        times.dedup_by_key(|time| time.as_micros());
        times.reverse();
        times
    }
}

/// The periods in which nodes have started, but may not have run yet. Each has run after at most a microsecond.
fn restart_periods(lives: &[(Duration, u32, bool)]) -> Vec<Range<Duration>> {
    let mut periods: Vec<Range<Duration>> = Vec::new();
    for &(at, ..) in lives.iter().filter(|(at, _, is_start)| *is_start && !at.is_zero()) {
        match periods.last_mut().filter(|period| period.contains(&at)) {
            Some(period) => period.end += Duration::from_micros(1),
            None => periods.push(at..at + Duration::from_micros(1)),
        }
    }
    periods
}

/// Of more than [`MAX_TIMES`] times, the first and the last one in equal parts of the run. With both, a jump stays steep.
fn thinned(times: &[Duration], end: Duration) -> Vec<Duration> {
    if times.len() <= MAX_TIMES {
        return times.to_vec();
    }
    let part = |time: &Duration| time.as_nanos() * (MAX_TIMES / 2) as u128 / (end.as_nanos() + 1);
    let parts = times.chunk_by(|a, b| part(a) == part(b));
    parts.flat_map(|part| part[..1].iter().chain(part[1..].last())).copied().collect()
}

#[derive(Clone, Copy)]
struct NodeState {
    is_live: bool,
    is_offline: bool,
    /// Its row while it is live and online.
    row: u8,
}

/// The counts at one time.
struct Tally {
    nodes: Vec<NodeState>,
    counts: Vec<u32>,
    /// These also count as down.
    offline: u32,
}

impl Tally {
    fn new(nodes: u32, rows: usize) -> Tally {
        let mut counts = vec![0; rows];
        counts[DOWN] = nodes;
        let state = NodeState { is_live: false, is_offline: false, row: NO_VALUE };
        Tally { nodes: vec![state; nodes as usize], counts, offline: 0 }
    }

    fn update(&mut self, node: u32, change: impl FnOnce(&mut NodeState)) {
        let Some(state) = self.nodes.get_mut((node as usize).wrapping_sub(1)) else { return };
        let row =
            |state: NodeState| if state.is_live && !state.is_offline { usize::from(state.row) } else { DOWN };
        self.counts[row(*state)] -= 1;
        self.offline -= u32::from(state.is_offline);
        change(state);
        self.counts[row(*state)] += 1;
        self.offline += u32::from(state.is_offline);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn census(changes: &[(u64, u32, &str, &str)]) -> Census {
        let mut census = Census::default();
        (1..=3).for_each(|node| census.set_live(Duration::ZERO, node, true));
        for &(at, node, field, value) in changes {
            census.add_change(
                Duration::from_micros(at),
                node,
                &State::from([(field.to_owned(), value.into())]),
            );
        }
        census
    }

    #[test]
    fn a_node_leaves_its_old_status() {
        let mut census =
            census(&[(0, 1, STATUS, "a"), (0, 2, STATUS, "a"), (5, 1, STATUS, "b"), (7, 1, STATUS, "a")]);
        census.set_live(Duration::from_micros(8), 2, false);
        let counts = census.counts(3, Duration::from_micros(9), |_| false);
        assert_eq!((counts.times, counts.exact_until), (vec![0, 5, 7, 8, 9], None));
        assert_eq!(counts.counts, [[0, 0, 0, 1, 1], [1; 5], [2, 1, 2, 1, 1], [0, 1, 0, 0, 0]]);
    }

    #[test]
    fn nothing_is_counted_between_looks_that_missed_states() {
        let mut census = census(&[(0, 1, STATUS, "a"), (5, 1, STATUS, "b"), (10, 2, STATUS, "b")]);
        census.end_look(Duration::from_micros(2), true);
        census.end_look(Duration::from_micros(10), false);
        let counts = census.counts(3, Duration::from_micros(10), |_| false);
        assert_eq!((counts.times, counts.exact_until), (vec![0, 9, 10], Some(2)));
        assert_eq!(counts.counts[FIRST_VALUE + 1], [0, 1, 2]);
    }

    #[test]
    fn a_field_with_few_values_stands_for_the_status() {
        let many = ["1", "2", "3", "4", "5", "1"].map(|value| (1, 1, "age", value));
        let few = [(0, 1, "next", "2"), (0, 2, "next", "3"), (0, 1, "role", "a"), (0, 2, "role", "b")];
        let counts = census(&[&many[..], &few].concat()).counts(3, Duration::ZERO, |field| field == "next");
        assert_eq!(counts.field, "role");
    }
}
