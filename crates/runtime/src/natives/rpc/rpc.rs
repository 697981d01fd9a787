//! `splay.rpc_core`: calls over TCP, one connection each. This is the caller's side;
//! [`super::rpc_server`] is the other.

use std::cell::{Cell, RefCell};
use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{SocketId, SocketOption, Transport, WatchMode};
use splay_report::CallProgress;
use splay_scheduler::threads::ThreadId;

use super::call::{Carrier, Common, Outgoing, encode_call};
use super::functions::shared_functions;
use super::link::{self, Incoming, Outbound};
use super::reply::{CORRUPTED, Style, failure, success};
use super::rpc_server::Servers;
use super::unanswered;
use crate::codec::benc::Reader;
use crate::codec::llenc;
use crate::natives::function_table;
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, NativeModule, SocketHandler, Stack};

/// The module.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.rpc_core",
    open: |_, stack| {
        function_table(stack, FUNCTIONS);
        stack.add_functions(&[(c"offer", super::serve::offer)]);
    },
};

shared_functions!(Rpc);

#[derive(Default)]
pub(super) struct Rpc {
    common: Common,
    next: Cell<u64>,
    calls: RefCell<FxHashMap<u64, Rc<Caller>>>,
    pub(super) servers: Servers,
}

/// A call's connection, on the caller's side.
struct Caller {
    socket: SocketId,
    thread: ThreadId,
    style: Style,
    started: Duration,
    out: RefCell<Outbound>,
    incoming: RefCell<Incoming>,
}

impl Caller {
    /// Sends what is left; an error's text.
    fn flush(&self, cx: &Ctx) -> Result<(), String> {
        match self.out.borrow_mut().flush(cx, self.socket) {
            Ok(_) => Ok(()),
            // The connection is still being made.
            Err(error) if error.kind() == ErrorKind::NotConnected => Ok(()),
            Err(error) => Err(link::text(&error)),
        }
    }

    fn fail(&self, cx: &Ctx, error: &str) {
        unanswered::end(cx, self.thread, CallProgress::Failed);
        cx.complete(self.thread, |stack| {
            cx.trace_failed_call(self.thread, error);
            failure(stack, self.style, error)
        });
    }

    fn answered(&self, cx: &Ctx, reply: &[u8]) {
        cx.owe_receive(reply.len());
        cx.kinds.count_received(Kind::RPC_REPLY);
        unanswered::end(cx, self.thread, CallProgress::Answered);
        let elapsed = cx.now().saturating_sub(self.started);
        cx.complete(self.thread, |stack| {
            if self.style == Style::Ping {
                stack.push_number(elapsed.as_secs_f64());
                return 1;
            }
            match remote_error(reply) {
                Some(error) => failure(stack, self.style, &error),
                None => success(stack, self.style, reply),
            }
        });
    }
}

/// The text of a reply `{error = text}`, which nodes of the old library take for no results.
fn remote_error(reply: &[u8]) -> Option<String> {
    if !reply.starts_with(b"d5:error") {
        return None;
    }
    let error = Reader::new(reply).ok()?.find(b"error").ok()??;
    Some(String::from_utf8_lossy(error.as_bytes()?).into_owned())
}

/// An attempt to connect that has failed; still going on is no failure.
fn connect_result(cx: &Ctx, socket: SocketId) -> Result<(), String> {
    match cx.driver().connect_result(socket) {
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(link::text(&error)),
        _ => Ok(()),
    }
}

impl SocketHandler for Caller {
    fn ready(self: Rc<Self>, cx: &Ctx, socket: SocketId, readable: bool, writable: bool) {
        if writable
            && !self.out.borrow().is_empty()
            && let Err(error) = connect_result(cx, socket)
        {
            return self.fail(cx, &error);
        }
        if writable && let Err(error) = self.flush(cx) {
            return self.fail(cx, &error);
        }
        if !readable {
            return;
        }
        let mut reply = None;
        let state = link::with_chunk(|chunk| {
            loop {
                match link::recv(cx, socket, chunk) {
                    Ok(0) => return Err("closed".to_owned()),
                    Ok(length) => {
                        let fed = self.incoming.borrow_mut().feed(&chunk[..length], |frame, _| {
                            reply = Some(frame.to_vec());
                            false
                        });
                        if fed.is_err() {
                            return Err(CORRUPTED.to_owned());
                        }
                        if reply.is_some() {
                            return Ok(());
                        }
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                    Err(error) => return Err(link::text(&error)),
                }
            }
        });
        match (reply, state) {
            (Some(reply), _) => self.answered(cx, &reply),
            (None, Err(error)) => self.fail(cx, &error),
            (None, Ok(())) => {}
        }
    }
}

impl Carrier for Rpc {
    const DEFAULT_TIMEOUT: f64 = 60.0;

    fn common(&self) -> &Common {
        &self.common
    }

    fn encode(&self, stack: Stack, call: Option<i32>, outgoing: &mut Outgoing) -> Result<(), String> {
        outgoing.number = self.next.get() + 1;
        self.next.set(outgoing.number);
        match call {
            None => {
                llenc::write_frame(&mut outgoing.message, b"d4:type4:pinge");
                Ok(())
            }
            Some(call) => llenc::write_frame_with(&mut outgoing.message, |out| {
                out.extend_from_slice(b"d4:call");
                encode_call(stack, call, out)?;
                out.extend_from_slice(b"4:type4:calle");
                Ok(())
            }),
        }
    }

    fn send(self: Rc<Self>, cx: &Ctx, thread: ThreadId, outgoing: &mut Outgoing) -> Result<(), String> {
        let to = outgoing.to.expect("launched after the address is known");
        link::check_peer(cx, &to)?;
        let socket = link::open(cx, Transport::Tcp, link::family(&to.ip()))?;
        let caller = Rc::new(Caller {
            socket,
            thread,
            style: outgoing.style,
            started: outgoing.started,
            out: RefCell::default(),
            incoming: RefCell::default(),
        });
        cx.charge_send(outgoing.message.len());
        cx.count_frame(Kind::RPC_CALL, outgoing.message.len());
        std::mem::swap(caller.out.borrow_mut().buffer(), &mut outgoing.message);
        self.calls.borrow_mut().insert(outgoing.number, caller.clone());
        if self.common.setting(cx.main_stack(), c"nodelay").is_some() {
            let _ = cx.driver().set_option(socket, &SocketOption::NoDelay(true));
        }
        cx.count_connect();
        let connected = cx.driver().connect(socket, to);
        match connected {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(link::text(&error)),
        }
        // On loopback the connection is usually made by now: the request leaves without a wake.
        caller.flush(cx)?;
        cx.watch_handler(socket, WatchMode::Edge, caller).map_err(|error| link::text(&error))
    }

    fn forget(self: &Rc<Self>, cx: &Ctx, outgoing: &Outgoing) {
        if let Some(caller) = self.calls.borrow_mut().remove(&outgoing.number) {
            link::close(cx, Transport::Tcp, caller.socket);
        }
    }
}
