//! The tree of keys with its watchers. Pure: the caller passes the time with each call, and takes the notices
//! for watchers.
//!
//! The store keeps these peculiarities of etcd, because programs can rely on them:
//!
//! * The first change has index 4, because etcd makes three changes of its own before.
//! * `stream=true` with a `waitIndex` in the past returns that one event, and then nothing.
//! * A streaming watch on a deleted key or directory receives the delete event twice.
//! * The deletion of a directory `/foo` answers a watch for past changes of `/foobar`, because etcd compares
//!   names as plain prefixes.
//! * A recursive watch above a hidden name (`_x`) reports its past changes, but not new ones.
//! * A PUT that changes only the time to live of a directory does not change the directory's own index.
//! * The statistics count some refused changes as successes.
//! * `wait=true` with `quorum=true` is an ordinary read.

mod event;
mod stats;
mod tree;
mod watchers;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use event::{Action, Event, View};
pub use stats::Stats;
use tree::{Kind, Node, Tree};
pub use watchers::{HISTORY, Notice, WatcherId};
use watchers::{PendingEvent, Watchers};

use crate::error::{Code, KeyError};

/// etcd writes the data of cluster, member and version before the first key of a user.
const FIRST_INDEX: u64 = 3;

/// An expiration before 2000 stands for none, in nanoseconds since 1970.
const MIN_EXPIRATION: i64 = 946_684_800 * 1_000_000_000;

/// Expiration of a key after a write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
    /// Time in nanoseconds since 1970; `None`: never.
    pub until: Option<i64>,
    /// Keep the value, and notify no watcher.
    pub refresh: bool,
}

/// Condition of a write. Empty and 0 require nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// Required present value.
    pub value: Bytes,
    /// Required index of the last change.
    pub index: u64,
}

impl Condition {
    /// Whether nothing is required.
    pub fn is_none(&self) -> bool {
        self.value.is_empty() && self.index == 0
    }
}

/// The state of a store, for storage.
#[derive(Debug, Serialize, Deserialize)]
pub struct Saved {
    index: u64,
    /// Each directory comes before its content.
    nodes: Vec<Node>,
    history: Vec<Event>,
    stats: Stats,
}

/// A store. See the module.
#[derive(Debug)]
pub struct Store {
    index: u64,
    tree: Tree,
    watchers: Watchers,
    stats: Stats,
    notices: Vec<Notice>,
}

type Answer = Result<std::sync::Arc<Event>, KeyError>;

/// etcd counts some failures as successes.
fn counts_as_success<T>(result: &Result<T, KeyError>, counted: &[Code]) -> bool {
    result.as_ref().err().is_none_or(|error| counted.contains(&error.code))
}

impl Default for Store {
    fn default() -> Store {
        // The first events are about paths that no client can name.
        let first = (1..=FIRST_INDEX).map(|index| {
            let node = View { key: Bytes::new(), modified: index, created: index, ..View::default() };
            Event { action: Action::Set, node, previous: None, refresh: true }
        });
        Store {
            index: FIRST_INDEX,
            tree: Tree::default(),
            watchers: Watchers::with_history(first),
            stats: Stats::default(),
            notices: Vec::new(),
        }
    }
}

impl Store {
    /// Number of the last change.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Approximate memory of keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.tree.bytes()
    }

    /// Drops the oldest past events until the others fit into `most_bytes`.
    pub fn trim_history(&mut self, most_bytes: usize) {
        self.watchers.trim(most_bytes);
    }

    /// Counters.
    pub fn stats(&self) -> Stats {
        Stats { watchers: self.watchers.watchers() as u64, ..self.stats }
    }

    /// Lists all keys and directories by path.
    pub fn keys(&self, now: i64) -> Vec<View> {
        let mut keys: Vec<View> = self.tree.ids().map(|id| self.tree.view(id, None, now)).collect();
        keys.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        keys
    }

    /// Takes the notices for watchers since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Returns the whole state.
    pub fn save(&self) -> Saved {
        Saved {
            index: self.index,
            nodes: self.tree.save(),
            history: self.watchers.history().cloned().collect(),
            stats: self.stats,
        }
    }

    /// Restores a store; `None`: the state is no tree.
    pub fn load(saved: Saved) -> Option<Store> {
        Some(Store {
            index: saved.index,
            tree: Tree::load(saved.nodes)?,
            watchers: Watchers::with_history(saved.history),
            stats: saved.stats,
            notices: Vec::new(),
        })
    }

    fn fail(&self, code: Code, cause: &[u8]) -> KeyError {
        // The root has no name.
        let cause = if cause == b"/" { Bytes::new() } else { Bytes::copy_from_slice(cause) };
        KeyError { code, cause, index: self.index }
    }

    fn read_only(&self) -> KeyError {
        KeyError { code: Code::RootReadOnly, cause: Bytes::from_static(b"/"), index: self.index }
    }

    /// Finds the node of a path.
    fn find(&self, path: &[u8]) -> Result<usize, KeyError> {
        self.tree.find(path).map_err(|missing| match missing {
            tree::Missing::Key(path) => self.fail(Code::KeyNotFound, path),
            tree::Missing::Directory(path) => self.fail(Code::NotDirectory, path),
        })
    }

    /// Finds the file of a path.
    fn find_file(&self, path: &[u8]) -> Result<(usize, Bytes), KeyError> {
        let id = self.find(path)?;
        match &self.tree.node(id).kind {
            Kind::File(value) => Ok((id, value.clone())),
            Kind::Directory(_) => Err(self.fail(Code::NotFile, path)),
        }
    }

    fn event(&self, action: Action, path: &Bytes, created: u64) -> Event {
        let node = View { key: path.clone(), modified: self.index + 1, created, ..View::default() };
        Event { action, node, previous: None, refresh: false }
    }

    /// Assigns the next index to an event and notifies watchers.
    fn commit(&mut self, mut event: Event, refresh: bool) -> std::sync::Arc<Event> {
        self.index += 1;
        event.refresh = refresh;
        let mut pending = PendingEvent::new(event);
        if refresh {
            self.watchers.record(pending.event().clone())
        } else {
            self.watchers.notify(&mut pending, &mut self.notices)
        }
        pending.into_event()
    }

    /// Returns a key, or a directory with its content; with `recursive`, everything below it.
    pub fn get(&mut self, path: &Bytes, recursive: bool, now: i64) -> Result<Event, KeyError> {
        let found = self.find(path);
        self.stats.gets.count(found.is_ok());
        let id = found?;
        let node = self.tree.view(id, Some(recursive), now);
        Ok(Event { action: Action::Get, node, previous: None, refresh: false })
    }

    /// Creates a key or directory that does not exist. `unique`: it gets a new name in `path`.
    pub fn create(
        &mut self,
        path: &Bytes,
        value: Option<Bytes>,
        unique: bool,
        expiry: Expiry,
        now: i64,
    ) -> Answer {
        let mut path = path.clone();
        if unique {
            let name = format!("/{:020}", self.index + 1);
            let directory = path.strip_suffix(b"/").unwrap_or(&path);
            path = [directory, name.as_bytes()].concat().into();
        }
        let created = self.insert(Action::Create, &path, value, false, expiry, now);
        self.stats.creates.count(created.is_ok());
        Ok(self.commit(created?, false))
    }

    /// Creates or replaces a key. Creates a directory, also in place of a key.
    pub fn set(&mut self, path: &Bytes, value: Option<Bytes>, expiry: Expiry, now: i64) -> Answer {
        let written = self.replace(path, value, expiry, now);
        self.stats.sets.count(written.is_ok());
        Ok(self.commit(written?, expiry.refresh))
    }

    fn replace(
        &mut self,
        path: &Bytes,
        mut value: Option<Bytes>,
        expiry: Expiry,
        now: i64,
    ) -> Result<Event, KeyError> {
        let previous = match self.find(path) {
            Ok(id) => {
                if expiry.refresh && value.is_some() {
                    value = self.tree.node(id).value();
                }
                Some(self.tree.view(id, Some(false), now))
            }
            Err(error) if error.code == Code::KeyNotFound && !expiry.refresh => None,
            Err(error) => return Err(error),
        };
        let mut event = self.insert(Action::Set, path, value, true, expiry, now)?;
        event.previous = previous;
        Ok(event)
    }

    /// Adds a node and the directories above it.
    fn insert(
        &mut self,
        action: Action,
        path: &Bytes,
        value: Option<Bytes>,
        replace: bool,
        expiry: Expiry,
        now: i64,
    ) -> Result<Event, KeyError> {
        if path == "/" {
            return Err(self.read_only());
        }
        let next = self.index + 1;
        let until = expiry.until.filter(|until| *until >= MIN_EXPIRATION);
        let parent = match self.tree.directory_for(path, next) {
            Ok(parent) => parent,
            Err(file) => {
                let error = self.fail(Code::NotDirectory, &file);
                self.stats.sets.count(false);
                return Err(error);
            }
        };
        if let Some(old) = self.tree.child(parent, path) {
            if !replace {
                return Err(self.fail(Code::NodeExists, path));
            }
            if self.tree.node(old).is_directory() {
                return Err(self.fail(Code::NotFile, path));
            }
            self.tree.remove(old);
        }
        let kind = value.map_or_else(|| Kind::Directory(Default::default()), Kind::File);
        let id =
            self.tree.add(parent, Node { path: path.clone(), created: next, modified: next, until, kind });
        let mut event = self.event(action, path, next);
        let node = self.tree.view(id, None, now);
        event.node = View { modified: next, created: next, ..node };
        Ok(event)
    }

    /// Changes value and expiration of a key, or the expiration of a directory.
    pub fn update(&mut self, path: &Bytes, value: Bytes, expiry: Expiry, now: i64) -> Answer {
        let updated = self.update_node(path, value, expiry, now);
        self.stats.updates.count(counts_as_success(&updated, &[Code::RootReadOnly, Code::NotFile]));
        Ok(self.commit(updated?, expiry.refresh))
    }

    fn update_node(
        &mut self,
        path: &Bytes,
        value: Bytes,
        expiry: Expiry,
        now: i64,
    ) -> Result<Event, KeyError> {
        if path == "/" {
            return Err(self.read_only());
        }
        let id = self.find(path)?;
        if self.tree.node(id).is_directory() && !value.is_empty() {
            return Err(self.fail(Code::NotFile, path));
        }
        Ok(self.write(Action::Update, id, value, expiry, now))
    }

    /// Writes a node. A directory changes only its expiration, and not its index.
    fn write(&mut self, action: Action, id: usize, value: Bytes, expiry: Expiry, now: i64) -> Event {
        let next = self.index + 1;
        let previous = self.tree.view(id, None, now);
        let created = self.tree.node(id).created;
        self.tree.write(id, (!expiry.refresh).then_some(value), next);
        self.tree.set_until(id, expiry.until);
        let node = View { modified: next, created, ..self.tree.view(id, None, now) };
        Event { action, node, previous: Some(previous), refresh: false }
    }

    fn check(&self, id: usize, value: &Bytes, condition: &Condition) -> Result<(), KeyError> {
        let modified = self.tree.node(id).modified;
        let by_value = || [b"[", &condition.value[..], b" != ", value, b"]"].concat();
        let by_index = || format!("[{} != {modified}]", condition.index).into_bytes();
        let value_ok = condition.value.is_empty() || condition.value == value;
        let index_ok = condition.index == 0 || condition.index == modified;
        let cause = match (value_ok, index_ok) {
            (true, true) => return Ok(()),
            (false, true) => by_value(),
            (true, false) => by_index(),
            (false, false) => [&by_value()[..], b" ", &by_index()].concat(),
        };
        Err(KeyError { code: Code::TestFailed, cause: cause.into(), index: self.index })
    }

    /// Writes a key if the condition holds.
    pub fn compare_and_swap(
        &mut self,
        path: &Bytes,
        condition: &Condition,
        value: Bytes,
        expiry: Expiry,
        now: i64,
    ) -> Answer {
        let target = if path == "/" { Err(self.read_only()) } else { self.find_file(path) };
        let checked = target.and_then(|(id, old)| self.check(id, &old, condition).map(|()| id));
        self.stats.swaps.count(counts_as_success(&checked, &[Code::RootReadOnly]));
        let event = self.write(Action::CompareAndSwap, checked?, value, expiry, now);
        Ok(self.commit(event, expiry.refresh))
    }

    /// Removes a key if the condition holds.
    pub fn compare_and_delete(&mut self, path: &Bytes, condition: &Condition, now: i64) -> Answer {
        let target = self.find_file(path);
        let checked = target.and_then(|(id, old)| self.check(id, &old, condition).map(|()| id));
        self.stats.compared_deletes.count(counts_as_success(&checked, &[Code::NotFile, Code::TestFailed]));
        Ok(self.remove(Action::CompareAndDelete, checked?, now))
    }

    /// Removes a key. A directory needs `dir`, and with content `recursive`.
    pub fn delete(&mut self, path: &Bytes, dir: bool, recursive: bool, now: i64) -> Answer {
        let target = if path == "/" { Err(self.read_only()) } else { self.find(path) };
        let checked = target.and_then(|id| match &self.tree.node(id).kind {
            Kind::Directory(_) if !(dir || recursive) => Err(self.fail(Code::NotFile, path)),
            Kind::Directory(children) if !(recursive || children.is_empty()) => {
                Err(self.fail(Code::DirectoryNotEmpty, path))
            }
            _ => Ok(id),
        });
        self.stats.deletes.count(counts_as_success(&checked, &[Code::RootReadOnly]));
        Ok(self.remove(Action::Delete, checked?, now))
    }

    /// Removes a node with all below it. Watchers of each get the same event.
    fn remove(&mut self, action: Action, id: usize, now: i64) -> std::sync::Arc<Event> {
        let node = self.tree.node(id);
        let mut event = self.event(action, &node.path.clone(), node.created);
        event.node.dir = node.is_directory();
        event.previous = Some(self.tree.view(id, None, now));
        let mut pending = PendingEvent::new(event);
        for path in self.tree.remove(id) {
            self.watchers.notify_path(&mut pending, &path, true, &mut self.notices);
        }
        self.index += 1;
        self.watchers.notify(&mut pending, &mut self.notices);
        pending.into_event()
    }

    /// Time at which the next key expires, in nanoseconds since 1970.
    pub fn next_expiry(&self) -> Option<i64> {
        self.tree.next_expiry()
    }

    /// Removes expired keys.
    pub fn expire(&mut self, now: i64) {
        while let Some(id) = self.tree.next_expired(now) {
            self.stats.expired += 1;
            self.remove(Action::Expire, id, now);
        }
    }

    /// Waits for an event of a key (with `recursive` also below it), at index `since` or later; 0: the next
    /// one. An event of the history is returned at once, and registers nothing.
    pub fn watch(
        &mut self,
        path: &Bytes,
        recursive: bool,
        stream: bool,
        since: u64,
    ) -> Result<(WatcherId, Option<Bytes>), KeyError> {
        let since = if since == 0 { self.index + 1 } else { since };
        let (id, past) = self.watchers.watch(path.clone(), recursive, stream, since, self.index)?;
        Ok((id, past.map(|event| event.json(true))))
    }

    /// Removes a watcher whose client is gone.
    pub fn unwatch(&mut self, id: WatcherId) {
        self.watchers.unwatch(id);
    }
}
