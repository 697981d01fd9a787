//! Chooses the instances that evaluate the conditions of `check.global`.
//!
//! Usually all instances declare a condition. Declarations with the same code and equal variables form a class, and only the oldest
//! one, its *judge*, is evaluated. A declaration leaves its class when its program changes one of these variables. A condition may
//! change them itself, to remember something. A new judge of such a condition first gets the states that it has missed.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::InstanceSlot;
use super::global_checks::{Change, States};
use crate::vm::Instance;

/// Beyond this size of the history, all declarations catch up, and it begins again.
const MAX_HISTORY_BYTES: usize = 256 << 20;

/// With more judges, the user learns why the run is slow.
const MANY_JUDGES: usize = 100;

/// The slot of an instance, and the index of a condition there.
type Key = (u32, usize);

#[derive(Debug)]
struct Declaration {
    /// `None`: it is its own judge.
    class: Option<u64>,
    /// The hash of its variables.
    inputs: Option<u64>,
    /// It was evaluated after that hash.
    was_evaluated: bool,
    /// Numbers of the first evaluation after its declaration, and of the first that it has missed.
    first: usize,
    next: usize,
}

#[derive(Debug, Default)]
pub(super) struct Judges {
    declarations: BTreeMap<Key, Declaration>,
    /// `None`: the classes have changed.
    chosen: Option<Vec<Key>>,
    /// Some condition has changed its own variables.
    remember: bool,
    evaluations: usize,
    /// For each of the last evaluations, the changes that lead back to the one before.
    history: Vec<Vec<Change>>,
    history_bytes: usize,
}

fn instance_in(slots: &[InstanceSlot], slot: u32) -> &Instance {
    slots[slot as usize].instance.as_ref().expect("an instance that has ended has no declarations")
}

impl Judges {
    /// Notes what evaluations have done to the variables of an instance. Called before its program runs or ends.
    pub fn settle(&mut self, slot: u32, instance: &Instance) {
        for (&(_, index), declaration) in self.declarations.range_mut((slot, 0)..(slot + 1, 0)) {
            if std::mem::take(&mut declaration.was_evaluated) && declaration.class.is_some() {
                let inputs = instance.inputs_of_condition(index);
                self.remember |= std::mem::replace(&mut declaration.inputs, inputs) != inputs;
            }
        }
    }

    fn settle_all(&mut self, slots: &[InstanceSlot]) {
        let evaluated = self.declarations.iter().filter(|(_, declaration)| declaration.was_evaluated);
        for slot in evaluated.map(|(key, _)| key.0).collect::<Vec<_>>() {
            slots[slot as usize].instance.iter().for_each(|instance| self.settle(slot, instance));
        }
    }

    /// Notes what the program in a slot has done. Returns whether it has declared a condition.
    pub fn update(&mut self, slots: &[InstanceSlot], slot: u32) -> bool {
        let Some(instance) = slots[slot as usize].instance.as_ref().filter(|instance| !instance.is_killed())
        else {
            if self.declarations.extract_if((slot, 0)..(slot + 1, 0), |_, _| true).count() > 0 {
                self.chosen = None;
            }
            return false;
        };
        let known = self.declarations.len();
        for index in 0..instance.global_conditions() {
            let earlier = self.declarations.get(&(slot, index));
            if earlier.is_some_and(|declaration| declaration.class.is_none()) {
                continue;
            }
            let inputs = instance.inputs_of_condition(index);
            let (class, first, next) = match earlier {
                None => (inputs, self.evaluations, self.evaluations),
                Some(declaration) if declaration.inputs == inputs => continue,
                Some(&Declaration { first, next, .. }) => {
                    self.settle_all(slots);
                    // The memory of a judge is part of its hash, so such hashes cannot be compared.
                    (inputs.filter(|_| !self.remember), first, next)
                }
            };
            self.declarations
                .insert((slot, index), Declaration { class, inputs, was_evaluated: false, first, next });
            self.chosen = None;
        }
        self.declarations.len() > known
    }

    fn choose(&self, slots: &[InstanceSlot]) -> Vec<Key> {
        let mut all: Vec<_> = self.declarations.iter().collect();
        all.sort_by_key(|(_, declaration)| declaration.first);
        let mut classes = FxHashSet::default();
        all.retain(|(_, declaration)| declaration.class.is_none_or(|class| classes.insert(class)));
        if let Some(&(&(slot, index), _)) = all.get(MANY_JUDGES) {
            let instance = instance_in(slots, slot);
            instance.context().warn("judges", || {
                format!(
                    "the global check `{}` is slow: it uses variables or functions of its own instance, so each instance \
                     evaluates it. Take these values from `nodes`, or declare it in one instance",
                    instance.name_of_condition(index)
                )
            });
        }
        all.into_iter().map(|(key, _)| *key).collect()
    }

    /// Evaluates each class. `undo` leads from `states` to those of the last call.
    pub fn evaluate(&mut self, slots: &[InstanceSlot], states: &States, undo: Vec<Change>) {
        let judges = self.chosen.take().unwrap_or_else(|| self.choose(slots));
        self.history_bytes += size_of::<Vec<Change>>() + undo.iter().map(Change::bytes).sum::<usize>();
        self.history.push(undo);
        self.evaluations += 1;
        judges.iter().for_each(|key| self.catch_up(slots, *key, states));
        if self.history_bytes > MAX_HISTORY_BYTES {
            self.settle_all(slots);
            let all: Vec<Key> = self.declarations.keys().copied().collect();
            all.into_iter().for_each(|key| self.catch_up(slots, key, states));
        }
        if self.history_bytes > MAX_HISTORY_BYTES || judges.len() == self.declarations.len() {
            (self.history, self.history_bytes) = (Vec::new(), 0);
        }
        self.chosen = Some(judges);
    }

    /// Evaluates a declaration on the present states, after the missed ones if it may remember them.
    fn catch_up(&mut self, slots: &[InstanceSlot], key @ (slot, index): Key, states: &States) {
        let (instance, declaration) =
            (instance_in(slots, slot), self.declarations.get_mut(&key).expect("it is known"));
        let due = self.evaluations - std::mem::replace(&mut declaration.next, self.evaluations);
        declaration.was_evaluated = true;
        if self.remember && due > 1 {
            let mut past = states.clone();
            let undone = self.history.iter().rev().take(due - 1);
            let redo: Vec<Vec<Change>> = undone.map(|changes| past.undo(changes)).collect();
            for changes in redo.iter().rev() {
                instance.evaluate_condition(index, past.all(), true);
                past.undo(changes);
            }
        }
        if due > 0 {
            instance.evaluate_condition(index, states.all(), false);
        }
    }
}
