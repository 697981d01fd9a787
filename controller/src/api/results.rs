//! Handlers for the result files of jobs.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use splay_protocol::api::{ErrorCode, ResultFile};

use super::open_stream::OpenStream;
use super::page::{Page, PageParams};
use super::{ApiError, ApiResult, ApiState, Caller, QueryParams};
use crate::safe_path::is_safe_path;
use crate::store::{ResultKey, ResultRow};

/// Entries of a tar archive fill whole blocks, and two empty ones end it.
const BLOCK_BYTES: usize = 512;

pub async fn results(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<ResultFile>> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    page.cut(app.store.results(&id).await?, |file| format!("{}/{}", file.position, file.path))
}

pub async fn result(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path((id, position, path)): Path<(String, String, String)>,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    let missing = || ApiError::missing("result", &format!("{position}/{path}"));
    let number: u32 = position.parse().map_err(|_| missing())?;
    if !is_safe_path(&path) {
        return Err(missing());
    }
    let key = ResultKey { job: id.clone(), position: number, path: path.clone() };
    let bytes = match app.store.result_row(&key).await?.ok_or_else(missing)? {
        ResultRow::Stored { bytes, received } if received < bytes => {
            let text =
                format!("result `{number}/{path}` is not whole: {received} of {bytes} bytes have arrived");
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
        ResultRow::Stored { bytes, .. } => bytes,
        ResultRow::Missing { why, .. } => {
            let text = format!("result `{number}/{path}` is not stored: {why}");
            return Err(ApiError::new(ErrorCode::NotFound, text));
        }
    };
    let slot = app.open_stream(&caller)?;
    Ok(download(content(app, key, bytes), slot))
}

/// All whole files as a tar archive, with the paths `JOB/POSITION/PATH`.
pub async fn archive(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    if super::jobs::view_job(&app, &id, |_, job| job.progress.removed_us).await?.flatten().is_some() {
        return Err(ApiError::new(ErrorCode::NotFound, format!("the results of job {id} have been removed")));
    }
    let slot = app.open_stream(&caller)?;
    let mut files = app.store.results(&id).await?;
    files.retain(|file| file.received_bytes >= file.bytes);
    let zeros = |count| stream::iter([Ok(vec![0; count])]);
    let entries = stream::iter(files).flat_map(move |ResultFile { position, path, bytes, .. }| {
        let header = stream::iter([tar_header(&format!("{id}/{position}/{path}"), bytes)]);
        let padding = zeros((bytes.next_multiple_of(BLOCK_BYTES as u64) - bytes) as usize);
        header
            .chain(content(app.clone(), ResultKey { job: id.clone(), position, path }, bytes))
            .chain(padding)
    });
    Ok(download(entries.chain(zeros(2 * BLOCK_BYTES)), slot))
}

/// The blocks before the content of a file. A long name takes several.
fn tar_header(name: &str, bytes: u64) -> io::Result<Vec<u8>> {
    let (mut header, mut archive) = (tar::Header::new_gnu(), tar::Builder::new(Vec::new()));
    header.set_size(bytes);
    header.set_mode(0o644);
    header.set_mtime(crate::clock::now_us() / 1_000_000);
    archive.append_data(&mut header, name, io::empty())?;
    Ok(std::mem::take(archive.get_mut()))
}

/// The parts of a file of `bytes`. A restarted instance can replace the file meanwhile.
fn content(app: Arc<ApiState>, key: ResultKey, bytes: u64) -> impl Stream<Item = io::Result<Vec<u8>>> {
    stream::try_unfold((app, key, 0), move |(app, key, offset)| async move {
        let read = app.config.results.read(&app.store, &key.job, key.position, &key.path, offset).await;
        let part = read.map_err(io::Error::other)?;
        let end = offset + part.len() as u64;
        if end > bytes || (part.is_empty() && end < bytes) {
            return Err(io::Error::other("the file has changed"));
        }
        Ok((!part.is_empty()).then_some((part, (app, key, end))))
    })
}

fn download(parts: impl Stream<Item = io::Result<Vec<u8>>> + Send + 'static, slot: OpenStream) -> Response {
    let body = slot.guard(Body::from_stream(parts));
    ([(CONTENT_TYPE, "application/octet-stream"), (X_CONTENT_TYPE_OPTIONS, "nosniff")], body).into_response()
}
