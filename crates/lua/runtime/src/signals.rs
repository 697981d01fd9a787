//! Ctrl-C and SIGTERM of a program in the foreground.

use std::io;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
pub use splay_report::status::STATUS_INTERRUPTED;

/// Time to finish after a second signal, before the process exits.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// Calls `on_signal` for each signal on an OS thread of its own. After the second signal, the process exits in any
/// case.
pub fn watch(mut on_signal: impl FnMut() + Send + 'static) -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let listen = move || {
        for (count, _) in signals.forever().enumerate() {
            on_signal();
            if count > 0 {
                std::thread::sleep(FINISH_TIMEOUT);
                std::process::exit(STATUS_INTERRUPTED.into());
            }
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(listen).map(drop)
}
