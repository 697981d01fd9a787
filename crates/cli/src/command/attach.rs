//! `splay attach`: a prompt in an instance of another process's run.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueHint};
use splay_engines::failure::Failure;
use splay_engines::prompt;
use splay_engines::prompt::attach::client::RemoteSession;
use splay_engines::prompt::attach::socket;

const EXAMPLES: &str = "\
Examples:
  splay run chord -n 10 --attach -- stay     start a run; then, in another terminal:
  splay attach 7                             open a prompt in instance 7 of the latest such run
  splay attach chord 7                       take the latest run of chord
  splay attach runs/chord/latest 7           take the run with these results
  splay attach chord 7 -e 'job.me.port'      evaluate code without a prompt

The code runs in a new thread of the instance, under the same limits (--slice, --memory, --sandbox).
Its output appears here and not in the run's logs; threads that it starts write to the logs. Ctrl-C
kills the thread, and so does the end of this command. The keys are those of `splay repl`.

Exit status: 0; 1 if code of -e or from a pipe failed or could not be finished; 2 wrong command
line, 3 no such run or instance, or it is over or without --attach; 130 interrupted.";

/// Open a prompt in an instance of a run started with --attach.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, allow_missing_positional = true)]
pub struct AttachArgs {
    /// Folder of the run's results, or the name of its application [default: the latest run that
    /// can be attached to].
    #[arg(value_name = "RUN", value_hint = ValueHint::DirPath)]
    run: Option<PathBuf>,
    /// Number of the instance, from 1.
    #[arg(value_name = "INSTANCE", value_parser = clap::value_parser!(u32).range(1..))]
    instance: u32,
    /// Evaluate this code instead of opening a prompt; repeatable. Stops at the first error.
    #[arg(short = 'e', value_name = "CODE", allow_hyphen_values = true)]
    code: Vec<String>,
    /// Look for runs in this folder.
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    runs: PathBuf,
}

pub fn execute(args: AttachArgs) -> Result<ExitCode, Failure> {
    let run = socket::find_run(&args.runs, args.run.as_deref())?;
    let (session, events, run) = RemoteSession::attach(&run, args.instance)?;
    if !args.code.is_empty() {
        return prompt::evaluate_all(&session, events, args.code);
    }
    let banner = format!("instance {} of {} of {}; Ctrl-D leaves it", args.instance, run.instances, run.app);
    prompt::run_prompt(Arc::new(session), events, &banner)
}
