//! Inputs of the dispatcher: reports of workers, and signals.

use splay_model::scenario::ScenarioReport;
use splay_runtime::host::Event;

#[derive(Debug)]
pub enum DispatcherInput {
    Report(Event),
    /// A worker has executed churn or a fault.
    Scenario(ScenarioReport),
    /// A worker has ended: it has no instances left, or it failed.
    WorkerDone {
        /// Its error or panic.
        outcome: Result<(), String>,
    },
    Interrupt,
    OutOfMemory,
}

impl DispatcherInput {
    /// Length of the queue. If it is full, instances wait that write faster than a terminal or disk.
    pub const QUEUE: usize = 16 * 1024;
}
