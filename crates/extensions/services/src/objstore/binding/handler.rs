//! Runs one handler: a script in a fresh nested state, one of its functions, one transaction on one object.
//! The result is a number, as for a RADOS client.
//!
//! A string or a float counts as a result if it is a whole number. In a simulation, `max_seconds` is at least
//! 60 s of real time.
//!
//! N. Watkins's description of 2013 differs from Ceph in some points. `create(true)` of an existing object
//! fails with EEXIST; the description says ENOENT, which its code never returned. `pcall` returns the number
//! before the message, and a handler sees its own writes, because the description's examples need both.

use std::cell::{OnceCell, RefCell, RefMut};
use std::ffi::{CString, c_int};
use std::time::Instant;

use mlua::ffi;
use splay_runtime::vm::{
    BYTECODE, GLOBALS, LuaType, NativeError, NativeResult, REGISTRY, Return, Stack, State, compile,
};

use super::{bufferlist, objclass};
use crate::objstore::nested::{
    Budget, Chunk, Meter, NestedState, Number, Spent, enter_nested, instantiate, unbox,
};
use crate::objstore::objects::{Errno, PreparedTransaction, Transaction};

/// Bytes that a logged line costs besides its text.
const LINE_BYTES: usize = 32;

thread_local! {
    /// State in which the handlers of this worker's instances run, one after the other.
    static SANDBOX: RefCell<Option<NestedState>> = const { RefCell::new(None) };
}

/// A line that a handler logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// 0 is the most important level; 10 is the default.
    pub level: i64,
    pub text: Vec<u8>,
}

/// A script, compiled when it is first run.
#[derive(Debug)]
pub struct Script {
    /// Name in messages.
    name: CString,
    source: Vec<u8>,
    /// The compiled script, or the compiler's error.
    compiled: OnceCell<Result<CompiledScript, String>>,
}

#[derive(Debug)]
struct CompiledScript {
    bytecode: Vec<u8>,
    /// See [`Chunk::takes_operators`].
    takes_operators: bool,
}

impl Script {
    pub fn new(name: &str, source: &[u8]) -> Script {
        let name = CString::new(format!("={}", name.replace('\0', ""))).expect("without zero bytes");
        Script { name, source: source.to_vec(), compiled: OnceCell::new() }
    }

    /// Approximate size in bytes.
    pub fn weight(&self) -> usize {
        2 * self.source.len() + 256
    }

    fn compile(&self, stack: Stack) -> Result<CompiledScript, String> {
        if self.source.first() == Some(&BYTECODE) {
            return Err("bytecode is no script".to_owned());
        }
        let chunk = Chunk::new(&self.source);
        let bytecode = compile(stack, &self.name.to_string_lossy(), &chunk.text)?;
        Ok(CompiledScript { bytecode, takes_operators: chunk.takes_operators })
    }
}

/// Handler to run, and the error for a function that is not one.
#[derive(Debug, Clone, Copy)]
pub struct HandlerCall<'a> {
    pub script: &'a Script,
    /// Name of a global function of the script; empty: run the script alone.
    pub handler: &'a [u8],
    pub input: &'a [u8],
    /// Error for a function that is not registered.
    pub unregistered: Errno,
}

#[derive(Debug, Clone, Copy)]
pub struct HandlerLimits {
    /// Steps of work (see [`crate::objstore::nested`]).
    pub steps: u64,
    pub memory_bytes: usize,
    /// Time at which the handler is cut in any case.
    pub deadline: Option<Instant>,
}

/// Result of a handler.
#[derive(Debug, Default)]
pub struct HandlerOutcome {
    /// 0 or the handler's own result. A negative number is an error, and the object is unchanged.
    pub ret: i32,
    pub output: Vec<u8>,
    pub log: Vec<LogLine>,
    /// Message, if it failed by an error.
    pub error: Option<String>,
    /// Changes to commit.
    pub draft: Option<PreparedTransaction>,
}

/// One run, as the natives of the nested state see it.
pub(super) struct HandlerRun<'a> {
    call: HandlerCall<'a>,
    transaction: RefCell<Transaction<'a>>,
    log: RefCell<(Vec<LogLine>, usize)>,
    answer: RefCell<HandlerAnswer>,
}

/// Result that the entry function stores.
#[derive(Default)]
struct HandlerAnswer {
    ret: Option<Result<i32, (Errno, String)>>,
    output: Vec<u8>,
}

impl<'a> HandlerRun<'a> {
    pub(super) fn transaction(&self) -> RefMut<'_, Transaction<'a>> {
        self.transaction.borrow_mut()
    }

    /// Keeps a line, whose bytes count against the handler's memory.
    pub(super) fn log(&self, meter: &Meter, line: LogLine) -> Result<(), NativeError> {
        let (lines, bytes) = &mut *self.log.borrow_mut();
        *bytes += line.text.len() + LINE_BYTES;
        if *bytes > meter.memory_bytes() {
            return Err(meter.out_of_memory());
        }
        lines.push(line);
        Ok(())
    }

    fn answer(&self, ret: Result<i32, (Errno, String)>) {
        self.answer.borrow_mut().ret = Some(ret);
    }
}

/// `print` of a handler: a line of its log.
fn print(meter: &Meter, line: &[u8]) {
    // SAFETY: handlers run for a `HandlerRun` alone.
    let run = unsafe { meter.host::<HandlerRun<'_>>() };
    // If there is no memory for it, the next instruction fails.
    let _ = run.log(meter, LogLine { level: 10, text: line.to_vec() });
}

/// Answer for a handler that raised an error: the number of the failed call, or `EIO`.
fn raised(meter: &Meter, stack: Stack) -> (Errno, String) {
    match meter.take_numbered_error() {
        Some(numbered_error) => (Errno(numbered_error.number), numbered_error.message),
        None => {
            unbox(stack, -1);
            let kind = stack.type_name(-1);
            let text = stack.text(-1);
            (Errno::EIO, text.unwrap_or_else(|| format!("(error object is a {kind} value)")))
        }
    }
}

/// Converts the last of `count` results to a C `int`.
fn returned(stack: Stack, count: i32) -> Result<i32, (Errno, String)> {
    if count == 0 {
        return Ok(0);
    }
    match Number::parsed_at(stack, -1).and_then(Number::integer) {
        Some(value) => Ok(value as i32),
        None => Err((Errno::EIO, format!("handler returned a {} that is no integer", stack.type_name(-1)))),
    }
}

fn body(meter: &Meter, stack: Stack) -> NativeResult {
    // SAFETY: handlers run for a `HandlerRun` alone.
    let run = unsafe { meter.host::<HandlerRun<'_>>() };
    let call = run.call;
    stack.set_top(0);
    let script = match call.script.compiled.get() {
        Some(Ok(script)) => script,
        Some(Err(message)) => {
            run.answer(Err((Errno::EIO, message.clone())));
            return Ok(Return::Values(0));
        }
        // The handler's limits were too low to compile the script.
        None => return Ok(Return::Values(0)),
    };
    if !stack.load(&script.bytecode, &call.script.name) || (script.takes_operators && !instantiate(stack)) {
        run.answer(Err((Errno::EIO, stack.text(-1).unwrap_or_default())));
        return Ok(Return::Values(0));
    }
    if !stack.protected_call(0, 0, 0) {
        let (_, message) = raised(meter, stack);
        run.answer(Err((Errno::EIO, message)));
        return Ok(Return::Values(0));
    }
    if call.handler.is_empty() {
        run.answer(Ok(0));
        return Ok(Return::Values(0));
    }
    stack.field(REGISTRY, objclass::REGISTERED);
    stack.push_bytes(call.handler);
    stack.raw_get(GLOBALS);
    if stack.kind(-1) != LuaType::Function {
        let name = String::from_utf8_lossy(call.handler);
        run.answer(Err((Errno::EOPNOTSUPP, format!("no function `{name}`"))));
        return Ok(Return::Values(0));
    }
    stack.push_value(-1);
    stack.raw_get(-3);
    if !stack.truth(-1) {
        run.answer(Err((call.unregistered, "Handler is not registered".to_owned())));
        return Ok(Return::Values(0));
    }
    stack.set_top(2);
    bufferlist::push(meter, stack, call.input, &[])?;
    bufferlist::push(meter, stack, &[], &[])?;
    // 1: registered functions, 2: output, then the handler.
    stack.push_value(-1);
    stack.replace(1);
    let base = stack.top() - 3;
    let worked = stack.protected_call(2, ffi::LUA_MULTRET, 0);
    let ret = if worked { returned(stack, stack.top() - base) } else { Err(raised(meter, stack)) };
    run.answer.borrow_mut().output = bufferlist::bytes(stack, 1).unwrap_or_default().to_vec();
    run.answer(ret);
    Ok(Return::Values(0))
}

/// Compiles the script of a run, in a run of its own. A handler cannot notice whether its script was already
/// compiled, not even by the addresses that it sees.
fn prepare(meter: &Meter, stack: Stack) -> NativeResult {
    // SAFETY: handlers run for a `HandlerRun` alone.
    let script = unsafe { meter.host::<HandlerRun<'_>>() }.call.script;
    let compiled = script.compile(stack);
    // A lack of memory or time is not a fault of the script.
    meter.check()?;
    script.compiled.get_or_init(|| compiled);
    Ok(Return::Values(0))
}

unsafe extern "C-unwind" fn prepare_entry(state: State) -> c_int {
    // SAFETY: called protected by the sandbox, in a nested state.
    unsafe { enter_nested(state, prepare) }
}

unsafe extern "C-unwind" fn entry(state: State) -> c_int {
    // SAFETY: called protected by the sandbox, in a nested state.
    unsafe { enter_nested(state, body) }
}

/// Runs a handler on the object of a transaction. Fails if there is no state to run it in.
pub fn run(
    transaction: Transaction<'_>,
    call: HandlerCall<'_>,
    limits: HandlerLimits,
) -> Result<HandlerOutcome, String> {
    let budget = Budget { steps: limits.steps, memory_bytes: limits.memory_bytes, deadline: limits.deadline };
    let run = HandlerRun {
        call,
        transaction: RefCell::new(transaction),
        log: RefCell::default(),
        answer: RefCell::default(),
    };
    let ended = SANDBOX.with_borrow_mut(|sandbox| {
        let sandbox = match sandbox {
            Some(sandbox) => sandbox,
            None => sandbox.insert(NestedState::open(objclass::add)?),
        };
        if call.script.compiled.get().is_none()
            && let Err(spent) = sandbox.run(budget, &run, print, prepare_entry)
        {
            return Ok(Err(spent));
        }
        Ok::<_, String>(sandbox.run(budget, &run, print, entry))
    })?;
    let HandlerAnswer { ret, output } = run.answer.into_inner();
    let ret = match (ended, ret) {
        (Err(spent), _) => {
            let errno = if spent == Spent::Memory { Errno::ENOMEM } else { Errno::ETIME };
            Err((errno, spent.text().to_owned()))
        }
        (Ok(()), ret) => ret.unwrap_or_else(|| Err((Errno::EFAULT, "the handler broke down".to_owned()))),
    };
    let (ret, error) = match ret {
        Ok(ret) => (ret, None),
        Err((errno, message)) => (-errno.0, Some(message)),
    };
    let draft = if ret < 0 { None } else { run.transaction.into_inner().finish() };
    Ok(HandlerOutcome { ret, output, log: run.log.into_inner().0, error, draft })
}
