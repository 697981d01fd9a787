//! Entry and exit of native functions.
//!
//! - A native function may push [`super::stack::MIN_FREE`] values without asking; beyond that it calls
//!   [`Stack::reserve`].
//! - Our own errors are returned as [`NativeError`]. [`enter`] raises them after every Rust value of the
//!   function has been dropped.

use std::ffi::{c_int, c_void};

use mlua::ffi;

use super::stack::{Stack, State};
use crate::vm::ctx::Ctx;
use crate::vm::sharing::lua_state::InstanceCell;

/// Successful end of a native function.
pub enum Return {
    /// The topmost values are its results.
    Values(i32),
    /// The thread waits; the scheduler resumes it with the results.
    Suspend,
}

/// Failure of a native function, raised as a Lua error.
#[derive(Debug)]
pub enum NativeError {
    /// Message prefixed with the position of the caller, as `error(msg)` does.
    Message(String),
    /// Bad argument: its number and its fault.
    Argument(i32, String),
    /// The value on top of the stack is the error object.
    OnStack,
}

impl From<String> for NativeError {
    fn from(message: String) -> Self {
        NativeError::Message(message)
    }
}

impl From<&str> for NativeError {
    fn from(message: &str) -> Self {
        NativeError::Message(message.to_owned())
    }
}

/// Result of a native function.
pub type NativeResult = Result<Return, NativeError>;

/// Address that marks a request to the scheduler when it is yielded.
static REQUEST_MARK: u8 = 0;

/// The light userdata that a suspended native call yields before its arguments, seen by nested coroutines.
pub fn request_mark() -> *mut c_void {
    (&raw const REQUEST_MARK).cast_mut().cast()
}

/// Runs the body of a native function and raises its error or yields for it.
///
/// # Safety
/// Called by Lua with its own state, as the last action of an `extern "C-unwind"` function.
#[inline(always)]
pub unsafe fn enter(state: State, body: impl FnOnce(Stack) -> NativeResult) -> c_int {
    // SAFETY: as promised by the caller.
    unsafe {
        super::depth::check(state);
        match body(Stack::from_raw(state)) {
            Ok(Return::Values(n)) => n,
            // A light userdata is pushed into the guaranteed slots; the yield is the function's last
            // action.
            Ok(Return::Suspend) => {
                if let Some(cx) = Ctx::running()
                    && !cx.can_suspend(state)
                    && let Some(results) = cx.block(Stack::from_raw(state))
                {
                    return results;
                }
                // After a tail call, only this frame has the arguments. LuaJIT drops the values that are not yielded.
                ffi::lua_pushlightuserdata(state, request_mark());
                ffi::lua_insert(state, 1);
                ffi::lua_yield(state, ffi::lua_gettop(state))
            }
            // The error was turned into a Lua value and dropped before it is raised.
            Err(error) => raise(state, error),
        }
    }
}

/// Runs the body of a finaliser. It may run at any depth, because finalisers do not nest. The body gets the object's
/// stack, and the instance that had the object if that has not ended.
///
/// # Safety
/// Called by Lua with its own state, as the last action of a function that [`Ctx::push_finaliser`] pushed.
pub unsafe fn finalise(state: State, body: impl FnOnce(Option<&Ctx>, Stack)) -> c_int {
    // SAFETY: as promised by the caller.
    let stack = unsafe { Stack::from_raw(state) };
    let address = stack.number(ffi::lua_upvalueindex(1)).unwrap_or_default() as usize;
    let instance_cell = std::ptr::with_exposed_provenance::<InstanceCell>(address);
    // SAFETY: as promised by the caller.
    unsafe { InstanceCell::enter(instance_cell, |owner| body(owner, stack)) };
    0
}

#[cold]
unsafe fn raise(state: State, error: NativeError) -> c_int {
    // SAFETY: the state is the caller's own; the message is then on top of its stack, and no Rust value alive in
    // this frame.
    unsafe {
        let argument = push_error(Stack::from_raw(state), error);
        if argument > 0 {
            return ffi::luaL_argerror(state, argument, ffi::lua_tolstring(state, -1, std::ptr::null_mut()));
        }
        ffi::lua_error(state)
    }
}

/// Pushes the error value. Returns the number of the bad argument, or 0.
fn push_error(stack: Stack, error: NativeError) -> i32 {
    match error {
        NativeError::Message(message) => {
            // SAFETY: luaL_where pushes one string.
            unsafe { ffi::luaL_where(stack.raw(), 1) };
            let mut text = stack.bytes(-1).unwrap_or_default().to_vec();
            text.extend_from_slice(message.as_bytes());
            stack.push_bytes(&text);
            0
        }
        NativeError::Argument(number, message) => {
            stack.push_str(&message);
            number
        }
        NativeError::OnStack => 0,
    }
}

/// Declares native functions: `native! { fn name(cx, stack) { body returning NativeResult } }`.
/// `cx` is the running instance's [`crate::vm::Ctx`].
#[macro_export]
macro_rules! native {
    ($( $(#[$meta:meta])* $vis:vis fn $name:ident($cx:ident, $stack:ident) $body:block )*) => {
        $(
            $(#[$meta])*
            $vis unsafe extern "C-unwind" fn $name(state: $crate::vm::State) -> std::ffi::c_int {
                #[allow(unused_variables)]
                fn body($cx: &$crate::vm::Ctx, $stack: $crate::vm::Stack) -> $crate::vm::NativeResult $body
                // SAFETY: called by Lua; the context is set while an instance runs.
                unsafe {
                    $crate::vm::enter(state, |stack| match stack.running() {
                        Some(cx) => body(cx, stack),
                        None => Err("the instance has ended".into()),
                    })
                }
            }
        )*
    };
}
