//! The runners of a hunt: processes that execute one run at a time. A request and its answer are one line
//! each.

use std::io;
use std::process::{Command, Stdio};
use std::time::Duration;

use splay_engines::failure::Failure;
use splay_engines::pool::{ChildEvent, Pool};
use splay_engines::temporary::TemporaryFolder;
use splay_model::script::Script;

use super::TestCase;
use super::generate::FaultGenerator;
use super::messages::{RunOutcome, RunRequest};

/// Number of a requested run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(u64);

pub struct RunnerPool {
    processes: Pool<usize>,
    /// By runner: its run in flight.
    runs: Vec<Option<(RunId, TestCase)>>,
    last_run_id: u64,
    /// Decides which targeted faults are allowed.
    pub generator: FaultGenerator,
    /// See `splay sim --judge-after`.
    pub judge_after: Option<Duration>,
    /// See [`RunRequest`].
    pub needs_verdict: bool,
    /// See `splay sim --excuse-deadlines`.
    pub excuse_deadlines: bool,
    /// Contains the temporary folders of the runners, so it is dropped after them.
    _folder: TemporaryFolder,
}

pub struct FinishedRun {
    pub id: RunId,
    /// The requested run, with rules in place of its targeted faults.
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
        let folder = TemporaryFolder::create("hunt")?;
        let mut processes = Pool::default();
        for runner in 0..count {
            let mut command = command()?;
            command.env("TMPDIR", folder.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
            processes.start(runner, command)?;
        }
        Ok(RunnerPool {
            processes,
            runs: vec![None; count],
            last_run_id: 0,
            judge_after: None,
            needs_verdict: false,
            excuse_deadlines: false,
            generator,
            _folder: folder,
        })
    }

    pub fn has_idle(&self) -> bool {
        self.runs.contains(&None)
    }

    /// Requests a run. The caller has checked that a runner is idle. `detailed` asks for the packets too.
    pub fn submit(&mut self, case: TestCase, detailed: bool) -> RunId {
        let request = RunRequest {
            seed: case.seed,
            instances: case.instances,
            limit: case.limit,
            judge_after: self.judge_after,
            needs_verdict: self.needs_verdict,
            excuse_deadlines: self.excuse_deadlines,
            faults: case.script.to_string(),
            latency: case.latency.map(str::to_owned),
            detailed,
            targeted: case.targeted.clone(),
            generator: self.generator.for_run(case.instances, &case.script),
        };
        let runner = self.runs.iter().position(Option::is_none).expect("a runner is idle");
        self.processes.send(runner, &request);
        self.last_run_id += 1;
        self.runs[runner] = Some((RunId(self.last_run_id), case));
        RunId(self.last_run_id)
    }

    /// Waits a short time for the next finished run.
    pub fn next_outcome(&mut self) -> Result<Option<FinishedRun>, Failure> {
        let Some((runner, event)) = self.processes.next_event()? else { return Ok(None) };
        let outcome = match event {
            ChildEvent::Line(line) => serde_json::from_str(&line).map_err(io::Error::from),
            ChildEvent::Exited(status) => Err(io::Error::other(format!("its process has ended ({status})"))),
        };
        let outcome: RunOutcome = outcome.map_err(Failure::system("execute a run"))?;
        let (id, mut case) = self.runs[runner].take().expect("a runner answers only requests");
        case.targeted.clear();
        for (_, rule) in &outcome.injections.injected {
            case.script.faults.extend(Script::parse(rule).expect("a written rule can be read").faults);
        }
        Ok(Some(FinishedRun { id, case, outcome }))
    }
}
