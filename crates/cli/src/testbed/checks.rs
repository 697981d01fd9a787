//! The states of a job's checks, from the reports that the controller has stored.

use std::time::Duration;

use splay_engines::failure::Failure;
use splay_protocol::api::{ErrorCode, JobState, JobSummary};
use splay_protocol::job_reports::{JobReport, ReportKind};
use splay_report::CheckReport;
use splay_report::check_results::{CheckResults, DEFAULT_CHECK_TIME};
use splay_report::checks::{CheckKind, CheckStage, Checks, Gap, from_word};

use super::client::{Client, path_segment};
use super::sse;

/// The report that an instance has made; `None`: it isn't about a check, or comes from a later release.
pub fn check_report(what: ReportKind) -> Option<CheckReport> {
    let reachable = |name, stage| CheckReport::Stage { name, kind: CheckKind::Reachable, stage };
    Some(match what {
        ReportKind::Violated { name, message } => CheckReport::violation(name, message),
        ReportKind::Declared { name } => reachable(name, CheckStage::Registered),
        ReportKind::Reached { name } => reachable(name, CheckStage::Exercised),
        ReportKind::Check { name, kind, stage } => {
            CheckReport::Stage { name, kind: from_word(kind)?, stage: from_word(stage)? }
        }
        ReportKind::Verdict { wrong } => CheckReport::VerdictGiven { wrong },
        _ => return None,
    })
}

/// Fetches the checks of a job; `None`: the controller is of release 0.4.0 or earlier, and keeps no reports.
pub fn fetch(client: &Client, job: &JobSummary) -> Result<Option<Checks>, Failure> {
    let mut stream = match client.stream(&format!("/jobs/{}/checks", path_segment(&job.id)), &[]) {
        Err(Failure::Refused { code: ErrorCode::NotFound, .. }) => return Ok(None),
        opened => opened?,
    };
    let (mut results, mut is_whole, mut has_lost) = (CheckResults::default(), false, false);
    while let Ok(Some(event)) = sse::next(&mut stream) {
        match serde_json::from_str(&event.data) {
            Ok(JobReport { what: ReportKind::End, .. }) => is_whole = true,
            Ok(JobReport { what: ReportKind::Lost { .. }, .. }) | Err(_) => has_lost = true,
            Ok(JobReport { position, what, .. }) => {
                if let Some(report) = check_report(what) {
                    results.apply(Duration::ZERO, position, &report);
                }
            }
        }
    }
    if !is_whole {
        let message = "the connection was cut while it sent the job's checks".to_owned();
        return Err(Failure::Controller { url: client.url().to_owned(), message });
    }
    let end = match job.state {
        _ if has_lost => Gap::MissingReports,
        JobState::Ended => Gap::InstancesEnded,
        state if state.is_final() => Gap::Stopped,
        _ => Gap::StillRunning,
    };
    if end == Gap::InstancesEnded && !results.has_failed() {
        results.conclude(Duration::ZERO, DEFAULT_CHECK_TIME);
    }
    Ok(Some(results.checks(end)))
}
