//! Runs one handler: a script in a fresh Lua 5.3 state, one of its functions, one transaction on one object.
//! The result is a number, as for a RADOS client.
//!
//! A string or a float counts as a result if it is a whole number. In a simulation, `max_seconds` is at least
//! 60 s of real time.
//!
//! N. Watkins's description of 2013 differs from Ceph in some points. `create(true)` of an existing object
//! fails with EEXIST; the description says ENOENT, which its code never returned. `pcall` returns the number
//! before the message, and a handler sees its own writes, because the description's examples need both.

use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::collections::BTreeSet;
use std::ffi::CString;
use std::ptr;

use splay_lua53::sandbox::{Budget, Spent, abandon};
use splay_lua53::{Bytecode, REGISTRY, Sandbox, Stack};
use splay_runtime::vm::{LuaType, NativeError};

use super::{bufferlist, objclass};
use crate::objstore::objects::{Errno, PreparedTransaction, Transaction};

/// Bytes that a logged line costs besides its text.
const LINE_BYTES: usize = 32;

thread_local! {
    /// State in which the handlers of this worker's instances run, one after the other.
    static SANDBOX: RefCell<Sandbox> = const { RefCell::new(Sandbox::new(objclass::add)) };
    /// The [`HandlerRun`] that is using it.
    static RUNNING: Cell<*const ()> = const { Cell::new(ptr::null()) };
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
    compiled: OnceCell<Result<Bytecode, String>>,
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

    /// Compiles the script in a run of its own, so a handler can't notice whether it was already compiled. An exhausted
    /// budget isn't the script's fault, and isn't remembered.
    pub fn compile(&self, budget: Budget) -> Result<&Result<Bytecode, String>, Spent> {
        if let Some(compiled) = self.compiled.get() {
            return Ok(compiled);
        }
        let source = splay_compat::prepare(&self.source);
        let compiled = SANDBOX
            .with_borrow_mut(|sandbox| sandbox.run(budget, |stack| stack.compile(&source, &self.name)))?;
        Ok(self.compiled.get_or_init(|| compiled.flatten()))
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

/// A handler's return value, or its error.
type Answer = Result<i32, (Errno, String)>;

/// One run, as the handler's native functions see it.
pub(super) struct HandlerRun<'a> {
    transaction: RefCell<Transaction<'a>>,
    log: RefCell<(Vec<LogLine>, usize)>,
    memory_bytes: usize,
    /// The number of the store's error that is being raised.
    errno: Cell<Option<Errno>>,
    /// The levels at which [`super::names`] has logged a line.
    pub(super) spelling_levels: RefCell<BTreeSet<i64>>,
}

/// Returns the run that called a native function.
pub(super) fn running<'a>(_: Stack<'a>) -> &'a HandlerRun<'a> {
    // SAFETY: `run` keeps the pointer valid for as long as a script can call native functions.
    unsafe { RUNNING.get().cast::<HandlerRun<'a>>().as_ref() }.expect("a handler is running")
}

impl<'a> HandlerRun<'a> {
    pub(super) fn transaction(&self) -> Result<RefMut<'_, Transaction<'a>>, NativeError> {
        self.transaction
            .try_borrow_mut()
            .map_err(|_| "a finalizer used the object during another operation".into())
    }

    /// Stops the handler if it needs more than its limit outside the Lua state.
    pub(super) fn check_memory(&self, bytes: usize) {
        if bytes > self.memory_bytes {
            abandon(Spent::Memory);
        }
    }

    /// Keeps a line, whose bytes count against the handler's memory.
    pub(super) fn log(&self, line: LogLine) {
        let (lines, bytes) = &mut *self.log.borrow_mut();
        *bytes += line.text.len() + LINE_BYTES;
        self.check_memory(*bytes);
        lines.push(line);
    }

    /// Raises an error with a number, which `pcall` returns as its second result.
    pub(super) fn numbered_error(&self, stack: Stack, errno: Errno, message: &str) -> NativeError {
        stack.push_str(message);
        self.errno.set(Some(errno));
        NativeError::OnStack
    }

    /// Returns the number of the error that was just caught, if it has one.
    pub(super) fn take_numbered_error(&self) -> Option<Errno> {
        self.errno.take()
    }
}

/// Converts the last of `count` results to a C `int`.
fn returned(stack: Stack, count: i32) -> Answer {
    if count == 0 {
        return Ok(0);
    }
    match stack.integer(-1) {
        Some(value) => Ok(value as i32),
        None => Err((Errno::EIO, format!("handler returned a {} that is no integer", stack.type_name(-1)))),
    }
}

/// Pushes the handler, above some other values.
fn find_handler(stack: Stack, call: HandlerCall<'_>) -> Result<(), (Errno, String)> {
    stack.push_globals();
    stack.push_bytes(call.handler);
    stack.raw_get(-2);
    if stack.kind(-1) != LuaType::Function {
        return Err((Errno::EOPNOTSUPP, format!("no function `{}`", String::from_utf8_lossy(call.handler))));
    }
    stack.field(REGISTRY, objclass::REGISTERED);
    stack.push_value(-2);
    stack.raw_get(-2);
    if !stack.truth(-1) {
        return Err((call.unregistered, "Handler is not registered".to_owned()));
    }
    stack.pop(2);
    Ok(())
}

fn call_handler(stack: Stack, script: &Bytecode, call: HandlerCall<'_>, output: &mut Vec<u8>) -> Answer {
    if stack.load_bytecode(script).is_err() || !stack.protected_call(0) {
        return Err((Errno::EIO, stack.error_message()));
    }
    if call.handler.is_empty() {
        return Ok(0);
    }
    // The output stays at index 1.
    stack.set_top(0);
    bufferlist::push(stack, &[], &[]);
    find_handler(stack, call)?;
    let base = stack.top() - 1;
    bufferlist::push(stack, call.input, &[]);
    stack.push_value(1);
    let answer = if stack.protected_call(2) {
        returned(stack, stack.top() - base)
    } else {
        Err((running(stack).take_numbered_error().unwrap_or(Errno::EIO), stack.error_message()))
    };
    stack.set_top(1);
    *output = bufferlist::check_bytes(stack, 1).unwrap_or_default().to_vec();
    answer
}

/// Runs a handler on the object of a transaction.
pub fn run(transaction: Transaction<'_>, call: HandlerCall<'_>, budget: Budget) -> HandlerOutcome {
    let run = HandlerRun {
        transaction: RefCell::new(transaction),
        log: RefCell::default(),
        memory_bytes: budget.memory_bytes,
        errno: Cell::new(None),
        spelling_levels: RefCell::default(),
    };
    let mut output = Vec::new();
    RUNNING.set((&raw const run).cast());
    let ended = call.script.compile(budget).and_then(|compiled| match compiled {
        Ok(script) => SANDBOX.with_borrow_mut(|sandbox| {
            sandbox.run(budget, |stack| call_handler(stack, script, call, &mut output))
        }),
        Err(message) => Ok(Err(message.clone())),
    });
    RUNNING.set(ptr::null());
    let answer = match ended {
        Ok(Ok(answer)) => answer,
        Ok(Err(message)) => Err((Errno::EIO, message)),
        Err(spent @ Spent::Memory) => Err((Errno::ENOMEM, spent.text().to_owned())),
        Err(spent) => Err((Errno::ETIME, spent.text().to_owned())),
    };
    let (ret, error) = match answer {
        Ok(ret) => (ret, None),
        Err((errno, message)) => (-errno.0, Some(message)),
    };
    let draft = if ret < 0 { None } else { run.transaction.into_inner().finish() };
    HandlerOutcome { ret, output, log: run.log.into_inner().0, error, draft }
}
