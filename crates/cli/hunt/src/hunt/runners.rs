//! Starts the runners of a hunt, on this machine or on those of `--on`.

use std::ffi::OsString;
use std::process::Stdio;

use splay_common::failure::{Failure, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::pool::{Pool, cores, own_command};
use splay_common::temporary::TemporaryFolder;
use splay_engines::input::task;
use splay_engines::sim::spec::SimSpec;
use splay_machines::{RemoteEvent, RemotePool};

use super::args::HuntArgs;
use super::messages::RunRequest;
use super::search::LEARNING_DELAY;

/// Processes with the numbers `0..count`.
pub struct Runners {
    pub count: usize,
    processes: Processes,
}

enum Processes {
    /// The folder contains the temporary folders of the runners, so it is dropped after them.
    Local {
        pool: Pool<usize>,
        _folder: TemporaryFolder,
    },
    Remote(Box<RemotePool>),
}

impl Runners {
    pub fn start(args: &HuntArgs, spec: &SimSpec, interrupt: &Interrupt) -> Result<Runners, Failure> {
        let jobs = args.jobs.map(usize::from);
        let words: Vec<OsString> = task::arguments("hunt", &spec.common.app, spec);
        if let Some(target) = &args.machines.on {
            let mut pool = RemotePool::connect(target, jobs, &|| interrupt.is_requested())?;
            let count = pool.slots().min(LEARNING_DELAY as usize);
            if count < pool.slots() {
                print_status(&format!("note: a hunt makes at most {count} runs at a time"));
            }
            for runner in 0..count {
                let machine = pool.choose_machine(&Default::default()).expect("each runner has a slot");
                pool.start(runner, machine, |_| words.clone(), &spec.possible_paths(), None)?;
            }
            return Ok(Runners { count, processes: Processes::Remote(Box::new(pool)) });
        }
        let (count, folder) = (jobs.unwrap_or_else(cores), TemporaryFolder::create("hunt")?);
        let mut pool = Pool::default();
        for runner in 0..count {
            let mut command = own_command()?;
            command.args(&words).env("TMPDIR", folder.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
            pool.start(runner, command)?;
        }
        Ok(Runners { count, processes: Processes::Local { pool, _folder: folder } })
    }

    pub fn send(&self, runner: usize, request: &RunRequest) {
        match &self.processes {
            Processes::Local { pool, .. } => pool.send(runner, request),
            Processes::Remote(pool) => pool.send(runner, request),
        }
    }

    /// Waits a short time for the next event.
    pub fn next_event(&mut self) -> Result<Option<RemoteEvent>, Failure> {
        match &mut self.processes {
            Processes::Local { pool, .. } => {
                Ok(pool.next_event()?.map(|(runner, event)| RemoteEvent::Child(runner, event)))
            }
            Processes::Remote(pool) => pool.next_event(),
        }
    }
}
