//! `splay.shared_state_core`: native part of `splay.boot.shared_state`, which keeps the instances of one Lua state
//! apart.

use super::function_table;
use crate::native;
use crate::vm::{
    Ctx, NativeError, NativeModule, Return, Stack, State, compiles_automatically, finalise, keep_interpreter,
    preloaded,
};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.shared_state_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"collectgarbage", collectgarbage),
                (c"compiles_automatically", compiles_automatically),
                (c"ffi", ffi),
                (c"keep_interpreter", keep_interpreter),
                (c"on_collection", on_collection),
                (c"preloaded", preloaded),
                (c"warn", warn),
                (c"warn_of_file_metatable", warn_of_file_metatable),
            ],
        );
    },
};

/// Things that a shared state cannot do for a single instance, and what it does instead.
const LIMITS: [(&str, &str); 11] = [
    (
        "count",
        "collectgarbage(\"count\") and gcinfo() return the mean of all instances, not this instance's memory",
    ),
    ("collect", "collectgarbage() has skipped a collection, which weak tables and finalisers can notice"),
    ("collector", "collectgarbage cannot stop, step or tune the collector"),
    ("ffi.cdef", "ffi.cdef declares types for all instances, and their declarations differ"),
    ("ffi.gc", "a finaliser of ffi.gc or ffi.metatype may run as another instance, or not at all"),
    ("debug.sethook", "debug.sethook sets the hook of all instances"),
    ("debug.getregistry", "debug.getregistry returns the registry of all instances"),
    ("debug.setmetatable", "debug.setmetatable cannot give a type a metatable for this instance alone"),
    ("file metatable", "getmetatable returns the metatable that the standard files of all instances have"),
    ("jit.on", "jit.on() has no effect"),
    ("jit.off", "jit.off() turns the compiler off for all instances"),
];

/// Tells the user of one of the [`LIMITS`], once in a run.
fn warn_of(cx: &Ctx, stack: Stack, name: &[u8]) {
    let (topic, effect) =
        LIMITS.iter().find(|(topic, _)| topic.as_bytes() == &*name).expect("the name of a limit");
    cx.warn(topic, || {
        let line = stack.line_of_program().map_or(String::new(), |line| format!("{line}: "));
        format!("{line}the instances share one Lua state, so {effect}; use --lua-states separate")
    });
}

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
    /// The object's environment is `{ f, value }`.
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

    /// `ffi() -> module, declared`: LuaJIT's ffi, of which a state has one, and a table for the declarations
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

    /// `warn(name)` of one of the [`LIMITS`].
    fn warn(cx, stack) {
        let name = stack.check_bytes(1)?;
        if !LIMITS.iter().any(|(topic, _)| topic.as_bytes() == &*name) {
            return Err(NativeError::Argument(1, "unknown limit".to_owned()));
        }
        warn_of(cx, stack, &name);
        Ok(Return::Values(0))
    }

    /// `warn_of_file_metatable()`, for `getmetatable`. The libraries only read that metatable.
    fn warn_of_file_metatable(cx, stack) {
        if !stack.is_library_at(2) {
            warn_of(cx, stack, b"file metatable");
        }
        Ok(Return::Values(0))
    }

    /// `collectgarbage(option)`: all instances share the heap, so most options only give a warning and a plausible result.
    fn collectgarbage(cx, stack) {
        let option = if stack.is_nil(1) { &b"collect"[..] } else { &stack.check_bytes(1)? };
        let result = match option {
            b"collect" => {
                if !cx.collect() {
                    warn_of(cx, stack, b"collect");
                }
                0.0
            }
            b"count" => {
                warn_of(cx, stack, b"count");
                cx.usage().memory_bytes as f64 / 1024.0
            }
            b"step" | b"isrunning" => {
                if option == b"step" {
                    warn_of(cx, stack, b"collector");
                }
                stack.push_bool(true);
                return Ok(Return::Values(1));
            }
            b"restart" => 0.0,
            b"stop" => {
                warn_of(cx, stack, b"collector");
                0.0
            }
            b"setpause" | b"setstepmul" => {
                warn_of(cx, stack, b"collector");
                200.0
            }
            _ => {
                let option = String::from_utf8_lossy(option);
                return Err(NativeError::Argument(1, format!("invalid option '{option}'")));
            }
        };
        stack.push_number(result);
        Ok(Return::Values(1))
    }
}
