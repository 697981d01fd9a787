//! `splay.events_core`: the native part of `splay.events`. Lua names threads by strings (`thread: 0x...`).
//! See [`splay_scheduler`] for the rules of delivery.

use std::time::Duration;

use splay_scheduler::events::EventKey;

use crate::native;
use crate::vm::{Ctx, LuaType, NativeError, NativeModule, Return, Stack, push_name, thread_named};

use super::function_table;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.events_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"thread", thread),
                (c"yield", yield_),
                (c"sleep", sleep),
                (c"next_round", next_round),
                (c"wait", wait),
                (c"fire", fire),
                (c"unlocked", unlocked),
                (c"kill", kill),
                (c"status", status),
                (c"dead", dead),
                (c"place", place),
                (c"run", run),
                (c"running", running),
                (c"holds_lock", holds_lock),
                (c"on_ended", on_ended),
                (c"counts", counts),
            ],
        );
    },
};

/// Longer delays, in seconds, count as endless: a century.
const MAX_DELAY_SECONDS: f64 = 3.2e9;

/// Turns seconds into a deadline. NaN counts as no delay.
pub(crate) fn deadline_in(cx: &Ctx, seconds: f64) -> Duration {
    deadline_from(cx.now(), seconds)
}

/// As [`deadline_in`], from a given time.
pub(crate) fn deadline_from(now: Duration, seconds: f64) -> Duration {
    now + Duration::from_secs_f64(if seconds > 0.0 { seconds.min(MAX_DELAY_SECONDS) } else { 0.0 })
}

fn event_key(stack: Stack, index: i32) -> Option<EventKey> {
    match stack.kind(index) {
        LuaType::None | LuaType::Nil => None,
        LuaType::Boolean => stack.truth(index).then_some(EventKey(1, 1)),
        LuaType::Number => Some(EventKey(2, (stack.number(index).unwrap_or(0.0) + 0.0).to_bits())),
        LuaType::LightUserdata => Some(EventKey(3, stack.userdata(index) as u64)),
        LuaType::String => Some(EventKey(4, stack.pointer(index) as u64)),
        _ => Some(EventKey(5, stack.pointer(index) as u64)),
    }
}

native! {
    /// `thread(function or coroutine[, main]) -> name`; `main`: it can be the program's main work, if the main chunk
    /// creates it first.
    fn thread(cx, stack) {
        let may_be_first = stack.truth(2);
        stack.set_top(1);
        let id = match stack.kind(1) {
            LuaType::Function => Some(cx.spawn(stack)),
            LuaType::Thread => cx.adopt(stack),
            _ => None,
        };
        let id = id.ok_or_else(|| stack.wrong_type(1, "function"))?;
        if may_be_first {
            cx.note_created(id);
        }
if !stack.wants_results() {
            return Ok(Return::Values(0));
        }
        push_name(stack, id);
        Ok(Return::Values(1))
    }

    /// `yield() -> true, nil` after one pass.
    fn yield_(cx, stack) {
        let id = cx.thread()?;
        cx.sleep(id, None);
        Ok(Return::Suspend)
    }

    /// `sleep(seconds) -> true`; nil or negative: as `yield`.
    fn sleep(cx, stack) {
        let id = cx.thread()?;
        match stack.number(1) {
            Some(seconds) if seconds >= 0.0 => cx.sleep(id, Some(deadline_in(cx, seconds))),
            None if !stack.is_nil(1) => return Err(stack.wrong_type(1, "number")),
            _ => cx.sleep(id, None),
        }
        Ok(Return::Suspend)
    }

    /// `next_round(start, period, last) -> round, seconds` until it begins. Lua's numbers are too coarse for a time since 1970 in
    /// nanoseconds, so instances that computed this at different times would wake at different instants.
    fn next_round(cx, stack) {
        let start = Duration::from_micros((stack.check_number(1)? * 1e6).round() as u64);
        let (period, last) = (stack.check_number(2)?, stack.check_number(3)?);
        let elapsed = cx.wall().as_nanos() as i128 - start.as_nanos() as i128;
        let begin_of = |round: f64| (round * period * 1e9).round() as i128;
        let mut round = (elapsed as f64 / (period * 1e9)).floor().max(last + 1.0);
        while begin_of(round) <= elapsed {
            round += 1.0;
        }
        stack.push_number(round);
        stack.push_number(begin_of(round).saturating_sub(elapsed) as f64 / 1e9);
        Ok(Return::Values(2))
    }

    /// `wait(event[, timeout]) -> arguments` or `true, arguments` / `false, "timeout"`.
    fn wait(cx, stack) {
        let id = cx.thread()?;
        let Some(key) = event_key(stack, 1) else {
            cx.sleep(id, None);
            return Ok(Return::Suspend);
        };
        let deadline = match stack.number(2) {
            Some(seconds) => Some(deadline_in(cx, seconds)),
            None if stack.is_nil(2) || !stack.truth(2) => None,
            None => return Err(stack.wrong_type(2, "number")),
        };
        cx.wait_event(id, stack, 1, key, deadline);
        Ok(Return::Suspend)
    }

    /// `fire(event, ...) -> true`, or false if it is already pending.
    fn fire(cx, stack) {
        let key = event_key(stack, 1)
            .ok_or_else(|| NativeError::Argument(1, "event name expected, got nil".to_owned()))?;
        let fired = stack.reserve(4) && cx.fire_event(stack, 1, key);
        stack.push_bool(fired);
        Ok(Return::Values(1))
    }

    /// `unlocked(lock)`: like `fire`, but resumes waiters only while the lock's `inside` is below its `max`.
    fn unlocked(cx, stack) {
        stack.check_table(1)?;
        stack.set_top(1);
        cx.fire_lock(stack, 1, event_key(stack, 1).expect("a table can name an event"));
        Ok(Return::Values(0))
    }

    /// `kill(name) -> true` or `nil, "not found"`. Killing oneself does not return.
    fn kill(cx, stack) {
        let id = stack.bytes(1).as_deref().and_then(thread_named);
        if id.is_some() && cx.thread().ok() == id {
            cx.kill(id.expect("checked"));
            return Ok(Return::Suspend);
        }
        if id.is_some_and(|id| cx.kill(id)) {
            stack.push_bool(true);
            return Ok(Return::Values(1));
        }
        stack.push_nil();
        stack.push_str("not found");
        Ok(Return::Values(2))
    }

    /// `status(name) -> "suspended" | "running" | "normal" | "dead"`
    fn status(cx, stack) {
        let status = stack.bytes(1).as_deref().and_then(thread_named).map_or("dead", |id| cx.status(id));
        stack.push_str(status);
        Ok(Return::Values(1))
    }

    /// `dead(name) -> boolean`
    fn dead(cx, stack) {
        let status = stack.bytes(1).as_deref().and_then(thread_named).map_or("dead", |id| cx.status(id));
        stack.push_bool(status == "dead");
        Ok(Return::Values(1))
    }

    /// `place(function) -> string`: where it is defined, `app.lua:12`.
    fn place(cx, stack) {
        let place = stack.definition(1).map_or("?".to_owned(), |(file, line)| format!("{file}:{line}"));
        stack.push_str(&place);
        Ok(Return::Values(1))
    }

    /// `run()`: the main chunk waits until nothing can run any more.
    fn run(cx, stack) {
        let first = if stack.is_nil(1) { cx.first_created() } else { stack.bytes(1).as_deref().and_then(thread_named) };
        if let Some(first) = first {
            cx.set_first_thread(first);
        }
        Ok(cx.begin_run(stack))
    }

    /// `running() -> name` of the current thread, or nil.
    fn running(cx, stack) {
        match cx.thread() {
            Ok(id) => push_name(stack, id),
            Err(_) => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `holds_lock()`: has the function given to `on_ended` called when this thread ends.
    fn holds_lock(cx, stack) {
        cx.mark_lock_holder();
        Ok(Return::Values(0))
    }

    /// `on_ended(function(name, how))`: how is "end", "error" or "kill".
    fn on_ended(cx, stack) {
        stack.check_function(1)?;
        stack.set_top(1);
        cx.set_ended_hook(stack.store());
        Ok(Return::Values(0))
    }

    /// `counts() -> threads, runnable, created, ended, killed, passes, fires, names, waiting, timers`
    fn counts(cx, stack) {
        let counts = cx.counts();
        for n in counts {
            stack.push_int(n as i64);
        }
        Ok(Return::Values(counts.len() as i32))
    }
}
