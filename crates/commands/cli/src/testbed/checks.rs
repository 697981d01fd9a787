//! The states of a job's checks, from the reports that the controller has stored.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_engines::report::layer_members::OverlapWarning;
use splay_model::departure::Severity;
use splay_model::groups::Groups;
use splay_protocol::api::Job;
use splay_protocol::job_reports::{JobReport, ReportKind};
use splay_report::ProgramSeed;
use splay_report::checks::Checks;
use splay_reporters::conditions::Conditions;
use splay_reporters::job_checks::{self, JobChecks};
use splay_reporters::seeds::ProgramSeeds;
use splay_reporters::warnings::tell;

use super::client::{Client, path_segment};
use super::sse;

fn overlap_warning(job: &Job) -> OverlapWarning {
    let instances = job.summary.instances;
    OverlapWarning::new(Groups::of_environment(&job.submission.environment, instances), instances)
}

/// Warns about layers that overlap, without judging any check.
pub fn warn_of_overlaps(client: &Client, job: &Job) {
    let path = format!("/jobs/{}/checks", path_segment(&job.summary.id));
    let Ok(mut stream) = client.stream(&path, &[]) else { return };
    let mut overlaps = overlap_warning(job);
    while let Ok(Some(event)) = sse::next(&mut stream) {
        if let Ok(JobReport { what: ReportKind::Layer { layer }, .. }) = serde_json::from_str(&event.data) {
            overlaps.add(&layer).iter().for_each(tell);
        }
    }
}

/// Judges a job's checks, and warns about overlapping layers and seeds from the clock. `check_time` overrides
/// the job's own.
pub fn fetch(
    client: &Client,
    job: &Job,
    check_time: Option<Duration>,
) -> Result<(Checks, Conditions), Failure> {
    let mut stream = client.stream(&format!("/jobs/{}/checks", path_segment(&job.summary.id)), &[])?;
    let (mut checks, mut overlaps) = (JobChecks::default(), overlap_warning(job));
    let mut seeds = ProgramSeeds::default();
    while let Ok(Some(event)) = sse::next(&mut stream) {
        match serde_json::from_str(&event.data) {
            Ok(JobReport { what: ReportKind::End, .. }) => {
                if let Some(departure) = seeds.departure().filter(|found| found.severity > Severity::Note) {
                    tell(&departure);
                }
                let check_time = check_time.unwrap_or_else(|| job_checks::check_time(&job.submission));
                return Ok((checks.conclude(job, check_time), checks.conditions));
            }
            Ok(JobReport { what: ReportKind::Layer { layer }, .. }) => {
                overlaps.add(&layer).iter().for_each(tell)
            }
            Ok(JobReport { position, what: ReportKind::Seeded { bits, is_from_clock }, .. }) => {
                seeds.add(position, ProgramSeed { bits, is_from_clock });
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
