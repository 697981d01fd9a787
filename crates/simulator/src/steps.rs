//! Follows the steps of the nodes: numbers them, knows their causes, and finds the step at which a fault begins. Only runs
//! that are hunted, watched or recorded, or have such faults, pay for it.

pub(crate) mod streams;

use std::collections::BTreeSet;
use std::time::Duration;

use splay_drivers::driver::{Cause, Owner, Step};
use splay_model::faults::Fault;
use splay_model::scenario::{FaultPlan, OccurrenceId, StepFault};
use splay_model::script::FaultRule;
use splay_model::seed::Seed;

use crate::model::FaultId;
use crate::time::Time;

/// Tells apart the connections between two nodes, by their ports. Both ends have the same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(u16, u16);

impl ConnectionId {
    pub fn of_ports(one: u16, other: u16) -> ConnectionId {
        ConnectionId(one.min(other), one.max(other))
    }
}

/// A step that a node is about to take.
#[derive(Debug, Clone, Copy)]
pub struct NodeStep<'a> {
    /// Beginning of its microsecond.
    pub at: Duration,
    pub node: u32,
    /// Its number among the node's steps in this microsecond, from 1.
    pub number: u32,
    pub step: Step<'a>,
    /// The connection on which it sends or receives.
    pub connection: Option<ConnectionId>,
    /// The number of the step itself, if it is a timer or a receipt.
    pub cause: Cause,
    /// A power failure can lose data of the node.
    pub has_unsynced_data: bool,
}

/// Sees each step, and can answer with a rule that begins before it. The run equals one whose script ends with these rules.
pub type Striker = Box<dyn FnMut(&NodeStep<'_>) -> Option<FaultRule>>;

/// The rule of a fault whose step has come.
pub(crate) enum ReachedRule {
    Planned(OccurrenceId),
    /// The answer of the [`Striker`].
    New(Box<FaultRule>),
}

/// A fault whose step has come. The clock stands still until the simulation has begun it.
pub(crate) struct ReachedFault {
    pub rule: ReachedRule,
    /// The network has the fault under this number meanwhile.
    pub provisional: Option<FaultId>,
}

#[derive(Default)]
pub(crate) struct StepTracker {
    /// Number of nodes.
    pub population: u32,
    pub planned: Vec<StepFault>,
    pub striker: Option<Striker>,
    pub reached: Vec<ReachedFault>,
    /// Instances that a fault has killed at a step, until they are stopped.
    pub killed: BTreeSet<Owner>,
    /// Instances whose last step was no [`Step::Wait`].
    pub running: BTreeSet<Owner>,
    pub cause: Cause,
    causes: Cause,
    pub streams: streams::Streams,
    /// By node: the microsecond of its last step, and the number of its steps in it.
    counts: Vec<(u64, u32)>,
}

impl StepTracker {
    /// Numbers a step.
    pub fn count<'a>(
        &mut self,
        now: Time,
        node: u32,
        step: Step<'a>,
        connection: Option<ConnectionId>,
        has_unsynced_data: bool,
    ) -> NodeStep<'a> {
        let microsecond = now / 1000;
        let at = Duration::from_micros(microsecond);
        if matches!(step, Step::Timer | Step::Receive(..)) {
            self.begin_cause();
        }
        if self.counts.len() <= node as usize {
            self.counts.resize(node as usize + 1, (0, 0));
        }
        let (last, number) = &mut self.counts[node as usize];
        if std::mem::replace(last, microsecond) != microsecond {
            *number = 0;
        }
        *number += 1;
        NodeStep { at, node, number: *number, step, connection, cause: self.cause, has_unsynced_data }
    }

    pub fn begin_cause(&mut self) -> Cause {
        self.causes += 1;
        self.cause = self.causes;
        self.cause
    }

    /// Takes the faults that begin before a step.
    pub fn faults_before(&mut self, step: &NodeStep<'_>) -> Vec<(ReachedRule, Fault)> {
        if self.planned.is_empty() && self.striker.is_none() {
            return Vec::new();
        }
        let is_due =
            |fault: &mut StepFault| (fault.at, fault.node, fault.step) == (step.at, step.node, step.number);
        let due = self.planned.extract_if(.., is_due);
        let mut faults: Vec<_> = due.map(|due| (ReachedRule::Planned(due.id), due.fault)).collect();
        if let Some(rule) = self.striker.as_mut().and_then(|striker| striker(step)) {
            let mut alone = FaultPlan::empty(self.population, Seed::new(0));
            alone.add(rule.clone());
            faults.extend(alone.step_faults().pop().map(|due| (ReachedRule::New(Box::new(rule)), due.fault)));
        }
        faults
    }
}
