//! Shows a [followed](super::follower) job that has no results folder: prints the progress of its deployment, its log lines if requested, and its end.

use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use splay_common::failure::{
    Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, STATUS_UNDECIDED, print_status,
};
use splay_common::interrupt;
use splay_engines::input::scenario::Scenario;
use splay_model::departure::{DepartureKind, Severity};
use splay_model::quantity::counted;
use splay_model::seed::Seed;
use splay_protocol::api::{InstanceState, Job, JobEvent, JobEventKind, JobState, Kill, LogLine};
use splay_report::checks::CheckState;
use splay_report::status::terminal_text;
use splay_report::{Event, EventKind};
use splay_reporters::run_state::RunState;
use splay_reporters::warnings::{tell, warn};
use splay_reporters::{RunSink, job_checks};

use super::client::{Client, path_segment, retry};
use super::follow::JobUpdate;
use super::follower::{Followed, Follower, Observer, Streams};
use super::lines::{LineFormat, with_plain_error};
use super::missing_results::STATUS_MISSING_RESULTS;
use super::outcome::{exit_status, goes_on_text, move_text, state_text, summary_text};
use super::table::indented;
use super::{checks, coloured, fetch_job, fetch_results, fetched, print, print_styled};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A job that is queued for longer will not start soon: the command returns.
const QUEUE_WAIT: Duration = Duration::from_secs(3);

/// The departures that only a complete run shows. The command has printed the other kinds while it was waiting.
const CLOSING_KINDS: [DepartureKind; 4] = [
    DepartureKind::UnusedRule,
    DepartureKind::FailedRequests,
    DepartureKind::UnfinishedRequests,
    DepartureKind::UnansweredCalls,
];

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
    last_poll: Instant,
    killed: bool,
    is_interrupted: bool,
    sink: RunSink,
    /// Nothing shows them before the end, so the sink can get them in the order of their times. `None`: some are missing.
    events: Option<Vec<Event>>,
    /// The controller's notes that spoil the results.
    flaws: Vec<String>,
    hidden_samples: u64,
}

/// Follows the job and returns the exit status of the command.
pub fn watch(
    client: Client,
    id: &str,
    scenario: &Scenario,
    options: WatchOptions,
) -> Result<ExitCode, Failure> {
    let client = Arc::new(client);
    let job = retry(|| fetch_job(&client, id))?;
    let instances = job.summary.instances;
    let seed = job.seed.parse().map(Seed::new).map_err(|_| Failure::Controller {
        url: client.url().to_owned(),
        message: format!("the job's seed isn't a number: {}", job.seed),
    })?;
    let mut sink = RunSink::new(RunState::new(instances), job_checks::check_time(&job.submission));
    let follower = Follower::new(&job.submission, instances, seed, scenario, &mut sink)?;
    interrupt::watch(follower.interrupter()).map_err(Failure::system("handle signals"))?;
    let streams = Streams { reports: options.wait, lines: options.wait && !(options.quiet && options.json) };
    let bar = if options.json || options.quiet || options.no_progress {
        ProgressBar::hidden()
    } else {
        ProgressBar::new_spinner()
    };
    bar.set_style(ProgressStyle::with_template("{spinner} {msg}").expect("a valid template"));
    let mut watch = JobWatch {
        client: client.clone(),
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
        last_poll: Instant::now(),
        killed: false,
        is_interrupted: false,
        sink,
        events: Some(Vec::new()),
        flaws: Vec::new(),
        hidden_samples: 0,
    };
    let followed = follower.follow(&client, id, streams, &mut watch)?;
    watch.bar.finish_and_clear();
    match followed {
        Followed::Partly => return Ok(watch.leave()),
        Followed::ToEnd { has_all_lines: false, .. } => {
            print_status(&format!("some lines haven't arrived: `splay logs {id}` shows them"));
        }
        Followed::ToEnd { .. } if streams.lines && watch.hidden_samples == 0 => {
            fetched::confirm(&client, id, fetched::LOG);
        }
        Followed::ToEnd { .. } => {}
    }
    watch.finish()
}

impl Observer for JobWatch {
    fn publish(&mut self, event: Event) {
        if let Some(events) = &mut self.events
            && !matches!(event.what, EventKind::Output { .. })
        {
            events.push(event);
        }
    }

    fn lose_reports(&mut self, failure: Failure) -> Result<(), Failure> {
        self.events = None;
        self.bar.suspend(|| warn(&format!("can't tell whether the job runs as asked: {failure}")));
        Ok(())
    }

    fn update(&mut self, update: &JobUpdate) -> Result<ControlFlow<()>, Failure> {
        match update {
            JobUpdate::Event(event) => self.event(event)?,
            JobUpdate::Line(line) => self.line(line.clone())?,
            JobUpdate::ControllerLost(why) => self.print_note(&format!("{why}; retrying")),
            JobUpdate::ControllerBack => self.print_note("reconnected to the controller"),
            JobUpdate::Interrupt => self.interrupted()?,
            _ => {}
        }
        Ok(self.flow())
    }

    fn tick(&mut self, _: Option<Duration>) -> Result<ControlFlow<()>, Failure> {
        if self.state < JobState::Running && self.last_poll.elapsed() >= POLL_INTERVAL {
            self.last_poll = Instant::now();
            if let Ok(job) = fetch_job(&self.client, &self.id) {
                self.bar.set_message(indented(&terminal_text(&progress(&job))));
                self.bar.tick();
            }
        }
        Ok(self.flow())
    }

    fn show_delivery(&mut self, text: &str) {
        self.print_note(text);
    }
}

impl JobWatch {
    /// A command without `--wait` returns once the job runs, or won't start soon.
    fn flow(&self) -> ControlFlow<()> {
        let is_stuck = self.state == JobState::Queued && self.since.elapsed() > QUEUE_WAIT;
        let can_return = !self.options.wait && (self.state == JobState::Running || is_stuck);
        if can_return || self.is_interrupted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn event(&mut self, event: &JobEvent) -> Result<(), Failure> {
        if self.options.json {
            print(&format!("{}\n", serde_json::json!({ "event": event })))?;
        }
        match &event.what {
            JobEventKind::State { state, why, .. } => {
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
            JobEventKind::Note { text, flaw } => {
                if flaw.is_some() {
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

    /// Handles Ctrl-C: the job continues, unless the user asked to kill it.
    fn interrupted(&mut self) -> Result<(), Failure> {
        self.bar.finish_and_clear();
        if self.options.kill_on_exit && !self.killed {
            self.killed = true;
            let reason = "splay submit was interrupted".to_owned();
            let kill = Kill { reason, ..Kill::default() };
            self.client.send_empty("POST", &format!("/jobs/{}/kill", path_segment(&self.id)), Some(&kill))?;
            self.print_note(&format!("killing job {} (press Ctrl-C again to stop waiting)", self.id));
        } else {
            self.is_interrupted = true;
        }
        Ok(())
    }

    /// Prints the end of the job.
    fn finish(&mut self) -> Result<ExitCode, Failure> {
        let mut job = retry(|| fetch_job(&self.client, &self.id))?;
        let (checks, mut conditions) = retry(|| checks::fetch(&self.client, &job, self.options.check_time))?;
        conditions.flaws.extend(self.flaws.drain(..));
        let is_violated = checks.has(CheckState::Violated);
        let outcome = summary_text(&job.summary, is_violated);
        // A failure or a kill would explain unused rules.
        let has_run_fully = job.summary.is_at_time_limit() || exit_status(&job.summary) == Some(0);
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
        let has_flaw = self.options.wait && has_run_fully && !self.killed && self.tell_closing_departures();
        Ok(ExitCode::from(match exit_status(&job.summary).unwrap_or(0) {
            _ if self.killed => STATUS_INTERRUPTED,
            _ if is_violated => STATUS_INSTANCE_FAILED,
            0 if !conditions.flaws.is_empty() || !losses.is_empty() => STATUS_MISSING_RESULTS,
            0 if !missing.is_empty() || !disturbances.is_empty() && !has_moved => STATUS_MISSING_RESULTS,
            0 if checks.has_undecided() => STATUS_UNDECIDED,
            0 if has_flaw => STATUS_MISSING_RESULTS,
            status => status,
        }))
    }

    /// Returns whether one of them is a flaw.
    fn tell_closing_departures(&mut self) -> bool {
        let Some(mut events) = self.events.take() else { return false };
        events.sort_by_key(|event| event.at);
        for event in &events {
            self.sink.publish(event);
        }
        let mut departures = self.sink.conclude_audit();
        let state = self.sink.state();
        let closing = state.closing_departures().into_iter().chain(state.kinds().departures());
        departures.extend(closing.filter(|departure| CLOSING_KINDS.contains(&departure.kind)));
        departures.iter().for_each(tell);
        departures.iter().any(|departure| departure.severity == Severity::Flaw)
    }

    /// Returns while the job runs or is queued.
    fn leave(&self) -> ExitCode {
        let id = &self.id;
        if self.is_interrupted {
            print_status(&goes_on_text(id));
            return ExitCode::from(STATUS_INTERRUPTED);
        }
        self.print_note(&format!(
            "`splay logs {id} -f` follows it, `splay job {id}` shows its state, `splay kill {id}` ends it"
        ));
        ExitCode::SUCCESS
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
