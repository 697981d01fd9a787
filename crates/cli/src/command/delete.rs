//! `splay delete`: removes the logs, results and input files of ended jobs.

use std::process::ExitCode;

use clap::Args;
use splay_common::failure::{Failure, print_status};

use crate::testbed::client::path_segment;
use crate::testbed::{ControllerArgs, STATUSES, job_names};

/// Delete the logs, results and input files of finished jobs.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay delete j3f0c9a1b2d4\n\nThe job's history and program are kept until \
     your submissions need the room. Note that\n`splay resubmit` needs any files that were sent with --file.\n\n{STATUSES}"
))]
pub struct DeleteArgs {
    /// Each job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB", required = true)]
    ids: Vec<String>,
    #[command(flatten)]
    target: ControllerArgs,
}

/// Tries each job, also after a failure.
pub fn execute(args: DeleteArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let mut failed = None;
    for id in &args.ids {
        let deleted = job_names::find(&client, id).and_then(|id| {
            client.send_empty("DELETE", &format!("/jobs/{}/data", path_segment(&id)), None::<&()>)?;
            Ok(id)
        });
        match deleted {
            Ok(id) => args.target.confirm(&format!("deleted the logs and results of {id}"))?,
            Err(failure @ Failure::Refused { .. }) if args.ids.len() > 1 => {
                print_status(&format!("{id}: {failure}"));
                failed = Some(failure.status());
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(failed.map_or(ExitCode::SUCCESS, ExitCode::from))
}
