//! Lets Ctrl-C at the prompt of a replay reach the OS thread of the simulation.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splay_runtime::vm::Interrupter;
use splay_runtime::worker::Halt;

/// After Ctrl-C, the code of the prompt is cut if it does not yield within this time.
const EVALUATION_TIMEOUT: Duration = Duration::from_millis(100);

/// After Ctrl-C, the run is halted if it does not pause within this time. It is longer, because a halted run has to start again.
const RUN_TIMEOUT: Duration = Duration::from_millis(500);

/// The computation that Ctrl-C ends.
pub enum Target {
    Evaluation(Interrupter),
    Run(Halt),
}

#[derive(Clone, Default)]
pub struct Cancellation(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_requested: bool,
    target: Option<Target>,
}

impl Cancellation {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets the request and the target of the previous line.
    pub fn reset(&self) {
        *self.state() = State::default();
    }

    pub fn set_target(&self, target: Option<Target>) {
        self.state().target = target;
    }

    pub fn request(&self) {
        let mut state = self.state();
        state.is_requested = true;
        if let Some(Target::Evaluation(interrupter)) = &state.target {
            return interrupter.interrupt(EVALUATION_TIMEOUT);
        }
        let cancellation = self.clone();
        std::thread::spawn(move || {
            std::thread::sleep(RUN_TIMEOUT);
            if let State { is_requested: true, target: Some(Target::Run(halt)) } = &*cancellation.state() {
                halt.request();
            }
        });
    }

    pub fn is_requested(&self) -> bool {
        self.state().is_requested
    }

    pub fn has_halted_run(&self) -> bool {
        matches!(&self.state().target, Some(Target::Run(halt)) if halt.is_requested())
    }
}
