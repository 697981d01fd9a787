//! The socket and the handlers of an instance, and the way of a message from its bytes to its handler.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use splay_drivers::driver::{SocketId, Transport, WatchMode};
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::message_kind;

use super::Kind;
use crate::codec::message::{DecodeError, Reader, decode_arguments};
use crate::host::OutputStream;
use crate::natives::rpc::{link, spans, urpc};
use crate::natives::transfer;
use crate::vm::raw::layout::Slot;
use crate::vm::raw::node_value::Origin;
use crate::vm::running::mailbox::Mailbox;
use crate::vm::{Ctx, Stack};

/// Datagrams read in one go before others get their turn.
const BURST: usize = 64;

impl Mailbox {
    /// Opens the socket at the instance's own address.
    pub(super) fn open(&self, cx: &Ctx, me: SocketAddr) -> Result<SocketId, String> {
        let socket = urpc::server_socket(cx, me.port()).map_or_else(|| bind(cx, me), Ok);
        let socket =
            socket.map_err(|error| format!("cannot receive messages on port {}: {error}", me.port()))?;
        self.socket.set(socket);
        self.port.set(me.port());
        Ok(socket)
    }

    /// Keeps the instance alive until [`Mailbox::close`].
    pub(super) fn serve(&self, cx: &Ctx) {
        if !self.is_serving.replace(true) {
            cx.begin_activity();
        }
    }

    pub(super) fn close(&self, cx: &Ctx) {
        transfer::flush_messages(cx);
        if self.is_serving.take() {
            cx.end_activity();
        }
        let port = self.port.take();
        if port != 0 && urpc::server_socket(cx, port).is_none() {
            link::close(cx, Transport::Udp, self.socket.get());
        }
    }
}

fn bind(cx: &Ctx, me: SocketAddr) -> Result<SocketId, String> {
    let any: IpAddr = if me.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Receivers know the sender by its source address, and a machine can have several. Behind NAT, it does not have its own.
    let has_one_address = cx.driver().is_virtual() || me.ip() == Ipv4Addr::LOCALHOST;
    let own = (!has_one_address).then(|| link::open_datagrams(cx, me).ok()).flatten();
    let socket = own.map_or_else(|| link::open_datagrams(cx, SocketAddr::new(any, me.port())), Ok)?;
    let watched = cx.driver().watch(socket, WatchMode::Readable);
    watched.map(|()| socket).map_err(|error| {
        link::close(cx, Transport::Udp, socket);
        link::text(&error)
    })
}

/// Handles the datagrams that have arrived at the socket.
pub(crate) fn receive(cx: &Ctx, socket: SocketId) {
    link::with_chunk(|buffer| {
        for _ in 0..BURST {
            match link::recv_from(cx, socket, buffer) {
                Ok((length, from)) => match transfer::receive(cx, socket, &buffer[..length], from).as_deref()
                {
                    Some(bytes)
                        if bytes.starts_with(b"d") && urpc::receive_shared(cx, socket, bytes, from) => {}
                    Some(bytes) => cx.run_handler(|stack| push_call(cx, stack, from, bytes)),
                    None => {}
                },
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // An error of ICMP, or a limit of the sandbox, which reports itself.
                Err(_) => {}
            }
            if cx.mailbox.socket() != Some(socket) || cx.is_exiting() || cx.is_busy.get() {
                return;
            }
        }
    });
}

/// Pushes the handler of a message and its arguments, and returns their number. Returns `None` if the message is dropped.
#[inline]
pub(super) fn push_call(cx: &Ctx, stack: Stack, from: SocketAddr, message: &[u8]) -> Option<i32> {
    let mut reader = Reader::new(message);
    let Ok((name, count)) = reader.header() else {
        // A layer that hasn't opened its calls, or has stopped, is down for the others.
        if message_kind::layer_of_call(message).is_some() || urpc::is_follow_up(message) {
            return None;
        }
        return drop_message(cx, Kind::MALFORMED, from, &DecodeError::Malformed);
    };
    cx.owe_receive(message.len());
    let kind = cx.totals.kinds.borrow_mut().of_peer(name);
    // SAFETY: the registry keeps the table.
    let handler = cx.mailbox.handlers().table().map_or(Slot::NIL, |table| unsafe { (*table).field(name) });
    if handler.is_nil() {
        cx.totals.kinds.borrow_mut().count_unhandled(kind);
        warn_of_drop(cx, kind, format_args!("from {from}: it has no handler"));
        return None;
    }
    // SAFETY: the table of the handlers keeps it.
    unsafe { stack.push_slot(handler) };
    let replaced = cx.totals.kinds.borrow_mut().handlers(kind).replaced(stack);
    if let Some(file) = replaced {
        warn_of_replacement(cx, stack, name, &file);
    }
    let pushed = stack.push_node(from, Origin::Peer).map_err(DecodeError::from);
    if let Err(error) = pushed.and_then(|()| decode_arguments(stack, reader, count)) {
        return drop_message(cx, kind, from, &error);
    }
    cx.kinds.count_received(kind);
    spans::message_received(cx, from, message);
    Some(count as i32 + 1)
}

/// The new handler is on top.
#[cold]
fn warn_of_replacement(cx: &Ctx, stack: Stack, kind: &[u8], earlier: &str) {
    let ((file, line), kind) = (stack.definition(-1).unwrap_or_default(), kind.escape_ascii());
    let name = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
    let (file, earlier) = (name(&file), name(earlier));
    let text = format!(
        "[splay.messages] W: {file}:{line} has replaced the handler `{kind}` of {earlier}; rename the kind, or use splay.layer\n"
    );
    cx.write(OutputStream::Err, text.as_bytes());
}

/// Counts a received message as dropped that can't be decoded.
#[cold]
fn drop_message(cx: &Ctx, kind: Kind, from: SocketAddr, reason: &DecodeError) -> Option<i32> {
    warn_of_drop(cx, kind, format_args!("from {from}: {reason}"));
    note_drop(cx, kind, format_args!("decoded: {reason}"));
    None
}

/// Counts a message as dropped that can't be sent.
#[cold]
pub(super) fn drop_unsent(cx: &Ctx, kind: Kind, to: SocketAddr, reason: &dyn std::fmt::Display) {
    warn_of_drop(cx, kind, format_args!("to {to}: {reason}"));
    note_drop(cx, kind, format_args!("sent: {reason}"));
}

/// Tells a user who doesn't see the instances' output, as in an experiment.
fn note_drop(cx: &Ctx, kind: Kind, failure: std::fmt::Arguments<'_>) {
    let name = cx.totals.kinds.borrow().name(kind).to_owned();
    cx.depart(&format!("dropped {name}"), || {
        let text = format!("messages of the kind `{name}` could not be {failure}");
        Departure::note(Cause::Program, text).of_kind(DepartureKind::DroppedMessages)
    });
}

/// The first dropped message of each kind in a worker brings a warning.
#[cold]
fn warn_of_drop(cx: &Ctx, kind: Kind, detail: std::fmt::Arguments<'_>) {
    cx.kinds.count_dropped(kind);
    let mut kinds = cx.totals.kinds.borrow_mut();
    if kinds.should_warn(kind) {
        let line = format!(
            "[splay.messages] W: dropped a message {} {detail}; further ones are only counted\n",
            kinds.name(kind)
        );
        drop(kinds);
        cx.write(OutputStream::Err, line.as_bytes());
    }
}
