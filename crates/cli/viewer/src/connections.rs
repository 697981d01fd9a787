//! Connections of a run for its page: one line for each, whatever was sent on it.

use std::collections::HashMap;
use std::net::SocketAddr;

use serde::Serialize;
use splay_simulator::Time;
use splay_simulator::message_log::microseconds;

/// Further connections have no line.
const MAX_CONNECTIONS: usize = 5_000;

/// A connection, from its request to the first end that closes it.
#[derive(Debug, Serialize)]
struct Connection {
    from: u32,
    to: u32,
    opened: u64,
    closed: Option<u64>,
    /// Bytes from the side that connects, and from the other one.
    bytes: [u64; 2],
}

/// The connections between instances.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub struct Connections {
    all: Vec<Connection>,
    #[serde(skip)]
    open: HashMap<(SocketAddr, SocketAddr), usize>,
    #[serde(skip)]
    count: usize,
}

impl Connections {
    pub fn open(&mut self, at: Time, (from, to): (u32, u32), ends: (SocketAddr, SocketAddr)) {
        if from == 0 || to == 0 {
            return;
        }
        self.count += 1;
        if self.count <= MAX_CONNECTIONS {
            self.open.insert(ends, self.all.len());
            self.all.push(Connection { from, to, opened: microseconds(at), closed: None, bytes: [0; 2] });
        }
    }

    /// A phrase for the connections that the page leaves out.
    pub fn omission(&self) -> Option<String> {
        (self.count > MAX_CONNECTIONS)
            .then(|| format!("the first {MAX_CONNECTIONS} of {} connections", self.count))
    }

    /// Adds bytes that one end sends to the other.
    pub fn send(&mut self, (from, to): (SocketAddr, SocketAddr), bytes: usize) {
        let side = if self.open.contains_key(&(from, to)) { 0 } else { 1 };
        let ends = if side == 0 { (from, to) } else { (to, from) };
        if let Some(&index) = self.open.get(&ends) {
            self.all[index].bytes[side] += bytes as u64;
        }
    }

    pub fn close(&mut self, at: Time, (from, to): (SocketAddr, SocketAddr)) {
        let index = self.open.remove(&(from, to)).or_else(|| self.open.remove(&(to, from)));
        if let Some(index) = index {
            self.all[index].closed = Some(microseconds(at));
        }
    }
}
