//! Handlers that follow the log of a job as server-sent events: as lines for people, or as reports for programs.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::response::Response;
use splay_protocol::api::JobEventKind;
use splay_protocol::job_reports::{JobReport, ReportKind};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use super::event_stream::{EventSource, StreamEvent, send_events};
use super::logs::{LogQuery, parse_query, to_log_line};
use super::{ApiError, ApiResult, ApiState, Caller};
use crate::clock::now_us;
use crate::hub::JobFeed;
use crate::log_reader::{CheckItem, LogFilter, LogItem, LogRange, LogReader, OwnedLine, last_lines};
use crate::store::{BlockInfo, StoreError};

/// The data of a server-sent event.
trait StreamItem: LogItem {
    fn into_json(self) -> String;
}

impl StreamItem for OwnedLine {
    fn into_json(self) -> String {
        serde_json::to_string(&to_log_line(self)).expect("lines are plain data")
    }
}

impl StreamItem for CheckItem {
    fn into_json(self) -> String {
        self.0.into_json()
    }
}

impl StreamItem for JobReport {
    fn into_json(self) -> String {
        serde_json::to_string(&self).expect("reports are plain data")
    }
}

/// Stream of a job's log: first the stored lines by time, then the blocks in the order of their
/// arrival.
struct LogFollower<T> {
    app: Arc<ApiState>,
    job: String,
    filter: LogFilter,
    reader: Option<LogReader<T>>,
    /// The reader covers the blocks up to this arrival. With the number of lines since then, it
    /// identifies a position in the stream.
    start: u64,
    lines: u64,
    /// Lines at the beginning that the client has received on an earlier connection.
    received: u64,
    /// Arrival of the last block that was sent or is in `missed`.
    last: u64,
    /// Blocks that the store has and the feed did not send.
    missed: VecDeque<BlockInfo>,
    /// True if the store may have blocks that are not in `missed`.
    behind: bool,
    feed: broadcast::Receiver<JobFeed>,
    ready: VecDeque<T>,
    over: bool,
    /// The item that follows the last one of a job that is over.
    closing: Option<T>,
}

impl<T: LogItem> LogFollower<T> {
    async fn next_line(&mut self) -> Result<Option<T>, StoreError> {
        loop {
            if let Some(line) = self.ready.pop_front() {
                return Ok(Some(line));
            }
            if let Some(reader) = &mut self.reader {
                if let Some(line) = reader.next().await? {
                    return Ok(Some(line));
                }
                self.reader = None;
            }
            if let Some(block) = self.missed.pop_front() {
                let data = self.app.store.log_block(&self.job, &block.splayd, block.sequence).await?;
                let lines = data.iter().flat_map(|data| T::of_block(data, block.first_us, &self.filter));
                self.ready.extend(lines);
                continue;
            }
            if std::mem::take(&mut self.behind) {
                let mut blocks = self.app.store.log_blocks(&self.job).await?;
                blocks.retain(|block| block.arrival > self.last);
                blocks.sort_by_key(|block| block.arrival);
                self.last = blocks.last().map_or(self.last, |block| block.arrival);
                self.missed = blocks.into();
                continue;
            }
            if self.over {
                return Ok(self.closing.take());
            }
            match self.feed.recv().await {
                Ok(JobFeed::Logs(job, arrival, data)) if *job == *self.job && arrival > self.last => {
                    self.last = arrival;
                    self.ready.extend(T::of_block(&data, now_us(), &self.filter));
                }
                Ok(JobFeed::Event(job, event)) if *job == *self.job => {
                    self.over = matches!(&event.what, JobEventKind::State { state, .. } if state.is_final());
                }
                Ok(_) => {}
                // The stream fell behind. The store has the missed lines, and the end of the job may be among what was
                // missed. After an error the client asks again.
                Err(RecvError::Lagged(_)) => {
                    self.behind = true;
                    let Ok(over) = super::jobs::is_over(&self.app, &self.job).await else { return Ok(None) };
                    self.over = over;
                }
                Err(RecvError::Closed) => return Ok(None),
            }
        }
    }
}

impl<T: StreamItem> EventSource for LogFollower<T> {
    async fn next_event(&mut self) -> Result<Option<StreamEvent>, StoreError> {
        while let Some(line) = self.next_line().await? {
            self.lines += 1;
            if self.lines > self.received {
                let data = line.into_json();
                return Ok(Some(StreamEvent { id: format!("{}.{}", self.start, self.lines), data }));
            }
        }
        Ok(None)
    }
}

/// Returns the position in the stream after which a client continues.
fn last_event_id(headers: &HeaderMap) -> ApiResult<Option<(u64, u64)>> {
    let Some(value) = headers.get("last-event-id").filter(|value| !value.is_empty()) else { return Ok(None) };
    let place = value.to_str().ok().and_then(|text| {
        let (start, lines) = text.split_once('.')?;
        Some((start.parse().ok()?, lines.parse().ok()?))
    });
    place.map(Some).ok_or_else(|| ApiError::bad("Last-Event-ID: this is no identifier of a log's stream"))
}

impl<T: LogItem> LogFollower<T> {
    /// Subscribes to the job's new blocks. A client that connects again continues at `place`.
    async fn subscribe(
        app: Arc<ApiState>,
        job: String,
        filter: LogFilter,
        place: Option<(u64, u64)>,
    ) -> ApiResult<Self> {
        let feed = app.hub.subscribe();
        let over = super::jobs::is_over(&app, &job).await?;
        let (start, received) = place.unwrap_or_default();
        Ok(LogFollower {
            app,
            job,
            filter,
            reader: None,
            start,
            lines: 0,
            received,
            last: start,
            missed: VecDeque::new(),
            behind: place.is_some(),
            feed,
            ready: VecDeque::new(),
            over,
            closing: None,
        })
    }

    /// Begins the stream with the stored part of the log.
    async fn read_stored(&mut self, range: LogRange) -> Result<(), StoreError> {
        let reader =
            LogReader::open(self.app.store.clone(), self.job.clone(), self.filter.clone(), range).await?;
        self.continue_after(range.until.unwrap_or(reader.last_arrival()));
        self.reader = Some(reader);
        Ok(())
    }

    fn continue_after(&mut self, arrival: u64) {
        (self.start, self.last) = (arrival, arrival);
    }
}

pub async fn lines(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    let LogQuery { filter, tail, recent, .. } = parse_query(query)?;
    let filter = LogFilter { marks_samples: true, ..filter };
    let place = last_event_id(&headers)?;
    let slot = app.open_stream(&caller)?;
    let range = LogRange { until: place.map(|(start, _)| start), recent };
    let mut follower = LogFollower::subscribe(app.clone(), id.clone(), filter.clone(), place).await?;
    match tail {
        Some(most) => {
            let (last, arrival) = last_lines(&app.store, &id, &filter, range, most).await?;
            follower.ready = last;
            follower.continue_after(range.until.unwrap_or(arrival));
        }
        None => follower.read_stored(range).await?,
    }
    let over = follower.over;
    send_events(follower, over, slot).await
}

pub async fn reports(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    let place = last_event_id(&headers)?;
    let slot = app.open_stream(&caller)?;
    let mut follower = LogFollower::subscribe(app, id, LogFilter::default(), place).await?;
    follower.closing = Some(JobReport { at_us: 0, position: 0, what: ReportKind::End });
    follower.read_stored(LogRange { until: place.map(|(start, _)| start), recent: None }).await?;
    let over = follower.over;
    send_events(follower, over, slot).await
}

/// Sends the reports about checks that have arrived so far.
pub async fn checks(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<Response> {
    super::jobs::visible_spec(&app, &caller, &id).await?;
    let slot = app.open_stream(&caller)?;
    let mut follower = LogFollower::subscribe(app, id, LogFilter::default(), None).await?;
    follower.closing = Some(CheckItem(JobReport { at_us: 0, position: 0, what: ReportKind::End }));
    follower.read_stored(LogRange::default()).await?;
    follower.over = true;
    send_events(follower, true, slot).await
}
