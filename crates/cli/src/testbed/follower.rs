//! Follows a job from its submission to its last report, for `splay run --on` and `splay submit` alike.
//!
//! The controller has a stream each for a job's events, reports and log lines. The follower reads them together, and publishes
//! the events and reports to the same sink as a local run has. What else a command does with them is up to its [`Observer`].

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::Failure;
use splay_engines::input::scenario::Scenario;
use splay_import::churn::expand_schedule;
use splay_model::seed::Seed;
use splay_protocol::api::{JobEvent, JobEventKind, JobState};
use splay_protocol::submission::Submission;
use splay_report::Event;
use splay_reporters::RunSink;
use splay_reporters::run_state::JobOutcome;

use super::client::{Client, is_temporary};
use super::delivery::Delivery;
use super::events::Translator;
use super::fetch_job;
use super::follow::{self, JobUpdate};

const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// After the end of the job, the last line has come if none followed for this time.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(10);

/// The command that follows a job. A break ends the following, but not the job.
pub trait Observer {
    /// Takes an event for the command's sink. Those of one stream are in order, but one stream can be ahead of the other.
    fn publish(&mut self, event: Event);

    /// The reports can't be read any further. An error ends the command.
    fn lose_reports(&mut self, failure: Failure) -> Result<(), Failure>;

    /// Sees each update before it becomes an event.
    fn update(&mut self, update: &JobUpdate) -> Result<ControlFlow<()>, Failure>;

    /// `now` is the time of the run; `None`: the job hasn't started.
    fn tick(&mut self, now: Option<Duration>) -> Result<ControlFlow<()>, Failure>;

    /// Shows how far the machines have got with delivering their results.
    fn show_delivery(&mut self, text: &str);
}

/// What a command reads besides the job's events.
#[derive(Debug, Clone, Copy)]
pub struct Streams {
    pub reports: bool,
    pub lines: bool,
}

pub enum Followed {
    /// The observer has left.
    Partly,
    ToEnd {
        outcome: JobOutcome,
        has_all_lines: bool,
    },
}

pub struct Follower {
    translator: Translator,
    /// The events that wait for the job's start, from which a run counts its time; `None`: it has started.
    early: Option<Vec<JobEvent>>,
    state: JobState,
    /// This machine's clock may differ from the controller's, so the run's time counts on from its latest event.
    latest: (Duration, Instant),
    sender: Sender<JobUpdate>,
    updates: Receiver<JobUpdate>,
}

impl Follower {
    /// Also makes the sink compare the job with its scripts.
    pub fn new(
        job: &Submission,
        instances: u32,
        seed: Seed,
        scenario: &Scenario,
        sink: &mut RunSink,
    ) -> Result<Follower, Failure> {
        let churn = job.churn.as_deref();
        let schedule = churn.map(|text| expand_schedule(text, seed)).transpose().map_err(Failure::Usage)?;
        sink.set_audit(scenario.audit_of_job(job, instances, schedule.clone(), seed)?);
        let mut translator = Translator::new(0.0, instances, schedule);
        translator.time_limit = Duration::try_from_secs_f64(job.max_time).ok();
        let (sender, updates) = crossbeam_channel::unbounded();
        Ok(Follower {
            translator,
            early: Some(Vec::new()),
            state: JobState::Queued,
            latest: (Duration::ZERO, Instant::now()),
            sender,
            updates,
        })
    }

    /// Gives the observer a [`JobUpdate::Interrupt`] at each call.
    pub fn interrupter(&self) -> impl Fn() + Send + 'static {
        let sender = self.sender.clone();
        move || drop(sender.send(JobUpdate::Interrupt))
    }

    pub fn follow(
        mut self,
        client: &Arc<Client>,
        id: &str,
        streams: Streams,
        observer: &mut impl Observer,
    ) -> Result<Followed, Failure> {
        follow::events(client.clone(), id.to_owned(), self.sender.clone());
        if streams.lines {
            follow::lines(client.clone(), id.to_owned(), String::new(), None, self.sender.clone());
        }
        let mut open = streams;
        let mut are_events_open = true;
        let mut is_away = false;
        let mut last_update = Instant::now();
        let mut next_tick = Instant::now();
        let mut delivery = Delivery::default();
        while are_events_open
            || open.reports
            || open.lines && (last_update.elapsed() <= LAST_LINES_TIMEOUT || !self.updates.is_empty())
        {
            if let Ok(update) = self.updates.recv_deadline(next_tick) {
                last_update = Instant::now();
                // Each stream notices an outage by itself.
                let is_news = match update {
                    JobUpdate::ControllerLost(_) => !std::mem::replace(&mut is_away, true),
                    JobUpdate::ControllerBack => std::mem::take(&mut is_away),
                    _ => true,
                };
                if is_news && observer.update(&update)?.is_break() {
                    return Ok(Followed::Partly);
                }
                match update {
                    JobUpdate::Event(event) => {
                        delivery.add(&event.what);
                        self.add_event(event, observer);
                    }
                    JobUpdate::Report(report) => {
                        if let Some(event) = self.translator.report(report) {
                            self.publish(event, observer);
                        }
                    }
                    JobUpdate::EventsEnd => are_events_open = false,
                    JobUpdate::ReportsEnd => open.reports = false,
                    JobUpdate::ReportsFailed(failure) => {
                        open.reports = false;
                        observer.lose_reports(failure)?;
                    }
                    JobUpdate::LinesEnd => open.lines = false,
                    JobUpdate::Failed(failure) => return Err(failure),
                    _ => {}
                }
            }
            if Instant::now() < next_tick {
                continue;
            }
            next_tick = Instant::now() + TICK_INTERVAL;
            let may_have_started = self.state >= JobState::Starting || !are_events_open;
            if streams.reports && self.early.is_some() && may_have_started {
                self.try_start(client, id, observer)?;
            }
            let now = self.early.is_none().then(|| self.latest.0 + self.latest.1.elapsed());
            if observer.tick(now)?.is_break() {
                return Ok(Followed::Partly);
            }
            if let Some(text) = delivery.progress(client, id) {
                observer.show_delivery(&text);
            }
        }
        Ok(Followed::ToEnd { outcome: self.translator.outcome, has_all_lines: !open.lines })
    }

    fn add_event(&mut self, event: JobEvent, observer: &mut impl Observer) {
        if let JobEventKind::State { state, .. } = event.what {
            self.state = state;
        }
        match &mut self.early {
            Some(early) => early.push(event),
            None => {
                for event in self.translator.event(event) {
                    self.publish(event, observer);
                }
            }
        }
    }

    /// Begins to publish, if the controller knows the time of the start. A job that fails earlier has the reason in its events.
    fn try_start(
        &mut self,
        client: &Arc<Client>,
        id: &str,
        observer: &mut impl Observer,
    ) -> Result<(), Failure> {
        let job = match fetch_job(client, id) {
            Ok(job) => job.summary,
            Err(failure) if is_temporary(&failure) => return Ok(()),
            Err(failure) => return Err(failure),
        };
        let Some(start) = job.started_at.or(job.ended_at) else { return Ok(()) };
        self.translator.start = start;
        self.latest.1 = Instant::now();
        for event in self.early.take().into_iter().flatten() {
            self.add_event(event, observer);
        }
        follow::reports(client.clone(), id.to_owned(), self.sender.clone());
        Ok(())
    }

    fn publish(&mut self, event: Event, observer: &mut impl Observer) {
        if event.at > self.latest.0 {
            self.latest = (event.at, Instant::now());
        }
        observer.publish(event);
    }
}
