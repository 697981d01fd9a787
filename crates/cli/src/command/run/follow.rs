//! Follows the job of `splay run --on`, passes its events to the reporters, and stops it as a local run would stop.

use std::sync::Arc;
use std::time::{Duration, Instant};

use splay_engines::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_engines::interrupt::Interrupt;
use splay_model::churn::ChurnSchedule;
use splay_protocol::api::{Job, JobState, Kill};
use splay_report::RunSink;
use splay_report::event::{Event, EventKind, StopCause};
use splay_report::run_state::JobOutcome;

use super::events::Translator;
use crate::testbed::client::Client;
use crate::testbed::follow::{self, JobUpdate};
use crate::testbed::outcome::state_text;
use crate::testbed::up::Testbed;
use crate::testbed::{fetch_job, times};

const TICK_INTERVAL: Duration = Duration::from_millis(100);

pub struct RemoteRun {
    client: Arc<Client>,
    id: String,
    schedule: Option<ChurnSchedule>,
    sink: RunSink,
    /// An instance has reported a file that it cannot open.
    lacks_file: bool,
}

impl RemoteRun {
    pub fn new(client: Arc<Client>, id: String, schedule: Option<ChurnSchedule>, sink: RunSink) -> RemoteRun {
        RemoteRun { client, id, schedule, sink, lacks_file: false }
    }

    /// Returns the job when its last event and its last line have been reported.
    pub fn follow(&mut self, testbed: &mut Testbed, interrupt: &Interrupt) -> Result<Job, Failure> {
        let mut translator = Translator::new(self.await_start(interrupt)?, self.schedule.as_ref());
        let (sender, updates) = crossbeam_channel::unbounded();
        follow::events(self.client.clone(), self.id.clone(), sender.clone());
        follow::lines(self.client.clone(), self.id.clone(), String::new(), None, sender);
        let (mut open_streams, mut next_tick) = (2, Instant::now());
        while open_streams > 0 {
            match updates.recv_deadline(next_tick) {
                Ok(JobUpdate::Event(event)) => {
                    for event in translator.event(event) {
                        self.sink.publish(&event);
                    }
                }
                Ok(JobUpdate::Line(line)) => {
                    self.lacks_file |= line.text.contains("Error opening file ");
                    if let Some(event) = translator.line(line) {
                        self.sink.publish(&event);
                    }
                }
                Ok(JobUpdate::EventsEnd | JobUpdate::LinesEnd) => open_streams -= 1,
                Ok(JobUpdate::Failed(failure)) => return Err(failure),
                Ok(JobUpdate::ControllerLost(_) | JobUpdate::ControllerBack | JobUpdate::Interrupt)
                | Err(_) => {}
            }
            if Instant::now() >= next_tick {
                next_tick = Instant::now() + TICK_INTERVAL;
                testbed.restart_ended()?;
                self.tick(translator.time(times::now()), interrupt, testbed.splayd_count() > 0);
            }
        }
        fetch_job(&self.client, &self.id)
    }

    /// Returns the time of the start. A job that fails earlier has the reason in its events.
    fn await_start(&self, interrupt: &Interrupt) -> Result<f64, Failure> {
        while !interrupt.is_requested() {
            let job = fetch_job(&self.client, &self.id)?.summary;
            if let Some(start) = job.started_at.or(job.ended_at) {
                return Ok(start);
            }
            std::thread::sleep(TICK_INTERVAL);
        }
        Err(Failure::Interrupted)
    }

    fn tick(&mut self, now: Duration, interrupt: &Interrupt, has_splayds: bool) {
        let cause = self.sink.wanted_stop().or(interrupt.is_requested().then_some(StopCause::Interrupted));
        if cause.is_some_and(|cause| self.sink.stop(cause, now)) || !has_splayds {
            let kill = Kill { grace_time: Some(0.0), ..Kill::default() };
            // The controller refuses this if the job has just ended.
            let _ = self.client.send_empty("POST", &format!("/jobs/{}/kill", self.id), Some(&kill));
        }
        self.sink.tick(now);
        self.sink.caught_up();
    }

    /// Writes the summary, and returns the exit status.
    pub fn finish(&mut self, job: &Job) -> Result<u8, Failure> {
        let kinds = job.messages.clone().into_iter().collect();
        self.sink.publish(&Event { at: self.sink.state().latest(), what: EventKind::Counted { kinds } });
        let status = self.sink.finish_job(JobOutcome { is_untyped: true, ..JobOutcome::default() })?;
        if job.messages.keys().any(|kind| kind.contains("rpc")) {
            print_status("the bytes include 24 in each call and ping that a local run does not send");
        }
        if self.lacks_file {
            print_status(
                "other machines have only the files that --file sends, named from the program's folder",
            );
        }
        let job = &job.summary;
        match status {
            0 if job.state != JobState::Ended && self.sink.state().cause().is_none() => {
                Err(Failure::Testbed(format!("job {}: {}", state_text(job.state), job.why)))
            }
            // A full log can lack the line of an error.
            0 if job.failed > 0 || job.thread_errors > 0 => Ok(STATUS_INSTANCE_FAILED),
            status => Ok(status),
        }
    }
}
