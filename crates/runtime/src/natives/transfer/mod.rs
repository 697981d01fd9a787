//! Carries the messages and remote calls of layers that don't fit into one packet.
//!
//! A datagram holds at most 64 kB, and it's lost if any of its IP fragments is: at 10% loss, 99 in 100 full datagrams never
//! arrive. TCP would solve that, but faults could then no longer drop or reorder single messages.
//!
//! So each such payload becomes a *transfer*: it's cut into *parts* of one packet, and the receiver lists those that it has in
//! *receipts*. The sender repairs losses, and limits the parts in flight with TCP's congestion window, so that a protocol's numbers
//! don't depend on which of the two it uses. Transfers aren't ordered, and the sender gives up on a silent receiver, so protocols still
//! see datagrams: whole, at most once, or not at all.
//!
//! Transfers have their own loss detection, because the TCP model's relies on segments that never overtake
//! each other.

mod lane;
mod receiver;
mod sender;

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::Duration;

use splay_drivers::driver::{Nanos, SocketId};
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::transfer::{Body, Datagram};
use xxhash_rust::xxh3::xxh3_64;

use super::messages::MAX_DATAGRAM_BYTES;
use super::rpc::{link, urpc};
use crate::vm::Ctx;
use crate::vm::reporting::kinds::Kind;
use crate::vm::reporting::traffic::Dequeued;
pub(super) use lane::Order;
use lane::{Action, Lane};
use receiver::{Arrival, Full, MAX_BUFFERED_BYTES, Receiver};
use sender::Sender;

/// The largest message, call or reply.
pub(super) const MAX_BYTES: usize = 16 << 20;
/// The largest datagram that IPv4 doesn't fragment on Ethernet.
const PACKET_BYTES: usize = 1472;
/// For one receiver.
const MAX_QUEUED_BYTES: usize = 4 * MAX_BYTES;

/// The socket that a payload leaves from, and the kind under which it counts.
pub(super) type Route = (SocketId, Kind);

#[derive(Default)]
struct Transfers {
    sender: RefCell<Option<Sender>>,
    receiver: RefCell<Receiver>,
    /// The transfers whose latest parts have no receipt yet. Those that are read together share one.
    unconfirmed: RefCell<Vec<(u64, SocketId, SocketAddr)>>,
    /// The earliest timer that is set.
    alarm: Cell<Option<Nanos>>,
    /// The sender's time. With several modelled cores, an instance's own clock can go back.
    now: Cell<Nanos>,
}

pub(super) fn digest(bytes: &[u8]) -> u64 {
    xxh3_64(bytes)
}

/// Applies an event to the sender, and carries out its actions.
fn with_sender<T>(cx: &Ctx, event: impl FnOnce(&mut Sender, Nanos) -> T) -> T {
    let transfers = cx.extension::<Transfers>();
    let mut sender = transfers.sender.borrow_mut();
    let sender = sender.get_or_insert_with(|| {
        let mut random = [0; 8];
        cx.driver().fill_random(&mut random);
        Sender::new(u64::from_le_bytes(random))
    });
    transfers.now.set(transfers.now.get().max(cx.now().as_nanos() as Nanos));
    let result = event(sender, transfers.now.get());
    for ((socket, kind), action) in sender.actions.drain(..) {
        match action {
            // A part that can't be sent is repaired like a lost one.
            Action::Send(to, bytes, kind) => send(cx, socket, kind, &bytes, to),
            Action::Written(bytes) => {
                cx.count_message();
                cx.count_dequeued(kind, bytes, Dequeued::Written);
            }
            Action::Dropped(bytes) => {
                cx.count_dequeued(kind, bytes, Dequeued::Dropped);
                note_unsent(cx, kind);
            }
            Action::Abandoned => note_abandoned(cx),
        }
    }
    if let Some(due) =
        sender.next_timer().filter(|due| transfers.alarm.get().is_none_or(|alarm| *due < alarm))
    {
        transfers.alarm.set(Some(due));
        let ring = move |cx: &Ctx| {
            let transfers = cx.extension::<Transfers>();
            if transfers.alarm.get() == Some(due) {
                transfers.alarm.set(None);
                with_sender(cx, Sender::on_timer);
            }
        };
        cx.run_at(Duration::from_nanos(due), Box::new(ring));
    }
    result
}

/// Sends one of a transfer's datagrams. In the totals, a whole payload is one message, as it is on a stream. Otherwise a
/// protocol's message complexity would seem to jump as soon as its messages outgrow a packet.
fn send(cx: &Ctx, socket: SocketId, kind: Option<Kind>, bytes: &[u8], to: SocketAddr) {
    // A closed socket's identifier may belong to another one by now.
    if cx.mailbox.socket() != Some(socket) && !urpc::has_socket(cx, socket) {
        return;
    }
    if link::send_uncounted(cx, socket, bytes, to).is_ok() {
        cx.count_part(bytes.len());
        kind.into_iter().for_each(|kind| cx.count_kind(kind, bytes.len()));
    } else if let Some(kind) = kind {
        cx.kinds.count_dropped(kind);
    }
}

fn read_sender<T>(cx: &Ctx, read: impl FnOnce(&Sender) -> Option<T>) -> Option<T> {
    cx.existing_extension::<Transfers>()?.sender.borrow().as_ref().and_then(read)
}

/// Whether this node has recently lost a part.
pub(super) fn is_lossy(cx: &Ctx) -> bool {
    read_sender(cx, |sender| Some(sender.lossy_until)).is_some_and(|until| cx.now().as_nanos() < until.into())
}

/// Whether a payload has to be a transfer, rather than one datagram.
#[inline]
pub(super) fn is_needed(bytes: usize) -> bool {
    bytes > PACKET_BYTES
}

/// Starts a transfer, and counts its payload.
pub(super) fn start(cx: &Ctx, order: Order) {
    with_sender(cx, |sender, now| {
        let ((queued_bytes, is_answering), (_, kind)) = (sender.backlog(order.to), order.route);
        if queued_bytes + order.payload.len() <= MAX_QUEUED_BYTES {
            cx.count_queued(kind, order.payload.len());
            return sender.start(now, order);
        }
        cx.kinds.count_dropped(kind);
        note_unsent(cx, kind);
        if is_answering {
            let mebibytes = MAX_QUEUED_BYTES >> 20;
            cx.warn_of_layer(format!(
                "a layer dropped messages because more than {mebibytes} MiB were queued for one node; send large values less often"
            ));
        }
    });
}

/// Probes the receiver of a call or a reply. Returns false if there is no such transfer.
pub(super) fn probe(cx: &Ctx, to: SocketAddr, digest: u64) -> bool {
    let id = read_sender(cx, |sender| sender.find(to, digest));
    id.inspect(|id| with_sender(cx, |sender, now| sender.probe(now, *id))).is_some()
}

pub(super) fn cancel(cx: &Ctx, to: SocketAddr, digest: u64) {
    if let Some(id) = read_sender(cx, |sender| sender.find(to, digest)) {
        with_sender(cx, |sender, now| sender.cancel(now, id));
    }
}

/// Lets the last messages leave, before their socket closes.
pub(super) fn flush_messages(cx: &Ctx) {
    read_sender(cx, Sender::next_timer)
        .inspect(|_| with_sender(cx, |sender, now| sender.flush(now, Lane::has_messages)));
}

/// The same for all transfers, when a program ends by itself.
pub(super) fn flush(cx: &Ctx) {
    read_sender(cx, Sender::next_timer)
        .inspect(|_| with_sender(cx, |sender, now| sender.flush(now, |_| true)));
}

/// When the receiver of an incomplete request was last heard.
pub(super) fn leaving(cx: &Ctx, to: SocketAddr, digest: u64) -> Option<Duration> {
    read_sender(cx, |sender| sender.heard_at(to, digest)).map(Duration::from_nanos)
}

/// When the sender of an incomplete reply was last heard.
pub(super) fn arriving(cx: &Ctx, digest: u64) -> Option<Duration> {
    cx.existing_extension::<Transfers>()?.receiver.borrow().heard_at(digest)
}

/// Looks at a received datagram. Returns the message, call or reply to deliver, if there is one.
#[inline]
pub(super) fn receive<'a>(
    cx: &Ctx,
    socket: SocketId,
    bytes: &'a [u8],
    from: SocketAddr,
) -> Option<Cow<'a, [u8]>> {
    match Datagram::read(bytes) {
        Some(datagram) => handle(cx, socket, datagram, from).map(Cow::Owned),
        None => Some(Cow::Borrowed(bytes)),
    }
}

#[inline(never)]
fn handle(cx: &Ctx, socket: SocketId, datagram: Datagram, from: SocketAddr) -> Option<Vec<u8>> {
    let (transfers, id) = (cx.extension::<Transfers>(), datagram.transfer);
    match datagram.body {
        Body::Parts { header, first, bytes, is_followed } => {
            let mut receiver = transfers.receiver.borrow_mut();
            let arrival = receiver.arrival_of(id, first);
            let taken =
                receiver.admit(cx.now(), id, &header).and_then(|()| receiver.on_parts(id, first, bytes));
            drop(receiver);
            let payload = taken.map_err(|Full| warn_of_full_buffer(cx)).ok()?;
            if arrival == Arrival::Duplicate {
                let report = Datagram { transfer: id, body: Body::Duplicate { part: first } };
                send(cx, socket, Some(Kind::RECEIPT), &report.encode(), from);
            }
            // If its follower has overtaken it, their receipt has left without it.
            if !is_followed || arrival == Arrival::Overtaken || payload.is_some() {
                confirm_later(cx, &transfers, (id, socket, from));
            }
            // The handler may run for a long time.
            return payload.inspect(|_| confirm(cx));
        }
        Body::Probe { header, number } => {
            confirm(cx);
            let mut receiver = transfers.receiver.borrow_mut();
            if receiver.admit(cx.now(), id, &header).is_ok() {
                send(cx, socket, Some(Kind::RECEIPT), &receiver.receipt(id, Some(number)), from);
            }
        }
        Body::Receipt(receipt) => with_sender(cx, |sender, now| sender.on_receipt(now, id, &receipt)),
        Body::Duplicate { part } => with_sender(cx, |sender, now| sender.on_duplicate(now, from, (id, part))),
    }
    cx.kinds.count_received(Kind::RECEIPT);
    None
}

fn confirm_later(cx: &Ctx, transfers: &Transfers, transfer: (u64, SocketId, SocketAddr)) {
    let mut unconfirmed = transfers.unconfirmed.borrow_mut();
    if unconfirmed.is_empty() {
        cx.defer(Box::new(confirm));
    }
    if !unconfirmed.contains(&transfer) {
        unconfirmed.push(transfer);
    }
}

/// Sends the receipts for the parts that have been read.
fn confirm(cx: &Ctx) {
    let transfers = cx.extension::<Transfers>();
    for (id, socket, to) in transfers.unconfirmed.borrow_mut().drain(..) {
        send(cx, socket, Some(Kind::RECEIPT), &transfers.receiver.borrow().receipt(id, None), to);
    }
}

fn note_unsent(cx: &Ctx, kind: Kind) {
    let name = cx.totals.kinds.borrow().name(kind).to_owned();
    cx.depart(&format!("unsent {name}"), || {
        let text = format!(
            "large messages of the kind `{name}` were dropped, because their receivers didn't confirm their parts or their senders stopped"
        );
        Departure::note(Cause::Program, text).of_kind(DepartureKind::DroppedMessages)
    });
}

fn note_abandoned(cx: &Ctx) {
    cx.depart("abandoned message", || {
        Departure::note(Cause::Program, "gave up on some that their receivers didn't confirm")
            .although("a layer sent large messages")
            .of_kind(DepartureKind::DroppedMessages)
    });
}

fn warn_of_full_buffer(cx: &Ctx) {
    let mebibytes = MAX_BUFFERED_BYTES >> 20;
    cx.warn_of_layer(format!(
        "a layer delayed or dropped messages because too many were arriving at one node at once, which buffers {mebibytes} MiB; \
         send large values less often"
    ));
}
