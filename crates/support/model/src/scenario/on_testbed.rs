//! The fault script of a job on a testbed. Its machines share no state, yet they must agree on the random targets of each fault.
//! So each one plays the churn and the faults through before the job starts, which gives the same targets everywhere.
//!
//! Faults then don't depend on reaching the controller. The price is that neither the targets nor the node
//! lists reflect unplanned exits. Churn still comes from the controller, which has to find new seats when a
//! machine is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Due, FaultEvent, FaultPlan, Order, Scenario, ScenarioConfig};
use crate::churn::ChurnSchedule;
use crate::faults::Fault;
use crate::groups::Groups;
use crate::script::{FaultRule, Script, SourceError};
use crate::seed::Seed;

/// Every machine reports each occurrence, outside of the instances' limits for logs.
const MAX_OCCURRENCES: u64 = 100_000;

/// A script whose rules are all faults that work on real sockets.
#[derive(Debug, Clone)]
pub struct TestbedFaults(Script);

impl TestbedFaults {
    pub fn parse(text: &str) -> Result<TestbedFaults, SourceError> {
        const IS_CHURN: &str = "joins and leaves belong in the job's churn";
        let script = Script::parse_for_job(text)?;
        if let Some(rule) = script.churn.first() {
            return Err(rule.span.error(IS_CHURN));
        }
        script.check_traces()?;
        TestbedFaults::check_selectors(&script)?;
        let mut occurrences = 0;
        for rule in &script.faults {
            if let Some(why) =
                rule.unsupported_in_real_run(true).or(rule.fault.is_churn().then_some(IS_CHURN))
            {
                return Err(rule.span.error(format!("{}: {why}", rule.fault.name())));
            }
            occurrences += rule.repetitions();
            if occurrences > MAX_OCCURRENCES {
                return Err(rule.span.error(format!("a job can have at most {MAX_OCCURRENCES} faults")));
            }
        }
        Ok(TestbedFaults(script))
    }

    pub fn script(&self) -> &Script {
        &self.0
    }

    /// Rejects `where`. The machines would have to exchange their nodes' states, just when a fault may keep them apart.
    pub fn check_selectors(script: &Script) -> Result<(), SourceError> {
        match script.selectors().find(|(set, _)| set.condition().is_some()) {
            Some((_, span)) => Err(span.error(
                "a testbed chooses the nodes of faults before the job starts, so it doesn't support `where`; name the \
                 nodes, their group or their site instead",
            )),
            None => Ok(()),
        }
    }

    /// The last time at which a fault starts an instance again.
    pub fn last_restart(&self) -> Option<Duration> {
        let last = |rule: &FaultRule| match rule.fault {
            Fault::Crash { .. } => rule.times().last()?.1,
            Fault::Restart { .. } => Some(rule.times().last()?.0),
            _ => None,
        };
        self.0.faults.iter().filter_map(last).max()
    }

    /// Plans the faults, and chooses their targets among the nodes that churn and earlier faults leave live.
    pub fn plan(
        mut self,
        population: u32,
        groups: &Groups,
        churn: Option<ChurnSchedule>,
        seed: Seed,
    ) -> Result<FaultPlan, SourceError> {
        self.0.define_groups(groups)?;
        let mut plan = FaultPlan::new(&self.0, population, seed)?;
        let mut live: BTreeSet<u32> = (1..=population).filter(|_| churn.is_none()).collect();
        let mut scenario =
            Scenario::new(ScenarioConfig { churn, faults: Some(plan.clone()), grace: Duration::ZERO });
        let mut chosen = BTreeMap::new();
        while let Some(now) = scenario.next_at() {
            let orders = match scenario.due(now, || live.iter().copied().collect()) {
                Some(Due::Churn { events, .. }) => {
                    events.into_iter().map(|event| scenario.apply_churn(event)).collect()
                }
                Some(Due::Fault(event)) => {
                    if let FaultEvent::Begin(id, fault) = &event {
                        chosen.insert(*id, fault.clone());
                    }
                    scenario.apply_fault(event, population, |node| live.contains(&node))
                }
                Some(Due::Question(_)) => unreachable!("the script has no `where`"),
                None => continue,
            };
            follow(orders, &mut live);
            follow(scenario.restart_pending(|node| live.contains(&node)), &mut live);
        }
        plan.chosen = Arc::new(chosen);
        Ok(plan)
    }
}

fn follow(orders: Vec<Order>, live: &mut BTreeSet<u32>) {
    for order in orders {
        match order {
            Order::Start(start) => live.insert(start.node),
            Order::Stop(node) | Order::End(node) | Order::Leave(node, _) | Order::Vanish(node) => {
                live.remove(&node)
            }
            _ => continue,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::churn::ChurnTrace;

    #[test]
    fn random_targets_are_live() {
        let faults = TestbedFaults::parse("at 2s crash 1\nat 3s crash 1\nat 4s crash 1").unwrap();
        let churn = ChurnTrace::parse("0\n0 1\n0\n9\n0\n").unwrap().schedule();
        for seed in 1..20 {
            let mut plan =
                faults.clone().plan(5, &Groups::default(), Some(churn.clone()), Seed::new(seed)).unwrap();
            let mut crashed = BTreeSet::new();
            while let Some(FaultEvent::Begin(_, fault)) = plan.due(Duration::MAX, Vec::new) {
                crashed.extend(fault.targets()[0].members(5));
            }
            assert_eq!(crashed, [1, 3, 5].into(), "seed {seed}");
        }
    }

    #[test]
    fn only_a_crash_with_an_end_counts_as_a_restart() {
        let last = |text| TestbedFaults::parse(text).unwrap().last_restart().map(|at| at.as_secs());
        assert_eq!(last("at 2s crash {1} for 3s\nat 4s restart {2}\nat 9s crash {3}"), Some(5));
        assert_eq!(last("at 2s pause {1} for 3s"), None);
    }
}
