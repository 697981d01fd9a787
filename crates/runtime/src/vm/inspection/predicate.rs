//! Evaluates the expression of a fault's `where` in one instance, in a copy of the process.

use std::ffi::c_int;

use mlua::ffi;

use crate::native;
use crate::vm::instance::{Instance, discard_compiled_code, set_compiler};
use crate::vm::loading::libraries::load_source;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::{Stack, State};

const CHUNK: &str = "=where";

/// Ends an endless loop after a few seconds. Unlike a time limit, it gives the same verdict on a busy machine.
const MAX_INSTRUCTIONS: c_int = 1_000_000_000;

pub(crate) struct Outcome {
    pub matches: bool,
    /// The names in the expression that are neither locals nor globals of this instance.
    pub unknown_names: Vec<String>,
}

impl Instance {
    /// Only call this in a copy of the process.
    pub(crate) fn test_predicate(&self, expression: &str) -> Result<Outcome, String> {
        self.prepare_look();
        let cx = self.context();
        let _entered = cx.enter();
        let stack = cx.main_stack();
        let top = stack.top();
        // Compiled code counts no instructions.
        set_compiler(cx.main, false);
        discard_compiled_code(cx.main);
        // The parentheses rule out a tail call, so that an error has its line.
        let source = format!("return ({expression}\n)");
        let evaluate = || {
            stack.reserve(8);
            load_source(stack, CHUNK, source.as_bytes())?;
            let mut unknown_names = cx.show_file_locals(stack, CHUNK, &source)?;
            // SAFETY: the state is open.
            unsafe {
                ffi::lua_sethook(cx.main, Some(stop_endless_loop), ffi::LUA_MASKCOUNT, MAX_INSTRUCTIONS)
            };
            unknown_names.retain(|name| !is_global(stack, name));
            let (has_returned, _) = cx.limited_call(stack, 0, 1);
            // SAFETY: the state is open.
            unsafe { ffi::lua_sethook(cx.main, None, 0, 0) };
            if !has_returned {
                let mut error =
                    stack.text(-1).unwrap_or_else(|| format!("the error is a {}", stack.type_name(-1)));
                for name in unknown_names {
                    error += &format!("; the node has no global or top-level local called `{name}`");
                }
                return Err(error);
            }
            Ok(Outcome { matches: stack.truth(-1), unknown_names })
        };
        let outcome = evaluate();
        stack.set_top(top);
        outcome.map_err(|error| error.strip_prefix("where:1: ").unwrap_or(&error).to_owned())
    }
}

/// The program's globals may have a metatable, which can provide the name or reject it.
fn is_global(stack: Stack, name: &str) -> bool {
    stack.push_native(read_global);
    stack.push_str(name);
    let is_global = stack.protected_call(1, 1, 0) && !stack.is_nil(-1);
    stack.pop(1);
    is_global
}

unsafe extern "C-unwind" fn stop_endless_loop(state: State, _: *mut ffi::lua_Debug) {
    // SAFETY: LuaJIT calls a hook with the running coroutine, and lets it raise an error.
    unsafe {
        // From now on every instruction fails, so that a `pcall` can't keep the loop going.
        ffi::lua_sethook(state, Some(stop_endless_loop), ffi::LUA_MASKCOUNT, 1);
        Stack::from_raw(state).push_str("still running after a billion instructions (endless loop?)");
        ffi::lua_error(state);
    }
}

native! {
    /// `read_global(name) -> value`
    fn read_global(cx, stack) {
        cx.push_globals(stack);
        stack.insert(1);
        stack.get(1);
        Ok(Return::Values(1))
    }
}
