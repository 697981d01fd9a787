//! Executes the missing runs of an experiment, each in a process of its own. The scheduler decides; this file claims runs,
//! starts processes and stores results.

mod recovery;

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Pid;
use splay_common::failure::{Failure, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::pool::{ChildEvent, Pool, cores};
use splay_common::shell::shell_line;
use splay_drivers::system::host;
use splay_drivers::system::memory::available_memory;
use splay_engines::input::run_args::Appending;
use splay_engines::sim::fork::adopt_orphans;
use splay_engines::sim::prefix::{ForkAnswer, ForkRequest};
use splay_engines::sim::task::SimTask;
use splay_machines::{NetworkArgs, OPENED_FILES, RemoteEvent, Target};
use splay_model::quantity::counted;

use crate::file::engine::Engine;
use crate::metrics::row::RunRecord;
use crate::run::appended;
use crate::run::blame::{Strikes, Trouble, kills_for_memory};
use crate::run::estimate::{RunTimes, short};
use crate::run::families::{Family, families};
use crate::run::launch::Launch;
use crate::run::loaded::Loaded;
use crate::run::location::Location;
use crate::run::progress::Progress;
use crate::run::record::{ERRORS, Finished, RESULTS, store_run};
use crate::run::scheduler::{Action, Event, Limits, Process, Scheduler};
use crate::store::plan::PlannedRun;
use crate::store::session::Claim;

/// Interval between two claims on a run that another process holds.
const TICK_INTERVAL: Duration = Duration::from_secs(2);

/// A signal can kill a child before this process receives it. The runner waits this long for its own.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// Which stored runs a command repeats, apart from those whose files have changed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Repeats {
    pub other_builds: bool,
    /// Those that saw another value of an environment variable. Runs on other machines never get this command's.
    pub other_variables: bool,
}

/// The settings with which runs are executed.
pub struct Runner<'a> {
    pub loaded: &'a Loaded,
    pub target: Option<&'a Target>,
    pub repeats: Repeats,
    /// Most runs at a time.
    pub jobs: usize,
    /// Wait for the runs that other processes have begun.
    pub awaits_others: bool,
    /// Whether the user's tables get the rows that the runs [append](crate::run::appended).
    pub appends_rows: bool,
    /// Runs share no common prefix.
    pub from_start: bool,
    pub show_progress: bool,
    pub signals: &'a Signals,
    /// Called after the first run. Its lines are printed.
    pub check_first: fn(&Loaded) -> Result<Vec<String>, Failure>,
}

/// Ctrl-C, SIGTERM and SIGHUP end the runs in flight. While there are none, they end the process.
pub struct Signals {
    interrupt: Interrupt,
    has_runs: Arc<AtomicBool>,
}

impl Signals {
    pub fn listen() -> Result<Signals, Failure> {
        let has_runs = Arc::<AtomicBool>::default();
        let watched = has_runs.clone();
        let interrupt = Interrupt::listen(move || {
            if !watched.load(Ordering::SeqCst) {
                std::process::exit(STATUS_INTERRUPTED.into());
            }
        })?;
        Ok(Signals { interrupt, has_runs })
    }

    pub fn is_interrupted(&self) -> bool {
        self.interrupt.is_requested()
    }
}

/// The result of [`Runner::execute`].
#[derive(Debug, Default)]
pub struct Executed {
    /// Runs of this process.
    pub runs: usize,
    pub failed: usize,
    /// Further runs, which have no result because of their machines.
    pub spoiled: usize,
    /// An interrupt left some out.
    pub was_interrupted: bool,
}

impl Executed {
    /// Fails if the machines have left runs without a result.
    pub fn check_machines(&self) -> Result<(), Failure> {
        if self.spoiled == 0 {
            return Ok(());
        }
        let runs = counted(self.spoiled, "run");
        Err(Failure::Testbed(format!(
            "the machines left {runs} without a result; run the same command to try again"
        )))
    }
}

/// A claimed run.
struct InFlight {
    folder: PathBuf,
    begun: Instant,
    /// The value of [`kills_for_memory`] at that time.
    earlier_kills: Option<u64>,
    exit: Option<ExitStatus>,
    /// The machine of a pool that executes it.
    host: Option<String>,
    /// What has happened to it, if it's stored anyway.
    trouble: Option<Trouble>,
    is_spoiled: bool,
}

struct Execution<'a> {
    runner: &'a Runner<'a>,
    runs: &'a [&'a PlannedRun],
    families: Vec<Family>,
    scheduler: Scheduler,
    pool: Pool<Process>,
    location: &'a mut Location,
    in_flight: BTreeMap<usize, InFlight>,
    /// For each run that had to be repeated, the reasons.
    troubles: BTreeMap<usize, Vec<Trouble>>,
    /// The runs that wait for a machine of the pool.
    unplaced: Vec<(usize, Launch)>,
    strikes: Strikes,
    progress: Progress,
    times: RunTimes,
    executed: Executed,
}

impl Runner<'_> {
    fn has_result(&self, run: &PlannedRun) -> bool {
        self.loaded.result_of(run, self.repeats).is_some()
    }

    /// The command of a run's process on this machine.
    fn command(&self, folder: &Path) -> Result<Command, Failure> {
        self.loaded.store.command(folder)
    }

    /// Executes runs that have the same engine.
    pub fn execute(&self, runs: &[&PlannedRun], location: &mut Location) -> Result<Executed, Failure> {
        self.signals.has_runs.store(true, Ordering::SeqCst);
        let can_fork = runs.iter().all(|run| run.engine == Engine::Sim) && !self.from_start;
        let mut families = if can_fork { families(runs) } else { Vec::new() };
        if !families.is_empty() && adopt_orphans().is_err() {
            families.clear();
        }
        let forks: Vec<_> = families.iter().map(|family| family.forks.clone()).collect();
        let limits = Limits {
            jobs: location.slots(self.jobs),
            memory: available_memory(),
            awaits_others: self.awaits_others,
        };
        let mut execution = Execution {
            runner: self,
            runs,
            families,
            scheduler: Scheduler::new(runs.len(), &forks, limits),
            pool: Pool::default(),
            location,
            in_flight: BTreeMap::new(),
            troubles: BTreeMap::new(),
            unplaced: Vec::new(),
            strikes: Strikes::default(),
            progress: Progress::new(self.show_progress),
            times: RunTimes::default(),
            executed: Executed::default(),
        };
        execution.run()?;
        execution.progress.finish();
        if let prefixes @ [_, _, ..] = execution.scheduler.prefixes() {
            let mean = prefixes.iter().sum::<Duration>().as_secs() / prefixes.len() as u64;
            print_status(&format!(
                "{} runs shared a common prefix with others: {mean} s of virtual time on average",
                prefixes.len()
            ));
        }
        let was_interrupted = execution.scheduler.finished() < runs.len();
        self.signals.has_runs.store(was_interrupted, Ordering::SeqCst);
        Ok(Executed { was_interrupted, ..execution.executed })
    }
}

impl Execution<'_> {
    /// Passes events to the scheduler until it is done.
    fn run(&mut self) -> Result<(), Failure> {
        let mut next_tick = Instant::now();
        let mut received = None;
        let mut is_interrupted = false;
        loop {
            // The interrupt comes before the exits that it has caused.
            if !is_interrupted && self.runner.signals.interrupt.is_requested() {
                is_interrupted = true;
                self.dispatch(Event::Interrupted)?;
            }
            if let Some(event) = received {
                self.dispatch(event)?;
            }
            if Instant::now() >= next_tick {
                next_tick = Instant::now() + TICK_INTERVAL;
                if let Location::Testbed(testbed) = self.location {
                    testbed.find_loss()?;
                }
                self.dispatch(Event::Tick)?;
            }
            if self.scheduler.is_over() {
                return Ok(());
            }
            self.adapt_to_machines()?;
            self.show_progress();
            received = self.next_event()?;
        }
    }

    /// Replaces a broken testbed once its jobs have stopped, and tells the scheduler how many runs the machines can take.
    fn adapt_to_machines(&mut self) -> Result<(), Failure> {
        if let Location::Testbed(testbed) = self.location
            && testbed.is_broken()
        {
            for &run in self.in_flight.keys() {
                self.pool.stop(Process::Run(run));
            }
            if self.in_flight.is_empty() {
                testbed.restart(&|| self.runner.signals.is_interrupted())?;
            }
        }
        let jobs = self.location.slots(self.runner.jobs);
        if jobs != self.scheduler.jobs() {
            self.dispatch(Event::MachinesChanged { runs: Vec::new(), jobs })?;
        }
        self.place_runs()
    }

    /// Executes the actions that follow from an event, and from their answers.
    fn dispatch(&mut self, event: Event) -> Result<(), Failure> {
        let mut actions = VecDeque::from(self.scheduler.on(event));
        while let Some(action) = actions.pop_front() {
            if let Some(answer) = self.perform(action)? {
                actions.extend(self.scheduler.on(answer));
            }
        }
        Ok(())
    }

    fn next_event(&mut self) -> Result<Option<Event>, Failure> {
        let event = match self.location {
            Location::Here | Location::Testbed(_) => self.pool.next_event()?,
            Location::Machines(pool) => match pool.next_event()? {
                Some(RemoteEvent::Child(run, event)) => Some((Process::Run(run), event)),
                Some(RemoteEvent::Lost(runs)) => return self.lose(runs).map(|()| None),
                None => None,
            },
        };
        Ok(match event {
            Some((Process::Parent(family), ChildEvent::Line(line))) => {
                let answer = serde_json::from_str::<ForkAnswer>(&line).ok();
                let process = answer.as_ref().and_then(|answer| Pid::from_raw(answer.process));
                let (Some(answer), Some(process), Some(run)) =
                    (answer, process, self.scheduler.requested(family))
                else {
                    return Ok(None);
                };
                self.pool.adopt(Process::Run(run), process)?;
                Some(Event::Forked { family, memory: answer.memory })
            }
            Some((Process::Run(run), ChildEvent::Exited(status))) => {
                if was_interrupted(status) && !self.runner.signals.is_interrupted() {
                    std::thread::sleep(SIGNAL_DELAY);
                }
                Some(self.conclude(run, status, None)?)
            }
            Some((Process::Parent(family), ChildEvent::Exited(_))) => {
                // A folder that stays is removed with the session.
                let _ = fs::remove_dir_all(
                    self.runner.loaded.store.session()?.folder().join(parent_folder(family)),
                );
                Some(Event::Exited(Process::Parent(family)))
            }
            Some((Process::Run(_), ChildEvent::Line(_))) | None => None,
        })
    }

    /// Returns the answer to the action, if it has one at once.
    fn perform(&mut self, action: Action) -> Result<Option<Event>, Failure> {
        let Runner { loaded, signals, check_first, .. } = *self.runner;
        match action {
            Action::Claim(run) => return self.claim(run).map(Some),
            Action::Start(Process::Run(run)) => return self.start_run(run),
            Action::Start(Process::Parent(family)) => self.start_parent(family)?,
            Action::Fork { family, run, at } => {
                let folder = self.begin(run)?;
                let mut task = self.runs[run].simulation(&folder.join(RESULTS))?;
                task.results.appending = Some(self.appending(run)?);
                let [errors, opened_files] = [ERRORS, OPENED_FILES].map(|name| folder.join(name).into());
                self.pool.send(Process::Parent(family), &ForkRequest { at, task, errors, opened_files });
            }
            Action::Stop(Process::Run(run)) if self.unplaced.iter().any(|(other, _)| *other == run) => {
                self.unplaced.retain(|(other, _)| *other != run);
                return Ok(Some(Event::Exited(Process::Run(run))));
            }
            Action::Stop(process) => match (self.location.pool(), process) {
                (Some(pool), Process::Run(run)) => pool.stop(run),
                _ => self.pool.stop(process),
            },
            Action::Store(run) => {
                let (InFlight { folder, begun, exit, host, trouble, is_spoiled, .. }, planned) =
                    (&self.in_flight[&run], self.runs[run]);
                // An archive of simulations can stay anonymous.
                let host = host.clone().unwrap_or_else(|| match planned.engine {
                    Engine::Sim => host::description(),
                    _ => format!("{} ({})", host::name(), host::description()),
                });
                let exit = exit.expect("its process has exited");
                let earlier = &self.troubles.remove(&run).unwrap_or_default();
                let (time, trouble, is_spoiled) = (begun.elapsed(), trouble.as_ref(), *is_spoiled);
                // Only the target knows the allocation that this command has requested since it opened the experiment.
                let current = self.runner.target.map(|target| target.identity(&NetworkArgs::default()));
                let machines = current.as_ref().or(loaded.identities.get(&planned.engine));
                let finished =
                    Finished { folder, exit, time, host: &host, machines, earlier, trouble, is_spoiled };
                appended::accept(&loaded.store, planned, &appended::note_path(&loaded.store, planned)?)?;
                let record = store_run(loaded, planned, &finished, || self.runner.has_result(planned))?;
                if self.runner.appends_rows && !record.is_spoiled {
                    appended::deliver(&loaded.store, &record)?;
                }
                self.count(&record);
                self.release(run)?;
            }
            Action::Discard(run) => {
                let undone = appended::undo(&self.note_path(run)?);
                self.release(run)?;
                // After an interrupt, the next sweep finds the note.
                if !signals.is_interrupted() {
                    undone?;
                }
            }
            Action::NameHolder(holder) => self
                .progress
                .print(&format!("{holder} is working on some of the runs; this process will do the rest")),
            Action::CheckFirst => {
                signals.has_runs.store(false, Ordering::SeqCst);
                check_first(loaded)?.iter().for_each(|line| self.progress.print(line));
                signals.has_runs.store(true, Ordering::SeqCst);
            }
        }
        Ok(None)
    }

    fn note_path(&self, run: usize) -> Result<PathBuf, Failure> {
        appended::note_path(&self.runner.loaded.store, self.runs[run])
    }

    fn appending(&self, run: usize) -> Result<Appending, Failure> {
        Ok(Appending { note: self.note_path(run)?.into(), is_alone: self.scheduler.jobs() == 1 })
    }

    fn claim(&mut self, run: usize) -> Result<Event, Failure> {
        let store = &self.runner.loaded.store;
        let deaths = match store.session()?.claim(&self.runs[run].key())? {
            Claim::Held(holder) => return Ok(Event::Held { run, holder }),
            Claim::Own { deaths } => deaths,
        };
        store.refresh();
        if !self.runner.has_result(self.runs[run]) {
            return Ok(Event::Claimed { run, deaths });
        }
        self.release(run)?;
        Ok(Event::Stored { run })
    }

    /// Removes the files that a run has left, and gives up its claim.
    fn release(&mut self, run: usize) -> Result<(), Failure> {
        if let Some(InFlight { folder, .. }) = self.in_flight.remove(&run) {
            // A folder that stays is removed with the session.
            let _ = fs::remove_dir_all(folder);
        }
        self.runner.loaded.store.session()?.release(&self.runs[run].key());
        Ok(())
    }

    /// Returns the folder of a run. It exists already if a parent process has failed to fork the run.
    fn begin(&mut self, run: usize) -> Result<PathBuf, Failure> {
        if !self.in_flight.contains_key(&run) {
            let folder = self.runner.loaded.store.aside(&self.runs[run].key())?;
            let (exit, host, trouble, is_spoiled) = Default::default();
            self.in_flight.insert(
                run,
                InFlight {
                    folder,
                    begun: Instant::now(),
                    earlier_kills: kills_for_memory(),
                    exit,
                    host,
                    trouble,
                    is_spoiled,
                },
            );
        }
        Ok(self.in_flight[&run].folder.clone())
    }

    /// A run whose options don't work with its seed fails immediately, and this returns its exit.
    fn start_run(&mut self, run: usize) -> Result<Option<Event>, Failure> {
        let folder = self.begin(run)?;
        let (loaded, planned) = (self.runner.loaded, self.runs[run]);
        let launch = match planned.launch(matches!(self.location, Location::Testbed(_))) {
            Ok(launch) => launch.with_appending(self.appending(run)?),
            Err(failure) => {
                loaded.store.write(&folder.join(ERRORS), format!("splay: {failure}\n").as_bytes())?;
                let exit = ExitStatus::from_raw(libc::W_EXITCODE(failure.status().into(), 0));
                self.in_flight.get_mut(&run).expect("it has begun").exit = Some(exit);
                return Ok(Some(Event::Exited(Process::Run(run))));
            }
        };
        if self.location.pool().is_some() {
            self.unplaced.push((run, launch));
            return self.place_runs().map(|()| None);
        }
        let create = |name| {
            let path = folder.join(name);
            File::create(&path).map_err(|source| Failure::Write { path, source })
        };
        let mut command = self.runner.command(&folder)?;
        command.envs(launch.variable()).envs(self.location.variables());
        command.args(launch.arguments(folder.join(RESULTS)));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(create(ERRORS)?);
        self.pool.start(Process::Run(run), command)?;
        Ok(None)
    }

    fn start_parent(&mut self, family: usize) -> Result<(), Failure> {
        let (loaded, run) = (self.runner.loaded, self.runs[self.families[family].parent]);
        let folder = loaded.store.aside(&parent_folder(family))?;
        let mut command = self.runner.command(&folder)?;
        let mut task = SimTask { is_prefix: true, ..run.simulation(&folder)? };
        task.results.appending = Some(Appending::default());
        command.args(task.arguments());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        self.pool.start(Process::Parent(family), command)
    }

    /// Counts a run, and prints its failure.
    fn count(&mut self, record: &RunRecord) {
        if record.is_spoiled {
            self.executed.spoiled += 1;
            return self
                .progress
                .print(&format!("giving up on a run: {}", record.reason.as_deref().unwrap_or_default()));
        }
        self.executed.runs += 1;
        self.times.add(record.levels.get("instances"), record.real_seconds);
        if let Some(reason) = &record.reason {
            self.executed.failed += 1;
            let (mut command, mut place) = (record.command.clone(), "");
            if command.get(1).is_some_and(|word| word == Engine::Testbed.command()) {
                command.insert(2, "--wait".to_owned());
                place = " on a running testbed";
            }
            self.progress
                .print(&format!("failed: {reason}\n  repeat it{place} with: {}", shell_line(&command)));
        }
    }

    fn show_progress(&mut self) {
        self.progress.update(|| {
            let mut line = format!("{} of {} runs", self.scheduler.finished(), self.runs.len());
            if self.executed.failed > 0 {
                line += &format!(", {} failed", self.executed.failed);
            }
            let remaining = self.scheduler.remaining().map(|run| self.runs[run]);
            if let Some(left) = self.times.estimate(remaining, self.runner.jobs) {
                line += &format!(", about {} left", short(left));
            }
            line
        });
    }
}

fn parent_folder(family: usize) -> String {
    format!("parent-{family}")
}

/// Whether a signal has ended a run that may have been meant for this process too.
fn was_interrupted(status: ExitStatus) -> bool {
    status.code() == Some(STATUS_INTERRUPTED.into())
        || status.signal().is_some_and(|signal| signal != libc::SIGKILL)
}

/// Most runs at a time that make sense by default. Runs on real sockets share the machine, and jobs the testbed.
pub fn default_jobs(engine: Engine) -> usize {
    match engine {
        Engine::Sim => cores(),
        Engine::Run | Engine::Testbed => 1,
    }
}
