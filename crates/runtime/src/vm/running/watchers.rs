//! The threads and handlers that wait for sockets.

use std::rc::Rc;

use rustc_hash::FxHashMap;
use splay_drivers::driver::SocketId;
use splay_scheduler::threads::ThreadId;

use super::requests::{Interest, SocketHandler};

/// Watchers of one socket. The first thread has a field of its own, because most sockets have only one.
#[derive(Clone, Default)]
pub(in crate::vm) struct Watchers {
    pub(in crate::vm) service: Option<Rc<dyn SocketHandler>>,
    first: Option<(ThreadId, Interest)>,
    others: Vec<(ThreadId, Interest)>,
}

impl Watchers {
    pub(in crate::vm) fn add(&mut self, thread: ThreadId, interest: Interest) {
        let new = (thread, interest);
        if self.first.is_none() {
            self.first = Some(new);
        } else if self.first != Some(new) && !self.others.contains(&new) {
            self.others.push(new);
        }
    }

    pub(in crate::vm) fn remove(&mut self, thread: ThreadId) {
        self.others.retain(|(other, _)| *other != thread);
        if self.first.is_some_and(|(first, _)| first == thread) {
            self.first = (!self.others.is_empty()).then(|| self.others.remove(0));
        }
    }

    /// The thread that watches the socket, if it is the only watcher.
    pub(in crate::vm) fn only(&self) -> Option<(ThreadId, Interest)> {
        self.first.filter(|_| self.service.is_none() && self.others.is_empty())
    }

    /// The threads, in the order in which they began to watch.
    pub(in crate::vm) fn threads(self) -> impl Iterator<Item = (ThreadId, Interest)> {
        self.first.into_iter().chain(self.others)
    }
}

/// Watchers of all sockets. Two sockets have fields of their own, because most instances of a large simulation
/// have no more, and find them without a table.
#[derive(Default)]
pub(in crate::vm) struct WatchedSockets {
    first: [Option<(SocketId, Watchers)>; 2],
    others: FxHashMap<SocketId, Watchers>,
}

impl WatchedSockets {
    pub(in crate::vm) fn is_empty(&self) -> bool {
        self.first.iter().all(Option::is_none) && self.others.is_empty()
    }

    /// The handler of one of the first sockets.
    pub(in crate::vm) fn first_handler(&self) -> Option<&dyn SocketHandler> {
        self.first.iter().flatten().find_map(|(_, watchers)| watchers.service.as_deref())
    }

    pub(in crate::vm) fn of(&self, socket: SocketId) -> Option<&Watchers> {
        match self.first.iter().flatten().find(|(first, _)| *first == socket) {
            Some((_, watchers)) => Some(watchers),
            None => self.others.get(&socket),
        }
    }

    pub(in crate::vm) fn of_mut(&mut self, socket: SocketId) -> Option<&mut Watchers> {
        match self.first.iter_mut().flatten().find(|(first, _)| *first == socket) {
            Some((_, watchers)) => Some(watchers),
            None => self.others.get_mut(&socket),
        }
    }

    /// As [`WatchedSockets::of_mut`], and adds the socket if necessary.
    pub(in crate::vm) fn entry(&mut self, socket: SocketId) -> &mut Watchers {
        if self.of(socket).is_none() {
            match self.first.iter_mut().find(|first| first.is_none()) {
                Some(free) => *free = Some((socket, Watchers::default())),
                None => _ = self.others.insert(socket, Watchers::default()),
            }
        }
        self.of_mut(socket).expect("it has been added")
    }

    pub(in crate::vm) fn remove(&mut self, socket: SocketId) -> Option<Watchers> {
        let first = self.first.iter_mut().find_map(|first| first.take_if(|(first, _)| *first == socket));
        first.map(|(_, watchers)| watchers).or_else(|| self.others.remove(&socket))
    }
}
