//! The signals that stop a program or a service in the foreground.

use std::ffi::c_int;
use std::io;
use std::time::Duration;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
pub use splay_report::status::STATUS_INTERRUPTED;

/// Time to finish after a second signal, before the process exits.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// Calls `on_signal` for each Ctrl-C or SIGTERM, on an OS thread of its own. After the second signal, the process exits
/// in any case.
pub fn watch(on_signal: impl FnMut() + Send + 'static) -> io::Result<()> {
    watch_signals(&[SIGINT, SIGTERM], on_signal)
}

/// Like [`watch`], for a service, which also shuts down on SIGQUIT and when its terminal closes, except under `nohup`.
pub fn watch_service(on_signal: impl FnMut() + Send + 'static) -> io::Result<()> {
    let mut signals = vec![SIGINT, SIGTERM, SIGQUIT];
    signals.extend((!is_ignored(SIGHUP)).then_some(SIGHUP));
    watch_signals(&signals, on_signal)
}

fn watch_signals(signals: &[c_int], mut on_signal: impl FnMut() + Send + 'static) -> io::Result<()> {
    let mut signals = Signals::new(signals)?;
    let listen = move || {
        for (count, signal) in signals.forever().enumerate() {
            on_signal();
            // When a terminal closes, both the shell and the kernel send SIGHUP, so a second one doesn't mean "hurry".
            if count > 0 && signal != SIGHUP {
                std::thread::sleep(FINISH_TIMEOUT);
                std::process::exit(STATUS_INTERRUPTED.into());
            }
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(listen).map(drop)
}

/// Whether the process ignores a signal, as it ignores SIGHUP under `nohup`.
pub fn is_ignored(signal: c_int) -> bool {
    // SAFETY: zeros are a valid action, and the call only reads the present one into it.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
