//! Random histories: those of a correct store, and others, which a search of all orders judges too.

use splay_history::{History, Model, Phase, Value};

use super::{Random, State, by_definition, is_fine, value};

/// Events of clients, in the order of time.
pub type Events = Vec<(u32, Phase)>;

pub fn history(model: Model, events: &Events) -> History {
    let mut history = History::new(model);
    for (client, phase) in events {
        history.add(*client, 0, phase.clone()).unwrap();
    }
    history
}

/// A pending operation: its name, arguments, and results once it has taken effect.
struct Open {
    name: &'static str,
    arguments: Vec<Value>,
    results: Option<Vec<Value>>,
}

/// What a store does in a history.
pub struct Plan {
    pub clients: usize,
    pub operations: usize,
    /// One in this many operations ends without a result; 0: none.
    pub unknown: usize,
    /// Whether values are written again.
    pub repeats: bool,
}

/// The events of random clients of a correct store.
pub fn honest(model: Model, plan: &Plan, random: &mut Random) -> Events {
    let (mut events, mut state) = (Events::new(), State::new());
    let mut open: Vec<Option<Open>> = (0..plan.clients).map(|_| None).collect();
    let mut begun = 0;
    while begun < plan.operations || open.iter().any(Option::is_some) {
        let client = random.below(plan.clients);
        match open[client].take() {
            None if begun < plan.operations => {
                begun += 1;
                let fresh = if plan.repeats { random.below(3) } else { begun };
                let (name, arguments) = operation(model, fresh, random);
                events.push((
                    client as u32,
                    Phase::Invoke { name: name.to_owned(), arguments: arguments.clone() },
                ));
                open[client] = Some(Open { name, arguments, results: None });
            }
            None => {}
            Some(Open { results: Some(results), .. }) => events.push((client as u32, Phase::Ok(results))),
            Some(one) if plan.unknown > 0 && random.below(plan.unknown) == 0 => {
                // It may have taken effect, or is known to have failed.
                let phase = match random.below(3) {
                    0 => Phase::Fail,
                    1 => Phase::Info,
                    _ => {
                        perform(model, &one, &mut state);
                        Phase::Info
                    }
                };
                events.push((client as u32, phase));
            }
            Some(one) => {
                let results = perform(model, &one, &mut state);
                open[client] = Some(Open { results: Some(results), ..one });
            }
        }
    }
    events
}

fn operation(model: Model, fresh: usize, random: &mut Random) -> (&'static str, Vec<Value>) {
    let new = value(&fresh.to_string());
    let old = value(&random.below(fresh + 1).to_string());
    let key = value(["x", "y", "z"][random.below(3)]);
    match (model, random.below(6)) {
        (Model::Register, 0..=1) => ("write", vec![new]),
        (Model::Register, 2) => ("cas", vec![old, new]),
        (Model::Register, _) => ("read", vec![]),
        (Model::Map, 0..=1) => ("put", vec![key, new]),
        (Model::Map, 2) => ("cas", vec![key, old, new]),
        (Model::Map, 3) => ("delete", vec![key]),
        (Model::Map, _) => ("get", vec![key]),
        (Model::Set, 0..=2) => ("add", vec![new]),
        (Model::Set, 3) => (["remove", "contains"][random.below(2)], vec![old]),
        (Model::Set, _) => ("read", vec![]),
        (Model::Queue, 0..=2) => ("enqueue", vec![new]),
        (Model::Queue, _) => ("dequeue", vec![]),
        (Model::Append | Model::Registers, _) => {
            let change = if model == Model::Append { "append" } else { "write" };
            let steps = (0..=random.below(3)).map(|index| {
                let key = ["x", "y", "z"][random.below(3)];
                match random.below(2) {
                    0 => value(&format!("[read;{key}]")),
                    _ => value(&format!("[{change};{key};{}]", 10 * fresh + index)),
                }
            });
            ("txn", steps.collect())
        }
    }
}

/// Executes an operation, and returns its results.
fn perform(model: Model, Open { name, arguments, .. }: &Open, state: &mut State) -> Vec<Value> {
    let text = |index: usize| crate::text(&arguments[index]);
    let key = if model == Model::Map { text(0) } else { String::new() };
    let last = || text(arguments.len() - 1);
    let held = state.entry(key).or_default();
    let truth = |truth: bool| vec![value(if truth { "true" } else { "false" })];
    match *name {
        "read" if model == Model::Set => return vec![value(&format!("[{}]", held.join(";")))],
        "read" | "get" => return vec![value(held.first().map_or("nil", String::as_str))],
        "write" | "put" => *held = vec![last()],
        "delete" => held.clear(),
        "cas" => {
            let is_same = held.first() == Some(&text(arguments.len() - 2));
            if is_same {
                *held = vec![last()];
            }
            return truth(is_same);
        }
        "add" if !held.contains(&last()) => held.push(last()),
        "add" => {}
        "remove" => held.retain(|element| *element != last()),
        "contains" => return truth(held.contains(&last())),
        "enqueue" => held.push(last()),
        "dequeue" => {
            return vec![value(&if held.is_empty() { "nil".to_owned() } else { held.remove(0) })];
        }
        _ => {
            let steps = arguments.iter().map(|step| {
                let step = crate::text(step);
                let words: Vec<&str> = step.trim_matches(['{', '}']).split(", ").collect();
                let held = state.entry(words[1].to_owned()).or_default();
                match (words[0], model) {
                    ("append", _) => held.push(words[2].to_owned()),
                    ("write", _) => *held = vec![words[2].to_owned()],
                    (_, Model::Append) => return list(&["read", words[1]], &format!("[{}]", held.join(";"))),
                    _ => return value(&format!("[read;{};{}]", words[1], held.join(";")).replace(";]", "]")),
                }
                value(&format!("[{}]", words.join(";")))
            });
            return steps.collect();
        }
    }
    Vec::new()
}

/// A list of words, and of another list.
fn list(words: &[&str], last: &str) -> Value {
    let words: Vec<u8> = words.iter().flat_map(|word| value(word).to_vec()).collect();
    [&b"l"[..], &words, &value(last), b"e"].concat().into()
}

/// Replaces the result of an operation by that of another one of the same kind.
pub fn falsify(events: &mut Events, random: &mut Random) {
    let answers: Vec<usize> = (0..events.len())
        .filter(|&at| matches!(&events[at].1, Phase::Ok(results) if !results.is_empty()))
        .collect();
    if answers.is_empty() {
        return;
    }
    let pick = |random: &mut Random| answers[random.below(answers.len())];
    let (at, other) = (pick(random), pick(random));
    let Phase::Ok(from) = events[other].1.clone() else { return };
    let Phase::Ok(to) = &mut events[at].1 else { return };
    // A read of a transaction gets what another one returned for its key.
    let is_read = |step: &Value| step.starts_with(b"l4:read");
    if to.iter().any(is_read) || from.iter().any(is_read) {
        for step in to.iter_mut().filter(|step| is_read(step)) {
            if let Some(other) = from.iter().find(|other| is_read(other) && other[..10] == step[..10]) {
                step.clone_from(other);
            }
        }
    } else if !to[0].starts_with(b"l5:write") && !to[0].starts_with(b"l6:append") && from.len() == to.len() {
        let is_truth = |value: &Value| matches!(&value[..], b"t" | b"f");
        let is_list = |value: &Value| value.starts_with(b"l");
        if is_truth(&from[0]) == is_truth(&to[0]) && is_list(&from[0]) == is_list(&to[0]) {
            *to = from;
        }
    }
}

const MODELS: [Model; 6] =
    [Model::Register, Model::Map, Model::Set, Model::Queue, Model::Append, Model::Registers];

#[test]
#[ignore = "full tier: slow"]
fn verdicts_are_those_of_the_definition() {
    for model in MODELS {
        let mut counts = [0, 0];
        for seed in 0..4000 {
            let mut random = Random(seed);
            let plan = Plan {
                clients: 2 + random.below(3),
                operations: 3 + random.below(5),
                unknown: [0, 4, 8][random.below(3)],
                repeats: random.below(3) == 0,
            };
            let mut events = honest(model, &plan, &mut random);
            for _ in 0..random.below(5) {
                falsify(&mut events, &mut random);
            }
            let history = history(model, &events);
            let expected = by_definition(&history);
            assert_eq!(is_fine(&history), expected, "{model:?}, seed {seed}: {}", told(&history));
            counts[usize::from(expected)] += 1;
        }
        assert!(counts.iter().all(|count| *count > 150), "{model:?}: {counts:?} wrong and right histories");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn histories_of_a_correct_store_pass() {
    for model in MODELS {
        for seed in 0..100 {
            let mut random = Random(seed);
            let plan = Plan { clients: 6, operations: 150, unknown: 40, repeats: false };
            let history = history(model, &honest(model, &plan, &mut random));
            assert!(is_fine(&history), "{model:?}, seed {seed}");
        }
    }
}

fn told(history: &History) -> String {
    let lines = history.operations().map(|operation| format!("\n{operation:?}"));
    lines.map(|line| line.replace(", ", " ")).collect()
}
