//! Evaluates Lua code in an instance of a paused simulation, in which virtual time stands still.

use splay_runtime::host::{EvaluationOutcome, EvaluationReport, OutputStream};
use splay_simulator::Simulation;

/// An evaluation that takes more runs of instances than this does not end by itself.
const MAX_RUNS: u32 = 2_000;

/// Evaluates an expression or a chunk. `number` differs from those of earlier evaluations, and `print` gets the output.
pub fn evaluate(
    simulation: &mut Simulation,
    instance: u32,
    number: u64,
    code: &str,
    mut print: impl FnMut(OutputStream, Vec<u8>),
) -> EvaluationOutcome {
    // Evaluations are not part of the recording.
    simulation.recorder().borrow_mut().stop_checking();
    let (reports, reported) = crossbeam_channel::unbounded();
    let on_report = Box::new(move |report| drop(reports.send(report)));
    let worker = simulation.worker();
    worker.evaluate(instance, number, code, on_report);
    // Only code that waits needs the other events of this instant.
    worker.run_ready_threads(instance);
    let mut is_ready = true;
    for _ in 0..MAX_RUNS {
        for report in reported.try_iter() {
            match report {
                EvaluationReport::Output { stream, line } => print(stream, line),
                EvaluationReport::Over(EvaluationOutcome::Ended) => {
                    return EvaluationOutcome::Error(format!("instance {instance} has ended"));
                }
                EvaluationReport::Over(outcome) => return outcome,
            }
        }
        if !is_ready {
            break;
        }
        is_ready = worker.run_ready();
    }
    worker.cancel(instance, number);
    // Its thread ends when its instance runs.
    while !reported.try_iter().any(|report| matches!(report, EvaluationReport::Over(_))) && worker.run_ready()
    {
    }
    let text = "this code waits, but virtual time is stopped: start it with events.thread, then :go TIME. \
                If a fault has paused the instance, use :exposed or :watch";
    EvaluationOutcome::Error(text.to_owned())
}
