//! Tells a process that has crashed from one that something else has killed.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

/// The signals that a process brings on itself: a failed assertion, a corrupt heap, or a bad address, instruction or call.
const CRASHES: [i32; 7] =
    [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV, libc::SIGSYS, libc::SIGTRAP];

pub fn is_crash(exit: ExitStatus) -> bool {
    exit.signal().is_some_and(|signal| CRASHES.contains(&signal))
}
