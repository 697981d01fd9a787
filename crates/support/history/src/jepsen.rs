//! Histories in Jepsen's format, so that other checkers can confirm our verdicts, and we can check other systems.
//!
//! A file is a sequence of events, each a map with a `type` (`invoke`, `ok`, `fail` or `info`), a `process`, a function `f` and
//! a `value`. They come either in one array or one after another, in JSON or EDN.

mod assemble;
mod calls;
mod drains;
mod event_order;
mod forms;
mod operations;
mod syntax;
mod workload;
mod write;

pub use write::{KeyHistory, keys, write};

use crate::value::show_name;
use crate::{History, Level, Model};

/// A larger file is refused before it's read. The events of a file take about ten times its size in memory.
pub const MAX_FILE_BYTES: u64 = 256 << 20;

/// The deepest nesting within an event.
pub const MAX_DEPTH: usize = 128;

/// The most characters of a value in an error message.
const SHOWN_CHARACTERS: usize = 60;

#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    /// By default, the model is inferred from the operations.
    pub model: Option<Model>,
    /// The value, in EDN, that the object or each of its keys has before the first operation.
    pub initial: Option<String>,
}

#[derive(Debug)]
pub struct HistoryFile {
    /// Its clients and sessions are numbered in the order of their appearance.
    pub history: History,
    /// The level that the file names, if SPLAY wrote it.
    pub level: Option<Level>,
    /// The line of each event of the history; 0 for the writes of an initial value.
    pub lines: Vec<usize>,
    /// What the file calls each client.
    pub processes: Vec<String>,
    /// False: the file only lists completions, so nobody knows which operations were concurrent.
    pub has_invocations: bool,
    pub remark: Option<Remark>,
}

/// What to tell the user about the order of a file's events.
#[derive(Debug, PartialEq, Eq)]
pub enum Remark {
    Note(String),
    Warning(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{line}: {problem}")]
pub struct ReadError {
    pub line: usize,
    pub problem: String,
}

fn brief(value: &[u8]) -> String {
    show_name(value).chars().take(SHOWN_CHARACTERS).collect()
}

fn error(event: &syntax::Event, problem: impl ToString) -> ReadError {
    ReadError { line: event.line, problem: problem.to_string() }
}

/// Reads a history in JSON or EDN, whichever it is.
pub fn read(text: &str, options: &ReadOptions) -> Result<HistoryFile, ReadError> {
    assemble::assemble(&syntax::events(text)?, options)
}
