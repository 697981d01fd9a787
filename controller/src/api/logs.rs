//! Handlers for the logs of jobs.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_DISPOSITION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use splay_protocol::api::{LogLine, LogsInfo};
use splay_protocol::log_lines::LineKind;

use super::{ApiError, ApiResult, ApiState, Caller};
use crate::clock::now_us;
use crate::log_reader::{LogFilter, LogRange, LogReader, OwnedLine, last_lines};

/// Size of the parts in which a log is sent.
const CHUNK_BYTES: usize = 64 << 10;

/// `tail` keeps its lines in memory.
const MAX_TAIL_LINES: usize = 100_000;

/// Format of a log in an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LogFormat {
    Text,
    /// One [`LogLine`] per line.
    Json,
}

#[derive(Debug, Default)]
pub(super) struct LogQuery {
    pub(super) filter: LogFilter,
    /// Absent: the `Accept` header decides.
    format: Option<LogFormat>,
    pub(super) tail: Option<usize>,
    pub(super) recent: Option<u64>,
    download: bool,
}

/// Parameters can repeat, which axum's `Query` doesn't allow.
pub(super) fn parse_query(text: Option<String>) -> ApiResult<LogQuery> {
    let mut query = LogQuery::default();
    for (name, value) in form_urlencoded::parse(text.as_deref().unwrap_or("").as_bytes()).into_owned() {
        let wrong = |what: &str| ApiError::bad(format!("query: {name}: `{value}` is not {what}"));
        let time = || {
            let seconds: f64 = value.parse().map_err(|_| wrong("a number of seconds"))?;
            if (0.0..1e11).contains(&seconds) {
                Ok((seconds * 1e6).round() as u64)
            } else {
                Err(wrong("a time"))
            }
        };
        match name.as_str() {
            "position" => query.filter.positions.push(value.parse().map_err(|_| wrong("a position"))?),
            "kind" => {
                let known = (0..7).filter_map(kind).any(|kind| kind.name() == value);
                if !known {
                    return Err(wrong("out, err, debug, notice, warning, error or system"));
                }
                query.filter.kinds.push(value);
            }
            "from" => query.filter.from_us = Some(time()?),
            "to" => query.filter.to_us = Some(time()?),
            "text" => query.filter.text = Some(value).filter(|text| !text.is_empty()),
            "tail" => {
                let lines: usize = value.parse().map_err(|_| wrong("a number of lines"))?;
                if lines > MAX_TAIL_LINES {
                    return Err(wrong("at most 100000 lines"));
                }
                query.tail = Some(lines);
            }
            "recent" => {
                query.recent = Some(value.parse::<u32>().map_err(|_| wrong("a number of lines"))?.into())
            }
            "format" => {
                query.format = Some(match value.as_str() {
                    "json" => LogFormat::Json,
                    "text" => LogFormat::Text,
                    _ => return Err(wrong("json or text")),
                })
            }
            "download" => query.download = value == "1" || value == "true",
            _ => return Err(ApiError::bad(format!("query: unknown parameter `{name}`"))),
        }
    }
    Ok(query)
}

fn kind(number: u8) -> Option<LineKind> {
    use LineKind::{Debug, Err, Error, Notice, Out, System, Warning};
    [Out, Err, Debug, Notice, Warning, Error, System].get(usize::from(number)).copied()
}

pub(super) fn to_log_line(line: OwnedLine) -> LogLine {
    LogLine {
        at_us: line.at_us,
        position: line.position,
        number: line.number,
        kind: line.kind.name().to_owned(),
        text: String::from_utf8_lossy(&line.text).into_owned(),
        is_sample: line.is_sample,
    }
}

/// Writes a line. The text format has time, instance, kind unless it is `out`, and text.
fn write_line(line: &OwnedLine, format: LogFormat, into: &mut Vec<u8>) {
    if format == LogFormat::Json {
        serde_json::to_writer(&mut *into, &to_log_line(line.clone())).expect("lines are plain data");
    } else {
        let at = jiff::Timestamp::from_microsecond(line.at_us as i64).unwrap_or_default();
        into.extend_from_slice(format!("{at:.6} [{:>3}] ", line.position).as_bytes());
        if line.kind != LineKind::Out {
            into.extend_from_slice(format!("{}: ", line.kind.name()).as_bytes());
        }
        into.extend_from_slice(&line.text);
    }
    into.push(b'\n');
}

/// Returns a last line that explains missing lines, if there are any. It has the time of the line before, or `at_us`.
fn missing_lines(logs: &LogsInfo, removed_us: Option<u64>, at_us: u64) -> Option<OwnedLine> {
    let mut parts = Vec::new();
    if let Some(at) = removed_us {
        let at = jiff::Timestamp::from_microsecond(at as i64).unwrap_or_default();
        parts.push(format!("{} lines were kept until {at:.0} and then removed", logs.lines));
    }
    parts.extend(logs.losses());
    let text = parts.join("; ").into_bytes();
    (!text.is_empty()).then_some(OwnedLine {
        at_us,
        position: 0,
        number: 0,
        kind: LineKind::System,
        text,
        is_sample: false,
    })
}

struct LogStream {
    reader: LogReader,
    missing_lines: Option<OwnedLine>,
    format: LogFormat,
    done: bool,
}

impl LogStream {
    async fn next_chunk(&mut self) -> Option<io::Result<Vec<u8>>> {
        if self.done {
            return None;
        }
        let mut bytes = Vec::with_capacity(CHUNK_BYTES + 1024);
        while bytes.len() < CHUNK_BYTES {
            match self.reader.next().await {
                Ok(Some(line)) => {
                    if let Some(missing_lines) = &mut self.missing_lines {
                        missing_lines.at_us = line.at_us;
                    }
                    write_line(&line, self.format, &mut bytes);
                }
                Ok(None) => {
                    self.done = true;
                    if let Some(line) = self.missing_lines.take() {
                        write_line(&line, self.format, &mut bytes);
                    }
                    break;
                }
                Err(error) => {
                    self.done = true;
                    return Some(Err(io::Error::other(error.to_string())));
                }
            }
        }
        (!bytes.is_empty()).then_some(Ok(bytes))
    }
}

pub async fn logs(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    let LogQuery { filter, format, tail, recent, download } = parse_query(query)?;
    let slot = app.open_stream(&caller)?;
    let range = LogRange { until: None, recent };
    let accepts_json = |value: &axum::http::HeaderValue| {
        value.to_str().is_ok_and(|text| text.contains("application/x-ndjson"))
    };
    let default_format =
        if headers.get(ACCEPT).is_some_and(accepts_json) { LogFormat::Json } else { LogFormat::Text };
    let format = format.unwrap_or(default_format);
    let about = |_: &crate::state::State, job: &crate::state::Job| {
        let progress = &job.progress;
        let removed_us = progress.removed_us.or(progress.logs_removed_us);
        missing_lines(&progress.logs, removed_us, progress.ended_us.unwrap_or_else(now_us))
    };
    let mut missing_lines = super::jobs::view_job(&app, &id, about).await?.flatten();
    let body = match tail {
        Some(most) => {
            let (last, _) = last_lines(&app.store, &id, &filter, range, most).await?;
            if let (Some(missing_lines), Some(line)) = (&mut missing_lines, last.back()) {
                missing_lines.at_us = line.at_us;
            }
            let mut bytes = Vec::new();
            last.iter().chain(&missing_lines).for_each(|line| write_line(line, format, &mut bytes));
            Body::from(bytes)
        }
        None => {
            let reader = LogReader::open(app.store.clone(), id.clone(), filter, range).await?;
            let stream = LogStream { reader, missing_lines, format, done: false };
            slot.guard(Body::from_stream(stream::unfold(stream, |mut stream| async move {
                Some((stream.next_chunk().await?, stream))
            })))
        }
    };
    let (content_type, extension) = match format {
        LogFormat::Json => ("application/x-ndjson", "jsonl"),
        LogFormat::Text => ("text/plain; charset=utf-8", "log"),
    };
    let mut response =
        ([(CONTENT_TYPE, content_type), (X_CONTENT_TYPE_OPTIONS, "nosniff")], body).into_response();
    if download {
        let name = format!("attachment; filename=\"{id}.{extension}\"");
        if let Ok(value) = name.parse() {
            response.headers_mut().insert(CONTENT_DISPOSITION, value);
        }
    }
    Ok(response)
}
