//! Runs an instance's threads: creating, resuming, ending and killing coroutines.

use std::ffi::CStr;
use std::time::Duration;

use mlua::ffi;
use splay_scheduler::threads::{ThreadId, ThreadStatus};
use splay_scheduler::timers::TimerId;

use super::coroutines::Coroutine;
use super::requests::{ThreadEnd, ThreadOutcome};
use super::schedule::Postponed;
use super::steps::Effect;
use crate::BUILTINS;
use crate::host::{EndReason, Event, EventKind, InstanceMode, NO_FAILURE};
use crate::memory::caught;
use crate::vm::ctx::{Ctx, MainChunk, Running, TimerTarget};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::native::request_mark;
use crate::vm::raw::stack::{LuaType, Stack, State};
use crate::vm::reporting::counters::add;

/// Time at which an instance has to run again.
#[derive(Debug, Clone, PartialEq)]
pub enum NextRun {
    /// At once.
    Ready,
    /// At a time, or earlier if a wake arrives.
    At(Duration),
    /// When a wake arrives.
    Wake,
    /// Never: it has ended.
    Ended(EndReason),
}

impl Ctx {
    /// Creates a thread whose function, with `arguments` arguments above it, is on top of `from`.
    pub(in crate::vm) fn create(&self, from: Stack, arguments: i32) -> (ThreadId, Coroutine) {
        let coroutine = self.take_coroutine();
        coroutine.stack().reserve(arguments + 1);
        from.move_to(coroutine.stack(), arguments + 1);
        (self.threads().borrow_mut().add(coroutine), coroutine)
    }

    /// Queues a new thread for the next pass.
    pub(in crate::vm) fn queue(&self, id: ThreadId) {
        self.mark_runnable();
        self.keep_cause(Effect::Thread(id));
        self.follow_turn(Effect::Thread(id));
        self.tasks().fresh.borrow_mut().push_back(id);
    }

    /// Queues a new thread for the function on top of `from` (popped).
    pub fn spawn(&self, from: Stack) -> ThreadId {
        self.spawn_call(from, 0)
    }

    /// The same for a function with N arguments above it.
    pub fn spawn_call(&self, from: Stack, arguments: i32) -> ThreadId {
        let (id, _) = self.create(from, arguments);
        self.queue(id);
        id
    }

    /// Like [`Ctx::spawn`], but the thread runs as soon as the present one waits or ends, even during a charge. It must not wait.
    pub(crate) fn spawn_next(&self, from: Stack) -> ThreadId {
        // It's queued too, for callers that aren't threads.
        let id = self.spawn(from);
        self.rare().next_thread.set(Some(id));
        id
    }

    #[inline]
    pub(super) fn run_next_thread(&self) {
        if let Some(id) =
            self.rare.get().and_then(|rare| rare.next_thread.take()).filter(|_| !self.exiting.get())
        {
            self.resume_unless(false, id, 0);
        }
    }

    /// Queues a coroutine object (on top of `from`, popped) as a thread.
    pub fn adopt(&self, from: Stack) -> Option<ThreadId> {
        let coroutine = Coroutine::adopt(from)?;
        let mut threads = self.threads().borrow_mut();
        let id = threads.add(coroutine);
        if let Some(thread) = threads.get_mut(id) {
            thread.escaped = true;
        }
        drop(threads);
        self.queue(id);
        Some(id)
    }

    /// Runs a function in a new thread at once, outside any running Lua code. `push` puts the function and
    /// its arguments on the thread's stack, and returns the number of arguments. If it returns `None`, it has
    /// pushed nothing, and no thread is made.
    pub fn run_native(
        &self,
        end: impl FnOnce() -> Box<dyn ThreadEnd>,
        push: impl FnOnce(Stack) -> Option<i32>,
    ) -> Option<ThreadId> {
        let (id, coroutine) = self.create(self.main_stack(), -1);
        let stack = coroutine.stack();
        match push(stack) {
            Some(arguments) => {
                if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
                    thread.end = Some(end());
                }
                self.resume(id, arguments);
                Some(id)
            }
            None => {
                self.forget(id, true);
                None
            }
        }
    }

    /// Resumes a thread with the topmost values of its stack, at once or when a core is free.
    pub(in crate::vm) fn resume(&self, id: ThreadId, arguments: i32) {
        self.resume_unless(self.is_busy.get(), id, arguments);
    }

    fn resume_unless(&self, is_postponed: bool, id: ThreadId, arguments: i32) {
        let coroutine = {
            let mut threads = self.threads().borrow_mut();
            let Some(thread) = threads.get_mut(id) else { return };
            thread.status = ThreadStatus::New;
            if self.is_lingering.get() && !thread.is_transport {
                return;
            }
            if is_postponed {
                self.keep_cause(Effect::Thread(id));
                self.pass_on_owed(id);
                return self.postpone(Postponed::Thread(id, arguments));
            }
            thread.status = ThreadStatus::Running;
            thread.coroutine
        };
        self.begin_turn(Some(id));
        let previous = self.running.replace(Running::Thread(id));
        let (code, cut) = self.resume_coroutine(coroutine, arguments);
        self.running.set(previous);
        self.after_resume(id, coroutine, code, cut);
    }

    /// Runs Lua code within the limits of the instance. Returns Lua's status, and whether the watchdog has cut the code.
    #[inline]
    pub(in crate::vm) fn resume_coroutine(&self, coroutine: Coroutine, arguments: i32) -> (i32, bool) {
        if let Some(watch) = &self.watch {
            watch.begin();
        }
        if let Some(heap) = &self.heap {
            heap.begin();
        }
        // SAFETY: the coroutine is anchored and not running; its arguments are on top.
        let code = caught(|| unsafe { ffi::lua_resume_(coroutine.state, arguments) });
        if let Some(heap) = &self.heap {
            heap.end();
            // The program may have caught the error.
            if let Some((allowed, reached)) = heap.take_refusal() {
                self.limit_met("max_memory_bytes", allowed as u64, reached as u64);
            }
        }
        (code, self.watch.as_ref().is_some_and(|watch| watch.end(self.main)))
    }

    pub(in crate::vm) fn after_resume(&self, id: ThreadId, coroutine: Coroutine, code: i32, cut: bool) {
        match code {
            ffi::LUA_YIELD => self.suspended(id, coroutine),
            ffi::LUA_OK if id == MAIN_THREAD && self.main_chunk.get() == MainChunk::Detached => {
                self.detach_main_chunk(coroutine)
            }
            ffi::LUA_OK => self.returned(id, coroutine),
            _ => self.failed(id, coroutine, cut),
        }
        self.run_next_thread();
    }

    fn suspended(&self, id: ThreadId, coroutine: Coroutine) {
        let stack = coroutine.stack();
        self.follow_turn(Effect::Thread(id));
        if let Some(thread) = self.threads().borrow_mut().get_mut(id)
            && thread.status == ThreadStatus::Running
        {
            let requested = stack.kind(1) == LuaType::LightUserdata && stack.userdata(1) == request_mark();
            if !(requested && self.exiting.get()) {
                // The program's own `coroutine.yield` at the top of a thread: as events.yield.
                thread.status = ThreadStatus::Yielded;
                self.mark_runnable();
                self.keep_cause(Effect::Thread(id));
                self.tasks().yielded.borrow_mut().push(id);
            }
            stack.set_top(0);
        }
        if self.totals.collects_at_waits {
            self.lua_heap().collect();
        }
    }

    /// Removes a thread that has ended. `reusable`: it has returned, so that its coroutine can run again.
    pub(in crate::vm) fn forget(&self, id: ThreadId, reusable: bool) {
        if id == MAIN_THREAD {
            self.main_chunk.set(MainChunk::Ended);
            self.mark_runnable();
        }
        self.forget_cause(Effect::Thread(id));
        let mut threads = self.threads().borrow_mut();
        if let Some(thread) = threads.get(id) {
            self.release_coroutine(thread.coroutine, reusable && !thread.escaped);
        }
        threads.remove(id);
    }

    fn returned(&self, id: ThreadId, coroutine: Coroutine) {
        let stack = coroutine.stack();
        let (end, holds_lock) = match self.threads().borrow_mut().get_mut(id) {
            Some(thread) => (thread.end.take(), thread.holds_lock),
            None => (None, false),
        };
        if let Some(end) = end {
            end.ended(self, ThreadOutcome::Returned(stack, stack.top()));
        }
        add(&self.counters.ended, 1);
        self.forget(id, true);
        if holds_lock {
            self.notify_lock_holder_ended(id, c"end");
        }
    }

    fn failed(&self, id: ThreadId, coroutine: Coroutine, cut: bool) {
        if cut && self.is_halted() {
            self.warn("interrupted code", || {
                let place = self.traceback(coroutine.state, &self.describe_error(coroutine.stack()));
                format!("instance {} was computing: {place}", self.number)
            });
            self.forget(id, false);
            return self.end(EndReason::Stopped);
        }
        let stack = coroutine.stack();
        let mut message = self.describe_error(stack);
        if matches!(self.mode(), InstanceMode::Sandboxed(_))
            && let Some(name) = (BUILTINS.denied_by)(&message)
        {
            message.push_str(&format!(": {name} is not available in the sandbox"));
        }
        let exiting = self.exiting.get();
        let traceback = self.traceback(coroutine.state, &message);
        let (end, holds_lock) = match self.threads().borrow_mut().get_mut(id) {
            Some(thread) => (thread.end.take(), thread.holds_lock),
            None => (None, false),
        };
        self.forget(id, false);
        if exiting {
            return;
        }
        if id == MAIN_THREAD && !self.kept_alive.get() {
            let memory = message == "not enough memory";
            self.end(if memory { EndReason::Memory } else { EndReason::Error(traceback) });
            return;
        }
        if !self.evaluation_failed(id, &traceback) {
            add(&self.tasks().thread_errors, 1);
            if let Some(end) = end {
                end.ended(self, ThreadOutcome::Error(&message));
            }
            self.report_death(id, &message, &traceback, cut);
        }
        if holds_lock {
            self.notify_lock_holder_ended(id, c"error");
        }
    }

    /// Reports that a thread died of an uncaught error.
    pub fn report_death(&self, id: ThreadId, message: &str, traceback: &str, cut: bool) {
        self.trace_violation(NO_FAILURE);
        let detail = traceback.strip_prefix(message).unwrap_or(traceback);
        let error = format!("[splay.events] E: {} DIE (error: {message}){detail}", name_of(id));
        let at = self.driver().wall();
        // The main chunk, which waits for the others, does not count.
        let others = self.threads().borrow().live() > 1 || self.activities.get() > 0;
        let lives_on = self.tasks().first_thread.get() == Some(id) && others;
        let message = message.to_owned();
        self.report(Event {
            at,
            what: EventKind::ThreadDied { instance: self.number, error, message, cut, lives_on },
        });
    }

    /// Text of the error object on top of a dead coroutine, on which nothing can be called.
    fn describe_error(&self, stack: Stack) -> String {
        match stack.kind(-1) {
            LuaType::String | LuaType::Number => stack.text(-1).unwrap_or_default(),
            LuaType::Nil | LuaType::None => "nil".to_owned(),
            LuaType::Table | LuaType::Userdata if push_display_handler(stack) => {
                let main = self.main_stack();
                stack.push_value(-2);
                stack.move_to(main, 2);
                let shown = main.protected_call(1, 1, 0);
                let text = main.text(-1).filter(|_| shown).unwrap_or_default();
                main.pop(1);
                text
            }
            _ => format!("(error object is a {} value)", stack.type_name(-1)),
        }
    }

    pub(in crate::vm) fn traceback(&self, coroutine: State, message: &str) -> String {
        let main = self.main_stack();
        let text = std::ffi::CString::new(message.replace('\0', "\\0")).unwrap_or_default();
        // SAFETY: both states are alive; one string is pushed and popped.
        unsafe { ffi::luaL_traceback(self.main, coroutine, text.as_ptr(), 0) };
        let traceback = main.text(-1).unwrap_or_default();
        main.pop(1);
        with_line_of(message, traceback)
    }

    fn notify_lock_holder_ended(&self, id: ThreadId, how: &CStr) {
        let hook = self.rare().ended_hook.get();
        if hook == 0 {
            return;
        }
        let main = self.main_stack();
        main.stored(hook);
        main.push_str(&name_of(id));
        main.push_str(&how.to_string_lossy());
        if !main.protected_call(2, 0, 0) {
            tracing::error!(error = main.text(-1), "release of secure locks failed");
            main.pop(1);
        }
    }

    /// Kills a thread. Returns false if it is already dead.
    pub fn kill(&self, id: ThreadId) -> bool {
        let (status, request, end, holds_lock) = {
            let mut threads = self.threads().borrow_mut();
            let Some(thread) = threads.get_mut(id) else { return false };
            (thread.status, thread.request.take(), thread.end.take(), thread.holds_lock)
        };
        self.clear_timer(id);
        if let ThreadStatus::Event(slot) = status {
            self.rare().events.borrow_mut().remove_waiter(slot, id);
        }
        if let Some(mut request) = request {
            request.release(self, id);
        }
        if status == ThreadStatus::Request {
            self.end_activity();
        }
        if let Some(end) = end {
            end.ended(self, ThreadOutcome::Killed);
        }
        add(&self.tasks().killed_threads, 1);
        self.forget_owed(id);
        self.forget(id, false);
        if holds_lock {
            self.notify_lock_holder_ended(id, c"kill");
        }
        true
    }

    pub(in crate::vm) fn clear_timer(&self, id: ThreadId) {
        let mut threads = self.threads().borrow_mut();
        let Some(thread) = threads.get_mut(id) else { return };
        if thread.timer == TimerId::NONE {
            return;
        }
        thread.timer = TimerId::NONE;
        self.timers.borrow_mut().cancel_one(|timer, target| match target {
            TimerTarget::Thread(id) => threads.get(id).is_some_and(|thread| thread.timer == timer),
            TimerTarget::Native(_) | TimerTarget::Function(_) | TimerTarget::Periodic(_) => true,
        });
    }

    /// Status of a thread as `events.status` names it.
    pub fn status(&self, id: ThreadId) -> &'static str {
        match self.threads().borrow().get(id).map(|thread| thread.status) {
            None => "dead",
            Some(ThreadStatus::Running) if self.listed_thread() == Some(id) => "running",
            Some(ThreadStatus::Running) => "normal",
            Some(_) => "suspended",
        }
    }
}

/// Adds the line at which the innermost function stopped. LuaJIT does not keep it for a dead coroutine, but
/// the message has it.
fn with_line_of(message: &str, traceback: String) -> String {
    let position = message.match_indices(':').find_map(|(colon, _)| {
        let digits = message[colon + 1..].bytes().take_while(u8::is_ascii_digit).count();
        (digits > 0).then(|| (&message[..colon], &message[..colon + 1 + digits]))
    });
    match position {
        Some((file, file_and_line)) => {
            let innermost = format!("stack traceback:\n\t{file}: in ");
            traceback.replacen(&innermost, &format!("stack traceback:\n\t{file_and_line}: in "), 1)
        }
        None => traceback,
    }
}

/// Name of a thread in Lua.
pub fn name_of(id: ThreadId) -> String {
    format!("thread: 0x{:x}", id.to_bits())
}

/// Pushes the name of a thread. Most programs do not use it, but each new thread has one.
pub fn push_name(stack: Stack, id: ThreadId) {
    const BEGINNING: &[u8] = b"thread: 0x";
    let mut text = [0; BEGINNING.len() + 16];
    text[..BEGINNING.len()].copy_from_slice(BEGINNING);
    let bits = id.to_bits();
    let digits = (64 - bits.leading_zeros() as usize).div_ceil(4).max(1);
    for place in 0..digits {
        let digit = (bits >> (4 * (digits - 1 - place)) & 15) as usize;
        text[BEGINNING.len() + place] = b"0123456789abcdef"[digit];
    }
    stack.push_bytes(&text[..BEGINNING.len() + digits]);
}

/// Finds the thread of a name.
pub fn thread_named(name: &[u8]) -> Option<ThreadId> {
    let digits = std::str::from_utf8(name.strip_prefix(b"thread: 0x")?).ok()?;
    ThreadId::from_bits(u64::from_str_radix(digits, 16).ok()?)
}

/// Pushes the `__tostring` of the value on top, if it has one. Reads no global, because nothing catches
/// errors here.
pub(in crate::vm) fn push_display_handler(stack: Stack) -> bool {
    if !stack.metatable(-1) {
        return false;
    }
    stack.push_str("__tostring");
    stack.raw_get(-2);
    stack.remove(-2);
    if stack.is_nil(-1) {
        stack.pop(1);
        return false;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vm::raw::memory::Heap;

    #[test]
    fn the_innermost_line_comes_from_the_message() {
        let traceback = "app.lua:3: bad\nstack traceback:\n\tapp.lua: in function <app.lua:2>".to_owned();
        let fixed = "app.lua:3: bad\nstack traceback:\n\tapp.lua:3: in function <app.lua:2>";
        assert_eq!(with_line_of("app.lua:3: bad", traceback), fixed);
        assert_eq!(with_line_of("no position", "x".to_owned()), "x");
    }

    #[test]
    fn threads_are_found_by_their_names() {
        let heap = Heap::open(None).unwrap();
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        for bits in [0x1000_0000_0000_0001, 0x1234_5678_9abc_def0] {
            let id = ThreadId::from_bits(bits).unwrap();
            push_name(stack, id);
            assert_eq!(stack.text(-1), Some(name_of(id)));
            assert_eq!(thread_named(&stack.bytes(-1).unwrap()), Some(id));
        }
    }
}
