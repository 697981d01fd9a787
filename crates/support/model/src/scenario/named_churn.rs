//! Turns the rules `join {5}` and `leave {3}` of a fault script into a churn schedule, so that programs can't tell them from churn.

use std::time::Duration;

use crate::churn::{ChurnEvent, ChurnSchedule, NodeAction};
use crate::faults::{CrashMode, Fault};
use crate::script::{FaultRule, NodeSelector};

/// The schedule of a run of `population` nodes; `None`: no rule is a join or a leave.
pub(super) fn schedule(rules: &[FaultRule], population: u32) -> Option<ChurnSchedule> {
    let mut wanted = Vec::new();
    for rule in rules {
        let (ranges, action) = match &rule.fault {
            Fault::Join(NodeSelector::Numbers(ranges)) => (ranges, NodeAction::Start),
            Fault::Leave(NodeSelector::Numbers(ranges), CrashMode::Gracefully) => (ranges, NodeAction::Leave),
            Fault::Leave(NodeSelector::Numbers(ranges), _) => (ranges, NodeAction::Stop),
            _ => continue,
        };
        for node in ranges.iter().flat_map(|&(first, last)| first..=last) {
            wanted.extend(rule.times().map(|(at, _)| ChurnEvent { at, action, node }));
        }
    }
    if wanted.is_empty() {
        return None;
    }
    wanted.sort_unstable();
    let mut is_live = vec![true; population as usize + 1];
    for event in wanted.iter().rev() {
        is_live[event.node as usize] = event.action != NodeAction::Start && !event.at.is_zero();
    }
    let initial = (1..=population).filter(|node| is_live[*node as usize]);
    let mut events: Vec<_> =
        initial.map(|node| ChurnEvent { at: Duration::ZERO, action: NodeAction::Start, node }).collect();
    for event in wanted {
        // A live node can't join, and an absent one can't leave.
        let starts = event.action == NodeAction::Start;
        if std::mem::replace(&mut is_live[event.node as usize], starts) != starts {
            events.push(event);
        }
    }
    Some(ChurnSchedule::of_events(population, events))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::churn::ChurnTrace;
    use crate::script::Script;

    #[test]
    fn joins_and_leaves_equal_a_trace() {
        let text = "at 5s join {2}\nat 7s leave node 3 gracefully\nat 8s leave {3}\nat 9s join {2, 3}\n";
        let script = Script::parse(text).unwrap();
        assert_eq!(script.to_string(), text.replace("node 3", "{3}"));
        let trace = ChurnTrace::parse("0\n5\n0 7g 9\n").unwrap();
        assert_eq!(schedule(&script.faults, 3), Some(trace.schedule()));
        assert!(Script::parse("at 5s join 2\nat 6s leave 10%").unwrap().faults.is_empty());
    }
}
