//! Puts a file's events in the order in which they happened.
//!
//! Jepsen writes them in that order, but someone who joins the logs of several clients doesn't, and the file's order would then
//! hide a stale read or invent one. Clocks can be wrong too, so `time` only counts if `index` doesn't settle the matter.

use rustc_hash::FxHashMap;

use super::Remark;
use super::calls::pair_events;
use super::syntax::{Event, Stamp};

type Field = fn(&Event) -> &Option<Stamp>;

const INDEX: Field = |event| &event.index;
const TIME: Field = |event| &event.time;

pub(super) fn arrange(events: &[Event]) -> (Vec<&Event>, Option<Remark>) {
    let in_file: Vec<&Event> = events.iter().collect();
    let index_stalls = first_line_where(events, INDEX, |before, after| after <= before);
    let time_falls = first_line_where(events, TIME, |before, after| after < before);
    let problem = match (index_stalls, time_falls) {
        (None, None) => return (in_file, None),
        (None, _) if events.iter().all(|event| event.index.is_some()) => return (in_file, None),
        (Some(line), _) => format!("`index` doesn't rise on line {line}"),
        (None, Some(line)) => format!("`time` goes back on line {line}"),
    };
    let note = |field| Some(Remark::Note(format!("{problem}, so the events were ordered by `{field}`")));
    if let Some(sorted) = sorted_by(&in_file, INDEX)
        && sorted.windows(2).all(|pair| pair[0].index != pair[1].index)
    {
        return (sorted, note("index"));
    }
    if let Some(sorted) = sorted_by(&in_file, TIME)
        && (time_falls.is_none() || !has_ambiguous_tie(&sorted) && !has_clock_step(&in_file))
    {
        return (sorted, note("time"));
    }
    let warning = format!(
        "{problem}, but neither `index` nor `time` gives an unambiguous order; the verdict assumes that the events \
         happened in the file's order"
    );
    (in_file, Some(Remark::Warning(warning)))
}

/// Compares each event that has the field with the previous one that does.
fn first_line_where(events: &[Event], field: Field, test: fn(&Stamp, &Stamp) -> bool) -> Option<usize> {
    let stamps = events.iter().filter_map(|event| Some((field(event).as_ref()?, event.line)));
    let mut pairs = stamps.clone().zip(stamps.skip(1));
    pairs.find(|(before, after)| test(before.0, after.0)).map(|(_, (_, line))| line)
}

/// Returns `None` unless every event has a number there, and the result is a valid history.
fn sorted_by<'a>(events: &[&'a Event], field: Field) -> Option<Vec<&'a Event>> {
    if !events.iter().all(|event| matches!(field(event), Some(Stamp::Number(_)))) {
        return None;
    }
    let mut sorted = events.to_vec();
    sorted.sort_by_key(|event| field(event));
    pair_events(&sorted).ok()?;
    Some(sorted)
}

/// If one process begins an operation just as another ends one, nobody knows whether the two overlap.
fn has_ambiguous_tie(sorted: &[&Event]) -> bool {
    sorted.chunk_by(|one, next| one.time == next.time).any(|tied| {
        let invocations = tied.iter().filter(|event| *event.kind == *b"6:invoke").count();
        (1..tied.len()).contains(&invocations) && tied.iter().any(|event| event.process != tied[0].process)
    })
}

/// Whether the file's order makes sense for each process, and yet one's time goes back.
fn has_clock_step(events: &[&Event]) -> bool {
    let mut latest = FxHashMap::default();
    let mut goes_back = false;
    for event in events {
        goes_back |= latest.insert(&event.process, &event.time) > Some(&event.time);
    }
    goes_back && pair_events(events).is_ok()
}
