//! `splay lua`: runs one program as a plain Lua interpreter does, with the libraries on its path.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueHint};
use splay_common::failure::{Failure, STATUS_INTERRUPTED, print_status};
use splay_common::shipped::resolve;
use splay_engines::input::inline_code::prepend_code;
use splay_engines::report::source_errors::ProgramSources;
use splay_runtime::host::{EndReason, InstanceConfig, InstanceMode, OutputStream};
use splay_runtime::program::Program;
use splay_runtime::standalone::{ProgramOutput, run_program};

use super::repl;

const EXAMPLES: &str = "\
Examples:
  splay lua -e 'print(2^10)'             run a line of Lua
  echo 'print(arg[0], ...)' > app.lua
  splay lua app.lua 3 50                 run a file with arg[1] \"3\" and arg[2] \"50\"
  splay lua -e 'x = 1' app.lua           run a line, then the file
  splay lua -i app.lua                   run the file, then open a prompt
  echo 'print(...)' | splay lua - a b    run a program from standard input
  for n in 1 2 3; do splay lua app.lua $n 3 > $n.log 2>&1 & done; wait
                                         start one process per node, as the original SPLAY did

Exit status: the value passed to os.exit, 0 on normal completion, 1 after an uncaught error in any
thread; 2 usage error, 3 file missing or unreadable, 4 invalid Lua, 130 interrupted.";

/// Run a program the way a plain Lua interpreter would.
///
/// The SPLAY libraries are on the module path, so the program can `require "splay.base"`. `arg` is set, the
/// full io and os libraries are available, and C modules can be loaded.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, disable_version_flag = true)]
pub struct LuaArgs {
    /// Run this line of Lua before the script; repeatable.
    #[arg(short = 'e', value_name = "CODE", allow_hyphen_values = true)]
    code: Vec<String>,
    /// Open a prompt afterwards, like `splay repl`, but without `splay.base` and `job`.
    #[arg(short = 'i')]
    interactive: bool,
    /// Print the Lua version.
    #[arg(short = 'v')]
    version: bool,
    /// Disable LuaJIT's compiler.
    #[arg(long)]
    no_jit: bool,
    /// The program's file, or `-` for standard input, followed by its arguments.
    #[arg(value_name = "SCRIPT [ARGS]", trailing_var_arg = true, allow_hyphen_values = true)]
    #[arg(value_hint = ValueHint::FilePath)]
    script: Vec<String>,
}

/// Runs the program; the command ends with its exit status.
pub fn execute(args: LuaArgs) -> Result<ExitCode, Failure> {
    if args.version {
        let line = format!("splay {} (Lua 5.1, LuaJIT 2.1)\n", env!("CARGO_PKG_VERSION"));
        io::stdout().write_all(line.as_bytes()).map_err(Failure::Output)?;
        if args.code.is_empty() && args.script.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
    }
    let mut words = args.script.into_iter();
    let script = words.next();
    if args.interactive {
        if script.as_deref() == Some("-") {
            return Err(Failure::Usage(
                "-i needs standard input for the prompt, so pass the script as a file".to_owned(),
            ));
        }
        let program = match (&script, args.code.is_empty()) {
            (None, true) => Program::from_source("stdin", b"", current_folder())?,
            _ => program(&args.code, script.as_deref())?,
        };
        let banner = "Lua 5.1 (LuaJIT); Tab completes, Ctrl-D exits";
        return repl::open(Arc::new(program), words.collect(), None, None, !args.no_jit, banner);
    }
    let program = program(&args.code, script.as_deref())?;
    let sources = ProgramSources::of(&program);
    let config = InstanceConfig {
        program: Arc::new(program),
        arguments: words.collect(),
        job: None,
        mode: InstanceMode::Interpreter,
        jit: !args.no_jit,
        compact: false,
        seed: None,
        max_memory_bytes: None,
    };
    let mut died = false;
    let mut thread_died = |error: &str| {
        died = true;
        write_line(OutputStream::Err, sources.annotate(error).as_bytes());
    };
    let output = ProgramOutput { line: &mut write_line, thread_died: &mut thread_died };
    let reason = run_program(config, output).map_err(Failure::Worker)?;
    let status = match reason {
        EndReason::Finished => u8::from(died),
        // The operating system keeps the low eight bits.
        EndReason::Exit(status) => status as u8,
        EndReason::Error(message) => {
            print_status(&sources.annotate(&message));
            1
        }
        EndReason::Memory => {
            print_status("not enough memory");
            1
        }
        EndReason::Stopped | EndReason::Lost => STATUS_INTERRUPTED,
    };
    Ok(ExitCode::from(status))
}

fn write_line(stream: OutputStream, line: &[u8]) {
    // A plain interpreter ignores errors of print too.
    let _ = match stream {
        OutputStream::Out => io::stdout().write_all(line).and_then(|()| io::stdout().write_all(b"\n")),
        OutputStream::Err => io::stderr().write_all(line).and_then(|()| io::stderr().write_all(b"\n")),
    };
}

/// Loads the program: `-e` lines, then the file. Without both, reads standard input.
fn program(code: &[String], script: Option<&str>) -> Result<Program, Failure> {
    let path = match script {
        None if !code.is_empty() => {
            return Ok(Program::from_source("(command line)", code.join("\n").as_bytes(), current_folder())?);
        }
        None | Some("-") => {
            let source = prepend_code(code, read_standard_input()?)?;
            return Ok(Program::from_source("stdin", &source, current_folder())?);
        }
        Some(path) => resolve(PathBuf::from(path)),
    };
    if code.is_empty() {
        return Ok(Program::load(&path)?);
    }
    let source = splay_common::snapshot::read(&path).map_err(|source| {
        Failure::Program(splay_runtime::program::ProgramError::Read { path: path.clone(), source })
    })?;
    let directory = path
        .parent()
        .map(|parent| if parent.as_os_str().is_empty() { PathBuf::from(".") } else { parent.to_owned() });
    Ok(Program::from_source(&path.to_string_lossy(), &prepend_code(code, source)?, directory)?)
}

fn current_folder() -> Option<PathBuf> {
    Some(PathBuf::from("."))
}

fn read_standard_input() -> Result<Vec<u8>, Failure> {
    if io::stdin().is_terminal() {
        print_status("reading a program from the terminal: end it with Ctrl-D (or see `splay lua --help`)");
    }
    splay_files::SizeLimit::LUA.read_stream(io::stdin()).map_err(Failure::Input)
}
