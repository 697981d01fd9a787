//! An interactive prompt: reads Lua code, passes it to a session for evaluation and prints the result. The
//! session decides where the code runs.

pub mod attach;
mod history;
mod screen;
mod terminal;

use std::io::{self, BufRead, IsTerminal};
use std::process::ExitCode;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::{Failure, print_status};
use splay_runtime::host::{Completion, EvaluationOutcome, OutputStream};
use splay_runtime::vm::{Completeness, completeness};

use screen::{Screen, StandardStreams};

/// Evaluates code and sends a [`SessionEvent`] for each result.
pub trait Session: Send + Sync {
    /// Starts an evaluation. It ends with [`SessionEvent::Over`] or [`SessionEvent::Gone`].
    fn evaluate(&self, code: String);
    /// Cancels the current evaluation.
    fn cancel(&self);
    /// Possible continuations of a line up to the cursor.
    fn complete(&self, line: &str) -> Completion;
}

#[derive(Debug)]
pub enum SessionEvent {
    /// A program wrote a line.
    Line {
        stream: OutputStream,
        line: Vec<u8>,
    },
    Over(EvaluationOutcome),
    /// The instance ended: no more evaluations are possible.
    Gone {
        /// Message for the user; empty: none.
        message: String,
        /// Exit status of the command.
        status: u8,
    },
}

/// Number of events that may wait for the terminal.
pub const EVENT_QUEUE_LENGTH: usize = 4096;

/// End of an evaluation.
enum EvaluationEnd {
    Over {
        well: bool,
    },
    Gone {
        status: u8,
    },
    /// Output failed.
    Broken(io::Error),
}

/// Reads code from the terminal, or from standard input if it is no terminal, until its end.
pub fn run_prompt(
    session: Arc<dyn Session>,
    events: Receiver<SessionEvent>,
    banner: &str,
) -> Result<ExitCode, Failure> {
    if io::stdin().is_terminal() && io::stdout().is_terminal() {
        return terminal::run_prompt(session, events, banner);
    }
    let ends = spawn_presenter(events, Box::new(StandardStreams), print_end);
    let mut status = 0;
    let mut code = String::new();
    for line in io::stdin().lock().lines() {
        code.push_str(&line.map_err(Failure::Input)?);
        if !is_complete(&code) {
            code.push('\n');
            continue;
        }
        match evaluate_one(&*session, &ends, std::mem::take(&mut code))? {
            EvaluationEnd::Gone { status } => return Ok(ExitCode::from(status)),
            EvaluationEnd::Over { well } if !well => status = 1,
            _ => {}
        }
    }
    // Evaluating incomplete code reports the syntax error.
    match evaluate_one(&*session, &ends, code)? {
        EvaluationEnd::Gone { status } => Ok(ExitCode::from(status)),
        EvaluationEnd::Over { well } => Ok(ExitCode::from(if well { status } else { 1 })),
        EvaluationEnd::Broken(error) => Err(Failure::Output(error)),
    }
}

/// Evaluates pieces of code in order until one fails.
pub fn evaluate_all(
    session: &dyn Session,
    events: Receiver<SessionEvent>,
    codes: Vec<String>,
) -> Result<ExitCode, Failure> {
    let ends = spawn_presenter(events, Box::new(StandardStreams), print_end);
    for (later, code) in (0..codes.len()).rev().zip(codes) {
        match evaluate_one(session, &ends, code)? {
            // The code may have ended the instance: its own success is unknown.
            EvaluationEnd::Gone { status } => return Ok(ExitCode::from(status.max(1))),
            EvaluationEnd::Over { well } if !well => {
                if later > 0 {
                    print_status("skipping the remaining -e options because of this error");
                }
                return Ok(ExitCode::from(1));
            }
            _ => {}
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Evaluates one piece of code and waits for its end.
fn evaluate_one(
    session: &dyn Session,
    ends: &Receiver<EvaluationEnd>,
    code: String,
) -> Result<EvaluationEnd, Failure> {
    if code.trim().is_empty() {
        return Ok(EvaluationEnd::Over { well: true });
    }
    session.evaluate(code);
    match ends.recv().expect("the presenter tells before it ends") {
        EvaluationEnd::Broken(error) => Err(Failure::Output(error)),
        end => Ok(end),
    }
}

/// Whether code is a complete chunk; otherwise the prompt reads more lines.
fn is_complete(code: &str) -> bool {
    completeness(code) != Ok(Completeness::Incomplete)
}

/// Prints events on an OS thread of its own and sends the end of each evaluation. Calls `on_gone` with the
/// last message and the exit status when the instance ends.
fn spawn_presenter(
    events: Receiver<SessionEvent>,
    mut screen: Box<dyn Screen>,
    on_gone: impl FnOnce(&str, u8) + Send + 'static,
) -> Receiver<EvaluationEnd> {
    let (ends, taken) = crossbeam_channel::unbounded();
    let body = move || match show_all(&events, &mut *screen, &ends) {
        Ok(Some((message, status))) => {
            on_gone(&message, status);
            let _ = ends.send(EvaluationEnd::Gone { status });
        }
        Ok(None) => {}
        Err(error) => drop(ends.send(EvaluationEnd::Broken(error))),
    };
    std::thread::Builder::new().name("presenter".to_owned()).spawn(body).expect("one more thread can start");
    taken
}

fn print_end(message: &str, _status: u8) {
    if !message.is_empty() {
        print_status(message);
    }
}

/// Returns the last message and the exit status when the instance ends.
fn show_all(
    events: &Receiver<SessionEvent>,
    screen: &mut dyn Screen,
    ends: &Sender<EvaluationEnd>,
) -> io::Result<Option<(String, u8)>> {
    for one in events {
        let well = match one {
            SessionEvent::Line { stream, line } => {
                screen.line(stream, &String::from_utf8_lossy(&line))?;
                continue;
            }
            SessionEvent::Gone { message, status } => return Ok(Some((message, status))),
            // [`SessionEvent::Gone`] follows with the reason.
            SessionEvent::Over(EvaluationOutcome::Ended) => continue,
            SessionEvent::Over(EvaluationOutcome::Values(values)) => {
                if !values.is_empty() {
                    let long = values.iter().any(|value| value.contains('\n'));
                    screen.line(OutputStream::Out, &values.join(if long { "\n" } else { "\t" }))?;
                }
                true
            }
            SessionEvent::Over(EvaluationOutcome::Error(message)) => {
                screen.error(&message)?;
                false
            }
            SessionEvent::Over(EvaluationOutcome::Cancelled) => {
                screen.error("interrupted")?;
                false
            }
        };
        let _ = ends.send(EvaluationEnd::Over { well });
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Page(Sender<String>);

    impl Screen for Page {
        fn line(&mut self, stream: OutputStream, text: &str) -> io::Result<()> {
            self.0.send(format!("{stream:?} {text}")).map_err(io::Error::other)
        }
        fn error(&mut self, text: &str) -> io::Result<()> {
            self.line(OutputStream::Err, text)
        }
        fn note(&mut self, text: &str) -> io::Result<()> {
            self.line(OutputStream::Err, text)
        }
    }

    #[test]
    fn values_share_a_line_if_they_can() {
        let (events, received) = crossbeam_channel::unbounded();
        let (page, lines) = crossbeam_channel::unbounded();
        for values in [vec!["1", "\"a\""], vec![], vec!["1", "{\n}"]] {
            let values = values.into_iter().map(str::to_owned).collect();
            events.send(SessionEvent::Over(EvaluationOutcome::Values(values))).unwrap();
        }
        events.send(SessionEvent::Over(EvaluationOutcome::Ended)).unwrap();
        events.send(SessionEvent::Gone { message: "gone".into(), status: 3 }).unwrap();
        let ends = spawn_presenter(received, Box::new(Page(page)), |message, status| {
            assert_eq!((message, status), ("gone", 3))
        });
        assert_eq!(lines.iter().collect::<Vec<_>>(), ["Out 1\t\"a\"", "Out 1\n{\n}"]);
        let ends: Vec<EvaluationEnd> = ends.iter().collect();
        assert!(matches!(
            ends[..],
            [
                EvaluationEnd::Over { well: true },
                EvaluationEnd::Over { .. },
                EvaluationEnd::Over { .. },
                EvaluationEnd::Gone { status: 3 }
            ]
        ));
    }
}
