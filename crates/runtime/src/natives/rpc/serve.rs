//! The server's side that rpc, urpc and rpcq share: from a received call to the encoded results.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use super::call::port_at;
use super::caller::Origin;
use super::link::check_length;
use super::outsider::{self, Denial};
use super::{link, spans, unanswered};
use crate::codec::benc;
use crate::native;
use crate::vm::{
    Ctx, GLOBALS, LuaType, NativeResult, Return, Stack, ThreadEnd, ThreadOutcome, add, push_text,
};

/// Connections accepted in one go.
pub const ACCEPT_BURST: usize = 64;
/// Listen backlog unless the program names one: connections are accepted at once, so this only
/// has to outlast one turn of the worker (the system's own limit applies).
const DEFAULT_BACKLOG: f64 = 4096.0;

/// Where a server listens, and its limits, which datagrams do not have.
pub struct Listen {
    /// The address to bind.
    pub address: SocketAddr,
    /// Most connections that are served at the same time.
    pub max: usize,
    /// Connections that may wait to be accepted.
    pub backlog: u32,
}

/// A way to receive calls.
pub trait Serve: 'static {
    /// Opens a server. The error is the text that the program gets.
    fn start(self: Rc<Self>, cx: &Ctx, listen: &Listen) -> Result<(), String>;
    /// Closes the server of a port, if there is one.
    fn stop(&self, cx: &Ctx, port: u16);
}

/// `server(port or node[, max[, backlog]]) -> true` or `nil, error`
pub fn start<S: Serve>(carrier: Rc<S>, cx: &Ctx, stack: Stack) -> NativeResult {
    let started = link::listen_address(stack, 1).and_then(|(address, port)| {
        let max = stack.number(2).filter(|max| *max >= 1.0).map_or(usize::MAX, |max| max as usize);
        let backlog = stack.number(3).unwrap_or(DEFAULT_BACKLOG).clamp(1.0, 65_535.0) as u32;
        carrier.start(cx, &Listen { address: SocketAddr::new(address, port), max, backlog })
    });
    if let Err(error) = started {
        return link::nil_error(stack, &error);
    }
    stack.push_bool(true);
    Ok(Return::Values(1))
}

/// The port of a `port or node` argument.
pub fn port_of(stack: Stack, index: i32) -> Option<u16> {
    if !stack.has_node_fields(index) {
        return port_at(stack, index);
    }
    stack.field(index, c"port");
    let port = port_at(stack, -1);
    stack.pop(1);
    port
}

/// Result of accepting a call: an immediate answer, or a started thread.
pub enum Served {
    /// Encoded results.
    Results(Vec<u8>),
    /// Text for the caller.
    Error(String),
    /// A thread runs it; its [`ThreadEnd`] has the outcome.
    Running,
}

/// Globals that no remote caller may reach: they load code, or touch files and processes.
const CLOSED: [&[u8]; 14] = [
    b"io",
    b"debug",
    b"package",
    b"ffi",
    b"jit",
    b"load",
    b"loadstring",
    b"loadfile",
    b"dofile",
    b"require",
    b"module",
    b"setfenv",
    b"getfenv",
    b"_G",
];

/// Functions of `os` that remote callers may not reach.
const CLOSED_OS: [&[u8]; 6] = [b"execute", b"remove", b"rename", b"tmpname", b"getenv", b"setlocale"];

/// The one global that remote callers reach, where a program has said so.
#[derive(Default)]
struct Offered(RefCell<Option<Vec<u8>>>);

native! {
    /// `offer(name)`: remote callers reach this global and nothing else.
    pub(super) fn offer(cx, stack) {
        *cx.extension::<Offered>().0.borrow_mut() = Some(stack.check_bytes(1)?.to_vec());
        Ok(Return::Values(0))
    }
}

/// One step of a remote name.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Step<'a> {
    Name(&'a [u8]),
    Index(f64),
}

impl Step<'_> {
    #[inline]
    pub fn push(&self, stack: Stack) {
        match self {
            Step::Name(name) => push_text(stack, name),
            Step::Index(number) => stack.push_number(*number),
        }
    }
}

/// Splits a remote name: `a.b['c'][2]`. `None`: it is not a path.
fn steps(name: &[u8]) -> Option<Vec<Step<'_>>> {
    let mut found = Vec::with_capacity(2);
    let mut rest = name.trim_ascii();
    loop {
        let length = identifier_length(rest);
        if length == 0 {
            return None;
        }
        found.push(Step::Name(&rest[..length]));
        rest = &rest[length..];
        while rest.first() == Some(&b'[') {
            let end = rest.iter().position(|byte| *byte == b']')?;
            let inside = rest[1..end].trim_ascii();
            let quote = *inside.first()?;
            if quote == b'\'' || quote == b'"' {
                let text = inside.get(1..)?.strip_suffix(&[quote])?;
                if text.contains(&b'\\') {
                    return None;
                }
                found.push(Step::Name(text));
            } else {
                found.push(Step::Index(std::str::from_utf8(inside).ok()?.parse().ok()?));
            }
            rest = &rest[end + 1..];
        }
        match rest.split_first() {
            None => return Some(found),
            Some((b'.', after)) => rest = after,
            Some(_) => return None,
        }
    }
}

fn identifier_length(text: &[u8]) -> usize {
    match text.first() {
        Some(byte) if byte.is_ascii_alphabetic() || *byte == b'_' => {
            text.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count()
        }
        _ => 0,
    }
}

fn closed(steps: &[Step<'_>]) -> bool {
    match steps {
        [Step::Name(b"os"), Step::Name(function), ..] => CLOSED_OS.contains(function),
        [Step::Name(root), ..] => CLOSED.contains(root),
        _ => false,
    }
}

/// Pushes what a remote name stands for (nil if nothing).
pub(super) fn push_named(
    stack: Stack,
    name: &[u8],
    offered: Option<&[u8]>,
    origin: Origin,
) -> Result<(), String> {
    let plain = !name.is_empty() && identifier_length(name) == name.len();
    if !plain && let (layer, [b':', function @ ..]) = name.split_at(identifier_length(name)) {
        stack.context().push_served(stack, layer);
        if stack.kind(-1) != LuaType::Table || offered.is_some() || origin == Origin::Outsider {
            return Err(format!("no layer serves {}", name.escape_ascii()));
        }
        push_text(stack, function);
        stack.raw_get(-2);
        stack.replace(-2);
        return Ok(());
    }
    let single = [Step::Name(name)];
    let path;
    let steps = if plain {
        &single[..]
    } else {
        path = steps(name)
            .ok_or_else(|| format!("not a name of a function or variable: {}", name.escape_ascii()))?;
        &path[..]
    };
    let withheld = offered.is_some_and(|only| steps.first() != Some(&Step::Name(only)));
    let not_available = || format!("not available to remote callers: {}", name.escape_ascii());
    if withheld || closed(steps) {
        return Err(not_available());
    }
    if origin == Origin::Outsider {
        return outsider::push_own(stack.context(), stack, steps).map_err(|denial| match denial {
            Denial::Withheld => not_available(),
            Denial::Failed(error) => error,
        });
    }
    push_path(stack, steps)?;
    // A table that the instance borrows has only some fields.
    if plain && stack.kind(-1) == LuaType::Table {
        stack.pop(1);
        stack.context().own_global(stack, name);
        push_path(stack, steps)?;
    }
    Ok(())
}

fn push_path(stack: Stack, steps: &[Step<'_>]) -> Result<(), String> {
    stack.push_value(GLOBALS);
    for step in steps {
        if stack.kind(-1) != LuaType::Table {
            stack.pop(1);
            stack.push_nil();
            return Ok(());
        }
        step.push(stack);
        stack.raw_get(-2);
        if stack.is_nil(-1) && stack.metatable(-2) {
            stack.pop(2);
            step.push(stack);
            get_protected(stack)?;
        }
        stack.remove(-2);
    }
    Ok(())
}

unsafe extern "C-unwind" fn get(state: crate::vm::State) -> std::ffi::c_int {
    // SAFETY: called by `get_protected` with a table and a key.
    unsafe { Stack::from_raw(state) }.get(1);
    1
}

/// Replaces the key on top by `table[key]` (table below it), metamethods included.
pub(super) fn get_protected(stack: Stack) -> Result<(), String> {
    stack.push_native(get);
    stack.push_value(-3);
    stack.push_value(-3);
    let found = stack.protected_call(2, 1, 0);
    let error = (!found).then(|| stack.text(-1).unwrap_or_default());
    stack.remove(-2);
    error.map_or(Ok(()), Err)
}

/// Serves an encoded call: a name, or a list of a name and arguments. `from` is asked where calls are
/// traced.
pub(super) fn serve(
    cx: &Ctx,
    call: &[u8],
    origin: Origin,
    from: impl FnOnce() -> Option<IpAddr>,
    end: impl FnOnce() -> Box<dyn ThreadEnd>,
) -> Served {
    let span = spans::taken(cx, from, call);
    let end = || spans::with_end(end(), span);
    let mut served = Served::Error("corrupted call".to_owned());
    add(&cx.tasks().calls_served, 1);
    let offered = cx.existing_extension::<Offered>().and_then(|offered| offered.0.borrow().clone());
    let started = cx.run_native(end, |stack| match prepare(stack, call, offered.as_deref(), origin) {
        Ok(Prepared::Run(arguments)) => Some(arguments),
        Ok(Prepared::Value(results)) => {
            served = Served::Results(results);
            None
        }
        Err(error) => {
            served = Served::Error(error);
            None
        }
    });
    if started.is_some() {
        if cx.has_ended_program() {
            unanswered::exit_in(cx, call);
        }
        return Served::Running;
    }
    spans::served(cx, span, if let Served::Error(error) = &served { Some(error) } else { None });
    served
}

enum Prepared {
    Run(i32),
    Value(Vec<u8>),
}

fn prepare(stack: Stack, call: &[u8], offered: Option<&[u8]>, origin: Origin) -> Result<Prepared, String> {
    let values = match call.first() {
        Some(b'l' | b'd') => benc::decode_list_values(stack, call).map_err(|error| error.to_string())?.1,
        _ => {
            benc::decode(stack, call).map_err(|error| error.to_string())?;
            1
        }
    };
    let name = stack.bytes(1).ok_or("call without a function name")?;
    let pushed = push_named(stack, &name, offered, origin);
    let is_function = pushed.is_ok() && stack.kind(-1) == LuaType::Function;
    // A layer may not have started yet, and a path without arguments reads a table, which needn't have that key.
    let length = identifier_length(&name);
    let is_global = length == name.len() || name[length] != b':' && (is_function || values > 1);
    if is_global && origin != Origin::Outsider {
        let is_found = is_function || pushed.is_ok() && values == 1 && !stack.is_nil(-1);
        unanswered::look_up(stack.context(), &name, is_found);
    }
    pushed?;
    if is_function {
        stack.insert(1);
        stack.remove(2);
        return Ok(Prepared::Run(values - 1));
    }
    if values > 1 {
        return Err(format!("calling a variable with parameters: {}", name.escape_ascii()));
    }
    let mut results = Vec::new();
    let top = stack.top();
    let last = if stack.is_nil(top) { top - 1 } else { top };
    benc::encode_range(stack, top, last, &mut results).map_err(|error| error.to_string())?;
    check_length("reply", results.len())?;
    Ok(Prepared::Value(results))
}

/// Appends the encoded results of a thread that has ended, or fails with the text for its caller
/// (and appends nothing).
pub fn outcome(outcome: &ThreadOutcome<'_>, out: &mut Vec<u8>) -> Result<(), String> {
    match outcome {
        ThreadOutcome::Returned(stack, count) => {
            let (top, start) = (stack.top(), out.len());
            benc::encode_range(*stack, top - count + 1, top, out).map_err(|error| error.to_string())?;
            check_length("reply", out.len() - start).inspect_err(|_| out.truncate(start))
        }
        ThreadOutcome::Error(message) => Err((*message).to_owned()),
        ThreadOutcome::Killed => Err("killed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_paths_and_nothing_else() {
        let name = |text: &'static str| Step::Name(text.as_bytes());
        assert_eq!(steps(b"f"), Some(vec![name("f")]));
        assert_eq!(
            steps(b"a.b['c'][2].d"),
            Some(vec![name("a"), name("b"), name("c"), Step::Index(2.0), name("d")])
        );
        assert_eq!(steps(b"a[\"x y\"]"), Some(vec![name("a"), name("x y")]));
        for bad in ["", "1+2", "f()", "os.exit()", "a.", ".a", "a[", "a['x\\n']", "a..b", "a b", "a[f]"] {
            assert_eq!(steps(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn dangerous_globals_are_closed() {
        for bad in ["io.open", "os.execute", "loadstring", "debug.getinfo", "_G['io']"] {
            assert!(closed(&steps(bad.as_bytes()).expect("a path")), "{bad}");
        }
        for good in ["os.time", "os.exit", "f", "t.io"] {
            assert!(!closed(&steps(good.as_bytes()).expect("a path")), "{good}");
        }
    }
}
