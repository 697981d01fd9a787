//! Acts on the [verdict](crate::run::blame) about each run that has ended, and places runs on the machines of a pool.
//!
//! A run that has failed on one machine waits for another. Meanwhile the scheduler counts it as running, so the machine that has
//! failed it stays idle instead of taking, and failing, the rest of the sweep.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Instant;

use splay_common::failure::Failure;
use splay_drivers::system::host;
use splay_model::departure::{Cause, Departure};

use super::Execution;
use crate::file::engine::Engine;
use crate::run::blame::{Alternatives, Facts, Verdict, judge, kills_for_memory, tried_machines};
use crate::run::location::{Location, stored_files};
use crate::run::record::{RESULTS, judged_exit, results_in};
use crate::run::scheduler::{Event, Process};

impl Execution<'_> {
    /// Starts the runs that wait for a machine, the earliest first.
    pub(super) fn place_runs(&mut self) -> Result<(), Failure> {
        let Some(pool) = self.location.pool() else { return Ok(()) };
        for (run, launch) in std::mem::take(&mut self.unplaced) {
            let tried = tried_machines(self.troubles.get(&run).into_iter().flatten());
            let Some(machine) = pool.choose_machine(&tried) else {
                self.unplaced.push((run, launch));
                continue;
            };
            let in_flight = self.in_flight.get_mut(&run).expect("it has begun");
            (in_flight.begun, in_flight.host) = (Instant::now(), Some(pool.name(machine).to_owned()));
            let paths = launch.possible_paths();
            let returned = (stored_files(self.runs[run]), in_flight.folder.clone());
            pool.start(
                run,
                machine,
                |folder| launch.arguments(folder.join(RESULTS)),
                &paths,
                Some(returned),
            )?;
        }
        Ok(())
    }

    /// Handles the runs of a machine that the pool has lost.
    pub(super) fn lose(&mut self, runs: Vec<usize>) -> Result<(), Failure> {
        for run in runs {
            let loss =
                format!("a machine was lost: {}", self.in_flight[&run].host.as_deref().unwrap_or_default());
            let event = self.conclude(run, ExitStatus::from_raw(libc::SIGKILL), Some(loss))?;
            if self.runner.signals.is_interrupted() {
                self.dispatch(Event::MachinesChanged { runs: vec![run], jobs: 0 })?;
            } else {
                self.dispatch(event)?;
            }
        }
        Ok(())
    }

    /// Returns the event that has a run stored or repeated.
    pub(super) fn conclude(
        &mut self,
        run: usize,
        exit: ExitStatus,
        loss: Option<String>,
    ) -> Result<Event, Failure> {
        let in_flight = self.in_flight.get_mut(&run).expect("it was claimed");
        let exit = judged_exit(self.runner.loaded, &in_flight.folder, exit)?;
        in_flight.exit = Some(exit);
        if self.runner.signals.is_interrupted() {
            return Ok(Event::Exited(Process::Run(run)));
        }
        let is_job = self.runs[run].engine == Engine::Testbed;
        let machine = in_flight.host.clone().unwrap_or_else(host::name);
        let results = results_in(&in_flight.folder);
        let mut facts =
            Facts { loss, ..Facts::read(&in_flight.folder, &results, exit, machine.clone(), is_job)? };
        let earlier = self.troubles.entry(run).or_default();
        let alternatives = match self.location {
            Location::Here if is_job => Alternatives::Testbed { size: None },
            Location::Here => {
                if exit.signal() == Some(libc::SIGKILL) && kills_for_memory() != in_flight.earlier_kills {
                    facts.memory_shortage.get_or_insert_default();
                }
                Alternatives::None
            }
            Location::Machines(pool) => {
                let mut tried = tried_machines(&*earlier);
                tried.insert(machine.clone());
                if let Some(shortage) = &mut facts.memory_shortage {
                    shortage.too_small = pool.without_more_memory(&machine, shortage.reachable_bytes);
                    tried.extend(shortage.too_small.iter().cloned());
                }
                Alternatives::Pool { size: pool.size(), has_untried: pool.has_untried(&tried) }
            }
            Location::Testbed(testbed) => {
                facts.loss = testbed.find_loss()?.map(str::to_owned);
                Alternatives::Testbed { size: Some(testbed.size) }
            }
        };
        match judge(&facts, earlier, alternatives) {
            Verdict::Result => {
                for name in self.strikes.add_result(&machine, earlier) {
                    if self.location.pool().is_some_and(|pool| pool.dismiss(&name)) {
                        let text = format!(
                            "{name} gets no more runs, because it keeps failing runs that succeed elsewhere"
                        );
                        self.progress.print(&Departure::warning(Cause::Machine, text).labelled());
                    }
                }
            }
            // A failure on the user's own machine needs no second explanation, and an archive of simulations can stay anonymous.
            Verdict::Program(_) if matches!(alternatives, Alternatives::None) => {}
            Verdict::Program(trouble) => in_flight.trouble = trouble,
            Verdict::Spoiled(trouble) => (in_flight.trouble, in_flight.is_spoiled) = (Some(trouble), true),
            Verdict::Stop(status, trouble) => return Err(Failure::Service { status, message: trouble.text }),
            Verdict::Repeat(trouble) => {
                self.progress.print(&format!("repeating a run because {}", trouble.text));
                if let Location::Testbed(testbed) = self.location
                    && !earlier.is_empty()
                {
                    // The problem persists, and a new testbed waits until the network works.
                    testbed.give_up(&trouble.text);
                }
                earlier.push(trouble);
                return Ok(Event::MachinesChanged {
                    runs: vec![run],
                    jobs: self.location.slots(self.runner.jobs),
                });
            }
        }
        Ok(Event::Exited(Process::Run(run)))
    }
}
