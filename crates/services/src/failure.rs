//! The errors that end the command of a service.

use std::io;
use std::path::PathBuf;

pub use splay_report::status::{STATUS_BROKEN, print_status};
use splay_runtime::program::ProgramError;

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
