//! Chooses the operations that the trace viewer draws for a violated history: those that conflict, and their neighbours.

use std::time::Duration;

use splay_history::{History, Operation, Outcome, Violation};
use splay_report::InstanceNumber;

use super::describe::{MAX_LABELLED, MAX_OPERATIONS, call_and_result, has_labels, lists_contradiction};

/// More neighbours would push the conflicting operations out of sight.
const MAX_NEIGHBOURS: usize = 6;

/// An excerpt of a violated history.
#[derive(Debug, Clone, PartialEq)]
pub struct Timeline {
    /// In the order of their calls.
    pub operations: Vec<DrawnOperation>,
    /// The number of operations in the whole history. Those that failed only count if they conflict.
    pub total: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub struct DrawnOperation {
    pub instance: InstanceNumber,
    /// Such as `put(x, 1) -> ok`, after the label by which the violation's message refers to it, if any.
    pub text: String,
    pub called: Moment,
    /// `None`: it may have taken effect at any time after its call.
    pub answered: Option<Moment>,
    pub is_conflicting: bool,
}

/// An event of a history. Events at the same time still have an order, and the verdict depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    pub at: Duration,
    /// Its position among the history's events, from 1.
    pub order: u64,
}

impl Timeline {
    /// `times` has the time of each of the history's events.
    pub(super) fn of(history: &History, why: &Violation, times: &[Duration]) -> Timeline {
        let is_listed = lists_contradiction(why);
        let (conflicting, most) =
            if is_listed { (&why.contradiction, MAX_LABELLED) } else { (&why.unexplained, MAX_OPERATIONS) };
        let conflicting = &conflicting[..conflicting.len().min(most)];
        let moment = |order: u64| Moment { at: times[order as usize - 1], order };
        let timed = |operation: &Operation, label: &str, is_conflicting| DrawnOperation {
            instance: operation.client,
            text: format!("{label}{}", call_and_result(operation)),
            called: moment(operation.called),
            answered: operation.ended.filter(|_| operation.outcome != Outcome::Unknown).map(moment),
            is_conflicting,
        };
        let is_labelled = is_listed && has_labels(history.model(), why);
        let mut operations = Vec::new();
        for (operation, number) in conflicting.iter().zip(1..) {
            let label = if is_labelled { format!("T{number}: ") } else { String::new() };
            operations.push(timed(operation, &label, true));
        }
        for operation in neighbours(history, why, conflicting) {
            operations.push(timed(operation, "", false));
        }
        operations.sort_by_key(|operation| operation.called.order);
        let failed = conflicting.iter().filter(|operation| operation.outcome == Outcome::Failed).count();
        Timeline { operations, total: history.operations().count() + failed }
    }
}

/// The other operations that are closest in time to the conflicting ones. If the violation concerns one key, they use that key.
fn neighbours<'a>(history: &'a History, why: &Violation, conflicting: &[Operation]) -> Vec<&'a Operation> {
    let end = |operation: &Operation| operation.ended.unwrap_or(operation.called);
    let gap = |one: &Operation, other: &Operation| {
        one.called.saturating_sub(end(other)).max(other.called.saturating_sub(end(one)))
    };
    let mut others: Vec<&Operation> = history
        .operations()
        .filter(|operation| operation.key().zip(why.part.as_ref()).is_none_or(|(key, part)| key == part))
        .filter(|operation| conflicting.iter().all(|other| other.called != operation.called))
        .collect();
    others.sort_by_cached_key(|operation| conflicting.iter().map(|other| gap(operation, other)).min());
    others.truncate(MAX_NEIGHBOURS);
    others
}

#[cfg(test)]
mod tests {
    use splay_history::{Budget, Level, Model, Phase, Verdict, check_at};

    use super::*;

    #[test]
    fn a_stale_read_is_marked_among_the_nearest_operations_on_its_key() {
        let mut history = History::new(Model::Map);
        let mut add = |name: &str, arguments: &[u32], results: &[u32]| {
            let values =
                |numbers: &[u32]| numbers.iter().map(|n| format!("i{n}e").as_bytes().into()).collect();
            history.add(1, 1, Phase::Invoke { name: name.into(), arguments: values(arguments) }).unwrap();
            history.add(1, 1, Phase::Ok(values(results))).unwrap();
        };
        for value in 1..=20 {
            add("put", &[7, value], &[]);
            add("put", &[8, value], &[]);
        }
        add("get", &[7], &[19]);
        let Verdict::Violated(why) = check_at(&history, Level::Linearizable, Budget { steps: 100_000 })
        else {
            panic!("the read is stale");
        };
        let times: Vec<Duration> = (1..=82).map(Duration::from_secs).collect();
        let Timeline { operations, total } = Timeline::of(&history, &why, &times);
        let (marked, others): (Vec<_>, Vec<_>) = operations.iter().partition(|one| one.is_conflicting);
        let texts: Vec<&str> = marked.iter().map(|one| one.text.as_str()).collect();
        assert_eq!(texts, ["put(7, 19) -> ok", "put(7, 20) -> ok", "get(7) -> 19"]);
        assert_eq!(marked[2].answered, Some(Moment { at: Duration::from_secs(82), order: 82 }));
        let texts: Vec<&str> = others.iter().map(|one| one.text.as_str()).collect();
        assert_eq!(texts, Vec::from_iter((13..=18).map(|value| format!("put(7, {value}) -> ok"))));
        assert_eq!(total, 41);
    }

    #[test]
    fn a_transaction_that_failed_has_an_end() {
        let mut history = History::new(Model::Append);
        let steps = |text: &str| vec![text.as_bytes().into()];
        let invoke = |text: &str| Phase::Invoke { name: "txn".into(), arguments: steps(text) };
        history.add(1, 1, invoke("l6:append1:xi1ee")).unwrap();
        history.add(1, 1, Phase::Fail).unwrap();
        history.add(2, 1, invoke("l4:read1:xe")).unwrap();
        history.add(2, 1, Phase::Ok(steps("l4:read1:xli1eee"))).unwrap();
        let Verdict::Violated(why) = check_at(&history, Level::Serializable, Budget { steps: 1000 }) else {
            panic!("the second transaction read an aborted write");
        };
        let Timeline { operations, total } = Timeline::of(&history, &why, &[Duration::ZERO; 4]);
        let ends = Vec::from_iter(operations.iter().map(|one| one.answered.map(|moment| moment.order)));
        assert_eq!((ends, total), (vec![Some(2), Some(4)], 2));
    }
}
