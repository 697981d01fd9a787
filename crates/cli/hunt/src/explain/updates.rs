//! Finds the update that a set or counter got wrong.
//!
//! These checks fail long after the mistake, and the latest updates are usually innocent. For a set, the story follows the element
//! that the check names. For a counter, it starts when the value left the range of the recorded updates for good.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_report::Difference;
use splay_runtime::vm::inspection::data_flow::{Effect, EffectKind, Exposure};

use super::aftermath::last_restart;
use super::exposed::Tree;
use super::files::add_last_save;
use super::lines::is_telling;
use super::paths::{keys_of, overlap};
use super::slice::Objection;
use super::states::{changes_of, objections, tree_of};
use super::story::{Story, overwritten};
use super::subject::keys_in;
use super::trace::Trace;
use crate::monitor::FoundViolation;

/// An element's last updates, and the last times that it came or went, up to this number each.
const MAX_TURNS: usize = 2;

/// Further on, an update would only have the size of a counter's error by chance.
const MAX_LAG: usize = 5;

struct Update<'a> {
    operation: &'static str,
    value: Tree,
    begin: &'a Effect,
    /// With whether it was acknowledged; `None`: its outcome is unknown.
    end: Option<(&'a Effect, bool)>,
}

/// The node whose set or counter is wrong.
struct Replica<'a> {
    trace: &'a Trace,
    node: u32,
    field: Vec<String>,
    until: Duration,
    updates: Vec<Update<'a>>,
    states: Vec<(&'a Exposure, Tree)>,
}

/// `None`: the check is neither a set nor a counter, or the node exposes something else.
pub fn story(trace: &Trace, found: &FoundViolation, difference: &Difference) -> Option<Story> {
    let &[node] = &difference.nodes[..] else { return None };
    let own =
        trace.flow.exposures.iter().filter(|exposure| exposure.instance == node && exposure.at <= found.at);
    let replica = Replica {
        trace,
        node,
        field: keys_of(&difference.path),
        until: found.at,
        updates: updates_of(trace, found),
        states: own.map(|exposure| (exposure, tree_of(exposure))).collect(),
    };
    let story = match &difference.element {
        Some(element) => replica.follow_element(&Tree::read(element)),
        None => replica.follow_counter()?,
    };
    Some(Story { follows_update: true, ..story })
}

fn updates_of<'a>(trace: &'a Trace, found: &FoundViolation) -> Vec<Update<'a>> {
    let mut updates = BTreeMap::new();
    for effect in &trace.flow.effects {
        let EffectKind::Update { check, number, step } = &effect.kind else { continue };
        if *check != found.name || trace.event(effect.point.activation as usize).at > found.at {
            continue;
        }
        let step = Tree::read(step);
        let field = |name: &str| step.field(&[name.to_owned()]);
        for operation in ["add", "remove"] {
            if let Some(value) = field(operation).cloned() {
                updates.insert(*number, Update { operation, value, begin: effect, end: None });
            }
        }
        if let Some(update) = field("ends").and_then(|begin| updates.get_mut(&(begin.integer()? as usize))) {
            update.end = field("outcome").map(|outcome| (effect, outcome.as_key() == "ok"));
        }
    }
    updates.into_values().collect()
}

/// How far a counter's value lies outside its range.
fn error_of([value, least, most]: [i64; 3]) -> i64 {
    value - value.max(least).min(most)
}

impl Replica<'_> {
    fn time_of(&self, effect: &Effect) -> Duration {
        self.trace.event(effect.point.activation as usize).at
    }

    /// Adds the beginning and the outcome of an update. `field`: the entry that long messages should keep.
    fn add_update(&self, story: &mut Story, update: &Update<'_>, field: Vec<String>) {
        let call = format!("{}({})", update.operation, update.value);
        if let Some((end, is_acknowledged)) = update.end {
            let node = self.trace.event(end.point.activation as usize).instance;
            let outcome = if is_acknowledged { "acknowledged" } else { "failed" };
            let text = format!("{node} records {call} as {outcome}{}", self.trace.place_of(end));
            story.add_remark(self.time_of(end), node, text);
        }
        story.objections.push(Objection {
            points: vec![update.begin.point],
            texts: vec![call],
            field,
            ..Objection::default()
        });
    }

    fn follow_element(&self, element: &Tree) -> Story {
        let (trace, mut story) = (self.trace, Story::default());
        let entry = [&self.field[..], &[element.as_key()]].concat();
        let (mut turns, mut had_it) = (Vec::new(), false);
        for (exposure, state) in &self.states {
            if state.field(&self.field).is_some_and(|set| set.contains(element)) != had_it {
                had_it = !had_it;
                turns.push(*exposure);
            }
        }
        for exposure in turns.iter().rev().take(MAX_TURNS) {
            let mut changes = changes_of(trace, exposure).into_iter();
            let change = changes.find(|change| {
                overlap(&change.keys(), &self.field) && change.involves(element, self.field.len())
            });
            story.objections.extend(objections(trace, exposure, change.as_slice()));
        }
        if let Some(write) = story.objections.first().and_then(|last_turn| last_turn.write) {
            story.add_guards(trace, write);
        }
        for update in self.updates.iter().rev().filter(|update| update.value == *element).take(MAX_TURNS) {
            self.add_update(&mut story, update, entry.clone());
            if turns.is_empty() {
                story.missed = Some((self.time_of(update.begin), element.to_string()));
            }
        }
        if is_telling(&element.to_string()) {
            story.add_entries(trace, &element.as_key(), self.node, self.until);
        }
        story
    }

    /// The counter's value and the least and greatest right values, whenever one of them changes.
    fn timeline(&self) -> Option<Vec<(Duration, [i64; 3])>> {
        let (mut steps, mut before) = (BTreeMap::<Duration, [i64; 3]>::new(), 0);
        for (exposure, state) in &self.states {
            let Some(value) = state.field(&self.field).and_then(Tree::integer) else { continue };
            steps.entry(exposure.at).or_default()[0] += value - std::mem::replace(&mut before, value);
        }
        for update in &self.updates {
            let amount = update.value.integer()?;
            let (near, far) = if amount < 0 { (2, 1) } else { (1, 2) };
            steps.entry(self.time_of(update.begin)).or_default()[far] += amount;
            match update.end {
                Some((end, true)) => steps.entry(self.time_of(end)).or_default()[near] += amount,
                Some((end, false)) => steps.entry(self.time_of(end)).or_default()[far] -= amount,
                None => {}
            }
        }
        let (mut timeline, mut sums) = (Vec::new(), [0; 3]);
        for (at, step) in steps {
            sums = std::array::from_fn(|index| sums[index] + step[index]);
            timeline.push((at, sums));
        }
        Some(timeline)
    }

    fn follow_counter(&self) -> Option<Story> {
        let (trace, node, mut story) = (self.trace, self.node, Story::default());
        self.states.last()?.1.field(&self.field)?.integer()?;
        let timeline = self.timeline().filter(|_| !self.updates.is_empty())?;
        let error = Some(error_of(timeline.last()?.1)).filter(|error| *error != 0)?;
        let since = self.wrong_since(&timeline, error)?;
        let steps = timeline.windows(2).map(|pair| (pair[1].0, pair[1].1[0] - pair[0].1[0]));
        let changes: BTreeMap<Duration, i64> = steps.filter(|(_, step)| *step != 0).collect();
        let first_after = |time: Duration| changes.keys().copied().find(|at| *at > time);
        let start = last_restart(trace, node, self.until);
        let restart = start.map(|event| trace.event(event).at);

        // Either the value has moved the wrong way, or it has failed to follow an update.
        let is_towards_error = |step: i64| step.signum() == error.signum();
        let may_be_update =
            self.updates.iter().filter_map(|update| update.value.integer()).any(is_towards_error);
        let misstep = changes.range(since..).find(|&(&at, &step)| {
            is_towards_error(step) && (at == since || Some(at) == restart || !may_be_update)
        });
        let misstep = misstep.map(|(at, _)| *at);
        let missed = self.missed_update(since, error).filter(|_| misstep.is_none());
        let mut shown: BTreeSet<Duration> = misstep.into_iter().collect();
        shown.extend(missed.and_then(|update| first_after(self.time_of(update.begin))));
        if let Some((start, restart)) = start.zip(restart) {
            add_last_save(&mut story, trace, start);
            shown.extend(changes.range(..restart).next_back().map(|(at, _)| *at));
            shown.extend(first_after(restart));
        }
        for &at in shown.iter().rev() {
            self.add_change(&mut story, at, Some(at) == misstep);
        }
        if let Some(update) = missed {
            self.add_update(&mut story, update, Vec::new());
            story.missed = Some((self.time_of(update.begin), update.value.to_string()));
        }
        let &(at, [value, least, most]) = timeline.iter().find(|(at, _)| *at == misstep.unwrap_or(since))?;
        let text = if error < 0 {
            format!("{node} has {value} when the updates add up to at least {least}, and never catches up")
        } else {
            format!("{node} has {value} when the updates add up to at most {most}, and never recovers")
        };
        story.add_conclusion(at, node, text);
        story.has_moved_on = first_after(shown.last().map_or(since, |last| *last)).is_some();
        Some(story)
    }

    /// When the counter went wrong for good, in the direction of its final error.
    fn wrong_since(&self, timeline: &[(Duration, [i64; 3])], error: i64) -> Option<Duration> {
        let is_wrong = |(_, sums): &&(Duration, [i64; 3])| error_of(*sums).signum() == error.signum();
        let is_against_error = |step: i64| step.signum() == -error.signum();
        let last_period = timeline.iter().rev().take_while(is_wrong).last()?.0;
        if self.updates.iter().filter_map(|update| update.value.integer()).any(is_against_error) {
            return Some(last_period);
        }
        // Lag can't cause an overshoot, but each update in flight hides it for a while. Only a step back really corrects it.
        let correction = timeline.windows(2).rposition(|pair| is_against_error(pair[1].1[0] - pair[0].1[0]));
        let overshoot = timeline[correction.map_or(0, |index| index + 1)..].iter().find(is_wrong)?.0;
        Some(overshoot.min(last_period))
    }

    /// The update with which the counter fell behind. If it was only lagging then, one of the next few has the size of the error.
    fn missed_update(&self, since: Duration, error: i64) -> Option<&Update<'_>> {
        let ends_later = |update: &&Update<'_>| update.end.is_some_and(|(end, _)| self.time_of(end) >= since);
        let suspects = self.updates.iter().filter(ends_later).take(MAX_LAG);
        suspects.min_by_key(|update| update.value.integer().map(i64::abs) != Some(error.abs()))
    }

    /// Adds a change of the counter. A wrong one also gets the earlier life of its entry, such as a replica's slot.
    fn add_change(&self, story: &mut Story, at: Duration, is_wrong: bool) {
        let trace = self.trace;
        let Some((exposure, _)) = self.states.iter().rfind(|(exposure, _)| exposure.at == at) else { return };
        let change =
            changes_of(trace, exposure).into_iter().find(|change| overlap(&change.keys(), &self.field));
        for objection in objections(trace, exposure, change.as_slice()) {
            if let Some(write) = objection.write.filter(|_| is_wrong) {
                story.writes.extend(overwritten(trace, write));
                story.add_guards(trace, write);
                if let Some(key) =
                    trace.write(write).variable.as_deref().and_then(|name| keys_in(name).last())
                {
                    story.add_entries(trace, key.trim_matches('"'), self.node, at);
                }
            }
            story.objections.push(objection);
        }
    }
}
