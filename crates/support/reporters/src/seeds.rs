//! Notices when many instances draw the same random numbers, because they have passed the same value to
//! `math.randomseed`. Pure.
//!
//! That is usually deliberate, as when every node generates the same data. But nodes that "randomly" choose the same peers or
//! timeouts make a protocol look much worse than it is.

use std::collections::BTreeMap;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_report::{InstanceNumber, ProgramSeed};

/// The last seed of each instance that has one.
#[derive(Debug, Default)]
pub struct ProgramSeeds(BTreeMap<InstanceNumber, ProgramSeed>);

impl ProgramSeeds {
    pub fn add(&mut self, instance: InstanceNumber, seed: ProgramSeed) {
        self.0.insert(instance, seed);
    }

    pub fn departure(&self) -> Option<Departure> {
        let mut users: BTreeMap<u64, usize> = BTreeMap::new();
        for seed in self.0.values() {
            *users.entry(seed.bits).or_default() += 1;
        }
        let shared: Vec<&ProgramSeed> = self.0.values().filter(|seed| users[&seed.bits] > 1).collect();
        // Computed seeds can coincide for a few nodes.
        if shared.is_empty() || 2 * shared.len() < self.0.len() {
            return None;
        }
        let happened =
            format!("with equal seeds, {} instances draw the same random numbers as others", shared.len());
        let departure =
            Departure::note(Cause::Program, happened).although("the program calls `math.randomseed`");
        Some(departure.of_kind(DepartureKind::SameRandomNumbers))
    }
}
