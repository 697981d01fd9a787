//! Generates outages of a whole site, in which its nodes crash together or are cut off from all others. Pure.
//!
//! Faults of random nodes seldom take out every replica in one data centre at once, although that is the failure for which a
//! geo-replicated protocol is built.

use splay_model::faults::{CrashMode, Fault};
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};
use splay_model::seed::SplitMix64;
use splay_model::topology::Sites;

use super::draw::one_of;
use super::generate::{FaultGenerator, round_to_millis};
use super::kind::FaultKind;

/// The shortest outage, as a share of the time for faults. Shorter ones seldom outlast a timeout.
const MIN_SHARE: f64 = 0.25;

pub struct SiteFaults {
    /// The nodes of each site that has any.
    sites: Vec<Vec<u32>>,
}

impl SiteFaults {
    /// Returns `None` unless there are several sites, and some nodes share one.
    pub fn new(sites: &Sites) -> Option<SiteFaults> {
        let used = sites.all().map(|(_, nodes)| nodes).filter(|nodes| !nodes.is_empty());
        let sites: Vec<Vec<u32>> = used.map(<[u32]>::to_vec).collect();
        let are_shared = sites.iter().any(|nodes| nodes.len() > 1);
        (sites.len() > 1 && are_shared).then_some(SiteFaults { sites })
    }

    /// The nodes of a random site.
    pub fn draw(&self, random: &mut SplitMix64) -> &[u32] {
        &self.sites[random.below(self.sites.len() as u32) as usize]
    }

    /// Adds an outage, and returns whether the hunt's kinds and limits allow one. A site that can't crash is cut off instead.
    /// Successive values of `turn` go through all sites.
    pub fn add_to(
        &self,
        script: &mut Script,
        turn: u64,
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) -> bool {
        let site = &self.sites[(turn % self.sites.len() as u64) as usize];
        let from = round_to_millis(random.unit() * (1.0 - MIN_SHARE) * generator.until.as_secs_f64());
        let shortest = MIN_SHARE * generator.until.as_secs_f64();
        let lasts =
            shortest + random.unit() * (generator.until.saturating_sub(from).as_secs_f64() - shortest);
        let when = RuleTime::During(from, from + round_to_millis(lasts));
        let mode = one_of(&[CrashMode::Silently, CrashMode::Killed], random);
        let crash = |nodes: &[u32]| {
            FaultRule::new(
                when,
                Fault::Crash { nodes: NodeSelector::of_sorted(nodes), mode, keeps_files: true },
            )
        };
        let exposed: Vec<u32> =
            site.iter().copied().filter(|node| generator.limits.allow(&[crash(&[*node])])).collect();
        let cut =
            FaultRule::new(when, Fault::Partition(vec![NodeSelector::of_sorted(site), NodeSelector::Rest]));
        let may_cut = generator.kinds.contains(&FaultKind::Partition);
        let may_crash = generator.kinds.contains(&FaultKind::Crash) && !exposed.is_empty();
        let tries_crash = may_crash && (!may_cut || random.below(2) == 0);
        tries_crash && generator.add_if_allowed(script, crash(&exposed))
            || may_cut && generator.add_if_allowed(script, cut)
    }
}
