//! The main chunk of an instance: its start, and its wait in `events.run`.

use splay_scheduler::threads::ThreadStatus;

use super::coroutines::Coroutine;
use crate::host::EndReason;
use crate::vm::ctx::{Ctx, MainChunk};
use crate::vm::loading::libraries::load_shared;
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::Stack;
use crate::vm::reporting::counters::add;

impl Ctx {
    /// Gives the main thread a coroutine with the program's function and its arguments.
    pub(in crate::vm) fn load_main_chunk(&self) -> Result<(), String> {
        let (program, stack) = (&self.setup.program, self.main_stack());
        if !load_shared(stack, &program.bytecode, &format_args!("@{}", program.name)) {
            let message = stack.text(-1).unwrap_or_default();
            stack.pop(1);
            return Err(message);
        }
        if self.member.is_some() {
            self.setup.loans.read_program(stack);
        }
        let coroutine = self.take_coroutine();
        stack.move_to(coroutine.stack(), 1);
        for argument in &self.setup.arguments {
            coroutine.stack().reserve(2);
            coroutine.stack().push_str(argument);
        }
        if let Some(thread) = self.threads().borrow_mut().get_mut(MAIN_THREAD) {
            (thread.coroutine, thread.status) = (coroutine, ThreadStatus::New);
        }
        self.main_chunk.set(MainChunk::Loaded);
        Ok(())
    }

    #[inline]
    pub(crate) fn is_unstarted(&self) -> bool {
        matches!(self.main_chunk.get(), MainChunk::Unloaded | MainChunk::Loaded)
    }

    #[cold]
    pub(in crate::vm) fn start_main_chunk(&self) {
        add(&self.totals.begun, 1);
        if self.main_chunk.get() == MainChunk::Unloaded
            && let Err(message) = self.load_main_chunk()
        {
            return self.end(EndReason::Error(message));
        }
        self.main_chunk.set(MainChunk::Started);
        if self.follows_steps.get() {
            self.begin_data_flow();
        }
        self.restore_cause(super::steps::Effect::Thread(MAIN_THREAD));
        self.resume(MAIN_THREAD, self.setup.arguments.len() as i32);
    }

    /// Lets the main chunk wait in `events.run`, which is the native function of `stack`. Other threads do not wait.
    pub(crate) fn begin_run(&self, stack: Stack) -> Return {
        let mut threads = self.threads().borrow_mut();
        let main = threads.get_mut(MAIN_THREAD).filter(|_| self.listed_thread() == Some(MAIN_THREAD));
        let Some(thread) = main else { return Return::Values(0) };
        thread.status = ThreadStatus::Sleeping;
        let can_detach = thread.coroutine.state == stack.raw() && !thread.escaped;
        drop(threads);
        if let Some(member) = &self.member
            && can_detach
            && self.save_ending_main_chunk(member, stack)
        {
            self.main_chunk.set(MainChunk::Detached);
            return Return::Values(0);
        }
        self.main_chunk.set(MainChunk::InRun);
        Return::Suspend
    }

    /// Takes the coroutine of a main chunk that has returned while it counts as waiting.
    pub(in crate::vm) fn detach_main_chunk(&self, coroutine: Coroutine) {
        self.follow_turn(super::steps::Effect::Thread(MAIN_THREAD));
        if let Some(thread) = self.threads().borrow_mut().get_mut(MAIN_THREAD) {
            thread.coroutine = Coroutine::NONE;
        }
        self.release_coroutine(coroutine, true);
    }

    /// Lets `events.run` return. Returns false if the main chunk does not wait in it.
    pub(in crate::vm) fn end_run(&self) -> bool {
        match self.main_chunk.get() {
            MainChunk::InRun => {
                self.main_chunk.set(MainChunk::Started);
                self.resume(MAIN_THREAD, 0);
            }
            MainChunk::Detached => {
                self.begin_turn(Some(MAIN_THREAD));
                self.forget(MAIN_THREAD, true);
            }
            _ => return false,
        }
        true
    }
}
