//! Collects the events of a history of `check.history`, and judges it at the end of the run.

mod describe;
mod timeline;

pub use describe::{call_and_result, describe_violation};
pub use timeline::{DrawnOperation, Moment, Timeline};

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_history::{
    Budget, History, HistoryError, Level, Model, Operation, Outcome, Phase, Verdict, check_at,
    has_session_order, reads_after_writes, stronger_level_broken,
};
use splay_report::checks::{Check, CheckState, Gap};
use splay_report::{InstanceNumber, Session};

use crate::machines::{MAX_CLOCK_ERROR, MachineClock};
use describe::{MAX_OPERATIONS, lists_contradiction};

/// The search by each of the first clocks gets the whole budget. All further ones share as much again, so that
/// many machines don't hold up a controller. If a share is too small, the history counts as too long.
const CLOCKS_WITH_BUDGET: usize = 8;

/// The beginning or the end of an operation.
#[derive(Debug, Clone)]
struct HistoryEvent {
    at: Duration,
    instance: InstanceNumber,
    /// Only matters for an invocation.
    session: u32,
    number: u64,
    phase: Phase,
}

/// One of the operations that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedOperation {
    pub instance: InstanceNumber,
    pub began: Duration,
    /// Equals `began` if it has no answer.
    pub ended: Duration,
    /// Such as `get(x) -> 1`.
    pub text: String,
}

/// What the instances have reported about one history.
#[derive(Debug)]
pub(crate) struct RecordedHistory {
    model: Model,
    pub(crate) level: Level,
    /// Another level that an instance has asked for.
    other_level: Option<Level>,
    /// A stored operation has no session. Such a report states no level either, so it can't contradict the others.
    lacks_sessions: bool,
    events: Vec<HistoryEvent>,
    /// Numbers the sessions. A thread's session also has its instance and that instance's incarnation.
    sessions: BTreeMap<(Session, Option<(InstanceNumber, u32)>), u32>,
    incarnations: BTreeMap<InstanceNumber, u32>,
}

impl RecordedHistory {
    pub(crate) fn new(model: Model, level: Level) -> RecordedHistory {
        let (sessions, incarnations) = (BTreeMap::new(), BTreeMap::new());
        RecordedHistory {
            model,
            level,
            other_level: None,
            lacks_sessions: false,
            events: Vec::new(),
            sessions,
            incarnations,
        }
    }

    pub(crate) fn require_level(&mut self, level: Level) {
        if level != self.level {
            self.other_level = Some(level);
        }
    }

    /// Each instance's events have to arrive in order.
    pub(crate) fn add(
        &mut self,
        at: Duration,
        instance: InstanceNumber,
        session: Option<Session>,
        number: u64,
        phase: Phase,
    ) {
        let mut event = HistoryEvent { at, instance, session: 0, number, phase };
        if matches!(event.phase, Phase::Invoke { .. }) {
            // An instance numbers its operations from 1 again after restarting.
            let incarnation = self.incarnations.entry(instance).or_default();
            *incarnation += u32::from(number == 1);
            self.lacks_sessions |= session.is_none();
            let session = session.unwrap_or(Session::Thread(0));
            let owner = matches!(session, Session::Thread(_)).then_some((instance, *incarnation));
            let next = self.sessions.len() as u32;
            event.session = *self.sessions.entry((session, owner)).or_insert(next);
        }
        self.events.push(event);
    }

    /// The history in the order of its timestamps, and the time of each event.
    pub(crate) fn as_timed(&self) -> Result<(History, Vec<Duration>), HistoryError> {
        assemble(self.model, in_timed_order(&self.events))
    }

    /// The events, with a separate session for each instance that a session has visited; `None` if no session has moved.
    fn with_sessions_split(&self) -> Option<Vec<HistoryEvent>> {
        let (mut events, mut parts) = (self.events.clone(), BTreeMap::new());
        let mut next = self.sessions.len() as u32;
        let mut known = BTreeSet::new();
        for event in events.iter_mut().filter(|event| matches!(event.phase, Phase::Invoke { .. })) {
            // A session keeps its number, and so its name, on the first instance.
            event.session = *parts.entry((event.session, event.instance)).or_insert_with(|| {
                if known.insert(event.session) {
                    return event.session;
                }
                next += 1;
                next - 1
            });
        }
        (parts.len() > self.sessions.len()).then_some(events)
    }

    /// Formats an operation: `[3] put(x, 1) -> ok, from 1.200 s to 1.250 s`.
    fn format(&self, operation: &Operation, times: &[Duration]) -> String {
        // Events are numbered from 1.
        let time = |event: u64| times.get(event as usize - 1).map_or(0.0, Duration::as_secs_f64);
        let until = operation.answered.map_or(String::new(), |event| format!(" to {:.3} s", time(event)));
        let session = match self.sessions.iter().find(|(_, number)| **number == operation.session) {
            Some(((Session::Named(name), _), _)) if self.level.uses_sessions() => {
                format!(", in session {name}")
            }
            _ => String::new(),
        };
        let from = time(operation.called);
        format!("[{}] {}, from {from:.3} s{until}{session}", operation.client, call_and_result(operation))
    }
}

/// How much it means that a history has held.
#[derive(Debug, Clone, Copy)]
pub struct Strength {
    level: Level,
    breaks: Option<Level>,
    pub reads_after_writes: u64,
    lacks_session_order: bool,
}

impl Strength {
    pub fn of(history: &History, level: Level, is_timed_exactly: bool) -> Strength {
        Strength {
            level,
            breaks: stronger_level_broken(history, level, is_timed_exactly),
            reads_after_writes: reads_after_writes(history),
            lacks_session_order: level.uses_sessions() && !has_session_order(history),
        }
    }

    /// Adds to a check's evidence, and gives the check a gap if it has tested little.
    pub fn qualify(&self, mut check: Check) -> Check {
        let Some(evidence) = &mut check.evidence else { return check };
        evidence.reads_after_writes = Some(self.reads_after_writes);
        evidence.level = evidence.level.or((self.level != Level::Linearizable).then_some(self.level));
        evidence.breaks = self.breaks;
        let gap = match check.state {
            CheckState::Held if self.reads_after_writes == 0 && evidence.writes > Some(0) => {
                Gap::NoReadOfWrite
            }
            CheckState::Held if self.lacks_session_order && check.gap.is_none() => Gap::ShortSessions,
            _ => return check,
        };
        Check { evidence: check.evidence, ..Check::with_gap(&check.name, check.kind, gap) }
    }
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

pub(crate) enum HistoryResult {
    Held(Strength),
    /// No operation succeeded, so any order explains them.
    NoSuccess,
    Undecided(Undecided),
    /// The clocks' errors could be hiding a violation.
    UncertainClocks,
    MixedReleases,
    Violated {
        message: String,
        concerned: Vec<InstanceNumber>,
        operations: Vec<TimedOperation>,
        timeline: Option<Timeline>,
    },
}

impl HistoryResult {
    fn invalid(message: String) -> HistoryResult {
        HistoryResult::Violated { message, concerned: Vec::new(), operations: Vec::new(), timeline: None }
    }
}

/// `clocks` is empty if all instances have read the same clock.
///
/// Otherwise, a history holds if it satisfies its level as it was timed, by clocks that were good enough.
///
/// To prove a violation, each operation is widened by the uncertainty of its clock, so that skew can't be the cause. Doing that to
/// all operations would lose the order of those that follow each other closely on one machine. So the history is judged by each
/// machine's clock in turn, which is exact for that machine's operations.
///
/// The levels below linearizability only depend on clocks where a session moves from one instance to another.
pub(crate) fn judge(
    name: &str,
    recorded: &RecordedHistory,
    budget: Budget,
    clocks: &[MachineClock],
) -> HistoryResult {
    if let Some(other) = recorded.other_level {
        if recorded.lacks_sessions {
            return HistoryResult::MixedReleases;
        }
        let (one, other) = (recorded.level.name(), other.name());
        return HistoryResult::invalid(format!(
            "some instances check it at the level `{one}`, and others at `{other}`"
        ));
    }
    let judge_within = |events, budget| judge_in_order(name, recorded, events, budget, clocks.is_empty());
    let judge_in_order = |events| judge_within(events, budget);
    let mut events = recorded.events.clone();
    if clocks.is_empty() {
        // Reports of different workers arrive out of order.
        events.sort_by_key(|event| event.at);
        return judge_in_order(events);
    }
    if recorded.level != Level::Linearizable {
        let split = recorded.with_sessions_split();
        let is_enough = split.is_none() || !recorded.level.uses_sessions();
        let result = judge_in_order(in_timed_order(split.as_ref().unwrap_or(&events)));
        if is_enough || matches!(result, HistoryResult::Violated { .. }) {
            return result;
        }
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
    let mut result = match judge_in_order(in_timed_order(&events)) {
        HistoryResult::Violated { .. } => HistoryResult::UncertainClocks,
        undecided @ HistoryResult::Undecided(_) => undecided,
        HistoryResult::NoSuccess => return HistoryResult::NoSuccess,
        held => {
            let is_only =
                |clock: &&MachineClock| events.iter().all(|event| clock.instances.contains(&event.instance));
            let of_events = events.iter().map(|event| errors.get(&event.instance).copied().unwrap_or(worst));
            let largest = clocks.iter().find(is_only).map(|only| only.step).or(of_events.max());
            return match held {
                _ if largest > Some(MAX_CLOCK_ERROR) => HistoryResult::UncertainClocks,
                // Skew alone could break a stronger level.
                HistoryResult::Held(strength) => HistoryResult::Held(Strength { breaks: None, ..strength }),
                other => other,
            };
        }
    };
    let used: Vec<&MachineClock> = clocks.iter().filter(has_operations).collect();
    for (index, own) in used.iter().copied().chain([&reference]).enumerate() {
        let mut budget = budget;
        if (CLOCKS_WITH_BUDGET..used.len()).contains(&index) {
            budget.steps /= (used.len() / CLOCKS_WITH_BUDGET) as u64;
        }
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
        match judge_within(ordered, budget) {
            HistoryResult::Held(_) => {}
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

/// Returns the history, and the time of each of its events.
fn assemble(model: Model, events: Vec<HistoryEvent>) -> Result<(History, Vec<Duration>), HistoryError> {
    let times = events.iter().map(|event| event.at).collect();
    let mut history = History::new(model);
    for event in events {
        // Numbers of operations are unique until the instance restarts.
        history.add_in_session(event.instance, event.session, event.number, event.phase)?;
    }
    Ok((history, times))
}

fn judge_in_order(
    name: &str,
    recorded: &RecordedHistory,
    events: Vec<HistoryEvent>,
    budget: Budget,
    is_timed_exactly: bool,
) -> HistoryResult {
    let has_success = events.iter().any(|event| matches!(event.phase, Phase::Ok(_)));
    let (history, times) = match assemble(recorded.model, events) {
        Ok(assembled) => assembled,
        Err(error) => return HistoryResult::invalid(error.to_string()),
    };
    let level = recorded.level;
    match check_at(&history, level, budget) {
        Verdict::Holds if has_success => HistoryResult::Held(Strength::of(&history, level, is_timed_exactly)),
        Verdict::Holds => HistoryResult::NoSuccess,
        Verdict::Undecided => HistoryResult::Undecided(Undecided {
            name: name.to_owned(),
            operations: history.operations().count(),
            unknown: history.operations().filter(|operation| operation.outcome == Outcome::Unknown).count(),
        }),
        Verdict::Violated(why) => {
            let involved: BTreeSet<_> = why.contradiction.iter().map(|operation| operation.client).collect();
            HistoryResult::Violated {
                message: describe_violation(&history, level, &why, |operation| {
                    recorded.format(operation, &times)
                }),
                concerned: involved.into_iter().collect(),
                operations: timed_operations(&why, &times),
                timeline: Some(Timeline::of(&history, &why, &times)),
            }
        }
    }
}

fn timed_operations(why: &splay_history::Violation, times: &[Duration]) -> Vec<TimedOperation> {
    let latest = &why.contradiction[why.contradiction.len().saturating_sub(MAX_OPERATIONS)..];
    let operations = if lists_contradiction(why) { latest } else { &why.unexplained };
    let time_of = |event: u64| times.get(event as usize - 1).copied();
    let timed = |operation: &Operation| {
        let began = time_of(operation.called)?;
        let ended = time_of(operation.answered.unwrap_or(operation.called))?;
        let text = call_and_result(operation);
        let begun = text.strip_suffix(" -> unknown").filter(|_| operation.answered.is_none());
        let text = begun.map_or(text.clone(), |call| format!("{call} begins"));
        Some(TimedOperation { instance: operation.client, began, ended, text })
    };
    operations.iter().take(MAX_OPERATIONS).filter_map(timed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge_at(
        level: Level,
        session: &Session,
        events: Vec<HistoryEvent>,
        clocks: &[MachineClock],
    ) -> HistoryResult {
        let mut recorded = RecordedHistory::new(Model::Register, level);
        for HistoryEvent { at, instance, number, phase, .. } in events {
            recorded.add(at, instance, Some(session.clone()), number, phase);
        }
        judge("r", &recorded, Budget { steps: 10_000 }, clocks)
    }

    /// Instance 1 finishes a write at 100 ms, and `reader` then reads the old value. Each instance has its own machine.
    fn is_violated(reader: u32, read_ms: u64) -> bool {
        let event = |ms, instance, phase| HistoryEvent {
            at: Duration::from_millis(ms),
            instance,
            session: 0,
            number: 1,
            phase,
        };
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
            judge_at(Level::Linearizable, &Session::Thread(1), events, &clocks),
            HistoryResult::Violated { .. }
        )
    }

    #[test]
    fn skew_excuses_a_stale_read_only_on_another_machine_and_within_the_uncertainty() {
        assert_eq!([is_violated(2, 119), is_violated(2, 121), is_violated(1, 101)], [false, true, true]);
    }

    #[test]
    fn a_stored_operation_without_a_session_contradicts_no_level() {
        let result = |session| {
            let mut recorded = RecordedHistory::new(Model::Register, Level::Linearizable);
            let read = Phase::Invoke { name: "read".into(), arguments: Vec::new() };
            recorded.add(Duration::ZERO, 1, session, 1, read);
            recorded.require_level(Level::Causal);
            judge("r", &recorded, Budget { steps: 10_000 }, &[])
        };
        assert!(matches!(result(None), HistoryResult::MixedReleases));
        assert!(matches!(result(Some(Session::Thread(1))), HistoryResult::Violated { .. }));
    }

    /// The read is only provably stale by the clock of its own machine, which comes last.
    #[test]
    fn every_machine_s_clock_can_prove_a_violation() {
        let event = |ms, instance, phase| HistoryEvent {
            at: Duration::from_millis(ms),
            instance,
            session: 0,
            number: 1,
            phase,
        };
        let read = |ms, instance| {
            [
                event(ms, instance, Phase::Invoke { name: "read".into(), arguments: Vec::new() }),
                event(ms + 1, instance, Phase::Ok(vec![b""[..].into()])),
            ]
        };
        for machines in [8, 9, 40] {
            let mut events: Vec<HistoryEvent> =
                (1..machines).flat_map(|instance| read(10, instance)).collect();
            let write = Phase::Invoke { name: "write".into(), arguments: vec![b"i1e"[..].into()] };
            events.extend([event(99, machines, write), event(100, machines, Phase::Ok(Vec::new()))]);
            events.extend(read(101, machines));
            let clock = |instance| MachineClock {
                uncertainty: Duration::from_millis(10),
                instances: [instance].into(),
                ..MachineClock::default()
            };
            let clocks: Vec<MachineClock> = (1..=machines).map(clock).collect();
            let result = judge_at(Level::Linearizable, &Session::Thread(1), events, &clocks);
            assert!(matches!(result, HistoryResult::Violated { .. }), "{machines} machines");
        }
    }

    #[test]
    fn clocks_only_matter_for_a_session_that_moves() {
        let outcome = |session: &Session, reader: u32, read_ms: u64| {
            let event = |ms, instance, number, phase| HistoryEvent {
                at: Duration::from_millis(ms),
                instance,
                session: 0,
                number,
                phase,
            };
            let events = vec![
                event(999, 1, 1, Phase::Invoke { name: "write".into(), arguments: vec![b"i1e"[..].into()] }),
                event(1000, 1, 1, Phase::Ok(Vec::new())),
                event(read_ms, reader, 2, Phase::Invoke { name: "read".into(), arguments: Vec::new() }),
                event(read_ms + 1, reader, 2, Phase::Ok(vec![b""[..].into()])),
            ];
            let uncertainty = Duration::from_millis(300);
            let clocks = [1, 2].map(|instance| MachineClock {
                uncertainty,
                instances: [instance].into(),
                ..MachineClock::default()
            });
            match judge_at(Level::ReadYourWrites, session, events, &clocks) {
                HistoryResult::Held(_) => "held",
                HistoryResult::Violated { .. } => "violated",
                _ => "uncertain",
            }
        };
        let (own, shared) = (&Session::Thread(1), &Session::Named("ann".to_owned()));
        assert_eq!([outcome(own, 1, 1001), outcome(own, 2, 1001)], ["violated", "held"]);
        assert_eq!([outcome(shared, 2, 1001), outcome(shared, 2, 2000)], ["uncertain", "violated"]);
    }

    /// The true times are the reference: a read of the old value is stale if it begins after the write has ended.
    #[test]
    fn skewed_clocks_never_give_a_false_alarm_or_excuse_what_they_have_seen() {
        let ms = |ms: i64| Duration::from_millis((10_000 + ms) as u64);
        let event = |at, instance, phase| HistoryEvent { at: ms(at), instance, session: 0, number: 1, phase };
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
                let is_right = match judge_at(Level::Linearizable, &Session::Thread(1), events, &clocks) {
                    HistoryResult::Violated { .. } => delay > 0,
                    HistoryResult::UncertainClocks => !may_hold && delay + skew < error,
                    _ => may_hold,
                };
                assert!(is_right, "error {error}, skew {skew}, delay {delay}");
            }
        }
    }
}
