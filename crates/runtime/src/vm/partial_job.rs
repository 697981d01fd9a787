//! Decides whether the table `job` begins without its node list, and recognises such a *partial* table.
//!
//! A partial table provides `nodes` and `get_live_nodes` through a metatable. Reading [`COMPLETING_KEY`] completes it: it gets
//! both fields and loses the metatable. Everything that looks at a table without metamethods therefore reads that key first;
//! `splay.boot.partial_job` does so for Lua's own functions.

use super::ctx::Ctx;
use super::raw::stack::Stack;

/// The `__metatable` of a partial table, which `splay.boot.partial_job` knows too.
pub(crate) const PARTIAL_JOB: &str = "partial job";

pub(crate) const COMPLETING_KEY: &[u8] = b"(complete)";

/// Longer lists are partial in every mode: complete ones take memory that grows with the square of the job's size. At this
/// length, a list adds about a seventh to a Lua state.
const MAX_COMPLETE_NODES: u32 = 256;

impl Ctx {
    /// When the instance next waits, it frees the entries of node lists that are no longer needed.
    pub(crate) fn plan_release_of_lists(&self) {
        self.rare().releases_lists.set(true);
        self.mark_runnable();
    }

    /// Whether `job` begins as a partial table. All instances of a shared state give the same answer, because the first one
    /// prepares the standard functions for the others.
    pub(crate) fn has_partial_job(&self) -> bool {
        self.shares_state()
            || self
                .job
                .as_ref()
                .is_some_and(|job| self.setup.compact || job.list().len() > MAX_COMPLETE_NODES)
    }
}

/// Tells LuaJIT that the global `next` only differs from its own for a partial table, so that `for k in next, t` continues in the
/// same way at every size.
pub(super) fn declare_next_wrapper(stack: Stack) {
    stack.global(c"next");
    stack.keys().next_wrapper.set(stack.pointer(-1));
    stack.store_for_all();
}

/// The same for the metatable of partial tables, which is on top and which the registry keeps.
pub(crate) fn declare_partial_metatable(stack: Stack) {
    stack.keys().wrapped_metatable.set(stack.pointer(-1));
}

/// Completes the value at an index if it is a partial `job`.
pub(super) fn complete_job(stack: Stack, index: i32) {
    let (index, top) = (stack.absolute(index), stack.top());
    if stack.reserve(2)
        && stack.meta_field(index, c"__metatable")
        && stack.bytes(-1).as_deref() == Some(PARTIAL_JOB.as_bytes())
    {
        stack.push_bytes(COMPLETING_KEY);
        stack.get(index);
    }
    stack.set_top(top);
}
