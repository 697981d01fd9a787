//! Carries out the runs that are missing: each in a process of its own, as many at a time as there are cores.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde_json::Value;
use splay_engines::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, complain};
use splay_engines::interrupt::Interrupt;
use splay_engines::report::progress;

use crate::estimate::RunTimes;
use crate::file::Engine;
use crate::plan::PlannedRun;
use crate::report::quoted;
use crate::session::Claim;
use crate::sharing::families;
use crate::store::{DEFINITIONS, RunRecord};
use crate::trunks::Trunks;
use crate::{Loaded, figures, tables, testbed};

/// Time between two looks at whether a run has ended.
const PAUSE: Duration = Duration::from_millis(20);

/// Time between two looks at runs that other processes carry out.
const HELD_PAUSE: Duration = Duration::from_secs(2);

/// Time for a signal to reach this process too, when it has ended a run.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// Processes that may die while they carry out a run. The kernel can end a whole container for the memory of one run.
const MAX_DEATHS: u32 = 3;

/// Number of the signal that cannot be caught, with which the kernel ends a process for its memory.
const SIGKILL: i32 = 9;

/// What a run writes on standard error, in its folder while it is under way.
const ERRORS: &str = "errors";

/// Folder for the results of an engine, in the same folder: programs can have any name.
const RESULTS: &str = "results";

/// Carries out runs, each in a process of its own.
pub struct Runner<'a> {
    pub loaded: &'a Loaded,
    /// Most runs at a time.
    pub jobs: usize,
    /// Leave runs that other processes have begun to them, and do not wait for their ends.
    pub shares: bool,
    /// Runs do not share their beginnings.
    pub from_start: bool,
    pub show_progress: bool,
    pub signals: &'a Signals,
}

/// Ctrl-C and SIGTERM end the runs that are under way. While there are none, they end the process.
pub struct Signals {
    interrupt: Interrupt,
    has_runs: Arc<AtomicBool>,
}

impl Signals {
    pub fn listen() -> Result<Signals, Failure> {
        let signals = Signals { interrupt: Interrupt::default(), has_runs: Arc::default() };
        let has_runs = signals.has_runs.clone();
        let conclude = move || {
            if !has_runs.load(Ordering::SeqCst) {
                std::process::exit(STATUS_INTERRUPTED.into());
            }
        };
        signals.interrupt.listen(conclude).map_err(Failure::Worker)?;
        Ok(signals)
    }
}

/// The end of [`Runner::carry_out`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Carried {
    /// Runs of this process.
    pub runs: usize,
    /// Those that failed.
    pub failed: usize,
    /// An interrupt left some out.
    pub was_interrupted: bool,
}

struct Running<'a> {
    run: &'a PlannedRun,
    process: Process,
    folder: PathBuf,
    begun: Instant,
    /// No other run may take place beside it.
    alone: bool,
}

enum Process {
    /// A trunk has yet to fork it.
    Requested,
    Live(Pid),
    Ended,
}

impl Running<'_> {
    fn terminate(&self) {
        if let Process::Live(process) = self.process {
            // The process may have ended already.
            let _ = kill_process(process, Signal::TERM);
        }
    }
}

impl Drop for Running<'_> {
    /// After an error, no run goes on without its experiment.
    fn drop(&mut self) {
        self.terminate();
    }
}

/// Runs of this process so far.
#[derive(Default)]
struct Tally {
    carried: Carried,
    times: RunTimes,
}

impl Tally {
    /// Counts a run. Returns a line about its failure.
    fn add(&mut self, record: &RunRecord) -> Option<String> {
        self.carried.runs += 1;
        self.times.add(record.levels.get("instances"), record.real_seconds);
        let reason = record.reason.as_ref()?;
        self.carried.failed += 1;
        Some(format!("failed: {reason}\n  repeat it with: {}", quoted(&record.command)))
    }
}

/// The answer to [`Runner::begin`].
enum Begun<'a> {
    Running(Running<'a>),
    /// Another process has carried it out.
    There,
    /// Another process carries it out.
    Held(String),
    /// It has to wait until no other run takes place.
    Later,
    /// Too many processes have died of it.
    Lost(RunRecord),
}

impl Runner<'_> {
    /// Carries out these runs. `check_first` is called after the first one, and its lines are printed.
    pub fn carry_out(
        &self,
        runs: &[&PlannedRun],
        check_first: impl FnOnce() -> Result<Vec<String>, Failure>,
    ) -> Result<Carried, Failure> {
        let interrupt = &self.signals.interrupt;
        self.signals.has_runs.store(true, Ordering::SeqCst);
        let bar = if self.show_progress { progress::bar() } else { None };
        let tell = |line: &str| match &bar {
            Some(bar) => bar.suspend(|| complain(line)),
            None => complain(line),
        };
        let can_share = self.loaded.experiment.engine == Engine::Sim && !self.from_start;
        let mut trunks = Trunks::new(if can_share { families(self.loaded, runs) } else { Vec::new() });
        let mut waiting = trunks.order(runs);
        let mut check_first = Some(check_first);
        let mut running: Vec<Running<'_>> = Vec::new();
        let (mut held, mut next_look, mut told_holder) = (Vec::new(), Instant::now(), false);
        let (mut ended, mut tally) = (0, Tally::default());
        let count = |tally: &mut Tally, record: &RunRecord| {
            tally.add(record).iter().for_each(|line| tell(line));
        };
        let mut asked_to_end = false;
        while !running.is_empty() || (ended < runs.len() && !interrupt.is_requested()) {
            let jobs = if check_first.is_some() { 1 } else { self.jobs };
            while running.len() < jobs
                && !interrupt.is_requested()
                && !running.iter().any(|running| running.alone)
                && let Some(next) = waiting.iter().position(|run| trunks.may_start(run, running.len(), jobs))
                && let Some(run) = waiting.remove(next)
            {
                let begun = self.begin(run, running.is_empty(), &mut trunks)?;
                if !matches!(begun, Begun::Running(Running { process: Process::Requested, .. })) {
                    trunks.forget(run);
                }
                match begun {
                    Begun::Running(one) => running.push(one),
                    Begun::There => ended += 1,
                    Begun::Lost(record) => {
                        ended += 1;
                        count(&mut tally, &record);
                    }
                    Begun::Held(_) if self.shares => ended += 1,
                    Begun::Held(holder) => {
                        if !std::mem::replace(&mut told_holder, true) {
                            tell(&format!("{holder} carries out some of the runs; this one does the others"));
                        }
                        held.push(run);
                    }
                    Begun::Later => {
                        waiting.push_front(run);
                        break;
                    }
                }
            }
            if waiting.is_empty() && next_look.elapsed() > HELD_PAUSE {
                waiting.extend(held.drain(..));
                next_look = Instant::now();
            }
            if interrupt.is_requested() && !std::mem::replace(&mut asked_to_end, true) {
                trunks.interrupt();
                running.iter().for_each(Running::terminate);
            }
            let mut still = Vec::new();
            for mut one in running {
                let Some(status) = self.try_wait(&mut one, &mut trunks)? else {
                    still.push(one);
                    continue;
                };
                if was_interrupted(status) && !interrupt.is_requested() {
                    std::thread::sleep(SIGNAL_DELAY);
                }
                if !interrupt.is_requested() {
                    ended += 1;
                    count(&mut tally, &self.finish(&one, status)?);
                }
                // Interrupted runs leave files here; finished ones were moved.
                let _ = fs::remove_dir_all(&one.folder);
                self.loaded.store.session()?.release(&one.run.id);
            }
            running = still;
            if let Some(check) = check_first.take_if(|_| ended > 0) {
                self.signals.has_runs.store(!running.is_empty(), Ordering::SeqCst);
                check()?.iter().for_each(|line| tell(line));
                self.signals.has_runs.store(true, Ordering::SeqCst);
            }
            if let Some(bar) = &bar {
                let left = waiting.iter().copied().chain(running.iter().map(|one| one.run));
                let left = tally.times.estimate(left, self.jobs);
                bar.set_message(progress_line(ended, tally.carried.failed, runs.len(), left));
                bar.tick();
            }
            std::thread::sleep(PAUSE);
        }
        if let Some(bar) = &bar {
            bar.finish_and_clear();
        }
        if let (runs @ 2.., time) = trunks.shared {
            complain(&format!(
                "{runs} runs shared their beginning with others: {} s of virtual time on average",
                time.as_secs() / runs as u64
            ));
        }
        self.signals.has_runs.store(ended < runs.len(), Ordering::SeqCst);
        Ok(Carried { was_interrupted: ended < runs.len(), ..tally.carried })
    }

    /// Claims a run and starts it.
    fn begin<'r>(
        &self,
        run: &'r PlannedRun,
        is_free: bool,
        trunks: &mut Trunks<'_>,
    ) -> Result<Begun<'r>, Failure> {
        let session = self.loaded.store.session()?;
        let deaths = match session.claim(&run.id)? {
            Claim::Held(holder) => return Ok(Begun::Held(holder)),
            Claim::Own { deaths } => deaths,
        };
        self.loaded.store.refresh();
        if self.loaded.store.read(run).is_some() {
            session.release(&run.id);
            return Ok(Begun::There);
        }
        if deaths >= MAX_DEATHS {
            let why = format!("{deaths} processes were killed while they carried it out: out of memory?");
            let folder = self.loaded.store.aside(&run.id)?;
            let record = self.record(run, 128 + SIGKILL as u8, Some(why), Duration::ZERO, &folder);
            self.loaded.store.keep(&record, &folder)?;
            session.release(&run.id);
            return Ok(Begun::Lost(record));
        }
        // The run beside it may have been the one that took the memory.
        let alone = deaths + 1 == MAX_DEATHS;
        if alone && !is_free {
            return Ok(Begun::Later);
        }
        let folder = self.loaded.store.aside(&run.id)?;
        let words = self.arguments(run, &folder).split_off(1);
        // A trunk takes memory too.
        let is_branch = deaths == 0 && trunks.request(self.loaded, run, words, &folder.join(ERRORS))?;
        let process = if is_branch { Process::Requested } else { Process::Live(self.start(run, &folder)?) };
        Ok(Begun::Running(Running { run, process, folder, begun: Instant::now(), alone }))
    }

    fn arguments(&self, run: &PlannedRun, folder: &Path) -> Vec<OsString> {
        if self.loaded.experiment.engine == Engine::Testbed {
            return self.loaded.arguments(run, ["--wait", "--json", "--kill-on-exit"].map(OsString::from));
        }
        let options = ["--quiet", "--no-progress", "--runs"].map(OsString::from);
        self.loaded.arguments(run, options.into_iter().chain([folder.join(RESULTS).into()]))
    }

    /// Starts the process of a run that shares nothing.
    fn start(&self, run: &PlannedRun, folder: &Path) -> Result<Pid, Failure> {
        let create = |name| {
            let path = folder.join(name);
            File::create(&path).map_err(|source| Failure::Write { path, source })
        };
        let mut command = Command::new(std::env::current_exe().map_err(Failure::Worker)?);
        command.args(self.arguments(run, folder));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(create(ERRORS)?);
        if self.loaded.experiment.engine == Engine::Testbed {
            command.stdout(create(testbed::OUTPUT)?);
        }
        // Ctrl-C reaches this process alone, which passes it on once.
        command.process_group(0);
        command.spawn().map(|child| Pid::from_child(&child)).map_err(Failure::Worker)
    }

    /// Returns the status of a run that has ended.
    fn try_wait(
        &self,
        one: &mut Running<'_>,
        trunks: &mut Trunks<'_>,
    ) -> Result<Option<ExitStatus>, Failure> {
        if matches!(one.process, Process::Requested)
            && let Poll::Ready(branch) = trunks.answer(one.run)
        {
            let is_interrupted = self.signals.interrupt.is_requested();
            one.process = match branch {
                Some(process) => Process::Live(process),
                None if is_interrupted => return Ok(Some(ExitStatus::from_raw(libc::SIGTERM))),
                None => Process::Live(self.start(one.run, &one.folder)?),
            };
            if is_interrupted {
                one.terminate();
            }
        }
        let Process::Live(process) = one.process else { return Ok(None) };
        let ended =
            waitpid(Some(process), WaitOptions::NOHANG).map_err(|error| Failure::Worker(error.into()))?;
        let Some((_, status)) = ended else { return Ok(None) };
        one.process = Process::Ended;
        Ok(Some(ExitStatus::from_raw(status.as_raw())))
    }

    fn finish(&self, ended: &Running<'_>, status: ExitStatus) -> Result<RunRecord, Failure> {
        let folder = &ended.folder;
        let (mut status, mut why) = match status.code() {
            Some(0) => (0, None),
            Some(code) => (code as u8, Some(reason(&folder.join(ERRORS), &format!("exit status {code}")))),
            None => {
                let signal = status.signal().unwrap_or_default();
                let killed = format!("killed by signal {signal}");
                let why = match signal {
                    SIGKILL => format!("{killed}: out of memory?"),
                    _ => reason(&folder.join(ERRORS), &killed),
                };
                (128 + signal as u8, Some(why))
            }
        };
        if self.loaded.experiment.engine == Engine::Testbed {
            let collected = testbed::collect(folder)?;
            if collected.reached_its_time {
                (status, why) = (0, None);
            } else if status != 0 && !collected.why.is_empty() {
                why = Some(collected.why);
            }
            if status == 0 && collected.lost > 0 {
                status = STATUS_INSTANCE_FAILED;
                let lost = collected.lost;
                why =
                    Some(format!("{lost} lines of the log were lost, and samples may have been among them"));
            }
        }
        let name = ended.run.app.file_stem().unwrap_or_default();
        let results = folder.join(RESULTS).join(name).join("latest");
        let results = fs::canonicalize(&results).unwrap_or_else(|_| folder.clone());
        tables::keep_parts(&results, &ended.run.id)?;
        let record = self.record(ended.run, status, why, ended.begun.elapsed(), &results);
        if status == 0 {
            // Thousands of files that nobody reads: the command brings them back.
            let _ = fs::remove_dir_all(results.join("instances"));
            let _ = fs::remove_dir_all(results.join("program"));
            for file in ["events.jsonl", ERRORS, testbed::OUTPUT] {
                let _ = fs::remove_file(results.join(file));
            }
        }
        self.loaded.store.keep(&record, &results)?;
        Ok(record)
    }

    fn record(
        &self,
        run: &PlannedRun,
        status: u8,
        reason: Option<String>,
        time: Duration,
        results: &Path,
    ) -> RunRecord {
        let simulation = fs::read(results.join("simulation.json")).unwrap_or_default();
        let simulation: Value = serde_json::from_slice(&simulation).unwrap_or_default();
        RunRecord {
            id: run.id.clone(),
            seed: run.seed,
            levels: run.levels.clone(),
            status,
            reason,
            real_seconds: time.as_secs_f64(),
            program: run.program.clone(),
            recording: simulation["recording"].as_str().map(str::to_owned),
            results: simulation["results"].as_str().map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            command: self.loaded.words(run),
            figures: figures::of_run(results),
            definitions: DEFINITIONS,
        }
    }
}

/// Whether a signal has ended a run that may have been meant for this process too.
fn was_interrupted(status: ExitStatus) -> bool {
    status.code() == Some(STATUS_INTERRUPTED.into())
        || status.signal().is_some_and(|signal| signal != SIGKILL)
}

/// How a run has ended, with the first message that it wrote.
fn reason(errors: &Path, end: &str) -> String {
    let text = String::from_utf8_lossy(&fs::read(errors).unwrap_or_default()).into_owned();
    let line = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or("no message");
    // `[2]    1.000 [splay.events] E: thread: 0x1 DIE (error: app.lua:6: ...)`: the user's line says enough.
    let error = line.split_once("DIE (error: ").map(|(_, error)| error.strip_suffix(')').unwrap_or(error));
    format!("{end}: {}", error.unwrap_or(line))
}

fn progress_line(ended: usize, failed: usize, all: usize, left: Option<Duration>) -> String {
    let mut line = format!("{ended} of {all} runs");
    if failed > 0 {
        line += &format!(", {failed} failed");
    }
    if let Some(left) = left {
        line += &format!(", about {} left", short(left));
    }
    line
}

/// A time for people.
pub fn short(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds < 100 => format!("{seconds} s"),
        seconds if seconds < 6000 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{:.1} h", seconds as f64 / 3600.0),
    }
}

/// Most runs at a time that make sense by default. Runs on real sockets share the machine, and jobs the testbed.
pub fn default_jobs(engine: Engine) -> usize {
    match engine {
        Engine::Sim => std::thread::available_parallelism().map_or(1, usize::from),
        Engine::Run | Engine::Testbed => 1,
    }
}
