//! `splay.check_core`: reports the results of `splay.check` to the host, and lets the host run global checks.

mod global;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use splay_history::{Model, Phase, Value};

use super::function_table;
use crate::codec::benc;
use crate::host::{CheckReport, Report, VERDICT};
use crate::native;
use crate::vm::{Ctx, Instance, LuaType, NativeError, NativeModule, Return, Stack};

pub use global::ExposedState;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.check_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"install", install),
                (c"has_invariant", has_invariant),
                (c"look", global::look),
                (c"violated", violated),
                (c"declare", declare),
                (c"reached", reached),
                (c"awaits", awaits),
                (c"decided", decided),
                (c"pending", pending),
                (c"assumes", assumes),
                (c"judge_after", judge_after),
                (c"awaits_verdict", awaits_verdict),
                (c"verdict", verdict),
                (c"accepts", accepts),
                (c"invoke", invoke),
                (c"ended", ended),
                (c"wake", wake),
                (c"agree_within", agree_within),
                (c"must_agree", must_agree),
                (c"is_in_core", is_in_core),
                (c"simulated", simulated),
            ],
        );
    },
};

/// Real timers fire late, so a condition that becomes true exactly at its deadline is seen after it.
const TIMER_SLACK: Duration = Duration::from_millis(50);

/// Functions of `splay.check`, as references of the registry; 0: none.
#[derive(Default)]
struct Installed {
    evaluate: Cell<i32>,
    expose: Cell<i32>,
    /// Names and messages of the global checks that were violated.
    violated: RefCell<BTreeMap<String, String>>,
}

/// Evaluates the program's checks; runs after each pass of the scheduler.
fn evaluate(cx: &Ctx) {
    let reference = cx.extension::<Installed>().evaluate.get();
    call_installed(cx, reference, |_| 0, |_| ());
}

impl Instance {
    /// State that the program shows to the global checks of all instances (`check.expose`).
    pub fn exposed_state(&self) -> Option<Vec<u8>> {
        let cx = self.context();
        let _running = cx.enter();
        let reference = cx.existing_extension::<Installed>()?.expose.get();
        call_installed(cx, reference, |_| 0, |stack| stack.bytes(-1).map(<[u8]>::to_vec)).flatten()
    }

    /// Takes the message with which a global check was last violated.
    pub(crate) fn take_global_violation(&self, name: &str) -> Option<String> {
        self.context().existing_extension::<Installed>()?.violated.borrow_mut().remove(name)
    }
}

/// Calls one of the functions on the main state. An error that it raises is a violation.
fn call_installed<T>(
    cx: &Ctx,
    reference: i32,
    push: impl FnOnce(Stack) -> i32,
    take: impl FnOnce(Stack) -> T,
) -> Option<T> {
    if reference == 0 || std::thread::panicking() {
        return None;
    }
    let stack = cx.main_stack();
    let top = stack.top();
    stack.reserve(8);
    stack.stored(reference);
    let arguments = push(stack);
    let (answered, cut) = cx.limited_call(stack, arguments, 1);
    let answer = if answered {
        Some(take(stack))
    } else if cut && cx.is_halted() {
        let place = stack.text(-1).unwrap_or_default();
        cx.warn("interrupted code", || format!("instance {} was evaluating a check: {place}", cx.number()));
        None
    } else {
        let message = stack.text(-1).unwrap_or_default();
        report(
            cx,
            CheckReport::Violated { name: "splay.check".to_owned(), message, within: None, global: false },
        );
        None
    };
    stack.set_top(top);
    answer
}

fn report(cx: &Ctx, check: CheckReport) {
    let (instance, at) = (cx.number(), cx.driver().wall());
    cx.report(Report::Check { instance, at, check: Box::new(check) });
}

/// Whether a node has to keep its deadlines.
fn must_progress(cx: &Ctx, node: u32) -> bool {
    cx.totals.core.borrow().as_ref().is_none_or(|core| core.contains(node))
}

/// The end of a time that a condition has from now on. Under permanent faults, that time begins after their last change.
fn deadline(cx: &Ctx, seconds: f64) -> Duration {
    let stable_since = cx.totals.core.borrow().as_ref().map(|core| core.stable_since);
    cx.now().max(stable_since.unwrap_or_default()) + Duration::from_secs_f64(seconds.clamp(0.0, 1e9))
}

fn text(stack: Stack, index: i32) -> Result<String, NativeError> {
    stack.check_bytes(index).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// Values from an index on, in bencode. Nil is empty.
fn values(stack: Stack, from: i32) -> Result<Vec<Value>, NativeError> {
    (from..=stack.top()).map(|index| value(stack, index)).collect()
}

fn value(stack: Stack, index: i32) -> Result<Value, NativeError> {
    let mut out = Vec::new();
    match stack.kind(index) {
        LuaType::Nil => {}
        LuaType::Boolean | LuaType::Number | LuaType::String | LuaType::Table | LuaType::LightUserdata => {
            benc::encode(stack, index, &mut out).map_err(|error| error.to_string())?;
        }
        _ => return Err(format!("a {} cannot be kept in a history", stack.type_name(index)).into()),
    }
    Ok(out.into())
}

fn model(stack: Stack, index: i32) -> Result<Model, NativeError> {
    let name = text(stack, index)?;
    let wrong = || format!("no model is called `{name}`: register, map, set, queue, append, registers");
    Model::named(&name).ok_or_else(|| wrong().into())
}

native! {
    /// `install(evaluate, expose)`: sets functions that the host calls.
    fn install(cx, stack) {
        let installed = cx.extension::<Installed>();
        stack.push_value(1);
        installed.evaluate.set(stack.store());
        stack.push_value(2);
        installed.expose.set(stack.store());
        cx.run_after_passes(evaluate);
        cx.totals.has_checks.set(true);
        Ok(Return::Values(0))
    }

    /// `has_invariant()`: the program has a check without a deadline.
    fn has_invariant(cx, _stack) {
        cx.totals.has_invariants.set(true);
        Ok(Return::Values(0))
    }

    /// `violated(name, message, within, global)`: a property is violated. It had `within` seconds to become
    /// true; nil: none. `global`: it is a property of all instances together.
    fn violated(cx, stack) {
        let within = stack.number(3).map(|seconds| Duration::from_secs_f64(seconds.clamp(0.0, 1e9)));
        let (name, message, global) = (text(stack, 1)?, text(stack, 2)?, stack.truth(4));
        if within.is_some() && !global && !must_progress(cx, cx.number()) {
            return Ok(Return::Values(0));
        }
        cx.trace_violation(&name);
        if global {
            cx.extension::<Installed>().violated.borrow_mut().insert(name.clone(), message.clone());
        }
        report(cx, CheckReport::Violated { name, message, within, global });
        Ok(Return::Values(0))
    }

    /// `declare(name)`: some instance should reach this state.
    fn declare(cx, stack) {
        let name = text(stack, 1)?;
        report(cx, CheckReport::Declared { name });
        Ok(Return::Values(0))
    }

    /// `reached(name)`: this instance has reached the state.
    fn reached(cx, stack) {
        let name = text(stack, 1)?;
        report(cx, CheckReport::Reached { name });
        Ok(Return::Values(0))
    }

    /// `awaits(seconds, name)`: a condition has to become true within that time.
    fn awaits(cx, stack) {
        let within = Duration::from_secs_f64(stack.check_number(1)?.clamp(0.0, 1e9));
        report(cx, CheckReport::Awaited { name: text(stack, 2)?, within });
        Ok(Return::Values(0))
    }

    /// `decided(name)`: such a condition is true or late.
    fn decided(cx, stack) {
        report(cx, CheckReport::Decided { name: text(stack, 1)? });
        Ok(Return::Values(0))
    }

    /// `pending(name)`: the nodes have yet to agree.
    fn pending(cx, stack) {
        report(cx, CheckReport::Pending { name: text(stack, 1)? });
        Ok(Return::Values(0))
    }

    /// `assumes(faults, reason)`: the program does not tolerate these faults.
    fn assumes(cx, stack) {
        report(cx, CheckReport::Assumed { faults: text(stack, 1)?, reason: text(stack, 2)? });
        Ok(Return::Values(0))
    }

    /// `judge_after() -> left, whole`: seconds until verdicts count, from now and from the start of the run. Returns
    /// nothing without `--judge-after`.
    fn judge_after(cx, stack) {
        let Some(after) = cx.totals.judge_after.get() else { return Ok(Return::Values(0)) };
        stack.push_number(after.saturating_sub(cx.now()).as_secs_f64());
        stack.push_number(after.as_secs_f64());
        Ok(Return::Values(2))
    }

    /// `awaits_verdict()`: with `--judge-after`, reports that the program has a judge.
    fn awaits_verdict(cx, _stack) {
        if let Some(after) = cx.totals.judge_after.get() {
            report(cx, CheckReport::VerdictAwaited { after });
        }
        Ok(Return::Values(0))
    }

    /// `verdict(correct, line)`: with `--judge-after`, reports the verdict as the result of a check.
    fn verdict(cx, stack) {
        let Some(after) = cx.totals.judge_after.get() else { return Ok(Return::Values(0)) };
        report(cx, CheckReport::VerdictGiven);
        if !stack.truth(1) {
            let (name, message) = (VERDICT.to_owned(), text(stack, 2)?);
            cx.trace_violation(&name);
            report(cx, CheckReport::Violated { name, message, within: cx.now().checked_sub(after), global: true });
        }
        Ok(Return::Values(0))
    }

    /// `accepts(model) -> true`, or an error.
    fn accepts(_cx, stack) {
        model(stack, 1)?;
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `invoke(history, model, number, name, ...)`: an operation begins.
    fn invoke(cx, stack) {
        let (history, model, number) = (text(stack, 1)?, model(stack, 2)?, stack.check_number(3)? as u64);
        let (name, arguments) = (text(stack, 4)?, values(stack, 5)?);
        model.accepts(&name, &arguments).map_err(|error| error.to_string())?;
        let phase = Phase::Invoke { name, arguments };
        cx.trace_operation();
        report(cx, CheckReport::Operation { history, model, number, phase });
        Ok(Return::Values(0))
    }

    /// `ended(history, model, number, name, "ok", ...)`, or `"fail"`, or `"info"`: the operation has ended.
    fn ended(cx, stack) {
        let (history, model, number) = (text(stack, 1)?, model(stack, 2)?, stack.check_number(3)? as u64);
        let phase = match stack.check_bytes(5)? {
            b"ok" => {
                let results = values(stack, 6)?;
                model.accepts_result(&text(stack, 4)?, &results).map_err(|error| error.to_string())?;
                Phase::Ok(results)
            }
            b"fail" => Phase::Fail,
            _ => Phase::Info,
        };
        cx.trace_operation();
        report(cx, CheckReport::Operation { history, model, number, phase });
        Ok(Return::Values(0))
    }

    /// `wake(seconds) -> time, latest`: runs a pass after that time, if the program has not ended. Up to `latest` it is on time.
    fn wake(cx, stack) {
        let time = deadline(cx, stack.check_number(1)?);
        cx.run_at(time, false, Box::new(|_| ()));
        stack.push_number(time.as_secs_f64());
        stack.push_number(if cx.repeats_earlier_release() { f64::INFINITY } else { (time + TIMER_SLACK).as_secs_f64() });
        Ok(Return::Values(2))
    }

    /// `agree_within(name, seconds)`: the nodes have at least this time to agree. In real time it only warns.
    fn agree_within(cx, stack) {
        let (name, time) = (text(stack, 1)?, deadline(cx, stack.check_number(2)?));
        if !cx.driver().is_virtual() {
            cx.warn("convergence", || format!("`{name}` is not checked: check.converges needs a simulation"));
            return Ok(Return::Values(0));
        }
        let mut all = cx.totals.agreement_due.borrow_mut();
        all.entry(name).and_modify(|due| *due = time.max(*due)).or_insert(time);
        cx.run_at(time, false, Box::new(move |cx| {
            let is_still_due = cx.totals.agreement_due.borrow().values().any(|due| *due == time);
            cx.totals.is_agreement_due.update(|is_due| is_due || is_still_due);
        }));
        Ok(Return::Values(0))
    }

    /// `must_agree(name) -> boolean`: that time is over.
    fn must_agree(cx, stack) {
        let name = text(stack, 1)?;
        let is_due = cx.totals.agreement_due.borrow().get(&name).is_none_or(|due| *due <= cx.driver().now());
        stack.push_bool(is_due);
        Ok(Return::Values(1))
    }

    /// `is_in_core(position) -> boolean`: true for all nodes, unless the run has permanent faults.
    fn is_in_core(cx, stack) {
        stack.push_bool(must_progress(cx, stack.check_number(1)? as u32));
        Ok(Return::Values(1))
    }

    /// `simulated() -> boolean`
    fn simulated(cx, stack) {
        let simulated = cx.driver().is_virtual();
        stack.push_bool(simulated);
        Ok(Return::Values(1))
    }
}
