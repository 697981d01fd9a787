//! The control connection. The client sends the secret and gets the magic number when the server's threads
//! are ready. At the end of the test it sends the number and closes its side.
//!
//! The secret is `neper control port secret` and a zero byte, and the number has 32 bits, big-endian. The
//! server disconnects a client with another secret, and counts it in `invalid_secret_count`. It also
//! disconnects a client that sends nothing within 5 s, and every client beyond `num_clients`.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::traffic::engine::error::Error;
use crate::traffic::engine::net;
use crate::traffic::engine::options::Options;
use crate::traffic::engine::signal::{Signal, Stop};
use socket2::Socket;

/// First message of a client, the same as in neper and rushit.
const SECRET: &[u8; 26] = b"neper control port secret\0";

/// Time that a client tries to reach the server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// Time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Time in which a client must send the secret.
const SECRET_TIMEOUT: Duration = Duration::from_secs(5);

/// The event that ended a wait.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WaitResult {
    /// A descriptor is ready.
    Ready,
    /// The test was stopped.
    Stopped,
    /// A worker has a report.
    Worker,
    /// The time is over.
    Time,
}

/// Waits until one of `descriptors` is readable, or for another event.
pub(crate) fn wait(
    descriptors: &[BorrowedFd<'_>],
    stop: &Stop,
    workers: &Signal,
    until: Option<Instant>,
) -> Result<WaitResult, Error> {
    loop {
        if stop.is_stopped() {
            return Ok(WaitResult::Stopped);
        }
        let mut polled: Vec<PollFd<'_>> = [stop.signal().as_fd(), workers.as_fd()]
            .into_iter()
            .chain(descriptors.iter().copied())
            .map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN))
            .collect();
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        let timeout =
            left.map(|left| Timespec { tv_sec: left.as_secs() as i64, tv_nsec: left.subsec_nanos().into() });
        match poll(&mut polled, timeout.as_ref()) {
            Ok(0) => return Ok(WaitResult::Time),
            Ok(_) if !polled[1].revents().is_empty() => {
                workers.lower();
                return Ok(WaitResult::Worker);
            }
            Ok(_) if polled[2..].iter().any(|fd| !fd.revents().is_empty()) => return Ok(WaitResult::Ready),
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(Error::system("poll", "control connections", error.into())),
        }
    }
}

/// The client's side of a control connection.
pub(crate) struct Client {
    stream: TcpStream,
    magic: [u8; 4],
}

impl Client {
    /// Connects, with repeated attempts, and waits until the server is ready.
    pub(crate) fn connect(options: &Options, stop: &Stop) -> Result<Client, Error> {
        let host = options.host.as_deref().unwrap_or_default();
        let peer = format!("{host}:{}", options.control_port);
        let failed = |reason: &str| Error::Control { peer: peer.clone(), reason: reason.to_owned() };
        let lost = |error: io::Error| failed(&error.to_string());
        let address = net::resolve(host, options.control_port, options.family)?;
        let never = Signal::new().map_err(|error| Error::system("eventfd", "", error))?;
        let until = Instant::now() + options.client_timeout.unwrap_or(CONNECT_TIMEOUT);
        let stream = loop {
            match attempt(options, address, until) {
                Ok(stream) => break stream,
                Err(AttemptError::Other(error)) => return Err(error),
                Err(AttemptError::Connect(error)) if Instant::now() + RETRY_INTERVAL >= until => {
                    return Err(lost(error));
                }
                Err(AttemptError::Connect(_)) => {}
            }
            if wait(&[], stop, &never, Some(Instant::now() + RETRY_INTERVAL))? == WaitResult::Stopped {
                return Err(Error::Stopped);
            }
        };
        let mut client = Client { stream, magic: options.magic.to_be_bytes() };
        client.stream.write_all(SECRET).map_err(lost)?;
        if wait(&[client.stream.as_fd()], stop, &never, Some(until + SECRET_TIMEOUT))? == WaitResult::Stopped
        {
            return Err(Error::Stopped);
        }
        let mut said = [0; 4];
        let _ = client.stream.set_read_timeout(Some(SECRET_TIMEOUT));
        client.stream.read_exact(&mut said).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                failed("the server hung up: it has its clients already, or is none")
            }
            _ => lost(error),
        })?;
        if said != client.magic {
            let number = u32::from_be_bytes(said);
            return Err(failed(&format!("magic mismatch: {} expected, {number} received", options.magic)));
        }
        Ok(client)
    }

    /// Tells the server that this client has finished.
    pub(crate) fn finish(mut self) {
        // The server may have ended already.
        let _ = self.stream.write_all(&self.magic);
        let _ = self.stream.shutdown(Shutdown::Write);
    }
}

enum AttemptError {
    Connect(io::Error),
    Other(Error),
}

fn attempt(
    options: &Options,
    address: std::net::SocketAddr,
    until: Instant,
) -> Result<TcpStream, AttemptError> {
    let (socket, _) = net::open(options, address, false).map_err(AttemptError::Other)?;
    net::bind_local(options, &socket).map_err(AttemptError::Other)?;
    let timeout = until.saturating_duration_since(Instant::now()).clamp(RETRY_INTERVAL, net::CONNECT_TIMEOUT);
    socket.connect_timeout(&address.into(), timeout).map_err(AttemptError::Connect)?;
    socket.set_nonblocking(false).map_err(AttemptError::Connect)?;
    Ok(socket.into())
}

/// The server's state of one connection.
struct ControlConnection {
    stream: TcpStream,
    since: Instant,
    received: Vec<u8>,
    accepted: bool,
}

/// The server's side: accepts control connections.
pub(crate) struct Server {
    listener: Socket,
    magic: [u8; 4],
    wanted: usize,
    accepted: usize,
    finished: usize,
    connections: Vec<ControlConnection>,
    /// Connections without the secret.
    pub(crate) invalid: u64,
}

impl Server {
    /// Listens.
    pub(crate) fn listen(options: &Options) -> Result<Server, Error> {
        let address = net::listening(options, options.control_port)?;
        let (listener, _) = net::open(options, address, false)?;
        listener
            .set_reuse_address(true)
            .map_err(|error| Error::system("setsockopt", "SO_REUSEADDR", error))?;
        net::bind(options, &listener, address)?;
        listener.listen(128).map_err(|error| Error::system("listen", address, error))?;
        Ok(Server {
            listener,
            magic: options.magic.to_be_bytes(),
            wanted: options.num_clients,
            accepted: 0,
            finished: 0,
            connections: Vec::new(),
            invalid: 0,
        })
    }

    /// Serves clients until all have finished, or another event needs attention.
    pub(crate) fn serve(
        &mut self,
        stop: &Stop,
        workers: &Signal,
        until: Option<Instant>,
    ) -> Result<Option<WaitResult>, Error> {
        while self.finished < self.wanted {
            let mut descriptors = vec![self.listener.as_fd()];
            descriptors.extend(self.connections.iter().map(|connection| connection.stream.as_fd()));
            let silent = self
                .connections
                .iter()
                .filter(|connection| !connection.accepted)
                .map(|connection| connection.since + SECRET_TIMEOUT);
            let timeout = until.filter(|_| self.accepted < self.wanted);
            let next = silent.chain(timeout).min();
            match wait(&descriptors, stop, workers, next)? {
                WaitResult::Ready => self.serve_connections(),
                WaitResult::Time if timeout.is_some_and(|until| Instant::now() >= until) => {
                    return Ok(Some(WaitResult::Time));
                }
                WaitResult::Time => self.serve_connections(),
                other => return Ok(Some(other)),
            }
        }
        Ok(None)
    }

    fn serve_connections(&mut self) {
        while let Ok((socket, _)) = self.listener.accept() {
            let _ = socket.set_nonblocking(true);
            let stream = TcpStream::from(socket);
            self.connections.push(ControlConnection {
                stream,
                since: Instant::now(),
                received: Vec::new(),
                accepted: false,
            });
        }
        let mut connections = std::mem::take(&mut self.connections);
        connections.retain_mut(|connection| self.read_connection(connection));
        self.connections = connections;
    }

    /// Reads from a connection; false: it is done.
    fn read_connection(&mut self, connection: &mut ControlConnection) -> bool {
        let mut bytes = [0; 64];
        let ended = loop {
            match connection.stream.read(&mut bytes) {
                Ok(0) => break true,
                Ok(count) => connection.received.extend(&bytes[..count]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break false,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break true,
            }
            if connection.received.len() > SECRET.len() + self.magic.len() {
                break true;
            }
        };
        if !connection.accepted {
            let length = connection.received.len().min(SECRET.len());
            let wrong = connection.received[..length] != SECRET[..length];
            if wrong || ended && length < SECRET.len() || connection.since.elapsed() >= SECRET_TIMEOUT {
                self.invalid += 1;
                return false;
            }
            if length < SECRET.len() {
                return true;
            }
            if self.accepted >= self.wanted || connection.stream.write_all(&self.magic).is_err() {
                return false;
            }
            connection.accepted = true;
            self.accepted += 1;
        }
        let done = connection.received.len() >= SECRET.len() + self.magic.len() || ended;
        self.finished += usize::from(done);
        !done
    }
}
