//! Keeps a private listener's connections from the program until they have sent their proof.
//!
//! The kernel holds back a connection until its first bytes arrive (`TCP_DEFER_ACCEPT`), so checking a member usually takes a single
//! read. It gives up after a second, though. Connections that are still silent then wait in an epoll of the gate's own, which the
//! driver watches along with the listener, and which only exists while any are waiting.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::{Timespec, epoll};
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};

use super::boundary::{Admission, Boundary};
use super::local_run::Registration;
use super::perimeter::{MAX_UNPROVEN_CONNECTIONS, Proof};
use super::{accept, inet, options};
use crate::driver::Transport;

/// Most events that one operation handles. It then fails with [`ErrorKind::Interrupted`], so that a flood cannot keep the worker.
const MAX_EVENTS: usize = 128;

type Connection = (OwnedFd, SocketAddr);

/// See the module.
pub(super) struct Gate {
    port: u16,
    epoll: Option<OwnedFd>,
    is_epoll_new: bool,
    /// Connections in the order of their arrival.
    waiting: BTreeMap<u64, Connection>,
    last_key: u64,
    _registration: Option<Registration>,
}

enum Verdict {
    Member,
    Silent,
    Rejected,
}

impl Gate {
    /// Makes the gate of a socket that is bound, and about to listen.
    pub fn new(boundary: &Boundary, listener: BorrowedFd<'_>) -> io::Result<Gate> {
        let address = inet(Some(net::getsockname(listener)?))?;
        options::set_flag(listener, libc::SOL_TCP, libc::TCP_DEFER_ACCEPT, true)?;
        Ok(Gate {
            port: address.port(),
            epoll: None,
            is_epoll_new: false,
            waiting: BTreeMap::new(),
            last_key: 0,
            _registration: match boundary {
                Boundary::Run(run) => Some(run.register(Transport::Tcp, address)),
                Boundary::Job(_) => None,
            },
        })
    }

    /// Is readable while a waiting connection is.
    pub fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.epoll.as_ref().map(AsFd::as_fd)
    }

    /// Returns the descriptor if it was opened since the last call.
    pub fn take_new_descriptor(&mut self) -> Option<BorrowedFd<'_>> {
        let is_new = std::mem::take(&mut self.is_epoll_new);
        if is_new { self.descriptor() } else { None }
    }

    /// Returns the next connection of a member, after its proof.
    pub fn accept(&mut self, admission: &mut Admission, listener: BorrowedFd<'_>) -> io::Result<Connection> {
        for _ in 0..MAX_EVENTS {
            let connection = match self.next_event()? {
                Some(key) => self.release(key)?,
                None => accept(listener)?,
            };
            match self.check(admission, &connection.0, RecvFlags::empty()) {
                Verdict::Member => return Ok(connection),
                Verdict::Silent => self.hold(connection)?,
                Verdict::Rejected => {}
            }
        }
        Err(ErrorKind::Interrupted.into())
    }

    /// Succeeds if [`Gate::accept`] has a connection to return. That connection keeps the gate's descriptor readable.
    pub fn find_member(&mut self, admission: &mut Admission, listener: BorrowedFd<'_>) -> io::Result<()> {
        for _ in 0..MAX_EVENTS {
            let Some(key) = self.next_event()? else {
                self.hold(accept(listener)?)?;
                continue;
            };
            match self.check(admission, &self.waiting[&key].0, RecvFlags::PEEK) {
                Verdict::Member => return Ok(()),
                Verdict::Silent => {}
                Verdict::Rejected => drop(self.release(key)?),
            }
        }
        Err(ErrorKind::Interrupted.into())
    }

    fn check(&self, admission: &mut Admission, connection: &OwnedFd, flags: RecvFlags) -> Verdict {
        // A member sends its proof in one segment, so a part of one is wrong too.
        let mut proof = Proof::default();
        match net::recv(connection, &mut proof, flags) {
            Ok((length, _)) if admission.boundary.is_proof(&proof[..length], self.port) => Verdict::Member,
            Ok((1.., _)) => {
                admission.has_ignored_outsiders = true;
                Verdict::Rejected
            }
            Err(Errno::AGAIN | Errno::INTR) => Verdict::Silent,
            _ => Verdict::Rejected,
        }
    }

    /// Returns the key of a waiting connection that is readable.
    fn next_event(&self) -> io::Result<Option<u64>> {
        let Some(epoll) = &self.epoll else { return Ok(None) };
        let mut events = [MaybeUninit::<epoll::Event>::uninit(); 1];
        let (ready, _) = epoll::wait(epoll, &mut events, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
        Ok(ready.first().map(|event| { event.data }.u64()))
    }

    fn hold(&mut self, connection: Connection) -> io::Result<()> {
        // Silent outsiders must not keep members out, whose proofs follow their connections at once.
        if self.waiting.len() >= MAX_UNPROVEN_CONNECTIONS
            && let Some((&oldest, _)) = self.waiting.first_key_value()
        {
            self.release(oldest)?;
        }
        if self.epoll.is_none() {
            (self.epoll, self.is_epoll_new) = (Some(epoll::create(epoll::CreateFlags::CLOEXEC)?), true);
        }
        self.last_key += 1;
        let (epoll, key) = (self.descriptor().expect("it's open by now"), self.last_key);
        epoll::add(epoll, &connection.0, epoll::EventData::new_u64(key), epoll::EventFlags::IN)?;
        self.waiting.insert(key, connection);
        Ok(())
    }

    fn release(&mut self, key: u64) -> io::Result<Connection> {
        let connection = self.waiting.remove(&key).expect("the epoll only has waiting connections");
        epoll::delete(self.descriptor().expect("a connection was waiting"), &connection.0)?;
        if self.waiting.is_empty() {
            self.epoll = None;
        }
        Ok(connection)
    }
}
