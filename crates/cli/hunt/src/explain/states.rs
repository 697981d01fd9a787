//! Finds the changes of exposed states to which a global check objects. A check reads all states, so its reads say nothing.
//! Instead each node is set back to earlier states, for as long as the check still fails with the same message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_common::failure::Failure;
use splay_overlay_svg::svg::shortened;
use splay_report::Difference;
use splay_report::checks::CheckKind;
use splay_runtime::vm::inspection::data_flow::{Exposure, Trigger};
use splay_simulator::Simulation;
use splay_simulator::recording::Recorder;

use super::checked::variable_of;
use super::exposed::{FieldChange, Tree};
use super::lines::{MAX_MESSAGE_CHARS, value_text};
use super::paths::{keys_of, overlap};
use super::slice::Objection;
use super::story::{Story, overwritten, simultaneous_receipt};
use super::trace::{Rerun, Trace, end_of};
use crate::monitor::FoundViolation;

/// Each trial forks the process, which takes about two milliseconds.
const MAX_TRIALS: u32 = 2_000;

/// A check may object to all nodes, such as one that counts them. The latest changes stand for the others.
const MAX_CHANGES: usize = 5;

/// A goal is usually unmet at the start too, so bisection can't find when a node last met it. This many states are tried one by one.
const MAX_RECENT_STATES: usize = 32;

/// The states of a live node since its start, and the one that it has in a trial.
struct History<'a> {
    states: Vec<&'a Exposure>,
    tried: usize,
}

/// A simulation just before the violation, whose check is asked about other states.
struct Trials<'a> {
    simulation: Simulation,
    found: &'a FoundViolation,
    histories: BTreeMap<u32, History<'a>>,
    count: u32,
}

pub fn story(rerun: &Rerun<'_>, trace: &Trace, found: &FoundViolation) -> Result<Story, Failure> {
    if let Some(difference) = &found.difference {
        return Ok(Story { objections: last_changes(trace, difference, found.at), ..Story::default() });
    }
    let named_nodes = named_nodes(trace, found);
    let mut story =
        Story { objections: objected_changes(rerun, trace, found, &named_nodes)?, ..Story::default() };
    if found.kind == CheckKind::Converges {
        // Setting any other node back to its start breaks a goal too, which doesn't make that node guilty.
        let is_named = |objection: &Objection| {
            objection.event().is_some_and(|event| named_nodes.contains(&trace.event(event).instance))
        };
        if story.objections.iter().any(is_named) {
            story.objections.retain(is_named);
        }
        story.receipts = story
            .objections
            .iter()
            .filter_map(|objection| simultaneous_receipt(trace, objection.event()?))
            .collect();
        story.writes =
            story.objections.iter().filter_map(|objection| overwritten(trace, objection.write?)).collect();
    }
    // A node can be wrong because it has failed to change.
    for (node, history) in histories(trace, found.at) {
        let mut events = story.objections.iter().filter_map(Objection::event);
        if named_nodes.contains(&node) && events.all(|event| trace.event(event).instance != node) {
            let last = history.states[history.tried];
            let state = shortened(&tree_of(last).to_string(), MAX_MESSAGE_CHARS);
            story.add_conclusion(last.at, node, format!("from here on, {node} exposes {state}"));
        }
    }
    Ok(Story { named_nodes, ..story })
}

/// The nodes that a condition was looking at when it failed. It may have passed some of them, so only those in its reason count.
fn named_nodes(trace: &Trace, found: &FoundViolation) -> BTreeSet<u32> {
    let words = found.message.split(|letter: char| !letter.is_alphanumeric());
    let numbers: BTreeSet<u32> = words.filter_map(|word| word.parse().ok()).collect();
    let read = trace.check_of(found).into_iter().flat_map(|check| &check.nodes);
    read.copied().filter(|node| numbers.contains(node)).collect()
}

/// Returns the changes without which the check would hold, the latest first.
fn objected_changes(
    rerun: &Rerun<'_>,
    trace: &Trace,
    found: &FoundViolation,
    named_nodes: &BTreeSet<u32>,
) -> Result<Vec<Objection>, Failure> {
    let (config, _files) = rerun.configure(None)?;
    let mut simulation = Simulation::new(config, Recorder::new(), |_| ())?;
    simulation.run(found.at.saturating_sub(Duration::from_micros(1))).map_err(Failure::Worker)?;
    let mut trials = Trials { simulation, found, histories: histories(trace, found.at), count: 0 };
    let mut nodes: Vec<u32> = trials.histories.keys().copied().collect();
    // The latest change has surely mattered. The others are set back while it still stands.
    nodes.sort_by_key(|node| trials.histories[node].states.last().map(|state| state.at));
    let is_repeated = trials.verdict(None).is_some_and(|message| message == found.message);
    let mut objected: Vec<(&Exposure, Vec<FieldChange>)> = Vec::new();
    let with_all_changes = |exposure| (exposure, changes_of(trace, exposure));
    if is_repeated {
        for node in nodes {
            let is_suspect =
                found.kind == CheckKind::Converges && (named_nodes.is_empty() || named_nodes.contains(&node));
            let relapse = if is_suspect { trials.last_relapse(node) } else { None };
            let needed = relapse.or_else(|| trials.set_back(node)).map(with_all_changes);
            objected.extend(needed.map(|(exposure, changes)| (exposure, trials.needed(exposure, changes))));
        }
    } else {
        let last = nodes.last().and_then(|node| trials.histories[node].states.last().copied());
        objected.extend(last.map(with_all_changes));
    }
    objected.extend(remembered_changes(trace, found).map(with_all_changes));
    objected.sort_by_key(|(exposure, _)| (std::cmp::Reverse(exposure.at), exposure.instance));
    objected.dedup_by_key(|(exposure, _)| (exposure.at, exposure.instance));
    Ok(objected
        .iter()
        .take(MAX_CHANGES)
        .flat_map(|(exposure, changes)| objections(trace, exposure, changes))
        .collect())
}

/// Returns the last change of the differing field at each node. Trials cannot find these, because any earlier state of a node
/// differs too.
fn last_changes(trace: &Trace, difference: &Difference, until: Duration) -> Vec<Objection> {
    let (field, histories) = (keys_of(&difference.path), histories(trace, until));
    let mut found = Vec::new();
    for history in difference.nodes.iter().filter_map(|node| histories.get(node)) {
        let Some(mut state) = history.states.last().copied().map(tree_of) else { continue };
        for exposure in history.states.iter().rev() {
            let before = state_before(trace, exposure);
            if before.field(&field) != state.field(&field) {
                let change =
                    state.changes(&before).into_iter().find(|change| overlap(&change.keys(), &field));
                found.extend(objections(trace, exposure, change.as_slice()));
                break;
            }
            state = before;
        }
    }
    found
}

/// The changes of a node's exposed state at an instant, in words.
pub fn changes_at(trace: &Trace, node: u32, at: Duration) -> Vec<String> {
    let exposure =
        trace.flow.exposures.iter().rfind(|exposure| (exposure.instance, exposure.at) == (node, at));
    exposure
        .iter()
        .flat_map(|exposure| changes_of(trace, exposure))
        .map(|change| change.to_string())
        .collect()
}

fn histories(trace: &Trace, until: Duration) -> BTreeMap<u32, History<'_>> {
    let mut histories = BTreeMap::new();
    for exposure in trace.flow.exposures.iter().filter(|exposure| exposure.at <= until) {
        let history = histories.entry(exposure.instance).or_insert(History { states: Vec::new(), tried: 0 });
        history.states.push(exposure);
        history.tried = history.states.len() - 1;
    }
    let crashes = trace.faults.iter().filter(|fault| fault.is_crash && fault.from <= until);
    for node in crashes.filter(|fault| fault.to.is_none_or(|to| to > until)).flat_map(|fault| &fault.nodes) {
        histories.remove(node);
    }
    histories
}

impl<'a> Trials<'a> {
    /// The message of the check on the states that are tried, or with another state of one node; `None`: it holds, or cannot
    /// be asked.
    fn verdict(&mut self, other: Option<(u32, &Tree)>) -> Option<String> {
        self.count += 1;
        if self.count > MAX_TRIALS {
            return None;
        }
        let state = |(&node, history): (&u32, &History<'_>)| match other {
            Some((changed, state)) if changed == node => (node, Some(state.bytes())),
            _ => (node, history.states[history.tried].state.clone()),
        };
        let states: Vec<_> = self.histories.iter().map(state).collect();
        self.simulation.worker().try_global_check(&self.found.name, &states).ok()?
    }

    fn try_state(&mut self, node: u32, index: usize) -> Option<String> {
        self.histories.entry(node).and_modify(|history| history.tried = index);
        self.verdict(None)
    }

    /// Of the changes that lead to a state, those without which the check would hold, or else would have another message.
    fn needed(&mut self, exposure: &Exposure, changes: Vec<FieldChange>) -> Vec<FieldChange> {
        let message = &self.found.message;
        let needed = self.needed_for(exposure, &changes, |_| true);
        needed
            .or_else(|| self.needed_for(exposure, &changes, |verdict| verdict == message))
            .unwrap_or(changes)
    }

    fn needed_for(
        &mut self,
        exposure: &Exposure,
        changes: &[FieldChange],
        accepts: impl Fn(&str) -> bool,
    ) -> Option<Vec<FieldChange>> {
        let (mut state, mut needed) = (tree_of(exposure), Vec::<FieldChange>::new());
        for change in changes.iter().rev() {
            let fewer = state.without(change);
            if self.verdict(Some((exposure.instance, &fewer))).is_some_and(|verdict| accepts(&verdict)) {
                state = fewer;
            } else if !needed.iter().any(|later| change.leads_to(later)) {
                needed.insert(0, change.clone());
            }
        }
        (!needed.is_empty()).then_some(needed)
    }

    /// For a node whose first state is as bad as its last, the latest change that brought the violation back.
    fn last_relapse(&mut self, node: u32) -> Option<&'a Exposure> {
        let (last, message) = (self.histories[&node].tried, &self.found.message);
        let mut fails = |index| self.try_state(node, index).is_some_and(|verdict| verdict == *message);
        let recent = if fails(0) { MAX_RECENT_STATES } else { 0 };
        let better =
            (1..last).rev().take(recent).find(|&index| !fails(index)).filter(|_| self.count <= MAX_TRIALS);
        let history = self.histories.get_mut(&node)?;
        history.tried = better.map_or(last, |index| index + 1);
        better.map(|index| history.states[index + 1])
    }

    /// Sets a node back as far as the violation stays. Returns the change at which that ends; `None`: the node has no part in it.
    fn set_back(&mut self, node: u32) -> Option<&'a Exposure> {
        let (last, message) = (self.histories[&node].tried, &self.found.message);
        let same = self.earliest(node, last, |verdict| verdict == message);
        // The message may mention values that do not matter, such as the length of a log.
        let any = if same == 0 { 0 } else { self.earliest(node, same, |_| true) };
        let index = if any == 0 { same } else { any };
        let history = self.histories.get_mut(&node)?;
        history.tried = same;
        (index > 0).then(|| history.states[index])
    }

    /// The earliest state before `last` from which on the violation is accepted. The steps back double, and then halve.
    fn earliest(&mut self, node: u32, last: usize, accepts: impl Fn(&str) -> bool) -> usize {
        let mut fails = |index| self.try_state(node, index).is_some_and(|verdict| accepts(&verdict));
        if last == 0 || fails(0) {
            return 0;
        }
        let (mut failing, mut step) = (last, 1);
        while step < failing && fails(failing - step) {
            (failing, step) = (failing - step, 2 * step);
        }
        let mut passing = failing.saturating_sub(step);
        while failing - passing > 1 {
            let middle = passing.midpoint(failing);
            *(if fails(middle) { &mut failing } else { &mut passing }) = middle;
        }
        failing
    }
}

/// A check may remember earlier states. The last thing that it has looked up leads to the changes that it saw then.
fn remembered_changes<'a>(trace: &'a Trace, found: &FoundViolation) -> impl Iterator<Item = &'a Exposure> {
    let reads = trace
        .check_of(found)
        .into_iter()
        .flat_map(|check| &trace.event(check.point.activation as usize).reads);
    let mut writers = reads.map(|read| trace.event(trace.writer(read).activation as usize));
    let at = writers.rfind(|writer| writer.trigger == Trigger::Check).map(|writer| writer.at);
    trace.flow.exposures.iter().filter(move |exposure| Some(exposure.at) == at)
}

/// The changes that lead to an exposed state from the one before.
pub fn changes_of(trace: &Trace, exposure: &Exposure) -> Vec<FieldChange> {
    tree_of(exposure).changes(&state_before(trace, exposure))
}

fn state_before(trace: &Trace, exposure: &Exposure) -> Tree {
    let is_earlier = |other: &&Exposure| other.instance == exposure.instance && other.at < exposure.at;
    trace.flow.exposures.iter().rfind(is_earlier).map_or(Tree::Table(BTreeMap::new()), tree_of)
}

pub fn tree_of(exposure: &Exposure) -> Tree {
    // An exposed nil has no bytes.
    exposure
        .state
        .as_deref()
        .filter(|state| !state.is_empty())
        .map_or(Tree::Table(BTreeMap::new()), Tree::read)
}

/// Finds the writes behind changes of an exposed state. Several messages can arrive at one instant, and one can write much.
pub fn objections(trace: &Trace, exposure: &Exposure, changes: &[FieldChange]) -> Vec<Objection> {
    let events = trace.last_events(exposure.instance, exposure.at);
    let reads = exposure.point.map_or(&[][..], |end| &trace.event(end.activation as usize).reads);
    let is_of_instant = |write: &u32| events.contains(&(trace.write(*write).point.activation as usize));
    let of_instant: Vec<u32> = (0..trace.flow.writes.len() as u32).filter(is_of_instant).collect();
    let mut objections = Vec::new();
    for change in changes {
        let (field, value) = (change.keys(), change.value());
        // The exposed state shows no trace of an entry that was removed, so nothing has read that write.
        let is_candidate = |write: &&u32| {
            reads.iter().any(|read| read.write == **write)
                || value == "nil" && variable_of(trace.write(**write)).ends_with(&field)
        };
        // The program may expose a value under another name than that of its variable.
        let likeness = |write: u32| {
            let (write, variable) = (trace.write(write), variable_of(trace.write(write)));
            let keys = field.iter().filter(|key| variable.contains(key)).count();
            keys + usize::from(value_text(&write.value).is_some_and(|text| text == value))
        };
        let candidates: Vec<u32> = of_instant.iter().filter(is_candidate).copied().collect();
        let best = candidates
            .iter()
            .copied()
            .max_by_key(|&write| (likeness(write), trace.write(write).point.instruction));
        // Entries of one table add up, as in a count, so the last one has made the change. Other variables are rivals.
        let is_rival = |best: u32, other: u32| {
            let [one, another] = [best, other].map(|write| trace.write(write));
            likeness(best) == likeness(other)
                && one.point.activation != another.point.activation
                && variable_of(one).first() != variable_of(another).first()
        };
        let rivals =
            candidates.iter().copied().filter(|&other| best.is_some_and(|best| is_rival(best, other)));
        let suspects: Vec<u32> = best.into_iter().chain(rivals).collect();
        let points: Vec<_> = match best {
            Some(_) => suspects.iter().map(|&write| trace.write(write).point).collect(),
            None => events.iter().copied().map(end_of).collect(),
        };
        // A mere guess would name the wrong line of the program.
        let write = best.filter(|&write| points.len() == 1 && (likeness(write) > 0 || candidates.len() == 1));
        objections.push(Objection { points, texts: vec![change.to_string()], field, write, suspects });
    }
    objections
}
