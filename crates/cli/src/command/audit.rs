//! `splay audit`: lists the actions of users on a controller.

use std::process::ExitCode;

use clap::Args;
use splay_common::failure::Failure;
use splay_protocol::api::AuditEntry;

use crate::testbed::table::Table;
use crate::testbed::times::local_time;
use crate::testbed::{ControllerArgs, STATUSES};

/// Show a controller's audit log (administrators).
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay audit\n  splay audit --last 1000 --json\n\n\
     Lists every login and every change to users, tokens, splayds and jobs, oldest first.\n\n{STATUSES}"
))]
pub struct AuditArgs {
    /// Show the last N entries, up to 100000.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    last: u32,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn execute(args: AuditArgs) -> Result<ExitCode, Failure> {
    let entries: Vec<AuditEntry> = args.target.client()?.get(&format!("/audit?limit={}", args.last))?;
    args.target.show(&entries, |entries| {
        let mut table = Table::new(&["TIME", "USER", "FROM", "DID", "TO", ""]);
        for entry in entries {
            table.row([
                local_time(entry.at),
                entry.user.clone(),
                entry.address.clone(),
                entry.action.clone(),
                entry.target.clone(),
                entry.detail.clone(),
            ]);
        }
        table.to_string()
    })?;
    Ok(ExitCode::SUCCESS)
}
