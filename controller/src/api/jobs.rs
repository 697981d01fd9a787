//! Handlers for jobs: lists, single jobs, their files, and their events as a stream.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use splay_protocol::api::{
    ErrorCode, Fetched, Job, JobCounters, JobEvent, JobEventKind, JobSummary, Kill, Role,
};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use super::error::parse_json;
use super::event_stream::{EventSource, StreamEvent, send_events};
use super::page::Page;
use super::{ApiError, ApiResult, ApiState, Caller, JsonBody, QueryParams};
use crate::hub::JobFeed;
use crate::state::{Event, JobSpec, Rejected, micros};
use crate::store::{Store, StoreError};

/// Events in the view of a job: the first and the last ones. `/events` returns all of them.
const MAX_HISTORY_EVENTS: u32 = 1000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListParams {
    #[serde(default = "all")]
    limit: u32,
    /// Identifier of the first job of the page before.
    before: Option<String>,
}

fn all() -> u32 {
    100_000
}

/// Returns the latest jobs in the order of their submission.
pub async fn list(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    QueryParams(params): QueryParams<ListParams>,
) -> ApiResult<Page<JobSummary>> {
    let ListParams { limit, before } = params;
    if !(1..=all()).contains(&limit) {
        return Err(ApiError::bad("query: limit: must be from 1 to 100000"));
    }
    let before = match before {
        Some(id) => Some((visible_spec(&app, &caller, &id).await?.submitted_us, id)),
        None => None,
    };
    let own = (caller.user.role == Role::User).then_some(caller.user.name);
    // In this order, a job that ends in between is found twice, and never missed.
    let (owner, end) = (own.clone(), before.clone());
    let look = move |state: &crate::state::State| {
        let wanted = |job: &&crate::state::Job| {
            let place = (job.spec.submitted_us, &job.spec.id);
            owner.as_ref().is_none_or(|own| *own == job.spec.owner)
                && end.as_ref().is_none_or(|(at, id)| place < (*at, id))
        };
        state.jobs().values().filter(wanted).map(|job| state.job_summary(job)).collect::<Vec<JobSummary>>()
    };
    let mut jobs = app.hub.query(look).await?;
    let known: HashSet<String> = jobs.iter().map(|job| job.id.clone()).collect();
    // The jobs in memory can be among them.
    let most = limit.saturating_add(1).saturating_add(known.len() as u32);
    let over = app.store.finished_before(own.as_deref(), before.as_ref(), most).await?;
    jobs.extend(over.into_iter().filter(|job| !known.contains(&job.id)));
    jobs.sort_by(|a, b| a.submitted_at.total_cmp(&b.submitted_at).then_with(|| a.id.cmp(&b.id)));
    Ok(Page::of_latest(jobs, limit as usize, |job| &job.id))
}

/// Calls `view` with a job. The job comes from memory, or from the store if it ended long ago.
pub async fn view_job<T: Send + 'static>(
    app: &ApiState,
    id: &str,
    view: impl FnOnce(&crate::state::State, &crate::state::Job) -> T + Send + 'static,
) -> ApiResult<Option<T>> {
    let wanted = id.to_owned();
    let here = move |state: &crate::state::State| match state.jobs().get(&wanted) {
        Some(job) => Ok(view(state, job)),
        None => Err(view),
    };
    let view = match app.hub.query(here).await? {
        Ok(seen) => return Ok(Some(seen)),
        Err(view) => view,
    };
    let Some(job) = app.store.job(id).await? else { return Ok(None) };
    Ok(Some(app.hub.query(move |state| view(state, &job)).await?))
}

/// True if the job has ended or does not exist.
pub async fn is_over(app: &ApiState, id: &str) -> ApiResult<bool> {
    Ok(view_job(app, id, |_, job| job.progress.state.is_final()).await?.unwrap_or(true))
}

/// Returns the description of a job that the caller may see.
pub async fn visible_spec(app: &ApiState, caller: &Caller, id: &str) -> ApiResult<JobSpec> {
    let found = view_job(app, id, |_, job| job.spec.clone()).await?;
    let spec = found.ok_or_else(|| ApiError::missing("job", id))?;
    if caller.user.role == Role::User && spec.owner != caller.user.name {
        Err(ApiError::new(ErrorCode::Forbidden, format!("job `{id}` belongs to another user")))
    } else {
        Ok(spec)
    }
}

pub async fn show(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Json<Job>> {
    visible_spec(&app, &caller, &id).await?;
    super::verdicts::await_verdict(&app, &id).await?;
    let view = view_job(&app, &id, |state, job| state.job_view(job)).await?;
    let mut job = view.ok_or_else(|| ApiError::missing("job", &id))?;
    job.history = history(&app, &id).await?;
    if job.missing_results.count > 0 {
        job.missing_results.files = app.store.missing_results(&id).await?;
    }
    Ok(Json(job))
}

/// Returns the events of a job; of many only the first and the last ones.
pub async fn history(app: &ApiState, id: &str) -> ApiResult<Vec<JobEvent>> {
    let mut events = app.store.events(id, 0, MAX_HISTORY_EVENTS).await?;
    let last = view_job(app, id, |_, job| job.progress.events).await?.unwrap_or(0);
    if last > MAX_HISTORY_EVENTS.into() {
        let half = MAX_HISTORY_EVENTS / 2;
        events.truncate(half as usize);
        events.extend(app.store.events(id, last - u64::from(half), half).await?);
    }
    Ok(events)
}

pub async fn kill(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    body: Bytes,
) -> ApiResult<Json<Job>> {
    caller.writer()?;
    visible_spec(&app, &caller, &id).await?;
    let kill: Kill = if body.is_empty() {
        Kill::default()
    } else {
        parse_json(&body).map_err(|error| ApiError::bad(format!("body: {error}")))?
    };
    if kill.grace_time.is_some_and(|grace| !(0.0..=3600.0).contains(&grace)) {
        return Err(ApiError::bad("grace_time: 0 to 3600 seconds are allowed"));
    }
    let grace_us = kill.grace_time.map(micros);
    let why: String = kill.reason.chars().take(500).collect();
    let name = &caller.user.name;
    let reason =
        if why.is_empty() { format!("killed by {name}") } else { format!("killed by {name}: {why}") };
    match app.hub.apply(Event::Kill { job: id.clone(), reason, grace_us }).await? {
        Err(Rejected::NoJob(_)) => {
            // The job was found above, so it has ended since.
            let state = view_job(&app, &id, |_, job| job.progress.state.name()).await?;
            return Err(Rejected::Over(id, state.unwrap_or("over")).into());
        }
        result => result?,
    }
    app.audit(&caller, "job.kill", &id, &why).await?;
    show(State(app), caller, Path(id)).await
}

/// Deletes the logs, results and inputs of an ended job.
pub async fn delete_data(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<StatusCode> {
    caller.writer()?;
    visible_spec(&app, &caller, &id).await?;
    let why = format!("{} has deleted them", caller.user.name);
    app.submissions.delete_data(&id, why).await?;
    app.audit(&caller, "job.delete", &id, "").await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Only the client knows whether what it has downloaded has reached a file or a reader, so it says so afterwards.
pub async fn note_fetched(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    JsonBody(fetched): JsonBody<Fetched>,
) -> ApiResult<StatusCode> {
    caller.writer()?;
    visible_spec(&app, &caller, &id).await?;
    let progress =
        view_job(&app, &id, |_, job| (job.progress.state, job.progress.has_unfetched_data())).await?;
    let (state, is_unfetched) = progress.ok_or_else(|| ApiError::missing("job", &id))?;
    if !state.is_final() {
        return Err(Rejected::Active(id, state.name()).into());
    }
    if is_unfetched {
        app.hub.apply(Event::Fetched(id, fetched)).await??;
    }
    Ok(StatusCode::NO_CONTENT)
}

async fn send_file(app: &ApiState, spec: &JobSpec, path: &str) -> ApiResult<Response> {
    let file =
        spec.files.iter().find(|file| file.path == path).ok_or_else(|| ApiError::missing("file", path))?;
    let deleted = || ApiError::new(ErrorCode::NotFound, format!("the file `{path}` was deleted"));
    let data = app.store.file(&file.sha256).await?.ok_or_else(deleted)?;
    // Users choose the content, so a browser must not show it as a page.
    let kind = if path.ends_with(".lua") { "text/plain; charset=utf-8" } else { "application/octet-stream" };
    Ok(([(CONTENT_TYPE, kind), (axum::http::header::X_CONTENT_TYPE_OPTIONS, "nosniff")], data)
        .into_response())
}

pub async fn code(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Response> {
    let spec = visible_spec(&app, &caller, &id).await?;
    send_file(&app, &spec, &spec.app).await
}

pub async fn file(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path((id, path)): Path<(String, String)>,
) -> ApiResult<Response> {
    let spec = visible_spec(&app, &caller, &id).await?;
    send_file(&app, &spec, &path).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CountersParams {
    /// Only rows after this second.
    #[serde(default)]
    after: u32,
}

pub async fn counters(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    QueryParams(params): QueryParams<CountersParams>,
) -> ApiResult<Json<Vec<JobCounters>>> {
    visible_spec(&app, &caller, &id).await?;
    Ok(Json(app.store.counters(&id, params.after).await?))
}

/// Stream of a job's events: first the stored ones, then new ones.
struct EventStream {
    store: Store,
    job: String,
    /// Number of the last event that was sent.
    after: u64,
    feed: broadcast::Receiver<JobFeed>,
    ready: VecDeque<JobEvent>,
    /// True if the store may have events that were not sent.
    behind: bool,
    /// True if the job has ended, so that the store has all events.
    over: bool,
}

fn is_last(event: &JobEvent) -> bool {
    matches!(&event.what, JobEventKind::State { state, .. } if state.is_final())
}

impl EventSource for EventStream {
    async fn next_event(&mut self) -> Result<Option<StreamEvent>, StoreError> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.after = event.number;
                self.over |= is_last(&event);
                let data = serde_json::to_string(&event).expect("events are plain data");
                return Ok(Some(StreamEvent { id: event.number.to_string(), data }));
            }
            if self.behind {
                let events = self.store.events(&self.job, self.after, 500).await?;
                self.behind = !events.is_empty();
                self.ready.extend(events);
                continue;
            }
            if self.over {
                return Ok(None);
            }
            match self.feed.recv().await {
                Ok(JobFeed::Event(job, event)) if *job == *self.job && event.number > self.after => {
                    if event.number == self.after + 1 {
                        self.ready.push_back(event)
                    } else {
                        self.behind = true
                    }
                }
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => self.behind = true,
                Err(RecvError::Closed) => return Ok(None),
            }
        }
    }
}

pub async fn events(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    visible_spec(&app, &caller, &id).await?;
    let slot = app.open_stream(&caller)?;
    let feed = app.hub.subscribe();
    let over = is_over(&app, &id).await?;
    let after = headers.get("last-event-id").and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0);
    let events = EventStream {
        store: app.store.clone(),
        job: id,
        after,
        feed,
        ready: VecDeque::new(),
        behind: true,
        over,
    };
    send_events(events, over, slot).await
}
