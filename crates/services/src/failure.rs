//! The errors that end the command of a service.

use std::io;
use std::path::PathBuf;

use splay_runtime::program::ProgramError;

/// Something broke down that should not: a bug in splay.
pub const STATUS_BROKEN: u8 = 70;

/// An error that ends a command. `splay` adds the exit status, unless the service has its own.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The command line is wrong.
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("read `{path}`: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("write `{path}`: {source}")]
    Write { path: PathBuf, source: io::Error },
    #[error("write to standard output: {0}")]
    Output(#[source] io::Error),
    #[error("start a worker: {0}")]
    Worker(#[source] io::Error),
    /// A call of the operating system failed.
    #[error("{action}: {source}")]
    System { action: &'static str, source: io::Error },
    /// An error of the service itself.
    #[error("{message}")]
    Own { status: u8, message: String },
}

/// Writes `splay: message` to standard error.
pub fn print_status(message: &str) {
    use std::io::Write;
    // A closed standard error cannot report its own failure.
    let _ = writeln!(io::stderr(), "splay: {message}");
}
