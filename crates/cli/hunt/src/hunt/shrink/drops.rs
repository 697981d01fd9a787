//! Turns cuts into single lost messages, and these back into cuts.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::faults::{Fault, LinkSet};
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};

use super::rules::FEW_RULES;
use super::{Shrinker, whole_period};
use crate::hunt::TestCase;
use crate::hunt::generate::{listed_nodes, node_set};
use crate::hunt::kind::FaultKind;
use crate::monitor::LostPacket;

/// With more lost messages than this, single ones are not removed.
const MAX_DROP_RULES: usize = 800;

/// Scripts have times in microseconds: a rule around a message covers this much before and after it.
const DROP_MARGIN: Duration = Duration::from_micros(1);

impl Shrinker<'_> {
    /// Tries to pause a node that is cut off. That is one event in place of many lost messages.
    pub(super) fn pause_instead(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        let mut candidates = Vec::new();
        let may_pause = self.generator.kinds.contains(&FaultKind::Pause);
        for (index, rule) in case.script.faults.iter().enumerate().filter(|_| may_pause) {
            let (Fault::Partition(_) | Fault::Drop(_), RuleTime::During(from, to), Some(node)) =
                (&rule.fault, rule.when, rule.stepping_node())
            else {
                continue;
            };
            // A paused node gets its messages afterwards, so it may have to wait until the violation.
            for to in [to, self.found.at.min(self.generator.until).max(to)] {
                let (when, fault, mut other) =
                    (RuleTime::During(from, to), Fault::Pause(node_set([node])), case.clone());
                other.script.faults[index] = FaultRule { when, fault, ..rule.clone() };
                candidates.extend(self.generator.limits.allow(&other.script.faults).then_some(other));
            }
        }
        Ok(self.try_within(case, candidates, self.events.saturating_sub(1))?.0)
    }

    /// Replaces rules that lose messages by one rule for each lost message, then removes as many of these as
    /// possible. If many remain, the original rules stay: they are easier to read.
    pub(super) fn isolate_messages(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        let loses =
            |rule: &&FaultRule| matches!(rule.fault, Fault::Loss(..) | Fault::Drop(_) | Fault::Partition(_));
        // The sides of two twins explain more than their lost messages.
        if !case.script.faults.iter().any(|rule| loses(&rule)) || case.script.twin_count() > 0 {
            return Ok(case);
        }
        let Some(detail) = self.run_detailed(&case)?.and_then(|outcome| outcome.detail) else {
            return Ok(case);
        };
        let during = |lost: &LostPacket| {
            let mut times = case.script.faults.iter().filter(loses).flat_map(FaultRule::times);
            times.any(|(from, to)| from <= lost.left && to.is_none_or(|to| lost.left < to))
        };
        let mut faults: Vec<FaultRule> =
            case.script.faults.iter().filter(|rule| !loses(rule)).cloned().collect();
        let mut drops: Vec<FaultRule> =
            detail.lost.iter().filter(|lost| during(lost)).map(drop_rule).collect();
        drops.dedup();
        if drops.len() > MAX_DROP_RULES {
            return Ok(case);
        }
        faults.extend(drops);
        let before = (self.found.clone(), self.events);
        let most = case.script.faults.len().max(FEW_RULES).min(self.most_rules);
        let other = self.try_expanded(case.clone(), Script { faults, ..case.script.clone() }, most)?;
        if self.events >= before.1 {
            (self.found, self.events) = before;
            return Ok(case);
        }
        Ok(other)
    }

    /// Tells lost messages of one node as a partition, if that has the same effect: people understand it sooner than five
    /// drops. It may lose some more messages.
    pub(super) fn join_drops(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        for node in 1..=case.instances {
            let is_of_node = |rule: &FaultRule| match (&rule.fault, rule.when) {
                (Fault::Drop(LinkSet { from, to, .. }), RuleTime::During(..)) => {
                    [from, to].into_iter().any(|nodes| listed_nodes(nodes) == [node])
                }
                _ => false,
            };
            let (drops, mut faults): (Vec<FaultRule>, Vec<FaultRule>) =
                case.script.faults.iter().cloned().partition(is_of_node);
            if let Some(when) = whole_period(&drops) {
                let fault = Fault::Partition(vec![node_set([node]), NodeSelector::Rest]);
                faults.push(FaultRule::new(when, fault));
                let script = Script { faults, ..case.script.clone() };
                let most = self.events.saturating_mul(2);
                case = self.try_within(case.clone(), vec![TestCase { script, ..case }], most)?.0;
            }
        }
        Ok(case)
    }
}

/// A rule that drops this message.
fn drop_rule(lost: &LostPacket) -> FaultRule {
    let micros = Duration::from_micros(lost.left.as_micros() as u64);
    let between = LinkSet { from: node_set([lost.from]), to: node_set([lost.to]), both_ways: false };
    FaultRule::new(
        RuleTime::During(micros.saturating_sub(DROP_MARGIN), micros + DROP_MARGIN),
        Fault::Drop(between),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_dropped_at_its_instant() {
        let lost = LostPacket { left: Duration::from_nanos(3_200_000_400), from: 1, to: 2 };
        assert_eq!(drop_rule(&lost).to_string(), "from 3.199999s to 3.200001s drop from {1} to {2}");
    }
}
