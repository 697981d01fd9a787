//! Evaluates Lua code in a running instance, each time in a thread of its own, and reports the thread's
//! output and results to the host. [`super::show`] formats the values.

use std::ffi::CStr;

use splay_scheduler::threads::ThreadId;

use crate::host::{
    Completion, EndReason, EvaluationNumber, EvaluationOutcome, EvaluationReport, EvaluationSink,
    OutputStream,
};
use crate::native;
use crate::vm::ctx::Ctx;
use crate::vm::inspection::complete;
use crate::vm::inspection::show;
use crate::vm::instance::{Instance, open_heap};
use crate::vm::loading::libraries::load_source;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::Stack;
use crate::vm::reporting::output::MAX_LINE_BYTES;
use crate::vm::running::requests::{ThreadEnd, ThreadOutcome};
use crate::vm::running::watchdog::Interrupter;

/// Name of evaluated chunks in messages.
const CHUNK: &str = "=prompt";

/// Function of an evaluation's thread. It is Lua because a chunk that waits yields through it, which a native
/// function does not allow.
const FRAME: &[u8] = b"local chunk, show = ... return function() return show(chunk()) end";

/// Its name in tracebacks, from which it is removed.
const FRAME_NAME: &CStr = c"=[prompt frame]";

/// The prelude carries requests through nested coroutines. Its lines are removed from tracebacks.
const PRELUDE: &str = "\tsplay/boot/prelude.lua:";

/// Further values are counted but not shown.
const MAX_VALUES: i32 = 100;

/// A running evaluation.
pub(in crate::vm) struct Evaluation {
    number: EvaluationNumber,
    thread: ThreadId,
    sink: EvaluationSink,
    /// Output without a newline so far, by stream.
    partial: [Vec<u8>; 2],
}

impl Evaluation {
    fn write(&mut self, stream: OutputStream, bytes: &[u8]) {
        let buffer = &mut self.partial[usize::from(stream == OutputStream::Err)];
        let mut rest = bytes;
        while let Some(end) = memchr::memchr(b'\n', rest) {
            buffer.extend_from_slice(&rest[..end]);
            (self.sink)(EvaluationReport::Output { stream, line: std::mem::take(buffer) });
            rest = &rest[end + 1..];
        }
        buffer.extend_from_slice(rest);
        if buffer.len() > MAX_LINE_BYTES {
            (self.sink)(EvaluationReport::Output { stream, line: std::mem::take(buffer) });
        }
    }

    fn over(mut self, outcome: EvaluationOutcome) {
        for (index, stream) in [OutputStream::Out, OutputStream::Err].into_iter().enumerate() {
            if !self.partial[index].is_empty() {
                self.write(stream, b"\n");
            }
        }
        (self.sink)(EvaluationReport::Over(outcome));
    }
}

/// Reports the end of an evaluation's thread, except an error (see [`Ctx::evaluation_failed`]).
struct EvaluationEnd(ThreadId);

impl ThreadEnd for EvaluationEnd {
    fn ended(self: Box<Self>, cx: &Ctx, outcome: ThreadOutcome<'_>) {
        let outcome = match outcome {
            ThreadOutcome::Returned(stack, count) => {
                let texts = (1..=count).map(|index| stack.text(index).unwrap_or_default());
                EvaluationOutcome::Values(texts.collect())
            }
            ThreadOutcome::Error(message) => EvaluationOutcome::Error(message.to_owned()),
            ThreadOutcome::Killed => EvaluationOutcome::Cancelled,
        };
        if let Some(evaluation) = cx.take_evaluation(self.0) {
            evaluation.over(outcome);
        }
    }
}

impl Ctx {
    fn evaluate(&self, number: EvaluationNumber, code: &str, mut sink: EvaluationSink) {
        let stack = self.main_stack();
        let before = stack.top();
        let pushed = push_frame(stack, code);
        if let Err(message) = pushed {
            stack.set_top(before);
            return sink(EvaluationReport::Over(EvaluationOutcome::Error(message)));
        }
        let id = self.spawn(stack);
        stack.set_top(before);
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.end = Some(Box::new(EvaluationEnd(id)));
        }
        let evaluation = Evaluation { number, thread: id, sink, partial: Default::default() };
        self.rare().evaluations.borrow_mut().push(evaluation);
    }

    fn take_evaluation(&self, id: ThreadId) -> Option<Evaluation> {
        let mut evaluations = self.rare().evaluations.borrow_mut();
        let index = evaluations.iter().position(|evaluation| evaluation.thread == id)?;
        Some(evaluations.swap_remove(index))
    }

    /// Writes output of the running thread. Returns false if the thread is not that of an evaluation.
    pub(in crate::vm) fn evaluation_writes(&self, stream: OutputStream, bytes: &[u8]) -> bool {
        let Some(id) = self.listed_thread() else { return false };
        let mut evaluations = self.rare().evaluations.borrow_mut();
        match evaluations.iter_mut().find(|evaluation| evaluation.thread == id) {
            Some(evaluation) => evaluation.write(stream, bytes),
            None => return false,
        }
        true
    }

    /// Whether the running thread is that of an evaluation.
    pub(in crate::vm) fn evaluates(&self, number: EvaluationNumber) -> bool {
        let current = self.listed_thread();
        let evaluations = self.rare().evaluations.borrow();
        evaluations.iter().any(|one| one.number == number && Some(one.thread) == current)
    }

    /// Reports the error of a thread. Returns false if the thread is not that of an evaluation.
    pub(in crate::vm) fn evaluation_failed(&self, id: ThreadId, traceback: &str) -> bool {
        match self.take_evaluation(id) {
            Some(evaluation) => evaluation.over(EvaluationOutcome::Error(without_frame(traceback))),
            None => return false,
        }
        true
    }

    /// Ends all evaluations, because the instance ends.
    pub(in crate::vm) fn end_evaluations(&self) {
        for evaluation in self.rare.get().map(|rare| rare.evaluations.take()).unwrap_or_default() {
            evaluation.over(EvaluationOutcome::Ended);
        }
    }
}

impl Instance {
    /// Evaluates an expression that does not wait. Returns its first value as text, or its error.
    pub fn value_of(&self, code: &str) -> String {
        self.try_value_of(code).unwrap_or_else(|error| error)
    }

    pub(crate) fn try_value_of(&self, code: &str) -> Result<String, String> {
        let cx = self.context();
        let _entered = cx.enter();
        let stack = cx.main_stack();
        let before = stack.top();
        let text = push_frame(stack, code).and_then(|()| {
            let (has_returned, _) = cx.limited_call(stack, 0, 1);
            let text = stack.text(-1).unwrap_or_default();
            if has_returned { Ok(text) } else { Err(text) }
        });
        stack.set_top(before);
        text
    }

    /// Queues Lua code as a thread of the program: its output and errors are the program's.
    pub fn call(&self, code: &str) {
        let cx = self.context();
        let _entered = cx.enter();
        let stack = cx.main_stack();
        let before = stack.top();
        match load_source(stack, "=call", code.as_bytes()) {
            Ok(()) => _ = cx.spawn(stack),
            Err(message) => cx.end(EndReason::Error(message)),
        }
        stack.set_top(before);
    }

    /// Queues an evaluation. Call [`Instance::run_pass`] afterwards.
    pub(crate) fn evaluate(&self, number: EvaluationNumber, code: &str, sink: EvaluationSink) {
        let cx = self.context();
        let _entered = cx.enter();
        cx.evaluate(number, code, sink);
    }

    /// Kills the thread of an evaluation. Call [`Instance::run_pass`] afterwards.
    pub(crate) fn cancel(&self, number: EvaluationNumber) {
        let cx = self.context();
        let _entered = cx.enter();
        let thread = {
            let evaluations = cx.rare().evaluations.borrow();
            evaluations.iter().find(|evaluation| evaluation.number == number).map(|found| found.thread)
        };
        if let Some(thread) = thread {
            cx.kill(thread);
        }
    }

    pub(crate) fn complete(&self, line: &str) -> Completion {
        let cx = self.context();
        let _entered = cx.enter();
        complete::complete(cx, line)
    }

    /// Keeps the instance alive when nothing is left to run.
    pub(crate) fn keep_alive(&self) {
        let cx = self.context();
        if !cx.kept_alive.replace(true) {
            cx.begin_activity();
        }
    }

    pub(crate) fn interrupter(&self) -> Option<Interrupter> {
        self.context().watch.as_ref().map(Interrupter::new)
    }
}

/// Pushes the function of an evaluation's thread. The error is the message of a syntax error.
fn push_frame(stack: Stack, code: &str) -> Result<(), String> {
    if !stack.reserve(8) {
        return Err("stack overflow".to_owned());
    }
    let loaded = stack.load(FRAME, FRAME_NAME);
    assert!(loaded, "the frame is valid Lua");
    push_chunk(stack, code)?;
    stack.push_native(show_values);
    if stack.protected_call(2, 1, 0) { Ok(()) } else { Err(stack.text(-1).unwrap_or_default()) }
}

/// Pushes the code as an expression, or else as a chunk. It sees the locals of the program's file.
fn push_chunk(stack: Stack, code: &str) -> Result<(), String> {
    let (expression, only) = as_expression(code);
    let source = match load_source(stack, CHUNK, expression.as_bytes()) {
        Err(message) if only => return Err(message),
        Err(_) => load_source(stack, CHUNK, code.as_bytes()).map(|()| code)?,
        Ok(()) => &expression,
    };
    stack.context().show_file_locals(stack, CHUNK, source).map(drop)
}

/// Returns the code as a chunk that returns its value, and whether it can only be an expression (`= 1 + 1`).
fn as_expression(code: &str) -> (String, bool) {
    let stripped = code.trim_start().strip_prefix('=').filter(|rest| !rest.starts_with('='));
    (format!("return {}", stripped.unwrap_or(code)), stripped.is_some())
}

/// Whether code is a whole chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// The code can be evaluated, with or without an error.
    Complete,
    /// The code ends too early: more lines are needed.
    Incomplete,
}

/// Whether code is a whole chunk or needs more lines. Fails if no Lua state can be opened.
pub fn completeness(code: &str) -> Result<Completeness, String> {
    let heap = open_heap(false, None)?;
    // SAFETY: the state lives until the end of this function.
    let stack = unsafe { Stack::from_raw(heap.state()) };
    let (expression, only) = as_expression(code);
    let mut verdict = Completeness::Complete;
    for source in [Some(expression.as_str()), (!only).then_some(code)].into_iter().flatten() {
        if stack.load(&splay_compat::prepare(source.as_bytes()), c"=prompt") {
            return Ok(Completeness::Complete);
        }
        // A short string ends on its line, or not at all.
        let begins =
            |message: &str| message.ends_with("near '<eof>'") && !message.contains("unfinished string");
        if stack.text(-1).is_some_and(|message| begins(&message)) {
            verdict = Completeness::Incomplete;
        }
        stack.pop(1);
    }
    Ok(verdict)
}

/// Removes from a traceback the frame and everything below, and the prelude.
fn without_frame(traceback: &str) -> String {
    let name = FRAME_NAME.to_str().unwrap_or_default().trim_start_matches('=');
    let frame = format!("\t{name}:");
    let lines = traceback.lines().take_while(|line| !line.starts_with(&frame));
    let mut kept: Vec<&str> = lines.filter(|line| !line.starts_with(PRELUDE)).collect();
    if kept.last() == Some(&"stack traceback:") {
        kept.pop();
    }
    let text = kept.join("\n");
    // The chunk of an expression is left by a tail call, so its error seems to come from the frame.
    match text.strip_prefix(name) {
        Some(rest) => format!("{}{rest}", CHUNK.trim_start_matches('=')),
        None => text,
    }
}

native! {
    /// `show(...)`: each value as a text.
    fn show_values(cx, stack) {
        let count = stack.top();
        let shown = count.min(MAX_VALUES);
        if !stack.reserve(shown + 8) {
            return Err("too many values".into());
        }
        for index in 1..=shown {
            stack.push_str(&show::show(stack, index));
        }
        if count > shown {
            stack.push_str(&format!("... {} more", count - shown));
            return Ok(Return::Values(shown + 1));
        }
        Ok(Return::Values(shown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beginnings_are_incomplete() {
        for code in [
            "if x then",
            "function f()",
            "{1,",
            "f(",
            "x =",
            "s = [[",
            "--[[ a",
            "= {",
            "for i = 1, 3 do\nprint(i)",
        ] {
            assert_eq!(completeness(code), Ok(Completeness::Incomplete), "{code}");
        }
        for code in
            ["", "1 + 1", "= 1", "x = 1", "print(1)", "a b", "end", "'abc", "{1,\n2}", "-- a", "\"\\.\""]
        {
            assert_eq!(completeness(code), Ok(Completeness::Complete), "{code}");
        }
    }

    #[test]
    fn internals_are_not_in_tracebacks() {
        let whole = "prompt:1: bad\nstack traceback:\n\t[C]: in function 'error'\n\tprompt:1: in function 'chunk'\n\
                     \tsplay/boot/prelude.lua:28: in function 'carry'\n\t[prompt frame]:1: in function <[prompt frame]:1>";
        let kept =
            "prompt:1: bad\nstack traceback:\n\t[C]: in function 'error'\n\tprompt:1: in function 'chunk'";
        assert_eq!(without_frame(whole), kept);
        assert_eq!(without_frame("[prompt frame]:1: bad"), "prompt:1: bad");
        assert_eq!(without_frame("bad\nstack traceback:\n\t[prompt frame]:1: in x"), "bad");
    }
}
