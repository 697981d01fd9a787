//! `splay usage`: how much of a testbed each user has used.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use splay_common::failure::Failure;
use splay_protocol::api::JobSummary;

use crate::testbed::table::Table;
use crate::testbed::times::now;
use crate::testbed::{ControllerArgs, STATUSES};

/// Show how many seat-hours each user's jobs have used.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay usage\n  splay usage --days 7 --json\n\n\
     A 50-instance job that runs for two hours uses 100 seat-hours. An exclusive job is charged for\n\
     every seat on its machines. Users with the `user` role see only their own usage.\n\n{STATUSES}"
))]
pub struct UsageArgs {
    /// Report usage over the last N days.
    #[arg(long, value_name = "N", default_value_t = 30.0, value_parser = days)]
    days: f64,
    #[command(flatten)]
    target: ControllerArgs,
}

fn days(text: &str) -> Result<f64, String> {
    text.parse()
        .ok()
        .filter(|days| *days > 0.0)
        .ok_or_else(|| "expected a positive number of days".to_owned())
}

#[derive(Debug, Default, PartialEq, Serialize)]
struct UserShare {
    user: String,
    jobs: u32,
    seat_hours: f64,
    /// Instances of running jobs.
    running: u32,
}

pub fn execute(args: UsageArgs) -> Result<ExitCode, Failure> {
    let jobs: Vec<JobSummary> = args.target.client()?.get("/jobs")?;
    let shares = shares(&jobs, now() - args.days * 86_400.0, now());
    args.target.show(&shares, |shares| {
        let mut table = Table::new(&["USER", ">JOBS", ">SEAT-HOURS", ">RUNNING"]);
        for share in shares {
            let hours = format!("{:.1}", share.seat_hours);
            table.row([share.user.clone(), share.jobs.to_string(), hours, share.running.to_string()]);
        }
        table.to_string()
    })?;
    Ok(ExitCode::SUCCESS)
}

/// The shares of all users with a job in a period, the greatest first.
fn shares(jobs: &[JobSummary], from: f64, to: f64) -> Vec<UserShare> {
    let mut shares: BTreeMap<&str, UserShare> = BTreeMap::new();
    for job in jobs {
        let Some(started) = job.started_at else { continue };
        let seconds = job.ended_at.unwrap_or(to).min(to) - started.max(from);
        if seconds <= 0.0 {
            continue;
        }
        let empty = || UserShare { user: job.owner.clone(), ..UserShare::default() };
        let share = shares.entry(&job.owner).or_insert_with(empty);
        share.jobs += 1;
        share.seat_hours += f64::from(job.seats()) * seconds / 3600.0;
        share.running += if job.ended_at.is_none() { job.instances } else { 0 };
    }
    let mut shares: Vec<UserShare> = shares.into_values().collect();
    shares.sort_by(|a, b| b.seat_hours.total_cmp(&a.seat_hours));
    shares
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_period_counts() {
        let job = |owner: &str, started: Option<f64>, ended: Option<f64>| -> JobSummary {
            serde_json::from_value(json!({
                "id": "j", "name": "", "owner": owner, "state": "ended", "why": "", "instances": 10, "running": 0,
                "finished": 0, "failed": 0, "submitted_at": 0.0, "started_at": started, "ended_at": ended
            }))
            .unwrap()
        };
        let jobs = [
            job("ann", Some(0.0), Some(3600.0)),
            job("bob", Some(0.0), Some(7200.0)),
            job("bob", Some(9000.0), None),
            job("eve", None, Some(9.0)),
            job("old", Some(0.0), Some(900.0)),
        ];
        let found = shares(&jobs, 1800.0, 10_800.0);
        let expected = [("bob", 2, 20.0, 10), ("ann", 1, 5.0, 0)];
        let expected = expected.map(|(user, jobs, seat_hours, running)| UserShare {
            user: user.to_owned(),
            jobs,
            seat_hours,
            running,
        });
        assert_eq!(found, expected);
    }
}
