//! Controls a run over real sockets. It handles reports of workers and signals one at a time, decides when to
//! stop the instances and when the run is over, and passes events to the reporters.

use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, TryRecvError};
use splay_runtime::host::ResourceUsage;

use crate::failure::Failure;
use crate::report::check_results::Violation;
use crate::report::event::{Ending, Event, EventKind, StopCause};
use crate::report::reporter::{ReporterError, Reporters};
use crate::report::run_state::RunState;
use crate::report::source_errors::ProgramSources;
use crate::run::engine::Engine;
use crate::run::input::DispatcherInput;

/// Interval of updates of the progress line and of log files.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// Time that instances have to stop, in addition to a slice.
const STOP_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct RunPlan {
    /// Start of the run since 1970.
    pub start: Duration,
    /// Time after which all instances are stopped.
    pub time_limit: Option<Duration>,
    /// Longest time that a thread may run without yielding; it cannot stop earlier.
    pub slice: Option<Duration>,
    /// Time for the check of each history.
    pub check_time: Duration,
    pub workers: u32,
    pub instances: u32,
    /// Source files for messages about errors.
    pub sources: ProgramSources,
}

/// Reaction to an input.
#[derive(Debug, Clone, PartialEq)]
enum Action {
    /// Pass an event to all reporters.
    Publish(Event),
    /// Order the workers to stop their instances.
    Stop,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Stopping { give_up_at: Duration },
    Over,
}

#[derive(Debug)]
pub struct Dispatcher {
    plan: RunPlan,
    begun: Instant,
    phase: Phase,
    workers_left: u32,
    run_state: RunState,
}

impl Dispatcher {
    pub fn new(plan: RunPlan) -> Dispatcher {
        let run_state = RunState::new(plan.instances);
        Dispatcher {
            begun: Instant::now(),
            phase: Phase::Running,
            workers_left: plan.workers,
            run_state,
            plan,
        }
    }

    /// Handles inputs until the run is over.
    pub fn run(
        mut self,
        inputs: &Receiver<DispatcherInput>,
        engine: &Engine,
        reporters: &mut Reporters,
    ) -> Result<RunState, Failure> {
        let mut results_failure = None;
        let mut next_tick = REPORT_INTERVAL;
        while self.phase != Phase::Over {
            let now = self.now();
            let actions = match inputs.try_recv() {
                Ok(input) => self.on_input(input, now),
                Err(TryRecvError::Empty) => {
                    let error = reporters.caught_up().err();
                    self.stop_after_error(error, now, engine, reporters, &mut results_failure);
                    let wait = self.deadline().map_or(next_tick, |at| at.min(next_tick)).saturating_sub(now);
                    match inputs.recv_timeout(wait) {
                        Ok(input) => self.on_input(input, self.now()),
                        Err(_) => self.on_time(self.now()),
                    }
                }
                Err(TryRecvError::Disconnected) => unreachable!("the signal watcher keeps a sender"),
            };
            self.execute(actions, engine, reporters, &mut results_failure);
            let now = self.now();
            if now >= next_tick {
                next_tick = now + REPORT_INTERVAL;
                let actions = self.on_time(now);
                self.execute(actions, engine, reporters, &mut results_failure);
                let error = reporters.tick(now, &self.run_state).err();
                self.stop_after_error(error, now, engine, reporters, &mut results_failure);
            }
        }
        let found = self.run_state.conclude(self.plan.check_time).to_vec();
        for Violation { at, instance, name, message, .. } in found {
            let event = self.publish(Event { at, what: EventKind::Violated { instance, name, message } });
            self.execute(vec![event], engine, reporters, &mut results_failure);
        }
        match results_failure {
            Some(failure) => Err(failure),
            None => Ok(self.run_state),
        }
    }

    fn execute(
        &mut self,
        actions: Vec<Action>,
        engine: &Engine,
        reporters: &mut Reporters,
        results_failure: &mut Option<Failure>,
    ) {
        for action in actions {
            match action {
                Action::Publish(event) => {
                    let at = event.at;
                    let error = reporters.on_event(&event).err();
                    self.stop_after_error(error, at, engine, reporters, results_failure);
                }
                Action::Stop => engine.stop(),
            }
        }
    }

    /// Stops the run after the error of a reporter: its results would be lost.
    fn stop_after_error(
        &mut self,
        error: Option<ReporterError>,
        now: Duration,
        engine: &Engine,
        reporters: &mut Reporters,
        results_failure: &mut Option<Failure>,
    ) {
        let cause = match error {
            None => return,
            Some(ReporterError::OutputClosed) => StopCause::OutputClosed,
            Some(ReporterError::Results(failure)) => {
                results_failure.get_or_insert(failure);
                StopCause::ResultsFailed
            }
        };
        let actions = self.stop(cause, now);
        self.execute(actions, engine, reporters, results_failure);
    }

    fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The next time at which the phase ends without an input.
    fn deadline(&self) -> Option<Duration> {
        match self.phase {
            Phase::Running => self.plan.time_limit,
            Phase::Stopping { give_up_at } => Some(give_up_at),
            Phase::Over => None,
        }
    }

    fn on_input(&mut self, input: DispatcherInput, now: Duration) -> Vec<Action> {
        match input {
            DispatcherInput::Report(report) => {
                let event = Event::from_report(report, self.plan.start, &self.plan.sources);
                let violated = matches!(event.what, EventKind::Violated { .. });
                let mut actions = vec![self.publish(event)];
                if violated {
                    actions.extend(self.stop(StopCause::Violated, now));
                }
                actions
            }
            DispatcherInput::Scenario(report) => vec![self.publish(report.into())],
            DispatcherInput::Interrupt => match self.phase {
                Phase::Running => self.stop(StopCause::Interrupted, now),
                // A second signal, or one after the time limit: do not wait for instances.
                Phase::Stopping { .. } | Phase::Over => self.end_run(now),
            },
            DispatcherInput::OutOfMemory => self.stop(StopCause::OutOfMemory, now),
            DispatcherInput::WorkerDone { outcome } => {
                self.workers_left -= 1;
                let mut actions = Vec::new();
                if let Err(error) = outcome {
                    actions.push(self.publish(Event { at: now, what: EventKind::WorkerBroke { error } }));
                }
                if self.workers_left == 0 {
                    actions.extend(self.end_run(now));
                }
                actions
            }
        }
    }

    fn on_time(&mut self, now: Duration) -> Vec<Action> {
        match self.phase {
            Phase::Running if self.plan.time_limit.is_some_and(|limit| now >= limit) => {
                self.stop(StopCause::TimeLimit, now)
            }
            Phase::Stopping { give_up_at } if now >= give_up_at => self.end_run(now),
            _ => Vec::new(),
        }
    }

    fn publish(&mut self, event: Event) -> Action {
        self.run_state.apply(&event);
        Action::Publish(event)
    }

    fn stop(&mut self, cause: StopCause, now: Duration) -> Vec<Action> {
        if self.phase != Phase::Running {
            return Vec::new();
        }
        self.phase = Phase::Stopping { give_up_at: now + STOP_GRACE + self.plan.slice.unwrap_or_default() };
        vec![self.publish(Event { at: now, what: EventKind::Stopping { cause } }), Action::Stop]
    }

    /// Ends the run. Instances that are still up are lost.
    fn end_run(&mut self, now: Duration) -> Vec<Action> {
        self.phase = Phase::Over;
        let lost =
            |instance| EventKind::Ended { instance, ending: Ending::Lost, usage: ResourceUsage::default() };
        let unfinished = self.run_state.unfinished();
        unfinished.into_iter().map(|instance| self.publish(Event { at: now, what: lost(instance) })).collect()
    }
}

#[cfg(test)]
mod tests {
    use splay_runtime::host::{EndReason, Report};

    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    fn dispatcher(time_limit: Option<Duration>) -> Dispatcher {
        let (slice, sources) = (Some(S(2)), ProgramSources::default());
        let check_time = S(1);
        Dispatcher::new(RunPlan {
            start: S(1000),
            time_limit,
            slice,
            check_time,
            workers: 2,
            instances: 2,
            sources,
        })
    }

    fn start_both(run: &mut Dispatcher) {
        for instance in [1, 2] {
            run.on_input(DispatcherInput::Report(Report::Started { instance, at: S(1000) }), S(0));
        }
    }

    fn end(instance: u32) -> DispatcherInput {
        let (reason, usage) = (EndReason::Finished, ResourceUsage::default());
        DispatcherInput::Report(Report::Ended { instance, at: S(1001), reason, usage, drawn: 0 })
    }

    #[test]
    fn over_when_all_workers_are_done() {
        let mut run = dispatcher(None);
        start_both(&mut run);
        for instance in [1, 2] {
            run.on_input(end(instance), S(1));
            assert_eq!(run.phase, Phase::Running);
            run.on_input(DispatcherInput::WorkerDone { outcome: Ok(()) }, S(1));
        }
        assert_eq!(run.phase, Phase::Over);
        assert_eq!((run.run_state.exited(), run.run_state.status()), (2, 0));
    }

    #[test]
    fn time_limit_stops_once() {
        let mut run = dispatcher(Some(S(10)));
        assert!(run.on_time(S(9)).is_empty());
        let actions = run.on_time(S(10));
        assert!(matches!(&actions[..], [Action::Publish(_), Action::Stop]), "{actions:?}");
        assert!(run.on_time(S(11)).is_empty());
        assert_eq!(run.deadline(), Some(S(17)));
    }

    #[test]
    fn an_instance_that_does_not_stop_is_lost() {
        let mut run = dispatcher(Some(S(10)));
        start_both(&mut run);
        run.on_time(S(10));
        run.on_input(end(1), S(11));
        let actions = run.on_time(S(17));
        let [Action::Publish(event)] = &actions[..] else { panic!("{actions:?}") };
        assert!(matches!(event.what, EventKind::Ended { instance: 2, ending: Ending::Lost, .. }));
        assert_eq!((run.phase, run.run_state.status()), (Phase::Over, 1));
    }

    #[test]
    fn second_interrupt_does_not_wait() {
        let mut run = dispatcher(None);
        start_both(&mut run);
        run.on_input(DispatcherInput::Interrupt, S(1));
        assert!(matches!(run.phase, Phase::Stopping { .. }));
        run.on_input(DispatcherInput::Interrupt, S(2));
        assert_eq!((run.phase, run.run_state.status()), (Phase::Over, 130));
    }

    #[test]
    fn instances_of_a_broken_worker_are_lost() {
        let mut run = dispatcher(None);
        start_both(&mut run);
        run.on_input(DispatcherInput::WorkerDone { outcome: Err("boom".into()) }, S(1));
        run.on_input(end(2), S(2));
        run.on_input(DispatcherInput::WorkerDone { outcome: Ok(()) }, S(2));
        assert_eq!((run.phase, run.run_state.failed(), run.run_state.status()), (Phase::Over, 1, 70));
    }
}
