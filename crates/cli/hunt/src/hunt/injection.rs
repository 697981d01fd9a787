//! Injects the targeted faults of a run at their injection points, and describes these in words.

use std::time::Duration;

use splay_drivers::driver::{FileChange, Step};
use splay_model::faults::{CrashMode, Fault};
use splay_model::script::{FaultRule, RuleTime};
use splay_simulator::dissect::points::{Point, Points, StepName};
use splay_simulator::steps::NodeStep;

use super::ambush::{Ambush, Watcher};
use super::generate::FaultGenerator;
use super::messages::FileUse;
use super::targets::TargetedFault;

/// Recurring faults end after this number of injections.
const MAX_INJECTED: usize = 40;

/// A run reports the times of at most this many writes, and as many initiatives, spread over the time of faults.
const MAX_SAMPLES: u32 = 200;

/// The injection points of one run.
pub struct Injector {
    generator: FaultGenerator,
    /// Counts only the points in the time of faults.
    pub points: Points,
    targeted: Vec<TargetedFault>,
    /// The rules of the script, and those that targeted faults have added.
    rules: Vec<FaultRule>,
    /// A rule of the script begins before a step.
    has_rule_at_step: bool,
    watchers: Vec<Watcher>,
    /// See [`super::messages::Injections`].
    pub injected: Vec<(Option<TargetedFault>, String)>,
    pub initiatives: Vec<(Duration, u32)>,
    /// The node that is handling a timer.
    timed_node: Option<u32>,
    /// A sentence for each fault that began at a step.
    pub sentences: Vec<String>,
    pub files: FileUse,
}

impl Injector {
    pub fn new(
        generator: FaultGenerator,
        rules: Vec<FaultRule>,
        targeted: Vec<TargetedFault>,
        ambushes: &[Ambush],
    ) -> Injector {
        Injector {
            generator,
            points: Points::default(),
            targeted,
            has_rule_at_step: rules.iter().any(|rule| rule.before_step.is_some()),
            rules,
            watchers: ambushes.iter().copied().map(Watcher::new).collect(),
            injected: Vec::new(),
            initiatives: Vec::new(),
            timed_node: None,
            sentences: Vec::new(),
            files: FileUse::default(),
        }
    }

    /// Handles the injection point before a step. Returns the rule of a fault that begins at it.
    pub fn before(&mut self, step: &NodeStep<'_>) -> Option<FaultRule> {
        if step.at >= self.generator.until {
            return None;
        }
        self.note_file_use(step);
        self.note_initiative(step);
        let point = self.points.before(step)?;
        let rule = point.number.and_then(|count| self.inject(&point, count, step));
        let rule = rule.or_else(|| self.ambush(&point, step));
        if self.has_rule_at_step || !self.injected.is_empty() {
            self.describe(step, &point);
        }
        self.points.pass(step.node, point);
        rule
    }

    fn note_file_use(&mut self, step: &NodeStep<'_>) {
        let Step::File(change, _) = step.step else { return };
        if change == FileChange::Sync {
            self.files.has_synced = true;
        } else if self
            .files
            .writes
            .last()
            .is_none_or(|last| *last + self.generator.until / MAX_SAMPLES < step.at)
        {
            self.files.writes.push(step.at);
        }
    }

    fn note_initiative(&mut self, step: &NodeStep<'_>) {
        match step.step {
            Step::Timer => self.timed_node = Some(step.node),
            Step::Receive(..) | Step::Wait => self.timed_node = None,
            Step::Send(..) if self.timed_node == Some(step.node) => {
                let interval = self.generator.until / MAX_SAMPLES;
                if self.initiatives.last().is_none_or(|(last, _)| *last + interval < step.at) {
                    self.initiatives.push((step.at, step.node));
                }
            }
            _ => {}
        }
    }

    fn ambush(&mut self, point: &Point, step: &NodeStep<'_>) -> Option<FaultRule> {
        let is_initiative = matches!(step.step, Step::Send(..)) && self.timed_node == Some(step.node);
        let mut watchers = self.watchers.iter_mut();
        let rule =
            watchers.find_map(|watcher| watcher.before(step, point, is_initiative, &self.generator))?;
        self.add_if_allowed(&rule).then(|| {
            // Shrinking tries whether the restart alone does the same harm.
            let alone = rule.fault.is_momentary().then(|| TargetedFault::restart_at(point.kind));
            self.injected.push((alone, rule.to_string()));
            rule
        })
    }

    fn add_if_allowed(&mut self, rule: &FaultRule) -> bool {
        self.rules.push(rule.clone());
        let is_allowed = self.generator.allows(&self.rules);
        self.rules.pop_if(|_| !is_allowed);
        is_allowed
    }

    /// Adds a sentence for each fault that begins at this point.
    fn describe(&mut self, step: &NodeStep<'_>, point: &Point) {
        for rule in &self.rules {
            let is_due = matches!(rule.before_step, Some(number) if number == step.number && rule.when.start() == step.at);
            if is_due && rule.stepping_node() == Some(step.node) {
                self.sentences.push(sentence(rule, step, &point.previous, &point.next));
            }
        }
    }

    /// Uses up a targeted fault that is due. A fault that is not allowed at present waits for the next point of its kind.
    fn inject(&mut self, point: &Point, count: u32, step: &NodeStep<'_>) -> Option<FaultRule> {
        let index = self.targeted.iter().position(|fault| fault.point == point.kind && fault.skip < count)?;
        let rule = self.targeted[index].rule(step, self.generator.until)?;
        // Delays do not excuse a missed deadline, so they must not add up.
        let delays = |rule: &FaultRule| {
            matches!((&rule.fault, rule.when), (Fault::Delay(..), RuleTime::During(from, to)) if (from..to).contains(&step.at))
                && rule.stepping_node() == Some(step.node)
        };
        if delays(&rule) && self.rules.iter().any(delays) {
            return None;
        }
        let fault = self.targeted[index];
        let is_active = |other: &FaultRule| {
            other.fault == rule.fault && (other.when.start()..=other.when.last()).contains(&step.at)
        };
        // A restart tries whether a node remembers what it has told another.
        let is_off_target = rule.fault.is_momentary() && !point.follows_answer();
        if fault.recurs
            && (is_off_target || self.injected.len() >= MAX_INJECTED || self.rules.iter().any(is_active))
        {
            return None;
        }
        if !self.add_if_allowed(&rule) {
            return None;
        }
        if !fault.recurs {
            self.targeted.remove(index);
        }
        self.injected.push((Some(fault), rule.to_string()));
        Some(rule)
    }
}

/// Says at which injection point a fault began: "instance 1 crashed between `decide` to 2 and writing `decisions`".
fn sentence(rule: &FaultRule, step: &NodeStep<'_>, previous: &StepName, next: &StepName) -> String {
    let loses_power = matches!(
        rule.fault,
        Fault::Crash { mode: CrashMode::Silently, .. } | Fault::Restart { mode: CrashMode::Silently, .. }
    );
    let happened = match rule.fault {
        _ if loses_power => "lost power",
        Fault::Pause(_) => "was paused",
        Fault::Partition(_) => "was cut off",
        Fault::Drop(_) => "started losing messages",
        Fault::Delay(..) => "started sending late",
        _ => "crashed",
    };
    let moment = match (previous.text.is_empty(), next.text.is_empty()) {
        (false, false) => format!("between {previous} and {next}"),
        (false, true) => format!("right after {previous}"),
        (true, false) => format!("at {next}"),
        (true, true) => "while waiting".to_owned(),
    };
    let data = if loses_power && step.has_unsynced_data { ", with unsynced data" } else { "" };
    format!("at {:.3} s, instance {} {happened} {moment}{data}", step.at.as_secs_f64(), step.node)
}
