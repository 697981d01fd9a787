//! Runs untrusted code to completion, deterministically and within a budget.
//!
//! Opening a Lua state takes much longer than a typical run, so the state is opened once, in a zone of memory
//! that is restored byte for byte after every run. Nothing leaks from one run to the next, and a run can be abandoned
//! at any point, even in the middle of a garbage collection. That's how the budget is enforced: the stack
//! unwinds past every `pcall`, back to [`Sandbox::run`].
//!
//! Every loop in the interpreter counts towards the budget. Lua's errors unwind the stack too, so Rust's
//! destructors run.

mod bit;
mod budget;
mod library;
mod zone;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::ptr;

pub(crate) use budget::is_running;
pub use budget::{Budget, Spent, abandon, charge};
use zone::Zone;

use crate::ffi::{self, State};
use crate::spellings;
use crate::stack::Stack;

/// The budget for opening the libraries.
const SETUP: Budget = Budget { steps: u64::MAX, memory_bytes: 1 << 20, deadline: None };

/// A state that is fresh at the start of every run.
pub struct Sandbox {
    add_globals: fn(Stack),
    /// Opened by the first run. The state is never closed, because its zone is unmapped as a whole.
    opened: Option<(Box<Zone>, State)>,
}

impl Sandbox {
    /// A sandbox with the harmless parts of Lua's libraries, plus whatever `add_globals` adds.
    pub const fn new(add_globals: fn(Stack)) -> Sandbox {
        Sandbox { add_globals, opened: None }
    }

    /// Runs `body` on an empty stack. The inner error is the message of a Lua error that it didn't catch.
    pub fn run<T>(
        &mut self,
        budget: Budget,
        body: impl FnOnce(Stack) -> T,
    ) -> Result<Result<T, String>, Spent> {
        let (zone, state) = self.open(budget.memory_bytes)?;
        // SAFETY: the state lives in the zone, and nothing else runs in it.
        let stack = unsafe { Stack::from_raw(state) };
        let result = {
            let _meter = budget::start(zone, budget);
            spellings::isolated(|| catch_unwind(AssertUnwindSafe(|| stack.protect(body))))
        };
        zone.restore();
        result.map_err(|payload| *payload.downcast().unwrap_or_else(|panic| resume_unwind(panic)))
    }

    fn open(&mut self, memory_bytes: usize) -> Result<(&Zone, State), Spent> {
        if !self.opened.as_ref().is_some_and(|(zone, _)| zone.fits(memory_bytes)) {
            let zone = Zone::map(memory_bytes).ok_or(Spent::Memory)?;
            let _meter = budget::start(&zone, SETUP);
            // SAFETY: the zone is boxed, and has room for a state.
            let stack = unsafe {
                Stack::from_raw(ffi::l53_newstate(zone::allocate, ptr::from_ref(&*zone).cast_mut().cast()))
            };
            for open in [library::open, bit::open, self.add_globals] {
                stack.protect(open).expect("the libraries open");
            }
            // SAFETY: the state is open.
            unsafe { ffi::l53_gc(stack.0, ffi::GCCOLLECT, 0) };
            zone.freeze();
            self.opened = Some((zone, stack.0));
        }
        let (zone, state) = self.opened.as_ref().expect("just opened");
        Ok((zone, *state))
    }
}
