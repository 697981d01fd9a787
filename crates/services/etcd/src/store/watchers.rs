//! Watchers and recent events.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::event::{Action, Event};
use crate::error::{Code, KeyError};

/// Number of past events that a watcher can still get, as in etcd.
pub const HISTORY: usize = 1000;

/// Identifier of a watcher, which is never reused.
pub type WatcherId = u64;

/// A message for a watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    /// Identifier of the watcher.
    pub watcher: WatcherId,
    /// A line of JSON.
    pub body: Bytes,
    /// The watcher is removed after it.
    pub last: bool,
}

#[derive(Debug)]
struct Watcher {
    recursive: bool,
    stream: bool,
    since: u64,
}

/// An event on its way to watchers. Its JSON is made once, and only if a watcher gets it.
pub struct PendingEvent {
    event: Arc<Event>,
    body: Option<Bytes>,
}

impl PendingEvent {
    pub fn new(event: Event) -> PendingEvent {
        PendingEvent { event: Arc::new(event), body: None }
    }

    pub fn event(&self) -> &Arc<Event> {
        &self.event
    }

    pub fn into_event(self) -> Arc<Event> {
        self.event
    }

    fn body(&mut self) -> Bytes {
        self.body.get_or_insert_with(|| self.event.json(true)).clone()
    }
}

/// Watchers and past events.
#[derive(Debug, Default)]
pub struct Watchers {
    history: VecDeque<Arc<Event>>,
    history_bytes: usize,
    watchers: HashMap<Bytes, BTreeMap<WatcherId, Watcher>>,
    paths: HashMap<WatcherId, Bytes>,
    last_id: WatcherId,
}

impl Watchers {
    pub fn with_history(history: impl IntoIterator<Item = Event>) -> Watchers {
        let mut watchers = Watchers::default();
        history.into_iter().for_each(|event| watchers.record(Arc::new(event)));
        watchers
    }

    /// Drops the oldest events until the others fit into `most_bytes`, or one is left.
    pub fn trim(&mut self, most_bytes: usize) {
        while self.history_bytes > most_bytes && self.history.len() > 1 {
            let oldest = self.history.pop_front().expect("there are two");
            self.history_bytes -= oldest.bytes();
        }
    }

    pub fn history(&self) -> impl ExactSizeIterator<Item = &Event> {
        self.history.iter().map(|event| &**event)
    }

    pub fn watchers(&self) -> usize {
        self.paths.len()
    }

    /// Returns the first past event from `since` on for such a watcher; without one, registers the watcher.
    pub fn watch(
        &mut self,
        key: Bytes,
        recursive: bool,
        stream: bool,
        since: u64,
        index: u64,
    ) -> Result<(WatcherId, Option<Arc<Event>>), KeyError> {
        let past = self.scan(&key, recursive, since).map_err(|oldest| KeyError {
            code: Code::EventIndexCleared,
            cause: format!("the requested history has been cleared [{oldest}/{since}]").into(),
            index,
        })?;
        self.last_id += 1;
        if past.is_none() {
            self.paths.insert(self.last_id, key.clone());
            self.watchers.entry(key).or_default().insert(self.last_id, Watcher { recursive, stream, since });
        }
        Ok((self.last_id, past))
    }

    fn scan(&self, key: &[u8], recursive: bool, since: u64) -> Result<Option<Arc<Event>>, u64> {
        let Some(oldest) = self.history.front().map(|event| event.index()) else { return Ok(None) };
        if since < oldest {
            return Err(oldest);
        }
        let recent = self.history.iter().skip((since - oldest) as usize);
        let below =
            |path: &[u8]| key == b"/" || path.strip_prefix(key).is_some_and(|rest| rest.starts_with(b"/"));
        let matches = |event: &Event| {
            let gone = matches!(event.action, Action::Delete | Action::Expire);
            let directory = event.previous.as_ref().filter(|previous| gone && previous.dir);
            event.node.key == key
                || recursive && below(&event.node.key)
                // A plain prefix, as in etcd.
                || directory.is_some_and(|directory| key.starts_with(&directory.key))
        };
        Ok(recent.filter(|event| !event.refresh).find(|event| matches(event)).cloned())
    }

    /// Removes a watcher whose client is gone.
    pub fn unwatch(&mut self, id: WatcherId) {
        let Some(path) = self.paths.remove(&id) else { return };
        if let Some(there) = self.watchers.get_mut(&path) {
            there.remove(&id);
            if there.is_empty() {
                self.watchers.remove(&path);
            }
        }
    }

    /// Adds an event to the history without notifying watchers.
    pub fn record(&mut self, event: Arc<Event>) {
        if self.history.len() == HISTORY {
            self.history_bytes -= self.history.pop_front().map_or(0, |event| event.bytes());
        }
        self.history_bytes += event.bytes();
        self.history.push_back(event);
    }

    /// Adds an event to the history and notifies watchers of its key and of the directories above.
    pub fn notify(&mut self, pending: &mut PendingEvent, notices: &mut Vec<Notice>) {
        let event = pending.event.clone();
        let key = &event.node.key;
        self.record(event.clone());
        if self.watchers.is_empty() {
            return;
        }
        self.notify_path(pending, b"/", false, notices);
        for end in memchr::memchr_iter(b'/', key).skip(1).chain([key.len()]) {
            self.notify_path(pending, &key[..end], false, notices);
        }
    }

    /// Notifies watchers of one path. `deleted`: the event removed that path too.
    pub fn notify_path(
        &mut self,
        pending: &mut PendingEvent,
        path: &[u8],
        deleted: bool,
        notices: &mut Vec<Notice>,
    ) {
        let Some(there) = self.watchers.get_mut(path) else { return };
        let key = &pending.event.node.key;
        let original = key == path;
        if !original && is_hidden(path, key) {
            return;
        }
        let index = pending.event.index();
        there.retain(|&id, watcher| {
            if !((watcher.recursive || original || deleted) && index >= watcher.since) {
                return true;
            }
            notices.push(Notice { watcher: id, body: pending.body(), last: !watcher.stream });
            if !watcher.stream {
                self.paths.remove(&id);
            }
            watcher.stream
        });
        if there.is_empty() {
            self.watchers.remove(path);
        }
    }
}

/// Whether a key is hidden from a watcher of `path`: a part of its name below begins with `_`.
fn is_hidden(path: &[u8], key: &[u8]) -> bool {
    // Watchers below a removed directory always get the event.
    if path.len() > key.len() {
        return false;
    }
    let below = if path == b"/" { key } else { &key[path.len()..] };
    memchr::memmem::find(below, b"/_").is_some()
}
