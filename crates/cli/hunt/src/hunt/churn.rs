//! Generates bursts of joins and leaves. Pure.
//!
//! Most protocols handle one membership change at a time, on a fast network. They go wrong when changes overlap, or when a
//! message from before a change arrives after it. So in a burst a few nodes, often neighbours, join, leave or rejoin at almost
//! the same time, while some messages are late. For example, a node leaves and is back before its farewell arrives.

use std::time::Duration;

use splay_model::faults::{Fault, LinkSet, TOLERATED_DELAY};
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};
use splay_model::seed::SplitMix64;

use super::draw::{log_uniform, one_of, some_of};
use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::kind::{FaultKind, leave_mode};

const MAX_BURST_NODES: u32 = 3;

/// The seconds over which a burst is spread: from less than one message's latency to a round of maintenance.
const SPREAD_SECONDS: (f64, f64) = (0.001, 1.0);

/// The seconds until a node rejoins: from before its peers notice that it has left, to after they have forgotten it.
const ABSENCE_SECONDS: (f64, f64) = (0.05, 10.0);

/// Messages are late by a fraction of the fault phase between these two, so that some outlast several rounds of gossip.
const DELAY_FRACTIONS: (f64, f64) = (1.0 / 40.0, 1.0 / 3.0);

/// How often a burst is drawn again if the limits forbid all of it.
const ATTEMPTS: u32 = 4;

#[derive(Clone, Copy)]
enum Change {
    Join,
    Leave,
    Rejoin,
}

/// Adds from one to `most` bursts within a period, in seconds.
pub fn add_bursts(
    script: &mut Script,
    generator: &FaultGenerator,
    (from, to): (f64, f64),
    most: u32,
    random: &mut SplitMix64,
) {
    for _ in 0..1 + random.below(most) {
        let at = from + random.unit() * (to - from);
        for _ in 0..ATTEMPTS {
            if add_burst(script, generator, 1 + random.below(generator.nodes), at, random) {
                break;
            }
        }
    }
}

/// Adds a burst that begins with node `first`. Returns false if the limits allow none of its changes.
pub fn add_burst(
    script: &mut Script,
    generator: &FaultGenerator,
    first: u32,
    at: f64,
    random: &mut SplitMix64,
) -> bool {
    let leaves = generator.kinds.iter().copied().filter(|kind| kind.is_churn() && *kind != FaultKind::Join);
    let leave = some_of(leaves, 1, random).pop();
    let changes: &[Change] = match (generator.kinds.contains(&FaultKind::Join), leave) {
        (true, Some(_)) => &[Change::Join, Change::Leave, Change::Leave, Change::Rejoin, Change::Rejoin],
        (true, None) => &[Change::Join],
        (false, Some(_)) => &[Change::Leave],
        (false, None) => return false,
    };
    let draw = |random: &mut SplitMix64| {
        (one_of(changes, random), leave.map(|kind| leave_mode(kind, random)).unwrap_or_default())
    };
    let (usual, spread) = (draw(random), log_uniform(SPREAD_SECONDS.0, SPREAD_SECONDS.1, random));
    let mut changed = Vec::new();
    for node in burst_nodes(first, generator, random) {
        let (change, mode) = if random.below(4) == 0 { draw(random) } else { usual };
        let at = at + random.unit() * spread;
        let mut add = |at: f64, fault| {
            let at = round_to_millis(at);
            at <= generator.latest_start()
                && generator.add_if_allowed(script, FaultRule::new(RuleTime::At(at), fault))
        };
        let fault = match change {
            Change::Join => Fault::Join(node_set([node])),
            Change::Leave | Change::Rejoin => Fault::Leave(node_set([node]), mode),
        };
        if !add(at, fault) {
            continue;
        }
        changed.push((node, at));
        if matches!(change, Change::Rejoin) {
            add(
                at + log_uniform(ABSENCE_SECONDS.0, ABSENCE_SECONDS.1, random),
                Fault::Join(node_set([node])),
            );
        }
    }
    if !changed.is_empty() && random.below(4) > 0 {
        add_late_messages(script, generator, one_of(&changed, random), random);
    }
    !changed.is_empty()
}

/// Half of the bursts take consecutive nodes. The others take random ones, because many overlays order nodes by a hash.
fn burst_nodes(first: u32, generator: &FaultGenerator, random: &mut SplitMix64) -> Vec<u32> {
    let more = random.below(MAX_BURST_NODES).min(generator.minority() - 1);
    let others = (first + 1..=generator.nodes).chain(1..first);
    let others = if random.below(2) == 0 {
        others.take(more as usize).collect()
    } else {
        some_of(others, more, random)
    };
    [vec![first], others].concat()
}

/// Holds back some of the messages that are sent around the time at which a node joins or leaves.
fn add_late_messages(
    script: &mut Script,
    generator: &FaultGenerator,
    (node, at): (u32, f64),
    random: &mut SplitMix64,
) {
    let kinds =
        [FaultKind::Delay, FaultKind::Reorder].into_iter().filter(|kind| generator.kinds.contains(kind));
    let Some(kind) = some_of(kinds, 1, random).pop() else { return };
    let until = generator.until.as_secs_f64();
    let seconds = (until * log_uniform(DELAY_FRACTIONS.0, DELAY_FRACTIONS.1, random)).min((until - at) * 0.8);
    let longest = if generator.limits.has_short_delays { TOLERATED_DELAY } else { Duration::MAX };
    let delay = round_to_millis(seconds).min(longest);
    // If the rule ends right after the change, the later messages overtake the earlier ones.
    let after = one_of(&[ABSENCE_SECONDS.0 / 2.0, random.unit() * delay.as_secs_f64()], random);
    let from = round_to_millis(at - random.unit() * delay.as_secs_f64());
    let to = round_to_millis(at + after).min(generator.until.saturating_sub(delay));
    let fault = if kind == FaultKind::Reorder {
        let links = LinkSet { from: NodeSelector::All, to: NodeSelector::All, both_ways: true };
        Fault::Reorder(links, one_of(&[0.2, 0.35, 0.5], random), delay)
    } else {
        let sender = one_of(&[node, 1 + random.below(generator.nodes)], random);
        let links =
            LinkSet { from: node_set([sender]), to: generator.others_than(sender, random), both_ways: false };
        Fault::Delay(links, delay, delay)
    };
    // Short delays don't excuse a missed deadline, so they must not add up.
    let overlaps = |rule: &FaultRule| {
        !rule.fault.longest_delay().is_zero() && rule.when.start() < to && from < rule.when.last()
    };
    if from < to && !script.faults.iter().any(overlaps) {
        generator.add_if_allowed(script, FaultRule::new(RuleTime::During(from, to), fault));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use splay_model::faults::CrashMode;
    use splay_model::groups::Groups;

    use super::*;
    use crate::hunt::generate::nodes_down;
    use crate::hunt::limits::FaultLimits;
    use crate::hunt::quorums::ReplicatedGroup;

    #[test]
    fn bursts_end_in_time_and_keep_every_quorum() {
        let replicas = ReplicatedGroup::declared("minority:1-3", &Groups::default()).unwrap().unwrap();
        let generator = FaultGenerator {
            nodes: 9,
            twins: Vec::new(),
            until: Duration::from_secs(36),
            kinds: vec![FaultKind::Join, FaultKind::GracefulLeave, FaultKind::Delay, FaultKind::Reorder],
            limits: FaultLimits { replicated: vec![replicas], ..FaultLimits::default() },
        };
        let mut most_absent = (0, 0);
        for seed in 0..500 {
            let mut script = Script::default();
            add_bursts(&mut script, &generator, (0.0, 36.0), 8, &mut SplitMix64::new(seed));
            script.faults.sort_by_key(|rule| rule.when.start());
            let mut absent = BTreeSet::new();
            // Undoing the changes from last to first gives the nodes that are absent at the start.
            let undone = script.faults.iter().rev().map(|rule| (rule, false));
            for (rule, is_forward) in undone.chain(script.faults.iter().map(|rule| (rule, true))) {
                assert!(
                    rule.when.last() + rule.fault.longest_delay() <= generator.until,
                    "seed {seed}: {rule}"
                );
                assert!(!matches!(rule.fault, Fault::Leave(_, CrashMode::Killed)), "seed {seed}: {rule}");
                for node in nodes_down(&rule.fault) {
                    if matches!(rule.fault, Fault::Join(_)) == is_forward {
                        absent.remove(&node);
                    } else {
                        absent.insert(node);
                    }
                }
                most_absent =
                    (absent.range(..=3).count().max(most_absent.0), absent.len().max(most_absent.1));
                assert!(most_absent.0 <= 1 && most_absent.1 <= 4, "seed {seed}:\n{script}");
            }
        }
        assert_eq!(most_absent, (1, 4));
    }
}
