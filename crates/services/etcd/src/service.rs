//! A store with its members and settings, which answers calls. Pure: the caller passes a call and the time,
//! and gets the response and the notices for watchers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{Code, KeyError};
use crate::json;
use crate::member::{AdminConfig, Member};
use crate::reply::{Content, Reply};
use crate::request::{Call, Request, Write};
use crate::store::{Notice, Saved, Store, View, WatcherId};

/// Number of entries in etcd's log before the first request.
const FIRST_RAFT_INDEX: u64 = 4;

/// A change with its time. The same changes in the same order give the same state anywhere.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Time of the request in nanoseconds since 1970.
    pub now: i64,
    /// The change.
    pub write: Write,
}

/// The result of a call.
#[derive(Debug)]
pub enum Outcome {
    /// A response.
    Reply(Reply),
    /// A change that the caller stores first, before it calls [`Service::apply`].
    Write {
        /// The change.
        entry: Entry,
        /// Argument of [`Service::apply`].
        brief: bool,
    },
    /// The head of a response whose body comes with the watcher's notices.
    Watch {
        /// The response without a body.
        head: Reply,
        /// Identifier of the watcher in notices.
        watcher: WatcherId,
        /// The watcher gets any number of notices.
        stream: bool,
        /// The first notice, if the history has it; then no watcher is registered.
        first: Option<Bytes>,
    },
}

/// The whole state of a service, for storage.
#[derive(Debug, Serialize, Deserialize)]
pub struct State {
    raft: u64,
    config: AdminConfig,
    store: Saved,
}

/// A cluster of one member.
#[derive(Debug)]
pub struct Service {
    member: Member,
    started: i64,
    raft: u64,
    config: AdminConfig,
    store: Store,
    most_bytes: usize,
}

impl Service {
    /// Makes an empty store, started at `now`.
    pub fn new(member: Member, now: i64) -> Service {
        let (config, store) = (AdminConfig::default(), Store::default());
        Service { member, started: now, raft: FIRST_RAFT_INDEX, config, store, most_bytes: usize::MAX }
    }

    /// Restores a service; `None`: the state is invalid.
    pub fn load(member: Member, state: State, now: i64) -> Option<Service> {
        let store = Store::load(state.store)?;
        let (raft, config) = (state.raft, state.config);
        Some(Service { member, started: now, raft, config, store, most_bytes: usize::MAX })
    }

    /// Limits the service to this many bytes: one half for keys and values, one for the history.
    pub fn with_room(self, most_bytes: usize) -> Service {
        Service { most_bytes, ..self }
    }

    /// Returns the response to a change for which there is no room, with `pending` bytes of other changes.
    pub fn refusal(&self, write: &Write, pending: usize) -> Option<Reply> {
        let added = write.bytes();
        // A change that removes something is always accepted.
        let full =
            added > 0 && self.bytes().saturating_add(pending).saturating_add(added) > self.most_bytes / 2;
        full.then(|| KeyError::request(Code::RaftInternal, "etcdserver: no space").into())
    }

    /// Returns the whole state.
    pub fn save(&self) -> State {
        State { raft: self.raft, config: self.config, store: self.store.save() }
    }

    /// Identity of the server.
    pub fn member(&self) -> &Member {
        &self.member
    }

    /// Number of applied changes, with failed ones.
    pub fn applied(&self) -> u64 {
        self.raft - FIRST_RAFT_INDEX
    }

    /// Time at which [`Write::Expire`] has something to do, in nanoseconds since 1970.
    pub fn next_expiry(&self) -> Option<i64> {
        self.store.next_expiry()
    }

    /// Approximate memory of keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.store.bytes()
    }

    /// Lists all keys and directories by path, with hidden ones.
    pub fn keys(&self, now: i64) -> Vec<View> {
        self.store.keys(now)
    }

    /// Takes the notices for watchers since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        self.store.take_notices()
    }

    /// Removes a watcher whose client is gone.
    pub fn unwatch(&mut self, id: WatcherId) {
        self.store.unwatch(id);
    }

    /// Parses a request and carries it out, with changes: for a state that is not stored.
    pub fn handle(&mut self, request: &Request<'_>, now: i64) -> Outcome {
        match self.call(Call::read(request, now), now) {
            Outcome::Write { entry, brief } => {
                let refused = self.refusal(&entry.write, 0);
                Outcome::Reply(refused.unwrap_or_else(|| self.apply(entry, brief)))
            }
            outcome => outcome,
        }
    }

    /// Carries out a call, except for changes.
    pub fn call(&mut self, call: Call, now: i64) -> Outcome {
        let reply = match call {
            Call::Answer(reply) => reply,
            Call::Get { path, recursive } => match self.store.get(&path, recursive, now) {
                Ok(event) => self.answer(200, event.json(true)),
                Err(error) => error.into(),
            },
            Call::Watch { path, recursive, stream, since } => {
                return match self.store.watch(&path, recursive, stream, since) {
                    Ok((watcher, first)) => {
                        Outcome::Watch { head: self.answer(200, Bytes::new()), watcher, stream, first }
                    }
                    Err(error) => Outcome::Reply(error.into()),
                };
            }
            Call::Write { write, brief } => return Outcome::Write { entry: Entry { now, write }, brief },
            Call::StoreStats => Reply::json(self.store.stats().json()),
            Call::SelfStats => Reply::json(self.self_stats(now)),
            Call::LeaderStats => {
                Reply::json(format!("{{\"leader\":\"{:x}\",\"followers\":{{}}}}", self.member.id))
            }
            Call::Members => {
                Reply::json(format!("{{\"members\":[{}]}}\n", self.member.json())).with_cluster()
            }
            Call::LeadingMember => Reply::json(format!("{}\n", self.member.json())).with_cluster(),
            Call::ChangeMember(id) => self.change_member(id),
            Call::Machines => Reply::new(200, Content::Text, self.member.client_urls.join(", ")),
            Call::Leader => Reply::new(200, Content::Text, self.member.peer_urls.join(", ")),
            Call::AdminMachines => Reply::json(format!("[{}]", self.member.machine())),
            Call::AdminMachine(name) if name == self.member.name => Reply::json(self.member.machine()),
            Call::AdminMachine(_) => Reply::json("null"),
            Call::RemoveMachine(name) if name == self.member.name => {
                Reply::message(403, "the only member cannot be removed")
            }
            Call::RemoveMachine(_) => Reply::new(200, Content::None, ""),
            Call::AdminConfig => Reply::json(self.config.json()),
            Call::Configure(changes) => match self.config.with(&changes) {
                Ok(config) => {
                    let write = Write::Configure(config);
                    return Outcome::Write { entry: Entry { now, write }, brief: false };
                }
                Err(reason) => Reply::message(400, &reason),
            },
        };
        Outcome::Reply(reply)
    }

    /// Applies a change. `brief`: the response only confirms it.
    pub fn apply(&mut self, entry: Entry, brief: bool) -> Reply {
        let Entry { now, write } = entry;
        self.raft += 1;
        let store = &mut self.store;
        store.trim_history(self.most_bytes / 2);
        let done = match write {
            Write::Set { path, value, expiry } => store.set(&path, value, expiry, now),
            Write::Create { path, value, unique, expiry } => store.create(&path, value, unique, expiry, now),
            Write::Update { path, value, expiry } => store.update(&path, value, expiry, now),
            Write::CompareAndSwap { path, condition, value, expiry } => {
                store.compare_and_swap(&path, &condition, value, expiry, now)
            }
            Write::Delete { path, dir, recursive } => store.delete(&path, dir, recursive, now),
            Write::CompareAndDelete { path, condition } => store.compare_and_delete(&path, &condition, now),
            Write::Expire => {
                store.expire(now);
                return Reply::new(200, Content::None, "");
            }
            Write::Configure(config) => {
                self.config = config;
                return Reply::json(config.json());
            }
        };
        match done {
            Ok(event) => {
                use crate::store::Action::{CompareAndSwap, Create, Set, Update};
                let brief = brief && matches!(event.action, Set | CompareAndSwap | Create | Update);
                self.answer(if event.is_created() { 201 } else { 200 }, event.json(!brief))
            }
            Err(error) => error.into(),
        }
    }

    fn answer(&self, status: u16, body: Bytes) -> Reply {
        let reply = Reply::new(status, Content::Json, body).with_cluster();
        Reply { index: Some(self.store.index()), raft: Some(self.raft), ..reply }
    }

    fn change_member(&self, id: Option<String>) -> Reply {
        let own = |id: &str| u64::from_str_radix(id, 16).is_ok_and(|id| id == self.member.id);
        match id {
            Some(id) if !own(&id) => Reply::message(404, &format!("No such member: {id}")),
            _ => Reply::message(501, "this store is a cluster of one member"),
        }
        .with_cluster()
    }

    fn self_stats(&self, now: i64) -> String {
        let mut name = Vec::new();
        json::string(&mut name, self.member.name.as_bytes());
        let started = json::timestamp(self.started);
        format!(
            "{{\"name\":{},\"id\":\"{id:x}\",\"state\":\"StateLeader\",\"startTime\":\"{started}\",\
             \"leaderInfo\":{{\"leader\":\"{id:x}\",\"uptime\":\"{}\",\"startTime\":\"{started}\"}},\
             \"recvAppendRequestCnt\":0,\"sendAppendRequestCnt\":0}}",
            String::from_utf8_lossy(&name),
            go_duration(now.saturating_sub(self.started).max(0)),
            id = self.member.id,
        )
    }
}

/// Formats a duration of a second or more as Go does; shorter ones are a fraction of a second.
fn go_duration(nanoseconds: i64) -> String {
    let (seconds, rest) = (nanoseconds / 1_000_000_000, nanoseconds % 1_000_000_000);
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let fraction = match rest {
        0 => String::new(),
        rest => format!(".{}", format!("{rest:09}").trim_end_matches('0')),
    };
    match (hours, minutes) {
        (0, 0) => format!("{seconds}{fraction}s"),
        (0, _) => format!("{minutes}m{seconds}{fraction}s"),
        _ => format!("{hours}h{minutes}m{seconds}{fraction}s"),
    }
}
