//! Global checks (`check.global`) and observers (`splay.observer`), which see all instances at the same instant.

use std::io;
use std::rc::Rc;

use super::Worker;
use super::judges::Judges;
use crate::fork::compute_in_copy;
use crate::host::{ETCD_INSTANCE, InstanceNumber};
use crate::natives::check::ExposedState;
use crate::vm::Instance;
use crate::vm::inspection::observation::Observation;

/// Longest time of a check on states that the run never had, on which it may loop.
const TRIAL_SECONDS: u32 = 5;

/// The exposed states of the live instances, in ascending order.
#[derive(Debug, Clone, Default)]
pub(super) struct States(Vec<(InstanceNumber, ExposedState)>);

/// Gives an instance a state, or removes it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Change(InstanceNumber, Option<ExposedState>);

impl Change {
    pub fn bytes(&self) -> usize {
        size_of::<Change>() + self.1.iter().flatten().map(|bytes| bytes.len()).sum::<usize>()
    }
}

impl States {
    pub fn all(&self) -> &[(InstanceNumber, ExposedState)] {
        &self.0
    }

    /// Returns the change that undoes it; `None`: it has changed nothing.
    fn apply(&mut self, Change(number, state): Change) -> Option<Change> {
        let before = match (self.0.binary_search_by_key(&number, |entry| entry.0), state) {
            (Ok(index), Some(state)) if self.0[index].1 != state => {
                Some(std::mem::replace(&mut self.0[index].1, state))
            }
            (Ok(index), None) => Some(self.0.remove(index).1),
            (Err(index), Some(state)) => {
                self.0.insert(index, (number, state));
                None
            }
            _ => return None,
        };
        Some(Change(number, before))
    }

    /// Applies changes from the last to the first, and returns those that undo this in the same way.
    pub fn undo(&mut self, changes: &[Change]) -> Vec<Change> {
        changes.iter().rev().filter_map(|change| self.apply(change.clone())).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct ExposedStates {
    states: States,
    judges: Judges,
    /// Slots that have run, started or ended since the last check; `None`: there was no check yet.
    stale: Option<Vec<u32>>,
    /// Instances that global checks and observers do not see.
    left_out: Vec<InstanceNumber>,
    /// Some instance has declared a global check, and some has exposed a state.
    has_conditions: bool,
    has_states: bool,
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
        if let Some(stale) = self.exposed.stale.as_mut().filter(|stale| stale.last() != Some(&slot)) {
            stale.push(slot);
            if let Some(instance) = &self.slots[slot as usize].instance {
                self.exposed.judges.settle(slot, instance);
            }
        }
    }

    /// Runs the global checks if an exposed state has changed since the last call. Called before time moves on, so no
    /// state that lasts is missed. Only virtual time has common instants.
    #[inline]
    pub(super) fn check_changes(&mut self) {
        if self.is_virtual && self.totals.collects_states.get() {
            self.check_states(self.totals.is_agreement_due.take());
        }
    }

    /// Warns at the end of the last instance if global checks have had nothing to look at.
    pub(super) fn warn_if_nothing_exposed(&self, slot: u32) {
        if let Some(instance) = &self.slots[slot as usize].instance
            && self.live == 1
            && self.exposed.has_conditions
            && !self.exposed.has_states
        {
            let text = "check.global has seen no state: no instance has exposed one with check.expose";
            instance.context().warn("exposed states", || text.to_owned());
        }
    }

    /// Collects the exposed states even if there is no global check.
    pub fn collect_exposed_states(&self) {
        self.totals.collects_states.set(true);
    }

    /// Runs the global checks: a condition may depend on the time too.
    pub fn run_global_checks(&mut self) {
        if self.totals.collects_states.get() && !self.rounds.is_within_instant() {
            self.check_states(true);
        }
    }

    /// The state that each live instance exposed at the last check, by number; nothing if nobody collects them.
    pub fn exposed_states(&self) -> Vec<(InstanceNumber, Option<Vec<u8>>)> {
        self.exposed
            .states
            .all()
            .iter()
            .map(|(number, state)| (*number, state.as_deref().map(Vec::from)))
            .collect()
    }

    /// Returns the message with which other states would violate a global check of an instance. The check runs in a copy
    /// of the process, because it may remember what it has seen.
    pub fn try_global_check(
        &self,
        judge: InstanceNumber,
        name: &str,
        states: &[(InstanceNumber, Option<Vec<u8>>)],
    ) -> io::Result<Option<String>> {
        let Some((_, instance)) = self.slot_of(judge) else { return Ok(None) };
        let verdict = || {
            instance.prepare_look();
            // The copy is just before the deadline, and may have missed an excused one.
            self.totals.agreement_due.take();
            instance.take_global_violation(name);
            let states: Vec<_> =
                states.iter().map(|(number, state)| (*number, state.as_deref().map(Rc::from))).collect();
            (0..instance.global_conditions())
                .for_each(|index| instance.evaluate_condition(index, &states, false));
            instance
                .take_global_violation(name)
                .map_or(Vec::new(), |message| format!("!{message}").into_bytes())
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

    /// Asks the instances that have run for their states, and evaluates the conditions if something has changed or `is_due`.
    fn check_states(&mut self, mut is_due: bool) {
        let mut stale = self.exposed.stale.take().unwrap_or_else(|| (0..self.slots.len() as u32).collect());
        stale.sort_unstable();
        stale.dedup();
        let mut undo = Vec::new();
        for slot in stale.drain(..) {
            undo.extend(self.update_state(slot));
            if self.exposed.judges.update(&self.slots, slot) {
                (is_due, self.exposed.has_conditions) = (true, true);
            }
        }
        self.exposed.stale = Some(stale);
        if is_due || !undo.is_empty() {
            self.exposed.judges.evaluate(&self.slots, &self.exposed.states, undo);
        }
    }

    /// Returns the change that leads back to the earlier state of a slot.
    fn update_state(&mut self, slot: u32) -> Option<Change> {
        let slot = &self.slots[slot as usize];
        // The number may belong to a new instance, whose first run replaces the state.
        if slot.instance.is_none() && self.by_number.contains_key(&slot.number) {
            return None;
        }
        let is_live = |instance: &&Instance| !instance.is_killed() && !instance.context().is_unstarted();
        let instance = slot.instance.as_ref().filter(|_| self.exposed.shows(slot.number)).filter(is_live);
        let Some(instance) = instance else { return self.exposed.states.apply(Change(slot.number, None)) };
        let state: ExposedState = instance.exposed_state().map(Rc::from);
        self.exposed.has_states |= state.is_some();
        let undo = self.exposed.states.apply(Change(slot.number, Some(state.clone())))?;
        instance.context().trace_exposure(state.as_deref());
        Some(undo)
    }
}
