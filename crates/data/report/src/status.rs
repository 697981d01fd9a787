//! The exit statuses that a run can end with, and the messages of the command itself.

use std::io::{self, Write};

/// An instance of a run failed.
pub const STATUS_INSTANCE_FAILED: u8 = 1;
/// The machine cannot do it.
pub const STATUS_MACHINE: u8 = 5;
/// Results, a picture or output cannot be written.
pub const STATUS_UNWRITTEN: u8 = 6;
/// A history of `splay.check` was too long to check, or its clocks were too uncertain.
pub const STATUS_UNDECIDED: u8 = 15;
/// The results are incomplete, or a machine has spoiled them.
pub const STATUS_MISSING_RESULTS: u8 = 16;
/// Something broke down that should not: a bug in splay.
pub const STATUS_BROKEN: u8 = 70;
/// Ctrl-C or SIGTERM.
pub const STATUS_INTERRUPTED: u8 = 130;

/// Writes `splay: message` to standard error.
pub fn print_status(message: &str) {
    // A closed standard error cannot report its own failure.
    let _ = writeln!(io::stderr(), "splay: {message}");
}
