//! `splay.observer_core`: calls to all instances of a simulation at one instant, without messages. The instance that
//! observes leaves the call with its worker, which makes it and brings the answers.

use splay_scheduler::threads::ThreadId;

use super::call::encode_call;
use super::caller::Origin;
use super::link::nil_error;
use super::serve::push_named;
use crate::codec::{benc, message};
use crate::host::InstanceNumber;
use crate::native;
use crate::natives::function_table;
use crate::vm::inspection::observation::{EncodeAnswer, Observation, Observed};
use crate::vm::raw::node_value;
use crate::vm::{Ctx, DeadlineResult, Instance, LuaType, NativeModule, NativeResult, Request, Stack};

/// The module.
pub const MODULE: NativeModule =
    NativeModule { name: "splay.observer_core", open: |_, stack| function_table(stack, &[(c"look", look)]) };

struct Looking;

impl Request for Looking {
    fn poll(&mut self, _cx: &Ctx, _stack: Stack) -> Option<i32> {
        None
    }

    fn expired(&mut self, _cx: &Ctx, _stack: Stack) -> DeadlineResult {
        DeadlineResult::Over(0)
    }

    fn release(&mut self, _cx: &Ctx, _thread: ThreadId) {}
}

/// Leaves the call that is the first argument with the worker, and waits for the answers.
pub(crate) fn begin_observation(cx: &Ctx, stack: Stack, encode: EncodeAnswer) -> NativeResult {
    if !matches!(stack.kind(1), LuaType::Table | LuaType::String) {
        return Err(stack.wrong_type(1, "function name or array"));
    }
    if !cx.driver().is_virtual() {
        return nil_error(stack, "only in a simulation");
    }
    let (observer, thread, mut call) = (cx.number(), cx.waiter()?, Vec::new());
    encode_call(stack, 1, &mut call)?;
    cx.totals.observations.borrow_mut().push(Observation { observer, thread, call, encode });
    cx.suspend(Box::new(Looking), None)
}

fn encode_value(_cx: &Ctx, stack: Stack) -> Observed {
    let mut encoded = Vec::new();
    message::encode_value(stack, -1, &mut encoded).map_err(|error| error.to_string())?;
    Ok(encoded)
}

native! {
    /// `look(call) -> answers by position[, error]`, or nil and the reason outside of a simulation.
    fn look(cx, stack) {
        begin_observation(cx, stack, encode_value)
    }
}

impl Instance {
    /// Answers a call at once, without a thread: a function that waits raises an error.
    pub fn observe(&self, call: &[u8], encode: EncodeAnswer) -> Observed {
        let cx = self.context();
        let _running = cx.enter();
        let stack = cx.main_stack();
        let top = stack.top();
        let answer = push_answer(cx, stack, call).and_then(|()| encode(cx, stack));
        stack.set_top(top);
        answer
    }

    /// Gives the answers of all instances to the thread that waits for them.
    pub fn give_observed(&self, thread: ThreadId, answers: Vec<(InstanceNumber, Observed)>) {
        let give = move |cx: &Ctx| {
            cx.complete(thread, |stack| push_answers(stack, &answers));
        };
        self.context().defer(Box::new(give));
    }
}

fn push_answer(cx: &Ctx, stack: Stack, call: &[u8]) -> Result<(), String> {
    if !stack.reserve(32) {
        return Err("no room on the Lua stack".to_owned());
    }
    let first = stack.top() + 1;
    let values = benc::decode_list_values(stack, call).map_err(|error| error.to_string())?.1;
    push_named(stack, &stack.bytes(first).ok_or("call without a function name")?, None, Origin::Member)?;
    if stack.kind(-1) == LuaType::Function {
        stack.replace(first);
        if !cx.limited_call(stack, values - 1, 1).0 {
            return Err(stack.text(-1).unwrap_or_default());
        }
    }
    Ok(())
}

/// Pushes a table with the answers, and the first error if there is one.
fn push_answers(stack: Stack, answers: &[(InstanceNumber, Observed)]) -> i32 {
    stack.reserve(16);
    stack.new_table(answers.len() as i32, 0);
    let (table, mut failure) = (stack.top(), None);
    node_value::install(stack);
    for (number, answer) in answers {
        let error = match answer {
            Ok(bytes) => match message::decode_value(stack, bytes) {
                Ok(()) => {
                    stack.raw_set_index(-2, *number as i32);
                    continue;
                }
                Err(error) => {
                    stack.set_top(table);
                    error.to_string()
                }
            },
            Err(error) => error.clone(),
        };
        failure.get_or_insert_with(|| format!("instance {number}: {error}"));
    }
    match failure {
        Some(failure) => {
            stack.push_str(&failure);
            2
        }
        None => 1,
    }
}
