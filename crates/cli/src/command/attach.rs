//! `splay attach`: a prompt in an instance of another process's run.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueHint};
use splay_common::failure::Failure;
use splay_engines::prompt;
use splay_engines::prompt::attach::client::RemoteSession;
use splay_engines::prompt::attach::socket;

const EXAMPLES: &str = "\
Examples:
  splay run chord -n 10 --attach -- stay     start a run; then, in another terminal:
  splay attach 7                             open a prompt in instance 7 of the latest --attach run
  splay attach chord 7                       attach to the latest run of chord
  splay attach runs/chord/latest 7           attach to the run with this results folder
  splay attach chord 7 -e 'job.me.port'      evaluate code without a prompt

Your code runs in a new thread, under the instance's limits (--slice, --memory, --sandbox). Its
output appears here rather than in the run's logs, but any threads it starts write to the logs.
Pressing Ctrl-C or exiting kills the thread. Key bindings are the same as in `splay repl`.

Exit status: 0; 1 code from -e or a pipe failed or couldn't finish; 2 usage error, 3 no such run or
instance, or the run has finished or wasn't started with --attach; 130 interrupted.";

/// Open a prompt in an instance of a run started with --attach.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, allow_missing_positional = true)]
pub struct AttachArgs {
    /// The run's results folder, or its application's name [default: the latest run that can be attached to].
    #[arg(value_name = "RUN", value_hint = ValueHint::DirPath)]
    run: Option<PathBuf>,
    /// Instance number, starting at 1.
    #[arg(value_name = "INSTANCE", value_parser = clap::value_parser!(u32).range(1..))]
    instance: u32,
    /// Evaluate this code instead of opening a prompt; repeatable. Stops at the first error.
    #[arg(short = 'e', value_name = "CODE", allow_hyphen_values = true)]
    code: Vec<String>,
    /// Look for runs in this folder.
    #[arg(long = "results", value_name = "DIR", default_value = "runs")]
    #[arg(value_hint = ValueHint::DirPath)]
    runs: PathBuf,
}

pub fn execute(args: AttachArgs) -> Result<ExitCode, Failure> {
    let run = socket::find_run(&args.runs, args.run.as_deref())?;
    let (session, events, run) = RemoteSession::attach(&run, args.instance)?;
    if !args.code.is_empty() {
        return prompt::evaluate_all(&session, events, args.code);
    }
    let banner = format!("instance {} of {} of {}; Ctrl-D detaches", args.instance, run.instances, run.app);
    prompt::run_prompt(Arc::new(session), events, &banner)
}
