//! Handlers for a job's overlay: what its instances show of themselves, as data and as a picture.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use splay_model::view::View;
use splay_overlay_svg::{InstanceView, Overlay, PictureKind, draw};
use splay_protocol::api::{self, InstanceState};
use splay_protocol::session::Ending;

use super::jobs::{view_job, visible_spec};
use super::{ApiError, ApiResult, ApiState, Caller, QueryParams};
use crate::state::{Event, Micros, Rejected};

/// Longest wait for the present views of a running job. Instances that declare nothing never answer.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Time between two checks whether all views have come.
const CHECK_INTERVAL: Duration = Duration::from_millis(30);

/// Most instances in a picture. More of them show little, and take long to place.
const MAX_DRAWN: u32 = 1000;

/// Field of a response that lists the kinds of pictures for which the program declares something.
const KINDS: &str = "splay-plots";

/// Asks for the present views of a running job, and waits for them.
async fn look(app: &ApiState, id: &str) -> ApiResult<()> {
    match app.hub.apply(Event::Look(id.to_owned())).await? {
        // The job ended long ago.
        Err(Rejected::NoJob(_)) => return Ok(()),
        result => result?,
    }
    let began = tokio::time::Instant::now();
    while began.elapsed() < MAX_WAIT {
        let awaits = |_: &crate::state::State, job: &crate::state::Job| job.awaits_views();
        if !view_job(app, id, awaits).await?.unwrap_or(false) {
            break;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}

async fn read_overlay(app: &ApiState, id: &str) -> ApiResult<Overlay> {
    look(app, id).await?;
    let views = app.store.views(id).await?;
    let job = view_job(app, id, |state, job| state.job_view(job)).await?;
    Ok(overlay(&job.ok_or_else(|| ApiError::missing("job", id))?, views))
}

/// Joins views with the state of their instances.
fn overlay(job: &api::Job, mut views: BTreeMap<u32, (Micros, View)>) -> Overlay {
    let ended_with_job = |ending| matches!(ending, Some(Ending::Stopped));
    // Instances that finished while others went on have left the overlay.
    let others = job
        .members
        .iter()
        .any(|member| member.state == InstanceState::Running || ended_with_job(member.ending));
    let nodes = job.members.iter().filter_map(|member| {
        let (at, view) = views.remove(&member.position)?;
        // An instance that was started again has not been seen yet.
        if member.started_at.is_some_and(|started| (at as f64 / 1e6) < started) {
            return None;
        }
        let ending = member.ending.filter(|_| member.state == InstanceState::Ended);
        let gone = match ending {
            None | Some(Ending::Stopped) => false,
            Some(Ending::Finished) => others,
            Some(_) => true,
        };
        let name = ending.and_then(|ending| serde_json::to_value(ending).ok());
        Some(InstanceView {
            instance: member.position,
            ip: member.ip.clone(),
            port: member.port,
            ending: name.and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default(),
            gone,
            view,
        })
    });
    let name = if job.summary.name.is_empty() { &job.summary.id } else { &job.summary.name };
    Overlay { app: name.clone(), instances: job.summary.instances, nodes: nodes.collect() }
}

pub async fn data(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Json<Overlay>> {
    visible_spec(&app, &caller, &id).await?;
    Ok(Json(read_overlay(&app, &id).await?))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlotParams {
    /// Absent: the first kind for which the program declares something.
    kind: Option<PictureKind>,
}

pub async fn plot(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    QueryParams(params): QueryParams<PlotParams>,
) -> ApiResult<Response> {
    visible_spec(&app, &caller, &id).await?;
    if view_job(&app, &id, |_, job| job.instances()).await?.is_some_and(|instances| instances > MAX_DRAWN) {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let overlay = read_overlay(&app, &id).await?;
    let kinds = PictureKind::declared(&overlay);
    let Some(kind) = params.kind.or(kinds.first().copied()).filter(|_| !kinds.is_empty()) else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    // The positions in a graph take a while.
    let drawn = tokio::task::spawn_blocking(move || draw(kind, &overlay)).await;
    let picture = drawn.map_err(|error| ApiError::new(api::ErrorCode::Internal, error.to_string()))?;
    let picture = picture.map_err(|error| ApiError::bad(format!("kind: {error}")))?;
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
    let headers = [
        (CONTENT_TYPE.as_str(), "image/svg+xml".to_owned()),
        (X_CONTENT_TYPE_OPTIONS.as_str(), "nosniff".to_owned()),
        (KINDS, names.join(" ")),
    ];
    Ok((headers, picture).into_response())
}
