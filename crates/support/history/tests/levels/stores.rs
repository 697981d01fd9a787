//! Long histories of stores that give exactly one level. They must be decided within the default `--check-time`.

use std::collections::BTreeMap;

use splay_history::Level::{self, *};
use splay_history::{Budget, History, Model, Phase, Verdict, check_at, stronger_level_broken};

use crate::Random;
use crate::transactions::steps;

const BUDGET: Budget = Budget { steps: 5_000_000 };
const SESSIONS: usize = 30;

/// A store that keeps every version, and gives transactions old snapshots.
struct Store {
    level: Level,
    /// For each key, the commit number and the value of each version.
    versions: BTreeMap<usize, Vec<(usize, usize)>>,
    commits: usize,
}

struct Open {
    snapshot: usize,
    /// Each step's key, and the value that it writes.
    plan: Vec<(usize, Option<usize>)>,
}

impl Store {
    /// Returns the steps with their results, unless the transaction aborts.
    fn commit(&mut self, model: Model, open: &Open) -> Option<Vec<String>> {
        let is_writer = open.plan.iter().any(|(_, value)| value.is_some());
        let conflicts = |(key, value): &(usize, Option<usize>)| {
            let is_checked =
                if self.level == StrongSessionSerializable { is_writer } else { value.is_some() };
            is_checked && self.versions.get(key).is_some_and(|all| all[all.len() - 1].0 > open.snapshot)
        };
        if self.level != Causal && open.plan.iter().any(conflicts) {
            return None;
        }
        self.commits += 1;
        let mut results = Vec::new();
        for (key, value) in &open.plan {
            let Some(value) = value else {
                let all = self.versions.get(key).into_iter().flatten();
                let visible = all.filter(|(at, _)| *at <= open.snapshot || *at == self.commits);
                let values: Vec<String> = visible.map(|(_, value)| format!(" {value}")).collect();
                let first = if model == Model::Append { 0 } else { values.len().saturating_sub(1) };
                results.push(format!("read {key}{}", values[first..].concat()));
                continue;
            };
            self.versions.entry(*key).or_default().push((self.commits, *value));
            results.push(describe(model, &(*key, Some(*value))));
        }
        Some(results)
    }
}

fn describe(model: Model, (key, value): &(usize, Option<usize>)) -> String {
    let action = if model == Model::Append { "append" } else { "write" };
    value.map_or(format!("read {key}"), |value| format!("{action} {key} {value}"))
}

/// With `is_forgetful`, the store ignores sessions for a while in the middle of the run.
fn record(model: Model, level: Level, transactions: usize, is_forgetful: bool) -> History {
    let (mut history, mut random) = (History::new(model), Random(transactions as u64));
    let mut store = Store { level, versions: BTreeMap::new(), commits: 0 };
    let mut open: Vec<Option<Open>> = (0..SESSIONS).map(|_| None).collect();
    let mut seen = [0; SESSIONS];
    // Answers take a while, so their order isn't the order of the commits.
    let mut answers: Vec<Option<Phase>> = vec![None; SESSIONS];
    for number in 0..3 * transactions {
        let session = random.below(SESSIONS);
        if let Some(answer) = answers[session].take() {
            history.add(session as u32, 0, answer).unwrap();
            continue;
        }
        let Some(finished) = open[session].take() else {
            let step = |index| {
                (number / 75 + random.below(60), (random.below(2) == 0).then_some(4 * number + index))
            };
            let plan: Vec<_> = (0..1 + number % 4).map(step).collect();
            let text = plan.iter().map(|step| describe(model, step)).collect::<Vec<_>>().join(", ");
            history
                .add(
                    session as u32,
                    0,
                    Phase::Invoke { name: "txn".into(), arguments: steps(model, &text, false) },
                )
                .unwrap();
            let snapshot = match number.checked_sub(transactions) {
                Some(0..900) if is_forgetful => store.commits - 100,
                _ => store.commits.saturating_sub(random.below(10)).max(seen[session]),
            };
            open[session] = Some(Open { snapshot, plan });
            continue;
        };
        let results = store.commit(model, &finished);
        let end = match results {
            _ if random.below(50) == 0 => Phase::Info,
            Some(results) => Phase::Ok(steps(model, &results.join(", "), true)),
            None => Phase::Fail,
        };
        seen[session] = store.commits;
        answers[session] = Some(end);
    }
    history
}

#[test]
#[ignore = "full tier: slow"]
fn a_store_satisfies_its_level_and_breaks_the_next_one() {
    let session_guarantees = [ReadYourWrites, MonotonicReads, MonotonicWrites, WritesFollowReads];
    for model in [Model::Append, Model::Registers] {
        for (level, weaker, broken) in [
            (StrongSessionSerializable, &[Serializable, SnapshotIsolation][..], Linearizable),
            (StrongSessionSnapshotIsolation, &[SnapshotIsolation, ReadCommitted], StrongSessionSerializable),
            (Causal, &session_guarantees, StrongSessionSnapshotIsolation),
        ] {
            let history = record(model, level, 5_000, false);
            for &level in weaker.iter().chain([&level]) {
                assert_eq!(check_at(&history, level, BUDGET), Verdict::Holds, "{model:?} at {level:?}");
            }
            assert_eq!(stronger_level_broken(&history, level, true), Some(broken), "{model:?}, {level:?}");
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_violation_in_a_long_history_is_reduced_to_a_few_operations() {
    for model in [Model::Append, Model::Registers] {
        let forgetful = record(model, StrongSessionSerializable, 5_000, true);
        let [isolated, causal] =
            [StrongSessionSnapshotIsolation, Causal].map(|level| record(model, level, 5_000, false));
        for (history, level) in [
            (&forgetful, StrongSessionSerializable),
            (&forgetful, StrongSessionSnapshotIsolation),
            (&forgetful, Causal),
            (&isolated, Serializable),
            (&causal, StrongSessionSnapshotIsolation),
        ] {
            let verdict = check_at(history, level, BUDGET);
            let Verdict::Violated(why) = verdict else { panic!("{model:?} at {level:?}: {verdict:?}") };
            assert!((2..=12).contains(&why.contradiction.len()), "{model:?} at {level:?}: {:?}", why.reasons);
        }
    }
}

#[test]
fn a_search_that_runs_out_of_steps_is_undecided() {
    // Every read has a hundred possible writers, and none of them fits.
    let mut history = History::new(Model::Registers);
    for text in ["write x 1", "write x 2", "read x 1"].iter().cycle().take(300) {
        history
            .add(1, 0, Phase::Invoke { name: "txn".into(), arguments: steps(Model::Registers, text, false) })
            .unwrap();
        history.add(1, 0, Phase::Ok(steps(Model::Registers, text, true))).unwrap();
    }
    assert_eq!(check_at(&history, Causal, Budget { steps: 100 }), Verdict::Undecided);
}
