//! Prints the events and the short summary of a run. Lines of instances go to the stream that the instance wrote
//! to, standard output or standard error. All other lines go to standard error.

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anstyle::{AnsiColor, Style as Ansi};
use indicatif::ProgressBar;
use splay_model::departure::Severity;
use splay_model::quantity::counted;
use splay_overlay_svg::svg::shortened;
use splay_report::EndReason;
use splay_report::RunDescription;
use splay_report::event::{Event, EventKind, StopCause};
use splay_report::status::{STATUS_INSTANCE_FAILED, terminal_text};
use splay_report::{INSTANCE_CONTINUES, InstanceNumber, OutputStream};

use crate::instance_set::InstanceSet;
use crate::repeats::{Repeats, SharedLines};
use crate::reporter::{Reporter, ReporterError};
use crate::run_state::{RunState, first_line};
use crate::summary::{instances, short_summary, verdict};

/// Selects the output on the terminal.
#[derive(Debug, Clone)]
pub struct OutputStyle {
    pub verbosity: Verbosity,
    /// Instances whose lines are shown; `None`: all.
    pub only: Option<InstanceSet>,
    pub progress: bool,
}

/// Amount of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verbosity {
    /// Errors and the summary.
    Quiet,
    /// Also the lines of instances.
    Normal,
    /// Also starts and ends.
    Verbose,
}

impl Verbosity {
    /// From `-q` and `-v`.
    pub fn from_flags(quiet: bool, verbose: bool) -> Verbosity {
        match (quiet, verbose) {
            (true, _) => Verbosity::Quiet,
            (_, true) => Verbosity::Verbose,
            _ => Verbosity::Normal,
        }
    }
}

/// Size of the buffer at which it is written.
const FLUSH_BYTES: usize = 64 * 1024;

/// A fault lists all its nodes. `events.jsonl` has the whole text.
const MAX_FAULT_CHARS: usize = 2_000;

/// Prefixes of neighbouring instances differ.
pub const COLOURS: [AnsiColor; 6] = [
    AnsiColor::Cyan,
    AnsiColor::Green,
    AnsiColor::Yellow,
    AnsiColor::Blue,
    AnsiColor::Magenta,
    AnsiColor::BrightBlack,
];

/// Writes to standard output and standard error.
pub struct Terminal {
    style: OutputStyle,
    instances: u32,
    folder: PathBuf,
    bar: Option<ProgressBar>,
    /// Digits of the greatest instance number.
    width: usize,
    out_is_terminal: bool,
    colour_out: bool,
    colour_err: bool,
    buffer: Vec<u8>,
    buffered_stream: OutputStream,
    about: String,
    startup: Startup,
    repeats: Repeats,
    shared: SharedLines,
    /// A check can be evaluated more than once at the same instant.
    last_violation: String,
}

/// Number of instances from which a line that several of them write is printed once and counted.
const COUNTING_MIN_INSTANCES: u32 = 10;

/// Errors that end instances at their start are kept until another event arrives. If all instances have the same
/// error, it is printed once.
enum Startup {
    /// Instance, time and ending of each that has ended so far.
    Waiting(Vec<(InstanceNumber, Duration, EndReason)>),
    /// Another event has arrived.
    Over,
    /// All instances had the same error, and it has been printed.
    Printed,
}

/// Longest time for which the first error is kept.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(1);

impl Terminal {
    /// Pauses the progress line `bar` while it writes.
    pub fn new(
        style: OutputStyle,
        run: &RunDescription,
        folder: &Path,
        bar: Option<ProgressBar>,
    ) -> Terminal {
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
            || std::env::var_os("TERM").is_some_and(|value| value == "dumb");
        let RunDescription { instances, app_title, setting, seed, .. } = run;
        let about = format!(
            "{} of {app_title} on {setting}, seed {seed}, results in {}",
            counted(instances, "instance"),
            folder.display()
        );
        let mut terminal = Terminal {
            style,
            instances: run.instances,
            folder: folder.to_owned(),
            bar,
            width: run.instances.to_string().len(),
            out_is_terminal: io::stdout().is_terminal(),
            colour_out: !plain && io::stdout().is_terminal(),
            colour_err: !plain && io::stderr().is_terminal(),
            buffer: Vec::new(),
            buffered_stream: OutputStream::Out,
            about,
            startup: Startup::Waiting(Vec::new()),
            repeats: Repeats::default(),
            shared: SharedLines::default(),
            last_violation: String::new(),
        };
        if terminal.style.verbosity == Verbosity::Verbose {
            let about = std::mem::take(&mut terminal.about);
            // An error of the output is returned again with the first event.
            let _ = terminal.command_line(&about);
        }
        terminal
    }

    fn colour(&self, stream: OutputStream) -> bool {
        match stream {
            OutputStream::Out => self.colour_out,
            OutputStream::Err => self.colour_err,
        }
    }

    /// Selects the stream of the next lines. Writes the buffer first if it belongs to the other stream.
    fn select_stream(&mut self, stream: OutputStream) -> Result<(), ReporterError> {
        if self.buffered_stream != stream {
            self.flush()?;
            self.buffered_stream = stream;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), ReporterError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let write = || match self.buffered_stream {
            OutputStream::Out => {
                let mut out = io::stdout().lock();
                out.write_all(&self.buffer).and_then(|()| out.flush())
            }
            OutputStream::Err => io::stderr().lock().write_all(&self.buffer),
        };
        let written = match &self.bar {
            Some(bar) => bar.suspend(write),
            None => write(),
        };
        self.buffer.clear();
        written.map_err(|_| ReporterError::OutputClosed)
    }

    /// Writes a line about an instance: `[ 7]    1.234 text`.
    fn line(
        &mut self,
        stream: OutputStream,
        instance: InstanceNumber,
        at: Duration,
        text: &[u8],
        tone: Option<AnsiColor>,
    ) -> Result<(), ReporterError> {
        self.select_stream(stream)?;
        let (width, seconds) = (self.width, at.as_secs_f64());
        if self.colour(stream) {
            let who = Ansi::new().fg_color(Some(COLOURS[instance as usize % COLOURS.len()].into()));
            let when = Ansi::new().dimmed();
            let _ = write!(self.buffer, "{who}[{instance:width$}]{who:#} {when}{seconds:8.3}{when:#} ");
            match tone.map(|tone| Ansi::new().fg_color(Some(tone.into()))) {
                None => self.buffer.extend_from_slice(text),
                Some(tone) => {
                    let _ = write!(self.buffer, "{tone}{}{tone:#}", String::from_utf8_lossy(text));
                }
            }
        } else {
            let _ = write!(self.buffer, "[{instance:width$}] {seconds:8.3} ");
            self.buffer.extend_from_slice(text);
        }
        self.buffer.push(b'\n');
        if self.buffer.len() >= FLUSH_BYTES { self.flush() } else { Ok(()) }
    }

    /// Writes a line of the command itself.
    fn command_line(&mut self, text: &str) -> Result<(), ReporterError> {
        self.select_stream(OutputStream::Err)?;
        let _ = writeln!(self.buffer, "splay: {}", terminal_text(text));
        Ok(())
    }

    /// Whether to print an error: one of each kind, but all errors of a few instances with `--verbose`.
    fn prints_error(&mut self, instance: InstanceNumber, error: &str) -> bool {
        let all = self.style.verbosity == Verbosity::Verbose && self.instances < COUNTING_MIN_INSTANCES;
        all || self.repeats.is_new(instance, error)
    }

    /// Whether to print a line. Standard output is complete if a program reads it, as in
    /// `| grep -c`.
    fn prints_line(&mut self, stream: OutputStream, instance: InstanceNumber, line: &[u8]) -> bool {
        let all =
            self.instances < COUNTING_MIN_INSTANCES || (stream == OutputStream::Out && !self.out_is_terminal);
        all || self.shared.is_new(instance, &String::from_utf8_lossy(line))
    }

    /// Writes a line about an instance, unless other instances have written the same.
    fn shared_line(
        &mut self,
        stream: OutputStream,
        instance: InstanceNumber,
        at: Duration,
        line: &[u8],
        tone: Option<AnsiColor>,
    ) -> Result<(), ReporterError> {
        if self.prints_line(stream, instance, line) {
            self.line(stream, instance, at, line, tone)
        } else {
            Ok(())
        }
    }

    fn shows(&self, instance: InstanceNumber) -> bool {
        self.style.only.as_ref().is_none_or(|only| only.contains(instance))
    }
}

/// The start of a run: errors that all instances share.
impl Terminal {
    /// Keeps an error that ends an instance at its start. Returns whether the event needs no further output.
    fn keep_startup_error(&mut self, event: &Event) -> Result<bool, ReporterError> {
        let Startup::Waiting(kept) = &mut self.startup else { return Ok(false) };
        match &event.what {
            EventKind::Started { .. }
            | EventKind::Churn { .. }
            | EventKind::Checked { .. }
            | EventKind::Measured { .. }
            | EventKind::Counted { .. }
            | EventKind::Layer { .. }
            | EventKind::Seeded { .. }
            | EventKind::Sent { .. }
            | EventKind::Call { .. } | EventKind::Limit { .. } => {
                return Ok(false);
            },
            EventKind::Viewed { view, .. } if view.troubles.is_empty() => return Ok(false),
            EventKind::Ended { instance, ending: ending @ EndReason::Error(message), .. }
                if kept.iter().all(|(other, _, ending)| {
                    other != instance
                        && matches!(ending, EndReason::Error(other) if first_line(other) == first_line(message))
                }) =>
            {
                kept.push((*instance, event.at, ending.clone()));
                if kept.len() == self.instances as usize {
                    self.print_common_error()?;
                }
                return Ok(true);
            }
            _ => {}
        }
        self.print_startup_errors()?;
        Ok(false)
    }

    /// Prints the kept errors.
    fn print_startup_errors(&mut self) -> Result<(), ReporterError> {
        if let Startup::Waiting(kept) = &mut self.startup {
            let kept = std::mem::take(kept);
            self.startup = Startup::Over;
            for (instance, at, ending) in kept {
                self.ended(instance, at, &ending)?;
            }
        }
        Ok(())
    }

    /// Prints the error that all instances share. An error that names no position, and that the program has
    /// raised itself, is about the command line, so it is printed without a traceback.
    fn print_common_error(&mut self) -> Result<(), ReporterError> {
        let Startup::Waiting(kept) = std::mem::replace(&mut self.startup, Startup::Printed) else {
            return Ok(());
        };
        let all = match kept.len() {
            1 => String::new(),
            count => format!(" (reported by all {count} instances)"),
        };
        match kept.into_iter().min_by_key(|(instance, ..)| *instance) {
            Some((_, _, EndReason::Error(message))) if is_usage_error(&message) => {
                self.command_line(&format!("{}{all}", first_line(&message)))
            }
            Some((instance, at, ending)) => {
                if self.instances == 1 {
                    self.startup = Startup::Over;
                }
                self.ended(instance, at, &ending)?;
                if all.is_empty() { Ok(()) } else { self.command_line(all.trim_matches([' ', '(', ')'])) }
            }
            None => Ok(()),
        }
    }

    fn ended(
        &mut self,
        instance: InstanceNumber,
        at: Duration,
        ending: &EndReason,
    ) -> Result<(), ReporterError> {
        let wanted = self.style.verbosity == Verbosity::Verbose || ending.failed();
        let shown = wanted
            && self.shows(instance)
            && match ending {
                EndReason::Error(message) => self.prints_error(instance, first_line(message)),
                _ => {
                    self.instances < COUNTING_MIN_INSTANCES
                        || self.repeats.is_new(instance, &ending.to_string())
                }
            };
        if shown {
            let tone = ending.failed().then_some(AnsiColor::Red);
            for line in ending.to_string().lines() {
                self.line(OutputStream::Err, instance, at, line.as_bytes(), tone)?;
            }
        }
        Ok(())
    }
}

/// Native functions such as `table.sort` also raise errors without a position, but they use Lua's own wording.
fn is_usage_error(error: &str) -> bool {
    let line = first_line(error);
    !has_position(line) && !LUA_ERRORS.iter().any(|start| line.starts_with(start))
}

/// How the errors of Lua's own functions begin.
const LUA_ERRORS: [&str; 6] = [
    "attempt to ",
    "bad argument ",
    "invalid ",
    "stack overflow",
    "table index is ",
    "wrong number of arguments",
];

/// A thread's error without the original SPLAY's `thread: 0x... DIE (error: ...)` around its message, which only the logs keep.
pub fn thread_error(error: &str) -> String {
    let Some((_, rest)) = error.split_once(" DIE (error: ") else { return error.to_owned() };
    // The message is followed by nothing, a source excerpt or a traceback.
    let ends = [")\n --> ", ")\nstack traceback:"].iter().filter_map(|end| rest.find(end));
    match ends.min().or(rest.strip_suffix(')').map(str::len)) {
        Some(end) => format!("error: {}{}", &rest[..end], &rest[end + 1..]),
        None => error.to_owned(),
    }
}

/// Whether an error begins with a file and a line: `app.lua:12: ...`.
fn has_position(line: &str) -> bool {
    line.match_indices(':').any(|(at, _)| {
        let rest = line[at + 1..].trim_start_matches(|c: char| c.is_ascii_digit());
        rest.starts_with(':') && rest.len() < line.len() - at - 1
    })
}

impl Reporter for Terminal {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        if self.keep_startup_error(event)? {
            return Ok(());
        }
        let at = event.at;
        let verbose = self.style.verbosity == Verbosity::Verbose;
        match &event.what {
            EventKind::Output { instance, stream, line, .. } => {
                if self.style.verbosity >= Verbosity::Normal && self.shows(*instance) {
                    self.shared_line(*stream, *instance, at, line, None)?;
                }
            }
            EventKind::ThreadDied { instance, error, message, lives_on, .. }
                if self.shows(*instance) && self.prints_error(*instance, first_line(message)) =>
            {
                for line in thread_error(error).lines() {
                    self.line(OutputStream::Err, *instance, at, line.as_bytes(), Some(AnsiColor::Red))?;
                }
                if *lives_on {
                    let text =
                        format!("{INSTANCE_CONTINUES} (exit status {STATUS_INSTANCE_FAILED} at the end)");
                    self.line(OutputStream::Err, *instance, at, text.as_bytes(), Some(AnsiColor::Yellow))?;
                }
            }
            EventKind::Departure { departure, .. } => match departure.severity {
                Severity::Note if self.style.verbosity == Verbosity::Quiet => {}
                Severity::Note | Severity::Warning => self.command_line(&departure.labelled())?,
                // It explains the exit status, so it's among the last lines.
                Severity::Flaw => {}
            },
            EventKind::Viewed { instance, view } => {
                for problem in &view.troubles {
                    let text = problem.to_string();
                    self.shared_line(
                        OutputStream::Err,
                        *instance,
                        at,
                        text.as_bytes(),
                        Some(AnsiColor::Yellow),
                    )?;
                }
            }
            EventKind::Ended { instance, ending, .. } => self.ended(*instance, at, ending)?,
            EventKind::Started { instance } if verbose && self.shows(*instance) => {
                self.shared_line(OutputStream::Err, *instance, at, b"started", None)?;
            }
            // The reader has closed the output.
            EventKind::Stopping { cause: StopCause::OutputClosed } => {}
            EventKind::Stopping { cause } => {
                let again = if *cause == StopCause::Interrupted {
                    " (press Ctrl-C again to stop waiting)"
                } else {
                    ""
                };
                self.command_line(&format!("{cause}: stopping {}{again}", instances(self.instances)))?;
            }
            EventKind::Fault { fault, over, .. } if self.style.verbosity != Verbosity::Quiet => {
                let over = if *over { "over: " } else { "" };
                let fault = shortened(fault, MAX_FAULT_CHARS);
                self.command_line(&format!("{:.3}s {over}{fault}", at.as_secs_f64()))?;
            }
            EventKind::Fault { .. }
            | EventKind::Checked { .. }
            | EventKind::Measured { .. }
            | EventKind::Counted { .. }
            | EventKind::Layer { .. }
            | EventKind::Seeded { .. }
            | EventKind::Sent { .. }
            | EventKind::Call { .. }
            | EventKind::Limit { .. } => {}
            EventKind::Violated { instance, name, message } => {
                let by = instance.map_or(String::new(), |instance| format!(" in [{instance}]"));
                let line = format!("{:.3}s violated{by}: {name}: {message}", at.as_secs_f64());
                if line != self.last_violation {
                    self.command_line(&line)?;
                    self.last_violation = line;
                }
            }
            EventKind::WorkerBroke { error } => {
                self.command_line(&format!("worker lost: {}", first_line(error)))?
            }
            EventKind::ThreadDied { .. } | EventKind::Started { .. } | EventKind::Churn { .. } => {}
        }
        Ok(())
    }

    fn caught_up(&mut self) -> Result<(), ReporterError> {
        self.flush()
    }

    fn tick(&mut self, now: Duration, _run_state: &RunState) -> Result<(), ReporterError> {
        if matches!(&self.startup, Startup::Waiting(kept) if kept.first().is_some_and(|(_, at, _)| now > *at + STARTUP_TIMEOUT))
        {
            self.print_startup_errors()?;
        }
        let mut due = self.repeats.due(now);
        due.extend(self.shared.due(now));
        due.iter().try_for_each(|line| self.command_line(line))
    }

    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        // The last lines may still wait for an output that is closed. The summary goes to standard error all the same.
        let flushed = self.flush();
        self.print_startup_errors()?;
        // The summary has the errors and ends that were only counted.
        self.shared.remaining().iter().try_for_each(|line| self.command_line(line))?;
        self.select_stream(OutputStream::Err)?;
        let summary = short_summary(run_state, matches!(self.startup, Startup::Printed));
        self.buffer.extend_from_slice(summary.as_bytes());
        self.flush().and(flushed)
    }

    fn print_verdict(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        self.select_stream(OutputStream::Err)?;
        let is_quiet = self.style.verbosity == Verbosity::Quiet || !self.shows(1);
        self.buffer.extend_from_slice(verdict(run_state, &self.folder, is_quiet).as_bytes());
        self.flush()
    }
}
