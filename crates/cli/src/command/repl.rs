//! `splay repl`: a prompt in an instance of its own.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::{Args, ValueHint};
use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::{Failure, STATUS_BROKEN};
use splay_common::shipped;
use splay_drivers::real::Boundary;
use splay_engines::input::inline_code::prepend_code;
use splay_engines::prompt::{self, Session, SessionEvent};
use splay_engines::run::engine::{Engine, EngineConfig, EvaluationStopper, Prompts};
use splay_engines::run::input::DispatcherInput;
use splay_engines::run::preflight;
use splay_model::seed::Seed;
use splay_model::{Job, ListType, NodeLists, loopback_nodes};
use splay_runtime::host::{
    Completion, EndReason, EvaluationReport, InstanceConfig, InstanceMode, OutputStream, WorkerConfig,
};
use splay_runtime::program::{Program, ProgramError};
use splay_runtime::standalone::ProgramReport;

const EXAMPLES: &str = "\
Examples:
  splay repl
      > events.thread(function() while events.sleep(1) do print(\"tick\") end end)
      > events.sleep(3)
      > rpc = require \"splay.rpc\"
      > rpc.server(job.me)
      > rpc.call(job.me, {\"string.rep\", \"ab\", 3})
      \"ababab\"
  splay new ring && splay repl ring.lua    call a running application's functions
  echo 'misc.size({1, 2})' | splay repl    print only output and values

Keys: Tab completes globals, fields, methods and modules. The arrow keys and Ctrl-R search the
history. Ctrl-C discards the line or interrupts running code, and Ctrl-D exits. An incomplete chunk
continues on the next line. History is saved in $XDG_STATE_HOME/splay/history
(~/.local/state/splay/history).

Locals don't outlive their chunk, so use globals instead.

Exit status: the value passed to os.exit, 0 on Ctrl-D or end of input, 1 if piped code failed;
2 usage error, 3 file missing or unreadable, 4 invalid Lua, 5 no free port, 130 interrupted.";

/// Evaluate Lua interactively in a live instance.
///
/// Other threads keep running while your code waits. You get the same globals as an application: `splay.base`
/// is already loaded, and `job` describes a single instance on a free port.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ReplArgs {
    /// An application to run first. Its threads keep running while the prompt is open.
    #[arg(value_name = "APP.lua", value_hint = ValueHint::FilePath, value_parser = shipped::program())]
    app: Option<PathBuf>,
    /// Let other programs and machines call the instance and send it messages.
    #[arg(long)]
    public: bool,
    /// Arguments to pass to the application in `arg`.
    #[arg(last = true, value_name = "ARGS")]
    arguments: Vec<String>,
}

/// Search for a free port from here, like `splay run`.
const FIRST_PORT: u16 = 20_000;

/// The prompt interrupts evaluations itself, so the watchdog must never do it.
const SLICE: Duration = Duration::from_secs(u32::MAX as u64);

/// Ctrl-C interrupts a thread only after it has run for this long without yielding.
const INTERRUPT_PATIENCE: Duration = Duration::from_millis(100);

const INSTANCE: u32 = 1;

pub fn execute(args: ReplArgs) -> Result<ExitCode, Failure> {
    let program = Arc::new(program(args.app.as_deref())?);
    let (port, _kept) = preflight::reserve_free(FIRST_PORT, 1, "a `splay repl`")?;
    let lists =
        NodeLists::new("repl".to_owned(), loopback_nodes(1, port)?, ListType::Head, None, Seed::new(0))?;
    let job = lists.job(INSTANCE);
    let banner = format!(
        "Lua 5.1 (LuaJIT), splay {}; this is {}:{}; Tab completes, Ctrl-D exits",
        env!("CARGO_PKG_VERSION"),
        job.me().ip,
        job.me().port
    );
    let boundary = (!args.public).then(Boundary::of_local_run);
    open(program, args.arguments, Some(job), boundary, true, &banner)
}

/// Runs a program in an instance that stays alive without threads, and opens a prompt there.
pub fn open(
    program: Arc<Program>,
    arguments: Vec<String>,
    job: Option<Job>,
    boundary: Option<Boundary>,
    jit: bool,
    banner: &str,
) -> Result<ExitCode, Failure> {
    let (session, events) = Local::start(program, arguments, job, boundary, jit)?;
    prompt::run_prompt(Arc::new(session), events, banner)
}

fn program(app: Option<&Path>) -> Result<Program, Failure> {
    let base = ["require 'splay.base'".to_owned()];
    let (name, directory, source) = match app {
        None => ("prompt".into(), Some(PathBuf::from(".")), Vec::new()),
        Some(path) => {
            // Report errors of the file before code is added to it.
            let program = Program::load(path)?;
            if program.precompiled {
                return Ok(program);
            }
            let source = splay_common::snapshot::read(path)
                .map_err(|source| ProgramError::Read { path: path.to_owned(), source })?;
            (path.to_string_lossy(), program.directory, source)
        }
    };
    Ok(Program::from_source(&name, &prepend_code(&base, source)?, directory)?)
}

/// A session in an instance of this process.
struct Local {
    prompts: Prompts,
    events: Sender<SessionEvent>,
    last: AtomicU64,
}

impl Local {
    fn start(
        program: Arc<Program>,
        arguments: Vec<String>,
        job: Option<Job>,
        boundary: Option<Boundary>,
        jit: bool,
    ) -> Result<(Local, Receiver<SessionEvent>), Failure> {
        let (events, received_events) = crossbeam_channel::bounded(prompt::EVENT_QUEUE_LENGTH);
        let config = EngineConfig {
            workers: 1,
            instances: 1,
            worker: WorkerConfig { slice: Some(SLICE) },
            // The instance does not receive these: its `job` is the given one, or none.
            lists: NodeLists::new(
                "repl",
                loopback_nodes(INSTANCE, FIRST_PORT)?,
                ListType::Head,
                None,
                Seed::new(0),
            )?,
            scenario: None,
            journal_folders: None,
            trace_calls: false,
            keep: true,
            traffic: None,
            boundary,
        };
        let configure = move |_, _| InstanceConfig {
            program: program.clone(),
            arguments: arguments.clone(),
            job: job.clone(),
            mode: InstanceMode::Hosted,
            jit,
            compact: false,
            seed: None,
            max_memory_bytes: None,
        };
        let worker_events = events.clone();
        // If the receiver is gone, the process is about to exit.
        let on_input = move |input| session_event(input).map_or((), |one| drop(worker_events.send(one)));
        let engine = Engine::start(config, configure, on_input)?;
        let prompts = engine.prompts();
        Ok((Local { prompts, events, last: AtomicU64::new(0) }, received_events))
    }
}

/// Converts an input of a run's dispatcher into an event of the session.
fn session_event(input: DispatcherInput) -> Option<SessionEvent> {
    let gone = |message: String, status| Some(SessionEvent::Gone { message, status });
    match input {
        DispatcherInput::Report(report) => match ProgramReport::new(report)? {
            ProgramReport::Line { stream, line } => Some(SessionEvent::Line { stream, line }),
            ProgramReport::ThreadDied { error } => {
                Some(SessionEvent::Line { stream: OutputStream::Err, line: error.into_bytes() })
            }
            ProgramReport::Ended { reason } => match reason {
                // The operating system keeps the low eight bits.
                EndReason::Exit(status) => gone(String::new(), status as u8),
                EndReason::Error(message) => gone(message, 1),
                EndReason::Memory => gone("not enough memory".to_owned(), 1),
                EndReason::Finished | EndReason::Stopped | EndReason::Lost => gone(String::new(), 0),
            },
        },
        DispatcherInput::WorkerDone { outcome: Err(error) } => gone(error, STATUS_BROKEN),
        DispatcherInput::Scenario(_)
        | DispatcherInput::WorkerDone { .. }
        | DispatcherInput::Interrupt
        | DispatcherInput::OutOfMemory => None,
    }
}

impl Session for Local {
    fn evaluate(&self, code: String) {
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let events = self.events.clone();
        self.prompts.evaluate(INSTANCE, number, code, EvaluationStopper::default(), move |report| {
            // If the receiver is gone, the process is about to exit.
            let _ = events.send(match report {
                EvaluationReport::Output { stream, line } => SessionEvent::Line { stream, line },
                EvaluationReport::Over(outcome) => SessionEvent::Over(outcome),
            });
        });
    }

    fn cancel(&self) {
        self.prompts.cancel(INSTANCE, self.last.load(Ordering::Relaxed));
        self.prompts.interrupt(INTERRUPT_PATIENCE);
    }

    fn complete(&self, line: &str) -> Completion {
        self.prompts.complete(INSTANCE, line)
    }
}
