//! `splay submit` and `splay resubmit`: start jobs on a testbed.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueHint};
use splay_common::failure::{Failure, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::program_files::read_program;
use splay_engines::input::run_args::{OutputArgs, ResultsArgs};
use splay_engines::input::scenario::Scenario;
use splay_engines::job::flags::SubmissionFlags;
use splay_engines::job::request::collect_options;
use splay_engines::job::task::JobTask;
use splay_model::quantity::positive_duration;
use splay_protocol::api::{Health, Submit, Submitted};
use splay_protocol::release::{RELEASE, check_submitter};
use splay_runtime::program::Program;

use super::run::JobRun;
use crate::testbed::client::{Client, path_segment};
use crate::testbed::watch::{WatchOptions, watch};
use crate::testbed::{ControllerArgs, job_files, job_names, outcome, print};

/// The time that is left to kill the job after a second signal. A killed experiment sends one signal for each of its threads.
const KILL_TIME: Duration = Duration::from_secs(2);

const SHORT_EXAMPLES: &str = "\
Examples:
  splay submit epidemic -n 10 --wait -- fanout=3";

const EXAMPLES: &str = "\
Examples:
  splay submit chord -n 10
      deploy ten instances, and return once they're running
  splay submit epidemic -n 10 --wait -- fanout=3
      print their output until the job finishes; pass \"fanout=3\" in arg[1]
  echo 'from 0s to 2s join 10' > join.churn
  splay submit cyclon --churn join.churn --for 1m
      start and stop instances according to a script
  splay new hello && echo 'max_memory_bytes = \"8MB\"' > job.toml
  splay submit hello.lua --config job.toml --file join.churn
      read options from a file, and send a data file; required modules are always sent
  id=$(splay submit hello.lua --detach)
      keep the job's identifier for other commands

You can also set options in a comment in the program, one `key value` per line:
  --[[
  BEGIN SPLAY RESOURCES RESERVATION
  instances 20
  max_memory_bytes 8MB
  END SPLAY RESOURCES RESERVATION
  --]]
In the comment and in the --config file, most keys are option names with _ instead of -. See
docs/operating/jobs.md for the others, and for the original SPLAY's keys. The file overrides the
comment, and the command line overrides both. Unknown keys are errors.

With --json, each line is an object: first {\"submitted\": ...}, then {\"event\": ...} for each event.
--wait adds {\"line\": ...} for output, and finally {\"job\": ..., \"logs\": ...,
\"missing_results\": N, \"interrupted_splayds\": [NAME...]}.
";

/// Run an application on a testbed.
#[derive(Debug, Args)]
#[command(after_help = SHORT_EXAMPLES)]
#[command(after_long_help = format!("{EXAMPLES}\n{}\n\n{}", crate::testbed::STATUSES, outcome::STATUSES))]
pub struct SubmitArgs {
    /// Read options from this TOML file.
    #[arg(long, value_name = "FILE", help_heading = "Run")]
    config: Option<PathBuf>,
    /// Keep the job's results in this folder, as `splay run --on` does; needs --wait.
    ///
    /// With this option, a violated check stops the job, and the command uses the same exit statuses as
    /// `splay run --on`.
    #[arg(long = "results", value_name = "DIR", requires = "wait", conflicts_with = "json")]
    #[arg(value_hint = ValueHint::DirPath, help_heading = "Output")]
    runs: Option<PathBuf>,
    #[command(flatten)]
    stay: StayArgs,
    #[command(flatten)]
    target: ControllerArgs,
    #[command(flatten)]
    options: SubmissionFlags,
    /// Execute this task of a parent process, and ignore the other options of the job.
    #[arg(long, hide = true, value_parser = JobTask::of_parent)]
    task: Option<JobTask>,
}

impl SubmitArgs {
    pub fn app(&self) -> &Path {
        &self.options.values.job.common.app
    }

    pub fn task(&self) -> JobTask {
        let common = &self.options.values.job.common;
        self.task.clone().unwrap_or_else(|| JobTask {
            app: common.app.clone(),
            flags: self.options.clone(),
            config: self.config.clone(),
            files: common.data_files.clone(),
            controller: self.target.controller.clone(),
            runs: self.runs.clone(),
            arguments: common.arguments.clone(),
        })
    }
}

/// How long a command follows its job.
#[derive(Debug, Args)]
struct StayArgs {
    /// Follow the job's log, then exit with the job's status.
    #[arg(long, help_heading = "Output")]
    wait: bool,
    /// Print the job ID and return without waiting for deployment.
    #[arg(long, conflicts_with = "wait", help_heading = "Output")]
    detach: bool,
    /// Kill the job on Ctrl-C instead of leaving it running.
    #[arg(long, help_heading = "Run")]
    kill_on_exit: bool,
    /// Hide progress; print only the log and the outcome.
    #[arg(short, long, help_heading = "Output")]
    quiet: bool,
    /// Hide the progress line, which appears only if standard error is a terminal.
    #[arg(long, help_heading = "Output", hide_short_help = true)]
    no_progress: bool,
}

pub fn execute(args: SubmitArgs) -> Result<ExitCode, Failure> {
    let task = args.task();
    let target = ControllerArgs { controller: task.controller.clone(), ..args.target };
    job_files::check_sizes(&task.app, &task.files, &target)?;
    // Report errors of the program before sending anything.
    Program::load(&task.app)?;
    let source = read_program(&task.app)?;
    let mut request = collect_options(&task, &source)?;
    request.check()?;
    let files = job_files::collect(&task.app, source, &task.files)?;
    let client = target.client()?;
    check_submitter(RELEASE, &client.get::<Health>("/health")?.version).map_err(Failure::Usage)?;
    client.check_upload(files.files.len(), files.bytes)?;
    let submit =
        Submit { submission: request.submission, app: files.app, files: files.files, native: request.native };
    let Some(runs) = task.runs else {
        // Nothing follows this job's events, but its time limit already rules some faults out.
        if !args.stay.wait
            && let Some(script) = request.scenario.faults()
            && let Ok(limit) = Duration::try_from_secs_f64(submit.submission.max_time)
        {
            for departure in splay_reporters::script_audit::unreached(&script.faults, limit) {
                splay_reporters::warnings::tell(&departure);
            }
        }
        let submitted: Submitted = client.send("POST", "/jobs", &submit)?;
        let options =
            WatchOptions { ends_at_limit: task.flags.ends_at_limit(), ..args.stay.options(target.json) };
        return args.stay.follow(client, &submitted, &request.scenario, options);
    };
    request.spec.engine.machines = client.url().to_owned();
    let StayArgs { kill_on_exit, quiet, no_progress, .. } = args.stay;
    let run = JobRun {
        submit: &submit,
        spec: &request.spec,
        scenario: &request.scenario,
        results: &ResultsArgs { runs, no_progress, is_of_experiment: args.task.is_some(), appending: None },
        output: &OutputArgs { quiet, ..OutputArgs::default() },
        interrupt: &Interrupt::listen(|| std::thread::sleep(KILL_TIME))?,
        kill_on_exit,
    };
    Ok(run.execute(client, None)?.into())
}

const RESUBMIT_EXAMPLES: &str =
    "Examples:\n  splay resubmit j3f0c9a1b2d4\n  splay resubmit j3f0c9a1b2d4 --wait";

/// Rerun a job with the same program, files and options.
///
/// The new job gets a new seed, unless the original was submitted with --seed. To repeat a job's random
/// choices, submit it again with the seed that `splay job` shows.
#[derive(Debug, Args)]
#[command(after_help = RESUBMIT_EXAMPLES)]
#[command(after_long_help = format!("{RESUBMIT_EXAMPLES}\n\n{}\n\n{}", crate::testbed::STATUSES, outcome::STATUSES))]
pub struct ResubmitArgs {
    /// The job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB")]
    id: String,
    /// Time limit for checking each history at the end of the job [default: 1s].
    ///
    /// Without this option, a job that was submitted with another limit keeps it.
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "Run", hide_short_help = true)]
    check_time: Option<Duration>,
    #[command(flatten)]
    stay: StayArgs,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn resubmit(args: ResubmitArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    check_submitter(RELEASE, &client.get::<Health>("/health")?.version).map_err(Failure::Usage)?;
    let path = format!("/jobs/{}/resubmit", path_segment(&job_names::find(&client, &args.id)?));
    let submitted: Submitted = client.send("POST", &path, &serde_json::json!({}))?;
    let options = WatchOptions { check_time: args.check_time, ..args.stay.options(args.target.json) };
    args.stay.follow(client, &submitted, &Scenario::default(), options)
}

impl StayArgs {
    fn options(&self, json: bool) -> WatchOptions {
        let StayArgs { wait, kill_on_exit, quiet, no_progress, .. } = *self;
        WatchOptions { wait, json, quiet, kill_on_exit, no_progress, check_time: None, ends_at_limit: false }
    }

    fn follow(
        &self,
        client: Client,
        submitted: &Submitted,
        scenario: &Scenario,
        options: WatchOptions,
    ) -> Result<ExitCode, Failure> {
        match (options.json, self.detach) {
            (true, _) => print(&format!("{}\n", serde_json::json!({ "submitted": submitted })))?,
            (false, true) => print(&format!("{}\n", submitted.id))?,
            (false, false) => {
                print_status(&format!("job {} submitted (seed {})", submitted.id, submitted.seed))
            }
        }
        if self.detach {
            return Ok(ExitCode::SUCCESS);
        }
        watch(client, &submitted.id, scenario, options)
    }
}
