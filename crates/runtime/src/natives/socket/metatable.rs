//! The metatables of socket objects: their methods, and the fields that programs give them.

use super::object::{collect, sock_at};
use crate::native;
use crate::vm::{Ctx, LuaType, NativeFunction, Return, Stack, upvalue};

native! {
    /// `__tostring`
    fn display(cx, stack) {
        let name = match sock_at(stack, 1) {
            Some(sock) if sock.layer().is_some() => "SSL connection".to_owned(),
            Some(sock) => sock.class.get().name(sock),
            None => "closed".to_owned(),
        };
        stack.push_str(&format!("{name}: {:p}", stack.identity(1)));
        Ok(Return::Values(1))
    }

    /// `__index` of an object with fields: one that Lua has stored in it, or a method (the upvalue's table).
    fn index(cx, stack) {
        if sock_at(stack, 1).is_some() {
            stack.environment(1);
            stack.push_value(2);
            stack.raw_get(-2);
            if !stack.is_nil(-1) {
                return Ok(Return::Values(1));
            }
        }
        stack.push_value(2);
        stack.raw_get(upvalue(1));
        Ok(Return::Values(1))
    }

    /// `__newindex`: programs wrap methods and keep values in their sockets. The first assignment gives an
    /// object the metatable for objects with fields (the upvalue).
    fn new_index(cx, stack) {
        if sock_at(stack, 1).is_none() {
            return Err(stack.wrong_type(1, "socket"));
        }
        stack.set_top(3);
        stack.push_value(upvalue(1));
        if stack.kind(-1) == LuaType::Table {
            stack.set_metatable(1);
            stack.new_table(0, 1);
            stack.set_environment(1);
        }
        stack.set_top(3);
        stack.environment(1);
        stack.insert(2);
        stack.raw_set(2);
        Ok(Return::Values(0))
    }
}

/// Makes the metatable of a transport's objects and stores it.
pub(super) fn make(
    cx: &Ctx,
    stack: Stack,
    name: &'static str,
    methods: &[(&std::ffi::CStr, NativeFunction)],
) -> i32 {
    cx.common(stack, name, || push_metatable(stack, name, methods))
}

/// Pushes the metatable of objects without fields of their own, whose methods are found without a call.
fn push_metatable(stack: Stack, name: &str, methods: &[(&std::ffi::CStr, NativeFunction)]) {
    stack.new_table(0, methods.len() as i32);
    stack.add_functions(methods);
    stack.push_value(-1);
    stack.push_closure(index, 1);
    stack.push_nil();
    push_variant(stack, name);
    push_variant(stack, name);
}

/// Pops an `__index` and an upvalue of `__newindex`, and pushes a metatable with them.
fn push_variant(stack: Stack, name: &str) {
    stack.push_closure(new_index, 1);
    stack.new_table(0, 5);
    stack.insert(-3);
    stack.set_field(-3, c"__newindex");
    stack.set_field(-2, c"__index");
    stack.push_native(collect);
    stack.set_field(-2, c"__gc");
    stack.push_native(display);
    stack.set_field(-2, c"__tostring");
    stack.push_str(name);
    stack.set_field(-2, c"__metatable");
}
