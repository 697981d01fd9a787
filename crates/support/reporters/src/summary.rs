//! Writes the summary of a run: a few lines for the terminal, summary.txt with a row per instance, and
//! summary.json with all metrics.

mod abridged;
mod json;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use splay_model::departure::{Cause, Departure, DepartureKind, Severity};
use splay_model::quantity::{counted, size_text};
use splay_report::checks::{CheckKind, CheckState, Checks, Gap};
use splay_report::event::{Event, rounded_seconds};
use splay_report::{EndReason, InstanceNumber, RunDescription};

pub use self::json::{GroupTotals, InstanceRow, SUMMARY, Summary, Usage};
use crate::reporter::{Reporter, ReporterError};
use crate::results::Results;
use crate::run_state::{InstanceState, RunState, first_line};
use crate::warnings::{self, Departures};

/// Greatest number of failures in the terminal's summary; the files have all.
const MAX_FAILURES: usize = 10;

/// The same for the lines of the table of measures.
const MAX_MEASURE_LINES: usize = 16;

/// Beyond this number of instances, the files have rows only for those that failed or lost a thread. A row takes 500 bytes.
const MAX_ROWS: u32 = 100_000;

/// Printed if no instance did anything, which may be because the program only defines functions.
const NO_OUTPUT_HINT: &str = "no instance wrote or sent anything; if that's unexpected, check that the program passes its \
                              main function to `events.run`";

fn only_finished(run_state: &RunState) -> bool {
    run_state.status() == 0
        && run_state.wrote_files == Some(false)
        && run_state.measures().is_empty()
        && run_state.checks().is_empty()
        && run_state
            .instances()
            .all(|(_, entry)| matches!(entry.ended.as_deref(), Some((_, EndReason::Finished))))
}

/// The instances that have a row in the files.
fn listed(run_state: &RunState) -> impl Iterator<Item = (InstanceNumber, &InstanceState)> {
    let lists_all = run_state.total() <= MAX_ROWS;
    run_state
        .instances()
        .filter(move |(_, entry)| lists_all || entry.failure.is_some() || entry.thread_errors > 0)
}

pub struct SummaryFiles {
    run: RunDescription,
    started: Timestamp,
    results: Results,
}

impl SummaryFiles {
    pub fn new(run: RunDescription, started: Timestamp, results: Results) -> SummaryFiles {
        SummaryFiles { run, started, results }
    }
}

impl Reporter for SummaryFiles {
    fn on_event(&mut self, _event: &Event) -> Result<(), ReporterError> {
        Ok(())
    }

    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        self.results.write_json(SUMMARY, &summary(run_state, &self.run, self.started))?;
        let text = table(run_state, &self.run, self.started);
        Ok(self.results.write("summary.txt", text.as_bytes())?)
    }
}

/// Counts the kinds of ends, most frequent first: `48 finished, 1 error, 1 exit 3`.
fn endings(run_state: &RunState) -> String {
    let mut counts: Vec<(String, u32)> = run_state.endings().into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.iter().map(|(label, count)| format!("{count} {label}")).collect::<Vec<_>>().join(", ")
}

/// The same in plainer words, for the terminal. An instance that only finished because its threads died has failed.
fn endings_in_words(run_state: &RunState) -> String {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for (_, entry) in run_state.instances() {
        let words = match entry.ended.as_deref().map(|(_, ending)| ending) {
            Some(EndReason::Finished) if entry.thread_errors > 0 => "failed".to_owned(),
            Some(EndReason::Error(_)) => "failed".to_owned(),
            Some(EndReason::Exit(0)) if entry.thread_errors == 0 => "exited normally".to_owned(),
            Some(EndReason::Exit(status)) => format!("exited with status {status}"),
            Some(other) => other.label(),
            None => "never started".to_owned(),
        };
        *counts.entry(words).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    match &counts[..] {
        [(words, 2..)] if words == "exited normally" => format!("all {words}"),
        _ => counts.iter().map(|(words, count)| format!("{count} {words}")).collect::<Vec<_>>().join(", "),
    }
}

/// The summary on the terminal. If `failures_shown`, it leaves out the reasons of failed instances.
pub fn short_summary(run_state: &RunState, failures_shown: bool) -> String {
    let mut text = String::new();
    let measures = run_state.measure_table();
    text.extend(measures.iter().take(MAX_MEASURE_LINES).map(|line| format!("splay: {line}\n")));
    if measures.len() > MAX_MEASURE_LINES {
        let _ =
            writeln!(text, "splay: ... and {} more (all in summary.txt)", measures.len() - MAX_MEASURE_LINES);
    }
    let cause = run_state.cause().map_or(String::new(), |cause| format!(" ({cause})"));
    let (total, time) = (instances(run_state.total()), seconds_text(run_state.latest()));
    let _ = writeln!(text, "splay: {total} in {time}{cause}: {}", endings_in_words(run_state));
    if let Some(line) = churn_line(run_state) {
        let _ = writeln!(text, "splay: churn: {line}");
    }
    let failed = run_state
        .instances()
        .filter_map(|(number, entry)| Some((number, one_line(entry.failure.as_deref()?))));
    list_messages(&mut text, failed.filter(|_| !failures_shown), "failed");
    let threads = run_state.instances().filter_map(|(number, entry)| {
        let first = entry.first_thread_error.as_ref()?;
        let count = entry.thread_errors;
        let what = match (entry.lived_on, count) {
            (false, 1) => "a thread died".to_owned(),
            (false, _) => format!("threads died ({count})"),
            (true, 1) => "the main thread died, but the instance kept running".to_owned(),
            (true, _) => {
                format!("threads died ({count}), including the main one, but the instance kept running")
            }
        };
        Some((number, format!("{what}: {first}")))
    });
    list_messages(&mut text, threads, "lost threads");
    text
}

/// The last lines on the terminal: what the checks found, and where the results are. `is_quiet`: the terminal hasn't shown the
/// instances' lines.
pub fn verdict(run_state: &RunState, folder: &Path, is_quiet: bool) -> String {
    let mut text = String::new();
    // The judge prints its reason as an ordinary line.
    let checks = run_state.checks();
    let wrong = checks.in_state(CheckState::Violated).find(|check| check.kind == CheckKind::Verdict);
    if let Some(reason) = wrong.and_then(|check| check.reason.as_ref()).filter(|_| is_quiet) {
        let _ = writeln!(text, "splay: {reason}");
    }
    for line in checks.results_line().into_iter().chain(checks.warnings()).chain(undecided(run_state)) {
        let _ = writeln!(text, "splay: {line}");
    }
    for departure in departures_of_traffic(run_state) {
        let label = if departure.severity == Severity::Note { "" } else { "warning: " };
        let _ = writeln!(text, "splay: {label}{departure}");
    }
    for flaw in run_state.departures().of(Severity::Flaw) {
        let _ = writeln!(text, "splay: {}", flaw.labelled());
    }
    let _ = writeln!(text, "splay: results in {}", folder.display());
    text
}

/// The lines about histories that couldn't be checked to their end.
fn undecided(run_state: &RunState) -> Vec<String> {
    run_state.check_results().undecided().iter().map(ToString::to_string).collect()
}

fn departures_of_traffic(run_state: &RunState) -> Vec<Departure> {
    let mut departures = run_state.kinds().departures();
    let usage = run_state.usage();
    if run_state.lines() + usage.sent_bytes + usage.received_bytes == 0 && only_finished(run_state) {
        departures.push(Departure::note(Cause::Program, NO_OUTPUT_HINT));
    }
    departures
}

/// All departures of the run. Those of the events come last, because only they can be many.
fn all_departures(run_state: &RunState) -> Departures {
    let mut all = warnings::of_command();
    // A program that's meant for every engine has checks that only a simulation can evaluate.
    let checks = run_state.checks();
    let simulated: Checks =
        checks.iter().filter(|check| check.gap == Some(Gap::NeedsSimulation)).cloned().collect();
    let expected = simulated.gaps();
    for text in checks.gaps().into_iter().chain(undecided(run_state)) {
        let severity = if expected.contains(&text) { Severity::Note } else { Severity::Warning };
        all.add(&Departure::new(severity, Cause::Program, text).of_kind(DepartureKind::CheckGap));
    }
    for departure in departures_of_traffic(run_state).iter().chain(run_state.departures().all()) {
        all.add(departure);
    }
    all
}

/// Lists the first few messages. Equal messages share a line; the last line counts the rest.
fn list_messages(text: &mut String, all: impl Iterator<Item = (u32, String)>, what: &str) {
    let mut alike: Vec<(u32, String, u32)> = Vec::new();
    let mut more = 0;
    for (number, line) in all {
        match alike.iter().position(|(_, said, _)| *said == line) {
            Some(at) => alike[at].2 += 1,
            None if alike.len() < MAX_FAILURES => alike.push((number, line, 0)),
            None => more += 1,
        }
    }
    for (number, line, others) in alike {
        let others = if others > 0 { format!(" and {others} more:") } else { String::new() };
        let _ = writeln!(text, "  [{number}]{others} {line}");
    }
    if more > 0 {
        let _ = writeln!(text, "  ... and {more} more that {what} (all in summary.txt)");
    }
}

/// `1 instance`, `2 instances`.
pub fn instances(count: u32) -> String {
    if count == 1 { "1 instance".to_owned() } else { format!("{count} instances") }
}

fn one_line(ending: &EndReason) -> String {
    first_line(&ending.to_string()).to_owned()
}

fn seconds_text(duration: Duration) -> String {
    match duration.as_secs_f64() {
        short if short < 10.0 => format!("{short:.2} s"),
        seconds => format!("{seconds:.1} s"),
    }
}

/// Summarizes churn: `62 events, late by 0.2 ms (median), 1.1 ms (p99), 1.4 ms (max)`.
fn churn_line(run_state: &RunState) -> Option<String> {
    let delays = run_state.lateness()?;
    if delays.max == 0.0 {
        return Some(counted(delays.count, "event"));
    }
    let ms = |seconds: f64| format!("{:.1} ms", seconds * 1e3);
    let (p50, p99, max) = (ms(delays.p50), ms(delays.p99), ms(delays.max));
    Some(format!("{}, late by {p50} (median), {p99} (p99), {max} (max)", counted(delays.count, "event")))
}

/// The text of summary.txt.
fn table(run_state: &RunState, run: &RunDescription, started: Timestamp) -> String {
    let mut text = String::new();
    let mut field = |name: &str, value: String| {
        let _ = writeln!(text, "{name:<10} {value}");
    };
    field("app", run.app_title.clone());
    field("command", run.command.clone());
    field("started", started.strftime("%Y-%m-%d %H:%M:%S UTC").to_string());
    let cause = run_state.cause().map_or(String::new(), |cause| format!(" ({cause})"));
    field("duration", format!("{}{cause}", seconds_text(run_state.latest())));
    field("instances", format!("{}: {}", run_state.total(), endings(run_state)));
    let usage = run_state.usage();
    field("cpu", seconds_text(usage.cpu));
    let (sent, received) = (size_text(usage.sent_bytes), size_text(usage.received_bytes));
    field("traffic", format!("{sent} sent, {received} received"));
    field("calls", format!("{} made, {} served", usage.calls_made, usage.calls_served));
    field("seed", run.seed.to_string());
    if let Some(line) = churn_line(run_state) {
        field("churn", line);
    }
    for line in run_state.checks().lines() {
        field("checks", line.trim_start_matches("checks ").to_owned());
    }
    let is_lost = |entry: &InstanceState| matches!(entry.failure.as_deref(), Some(EndReason::Lost));
    let lost: Vec<String> = run_state
        .instances()
        .filter(|(_, entry)| is_lost(entry))
        .map(|(number, _)| number.to_string())
        .collect();
    if !lost.is_empty() {
        let (count, numbers) = (instances(lost.len() as u32), lost.join(", "));
        field("lost", format!("{count} ({numbers}); the table of message kinds omits their messages"));
    }
    text += &run_state.kinds().table();
    if !run_state.measures().is_empty() {
        let _ = writeln!(text, "\n{}", run_state.measure_table().join("\n"));
    }
    let group_width = run.groups.sizes().map(|(group, _)| group.name().len().max("group".len())).max();
    let group_and_site = |group: Option<&str>, site: Option<&str>| {
        let group = group_width.map(|width| format!("  {:<width$}", group.unwrap_or_default()));
        let site = site.map(|site| format!("  {}", splay_chart::one_line(site)));
        group.into_iter().chain(site).collect::<String>().trim_end().to_owned()
    };
    let _ = writeln!(
        text,
        "\n{:>8}  {:<13} {:>9} {:>9} {:>9} {:>9} {:>9} {:>8} {:>8} {:>8} {:>7}{}",
        "instance",
        "end",
        "seconds",
        "cpu s",
        "memory",
        "sent",
        "received",
        "calls",
        "served",
        "lines",
        "died",
        group_and_site(Some("group"), (!run.sites.is_empty()).then_some("site"))
    );
    for (number, entry) in listed(run_state) {
        let (at, label) = match entry.ended.as_deref() {
            Some((at, ending)) => (*at, ending.label()),
            None => (Duration::ZERO, "never started".to_owned()),
        };
        let lived = at.saturating_sub(entry.started.unwrap_or(at)).as_secs_f64();
        let usage = entry.usage();
        let _ = writeln!(
            text,
            "{number:>8}  {label:<13} {lived:>9.3} {:>9.3} {:>9} {:>9} {:>9} {:>8} {:>8} {:>8} {:>7}{}",
            usage.cpu.as_secs_f64(),
            size_text(usage.memory_bytes),
            size_text(usage.sent_bytes),
            size_text(usage.received_bytes),
            usage.calls_made,
            usage.calls_served,
            entry.lines,
            entry.thread_errors,
            group_and_site(run.group_of(number), run.site_of(number)),
        );
    }
    let mut errors = String::new();
    for (number, entry) in run_state.instances() {
        if let Some(ending @ EndReason::Error(_)) = entry.failure.as_deref() {
            let _ = writeln!(errors, "\n[{number}] {ending}");
        }
        if let Some(error) = &entry.first_thread_error {
            let _ = writeln!(errors, "\n[{number}] first thread that died: {error}");
        }
    }
    text + &errors
}

fn summary(run_state: &RunState, run: &RunDescription, started: Timestamp) -> Summary {
    let row = |(instance, entry): (u32, &InstanceState)| InstanceRow {
        instance,
        group: run.group_of(instance).map(str::to_owned),
        site: run.site_of(instance).map(str::to_owned),
        ending: entry.ended.as_deref().map(|(_, ending)| ending.clone()),
        started_at: entry.started.map(rounded_seconds),
        ended_at: entry.ended.as_deref().map(|(at, _)| rounded_seconds(*at)),
        starts: entry.starts,
        live: Some(run_state.live_share(instance)),
        lines: entry.lines,
        usage: Usage::of(&entry.usage()),
        threads_died: entry.thread_errors,
        first_thread_error: entry.first_thread_error.as_deref().map(str::to_owned),
    };
    let mut groups: BTreeMap<_, _> =
        run.groups.sizes().map(|(group, _)| (group.name().to_owned(), GroupTotals::default())).collect();
    for (number, entry) in run_state.instances() {
        if let Some(totals) = run.group_of(number).and_then(|name| groups.get_mut(name)) {
            totals.add(run_state.live_share(number), entry.usage().sent_bytes, entry.usage().calls_made);
        }
    }
    let job = run_state.job();
    let departures = all_departures(run_state);
    let has_flaws_key = job.is_some() || departures.has_flaw();
    Summary {
        app: run.app.clone(),
        started_at: started.to_string(),
        duration_seconds: rounded_seconds(run_state.latest()),
        status: run_state.status(),
        stopped_by: run_state.cause(),
        checks: Some(run_state.checks()),
        warnings: departures.texts(Severity::Warning),
        departures: departures.all().to_vec(),
        layers: run_state.layers().to_vec(),
        flaws: has_flaws_key.then(|| departures.texts(Severity::Flaw)),
        mishaps: job.map_or(Vec::new(), |job| job.mishaps.clone()),
        clocks: job.and_then(|job| job.clocks.clone()),
        outages: job.map(|job| job.outages.clone()),
        machines: job.map(|job| job.machines.clone()),
        instances: run_state.total(),
        mean_live: Some((1..=run_state.total()).map(|number| run_state.live_share(number)).sum()),
        groups,
        ended_well: run_state.exited(),
        failed: run_state.failed(),
        never_started: run_state.never_started(),
        lines: run_state.lines(),
        counted: Some(crate::counted::names(run.engine)),
        usage: Usage::of(&run_state.usage()),
        messages: Some(run_state.kinds().counts.clone()),
        churn_late_seconds: run_state.lateness(),
        per_instance: listed(run_state).map(row).collect(),
    }
}
