//! The runners of a hunt: processes that execute one run at a time. A request and its answer are one line
//! each.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use splay_common::failure::{Failure, STATUS_MACHINE};
use splay_common::pool::ChildEvent;
use splay_engines::sim::spec::SimSpec;
use splay_machines::RemoteEvent;
use splay_model::script::Script;

use super::messages::{RunOutcome, RunRequest};
use super::plan::RunSettings;
use super::runners::Runners;
use super::shrink::without_nodes_above;
use super::{TestCase, verdict};

/// Number of a requested run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(u64);

pub struct RunnerPool {
    runners: Runners,
    /// By runner: its run in flight.
    runs: BTreeMap<usize, Option<RequestedRun>>,
    /// Runs without a runner, because theirs was lost with its machine.
    waiting: Vec<RequestedRun>,
    last_run_id: u64,
    /// They apply to the runs that are submitted from now on.
    pub settings: RunSettings,
    /// A run with `--churn`, whose script creates a different number of nodes with each seed.
    with_churn: Option<SimSpec>,
}

struct RequestedRun {
    id: RunId,
    case: TestCase,
    request: RunRequest,
}

pub struct FinishedRun {
    pub id: RunId,
    /// The requested run, with rules in place of its targeted faults.
    pub case: TestCase,
    pub outcome: RunOutcome,
}

impl RunnerPool {
    pub fn new(runners: Runners, spec: &SimSpec, settings: RunSettings) -> RunnerPool {
        RunnerPool {
            runs: (0..runners.count).map(|runner| (runner, None)).collect(),
            runners,
            waiting: Vec::new(),
            last_run_id: 0,
            settings,
            with_churn: spec.common.churn.is_some().then(|| spec.clone()),
        }
    }

    /// Whether the hunt has given a run permanent faults.
    fn has_core(&self, case: &TestCase) -> bool {
        self.settings.own_faults.is_none() && case.script.core().is_some()
    }

    /// The value of `splay sim --judge-after` for a run.
    pub fn judge_after_in(&self, case: &TestCase) -> Option<Duration> {
        if self.has_core(case) { Some(case.limit.max(verdict::NEVER)) } else { self.settings.judge_after }
    }

    pub fn has_idle(&self) -> bool {
        self.runs.values().any(Option::is_none)
    }

    /// Requests a run. The caller has checked that a runner is idle. `detailed` asks for the packets too.
    pub fn submit(&mut self, mut case: TestCase, detailed: bool) -> RunId {
        if let Some(spec) = &self.with_churn {
            let seeded = spec.varied(case.seed, case.instances);
            // If the script fails with this seed, the runner says why.
            case.instances = seeded.map_or(case.instances, |spec| spec.instances);
            case.script = without_nodes_above(&case.script, case.instances);
        }
        // Groups alone are no script.
        if case.script.faults.is_empty() {
            case.script.groups.clear();
        }
        let request = RunRequest {
            seed: case.seed,
            instances: case.instances,
            limit: case.limit,
            judge_after: self.judge_after_in(&case),
            needs_verdict: self.settings.needs_verdict && !self.has_core(&case),
            excuse_deadlines: self.settings.own_faults.is_none(),
            faults: case.script.to_string(),
            latency: case.latency.map(str::to_owned),
            detailed,
            audits: self.settings.audits,
            targeted: case.targeted.clone(),
            ambushes: case.ambushes.clone(),
            generator: self.settings.generator.for_run(case.instances, &case.script),
        };
        self.last_run_id += 1;
        self.waiting.push(RequestedRun { id: RunId(self.last_run_id), case, request });
        self.assign_waiting();
        RunId(self.last_run_id)
    }

    fn assign_waiting(&mut self) {
        for (runner, slot) in self.runs.iter_mut().filter(|(_, run)| run.is_none()) {
            *slot = self.waiting.pop().inspect(|run| self.runners.send(*runner, &run.request));
        }
    }

    /// Waits a short time for the next finished run.
    pub fn next_outcome(&mut self) -> Result<Option<FinishedRun>, Failure> {
        let finished = match self.runners.next_event()? {
            Some(RemoteEvent::Child(runner, event)) => Some(self.finish(runner, event)?),
            Some(RemoteEvent::Lost(runners)) => {
                self.waiting.extend(runners.iter().filter_map(|runner| self.runs.remove(runner)?));
                None
            }
            None => None,
        };
        if self.runs.is_empty() {
            return Err(Failure::Testbed("lost contact with all of the hunt's machines".to_owned()));
        }
        self.assign_waiting();
        Ok(finished)
    }

    fn finish(&mut self, runner: usize, event: ChildEvent) -> Result<FinishedRun, Failure> {
        let outcome = match event {
            ChildEvent::Line(line) => serde_json::from_str(&line).map_err(io::Error::from),
            ChildEvent::Exited(status) if status.code() == Some(STATUS_MACHINE.into()) => {
                return Err(Failure::Shortage);
            }
            ChildEvent::Exited(status) => Err(io::Error::other(format!("its process exited ({status})"))),
        };
        let outcome: RunOutcome = outcome.map_err(Failure::system("execute a run"))?;
        let RequestedRun { id, mut case, .. } =
            self.runs.insert(runner, None).flatten().expect("a runner answers only requests");
        case.targeted.clear();
        case.ambushes.clear();
        for (_, rule) in &outcome.injections.injected {
            case.script.faults.extend(Script::parse(rule).expect("a written rule can be read").faults);
        }
        Ok(FinishedRun { id, case, outcome })
    }
}
