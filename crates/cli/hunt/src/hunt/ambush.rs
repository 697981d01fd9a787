//! Lies in wait for a recovery while a run executes, and injects faults at its steps. Pure.
//!
//! `recovery.rs` knows when it has provoked a recovery, but not what the program will do about it. An ambush
//! watches for steps that have been rare so far in the run, such as the first message of an election, and turns them into ordinary
//! rules.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_drivers::driver::Step;
use splay_model::faults::{CrashMode, Fault, LinkSet};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_simulator::dissect::points::{Point, StepKind};
use splay_simulator::steps::NodeStep;

use super::generate::{FaultGenerator, node_set, round_to_millis};

/// A kind of injection point is rare until each node has passed it this often, on average.
const RARE_PASSES: u32 = 2;

/// How long a rule for a single message lasts.
const MOMENT: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ambush {
    /// The node that has something to recover from.
    pub node: u32,
    /// The period in which its recovery is expected to begin.
    pub during: (Duration, Duration),
    pub tactic: Tactic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tactic {
    /// Lets `skip` steps of the recovery pass, and restarts the node that is about to take the next one.
    Interrupt { skip: u32, only_at_files: bool },
    /// Waits until a timer makes the node raise an *alarm*, which is any rare message. The first few nodes that send or answer
    /// such a message restart right afterwards. What they have sent is `delay` late, and never reaches `leader`. The next such node
    /// keeps running, but nobody hears from it for `delay`.
    Forget { leader: u32, restarts: u32, delay: Duration },
}

/// An ambush in a run.
pub struct Watcher {
    ambush: Ambush,
    /// The steps that it has let pass, or the nodes that it has struck.
    count: u32,
    /// The name of the alarm.
    alarm: Option<String>,
    /// The node that is handling an alarm, and the nodes that it has sent to since.
    turn: Option<(u32, BTreeSet<u32>)>,
}

impl Watcher {
    pub fn new(ambush: Ambush) -> Watcher {
        Watcher { ambush, count: 0, alarm: None, turn: None }
    }

    /// Returns the rule that should begin before a step. `is_initiative`: a timer has made the node send a message.
    pub fn before(
        &mut self,
        step: &NodeStep<'_>,
        point: &Point,
        is_initiative: bool,
        generator: &FaultGenerator,
    ) -> Option<FaultRule> {
        let Ambush { node, during: (from, to), tactic } = self.ambush;
        let is_due = (from..to).contains(&step.at);
        let is_rare = point.number.is_some_and(|number| number <= RARE_PASSES * generator.nodes);
        match tactic {
            Tactic::Interrupt { skip, only_at_files } => {
                let is_target = match point.kind.next {
                    StepKind::File => is_rare || step.node == node,
                    StepKind::Send | StepKind::Wait => is_rare && !only_at_files,
                    StepKind::Wake => false,
                };
                self.count += u32::from(is_due && is_target);
                (is_due && is_target && self.count == skip + 1).then(|| restart(step))
            }
            Tactic::Forget { leader, restarts, delay } => {
                if is_due && is_rare && is_initiative && step.node == node {
                    self.alarm.get_or_insert_with(|| point.next.text.clone());
                }
                let has_time = step.at + delay + 2 * MOMENT <= generator.until;
                let is_alarm = self.alarm.as_ref() == Some(&point.next.text);
                if is_alarm && has_time && self.count <= restarts {
                    self.turn.get_or_insert((step.node, BTreeSet::new()));
                }
                self.in_turn(step, generator.nodes, leader, restarts, delay)
            }
        }
    }

    fn in_turn(
        &mut self,
        step: &NodeStep<'_>,
        nodes: u32,
        leader: u32,
        restarts: u32,
        delay: Duration,
    ) -> Option<FaultRule> {
        let node = step.node;
        let (_, receivers) = self.turn.as_mut().filter(|(struck, _)| *struck == node)?;
        let links = |to: NodeSelector| LinkSet { from: node_set([node]), to, both_ways: false };
        match step.step {
            Step::Send(..) if self.count == restarts => {
                (self.turn, self.count) = (None, self.count + 1);
                let others = node_set((1..=nodes).filter(|other| *other != node));
                Some(rule(step, Fault::Drop(links(others)), delay))
            }
            // One rule covers all messages to a node, and two delays would add up.
            Step::Send(to, _) if to != 0 && receivers.insert(to) => {
                let link = links(node_set([to]));
                let fault = if to == leader { Fault::Drop(link) } else { Fault::Delay(link, delay, delay) };
                Some(rule(step, fault, MOMENT))
            }
            Step::Wait => {
                let has_sent = !receivers.is_empty();
                (self.turn, self.count) = (None, self.count + u32::from(has_sent));
                has_sent.then(|| restart(step))
            }
            _ => None,
        }
    }
}

fn rule(step: &NodeStep<'_>, fault: Fault<NodeSelector>, lasts: Duration) -> FaultRule {
    let end = round_to_millis(step.at.as_secs_f64()) + lasts;
    let when = if fault.is_momentary() { RuleTime::At(step.at) } else { RuleTime::During(step.at, end) };
    FaultRule { before_step: Some(step.number), ..FaultRule::new(when, fault) }
}

fn restart(step: &NodeStep<'_>) -> FaultRule {
    let mode = if step.has_unsynced_data { CrashMode::Silently } else { CrashMode::Killed };
    rule(step, Fault::Restart { nodes: node_set([step.node]), mode, keeps_files: true }, Duration::ZERO)
}
