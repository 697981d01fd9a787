//! `splay.messages_core`: one-way messages in datagrams, periodic functions, and the native parts of reliable links.
//! `splay.messages.links` has their queues.

mod frames;
mod mailbox;
pub(super) mod of_layers;

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use splay_drivers::driver::{MAX_PRIVATE_DATAGRAM_BYTES, SocketId};
use splay_model::Job;

pub(crate) use mailbox::receive;

use super::events::deadline_from;
use super::rpc::{Host, host_at, link, spans};
use super::{function_table, job, lists, sized};
use crate::codec::message::{EncodeError, Gaps, encode_message};
use crate::host::OutputStream;
use crate::native;
use crate::vm::raw::node_value::{self, Origin};
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, LuaType, NativeError, NativeModule, Return, Stack, thread_named, upvalue};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.messages_core",
    open: |_, stack| {
        node_value::install(stack);
        function_table(
            stack,
            &[
                (c"send", send),
                (c"broadcast", broadcast),
                (c"handlers", handlers),
                (c"every", every),
                (c"me", me),
                (c"nodes", nodes),
                (c"node", node),
                (c"counts", counts),
                (c"sized", sized::new),
                (c"close", close),
                (c"frame", frames::frame),
                (c"greeting", frames::greeting),
                (c"sender", frames::sender),
                (c"count_frame", frames::count_frame),
                (c"carry", frames::carry),
                (c"keep_to_members", frames::keep_to_members),
                (c"write", frames::write),
                (c"is_acknowledged", frames::is_acknowledged),
                (c"deliver", frames::deliver),
                (c"values", values),
                (c"warn", warn),
                (c"linger", linger),
                (c"run_next", run_next),
                (c"peers_may_start", peers_may_start),
            ],
        );
        stack.push_int(frames::MAX_FRAME_BYTES as i64);
        stack.set_field(-2, c"max_frame_bytes");
    },
};

/// Largest payload of a datagram over IPv4.
pub(super) const MAX_DATAGRAM_BYTES: usize = 65_507;

/// Shortest period in seconds. Without one, virtual time could stand still.
const MIN_PERIOD_SECONDS: f64 = 1e-6;

/// On real sockets the instances of a job start one after another, within these times on a busy machine.
const START_SKEW: Duration = Duration::from_secs(1);
const START_SKEW_PER_INSTANCE: Duration = Duration::from_millis(10);

thread_local! {
    /// The buffer for the message that is being sent.
    static OUTGOING: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Reads a node value, or a table with `ip` and `port`.
#[inline]
fn address_at(stack: Stack, index: i32) -> Result<SocketAddr, String> {
    if let Some(address) = stack.node(index) {
        return Ok(address);
    }
    if stack.kind(index) != LuaType::Table {
        return Err(format!("node expected, got {}", stack.type_name(index)));
    }
    match host_at(stack, stack.absolute(index))
        .map_err(|_| "a node needs `ip`, and a `port` from 0 to 65535")?
    {
        (Host::Address(ip), port, _) => Ok(SocketAddr::new(ip, port)),
        (Host::Name(name), ..) => {
            Err(format!("`{}` is not an IP address; resolve it with socket.dns.toip", name.escape_debug()))
        }
    }
}

pub(super) fn check_address(stack: Stack, index: i32) -> Result<SocketAddr, NativeError> {
    address_at(stack, index).map_err(|error| NativeError::Argument(index, error))
}

/// Reads an array of nodes.
fn addresses_at(stack: Stack, index: i32) -> Result<Vec<SocketAddr>, String> {
    let read = |number| {
        stack.raw_get_index(index, number);
        let address = address_at(stack, -1).map_err(|error| format!("element {number}: {error}"));
        stack.pop(1);
        address
    };
    (1..=stack.raw_len(index) as i32).map(read).collect()
}

/// Reads an argument that is an array of nodes.
pub(super) fn check_nodes(stack: Stack, index: i32) -> Result<Vec<SocketAddr>, NativeError> {
    stack.check_table(index)?;
    if stack.raw_len(index) == 0 {
        stack.push_nil();
        if stack.next(index) {
            return Err(NativeError::Argument(
                index,
                "array of nodes expected, got a table with other keys".to_owned(),
            ));
        }
    }
    addresses_at(stack, index).map_err(|error| NativeError::Argument(index, error))
}

pub(super) fn address_in_job(job: &Job, position: u32) -> Result<SocketAddr, String> {
    job.lists.address(position).ok_or_else(|| {
        format!("node {position} has no IP address, but the name {}", job.lists.node(position).ip)
    })
}

/// Pushes a field of the global `job`, for programs that make their own.
fn push_job_field(cx: &Ctx, stack: Stack, name: &std::ffi::CStr) -> Result<(), String> {
    cx.push_globals(stack);
    stack.field(-1, c"job");
    if stack.kind(-1) != LuaType::Table {
        return Err(
            "splay.messages needs a job: start the program with `splay run` or `splay sim`".to_owned()
        );
    }
    stack.field(-1, name);
    stack.replace(-3);
    stack.pop(1);
    Ok(())
}

pub(super) fn own_address(cx: &Ctx, stack: Stack) -> Result<SocketAddr, String> {
    if let Some(job) = &cx.job {
        return address_in_job(job, job.position);
    }
    push_job_field(cx, stack, c"me")?;
    let address = address_at(stack, -1).map_err(|error| format!("job.me: {error}"));
    stack.pop(1);
    address
}

#[inline]
fn open_socket(cx: &Ctx, stack: Stack) -> Result<SocketId, String> {
    cx.mailbox.socket().map_or_else(|| cx.mailbox.open(cx, own_address(cx, stack)?), Ok)
}

#[inline]
fn check_kind(cx: &Ctx, stack: Stack, index: i32) -> Result<Kind, NativeError> {
    let name = stack.bytes(index).filter(|_| stack.kind(index) == LuaType::String);
    let name = name.ok_or_else(|| stack.wrong_type(index, "kind"))?;
    cx.totals.kinds.borrow_mut().of_program(&name).map_err(|error| NativeError::Argument(index, error))
}

/// Encodes the kind at an index and the values above it, and calls `use_bytes`.
#[inline]
fn with_message(
    cx: &Ctx,
    (stack, index): (Stack, i32),
    max_bytes: usize,
    mut gaps: Option<Gaps>,
    use_bytes: impl FnOnce(Kind, &[u8], Option<Gaps>),
) -> Result<(), NativeError> {
    let (kind, mut bytes) = (check_kind(cx, stack, index)?, OUTGOING.take());
    bytes.clear();
    encode_message(stack, index, max_bytes, &mut bytes, gaps.as_mut()).map_err(|error| {
        let advice = if error == EncodeError::TooLarge(MAX_DATAGRAM_BYTES) {
            " do not fit into a datagram; use a reliable link"
        } else {
            ""
        };
        format!("message {}: {error}{advice}", cx.totals.kinds.borrow().name(kind))
    })?;
    if max_bytes == MAX_DATAGRAM_BYTES && bytes.len() > MAX_PRIVATE_DATAGRAM_BYTES && cx.driver().is_private()
    {
        let name = cx.totals.kinds.borrow().name(kind).to_owned();
        return Err(
            format!("message {name}: more than 65,491 bytes need a reliable link, or --public").into()
        );
    }
    use_bytes(kind, &bytes, gaps);
    if bytes.capacity() <= 2 * MAX_DATAGRAM_BYTES {
        OUTGOING.set(bytes);
    }
    Ok(())
}

#[inline]
fn send_datagram(cx: &Ctx, socket: SocketId, to: SocketAddr, kind: Kind, bytes: &[u8]) {
    cx.charge_send(bytes.len());
    match link::check_peer(cx, &to).and_then(|()| link::try_send_to(cx, socket, bytes, to)) {
        Ok(()) => {
            cx.count_kind(kind, bytes.len());
            spans::message_sent(cx, to, &[bytes]);
        }
        Err(error) => mailbox::drop_unsent(cx, kind, to, &error),
    }
}

pub(super) fn push_nodes(
    stack: Stack,
    addresses: impl ExactSizeIterator<Item = Result<SocketAddr, String>>,
) -> Result<Return, NativeError> {
    lists::push_room(stack, addresses.len())?;
    for (index, address) in (1..).zip(addresses) {
        stack.push_node(address?, Origin::Program)?;
        stack.raw_set_index(-2, index);
    }
    Ok(Return::Values(1))
}

fn seconds_at(stack: Stack, index: i32, least: f64) -> Result<Duration, NativeError> {
    let seconds = stack.check_number(index)?;
    if seconds >= least {
        return Ok(deadline_from(Duration::ZERO, seconds));
    }
    Err(NativeError::Argument(index, format!("at least {least} seconds expected, got {seconds}")))
}

native! {
    /// `send(node, kind, ...)`
    fn send(cx, stack) {
        let (to, socket) = (check_address(stack, 1)?, open_socket(cx, stack)?);
        with_message(cx, (stack, 2), MAX_DATAGRAM_BYTES, None, |kind, bytes, _| {
            send_datagram(cx, socket, to, kind, bytes)
        })?;
        Ok(Return::Values(0))
    }

    /// `broadcast(nodes, kind, ...)`
    fn broadcast(cx, stack) {
        let (all, socket) = (check_nodes(stack, 1)?, open_socket(cx, stack)?);
        with_message(cx, (stack, 2), MAX_DATAGRAM_BYTES, None, |kind, bytes, _| {
            for to in all {
                send_datagram(cx, socket, to, kind, bytes);
            }
        })?;
        Ok(Return::Values(0))
    }

    /// `handlers() -> on`
    fn handlers(cx, stack) {
        if cx.mailbox.handlers().is_nil() {
            stack.new_table(0, 2);
            stack.stored(cx.common(stack, "handlers of messages", || {
                function_table(stack, &[(c"__newindex", add_handler)]);
                stack.push_bool(false);
                stack.set_field(-2, c"__metatable");
            }));
            stack.set_metatable(-2);
            cx.mailbox.set_handlers(stack);
        }
// SAFETY: the registry keeps the table.
unsafe { stack.push_slot(cx.mailbox.handlers()) };
        Ok(Return::Values(1))
    }

    /// `__newindex` of the handlers.
    fn add_handler(cx, stack) {
        stack.set_top(3);
        if stack.kind(2) != LuaType::String || !matches!(stack.kind(3), LuaType::Function | LuaType::Nil) {
            return Err(format!("`on` takes kinds and functions, not a {} and a {}", stack.type_name(2), stack.type_name(3)).into());
        }
        let kind = cx.totals.kinds.borrow_mut().of_program(&stack.bytes(2).unwrap_or_default())?;
        cx.totals.kinds.borrow_mut().handlers(kind).add(stack, 3);
        open_socket(cx, stack)?;
        cx.mailbox.serve(cx);
        stack.raw_set(1);
        Ok(Return::Values(0))
    }

    /// `every(period, f, delay, fraction) -> stop`. Without a delay, the first call comes after that fraction of the period, or a
    /// random one.
    fn every(cx, stack) {
        let period = seconds_at(stack, 1, MIN_PERIOD_SECONDS)?;
        stack.check_function(2)?;
        let fraction = || stack.number(4).unwrap_or_else(|| lists::random_fraction(cx, stack));
        let delay = if stack.is_nil(3) { period.mul_f64(fraction().clamp(0.0, 1.0)) } else { seconds_at(stack, 3, 0.0)? };
        stack.push_value(2);
        stack.push_int(cx.start_periodic(stack, cx.now() + delay, period).into());
if !stack.wants_results() {
            return Ok(Return::Values(0));
        }
        stack.push_closure(stop, 1);
        Ok(Return::Values(1))
    }

    /// Ends the periodic function whose number is the upvalue.
    fn stop(cx, stack) {
        if let Some(number) = stack.number(upvalue(1)) {
            cx.stop_periodic(stack, number as i32);
            stack.push_nil();
            stack.replace(upvalue(1));
        }
        Ok(Return::Values(0))
    }

    /// `me() -> node`
    fn me(cx, stack) {
        super::setup::check_has_own_node(cx)?;
        stack.push_node(own_address(cx, stack)?, Origin::Program)?;
        Ok(Return::Values(1))
    }

    /// `node(node) -> node`
    fn node(_cx, stack) {
        stack.push_node(check_address(stack, 1)?, Origin::Program)?;
        Ok(Return::Values(1))
    }

    /// `nodes(count, random) -> array`: all live nodes of the list, or random others.
    fn nodes(cx, stack) {
        let count = if stack.is_nil(1) { None } else { Some(stack.check_number(1)? as u32) };
        if let Some(job) = job::live_job(cx) {
            let address = |position| address_in_job(&job, position);
            return match count {
                None => push_nodes(stack, job.list().iter().map(address)),
                Some(count) => push_nodes(stack, job.list().draw_others(job.position, count, lists::drawing(stack, 2))?.into_iter().map(address)),
            };
        }
        let me = own_address(cx, stack)?;
        push_job_field(cx, stack, c"nodes")?;
        let mut all = addresses_at(stack, Some(stack.top()).filter(|top| stack.kind(*top) == LuaType::Table).ok_or("job.nodes is not an array")?)?;
        if let Some(count) = count {
            all.retain(|address| *address != me);
            let drawn = splay_model::seed::draw(all.len() as u32, count, lists::drawing(stack, 2))?;
            all = drawn.into_iter().map(|index| all[index as usize]).collect();
        }
        push_nodes(stack, all.into_iter().map(Ok))
    }

    /// `values(nodes) -> array` of node values.
    fn values(_cx, stack) {
        push_nodes(stack, check_nodes(stack, 1)?.into_iter().map(Ok))
    }

    /// `warn(text)` of a broken link, once in a worker.
    fn warn(cx, stack) {
        if cx.totals.kinds.borrow_mut().should_warn_of_link() {
            cx.write(OutputStream::Err, &[b"[splay.messages] W: ", &*stack.check_bytes(1)?, b"\n"].concat());
        }
        Ok(Return::Values(0))
    }

    /// `linger(hook)`: see [`Ctx::set_end_hook`]. `linger(thread)`: see [`Ctx::mark_as_transport`].
    fn linger(cx, stack) {
        match stack.bytes(1).as_deref().and_then(thread_named) {
            Some(id) => cx.mark_as_transport(id),
            None => cx.set_end_hook(stack),
        }
        Ok(Return::Values(0))
    }

    /// `run_next(f)`: see [`Ctx::spawn_next`].
    fn run_next(cx, stack) {
        stack.check_function(1)?;
        stack.set_top(1);
        cx.mark_as_transport(cx.spawn_next(stack));
        Ok(Return::Values(0))
    }

    /// `peers_may_start() -> boolean`: whether other instances of the job's start may not have run yet.
    fn peers_may_start(cx, stack) {
        let start = |job: &Job| Duration::from_micros(job.started_us().max(cx.totals.job_start_us.get()));
        let end_of_start = |job: &Job| start(job) + START_SKEW + START_SKEW_PER_INSTANCE * job.total();
        let is_real = !cx.driver().is_virtual();
        stack.push_bool(is_real && cx.job.as_ref().is_some_and(|job| cx.wall() < end_of_start(job)));
        Ok(Return::Values(1))
    }

    /// `counts() -> table` by kind.
    fn counts(cx, stack) {
        stack.new_table(0, 4);
        cx.kinds.for_each(|kind, counts| {
            let name = cx.totals.kinds.borrow().name(kind).to_owned();
            stack.push_str(&name);
            stack.new_table(0, 4);
            for (name, count) in [(c"sent", counts.sent), (c"received", counts.received), (c"bytes", counts.bytes), (c"dropped", counts.dropped)] {
                stack.push_number(count as f64);
                stack.set_field(-2, name);
            }
            stack.raw_set(-3);
        });
        Ok(Return::Values(1))
    }

    /// `close()`
    fn close(cx, _stack) {
        cx.mailbox.close(cx);
        Ok(Return::Values(0))
    }
}
