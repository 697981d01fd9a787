//! Requests of a prompt to a worker: evaluates Lua code in an instance, and completes lines.

use std::time::Duration;

use splay_model::view::View;

use super::Worker;
use crate::host::{
    Completion, EvaluationNumber, EvaluationOutcome, EvaluationReport, EvaluationSink, InstanceNumber,
};
use crate::vm::{Instance, Interrupter, ThreadInfo};

impl Worker {
    /// Evaluates Lua code, an expression or a chunk, in a new thread of an instance. The thread may wait, and
    /// is cut when it exceeds its slice, like any other. `sink` receives its output and, once, its result.
    /// Errors are reported only there.
    pub fn evaluate(
        &mut self,
        number: InstanceNumber,
        evaluation: EvaluationNumber,
        code: &str,
        mut sink: EvaluationSink,
    ) {
        match self.slot_of(number) {
            Some((slot, instance)) => {
                instance.evaluate(evaluation, code, sink);
                self.queue(slot);
            }
            None => sink(EvaluationReport::Over(EvaluationOutcome::Ended)),
        }
    }

    /// Runs Lua code in a new thread of an instance, as if the program had started it.
    pub fn call(&mut self, number: InstanceNumber, code: &str) {
        if let Some((slot, instance)) = self.slot_of(number) {
            instance.call(code);
            self.queue(slot);
        }
    }

    /// Kills the thread of a running evaluation. Threads that it has started continue.
    pub fn cancel(&mut self, number: InstanceNumber, evaluation: EvaluationNumber) {
        if let Some((slot, instance)) = self.slot_of(number) {
            instance.cancel(evaluation);
            self.queue(slot);
        }
    }

    /// Completes a line of Lua up to the cursor: names of globals, of fields and methods of existing values,
    /// of modules inside `require "`. Runs no code of the program.
    pub fn complete(&self, number: InstanceNumber, line: &str) -> Completion {
        self.slot_of(number).map(|(_, instance)| instance.complete(line)).unwrap_or_default()
    }

    /// The threads of an instance; `None`: it has ended.
    pub fn threads(&self, number: InstanceNumber) -> Option<Vec<ThreadInfo>> {
        self.slot_of(number).map(|(_, instance)| instance.threads())
    }

    /// The bencoded state that an instance exposes to global checks.
    pub fn exposed_state(&self, number: InstanceNumber) -> Option<Vec<u8>> {
        self.slot_of(number).and_then(|(_, instance)| instance.exposed_state())
    }

    /// The timers of an instance, the next one first; `None`: it has ended.
    pub fn timers(&self, number: InstanceNumber) -> Option<Vec<(Duration, String)>> {
        self.slot_of(number).map(|(_, instance)| instance.timers())
    }

    /// Reads the global `view` of an instance; `None`: it declares nothing.
    pub fn view(&self, number: InstanceNumber) -> Option<View> {
        self.slot_of(number).and_then(|(_, instance)| instance.view())
    }

    /// Keeps an instance alive for evaluations after its main chunk has ended or failed.
    pub fn keep_alive(&self, number: InstanceNumber) {
        if let Some((_, instance)) = self.slot_of(number) {
            instance.keep_alive();
        }
    }

    /// Evaluates an expression that does not wait, in a copy of the process, so that the run stays the same. Returns its value
    /// as text, or its error; `None`: the instance is down.
    pub fn peek(&self, number: InstanceNumber, code: &str) -> Option<Result<String, String>> {
        const MAX_SECONDS: u32 = 5;
        let (_, instance) = self.slot_of(number)?;
        let look = || {
            instance.prepare_look();
            match instance.try_value_of(code) {
                Ok(value) => format!("={value}").into_bytes(),
                Err(error) => format!("!{error}").into_bytes(),
            }
        };
        // SAFETY: an instance and its world belong to this thread.
        let answer = unsafe { crate::fork::compute_in_copy(MAX_SECONDS, look) };
        Some(answer.map_err(|error| error.to_string()).and_then(|bytes| {
            let text = String::from_utf8_lossy(&bytes[1..]).into_owned();
            if bytes[0] == b'=' { Ok(text) } else { Err(text) }
        }))
    }

    /// Handle that cuts the running thread of an instance from another OS thread; `None` without slices
    /// ([`crate::host::WorkerConfig::slice`]).
    pub fn interrupter(&self, number: InstanceNumber) -> Option<Interrupter> {
        self.slot_of(number).and_then(|(_, instance)| instance.interrupter())
    }

    pub(super) fn slot_of(&self, number: InstanceNumber) -> Option<(u32, &Instance)> {
        let slot = *self.by_number.get(&number)?;
        Some((slot, self.slots[slot as usize].instance.as_ref()?))
    }
}
