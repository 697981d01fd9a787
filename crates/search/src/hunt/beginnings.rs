//! The checkpoints that a hunt keeps, and the one from which a run can begin. They save time and change no result.

use std::collections::VecDeque;

use splay_engines::sim::fork::available_memory;
use splay_model::scenario::FaultPlan;

use super::TestCase;
use super::checkpoint::Checkpoint;

/// Each is a process, and users of shared machines may have few.
const MAX_CHECKPOINTS: usize = 200;

/// Checkpoints take at most one such part of the memory that is available at the start.
const MEMORY_PARTS: u64 = 4;

/// Everything but the faults that decides the beginning of a run.
type Origin = (u64, u32, Option<&'static str>);

pub struct Beginnings {
    /// The one that was used last is at the end.
    kept: VecDeque<(Origin, FaultPlan, Checkpoint)>,
    max_memory: u64,
}

fn describe(case: &TestCase) -> Option<(Origin, FaultPlan)> {
    let plan = FaultPlan::new(&case.script, case.instances, case.script.seed.or(Some(case.seed))).ok()?;
    Some(((case.seed, case.instances, case.latency), plan))
}

impl Beginnings {
    pub fn new() -> Beginnings {
        Beginnings { kept: VecDeque::new(), max_memory: available_memory() / MEMORY_PARTS }
    }

    /// Keeps the checkpoints of a run whose aims have become rules.
    pub fn keep(&mut self, case: &TestCase, checkpoints: Vec<Checkpoint>) {
        let Some((origin, plan)) = describe(case) else {
            return checkpoints.into_iter().for_each(Checkpoint::discard);
        };
        self.kept.extend(checkpoints.into_iter().map(|checkpoint| (origin, plan.clone(), checkpoint)));
        while (self.kept.len() > MAX_CHECKPOINTS || self.memory() > self.max_memory)
            && let Some((.., oldest)) = self.kept.pop_front()
        {
            oldest.discard();
        }
    }

    fn memory(&self) -> u64 {
        self.kept.iter().map(|(.., checkpoint)| checkpoint.memory).sum()
    }

    /// The latest checkpoint before the first difference between its run and this one.
    pub fn find(&mut self, case: &TestCase) -> Option<Checkpoint> {
        let (origin, plan) = describe(case).filter(|_| case.aims.is_empty())?;
        let fitting = self.kept.iter().enumerate().filter(|(_, (other_origin, other, checkpoint))| {
            *other_origin == origin
                && checkpoint.at.as_millis() < case.limit.as_millis()
                && plan.first_difference(other).is_none_or(|at| checkpoint.at <= at)
        });
        let (index, _) = fitting.max_by_key(|(_, (.., checkpoint))| checkpoint.at)?;
        let used = self.kept.remove(index)?;
        let checkpoint = used.2.clone();
        self.kept.push_back(used);
        Some(checkpoint)
    }
}
