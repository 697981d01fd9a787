//! Judges the checks of a testbed's job from its reports.
//!
//! The controller does this to store the job's verdict. A command that waits for the job does it too, because its controller may
//! find the history too large. They agree because both use these rules, and a search counts steps, not time.
//!
//! To avoid false alarms, a violation has to survive widening each operation's interval by its machine's
//! clock uncertainty.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use splay_history::{Level, Model, Phase, Value};
use splay_protocol::api::{Job, JobState};
use splay_protocol::job_reports::{JobReport, OperationStep, ReportKind};
use splay_protocol::submission::Submission;
use splay_report::checks::{CheckKind, CheckStage, Checks, Gap, from_word};
use splay_report::{CheckReport, CoverageReport, Session};

use crate::check_results::{CheckResults, DEFAULT_CHECK_TIME};
use crate::conditions::Conditions;

pub fn set_check_time(submission: &mut Submission, time: Duration) {
    if time != DEFAULT_CHECK_TIME {
        submission.check_time = Some(time.as_secs_f64());
    }
}

/// The time for checking each of a job's histories.
pub fn check_time(submission: &Submission) -> Duration {
    submission.check_time.map_or(DEFAULT_CHECK_TIME, Duration::from_secs_f64)
}

/// The report that an instance has made; `None`: it isn't about a check, or this release doesn't know its words.
pub fn check_report(what: ReportKind) -> Option<CheckReport> {
    let reachable = |name, stage| CheckReport::Stage { name, kind: CheckKind::Reachable, stage };
    Some(match what {
        ReportKind::Violated { name, message } => CheckReport::violation(name, message),
        ReportKind::Declared { name } => reachable(name, CheckStage::Registered),
        ReportKind::Reached { name } => reachable(name, CheckStage::Exercised),
        ReportKind::Check { name, kind, stage } => {
            CheckReport::Stage { name, kind: from_word(kind)?, stage: from_word(stage)? }
        }
        ReportKind::Called { function, progress } => {
            CheckReport::Coverage(CoverageReport::Called { function, progress: from_word(progress)? })
        }
        ReportKind::Setting { argument, is_read } => {
            CheckReport::Coverage(CoverageReport::Setting { argument, is_read })
        }
        ReportKind::Verdict { wrong } => CheckReport::VerdictGiven { wrong },
        ReportKind::Operation { history, model, session, thread, number, step } => {
            let phase = match step {
                OperationStep::Invoke { name, arguments } => {
                    Phase::Invoke { name, arguments: decode(&arguments)? }
                }
                OperationStep::Ok(results) => Phase::Ok(decode(&results)?),
                OperationStep::Fail => Phase::Fail,
                OperationStep::Info => Phase::Info,
            };
            let (model, level) = match model.split_once('/') {
                Some((model, level)) => (Model::named(model)?, Level::named(level).ok()?),
                None => (Model::named(&model)?, Level::Linearizable),
            };
            level.accepts(model).ok()?;
            let session = session.map(Session::Named).or(thread.map(Session::Thread));
            CheckReport::Operation { history, model, level, session, number, phase }
        }
        _ => return None,
    })
}

fn decode(values: &[String]) -> Option<Vec<Value>> {
    values.iter().map(|value| Some(STANDARD.decode(value).ok()?.into())).collect()
}

/// Why there are no more reports, which is the gap of the checks that were still waiting.
pub fn end_of(job: &Job, conditions: &Conditions) -> Gap {
    let lacks_reports = conditions.has_lost_reports
        || !job.missing_results.interrupted_splayds.is_empty()
        || job.logs.cut_lines > 0
        || job.logs.dropped_lines > 0
        || conditions.clocks(job).is_none();
    match job.summary.state {
        state if !state.is_final() => Gap::StillRunning,
        _ if lacks_reports => Gap::MissingReports,
        _ if job.summary.is_at_time_limit() => Gap::TimeLimit,
        JobState::Ended => Gap::InstancesEnded,
        _ => Gap::Stopped,
    }
}

#[derive(Default)]
pub struct JobChecks {
    results: CheckResults,
    pub conditions: Conditions,
}

impl JobChecks {
    pub fn add(&mut self, job: &Job, JobReport { at_us, position, what }: JobReport) {
        self.conditions.add(&what);
        if let Some(report) = check_report(what) {
            let start_us = (job.summary.started_at.unwrap_or_default() * 1e6).round() as u64;
            self.results.apply(Duration::from_micros(at_us.saturating_sub(start_us)), position, &report);
        }
    }

    /// Call this once, after the last report.
    pub fn conclude(&mut self, job: &Job, check_time: Duration) -> Checks {
        let end = end_of(job, &self.conditions);
        self.results.conclude_job(
            Duration::ZERO,
            check_time,
            end,
            self.conditions.clocks(job).unwrap_or_default(),
        );
        self.results.checks_of_run(end)
    }
}
