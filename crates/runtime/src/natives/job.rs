//! The global `job` of an instance (manual, "Local execution vs. deployment").

mod node_list;

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::Duration;

use splay_model::{Job, NodeLists};

use crate::host::EndReason;
use crate::native;
use crate::vm::{
    Ctx, Instance, LuaType, NativeModule, Return, Stack, ThreadEnd, ThreadOutcome, push_ipv4, push_text,
};

use super::{function_table, lists};
pub(super) use node_list::{ListView, release_lists};

/// The module behind `nodes.at`, `nodes.random` and `nodes.latency`.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.nodes_core",
    open: |_, stack| function_table(stack, &[(c"at", at), (c"random", random), (c"latency", latency)]),
};

/// State of the job table.
#[derive(Default)]
struct JobTable {
    /// Its registry reference; 0: there is none.
    table: Cell<i32>,
    /// Registry reference of the first `job.me`, which is also an entry of the node lists.
    me: Cell<i32>,
    /// The nodes that the host has reported to be alive. Only `job.get_live_nodes()` shows them.
    reported_lists: RefCell<Option<NodeLists>>,
}

/// The present lists, if churn has changed them since the instance started.
fn changed_lists(cx: &Ctx) -> Option<NodeLists> {
    let initial = &cx.job.as_ref()?.lists;
    cx.totals.live_lists.borrow().as_ref().filter(|lists| !lists.is_same_instant(initial)).cloned()
}

fn reported_lists(cx: &Ctx) -> Option<NodeLists> {
    cx.existing_extension::<JobTable>()?.reported_lists.borrow().clone()
}

/// The latest lists. An instance with a short list doesn't keep the live nodes of its start, but its worker does.
pub(super) fn live_lists(cx: &Ctx) -> Option<NodeLists> {
    let lists = &cx.job.as_ref()?.lists;
    Some(cx.totals.live_lists.borrow().as_ref().unwrap_or(lists).clone())
}

/// The job with the nodes that are live at present.
pub(super) fn live_job(cx: &Ctx) -> Option<Job> {
    let job = cx.job.as_ref()?;
    Some(Job { lists: changed_lists(cx).unwrap_or_else(|| job.lists.clone()), ..*job })
}

/// The position of the node at an address. On a testbed, a node can get another address while the job runs.
pub(crate) fn position_at(cx: &Ctx, address: SocketAddr) -> Option<u32> {
    cx.job.as_ref()?.lists.position(address).or_else(|| changed_lists(cx)?.position(address))
}

/// The position of the first argument, which is a node of the job or its position.
pub(super) fn position_of(cx: &Ctx, stack: Stack) -> Option<u32> {
    let job = cx.job.as_ref()?;
    if stack.kind(1) == LuaType::Number {
        let is_position = |number: &f64| number.fract() == 0.0 && (1.0..=job.total().into()).contains(number);
        return stack.number(1).filter(is_position).map(|number| number as u32);
    }
    if !stack.has_node_fields(1) {
        return None;
    }
    stack.field(1, c"ip");
    stack.field(1, c"port");
    let (ip, port) = (stack.text(-2)?, u16::try_from(stack.number(-1)? as i64).ok()?);
    match ip.parse() {
        Ok(ip) => position_at(cx, SocketAddr::new(ip, port)),
        Err(_) => (1..=job.total()).find(|position| {
            let node = job.lists.node(*position);
            node.ip == ip && node.port == port
        }),
    }
}

/// Whether `job.on_stop` was called.
#[derive(Default)]
struct StopRequested(Cell<bool>);

/// Ends the instance when `job.on_stop` has returned or failed.
struct StopAfterHook {
    end_of_grace: Duration,
}

impl ThreadEnd for StopAfterHook {
    fn ended(self: Box<Self>, cx: &Ctx, _outcome: ThreadOutcome<'_>) {
        cx.end_in_order(EndReason::Stopped, Some(self.end_of_grace.saturating_sub(cx.now())));
    }
}

fn stop(cx: &Ctx) {
    cx.end(EndReason::Stopped);
}

impl Instance {
    /// Calls the program's `job.on_stop` in a thread of its own. The instance ends with
    /// [`EndReason::Stopped`] when that returns, or after `grace`. Returns `false` and does nothing if the
    /// program has neither such a function nor unsent data. Call [`Instance::run_pass`] afterwards.
    pub fn begin_graceful_stop(&self, now: Duration, grace: Duration) -> bool {
        let cx = self.context();
        let _running = cx.enter_at(now);
        if cx.extension::<StopRequested>().0.replace(true) {
            return true;
        }
        let end = StopAfterHook { end_of_grace: now + grace };
        let called = cx.run_native(|| Box::new(end), |stack| push_on_stop(cx, stack).then_some(0)).is_some()
            || cx.linger(EndReason::Stopped, Some(grace));
        if called {
            cx.run_at(now + grace, Box::new(stop));
        } else if cx.is_charged.get() {
            stop(cx);
        }
        called || cx.is_charged.get()
    }

    /// Replaces the live nodes that `job.get_live_nodes()` returns.
    pub fn set_live_nodes(&self, lists: NodeLists) {
        self.context().extension::<JobTable>().reported_lists.replace(Some(lists));
    }
}

impl Instance {
    /// Sets `job.started` of an instance that was loaded before the job began.
    pub fn set_job_start(&self, started_us: u64) {
        let cx = self.context();
        let job = cx.extension::<JobTable>().table.get();
        if job != 0 {
            let _entered = cx.enter();
            let stack = cx.main_stack();
            stack.stored(job);
            set_start(stack, started_us);
            stack.pop(1);
        }
    }
}

/// Sets `started` of the job table on top.
fn set_start(stack: Stack, started_us: u64) {
    stack.push_number(started_us as f64 / 1e6);
    stack.set_field(-2, c"started");
}

/// Pushes the job table that [`push`] has made, or nil.
pub(super) fn push_existing(cx: &Ctx, stack: Stack) {
    match cx.extension::<JobTable>().table.get() {
        0 => stack.push_nil(),
        job => stack.stored(job),
    }
}

/// Pushes the function `job.on_stop`, if the program has set it.
fn push_on_stop(cx: &Ctx, stack: Stack) -> bool {
    let job = cx.extension::<JobTable>().table.get();
    if job == 0 {
        return false;
    }
    stack.stored(job);
    stack.push_str("on_stop");
    stack.raw_get(-2);
    stack.remove(-2);
    let found = stack.kind(-1) == LuaType::Function;
    if !found {
        stack.pop(1);
    }
    found
}

/// Fields of the job table that are numbers or strings.
const PLAIN_FIELDS: [&str; 7] = ["position", "total", "ref", "list_type", "name", "etcd", "started"];

/// Pushes one of the [`PLAIN_FIELDS`]. Returns false and pushes nothing if the job has no such field.
pub(crate) fn push_plain_field(cx: &Ctx, stack: Stack, name: &[u8]) -> bool {
    let Some(job) = &cx.job else { return false };
    match name {
        b"position" => stack.push_int(job.position.into()),
        b"total" => stack.push_int(job.total().into()),
        b"ref" => stack.push_str(job.reference()),
        b"list_type" => stack.push_str(job.list_type().name()),
        b"name" if !job.name().is_empty() => stack.push_str(job.name()),
        b"etcd" if !job.etcd().is_empty() => stack.push_str(job.etcd()),
        b"started" if job.started_us() > 0 => stack.push_number(job.started_us() as f64 / 1e6),
        // `splay.cli` asks for it; only programs set it.
        b"args" => stack.push_nil(),
        _ => return false,
    }
    true
}

/// For an `__index` of the job: pushes the field, if that needs neither the job table nor a whole list.
pub(super) fn push_cheap_field(cx: &Ctx, stack: Stack) -> bool {
    push_plain_field(cx, stack, &stack.bytes(2).unwrap_or_default()) || node_list::push_cheap_list(cx, stack)
}

/// Pushes the job table.
pub(crate) fn push(cx: &Ctx, stack: Stack) {
    let Some(job) = &cx.job else { return stack.push_nil() };
    let list = job.list();
    stack.new_table(0, 10);
    push_me(cx, stack, job);
    stack.set_field(-2, c"me");
    if !list.is_empty() {
        push_node(stack, job, list.get(0));
        stack.set_field(-2, c"first");
    }
    for name in PLAIN_FIELDS.into_iter().filter(|name| push_plain_field(cx, stack, name.as_bytes())) {
        stack.push_str(name);
        stack.insert(-2);
        stack.raw_set(-3);
    }
    stack.new_table(0, job.environment().len() as i32);
    for (name, value) in job.environment() {
        stack.push_str(name);
        stack.push_str(value);
        stack.raw_set(-3);
    }
    stack.set_field(-2, c"env");
    node_list::install(cx, stack);
    stack.push_value(-1);
    cx.extension::<JobTable>().table.set(stack.store());
}

fn push_me(cx: &Ctx, stack: Stack, job: &Job) {
    let me = &cx.extension::<JobTable>().me;
    if me.get() == 0 {
        push_node(stack, job, job.position);
        me.set(stack.store());
    }
    stack.stored(me.get());
}

fn push_nodes(stack: Stack, job: &Job, positions: impl ExactSizeIterator<Item = u32>) {
    stack.new_table(positions.len() as i32, 0);
    for (index, position) in (1..).zip(positions) {
        push_node(stack, job, position);
        stack.raw_set_index(-2, index);
    }
}

fn push_node(stack: Stack, job: &Job, position: u32) {
    stack.new_table(0, 2);
    push_text(stack, b"ip");
    let port = match job.lists.address(position) {
        Some(SocketAddr::V4(address)) => {
            push_ipv4(stack, *address.ip());
            address.port()
        }
        _ => {
            let node = job.lists.node(position);
            stack.push_str(&node.ip);
            node.port
        }
    };
    stack.raw_set(-3);
    push_text(stack, b"port");
    stack.push_int(port.into());
    stack.raw_set(-3);
}

native! {
    /// `at(position, in_job) -> node` of the job's list, or nil; false if the job is one of the program's own. `in_job`: the
    /// position counts among all nodes, also those that are down or not listed.
    fn at(cx, stack) {
        let index = stack.check_number(1)?;
        if stack.kind(2) == LuaType::Boolean && let Some(job) = live_job(cx) {
            match index as u32 {
                position if (1..=job.total()).contains(&position) => push_node(stack, &job, position),
                _ => stack.push_nil(),
            }
            return Ok(Return::Values(1));
        }
        match cx.job.as_ref().map(|job| (job, job.list())) {
            None => stack.push_bool(false),
            Some((job, list)) if index >= 1.0 && index <= list.len().into() => push_node(stack, job, list.get(index as u32 - 1)),
            Some(_) => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `latency(from, to) -> seconds` between two positions; 0 if the job is one of the program's own.
    fn latency(cx, stack) {
        let (from, to) = (stack.check_number(1)? as u32, stack.check_number(2)? as u32);
        let positions = 1..=cx.job.as_ref().map_or(0, Job::total);
        let is_path = from != to && positions.contains(&from) && positions.contains(&to);
        let latency = if is_path { cx.driver().latency(from, to) } else { Duration::ZERO };
        stack.push_number(latency.as_nanos() as f64 / 1e9);
        Ok(Return::Values(1))
    }

    /// `random(draw, count) -> array` of nodes of the job's list other than this instance, drawn with `math.random`
    /// or what stands in for it; nil if the job is one of the program's own.
    fn random(cx, stack) {
        let Some(job) = &cx.job else { return Ok(Return::Values(0)) };
        let drawn = job.list().draw_others(job.position, stack.check_number(2)? as u32, lists::drawing(stack, 1))?;
        push_nodes(stack, job, drawn.into_iter());
        Ok(Return::Values(1))
    }
}
