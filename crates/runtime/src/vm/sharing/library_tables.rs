//! Copies and compares the tables of standard libraries.

use super::common_functions::CommonFunctions;
use crate::vm::ctx::Ctx;
use crate::vm::raw::stack::{LuaType, Stack};

/// Whether all instances can have the value on top, or copies if it is a table.
pub(in crate::vm) fn is_common(known: &CommonFunctions, stack: Stack) -> bool {
    let has = |index| stack.slot(index).is_some_and(|slot| known.has(slot));
    match stack.kind(-1) {
        LuaType::Function | LuaType::Userdata => has(-1),
        LuaType::Thread => false,
        LuaType::Table => {
            let table = stack.top();
            let mut common = stack.reserve(5) && (!stack.metatable(table) || has(-1));
            stack.push_nil();
            while common && stack.next(table) {
                common = is_common(known, stack);
                stack.pop(1);
            }
            stack.set_top(table);
            common
        }
        _ => true,
    }
}

fn field_count(stack: Stack, table: i32) -> i32 {
    let mut count = 0;
    stack.push_nil();
    while stack.next(table) {
        count += 1;
        stack.pop(1);
    }
    count
}

/// Pushes a copy of the value on top, with new tables in place of all tables. `pairs` visits them in the same order.
pub(in crate::vm) fn copy(stack: Stack) {
    let original = stack.top();
    if stack.kind(original) != LuaType::Table || !stack.reserve(10) {
        stack.push_value(original);
        return;
    }
    let made = original + 1;
    stack.copy_keys();
    if stack.metatable(original) {
        stack.set_metatable(made);
    }
    stack.push_nil();
    while stack.next(original) {
        // original, copy, name, value
        stack.push_value(-2);
        stack.insert(-2);
        copy(stack);
        stack.remove(-2);
        stack.raw_set(made);
    }
}

/// Whether two values are equal, or tables with equal fields and the same metatable.
pub(in crate::vm) fn alike(stack: Stack, one: i32, other: i32) -> bool {
    if stack.raw_equal(one, other) {
        return true;
    }
    if [one, other].into_iter().any(|index| stack.kind(index) != LuaType::Table) || !stack.reserve(10) {
        return false;
    }
    let top = stack.top();
    let [metatable, expected] = [one, other].map(|index| {
        let found = stack.metatable(index).then(|| stack.slot(-1));
        stack.set_top(top);
        found
    });
    let mut same = metatable == expected && field_count(stack, one) == field_count(stack, other);
    stack.push_nil();
    while same && stack.next(one) {
        // name, value, expected value
        stack.push_value(top + 1);
        stack.raw_get(other);
        same = alike(stack, top + 2, top + 3);
        stack.set_top(top + 1);
    }
    stack.set_top(top);
    same
}

/// Whether the instance has loaded a module itself.
pub(in crate::vm) fn has_module(cx: &Ctx, stack: Stack, name: &[u8]) -> bool {
    if cx.modules.get() == 0 {
        return false;
    }
    cx.push_modules(stack);
    stack.push_bytes(name);
    stack.raw_get(-2);
    let is_loaded = !stack.is_nil(-1);
    stack.pop(2);
    is_loaded
}

/// Pushes the instance's module with the name at an index. If it has none, it gets a copy of the common one at another index.
pub(in crate::vm) fn push_own_module(cx: &Ctx, stack: Stack, name: i32, common: i32) {
    cx.push_modules(stack);
    let modules = stack.top();
    stack.push_value(name);
    stack.raw_get(modules);
    if stack.is_nil(-1) {
        stack.push_value(common);
        copy(stack);
        stack.push_value(name);
        stack.push_value(-2);
        stack.raw_set(modules);
    }
}
