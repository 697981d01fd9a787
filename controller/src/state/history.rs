//! Adds events to the history of a job, as far as the history has room.

use splay_protocol::api::{JobEvent, JobEventKind, JobState};

use super::record_growth::RecordPart;
use super::{Action, Micros, State};

/// Size of a history on a disk with room: 800,000 starts and ends of instances.
const MAX_HISTORY_BYTES: u64 = 256 << 20;

/// Size of a history on a full disk. The history must be able to say that logs and results are left out.
const MIN_HISTORY_BYTES: u64 = 256 << 10;

/// The submission of a job has paid for a history of this size.
const PAID_HISTORY_BYTES: u64 = 4 << 10;

/// Size of an event in the database, without its text.
const EVENT_BYTES: u64 = 256;

/// Size of the usage in the event of an end.
const USAGE_BYTES: usize = 160;

fn size_of_event(what: &JobEventKind) -> u64 {
    let text = match what {
        JobEventKind::InstanceEnded { detail, usage: Some(_), .. } => detail.len() + USAGE_BYTES,
        JobEventKind::State { why: text, .. }
        | JobEventKind::InstanceEnded { detail: text, .. }
        | JobEventKind::Limit { limit: text, .. }
        | JobEventKind::Note { text, .. } => text.len(),
        JobEventKind::Started { .. } | JobEventKind::Moved { .. } => 0,
    };
    EVENT_BYTES + text as u64
}

impl State {
    /// Adds an event. A full history still gets the changes of state, which are few and which commands wait for.
    pub(super) fn add_event(&mut self, now: Micros, id: &str, mut what: JobEventKind) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let progress = &mut job.progress;
        self.changed.progress.insert(id.to_owned());
        // The reason why a job waits can change any number of times.
        if !matches!(what, JobEventKind::State { state, .. } if state != JobState::Queued) {
            let Some(bytes) = progress.history_bytes else { return };
            let (bytes, room) = (bytes + size_of_event(&what), self.storage.disk.database);
            let fits = bytes <= PAID_HISTORY_BYTES
                || bytes <= room.clamp(MIN_HISTORY_BYTES, MAX_HISTORY_BYTES)
                    && self.records.resize((&job.spec.owner, id), RecordPart::History, bytes, room);
            progress.history_bytes = fits.then_some(bytes);
            if progress.history_bytes.is_none() {
                let text = "the history is full: of later events, only changes of state are kept".to_owned();
                what = JobEventKind::note(text);
            }
        }
        progress.events += 1;
        let event = JobEvent { number: progress.events, at: now as f64 / 1e6, what };
        self.actions.push(Action::Event(id.to_owned(), event));
    }
}
