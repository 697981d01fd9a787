//! `splay.cpu_core`: lets a thread wait for work of its instance's processor.

use std::time::Duration;

use splay_scheduler::processor::SpendNumber;
use splay_scheduler::threads::ThreadId;

use super::function_table;
use crate::native;
use crate::vm::{Ctx, DeadlineResult, NativeError, NativeModule, Request, Return, Stack};

pub const MODULE: NativeModule =
    NativeModule { name: "splay.cpu_core", open: |_, stack| function_table(stack, &[(c"spend", spend)]) };

/// Longest piece of work. A greater number is likely to be in another unit.
const MAX_SECONDS: f64 = 3600.0;

struct Work(SpendNumber);

impl Request for Work {
    fn poll(&mut self, _: &Ctx, _: Stack) -> Option<i32> {
        None
    }

    fn expired(&mut self, _: &Ctx, _: Stack) -> DeadlineResult {
        DeadlineResult::Over(0)
    }

    fn release(&mut self, cx: &Ctx, _: ThreadId) {
        cx.cancel_work(self.0);
    }

    fn continues_step(&self) -> bool {
        true
    }
}

/// Reads the seconds of a piece of work.
pub(super) fn work_at(stack: Stack, index: i32) -> Result<Duration, NativeError> {
    let seconds = stack.check_number(index)?;
    if !(0.0..=MAX_SECONDS).contains(&seconds) {
        return Err(format!("work takes 0 to {MAX_SECONDS} seconds, not {seconds}").into());
    }
    Ok(Duration::from_secs_f64(seconds))
}

native! {
    /// `spend(seconds)`
    fn spend(cx, stack) {
        let work = work_at(stack, 1)?;
        if work.is_zero() {
            return Ok(Return::Values(0));
        }
        let piece = cx.spend(work, cx.waiter()?);
        // A wait that blocks keeps the worker from ending the piece.
        let deadline = (!cx.can_suspend(stack.raw())).then(|| cx.now() + work);
        cx.suspend(Box::new(Work(piece)), deadline)
    }
}
