//! Finds the rules that had no effect in a job without a results folder, from the job's stored events.

use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_engines::input::scenario::Scenario;
use splay_import::churn::expand_schedule;
use splay_protocol::api::Submitted;
use splay_protocol::submission::Submission;
use splay_reporters::warnings::{tell, warn};

use super::events::Translator;
use crate::testbed::client::{Client, retry};
use crate::testbed::fetch_job;
use crate::testbed::follow::{self, JobUpdate};
use crate::testbed::outcome::exit_status;

/// Audits a job that is over, unless it failed or was killed, which would explain its unused rules.
pub fn audit_job(
    client: Client,
    submitted: &Submitted,
    submission: &Submission,
    scenario: &Scenario,
) -> Result<(), Failure> {
    if submission.churn.is_none() && submission.faults.is_none() {
        return Ok(());
    }
    let job = retry(|| fetch_job(&client, &submitted.id))?.summary;
    let has_run_fully = job.is_at_time_limit() || exit_status(&job) == Some(0);
    let (Some(start), true) = (job.started_at, has_run_fully) else { return Ok(()) };
    let number = submitted.seed.parse().map_err(|_| Failure::Controller {
        url: client.url().to_owned(),
        message: format!("the job's seed isn't a number: {}", submitted.seed),
    })?;
    let seed = submission.seeding.unwrap_or_default().seed(number);
    let churn = submission.churn.as_deref();
    let schedule = churn.map(|text| expand_schedule(text, seed)).transpose().map_err(Failure::Usage)?;
    let Some(mut audit) = scenario.audit_of_job(submission, job.instances, schedule.clone(), seed)? else {
        return Ok(());
    };
    let mut translator = Translator::new(start, job.instances, schedule);
    translator.time_limit = Duration::try_from_secs_f64(submission.max_time).ok();
    let (sender, updates) = crossbeam_channel::unbounded();
    follow::events(Arc::new(client), submitted.id.clone(), sender);
    let mut end = Duration::ZERO;
    for update in updates {
        match update {
            JobUpdate::Event(event) => {
                for event in translator.event(event) {
                    end = end.max(event.at);
                    audit.apply(&event);
                }
            }
            JobUpdate::Failed(failure) => return Err(failure),
            JobUpdate::ControllerLost(why) => {
                warn(&format!("can't tell whether all rules took effect: {why}"));
                return Ok(());
            }
            JobUpdate::EventsEnd => break,
            _ => {}
        }
    }
    for departure in audit.conclude(end) {
        tell(&departure);
    }
    Ok(())
}
