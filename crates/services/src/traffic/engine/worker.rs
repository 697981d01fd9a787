//! One worker thread: its epoll, flows, hooks and counters. The workloads are in [`stream`], [`exchange`],
//! [`datagram`] and [`dummy`].
//!
//! Flows are spread evenly over the threads. All threads of a TCP server listen on the data port, with
//! SO_REUSEPORT. Sockets never block, because a blocked thread could not be stopped. A thread makes up to 16
//! reads or writes of a stream before it serves other flows. After a response, a client writes its next
//! request without waiting for EPOLLOUT. A reset ends a server's flow, but is an error for a client. In
//! `tcp_crr`, the connections of a thread count as one flow on the server. A last interval shorter than half
//! an interval gives no sample.

mod counter;
mod datagram;
mod dummy;
mod exchange;
mod open;
mod stream;

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::rc::Rc;
use std::time::Duration;

use counter::Counter;
use exchange::Exchange;
use rustix::event::{Timespec, epoll};
use rustix::time::{ClockId, clock_gettime};
use slab::Slab;

use crate::traffic::engine::error::Error;
use crate::traffic::engine::figures::{Latencies, Totals};
use crate::traffic::engine::hooks::{AddrInfo, Hook, Hooks, Message};
use crate::traffic::engine::options::{Options, Workload};
use crate::traffic::engine::outcome::WorkerResults;
use crate::traffic::engine::run::TestContext;
use socket2::Socket;

/// Reads or writes of one flow in a row, before the others get their turn.
const MAX_BATCH: usize = 16;

/// Returns how many reads or writes may follow one epoll event. Hooks rely on the socket being ready, which
/// is only certain for the first call.
fn batch_size(has_hook: bool) -> usize {
    if has_hook { 1 } else { MAX_BATCH }
}

/// Epoll's data for the signal to stop.
const STOP_EVENT: u64 = u64::MAX;

/// Nanoseconds after which the answer to a datagram counts as lost.
const RESPONSE_TIMEOUT_NS: u64 = 1_000_000_000;

/// The machine's monotonic clock.
pub(crate) fn now() -> Duration {
    Duration::from_nanos(clock())
}

/// The machine's monotonic clock in nanoseconds.
#[inline]
fn clock() -> u64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Purposes of sockets.
enum SocketRole {
    Listener,
    Stream,
    Exchange(Exchange),
    Datagrams,
    DatagramServer,
    /// A socket of `dummy_test`, which epoll doesn't watch.
    Unused,
}

impl SocketRole {
    /// A connection counts towards the measured period for as long as it's open, even if it has stalled.
    fn is_connection(&self) -> bool {
        matches!(self, SocketRole::Stream | SocketRole::Exchange(_))
    }
}

struct Flow {
    socket: Socket,
    /// Argument of hooks. Connections of a server have none; hooks get their listener's.
    address: Option<Rc<AddrInfo>>,
    kind: SocketRole,
    counter: usize,
    interest: epoll::EventFlags,
}

/// The result of a read or write.
enum IoResult {
    /// Number of bytes.
    Bytes(usize),
    /// The socket would block.
    Blocked,
    /// The stream has ended, or failed on a server, which handles both alike.
    Over,
}

struct Worker<'a> {
    options: &'a Options,
    index: usize,
    epoll: OwnedFd,
    flows: Slab<Flow>,
    counters: Vec<Counter>,
    totals: Totals,
    hooks: Option<Box<dyn Hooks + 'a>>,
    has_sendmsg: bool,
    has_recvmsg: bool,
    message: Message,
    results: WorkerResults,
    /// Address for new connections of a client, once it is known.
    address: Option<std::net::SocketAddr>,
}

/// Runs worker `index`: opens its sockets, reports that it is ready, and serves them until it is stopped.
pub(crate) fn run(context: &TestContext<'_>, index: usize, ready: &dyn Fn()) -> Result<WorkerResults, Error> {
    let options = context.options;
    if options.pin_cpu {
        pin(index)?;
    }
    let failed = |error: rustix::io::Errno| Error::system("epoll", "of the worker", error.into());
    let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(failed)?;
    epoll::add(&epoll, &context.stop_workers, epoll::EventData::new_u64(STOP_EVENT), epoll::EventFlags::IN)
        .map_err(failed)?;
    let hooks = context.hooks.open(index)?;
    let has = |hook| hooks.as_ref().is_some_and(|hooks| hooks.has(hook));
    let bytes = match options.workload {
        Workload::UdpRr => options.request_size.max(options.response_size).max(options.buffer_size),
        _ => options.buffer_size,
    };
    let mut worker = Worker {
        options,
        index,
        epoll,
        flows: Slab::new(),
        counters: Vec::new(),
        totals: Totals::new(index),
        has_sendmsg: has(Hook::Sendmsg),
        has_recvmsg: has(Hook::Recvmsg),
        hooks,
        message: Message::new(bytes),
        results: WorkerResults {
            samples: Vec::new(),
            totals: Vec::new(),
            latencies: Latencies::new(),
            transactions: 0,
            sent_bytes: 0,
            received_bytes: 0,
            timeouts: 0,
        },
        address: None,
    };
    let mut result = worker.open();
    if result.is_ok() {
        ready();
        if context.gate.pass() {
            result = worker.work();
        }
    }
    let closed = worker.close();
    result.and(closed)?;
    Ok(worker.results)
}

/// Binds this thread to a processor, each worker to another.
fn pin(index: usize) -> Result<(), Error> {
    use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
    let failed = |error: rustix::io::Errno| Error::system("sched_setaffinity", index, error.into());
    let allowed = sched_getaffinity(None).map_err(failed)?;
    let processors: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|&cpu| allowed.is_set(cpu)).collect();
    let mut one = CpuSet::new();
    one.set(processors[index % processors.len()]);
    sched_setaffinity(None, &one).map_err(failed)
}

impl Worker<'_> {
    /// Serves the flows until the worker is stopped.
    fn work(&mut self) -> Result<(), Error> {
        let begun = clock();
        self.counters.iter_mut().for_each(|counter| counter.begin(begun, self.options.interval));
        self.begin()?;
        let mut events = Vec::with_capacity(self.options.maxevents);
        // Lost datagrams cause no event, so they are looked for regularly.
        let look = (self.options.workload == Workload::UdpRr && self.options.client)
            .then_some(Timespec { tv_sec: 0, tv_nsec: 100_000_000 });
        let mut looked = begun;
        loop {
            events.clear();
            let room = rustix::buffer::spare_capacity(&mut events);
            match epoll::wait(&self.epoll, room, look.as_ref()) {
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(Error::system("epoll_wait", "of the worker", error.into())),
            }
            for event in &events {
                // Copied: the kernel's record is packed.
                let (data, flags) = (event.data.u64(), event.flags);
                if data == STOP_EVENT {
                    return Ok(());
                }
                self.serve(data as usize, flags)?;
            }
            if look.is_some() && clock() - looked > RESPONSE_TIMEOUT_NS / 10 {
                looked = clock();
                self.repeat_lost(looked)?;
            }
        }
    }

    /// Handles a ready flow.
    #[inline]
    fn serve(&mut self, slot: usize, flags: epoll::EventFlags) -> Result<(), Error> {
        if flags.contains(epoll::EventFlags::ERR) {
            self.error_queue(slot)?;
        }
        // An earlier event may have closed the flow.
        let Some(flow) = self.flows.get(slot) else { return Ok(()) };
        match flow.kind {
            SocketRole::Listener => self.accept(slot),
            SocketRole::Stream => self.stream(slot, flags),
            SocketRole::Exchange(_) => self.exchange(slot, flags),
            SocketRole::Datagrams => self.datagrams(slot, flags),
            SocketRole::DatagramServer if flags.contains(epoll::EventFlags::IN) => {
                self.answer_datagrams(slot)
            }
            SocketRole::DatagramServer | SocketRole::Unused => Ok(()),
        }
    }

    /// Calls the hook for the error queue. Without one, messages that are no errors are ignored.
    fn error_queue(&mut self, slot: usize) -> Result<(), Error> {
        let Some(flow) = self.flows.get(slot) else { return Ok(()) };
        if let Some(hooks) = &mut self.hooks
            && hooks.has(Hook::Recverr)
        {
            let fd = flow.socket.as_raw_fd();
            self.message.for_receiving(usize::MAX);
            match hooks.packet(Hook::Recverr, fd, &mut self.message, libc::MSG_ERRQUEUE)? {
                Ok(_) => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(Error::system("recvmsg", "error queue", error)),
            }
        }
        let Some(error) = flow.socket.take_error().unwrap_or_else(Some) else { return Ok(()) };
        if self.options.workload.is_udp() {
            // The peer's port is closed: the datagram is lost.
            return Ok(());
        }
        if self.options.client {
            return Err(self.broken("connection", slot, error));
        }
        self.remove(slot);
        Ok(())
    }

    /// Makes the error of a failed flow.
    fn broken(&self, call: &'static str, slot: usize, error: io::Error) -> Error {
        let flow = self.flows.get(slot);
        let peer = flow.and_then(|flow| flow.address.as_ref()).map(|info| info.address.to_string());
        Error::system(call, peer.unwrap_or_else(|| format!("flow {slot}")), error)
    }

    fn fd(&self, slot: usize) -> RawFd {
        self.flows[slot].socket.as_raw_fd()
    }

    /// Reads at most `want` bytes into the message.
    #[inline]
    fn read(&mut self, slot: usize, want: usize) -> Result<IoResult, Error> {
        let fd = self.fd(slot);
        self.message.for_receiving(want);
        let result = match &mut self.hooks {
            Some(hooks) if self.has_recvmsg => hooks.packet(Hook::Recvmsg, fd, &mut self.message, 0)?,
            _ => self.message.receive_bytes(fd, 0),
        };
        match result {
            Ok(0) if !self.options.workload.is_udp() => self.ended(slot),
            Ok(count) => {
                self.results.received_bytes += count as u64;
                if let Some(allowance) = &self.options.allowance {
                    allowance.received(count)?;
                }
                Ok(IoResult::Bytes(count))
            }
            Err(error) => self.failed("read", slot, error),
        }
    }

    /// Writes this many bytes of the message, to `name` if the socket has no peer.
    #[inline]
    fn write(
        &mut self,
        slot: usize,
        length: usize,
        name: Option<std::net::SocketAddr>,
    ) -> Result<IoResult, Error> {
        if let Some(allowance) = &self.options.allowance {
            allowance.may_send(length.min(self.options.buffer_size))?;
        }
        let fd = self.fd(slot);
        self.message.for_sending(length, name);
        let result = match &mut self.hooks {
            Some(hooks) if self.has_sendmsg => hooks.packet(Hook::Sendmsg, fd, &mut self.message, 0)?,
            _ => self.message.send(fd, 0),
        };
        match result {
            Ok(count) => {
                self.results.sent_bytes += count as u64;
                if let Some(allowance) = &self.options.allowance {
                    allowance.sent(count);
                }
                Ok(IoResult::Bytes(count))
            }
            Err(error) => self.failed("write", slot, error),
        }
    }

    fn ended(&self, slot: usize) -> Result<IoResult, Error> {
        if self.options.client {
            let error = io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection");
            return Err(self.broken("read", slot, error));
        }
        Ok(IoResult::Over)
    }

    #[cold]
    fn failed(&self, call: &'static str, slot: usize, error: io::Error) -> Result<IoResult, Error> {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted => Ok(IoResult::Blocked),
            // The sender's queue is full, or the peer's port is closed: the datagram is lost.
            io::ErrorKind::ConnectionRefused if self.options.workload.is_udp() => Ok(IoResult::Blocked),
            _ if self.options.workload.is_udp() && error.raw_os_error() == Some(libc::ENOBUFS) => {
                Ok(IoResult::Blocked)
            }
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe if !self.options.client => {
                Ok(IoResult::Over)
            }
            _ => Err(self.broken(call, slot, error)),
        }
    }

    /// Changes the epoll events of a flow.
    #[inline]
    fn interest(&mut self, slot: usize, interest: epoll::EventFlags) -> Result<(), Error> {
        let flow = &mut self.flows[slot];
        if flow.interest == interest {
            return Ok(());
        }
        flow.interest = interest;
        let data = epoll::EventData::new_u64(slot as u64);
        epoll::modify(&self.epoll, &flow.socket, data, interest)
            .map_err(|error| Error::system("epoll_ctl", slot, error.into()))
    }

    /// Counts the work of a flow, and takes its samples.
    #[inline]
    fn count(&mut self, slot: usize, bytes: usize, transactions: u64) {
        let time = clock();
        self.count_at(slot, bytes, transactions, time);
    }

    #[inline]
    fn count_at(&mut self, slot: usize, bytes: usize, transactions: u64, time: u64) {
        self.totals.add(bytes as u64, transactions, time);
        let index = self.flows[slot].counter;
        let counter = &mut self.counters[index];
        counter.count(bytes as u64, transactions, time);
        if counter.is_due(time) {
            counter.sample(self.index, self.options, &mut self.results);
        }
    }
}
