//! `splay.misc_core`: the clock, and random numbers from distributions.

use std::cell::RefCell;
use std::collections::BTreeMap;

use splay_model::distribution::Distribution;

use crate::native;
use crate::vm::{Ctx, NativeModule, Return};

use super::{function_table, lists};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.misc_core",
    open: |_, stack| {
        function_table(
            stack,
            &[(c"time", time), (c"ctime", ctime), (c"now", now), (c"clock", clock), (c"draw", draw)],
        )
    },
};

/// A program can format a new text for every draw, so the cache is emptied at this size.
const MAX_DISTRIBUTIONS: usize = 64;

thread_local! {
    /// Parsed distributions, by their text.
    static DISTRIBUTIONS: RefCell<BTreeMap<Vec<u8>, Distribution>> = RefCell::default();
}

fn quantile(text: &[u8], share: impl FnOnce() -> f64) -> Result<f64, String> {
    DISTRIBUTIONS.with_borrow_mut(|known| {
        if let Some(distribution) = known.get(text) {
            return Ok(distribution.quantile(share()));
        }
        let distribution: Distribution = String::from_utf8_lossy(text).parse()?;
        if known.len() == MAX_DISTRIBUTIONS {
            known.clear();
        }
        Ok(known.entry(text.to_vec()).or_insert(distribution).quantile(share()))
    })
}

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
        cx.totals.timer_reader.set(Some((cx.number(), cx.pass_start())));
        stack.push_number(cx.now().as_secs_f64());
        Ok(Return::Values(1))
    }

    /// `draw(text) -> number`, or nil and what is wrong with the text. It uses one number of the instance's `math.random`.
    fn draw(cx, stack) {
        match quantile(&stack.bytes(1).unwrap_or_default(), || lists::random_fraction(cx, stack)) {
            Ok(value) => {
                stack.push_number(value);
                Ok(Return::Values(1))
            }
            Err(problem) => {
                stack.push_nil();
                stack.push_str(&problem);
                Ok(Return::Values(2))
            }
        }
    }

    /// `now() -> seconds` on the monotonic clock.
    fn now(cx, stack) {
        let now = cx.now();
        stack.push_number(now.as_secs_f64());
        Ok(Return::Values(1))
    }
}
