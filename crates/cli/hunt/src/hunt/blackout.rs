//! Generates blackouts, in which all nodes lose power at once. Pure.
//!
//! While a majority stays up, replicas repair each other, which hides a missing sync. But some correct protocols rely on just
//! that. So unless the user or the program asks for blackouts, a program only gets them if it evidently recovers from disk: it
//! syncs files, and its checks hold when all nodes restart cleanly.

use std::time::Duration;

use splay_model::faults::{CrashMode, Fault};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_model::seed::SplitMix64;

use super::TestCase;
use super::draw::{log_uniform, one_of, some_of};
use super::generate::{FaultGenerator, listed_nodes, node_set, round_to_millis};
use super::kind::FaultKind;

/// The seconds from a write to a blackout: from before its acknowledgement, to just before a lazy sync.
const AFTER_WRITE_SECONDS: (f64, f64) = (0.005, 1.0);

/// The seconds for which a slow node stays down, or after which the power fails again.
const RECOVERY_SECONDS: (f64, f64) = (0.05, 10.0);

pub struct Blackouts {
    /// All nodes that aren't spared from restarts.
    nodes: NodeSelector,
    /// Some of the times at which the run without faults wrote to a file.
    writes: Vec<Duration>,
}

impl Blackouts {
    /// Returns `None` if the limits don't let several nodes restart.
    pub fn new(generator: &FaultGenerator, writes: &[Duration]) -> Option<Blackouts> {
        let may_restart = |nodes: &[u32]| {
            generator.limits.allow(&[restart(node_set(nodes.to_vec()), Duration::ZERO, CrashMode::Silently)])
        };
        let exposed: Vec<u32> = (1..=generator.nodes).filter(|node| may_restart(&[*node])).collect();
        let nodes = match exposed.len() as u32 {
            _ if !may_restart(&exposed) => return None,
            count if count == generator.nodes => NodeSelector::All,
            0 | 1 => return None,
            _ => node_set(exposed),
        };
        Some(Blackouts { nodes, writes: writes.to_vec() })
    }

    /// The run in which the same nodes restart a few times without losing any data from their files.
    pub fn clean_restarts(&self, start: &TestCase, until: Duration) -> TestCase {
        let mut case = start.clone();
        let times = [0.1, 0.5, 0.9].map(|share| round_to_millis(share * until.as_secs_f64()));
        case.script.faults.extend(times.map(|at| restart(self.nodes.clone(), at, CrashMode::Gracefully)));
        case
    }

    /// Adds a blackout to a run. Half of the time, it takes the run without faults instead, and strikes just after a write.
    pub fn add_to(
        &self,
        case: &mut TestCase,
        start: &TestCase,
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) {
        let latest = generator.latest_start().as_secs_f64();
        let mut at = random.unit() * latest;
        // The spared nodes are only known for the full number of nodes.
        case.instances = start.instances;
        if !self.writes.is_empty() && random.below(2) == 0 {
            case.clone_from(start);
            let wait = log_uniform(AFTER_WRITE_SECONDS.0, AFTER_WRITE_SECONDS.1, random);
            at = (one_of(&self.writes, random).as_secs_f64() + wait).min(latest);
        }
        let blackout = |at| restart(self.nodes.clone(), round_to_millis(at), CrashMode::Silently);
        let later = at + log_uniform(RECOVERY_SECONDS.0, RECOVERY_SECONDS.1, random);
        match random.below(4) {
            _ if later > latest => {}
            0 => case.script.faults.push(blackout(later)),
            // The others have to recover without the nodes that may have kept the most.
            1 if generator.kinds.contains(&FaultKind::Crash) => {
                let nodes = node_set(some_of(1..=generator.nodes, generator.minority(), random));
                let when = RuleTime::During(round_to_millis(at + 0.002), round_to_millis(later));
                let crash = Fault::Crash { nodes, mode: CrashMode::Silently, keeps_files: true };
                generator.add_if_allowed(&mut case.script, FaultRule::new(when, crash));
            }
            _ => {}
        }
        case.script.faults.push(blackout(at));
    }
}

fn restart(nodes: NodeSelector, at: Duration, mode: CrashMode) -> FaultRule {
    FaultRule::new(RuleTime::At(at), Fault::Restart { nodes, mode, keeps_files: true })
}

/// No other generated fault restarts several nodes.
pub fn is_blackout(fault: &Fault<NodeSelector>) -> bool {
    matches!(fault, Fault::Restart { nodes, mode: CrashMode::Silently, .. }
        if *nodes == NodeSelector::All || listed_nodes(nodes).len() > 1)
}
