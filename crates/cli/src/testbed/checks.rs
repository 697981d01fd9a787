//! The states of a job's checks, from the reports that the controller has stored.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_engines::report::layer_members::OverlapCheck;
use splay_engines::report::layer_settings::UnreadSettings;
use splay_model::groups::Groups;
use splay_protocol::api::{Job, JobState};
use splay_protocol::job_reports::{JobReport, ReportKind};
use splay_report::checks::Checks;
use splay_reporters::conditions::Conditions;
use splay_reporters::job_checks::{self, JobChecks};
use splay_reporters::reporter::Watcher as _;

use super::client::{Client, path_segment};
use super::outcome::exit_status;
use super::sse;

/// Judges a job's checks, and its layers' members and settings. `check_time` overrides the job's own.
pub fn fetch(
    client: &Client,
    job: &Job,
    check_time: Option<Duration>,
) -> Result<(Checks, Conditions), Failure> {
    if job.summary.state == JobState::Killed && job.summary.kill_cause.is_none() {
        // Without the cause, a state that the job never reached would pass as unchecked.
        let message = "the controller's release doesn't say why a job was killed; upgrade it, or use its release of splay";
        return Err(Failure::Testbed(message.to_owned()));
    }
    let mut stream = client.stream(&format!("/jobs/{}/checks", path_segment(&job.summary.id)), &[])?;
    let instances = job.summary.instances;
    let groups = Groups::of_environment(&job.submission.environment, instances);
    let (mut overlaps, mut settings) = (OverlapCheck::new(groups, instances), UnreadSettings::default());
    let mut checks = JobChecks::default();
    while let Ok(Some(event)) = sse::next(&mut stream) {
        match serde_json::from_str(&event.data) {
            Ok(JobReport { what: ReportKind::End, .. }) => {
                if exit_status(&job.summary) == Some(0) || job.summary.is_at_time_limit() {
                    checks.conditions.flaws.extend(settings.conclude().iter().map(ToString::to_string));
                }
                let check_time = check_time.unwrap_or_else(|| job_checks::check_time(&job.submission));
                return Ok((checks.conclude(job, check_time), checks.conditions));
            }
            Ok(JobReport { what: ReportKind::Layer { layer }, .. }) => {
                checks.conditions.flaws.extend(overlaps.add(&layer).map(|flaw| flaw.to_string()));
            }
            Ok(JobReport { what: ReportKind::Setting { argument, is_read }, .. }) => {
                settings.add(&argument, is_read)
            }
            Ok(report) => {
                if let ReportKind::Lost { why } = &report.what {
                    checks.conditions.flaws.insert(why.clone());
                }
                checks.add(job, report);
            }
            Err(_) => checks.conditions.has_lost_reports = true,
        }
    }
    let message = "the connection was lost while it sent the job's checks".to_owned();
    Err(Failure::Controller { url: client.url().to_owned(), message })
}
