//! The prompt on a terminal: line editing, history, completion, Ctrl-C.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use crossbeam_channel::Receiver;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use splay_common::failure::{Failure, STATUS_INTERRUPTED, print_status};

use super::screen::{EditorOutput, Screen, StandardStreams};
use super::{EvaluationEnd, Session, SessionEvent, evaluate_one, history, is_complete, spawn_presenter};

const HISTORY_ENTRIES: usize = 2000;

/// After this many Ctrl-C during one evaluation the command exits: the evaluation cannot be interrupted.
const MAX_INTERRUPTS: u32 = 3;

/// Answers the questions of the line editor about a line.
struct EditorHelper {
    session: Arc<dyn Session>,
}

impl Helper for EditorHelper {}

impl Highlighter for EditorHelper {}

impl Hinter for EditorHelper {
    type Hint = String;
}

impl Validator for EditorHelper {
    fn validate(&self, ctx: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if is_complete(ctx.input()) {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}

impl Completer for EditorHelper {
    type Candidate = String;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let completion = self.session.complete(&line[..pos]);
        Ok((completion.start, completion.candidates))
    }
}

/// Restores the terminal and exits the process, from any OS thread.
#[derive(Clone)]
struct TerminalRestorer {
    terminal: Option<Arc<Termios>>,
}

impl TerminalRestorer {
    fn new() -> TerminalRestorer {
        TerminalRestorer { terminal: tcgetattr(io::stdin()).ok().map(Arc::new) }
    }

    fn exit(&self, message: &str, status: u8) -> ! {
        if let Some(terminal) = &self.terminal {
            // Switch bracketed paste off: the line editor does not get to do it.
            let _ = io::Write::write_all(&mut io::stdout(), b"\x1b[?2004l\r\n");
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, terminal);
        }
        super::print_end(message, status);
        std::process::exit(status.into())
    }
}

/// Reads code from the terminal until Ctrl-D.
pub fn run_prompt(
    session: Arc<dyn Session>,
    events: Receiver<SessionEvent>,
    banner: &str,
) -> Result<ExitCode, Failure> {
    let failed = |error: ReadlineError| Failure::Input(io::Error::other(error));
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .history_ignore_space(true)
        .max_history_size(HISTORY_ENTRIES)
        .map_err(failed)?
        .build();
    let restorer = TerminalRestorer::new();
    let mut editor: Editor<EditorHelper, FileHistory> = Editor::with_config(config).map_err(failed)?;
    editor.set_helper(Some(EditorHelper { session: session.clone() }));
    let mut history = history::create_file().unwrap_or_else(|error| {
        print_status(&format!("can't save the input history: {error}"));
        None
    });
    if let Some(path) = &history {
        // A history file of another format is ignored.
        let _ = editor.load_history(path);
    }
    let mut screen: Box<dyn Screen> = match editor.create_external_printer() {
        Ok(printer) => Box::new(EditorOutput::new(printer)),
        // The terminal does not support cursor movement.
        Err(_) => Box::new(StandardStreams),
    };
    screen.note(banner).map_err(Failure::Output)?;
    let on_end = restorer.clone();
    let ends = spawn_presenter(events, screen, move |message, status| on_end.exit(message, status));
    let interrupts = Arc::new(AtomicU32::new(0));
    watch_signals(session.clone(), restorer, interrupts.clone())
        .map_err(Failure::system("handle signals"))?;

    loop {
        let code = match editor.readline("> ") {
            Ok(code) => code,
            Err(ReadlineError::Interrupted | ReadlineError::Signal(_)) => continue,
            Err(ReadlineError::Eof) => return Ok(ExitCode::SUCCESS),
            Err(error) => return Err(failed(error)),
        };
        if code.trim().is_empty() {
            continue;
        }
        let added = editor.add_history_entry(&code);
        if let (Ok(true), Some(path)) = (added, &history)
            && let Err(error) = editor.append_history(path)
        {
            print_status(&format!("can't save the input history: {error}"));
            history = None;
        }
        interrupts.store(0, Ordering::Relaxed);
        let hint = hint(&code);
        if let EvaluationEnd::Gone { status } = evaluate_one(&*session, &ends, code)? {
            return Ok(ExitCode::from(status));
        }
        if let Some(hint) = hint {
            print_status(hint);
        }
    }
}

/// A hint for users who type a command of other prompts. The line is evaluated anyway: a program may have
/// such a global.
fn hint(code: &str) -> Option<&'static str> {
    match code.trim().trim_end_matches("()") {
        "exit" | "quit" | "bye" => Some("Ctrl-D exits"),
        "help" | "?" => Some(
            "this evaluates Lua; Tab completes, Ctrl-C interrupts, Ctrl-D exits; `splay doc` describes the libraries",
        ),
        _ => None,
    }
}

/// Handles signals during evaluations. While a line is edited, Ctrl-C is a key and no signal.
fn watch_signals(
    session: Arc<dyn Session>,
    restorer: TerminalRestorer,
    interrupts: Arc<AtomicU32>,
) -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP])?;
    let body = move || {
        for signal in signals.forever() {
            let count = interrupts.fetch_add(1, Ordering::Relaxed) + 1;
            if signal != SIGINT || count >= MAX_INTERRUPTS {
                restorer.exit("", STATUS_INTERRUPTED);
            }
            session.cancel();
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(body).map(drop)
}
