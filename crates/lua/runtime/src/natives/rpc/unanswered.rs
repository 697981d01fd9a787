//! Notices remote functions that never answer.
//!
//! Most invariants hold in a store whose reads all hang, so a check's "held" has to mention that. Once the program has declared a
//! check, each worker reports how far the calls to each function have got. After the first answer, a call only costs a lookup.

use std::cell::RefCell;

use rustc_hash::FxHashMap;
use splay_report::CallProgress;
use splay_scheduler::threads::ThreadId;

use crate::host::CoverageReport;
use crate::vm::{Ctx, LuaType, Stack};

/// The names are outside the instances' memory limits.
const MAX_FUNCTIONS: usize = 1000;
const MAX_NAME_BYTES: usize = 100;

/// The function that each thread is calling, unless that function has answered before.
#[derive(Default)]
struct OpenCalls(RefCell<FxHashMap<ThreadId, Vec<u8>>>);

/// `call` is the stack index of the function's name, or of a list that starts with the name.
#[inline]
pub(super) fn begin(cx: &Ctx, thread: ThreadId, stack: Stack, call: i32) {
    if !cx.totals.checks.follows_calls.get() || cx.is_muted() {
        return;
    }
    if stack.kind(call) == LuaType::Table {
        stack.raw_get_index(call, 1);
    } else {
        stack.push_value(call);
    }
    if stack.kind(-1) == LuaType::String
        && let Some(name) = stack.bytes(-1).filter(|name| name.len() <= MAX_NAME_BYTES)
        && advance(cx, &name, CallProgress::Sent)
    {
        cx.extension::<OpenCalls>().0.borrow_mut().insert(thread, name.to_vec());
    }
    stack.pop(1);
}

/// A thread's call is over, and has got this far. An answer counts even if the caller is killed as it arrives.
#[inline]
pub(super) fn end(cx: &Ctx, thread: ThreadId, progress: CallProgress) {
    if cx.totals.checks.follows_calls.get()
        && (progress == CallProgress::Answered || !cx.is_muted())
        && let Some(name) =
            cx.existing_extension::<OpenCalls>().and_then(|open| open.0.borrow_mut().remove(&thread))
    {
        advance(cx, &name, progress);
    }
}

/// Reports any news about a function. Returns whether its calls still have to be followed.
fn advance(cx: &Ctx, name: &[u8], progress: CallProgress) -> bool {
    let mut functions = cx.totals.checks.functions.borrow_mut();
    match functions.get(name) {
        Some(&known) if known >= progress => return known != CallProgress::Answered,
        None if functions.len() == MAX_FUNCTIONS => return false,
        _ => {}
    }
    functions.insert(name.to_vec(), progress);
    drop(functions);
    let called = CoverageReport::Called { function: String::from_utf8_lossy(name).into_owned(), progress };
    cx.report_coverage_even_if_killed(called);
    progress != CallProgress::Answered
}
