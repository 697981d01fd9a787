//! Session order: an operation precedes those of its session that begin after it has succeeded.
//!
//! That's a partial order, because a client can have several operations under way, and one with an unknown outcome may take effect
//! at any later time. So each session is split into chains, which are totally ordered.

use rustc_hash::FxHashMap;

use super::Steps;
use crate::Operation;
use crate::search::OutOfBudget;

pub(super) struct Sessions {
    /// For each operation, those that directly precede it.
    pub(super) previous: Vec<Vec<usize>>,
    pub(super) chains: Vec<Vec<usize>>,
}

#[derive(Default)]
struct Session {
    /// The operations that have succeeded, and don't precede another one that has.
    latest: Vec<usize>,
    /// The chains whose last operation has succeeded.
    idle_chains: Vec<usize>,
}

impl Sessions {
    /// Operations that are `None` don't take part.
    pub(super) fn new(operations: &[Option<&Operation>], steps: &mut Steps) -> Result<Sessions, OutOfBudget> {
        let mut events = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            let Some(operation) = operation else { continue };
            events.push((operation.called, index, *operation));
            events.extend(operation.answered.map(|at| (at, index, *operation)));
        }
        events.sort_unstable_by_key(|(at, ..)| *at);
        let mut order = Sessions { previous: vec![Vec::new(); operations.len()], chains: Vec::new() };
        let mut chain_of = vec![0; operations.len()];
        let mut sessions: FxHashMap<u32, Session> = FxHashMap::default();
        for (at, index, operation) in events {
            let session = sessions.entry(operation.session).or_default();
            if at == operation.called {
                steps.spend(session.latest.len())?;
                order.previous[index].clone_from(&session.latest);
                chain_of[index] = session.idle_chains.pop().unwrap_or_else(|| {
                    order.chains.push(Vec::new());
                    order.chains.len() - 1
                });
                order.chains[chain_of[index]].push(index);
            } else {
                let overlaps = |other: &usize| {
                    operations[*other].is_some_and(|other| other.answered > Some(operation.called))
                };
                let superseded = session.latest.partition_point(|other| !overlaps(other));
                session.latest.drain(..superseded);
                session.latest.push(index);
                session.idle_chains.push(chain_of[index]);
            }
        }
        Ok(order)
    }
}
