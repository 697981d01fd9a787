//! The value that all nodes share, as programs see it: a userdata that reads like a table. It only names a stored table, so it takes
//! the same few bytes however large that is.

use std::ffi::CStr;
use std::sync::Arc;

use super::stored::Value;
use super::{Results, WorkerSetUps};
use crate::native;
use crate::vm::raw::vector::Vector;
use crate::vm::{Ctx, LuaType, NativeError, Return, Stack};

const METATABLE: &CStr = c"shared table";

#[derive(Clone, Copy)]
#[repr(C)]
struct SharedTable {
    /// An index of [`WorkerSetUps::results`].
    set_up: u32,
    table: u32,
}

/// Pushes a table or a vector as a userdata that refers to it, and a copy of any other value. The results are those of
/// [`WorkerSetUps::results`] at `set_up`.
pub(super) fn push(stack: Stack, set_up: u32, results: &Results, value: Value) -> Result<(), String> {
    let table = match value {
        Value::Table(table) => table,
        Value::Plain(_) => return results.stored.push_copy(stack, value),
        Value::Vector(number) => {
            // SAFETY: the worker's totals never let go of results, and each instance's context keeps the totals.
            unsafe { results.stored.vector(number).push_reference(stack) };
            return Ok(());
        }
    };
    let memory = stack.new_userdata(size_of::<SharedTable>());
    // SAFETY: the memory is new, aligned, and has this size.
    unsafe { memory.cast::<SharedTable>().write(SharedTable { set_up, table }) };
    if stack.named_metatable(METATABLE) {
        stack.add_functions(&[(c"__index", field), (c"__newindex", set_field), (c"__len", length)]);
        stack.push_bool(false);
        stack.set_field(-2, c"__metatable");
    }
    stack.set_metatable(-2);
    Ok(())
}

/// The first argument, and the results that it belongs to.
fn check_shared(cx: &Ctx, stack: Stack) -> (SharedTable, Arc<Results>) {
    // SAFETY: only `push` makes userdata with this metatable.
    let shared = unsafe { stack.check_userdata(1, METATABLE).cast::<SharedTable>().read() };
    (shared, cx.totals.extension::<WorkerSetUps>().results.borrow()[shared.set_up as usize].clone())
}

native! {
    fn field(cx, stack) {
        let (shared, results) = check_shared(cx, stack);
        match results.stored.get(shared.table, stack, 2) {
            Some(value) => push(stack, shared.set_up, &results, value)?,
            None => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    fn set_field(_cx, _stack) {
        Err(NativeError::from("all nodes share this table, so none can change it; make a copy with `setup.copy`"))
    }

    fn length(cx, stack) {
        let (shared, results) = check_shared(cx, stack);
        stack.push_int(results.stored.length(shared.table) as i64);
        Ok(Return::Values(1))
    }

    /// `copy(shared) -> table or vector`
    pub(super) fn copy(cx, stack) {
        if let Some(vector) = Vector::at(stack, 1) {
            vector.push_copy(stack);
            return Ok(Return::Values(1));
        }
        if stack.kind(1) != LuaType::Userdata {
            return Err(stack.wrong_type(1, "shared table"));
        }
        let (shared, results) = check_shared(cx, stack);
        results.stored.push_copy(stack, Value::Table(shared.table))?;
        Ok(Return::Values(1))
    }
}
