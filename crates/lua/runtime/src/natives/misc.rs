//! `splay.misc_core`: the clock.

use crate::native;
use crate::vm::{Ctx, NativeModule, Return};

use super::function_table;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.misc_core",
    open: |_, stack| {
        function_table(stack, &[(c"time", time), (c"ctime", ctime), (c"now", now), (c"clock", clock)])
    },
};

/// Notes that the program, rather than a library's timer, reads a clock.
#[inline]
pub(super) fn note_clock_reading(cx: &Ctx) {
    cx.totals.clock_reader.set(Some((cx.number(), cx.pass_start())));
}

/// Whether the program has read a clock since the instance last began to run.
pub(super) fn has_just_read_clock(cx: &Ctx) -> bool {
    cx.totals.clock_reader.get() == Some((cx.number(), cx.pass_start()))
}

native! {
    /// `time() -> seconds since 1970` (microseconds resolution and better).
    fn time(cx, stack) {
        note_clock_reading(cx);
        let wall = cx.wall();
        stack.push_number(wall.as_secs_f64());
        Ok(Return::Values(1))
    }

    /// `ctime() -> seconds, microseconds` since 1970.
    fn ctime(cx, stack) {
        note_clock_reading(cx);
        let wall = cx.wall();
        stack.push_int(wall.as_secs() as i64);
        stack.push_int(i64::from(wall.subsec_micros()));
        Ok(Return::Values(2))
    }

    /// `clock() -> seconds`: the same as `now`, for a simulation's `os.clock`.
    fn clock(cx, stack) {
        note_clock_reading(cx);
        stack.push_number(cx.now().as_secs_f64());
        Ok(Return::Values(1))
    }

    /// `now() -> seconds` on the monotonic clock.
    fn now(cx, stack) {
        let now = cx.now();
        stack.push_number(now.as_secs_f64());
        Ok(Return::Values(1))
    }
}
