//! Finds the departures that only a complete run shows, for a job without a results folder: rules that had no
//! effect, unanswered calls, and requests that the latencies leave out. It replays its stored events and reports.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;
use splay_common::failure::Failure;
use splay_engines::input::scenario::Scenario;
use splay_import::churn::expand_schedule;
use splay_model::departure::{DepartureKind, Severity};
use splay_model::seed::Seed;
use splay_protocol::api::Submitted;
use splay_protocol::submission::Submission;
use splay_report::event::{Event, EventKind};
use splay_reporters::run_state::RunState;
use splay_reporters::warnings::{tell, warn};

use super::events::Translator;
use crate::testbed::client::{Client, retry};
use crate::testbed::fetch_job;
use crate::testbed::follow::{self, JobUpdate};
use crate::testbed::outcome::exit_status;

/// Audits a job that is over, unless it failed or was killed, which would explain its unused rules. Returns whether
/// it has found a flaw.
pub fn audit_job(
    client: Client,
    submitted: &Submitted,
    submission: &Submission,
    scenario: &Scenario,
) -> Result<bool, Failure> {
    let job = retry(|| fetch_job(&client, &submitted.id))?.summary;
    let has_run_fully = job.is_at_time_limit() || exit_status(&job) == Some(0);
    let (Some(start), true) = (job.started_at, has_run_fully) else { return Ok(false) };
    let number = submitted.seed.parse().map_err(|_| Failure::Controller {
        url: client.url().to_owned(),
        message: format!("the job's seed isn't a number: {}", submitted.seed),
    })?;
    let seed = Seed::new(number);
    let churn = submission.churn.as_deref();
    let schedule = churn.map(|text| expand_schedule(text, seed)).transpose().map_err(Failure::Usage)?;
    let audit = scenario.audit_of_job(submission, job.instances, schedule.clone(), seed)?;
    let mut translator = Translator::new(start, job.instances, schedule);
    translator.time_limit = Duration::try_from_secs_f64(submission.max_time).ok();
    let client = Arc::new(client);
    let stored = read(&client, &submitted.id, follow::events, &mut translator)
        .and_then(|events| Ok((events, read(&client, &submitted.id, follow::reports, &mut translator)?)));
    let (mut events, reports) = match stored {
        Ok(stored) => stored,
        Err(why) => {
            warn(&format!("can't tell whether the job ran as asked: {why}"));
            return Ok(false);
        }
    };
    let mut departures = Vec::new();
    if let Some(mut audit) = audit {
        events.iter().for_each(|event| audit.apply(event));
        departures = audit.conclude(events.iter().map(|event| event.at).max().unwrap_or_default());
    }
    events.extend(reports);
    events.sort_by_key(|event| event.at);
    let mut state = RunState::new(job.instances);
    events.iter().for_each(|event| state.apply(event));
    // The command has printed the other kinds while it was waiting.
    let closing = state.closing_departures().into_iter().chain(state.kinds().departures());
    let kinds = [
        DepartureKind::UnusedRule,
        DepartureKind::FailedRequests,
        DepartureKind::UnfinishedRequests,
        DepartureKind::UnansweredCalls,
    ];
    departures.extend(closing.filter(|departure| kinds.contains(&departure.kind)));
    departures.iter().for_each(tell);
    Ok(departures.iter().any(|departure| departure.severity == Severity::Flaw))
}

/// Reads one of a job's streams to its end, without the program's output.
pub(super) fn read(
    client: &Arc<Client>,
    id: &str,
    follow: fn(Arc<Client>, String, Sender<JobUpdate>),
    translator: &mut Translator,
) -> Result<Vec<Event>, String> {
    let (sender, updates) = crossbeam_channel::unbounded();
    follow(client.clone(), id.to_owned(), sender);
    let mut events = Vec::new();
    for update in updates {
        match update {
            JobUpdate::Event(event) => events.extend(translator.event(event)),
            JobUpdate::Report(report) => {
                let event = translator.report(report);
                events.extend(event.filter(|event| !matches!(event.what, EventKind::Output { .. })));
            }
            JobUpdate::Failed(failure) => return Err(failure.to_string()),
            JobUpdate::ControllerLost(why) => return Err(why),
            JobUpdate::EventsEnd | JobUpdate::LinesEnd => break,
            _ => {}
        }
    }
    Ok(events)
}
