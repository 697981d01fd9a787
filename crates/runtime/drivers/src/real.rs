//! The machine's own clock, sockets and resolver behind [`Driver`]: one epoll per worker, no
//! limit on the number of descriptors but the process's own. Knows no Lua and no instance
//! beyond its [`Owner`] number.

mod backlog;
mod boundary;
mod datagrams;
mod gate;
mod guard;
mod local_run;
pub mod machine;
mod membership;
mod options;
mod overflows;
pub mod perimeter;
mod poll;
mod refusals;
mod resolver;
mod sockets;
mod streams;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;
use rustix::io::Errno;
use rustix::net::{
    self, AddressFamily, RecvFlags, SendFlags, SocketAddrAny, SocketAddrUnix, SocketFlags, SocketType,
};
use slab::Slab;
use splay_model::drops::Drops;

use crate::driver::{
    Driver, Family, OptionName, Owner, Query, Readiness, SocketId, SocketOption, Transport, UNNAMED, Wake,
    WatchMode,
};
use boundary::Admission;
use gate::Gate;
use guard::Guard;
use membership::Membership;
use resolver::Resolver;
use sockets::{Parts, Socket};

pub use crate::system::descriptors::raise_descriptor_limit;
pub use boundary::Boundary;
pub use poll::Waker;
pub use resolver::{NameService, UNKNOWN_HOST, look_up, set_name_service};

/// Bytes taken from the kernel's generator at once; keys of messages take 8 or 16 of them.
const RANDOM_POOL_BYTES: usize = 512;

/// The driver of a worker that runs programs on this machine's network and clock.
pub struct RealDriver {
    sockets: Slab<Socket>,
    poller: poll::Poller,
    resolver: Resolver,
    start: Instant,
    random: [u8; RANDOM_POOL_BYTES],
    random_used: usize,
    /// Busy owners, and the end of each pause.
    paused: FxHashMap<Owner, Duration>,
    /// Sockets of busy owners that the kernel does not report meanwhile.
    silenced: Vec<(Duration, u32)>,
    admission: Option<Admission>,
    backlogs: BTreeMap<SocketId, backlog::Backlog>,
    backlog_bytes: usize,
    drops: Drops,
}

impl RealDriver {
    /// Opens the worker's epoll and wake-up descriptors. Resolver threads start with the first query.
    pub fn new() -> io::Result<RealDriver> {
        let poller = poll::Poller::new()?;
        let resolver = Resolver::new(poller.signal());
        Ok(RealDriver {
            sockets: Slab::new(),
            poller,
            resolver,
            start: Instant::now(),
            random: [0; RANDOM_POOL_BYTES],
            random_used: RANDOM_POOL_BYTES,
            paused: FxHashMap::default(),
            silenced: Vec::new(),
            admission: None,
            backlogs: BTreeMap::new(),
            backlog_bytes: 0,
            drops: Drops::default(),
        })
    }

    /// Keeps all sockets within the boundary of a job or a run.
    pub fn within(self, boundary: Option<Boundary>) -> RealDriver {
        RealDriver { admission: boundary.map(Admission::new), ..self }
    }

    /// Returns a handle with which any OS thread makes this driver's `poll` report [`Wake::External`].
    pub fn waker(&self) -> Waker {
        self.poller.waker()
    }

    /// Open sockets of all owners.
    pub fn socket_count(&self) -> usize {
        self.sockets.len()
    }
}

/// Repeats a call that a signal interrupted.
#[inline]
fn retry<T>(mut call: impl FnMut() -> Result<T, Errno>) -> io::Result<T> {
    loop {
        match call() {
            Err(Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
            Ok(value) => return Ok(value),
        }
    }
}

/// The empty path is no name. Binding to it lets Linux choose an abstract one (unix(7), "Autobind feature").
fn unix_address(path: &Path) -> rustix::io::Result<SocketAddrUnix> {
    if path.as_os_str().is_empty() { Ok(SocketAddrUnix::new_unnamed()) } else { SocketAddrUnix::new(path) }
}

/// Path of a socket of the file system, if it has one.
fn path_of(address: Option<SocketAddrAny>) -> Option<PathBuf> {
    // rustix panics for a path of 108 bytes, and leaves the zero byte in one of 107.
    let address = address.filter(|address| address.addr_len() as usize <= size_of::<libc::sockaddr_un>())?;
    let address = SocketAddrUnix::try_from(address).ok()?;
    Some(OsStr::from_bytes(address.path_bytes()?.split(|byte| *byte == 0).next()?).into())
}

fn kind_of(transport: Transport) -> SocketType {
    match transport {
        Transport::Tcp => SocketType::STREAM,
        Transport::Udp => SocketType::DGRAM,
    }
}

fn inet(address: Option<SocketAddrAny>) -> io::Result<SocketAddr> {
    match address {
        Some(address) => SocketAddr::try_from(address).map_err(Into::into),
        None => Err(Errno::NOTCONN.into()),
    }
}

/// Accepts a connection from the kernel.
fn accept(listener: BorrowedFd<'_>) -> io::Result<(OwnedFd, SocketAddr)> {
    loop {
        match net::acceptfrom_with(listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC) {
            Ok((accepted, Some(peer))) if peer.address_family() == AddressFamily::UNIX => {
                return Ok((accepted, UNNAMED));
            }
            Ok((accepted, peer)) => return Ok((accepted, inet(peer)?)),
            // The peer closed this connection while it was queued; the next one may be there.
            Err(Errno::CONNABORTED | Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        }
    }
}

fn family_of(address: &SocketAddr) -> Family {
    match address {
        SocketAddr::V4(_) => Family::V4,
        SocketAddr::V6(_) => Family::V6,
    }
}

/// CPU time that the calling thread has used.
pub fn thread_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec.max(0) as u64, time.tv_nsec.clamp(0, 999_999_999) as u32)
}

impl Driver for RealDriver {
    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn processor_time(&self) -> Duration {
        thread_time()
    }

    fn wall(&self) -> Duration {
        crate::system::clock::now()
    }

    fn fill_random(&mut self, out: &mut [u8]) {
        if out.len() > RANDOM_POOL_BYTES / 4 {
            return system_random(out);
        }
        if self.random_used + out.len() > RANDOM_POOL_BYTES {
            system_random(&mut self.random);
            self.random_used = 0;
        }
        let taken = &mut self.random[self.random_used..self.random_used + out.len()];
        out.copy_from_slice(taken);
        taken.fill(0);
        self.random_used += out.len();
    }

    fn host_name(&self, _: Owner) -> String {
        let mut name = [0u8; 256];
        // SAFETY: the pointer and length describe `name`, which lives through the call.
        let status = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
        let end = name.iter().position(|&byte| byte == 0).unwrap_or(name.len());
        if status == 0 { String::from_utf8_lossy(&name[..end]).into_owned() } else { "localhost".into() }
    }

    fn open(&mut self, owner: Owner, transport: Transport, family: Family) -> io::Result<SocketId> {
        let domain = match family {
            Family::V4 => AddressFamily::INET,
            Family::V6 => AddressFamily::INET6,
        };
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let descriptor = retry(|| net::socket_with(domain, kind_of(transport), flags, None))?;
        let socket = self.insert(descriptor, owner, family);
        if let Some(Admission { boundary, .. }) = &self.admission {
            let entry = &mut self.sockets[socket.0 as usize];
            entry.membership = Membership::new(boundary, transport);
            if let Boundary::Job(perimeter) = boundary {
                let guard = Guard::new(perimeter.clone(), entry.descriptor.as_fd(), transport, family);
                entry.guard = Some(Box::new(guard));
            }
        }
        Ok(socket)
    }

    fn is_private(&self) -> bool {
        self.admission.as_ref().is_some_and(|admission| admission.boundary.is_private())
    }

    fn check_recipient(&self, to: SocketAddr) -> io::Result<()> {
        if let Some(admission) = &self.admission {
            admission.boundary.check_recipient(to)?;
        }
        machine::check_destination(Transport::Udp, to)
    }

    fn has_ignored_outsiders(&self) -> bool {
        self.admission.as_ref().is_some_and(|admission| admission.has_ignored_outsiders)
    }

    fn keep_to_members(&mut self, socket: SocketId) {
        if let Ok(Parts { member: Some((membership, _)), .. }) = self.parts(socket) {
            membership.is_for_members = true;
        }
    }

    fn bind(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        self.take_over_backlog(socket, address.port());
        let Parts { fd, guard, member } = self.parts(socket)?;
        let bind = |address| match guard {
            Some(guard) => guard.bind(fd, address),
            None => retry(|| net::bind(fd, &address)),
        };
        match member {
            Some((membership, admission)) => membership.bind(&admission.boundary, fd, address, bind),
            None => bind(address),
        }
    }

    fn listen(&mut self, socket: SocketId, backlog: u32) -> io::Result<()> {
        let backlog = i32::try_from(backlog).unwrap_or(i32::MAX);
        let Parts { fd, member, .. } = self.parts(socket)?;
        match member {
            Some((membership, admission)) => membership.listen(&admission.boundary, fd, backlog),
            None => retry(|| net::listen(fd, backlog)),
        }
    }

    fn connect(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        if self.socket(socket)?.family != family_of(&address) {
            return Err(Errno::AFNOSUPPORT.into());
        }
        let Parts { fd, guard, member } = self.parts(socket)?;
        if let Some(guard) = guard {
            guard.prepare_to_reach(fd, address)?;
        }
        let result = match net::connect(fd, &address) {
            // Linux reports the failure of the previous attempt once more.
            Err(Errno::CONNABORTED) => net::connect(fd, &address),
            result => result,
        };
        if let Some((membership, admission)) = member {
            membership.note_connect(&admission.boundary, fd, address, result)?;
        }
        match result {
            Ok(()) => Ok(()),
            // An interrupted connect continues in the kernel, like one in progress.
            Err(Errno::INPROGRESS | Errno::INTR) => Err(Errno::AGAIN.into()),
            Err(error) => Err(error.into()),
        }
    }

    fn connect_result(&mut self, socket: SocketId) -> io::Result<()> {
        let Parts { fd, member, .. } = self.parts(socket)?;
        net::sockopt::socket_error(fd)??;
        match net::getpeername(fd) {
            Ok(_) => {
                if let Some((membership, admission)) = member
                    && membership.owes_proof()
                {
                    admission.connected.push(socket);
                }
                Ok(())
            }
            Err(Errno::NOTCONN) => {
                // The attempt may have failed between the two calls.
                net::sockopt::socket_error(fd)??;
                Err(Errno::AGAIN.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn disconnect(&mut self, socket: SocketId) -> io::Result<()> {
        let Parts { fd, member, .. } = self.parts(socket)?;
        if let Some(datagrams) = member.and_then(|(membership, _)| membership.datagrams()) {
            datagrams.peer = None;
        }
        retry(|| net::connect_unspec(fd))
    }

    fn accept(&mut self, socket: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        let &Socket { owner, family, .. } = self.socket(socket)?;
        let Parts { fd, member, .. } = self.parts(socket)?;
        let gate = member.and_then(|(membership, admission)| Some((membership.gate_mut()?, admission)));
        let accepted = gate.map_or_else(|| accept(fd), |(gate, admission)| gate.accept(admission, fd));
        let (descriptor, address) = self.postpone(socket, accepted)?;
        Ok((self.insert(descriptor, owner, family), address))
    }

    fn open_unix(&mut self, owner: Owner, transport: Transport) -> io::Result<SocketId> {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let descriptor = retry(|| net::socket_with(AddressFamily::UNIX, kind_of(transport), flags, None))?;
        Ok(self.insert(descriptor, owner, Family::V4))
    }

    fn bind_unix(&mut self, socket: SocketId, path: &Path) -> io::Result<()> {
        net::bind(self.fd(socket)?, &unix_address(path)?).map_err(Into::into)
    }

    fn connect_unix(&mut self, socket: SocketId, path: &Path) -> io::Result<()> {
        let fd = self.fd(socket)?;
        retry(|| net::connect(fd, &unix_address(path)?))
    }

    fn send_to_unix(&mut self, socket: SocketId, data: &[u8], path: &Path) -> io::Result<usize> {
        let fd = self.fd(socket)?;
        retry(|| net::sendto(fd, data, SendFlags::NOSIGNAL, &unix_address(path)?))
    }

    fn recv_from_unix(
        &mut self,
        socket: SocketId,
        buffer: &mut [u8],
    ) -> io::Result<(usize, Option<PathBuf>)> {
        let fd = self.fd(socket)?;
        let (length, _, address) = retry(|| net::recvfrom(fd, &mut *buffer, RecvFlags::empty()))?;
        Ok((length, path_of(address)))
    }

    fn unix_paths(&self, socket: SocketId) -> io::Result<[Option<PathBuf>; 2]> {
        let fd = self.fd(socket)?;
        Ok([path_of(Some(net::getsockname(fd)?)), path_of(net::getpeername(fd).ok().flatten())])
    }

    #[inline]
    fn send(&mut self, socket: SocketId, data: &[u8]) -> io::Result<usize> {
        let Parts { fd, member, .. } = self.parts(socket)?;
        match member {
            Some((membership, admission)) => membership.send(admission, fd, data),
            None => retry(|| net::send(fd, data, SendFlags::NOSIGNAL)),
        }
    }

    #[inline]
    fn recv(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<usize> {
        let Parts { fd, member, .. } = self.parts(socket)?;
        if let Some((membership, _)) = member {
            if membership.datagrams().is_some() {
                return Ok(self.recv_from(socket, buffer)?.0);
            }
            membership.send_proof(fd)?;
        }
        retry(|| net::recv(fd, &mut *buffer, RecvFlags::empty()).map(|(length, _)| length))
    }

    #[inline]
    fn send_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize> {
        let Parts { fd, guard, member } = self.parts(socket)?;
        if let Some(guard) = guard {
            guard.prepare_to_reach(fd, address)?;
        }
        match member {
            Some((membership, admission)) => membership.send_to(admission, fd, data, address),
            None => retry(|| net::sendto(fd, data, SendFlags::NOSIGNAL, &address)),
        }
    }

    #[inline]
    fn post_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize> {
        self.send_or_keep(socket, data, address)
    }

    fn has_unsent_data(&self) -> bool {
        !self.backlogs.is_empty()
    }

    fn take_drops(&mut self) -> Drops {
        std::mem::take(&mut self.drops)
    }

    #[inline]
    fn recv_from(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let Parts { fd, member, .. } = self.parts(socket)?;
        if let Some((membership, admission)) = member
            && let Some(datagrams) = membership.datagrams()
        {
            let received = datagrams.receive(admission, fd, buffer, RecvFlags::empty());
            return self
                .postpone(socket, received)
                .inspect(|(length, _)| self.note_received(socket, *length));
        }
        let (length, _, address) = retry(|| net::recvfrom(fd, &mut *buffer, RecvFlags::empty()))?;
        self.note_received(socket, length);
        Ok((length, inet(address)?))
    }

    fn take_refusal(&mut self, socket: SocketId) -> Option<SocketAddr> {
        refusals::take(self.fd(socket).ok()?)
    }

    fn shutdown(&mut self, socket: SocketId, how: Shutdown) -> io::Result<()> {
        let how = match how {
            Shutdown::Read => net::Shutdown::Read,
            Shutdown::Write => net::Shutdown::Write,
            Shutdown::Both => net::Shutdown::Both,
        };
        self.send_owed_proof(socket);
        net::shutdown(self.fd(socket)?, how).map_err(Into::into)
    }

    fn close(&mut self, socket: SocketId) {
        self.count_overflows(socket);
        self.send_owed_proof(socket);
        if let Some(backlog) = self.backlogs.get_mut(&socket) {
            backlog.is_closed = true;
            let entry = &mut self.sockets[socket.0 as usize];
            (entry.watch, entry.overflows) = (None, None);
            return self.poller.unregister(entry.descriptor.as_fd());
        }
        // Closing the only descriptor of a socket also takes it out of the epoll set.
        self.sockets.try_remove(socket.0 as usize);
    }

    fn close_all(&mut self, owner: Owner) {
        let owned = self.sockets.iter().filter(|(_, socket)| socket.owner == owner);
        for socket in Vec::from_iter(owned.map(|(key, _)| SocketId(key as u32))) {
            self.close(socket);
        }
    }

    fn local_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        inet(Some(net::getsockname(self.fd(socket)?)?))
    }

    fn peer_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        inet(net::getpeername(self.fd(socket)?)?)
    }

    fn set_option(&mut self, socket: SocketId, option: &SocketOption) -> io::Result<()> {
        options::set(self.fd(socket)?, option)
    }

    fn option(&mut self, socket: SocketId, name: OptionName) -> io::Result<SocketOption> {
        let entry = self.socket(socket)?;
        options::get(entry.descriptor.as_fd(), entry.family, name)
    }

    fn descriptor(&self, socket: SocketId) -> Option<RawFd> {
        Some(self.sockets.get(socket.0 as usize)?.descriptor.as_raw_fd())
    }

    fn is_acknowledged(&self, socket: SocketId) -> bool {
        let mut bytes: libc::c_int = 0;
        // SAFETY: on a socket, this request writes one integer: the bytes in the send queue.
        let is_known = |descriptor| unsafe { libc::ioctl(descriptor, libc::TIOCOUTQ, &raw mut bytes) } == 0;
        self.descriptor(socket).is_some_and(is_known) && bytes == 0
    }

    fn readiness(&mut self, socket: SocketId) -> io::Result<Readiness> {
        let Some(mut ready) = poll::readiness(self.fd(socket)?)? else {
            return Ok(Readiness { readable: true, writable: true });
        };
        if let Parts { fd, member: Some((membership, admission)), .. } = self.parts(socket)? {
            if ready.writable {
                membership.send_proof(fd)?;
            }
            if ready.readable || membership.gate().and_then(Gate::descriptor).is_some() {
                let found = membership.find_admitted(admission, fd);
                let found = self.postpone(socket, found);
                ready.readable = !found.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
            }
        }
        Ok(ready)
    }

    fn watch(&mut self, socket: SocketId, mode: WatchMode) -> io::Result<()> {
        let key = socket.0 as usize;
        let entry = self.sockets.get_mut(key).ok_or(Errno::BADF)?;
        if entry.watch == Some(mode) {
            return Ok(());
        }
        entry.register(&self.poller, socket.0, poll::flags(mode), entry.watch.is_some())?;
        entry.watch = Some(mode);
        Ok(())
    }

    fn resolve(&mut self, owner: Owner, query: u64, question: Query) {
        self.resolver.ask(owner, query, question);
    }

    fn work(&mut self, owner: Owner, query: u64, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.resolver.work(owner, query, work)
    }

    fn pause(&mut self, owner: Owner, until: Duration) {
        self.paused.insert(owner, until);
    }

    fn poll(&mut self, until: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()> {
        if !self.paused.is_empty() || !self.silenced.is_empty() {
            self.unpause()?;
        }
        while let Some(socket) = self.admission.as_mut().and_then(|admission| admission.connected.pop()) {
            self.send_owed_proof(socket);
        }
        let before = wakes.len();
        let mut timeout = until.map(|until| until.saturating_sub(self.start.elapsed()));
        if self.has_unsent_data() {
            self.flush_backlogs();
            timeout = Some(timeout.unwrap_or(Duration::MAX).min(backlog::RETRY_INTERVAL));
        }
        let sockets = &self.sockets;
        let signalled = self.poller.wait(timeout, |key, readable, writable| {
            // The socket may have been closed after the event.
            if let Some(entry) = sockets.get(key as usize) {
                wakes.push(Wake::Socket { owner: entry.owner, socket: SocketId(key), readable, writable });
            }
        })?;
        if signalled {
            if self.poller.take_external() {
                wakes.push(Wake::External);
            }
            self.resolver.answers(wakes);
        }
        if !self.paused.is_empty() {
            self.silence(&wakes[before..])?;
        }
        Ok(())
    }
}

/// Fills `out` from the kernel's generator.
fn system_random(mut out: &mut [u8]) {
    while !out.is_empty() {
        // SAFETY: the pointer and length describe `out`, which is writable.
        let written = unsafe { libc::getrandom(out.as_mut_ptr().cast(), out.len(), 0) };
        match usize::try_from(written) {
            Ok(written) => out = &mut out[written..],
            Err(_) => {
                let error = io::Error::last_os_error();
                assert!(error.kind() == io::ErrorKind::Interrupted, "getrandom failed: {error}");
            }
        }
    }
}
