//! Global checks (`check.global`) and observers (`splay.observer`), which see all instances at the same instant.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use super::Worker;
use super::judges::Judges;
use super::state_budget::StateBudget;
use crate::fork::compute_in_copy;
use crate::host::{ETCD_INSTANCE, InstanceNumber};
use crate::natives::check::ExposedState;
use crate::natives::check::news::Changes;
use crate::natives::check::states::was_exposing;
use crate::vm::Instance;
use crate::vm::inspection::observation::Observation;
use crate::vm::reporting::checks::Exposure;

/// Longest time of a check on states that the run never had, on which it may loop.
const TRIAL_SECONDS: u32 = 5;

#[derive(Default)]
pub(super) struct ExposedStates {
    /// The states of the live instances, in ascending order.
    states: Vec<(InstanceNumber, ExposedState)>,
    changes: Changes,
    pub judges: Judges,
    /// Slots that have run, started or ended since the last check; `None`: there was no check yet.
    stale: Option<Vec<u32>>,
    /// Slots whose programs have ended by themselves at this instant. The checks have yet to see their last states.
    ending: BTreeSet<u32>,
    budget: StateBudget,
    /// Instances that global checks and observers do not see.
    left_out: Vec<InstanceNumber>,
}

impl Worker {
    /// Whether global checks and observers see an instance.
    fn shows(&self, instance: InstanceNumber) -> bool {
        instance != ETCD_INSTANCE && !self.exposed.left_out.contains(&instance) && !self.is_offline(instance)
    }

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

    /// Runs the global checks if an exposed state has changed since the last call, or a deadline has come. Called before time
    /// moves on, so no state that lasts is missed. Only virtual time has common instants. Returns the next deadline.
    #[inline]
    pub(super) fn check_changes(&mut self) -> Option<Duration> {
        if !self.is_virtual || !self.totals.collects_states.get() {
            return None;
        }
        self.check_states(self.totals.checks.take_deadlines(self.since));
        self.totals.checks.next_deadline()
    }

    /// Reads the state of an instance whose program has ended by itself. A node may decide and return in one step.
    pub(super) fn keep_last_state(&mut self, slot: u32) {
        if self.is_virtual && self.totals.collects_states.get() {
            self.update_state(slot);
            self.exposed.ending.insert(slot);
        }
    }

    /// Shows the checks the last states when no instance is left.
    pub(super) fn check_last_states(&mut self) {
        if !self.exposed.ending.is_empty() {
            self.check_states(true);
        }
    }

    /// Collects the exposed states even if there is no global check.
    pub fn collect_exposed_states(&self) {
        self.totals.checks.needs_every_state.set(true);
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
        self.exposed.states.iter().map(|(number, state)| (*number, state.as_deref().map(Vec::from))).collect()
    }

    /// What the global checks know beyond the present states: the variables of their conditions, and the recorded updates.
    pub fn memory_of_checks(&self) -> Vec<u8> {
        let variables = self.exposed.judges.memories(&self.slots).into_iter().flat_map(u64::to_le_bytes);
        variables.chain(self.totals.checks.updates.borrow().values().flatten().flatten().copied()).collect()
    }

    /// Returns the message with which other states would violate a global check. The check runs in a copy of the process,
    /// because it may remember what it has seen.
    pub fn try_global_check(
        &self,
        name: &str,
        states: &[(InstanceNumber, Option<Vec<u8>>)],
    ) -> io::Result<Option<String>> {
        let verdict = || {
            let checks = &self.totals.checks;
            // The copy is just before the deadline, and may have missed an excused one.
            for convergence in checks.convergences.borrow_mut().values_mut() {
                convergence.due = Duration::ZERO;
            }
            checks.violation.take();
            let states: Vec<_> =
                states.iter().map(|(number, state)| (*number, state.as_deref().map(Rc::from))).collect();
            self.exposed.judges.try_states(&self.slots, name, &states);
            checks.violation.take().map_or(Vec::new(), |message| format!("!{message}").into_bytes())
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
            let live = self.slots.iter().filter(|slot| self.shows(slot.number));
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
        self.exposed.changes.has_other_news |= is_due;
        let may_skip = self.totals.checks.only_awaits_deadlines(self.since) && self.exposed.ending.is_empty();
        if !may_skip {
            stale.extend(self.exposed.budget.take_skipped());
        }
        stale.sort_unstable();
        stale.dedup();
        let ending = std::mem::take(&mut self.exposed.ending);
        for slot in stale.drain(..).filter(|slot| !ending.contains(slot)) {
            if !(may_skip && self.skips_state(slot)) {
                is_due |= self.update_state(slot);
            }
            if let Some(instance) = &self.slots[slot as usize].instance
                && self.exposed.judges.update(slot, instance)
            {
                self.exposed.changes.has_other_news = true;
                is_due = true;
            }
        }
        self.exposed.stale = Some(stale);
        if !ending.is_empty() {
            self.evaluate_conditions();
            self.exposed.judges.end_instant();
            for slot in ending {
                self.update_state(slot);
            }
            is_due = self.live > 0;
        }
        if is_due {
            self.evaluate_conditions();
        }
    }

    /// Whether the state in a slot is too large to read after this step; see [`StateBudget`].
    fn skips_state(&mut self, slot: u32) -> bool {
        let entry = &self.slots[slot as usize];
        let is_offline = self.is_offline(entry.number);
        let Some(instance) = entry.instance.as_ref().filter(|instance| !instance.is_killed() && !is_offline)
        else {
            return false;
        };
        let ExposedStates { states, budget, .. } = &mut self.exposed;
        let place = states.binary_search_by_key(&instance.context().number(), |entry| entry.0);
        // After a restart, the known state is that of the node's earlier life.
        let state = match place {
            Ok(index) if was_exposing(instance.context()) => states[index].1.as_ref(),
            _ => None,
        };
        let bytes = state.map_or(0, |state| state.len());
        let watches_updates = self.totals.checks.watches_updates.get();
        let skips = budget.skips(slot, bytes, watches_updates);
        if skips && watches_updates {
            instance.context().warn("large sets", || {
                "the exposed states have grown so large that check.set now only reads them every few steps between \
                deadlines; it still finds every lost element, but can miss a wrong one that disappears again"
                    .to_owned()
            });
        }
        skips
    }

    fn evaluate_conditions(&mut self) {
        let checks = &self.totals.checks;
        let ExposedStates { states, changes, judges, .. } = &mut self.exposed;
        if !checks.is_over.replace(checks.is_ending.get()) {
            judges.evaluate(&self.slots, states, changes);
        }
        changes.round += 1;
        changes.states.clear();
        changes.has_other_news = false;
    }

    /// Asks the instance in a slot for its state. Returns whether that has changed.
    fn update_state(&mut self, slot: u32) -> bool {
        let slot = &self.slots[slot as usize];
        // The number may belong to a new instance, whose first run replaces the state.
        if slot.instance.is_none() && self.by_number.contains_key(&slot.number) {
            return false;
        }
        let is_live = |instance: &&Instance| !instance.is_killed() && !instance.context().is_unstarted();
        let instance = if self.shows(slot.number) { slot.instance.as_ref().filter(is_live) } else { None };
        let ExposedStates { states, changes, .. } = &mut self.exposed;
        let place = states.binary_search_by_key(&slot.number, |entry| entry.0);
        let Some(instance) = instance else {
            changes.has_other_news |= place.is_ok();
            return place.map(|index| states.remove(index)).is_ok();
        };
        let state = instance.state_for_checks();
        if place.is_ok_and(|index| states[index].1.as_deref() == state.as_deref()) {
            return false;
        }
        let state: ExposedState = state.map(Rc::from);
        let is_nil = state.as_ref().is_none_or(|bytes| bytes.is_empty());
        let exposure = match place {
            Ok(index) => {
                changes.states.push((slot.number, std::mem::replace(&mut states[index].1, state.clone())));
                Exposure::Changing
            }
            Err(index) => {
                states.insert(index, (slot.number, state.clone()));
                changes.states.push((slot.number, None));
                Exposure::Constant
            }
        };
        let known = &self.totals.checks.exposure;
        if !is_nil || known.get() > Exposure::OnlyNil {
            known.set(known.get().max(exposure));
        }
        instance.context().trace_exposure(state.as_deref());
        true
    }
}
