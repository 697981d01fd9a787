//! The parent process of some runs of an experiment: simulates their common prefix once, and forks each run. A fork continues
//! as `splay sim` with its own faults and results. Requests and answers are one line of JSON each.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, getpid, getppid, setpgid, waitpid};
use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::opened_files;
use splay_common::pool::{end_with_parent, write_line};
use splay_drivers::system::memory::own_memory;
use splay_model::scenario::{FaultPlan, ScenarioReport};
use splay_runtime::fork::descriptors::replace_descriptor;
use splay_runtime::host::{CheckReport, Event, EventKind};
use splay_simulator::Simulation;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::Progress;

use super::folders::{FilesSnapshot, InstanceFolders};
use super::fork::{SingleThread, fork, leave, unshare_huge_pages};
use super::options;
use super::run::{STEPS_PER_CLOCK_READING, run};
use super::run_reporter::{ReportQueue, RunReporter, append_to};
use super::task::SimTask;
use crate::held_appends::{self, Process};

/// A prefix with more lines and samples is not shared: they wait in memory for the forks.
const MAX_REPORTS: usize = 4_000_000;

/// Interval at which a fork checks whether the experiment has adopted it.
const ADOPTION_POLL_INTERVAL: Duration = Duration::from_micros(200);

#[derive(Debug, Serialize, Deserialize)]
pub struct ForkRequest {
    /// Virtual time up to which the run equals the parent process.
    pub at: Duration,
    pub task: SimTask,
    /// File for standard error.
    pub errors: OsString,
    /// File for the list of [`opened_files`].
    pub opened_files: OsString,
}

/// A forked run. A parent process that cannot fork ends without an answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct ForkAnswer {
    /// Its process, a child of the experiment.
    pub process: i32,
    /// Memory of the parent process in bytes.
    pub memory: u64,
}

struct Prefix {
    simulation: Simulation,
    files: InstanceFolders,
    reports: ReportQueue,
    /// Everything that was reported, in the portions in which a run from the start handles it.
    reported: Vec<(Vec<ScenarioReport>, VecDeque<Event>)>,
    report_count: usize,
}

/// The common prefix of a run, in a fork of the parent process.
pub struct ForkedRun {
    prefix: Prefix,
    snapshot: FilesSnapshot,
    /// Takes the number of the process. The parent process waits for it, because its files are being copied.
    started: PipeWriter,
}

/// Serves requests until standard input ends. In a fork, returns the status of its run.
pub fn serve(task: &SimTask) -> Result<ExitCode, Failure> {
    let experiment =
        getppid().ok_or_else(|| Failure::Usage("a common prefix needs a parent process".to_owned()))?;
    let (requests, answers) =
        take_standard_files().map_err(Failure::system("redirect standard input and output"))?;
    let mut prefix = Prefix::new(task)?;
    for line in BufReader::new(requests).lines() {
        let request = line.and_then(|line| Ok(serde_json::from_str(&line)?));
        let request: ForkRequest = request.map_err(Failure::Input)?;
        let Some(snapshot) = prefix.advance_to(request.at).map_err(Failure::Worker)? else { break };
        let (mut waiting, started) = io::pipe().map_err(Failure::system("create a pipe"))?;
        if prefix
            .simulation
            .with_single_thread(|single_thread| fork_orphan(single_thread, experiment))
            .flatten()
            .map_err(Failure::system("fork a run"))?
        {
            drop((answers, waiting));
            opened_files::set_destination(request.opened_files.into());
            detach(&PathBuf::from(request.errors)).map_err(Failure::system("detach a run"))?;
            return run(&request.task, Some(ForkedRun { prefix, snapshot, started }));
        }
        drop(started);
        let mut process = [0; 4];
        waiting.read_exact(&mut process).map_err(Failure::system("wait for a forked run"))?;
        let answer = ForkAnswer { process: i32::from_ne_bytes(process), memory: own_memory() };
        write_line(&answers, &answer).map_err(Failure::Output)?;
    }
    // To close thousands of instances takes long, and their finalisers are no part of any run.
    leave(0)
}

/// Forks a process that the experiment adopts, and that ends with it. Returns true in that one.
fn fork_orphan(single_thread: &SingleThread, experiment: Pid) -> io::Result<bool> {
    if let Some(intermediate) = fork(single_thread)? {
        return Ok(waitpid(Some(intermediate), WaitOptions::empty()).map(|_| false)?);
    }
    let intermediate = getpid();
    if !matches!(fork(single_thread), Ok(None)) {
        leave(0);
    }
    // The end of the intermediate process would send the signal too.
    while getppid() == Some(intermediate) {
        std::thread::sleep(ADOPTION_POLL_INTERVAL);
    }
    if end_with_parent(experiment).is_err() {
        leave(0);
    }
    Ok(true)
}

/// Takes standard input and output away from the instances, which find them empty, as in any run of an experiment.
fn take_standard_files() -> io::Result<(File, File)> {
    let taken =
        (io::stdin().as_fd().try_clone_to_owned()?.into(), io::stdout().as_fd().try_clone_to_owned()?.into());
    replace_descriptor(libc::STDIN_FILENO, File::open("/dev/null")?)?;
    replace_descriptor(libc::STDOUT_FILENO, File::create("/dev/null")?)?;
    Ok(taken)
}

/// Gives a fork its own process group and standard error.
fn detach(errors: &Path) -> io::Result<()> {
    setpgid(None, None)?;
    replace_descriptor(libc::STDERR_FILENO, File::create(errors)?)
}

impl Prefix {
    fn new(task: &SimTask) -> Result<Prefix, Failure> {
        let spec = &task.spec;
        let program = Arc::new(spec.load_program()?);
        let (scenario, network) = (options::scenario(spec)?, options::network(spec)?);
        let files = InstanceFolders::within(&task.results.runs)?;
        if !spec.common.sandbox {
            held_appends::start(&task.results, Process::CommonPrefix);
        }
        let config = options::configuration(spec, &scenario, program, network, &files)?;
        let reports = ReportQueue::default();
        let simulation = Simulation::new(config, Recorder::new(), append_to(&reports))?;
        Ok(Prefix { simulation, files, reports, reported: Vec::new(), report_count: 0 })
    }

    /// Simulates up to a time. Returns `None` if no fork can begin there.
    fn advance_to(&mut self, at: Duration) -> io::Result<Option<FilesSnapshot>> {
        while self.simulation.unstarted() > 0 {
            self.simulation.start_next();
        }
        let mut goes_on = self.keep_reports();
        while goes_on && self.simulation.now() < at {
            goes_on =
                self.simulation.steps(at, STEPS_PER_CLOCK_READING)? == Progress::Going && self.keep_reports();
        }
        let is_there = Simulation::last_branch_time(self.simulation.now()) == at;
        let can_branch = goes_on && is_there && self.simulation.can_branch(&self.files.path());
        Ok(self.files.snapshot().filter(|_| can_branch))
    }

    /// Keeps the new reports. Returns false if they end the run, or are too many.
    fn keep_reports(&mut self) -> bool {
        let reports = std::mem::take(&mut *self.reports.lock().unwrap_or_else(PoisonError::into_inner));
        let scenario = self.simulation.take_scenario_reports();
        for report in &reports {
            self.report_count += match &report.what {
                EventKind::Checked { check, .. } if matches!(**check, CheckReport::Violated { .. }) => {
                    return false;
                }
                EventKind::Measured { samples } => samples.len(),
                _ => 1,
            };
        }
        if !reports.is_empty() || !scenario.is_empty() {
            self.reported.push((scenario, reports));
        }
        self.report_count <= MAX_REPORTS
    }
}

impl ForkedRun {
    /// Makes the prefix that of a run with these faults, results and reporter.
    pub(super) fn adopt(
        mut self,
        faults: FaultPlan,
        results: &Path,
        reporter: &mut RunReporter,
    ) -> Result<(InstanceFolders, Simulation), Failure> {
        let Prefix { mut simulation, files, reports, reported, .. } = self.prefix;
        let switched = self.snapshot.copy_to(results).and_then(|copy| files.switch_to(&copy));
        switched.map_err(|source| Failure::Write { path: results.to_owned(), source })?;
        self.started
            .write_all(&std::process::id().to_ne_bytes())
            .map_err(Failure::system("report a forked run"))?;
        unshare_huge_pages();
        simulation.change_faults(faults);
        reporter.catch_up(reports, reported);
        Ok((files, simulation))
    }
}
