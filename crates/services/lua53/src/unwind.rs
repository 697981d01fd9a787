//! Raises and catches Lua's errors by unwinding. Lua normally uses `longjmp`, which would skip the destructors of the
//! Rust frames in between.

use std::ffi::{c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::ffi::State;
use crate::sandbox::{self, Spent};

/// Unwinding takes about as long as this many instructions.
const ERROR_STEPS: usize = 300;

/// The payload of a Lua error. Lua itself keeps the error's value and status.
struct LuaError;

#[unsafe(no_mangle)]
extern "C-unwind" fn l53_throw(is_out_of_memory: c_int) -> ! {
    if is_out_of_memory != 0 && sandbox::is_running() {
        sandbox::abandon(Spent::Memory);
    }
    sandbox::charge(ERROR_STEPS);
    resume_unwind(Box::new(LuaError))
}

/// Catches Lua's errors, but neither panics nor an exhausted budget.
#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn l53_try(
    body: unsafe extern "C-unwind" fn(State, *mut c_void),
    state: State,
    data: *mut c_void,
) {
    // SAFETY: Lua passes a function together with its arguments.
    let result = catch_unwind(AssertUnwindSafe(|| unsafe { body(state, data) }));
    if let Err(payload) = result
        && !payload.is::<LuaError>()
    {
        resume_unwind(payload);
    }
}
