//! Keeps the connections of a private job's listener from the program until they have sent their proof. The gate has an epoll of
//! its own, with the listener and these connections; the driver watches it in place of the listener.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::sync::Arc;

use rustix::event::{Timespec, epoll};
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};

use super::{accept, inet, retry};
use crate::real::perimeter::{MAX_UNPROVEN_CONNECTIONS, Perimeter, Proof};

/// Key of the listener in the epoll. Connections have the following numbers.
const LISTENER: u64 = 0;

/// Most events that one operation handles. It then fails with [`ErrorKind::Interrupted`], so that a flood cannot keep the worker.
const MAX_EVENTS: usize = 128;

/// See the module.
pub(super) struct Gate {
    perimeter: Arc<Perimeter>,
    port: u16,
    epoll: OwnedFd,
    /// Connections in the order of their arrival.
    waiting: BTreeMap<u64, (OwnedFd, SocketAddr)>,
    last_key: u64,
}

impl Gate {
    pub fn new(perimeter: Arc<Perimeter>, listener: BorrowedFd<'_>) -> io::Result<Gate> {
        let port = inet(Some(net::getsockname(listener)?))?.port();
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        epoll::add(&epoll, listener, epoll::EventData::new_u64(LISTENER), epoll::EventFlags::IN)?;
        Ok(Gate { perimeter, port, epoll, waiting: BTreeMap::new(), last_key: LISTENER })
    }

    /// Is readable while a connection or a proof waits.
    pub fn descriptor(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }

    /// Returns the next connection of a member, after its proof.
    pub fn accept(&mut self, listener: BorrowedFd<'_>) -> io::Result<(OwnedFd, SocketAddr)> {
        let key = self.find_proven(listener)?;
        let (connection, from) = self.waiting.remove(&key).expect("it was found among the waiting");
        epoll::delete(&self.epoll, &connection)?;
        retry(|| net::recv(&connection, &mut Proof::default(), RecvFlags::empty()))?;
        Ok((connection, from))
    }

    /// Closes the connections of outsiders, and returns the key of a connection with a proof.
    pub fn find_proven(&mut self, listener: BorrowedFd<'_>) -> io::Result<u64> {
        for _ in 0..MAX_EVENTS {
            let key = self.next_event()?;
            if key == LISTENER {
                self.take_connection(listener)?;
                continue;
            }
            let Some((connection, _)) = self.waiting.get(&key) else { continue };
            // A member sends its proof in one segment, so a part of one is wrong too.
            let mut proof = Proof::default();
            match net::recv(connection, &mut proof, RecvFlags::PEEK) {
                Ok((length, _)) if self.perimeter.is_proof(&proof[..length], self.port) => return Ok(key),
                Err(Errno::AGAIN | Errno::INTR) => {}
                _ => drop(self.waiting.remove(&key)),
            }
        }
        Err(ErrorKind::Interrupted.into())
    }

    /// The kernel reports descriptors that stay ready in turn.
    fn next_event(&self) -> io::Result<u64> {
        let mut events = [MaybeUninit::<epoll::Event>::uninit(); 1];
        let (ready, _) = epoll::wait(&self.epoll, &mut events, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
        ready.first().map(|event| { event.data }.u64()).ok_or_else(|| Errno::AGAIN.into())
    }

    fn take_connection(&mut self, listener: BorrowedFd<'_>) -> io::Result<()> {
        let (connection, from) = match accept(listener) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            accepted => accepted?,
        };
        // Silent outsiders must not keep members out, whose proofs follow their connections at once.
        if self.waiting.len() >= MAX_UNPROVEN_CONNECTIONS {
            self.waiting.pop_first();
        }
        self.last_key += 1;
        epoll::add(
            &self.epoll,
            &connection,
            epoll::EventData::new_u64(self.last_key),
            epoll::EventFlags::IN,
        )?;
        self.waiting.insert(self.last_key, (connection, from));
        Ok(())
    }
}
