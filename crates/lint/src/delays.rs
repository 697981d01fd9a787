//! Finds delays that outlast a run, which is what happens when a program passes milliseconds instead of seconds.

use crate::names::Names;
use crate::tree::{Chunk, Position, each_expr};

/// Nobody means a smaller number as milliseconds, and a larger one stands for "forever".
const LIKELY_MILLISECONDS: std::ops::RangeInclusive<f64> = 100.0..=60_000.0;

/// The functions whose first argument is a delay.
const TIMERS: [(&str, &str); 3] =
    [("splay.events", "sleep"), ("splay.events", "periodic"), ("splay.messages", "every")];

pub fn first_beyond(chunk: &Chunk, names: &Names, limit_seconds: f64) -> Option<(Position, f64)> {
    let mut first = None;
    each_expr(&chunk.body, |expr| {
        if let Some(call) = expr.call()
            && let Some((module, name)) = names.member(&call.callee)
            && TIMERS.contains(&(module.canonical().as_str(), name.as_str()))
            && let Some(seconds) = call.arguments.first().and_then(|delay| delay.number())
            && seconds > limit_seconds
            && LIKELY_MILLISECONDS.contains(&seconds)
        {
            first.get_or_insert((expr.at, seconds));
        }
    });
    first
}
