//! Sends the messages of layers, which become [transfers](transfer) if they need more than one packet.

use std::net::SocketAddr;
use std::rc::Rc;

use splay_drivers::driver::SocketId;

use super::{Kind, mailbox, open_socket, send_datagram, with_message};
use crate::natives::rpc::{link, spans};
use crate::natives::transfer::{self, Order};
use crate::vm::{Ctx, NativeError, Return, Stack};

/// Sends the kind at index 2 and the values above it.
#[inline]
pub(in crate::natives) fn send(
    cx: &Ctx,
    stack: Stack,
    receivers: &[SocketAddr],
) -> Result<Return, NativeError> {
    let socket = open_socket(cx, stack)?;
    with_message(cx, (stack, 2), transfer::MAX_BYTES, None, |kind, bytes, _| {
        if transfer::is_needed(bytes.len()) {
            return send_large(cx, socket, receivers, kind, bytes);
        }
        for to in receivers {
            send_datagram(cx, socket, *to, kind, bytes);
        }
    })?;
    Ok(Return::Values(0))
}

#[inline(never)]
fn send_large(cx: &Ctx, socket: SocketId, receivers: &[SocketAddr], kind: Kind, bytes: &[u8]) {
    let payload = Rc::<[u8]>::from(bytes);
    let label = Rc::<str>::from(cx.totals.kinds.borrow().name(kind));
    for &to in receivers {
        if let Err(error) = link::check_peer(cx, &to) {
            mailbox::drop_unsent(cx, kind, to, &error);
            continue;
        }
        cx.charge_send(bytes.len());
        spans::message_sent(cx, to, &[bytes]);
        transfer::start(
            cx,
            Order {
                to,
                route: (socket, kind),
                label: label.clone(),
                digest: 0,
                payload: payload.clone(),
                confirmed_at: None,
            },
        );
    }
}
