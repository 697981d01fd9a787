//! `splay jobs`, `splay job` and `splay kill`.

use std::fmt::Write as _;
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_common::shell::shell_line;
use splay_model::groups::sizes_in_environment;
use splay_model::quantity::{counted, size_text};
use splay_overlay_svg::{Overlay, PictureKind};
use splay_protocol::api::{
    Instance, InstanceState, Job, JobCounters, JobEventKind, JobKey, JobState, JobSummary, Kill, SeatHolder,
    Spread, Verdict, thread_deaths,
};
use splay_protocol::session::Ending;
use splay_report::checks::{Checks, word_of};
use splay_reporters::instance_set::InstanceSet;

use crate::testbed::client::path_segment;
use crate::testbed::follow::connection_lost;
use crate::testbed::outcome::{is_listed_as, move_text, outcome_text, reached_state_text, state_text};
use crate::testbed::table::{Fields, Table, indented};
use crate::testbed::times::{ago, local_time, now, span};
use crate::testbed::{ControllerArgs, STATUSES, fetch_job, fetched, job_names, print};

/// Longest history in the text output; JSON has all entries.
const MAX_ROWS: usize = 40;

/// List jobs, newest last.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay jobs\n  splay jobs --active\n  splay jobs --state failed --state killed --last 10\n  \
     splay jobs --user ann --json\n\n{STATUSES}"
))]
pub struct JobsArgs {
    /// List only jobs in this state (queued, running, ended ...); repeatable.
    ///
    /// A job that reached its time limit is `ended`, as in the list. `failed` also finds jobs with failed instances or threads.
    #[arg(long, value_name = "STATE", value_parser = state)]
    state: Vec<JobState>,
    /// List only jobs that haven't finished.
    #[arg(long)]
    active: bool,
    /// List only this user's jobs.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// List only jobs whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// List only the last N jobs.
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    #[command(flatten)]
    target: ControllerArgs,
}

fn state(text: &str) -> Result<JobState, String> {
    let text = text.replace(['-', ' '], "_");
    serde_json::from_value(text.clone().into()).map_err(|_| {
        "queued, deploying, loading, starting, running, stopping, ended, killed, failed, refused or queue_timeout".into()
    })
}

pub fn list(args: JobsArgs) -> Result<ExitCode, Failure> {
    let filtered = !args.state.is_empty() || args.active || args.user.is_some() || args.name.is_some();
    let path = match args.last {
        Some(last @ 1..=100_000) if !filtered => format!("/jobs?limit={last}"),
        _ => "/jobs".to_owned(),
    };
    let mut jobs: Vec<JobSummary> = args.target.client()?.get(&path)?;
    jobs.retain(|job| {
        (args.state.is_empty() || args.state.iter().any(|state| is_listed_as(job, *state)))
            && (!args.active || !job.state.is_final())
            && args.user.as_ref().is_none_or(|user| *user == job.owner)
            && args.name.as_ref().is_none_or(|name| job.name.contains(name))
    });
    if let Some(last) = args.last {
        jobs.drain(..jobs.len().saturating_sub(last));
    }
    args.target.show(&jobs, |jobs| {
        if jobs.is_empty() {
            return "no jobs\n".to_owned();
        }
        let mut table = Table::new(&[
            "JOB",
            "NAME",
            "OWNER",
            "STATE",
            ">INSTANCES",
            ">RUN",
            ">DONE",
            ">FAILED",
            "CHECKS",
            "SUBMITTED",
            "TOOK",
            "WHY",
        ]);
        for job in jobs {
            // Scripts count the columns, so an outcome that says more than the state goes in the last one.
            let (state, outcome) = (reached_state_text(job.state, job.kill_cause), outcome_text(job));
            let why = if outcome == state { job.why.clone() } else { format!("{outcome} ({})", job.why) };
            table.row([
                job.id.clone(),
                job.name.clone(),
                job.owner.clone(),
                state,
                job.instances.to_string(),
                job.running.to_string(),
                job.finished.to_string(),
                job.failed.to_string(),
                job.verdict.name().to_owned(),
                ago(job.submitted_at, now()),
                duration_of(job),
                why,
            ]);
        }
        table.to_string()
    })?;
    Ok(ExitCode::SUCCESS)
}

fn duration_of(job: &JobSummary) -> String {
    job.started_at.map_or_else(String::new, |start| span(job.ended_at.unwrap_or_else(now) - start))
}

/// Show a job's state, instances and history.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay job j3f0c9a1b2d4\n  splay job j3f0c9a1b2d4 --instances\n  \
     splay job j3f0c9a1b2d4 --instance 1,3-4\n  splay job j3f0c9a1b2d4 --code > app.lua\n  \
     splay job j3f0c9a1b2d4 --keys\n  \
     splay job j3f0c9a1b2d4 --counters\n  \
     splay job j3f0c9a1b2d4 --samples > samples.csv\n  \
     splay job j3f0c9a1b2d4 --plot ring > ring.svg\n  \
     splay job j3f0c9a1b2d4 --json\n\n{STATUSES}"
))]
pub struct JobArgs {
    /// The job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB")]
    id: String,
    /// List every instance, not just the first few and those that failed.
    #[arg(long)]
    instances: bool,
    /// List only these instances, such as 3,7 or 1-5,9.
    #[arg(long = "instance", value_name = "LIST")]
    only: Option<InstanceSet>,
    /// Print the job's program.
    #[arg(long, conflicts_with_all = ["instances", "only", "json"])]
    code: bool,
    /// Print the job's etcd store (see `splay submit --etcd`).
    #[arg(long, conflicts_with_all = ["instances", "only", "code"])]
    keys: bool,
    /// Print live instances, traffic and CPU time for each second (each minute after the first hour).
    #[arg(long, conflicts_with_all = ["instances", "only", "code", "keys"])]
    counters: bool,
    /// Print a finished job's samples of `splay.measure` as CSV, and exit with status 16 if any may be missing.
    #[arg(long, conflicts_with_all = ["instances", "only", "code", "keys", "counters", "checks", "plot", "json"])]
    samples: bool,
    /// Print the state of each check: held, violated, never exercised, or not supported.
    #[arg(long, conflicts_with_all = ["instances", "only", "code", "keys", "counters", "plot"])]
    checks: bool,
    /// Print the current or final overlay as SVG, or with --json as data for `splay plot` [default: the first
    /// kind that the program declares fields for].
    #[arg(long, value_name = "KIND", num_args = 0..=1, conflicts_with_all = ["instances", "only", "code", "keys", "counters"])]
    plot: Option<Option<PictureKind>>,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn show(mut args: JobArgs) -> Result<ExitCode, Failure> {
    args.id = job_names::find(&args.target.client()?, &args.id)?;
    if args.code {
        let client = args.target.client()?;
        let mut code = client.stream(&format!("/jobs/{}/code", path_segment(&args.id)), &[])?;
        if io::stdout().is_terminal() {
            let mut bytes = Vec::new();
            io::copy(&mut code, &mut bytes).map_err(|error| connection_lost(&client, &error))?;
            print(&String::from_utf8_lossy(&bytes).replace("\r\n", "\n"))?;
        } else {
            io::copy(&mut code, &mut io::stdout().lock()).map_err(Failure::Output)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.keys {
        let keys: Vec<JobKey> =
            args.target.client()?.get(&format!("/jobs/{}/keys", path_segment(&args.id)))?;
        args.target.show(&keys, |keys| keys_table(keys))?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.samples {
        return super::run::print_samples(args.target.client()?, &args.id);
    }
    if args.counters {
        let rows: Vec<JobCounters> =
            args.target.client()?.get(&format!("/jobs/{}/counters", path_segment(&args.id)))?;
        args.target.show(&rows, |rows| counters_table(rows))?;
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(kind) = args.plot {
        return draw(&args, kind);
    }
    let job = fetch_job(&args.target.client()?, &args.id)?;
    if args.checks {
        let (checks, _) = crate::testbed::checks::fetch(&args.target.client()?, &job, None)?;
        if checks.is_empty() && !job.checks.is_empty() {
            return Err(Failure::Testbed(format!(
                "the job's reports have been removed; `splay job {}` still shows its verdict",
                args.id
            )));
        }
        for stored in &job.checks {
            if checks.iter().any(|check| check.name == stored.name)
                && !checks
                    .iter()
                    .any(|check| check.name == stored.name && word_of(check.state) == stored.state)
            {
                print_status(&format!(
                    "note: the controller stored `{}` as {} when the job ended; this is how today's rules judge its reports",
                    stored.name, stored.state
                ));
            }
        }
        args.target.show(&checks, checks_table)?;
    } else {
        args.target.show(&job, |job| about(job, args.only.as_ref(), args.instances))?;
    }
    if job.summary.state.is_final() && (args.checks || !job.checks.is_empty()) {
        fetched::confirm(&args.target.client()?, &args.id, fetched::CHECKS);
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints a picture of the job's overlay, or its data.
fn draw(args: &JobArgs, kind: Option<PictureKind>) -> Result<ExitCode, Failure> {
    let overlay: Overlay = args.target.client()?.get(&format!("/jobs/{}/overlay", path_segment(&args.id)))?;
    if args.target.json {
        args.target.show(&overlay, |_| String::new())?;
        return Ok(ExitCode::SUCCESS);
    }
    let kind = kind.unwrap_or_else(|| PictureKind::of(&overlay));
    let text = splay_overlay_svg::draw(kind, &overlay).map_err(|source| Failure::Plot { kind, source })?;
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

fn checks_table(checks: &Checks) -> String {
    if checks.is_empty() {
        return "the job hasn't reported any checks\n".to_owned();
    }
    checks.iter().map(|check| indented(&format!("{}: {}", check.name, check.outcome())) + "\n").collect()
}

fn keys_table(keys: &[JobKey]) -> String {
    let mut table = Table::new(&[">INDEX", "KEY", ">ENDS IN", "VALUE"]);
    for key in keys {
        let path = if key.value.is_none() { format!("{}/", key.key) } else { key.key.clone() };
        table.row([
            key.index.to_string(),
            path,
            key.ends_at.map_or_else(String::new, |at| span((at - now()).max(0.0))),
            key.value.clone().unwrap_or_default(),
        ]);
    }
    table.to_string()
}

fn counters_table(rows: &[JobCounters]) -> String {
    let mut table = Table::new(&[">SECOND", ">LIVE", ">MESSAGES", ">SENT", ">CALLS", ">CPU"]);
    for row in rows {
        table.row([
            row.seconds.to_string(),
            row.live.to_string(),
            row.messages.to_string(),
            size_text(row.bytes),
            row.calls.to_string(),
            span(row.cpu_seconds),
        ]);
    }
    table.to_string()
}

fn about(job: &Job, only: Option<&InstanceSet>, all: bool) -> String {
    let summary = &job.summary;
    let mut fields = Fields::default();
    let mut field = |name: &str, value: String| fields.add(name, value);
    let why = if summary.why.is_empty() { String::new() } else { format!(" ({})", summary.why) };
    field("job", format!("{} {}", summary.id, summary.name));
    field("description", job.submission.description.clone());
    field("arguments", shell_line(&job.submission.arguments));
    field("groups", sizes_in_environment(&job.submission.environment));
    field("releases", job.releases.join(", "));
    field("owner", summary.owner.clone());
    field("state", format!("{}{why}", outcome_text(summary)));
    field("checks", verdict_text(job));
    field(
        "instances",
        format!(
            "{}: {} running, {} finished, {} failed",
            summary.instances, summary.running, summary.finished, summary.failed
        ),
    );
    let kept = |seats: u32| format!("no other job on its machines, which have {seats} seats");
    field("exclusive", summary.kept_seats.filter(|seats| *seats > 0).map_or_else(String::new, kept));
    field(
        "public",
        if summary.private { String::new() } else { "other jobs and programs can reach it".to_owned() },
    );
    if let Some(queue) = &job.queue {
        field("queue", format!("place {}", queue.place));
        let holder = |holder: &SeatHolder| {
            format!("{} by {} until {} at the latest", holder.seats, holder.user, local_time(holder.until))
        };
        field("seats held", queue.holders.iter().map(holder).collect::<Vec<_>>().join("; "));
    }
    field("submitted", local_time(summary.submitted_at));
    field("scheduled", job.submission.scheduled_at.map_or_else(String::new, local_time));
    field("started", summary.started_at.map_or_else(String::new, local_time));
    field(
        "ended",
        summary
            .ended_at
            .map_or_else(String::new, |at| format!("{}, after {}", local_time(at), duration_of(summary))),
    );
    field("seed", job.seed.clone());
    let files: Vec<String> =
        job.files.iter().map(|file| format!("{} ({})", file.path, size_text(file.bytes))).collect();
    field("files", files.join(", "));
    field("start skew", job.start_skew.map_or_else(String::new, format_distribution));
    if let Some(churn) = &job.churn {
        let late = churn
            .lateness
            .map_or_else(String::new, |late| format!("; late by {}", format_distribution(late)));
        let again = churn
            .replacements
            .map_or_else(String::new, |took| format!("; moved in {}", format_distribution(took)));
        field(
            "churn",
            format!(
                "{} of {} steps done, {} moved ({} spares left), ends {} after the start{late}{again}",
                churn.done,
                churn.steps,
                churn.moved,
                churn.spares,
                span(churn.ends_after)
            ),
        );
    }
    let logs = &job.logs;
    let mut lines = format!("{}, {}", counted(logs.lines, "line"), size_text(logs.stored_bytes));
    if let Some(at) = job.removed_at {
        let _ = write!(lines, "; removed, with the results, on {}", local_time(at));
    }
    field("logs", lines);
    field("missing", missing_text(job));
    fields.into_text() + &history(job) + &limits(job) + &instances(job, only, all)
}

/// What the controller couldn't store, and why.
fn missing_text(job: &Job) -> String {
    let mut lines = job.logs.losses();
    if let Some(first) = job.missing_results.files.first() {
        let files = counted(job.missing_results.count, "result file");
        lines.push(format!("{files} not stored, such as `{}`: {}", first.path, first.why));
    }
    lines.join("\n")
}

/// The verdict, and below it the outcome of each check.
fn verdict_text(job: &Job) -> String {
    let mut text = job.summary.verdict.name().to_owned();
    if job.summary.verdict == Verdict::Unchecked && job.removed_at.is_none() {
        let _ = write!(text, " (try `splay job {} --checks`)", job.summary.id);
    }
    for check in &job.checks {
        let _ = write!(text, "\n{}: {}", check.name, check.outcome);
    }
    text
}

fn format_distribution(spread: Spread) -> String {
    let Spread { count, p50_ms, median_ms, p99_ms, max_ms, .. } = spread;
    let median_ms = median_ms.unwrap_or(p50_ms);
    format!("{median_ms:.1} ms median, {p99_ms:.1} ms 99th percentile, {max_ms:.1} ms max ({count} measured)")
}

/// Formats states with their times, moves and notes.
fn history(job: &Job) -> String {
    let mut table = Table::new(&["TIME", ">AFTER", "WHAT"]);
    for event in &job.history {
        let what = match &event.what {
            JobEventKind::State { state, why, .. } if why.is_empty() => state_text(*state),
            JobEventKind::State { state, why, kill_cause } => {
                format!("{} ({why})", reached_state_text(*state, *kill_cause))
            }
            JobEventKind::Moved { position, from, to } => move_text(*position, from, to),
            JobEventKind::Note { text, .. } => text.clone(),
            JobEventKind::Started { .. }
            | JobEventKind::InstanceEnded { .. }
            | JobEventKind::Limit { .. } => continue,
        };
        table.row([local_time(event.at), span((event.at - job.summary.submitted_at).max(0.0)), what]);
    }
    if table.is_empty() { String::new() } else { format!("\n{table}") }
}

fn limits(job: &Job) -> String {
    let mut table = Table::new(&["LIMIT", ">INSTANCE", ">ALLOWED", ">REACHED", "TIME"]);
    for event in &job.history {
        if let JobEventKind::Limit { position, limit, allowed, reached } = &event.what {
            let who = if *position == 0 { "worker".to_owned() } else { position.to_string() };
            table.row([limit.clone(), who, allowed.to_string(), reached.to_string(), local_time(event.at)]);
        }
    }
    if table.is_empty() { String::new() } else { format!("\n{table}") }
}

fn instances(job: &Job, only: Option<&InstanceSet>, all: bool) -> String {
    let mut chosen: Vec<&Instance> =
        job.members.iter().filter(|member| only.is_none_or(|only| only.contains(member.position))).collect();
    // The sort keeps the order of positions otherwise.
    chosen.sort_by_key(|member| !member.failed && member.thread_error.is_none());
    if chosen.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&[
        ">INSTANCE",
        "SPLAYD",
        "ADDRESS",
        "STATE",
        ">TIME",
        ">CPU",
        ">MEMORY",
        ">SENT",
        ">RECEIVED",
        ">CALLS",
        "DETAIL",
    ]);
    let shown = if all || only.is_some() { chosen.len() } else { chosen.len().min(MAX_ROWS) };
    for member in &chosen[..shown] {
        let usage = |figure: fn(&splay_protocol::session::UsageTotals) -> String| {
            member.current_usage.or(member.usage).as_ref().map_or_else(String::new, figure)
        };
        let lived = member.started_at.map(|start| match member.state {
            InstanceState::Ended => member.ended_at.unwrap_or(start) - start,
            _ => now() - start,
        });
        table.row([
            member.position.to_string(),
            member.splayd_name.clone(),
            format!("{}:{}", member.ip, member.port),
            state_of(member),
            lived.map_or_else(String::new, |seconds| span(seconds.max(0.0))),
            usage(|usage| span(usage.cpu_us as f64 / 1e6)),
            usage(|usage| size_text(usage.memory_bytes)),
            usage(|usage| size_text(usage.sent_bytes)),
            usage(|usage| size_text(usage.received_bytes)),
            usage(|usage| usage.calls_made.to_string()),
            detail_of(member),
        ]);
    }
    let mut text = format!("\n{table}");
    if shown < chosen.len() {
        let _ = writeln!(text, "... and {} more (--instances shows all)", chosen.len() - shown);
    }
    if job.churn.is_some() {
        text.push_str("Each row counts from its instance's last start; --counters shows the job's totals.\n");
    }
    text
}

/// Why an instance has ended or failed. `cause` in the controller's `web/outcome.js` follows the same rule.
fn detail_of(member: &Instance) -> String {
    let exit = member.detail.lines().next().unwrap_or("");
    let threads = match &member.thread_error {
        Some(error) => Some(format!("a thread died: {error}")),
        None => thread_deaths(member.usage.map_or(0, |usage| usage.thread_errors)),
    };
    let is_own_failure =
        matches!(member.ending, Some(Ending::ExitCode | Ending::Error | Ending::Limit | Ending::Lost));
    match threads {
        Some(threads) if is_own_failure && !exit.is_empty() => format!("{exit}; {threads}"),
        Some(threads) => threads,
        None => exit.to_owned(),
    }
}

fn state_of(member: &Instance) -> String {
    match (member.state, member.ending) {
        (InstanceState::Waiting, _) => "waiting",
        (InstanceState::Running, _) => "running",
        (InstanceState::Ended, None) => "ended",
        (InstanceState::Ended, Some(ending)) => match ending {
            // Threads of it have died, or an earlier life has failed.
            Ending::Finished if member.failed => "failed",
            Ending::Finished => "finished",
            Ending::ExitCode => "exit status",
            Ending::Error => "error",
            Ending::Limit => "limit",
            Ending::Stopped => "stopped",
            Ending::Churn => "left",
            Ending::Lost => "lost",
        },
    }
    .to_owned()
}

/// Kill jobs.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay kill j81b2d4a09c7 --reason 'wrong parameters'\n\n{STATUSES}"
))]
pub struct KillArgs {
    /// Each job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB", required = true)]
    ids: Vec<String>,
    /// Record this reason with the job.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Time allowed for job.on_stop, up to 1h [default: the job's --grace].
    #[arg(long, value_name = "TIME", value_parser = splay_model::quantity::duration)]
    grace: Option<Duration>,
    #[command(flatten)]
    target: ControllerArgs,
}

/// Tries to kill each job, also after a failure.
pub fn kill(args: KillArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let mut failed = None;
    for id in &args.ids {
        let grace_time = args.grace.map(|grace| grace.as_secs_f64());
        let kill = Kill { reason: args.reason.clone(), grace_time };
        let killed = job_names::find(&client, id).and_then(|id| {
            client.send_empty("POST", &format!("/jobs/{}/kill", path_segment(&id)), Some(&kill))?;
            Ok(id)
        });
        match killed {
            Ok(id) => args.target.confirm(&format!("killing {id}"))?,
            Err(failure) if args.ids.len() > 1 && failure.status() == 9 => {
                print_status(&format!("{id}: {failure}"));
                failed = Some(failure.status());
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(failed.map_or(ExitCode::SUCCESS, ExitCode::from))
}
