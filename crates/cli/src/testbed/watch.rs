//! Follows a submitted job: prints the progress of its deployment, its log lines if requested, and its end.

use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError, unbounded};
use indicatif::{ProgressBar, ProgressStyle};
use splay_common::failure::{
    Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, STATUS_UNDECIDED, print_status,
};
use splay_common::interrupt;
use splay_model::departure::Severity;
use splay_model::quantity::counted;
use splay_protocol::api::{InstanceState, Job, JobEvent, JobEventKind, JobState, Kill, LogLine};
use splay_report::checks::CheckState;
use splay_report::status::terminal_text;
use splay_reporters::conditions::departure_of_note;

use super::client::{Client, path_segment, retry};
use super::delivery::Delivery;
use super::follow::{self, JobUpdate};
use super::lines::{LineFormat, with_plain_error};
use super::missing_results::STATUS_MISSING_RESULTS;
use super::outcome::{exit_status, goes_on_text, move_text, state_text, summary_text};
use super::table::indented;
use super::{checks, coloured, fetch_job, fetch_results, fetched, print, print_styled};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A job that is queued for longer will not start soon: the command returns.
const QUEUE_WAIT: Duration = Duration::from_secs(3);
/// After the end of the job, the last line has come if none followed for this time.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
pub struct WatchOptions {
    /// Reaching the time limit is a normal end.
    pub ends_at_limit: bool,
    /// For each history, instead of the job's own time.
    pub check_time: Option<Duration>,
    /// Follow the job until it ends and print its log lines.
    pub wait: bool,
    /// Print JSON, one object a line: `{"event": ...}`, `{"line": ...}`, `{"job": ...}`.
    pub json: bool,
    /// Print no progress, only log lines and the end. As JSON, only the end.
    pub quiet: bool,
    pub kill_on_exit: bool,
    pub no_progress: bool,
}

struct JobWatch {
    client: Arc<Client>,
    id: String,
    options: WatchOptions,
    format: LineFormat,
    bar: ProgressBar,
    state: JobState,
    since: Instant,
    killed: bool,
    delivery: Delivery,
    /// The controller's notes that spoil the results.
    flaws: Vec<String>,
    hidden_samples: u64,
}

/// Follows the job and returns the exit status of the command.
pub fn watch(client: Client, id: &str, instances: u32, options: WatchOptions) -> Result<ExitCode, Failure> {
    let (updates, received) = unbounded();
    let client = Arc::new(client);
    let interrupts = updates.clone();
    interrupt::watch(move || drop(interrupts.send(JobUpdate::Interrupt)))
        .map_err(Failure::system("handle signals"))?;
    follow::events(client.clone(), id.to_owned(), updates.clone());
    let lines = options.wait && !(options.quiet && options.json);
    if lines {
        follow::lines(client.clone(), id.to_owned(), String::new(), None, updates);
    }
    let bar = if options.json || options.quiet || options.no_progress {
        ProgressBar::hidden()
    } else {
        ProgressBar::new_spinner()
    };
    bar.set_style(ProgressStyle::with_template("{spinner} {msg}").expect("a valid template"));
    let mut watch = JobWatch {
        client,
        id: id.to_owned(),
        options,
        format: LineFormat {
            width: instances.to_string().len(),
            started_at: None,
            clock: false,
            is_for_terminal: io::stdout().is_terminal(),
            coloured: coloured() && !options.json,
            json: false,
        },
        bar,
        state: JobState::Queued,
        since: Instant::now(),
        killed: false,
        delivery: Delivery::default(),
        flaws: Vec::new(),
        hidden_samples: 0,
    };
    watch.run(&received, lines)
}

impl JobWatch {
    fn run(&mut self, received: &Receiver<JobUpdate>, lines: bool) -> Result<ExitCode, Failure> {
        let mut last_poll = Instant::now();
        // After the end of the job: the time of the last line. The loop waits for further ones.
        let mut over: Option<Instant> = None;
        let mut open_lines = lines;
        loop {
            let update = match received.recv_timeout(POLL_INTERVAL) {
                Ok(update) => Some(update),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => unreachable!("signals keep the channel open"),
            };
            match update {
                Some(JobUpdate::Event(event)) => self.event(&event)?,
                Some(JobUpdate::Line(line)) => {
                    self.line(line)?;
                    over = over.map(|_| Instant::now());
                }
                Some(JobUpdate::ControllerLost(why)) => self.print_note(&format!("{why}; retrying")),
                Some(JobUpdate::ControllerBack) => self.print_note("reconnected to the controller"),
                Some(JobUpdate::EventsEnd) => over = Some(Instant::now()),
                Some(JobUpdate::LinesEnd) => open_lines = false,
                Some(JobUpdate::Failed(failure)) => return Err(failure),
                Some(JobUpdate::Interrupt) => {
                    if let Some(code) = self.interrupted()? {
                        return Ok(code);
                    }
                }
                Some(JobUpdate::Report(_)) | None => {}
            }
            if let Some(since) = over {
                if open_lines && since.elapsed() <= LAST_LINES_TIMEOUT {
                    continue;
                }
                if open_lines {
                    self.bar.finish_and_clear();
                    print_status(&format!("some lines haven't arrived: `splay logs {}` shows them", self.id));
                } else if lines && self.hidden_samples == 0 {
                    fetched::confirm(&self.client, &self.id, fetched::LOG);
                }
                return self.finish();
            }
            if !self.options.wait && self.can_return() {
                return self.finish_early();
            }
            if let Some(text) = self.delivery.progress(&self.client, &self.id) {
                self.print_note(&text);
            }
            if self.state < JobState::Running && last_poll.elapsed() >= POLL_INTERVAL {
                last_poll = Instant::now();
                if let Ok(job) = fetch_job(&self.client, &self.id) {
                    self.bar.set_message(indented(&terminal_text(&progress(&job))));
                    self.bar.tick();
                }
            }
        }
    }

    /// Whether a command without `--wait` can return.
    fn can_return(&self) -> bool {
        let queued = self.state == JobState::Queued && self.since.elapsed() > QUEUE_WAIT;
        self.state == JobState::Running || queued
    }

    fn event(&mut self, event: &JobEvent) -> Result<(), Failure> {
        self.delivery.add(&event.what);
        if self.options.json {
            print(&format!("{}\n", serde_json::json!({ "event": event })))?;
        }
        match &event.what {
            JobEventKind::State { state, why } => {
                self.state = *state;
                if *state == JobState::Running {
                    self.format.started_at.get_or_insert(event.at);
                    self.bar.finish_and_clear();
                }
                let why = if why.is_empty() { String::new() } else { format!(" ({why})") };
                if !state.is_final() {
                    self.print_note(&format!("job {} {}{why}", self.id, state_text(*state)));
                }
            }
            JobEventKind::Moved { position, from, to } => {
                self.print_note(&move_text(*position, from, to));
            }
            JobEventKind::Limit { position, limit, allowed, reached } => {
                self.print_note(&format!(
                    "instance {position} hit the limit {limit}: {reached} of {allowed}"
                ));
            }
            JobEventKind::Note { text } => {
                if departure_of_note(text).severity == Severity::Flaw {
                    self.flaws.push(text.clone());
                }
                self.print_note(text);
            }
            JobEventKind::Started { .. } | JobEventKind::InstanceEnded { .. } => {}
        }
        Ok(())
    }

    fn line(&mut self, line: LogLine) -> Result<(), Failure> {
        if self.options.json {
            return print(&format!("{}\n", serde_json::json!({ "line": line })));
        }
        // Samples would bury the program's output in a terminal, but a script may be reading them from a pipe.
        if line.is_sample && io::stdout().is_terminal() {
            self.hidden_samples += 1;
            return Ok(());
        }
        if self.format.started_at.is_none()
            && let Ok(job) = fetch_job(&self.client, &self.id)
        {
            self.format.started_at = job.summary.started_at;
        }
        let text = self.format.line(&with_plain_error(line));
        self.bar.suspend(|| print_styled(&text))
    }

    /// Handles Ctrl-C: the job continues, unless the user asked to kill it. `None`: wait for its end.
    fn interrupted(&mut self) -> Result<Option<ExitCode>, Failure> {
        self.bar.finish_and_clear();
        if self.options.kill_on_exit && !self.killed {
            self.killed = true;
            let reason = "splay submit was interrupted".to_owned();
            let kill = Kill { reason, ..Kill::default() };
            self.client.send_empty("POST", &format!("/jobs/{}/kill", path_segment(&self.id)), Some(&kill))?;
            self.print_note(&format!("killing job {} (press Ctrl-C again to stop waiting)", self.id));
            return Ok(None);
        }
        print_status(&goes_on_text(&self.id));
        Ok(Some(ExitCode::from(STATUS_INTERRUPTED)))
    }

    /// Prints the end of the job.
    fn finish(&mut self) -> Result<ExitCode, Failure> {
        self.bar.finish_and_clear();
        let mut job = retry(|| fetch_job(&self.client, &self.id))?;
        let (checks, mut conditions) = retry(|| checks::fetch(&self.client, &job, self.options.check_time))?;
        conditions.flaws.extend(self.flaws.drain(..));
        let is_violated = checks.has(CheckState::Violated);
        let outcome = summary_text(&job.summary, is_violated);
        if job.summary.is_at_time_limit() && self.options.ends_at_limit {
            job.summary.state = JobState::Ended;
        }
        let (listed, mut missing) = retry(|| fetch_results(&self.client, &job))?;
        // A job with churn outlives its machines, and a program that writes no results has lost none.
        if job.churn.is_some() && listed.is_empty() {
            missing.interrupted_splayds.clear();
        }
        // A job with churn is meant to outlive its machines.
        let has_moved = job.churn.as_ref().is_some_and(|churn| churn.moved > 0);
        let disturbances = conditions.disturbances();
        for text in conditions.warnings().iter().chain(&disturbances).chain(&conditions.flaws) {
            print_status(&format!("warning: {}", indented(text)));
        }
        let losses = job.logs.losses();
        for text in &losses {
            print_status(text);
        }
        if self.options.json {
            let end = serde_json::json!({ "job": job.summary, "checks": checks, "logs": job.logs, "hosts": conditions.hosts(), "outages": conditions.outages(), "missing_results": missing.count(), "interrupted_splayds": missing.interrupted_splayds });
            print(&format!("{end}\n"))?;
        } else {
            if self.hidden_samples > 0 {
                let samples = counted(self.hidden_samples, "sample");
                self.print_note(&format!("the job measured {samples}: see `splay logs {}`", self.id));
            }
            for line in checks.lines() {
                print_status(&line);
            }
            if is_violated {
                print_status(&format!("to see what went wrong: splay job {} --checks", self.id));
            }
            print_status(&indented(&outcome));
            if missing.count() > 0 {
                print_status(&format!("{}: `splay results {}` says why", missing.summary(), self.id));
            }
            if let Some((_, first)) = missing.lines.first() {
                print_status(first);
            }
            if let Some(line) = missing.interruption() {
                print_status(&line);
            }
        }
        fetched::confirm(&self.client, &self.id, fetched::CHECKS);
        Ok(ExitCode::from(match exit_status(&job.summary).unwrap_or(0) {
            _ if self.killed => STATUS_INTERRUPTED,
            _ if is_violated => STATUS_INSTANCE_FAILED,
            0 if !conditions.flaws.is_empty() || !losses.is_empty() => STATUS_MISSING_RESULTS,
            0 if !missing.is_empty() || !disturbances.is_empty() && !has_moved => STATUS_MISSING_RESULTS,
            0 if checks.has_undecided() => STATUS_UNDECIDED,
            status => status,
        }))
    }

    /// Returns while the job runs or is queued.
    fn finish_early(&mut self) -> Result<ExitCode, Failure> {
        self.bar.finish_and_clear();
        let id = &self.id;
        self.print_note(&format!(
            "`splay logs {id} -f` follows it, `splay job {id}` shows its state, `splay kill {id}` ends it"
        ));
        Ok(ExitCode::SUCCESS)
    }

    fn print_note(&self, text: &str) {
        if !self.options.json && !self.options.quiet {
            self.bar.suspend(|| print_status(&indented(text)));
        }
    }
}

/// Formats the progress of a deployment: `loading: 120 of 200 instances have seats on 10 splayds, 80 run`.
fn progress(job: &Job) -> String {
    let seated = job.members.len();
    let mut splayds: Vec<&str> = job.members.iter().map(|member| member.splayd.as_str()).collect();
    splayds.sort_unstable();
    splayds.dedup();
    let running = job.members.iter().filter(|member| member.state == InstanceState::Running).count();
    let mut text = format!(
        "{}: {seated} of {} instances have seats",
        state_text(job.summary.state),
        job.summary.instances
    );
    if !splayds.is_empty() {
        text.push_str(&format!(" on {}", counted(splayds.len(), "splayd")));
    }
    if running > 0 {
        text.push_str(&format!(", {running} running"));
    }
    if !job.summary.why.is_empty() {
        text.push_str(&format!(" ({})", job.summary.why));
    }
    text
}
