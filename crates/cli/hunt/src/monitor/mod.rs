//! Makes one simulated run and collects what a search wants to know of it: the first violation, the messages that it
//! sent, faults and, on request, the lost messages.

mod audit;
mod coverage;
mod outcome;
pub(crate) mod unreachable;

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_engines::report::layer_settings::UnreadSettings;
use splay_model::churn::{ChurnEvent, NodeAction};
use splay_model::departure::{Departure, DepartureKind};
use splay_model::faults::{CrashMode, Effect, Fault, NodeSet, Row, Targets};
use splay_model::scenario::{ScenarioChange, ScenarioReport};
use splay_report::CoverageReport;
use splay_report::checks::{Check, CheckKind, Deadline, Gap};
use splay_reporters::check_results::{CheckResults, VerdictState};
use splay_reporters::reporter::Watcher;
use splay_reporters::script_audit::ScriptAudit;
use splay_reporters::seeds::ProgramSeeds;
use splay_reporters::warnings::Departures;
use splay_runtime::host::{CheckReport, EndReason, Event, EventKind, NO_FAILURE};
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::Progress;
use splay_simulator::{EPOCH, Simulation, SimulationConfig};

use audit::RunAudit;
use coverage::RunObserver;
pub use outcome::{Activity, FaultEvents, FaultPeriod, FoundViolation, LostPacket, Outcome};

/// Simulation steps between two checks for violations.
const STEPS_PER_CHECK: u32 = 64;

/// Longest wait for a verdict, as long as the default run of `splay sim`. The judge has its own limit, but a property may hang.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(3600);

/// What counts as a violation.
#[derive(Debug, Clone, Copy)]
pub struct Judgement {
    /// Time for the check of each history.
    pub check_time: Duration,
    /// A run whose limit is later has to give a verdict.
    pub verdict_after: Option<Duration>,
}

/// Makes a run up to virtual time `limit`. `detailed`: the outcome has the lost messages and the faults. `prepare` gets the
/// simulation before its first step. With an `audit`, the departures include the rules that had no effect.
pub fn observe<I: Default>(
    config: SimulationConfig,
    limit: Duration,
    judgement: Judgement,
    detailed: bool,
    audit: Option<ScriptAudit>,
    prepare: impl FnOnce(&mut Simulation),
) -> Result<Outcome<I>, Failure> {
    let coverage = Rc::new(RefCell::new(RunObserver::new(detailed)));
    let observed = coverage.clone();
    let mut recorder = Recorder::new();
    recorder.set_observer(Box::new(move |observation| observed.borrow_mut().observe(&observation)));
    let reports = Rc::new(RefCell::new(VecDeque::new()));
    let sink = reports.clone();
    let port = config.port;
    let mut simulation =
        Simulation::new(config, recorder, move |report| sink.borrow_mut().push_back(report))?;
    prepare(&mut simulation);

    let mut monitor = RunMonitor {
        verdict_after: judgement.verdict_after,
        audit: audit.map(RunAudit::new),
        ..RunMonitor::default()
    };
    monitor.check_results.needs_verdict = judgement.verdict_after.is_some_and(|after| after < limit);
    monitor.check_results.is_one_of_many = true;
    while monitor.advance(&mut simulation, &reports, limit)? {}
    splay_engines::sim::port::check_use(&simulation, port).map_err(Failure::Usage)?;
    let end = match simulation.live() {
        _ if monitor.found.is_some() => Gap::Stopped,
        0 => Gap::InstancesEnded,
        _ => Gap::TimeLimit,
    };
    // Stopping the instances has no injection points.
    simulation.strike(Box::new(|_| None));
    simulation.stop();
    monitor.take_reports(&mut simulation, &reports);
    monitor.conclude(simulation.now(), judgement.check_time);
    Ok(monitor.into_outcome(&simulation, end, &mut coverage.borrow_mut()))
}

/// Collects violations and faults of a run.
#[derive(Default)]
struct RunMonitor {
    /// See [`Judgement`].
    verdict_after: Option<Duration>,
    found: Option<FoundViolation>,
    excused: Option<FoundViolation>,
    excuses_eventually: bool,
    thresholds: Vec<String>,
    departures: Departures,
    seeds: ProgramSeeds,
    settings: UnreadSettings,
    audit: Option<RunAudit>,
    failure: Option<(u32, String)>,
    /// An instance exited with an error while the verdict was due. It only counts if the run has no other violation.
    early_exit: Option<FoundViolation>,
    finished: u32,
    check_results: CheckResults,
    /// See [`RunOutcome`].
    longest_wait: Option<Duration>,
    waiting_nodes: BTreeSet<u32>,
    /// See [`RunOutcome`].
    assumptions: BTreeSet<(String, String)>,
    tolerated: BTreeSet<String>,
    /// See [`FaultEvents`].
    strikes: u32,
    faults: Vec<FaultPeriod>,
    fault_kinds: BTreeSet<String>,
    /// The nodes whose reads or writes of files a fault has made fail.
    failing_disks: BTreeSet<u32>,
}

/// Number of nodes or sets of connections that a fault affects. Its effect on messages is counted when they
/// are sent.
fn affected_nodes(fault: &Fault, population: u32) -> u32 {
    let Row { effect, targets, .. } = fault.row();
    match (effect, targets) {
        (Effect::AccessLink | Effect::Packets | Effect::Paths, _) => 0,
        (_, Targets::Between(_) | Targets::Sides(_)) => 1,
        (_, Targets::Nodes(nodes)) => nodes.members(population).len() as u32,
    }
}

impl RunMonitor {
    /// Advances the run a little. Returns whether it goes on.
    fn advance(
        &mut self,
        simulation: &mut Simulation,
        reports: &RefCell<VecDeque<Event>>,
        limit: Duration,
    ) -> Result<bool, Failure> {
        let progress = if simulation.unstarted() > 0 {
            simulation.start_next();
            Progress::Going
        } else {
            simulation.steps(self.end(limit), STEPS_PER_CHECK).map_err(Failure::Worker)?
        };
        let is_violated = self.take_reports(simulation, reports);
        Ok(!is_violated && progress == Progress::Going && simulation.now() < self.end(limit))
    }

    fn into_outcome<I: Default>(
        self,
        simulation: &Simulation,
        end: Gap,
        coverage: &mut RunObserver,
    ) -> Outcome<I> {
        let mut detail = coverage.take_detail();
        if let Some(detail) = &mut detail {
            detail.faults = self.faults;
        }
        let mut checks = self.check_results.checks(end);
        if checks.is_empty() && unreachable::is_used() {
            checks.add(Check::held(unreachable::NAME, CheckKind::Unreachable));
        }
        if let Some(FoundViolation { name, message, .. }) =
            self.found.as_ref().filter(|found| found.name == NO_FAILURE)
        {
            checks.add(Check::violated(name, CheckKind::Other, message));
        }
        let mut departures = self.departures.all().to_vec();
        departures.extend(self.seeds.departure());
        // A violation ends the run early, which explains the unused settings and rules.
        if self.found.is_none() {
            departures.extend(self.settings.conclude());
        }
        if let (Some(audit), None) = (self.audit, &self.found) {
            departures.extend(audit.conclude(simulation.now()));
        }
        Outcome {
            found: self.found,
            excused: self.excused,
            excuses_eventually: self.excuses_eventually,
            thresholds: self.thresholds,
            departures,
            failure: self.failure,
            finished: self.finished,
            events: FaultEvents { strikes: self.strikes, messages: coverage.affected },
            fault_kinds: self.fault_kinds,
            has_failing_disk: !self.failing_disks.is_empty(),
            now: simulation.now(),
            recording: format!("{:032x}", simulation.fingerprint().1),
            checks,
            attendance: self.check_results.coverage.attendance(),
            undecided: self.check_results.undecided().to_vec(),
            longest_wait: self.longest_wait,
            waiting_nodes: self.waiting_nodes,
            verdict: self.check_results.verdict(),
            assumptions: self.assumptions.into_iter().collect(),
            tolerated: self.tolerated,
            seen: coverage.take_labels(),
            activity: coverage.activity(),
            detail,
            injections: I::default(),
        }
    }

    /// The time at which the run stops: at its limit, unless a verdict is due by then and still missing.
    fn end(&self, limit: Duration) -> Duration {
        let due = match self.check_results.verdict() {
            VerdictState::Absent => self.verdict_after,
            VerdictState::Awaited(after) => Some(after),
            VerdictState::Given => None,
        };
        due.filter(|after| *after < limit).map_or(limit, |after| limit.max(after + VERDICT_TIMEOUT))
    }

    /// Takes the new reports into account; returns whether the run is over.
    fn take_reports(&mut self, simulation: &mut Simulation, reports: &RefCell<VecDeque<Event>>) -> bool {
        let population = simulation.instances();
        for change in simulation.take_scenario_reports() {
            if let Some(audit) = &mut self.audit {
                audit.add_change(&change);
            }
            self.record_fault(change, population);
        }
        while let Some(report) = reports.borrow_mut().pop_front() {
            if let Some(audit) = &mut self.audit {
                audit.add_report(&report);
            }
            self.apply(report);
        }
        self.found.is_some()
    }

    fn record_fault(&mut self, ScenarioReport { at, change, .. }: ScenarioReport, population: u32) {
        match change {
            ScenarioChange::FaultBegan(fault) => {
                self.strikes += affected_nodes(&fault, population);
                if matches!(fault, Fault::FullDisk(_) | Fault::ReadErrors(..) | Fault::WriteErrors(..)) {
                    self.failing_disks.extend(fault.affected(population));
                }
                self.fault_kinds.extend([fault.name().to_owned()]);
                self.faults.push(FaultPeriod {
                    from: at,
                    to: None,
                    fault: fault.to_string(),
                    nodes: fault.affected(population),
                    is_of_nodes: fault.is_of_nodes(),
                    twins: fault.twin_pairs(population),
                    is_crash: matches!(fault, Fault::Crash { .. } | Fault::Leave(..)),
                    is_pause: matches!(fault, Fault::Pause(_)),
                    is_churn: fault.is_churn(),
                });
            }
            ScenarioChange::FaultEnded(fault) => {
                let fault = fault.to_string();
                let open = self
                    .faults
                    .iter_mut()
                    .find(|record_fault| record_fault.to.is_none() && record_fault.fault == fault);
                if let Some(record_fault) = open {
                    record_fault.to = Some(at);
                }
            }
            ScenarioChange::Churn { event: ChurnEvent { node, action, .. }, applied } => {
                let nodes = NodeSet::numbers([node]);
                let fault = match action {
                    // The nodes of the start don't join anything.
                    _ if !applied || at.is_zero() => return,
                    NodeAction::Start => Fault::Join(nodes),
                    // To its program, being offline is a pause.
                    NodeAction::Offline => Fault::Pause(nodes),
                    NodeAction::Online => {
                        let change = ScenarioChange::FaultEnded(Fault::Pause(nodes));
                        return self
                            .record_fault(ScenarioReport { at, change, occurrence: None }, population);
                    }
                    NodeAction::Stop | NodeAction::Vanish => Fault::Leave(nodes, CrashMode::Killed),
                    NodeAction::Leave => Fault::Leave(nodes, CrashMode::Gracefully),
                };
                let is_its_leave = |period: &&mut FaultPeriod| period.is_churn && period.nodes == [node];
                if let Some(leave) =
                    self.faults.iter_mut().rfind(is_its_leave).filter(|period| period.is_crash)
                {
                    leave.to = Some(at);
                }
                self.record_fault(
                    ScenarioReport { at, change: ScenarioChange::FaultBegan(fault), occurrence: None },
                    population,
                );
            }
        }
    }

    fn apply(&mut self, report: Event) {
        let since = |at: Duration| at.saturating_sub(EPOCH);
        let at = report.at;
        let coverage = &mut self.check_results.coverage;
        match &report.what {
            EventKind::Started { instance, .. } => coverage.start(*instance),
            EventKind::ThreadDied { instance, lives_on, .. } => coverage.lose_thread(*instance, *lives_on),
            EventKind::Ended { instance, ending: reason, usage, .. } => {
                coverage.end(since(at), *instance, reason, usage, *reason == EndReason::Stopped);
            }
            _ => {}
        }
        let is_exit = matches!(report.what, EventKind::Ended { ending: EndReason::Exit(_), .. });
        let (instance, what) = match report.what {
            EventKind::Checked { instance, check } => return self.check(since(at), instance, *check),
            EventKind::Departure { departure, .. } if departure.kind == DepartureKind::Threshold => {
                return self.thresholds.push(departure.to_string());
            }
            EventKind::Departure { departure, .. } => return self.departures.add(&departure),
            EventKind::Limit { limit, allowed, .. } => {
                return self.departures.add(&Departure::of_limit(limit, allowed));
            }
            EventKind::Seeded { instance, seed, .. } => return self.seeds.add(instance, seed),
            EventKind::ThreadDied { instance, message, .. } => (instance, message),
            EventKind::Ended { instance, ending: reason, .. } => match reason {
                EndReason::Exit(status) if status != 0 => (instance, format!("exited with status {status}")),
                EndReason::Error(error) => (instance, error),
                EndReason::Memory => (instance, "asked for more memory than its limit".to_owned()),
                EndReason::Exit(_) | EndReason::Finished => return self.finished += 1,
                EndReason::Stopped | EndReason::Lost => return,
            },
            _ => return,
        };
        let message = splay_runtime::vm::error_names::with_paths(what.lines().next().unwrap_or_default());
        self.failure.get_or_insert_with(|| (instance, message.clone()));
        // Stopping is the right response to a disk that fails.
        if self.failing_disks.contains(&instance) {
            return;
        }
        // Nodes exit when they wait for a verdict in vain, and the missing verdict is the better report.
        let awaits_verdict = match self.check_results.verdict() {
            VerdictState::Absent => self.verdict_after.is_some(),
            VerdictState::Awaited(_) => true,
            VerdictState::Given => false,
        };
        let first = if is_exit && awaits_verdict { &mut self.early_exit } else { &mut self.found };
        first.get_or_insert(FoundViolation {
            at: since(at),
            instance: Some(instance),
            name: NO_FAILURE.to_owned(),
            message,
            ..FoundViolation::default()
        });
    }

    fn check(&mut self, at: Duration, instance: u32, check: CheckReport) {
        match check {
            CheckReport::Assumed { faults, reason } => drop(self.assumptions.insert((faults, reason))),
            CheckReport::Tolerated { faults } => drop(self.tolerated.insert(faults)),
            CheckReport::Coverage(CoverageReport::Setting { argument, is_read }) => {
                self.settings.add(&argument, is_read);
            }
            CheckReport::Awaited { within } => {
                self.longest_wait = self.longest_wait.max(Some(within));
                self.waiting_nodes.insert(instance);
            }
            CheckReport::Violated { ref name, kind, ref message, within, ref difference } => {
                self.found.get_or_insert_with(|| FoundViolation {
                    at,
                    instance: Some(instance),
                    name: name.clone(),
                    message: message.clone(),
                    within,
                    kind,
                    difference: difference.clone(),
                    operations: Vec::new(),
                });
                self.check_results.apply(at, instance, &check);
            }
            CheckReport::Excused { kind, within, .. } => {
                self.excuses_eventually |= kind.row().deadline == Some(Deadline::Progress);
                let within = Some(within);
                self.excused.get_or_insert(FoundViolation { at, within, kind, ..FoundViolation::default() });
                self.check_results.apply(at, instance, &check);
            }
            // Without a time from which it counts, a verdict may have been given in the middle of the faults.
            CheckReport::VerdictGiven { .. } if self.check_results.verdict() == VerdictState::Absent => {}
            _ => self.check_results.apply(at, instance, &check),
        }
    }

    /// Judges the histories of operations.
    fn conclude(&mut self, now: Duration, check_time: Duration) {
        if self.found.is_some() {
            return;
        }
        self.check_results.conclude(now, check_time);
        let violation = self.check_results.violations().first().map(|violation| FoundViolation {
            at: violation.at,
            instance: violation.instance,
            name: violation.name.clone(),
            message: violation.message.clone(),
            operations: violation.operations.clone(),
            ..FoundViolation::default()
        });
        self.found = violation.or(self.early_exit.take());
    }
}
