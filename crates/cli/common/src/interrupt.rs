//! Handles Ctrl-C, SIGTERM and hangups.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use splay_runtime::signals::is_ignored;
pub use splay_runtime::signals::watch;
use splay_runtime::worker::Halt;

use crate::failure::{Failure, STATUS_INTERRUPTED};

/// Time that a computation has to stop after the first signal.
const STOP_TIMEOUT: Duration = Duration::from_millis(600);

/// Interval between two checks for a second signal.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Tells a computation to stop after a signal.
#[derive(Debug, Clone, Default)]
pub struct Interrupt {
    requested: Arc<AtomicBool>,
    halt: Arc<OnceLock<Halt>>,
}

impl Interrupt {
    /// Handles signals on an OS thread of its own. The first signal stops the computation. If the process still runs
    /// after `STOP_TIMEOUT`, because native code computes, `conclude` is called repeatedly: it writes the results
    /// and exits, if it can. A second signal ends the process at once.
    ///
    /// A closed terminal is an interrupt too, except under `nohup`.
    pub fn listen(mut conclude: impl FnMut() + Send + 'static) -> Result<Interrupt, Failure> {
        let signals: &[i32] =
            if is_ignored(SIGHUP) { &[SIGINT, SIGTERM] } else { &[SIGINT, SIGTERM, SIGHUP] };
        let failed = Failure::system("handle signals");
        let listening = Interrupt::default();
        let interrupt = listening.clone();
        let mut signals = Signals::new(signals).map_err(&failed)?;
        let listen = move || {
            signals.forever().next();
            interrupt.request();
            let requested_at = Instant::now();
            loop {
                let again = signals.pending().next().is_some();
                if again || requested_at.elapsed() >= STOP_TIMEOUT {
                    conclude();
                }
                if again {
                    std::process::exit(STATUS_INTERRUPTED.into());
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        };
        std::thread::Builder::new().name("signals".to_owned()).spawn(listen).map_err(failed)?;
        Ok(listening)
    }

    /// Sets the halt of a worker: after a signal, it interrupts the instances.
    pub fn set_halt(&self, halt: Halt) {
        if self.halt.set(halt).is_ok() && self.is_requested() {
            self.request();
        }
    }

    fn request(&self) {
        self.requested.store(true, Ordering::SeqCst);
        if let Some(halt) = self.halt.get() {
            halt.request();
        }
    }

    /// Whether there was a signal.
    pub fn is_requested(&self) -> bool {
        self.requested.load(Ordering::SeqCst)
    }
}
