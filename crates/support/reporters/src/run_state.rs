//! The state of a run, computed from its events. Pure: events in, metrics out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_model::churn::NodeAction;
use splay_model::churn::stats::Distribution;
use splay_model::departure::{Cause, Departure};
use splay_model::layer::{self, LayerSettings};
use splay_report::EndReason;
use splay_report::RunDescription;
use splay_report::checks::{Checks, Gap};
use splay_report::event::{Event, EventKind, StopCause};
use splay_report::status::{
    STATUS_BROKEN, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, STATUS_MACHINE, STATUS_MISSING_RESULTS,
    STATUS_UNDECIDED, STATUS_UNWRITTEN,
};
use splay_report::{CheckReport, Engine, InstanceNumber, ResourceUsage};

use crate::check_results::{CheckResults, Violation};
use crate::kinds::MessageKinds;
use crate::machines::{MachineClock, Outage};
use crate::measures::{CRASHED, Hung, Measures};
use crate::population::Population;
use crate::requests::Requests;
use crate::seeds::ProgramSeeds;
use crate::warnings::Departures;

/// The state of one instance. Most fields of a running one are empty, and boxes keep it small.
#[derive(Debug, Clone, Default)]
pub struct InstanceState {
    /// Time of the last start.
    pub started: Option<Duration>,
    /// Time and kind of the end; `None` after a restart.
    pub ended: Option<Box<(Duration, EndReason)>>,
    pub starts: u32,
    /// The first failure.
    pub failure: Option<Box<EndReason>>,
    usage: Option<Box<ResourceUsage>>,
    pub lines: u64,
    pub thread_errors: u64,
    /// First line of the first such error.
    pub first_thread_error: Option<Box<str>>,
    /// It continued without the thread of `events.run`.
    pub lived_on: bool,
}

impl InstanceState {
    /// Sum over all starts, but the memory of the last one.
    pub fn usage(&self) -> ResourceUsage {
        self.usage.as_deref().copied().unwrap_or_default()
    }
}

/// What only the controller knows about a run on a testbed.
#[derive(Debug, Clone, Default)]
pub struct JobOutcome {
    /// Names of the splayds that hosted instances.
    pub machines: BTreeSet<String>,
    /// What has happened to the machines through no fault of the program.
    pub mishaps: Vec<String>,
    /// `None`: some machine hasn't reported its clock.
    pub clocks: Option<Vec<MachineClock>>,
    pub outages: Vec<Outage>,
    /// See [`crate::job_checks::end_of`].
    pub end: Option<Gap>,
    /// When the last instance ended, if that was well before the controller noticed.
    pub early_end: Option<Duration>,
    /// The exit status, if the events give no reason for another.
    pub status: u8,
}

#[derive(Debug)]
pub struct RunState {
    entries: Vec<InstanceState>,
    up: u32,
    exited: u32,
    failed: u32,
    lines: u64,
    thread_errors: u64,
    cause: Option<StopCause>,
    /// When all instances were told to stop. The loss of a machine before that can be reported after it.
    stopped_at: Duration,
    broken: bool,
    /// Whether any instance has written a file; `None`: the engine can't tell.
    pub(crate) wrote_files: Option<bool>,
    measures: Measures,
    requests: Requests,
    seeds: ProgramSeeds,
    is_simulated: bool,
    population: Population,
    latest: Duration,
    delays: Vec<f64>,
    check_results: CheckResults,
    kinds: MessageKinds,
    layers: Vec<LayerSettings>,
    departures: Departures,
    job: Option<JobOutcome>,
}

impl RunState {
    pub fn new(instances: u32) -> RunState {
        RunState {
            entries: vec![InstanceState::default(); instances as usize],
            up: 0,
            exited: 0,
            failed: 0,
            lines: 0,
            thread_errors: 0,
            cause: None,
            stopped_at: Duration::MAX,
            broken: false,
            wrote_files: None,
            measures: Measures::default(),
            requests: Requests::default(),
            seeds: ProgramSeeds::default(),
            is_simulated: false,
            population: Population::default(),
            latest: Duration::ZERO,
            delays: Vec::new(),
            check_results: CheckResults::default(),
            kinds: MessageKinds::default(),
            layers: Vec::new(),
            departures: Departures::default(),
            job: None,
        }
    }

    pub fn of(run: &RunDescription) -> RunState {
        let mut state = RunState::new(run.instances);
        state.check_results.needs_verdict = run.needs_verdict;
        state.is_simulated = run.engine == Engine::Simulator;
        state
    }

    pub fn apply(&mut self, event: &Event) {
        // The warning about a lost machine can come long after the end of the run.
        if !matches!(event.what, EventKind::Departure { .. }) {
            self.latest = self.latest.max(event.at);
        }
        match &event.what {
            EventKind::Started { instance } => {
                self.check_results.coverage.start(*instance);
                self.population.start(*instance, event.at.as_secs_f64());
                let entry = self.entry(*instance);
                entry.started = Some(event.at);
                entry.starts += 1;
                let ended_well = entry.ended.take().is_some() && entry.failure.is_none();
                self.exited -= u32::from(ended_well);
                self.up += 1;
            }
            EventKind::Output { instance, .. } => {
                self.entry(*instance).lines += 1;
                self.lines += 1;
            }
            EventKind::ThreadDied { instance, message, lives_on, .. } => {
                self.check_results.coverage.lose_thread(*instance, *lives_on);
                self.thread_errors += 1;
                let entry = self.entry(*instance);
                entry.thread_errors += 1;
                entry.lived_on |= lives_on;
                entry.first_thread_error.get_or_insert_with(|| first_line(message).into());
            }
            EventKind::Ended { instance, ending, usage, .. } => {
                let is_early = match ending {
                    EndReason::Stopped => self.cause.is_none(),
                    EndReason::Lost => event.at < self.stopped_at,
                    _ => false,
                };
                self.requests.end(*instance, event.at);
                self.check_results.coverage.end(event.at, *instance, ending, usage, is_early);
                if is_early {
                    self.population.stop(*instance, event.at.as_secs_f64());
                }
                let entry = self.entry(*instance);
                let was_up = entry.started.is_some();
                entry.usage = Some(Box::new(ResourceUsage {
                    memory_bytes: usage.memory_bytes,
                    ..sum(&entry.usage(), usage)
                }));
                if entry.ended.replace(Box::new((event.at, ending.clone()))).is_none() {
                    let failed_before = entry.failure.is_some();
                    if ending.failed() {
                        entry.failure.get_or_insert_with(|| Box::new(ending.clone()));
                    }
                    let failed = entry.failure.is_some();
                    self.up -= u32::from(was_up);
                    self.failed += u32::from(failed && !failed_before);
                    self.exited += u32::from(!failed);
                }
            }
            EventKind::Stopping { cause } => {
                self.cause.get_or_insert(*cause);
                self.stopped_at = self.stopped_at.min(event.at);
            }
            EventKind::Churn { instance, action, late, applied, .. } => {
                self.delays.push(late.as_secs_f64());
                let at = event.at.as_secs_f64();
                match action {
                    NodeAction::Start => {}
                    NodeAction::Offline => self.population.take_offline(*instance, at),
                    NodeAction::Online => self.population.bring_online(*instance, at),
                    _ if !applied => self.population.stop(*instance, at),
                    _ => {}
                }
            }
            EventKind::WorkerBroke { .. } => self.broken = true,
            EventKind::Violated { instance: Some(instance), name, message } => {
                let check = CheckReport::violation(name.clone(), message.clone());
                self.check_results.apply(event.at, *instance, &check);
            }
            EventKind::Checked { instance, check } => self.check_results.apply(event.at, *instance, check),
            EventKind::Measured { samples } => {
                for crash in samples.iter().filter(|sample| sample.name == CRASHED) {
                    self.population.stop(crash.instance, crash.at.as_secs_f64());
                }
                self.measures.add(samples);
                self.requests.add(samples);
            }
            EventKind::Seeded { instance, seed } => self.seeds.add(*instance, *seed),
            EventKind::Counted { kinds } => self.kinds.add(kinds),
            EventKind::Layer { layer, .. } => drop(layer::record(&mut self.layers, layer)),
            EventKind::Fault { fault, .. } => self.kinds.add_fault(fault),
            EventKind::Departure { departure, .. } => self.departures.add(departure),
            EventKind::Viewed { view, .. } => {
                for trouble in &view.troubles {
                    self.departures.add(&Departure::warning(Cause::Program, trouble.to_string()));
                }
            }
            EventKind::Violated { instance: None, .. }
            | EventKind::Sent { .. }
            | EventKind::Call { .. }
            | EventKind::Limit { .. } => {}
        }
    }

    /// Judges the checks that need the complete run. Returns the new violations. `check_time`: for each history.
    pub fn conclude(&mut self, check_time: Duration) -> &[Violation] {
        // If a check stopped the run, other checks did not get their time.
        let known = self.check_results.violations().len();
        if let Some(job) = &self.job {
            self.check_results.conclude_job(
                self.latest,
                check_time,
                self.end(),
                job.clocks.clone().unwrap_or_default(),
            );
        } else if known == 0
            && !matches!(
                self.cause,
                Some(
                    StopCause::Interrupted
                        | StopCause::OutputClosed
                        | StopCause::OutOfMemory
                        | StopCause::Refused
                )
            )
        {
            self.check_results.conclude(self.latest, check_time);
        }
        &self.check_results.violations()[known..]
    }

    fn end(&self) -> Gap {
        match (&self.job, self.cause) {
            (Some(JobOutcome { end: Some(end), .. }), _) => *end,
            (_, None) => Gap::InstancesEnded,
            (_, Some(StopCause::TimeLimit)) => Gap::TimeLimit,
            (_, Some(_)) => Gap::Stopped,
        }
    }

    /// The state of every check, once the run is [concluded](RunState::conclude).
    pub fn checks(&self) -> Checks {
        self.check_results.checks_of_run(self.end())
    }

    pub(crate) fn set_job(&mut self, outcome: JobOutcome) {
        self.latest = outcome.early_end.unwrap_or(self.latest);
        self.job = Some(outcome);
    }

    /// `None`: the run is not on a testbed, or its job is not over.
    pub fn job(&self) -> Option<&JobOutcome> {
        self.job.as_ref()
    }

    /// The layers that have become ready, once for each different set of settings.
    pub fn layers(&self) -> &[LayerSettings] {
        &self.layers
    }

    /// The departures among the events.
    pub fn departures(&self) -> &Departures {
        &self.departures
    }

    /// The departures of the program that only the complete run shows.
    pub fn closing_departures(&self) -> Vec<Departure> {
        let mut departures = self.requests.departures(&self.measures, self.is_simulated);
        departures.extend(self.seeds.departure());
        // An error or a violation explains why the calls came to nothing.
        if self.failed == 0 && self.thread_errors == 0 && !self.check_results.has_failed() {
            departures.extend(self.check_results.coverage.departures_of_calls(&self.checks()));
        }
        departures
    }

    pub fn check_results(&self) -> &CheckResults {
        &self.check_results
    }

    pub fn measures(&self) -> &Measures {
        &self.measures
    }

    pub fn hung_requests(&self) -> Vec<Hung> {
        self.requests.hung(self.is_simulated)
    }

    /// The lines of the table of measures.
    pub fn measure_table(&self) -> Vec<String> {
        self.measures.table(self.latest, &self.hung_requests())
    }

    /// The fraction of the run in which an instance was [live](Population).
    pub fn live_share(&self, instance: InstanceNumber) -> f64 {
        self.population.share(instance, self.latest.as_secs_f64())
    }

    pub fn kinds(&self) -> &MessageKinds {
        &self.kinds
    }

    fn entry(&mut self, instance: InstanceNumber) -> &mut InstanceState {
        &mut self.entries[instance as usize - 1]
    }

    pub fn instances(&self) -> impl Iterator<Item = (InstanceNumber, &InstanceState)> {
        (1..).zip(&self.entries)
    }

    pub fn unfinished(&self) -> Vec<InstanceNumber> {
        let going_on = |entry: &InstanceState| entry.started.is_some() && entry.ended.is_none();
        self.instances().filter(|(_, entry)| going_on(entry)).map(|(number, _)| number).collect()
    }

    pub fn total(&self) -> u32 {
        self.entries.len() as u32
    }

    /// Number of running instances.
    pub fn up(&self) -> u32 {
        self.up
    }

    /// Number of running instances whose nodes aren't offline.
    pub fn live(&self) -> u32 {
        let offline = self.population.offline_nodes().map(|node| &self.entries[node as usize - 1]);
        self.up - offline.filter(|entry| entry.started.is_some() && entry.ended.is_none()).count() as u32
    }

    /// Number of instances that ended well.
    pub fn exited(&self) -> u32 {
        self.exited
    }

    /// Number of instances that never started.
    pub fn never_started(&self) -> u32 {
        let never = |entry: &&InstanceState| entry.starts == 0 && entry.ended.is_none();
        self.entries.iter().filter(never).count() as u32
    }

    /// Delays of churn events in seconds; `None`: there were none.
    pub fn lateness(&self) -> Option<Distribution> {
        Distribution::of(self.delays.clone())
    }

    /// Number of instances that failed at least once.
    pub fn failed(&self) -> u32 {
        self.failed
    }

    pub fn lines(&self) -> u64 {
        self.lines
    }

    /// Why all instances were stopped; `None`: they were not.
    pub fn cause(&self) -> Option<StopCause> {
        self.cause
    }

    /// Time of the last event; at the end, the duration of the run.
    pub fn latest(&self) -> Duration {
        self.latest
    }

    /// Number of instances for each kind of end.
    pub fn endings(&self) -> BTreeMap<String, u32> {
        let mut counts = BTreeMap::new();
        for entry in &self.entries {
            let label = match entry.ended.as_deref() {
                Some((_, ending)) => ending.label(),
                None => "never started".to_owned(),
            };
            *counts.entry(label).or_insert(0) += 1;
        }
        counts
    }

    /// Usage of all instances together.
    pub fn usage(&self) -> ResourceUsage {
        self.entries.iter().fold(ResourceUsage::default(), |total, entry| sum(&total, &entry.usage()))
    }

    /// The exit status of the command. An uncaught error in a thread counts: an instance whose server could
    /// not start may end with status 0.
    pub fn status(&self) -> u8 {
        match self.cause {
            _ if self.broken => STATUS_BROKEN,
            Some(StopCause::Interrupted) => STATUS_INTERRUPTED,
            Some(StopCause::OutOfMemory) => STATUS_MACHINE,
            Some(StopCause::OutputClosed) => STATUS_UNWRITTEN,
            _ if self.check_results.has_failed() => STATUS_INSTANCE_FAILED,
            _ if self.failed > 0 || self.thread_errors > 0 => STATUS_INSTANCE_FAILED,
            _ if self.checks().has_undecided() => STATUS_UNDECIDED,
            _ => match self.job.as_ref().map_or(0, |job| job.status) {
                0 if self.departures.has_flaw() || self.kinds().has_flaw() => STATUS_MISSING_RESULTS,
                status => status,
            },
        }
    }
}

fn sum(a: &ResourceUsage, b: &ResourceUsage) -> ResourceUsage {
    ResourceUsage {
        cpu: a.cpu + b.cpu,
        memory_bytes: a.memory_bytes + b.memory_bytes,
        sent_bytes: a.sent_bytes + b.sent_bytes,
        received_bytes: a.received_bytes + b.received_bytes,
        sent_messages: a.sent_messages + b.sent_messages,
        wire_bytes: a.wire_bytes + b.wire_bytes,
        calls_made: a.calls_made + b.calls_made,
        calls_served: a.calls_served + b.calls_served,
        thread_errors: a.thread_errors + b.thread_errors,
    }
}

/// The error without its traceback.
pub fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or("")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(run_state: &mut RunState, what: EventKind) {
        run_state.apply(&Event { at: Duration::from_secs(1), what });
    }

    fn end(run_state: &mut RunState, instance: u32, ending: EndReason) {
        let usage = ResourceUsage { sent_bytes: 10, ..ResourceUsage::default() };
        apply(run_state, EventKind::Ended { instance, ending, usage, drawn: 0 });
    }

    #[test]
    fn counts_what_happens() {
        let mut run_state = RunState::new(4);
        (1..=3).for_each(|instance| apply(&mut run_state, EventKind::Started { instance }));
        assert_eq!((run_state.up(), run_state.unfinished()), (3, vec![1, 2, 3]));
        end(&mut run_state, 1, EndReason::Finished);
        assert_eq!(run_state.status(), 0);
        end(&mut run_state, 2, EndReason::Exit(9));
        // It could not start, so it never was up.
        end(&mut run_state, 4, EndReason::Error("no".into()));
        assert_eq!((run_state.up(), run_state.exited(), run_state.failed()), (1, 1, 2));
        assert_eq!(run_state.status(), STATUS_INSTANCE_FAILED);
        assert_eq!(run_state.usage().sent_bytes, 30);
        let endings: Vec<_> = run_state.endings().into_iter().collect();
        let expected = [("error", 1), ("exit 9", 1), ("finished", 1), ("never started", 1)];
        assert_eq!(endings, expected.map(|(label, count)| (label.to_owned(), count)));
    }

    #[test]
    fn instances_that_come_back_count_once() {
        let mut run_state = RunState::new(2);
        let start = |run_state: &mut RunState| apply(run_state, EventKind::Started { instance: 1 });
        start(&mut run_state);
        end(&mut run_state, 1, EndReason::Stopped);
        start(&mut run_state);
        assert_eq!((run_state.up(), run_state.exited(), run_state.failed()), (1, 0, 0));
        end(&mut run_state, 1, EndReason::Memory);
        start(&mut run_state);
        end(&mut run_state, 1, EndReason::Stopped);
        // No instance is up, and one has failed.
        assert_eq!(
            (run_state.up(), run_state.exited(), run_state.failed(), run_state.never_started()),
            (0, 0, 1, 1)
        );
        assert_eq!((run_state.status(), run_state.usage().sent_bytes), (STATUS_INSTANCE_FAILED, 30));
        assert!(run_state.unfinished().is_empty() && run_state.lateness().is_none());
    }

    #[test]
    fn first_cause_stays() {
        let mut run_state = RunState::new(1);
        apply(&mut run_state, EventKind::Stopping { cause: StopCause::TimeLimit });
        assert_eq!(run_state.status(), 0);
        apply(&mut run_state, EventKind::Stopping { cause: StopCause::Interrupted });
        assert_eq!(run_state.cause(), Some(StopCause::TimeLimit));
    }

    #[test]
    fn remembers_the_first_thread_error() {
        let mut run_state = RunState::new(1);
        for reason in ["a.lua:1: one", "two"] {
            let (error, message) = (String::new(), reason.to_owned());
            apply(
                &mut run_state,
                EventKind::ThreadDied { instance: 1, error, message, cut: false, lives_on: true },
            );
        }
        let (_, entry) = run_state.instances().next().unwrap();
        assert_eq!(entry.first_thread_error.as_deref(), Some("a.lua:1: one"));
        assert_eq!((entry.thread_errors, entry.lived_on), (2, true));
        assert_eq!(run_state.status(), STATUS_INSTANCE_FAILED);
    }
}
