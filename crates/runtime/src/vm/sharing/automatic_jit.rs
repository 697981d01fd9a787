//! Decides whether LuaJIT's compiler pays off in a large simulation.
//!
//! Compiled code gives the same results as the interpreter (see `crates/runtime/luajit/keys.h`), so this is only a question of
//! speed. Compiling helps when many instances keep running the same few loops. It hurts when a program has so many paths that
//! LuaJIT never finishes compiling them. Nothing but trying tells the two apart, so a run starts in the interpreter, turns the
//! compiler on once it has proved to be large, and turns it off for good if the compiler stays busy.
//!
//! Debugging functions and `ffi` can tell compiled code from the interpreter, so using them [stops](AutomaticJit::stop) it too.

use std::cell::Cell;

use splay_luajit::headers;

use crate::vm::instance::{discard_compiled_code, set_compiler};
use crate::vm::raw::layout::state_of;
use crate::vm::raw::memory::Heap;

/// On other processors, LuaJIT has a separate type for integers, and its compiler loses the sign of -0.
const MATCHES_INTERPRETER: bool = cfg!(target_arch = "x86_64");

/// A *run* is one turn of one instance, such as handling a message.
const RUNS_BETWEEN_DECISIONS: u64 = 1 << 12;
/// A shorter simulation would end before the compiler has paid for itself.
const MIN_RUNS: u64 = 100_000;
/// Compiled code takes a few megabytes, which would be noticeable beside a smaller heap.
const MIN_HEAP_BYTES: usize = 16 << 20;

/// The compiler may attempt this many traces, and another one for every `RUNS_PER_TRACE` runs.
const FIRST_TRACES: u64 = 1000;
const RUNS_PER_TRACE: u64 = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    /// Since this many runs.
    Compiling(u64),
    Stopped,
}

#[derive(Debug)]
pub(super) struct AutomaticJit {
    phase: Cell<Phase>,
    runs: Cell<u64>,
}

impl AutomaticJit {
    pub fn new(is_allowed: bool) -> AutomaticJit {
        let phase = if is_allowed && MATCHES_INTERPRETER { Phase::Waiting } else { Phase::Stopped };
        AutomaticJit { phase: Cell::new(phase), runs: Cell::new(0) }
    }

    /// Call this before each run of an instance, outside any Lua code.
    #[inline]
    pub fn count_run(&self, heap: &Heap) {
        self.runs.set(self.runs.get() + 1);
        if self.runs.get().is_multiple_of(RUNS_BETWEEN_DECISIONS) {
            self.decide(heap);
        }
    }

    #[cold]
    fn decide(&self, heap: &Heap) {
        let runs = self.runs.get();
        match self.phase.get() {
            Phase::Waiting if runs >= MIN_RUNS && heap.used() >= MIN_HEAP_BYTES => {
                self.phase.set(Phase::Compiling(runs));
                set_compiler(heap.state(), true);
            }
            Phase::Compiling(since)
                if attempted_traces(heap) > FIRST_TRACES + (runs - since) / RUNS_PER_TRACE =>
            {
                self.stop(heap);
            }
            _ => {}
        }
    }

    pub fn is_compiling(&self) -> bool {
        matches!(self.phase.get(), Phase::Compiling(_))
    }

    /// Returns to the interpreter for good. A compiler that the user has turned on stays on.
    pub fn stop(&self, heap: &Heap) {
        if self.is_compiling() {
            set_compiler(heap.state(), false);
            discard_compiled_code(heap.state());
        }
        self.phase.set(Phase::Stopped);
    }
}

/// Both the traces that were compiled and those that were aborted.
fn attempted_traces(heap: &Heap) -> u64 {
    // SAFETY: the state is open, and the offset comes from its header.
    unsafe { state_of(heap.state()).add(headers::global_State_attempted_traces).cast::<u64>().read() }
}
