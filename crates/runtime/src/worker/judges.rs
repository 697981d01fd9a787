//! Keeps the conditions of `check.global` and `check.converges`, and chooses the ones to evaluate.
//!
//! Usually every instance declares the same condition. Declarations with the same code and equal variables form a class, and only
//! the oldest one, its *judge*, is evaluated. When the judge's instance ends, its Lua values are kept, so the condition goes on
//! with everything that it remembers. Later declarations join its class, and are never evaluated.
//!
//! A condition that is about its own instance ends with that instance: it would otherwise compare the live nodes with a dead
//! one's variables. That is the case if the program changes a variable that the condition reads, or if the condition remembers
//! nothing and its variables differ from instance to instance.

use std::collections::BTreeMap;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::InstanceSlot;
use crate::host::{CheckKind, CheckStage, CoverageReport, InstanceNumber};
use crate::natives::check::ExposedState;
use crate::natives::check::news::Changes;
use crate::vm::Instance;
use crate::vm::raw::fingerprint::Fingerprint;

/// With more judges, the user learns why the run is slow.
const MANY_JUDGES: usize = 100;

/// The slot of an instance, and the index of a condition there.
type Key = (u32, usize);

#[derive(Debug)]
struct Declaration {
    /// The fingerprint with which it joined its class; `None`: it is in a class of its own.
    class: Option<Fingerprint>,
    /// Its fingerprint at the last look.
    present: Fingerprint,
    /// It was evaluated since that look.
    is_unsettled: bool,
    is_judge: bool,
    /// It has changed its own variables.
    remembers: bool,
    /// Declarations are numbered in their order.
    number: u64,
}

#[derive(Default)]
pub(super) struct Judges {
    declarations: BTreeMap<Key, Declaration>,
    declared: u64,
    /// Instances that have ended, and whose conditions go on, by their former slots.
    retired: BTreeMap<u32, Instance>,
    /// Those of them that have ended at this instant, and keep all their conditions for one more evaluation.
    ending: FxHashSet<u32>,
    /// `None`: the classes have changed.
    chosen: Option<Vec<Key>>,
    /// The judges have changed since suspended conditions were last reported.
    has_new_judges: bool,
    /// By [code](Fingerprint::code).
    conditions: FxHashMap<u64, Condition>,
}

/// What all declarations with the same name and code have shown.
#[derive(Debug)]
struct Condition {
    name: Rc<str>,
    /// It has been reported as having no declaration left.
    is_suspended: bool,
    first: Fingerprint,
    /// Its variables differ from instance to instance.
    varies: bool,
    /// Some program has changed one of them.
    is_changed: bool,
    /// Some declaration remembers something.
    remembers: bool,
}

impl Condition {
    fn can_outlive_instance(&self, declaration: &Declaration) -> bool {
        declaration.is_judge && !self.is_changed && (declaration.remembers || !self.varies)
    }
}

fn of_slot(slot: u32) -> std::ops::Range<Key> {
    (slot, 0)..(slot + 1, 0)
}

impl Judges {
    fn instance<'a>(&'a self, slots: &'a [InstanceSlot], slot: u32) -> &'a Instance {
        let instance = slots[slot as usize].instance.as_ref().or_else(|| self.retired.get(&slot));
        instance.expect("an instance with declarations is live or retired")
    }

    /// Notes what evaluations have done to the variables of an instance. Call it before its program runs or ends.
    pub fn settle(&mut self, slot: u32, instance: &Instance) {
        for (&(_, index), declaration) in self.declarations.range_mut(of_slot(slot)) {
            if std::mem::take(&mut declaration.is_unsettled) {
                let present = instance.fingerprint_of_condition(index);
                if std::mem::replace(&mut declaration.present, present) != present {
                    declaration.remembers = true;
                    self.conditions.entry(present.code).and_modify(|condition| condition.remembers = true);
                }
            }
        }
    }

    /// Notes what the program in a slot has done. Returns whether it has declared a condition.
    pub fn update(&mut self, slot: u32, instance: &Instance) -> bool {
        let known = self.declarations.len();
        for index in 0..instance.global_conditions() {
            let present = instance.fingerprint_of_condition(index);
            let condition = self.conditions.entry(present.code).or_insert_with(|| Condition {
                name: instance.name_of_condition(index),
                is_suspended: false,
                first: present,
                varies: false,
                is_changed: false,
                remembers: false,
            });
            match self.declarations.get_mut(&(slot, index)) {
                Some(declaration) if declaration.present == present => continue,
                Some(declaration) => {
                    declaration.class = (!declaration.remembers).then_some(present);
                    (declaration.present, condition.is_changed) = (present, true);
                }
                None => {
                    condition.varies |= present != condition.first;
                    self.declared += 1;
                    let declaration = Declaration {
                        class: Some(present),
                        present,
                        is_unsettled: false,
                        is_judge: false,
                        remembers: false,
                        number: self.declared,
                    };
                    self.declarations.insert((slot, index), declaration);
                }
            }
            self.chosen = None;
        }
        self.declarations.len() > known
    }

    /// Removes the declarations of an instance that ends. Returns whether some of them go on: then [`Judges::retire`] has to
    /// get the instance. `has_last_state`: it counts as live until [`Judges::end_instant`].
    pub fn end(&mut self, slot: u32, instance: &Instance, has_last_state: bool) -> bool {
        self.update(slot, instance);
        let ended: Vec<_> = self.declarations.extract_if(of_slot(slot), |_, _| true).collect();
        for (key, declaration) in ended {
            let may_judge = declaration.is_judge || self.chosen.is_none();
            if declaration.is_judge {
                self.chosen = None;
            }
            if has_last_state && may_judge {
                self.ending.insert(slot);
            } else if !self.conditions[&declaration.present.code].can_outlive_instance(&declaration) {
                continue;
            }
            self.declarations.insert(key, declaration);
        }
        self.declarations.range(of_slot(slot)).next().is_some()
    }

    /// The conditions have seen the last states of the instances that have just ended.
    pub fn end_instant(&mut self) {
        if !std::mem::take(&mut self.ending).is_empty() {
            self.chosen = None;
        }
    }

    pub fn retire(&mut self, slot: u32, instance: Instance) {
        self.retired.insert(slot, instance);
    }

    /// Removes the retired judges whose conditions have turned out to be about their own instances.
    fn dismiss_retired(&mut self) {
        let mut retired = std::mem::take(&mut self.retired);
        retired.retain(|&slot, instance| {
            self.settle(slot, instance);
            let is_over = |_: &Key, declaration: &mut Declaration| {
                !self.ending.contains(&slot)
                    && !self.conditions[&declaration.present.code].can_outlive_instance(declaration)
            };
            self.declarations.extract_if(of_slot(slot), is_over).count();
            self.declarations.range(of_slot(slot)).next().is_some()
        });
        self.retired = retired;
    }

    fn choose(&mut self, slots: &[InstanceSlot]) -> Vec<Key> {
        self.dismiss_retired();
        self.has_new_judges = true;
        let unsettled = self.declarations.iter().filter(|(_, declaration)| declaration.is_unsettled);
        for slot in unsettled.map(|(key, _)| key.0).collect::<Vec<_>>() {
            self.settle(slot, slots[slot as usize].instance.as_ref().expect("retired ones are settled"));
        }
        let mut all: Vec<_> = self.declarations.iter_mut().collect();
        all.sort_by_key(|(_, declaration)| declaration.number);
        let (mut classes, mut chosen, mut forgetful) = (FxHashSet::default(), Vec::new(), None);
        for (key, declaration) in all {
            let is_judge = declaration.class.is_none_or(|class| classes.insert(class));
            let condition = &self.conditions[&declaration.present.code];
            if is_judge && !declaration.is_judge && condition.remembers && condition.is_changed {
                forgetful = Some(*key);
            }
            declaration.is_judge = is_judge;
            chosen.extend(is_judge.then_some(*key));
        }
        if let Some(key) = forgetful {
            let text = "has lost what it remembered, because it also reads a variable that the program changes. Expose that \
                variable, and take it from `nodes`";
            self.warn(slots, key, "forgetful judges", text);
            let instance = self.instance(slots, key.0);
            let name = instance.name_of_condition(key.1).to_string();
            instance.context().report_stage(name, CheckKind::Global, CheckStage::LostMemory);
        }
        if let Some(key) = chosen.get(MANY_JUDGES) {
            let text = "is slow: it uses variables or functions of its own instance, so each instance evaluates it. Take these \
                values from `nodes`, or declare it in one instance";
            self.warn(slots, *key, "judges", text);
        }
        chosen
    }

    fn warn(&self, slots: &[InstanceSlot], (slot, index): Key, topic: &'static str, text: &str) {
        let instance = self.instance(slots, slot);
        let name = instance.name_of_condition(index);
        instance.context().warn(topic, || format!("the global check `{name}` {text}"));
    }

    /// Evaluates each class once.
    pub fn evaluate(
        &mut self,
        slots: &[InstanceSlot],
        states: &[(InstanceNumber, ExposedState)],
        changes: &Changes,
    ) {
        let chosen = self.chosen.take().unwrap_or_else(|| self.choose(slots));
        for key @ &(slot, index) in &chosen {
            // A condition may take it for granted that there is a node, or that its own node is there.
            let instance = self.instance(slots, slot);
            let is_own =
                |(number, _): &(InstanceNumber, ExposedState)| *number == instance.context().number();
            let lacks_own_node = self.retired.contains_key(&slot)
                && !self.ending.contains(&slot)
                && (states.is_empty() || self.conditions[&self.declarations[key].present.code].varies)
                && !states.iter().any(is_own);
            instance.evaluate_condition(index, states, changes, lacks_own_node);
            self.declarations.get_mut(key).expect("a judge is declared").is_unsettled = true;
        }
        if self.has_new_judges {
            self.report_suspensions(slots, states, &chosen);
        }
        self.chosen = Some(chosen);
    }

    /// Reports the conditions that have lost their last judge, or have one again. Nothing is missed while no node is live.
    fn report_suspensions(
        &mut self,
        slots: &[InstanceSlot],
        states: &[(InstanceNumber, ExposedState)],
        chosen: &[Key],
    ) {
        let mut instances =
            slots.iter().rev().filter_map(|slot| slot.instance.as_ref()).map(Instance::context);
        let Some(reporter) = instances
            .find(|cx| !cx.is_muted() && states.binary_search_by_key(&cx.number(), |state| state.0).is_ok())
        else {
            return;
        };
        self.has_new_judges = false;
        let evaluated: FxHashSet<u64> =
            chosen.iter().map(|key| self.declarations[key].present.code).collect();
        for (code, condition) in &mut self.conditions {
            let is_suspended = !evaluated.contains(code);
            if std::mem::replace(&mut condition.is_suspended, is_suspended) != is_suspended {
                let name = condition.name.to_string();
                reporter.report_coverage(if is_suspended {
                    CoverageReport::Suspended { name }
                } else {
                    CoverageReport::Resumed { name }
                });
            }
        }
    }

    /// What the conditions remember, as the hashes of their variables.
    pub fn memories(&self, slots: &[InstanceSlot]) -> Vec<u64> {
        let judges = self.declarations.iter().filter(|(_, declaration)| declaration.is_judge);
        let memory = |(&(slot, index), declaration): (&Key, &Declaration)| {
            let present = self.instance(slots, slot).fingerprint_of_condition(index);
            (declaration.remembers || present != declaration.present).then_some(present.variables)
        };
        judges.filter_map(memory).collect()
    }

    /// Evaluates the conditions of one name on states that the run never had. That may change what they remember, so it is
    /// only for a copy of the process.
    pub fn try_states(&self, slots: &[InstanceSlot], name: &str, states: &[(InstanceNumber, ExposedState)]) {
        for (&(slot, index), declaration) in &self.declarations {
            let instance = self.instance(slots, slot);
            if declaration.is_judge && *instance.name_of_condition(index) == *name {
                instance.prepare_look();
                instance.evaluate_condition(index, states, &Changes::default(), false);
            }
        }
    }
}
