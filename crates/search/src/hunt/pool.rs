//! The runners of a hunt: processes that execute one run at a time. A request and its answer are one line
//! each.

use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpgid};
use splay_engines::failure::Failure;
use splay_engines::sim::TemporaryFolder;
use splay_model::script::Script;

use super::TestCase;
use super::generate::FaultGenerator;
use super::messages::{RunOutcome, RunRequest, write_line};

/// Number of a requested run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(u64);

struct Runner {
    /// Its process group, in which its checkpoints are too.
    group: Pid,
    requests: ChildStdin,
    run: Option<(RunId, TestCase)>,
}

pub struct RunnerPool {
    runners: Vec<Runner>,
    answers: Receiver<(usize, io::Result<RunOutcome>)>,
    last_run_id: u64,
    /// Decides which faults aims may add.
    pub generator: FaultGenerator,
    /// See `splay sim --judge-after`.
    pub judge_after: Option<Duration>,
    /// See [`RunRequest`].
    pub needs_verdict: bool,
    /// Contains the temporary folders of the runners.
    folder: TemporaryFolder,
}

pub struct FinishedRun {
    pub id: RunId,
    /// The requested run, with rules in place of its aims.
    pub case: TestCase,
    pub outcome: RunOutcome,
}

impl RunnerPool {
    /// Starts `count` runners with this command.
    pub fn start(
        count: usize,
        generator: FaultGenerator,
        command: impl Fn() -> Result<Command, Failure>,
    ) -> Result<RunnerPool, Failure> {
        let (sender, answers) = channel();
        let mut pool = RunnerPool {
            runners: Vec::new(),
            answers,
            last_run_id: 0,
            judge_after: None,
            needs_verdict: false,
            generator,
            folder: TemporaryFolder::create("hunt")?,
        };
        for number in 0..count {
            let mut command = command()?;
            command.env("TMPDIR", pool.folder.path());
            // Ctrl-C goes to the hunt alone, which then reports its result.
            command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut child = command.spawn().map_err(Failure::Worker)?;
            let requests = child.stdin.take().expect("it is piped");
            let answers = BufReader::new(child.stdout.take().expect("it is piped"));
            pool.runners.push(Runner { group: Pid::from_child(&child), requests, run: None });
            let sender = sender.clone();
            let forward_outcomes = move || forward_outcomes(number, answers, &sender);
            std::thread::Builder::new()
                .name(format!("run {number}"))
                .spawn(forward_outcomes)
                .map_err(Failure::Worker)?;
        }
        Ok(pool)
    }

    pub fn has_idle(&self) -> bool {
        self.runners.iter().any(|runner| runner.run.is_none())
    }

    /// Requests a run. The caller has checked that a runner is idle. `detailed` asks for the packets too.
    pub fn submit(&mut self, case: TestCase, detailed: bool) -> Result<RunId, Failure> {
        let request = RunRequest {
            seed: case.seed,
            instances: case.instances,
            limit: case.limit,
            judge_after: self.judge_after,
            needs_verdict: self.needs_verdict,
            faults: case.script.to_string(),
            latency: case.latency.map(str::to_owned),
            detailed,
            aims: case.aims.clone(),
            generator: FaultGenerator { nodes: case.instances, ..self.generator.clone() },
        };
        let runner = self.runners.iter_mut().find(|runner| runner.run.is_none());
        let runner = runner.expect("the caller has asked whether one is free");
        write_line(&runner.requests, &request).map_err(Failure::Worker)?;
        self.last_run_id += 1;
        runner.run = Some((RunId(self.last_run_id), case));
        Ok(RunId(self.last_run_id))
    }

    /// The next finished run; `None`: none finished within this time.
    pub fn next_outcome(&mut self, timeout: Duration) -> Result<Option<FinishedRun>, Failure> {
        match self.answers.recv_timeout(timeout) {
            Ok((number, outcome)) => {
                let outcome = outcome.map_err(Failure::Worker)?;
                let runner = &mut self.runners[number];
                let (id, mut case) = runner.run.take().expect("it answers what it was asked");
                case.aims.clear();
                for (_, rule) in &outcome.strikes {
                    case.script
                        .faults
                        .extend(Script::parse(rule).expect("a written rule can be read").faults);
                }
                Ok(Some(FinishedRun { id, case, outcome }))
            }
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => {
                Err(Failure::Worker(io::Error::new(io::ErrorKind::BrokenPipe, "every process has ended")))
            }
        }
    }
}

impl Drop for RunnerPool {
    fn drop(&mut self) {
        for runner in &mut self.runners {
            // This fails only if the processes have ended already.
            let _ = kill_process_group(runner.group, Signal::KILL);
            while waitpgid(runner.group, WaitOptions::empty()).is_ok() {}
        }
    }
}

/// Forwards the answers of a runner until it ends.
fn forward_outcomes(number: usize, answers: impl BufRead, sender: &Sender<(usize, io::Result<RunOutcome>)>) {
    for line in answers.lines() {
        let outcome = line.and_then(|line| serde_json::from_str(&line).map_err(io::Error::from));
        if sender.send((number, outcome)).is_err() {
            return;
        }
    }
    let ended = io::Error::new(io::ErrorKind::UnexpectedEof, "a process that makes runs has ended");
    let _ = sender.send((number, Err(ended)));
}
