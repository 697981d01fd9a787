//! `splay.shared_state_core`: native part of `splay.shared_state`, which keeps the instances of one Lua state
//! apart.

use super::function_table;
use crate::native;
use crate::vm::{NativeError, NativeModule, Return, State, finalise, preloaded};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.shared_state_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"collectgarbage", collectgarbage),
                (c"ffi", ffi),
                (c"on_collection", on_collection),
                (c"preloaded", preloaded),
            ],
        );
    },
};

/// The finaliser of the result of `on_collection`.
unsafe extern "C-unwind" fn call_as_owner(state: State) -> std::ffi::c_int {
    // SAFETY: `push_finaliser` has pushed this function.
    unsafe {
        finalise(state, |owner, stack| {
            stack.environment(1);
            stack.raw_get_index(2, 1);
            stack.raw_get_index(2, 2);
            stack.push_bool(owner.is_some_and(|owner| !owner.killed.get()));
            // LuaJIT ignores the errors of finalisers too.
            stack.protected_call(2, 0, 0);
        })
    }
}

native! {
    /// `on_collection(f, value) -> object`: when the object is garbage, `f(value, is_live)` runs as this instance, if that is live.
    fn on_collection(cx, stack) {
        stack.set_top(2);
        stack.new_userdata(0);
        stack.new_table(2, 0);
        for index in 1..=2 {
            stack.push_value(index);
            stack.raw_set_index(-2, index);
        }
        stack.set_environment(3);
        stack.new_table(0, 1);
        cx.push_finaliser(stack, call_as_owner);
        stack.set_field(-2, c"__gc");
        stack.set_metatable(3);
        Ok(Return::Values(1))
    }

    /// `ffi() -> module, declared`: LuaJIT's ffi, of which a state has one, and a table of the declarations
    /// made to it.
    fn ffi(cx, stack) {
        let module = cx.common(stack, "ffi", || {
            stack.push_native(mlua::ffi::luaopen_ffi);
            stack.call(0, 1);
        });
        let declared = cx.common(stack, "ffi declarations", || stack.new_table(0, 0));
        stack.stored(module);
        stack.stored(declared);
        Ok(Return::Values(2))
    }

    /// `collectgarbage(option)`: all instances share the heap. A program can collect garbage and read its own
    /// part, but cannot change when the collector runs.
    fn collectgarbage(cx, stack) {
        let option = if stack.is_nil(1) { &b"collect"[..] } else { stack.check_bytes(1)? };
        let result = match option {
            b"collect" => {
                cx.collect();
                0.0
            }
            b"count" => cx.usage().memory_bytes as f64 / 1024.0,
            b"step" | b"isrunning" => {
                stack.push_bool(true);
                return Ok(Return::Values(1));
            }
            b"stop" | b"restart" => 0.0,
            b"setpause" | b"setstepmul" => 200.0,
            _ => {
                let option = String::from_utf8_lossy(option);
                return Err(NativeError::Argument(1, format!("invalid option '{option}'")));
            }
        };
        stack.push_number(result);
        Ok(Return::Values(1))
    }
}
