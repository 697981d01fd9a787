//! Lua states of scripts and hooks: their libraries and the prelude.

use mlua::{Lua, LuaOptions, StdLib};
use splay_runtime::vm::{self, GLOBALS, LuaType, NativeResult, Return, Stack};

use super::{constants, native};

/// The libraries of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LuaAccess {
    /// Lua's library with `ffi`, but without `debug`: the user started the script.
    Full,
    /// No access to files or the process, and no code from strings.
    Confined,
}

/// Functions that a confined state lacks.
const DENIED: [&str; 12] = [
    "collectgarbage",
    "dofile",
    "getfenv",
    "load",
    "loadfile",
    "loadstring",
    "module",
    "newproxy",
    "print",
    "require",
    "setfenv",
    "jit",
];

/// Memory of a confined state in bytes.
const CONFINED_BYTES: usize = 64 << 20;

/// A state with the prelude.
pub(super) struct State {
    pub(super) lua: Lua,
    raw: vm::State,
    /// Registry keys of the message, of the constructor of `addrinfo`, and of the names of values that every
    /// state has.
    pub(super) message: i32,
    pub(super) addrinfo: i32,
    pub(super) names: i32,
}

impl State {
    pub(super) fn open(access: LuaAccess) -> Result<State, String> {
        let options = LuaOptions::new().catch_rust_panics(false);
        let lua = match access {
            // SAFETY: the script is the user's own program, and is trusted like native code.
            LuaAccess::Full => unsafe { Lua::unsafe_new_with(StdLib::ALL_SAFE | StdLib::FFI, options) },
            LuaAccess::Confined => {
                let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::BIT;
                Lua::new_with(libraries, options).map_err(|error| error.to_string())?
            }
        };
        let mut raw = std::ptr::null_mut();
        // SAFETY: nothing is done with the stack; the main state lives as long as `lua`.
        unsafe { lua.exec_raw::<()>((), |state| raw = state) }.map_err(|error| error.to_string())?;
        let mut state = State { lua, raw, message: 0, addrinfo: 0, names: 0 };
        if access == LuaAccess::Confined {
            let globals = state.lua.globals();
            for name in DENIED {
                globals.raw_remove(name).map_err(|error| error.to_string())?;
            }
            if let Ok(string) = globals.raw_get::<mlua::Table>("string") {
                string.raw_remove("dump").map_err(|error| error.to_string())?;
            }
        }
        let stack = state.stack();
        stack.push_value(GLOBALS);
        load(stack, stack.top(), access)?;
        stack.pop(1);
        let stored = [stack.store(), stack.store(), stack.store()];
        stack.pop(1);
        [state.names, state.addrinfo, state.message] = stored;
        Ok(state)
    }

    pub(super) fn stack(&self) -> Stack<'_> {
        // SAFETY: `lua` keeps the state open, and cannot leave its thread.
        unsafe { Stack::from_raw(self.raw) }
    }

    /// Turns the memory limit of a confined state on or off. It is on only while hooks run, because outside a
    /// hook nothing could catch the error.
    pub(super) fn limit(&self, limited: bool) -> Result<(), String> {
        let bytes = if limited { CONFINED_BYTES } else { 0 };
        self.lua.set_memory_limit(bytes).map(drop).map_err(|error| error.to_string())
    }
}

/// Loads the prelude: names go into the table at a stack index. Pushes the message, what makes an
/// `addrinfo`, the names of what every state has, and that table.
///
/// # Errors
/// Lua is out of memory.
pub(super) fn load(stack: Stack, globals: i32, access: LuaAccess) -> Result<(), String> {
    stack.reserve(20);
    if !stack.load(include_bytes!("prelude.lua"), c"=syscall") {
        return Err(error_text(stack));
    }
    native::push(stack);
    stack.new_table(0, (constants::LIBRARY.len() + constants::KERNEL.len()) as i32);
    for (name, value) in constants::LIBRARY.iter().chain(constants::KERNEL) {
        stack.push_str(name);
        stack.push_number(*value as f64);
        stack.raw_set(-3);
    }
    stack.push_value(globals);
    if access == LuaAccess::Confined {
        stack.push_nil();
    } else if !stack.load(include_bytes!("ffi.lua"), c"=ffi") {
        return Err(error_text(stack));
    }
    if stack.protected_call(4, 4, 0) { Ok(()) } else { Err(error_text(stack)) }
}

/// Pops the error on top and returns its text.
pub(super) fn error_text(stack: Stack) -> String {
    fn display(stack: Stack) -> NativeResult {
        stack.push_plain_display(1);
        Ok(Return::Values(1))
    }
    // A metamethod may raise another error.
    if stack.kind(-1) != LuaType::String {
        stack.push_native(native::entry!(display));
        stack.insert(-2);
        stack.protected_call(1, 1, 0);
    }
    let text = stack.text(-1).unwrap_or_else(|| "an error without a text".to_owned());
    stack.pop(1);
    text
}
