//! The server's side of rpc: one call per connection, answered and closed.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::rc::{Rc, Weak};

use rustc_hash::FxHashMap;
use splay_drivers::driver::{SocketId, Transport, WatchMode};

use super::caller::{Origin, PROOF_FIELD};
use super::link::{self, Burst, Incoming, Outbound};
use super::rpc::Rpc;
use super::serve::{ACCEPT_BURST, Listen, Serve, Served, outcome, serve};
use crate::codec::benc::{self, Reader};
use crate::codec::llenc;
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, SocketHandler, ThreadEnd, ThreadOutcome};

/// The servers of an instance, by port.
pub(super) type Servers = RefCell<FxHashMap<u16, Rc<Server>>>;

/// A server that listens on a port.
pub(super) struct Server {
    socket: SocketId,
    max: usize,
    serving: Cell<usize>,
    /// Accepted, but beyond `max`: served when others have ended. Accepting them keeps the
    /// system's backlog from filling up, which would stall callers for a second.
    parked: RefCell<VecDeque<SocketId>>,
    connections: RefCell<FxHashMap<SocketId, Rc<Connection>>>,
    burst: Burst,
    me: Weak<Server>,
}

/// One call's connection, on the server's side.
struct Connection {
    server: Weak<Server>,
    socket: SocketId,
    out: RefCell<Outbound>,
    incoming: RefCell<Incoming>,
    watched: Cell<bool>,
    /// The request has been read.
    busy: Cell<bool>,
    /// The reply has been written: close when it has left.
    replied: Cell<bool>,
}

impl SocketHandler for Server {
    fn ready(self: Rc<Self>, cx: &Ctx, socket: SocketId, _readable: bool, _writable: bool) {
        for n in 0..ACCEPT_BURST {
            if n == 1 && !self.burst.try_more() {
                return;
            }
            let accepted = link::accept(cx, socket);
            if n == 1 {
                self.burst.found(accepted.is_ok());
            }
            match accepted {
                Ok((socket, _)) if self.serving.get() < self.max => self.begin(cx, socket),
                Ok((socket, _)) => self.parked.borrow_mut().push_back(socket),
                Err(_) => return,
            }
        }
    }
}

impl Serve for Rpc {
    fn start(self: Rc<Self>, cx: &Ctx, listen: &Listen) -> Result<(), String> {
        let socket = link::listen(cx, listen.address, listen.backlog)?;
        let server = Rc::new_cyclic(|me| Server {
            socket,
            max: listen.max,
            serving: Cell::new(0),
            parked: RefCell::default(),
            connections: RefCell::default(),
            burst: Burst::default(),
            me: me.clone(),
        });
        cx.watch_handler(socket, WatchMode::Readable, server.clone()).map_err(|error| link::text(&error))?;
        cx.begin_activity();
        self.servers.borrow_mut().insert(listen.address.port(), server);
        Ok(())
    }

    fn stop(&self, cx: &Ctx, port: u16) {
        let server = self.servers.borrow_mut().remove(&port);
        if let Some(server) = server {
            server.stop(cx);
        }
    }
}

impl Server {
    fn begin(&self, cx: &Ctx, socket: SocketId) {
        self.serving.set(self.serving.get() + 1);
        let connection = Rc::new(Connection {
            server: self.me.clone(),
            socket,
            out: RefCell::default(),
            incoming: RefCell::default(),
            watched: Cell::new(false),
            busy: Cell::new(false),
            replied: Cell::new(false),
        });
        self.connections.borrow_mut().insert(socket, connection.clone());
        connection.receive(cx);
    }

    fn end(&self, cx: &Ctx, socket: SocketId) {
        if self.connections.borrow_mut().remove(&socket).is_none() {
            return;
        }
        link::close(cx, Transport::Tcp, socket);
        self.serving.set(self.serving.get() - 1);
        let next = self.parked.borrow_mut().pop_front();
        if let (Some(next), Some(server)) = (next, self.me.upgrade()) {
            cx.defer(Box::new(move |cx| server.begin(cx, next)));
        }
    }

    fn stop(&self, cx: &Ctx) {
        link::close(cx, Transport::Tcp, self.socket);
        let open: Vec<SocketId> = self.connections.borrow_mut().drain().map(|(socket, _)| socket).collect();
        for socket in open.into_iter().chain(self.parked.borrow_mut().drain(..)) {
            link::close(cx, Transport::Tcp, socket);
        }
        cx.end_activity();
    }
}

impl Connection {
    /// A stopped server has closed its connections, and their socket ids may be others' by now.
    fn is_open(&self) -> bool {
        self.server.upgrade().is_some_and(|server| {
            server.connections.borrow().get(&self.socket).is_some_and(|open| std::ptr::eq(&**open, self))
        })
    }

    fn close(&self, cx: &Ctx) {
        if let Some(server) = self.server.upgrade() {
            server.end(cx, self.socket);
        }
    }

    fn watch(self: &Rc<Self>, cx: &Ctx) {
        if !self.watched.replace(true)
            && cx.watch_handler(self.socket, WatchMode::Edge, self.clone()).is_err()
        {
            self.close(cx);
        }
    }

    /// Reads the request; a connection on which nothing has arrived yet is watched.
    fn receive(self: &Rc<Self>, cx: &Ctx) {
        let mut request = None;
        let state = link::with_chunk(|chunk| {
            loop {
                match link::recv(cx, self.socket, chunk) {
                    Ok(0) => return Err(()),
                    Ok(length) => {
                        self.incoming.borrow_mut().feed(&chunk[..length], |frame, _| {
                            request = Some(frame.to_vec());
                            false
                        })?;
                        if request.is_some() {
                            return Ok(true);
                        }
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                    Err(_) => return Err(()),
                }
            }
        });
        match (request, state) {
            (Some(request), _) => {
                self.busy.set(true);
                self.serve(cx, &request);
            }
            (None, Ok(_)) => self.watch(cx),
            (None, Err(())) => self.close(cx),
        }
    }

    fn serve(self: &Rc<Self>, cx: &Ctx, request: &[u8]) {
        cx.owe_receive(request.len());
        cx.kinds.count_received(Kind::RPC_CALL);
        match Request::read(request) {
            Some(Request { kind: Some(b"ping"), .. }) => self.reply(cx, |out| out.push(b't')),
            Some(Request { kind: Some(b"call"), call: Some(call), proof }) => {
                let origin = Origin::of(cx, self.socket, proof);
                match serve(cx, call, origin, || self.caller(cx), || Box::new(Answer(self.clone()))) {
                    Served::Running => {}
                    Served::Results(results) => self.reply(cx, |out| out.extend_from_slice(&results)),
                    Served::Error(error) => self.reply(cx, |out| write_error(out, &error)),
                }
            }
            _ => self.close(cx),
        }
    }

    fn caller(&self, cx: &Ctx) -> Option<IpAddr> {
        cx.driver().peer_address(self.socket).ok().map(|address| address.ip())
    }

    /// Sends the reply that `write` appends.
    fn reply(self: &Rc<Self>, cx: &Ctx, write: impl FnOnce(&mut Vec<u8>)) {
        if self.replied.replace(true) || !self.is_open() {
            return;
        }
        let Ok(()) = llenc::write_frame_with(self.out.borrow_mut().buffer(), |out| {
            write(out);
            Ok::<(), Infallible>(())
        });
        let bytes = self.out.borrow_mut().buffer().len();
        cx.charge_send(bytes);
        cx.count_frame(Kind::RPC_REPLY, bytes);
        self.flush(cx);
    }

    fn flush(self: &Rc<Self>, cx: &Ctx) {
        let sent = self.out.borrow_mut().flush(cx, self.socket);
        match sent {
            Ok(false) => self.watch(cx),
            Ok(true) | Err(_) => self.close(cx),
        }
    }
}

impl SocketHandler for Connection {
    fn ready(self: Rc<Self>, cx: &Ctx, _socket: SocketId, readable: bool, writable: bool) {
        let me =
            self.server.upgrade().and_then(|server| server.connections.borrow().get(&self.socket).cloned());
        let Some(me) = me else { return };
        if readable && !self.busy.get() {
            me.receive(cx);
        }
        if writable && self.replied.get() {
            me.flush(cx);
        }
    }
}

/// The fields of a request.
#[derive(Default)]
struct Request<'a> {
    kind: Option<&'a [u8]>,
    call: Option<&'a [u8]>,
    proof: Option<&'a [u8]>,
}

impl Request<'_> {
    fn read(frame: &[u8]) -> Option<Request<'_>> {
        let (mut request, mut reader) = (Request::default(), Reader::new(frame).ok()?);
        while let Some((key, value)) = reader.next_entry().ok()? {
            match key {
                b"type" => request.kind = value.as_bytes(),
                b"call" => request.call = Some(value.raw()),
                PROOF_FIELD => request.proof = value.as_bytes(),
                _ => {}
            }
        }
        Some(request)
    }
}

fn write_error(out: &mut Vec<u8>, error: &str) {
    out.extend_from_slice(b"d5:error");
    benc::write_string(out, error.as_bytes());
    out.push(b'e');
}

struct Answer(Rc<Connection>);

impl ThreadEnd for Answer {
    fn ended(self: Box<Self>, cx: &Ctx, ended: ThreadOutcome<'_>) {
        self.0.reply(cx, |out| {
            if let Err(error) = outcome(&ended, out) {
                write_error(out, &error);
            }
        });
    }
}
