//! The native part of `splay.traffic`: runs tests in workers of their own, beside the scheduler, within the
//! job's limits. Tests over SPLAY's own sockets are Lua (`splay.traffic.flows`).

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use splay_drivers::driver::Transport;
use splay_drivers::real::machine::check_destination;
use splay_runtime::host::InstanceMode;
use splay_runtime::native;
use splay_runtime::natives::function_table;
use splay_runtime::natives::socket::guard;
use splay_runtime::vm::{Ctx, DeadlineResult, LuaType, NativeError, NativeModule, Request, Return, Stack};
use splay_scheduler::threads::ThreadId;

use crate::traffic::engine::hooks::{Hook, HookFactory, NoHooks};
use crate::traffic::engine::lua::{Image, LuaAccess, LuaHooks, push_names};
use crate::traffic::engine::{Allowance, Family, Options, Outcome, Stop, Workload};

/// The module behind `splay.traffic`.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.traffic_core",
    open: |_, stack| {
        function_table(stack, &[(c"engine", engine), (c"syscalls", syscalls), (c"test", test)]);
    },
};

/// Error text for a job without a grant.
const NOT_PERMITTED: &str = "Operation not permitted";

/// Totals of an instance's tests.
#[derive(Default)]
struct TrafficAccount {
    /// Running workers.
    threads: Cell<u32>,
    allowance: OnceCell<Arc<Allowance>>,
    /// Sent and received bytes that the allowance already includes.
    charged: Cell<(u64, u64)>,
}

impl TrafficAccount {
    /// Remaining allowance of the job; `None`: there are no limits.
    fn allowance(&self, cx: &Ctx) -> Option<Arc<Allowance>> {
        let InstanceMode::Sandboxed(sandbox) = cx.mode() else { return None };
        let allowance = self.allowance.get_or_init(|| {
            let (sent, received) = (sandbox.max_send_bytes, sandbox.max_receive_bytes);
            Arc::new(Allowance::new(sandbox.max_sockets as usize, Some(sent), Some(received)))
        });
        self.count_bytes(cx);
        Some(allowance.clone())
    }

    /// Adds the traffic of the instance's own sockets to the allowance, and that of its tests to the
    /// instance's counters.
    fn count_bytes(&self, cx: &Ctx) {
        let Some(allowance) = self.allowance.get() else { return };
        let (sent, received) = self.charged.get();
        let counters = &cx.counters;
        allowance.charge(counters.sent_bytes.get() - sent, counters.received_bytes.get() - received);
        let used = allowance.used();
        counters.sent_bytes.set(used.0);
        counters.received_bytes.set(used.1);
        self.charged.set(used);
        if let Some(&(limit, allowed, reached)) = allowance.refusal.get() {
            cx.limit_met(limit, allowed, reached);
        }
    }
}

/// Result of a test: its figures by name and the data of its hooks, or the error.
type TestResult = Result<(Vec<(String, String)>, Vec<Option<Image>>), String>;

/// A thread of the instance that waits for a test.
struct TestRequest {
    stop: Stop,
    ended: Arc<Mutex<Option<TestResult>>>,
}

impl Request for TestRequest {
    fn poll(&mut self, _: &Ctx, stack: Stack) -> Option<i32> {
        let ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        Some(match ended {
            Ok((figures, collected)) => push_outcome(stack, &figures, &collected),
            Err(text) => {
                stack.push_nil();
                stack.push_str(&text);
                2
            }
        })
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        stack.push_nil();
        stack.push_str("timeout");
        DeadlineResult::Over(2)
    }

    fn release(&mut self, _: &Ctx, _: ThreadId) {}
}

impl Drop for TestRequest {
    /// The waiting thread was killed or timed out.
    fn drop(&mut self) {
        self.stop.stop();
    }
}

/// Pushes the figures as a table, and an array of the data that each worker collected.
fn push_outcome(stack: Stack, figures: &[(String, String)], collected: &[Option<Image>]) -> i32 {
    stack.new_table(0, figures.len() as i32);
    for (name, value) in figures {
        stack.push_str(name);
        match value.parse::<f64>() {
            Ok(number) => stack.push_number(number),
            Err(_) => stack.push_str(value),
        }
        stack.raw_set(-3);
    }
    stack.new_table(collected.len() as i32, 0);
    let list = stack.top();
    for (index, image) in collected.iter().enumerate() {
        let Some(image) = image else { continue };
        match image.push_roots(stack) {
            Ok(()) => stack.raw_set_index(list, index as i32 + 1),
            Err(error) => tracing::warn!(%error, "collected values are lost"),
        }
        stack.set_top(list);
    }
    2
}

/// Settings of a test, from a table of the program.
struct TestSettings(BTreeMap<String, SettingValue>);

enum SettingValue {
    Number(f64),
    Text(String),
    Truth(bool),
    Numbers(Vec<f64>),
}

impl TestSettings {
    fn read(stack: Stack, index: i32) -> TestSettings {
        let index = stack.absolute(index);
        let mut settings = BTreeMap::new();
        stack.push_nil();
        while stack.next(index) {
            let value = match stack.kind(-1) {
                LuaType::Number => stack.number(-1).map(SettingValue::Number),
                LuaType::String => stack.text(-1).map(SettingValue::Text),
                LuaType::Boolean => Some(SettingValue::Truth(stack.truth(-1))),
                LuaType::Table => {
                    let mut numbers = Vec::new();
                    for n in 1..=stack.raw_len(-1) as i32 {
                        stack.raw_get_index(-1, n);
                        numbers.extend(stack.number(-1));
                        stack.pop(1);
                    }
                    Some(SettingValue::Numbers(numbers))
                }
                _ => None,
            };
            if let (LuaType::String, Some(value)) = (stack.kind(-2), value)
                && let Some(name) = stack.text(-2)
            {
                settings.insert(name, value);
            }
            stack.pop(1);
        }
        TestSettings(settings)
    }

    fn text(&self, name: &str) -> Option<&str> {
        match self.0.get(name) {
            Some(SettingValue::Text(text)) => Some(text),
            _ => None,
        }
    }

    fn truth(&self, name: &str) -> bool {
        matches!(self.0.get(name), Some(SettingValue::Truth(true)))
    }

    /// Reads an optional number within a range.
    fn number(&self, name: &str, default: f64, range: std::ops::RangeInclusive<f64>) -> Result<f64, String> {
        match self.0.get(name) {
            None => Ok(default),
            Some(SettingValue::Number(number)) if range.contains(number) => Ok(*number),
            Some(_) => Err(format!("{name}: a number from {} to {} is needed", range.start(), range.end())),
        }
    }

    fn options(&self) -> Result<Options, String> {
        let name = self.text("workload").unwrap_or_default();
        let workload = Workload::named(name).ok_or_else(|| format!("workload: there is no `{name}`"))?;
        let basic = Options::new(workload);
        let size = |name: &str, default: usize| {
            self.number(name, default as f64, 1.0..=f64::from(1 << 30)).map(|size| size as usize)
        };
        let port = |name: &str, default: u16| {
            self.number(name, default.into(), 1.0..=65_535.0).map(|port| port as u16)
        };
        let seconds =
            |name: &str, default: f64| self.number(name, default, 0.0..=1e6).map(Duration::from_secs_f64);
        let client_timeout = seconds("patience", 30.0)?;
        Ok(Options {
            client: self.truth("client"),
            host: self.text("host").map(str::to_owned),
            local_host: self.text("local_host").map(str::to_owned),
            control_port: port("control_port", basic.control_port)?,
            port: port("port", basic.port)?,
            num_flows: size("flows", 1)?,
            num_threads: size("threads", 1)?,
            num_clients: size("clients", 1)?,
            test_length: self.number("length", 1.0, 1.0..=86_400.0)?.ceil() as u32,
            interval: seconds("interval", 1.0)?,
            family: match self.0.get("family") {
                Some(SettingValue::Number(4.0)) => Family::V4,
                Some(SettingValue::Number(6.0)) => Family::V6,
                _ => Family::Any,
            },
            magic: self.number("magic", 42.0, 0.0..=f64::from(u32::MAX))? as u32,
            max_pacing_rate: self.number("pacing", 0.0, 0.0..=1e12)? as u64,
            request_size: size("request_size", basic.request_size)?,
            response_size: size("response_size", basic.response_size)?,
            buffer_size: size("buffer_size", basic.buffer_size)?,
            percentiles: match self.0.get("percentiles") {
                Some(SettingValue::Numbers(list)) => list.clone(),
                _ => Vec::new(),
            },
            enable_read: self.truth("read"),
            enable_write: self.truth("write"),
            edge_trigger: self.truth("edge_trigger"),
            reuseport: self.truth("reuseport"),
            delay: seconds("delay", 0.0)?,
            client_timeout: (!client_timeout.is_zero()).then_some(client_timeout),
            ..basic
        })
    }
}

/// Whether a sandboxed instance may run this test now.
fn permitted(cx: &Ctx, account: &TrafficAccount, options: &Options) -> Result<(), String> {
    let InstanceMode::Sandboxed(sandbox) = cx.mode() else { return Ok(()) };
    if sandbox.traffic_threads == 0 {
        return Err(NOT_PERMITTED.to_owned());
    }
    let restricted = || guard::RESTRICTED.to_owned();
    if account.threads.get() + options.num_threads as u32 > sandbox.traffic_threads {
        cx.limit_met(
            "traffic_threads",
            sandbox.traffic_threads.into(),
            u64::from(account.threads.get()) + options.num_threads as u64,
        );
        return Err(restricted());
    }
    let open = cx.counters.tcp_sockets.get() + cx.counters.udp_sockets.get();
    if options.num_flows + open as usize + 1 > sandbox.max_sockets as usize {
        cx.limit_met(
            "max_sockets",
            sandbox.max_sockets.into(),
            options.num_flows as u64 + u64::from(open) + 1,
        );
        return Err(restricted());
    }
    if options.client {
        // The instance has already looked the name up.
        let host = options.host.as_deref().unwrap_or_default();
        let address: IpAddr = host.parse().map_err(|_| format!("host: `{host}` is no address"))?;
        guard::may_contact(cx, host)
            .and_then(|()| guard::may_reach(cx, address))
            .and_then(|()| guard::may_dial(cx, (address, options.control_port).into()))
            .and_then(|()| guard::may_dial(cx, (address, options.port).into()))
            .map_err(|_| restricted())?;
        let transport = if options.workload.is_udp() { Transport::Udp } else { Transport::Tcp };
        return check_destination(Transport::Tcp, (address, options.control_port).into())
            .and_then(|()| check_destination(transport, (address, options.port).into()))
            .map_err(|refused| refused.to_string());
    }
    let last = if options.workload.is_udp() && !options.reuseport {
        options.port.saturating_add(options.num_threads as u16 - 1)
    } else {
        options.port
    };
    for port in [options.control_port, options.port, last] {
        guard::may_bind(cx, port).map_err(|_| restricted())?;
    }
    Ok(())
}

/// Binds any address in place of the job's own, if the machine is behind address translation. The engine uses no driver.
fn drop_translated_host(cx: &Ctx, options: &mut Options) {
    if let InstanceMode::Sandboxed(sandbox) = cx.mode()
        && let Some(perimeter) = &sandbox.perimeter
    {
        let own = if options.client { &mut options.local_host } else { &mut options.host };
        own.take_if(|host| perimeter.is_translated(host));
    }
}

/// Makes a private run's server listen on loopback in place of a wildcard, as the driver would.
fn keep_to_loopback(cx: &Ctx, options: &mut Options) {
    let is_wildcard = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    if !options.client && options.host.as_deref().is_none_or(is_wildcard) && cx.driver().is_private() {
        options.host = Some(if options.family == Family::V6 { "::1" } else { "127.0.0.1" }.to_owned());
    }
}

/// Captures the hooks in the table at `index` for the workers.
fn hooks(stack: Stack, options: &Options) -> Result<Option<LuaHooks>, String> {
    if stack.kind(2) != LuaType::Table {
        return Ok(None);
    }
    let role = if options.client { "client" } else { "server" };
    let first = stack.top() + 1;
    let mut set = Vec::new();
    stack.reserve(20);
    for hook in Hook::ALL {
        stack.push_str(hook.name());
        stack.raw_get(2);
        match stack.kind(-1) {
            LuaType::Function => set.push(hook),
            LuaType::Nil => stack.pop(1),
            _ => return Err(format!("{role} hooks: {} is no function", hook.name())),
        }
    }
    let roots: Vec<i32> = (first..first + set.len() as i32).collect();
    let image = Image::capture(stack, &roots, 3, 4);
    let image = image.map_err(|text| format!("{role} hooks: {text}"))?;
    Ok(Some(LuaHooks::new(image, set, role, LuaAccess::Confined, options.num_threads)))
}

/// Runs the test in a worker of its own.
fn carry_out(options: &Options, hooks: Option<LuaHooks>, stop: &Stop) -> TestResult {
    let factory: &dyn HookFactory = match &hooks {
        Some(hooks) => hooks,
        None => &NoHooks,
    };
    let outcome: Outcome =
        crate::traffic::engine::run(options, factory, stop).map_err(|error| error.to_string())?;
    let mut figures = outcome.listing(options);
    figures.push(("sent_bytes".to_owned(), outcome.sent_bytes.to_string()));
    figures.push(("received_bytes".to_owned(), outcome.received_bytes.to_string()));
    Ok((figures, hooks.map_or_else(Vec::new, LuaHooks::gathered)))
}

native! {
    /// `engine() -> "native"`, or `"cooperative"` where time is virtual; nil where there is no grant.
    fn engine(cx, stack) {
        match cx.mode() {
            InstanceMode::Sandboxed(sandbox) if sandbox.traffic_threads == 0 => {
                stack.push_nil();
                stack.push_str(NOT_PERMITTED);
                return Ok(Return::Values(2));
            }
            _ => {}
        }
        let is_virtual = cx.driver().is_virtual();
        stack.push_str(if is_virtual { "cooperative" } else { "native" });
        Ok(Return::Values(1))
    }

    /// `syscalls(table) -> names`: adds the functions for hooks to the table, and returns their names.
    fn syscalls(cx, stack) {
        stack.check_table(1)?;
        push_names(stack, 1).map_err(NativeError::Message)?;
        Ok(Return::Values(1))
    }

    /// `test(settings, hooks, names, wrappers) -> figures, collected, met`: runs one test while the thread
    /// waits. Returns nil and a reason on failure.
    fn test(cx, stack) {
        stack.check_table(1)?;
        stack.set_top(4);
        if stack.kind(2) == LuaType::Table {
            stack.check_table(3)?;
            stack.check_table(4)?;
        }
        let refuse = |text: &str| {
            stack.push_nil();
            stack.push_str(text);
            Ok(Return::Values(2))
        };
        let mut options = match TestSettings::read(stack, 1).options() {
            Ok(options) => options,
            Err(text) => return refuse(&text),
        };
        let account = cx.extension::<TrafficAccount>();
        if let Err(text) = permitted(cx, &account, &options) {
            return refuse(&text);
        }
        drop_translated_host(cx, &mut options);
        keep_to_loopback(cx, &mut options);
        options.allowance = account.allowance(cx);
        let hooks = match hooks(stack, &options) {
            Ok(hooks) => hooks,
            Err(text) => return refuse(&text),
        };
        if hooks.is_some() {
            // Wrappers that the hooks use, for the caller to fill.
            stack.push_str("met");
            stack.push_value(-2);
            stack.raw_set(4);
        }
        let thread = cx.waiter()?;
        let stop = match Stop::new() {
            Ok(stop) => stop,
            Err(error) => return refuse(&error.to_string()),
        };
        let ended: Arc<Mutex<Option<TestResult>>> = Arc::default();
        let threads = options.num_threads as u32;
        let work = {
            let (stop, ended) = (stop.clone(), ended.clone());
            move || {
                let result = carry_out(&options, hooks, &stop);
                *ended.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
            }
        };
        let done: Rc<TrafficAccount> = account.clone();
        let started = cx.run_blocking(work, move |cx| {
            done.threads.set(done.threads.get() - threads);
            done.count_bytes(cx);
            cx.poll_request(thread);
        });
        match started {
            Err(error) if error.kind() == std::io::ErrorKind::Unsupported => {
                return refuse("a test would bypass the topology, faults or rates of this run: use `splay sim`");
            }
            Err(error) => return refuse(&error.to_string()),
            Ok(()) => {}
        }
        account.threads.set(account.threads.get() + threads);
        cx.suspend(Box::new(TestRequest { stop, ended }), None)
    }
}
