//! `splay.check_core`: registers the checks of `splay.check` and `splay.proof`, and reports how they fare.

mod convergence;
mod global;
mod history;
mod new_entries;
pub(crate) mod news;
pub(crate) mod states;

use std::cell::Cell;
use std::time::Duration;

use super::function_table;
use crate::codec::benc;
use crate::host::{CheckKind, CheckReport, CheckStage, CoverageReport, Deadline, Difference, VERDICT};
use crate::native;
use crate::vm::reporting::checks::Exposure;
use crate::vm::{Ctx, Instance, NativeError, NativeModule, Return, Stack};

pub use global::ExposedState;
pub use states::MODULE as STATES_MODULE;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.check_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"install", install),
                (c"register", register),
                (c"exercised", exercised),
                (c"met", met),
                (c"unmet", unmet),
                (c"lacked_node", lacked_node),
                (c"violated", violated),
                (c"awaits", awaits),
                (c"wake", wake),
                (c"assumes", assumes),
                (c"tolerates", tolerates),
                (c"judge_after", judge_after),
                (c"configured_loss", configured_loss),
                (c"awaits_verdict", awaits_verdict),
                (c"verdict", verdict),
                (c"simulated", simulated),
                (c"warn", warn),
                (c"look", global::look),
                (c"code_of", global::code_of),
                (c"accepts", history::accepts),
                (c"invoke", history::invoke),
                (c"ended", history::ended),
                (c"converge_within", convergence::converge_within),
                (c"allowed_time", convergence::allowed_time),
                (c"is_in_core", convergence::is_in_core),
                (c"add_update", convergence::add_update),
                (c"update", convergence::update),
                (c"is_vacuous", convergence::is_vacuous),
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
    conclude: Cell<i32>,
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
        // The library returns an empty string for nil, and true once it has encoded a state.
        let take = |stack: Stack| match stack.bytes(-1) {
            Some(bytes) => Some(bytes.to_vec()),
            None if stack.truth(-1) => states::take_encoded(cx),
            None => None,
        };
        call_installed(cx, reference, |_| 0, take).flatten()
    }

    /// Like [`Instance::exposed_state`], but also remembers that the node takes part in the global checks.
    pub(crate) fn state_for_checks(&self) -> Option<Vec<u8>> {
        let state = self.exposed_state();
        states::note_presence(self.context(), state.is_some());
        state
    }

    /// Takes a last look at the conditions of `check.eventually`. `is_own_end`: the program has ended by itself.
    pub(crate) fn conclude_checks(&self, is_own_end: bool) {
        let cx = self.context();
        if let Some(installed) = cx.existing_extension::<Installed>().filter(|_| !cx.is_halted()) {
            let _running = cx.enter();
            let push = |stack: Stack| {
                stack.push_bool(is_own_end);
                1
            };
            call_installed(cx, installed.conclude.get(), push, |_| ());
        }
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
        cx.report_check(CheckReport::violation("splay.check".to_owned(), stack.text(-1).unwrap_or_default()));
        None
    };
    stack.set_top(top);
    answer
}

/// Whether a node has to keep its deadlines.
fn must_progress(cx: &Ctx, node: u32) -> bool {
    cx.totals.core.borrow().as_ref().is_none_or(|core| core.contains(node))
}

/// The end of a time that a condition has from now on. Under permanent faults, that time begins after their last change.
fn deadline(cx: &Ctx, within: Duration) -> Duration {
    let stable_since = cx.totals.core.borrow().as_ref().map(|core| core.stable_since);
    cx.now().max(stable_since.unwrap_or_default()) + within
}

fn text(stack: Stack, index: i32) -> Result<String, NativeError> {
    stack.check_bytes(index).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

fn seconds(stack: Stack, index: i32) -> Result<Duration, NativeError> {
    let seconds = Duration::try_from_secs_f64(stack.check_number(index)?.clamp(0.0, 1e9));
    seconds.map_err(|_| "a check needs a number of seconds, not NaN".into())
}

/// Encodes the first value of the list at an index; `None`: there is no such value.
fn first_of_list(stack: Stack, index: i32) -> Option<Vec<u8>> {
    let mut list = Vec::new();
    benc::encode(stack, index, &mut list).ok()?;
    let values = list.strip_prefix(b"l").filter(|values| *values != b"e")?;
    Some(values[..benc::skip(values).ok()?].to_vec())
}

/// Reads the first two arguments of most functions here.
fn kind_and_name(stack: Stack) -> Result<(CheckKind, String), NativeError> {
    let function = stack.check_bytes(1)?;
    let Some(kind) = str::from_utf8(&function).ok().and_then(CheckKind::of_function) else {
        return Err("no such kind of check".into());
    };
    Ok((kind, text(stack, 2)?))
}

native! {
    /// `install(evaluate, expose, conclude)`: sets functions that the host calls.
    fn install(cx, stack) {
        let installed = cx.extension::<Installed>();
        for (index, function) in (1..).zip([&installed.evaluate, &installed.expose, &installed.conclude]) {
            stack.push_value(index);
            function.set(stack.store());
        }
        cx.run_after_passes(evaluate);
        Ok(Return::Values(0))
    }

    /// `register(kind, name) -> boolean`: adds a check to those of the run. Returns whether this engine supports it.
    fn register(cx, stack) {
        let (kind, name) = kind_and_name(stack)?;
        let is_supported = !kind.reads_exposed_states() || cx.driver().is_virtual();
        cx.report_stage(name, kind, if is_supported { CheckStage::Registered } else { CheckStage::Unsupported });
        stack.push_bool(is_supported);
        Ok(Return::Values(1))
    }

    /// `exercised(kind, name)`: the check was put to the test, and held.
    fn exercised(cx, stack) {
        let (kind, name) = kind_and_name(stack)?;
        let stage = match cx.totals.checks.exposure.get() {
            Exposure::OnlyNil if kind.reads_exposed_states() => CheckStage::Stateless,
            Exposure::Constant if kind.reads_exposed_states() => CheckStage::ExercisedOnConstantStates,
            _ => CheckStage::Exercised,
        };
        if kind.row().counts_exercises {
            cx.report_coverage(CoverageReport::HeldLocally { name: name.clone(), kind });
        }
        cx.report_stage(name, kind, stage);
        Ok(Return::Values(0))
    }

    /// `met(name, is_repeat)`: a condition of `check.eventually` has become true in time.
    fn met(cx, stack) {
        let key = (cx.number(), text(stack, 1)?);
        cx.totals.checks.waited.borrow_mut().remove(&key);
        if !stack.truth(2) {
            cx.report_coverage(CoverageReport::HeldLocally { name: key.1.clone(), kind: CheckKind::Eventually });
        }
        cx.report_stage(key.1, CheckKind::Eventually, CheckStage::Exercised);
        Ok(Return::Values(0))
    }

    /// `unmet(name, is_own_end, within, left)`: the instance ends `left` seconds before the deadline of a condition that it has
    /// never met.
    fn unmet(cx, stack) {
        let (name, within, left) = (text(stack, 1)?, seconds(stack, 3)?, seconds(stack, 4)?);
        if !must_progress(cx, cx.number()) {
            return Ok(Return::Values(0));
        }
        if stack.truth(2) {
            cx.report_stage(name, CheckKind::Eventually, CheckStage::Abandoned);
        } else if cx.totals.checks.add_wait(cx.number(), &name, within.saturating_sub(left)) > within {
            cx.report_stage(name, CheckKind::Eventually, CheckStage::Restarted);
        } else {
            cx.report_stage(name, CheckKind::Eventually, CheckStage::Interrupted);
        }
        Ok(Return::Values(0))
    }

    /// `lacked_node(name)`: a global condition has raised an error while its own node was down.
    fn lacked_node(cx, stack) {
        cx.report_stage(text(stack, 1)?, CheckKind::Global, CheckStage::LackedNode);
        Ok(Return::Values(0))
    }

    /// `violated(kind, name, message, within, path, node...)`: a property is violated. It had `within` seconds to become
    /// true; nil: none. The remaining arguments are optional, and say where the exposed states are wrong. For a set, the last
    /// one is a list with the element that is missing or shouldn't be there.
    fn violated(cx, stack) {
        let ((kind, name), message) = (kind_and_name(stack)?, text(stack, 3)?);
        let within = stack.number(4).map(|_| seconds(stack, 4)).transpose()?;
        if kind.row().deadline == Some(Deadline::Progress) && !must_progress(cx, cx.number()) {
            return Ok(Return::Values(0));
        }
        let difference = stack.text(5).map(|path| {
            let nodes = (6..=stack.top()).filter_map(|index| stack.number(index)).map(|node| node as u32);
            Difference { nodes: nodes.collect(), path, element: first_of_list(stack, stack.top()) }
        });
        cx.trace_violation(&name);
        if kind.reads_exposed_states() {
            cx.totals.checks.violation.replace(Some(message.clone()));
        }
        if kind.awaits_convergence() {
            // If a fault excuses it, the check hasn't held yet.
            cx.report_stage(name.clone(), kind, CheckStage::Pending);
        }
        cx.report_check(CheckReport::Violated { name, kind, message, within, difference });
        Ok(Return::Values(0))
    }

    /// `awaits(seconds)`: a condition of this instance has to become true within that time.
    fn awaits(cx, stack) {
        cx.report_check(CheckReport::Awaited { within: seconds(stack, 1)? });
        Ok(Return::Values(0))
    }

    /// `wake(seconds) -> time, latest`: runs a pass after that time, if the program has not ended. Up to `latest` it is on time.
    fn wake(cx, stack) {
        let time = deadline(cx, seconds(stack, 1)?);
        cx.call_at(time, |_| ());
        stack.push_number(time.as_secs_f64());
        stack.push_number((time + TIMER_SLACK).as_secs_f64());
        Ok(Return::Values(2))
    }

    /// `assumes(faults, reason)`: the program does not tolerate these faults.
    fn assumes(cx, stack) {
        cx.report_check(CheckReport::Assumed { faults: text(stack, 1)?, reason: text(stack, 2)? });
        Ok(Return::Values(0))
    }

    /// `tolerates(faults)`: the program tolerates these faults.
    fn tolerates(cx, stack) {
        cx.report_check(CheckReport::Tolerated { faults: text(stack, 1)? });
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

    /// `configured_loss() -> first, next`: the probabilities that `--loss` drops a packet, and one that follows a dropped one.
    fn configured_loss(cx, stack) {
        cx.totals.configured_loss.get().into_iter().for_each(|chance| stack.push_number(chance));
        Ok(Return::Values(2))
    }

    /// `awaits_verdict()`: registers the verdict as a check.
    fn awaits_verdict(cx, _stack) {
        cx.report_stage(VERDICT.to_owned(), CheckKind::Verdict, CheckStage::Registered);
        if let Some(after) = cx.totals.judge_after.get() {
            cx.report_check(CheckReport::VerdictAwaited { after });
        }
        Ok(Return::Values(0))
    }

    /// `verdict(correct, line, is_last)`: reports the verdict. With `--judge-after`, a wrong one also stops the run.
    /// `is_last`: the judge now ends all instances.
    fn verdict(cx, stack) {
        cx.totals.checks.is_ending.set(stack.truth(3));
        if stack.truth(3) {
            cx.report_coverage(CoverageReport::ShuttingDown);
        }
        let wrong = if stack.truth(1) { None } else { Some(text(stack, 2)?) };
        cx.report_check(CheckReport::VerdictGiven { wrong: wrong.clone() });
        if let (Some(message), Some(after)) = (wrong, cx.totals.judge_after.get()) {
            let (name, within) = (VERDICT.to_owned(), cx.now().checked_sub(after));
            cx.trace_violation(&name);
            cx.report_check(CheckReport::Violated { name, kind: CheckKind::Verdict, message, within, difference: None });
        }
        Ok(Return::Values(0))
    }

    /// `simulated() -> boolean`
    fn simulated(cx, stack) {
        let simulated = cx.driver().is_virtual();
        stack.push_bool(simulated);
        Ok(Return::Values(1))
    }

    /// `warn(topic, text)`: a worker's first warning on each topic reaches the user.
    fn warn(cx, stack) {
        let (topic, text) = (text(stack, 1)?, text(stack, 2)?);
        cx.warn(&topic, || text);
        Ok(Return::Values(0))
    }
}
