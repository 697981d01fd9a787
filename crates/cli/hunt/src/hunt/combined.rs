//! Generates faults that hit one node together, such as a restart under a wrong clock. Pure.
//!
//! Independent faults rarely meet at one node, yet recovery code is where a second fault does the most harm. So each episode here
//! takes a node out for a while, and adds other faults of that node around the moment at which it comes back. If the
//! program tolerates churn, half of the episodes also have a burst of joins and leaves, of that node or of others.

use splay_model::faults::Fault;
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};
use splay_model::seed::SplitMix64;

use super::churn;
use super::draw::{log_uniform, one_of, some_of};
use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::kind::FaultKind;

const MAX_EPISODES: u32 = 3;

/// Each episode has one of these. A node that comes back from a crash has the most to recover, so crashes come twice.
const OUTAGES: [FaultKind; 6] = [
    FaultKind::Crash,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::Wipe,
    FaultKind::Pause,
    FaultKind::Partition,
];

/// An outage lasts for this fraction of the fault phase: from a blip to long enough for its peers to give up on the node.
const OUTAGE_FRACTIONS: (f64, f64) = (1.0 / 16.0, 1.0 / 2.0);

/// A running clock is seconds off at most, but a machine can boot with any time of day. In seconds.
const BOOT_CLOCK_ERRORS: (f64, f64) = (1.0, 1000.0);

pub fn add_to(script: &mut Script, generator: &FaultGenerator, random: &mut SplitMix64) {
    let outages: Vec<FaultKind> = OUTAGES.into_iter().filter(|kind| generator.kinds.contains(kind)).collect();
    if outages.is_empty() {
        return;
    }
    let until = generator.latest_start().as_secs_f64();
    let mut bursts = Vec::new();
    for _ in 0..1 + random.below(MAX_EPISODES) {
        let (node, outage) = (1 + random.below(generator.nodes), one_of(&outages, random));
        let length = until * log_uniform(OUTAGE_FRACTIONS.0, OUTAGE_FRACTIONS.1, random);
        let back = length + random.unit() * (until - length);
        let fault = fault_of(node, outage, generator, random);
        let boots = matches!(fault, Fault::Crash { .. } | Fault::Restart { .. });
        let from = if fault.is_momentary() { back } else { back - length };
        if !add(script, generator, (from, back), fault) {
            continue;
        }
        let others = generator.kinds.iter().copied().filter(|kind| *kind != outage && !kind.is_churn());
        let mut others = some_of(others, 1 + random.below(2), random);
        // No other fault has as much effect at a start as a wrong clock, which a program may read only then.
        let has_boot_clock = boots && generator.kinds.contains(&FaultKind::Clock) && random.below(2) == 0;
        if has_boot_clock {
            others.retain(|kind| *kind != FaultKind::Clock);
            let seconds = log_uniform(BOOT_CLOCK_ERRORS.0, BOOT_CLOCK_ERRORS.1, random);
            let ahead = round_to_millis(seconds).as_nanos() as i64 * one_of(&[1, -1], random);
            let period = (from + (back - from) / 2.0 - 0.001, (back + random.unit() * length).min(until));
            add(script, generator, period, Fault::Clock(node_set([node]), ahead));
        }
        for kind in others {
            let fault = fault_of(node, kind, generator, random);
            let end = (back + random.unit() * length).min(until);
            // A second outage only matters once the node is back.
            let is_later = fault.is_momentary() || matches!(fault, Fault::Crash { .. });
            let begin =
                if is_later { back + random.unit() * (end - back) } else { back - random.unit() * length };
            add(script, generator, (begin, end), fault);
        }
        if generator.has_churn() && random.below(2) == 0 {
            let first = one_of(&[node, 1 + random.below(generator.nodes)], random);
            bursts.push((first, back + (random.unit() - 0.75) * length));
        }
    }
    // Bursts come last, so that they can avoid the other delays.
    for (first, at) in bursts {
        churn::add_burst(script, generator, first, at, random);
    }
}

fn fault_of(
    node: u32,
    kind: FaultKind,
    generator: &FaultGenerator,
    random: &mut SplitMix64,
) -> Fault<NodeSelector> {
    match kind {
        FaultKind::Partition => Fault::Partition(vec![node_set([node]), NodeSelector::Rest]),
        _ => generator.fault_near(node, kind, random),
    }
}

/// Adds a rule for a period in seconds. Returns false if the period is empty, or the limits forbid the rule.
fn add(
    script: &mut Script,
    generator: &FaultGenerator,
    (from, to): (f64, f64),
    fault: Fault<NodeSelector>,
) -> bool {
    let (from, to) = (round_to_millis(from), round_to_millis(to));
    let when = if fault.is_momentary() { RuleTime::At(from) } else { RuleTime::During(from, to) };
    (fault.is_momentary() || from < to) && generator.add_if_allowed(script, FaultRule::new(when, fault))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use splay_model::scenario::FaultPlan;
    use splay_model::seed::Seed;

    use super::*;
    use crate::hunt::limits::FaultLimits;

    #[test]
    fn scripts_are_valid_and_some_nodes_start_under_a_wrong_clock() {
        let (random, mut boots) = (&mut SplitMix64::new(5), 0);
        for _ in 0..400 {
            let (nodes, until) =
                (one_of(&[1, 3, 40], random), round_to_millis(log_uniform(0.05, 600.0, random)));
            let kinds = FaultKind::ALL.to_vec();
            let generator =
                FaultGenerator { nodes, twins: Vec::new(), until, kinds, limits: FaultLimits::default() };
            let mut script = Script::default();
            add_to(&mut script, &generator, random);
            let is_wrong_at = |node: &NodeSelector, at: Duration| {
                let covers = |rule: &&FaultRule| rule.when.start() < at && at < rule.when.last();
                script
                    .faults
                    .iter()
                    .filter(covers)
                    .any(|rule| matches!(&rule.fault, Fault::Clock(of, _) if of == node))
            };
            for rule in &script.faults {
                assert!(rule.when.last() <= until, "{rule}");
                let read = Script::parse(&rule.to_string()).unwrap_or_else(|error| panic!("{rule}: {error}"));
                FaultPlan::new(&read, nodes, Seed::new(1)).unwrap_or_else(|error| panic!("{rule}: {error}"));
                if let Fault::Crash { nodes, .. } | Fault::Restart { nodes, .. } = &rule.fault {
                    boots += u32::from(is_wrong_at(nodes, rule.when.last()));
                }
            }
        }
        assert!(boots > 100, "{boots}");
    }
}
