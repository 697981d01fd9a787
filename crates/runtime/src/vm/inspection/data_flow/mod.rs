//! Follows the data of a simulated program: for each message or timer that an instance handles, the earlier ones whose
//! writes it has read. A hook sees each instruction, and changes nothing in the Lua state, so the run stays the same.
//! It is many times slower, and serves to explain one short run.

mod effects;
mod memory;
mod source;
mod texts;
mod variables;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicPtr, Ordering};
use std::time::Duration;

use mlua::ffi;
use rustc_hash::FxHashMap;
use splay_drivers::driver::Cause;
use splay_history::{Phase, show};
use splay_scheduler::threads::ThreadId;

use crate::host::InstanceNumber;
use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::Frame;
use crate::vm::raw::stack::State;
pub use effects::{Effect, EffectKind};
use memory::{Code, Memory};
pub use source::SourceLine;

unsafe extern "C" {
    /// See `instruction_hook.h` of `splay-luajit`.
    pub(in crate::vm) safe static splay_instruction_hook: AtomicPtr<()>;
}

/// A longer run is followed only this far, which takes about ten seconds.
const MAX_INSTRUCTIONS: u32 = 200_000_000;

/// An activation keeps the reads of the latest writes, up to this number.
const MAX_READS: usize = 64;

/// The reason why code runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// A message or a timer.
    Step(Cause),
    /// The start of the instance; true: it has run before.
    Start(bool),
    /// The host calls one function outside any thread, such as a condition of `splay.check`.
    Check,
}

/// All code that an instance runs for one trigger, also in threads that it wakes.
#[derive(Debug, Clone)]
pub struct Activation {
    pub instance: InstanceNumber,
    /// Its beginning, since 1970.
    pub at: Duration,
    /// Later times at which it has run, after work of `cpu.spend`.
    pub continued: Vec<Duration>,
    pub trigger: Trigger,
    /// The writes of other activations that it has read, in the order of reading.
    pub reads: Vec<Read>,
    /// It begins where this call has ended without an answer. The trigger is then that of the code before.
    pub failed_call: Option<FailedCall>,
    /// The last line of the program that it has run.
    pub last_line: Option<SourceLine>,
}

/// A remote call.
#[derive(Debug, Clone)]
pub struct Call {
    /// The point at which the program has made it.
    pub point: Point,
    pub to: Option<SocketAddr>,
    /// The function and its arguments, as a list in bencode; empty: a ping.
    pub encoded: Vec<u8>,
}

#[derive(Debug, Clone)]
pub struct FailedCall {
    pub call: Call,
    pub error: String,
    /// See [`instructions`].
    pub instruction: u32,
}

impl Activation {
    pub fn new(instance: InstanceNumber, at: Duration, trigger: Trigger) -> Activation {
        Activation {
            instance,
            at,
            continued: Vec::new(),
            trigger,
            reads: Vec::new(),
            failed_call: None,
            last_line: None,
        }
    }

    fn continue_at(&mut self, now: Duration) {
        if now > *self.continued.last().unwrap_or(&self.at) {
            self.continued.push(now);
        }
    }

    /// The last time up to `until` at which it has run.
    pub fn last_run(&self, until: Duration) -> Option<Duration> {
        std::iter::once(&self.at).chain(&self.continued).copied().rfind(|at| *at <= until)
    }
}

/// A point in the execution of a program. It depends only on the reads of its activation up to there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Point {
    /// Index in [`DataFlow::activations`].
    pub activation: u32,
    /// See [`instructions`].
    pub instruction: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Read {
    /// Index in [`DataFlow::writes`].
    pub write: u32,
    /// The first one that has read it.
    pub instruction: u32,
    pub line: Option<SourceLine>,
    pub kind: ReadKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadKind {
    /// A local variable, or a global.
    Variable,
    /// One field of a table.
    Field,
    /// A table as a whole, as `pairs` reads it.
    Table,
}

/// A change of a variable or field that another activation has read or removed, or the removal of an entry from the state.
#[derive(Debug, Clone, PartialEq)]
pub struct Write {
    pub point: Point,
    pub line: Option<SourceLine>,
    /// Such as `votes` or `log[4].value`; `None`: it has no name.
    pub variable: Option<String>,
    pub value: Value,
    /// For a small table, its entries, such as `{term = 2}`, unless another activation changed them before the first read.
    pub contents: Option<String>,
    /// The name begins with a global or with a local variable of a file: it is state, and no temporary.
    pub is_state: bool,
}

/// A part of a result of `splay.parallel` that a program has read. Judges collect the states of nodes in this way.
#[derive(Debug, Clone, PartialEq)]
pub struct ResultRead {
    /// The point at which the result was complete.
    pub origin: Point,
    /// Its path in the result, such as `mesh.blocks`, or the name of a whole result; `None`: it has no name.
    pub variable: Option<String>,
    pub value: Value,
}

/// A failed check of a program.
#[derive(Debug, Clone)]
pub struct Violation {
    pub name: String,
    /// The point that has found it.
    pub point: Point,
    /// The last reads of results in its activation, the latest last.
    pub results: Vec<ResultRead>,
    /// The last few nodes that a global condition has looked at.
    pub nodes: Vec<InstanceNumber>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Number(f64),
    /// As Lua writes it: a string, a boolean or nil.
    Text(String),
    /// A table or userdata.
    Object,
}

/// A change of the state that an instance exposes to global checks.
#[derive(Debug, Clone)]
pub struct Exposure {
    pub instance: InstanceNumber,
    /// Since 1970.
    pub at: Duration,
    /// In bencode.
    pub state: Option<Vec<u8>>,
    /// The end of the program's function that returned it.
    pub point: Option<Point>,
}

/// The beginning or the end of an operation of a history.
#[derive(Debug, Clone)]
pub struct Operation {
    pub point: Point,
    /// Since 1970.
    pub at: Duration,
    /// Its history and its number.
    pub id: (String, u64),
    /// Only a beginning has it.
    pub name: Option<String>,
    /// The arguments or the results, as Lua literals.
    pub values: Vec<String>,
}

/// The flow of data in a run. All lists are in the order of time.
#[derive(Debug, Default)]
pub struct DataFlow {
    pub activations: Vec<Activation>,
    pub writes: Vec<Write>,
    pub exposures: Vec<Exposure>,
    pub violations: Vec<Violation>,
    pub operations: Vec<Operation>,
    pub effects: Vec<Effect>,
    /// The names of the program's files, for [`SourceLine`].
    pub files: Vec<String>,
    /// The time since 1970 at which the run became too long to follow.
    pub abandoned_at: Option<Duration>,
}

#[derive(Default)]
struct Tracer {
    flow: DataFlow,
    memories: FxHashMap<InstanceNumber, Memory>,
    instructions: u32,
}

thread_local! {
    /// A simulation stays on one OS thread.
    static TRACER: RefCell<Option<Tracer>> = const { RefCell::new(None) };
}

/// Follows the instances that start on this OS thread while `run` runs. Their driver must follow steps, and their compiler
/// must be off, because compiled code calls no hook.
pub fn trace<T>(run: impl FnOnce() -> T) -> (T, DataFlow) {
    splay_instruction_hook.store(before_instruction as *mut (), Ordering::Relaxed);
    TRACER.set(Some(Tracer::default()));
    let result = run();
    (result, TRACER.take().map(|tracer| tracer.flow).unwrap_or_default())
}

/// The number of instructions that have been followed so far.
pub fn instructions() -> u32 {
    TRACER.with_borrow(|tracer| tracer.as_ref().map_or(0, |tracer| tracer.instructions))
}

fn with_tracer(change: impl FnOnce(&mut Tracer)) {
    TRACER.with_borrow_mut(|tracer| tracer.as_mut().map(change));
}

impl Ctx {
    /// Called before the main chunk runs.
    pub(in crate::vm) fn begin_data_flow(&self) {
        with_tracer(|tracer| {
            let has_run = tracer.memories.contains_key(&self.number);
            let start = tracer.flow.begin(self, Trigger::Start(has_run));
            tracer.memories.insert(self.number, Memory::new(start, has_run));
            // SAFETY: the state is open. A hook of lines is called before each instruction.
            unsafe { ffi::lua_sethook(self.main, Some(before_instruction), ffi::LUA_MASKLINE, 0) };
        });
    }

    /// Called when the program's code has violated a check.
    pub(crate) fn trace_violation(&self, name: &str) {
        with_tracer(|tracer| {
            if let Some(memory) = tracer.memories.get(&self.number)
                && let Some(point) = memory.last
            {
                let results = memory.results_read_by(point.activation);
                let nodes = memory.nodes_read_by(point.activation);
                tracer.flow.violations.push(Violation { name: name.to_owned(), point, results, nodes });
            }
        });
    }

    /// Called when a thread makes a remote call, whose encoded form `encode` gives.
    #[inline]
    pub(crate) fn trace_call(
        &self,
        thread: ThreadId,
        to: Option<SocketAddr>,
        encode: impl FnOnce() -> Vec<u8>,
    ) {
        if self.follows_steps.get() && TRACER.with_borrow(Option::is_some) {
            let encoded = encode();
            with_tracer(|tracer| {
                if let Some(memory) = tracer.memories.get_mut(&self.number)
                    && let Some(point) = memory.last
                {
                    memory.calls.insert(thread, Call { point, to, encoded });
                }
            });
        }
    }

    /// Called before a thread goes on whose call has got no answer.
    pub(crate) fn trace_failed_call(&self, thread: ThreadId, error: &str) {
        with_tracer(|tracer| {
            if let Some(memory) = tracer.memories.get_mut(&self.number) {
                let failed =
                    |call| FailedCall { call, error: error.to_owned(), instruction: tracer.instructions };
                memory.failed_call = memory.calls.remove(&thread).map(failed);
            }
        });
    }

    /// Called when an operation of a history begins or ends.
    pub(crate) fn trace_operation(&self, history: &str, number: u64, phase: &Phase) {
        with_tracer(|tracer| {
            let Some(point) = tracer.memories.get(&self.number).and_then(|memory| memory.last) else {
                return;
            };
            let (name, values) = match phase {
                Phase::Invoke { name, arguments } => (Some(name.clone()), &arguments[..]),
                Phase::Ok(results) => (None, &results[..]),
                Phase::Fail | Phase::Info => (None, &[][..]),
            };
            let (at, id) = (self.driver().wall(), (history.to_owned(), number));
            let values = values.iter().map(|value| show(value)).collect();
            tracer.flow.operations.push(Operation { point, at, id, name, values });
        });
    }

    /// Called when the instance has returned another exposed state.
    pub(crate) fn trace_exposure(&self, state: Option<&[u8]>) {
        with_tracer(|tracer| {
            let point = tracer.memories.get(&self.number).and_then(|memory| memory.last);
            let (instance, at) = (self.number, self.driver().wall());
            tracer.flow.exposures.push(Exposure { instance, at, state: state.map(<[u8]>::to_vec), point });
        });
    }
}

impl DataFlow {
    fn begin(&mut self, cx: &Ctx, trigger: Trigger) -> u32 {
        self.activations.push(Activation::new(cx.number, cx.driver().wall(), trigger));
        self.activations.len() as u32 - 1
    }

    fn add_read(&mut self, reader: u32, read: Read) {
        let (writes, reads) = (&self.writes, &mut self.activations[reader as usize].reads);
        if reads.iter().any(|other| other.write == read.write) {
            return;
        }
        reads.push(read);
        if reads.len() > MAX_READS {
            let oldest =
                (0..reads.len()).min_by_key(|&index| writes[reads[index].write as usize].point.activation);
            reads.remove(oldest.unwrap_or_default());
        }
    }
}

impl Tracer {
    /// Returns false if the instance is followed no further.
    fn follow(&mut self, cx: &Ctx, state: State, frame: Frame<'_>) -> bool {
        self.instructions = self.instructions.saturating_add(1);
        let Some(memory) = self.memories.get_mut(&cx.number) else { return true };
        let code = memory.code_of(frame.function());
        if self.instructions > MAX_INSTRUCTIONS {
            self.flow.abandoned_at.get_or_insert_with(|| cx.driver().wall());
        }
        // LuaJIT's compiler must see the instructions that this hook takes from it.
        if self.instructions > MAX_INSTRUCTIONS || code == Code::Program && frame.text() == Some(b"jit") {
            memory.last = None;
            return false;
        }
        let is_in_thread = state != cx.main;
        if is_in_thread || code == Code::Checks {
            memory.check = None;
        }
        let activation = match (is_in_thread, code) {
            (true, _) => {
                let cause = cx.driver().cause().map_or(0, |cause| *cause);
                if let Some(failed_call) = memory.failed_call.take() {
                    let id = self.flow.begin(cx, Trigger::Step(cause));
                    self.flow.activations[id as usize].failed_call = Some(failed_call);
                    memory.steps.insert(cause, id);
                }
                let id =
                    *memory.steps.entry(cause).or_insert_with(|| self.flow.begin(cx, Trigger::Step(cause)));
                if cx.totals.spends.get() {
                    self.flow.activations[id as usize].continue_at(cx.driver().wall());
                }
                id
            }
            (false, Code::Program) => {
                *memory.check.get_or_insert_with(|| self.flow.begin(cx, Trigger::Check))
            }
            (false, _) => match memory.check {
                Some(activation) => activation,
                None => return true,
            },
        };
        let point = Point { activation, instruction: self.instructions };
        memory.follow(&mut self.flow, point, (state, frame), code);
        true
    }
}

unsafe extern "C-unwind" fn before_instruction(state: State, next: *mut ffi::lua_Debug) {
    // SAFETY: `instruction_hook.h` passes the address of the next instruction.
    let (Some(cx), Some(frame)) = (unsafe { (Ctx::running(), Frame::of(state, next.cast())) }) else {
        return;
    };
    if !TRACER.with_borrow_mut(|tracer| tracer.as_mut().is_some_and(|tracer| tracer.follow(cx, state, frame)))
    {
        // SAFETY: the state is open.
        unsafe { ffi::lua_sethook(state, None, 0, 0) };
    }
}
