//! Handlers for a job's key store: a connection for its instances, and a list for users.

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::http::header::{AUTHORIZATION, CONNECTION, UPGRADE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use hyper::upgrade::OnUpgrade;
use splay_protocol::api::{ErrorCode, JobKey};

use super::page::{Page, PageParams};
use super::{ApiError, ApiResult, ApiState, Caller, QueryParams};

/// Lists the keys in the store.
pub async fn list(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<JobKey>> {
    let spec = super::jobs::visible_spec(&app, &caller, &id).await?;
    if spec.etcd.is_none() {
        let text = format!("job `{id}` has no key-value store: it was submitted without `etcd`");
        return Err(ApiError::new(ErrorCode::NotFound, text));
    }
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let keys = app.key_stores.list(&id).await?.into_iter().map(|view| JobKey {
        key: text(&view.key),
        value: view.value.as_ref().map(|value| text(value)),
        ends_at: view.expiration.map(|at| at as f64 / 1e9),
        index: view.modified,
    });
    page.cut(keys.collect(), |key| key.key.clone())
}

/// Upgrades a connection that a splayd forwards for an instance. After that, the client can reach
/// only this key store.
pub async fn connect(
    State(app): State<Arc<ApiState>>,
    Path(id): Path<String>,
    mut request: Request,
) -> ApiResult<Response> {
    // All errors are the same, so that a client cannot find out which jobs exist.
    let refused = || ApiError::new(ErrorCode::Unauthorized, "no running job has these credentials");
    let job =
        super::jobs::view_job(&app, &id, |_, job| (!job.progress.state.is_final()).then(|| job.spec.clone()));
    let spec = job.await?.flatten().ok_or_else(refused)?;
    let wanted = spec.etcd.as_ref().ok_or_else(refused)?.authorization();
    let given = request.headers().get(AUTHORIZATION).map_or(&[][..], HeaderValue::as_bytes);
    if !crate::secrets::constant_time_eq(given, wanted.as_bytes()) {
        return Err(refused());
    }
    let asked = request.headers().get(UPGRADE).is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"etcd"));
    let upgrade = request.extensions_mut().remove::<OnUpgrade>().filter(|_| asked);
    let upgrade = upgrade.ok_or_else(|| ApiError::bad("ask for an upgrade to `etcd`"))?;
    let slot = app.key_connections.try_take(&spec.owner).ok_or_else(|| {
        let (owner, most) = (&spec.owner, app.config.etcd_connections);
        let text = format!(
            "the jobs of {owner} have {most} connections to key-value stores, and may have no more \
             (the controller's option max_etcd_connections)"
        );
        ApiError::new(ErrorCode::TooMany, text)
    })?;
    app.key_stores.serve(&spec, upgrade, slot).await?;
    Ok((StatusCode::SWITCHING_PROTOCOLS, [(CONNECTION, "upgrade"), (UPGRADE, "etcd")]).into_response())
}
