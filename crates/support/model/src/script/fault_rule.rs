//! Rules of faults: which fault begins when, and groups of nodes that rules name.

use std::fmt;
use std::time::Duration;

use super::names::quoted;
use super::{NodeSelector, RuleTime, SourceSpan, seconds_text};
use crate::faults::Fault;

/// `every 20s for 5s`: a fault begins and ends several times within its period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repeat {
    /// From one beginning to the next.
    pub every: Duration,
    /// From each beginning to its end.
    pub lasts: Duration,
}

/// A line of a script that orders a fault.
#[derive(Debug, Clone, PartialEq)]
pub struct FaultRule {
    /// A fault at an instant lasts to the end of the run.
    pub when: RuleTime,
    /// Repetition within the period.
    pub repeat: Option<Repeat>,
    /// The fault.
    pub fault: Fault<NodeSelector>,
    /// `before step 3`: the fault begins within its first microsecond, when its node is about to take this step.
    pub before_step: Option<u32>,
    /// The fault's place in the script, for messages.
    pub span: SourceSpan,
}

/// `group left = {1..5}`: a name for nodes. Random members are chosen once.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeGroup {
    /// The name that rules use.
    pub name: String,
    /// Its members.
    pub nodes: NodeSelector,
    /// The line's place in the script, for messages.
    pub span: SourceSpan,
}

impl FaultRule {
    /// Makes a rule that has no place in a file.
    pub fn new(when: RuleTime, fault: Fault<NodeSelector>) -> FaultRule {
        FaultRule { when, repeat: None, fault, before_step: None, span: SourceSpan::default() }
    }

    /// The node whose steps count for [`FaultRule::before_step`]: the first set of the fault, if that has one node.
    pub fn stepping_node(&self) -> Option<u32> {
        let NodeSelector::Numbers(ranges) = self.fault.targets().first()? else { return None };
        match ranges[..] {
            [(first, last)] if first == last => Some(first),
            _ => None,
        }
    }

    /// Returns why `splay run` cannot follow the rule; `None`: it can.
    pub fn unsupported_in_real_run(&self, sandbox: bool) -> Option<&'static str> {
        let step = self.before_step.map(|_| "only `splay sim` can begin it before a step");
        step.or(self.fault.unsupported_in_real_run(sandbox))
    }

    /// Iterates over the times at which the fault begins and ends (`None`: with the run), in ascending order.
    pub fn times(&self) -> impl Iterator<Item = (Duration, Option<Duration>)> {
        let beginnings = std::iter::successors(Some(self.when.start()), |begin| self.beginning_after(*begin));
        beginnings.map(|begin| (begin, self.end_of(begin)))
    }

    /// The number of its [`times`](FaultRule::times).
    pub fn repetitions(&self) -> u64 {
        let Some(Repeat { every, .. }) = self.repeat else { return 1 };
        (self.when.last() - self.when.start()).as_nanos().div_ceil(every.as_nanos()) as u64
    }

    pub(crate) fn beginning_after(&self, begin: Duration) -> Option<Duration> {
        let next = begin + self.repeat?.every;
        if next < self.when.last() { Some(next) } else { None }
    }

    pub(crate) fn end_of(&self, begin: Duration) -> Option<Duration> {
        let RuleTime::During(_, to) = self.when else { return None };
        Some(self.repeat.map_or(to, |repeat| to.min(begin + repeat.lasts)))
    }
}

impl fmt::Display for FaultRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.when)?;
        if let Some(Repeat { every, lasts }) = self.repeat {
            write!(f, " every {}s for {}s", seconds_text(every), seconds_text(lasts))?;
        }
        write!(f, " {}", self.fault)?;
        self.before_step.map_or(Ok(()), |step| write!(f, " before step {step}"))
    }
}

impl fmt::Display for NodeGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {} = {}", quoted(&self.name), self.nodes)
    }
}
