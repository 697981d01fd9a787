//! An ordinary Lua 5.3 state, with all standard libraries and no limits.

use crate::ffi::{self, State};
use crate::stack::Stack;

/// A state for trusted scripts. Don't give it functions that are written in Rust: a script could call them from a
/// coroutine, where errors don't unwind (see `c/config.h`).
#[derive(Debug)]
pub struct Interpreter(State);

impl Default for Interpreter {
    fn default() -> Interpreter {
        // SAFETY: the libraries are opened in a new state.
        unsafe {
            let state = ffi::l53L_newstate();
            assert!(!state.0.is_null(), "no memory for a Lua state");
            ffi::l53L_openlibs(state);
            Interpreter(state)
        }
    }
}

impl Interpreter {
    /// Runs `body` on an empty stack. Returns the message of any Lua error that it doesn't catch.
    pub fn run<T>(&self, body: impl FnOnce(Stack) -> T) -> Result<T, String> {
        // SAFETY: the state is open, and belongs to this thread.
        unsafe { Stack::from_raw(self.0) }.protect(body)
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        // SAFETY: nothing borrows the state any more.
        unsafe { ffi::l53_close(self.0) }
    }
}
