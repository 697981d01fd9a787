//! Notices remote functions that never answer, or that no node has.
//!
//! Callers usually treat a failure as a timeout and carry on, so a run in which every call fails looks healthy. Single failures are
//! normal, and only the whole run can tell whether a function ever worked. Each worker therefore reports the first time that a
//! call of a function is sent, fails, is answered, or finds its function. After that, a call only costs a lookup on each side.

use splay_report::CallProgress;
use splay_scheduler::threads::ThreadId;

use crate::host::CoverageReport;
use crate::vm::{Ctx, LuaType, Stack};

/// The names are outside the instances' memory limits.
const MAX_FUNCTIONS: usize = 1000;
const MAX_NAME_BYTES: usize = 100;

/// `call` is the stack index of the function's name, or of a list that starts with the name.
#[inline]
pub(super) fn begin(cx: &Ctx, thread: ThreadId, stack: Stack, call: i32) {
    if cx.is_muted() {
        return;
    }
    if stack.kind(call) == LuaType::Table {
        stack.raw_get_index(call, 1);
    } else {
        stack.push_value(call);
    }
    if stack.kind(-1) != LuaType::String {
        note(cx, b"", CallProgress::Failed);
    } else if let Some(name) = stack.bytes(-1)
        && note(cx, &name, CallProgress::Sent)
    {
        cx.totals.checks.open_calls.borrow_mut().insert((cx.seed(), thread), name.to_vec());
    }
    stack.pop(1);
}

/// A call has failed before it was sent. It follows a node, or a host and a port, any of which may be wrong.
#[cold]
pub(super) fn fail_early(cx: &Ctx, thread: ThreadId, stack: Stack) {
    if let Some(call) = (2..=3).find(|&index| matches!(stack.kind(index), LuaType::Table | LuaType::String)) {
        begin(cx, thread, stack, call);
        end(cx, thread, CallProgress::Failed);
    }
}

/// A thread's call is over, and has got this far. An answer counts even if the caller is killed as it arrives.
#[inline]
pub(super) fn end(cx: &Ctx, thread: ThreadId, progress: CallProgress) {
    let mut open = cx.totals.checks.open_calls.borrow_mut();
    if open.is_empty() {
        return;
    }
    let name = open.remove(&(cx.seed(), thread));
    drop(open);
    if let Some(name) = name
        && (progress == CallProgress::Answered || !cx.is_muted())
    {
        note(cx, &name, progress);
    }
}

/// The receiver has looked a name up.
#[inline]
pub(super) fn look_up(cx: &Ctx, name: &[u8], is_found: bool) {
    note(cx, name, if is_found { CallProgress::Found } else { CallProgress::Missing });
}

/// The function of an encoded call has ended the program, which is as good as an answer.
#[cold]
pub(super) fn exit_in(cx: &Ctx, call: &[u8]) {
    if let Some(name) = function_of(call) {
        note(cx, name, CallProgress::Answered);
    }
}

fn function_of(call: &[u8]) -> Option<&[u8]> {
    // A list with nil among its arguments is a dictionary.
    let name = call.strip_prefix(b"l").or_else(|| call.strip_prefix(b"di1e")).unwrap_or(call);
    let colon = memchr::memchr(b':', name)?;
    let length: usize = str::from_utf8(&name[..colon]).ok()?.parse().ok()?;
    name[colon + 1..].get(..length)
}

/// Reports any news about a function. Returns whether its calls still have to be followed.
#[inline]
fn note(cx: &Ctx, name: &[u8], progress: CallProgress) -> bool {
    let bit = |progress: CallProgress| 1 << progress as u8;
    let mut functions = cx.totals.checks.functions.borrow_mut();
    let known = match functions.get(name) {
        Some(&known) => known,
        None if functions.len() == MAX_FUNCTIONS || name.len() > MAX_NAME_BYTES => return false,
        None => 0,
    };
    if known & bit(progress) == 0 {
        functions.insert(name.to_vec(), known | bit(progress));
        drop(functions);
        let function = String::from_utf8_lossy(name).into_owned();
        cx.report_coverage_even_if_killed(CoverageReport::Called { function, progress });
    }
    known & bit(CallProgress::Answered) == 0
}
