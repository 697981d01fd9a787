//! Controls a run over real sockets. It hands the workers' reports to the run's sink one at a time, keeps the time limit, and
//! waits for the instances to stop.

use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, TryRecvError};
use splay_report::EndReason;
use splay_report::event::{Event, EventKind, StopCause};
use splay_reporters::RunSink;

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
    pub workers: u32,
    /// Source files for messages about errors.
    pub sources: ProgramSources,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Stopping { give_up_at: Duration },
    Over,
}

pub struct Dispatcher {
    plan: RunPlan,
    begun: Instant,
    phase: Phase,
    workers_left: u32,
    pub sink: RunSink,
}

impl Dispatcher {
    pub fn new(plan: RunPlan, sink: RunSink) -> Dispatcher {
        Dispatcher { begun: Instant::now(), phase: Phase::Running, workers_left: plan.workers, sink, plan }
    }

    /// Handles inputs until the run is over.
    pub fn run(&mut self, inputs: &Receiver<DispatcherInput>, engine: &Engine) {
        let mut next_tick = REPORT_INTERVAL;
        while self.phase != Phase::Over {
            let was_running = self.phase == Phase::Running;
            match inputs.try_recv() {
                Ok(input) => self.on_input(input, self.now()),
                Err(TryRecvError::Empty) => {
                    self.sink.caught_up();
                    let until = self.deadline().map_or(next_tick, |at| at.min(next_tick));
                    match inputs.recv_timeout(until.saturating_sub(self.now())) {
                        Ok(input) => self.on_input(input, self.now()),
                        Err(_) => self.on_time(self.now()),
                    }
                }
                Err(TryRecvError::Disconnected) => unreachable!("the signal watcher keeps a sender"),
            }
            let now = self.now();
            if now >= next_tick {
                next_tick = now + REPORT_INTERVAL;
                self.on_time(now);
                self.sink.tick(now);
            }
            if let Some(cause) = self.sink.wanted_stop() {
                self.stop(cause, now);
            }
            if was_running && matches!(self.phase, Phase::Stopping { .. }) {
                engine.stop();
            }
        }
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

    fn on_input(&mut self, input: DispatcherInput, now: Duration) {
        match input {
            DispatcherInput::Report(report) => {
                let report = self.plan.sources.annotate_report(report);
                self.sink.publish(&report.for_reporters(self.plan.start));
            }
            DispatcherInput::Scenario(report) => self.sink.publish(&report.into()),
            DispatcherInput::Interrupt => match self.phase {
                Phase::Running => self.stop(StopCause::Interrupted, now),
                // A second signal, or one after the time limit: do not wait for instances.
                Phase::Stopping { .. } | Phase::Over => self.end_run(now),
            },
            DispatcherInput::OutOfMemory => self.stop(StopCause::OutOfMemory, now),
            DispatcherInput::WorkerDone { outcome } => {
                self.workers_left -= 1;
                if let Err(error) = outcome {
                    self.sink.publish(&Event { at: now, what: EventKind::WorkerBroke { error } });
                }
                if self.workers_left == 0 {
                    self.end_run(now);
                }
            }
        }
    }

    fn on_time(&mut self, now: Duration) {
        match self.phase {
            Phase::Running if self.plan.time_limit.is_some_and(|limit| now >= limit) => {
                self.stop(StopCause::TimeLimit, now);
            }
            Phase::Stopping { give_up_at } if now >= give_up_at => self.end_run(now),
            _ => {}
        }
    }

    fn stop(&mut self, cause: StopCause, now: Duration) {
        if self.phase == Phase::Running {
            self.phase =
                Phase::Stopping { give_up_at: now + STOP_GRACE + self.plan.slice.unwrap_or_default() };
            self.sink.stop(cause, now);
        }
    }

    /// Ends the run. Instances that are still up are lost.
    fn end_run(&mut self, now: Duration) {
        self.phase = Phase::Over;
        self.sink.end_unfinished(&EndReason::Lost, now);
    }
}

#[cfg(test)]
mod tests {
    use splay_report::{Event, ResourceUsage};
    use splay_reporters::run_state::RunState;

    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    fn dispatcher(time_limit: Option<Duration>) -> Dispatcher {
        let (slice, sources) = (Some(S(2)), ProgramSources::default());
        let plan = RunPlan { start: S(1000), time_limit, slice, workers: 2, sources };
        Dispatcher::new(plan, RunSink::new(RunState::new(2), S(1)))
    }

    fn start_both(run: &mut Dispatcher) {
        for instance in [1, 2] {
            run.on_input(
                DispatcherInput::Report(Event { at: S(1000), what: EventKind::Started { instance } }),
                S(0),
            );
        }
    }

    fn end(instance: u32) -> DispatcherInput {
        let (reason, usage) = (EndReason::Finished, ResourceUsage::default());
        DispatcherInput::Report(Event {
            at: S(1001),
            what: EventKind::Ended { instance, ending: reason, usage, drawn: 0 },
        })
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
        assert_eq!((run.sink.state().exited(), run.sink.state().status()), (2, 0));
    }

    #[test]
    fn time_limit_stops_once() {
        let mut run = dispatcher(Some(S(10)));
        run.on_time(S(9));
        assert_eq!((run.phase, run.sink.state().cause()), (Phase::Running, None));
        run.on_time(S(10));
        assert_eq!(run.sink.state().cause(), Some(StopCause::TimeLimit));
        run.on_time(S(11));
        assert_eq!(run.deadline(), Some(S(17)));
    }

    #[test]
    fn an_instance_that_does_not_stop_is_lost() {
        let mut run = dispatcher(Some(S(10)));
        start_both(&mut run);
        run.on_time(S(10));
        run.on_input(end(1), S(11));
        run.on_time(S(17));
        let endings: Vec<_> =
            run.sink.state().instances().map(|(_, state)| state.ended.as_deref().cloned()).collect();
        assert_eq!(endings, [Some((S(1), EndReason::Finished)), Some((S(17), EndReason::Lost))]);
        assert_eq!((run.phase, run.sink.state().status()), (Phase::Over, 1));
    }

    #[test]
    fn second_interrupt_does_not_wait() {
        let mut run = dispatcher(None);
        start_both(&mut run);
        run.on_input(DispatcherInput::Interrupt, S(1));
        assert!(matches!(run.phase, Phase::Stopping { .. }));
        run.on_input(DispatcherInput::Interrupt, S(2));
        assert_eq!((run.phase, run.sink.state().status()), (Phase::Over, 130));
    }

    #[test]
    fn instances_of_a_broken_worker_are_lost() {
        let mut run = dispatcher(None);
        start_both(&mut run);
        run.on_input(DispatcherInput::WorkerDone { outcome: Err("boom".into()) }, S(1));
        run.on_input(end(2), S(2));
        run.on_input(DispatcherInput::WorkerDone { outcome: Ok(()) }, S(2));
        assert_eq!((run.phase, run.sink.state().failed(), run.sink.state().status()), (Phase::Over, 1, 70));
    }
}
