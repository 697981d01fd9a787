//! The fault script of a job, as the workers of one jobd share it. Every worker follows the whole script by its own clock, so
//! faults are on time even while the controller is out of reach.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use splay_model::churn::ChurnSchedule;
use splay_model::groups::Groups;
use splay_model::scenario::{FaultPlan, TestbedFaults};
use splay_model::seed::Seed;
use splay_protocol::session::JobNodes;
use splay_protocol::submission::FAULTS_FILE;

use crate::pipe::JobSetup;

#[derive(Debug)]
pub struct JobFaults {
    pub plan: FaultPlan,
    workers: usize,
    /// For each beginning or end of a fault, the workers that have applied it.
    applied: Mutex<BTreeMap<u64, usize>>,
}

impl JobFaults {
    /// `None`: the job has no faults.
    pub fn read(
        setup: &JobSetup,
        nodes: &JobNodes,
        churn: Option<&ChurnSchedule>,
        seed: Seed,
    ) -> Result<Option<JobFaults>, String> {
        if setup.faults == 0 {
            return Ok(None);
        }
        let population = nodes.nodes.len() as u32;
        let groups = Groups::of_environment(&setup.environment, population);
        let plan = TestbedFaults::parse(&setup.read_file(FAULTS_FILE)?)
            .and_then(|faults| faults.plan(population, &groups, churn.cloned(), seed))
            .map_err(|error| format!("faults {error}"))?;
        Ok(Some(JobFaults { plan, workers: super::worker_count(setup, nodes), applied: Mutex::default() }))
    }

    /// Notes that a worker has applied a beginning or an end. Returns true for the last worker.
    pub fn note_applied(&self, number: u64) -> bool {
        let mut applied = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        let count = applied.entry(number).or_default();
        *count += 1;
        *count == self.workers
    }
}
