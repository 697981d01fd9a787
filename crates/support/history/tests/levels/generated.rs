//! Compares the checker with the definitions, on small histories of a store that shows each read an arbitrary set of writes.
//! Set `SPLAY_HISTORY_SEED=N` to try other histories.

use splay_history::{
    Budget, History, Level, Model, Phase, Value, Verdict, check_at, jepsen, stronger_level_broken,
};

use super::definitions::{Contents, End, Step, Transaction, holds};
use crate::{Random, value};

const MODELS: [Model; 4] = [Model::Register, Model::Map, Model::Append, Model::Registers];

fn draw_steps(
    model: Model,
    keys: usize,
    fresh: &mut dyn FnMut(&mut Random) -> u32,
    random: &mut Random,
) -> Vec<Step> {
    let is_transaction = matches!(model, Model::Append | Model::Registers);
    let count = if is_transaction { 1 + random.below(3) } else { 1 };
    let mut steps = Vec::new();
    for _ in 0..count {
        let key = if model == Model::Register { 0 } else { random.below(keys) };
        match (model, random.below(16)) {
            (_, 0..=7) => steps.push(Step::Read(key, Vec::new())),
            (Model::Append, _) => steps.push(Step::Append(key, fresh(random))),
            (Model::Map, 8) => steps.push(Step::Write(key, Vec::new())),
            (Model::Map | Model::Register, 9 | 10) => {
                steps.extend([Step::Matches(key, Vec::new()), Step::Write(key, vec![fresh(random)])]);
            }
            _ => steps.push(Step::Write(key, vec![fresh(random)])),
        }
    }
    steps
}

/// The transactions that one of them sees, in the order in which their writes apply.
fn draw_view(at: usize, all: &[Transaction], random: &mut Random) -> Vec<usize> {
    let mut view: Vec<usize> = match random.below(12) {
        0..3 => (0..at).collect(),
        3..6 => (0..random.below(at + 1)).collect(),
        6 => (0..all.len()).filter(|other| *other != at && random.below(2) == 0).collect(),
        _ => (0..at).filter(|_| random.below(3) > 0).collect(),
    };
    view.retain(|&other| all[other].end != End::Aborted || random.below(6) == 0);
    if view.len() > 1 && random.below(4) == 0 {
        let other = random.below(view.len());
        view.swap(0, other);
    }
    view
}

fn draw(model: Model, has_repeats: bool, random: &mut Random) -> Vec<Transaction> {
    let (sessions, keys) = (1 + random.below(3), 1 + random.below(3).min(1) + random.below(8) / 7);
    let mut counter = 0;
    let mut fresh = |random: &mut Random| {
        counter += 1;
        if has_repeats { 1 + random.below(2) as u32 } else { counter }
    };
    let mut all: Vec<Transaction> = Vec::new();
    for at in 0..3 + random.below(4) {
        all.push(Transaction {
            session: random.below(sessions) as u32,
            began: 10 * at,
            ended: 10 * (at + [0, 0, 0, 0, 1, 2][random.below(6)]) + 1 + at,
            end: [End::Aborted, End::Unknown, End::Unknown]
                .get(random.below(16))
                .copied()
                .unwrap_or(End::Committed),
            steps: draw_steps(model, keys, &mut fresh, random),
        });
    }
    for at in 0..all.len() {
        let mut view = draw_view(at, &all, random);
        for index in 0..all[at].steps.len() {
            if random.below(8) == 0 {
                view = draw_view(at, &all, random);
            }
            let (key, mut contents) = (all[at].steps[index].key(), Contents::new());
            for step in view.iter().flat_map(|&other| &all[other].steps).chain(&all[at].steps[..index]) {
                if random.below(60) > 0 {
                    step.apply(key, &mut contents);
                }
            }
            let is_committed = all[at].end == End::Committed;
            match &mut all[at].steps[..] {
                [Step::Matches(..), _] if is_committed && random.below(3) == 0 => {
                    all[at].steps = vec![Step::Differs(key, vec![1 + random.below(2) as u32])];
                    break;
                }
                steps => {
                    if let Step::Read(_, result) | Step::Matches(_, result) = &mut steps[index] {
                        *result = contents;
                    }
                }
            }
        }
    }
    all
}

/// An operation's name, arguments and results.
fn encode(model: Model, steps: &[Step]) -> (&'static str, Vec<Value>, Vec<Value>) {
    let number = |number: u32| value(&number.to_string());
    let single = |contents: &Contents| contents.first().map_or(value("nil"), |first| number(*first));
    let list = |items: &[Value]| -> Value { [&b"l"[..], &items.concat(), b"e"].concat().into() };
    let key = |step: &Step| value(&format!("k{}", step.key()));
    if matches!(model, Model::Append | Model::Registers) {
        let encode = |step: &Step, has_result: bool| match step {
            Step::Read(..) if !has_result => list(&[value("read"), key(step)]),
            Step::Read(_, all) if model == Model::Append => {
                list(&[value("read"), key(step), list(&all.iter().copied().map(number).collect::<Vec<_>>())])
            }
            Step::Read(_, result) => list(&[value("read"), key(step), single(result)]),
            Step::Write(_, new) => list(&[value("write"), key(step), single(new)]),
            Step::Append(_, new) => list(&[value("append"), key(step), number(*new)]),
            _ => unreachable!("transactions don't compare"),
        };
        let all = |has_result| steps.iter().map(|step| encode(step, has_result)).collect();
        return ("txn", all(false), all(true));
    }
    let (names, mut arguments, results) = match steps {
        [Step::Read(_, result)] => (["read", "get"], vec![], vec![single(result)]),
        [Step::Write(_, new)] if new.is_empty() => (["", "delete"], vec![], vec![]),
        [Step::Write(_, new)] => (["write", "put"], vec![single(new)], vec![]),
        [Step::Differs(_, old)] => (["cas"; 2], vec![single(old), number(99)], vec![value("false")]),
        [Step::Matches(_, old), Step::Write(_, new)] => {
            (["cas"; 2], vec![single(old), single(new)], vec![value("true")])
        }
        _ => unreachable!("not an operation"),
    };
    if model == Model::Map {
        arguments.insert(0, key(&steps[0]));
    }
    (names[usize::from(model == Model::Map)], arguments, results)
}

/// Each transaction gets its own client, whose number is its index.
pub fn record(model: Model, all: &[Transaction]) -> History {
    let mut events = Vec::new();
    for (client, one) in (0..).zip(all) {
        let (name, arguments, results) = encode(model, &one.steps);
        events.push((one.began, client, one.session, Phase::Invoke { name: name.to_owned(), arguments }));
        let end = match one.end {
            End::Committed => Phase::Ok(results),
            End::Aborted => Phase::Fail,
            End::Unknown => Phase::Info,
        };
        events.push((one.ended, client, one.session, end));
    }
    events.sort_by_key(|event| event.0);
    let mut history = History::new(model);
    for (_, client, session, phase) in events {
        history.add_in_session(client, session, 0, phase).unwrap();
    }
    history
}

/// Keeps some of the transactions, and forgets whatever they read from the others. Values must be unique.
fn restrict(all: &[Transaction], kept: &[usize], is_lists: bool) -> Vec<Transaction> {
    let removed = (0..all.len()).filter(|at| !kept.contains(at)).flat_map(|at| &all[at].steps);
    let mut gone = Contents::new();
    for step in removed {
        let mut written = Contents::new();
        step.apply(step.key(), &mut written);
        gone.extend(written);
    }
    let mut rest: Vec<Transaction> = kept.iter().map(|&at| all[at].clone()).collect();
    for one in &mut rest {
        one.steps.retain_mut(|step| {
            let (Step::Read(_, result) | Step::Matches(_, result)) = step else { return true };
            let length = result.len();
            result.retain(|element| !gone.contains(element));
            is_lists || result.len() == length
        });
    }
    rest
}

/// Reads an exported history as if each register had started as 0, and each list as [0].
fn start_from_zero(file: &str, is_lists: bool) -> History {
    let (text, initial) = if is_lists {
        (file.replace(r#"",["#, r#"",[0,"#).replace(",]", "]"), "[0]")
    } else {
        (file.replace("null", "0"), "0")
    };
    let options = jepsen::ReadOptions { model: None, initial: Some(initial.to_owned()) };
    jepsen::read(&text, &options).unwrap().history
}

fn compare(seeds: u64) {
    let first: u64 = std::env::var("SPLAY_HISTORY_SEED").map_or(0, |seed| seed.parse().unwrap());
    for model in MODELS {
        let is_lists = model == Model::Append;
        let mut counts = [[0; 2]; Level::ALL.len()];
        for seed in first..first + seeds {
            let has_repeats = seed % 4 == 0;
            let all = draw(model, has_repeats, &mut Random(seed));
            let history = record(model, &all);
            let mut file = Vec::new();
            jepsen::write(&history, Level::default(), &[], &mut file).unwrap();
            let copy = jepsen::read(str::from_utf8(&file).unwrap(), &jepsen::ReadOptions::default())
                .unwrap()
                .history;
            let from_zero = start_from_zero(std::str::from_utf8(&file).unwrap(), is_lists);
            let expected = Level::ALL.map(|level| holds(level.name(), &all, is_lists));
            for (index, level) in Level::ALL.into_iter().enumerate() {
                let case = || format!("{model:?} at {level:?}, SPLAY_HISTORY_SEED={seed}: {all:?}");
                counts[index][usize::from(expected[index])] += 1;
                let of_copy = check_at(&copy, level, Budget::default());
                assert_eq!(of_copy == Verdict::Holds, expected[index], "from a file: {}", case());
                let from_zero = check_at(&from_zero, level, Budget::default());
                assert_eq!(from_zero == Verdict::Holds, expected[index], "from zero: {}", case());
                let why = match check_at(&history, level, Budget::default()) {
                    Verdict::Undecided => panic!("undecided: {}", case()),
                    Verdict::Violated(why) => why,
                    Verdict::Holds => {
                        assert!(expected[index], "missed: {}", case());
                        let broken = stronger_level_broken(&history, level, true);
                        assert!(
                            broken.is_none_or(|broken| !holds(broken.name(), &all, is_lists)),
                            "{}",
                            case()
                        );
                        continue;
                    }
                };
                assert!(!expected[index], "accused: {}\n{why:?}", case());
                if level == Level::Linearizable {
                    continue;
                }
                assert!(why.anomaly.is_some() && !why.reasons.is_empty(), "{}", case());
                let is_ambiguous = |step: &Step| match step {
                    Step::Write(_, new) => new.is_empty(),
                    _ => matches!(step, Step::Differs(..)),
                };
                if has_repeats || all.iter().flat_map(|one| &one.steps).any(is_ambiguous) {
                    continue;
                }
                let kept: Vec<usize> = why.contradiction.iter().map(|one| one.client as usize).collect();
                let holds_for =
                    |kept: &[usize]| holds(level.name(), &restrict(&all, kept, is_lists), is_lists);
                assert!(!holds_for(&kept), "{kept:?} are consistent: {}", case());
                for at in 0..kept.len() {
                    let fewer = [&kept[..at], &kept[at + 1..]].concat();
                    assert!(holds_for(&fewer), "{kept:?} can be reduced: {}", case());
                }
            }
        }
        assert!(counts.iter().flatten().all(|count| *count > seeds / 200), "{model:?}: {counts:?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn every_level_agrees_with_its_definition() {
    compare(300);
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn every_level_agrees_with_its_definition() {
        super::compare(5_000);
    }
}
