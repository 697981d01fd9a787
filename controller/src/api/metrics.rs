//! Metrics of the testbed, for `/health` and for Prometheus.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use splay_protocol::api::{InstanceState, JobState, Role, SplaydState};
use splay_protocol::session::Ending;

use super::{ApiResult, ApiState, MetricsReader};
use crate::clock::now_us;

/// Numbers for `/health` and `/metrics`.
#[derive(Debug, Default)]
pub struct Figures {
    pub splayds: HashMap<SplaydState, u32>,
    seats: u64,
    used: u64,
    pub jobs: HashMap<JobState, u32>,
    log_lines: u64,
    log_bytes: u64,
    received_lines: u64,
    /// Seats that the jobs of each user hold.
    held: BTreeMap<String, u64>,
    /// By the splayd's name: its seats, and those in use.
    machines: BTreeMap<String, (u64, u64)>,
    /// By the splayd's name: seconds by which its clock is ahead of the controller's.
    clocks: BTreeMap<String, f64>,
    /// Instances of the jobs in memory, by what became of them.
    instances: BTreeMap<&'static str, u64>,
    /// The ended ones of them, by the reason.
    endings: BTreeMap<&'static str, u64>,
    /// Jobs that wait for seats, and since when the first one does.
    waiting: u64,
    waits_since_us: Option<u64>,
}

pub async fn figures(app: &ApiState) -> ApiResult<Figures> {
    let look = |state: &crate::state::State| {
        let mut figures = Figures {
            log_bytes: state.stored_log_bytes(),
            received_lines: state.received_lines(),
            ..Figures::default()
        };
        for splayd in state.splayds().values().filter(|splayd| !splayd.is_forgotten()) {
            *figures.splayds.entry(splayd.state).or_default() += 1;
            if splayd.state == SplaydState::Online {
                figures.seats += u64::from(splayd.record.info.max_instances);
            }
            figures.used += u64::from(splayd.used);
            let (seats, used) = figures.machines.entry(splayd.record.info.name.clone()).or_default();
            *seats += u64::from(splayd.record.info.max_instances);
            *used += u64::from(splayd.used);
            let clock = splayd.status.as_ref().and_then(|(_, status)| status.clock);
            if let (Some(clock), SplaydState::Online) = (clock, splayd.state) {
                let ahead = clock.offset_us.saturating_neg() as f64 / 1e6;
                figures.clocks.insert(splayd.record.info.name.clone(), ahead);
            }
        }
        for job in state.jobs().values() {
            *figures.held.entry(job.spec.owner.clone()).or_default() += u64::from(state.kept_seats(job));
            let summary = state.job_summary(job);
            for (name, count) in
                [("running", summary.running), ("finished", summary.finished), ("failed", summary.failed)]
            {
                *figures.instances.entry(name).or_default() += u64::from(count);
            }
            let seats = job.hosts.values().flat_map(|host| host.seats.values());
            for ending in
                seats.filter(|seat| seat.state == InstanceState::Ended).filter_map(|seat| seat.ending)
            {
                *figures.endings.entry(ending_name(ending)).or_default() += 1;
            }
            if let Some(since) = job.waits_since {
                figures.waiting += 1;
                figures.waits_since_us = Some(figures.waits_since_us.map_or(since, |first| first.min(since)));
            }
        }
        // The store counts the jobs whose logs were removed.
        for job in state.jobs().values().filter(|job| job.progress.removed_us.is_none()) {
            *figures.jobs.entry(job.progress.state).or_default() += 1;
            figures.log_lines += job.progress.logs.lines;
        }
        figures
    };
    let mut figures = app.hub.query(look).await?;
    let over = app.store.finished_figures().await?;
    figures.log_lines += over.log_lines;
    figures.log_bytes += over.log_bytes;
    over.states.into_iter().for_each(|(state, count)| *figures.jobs.entry(state).or_default() += count);
    Ok(figures)
}

fn ending_name(ending: Ending) -> &'static str {
    match ending {
        Ending::Finished => "finished",
        Ending::ExitCode => "exit_code",
        Ending::Error => "error",
        Ending::Limit => "limit",
        Ending::Stopped => "stopped",
        Ending::Churn => "churn",
        Ending::Lost => "lost",
    }
}

pub async fn metrics(
    State(app): State<Arc<ApiState>>,
    MetricsReader(caller): MetricsReader,
) -> ApiResult<Response> {
    let figures = figures(&app).await?;
    let mut text = String::new();
    // A counter falls only when the controller starts again; Prometheus knows that.
    let mut figure = |kind: &str, name: &str, help: &str, rows: Vec<(String, u64)>| {
        text.push_str(&format!("# HELP splay_{name} {help}\n# TYPE splay_{name} {kind}\n"));
        rows.iter().for_each(|(labels, value)| text.push_str(&format!("splay_{name}{labels} {value}\n")));
    };
    let cut = app.sessions.cut.load(Ordering::Relaxed);
    let cut = vec![(String::new(), cut)];
    figure(
        "counter",
        "sessions_cut_total",
        "Sessions of splayds that broke since the controller's start.",
        cut,
    );
    let received = vec![(String::new(), figures.received_lines)];
    figure(
        "counter",
        "log_lines_received_total",
        "Log lines of splayds since the controller's start.",
        received,
    );
    let mut gauge = |name: &str, help: &str, rows| figure("gauge", name, help, rows);
    let plain = |value: u64| vec![(String::new(), value)];
    use SplaydState::{Lost, Offline, Online, Revoked};
    let states = [(Online, "online"), (Offline, "offline"), (Lost, "lost"), (Revoked, "revoked")];
    let count = |state| figures.splayds.get(&state).copied().unwrap_or(0).into();
    gauge(
        "splayds",
        "Splayds by state.",
        states.map(|(state, name)| (format!("{{state=\"{name}\"}}"), count(state))).to_vec(),
    );
    gauge("seats", "Seats of the splayds that are online.", plain(figures.seats));
    gauge("seats_used", "Seats that jobs hold.", plain(figures.used));
    let mut jobs: Vec<_> = figures.jobs.iter().collect();
    jobs.sort();
    let rows = jobs
        .iter()
        .map(|(state, count)| (format!("{{state=\"{}\"}}", state.name()), u64::from(**count)))
        .collect();
    gauge("jobs", "Jobs by state.", rows);
    let labelled = |name: &str, value: &str| {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        format!("{{{name}=\"{value}\"}}")
    };
    // As with the list of jobs, an ordinary user only sees their own.
    let by_user = |values: &BTreeMap<String, u64>| {
        let visible =
            values.iter().filter(|(user, _)| caller.user.role != Role::User || **user == caller.user.name);
        visible.map(|(user, value)| (labelled("user", user), *value)).collect()
    };
    gauge("seats_held", "Seats that the jobs of a user hold.", by_user(&figures.held));
    let used = app.hub.query(|state| state.seat_seconds(now_us())).await?;
    gauge(
        "seat_seconds",
        "Seats by the time that a user's jobs held them in the last 30 days.",
        by_user(&used),
    );
    let machines = |of: fn(&(u64, u64)) -> u64| {
        figures.machines.iter().map(|(name, seats)| (labelled("splayd", name), of(seats))).collect()
    };
    gauge("splayd_seats", "Seats of a splayd.", machines(|seats| seats.0));
    gauge("splayd_seats_used", "Seats of a splayd that jobs hold.", machines(|seats| seats.1));
    let instances =
        figures.instances.iter().map(|(state, count)| (labelled("state", state), *count)).collect();
    gauge("instances", "Instances of present jobs, and of those that ended a short time ago.", instances);
    let endings =
        figures.endings.iter().map(|(ending, count)| (labelled("ending", ending), *count)).collect();
    gauge("instances_ended", "Ended instances of present jobs, by the reason.", endings);
    gauge("jobs_waiting", "Jobs that wait for seats.", plain(figures.waiting));
    let longest = figures.waits_since_us.map_or(0, |since| now_us().saturating_sub(since) / 1_000_000);
    gauge("longest_wait_seconds", "Time that the first of them has waited.", plain(longest));
    if let Some((free, _)) = app.config.disk.space() {
        gauge("disk_free_bytes", "Free space for the database and results.", plain(free));
    }
    gauge("log_lines", "Log lines stored.", plain(figures.log_lines));
    gauge("log_bytes", "Bytes of stored log lines, compressed.", plain(figures.log_bytes));
    text.push_str(
        "# HELP splay_splayd_clock_ahead_seconds Time by which the clock of a splayd is ahead of the controller's.\n\
         # TYPE splay_splayd_clock_ahead_seconds gauge\n",
    );
    for (name, ahead) in &figures.clocks {
        text.push_str(&format!("splay_splayd_clock_ahead_seconds{} {ahead}\n", labelled("splayd", name)));
    }
    Ok(([(CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response())
}
