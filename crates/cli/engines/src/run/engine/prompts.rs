//! Commands to a running worker: stop its instances, and requests of prompts.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use splay_runtime::host::{
    Completion, EvaluationNumber, EvaluationOutcome, EvaluationReport, EvaluationSink, InstanceNumber,
};
use splay_runtime::vm::Interrupter;
use splay_runtime::worker::Worker;

use super::Handle;

/// A user who pressed Tab waits at most this long for a busy worker.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(500);

pub enum Command {
    /// Stop all instances and start no more.
    Stop,
    Evaluate {
        instance: InstanceNumber,
        evaluation: EvaluationNumber,
        code: String,
        stopper: EvaluationStopper,
        on_report: EvaluationSink,
    },
    Cancel {
        instance: InstanceNumber,
        evaluation: EvaluationNumber,
    },
    /// Return possible continuations of a line.
    Complete {
        instance: InstanceNumber,
        line: String,
        answer: Sender<Completion>,
    },
}

/// Executes commands. Returns true if the worker has to stop.
pub(super) fn execute_commands(worker: &mut Worker, commands: impl IntoIterator<Item = Command>) -> bool {
    commands.into_iter().any(|command| execute(worker, command))
}

/// Waits for a command and executes it.
pub(super) fn wait_for_commands(worker: &mut Worker, commands: &Receiver<Command>) -> bool {
    // If all senders are gone, waiting would never end.
    commands.recv().map_or(true, |command| execute(worker, command))
        || execute_commands(worker, commands.try_iter())
}

fn execute(worker: &mut Worker, command: Command) -> bool {
    match command {
        Command::Stop => return true,
        Command::Evaluate { instance, evaluation, code, stopper, on_report } => {
            worker.interrupter(instance).map(|interrupter| stopper.0.set(interrupter));
            worker.evaluate(instance, evaluation, &code, on_report);
        }
        Command::Cancel { instance, evaluation } => worker.cancel(instance, evaluation),
        // The prompt may have given up waiting.
        Command::Complete { instance, line, answer } => drop(answer.send(worker.complete(instance, &line))),
    }
    false
}

/// Interrupts an evaluation that computes without waiting. Meanwhile its worker executes no commands.
#[derive(Debug, Clone, Default)]
pub struct EvaluationStopper(Arc<OnceLock<Interrupter>>);

impl EvaluationStopper {
    /// Waits for `patience`, then interrupts the evaluation if it has run for that time without yielding.
    /// Does nothing before the evaluation begins, and without slices.
    pub fn stop(&self, evaluation: EvaluationNumber, patience: Duration) {
        match self.0.get() {
            Some(interrupter) => interrupter.interrupt_evaluation(evaluation, patience),
            None => std::thread::sleep(patience),
        }
    }
}

/// Sends requests of prompts to the workers.
#[derive(Debug, Clone)]
pub struct Prompts {
    workers: Arc<[Handle]>,
}

impl Prompts {
    pub(super) fn new(workers: Arc<[Handle]>) -> Prompts {
        Prompts { workers }
    }

    fn send(&self, instance: InstanceNumber, command: Command) {
        // Instances are assigned in turn, from 1.
        let worker = &self.workers[(instance as usize - 1) % self.workers.len()];
        // A worker without live instances has dropped its receiver.
        let _ = worker.commands.send(command);
        worker.waker.wake();
    }

    /// Evaluates code in an instance (see [`Worker::evaluate`]). `on_report` always receives the end of the
    /// evaluation. After the start, `stopper` can interrupt it.
    pub fn evaluate(
        &self,
        instance: InstanceNumber,
        evaluation: EvaluationNumber,
        code: String,
        stopper: EvaluationStopper,
        on_report: impl FnMut(EvaluationReport) + Send + 'static,
    ) {
        let mut last = EndReporter { on_report, over: false };
        let on_report = Box::new(move |report| last.report(report));
        self.send(instance, Command::Evaluate { instance, evaluation, code, stopper, on_report });
    }

    /// Cancels an evaluation: the worker kills its thread.
    pub fn cancel(&self, instance: InstanceNumber, evaluation: EvaluationNumber) {
        self.send(instance, Command::Cancel { instance, evaluation });
    }

    /// Possible continuations of a line; none if the worker is busy.
    pub fn complete(&self, instance: InstanceNumber, line: &str) -> Completion {
        let (answer, answered) = crossbeam_channel::bounded(1);
        self.send(instance, Command::Complete { instance, line: line.to_owned(), answer });
        answered.recv_timeout(COMPLETION_TIMEOUT).unwrap_or_default()
    }

    /// Interrupts the first instance if its thread has run for `patience` without yielding. Only for
    /// instances that stay alive ([`super::EngineConfig::keep`]).
    pub fn interrupt(&self, patience: Duration) {
        if let Some(interrupter) = self.workers[0].interrupter.get() {
            interrupter.interrupt(patience);
        }
    }
}

/// Reports the end of an evaluation if the worker drops it because the worker has ended.
struct EndReporter<F: FnMut(EvaluationReport)> {
    on_report: F,
    over: bool,
}

impl<F: FnMut(EvaluationReport)> EndReporter<F> {
    fn report(&mut self, report: EvaluationReport) {
        self.over |= matches!(report, EvaluationReport::Over(_));
        (self.on_report)(report);
    }
}

impl<F: FnMut(EvaluationReport)> Drop for EndReporter<F> {
    fn drop(&mut self) {
        if !self.over {
            self.report(EvaluationReport::Over(EvaluationOutcome::Ended));
        }
    }
}
