//! The machines that execute the runs of one command. They are reached when the first run is missing.

use splay_common::failure::{Failure, print_status};
use splay_machines::{RemotePool, ReturnedFiles};

use crate::RunOptions;
use crate::file::engine::Engine;
use crate::metrics::events::EVENTS;
use crate::run::loaded::Loaded;
use crate::run::own_testbed::OwnTestbed;
use crate::run::record::{ONLY_OF_FAILED_RUNS, latest_results};
use crate::store::plan::PlannedRun;

pub enum Location {
    Here,
    /// Each run is a process on one of the machines.
    Machines(Box<RemotePool>),
    /// Each run is a job on all of the machines.
    Testbed(Box<OwnTestbed>),
}

impl Location {
    /// Reaches the machines of `--on` for the runs of an engine.
    pub fn open(
        loaded: &Loaded,
        engine: Engine,
        seats: u32,
        options: &RunOptions,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Location, Failure> {
        let Some(target) = &options.machines.on else { return Ok(Location::Here) };
        if engine == Engine::Testbed {
            let testbed = OwnTestbed::start(loaded.cli, target, &options.network, seats, is_interrupted)?;
            return Ok(Location::Testbed(Box::new(testbed)));
        }
        let jobs = options.jobs.map(usize::from).or((engine == Engine::Run).then_some(1));
        let mut pool = RemotePool::connect(target, jobs, is_interrupted)?;
        pool.reconnect_lost_machines();
        Ok(Location::Machines(Box::new(pool)))
    }

    /// How many runs can execute at a time right now. A pool has its own limit instead of `jobs`.
    pub fn slots(&self, jobs: usize) -> usize {
        match self {
            Location::Machines(pool) => pool.slots(),
            Location::Testbed(testbed) if testbed.is_broken() => 0,
            Location::Here | Location::Testbed(_) => jobs,
        }
    }

    pub fn pool(&mut self) -> Option<&mut RemotePool> {
        if let Location::Machines(pool) = self { Some(pool) } else { None }
    }

    /// The environment with which commands reach the testbed.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        if let Location::Testbed(testbed) = self { testbed.variables() } else { Vec::new() }
    }

    /// Saves the files that the program has written into its working folder on other machines.
    pub fn fetch_written_files(&mut self, loaded: &Loaded) -> Result<(), Failure> {
        let Some(pool) = self.pool() else { return Ok(()) };
        let folder = loaded.store.folder().join(format!("written-{:08x}", rand::random::<u32>()));
        pool.fetch_written_files(&folder)?;
        if folder.exists() {
            print_status(&format!(
                "the files that the program wrote on each machine are in {}",
                folder.display()
            ));
        }
        Ok(())
    }
}

/// The files of a run that the store needs. It takes the times of the faults from the events.
pub fn stored_files(run: &PlannedRun) -> ReturnedFiles {
    let unneeded = ONLY_OF_FAILED_RUNS.into_iter().filter(|name| *name != EVENTS || !run.task.has_script());
    ReturnedFiles {
        results: latest_results(&run.app).into(),
        only_if_failed: unneeded.map(str::to_owned).collect(),
    }
}
