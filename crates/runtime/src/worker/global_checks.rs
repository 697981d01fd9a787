//! Global checks (`check.global`) and observers (`splay.observer`), which see all instances at the same instant.

use std::collections::BTreeMap;
use std::io;

use super::Worker;
use crate::core::rpc::observe::Observation;
use crate::fork::compute_in_copy;
use crate::host::{ETCD_INSTANCE, InstanceNumber};

/// Longest time of a check on states that the run never had, on which it may loop.
const TRIAL_SECONDS: u32 = 5;

/// What an instance exposes; `None`: nothing.
type ExposedState = Option<Vec<u8>>;

/// The exposed states of all live instances.
#[derive(Debug, Default)]
pub(super) struct ExposedStates {
    states: BTreeMap<InstanceNumber, ExposedState>,
    /// Slots that have run, started or ended since the last check.
    stale: Vec<u32>,
    /// Instances that global checks and observers do not see.
    left_out: Vec<InstanceNumber>,
}

impl ExposedStates {
    fn shows(&self, instance: InstanceNumber) -> bool {
        instance != ETCD_INSTANCE && !self.left_out.contains(&instance)
    }
}

impl Worker {
    /// Hides instances from global checks and observers.
    pub fn leave_out_of_checks(&mut self, instances: Vec<InstanceNumber>) {
        self.exposed.left_out = instances;
    }

    /// Notes that an instance may expose another state.
    #[inline]
    pub(super) fn expose_again(&mut self, slot: u32) {
        if self.watch.is_some() {
            self.watch_slot(slot, false);
        }
        if self.totals.collects_states.get() && self.exposed.stale.last() != Some(&slot) {
            self.exposed.stale.push(slot);
        }
    }

    /// Runs the global checks if an exposed state has changed since the last call. Called before time moves on, so no
    /// state that lasts is missed. Only virtual time has common instants.
    pub(super) fn check_changes(&mut self) {
        if self.is_virtual
            && self.totals.collects_states.get()
            && self.expose_changes()
            && self.totals.has_global_checks.get()
        {
            self.check_exposed_states();
        }
    }

    /// Collects the exposed states even if there is no global check.
    pub fn collect_exposed_states(&self) {
        self.totals.collects_states.set(true);
    }

    /// Runs the global checks: a condition may depend on the time too. Returns the state that each live instance
    /// exposes, by number; nothing if nobody collects them.
    pub fn run_global_checks(&mut self) -> Vec<(InstanceNumber, ExposedState)> {
        if !self.totals.collects_states.get() {
            return Vec::new();
        }
        self.expose_changes();
        self.check_exposed_states()
    }

    /// Returns the message with which other states would violate a global check of an instance. The check runs in a copy
    /// of the process, because it may remember what it has seen.
    pub fn try_global_check(
        &self,
        judge: InstanceNumber,
        name: &str,
        states: &[(InstanceNumber, ExposedState)],
    ) -> io::Result<Option<String>> {
        let Some((_, instance)) = self.slot_of(judge) else { return Ok(None) };
        let verdict = || {
            instance.prepare_look();
            instance.run_global_check(states);
            instance.global_violation(name).map_or(Vec::new(), |message| format!("!{message}").into_bytes())
        };
        // SAFETY: an instance and its simulated world belong to this thread.
        let verdict = unsafe { compute_in_copy(TRIAL_SECONDS, verdict) }?;
        Ok(verdict.strip_prefix(b"!").map(|message| String::from_utf8_lossy(message).into_owned()))
    }

    /// Makes the calls of observers, which see all instances at the same instant.
    pub(super) fn answer_observers(&mut self) {
        if self.totals.observations.borrow().is_empty() {
            return;
        }
        for Observation { observer, thread, call, encode } in self.totals.observations.take() {
            let live = self.slots.iter().filter(|slot| self.exposed.shows(slot.number));
            let answers =
                live.filter_map(|slot| Some((slot.number, slot.instance.as_ref()?.observe(&call, encode))));
            let answers = answers.collect();
            let Some(&slot) = self.by_number.get(&observer) else { continue };
            if let Some(instance) = &self.slots[slot as usize].instance {
                instance.give_observed(thread, answers);
                self.queue(slot);
            }
        }
    }

    /// Asks instances that have run for their state. Returns whether one has changed.
    fn expose_changes(&mut self) -> bool {
        if self.exposed.states.is_empty() {
            // The first instance has just declared a check.
            self.exposed.stale = (0..self.slots.len() as u32).collect();
        }
        let mut changed = false;
        for slot in std::mem::take(&mut self.exposed.stale) {
            let slot = &self.slots[slot as usize];
            if !self.exposed.shows(slot.number) {
                continue;
            }
            match slot.instance.as_ref() {
                Some(instance) if instance.is_killed() => {
                    changed |= self.exposed.states.remove(&slot.number).is_some()
                }
                Some(instance) => {
                    let state = instance.exposed_state();
                    let before = self.exposed.states.insert(slot.number, state);
                    let state = &self.exposed.states[&slot.number];
                    if before.as_ref() != Some(state) {
                        instance.context().trace_exposure(state.as_deref());
                        changed = true;
                    }
                }
                // The number may belong to a new instance already.
                None if !self.by_number.contains_key(&slot.number) => {
                    changed |= self.exposed.states.remove(&slot.number).is_some();
                }
                None => {}
            }
        }
        changed
    }

    fn check_exposed_states(&self) -> Vec<(InstanceNumber, ExposedState)> {
        let shown: Vec<_> =
            self.exposed.states.iter().map(|(number, state)| (*number, state.clone())).collect();
        let instances = self.slots.iter().filter_map(|slot| slot.instance.as_ref());
        instances.filter(|instance| instance.has_global_check()).for_each(|one| one.run_global_check(&shown));
        shown
    }
}
