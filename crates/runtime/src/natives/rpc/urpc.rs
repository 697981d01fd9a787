//! `splay.urpc_core`: calls over UDP, a bencoded dictionary per datagram. This is the caller's side;
//! [`super::urpc_server`] is the other.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::CStr;
use std::fmt::NumBuffer;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_drivers::driver::{SocketId, SocketOption, Transport, Trigger, WatchMode};
use splay_model::seed::SplitMix64;
use splay_report::CallProgress;
use splay_scheduler::threads::ThreadId;

use super::abandoned::AbandonedCalls;
use super::call::{Carrier, Common, Outgoing, encode_call};
use super::caller::Origin;
use super::functions::shared_functions;
use super::layer_calls::LayerCall;
use super::link;
use super::reply::{CORRUPTED, Style, failure, success};
use super::retransmission::{self, RoundTrips};
use super::small_map::SmallMap;
use super::unanswered;
use super::urpc_message::Message;
use super::urpc_server::{ReceivedCalls, answer};
pub(in crate::natives) use super::urpc_server::{serve_layers, stop_serving_layers};
use crate::codec::benc;
use crate::native;
use crate::natives::{function_table, transfer};
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, NativeModule, Return, SocketHandler, Stack};

/// The module.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.urpc_core",
    open: |_, stack| {
        function_table(stack, FUNCTIONS);
        stack.add_functions(&[(c"get_key", get_key)]);
    },
};

shared_functions!(Urpc);

/// Largest encoded request or reply (manual: "smaller than 8kB").
pub(super) const MAX_BYTES: usize = 8192;
/// Datagrams read in one go before others get their turn.
const BURST: usize = 64;
/// Most calls that one datagram acknowledges.
const ACKNOWLEDGED_AT_ONCE: usize = 32;
/// Longest delay of an acknowledgement: until then the server keeps the answer in memory.
const ACKNOWLEDGE_DELAY: Duration = Duration::from_millis(500);
/// Retransmissions without a setting.
const DEFAULT_RETRIES: f64 = 2.0;
/// Delay of a retransmission while datagrams wait to be read: the answer may be one of them.
const UNREAD_DELAY: Duration = Duration::from_millis(20);
/// Seconds for which an answered call is remembered, without a setting.
const DEFAULT_CLEANING: f64 = 120.0;
/// Longest timeout, as a share of `cleaning_after`: a retransmission must still find the answer.
const LONGEST_SHARE: f64 = 0.9;

/// Room for the last field of a request, which states the timeout in milliseconds.
const TIMEOUT_BYTES: usize = b"7:timeouti900000000ee".len();

/// Setting: a call to a closed port fails at once.
const DETECT_CLOSED: &CStr = c"detect_closed";

/// The addresses that calls leave from.
const CLIENT_ADDRESSES: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
];

/// A private run only opens a socket towards other machines if it calls one.
#[inline]
fn client_index(cx: &Ctx, to: &SocketAddr) -> usize {
    let is_on_loopback = to.ip().is_loopback() && cx.driver().is_private();
    usize::from(to.is_ipv6()) + 2 * usize::from(is_on_loopback)
}

struct Waiting {
    thread: ThreadId,
    to: SocketAddr,
    style: Style,
    reply: Kind,
    started: Duration,
    /// Time of its transmission, unless it has had several.
    sent: Option<Duration>,
    /// When the server last said that the handler is still working.
    working_at: Option<Duration>,
    /// For a patient call: whether its request is a transfer.
    is_large: Option<bool>,
}

impl Waiting {
    /// Whether this is a patient call whose duration isn't a round trip, given the size of its reply.
    fn took_longer(&self, bytes: usize) -> bool {
        self.is_large
            .is_some_and(|is_large| is_large || self.working_at.is_some() || transfer::is_needed(bytes))
    }
}

#[derive(Default)]
pub(super) struct Urpc {
    common: Common,
    /// By the index of their address in [`CLIENT_ADDRESSES`].
    clients: [Cell<Option<SocketId>>; 4],
    /// Its sockets report closed ports.
    sees_refusals: Cell<bool>,
    /// Sockets of servers, by port.
    pub(super) servers: RefCell<SmallVec<(u16, SocketId), 2>>,
    /// The port on which layers need a server, and whether the program has started that one too.
    pub(super) for_layers: Cell<Option<(u16, bool)>>,
    /// Begins the keys of this instance's calls.
    prefix: OnceCell<[u8; 40]>,
    /// Of the jitter of its retransmissions.
    seed: Cell<u64>,
    next: Cell<u64>,
    waiting: RefCell<SmallMap<u64, Waiting>>,
    abandoned: RefCell<AbandonedCalls>,
    round_trips: RoundTrips,
    /// Until then, layers' calls get further retransmissions.
    pub(super) lossy_until: Cell<Duration>,
    /// The calls that this instance serves or has served.
    received: ReceivedCalls,
    /// The same for outsiders, which could otherwise get the answers of members by their keys.
    received_from_outside: OnceCell<Box<ReceivedCalls>>,
    /// Answered calls whose servers are not informed yet.
    unacknowledged: RefCell<Unacknowledged>,
    acknowledgement_planned: Cell<bool>,
    burst: link::Burst,
}

/// Answered calls by their servers.
#[derive(Default)]
struct Unacknowledged {
    /// Most instances of a large simulation have only one at a time.
    only: Option<(SocketAddr, u64)>,
    several: FxHashMap<SocketAddr, Vec<u64>>,
}

impl Unacknowledged {
    /// Adds a call. Returns those of its server if they fill a datagram.
    fn add(&mut self, to: SocketAddr, number: u64) -> Option<Vec<u64>> {
        match self.only.take() {
            None if self.several.capacity() == 0 => self.only = Some((to, number)),
            earlier => {
                for (to, number) in earlier.into_iter().chain([(to, number)]) {
                    self.several.entry(to).or_default().push(number);
                }
            }
        }
        let is_full = self.only.is_none() && self.several[&to].len() >= ACKNOWLEDGED_AT_ONCE;
        is_full.then(|| self.several.remove(&to)).flatten()
    }
}

impl SocketHandler for Urpc {
    fn ready(self: Rc<Self>, cx: &Ctx, socket: SocketId, readable: bool, _writable: bool) {
        if readable {
            self.receive(cx, socket);
        }
    }

    fn prefetch(&self, trigger: Trigger) {
        match trigger {
            Trigger::Acknowledgement => return self.received.prefetch_answers(),
            Trigger::Call => self.received.prefetch(),
            Trigger::Timer | Trigger::Reply => self.waiting.borrow().prefetch(),
            Trigger::Datagram => {
                self.received.prefetch();
                self.waiting.borrow().prefetch();
            }
        }
        self.common.prefetch();
    }

    fn prefetch_further(&self, trigger: Trigger) {
        if trigger != Trigger::Acknowledgement {
            self.common.prefetch_settings();
        }
    }
}

/// The socket of the server on a port.
pub(in crate::natives) fn server_socket(cx: &Ctx, port: u16) -> Option<SocketId> {
    cx.existing_extension::<Urpc>()?.server(port)
}

/// Whether a datagram only refers to an earlier call.
pub(in crate::natives) fn is_follow_up(data: &[u8]) -> bool {
    Message::read(data).is_some_and(|message| message.free || message.long && message.call.is_none())
}

pub(in crate::natives) fn has_socket(cx: &Ctx, socket: SocketId) -> bool {
    cx.existing_extension::<Urpc>().is_some_and(|urpc| urpc.has(socket))
}

/// Handles a datagram that has arrived at the socket of `splay.messages`. Returns false if no server shares that socket.
pub(in crate::natives) fn receive_shared(cx: &Ctx, socket: SocketId, data: &[u8], from: SocketAddr) -> bool {
    let urpc = cx.existing_extension::<Urpc>().filter(|urpc| urpc.has(socket));
    urpc.inspect(|urpc| urpc.datagram(cx, socket, data, from)).is_some()
}

impl Urpc {
    /// Reads the datagrams that are there.
    fn receive(self: &Rc<Self>, cx: &Ctx, socket: SocketId) {
        if self.sees_refusals.get() {
            loop {
                let refusal = cx.driver().take_refusal(socket);
                let Some(port) = refusal else { break };
                self.refused(cx, port);
            }
        }
        link::with_chunk(|buffer| {
            for n in 0..BURST {
                if n == 1 && !self.burst.try_more() {
                    return;
                }
                let received = link::recv_from(cx, socket, buffer);
                if n == 1 {
                    self.burst.found(received.is_ok());
                }
                match received {
                    Ok((length, from)) => {
                        if let Some(bytes) = transfer::receive(cx, socket, &buffer[..length], from) {
                            self.datagram(cx, socket, &bytes, from);
                        }
                    }
                    Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return,
                    // ICMP errors of earlier datagrams: those calls time out.
                    Err(_) => {}
                }
            }
        });
    }

    /// A port is closed: calls that wait for its answer fail.
    fn refused(&self, cx: &Ctx, port: SocketAddr) {
        if !self.common.is_on(cx.main_stack(), DETECT_CLOSED) {
            return;
        }
        let mut lost = Vec::new();
        self.waiting.borrow_mut().retain(|number, call| {
            lost.extend((call.to == port).then_some((number, call.thread, call.style)));
            true
        });
        lost.sort_unstable_by_key(|call| call.0);
        for (_, thread, style) in lost {
            let error = "connection refused";
            unanswered::end(cx, thread, CallProgress::Failed);
            cx.complete(thread, |stack| {
                cx.trace_failed_call(thread, error);
                failure(stack, style, error)
            });
        }
    }

    /// Lets the sockets of callers report closed ports, if the program has asked for it.
    fn ask_for_refusals(&self, cx: &Ctx) {
        if !self.sees_refusals.get() && self.common.is_on(cx.main_stack(), DETECT_CLOSED) {
            self.sees_refusals.set(true);
            for socket in self.clients.iter().filter_map(Cell::get) {
                // Without the option, calls time out.
                let _ = cx.driver().set_option(socket, &SocketOption::Refusals(true));
            }
        }
    }

    fn datagram(self: &Rc<Self>, cx: &Ctx, socket: SocketId, data: &[u8], from: SocketAddr) {
        let Some(message) = Message::read(data) else {
            tracing::debug!(%from, "urpc: {CORRUPTED}");
            return;
        };
        if message.free {
            cx.kinds.count_received(Kind::URPC_ACKNOWLEDGEMENT);
            let now = cx.pass_start();
            let acknowledge = |key| {
                self.received.acknowledge(key, now);
                self.received_from_outside.get().inspect(|received| received.acknowledge(key, now));
            };
            acknowledge(message.key);
            let mut more = message.keys.and_then(|keys| benc::Items::new(keys).ok());
            while let Some(Ok(Some(key))) = more.as_mut().map(benc::Items::next_item) {
                if let Some(key) = key.as_bytes() {
                    acknowledge(key);
                }
            }
        } else if message.reply {
            self.reply(cx, &message, data.len());
        } else {
            let to = message.source.unwrap_or(from);
            answer(self, cx, socket, &message, to, data.len());
        }
    }

    fn reply(self: &Rc<Self>, cx: &Ctx, message: &Message<'_>, bytes: usize) {
        let number = message.key.strip_prefix(self.prefix()).and_then(|digits| {
            digits.iter().try_fold(0_u64, |number, digit| {
                digit.is_ascii_digit().then(|| number.wrapping_mul(10) + u64::from(digit - b'0'))
            })
        });
        if message.ping
            && let Some(number) = number
            && let Some(call) = self.waiting.borrow_mut().get_mut(number)
            && call.style != Style::Ping
        {
            call.working_at = Some(cx.pass_start());
            return cx.kinds.count_received(Kind::URPC_RETRANSMISSION);
        }
        let answered = number.and_then(|number| Some((number, self.waiting.borrow_mut().remove(number)?)));
        let Some((number, waiting)) = answered else {
            return match number.and_then(|number| self.abandoned.borrow_mut().take(number)) {
                Some(kind) => {
                    cx.owe_receive(bytes);
                    cx.kinds.count_received(kind);
                }
                None => cx.kinds.count_received(Kind::URPC_RETRANSMISSION),
            };
        };
        cx.owe_receive(bytes);
        cx.kinds.count_received(waiting.reply);
        match waiting.sent {
            Some(sent) => self.round_trips.record(cx.pass_start().saturating_sub(sent)),
            None if waiting.working_at.is_some() => {}
            None => self.round_trips.back_off(cx.pass_start().saturating_sub(waiting.started)),
        }
        if !message.expires && waiting.style != Style::Ping {
            self.acknowledge_later(cx, waiting.to, number);
        }
        unanswered::end(cx, waiting.thread, CallProgress::Answered);
        cx.complete(waiting.thread, |stack| match (waiting.style, message.error, message.call) {
            (Style::Ping, ..) => {
                let elapsed = cx.now().saturating_sub(waiting.started);
                stack.push_number(elapsed.as_secs_f64());
                1
            }
            (style, Some(error), _) => failure(stack, style, &String::from_utf8_lossy(error)),
            (style, None, Some(results)) if waiting.took_longer(bytes) => {
                let count = success(stack, style, results);
                stack.push_bool(true);
                count + 1
            }
            (style, None, Some(results)) => success(stack, style, results),
            (style, None, None) => failure(stack, style, CORRUPTED),
        });
    }

    /// When the server last said that a call's handler is still working.
    pub(super) fn working_at(&self, number: u64) -> Option<Duration> {
        self.waiting.borrow_mut().get_mut(number)?.working_at
    }

    /// Whether a socket is still one of these; after `stop_server` its id may be another's.
    pub(super) fn has(&self, socket: SocketId) -> bool {
        self.clients.iter().any(|client| client.get() == Some(socket))
            || self.servers.borrow().iter().any(|(_, server)| *server == socket)
    }

    /// The socket that calls leave from, which the first one opens.
    fn client(self: &Rc<Self>, cx: &Ctx, to: &SocketAddr) -> Result<SocketId, String> {
        let index = client_index(cx, to);
        let slot = &self.clients[index];
        if let Some(socket) = slot.get() {
            return Ok(socket);
        }
        let socket = self.open(cx, SocketAddr::new(CLIENT_ADDRESSES[index], 0))?;
        slot.set(Some(socket));
        self.sees_refusals.set(false); // of this socket
        Ok(socket)
    }

    /// Opens a socket whose datagrams this carrier reads.
    pub(super) fn open(self: &Rc<Self>, cx: &Ctx, address: SocketAddr) -> Result<SocketId, String> {
        let socket = link::open_datagrams(cx, address)?;
        self.watch(cx, socket).inspect_err(|_| link::close(cx, Transport::Udp, socket)).map(|()| socket)
    }

    pub(super) fn watch(self: &Rc<Self>, cx: &Ctx, socket: SocketId) -> Result<(), String> {
        cx.watch_handler(socket, WatchMode::Readable, self.clone()).map_err(|error| link::text(&error))
    }

    pub(super) fn received(&self, origin: Origin) -> &ReceivedCalls {
        match origin {
            Origin::Member => &self.received,
            Origin::Outsider => self.received_from_outside.get_or_init(Box::default),
        }
    }

    pub(super) fn server(&self, port: u16) -> Option<SocketId> {
        self.servers.borrow().iter().rfind(|(own, _)| *own == port).map(|(_, socket)| *socket)
    }

    pub(super) fn prefix(&self) -> &[u8] {
        self.prefix.get().map_or(&[], |prefix| prefix)
    }

    pub(super) fn key(&self, number: u64, out: &mut Vec<u8>) {
        let (prefix, mut digits) = (self.prefix(), NumBuffer::new());
        let digits = number.format_into(&mut digits).as_bytes();
        out.reserve(prefix.len() + digits.len() + 8);
        out.extend_from_slice((prefix.len() + digits.len()).format_into(&mut NumBuffer::new()).as_bytes());
        out.push(b':');
        out.extend_from_slice(prefix);
        out.extend_from_slice(digits);
    }

    /// Plans to inform a server that it may forget an answer.
    fn acknowledge_later(self: &Rc<Self>, cx: &Ctx, to: SocketAddr, number: u64) {
        let full = self.unacknowledged.borrow_mut().add(to, number);
        if let Some(batch) = full {
            self.acknowledge(cx, to, &batch);
        } else if !self.acknowledgement_planned.replace(true) {
            let action = |cx: &Ctx| {
                let urpc = cx.extension::<Urpc>();
                urpc.acknowledgement_planned.set(false);
                let Unacknowledged { only, several } = urpc.unacknowledged.take();
                only.into_iter().for_each(|(to, number)| urpc.acknowledge(cx, to, &[number]));
                several.into_iter().for_each(|(to, batch)| urpc.acknowledge(cx, to, &batch));
            };
            cx.call_at(cx.pass_start() + ACKNOWLEDGE_DELAY, action);
        }
    }

    fn acknowledge(self: &Rc<Self>, cx: &Ctx, to: SocketAddr, batch: &[u64]) {
        if self.common.is_off(cx.main_stack(), c"try_free") {
            return;
        }
        let mut message = Vec::with_capacity(80);
        message.extend_from_slice(b"d4:freet3:key");
        self.key(batch[0], &mut message);
        if batch.len() > 1 {
            message.extend_from_slice(b"4:keysl");
            for number in &batch[1..] {
                self.key(*number, &mut message);
            }
            message.push(b'e');
        }
        message.push(b'e');
        if let Ok(socket) = self.client(cx, &to) {
            link::send_to(cx, socket, Kind::URPC_ACKNOWLEDGEMENT, &message, to);
        }
    }
}

impl Carrier for Urpc {
    const DEFAULT_TIMEOUT: f64 = 40.0;

    fn common(&self) -> &Common {
        &self.common
    }

    fn encode(&self, stack: Stack, call: Option<i32>, outgoing: &mut Outgoing) -> Result<(), String> {
        self.prefix.get_or_init(|| {
            let (mut random, mut prefix) = ([0; 20], [0; 40]);
            Ctx::with_running(|cx| cx.driver().fill_random(&mut random)).expect("an instance runs");
            hex::encode_to_slice(random, &mut prefix).expect("it has two digits for each byte");
            self.seed.set(random.iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte)));
            prefix
        });
        outgoing.number = self.next.get() + 1;
        self.next.set(outgoing.number);
        let keep = Duration::from_secs_f64(self.cleaning_after(stack) * LONGEST_SHARE);
        if outgoing.deadline.saturating_sub(outgoing.started) > keep {
            tracing::warn!(seconds = keep.as_secs_f64(), "urpc: timeout shortened");
            outgoing.deadline = outgoing.started + keep;
        }
        let (out, is_of_layer) = (&mut outgoing.message, outgoing.of_layer.is_some());
        out.reserve(128);
        match call {
            Some(call) => {
                out.extend_from_slice(b"d4:call");
                encode_call(stack, call, out)?;
                out.extend_from_slice(if is_of_layer { b"4:type4:long3:key" } else { b"4:type4:call3:key" });
                self.key(outgoing.number, out);
                // The timeout of a transfer starts again with each part.
                if !transfer::is_needed(out.len() + TIMEOUT_BYTES) {
                    let timeout = outgoing.deadline.saturating_sub(outgoing.started);
                    out.extend_from_slice(b"7:timeout");
                    benc::write_integer(out, (timeout.as_secs_f64() * 1e3).ceil() as i64);
                }
            }
            None => {
                out.extend_from_slice(b"d3:key");
                self.key(outgoing.number, out);
                out.extend_from_slice(b"4:type4:ping");
            }
        }
        out.push(b'e');
        if out.len() > if is_of_layer { transfer::MAX_BYTES } else { MAX_BYTES } {
            return Err(format!("call length ({})", out.len()));
        }
        Ok(())
    }

    fn send(self: Rc<Self>, cx: &Ctx, thread: ThreadId, outgoing: &mut Outgoing) -> Result<(), String> {
        let to = outgoing.to.expect("sent after the address is known");
        let socket = self.client(cx, &to)?;
        let Outgoing { style, started, .. } = *outgoing;
        self.ask_for_refusals(cx);
        let [call, reply] = cx.totals.kinds.borrow().of_call(&outgoing.message);
        let is_patient = outgoing.of_layer.as_ref().is_some_and(LayerCall::is_patient);
        let is_large = is_patient.then(|| transfer::is_needed(outgoing.message.len()));
        let waiting = Waiting {
            thread,
            to,
            style,
            reply,
            started,
            sent: Some(cx.pass_start()),
            working_at: None,
            is_large,
        };
        self.waiting.borrow_mut().add(outgoing.number, waiting);
        link::check_peer(cx, &to)?;
        // A request that can't be sent counts as lost, which would hide this reason.
        cx.driver().check_recipient(to).map_err(|error| error.to_string())?;
        self.send_request(cx, (socket, call), to, outgoing);
        self.plan_retransmission(cx, outgoing);
        Ok(())
    }

    fn retransmit(&self, cx: &Ctx, outgoing: &mut Outgoing) {
        let client = outgoing.to.and_then(|to| Some((to, self.clients[client_index(cx, &to)].get()?)));
        let Some((to, socket)) = client else {
            outgoing.retransmit_at = outgoing.deadline;
            return;
        };
        let unread = cx.driver().readiness(socket).is_ok_and(|ready| ready.readable);
        if unread {
            outgoing.retransmit_at = cx.pass_start() + UNREAD_DELAY;
            return;
        }
        // A sign of life has restarted the timeout, and with it the plan.
        let is_fresh =
            cx.pass_start() < outgoing.started + outgoing.deadline.saturating_sub(outgoing.started) / 4;
        if is_fresh && self.working_at(outgoing.number) == Some(outgoing.started) {
            return self.plan_retransmission(cx, outgoing);
        }
        if let Some(waiting) = self.waiting.borrow_mut().get_mut(outgoing.number) {
            waiting.sent = None;
        }
        self.send_request(cx, (socket, Kind::URPC_RETRANSMISSION), to, outgoing);
        self.plan_retransmission(cx, outgoing);
    }

    fn progressed_at(&self, cx: &Ctx, outgoing: &Outgoing) -> Option<Duration> {
        self.last_progress(cx, outgoing)
    }

    fn forget(self: &Rc<Self>, cx: &Ctx, outgoing: &Outgoing) {
        let unanswered = self.waiting.borrow_mut().remove(outgoing.number);
        if let Some(waiting) = unanswered {
            self.cancel_transfer(cx, outgoing);
            self.abandoned.borrow_mut().add(outgoing.number, waiting.reply);
        }
    }
}

impl Urpc {
    /// Seconds for which answers are kept.
    pub(super) fn cleaning_after(&self, stack: Stack) -> f64 {
        self.common.setting(stack, c"cleaning_after").unwrap_or(DEFAULT_CLEANING).clamp(1.0, 1e6)
    }

    fn plan_retransmission(&self, cx: &Ctx, outgoing: &mut Outgoing) {
        let retries = self
            .common
            .setting(cx.main_stack(), c"retry_number")
            .unwrap_or(DEFAULT_RETRIES)
            .clamp(0.0, 100.0) as u32;
        let elapsed = cx.pass_start().saturating_sub(outgoing.started);
        let timeout = outgoing.deadline.saturating_sub(outgoing.started);
        let next = retransmission::next(elapsed, timeout, retries, self.round_trips.timeout());
        let further = match &outgoing.of_layer {
            Some(_) if cx.pass_start() < self.lossy_until.get() || transfer::is_lossy(cx) => {
                retransmission::further(elapsed, timeout, retransmission::UNDER_LOSS)
            }
            Some(call) if call.is_patient() => {
                retransmission::further(elapsed, timeout, retransmission::BEFORE_SUSPICION)
            }
            _ => None,
        };
        let next = next.map(|at| further.map_or(at, |other| other.min(at)));
        outgoing.retransmit_at = next.map_or(outgoing.deadline, |at| {
            let random = SplitMix64::keyed(self.seed.get(), outgoing.number).next_u64();
            outgoing.started + retransmission::jitter(elapsed, at, random)
        });
    }
}

native! {
    /// `get_key() -> a key no other call has`
    fn get_key(cx, stack) {
        let mut random = [0; 20];
        cx.driver().fill_random(&mut random);
        stack.push_str(&hex::encode(random));
        Ok(Return::Values(1))
    }
}
