//! Errors of a test.

use std::io;
use std::path::PathBuf;

/// The reason why a test did not run or was stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Options that are out of range or contradict each other.
    #[error("{0}")]
    Options(String),
    /// The host has no address of the requested family.
    #[error("host {host}: {reason}")]
    Resolve {
        /// Host as the user wrote it.
        host: String,
        /// Message of the name service.
        reason: String,
    },
    /// A system call failed.
    #[error("{call} {operand}: {source}")]
    System {
        /// Name of the call: `bind`, `connect`, ...
        call: &'static str,
        /// Operand of the call.
        operand: String,
        /// Error of the system.
        source: io::Error,
    },
    /// The control connection failed.
    #[error("control connection with {peer}: {reason}")]
    Control {
        /// The other side.
        peer: String,
        /// Reason.
        reason: String,
    },
    /// A hook failed; the message names it.
    #[error("{0}")]
    Hook(String),
    /// The job has reached this limit.
    #[error("restricted: {0}")]
    Limit(&'static str),
    /// The test was stopped.
    #[error("stopped")]
    Stopped,
    /// Samples could not be written.
    #[error("cannot write {}: {source}", path.display())]
    Samples {
        /// The file.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
}

impl Error {
    /// Makes the error of a failed system call.
    pub(crate) fn system(call: &'static str, operand: impl ToString, source: io::Error) -> Error {
        Error::System { call, operand: operand.to_string(), source }
    }
}
