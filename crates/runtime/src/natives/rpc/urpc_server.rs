//! The server's side of urpc. A call runs at most once, however often its datagram arrives: its key is remembered
//! while it runs, with the answer until the caller acknowledges it or `cleaning_after` has passed, and after the
//! acknowledgement for as long as a duplicate may be in flight. Most calls are small, and [expire](super::expiring) instead.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use smallvec::SmallVec;
use splay_drivers::driver::{SocketId, Transport};

use super::caller::Origin;
use super::expiring::{Digest, ExpiringCalls};
use super::serve::{Listen, Serve, Served, outcome, serve};
use super::small_map::SmallMap;
use super::urpc::{MAX_BYTES, Urpc};
use super::urpc_message::Message;
use super::{layer_calls, link};
use crate::codec::benc;
use crate::natives::transfer::{self, Route, digest};
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, ThreadEnd, ThreadOutcome};

/// Shortest time for which an acknowledged call is remembered. IP gives up a datagram that is in pieces after as
/// long; few are in flight for more than some seconds.
const DUPLICATE_LIFETIME: Duration = Duration::from_secs(30);
/// Most acknowledged calls that one generation remembers, in 1.2 MB. With more than 3,800 calls a second they are
/// remembered for a shorter time.
const GENERATION_CALLS: usize = 7 << 14;

/// Expired answers are looked for at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The fields of a reply that follow its outcome, up to the key.
const ACKNOWLEDGED_ENDING: &[u8] = b"4:type4:call3:key";
const EXPIRING_ENDING: &[u8] = b"7:expirest4:type4:call3:key";
/// The bytes of a reply that expires, without its outcome and its key.
const EXPIRING_BYTES: usize = EXPIRING_ENDING.len() + b"9999:5:replyte".len();

enum Received {
    Running,
    // The reply is empty if a layer has dropped the call.
    Answered { reply: Vec<u8>, until: Duration },
}

/// The calls that must not run again.
#[derive(Default)]
pub(super) struct ReceivedCalls {
    calls: RefCell<SmallMap<Digest, Received>>,
    /// Time of the next search for expired answers.
    sweep_at: Cell<Duration>,
    acknowledged: RefCell<Acknowledged>,
    expiring: RefCell<ExpiringCalls>,
}

/// Acknowledged calls, in two generations: the older one is dropped as a whole.
#[derive(Default)]
struct Acknowledged {
    young: SmallMap<Digest, ()>,
    old: SmallMap<Digest, ()>,
    /// When the young generation becomes the old one.
    until: Duration,
}

impl Acknowledged {
    fn insert(&mut self, call: Digest, now: Duration) {
        if now >= self.until || self.young.len() >= GENERATION_CALLS {
            self.old = std::mem::take(&mut self.young);
            self.until = now + DUPLICATE_LIFETIME;
        }
        self.young.add(call, ());
    }

    fn contains(&mut self, call: Digest) -> bool {
        self.young.get_mut(call).is_some() || self.old.get_mut(call).is_some()
    }
}

impl ReceivedCalls {
    /// The caller has the answer.
    pub(super) fn acknowledge(&self, key: &[u8], now: Duration) {
        let (mut calls, call) = (self.calls.borrow_mut(), digest(key));
        if matches!(calls.get_mut(call), Some(Received::Answered { .. })) {
            calls.remove(call);
            self.acknowledged.borrow_mut().insert(call, now);
        }
    }

    /// Keeps the answer of a call until it's acknowledged, or its lifetime is over.
    fn keep_answer(&self, now: Duration, lifetime: Duration, call: Digest, reply: Vec<u8>) {
        let mut calls = self.calls.borrow_mut();
        if now >= self.sweep_at.get() {
            self.sweep_at.set(now + SWEEP_INTERVAL);
            calls.retain(|_, call| !matches!(call, Received::Answered { until, .. } if *until <= now));
        }
        if let Some(call) = calls.get_mut(call) {
            *call = Received::Answered { reply, until: now + lifetime };
        }
    }

    /// Fetches what an acknowledgement changes.
    pub(super) fn prefetch_answers(&self) {
        self.calls.borrow().prefetch();
        self.acknowledged.borrow().young.prefetch_next_entry();
    }

    /// Fetches what a new call reads.
    pub(super) fn prefetch(&self) {
        self.calls.borrow().prefetch();
        self.acknowledged.borrow().young.prefetch();
        self.acknowledged.borrow().old.prefetch();
        self.expiring.borrow().prefetch();
    }
}

impl Serve for Urpc {
    fn start(self: Rc<Self>, cx: &Ctx, listen: &Listen) -> Result<(), String> {
        let port = listen.address.port();
        // A socket on a port that the kernel has chosen also admits the outsiders that it has called.
        if port == 0 && cx.driver().is_private() {
            return Err("a urpc server on port 0 needs --public".to_owned());
        }
        if self.for_layers.get() == Some((port, false)) {
            self.for_layers.set(Some((port, true)));
            return Ok(());
        }
        let shared = cx.mailbox.socket_on(port).filter(|_| self.server(port).is_none());
        let socket = shared.map_or_else(
            || self.open(cx, listen.address),
            |socket| self.watch(cx, socket).map(|()| socket),
        )?;
        self.servers.borrow_mut().push((port, socket));
        cx.begin_activity();
        Ok(())
    }

    fn stop(&self, cx: &Ctx, port: u16) {
        if self.for_layers.get().is_some_and(|(needed, _)| needed == port) {
            return self.for_layers.set(Some((port, false)));
        }
        let Some(socket) = self.server(port) else { return };
        self.servers.borrow_mut().retain(|(_, other)| *other != socket);
        if cx.mailbox.socket() != Some(socket) {
            link::close(cx, Transport::Udp, socket);
        }
        cx.end_activity();
    }
}

/// Keeps a server on the instance's port. The program can still start and stop one there.
pub(in crate::natives) fn serve_layers(cx: &Ctx, me: SocketAddr) -> Result<(), String> {
    let urpc = cx.extension::<Urpc>();
    if urpc.for_layers.get().is_none() {
        let is_of_program = urpc.server(me.port()).is_some();
        if !is_of_program {
            let any: IpAddr = if me.is_ipv4() { [0_u8; 4].into() } else { [0_u8; 16].into() };
            urpc.clone().start(
                cx,
                &Listen { address: SocketAddr::new(any, me.port()), max: usize::MAX, backlog: 0 },
            )?;
        }
        urpc.for_layers.set(Some((me.port(), is_of_program)));
    }
    Ok(())
}

pub(in crate::natives) fn stop_serving_layers(cx: &Ctx) {
    if let Some(urpc) = cx.existing_extension::<Urpc>()
        && let Some((port, false)) = urpc.for_layers.take()
    {
        urpc.stop(cx, port);
    }
}

/// Answers a call or a ping, at once or when it has run.
pub(super) fn answer(
    urpc: &Rc<Urpc>,
    cx: &Ctx,
    socket: SocketId,
    message: &Message<'_>,
    to: SocketAddr,
    bytes: usize,
) {
    // A client's socket also admits the outsiders that it has called.
    let is_server = urpc.servers.borrow().iter().any(|&(_, server)| server == socket);
    if !is_server && cx.driver().is_private() {
        return;
    }
    let origin = Origin::of(cx, socket, message.proof);
    if message.ping {
        cx.owe_receive(bytes);
        cx.kinds.count_received(Kind::URPC_CALL);
        link::send_to(cx, socket, Kind::URPC_REPLY, &sign_of_life(message.key), to);
        return;
    }
    let is_of_layer = message.long && origin == Origin::Member;
    if message.call.is_none() && !is_of_layer {
        return;
    }
    let (received, digest) = (urpc.received(origin), digest(message.key));
    let is_new = match received.calls.borrow_mut().get_mut(digest) {
        Some(Received::Running) => {
            if is_of_layer && message.wait {
                link::send_to(cx, socket, Kind::URPC_RETRANSMISSION, &sign_of_life(message.key), to);
            }
            false
        }
        Some(Received::Answered { reply, .. }) if reply.is_empty() => false,
        Some(Received::Answered { reply, .. }) => {
            send_reply(
                cx,
                (socket, Kind::URPC_RETRANSMISSION),
                to,
                reply,
                is_of_layer.then_some(message.key),
            );
            false
        }
        None if received.expiring.borrow().contains(digest) => {
            if let Some(outcome) = received.expiring.borrow().outcome(digest, cx.pass_start()) {
                let mut reply = outcome.to_vec();
                finish(&mut reply, EXPIRING_ENDING, message.key);
                link::send_to(cx, socket, Kind::URPC_RETRANSMISSION, &reply, to);
            }
            false
        }
        // A reply can wait for its turn for longer than the answer is kept.
        None if is_of_layer && transfer::probe(cx, to, digest) => false,
        None => !received.acknowledged.borrow_mut().contains(digest),
    };
    let Some(call) = message.call else { return cx.kinds.count_received(Kind::URPC_RETRANSMISSION) };
    let [of_call, kind] = cx.totals.kinds.borrow().of_call(call);
    cx.kinds.count_received(if is_new { of_call } else { Kind::URPC_RETRANSMISSION });
    if !is_new {
        return;
    }
    cx.owe_receive(bytes);
    if message.redo {
        urpc.lossy_until.set(cx.pass_start() + layer_calls::LOSS_MEMORY);
    }
    received.calls.borrow_mut().add(digest, Received::Running);
    let answer = || Answer {
        urpc: urpc.clone(),
        socket,
        to,
        origin,
        is_of_layer,
        kind,
        key: SmallVec::from(message.key),
        digest,
        timeout: message.timeout,
    };
    match serve(cx, call, origin, || Some(to.ip()), || Box::new(answer())) {
        Served::Running => {}
        Served::Results(results) => answer().send(cx, |out| {
            out.extend_from_slice(&results);
            Ok(())
        }),
        Served::Error(error) => answer().send(cx, |_| Err(error)),
    }
}

/// The reply to a ping, or to a repeated call whose handler is still working.
fn sign_of_life(key: &[u8]) -> Vec<u8> {
    let mut reply = b"d4:type4:ping3:key".to_vec();
    benc::write_string(&mut reply, key);
    reply.extend_from_slice(b"5:replyte");
    reply
}

/// `key` is given if the caller is a layer.
#[inline]
fn send_reply(cx: &Ctx, (socket, kind): Route, to: SocketAddr, reply: &[u8], key: Option<&[u8]>) {
    if let Some(key) = key {
        layer_calls::send(cx, (socket, kind), to, reply, || digest(key), None);
    } else {
        link::send_to(cx, socket, kind, reply, to);
    }
}

/// Sends the outcome of a call to its caller.
struct Answer {
    urpc: Rc<Urpc>,
    socket: SocketId,
    to: SocketAddr,
    origin: Origin,
    is_of_layer: bool,
    kind: Kind,
    key: SmallVec<u8, 48>,
    digest: Digest,
    timeout: Option<Duration>,
}

impl Answer {
    /// `write` appends the results or gives the error's text.
    fn send(self, cx: &Ctx, write: impl FnOnce(&mut Vec<u8>) -> Result<(), String>) {
        let mut reply = Vec::with_capacity(128);
        reply.extend_from_slice(b"d4:call");
        if let Err(error) = write(&mut reply) {
            write_error(&mut reply, &error);
        }
        let (received, now) = (self.urpc.received(self.origin), cx.pass_start());
        let lifetime = self.lifetime(cx);
        if let Some(timeout) = self.timeout
            && !transfer::is_needed(reply.len() + EXPIRING_BYTES + self.key.len())
            && received.expiring.borrow_mut().make_room(now, lifetime, reply.len())
        {
            received.calls.borrow_mut().remove(self.digest);
            received.expiring.borrow_mut().add(self.digest, &reply, now + timeout.min(lifetime));
            finish(&mut reply, EXPIRING_ENDING, &self.key);
            return self.transmit(cx, &reply);
        }
        finish(&mut reply, ACKNOWLEDGED_ENDING, &self.key);
        if reply.len() > if self.is_of_layer { transfer::MAX_BYTES } else { MAX_BYTES } {
            let error = format!("reply length ({})", reply.len());
            write_error(&mut reply, &error);
            finish(&mut reply, ACKNOWLEDGED_ENDING, &self.key);
        }
        self.transmit(cx, &reply);
        received.keep_answer(now, lifetime, self.digest, reply);
    }

    /// How long the call is remembered without an acknowledgement.
    fn lifetime(&self, cx: &Ctx) -> Duration {
        Duration::from_secs(self.urpc.cleaning_after(cx.main_stack()).ceil() as u64)
    }

    fn transmit(&self, cx: &Ctx, reply: &[u8]) {
        if self.urpc.has(self.socket) {
            let key = self.is_of_layer.then_some(&self.key[..]);
            send_reply(cx, (self.socket, self.kind), self.to, reply, key);
        }
    }
}

/// Starts a reply again, with an error as its outcome.
fn write_error(reply: &mut Vec<u8>, error: &str) {
    // Room for the rest of the message.
    let error = &error.as_bytes()[..error.len().min(MAX_BYTES - 512)];
    reply.clear();
    reply.extend_from_slice(b"d5:error");
    benc::write_string(reply, error);
}

fn finish(reply: &mut Vec<u8>, ending: &[u8], key: &[u8]) {
    reply.extend_from_slice(ending);
    benc::write_string(reply, key);
    reply.extend_from_slice(b"5:replyte");
}

impl ThreadEnd for Answer {
    fn ended(self: Box<Self>, cx: &Ctx, ended: ThreadOutcome<'_>) {
        // An attacker drops a call by killing its handler. The caller then hears nothing, however often it asks.
        if self.is_of_layer && matches!(ended, ThreadOutcome::Killed) {
            let received = self.urpc.received(self.origin);
            return received.keep_answer(cx.pass_start(), self.lifetime(cx), self.digest, Vec::new());
        }
        self.send(cx, |out| outcome(&ended, out));
    }
}
