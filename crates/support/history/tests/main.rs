//! Verdicts about histories.

mod anomalies;
mod files;
mod foreign;
mod large;
mod levels;
mod random;
mod transactions;
mod verdicts;

use std::collections::BTreeMap;

use splay_history::{Budget, History, Model, Operation, Outcome, Phase, Value, Verdict, check};

/// A value in its encoding: `nil`, `true`, `7`, `word` or `[1;2]`.
pub fn value(text: &str) -> Value {
    let text = match text {
        "nil" => String::new(),
        "true" => "t".to_owned(),
        "false" => "f".to_owned(),
        _ => match (text.strip_prefix('['), text.parse::<i64>()) {
            (Some(items), _) => {
                let items = items.trim_end_matches(']').split(';').filter(|item| !item.is_empty());
                let items: Vec<Value> = items.map(value).collect();
                return [&b"l"[..], &items.concat(), b"e"].concat().into();
            }
            (None, Ok(_)) => format!("i{text}e"),
            (None, Err(_)) => format!("{}:{text}", text.len()),
        },
    };
    text.into_bytes().into()
}

/// Numbers below a bound, from a seed.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }
}

/// Whether the check finds that some order explains a history. It must decide.
pub fn is_fine(history: &History) -> bool {
    match check(history, Budget::default()) {
        Verdict::Holds => true,
        Verdict::Violated(_) => false,
        Verdict::Undecided => panic!("undecided"),
    }
}

/// All objects, by key. A register has one value at most, a set its sorted elements.
type State = BTreeMap<String, Vec<String>>;

/// The definition, evaluated directly: whether some order of all ended operations, and of any of those without an end,
/// explains all results. Each operation takes effect between its call and its answer.
pub fn by_definition(history: &History) -> bool {
    fn search(model: Model, left: &[&Operation], state: &State) -> bool {
        if left.iter().all(|operation| operation.outcome == Outcome::Unknown) {
            return true;
        }
        let first_answer = left.iter().filter_map(|operation| operation.answered).min().unwrap_or(u64::MAX);
        left.iter().enumerate().filter(|(_, operation)| operation.called < first_answer).any(
            |(at, operation)| {
                let mut state = state.clone();
                let rest: Vec<_> =
                    left.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, one)| *one).collect();
                explains(model, operation, &mut state) && search(model, &rest, &state)
            },
        )
    }
    search(history.model(), &history.operations().collect::<Vec<_>>(), &State::new())
}

/// A value without quotes, and without spaces inside its braces.
pub fn text(value: &[u8]) -> String {
    splay_history::show(value).replace('"', "").replace("{ ", "{").replace(" }", "}")
}

/// Applies an operation; false: it cannot have had its result.
fn explains(model: Model, operation: &Operation, state: &mut State) -> bool {
    let results = match &operation.outcome {
        Outcome::Ok(results) => Some(results),
        _ => None,
    };
    let arguments: Vec<String> = operation.arguments.iter().map(|value| text(value)).collect();
    let returned = |expected: String| {
        results
            .is_none_or(|results| results.first().map_or("nil".to_owned(), |value| text(value)) == expected)
    };
    let confirmed =
        |expected: bool| results.is_none_or(|results| results.is_empty()) || returned(expected.to_string());
    let (key, values) = match model {
        Model::Map => (arguments[0].clone(), &arguments[1..]),
        _ => (String::new(), &arguments[..]),
    };
    if operation.kind.name() == "txn" {
        let steps = results.filter(|results| !results.is_empty()).unwrap_or(&operation.arguments);
        return steps.iter().all(|step| {
            let step = text(step);
            let step = step.trim_start_matches('{').strip_suffix('}').unwrap();
            let (action, rest) = step.split_once(", ").unwrap();
            let (key, value) = rest.split_once(", ").unwrap_or((rest, "nil"));
            let held = state.entry(key.to_owned()).or_default();
            match (action, model) {
                ("append", _) => held.push(value.to_owned()),
                ("write", _) => *held = vec![value.to_owned()],
                (_, Model::Append) => {
                    let value = if value == "nil" { "{}" } else { value };
                    return results.is_none() || format!("{{{}}}", held.join(", ")) == value;
                }
                _ => return results.is_none() || held.first().map_or("nil", String::as_str) == value,
            }
            true
        });
    }
    let held = state.entry(key).or_default();
    let current = held.first().cloned().unwrap_or("nil".to_owned());
    let mut set =
        |value: &String| *held = Some(value.clone()).into_iter().filter(|value| value != "nil").collect();
    match operation.kind.name() {
        "read" if model == Model::Set => {
            let mut seen: Vec<String> = match results.and_then(|results| results.first()) {
                Some(list) => text(list).trim_matches(['{', '}']).split(", ").map(str::to_owned).collect(),
                None => return true,
            };
            seen.retain(|element| !element.is_empty());
            seen.sort();
            seen == *held
        }
        "read" | "get" => returned(current),
        "write" | "put" => {
            set(&values[0]);
            true
        }
        "delete" => {
            held.clear();
            true
        }
        "cas" => {
            let is_same = current == values[0];
            if is_same {
                set(&values[1]);
            }
            confirmed(is_same)
        }
        "contains" => confirmed(held.contains(&values[0])),
        "add" => {
            if !held.contains(&values[0]) {
                held.push(values[0].clone());
                held.sort();
            }
            true
        }
        "remove" => {
            held.retain(|element| *element != values[0]);
            true
        }
        "enqueue" => {
            held.push(values[0].clone());
            true
        }
        _ => {
            if !held.is_empty() {
                held.remove(0);
            }
            returned(current)
        }
    }
}

/// Adds the call of an operation.
pub fn call(history: &mut History, client: u32, name: &str, arguments: Vec<Value>) {
    history.add(client, 0, Phase::Invoke { name: name.to_owned(), arguments }).unwrap();
}
