//! Runs with twins: chooses the twinned nodes, and partitions that put two twins on different sides.
//!
//! Half of the runs twin the first nodes, and the others random ones. A run begins with up to four partitions
//! in a row that separate every pair, and most later partitions do so too. All other faults also apply to
//! twins. All runs have `-n` nodes, and shrinking removes twins that the violation does not need.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_model::faults::Fault;
use splay_model::scenario::Twin;
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};
use splay_model::seed::SplitMix64;

use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::limits::FaultLimits;

/// Shortest time of a partition between twins, which has to cover some steps of a protocol.
const MIN_PHASE_SECONDS: f64 = 0.1;

/// Greatest number of partitions that follow each other at the start of a run.
const MAX_PHASES: u32 = 4;

/// The choice of `--twins`.
#[derive(Debug, Clone, Default)]
pub struct TwinChoice {
    count: usize,
    /// Nodes that are not spared.
    candidates: Vec<u32>,
}

impl TwinChoice {
    pub fn new(count: u32, nodes: u32, limits: &FaultLimits) -> Result<TwinChoice, String> {
        let candidates: Vec<u32> = (1..=nodes).filter(|&node| !limits.spares_from_all(node)).collect();
        if count > 0 && (count as usize > candidates.len() || count >= nodes) {
            let most = candidates.len().min(nodes as usize - 1);
            return Err(format!("--twins {count}: at most {most} of the {nodes} instances can have a twin"));
        }
        Ok(TwinChoice { count: count as usize, candidates })
    }

    /// Gives twins to the first candidates, one of which leads first in most protocols.
    pub fn first(&self, script: &Script) -> Script {
        with_twins(script, &self.candidates[..self.count])
    }

    /// Replaces the twins of a script from [`TwinChoice::first`] by random ones, in half of the calls.
    pub fn vary(&self, script: &Script, random: &mut SplitMix64) -> Script {
        if self.count == 0 || random.below(2) == 0 {
            return script.clone();
        }
        let mut left = self.candidates.clone();
        let mut draw = || left.swap_remove(random.below(left.len() as u32) as usize);
        let chosen: BTreeSet<u32> = (0..self.count).map(|_| draw()).collect();
        let others = Script { faults: script.faults[self.count..].to_vec(), ..script.clone() };
        with_twins(&others, &Vec::from_iter(chosen))
    }
}

/// Each twin has a rule of its own, so that the shrinker can remove it.
fn with_twins(script: &Script, nodes: &[u32]) -> Script {
    let rule =
        |&node: &u32| FaultRule::new(RuleTime::At(Duration::ZERO), Fault::Twin(node_set([node]), Vec::new()));
    Script { faults: nodes.iter().map(rule).chain(script.faults.iter().cloned()).collect(), ..script.clone() }
}

impl FaultGenerator {
    /// A partition with one of each two twins on either side, and the other nodes at random.
    pub(super) fn split_twins(&self, random: &mut SplitMix64) -> Fault<NodeSelector> {
        let pairs = || self.twins.iter().map(|&(node, twin)| Twin { node, twin });
        let mut side: BTreeSet<u32> =
            pairs().map(|pair| if random.below(2) == 0 { pair.node } else { pair.twin }).collect();
        let others = (1..=self.nodes).filter(|&node| !pairs().any(|pair| pair.has(node)));
        side.extend(others.filter(|_| random.below(2) == 0));
        Fault::Partition(vec![node_set(side), NodeSelector::Rest])
    }

    /// Adds partitions that follow each other from the start: twins diverge only where they hear different things.
    pub(super) fn add_phases(&self, script: &mut Script, random: &mut SplitMix64) {
        let mut from = Duration::ZERO;
        for _ in 0..random.below(MAX_PHASES + 1) {
            let left = self.until.saturating_sub(from).as_secs_f64();
            if left < MIN_PHASE_SECONDS {
                return;
            }
            let to =
                from + round_to_millis(MIN_PHASE_SECONDS * (left / MIN_PHASE_SECONDS).powf(random.unit()));
            script.faults.push(FaultRule::new(RuleTime::During(from, to), self.split_twins(random)));
            from = to;
        }
    }
}
