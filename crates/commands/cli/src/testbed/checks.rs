//! The states of a job's checks, from the reports that the controller has stored.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use splay_common::failure::Failure;
use splay_engines::report::layer_members::OverlapWarning;
use splay_history::{Model, Phase, Value};
use splay_model::groups::Groups;
use splay_protocol::api::{ErrorCode, Job, JobState, TIME_LIMIT};
use splay_protocol::job_reports::{JobReport, OperationStep, ReportKind};
use splay_report::CheckReport;
use splay_report::checks::{CheckKind, CheckStage, Checks, Gap, from_word};
use splay_reporters::check_results::CheckResults;

use super::client::{Client, path_segment};
use super::conditions::Conditions;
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
        ReportKind::Operation { history, model, number, step } => {
            let phase = match step {
                OperationStep::Invoke { name, arguments } => {
                    Phase::Invoke { name, arguments: decode(&arguments)? }
                }
                OperationStep::Ok(results) => Phase::Ok(decode(&results)?),
                OperationStep::Fail => Phase::Fail,
                OperationStep::Info => Phase::Info,
            };
            CheckReport::Operation { history, model: Model::named(&model)?, number, phase }
        }
        _ => return None,
    })
}

fn decode(values: &[String]) -> Option<Vec<Value>> {
    values.iter().map(|value| Some(STANDARD.decode(value).ok()?.into())).collect()
}

fn overlap_warning(job: &Job) -> OverlapWarning {
    let instances = job.summary.instances;
    OverlapWarning::new(Groups::of_environment(&job.submission.environment, instances), instances)
}

/// Warns about layers that overlap, without judging any check. An older controller has no reports to look at.
pub fn warn_of_overlaps(client: &Client, job: &Job) {
    let path = format!("/jobs/{}/checks", path_segment(&job.summary.id));
    let Ok(mut stream) = client.stream(&path, &[]) else { return };
    let mut overlaps = overlap_warning(job);
    while let Ok(Some(event)) = sse::next(&mut stream) {
        if let Ok(JobReport { what: ReportKind::Layer { layer }, .. }) = serde_json::from_str(&event.data) {
            overlaps.add(&layer);
        }
    }
}

/// Fetches the checks of a job, adds to `conditions`, and warns about layers that overlap.
/// `None`: the controller is of release 0.4.0 or earlier, and keeps no reports.
pub fn fetch(
    client: &Client,
    whole: &Job,
    conditions: &mut Conditions,
    check_time: Duration,
) -> Result<Option<Checks>, Failure> {
    let job = &whole.summary;
    let start = Duration::try_from_secs_f64(job.started_at.unwrap_or_default()).unwrap_or_default();
    let mut stream = match client.stream(&format!("/jobs/{}/checks", path_segment(&job.id)), &[]) {
        Err(Failure::Refused { code: ErrorCode::NotFound, .. }) => return Ok(None),
        opened => opened?,
    };
    let (mut results, mut is_whole, mut has_lost) = (CheckResults::default(), false, false);
    let mut overlaps = overlap_warning(whole);
    while let Ok(Some(event)) = sse::next(&mut stream) {
        match serde_json::from_str(&event.data) {
            Ok(JobReport { what: ReportKind::End, .. }) => is_whole = true,
            Ok(JobReport { what: ReportKind::Lost { .. }, .. }) | Err(_) => has_lost = true,
            Ok(JobReport { what: ReportKind::Layer { layer }, .. }) => overlaps.add(&layer),
            Ok(JobReport { at_us, position, what }) => {
                conditions.add(&what);
                if let Some(report) = check_report(what) {
                    results.apply(Duration::from_micros(at_us).saturating_sub(start), position, &report);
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
    // A history that lacks a write would blame the read that has seen it.
    let is_interrupted =
        whole.missing_results.as_ref().is_some_and(|missing| !missing.interrupted_splayds.is_empty());
    let is_complete = !is_interrupted && whole.logs.cut_lines + whole.logs.dropped_lines == 0;
    results.set_clocks(conditions.clocks(whole).filter(|_| is_complete));
    // A job that reaches its time limit isn't blamed for the states that it hasn't reached yet.
    results.is_one_of_many = end == Gap::Stopped && job.why.starts_with(TIME_LIMIT);
    if (end == Gap::InstancesEnded || results.is_one_of_many) && !results.has_failed() {
        results.conclude(Duration::ZERO, check_time);
    }
    Ok(Some(results.checks(end)))
}
