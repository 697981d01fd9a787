//! The caller's side that rpc, urpc and rpcq share: arguments, name look-up, the limit on calls
//! in flight, timeouts.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ffi::CStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{CallEvent, Query};
use splay_report::CallProgress;
use splay_scheduler::threads::ThreadId;

use super::caller::add_proof;
use super::layer_calls::LayerCall;
use super::link::check_length;
use super::reply::{Style, failure};
use super::spans::{self, Span};
use super::unanswered;
use crate::codec::benc;
use crate::natives::events::deadline_from;
use crate::natives::socket::guard;
use crate::text::ipv4;
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::prefetch::{fetch, fetch_unaligned};
use crate::vm::{
    Ctx, DeadlineResult, LuaType, NativeError, NativeResult, Request, Return, Stack, add, push_text,
};

/// State that every carrier keeps for its callers.
#[derive(Default)]
pub struct Common {
    /// The module's `settings` table.
    settings: Cell<Option<*const Table>>,
    /// Calls made so far.
    pub calls: Cell<u64>,
    in_flight: Cell<usize>,
    waiting: RefCell<VecDeque<ThreadId>>,
    names: RefCell<FxHashMap<String, IpAddr>>,
}

impl Common {
    /// Keeps the table on top as the settings, and pops it.
    pub fn set_settings(&self, stack: Stack) {
        self.settings.set(stack.slot(-1).and_then(Slot::table));
        stack.store();
    }

    /// Pushes an entry of the settings table, or nil.
    #[inline]
    fn push_setting(&self, stack: Stack, name: &CStr) {
        // SAFETY: the registry keeps the table.
        let Some(table) = self.settings.get().map(|table| unsafe { &*table }) else {
            return stack.push_nil();
        };
        if table.metatable == 0 {
            // SAFETY: the same.
            return unsafe { stack.push_slot(table.field(name.to_bytes())) };
        }
        // SAFETY: the registry keeps the table.
        unsafe { stack.push_slot(Slot::of_table(table)) };
        stack.field(-1, name);
        stack.remove(-2);
    }

    /// Whether the program has set an entry of the settings table to false.
    pub fn is_off(&self, stack: Stack, name: &CStr) -> bool {
        self.read(stack, name).boolean() == Some(false)
    }

    /// Whether the program has set an entry of the settings table to true.
    pub fn is_on(&self, stack: Stack, name: &CStr) -> bool {
        self.read(stack, name).boolean() == Some(true)
    }

    #[inline]
    fn read(&self, stack: Stack, name: &CStr) -> Slot {
        self.push_setting(stack, name);
        let value = stack.slot(-1).unwrap_or(Slot::NIL);
        stack.pop(1);
        value
    }

    /// A number of the settings table; `None` if it is not one.
    #[inline]
    pub fn setting(&self, stack: Stack, name: &CStr) -> Option<f64> {
        self.push_setting(stack, name);
        let value = stack.number(stack.top());
        stack.pop(1);
        value
    }

    pub fn prefetch(&self) {
        self.settings.get().into_iter().for_each(|table| fetch_unaligned(table.addr(), size_of::<Table>()));
    }

    pub fn prefetch_settings(&self) {
        // SAFETY: the registry keeps the table.
        self.settings.get().into_iter().for_each(|table| fetch(unsafe { (*table).nodes() }));
    }
}

/// One call that is being made.
pub struct Outgoing {
    /// Form of the results for the caller.
    pub style: Style,
    /// Number that matches the reply.
    pub number: u64,
    /// The encoded request.
    pub message: Vec<u8>,
    /// When the call was made.
    pub started: Duration,
    /// When it fails with "timeout".
    pub deadline: Duration,
    /// When the carrier retransmits; `deadline` if it does not.
    pub retransmit_at: Duration,
    /// Where it was sent to.
    pub to: Option<SocketAddr>,
    /// Set if a layer makes the call.
    pub of_layer: Option<LayerCall>,
}

/// A way to carry calls.
pub trait Carrier: 'static {
    /// Timeout of a call without an argument or a setting, seconds.
    const DEFAULT_TIMEOUT: f64;
    /// The state that all carriers have.
    fn common(&self) -> &Common;
    /// Encodes the request: the function's name and arguments from `call` (a string or a table on
    /// the stack), or a ping. The error is what the call returns, as is.
    fn encode(&self, stack: Stack, call: Option<i32>, outgoing: &mut Outgoing) -> Result<(), String>;
    /// Sends the request; the reply completes the thread's request.
    fn send(self: Rc<Self>, cx: &Ctx, thread: ThreadId, outgoing: &mut Outgoing) -> Result<(), String>;
    /// `outgoing.retransmit_at` has passed.
    fn retransmit(&self, _cx: &Ctx, _outgoing: &mut Outgoing) {}
    /// A time after the start of the call from which its timeout counts instead.
    fn progressed_at(&self, _cx: &Ctx, _outgoing: &Outgoing) -> Option<Duration> {
        None
    }
    /// The call is over for its caller.
    fn forget(self: &Rc<Self>, cx: &Ctx, outgoing: &Outgoing);
}

enum Stage {
    /// Waits for the name service.
    Resolving(String, u16),
    /// Waits for another call to end.
    Queued,
    /// Waits for the reply.
    Sent,
}

struct Pending<C: Carrier> {
    carrier: Rc<C>,
    stage: Stage,
    outgoing: Outgoing,
    /// The name service's answer, while that is waited for.
    answer: Option<Answer>,
    thread: ThreadId,
    span: Span,
    /// The error, if calls are traced.
    failed: RefCell<Option<String>>,
}

type Answer = Rc<RefCell<Option<Result<IpAddr, String>>>>;

impl<C: Carrier> Pending<C> {
    /// Goes on from the present stage as far as possible; the error ends the call.
    fn advance(&mut self, cx: &Ctx) -> Result<(), String> {
        if let Stage::Resolving(name, port) = &self.stage {
            let answer = self.answer.as_ref().and_then(|answer| answer.borrow_mut().take());
            let Some(answer) = answer else { return Ok(()) };
            let address = answer?;
            self.carrier.common().names.borrow_mut().insert(name.clone(), address);
            self.outgoing.to = Some(SocketAddr::new(address, *port));
            self.stage = Stage::Queued;
        }
        if matches!(self.stage, Stage::Queued) {
            let common = self.carrier.common();
            let max = common.setting(cx.main_stack(), c"max");
            if max.is_some_and(|max| common.in_flight.get() as f64 >= max) {
                common.waiting.borrow_mut().push_back(self.thread);
                if let Some(to) = self.outgoing.to {
                    cx.announce_call(self.thread, CallEvent::Queues(to.ip()));
                }
                return Ok(());
            }
            common.in_flight.set(common.in_flight.get() + 1);
            self.stage = Stage::Sent;
            if let Some(to) = self.outgoing.to {
                add_proof(cx, to, &mut self.outgoing.message);
                cx.announce_call(self.thread, CallEvent::Begins(to.ip()));
            }
            self.carrier.clone().send(cx, self.thread, &mut self.outgoing)?;
        }
        Ok(())
    }

    fn next_deadline(&self) -> Duration {
        self.outgoing.retransmit_at.min(self.outgoing.deadline)
    }

    fn fail(&self, cx: &Ctx, stack: Stack, error: &str) -> i32 {
        unanswered::end(cx, self.thread, CallProgress::Failed);
        cx.trace_failed_call(self.thread, error);
        if self.span.is_some() {
            self.failed.replace(Some(error.to_owned()));
        }
        failure(stack, self.outgoing.style, error)
    }
}

impl<C: Carrier> Request for Pending<C> {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        let before = matches!(self.stage, Stage::Sent);
        match self.advance(cx) {
            Ok(()) => {
                if !before && matches!(self.stage, Stage::Sent) {
                    cx.set_deadline(self.thread, Some(self.next_deadline()));
                }
                None
            }
            Err(error) => Some(self.fail(cx, stack, &error)),
        }
    }

    fn expired(&mut self, cx: &Ctx, stack: Stack) -> DeadlineResult {
        let outgoing = &mut self.outgoing;
        if let Some(at) = self.carrier.progressed_at(cx, outgoing).filter(|at| *at > outgoing.started) {
            outgoing.deadline += at - outgoing.started;
            outgoing.started = at;
        }
        if cx.now() >= self.outgoing.deadline {
            let queued = matches!(self.stage, Stage::Queued);
            cx.announce_call(self.thread, CallEvent::TimesOut);
            return DeadlineResult::Over(self.fail(
                cx,
                stack,
                if queued { "local timeout" } else { "timeout" },
            ));
        }
        cx.announce_call(self.thread, CallEvent::Repeats);
        self.carrier.retransmit(cx, &mut self.outgoing);
        DeadlineResult::Until(self.next_deadline())
    }

    fn release(&mut self, cx: &Ctx, _thread: ThreadId) {
        unanswered::end(cx, self.thread, CallProgress::Sent);
        cx.announce_call(self.thread, CallEvent::Ends);
        spans::over(cx, self.span, self.failed.take());
        let common = self.carrier.common();
        match self.stage {
            Stage::Sent => {
                common.in_flight.set(common.in_flight.get().saturating_sub(1));
                self.carrier.forget(cx, &self.outgoing);
                let next = common.waiting.borrow_mut().pop_front();
                if let Some(id) = next {
                    cx.defer(Box::new(move |cx| cx.poll_request(id)));
                }
            }
            Stage::Queued => common.waiting.borrow_mut().retain(|id| *id != self.thread),
            Stage::Resolving(..) => {}
        }
    }
}

/// Reads an address written as text; `localhost` counts.
pub fn literal(host: &[u8]) -> Option<IpAddr> {
    if host == b"localhost" {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    ipv4::read(host).map(IpAddr::V4).or_else(|| std::str::from_utf8(host).ok()?.parse().ok())
}

/// A port given as a number or a numeric string.
pub fn port_at(stack: Stack, index: i32) -> Option<u16> {
    let number = stack.number(index)?;
    (number.fract() == 0.0 && (0.0..=65535.0).contains(&number)).then_some(number as u16)
}

/// A host as a program names it.
pub enum Host {
    Address(IpAddr),
    /// A copy, because nothing keeps a string that the `__index` of a node has made.
    Name(String),
}

impl Host {
    fn of(text: &[u8]) -> Host {
        literal(text).map_or_else(|| Host::Name(String::from_utf8_lossy(text).into_owned()), Host::Address)
    }
}

/// Reads `node` or `ip, port` at `index`: the host, the port, the index that follows.
pub fn host_at(stack: Stack, index: i32) -> Result<(Host, u16, i32), &'static str> {
    const INCOMPLETE: &str = "parameter array without ip or port";
    if let Some(address) = stack.node(index) {
        return Ok((Host::Address(address.ip()), address.port(), index + 1));
    }
    if stack.kind(index) != LuaType::Table {
        let host = stack.bytes(index).ok_or(INCOMPLETE)?;
        return Ok((Host::of(&host), port_at(stack, index + 1).ok_or(INCOMPLETE)?, index + 2));
    }
    for name in [&b"ip"[..], b"port"] {
        push_text(stack, name);
        stack.get(index);
    }
    let port = port_at(stack, -1);
    let host =
        if stack.kind(-2) == LuaType::String { stack.bytes(-2).as_deref().map(Host::of) } else { None };
    stack.pop(2);
    Ok((host.ok_or(INCOMPLETE)?, port.ok_or(INCOMPLETE)?, index + 1))
}

/// Makes a call: `node, call[, timeout]` or `ip, port, call[, timeout]`; a ping has no `call`.
pub fn make<C: Carrier>(carrier: Rc<C>, cx: &Ctx, stack: Stack, style: Style) -> NativeResult {
    make_for(carrier, cx, stack, style, None)
}

/// The same, possibly for a layer.
pub fn make_for<C: Carrier>(
    carrier: Rc<C>,
    cx: &Ctx,
    stack: Stack,
    style: Style,
    of_layer: Option<LayerCall>,
) -> NativeResult {
    let thread = cx.waiter()?;
    let is_followed = style != Style::Ping && of_layer.is_none();
    let early = |error: &str| {
        if is_followed {
            unanswered::fail_early(cx, thread, stack);
        }
        Ok(Return::Values(failure(stack, style, error)))
    };
    let (host, port, mut next) = match host_at(stack, 1) {
        Ok(found) => found,
        Err(error) => return early(error),
    };
    let call = if style == Style::Ping {
        None
    } else {
        let index = next;
        next += 1;
        if !matches!(stack.kind(index), LuaType::Table | LuaType::String) {
            return Err(NativeError::Argument(
                index,
                format!("function name or array expected, got {}", stack.type_name(index)),
            ));
        }
        Some(index)
    };
    let common = carrier.common();
    let timeout = match stack.number(next) {
        Some(seconds) => seconds,
        None if stack.is_nil(next) => common.setting(stack, c"default_timeout").unwrap_or(C::DEFAULT_TIMEOUT),
        None => {
            stack.push_display(next);
            let error = format!("invalid timeout value: {}", stack.text(-1).unwrap_or_default());
            return early(&error);
        }
    };
    let started = cx.now();
    let deadline = deadline_from(started, timeout);
    let mut outgoing = Outgoing {
        style,
        number: 0,
        message: Vec::new(),
        started,
        deadline,
        retransmit_at: deadline,
        to: None,
        of_layer,
    };
    if let Err(error) = carrier.encode(stack, call, &mut outgoing) {
        if error.starts_with("call length") {
            if is_followed {
                unanswered::fail_early(cx, thread, stack);
            }
            // The old library's answer to a call that is too long, whatever the style.
            stack.push_nil();
            stack.push_str(&error);
            return Ok(Return::Values(2));
        }
        return early(&error);
    }
    add(&common.calls, 1);
    add(&cx.tasks().calls_made, 1);
    cx.totals.activity.count_call();
    let known = match host {
        Host::Address(address) => Ok(address),
        Host::Name(name) => common.names.borrow().get(&name).copied().ok_or(name),
    };
    let mut answer = None;
    let stage = match known {
        Ok(address) => {
            outgoing.to = Some(SocketAddr::new(address, port));
            Stage::Queued
        }
        Err(name) => {
            resolve(cx, thread, &name, Rc::clone(answer.insert(Rc::default())));
            Stage::Resolving(name, port)
        }
    };
    let encode = || {
        let mut encoded = Vec::new();
        if let Some(call) = call {
            // It has been encoded before, so it can be.
            let _ = encode_call(stack, call, &mut encoded);
        }
        encoded
    };
    if let Some(call) = call
        && is_followed
    {
        unanswered::begin(cx, thread, stack, call);
    }
    cx.trace_call(thread, outgoing.to, encode);
    let span = spans::made(cx, outgoing.to, encode);
    let failed = RefCell::default();
    let mut pending = Pending { carrier, stage, outgoing, answer, thread, span, failed };
    match pending.advance(cx) {
        Ok(()) => {
            let deadline = pending.next_deadline();
            cx.suspend(Box::new(pending), Some(deadline))
        }
        Err(error) => {
            let results = pending.fail(cx, stack, &error);
            pending.release(cx, thread);
            Ok(Return::Values(results))
        }
    }
}

fn resolve(cx: &Ctx, thread: ThreadId, name: &str, answer: Answer) {
    let permitted = guard::may_contact(cx, name).map_err(|refused| refused.to_string());
    cx.resolve(Query::Addresses(name.to_owned()), move |cx, resolved| {
        let first = permitted.and(resolved).and_then(|found| {
            let v4 = found.addresses.iter().find(|address| address.is_ipv4());
            v4.or(found.addresses.first())
                .copied()
                .ok_or_else(|| "host or service not provided, or not known".to_owned())
        });
        *answer.borrow_mut() = Some(first);
        cx.poll_request(thread);
    });
}

/// Encodes the `call` argument as the list the wire wants.
pub fn encode_call(stack: Stack, call: i32, out: &mut Vec<u8>) -> Result<(), String> {
    if stack.kind(call) == LuaType::String {
        out.push(b'l');
        benc::write_string(out, &stack.bytes(call).unwrap_or_default());
        out.push(b'e');
        return Ok(());
    }
    let start = out.len();
    benc::encode(stack, call, out).map_err(|error| error.to_string())?;
    check_length("call", out.len() - start)
}
