//! `splay.cpu_core`: lets a thread wait for work of its instance's processor.

use std::time::Duration;

use super::function_table;
use crate::native;
use crate::scheduler::threads::ThreadId;
use crate::vm::{Ctx, DeadlineResult, NativeModule, Request, Return, Stack};

pub const MODULE: NativeModule =
    NativeModule { name: "splay.cpu_core", open: |_, stack| function_table(stack, &[(c"spend", spend)]) };

/// Longest piece of work. A greater number is likely to be in another unit.
const MAX_SECONDS: f64 = 3600.0;

struct Work;

impl Request for Work {
    fn poll(&mut self, _: &Ctx, _: Stack) -> Option<i32> {
        None
    }

    fn expired(&mut self, _: &Ctx, _: Stack) -> DeadlineResult {
        DeadlineResult::Over(0)
    }

    fn release(&mut self, _: &Ctx, _: ThreadId) {}

    fn continues_step(&self) -> bool {
        true
    }
}

native! {
    /// `spend(seconds)`
    fn spend(cx, stack) {
        let seconds = stack.check_number(1)?;
        if !(0.0..=MAX_SECONDS).contains(&seconds) {
            return Err(format!("work takes 0 to {MAX_SECONDS} seconds, not {seconds}").into());
        }
        if seconds == 0.0 {
            return Ok(Return::Values(0));
        }
        cx.waiter()?;
        let end = cx.spend(Duration::from_secs_f64(seconds));
        cx.suspend(Box::new(Work), Some(end))
    }
}
