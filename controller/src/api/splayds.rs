//! Handlers for splayds, the blacklist and native libraries.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};
use splay_protocol::api::{Blacklist, ChangeSplayd, NativeLib, NewNativeLib, Splayd, SplaydChange};
use splay_protocol::session::Settings;

use super::page::{Page, PageParams};
use super::{ApiError, ApiResult, ApiState, Caller, JsonBody, QueryParams};
use crate::clock::now_us;
use crate::state::Event;
use crate::store::MAX_AVAILABILITY_CHANGES;

pub async fn list(
    State(app): State<Arc<ApiState>>,
    _caller: Caller,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<Splayd>> {
    let look = |state: &crate::state::State| {
        let listed = state.splayds().values().filter(|splayd| !splayd.is_forgotten());
        let mut all: Vec<Splayd> = listed.map(|splayd| state.splayd_view(splayd)).collect();
        all.sort_by(|a, b| a.enrolled_at.total_cmp(&b.enrolled_at).then_with(|| a.id.cmp(&b.id)));
        all
    };
    page.cut(app.hub.query(look).await?, |splayd| splayd.id.clone())
}

async fn view(app: &ApiState, id: &str) -> ApiResult<Json<Splayd>> {
    let wanted = id.to_owned();
    let look = move |state: &crate::state::State| {
        let splayd = state.splayds().get(&wanted).filter(|splayd| !splayd.is_forgotten());
        splayd.map(|splayd| state.splayd_view(splayd))
    };
    let found = app.hub.query(look).await?;
    found.map(Json).ok_or_else(|| ApiError::missing("splayd", id))
}

pub async fn show(
    State(app): State<Arc<ApiState>>,
    _caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Json<Splayd>> {
    view(&app, &id).await
}

pub async fn availability(
    State(app): State<Arc<ApiState>>,
    _caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Json<Vec<SplaydChange>>> {
    // Returns an error if the splayd does not exist.
    let _ = view(&app, &id).await?;
    Ok(Json(app.store.availability(&id, MAX_AVAILABILITY_CHANGES).await?))
}

pub async fn change(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    JsonBody(change): JsonBody<ChangeSplayd>,
) -> ApiResult<Json<Splayd>> {
    caller.admin()?;
    let fits = |(name, value): (&String, &String)| {
        !name.is_empty() && name.len() <= 100 && value.len() <= 1000 && !name.contains('=')
    };
    if let Some(labels) = change.labels {
        if labels.len() > 100 || !labels.iter().all(fits) {
            return Err(ApiError::bad("labels: at most 100, with names of 1 to 100 characters without `=`"));
        }
        app.hub.apply(Event::Label(id.clone(), labels)).await??;
        app.audit(&caller, "splayd.label", &id, "").await?;
    }
    if let Some(drained) = change.drained {
        app.hub.apply(Event::Drain(id.clone(), drained)).await??;
        app.audit(&caller, if drained { "splayd.drain" } else { "splayd.undrain" }, &id, "").await?;
    }
    view(&app, &id).await
}

pub async fn revoke(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Json<Splayd>> {
    caller.admin()?;
    app.hub.apply(Event::Revoke(id.clone())).await??;
    app.audit(&caller, "splayd.revoke", &id, "").await?;
    view(&app, &id).await
}

/// Removes a splayd that does not run any more from the lists.
pub async fn forget(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<StatusCode> {
    caller.admin()?;
    app.hub.apply(Event::Forget(id.clone())).await??;
    app.audit(&caller, "splayd.forget", &id, "").await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn blacklist(State(app): State<Arc<ApiState>>, _caller: Caller) -> ApiResult<Json<Blacklist>> {
    Ok(Json(Blacklist { hosts: app.store.blacklist().await? }))
}

pub async fn set_blacklist(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    JsonBody(list): JsonBody<Blacklist>,
) -> ApiResult<Json<Blacklist>> {
    caller.admin()?;
    if list.hosts.len() > 10_000 || !list.hosts.iter().all(|host| splay_model::node::is_host_pattern(host)) {
        return Err(ApiError::bad("hosts: at most 10000, of 1 to 255 letters, digits and `.:*_-`"));
    }
    app.store.set_blacklist(list.hosts.clone()).await?;
    let settings = Settings { blacklist: list.hosts.clone(), ..app.config.settings.clone() };
    app.hub.set_settings(settings).await?;
    app.audit(&caller, "blacklist.set", "", &format!("{} hosts", list.hosts.len())).await?;
    Ok(Json(list))
}

pub async fn native(
    State(app): State<Arc<ApiState>>,
    _caller: Caller,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<NativeLib>> {
    page.cut(app.store.native().await?, |library| library.sha256.clone())
}

pub async fn add_native(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    JsonBody(new): JsonBody<NewNativeLib>,
) -> ApiResult<(StatusCode, Json<NativeLib>)> {
    caller.admin()?;
    let word = |text: &str| {
        !text.is_empty()
            && text.len() <= 64
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
    };
    for (field, text) in [("name", &new.name), ("os", &new.os), ("architecture", &new.architecture)] {
        if !word(text) || text.starts_with('.') {
            return Err(ApiError::bad(format!(
                "{field}: 1 to 64 letters, digits, `.`, `_` or `-` are needed"
            )));
        }
    }
    let data = STANDARD.decode(&new.base64).map_err(|error| ApiError::bad(format!("base64: {error}")))?;
    let library = NativeLib {
        name: new.name,
        os: new.os,
        architecture: new.architecture,
        sha256: hex::encode(Sha256::digest(&data)),
        bytes: data.len() as u64,
        added_at: now_us() as f64 / 1e6,
    };
    app.submissions.add_native(&library, data).await?;
    app.audit(&caller, "native.add", &library.sha256, &library.name).await?;
    Ok((StatusCode::CREATED, Json(library)))
}

pub async fn remove_native(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(sha256): Path<String>,
) -> ApiResult<StatusCode> {
    caller.admin()?;
    if !app.submissions.remove_native(&sha256).await? {
        return Err(ApiError::missing("native library", &sha256));
    }
    app.audit(&caller, "native.remove", &sha256, "").await?;
    Ok(StatusCode::NO_CONTENT)
}
