//! Judges a history of `check.history` at the end of a run, and describes the operations that contradict each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_history::{Budget, History, Model, Operation, Outcome, Phase, Verdict, check, show};
use splay_report::InstanceNumber;

use crate::machines::{MAX_CLOCK_ERROR, MachineClock};

/// Greatest number of operations in the message about a history.
const MAX_OPERATIONS: usize = 12;

/// Greatest length of a value in a message.
const SHOWN_CHARACTERS: usize = 100;

/// A history is judged by the clocks of at most this many machines.
const MAX_CLOCKS: usize = 8;

/// The beginning or the end of an operation.
#[derive(Debug, Clone)]
pub struct HistoryEvent {
    pub at: Duration,
    pub instance: InstanceNumber,
    pub number: u64,
    pub phase: Phase,
}

/// A history that was too long to check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undecided {
    /// Name of the history.
    pub name: String,
    /// Number of operations.
    pub operations: usize,
    /// Number of operations with an unknown result.
    pub unknown: usize,
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Undecided { name, operations, unknown } = self;
        write!(f, "the history `{name}` is too long to check: {operations} operations, {unknown} of them ")?;
        write!(
            f,
            "with an unknown result; give it more time (--check-time 1m), shorten the run (--for), let "
        )?;
        write!(
            f,
            "written values differ and fewer clients call at the same time, or call `fail()` if an operation "
        )?;
        write!(f, "definitely had no effect")
    }
}

pub enum HistoryResult {
    Linearizable,
    /// No operation succeeded, so any order explains them.
    NoSuccess,
    Undecided(Undecided),
    /// The clocks' errors could be hiding a violation.
    UncertainClocks,
    Violated {
        message: String,
        concerned: Vec<InstanceNumber>,
        operations: Vec<(InstanceNumber, Duration, String)>,
    },
}

/// `clocks` is empty if all instances have read the same clock.
///
/// Otherwise, a history holds if it's linearizable as it was timed, by clocks that were good enough.
///
/// To prove a violation, each operation is widened by the uncertainty of its clock, so that skew can't be the cause. Doing that to
/// all operations would lose the order of those that follow each other closely on one machine. So the history is judged by each
/// machine's clock in turn, which is exact for that machine's operations.
pub fn judge(
    name: &str,
    model: Model,
    mut events: Vec<HistoryEvent>,
    budget: Budget,
    clocks: &[MachineClock],
) -> HistoryResult {
    if clocks.is_empty() {
        // Reports of different workers arrive out of order.
        events.sort_by_key(|event| event.at);
        return judge_in_order(name, model, events, budget);
    }
    renumber(&mut events);
    let error = |clock: &MachineClock| clock.uncertainty + clock.step;
    let worst = clocks.iter().map(error).max().unwrap_or_default();
    let errors: BTreeMap<InstanceNumber, Duration> = clocks
        .iter()
        .flat_map(|clock| clock.instances.iter().map(|instance| (*instance, error(clock))))
        .collect();
    let reference = MachineClock::default();
    let has_operations =
        |clock: &&MachineClock| events.iter().any(|event| clock.instances.contains(&event.instance));
    let mut result = match judge_in_order(name, model, in_timed_order(&events), budget) {
        HistoryResult::Violated { .. } => HistoryResult::UncertainClocks,
        undecided @ HistoryResult::Undecided(_) => undecided,
        HistoryResult::NoSuccess => return HistoryResult::NoSuccess,
        held => {
            let is_only =
                |clock: &&MachineClock| events.iter().all(|event| clock.instances.contains(&event.instance));
            let of_events = events.iter().map(|event| errors.get(&event.instance).copied().unwrap_or(worst));
            let largest = clocks.iter().find(is_only).map(|only| only.step).or(of_events.max());
            return if largest > Some(MAX_CLOCK_ERROR) { HistoryResult::UncertainClocks } else { held };
        }
    };
    for own in clocks.iter().filter(has_operations).take(MAX_CLOCKS).chain([&reference]) {
        let mut ordered = events.clone();
        ordered.sort_by_cached_key(|event| {
            let of_others = || error(own) + errors.get(&event.instance).copied().unwrap_or(worst);
            let margin = if own.instances.contains(&event.instance) { own.step } else { of_others() };
            if matches!(event.phase, Phase::Invoke { .. }) {
                event.at.saturating_sub(margin)
            } else {
                event.at + margin
            }
        });
        match judge_in_order(name, model, ordered, budget) {
            HistoryResult::Linearizable => {}
            undecided @ HistoryResult::Undecided(_) => result = undecided,
            decided => return decided,
        }
    }
    result
}

/// Sorts events by time, but keeps each instance's own order even if its clock was set back.
fn in_timed_order(events: &[HistoryEvent]) -> Vec<HistoryEvent> {
    let (mut ordered, mut latest) = (events.to_vec(), BTreeMap::new());
    for event in &mut ordered {
        let at = latest.entry(event.instance).or_insert(event.at);
        *at = event.at.max(*at);
        event.at = *at;
    }
    ordered.sort_by_key(|event| event.at);
    ordered
}

/// A restarted instance numbers its operations from the start again, and widening can make two of one number overlap.
fn renumber(events: &mut [HistoryEvent]) {
    let mut numbers = BTreeMap::new();
    for (index, event) in (1..).zip(events) {
        let number = numbers.entry((event.instance, event.number)).or_insert(index);
        if matches!(event.phase, Phase::Invoke { .. }) {
            *number = index;
        }
        event.number = *number;
    }
}

fn judge_in_order(name: &str, model: Model, events: Vec<HistoryEvent>, budget: Budget) -> HistoryResult {
    let times: Vec<Duration> = events.iter().map(|event| event.at).collect();
    let has_success = events.iter().any(|event| matches!(event.phase, Phase::Ok(_)));
    let mut history = History::new(model);
    for event in events {
        // Numbers of operations are unique until the instance restarts.
        if let Err(error) = history.add(event.instance, event.number, event.phase) {
            let message = error.to_string();
            return HistoryResult::Violated { message, concerned: Vec::new(), operations: Vec::new() };
        }
    }
    match check(&history, budget) {
        Verdict::Linearizable if has_success => HistoryResult::Linearizable,
        Verdict::Linearizable => HistoryResult::NoSuccess,
        Verdict::Undecided => HistoryResult::Undecided(Undecided {
            name: name.to_owned(),
            operations: history.operations().count(),
            unknown: history.operations().filter(|operation| operation.outcome == Outcome::Unknown).count(),
        }),
        Verdict::Violated(why) => {
            let involved: BTreeSet<_> = why.contradiction.iter().map(|operation| operation.client).collect();
            HistoryResult::Violated {
                message: describe_history(model, &history, &why, &times),
                concerned: involved.into_iter().collect(),
                operations: ends_of(&why, &times),
            }
        }
    }
}

/// The instances and times at which the operations of a violation have ended; an operation without an end counts with its
/// beginning.
fn ends_of(why: &splay_history::Violation, times: &[Duration]) -> Vec<(InstanceNumber, Duration, String)> {
    let operations =
        if why.contradiction.len() <= MAX_OPERATIONS { &why.contradiction } else { &why.unexplained };
    let end = |operation: &Operation| {
        let event = operation.answered.unwrap_or(operation.called);
        let text = call_and_result(operation);
        let begun = text.strip_suffix(" -> unknown").filter(|_| operation.answered.is_none());
        let text = begun.map_or(text.clone(), |call| format!("{call} begins"));
        Some((operation.client, *times.get(event as usize - 1)?, text))
    };
    operations.iter().take(MAX_OPERATIONS).filter_map(end).collect()
}

/// `times` has the time of each event of the history.
fn describe_history(
    model: Model,
    history: &History,
    why: &splay_history::Violation,
    times: &[Duration],
) -> String {
    let is_transactional = matches!(model, Model::Append | Model::Registers);
    let part = why.part.as_ref().map_or(String::new(), |part| format!(" of {}", shown(part)));
    let total = history.operations().count();
    let mut explanation = if is_transactional {
        let anomaly = why.anomaly.map_or(String::new(), |anomaly| format!(": {anomaly}"));
        format!("no serial order explains the {total} transactions{anomaly}")
    } else {
        format!("the {}{part} is not linearizable ({total} operations)", model.name())
    };
    let mut list = |title: &str, operations: &[Operation], has_labels: bool| {
        if !operations.is_empty() {
            explanation.push_str(title);
            for (operation, number) in operations.iter().zip(1..) {
                let label = if has_labels { format!("T{number}: ") } else { String::new() };
                explanation.push_str(&format!("\n    {label}{}", format_operation(operation, times)));
            }
        }
    };
    if why.contradiction.len() <= MAX_OPERATIONS {
        list("\n  no order explains these:", &why.contradiction, is_transactional);
        let because = why.reasons.iter().map(|reason| format!("\n  because {reason}"));
        explanation.extend(because);
        return explanation;
    }
    let last = &why.explained[why.explained.len().saturating_sub(MAX_OPERATIONS)..];
    list("\n  the last that can be explained:", last, false);
    list("\n  none of these fits:", &why.unexplained[..why.unexplained.len().min(MAX_OPERATIONS)], false);
    explanation
}

/// Formats an operation: `put(x, 1) -> ok`.
fn call_and_result(operation: &Operation) -> String {
    let arguments = operation.arguments.iter().map(|value| shown(value)).collect::<Vec<_>>().join(", ");
    let result = match &operation.outcome {
        Outcome::Ok(results) if results.is_empty() => "ok".to_owned(),
        Outcome::Ok(results) => results.iter().map(|value| shown(value)).collect::<Vec<_>>().join(", "),
        Outcome::Unknown => "unknown".to_owned(),
        Outcome::Failed => "failed".to_owned(),
    };
    format!("{}({arguments}) -> {result}", operation.kind.name())
}

/// Formats an operation: `[3] put(x, 1) -> ok, from 1.200 s to 1.250 s`.
fn format_operation(operation: &Operation, times: &[Duration]) -> String {
    // Events are numbered from 1.
    let time = |event: u64| times.get(event as usize - 1).map_or(0.0, Duration::as_secs_f64);
    let until = operation.answered.map_or(String::new(), |event| format!(" to {:.3} s", time(event)));
    let from = time(operation.called);
    format!("[{}] {}, from {from:.3} s{until}", operation.client, call_and_result(operation))
}

fn shown(value: &[u8]) -> String {
    let text = show(value);
    match text.char_indices().nth(SHOWN_CHARACTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Instance 1 finishes a write at 100 ms, and `reader` then reads the old value. Each instance has its own machine.
    fn is_violated(reader: u32, read_ms: u64) -> bool {
        let event =
            |ms, instance, phase| HistoryEvent { at: Duration::from_millis(ms), instance, number: 1, phase };
        let events = vec![
            event(99, 1, Phase::Invoke { name: "write".into(), arguments: vec![b"i1e"[..].into()] }),
            event(100, 1, Phase::Ok(Vec::new())),
            event(read_ms, reader, Phase::Invoke { name: "read".into(), arguments: Vec::new() }),
            event(read_ms + 1, reader, Phase::Ok(vec![b""[..].into()])),
        ];
        let uncertainty = Duration::from_millis(10);
        let clocks = [1, 2].map(|instance| MachineClock {
            uncertainty,
            instances: [instance].into(),
            ..MachineClock::default()
        });
        matches!(
            judge("r", Model::Register, events, Budget { steps: 10_000 }, &clocks),
            HistoryResult::Violated { .. }
        )
    }

    #[test]
    fn skew_excuses_a_stale_read_only_on_another_machine_and_within_the_uncertainty() {
        assert_eq!([is_violated(2, 119), is_violated(2, 121), is_violated(1, 101)], [false, true, true]);
    }

    /// The true times are the reference: a read of the old value is stale if it begins after the write has ended.
    #[test]
    fn skewed_clocks_never_give_a_false_alarm_or_excuse_what_they_have_seen() {
        let ms = |ms: i64| Duration::from_millis((10_000 + ms) as u64);
        let event = |at, instance, phase| HistoryEvent { at: ms(at), instance, number: 1, phase };
        for (error, skew) in [(10, -10), (10, 0), (10, 10), (300, -300), (300, 0), (300, 300)] {
            let clocks = [(1, 0), (2, error)].map(|(instance, error)| MachineClock {
                uncertainty: ms(error) - ms(0),
                instances: [instance].into(),
                ..MachineClock::default()
            });
            for delay in (-701..700).step_by(2) {
                let events = vec![
                    event(-1, 1, Phase::Invoke { name: "write".into(), arguments: vec![b"i1e"[..].into()] }),
                    event(0, 1, Phase::Ok(Vec::new())),
                    event(delay + skew, 2, Phase::Invoke { name: "read".into(), arguments: Vec::new() }),
                    event(delay + skew + 1, 2, Phase::Ok(vec![b""[..].into()])),
                ];
                let may_hold = delay + skew < 0 && error == 10;
                let is_right = match judge("r", Model::Register, events, Budget { steps: 10_000 }, &clocks) {
                    HistoryResult::Violated { .. } => delay > 0,
                    HistoryResult::UncertainClocks => !may_hold && delay + skew < error,
                    _ => may_hold,
                };
                assert!(is_right, "error {error}, skew {skew}, delay {delay}");
            }
        }
    }
}
