//! The table of a worker's sockets, and their entries in its epoll.

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};

use rustix::event::epoll;
use rustix::io::Errno;
use rustix::net;

use super::boundary::Admission;
use super::gate::Gate;
use super::guard::Guard;
use super::membership::Membership;
use super::{RealDriver, overflows, poll};
use crate::driver::{Family, Owner, SocketId, Wake, WatchMode};

pub(super) struct Socket {
    /// It's dropped before the descriptor, so that no proof is sent to whoever gets the port next.
    pub membership: Option<Box<Membership>>,
    pub descriptor: OwnedFd,
    pub owner: Owner,
    pub family: Family,
    pub watch: Option<WatchMode>,
    /// On a testbed, each socket that an instance opens has one.
    pub guard: Option<Box<Guard>>,
    /// `None`: no datagram has been read from it.
    pub overflows: Option<overflows::Overflows>,
}

impl Socket {
    /// Sets the events that the worker's epoll reports for the socket and its gate.
    pub fn register(
        &self,
        poller: &poll::Poller,
        key: u32,
        flags: epoll::EventFlags,
        known: bool,
    ) -> io::Result<()> {
        if let Some(gate) = self.membership.as_deref().and_then(Membership::gate).and_then(Gate::descriptor) {
            poller.register(gate, key, flags, known)?;
        }
        poller.register(self.descriptor.as_fd(), key, flags, known)
    }
}

/// What an operation on one socket borrows.
pub(super) struct Parts<'a> {
    pub fd: BorrowedFd<'a>,
    pub guard: Option<&'a mut Guard>,
    pub member: Option<(&'a mut Membership, &'a mut Admission)>,
}

impl RealDriver {
    pub(super) fn socket(&self, socket: SocketId) -> io::Result<&Socket> {
        self.sockets.get(socket.0 as usize).ok_or_else(|| Errno::BADF.into())
    }

    pub(super) fn fd(&self, socket: SocketId) -> io::Result<BorrowedFd<'_>> {
        Ok(self.socket(socket)?.descriptor.as_fd())
    }

    #[inline]
    pub(super) fn parts(&mut self, socket: SocketId) -> io::Result<Parts<'_>> {
        let entry = self.sockets.get_mut(socket.0 as usize).ok_or(Errno::BADF)?;
        let member = entry.membership.as_deref_mut().zip(self.admission.as_mut());
        Ok(Parts { fd: entry.descriptor.as_fd(), guard: entry.guard.as_deref_mut(), member })
    }

    /// Sends a connection's proof if it still owes one. Its next operation notices if the connection has failed.
    pub(super) fn send_owed_proof(&mut self, socket: SocketId) {
        if let Ok(Parts { fd, member: Some((membership, _)), .. }) = self.parts(socket)
            && membership.owes_proof()
            // Sending on a socket that has failed to connect would clear its error.
            && net::getpeername(fd).is_ok()
        {
            let _ = membership.send_proof(fd);
        }
    }

    /// Finishes an operation that admits peers. If a flood has interrupted it, the next poll reports the socket again.
    pub(super) fn postpone<T>(&mut self, socket: SocketId, result: io::Result<T>) -> io::Result<T> {
        let entry = self.sockets.get_mut(socket.0 as usize).ok_or(Errno::BADF)?;
        let gate = entry.membership.as_deref_mut().and_then(Membership::gate_mut);
        if let (Some(gate), Some(mode)) = (gate.and_then(Gate::take_new_descriptor), entry.watch) {
            self.poller.register(gate, socket.0, poll::flags(mode), false)?;
        }
        if !result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {
            return result;
        }
        if entry.watch == Some(WatchMode::Edge) {
            entry.register(&self.poller, socket.0, poll::flags(WatchMode::Edge), true)?;
        }
        Err(Errno::AGAIN.into())
    }

    /// Watches the sockets of owners again that are no longer busy.
    pub(super) fn unpause(&mut self) -> io::Result<()> {
        let now = self.start.elapsed();
        self.paused.retain(|_, until| *until > now);
        for (until, key) in std::mem::take(&mut self.silenced) {
            match self.sockets.get(key as usize) {
                Some(entry) if until <= now && entry.watch == Some(WatchMode::Readable) => {
                    entry.register(&self.poller, key, epoll::EventFlags::IN, true)?;
                }
                Some(_) if until > now => self.silenced.push((until, key)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Stops watching those sockets of busy owners that the kernel would report again and again.
    pub(super) fn silence(&mut self, wakes: &[Wake]) -> io::Result<()> {
        for wake in wakes {
            let Wake::Socket { owner, socket: SocketId(key), .. } = wake else { continue };
            let (Some(&until), Some(entry)) = (self.paused.get(owner), self.sockets.get(*key as usize))
            else {
                continue;
            };
            if entry.watch == Some(WatchMode::Readable) {
                entry.register(&self.poller, *key, epoll::EventFlags::empty(), true)?;
                self.silenced.push((until, *key));
            }
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, descriptor: OwnedFd, owner: Owner, family: Family) -> SocketId {
        let key = self.sockets.insert(Socket {
            membership: None,
            descriptor,
            owner,
            family,
            watch: None,
            guard: None,
            overflows: None,
        });
        SocketId(u32::try_from(key).expect("descriptors are 31-bit numbers, so are their slots"))
    }
}
