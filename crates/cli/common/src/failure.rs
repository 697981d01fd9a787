//! The errors that end a command: each has a message and an exit status.

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use splay_model::ListError;
use splay_model::long_lines::abridged;
use splay_model::script::SourceError;
use splay_overlay_svg::{PictureKind, PlotError};
use splay_protocol::api::ErrorCode;
use splay_reporters::results::{ReadError, WriteError};
use splay_runtime::program::ProgramError;

pub use splay_report::status::{
    STATUS_BROKEN, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, STATUS_MACHINE, STATUS_UNDECIDED,
    STATUS_UNWRITTEN, print_status,
};

use crate::excerpt::excerpt;
use crate::hints::syntax_hint;
use crate::shipped;

/// There is no controller, or it refuses the user.
pub const STATUS_NOT_LOGGED_IN: u8 = 8;

/// Exit status if two runs that should be the same differ.
pub const STATUS_DIFFERS: u8 = 9;

/// Exit statuses of runs, for `--help`.
pub const STATUSES: &str = "\
Exit status:
  0    all instances succeeded, or were stopped by --for
  1    a check was violated, an instance failed (an error, a non-zero exit status or the memory
       limit), or a thread died of an uncaught error, regardless of how its instance exited
  2    usage error
  3    the application, churn or topology file is missing or unreadable
  4    the application isn't valid Lua, or the churn or topology file is invalid
  5    this machine can't host the run: a port is in use, or not enough memory or file descriptors
  6    results, a picture or output can't be written; or the output was closed, as in
       `splay run app.lua | head`, which stops all instances
  15   a splay.check history took too long to check; increase --check-time
  70   a worker crashed (a bug in splay)
  130  interrupted";

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The command line is wrong.
    #[error("{0}")]
    Usage(String),
    /// The program cannot be loaded.
    #[error("{}", explain(.0))]
    Program(#[from] ProgramError),
    /// The node lists cannot be built.
    #[error("{0}")]
    Lists(#[from] ListError),
    /// Another process uses a port of the run.
    #[error(
        "port {port} is taken ({transport}, needed by instance {instance}): stop the program that's using it, or \
         choose other ports with --first-port (omit it to use free ports)"
    )]
    PortTaken {
        port: u16,
        /// `tcp` or `udp`.
        transport: &'static str,
        /// Position of the instance that needs the port.
        instance: u32,
    },
    /// Another command has reserved ports of the run.
    #[error(
        "this run needs ports {wanted}, but {} to {} are reserved by {}: stop it, or choose other ports with \
         --first-port (omit it to use free ports)",
        reserved.ports.start(), reserved.ports.end(), reserved.holder
    )]
    PortsReserved {
        /// First and last port of the run.
        wanted: String,
        reserved: ReservedPorts,
    },
    /// A port cannot be bound, although it is free.
    #[error("cannot use port {port} ({transport}, needed by instance {instance}): {source}")]
    Port {
        port: u16,
        /// `tcp` or `udp`.
        transport: &'static str,
        /// Position of the instance that needs the port.
        instance: u32,
        source: io::Error,
    },
    /// The hard limit of file descriptors is too low for the instances.
    #[error(
        "{instances} instances need at least {needed} file descriptors, but the hard limit is {limit}: \
         raise it (run `ulimit -Hn {needed}` as root first, or set `nofile` in \
         /etc/security/limits.conf), or run fewer instances"
    )]
    Descriptors {
        instances: u32,
        /// One for each instance, and some for the command itself.
        needed: u64,
        /// The hard limit of the system.
        limit: u64,
    },
    #[error("cannot write `{path}`: {source}")]
    Write { path: PathBuf, source: io::Error },
    /// A recording cannot be read.
    #[error("cannot read the recording `{path}`: {source}")]
    Recording { path: PathBuf, source: io::Error },
    /// This build can't repeat a stored run.
    #[error("{0}")]
    NotRepeated(String),
    /// A file of the user has an error at a known position.
    #[error("{}:{error}\n{}", path.display(), error.excerpt())]
    Source { path: PathBuf, error: SourceError },
    /// A file has invalid options for a submission.
    #[error("{}:{line}: {message}", path.display())]
    Options {
        path: PathBuf,
        line: usize,
        /// Names the key.
        message: String,
    },
    /// A file cannot be read.
    #[error("{}", unreadable(path, source))]
    Read { path: PathBuf, source: io::Error },
    /// No object has the given name.
    #[error("{0}")]
    NotFound(String),
    /// No run, or no instance of it, accepts prompts.
    #[error("{0}")]
    Unreachable(String),
    /// The command of a service failed.
    #[error("{message}")]
    Service { status: u8, message: String },
    #[error("cannot read the folder `{path}`: {source}")]
    Folder { path: PathBuf, source: io::Error },
    #[error("cannot read the topology `{path}`: {source}")]
    Topology { path: PathBuf, source: io::Error },
    /// The file of a topology is invalid.
    #[error("{place}: {problem}")]
    TopologyInvalid {
        /// File and line.
        place: String,
        /// Names the element.
        problem: String,
    },
    /// A file with a history is invalid. `place` has the file and the line.
    #[error("{place}: {problem}")]
    History { place: String, problem: String },
    /// The view.json of a run cannot be read.
    #[error("cannot read the run's views from `{path}`: {source}")]
    View { path: PathBuf, source: io::Error },
    /// The views of a run do not fit the picture.
    #[error("no {} drawn: {source}", kind.name())]
    Plot { kind: PictureKind, source: PlotError },
    /// The instances of a run exposed no views.
    #[error("nothing to draw in {}: {why} (see `splay doc view`)", run.display())]
    NothingShown {
        /// Folder of the results.
        run: PathBuf,
        why: String,
    },
    #[error("cannot write to standard output: {0}")]
    Output(#[source] io::Error),
    #[error("cannot read standard input: {0}")]
    Input(#[source] io::Error),
    /// A controller cannot be reached, or another server answers.
    #[error("controller {url}: {message}")]
    Controller {
        url: String,
        /// Includes advice.
        message: String,
    },
    /// A controller rejected a request.
    #[error("refused: {message}{}", advice(*code))]
    Refused { code: ErrorCode, message: String },
    /// The command needs a session with a controller.
    #[error("{0}")]
    NotLoggedIn(String),
    /// Ctrl-C or SIGTERM arrived before anything was done.
    #[error("interrupted")]
    Interrupted,
    /// A process of a local testbed failed.
    #[error("{0}")]
    Testbed(String),
    #[error("cannot read the password: {0}")]
    Password(#[source] io::Error),
    /// A worker, which hosts instances, cannot start or continue.
    #[error("a worker failed: {}{}", .0, advice_on_limits(.0))]
    Worker(#[source] io::Error),
    /// A call of the operating system failed, or a child process broke down.
    #[error("cannot {action}: {source}{}", advice_on_limits(source))]
    System { action: &'static str, source: io::Error },
    #[error(
        "{instances} instances need about {needed} of memory, but only {available} is available: simulate fewer instances"
    )]
    Memory { instances: u32, needed: String, available: String },
    /// A child process has exited with [`STATUS_MACHINE`], and has said why.
    #[error("the search has stopped, because a run needs more than its machine provides")]
    Shortage,
    /// A child process has exited with this status, and has said why.
    #[error("the search has stopped because of this error")]
    Child(u8),
}

/// Whether the system has no memory or no process for another thread.
fn is_limited(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::OutOfMemory)
}

fn advice_on_limits(error: &io::Error) -> &'static str {
    if is_limited(error) {
        ": this process has too little memory (`ulimit -v`), or you have too many processes (`ulimit -u`)"
    } else {
        ""
    }
}

/// Ports that another command has reserved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReservedPorts {
    pub ports: RangeInclusive<u16>,
    /// The command and its process: `splay run (process 4711)`.
    pub holder: String,
}

impl Failure {
    /// Makes the failure of an action, such as "start git", from its error.
    pub fn system<E: Into<io::Error>>(action: &'static str) -> impl Fn(E) -> Failure {
        move |error| Failure::System { action, source: error.into() }
    }

    pub fn status(&self) -> u8 {
        match self {
            Failure::NotFound(_) => 1,
            Failure::Usage(_) | Failure::Lists(_) => 2,
            Failure::Program(ProgramError::Read { .. })
            | Failure::Folder { .. }
            | Failure::Recording { .. }
            | Failure::Topology { .. }
            | Failure::View { .. }
            | Failure::Input(_)
            | Failure::Read { .. }
            | Failure::Password(_)
            | Failure::Unreachable(_) => 3,
            Failure::Program(_)
            | Failure::Source { .. }
            | Failure::Options { .. }
            | Failure::History { .. }
            | Failure::TopologyInvalid { .. } => 4,
            Failure::PortTaken { .. }
            | Failure::PortsReserved { .. }
            | Failure::Port { .. }
            | Failure::Descriptors { .. } => 5,
            Failure::Write { .. }
            | Failure::Plot { .. }
            | Failure::NothingShown { .. }
            | Failure::Output(_) => STATUS_UNWRITTEN,
            Failure::Controller { .. } => 7,
            Failure::Service { status, .. } | Failure::Child(status) => *status,
            Failure::NotLoggedIn(_) => STATUS_NOT_LOGGED_IN,
            Failure::Refused { code, .. } => match code {
                ErrorCode::Internal | ErrorCode::Unavailable => 7,
                ErrorCode::Unauthorized | ErrorCode::Forbidden => STATUS_NOT_LOGGED_IN,
                _ => 9,
            },
            Failure::NotRepeated(_) => STATUS_DIFFERS,
            Failure::Testbed(_) => 14,
            Failure::Interrupted => STATUS_INTERRUPTED,
            Failure::Memory { .. } | Failure::Shortage => STATUS_MACHINE,
            Failure::Worker(source) | Failure::System { source, .. } if is_limited(source) => STATUS_MACHINE,
            Failure::Worker(_) | Failure::System { .. } => STATUS_BROKEN,
        }
    }

    /// Prints the message and returns the exit status.
    pub fn report(self) -> ExitCode {
        self.print().into()
    }

    /// Like [`Failure::report`], for a process that doesn't return from `main`.
    #[must_use]
    pub fn print(self) -> u8 {
        // Like other commands in a pipe, say nothing if the reader is gone.
        let closed = matches!(&self, Failure::Output(error) if error.kind() == io::ErrorKind::BrokenPipe);
        if !closed {
            print_status(&abridged(&self.to_string()));
        }
        self.status()
    }
}

impl From<WriteError> for Failure {
    fn from(WriteError { path, source }: WriteError) -> Failure {
        Failure::Write { path, source }
    }
}

impl From<ReadError> for Failure {
    fn from(ReadError { path, source }: ReadError) -> Failure {
        Failure::Read { path, source }
    }
}

impl From<splay_services::Failure> for Failure {
    fn from(failure: splay_services::Failure) -> Failure {
        use splay_services::Failure as Service;
        match failure {
            Service::Usage(message) => Failure::Usage(message),
            Service::Program(error) => Failure::Program(error),
            Service::Read { path, source } => Failure::Read { path, source },
            Service::Write { path, source } => Failure::Write { path, source },
            Service::Output(source) => Failure::Output(source),
            Service::Worker(source) => Failure::Worker(source),
            Service::System { action, source } => Failure::System { action, source },
            Service::Own { status, message } => Failure::Service { status, message },
        }
    }
}

/// Advice for a rejected request.
fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::Unauthorized => " (see `splay login --help`)",
        ErrorCode::Unavailable => " (try again later)",
        _ => "",
    }
}

/// Explains why a file cannot be read.
fn unreadable(path: &Path, source: &io::Error) -> String {
    match source.kind() {
        io::ErrorKind::NotFound => {
            // The user omitted the extension.
            let lua = path.with_extension("lua");
            if path.extension().is_none() && lua.is_file() {
                format!("no such file: {}; did you mean {}?", path.display(), lua.display())
            } else {
                format!("no such file: {}", path.display())
            }
        }
        io::ErrorKind::IsADirectory => format!("{} is a folder, not a file", path.display()),
        _ => format!("cannot read {}: {source}", path.display()),
    }
}

/// Formats the error of a program; a syntax error includes its source line.
fn explain(error: &ProgramError) -> String {
    match error {
        ProgramError::Read { path, source } if source.kind() == io::ErrorKind::IsADirectory => {
            format!("{} is a folder, not a Lua file", path.display())
        }
        ProgramError::Read { path, source } if source.kind() == io::ErrorKind::NotFound => {
            unreadable(path, source) + &shipped::advice(path)
        }
        ProgramError::Read { path, source } => unreadable(path, source),
        ProgramError::Syntax { message } => with_source(message).unwrap_or_else(|| message.clone()),
    }
}

/// Adds the source line, and a hint if there is one, to a syntax error that begins with `file:line:`.
fn with_source(message: &str) -> Option<String> {
    let (path, number) = message.match_indices(':').find_map(|(at, _)| {
        let rest = &message[at + 1..];
        let number: usize = rest[..rest.find(':')?].parse().ok()?;
        Some((&message[..at], number))
    })?;
    let bytes = std::fs::read(path).ok()?;
    let source = splay_import::text::decode_lossy(&bytes);
    let line = source.split('\n').nth(number.checked_sub(1)?)?;
    let hint =
        syntax_hint(message, &source, number).map_or(String::new(), |hint| format!("\n  hint: {hint}"));
    Some(format!("{message}\n{}{hint}", excerpt(number, line, None).trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_told_in_the_help() {
        let listed = [
            0,
            STATUS_INSTANCE_FAILED,
            2,
            3,
            4,
            5,
            STATUS_UNWRITTEN,
            STATUS_UNDECIDED,
            STATUS_BROKEN,
            STATUS_INTERRUPTED,
        ];
        for status in listed {
            assert!(STATUSES.lines().any(|line| line.trim().starts_with(&format!("{status} "))), "{status}");
        }
    }

    #[test]
    fn syntax_errors_show_their_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "local a = 1\n\tlocal = 2\n").unwrap();
        let path = file.path().display();
        let message = format!("{path}:2: '<name>' expected near '='");
        let text = Failure::from(ProgramError::Syntax { message: message.clone() }).to_string();
        assert_eq!(text, format!("{message}\n   |\n 2 |   local = 2\n   |"));
    }
}
