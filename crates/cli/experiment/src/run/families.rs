//! Finds the runs of an experiment that have a common prefix: all of their options are the same but faults and length.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_engines::sim::options::scenario;
use splay_model::scenario::FaultPlan;
use splay_simulator::Simulation;

use crate::file::task::Task;
use crate::store::plan::PlannedRun;

/// Runs of a family that are tried as its parent process.
const MAX_CANDIDATES: usize = 64;

/// Runs that one parent process forks. Runs are indices.
pub struct Family {
    /// The run whose faults the parent process has.
    pub parent: usize,
    /// The runs, each with the end of its common prefix with the parent process, the earliest first.
    pub forks: Vec<(Duration, usize)>,
}

#[derive(Clone)]
struct Variant {
    run: usize,
    faults: FaultPlan,
    limit: Duration,
}

impl Variant {
    /// `None`: the run has an error, which it reports itself.
    fn of(index: usize, run: &PlannedRun) -> Option<Variant> {
        let Task::Sim(task) = run.resolve().ok()? else { return None };
        let watches =
            task.record.is_some() || task.trace.is_some() || task.pcap.is_some() || task.page.is_some();
        let spec = &task.spec;
        let scenario = scenario(spec).ok()?;
        // A file of faults can have rules of churn too.
        let has_own_churn = scenario.churn.is_some() && !run.sets("churn");
        let is_plain =
            !(watches || has_own_churn || task.output.profile || spec.engine.rules.schedule.is_some());
        let faults = scenario.plan_or_empty(spec.instances, spec.seed()).ok()?;
        is_plain.then_some(Variant { run: index, faults, limit: spec.common.deadline() })
    }

    /// The last time at which this run can be forked from a parent process.
    fn fork_time(&self, parent: &Variant) -> Duration {
        let difference = self.faults.first_difference(&parent.faults).unwrap_or(Duration::MAX);
        Simulation::last_branch_time(difference.min(self.limit.saturating_sub(Duration::from_millis(1))))
    }
}

/// Groups simulated runs. Runs that share nothing are in no family.
pub fn families(runs: &[&PlannedRun]) -> Vec<Family> {
    let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, run) in runs.iter().enumerate() {
        let common: Vec<&str> = run.spellings_of(|key| !["faults", "for"].contains(&key)).collect();
        alike.entry((run.seed, &run.app, common, &run.arguments)).or_default().push(index);
    }
    let variants = |members: Vec<usize>| {
        members.into_iter().filter_map(|index| Variant::of(index, runs[index])).collect()
    };
    alike.into_values().filter(|runs| runs.len() > 1).map(variants).flat_map(group).collect()
}

fn group(mut variants: Vec<Variant>) -> Vec<Family> {
    let mut families = Vec::new();
    loop {
        let saved = |parent: &Variant| -> Duration {
            let times = variants.iter().map(|variant| variant.fork_time(parent));
            times.clone().sum::<Duration>() - times.max().unwrap_or_default()
        };
        let candidates = variants.iter().step_by(variants.len().div_ceil(MAX_CANDIDATES).max(1));
        let best = candidates.max_by_key(|parent| saved(parent)).filter(|parent| !saved(parent).is_zero());
        let Some(parent) = best.cloned() else { return families };
        let related = variants.extract_if(.., |variant| !variant.fork_time(&parent).is_zero());
        let mut forks: Vec<_> = related.map(|variant| (variant.fork_time(&parent), variant.run)).collect();
        forks.sort_by_key(|(at, _)| *at);
        // Nothing is shared beyond the last fork but one.
        if let [.., (before, _), (last, _)] = &mut forks[..] {
            *last = *before;
        }
        families.push(Family { parent: parent.run, forks });
    }
}

#[cfg(test)]
mod tests {
    use splay_model::script::Script;
    use splay_model::seed::Seed;

    use super::*;

    #[test]
    fn runs_fork_before_their_first_difference() {
        let scripts = [
            "at 5s crash {1}\nat 30.5s crash {2}",
            "at 0s loss 1%",
            "at 5s crash {1}\nat 20s crash {3}",
            "at 5s crash {1} for 9s",
            "at 0s loss 2%\nat 7s pause {1} before step 1",
            "at 0s loss 2%",
        ];
        let variant = |(run, script)| {
            let faults = FaultPlan::new(&Script::parse(script).unwrap(), 3, Seed::new(1)).unwrap();
            Variant { run, faults, limit: Duration::from_secs(60) }
        };
        let times = |family: &Family| family.forks.iter().map(|(at, run)| (*run, at.as_secs())).collect();
        let found: Vec<BTreeMap<usize, u64>> =
            group(scripts.into_iter().enumerate().map(variant).collect()).iter().map(times).collect();
        assert_eq!(found, [[(0, 20), (2, 20), (3, 5)].into(), [(4, 6), (5, 6)].into()]);
    }
}
