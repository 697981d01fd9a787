//! Finds the runs of an experiment that have a common beginning: all of their options are the same but faults and length.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_engines::report::options::Options;
use splay_engines::sim::args::SimArgs;
use splay_engines::sim::options::scenario;
use splay_model::scenario::FaultPlan;
use splay_simulator::Simulation;

use crate::Loaded;
use crate::plan::PlannedRun;

/// Runs of a family that are tried as its trunk.
const MAX_CANDIDATES: usize = 64;

/// Runs that branch off one trunk.
pub struct Family<'a> {
    /// The run whose faults the trunk has.
    pub trunk: &'a PlannedRun,
    /// The runs, each with the time up to which it equals the trunk, the earliest first.
    pub branches: Vec<(Duration, &'a PlannedRun)>,
}

#[derive(Clone)]
struct Variant<'a> {
    run: &'a PlannedRun,
    faults: FaultPlan,
    limit: Duration,
}

impl<'a> Variant<'a> {
    /// `None`: the run has an error, which it reports itself.
    fn of(loaded: &Loaded, run: &'a PlannedRun) -> Option<Variant<'a>> {
        let args = SimArgs::from_words(&loaded.words(run)[2..]).ok()?;
        let watches =
            args.record.is_some() || args.trace.is_some() || args.pcap.is_some() || args.page.is_some();
        let options = Options::simulated(&args).ok()?;
        let scenario = scenario(&options).ok()?;
        // A file of faults can have rules of churn too.
        let has_own_churn = scenario.churn.is_some() && options.churn.is_none();
        let is_plain =
            !(watches || has_own_churn || args.verify || args.output.profile || args.schedule.is_some());
        let faults = scenario.plan_or_empty(options.instances, options.seed).ok()?;
        is_plain.then_some(Variant { run, faults, limit: args.time_limit })
    }

    /// The last time at which this run can branch off a trunk.
    fn branch_time(&self, trunk: &Variant<'_>) -> Duration {
        let difference = self.faults.first_difference(&trunk.faults).unwrap_or(Duration::MAX);
        Simulation::last_branch_time(difference.min(self.limit.saturating_sub(Duration::from_millis(1))))
    }
}

/// Groups simulated runs. Runs that share nothing are in no family.
pub fn families<'a>(loaded: &Loaded, runs: &[&'a PlannedRun]) -> Vec<Family<'a>> {
    let mut alike: BTreeMap<_, Vec<&PlannedRun>> = BTreeMap::new();
    for run in runs {
        let is_common = |word: &&String| !word.starts_with("--faults=") && !word.starts_with("--for=");
        let common: Vec<&String> = run.options.iter().filter(is_common).collect();
        alike.entry((run.seed, &run.app, common, &run.arguments)).or_default().push(run);
    }
    let variants = |runs: Vec<_>| runs.into_iter().filter_map(|run| Variant::of(loaded, run)).collect();
    alike.into_values().filter(|runs| runs.len() > 1).map(variants).flat_map(group).collect()
}

fn group(mut variants: Vec<Variant<'_>>) -> Vec<Family<'_>> {
    let mut families = Vec::new();
    loop {
        let saved = |trunk: &Variant<'_>| -> Duration {
            let times = variants.iter().map(|variant| variant.branch_time(trunk));
            times.clone().sum::<Duration>() - times.max().unwrap_or_default()
        };
        let candidates = variants.iter().step_by(variants.len().div_ceil(MAX_CANDIDATES).max(1));
        let best = candidates.max_by_key(|trunk| saved(trunk)).filter(|trunk| !saved(trunk).is_zero());
        let Some(trunk) = best.cloned() else { return families };
        let related = variants.extract_if(.., |variant| !variant.branch_time(&trunk).is_zero());
        let mut branches: Vec<_> =
            related.map(|variant| (variant.branch_time(&trunk), variant.run)).collect();
        branches.sort_by_key(|(at, _)| *at);
        // Nothing is shared beyond the last branch but one.
        if let [.., (before, _), (last, _)] = &mut branches[..] {
            *last = *before;
        }
        families.push(Family { trunk: trunk.run, branches });
    }
}

#[cfg(test)]
mod tests {
    use splay_model::script::Script;

    use super::*;

    #[test]
    fn runs_branch_before_their_first_difference() {
        let scripts = [
            "at 5s crash {1}\nat 30.5s crash {2}",
            "at 0s loss 1%",
            "at 5s crash {1}\nat 20s crash {3}",
            "at 5s crash {1} for 9s",
            "at 0s loss 2%\nat 7s pause {1} before step 1",
            "at 0s loss 2%",
        ];
        let runs = [0, 1, 2, 3, 4, 5].map(|seed| PlannedRun { seed, ..PlannedRun::default() });
        let variant = |(run, script)| {
            let faults = FaultPlan::new(&Script::parse(script).unwrap(), 3, Some(1)).unwrap();
            Variant { run, faults, limit: Duration::from_secs(60) }
        };
        let times =
            |family: &Family<'_>| family.branches.iter().map(|(at, run)| (run.seed, at.as_secs())).collect();
        let found: Vec<BTreeMap<u64, u64>> =
            group(runs.iter().zip(scripts).map(variant).collect()).iter().map(times).collect();
        assert_eq!(found, [[(0, 20), (2, 20), (3, 5)].into(), [(4, 6), (5, 6)].into()]);
    }
}
