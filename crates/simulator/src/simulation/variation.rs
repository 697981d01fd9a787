//! Changes the faults of a simulation while it runs: at steps of its nodes, and in a copy of its process. The result is always
//! the run that the same faults give from the start.

use std::io;
use std::path::Path;
use std::time::Duration;

use splay_model::scenario::FaultPlan;
use splay_runtime::fork::SingleThread;

use super::{SAMPLE_EVERY, Simulation};
use crate::steps::{ReachedFault, ReachedRule, Striker};

impl Simulation {
    /// Passes the steps of the nodes to the observer from this time on.
    pub fn follow_steps(&mut self) {
        let population = self.config.instances;
        self.driver(|driver| driver.step_tracker().population = population);
        self.worker.follow_steps();
    }

    /// Lets a function add faults at steps of the nodes.
    pub fn strike(&mut self, striker: Striker) {
        self.follow_steps();
        self.driver(|driver| driver.step_tracker().striker = Some(striker));
    }

    /// The faults of the run, with those that were added.
    pub fn fault_plan(&mut self) -> &mut FaultPlan {
        let (population, seed) = (self.config.instances, self.config.seed);
        self.scenario.faults_mut().get_or_insert_with(|| FaultPlan::empty(population, seed))
    }

    /// Tells the driver at which steps faults begin.
    pub(super) fn plan_step_faults(&mut self) {
        let planned = self.fault_plan().step_faults();
        if !planned.is_empty() || self.worker.totals().follows_steps.get() {
            self.follow_steps();
            self.driver(|driver| driver.step_tracker().planned = planned);
        }
    }

    /// Begins the faults whose steps the nodes have reached.
    pub(super) fn begin_reached_faults(&mut self) {
        // The end of an instance can be steps too.
        while self.reached_fault.take() {
            let reached = self.driver(|driver| std::mem::take(&mut driver.step_tracker().reached));
            for ReachedFault { rule, provisional } in reached {
                let id = match rule {
                    ReachedRule::Planned(id) => id,
                    ReachedRule::New(rule) => self.fault_plan().add(*rule),
                };
                self.fault_plan().reach_step(id);
                self.follow_scenario();
                if let Some(provisional) = provisional {
                    self.driver(|driver| driver.network_mut().end_fault(provisional));
                }
            }
            self.plan_step_faults();
        }
    }

    /// The last time up to `at` at which a run can change its faults. The clock stops there in every run, so the stop changes
    /// nothing.
    pub fn last_branch_time(at: Duration) -> Duration {
        SAMPLE_EVERY * u32::try_from(at.as_nanos() / SAMPLE_EVERY.as_nanos()).unwrap_or(u32::MAX)
    }

    /// Whether the run has just reached a [time to branch](Simulation::last_branch_time), and has written no file outside a folder.
    pub fn can_branch(&self, files: &Path) -> bool {
        self.now() >= self.sample_at && !self.reached_fault.get() && self.disks.borrow().stay_within(files)
    }

    /// Calls a function that may fork the process: see [`splay_runtime::worker::Worker::with_single_thread`].
    pub fn with_single_thread<T>(
        &mut self,
        body: impl FnOnce(&SingleThread) -> io::Result<T>,
    ) -> io::Result<io::Result<T>> {
        self.worker.with_single_thread(body)
    }

    /// Continues with other faults, which do not [differ](FaultPlan::first_difference) before the present time.
    pub fn change_faults(&mut self, plan: FaultPlan) {
        let before = std::mem::replace(self.fault_plan(), plan);
        self.fault_plan().continue_from(before);
        self.plan_step_faults();
    }
}
