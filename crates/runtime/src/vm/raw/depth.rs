//! Limits the nesting of native functions that call Lua. LuaJIT limits only the Lua stack, so a program that
//! recurses through `string.gsub` would overflow the stack of its worker. `splay.boot.prelude` counts nested
//! coroutines.

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::sync::OnceLock;

use mlua::ffi;

use super::stack::{Stack, State};

/// Native stack that an instance may use before native calls are refused. OS threads have 2 MiB by default.
/// The rest holds the deepest call that calls no Lua: JSON of a thousand levels.
const MAX_NATIVE_STACK_BYTES: usize = 1 << 20;

const OVERFLOW_MESSAGE: &CStr = c"C stack overflow";

thread_local! {
    static STACK_LIMIT: Cell<usize> = const { Cell::new(0) };
}

#[inline(always)]
fn here() -> usize {
    let marker = 0_u8;
    (&raw const marker).addr()
}

/// Sets the limit for the code of an instance, which begins to run here.
pub(in crate::vm) fn begin() {
    STACK_LIMIT.set(here().saturating_sub(MAX_NATIVE_STACK_BYTES));
}

/// Raises an error if a native function is called too deep.
///
/// # Safety
/// Called first in a native function, with its state.
#[inline(always)]
pub(in crate::vm) unsafe fn check(state: State) {
    if here() < STACK_LIMIT.get() {
        // SAFETY: the state is the caller's own.
        unsafe { overflow(state) }
    }
}

#[cold]
unsafe fn overflow(state: State) {
    // SAFETY: as in `check`; the format has no directives.
    unsafe { ffi::luaL_error(state, OVERFLOW_MESSAGE.as_ptr()) };
}

/// LuaJIT's functions that call Lua: library, name and replacement.
const CHECKED_FUNCTIONS: [(&CStr, &CStr, ffi::lua_CFunction); 4] = [
    (c"string", c"gsub", checked::<0>),
    (c"table", c"sort", checked::<1>),
    (c"os", c"time", checked::<2>),
    // This is the last one because it stays if the compiler is on.
    (c"string", c"format", checked::<3>),
];

/// LuaJIT's own functions, which are the same in all states.
static ORIGINALS: [OnceLock<ffi::lua_CFunction>; CHECKED_FUNCTIONS.len()] =
    [const { OnceLock::new() }; CHECKED_FUNCTIONS.len()];

unsafe extern "C-unwind" fn checked<const N: usize>(state: State) -> c_int {
    // SAFETY: called by Lua; the original expects nothing but the state it is given.
    unsafe {
        check(state);
        ORIGINALS[N].get().expect("set before this is called")(state)
    }
}

/// Replaces LuaJIT's functions by checked ones. With the compiler on, `string.format` stays.
pub(in crate::vm) fn install(stack: Stack, jit: bool) {
    for (n, (library, name, replacement)) in CHECKED_FUNCTIONS.iter().enumerate() {
        if jit && n == CHECKED_FUNCTIONS.len() - 1 {
            continue;
        }
        stack.global(library);
        stack.field(-1, name);
        // SAFETY: reads a value of a live state. The functions have no upvalues.
        let original = unsafe { ffi::lua_tocfunction(stack.raw(), -1) };
        stack.pop(1);
        if let Some(original) = original {
            let kept = *ORIGINALS[n].get_or_init(|| original);
            debug_assert!(std::ptr::fn_addr_eq(kept, original), "one LuaJIT in the process");
            stack.add_function(name, *replacement);
        }
        stack.pop(1);
    }
}
