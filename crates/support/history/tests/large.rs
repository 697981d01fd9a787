//! Long histories, with and without a stale read. A test fails if the time of the check grows with the number of orders.

use splay_history::{Budget, Model, Phase, Verdict, check};

use super::random::{Events, Plan, history, honest};
use super::{Random, value};

const BUDGET: Budget = Budget { steps: 5_000_000 };

#[test]
#[ignore = "full tier: slow"]
fn long_histories_are_checked_soon() {
    for model in [Model::Register, Model::Map, Model::Queue, Model::Append, Model::Registers] {
        // Each read of a list returns all that was appended before.
        let operations = if model == Model::Append { 2_000 } else { 10_000 };
        let plan = Plan { clients: 8, operations, unknown: 0, repeats: false };
        let events = honest(model, &plan, &mut Random(7));
        assert_eq!(check(&history(model, &events), BUDGET), Verdict::Holds, "{model:?}");
    }
}

/// Lets a client read a value that was replaced long ago.
fn add_stale_read(events: &mut Events) {
    let is_write = |phase: &Phase| matches!(phase, Phase::Invoke { name, .. } if name == "write");
    let from = events.len() / 3;
    let old = events[from..].iter().find_map(|(_, phase)| match phase {
        Phase::Invoke { arguments, .. } if is_write(phase) => Some(arguments[0].clone()),
        _ => None,
    });
    let read = Phase::Invoke { name: "read".into(), arguments: vec![] };
    let at = events.len() * 2 / 3;
    let stale = [(99, read), (99, Phase::Ok(vec![old.unwrap()]))];
    events.splice(at..at, stale);
}

#[test]
fn a_stale_read_is_found_in_a_long_history() {
    for (clients, operations) in [(12, 1_000), (8, 10_000), (30, 30_000)] {
        let mut events = Events::new();
        let (mut random, mut open, mut held) = (Random(3), vec![None; clients], value("nil"));
        for number in 0..operations * 3 {
            let client = random.below(clients);
            match open[client].take() {
                None if random.below(3) == 0 => {
                    let new = value(&number.to_string());
                    events.push((
                        client as u32,
                        Phase::Invoke { name: "write".into(), arguments: vec![new.clone()] },
                    ));
                    held = new;
                    open[client] = Some(vec![]);
                }
                None => {
                    events.push((client as u32, Phase::Invoke { name: "read".into(), arguments: vec![] }));
                    open[client] = Some(vec![held.clone()]);
                }
                Some(results) => events.push((client as u32, Phase::Ok(results))),
            }
        }
        assert_eq!(check(&history(Model::Register, &events), BUDGET), Verdict::Holds);
        add_stale_read(&mut events);
        let Verdict::Violated(found) = check(&history(Model::Register, &events), BUDGET) else {
            panic!("{clients} clients: not found")
        };
        assert!((2..=4).contains(&found.contradiction.len()), "{found:#?}");
    }
}

#[test]
fn a_lost_element_is_found_in_a_long_history() {
    let plan = Plan { clients: 12, operations: 5_000, unknown: 50, repeats: false };
    let mut events: Events = Vec::new();
    let mut random = Random(5);
    let mut open: Vec<Option<usize>> = vec![None; plan.clients];
    for number in 0..plan.operations {
        let client = random.below(plan.clients);
        match open[client].take() {
            None => {
                let arguments = vec![value(&number.to_string())];
                events.push((client as u32, Phase::Invoke { name: "add".into(), arguments }));
                open[client] = Some(number);
            }
            Some(_) => events.push((client as u32, Phase::Ok(vec![]))),
        }
    }
    let added: Vec<String> = events
        .iter()
        .filter_map(|(_, phase)| match phase {
            Phase::Invoke { arguments, .. } => Some(splay_history::show(&arguments[0])),
            _ => None,
        })
        .collect();
    let read = |elements: &[String]| {
        let mut events = events.clone();
        events.push((99, Phase::Invoke { name: "read".into(), arguments: vec![] }));
        events.push((99, Phase::Ok(vec![value(&format!("[{}]", elements.join(";")))])));
        check(&history(Model::Set, &events), BUDGET)
    };
    assert_eq!(read(&added), Verdict::Holds);
    let Verdict::Violated(found) = read(&added[1..]) else { panic!("an element is lost") };
    let names: Vec<&str> = found.contradiction.iter().map(|operation| operation.kind.name()).collect();
    assert_eq!(names, ["add", "read"]);
}

#[test]
fn a_budget_is_kept() {
    let plan = Plan { clients: 8, operations: 1_000, unknown: 0, repeats: true };
    let events = honest(Model::Register, &plan, &mut Random(3));
    assert_eq!(check(&history(Model::Register, &events), Budget { steps: 100 }), Verdict::Undecided);
}
