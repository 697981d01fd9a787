//! Closes the sockets that a program drops without closing them.
//!
//! LuaSocket closes such a socket whenever the garbage collector finds it. In a simulation, the peer would then see the
//! connection end at a time that depends on the heap, so an extra log line could change the run. There, the finaliser
//! only puts the socket on a list. It stays open until a moment that the program determines: when it calls
//! `collectgarbage()`, when it has so many sockets that it may run out, or when it ends.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::rc::{Rc, Weak};

use splay_drivers::driver::Transport;
use splay_model::departure::Departure;

use super::guard;
use super::object::{Sock, SocketLibrary};
use crate::vm::{Ctx, Stack};

/// An instance with this many sockets looks for dropped ones. That takes a full collection, so the number is well above
/// what a node needs to connect to all others in most simulations.
const MANY_SOCKETS: u32 = 4096;

#[derive(Default)]
pub(super) struct DroppedSockets {
    sockets: RefCell<Vec<Rc<Sock>>>,
    /// Sockets that were still in use after the last search.
    survivors: Cell<u32>,
}

/// Takes the socket of an object that has been collected.
pub(super) fn finalise(cx: &Ctx, sock: Rc<Sock>) {
    if cx.driver().is_virtual() && !sock.closed.get() {
        cx.extension::<SocketLibrary>().dropped.sockets.borrow_mut().push(sock);
    } else {
        sock.close(cx);
    }
}

/// Closes the dropped sockets, after a full collection has found them all.
pub(crate) fn close_dropped_sockets(cx: &Ctx) {
    let Some(library) = cx.existing_extension::<SocketLibrary>() else { return };
    close_newest_first(cx, library.dropped.sockets.take());
}

/// Closes all sockets of a program that has ended. A shared state doesn't collect them then, but a separate one does.
pub(crate) fn close_remaining_sockets(cx: &Ctx) {
    let Some(library) = cx.existing_extension::<SocketLibrary>() else { return };
    let open = library.open.borrow().values().filter_map(Weak::upgrade).collect();
    close_newest_first(cx, open);
}

/// This is the order in which Lua runs finalisers.
fn close_newest_first(cx: &Ctx, mut sockets: Vec<Rc<Sock>>) {
    sockets.sort_by_key(|sock| Reverse(sock.number.get()));
    for sock in sockets {
        sock.close(cx);
    }
}

/// Closes dropped sockets if a simulated instance that is about to open another one may be short of them.
pub(super) fn make_room(cx: &Ctx, stack: Stack, transport: Transport) {
    if !cx.driver().is_virtual() {
        return;
    }
    let library = cx.extension::<SocketLibrary>();
    let count = guard::open_sockets(cx, transport);
    let has_room = guard::has_room(cx, transport);
    if count >= MANY_SOCKETS.max(2 * library.dropped.survivors.get()) || !has_room {
        stack.collect_garbage();
        if has_room && library.dropped.sockets.borrow().iter().any(|sock| !sock.closed.get()) {
            cx.depart("dropped sockets", || {
                Departure::threshold(format!(
                    "an instance reached {MANY_SOCKETS} sockets, so SPLAY closed those that the program had \
                     dropped, which their peers can notice; close each socket when you're done with it"
                ))
            });
        }
        close_dropped_sockets(cx);
        library.dropped.survivors.set(guard::open_sockets(cx, transport));
    }
}
