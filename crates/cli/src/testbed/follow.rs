//! Follows a job's events, log lines and reports across lost connections and restarts of the controller. Each source
//! has an OS thread; all send to one channel.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;
use splay_common::failure::Failure;
use splay_protocol::api::{JobEvent, LogLine};
use splay_protocol::job_reports::{JobReport, ReportKind};

use super::client::{Client, Stream, is_temporary, path_segment};
use super::{fetch_job, sse};

/// First and longest delay before the next attempt; it doubles each time.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// After a lost connection, lines are requested again from this long before the last one: splayds deliver
/// spooled lines late, so lines do not arrive in the order of their times.
const OVERLAP_US: u64 = 120_000_000;

#[derive(Debug)]
pub enum JobUpdate {
    Event(JobEvent),
    Line(LogLine),
    Report(JobReport),
    /// The controller does not answer. Attempts continue.
    ControllerLost(String),
    /// The controller answers again.
    ControllerBack,
    /// The job is over: no more events follow.
    EventsEnd,
    /// No more lines follow.
    LinesEnd,
    ReportsEnd,
    /// Like `Failed`, for the reports.
    ReportsFailed(Failure),
    /// Attempts ended: the error is permanent.
    Failed(Failure),
    Interrupt,
}

/// Follows a job's events on an OS thread.
pub fn events(client: Arc<Client>, id: String, updates: Sender<JobUpdate>) {
    let path = format!("/jobs/{}/events", path_segment(&id));
    let mut last = 0;
    std::thread::spawn(move || {
        let connection = client.clone();
        let seen = updates.clone();
        let open = |last: &u64| connection.stream(&path, &[("last-event-id", &last.to_string())]);
        let handle = |last: &mut u64, sent: sse::Event| {
            let Ok(event) = serde_json::from_str::<JobEvent>(&sent.data) else { return true };
            if event.number <= *last {
                return true;
            }
            *last = event.number;
            seen.send(JobUpdate::Event(event)).is_ok()
        };
        let read = read_until_over(&client, Some(&id), &updates, &mut last, open, handle);
        let _ = updates.send(read.map_or_else(JobUpdate::Failed, |()| JobUpdate::EventsEnd));
    });
}

/// Lines that were delivered and may arrive again.
#[derive(Debug, Default)]
struct SeenLines {
    lines: HashSet<(u32, u32, u64)>,
    latest_us: u64,
}

impl SeenLines {
    /// Adds a line; returns whether it is new.
    fn add(&mut self, line: &LogLine) -> bool {
        self.latest_us = self.latest_us.max(line.at_us);
        let new = self.lines.insert((line.position, line.number, line.at_us));
        // Forget lines that are too old to arrive again.
        if self.lines.len().is_power_of_two() && self.lines.len() > 100_000 {
            let oldest = self.since_us();
            self.lines.retain(|(_, _, at_us)| *at_us >= oldest);
        }
        new
    }

    fn since_us(&self) -> u64 {
        self.latest_us.saturating_sub(OVERLAP_US)
    }
}

/// Follows a job's log lines on an OS thread. `query` holds filters, `a=b&c=d`; `tail` limits the number of
/// stored lines.
pub fn lines(client: Arc<Client>, id: String, query: String, tail: Option<u64>, updates: Sender<JobUpdate>) {
    let path = format!("/jobs/{}/logs/follow?{query}", path_segment(&id));
    std::thread::spawn(move || {
        let mut seen = SeenLines::default();
        let connection = client.clone();
        let sender = updates.clone();
        let open = |seen: &SeenLines| {
            let more = match (seen.latest_us, tail) {
                (0, None) => String::new(),
                (0, Some(tail)) => format!("&tail={tail}"),
                _ => format!("&from={:.6}", seen.since_us() as f64 / 1e6),
            };
            connection.stream(&format!("{path}{more}"), &[("accept", "text/event-stream")])
        };
        let handle =
            |seen: &mut SeenLines, sent: sse::Event| match serde_json::from_str::<LogLine>(&sent.data) {
                Ok(line) if seen.add(&line) => sender.send(JobUpdate::Line(line)).is_ok(),
                _ => true,
            };
        let read = read_until_over(&client, Some(&id), &updates, &mut seen, open, handle);
        let _ = updates.send(read.map_or_else(JobUpdate::Failed, |()| JobUpdate::LinesEnd));
    });
}

/// Follows a job's reports on an OS thread.
pub fn reports(client: Arc<Client>, id: String, updates: Sender<JobUpdate>) {
    let path = format!("/jobs/{}/reports", path_segment(&id));
    std::thread::spawn(move || {
        let open = |last_id: &String| client.stream(&path, &[("last-event-id", last_id)]);
        let handle = |last_id: &mut String, sent: sse::Event| {
            *last_id = sent.id;
            let report = serde_json::from_str(&sent.data).unwrap_or_else(|error| {
                let why = format!("the controller sent a report that this version cannot read: {error}");
                JobReport { at_us: 0, position: 0, what: ReportKind::Lost { why } }
            });
            report.what != ReportKind::End && updates.send(JobUpdate::Report(report)).is_ok()
        };
        let read = read_until_over(&client, None, &updates, &mut String::new(), open, handle);
        let _ = updates.send(read.map_or_else(JobUpdate::ReportsFailed, |()| JobUpdate::ReportsEnd));
    });
}

/// Reads a stream of events until `handle` returns false or the receiver is dropped, and continues after a lost connection.
/// A stream that doesn't announce its end has a `job`: it is over if it closes after that job has ended.
fn read_until_over<S>(
    client: &Client,
    job: Option<&str>,
    updates: &Sender<JobUpdate>,
    state: &mut S,
    open: impl Fn(&S) -> Result<Stream, Failure>,
    handle: impl Fn(&mut S, sse::Event) -> bool,
) -> Result<(), Failure> {
    let mut pause = RETRY_DELAYS.0;
    let mut away = false;
    loop {
        let why = match open(state) {
            Ok(mut stream) => {
                if std::mem::take(&mut away) && updates.send(JobUpdate::ControllerBack).is_err() {
                    return Ok(());
                }
                loop {
                    match sse::next(&mut stream) {
                        Ok(Some(event)) => {
                            pause = RETRY_DELAYS.0;
                            if !handle(state, event) {
                                return Ok(());
                            }
                        }
                        // A controller that shuts down closes its streams too: check whether the job is over.
                        Ok(None) => match job.map(|id| fetch_job(client, id)) {
                            Some(Ok(job)) if job.summary.state.is_final() => return Ok(()),
                            Some(Err(failure)) => break Some(failure),
                            _ => break None,
                        },
                        Err(error) => break Some(connection_lost(client, &error)),
                    }
                }
            }
            Err(failure) => Some(failure),
        };
        if let Some(failure) = why {
            if !is_temporary(&failure) {
                return Err(failure);
            }
            if !std::mem::replace(&mut away, true)
                && updates.send(JobUpdate::ControllerLost(failure.to_string())).is_err()
            {
                return Ok(());
            }
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(RETRY_DELAYS.1);
    }
}

pub fn connection_lost(client: &Client, error: &std::io::Error) -> Failure {
    Failure::Controller {
        url: client.url().to_owned(),
        message: format!("the connection was lost ({error})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_told_once() {
        let line = |number, at_us| LogLine {
            at_us,
            position: 1,
            number,
            kind: "out".into(),
            text: String::new(),
            is_sample: false,
        };
        let mut seen = SeenLines::default();
        assert!(seen.add(&line(1, 500_000_000)) && seen.add(&line(2, 400_000_000)));
        assert!(!seen.add(&line(1, 500_000_000)));
        assert_eq!(seen.since_us(), 380_000_000);
    }
}
