//! Fetches the memory of an instance into the processor's cache before it runs. Each stage follows pointers that the stage
//! before has fetched, so a stage seldom waits. Nothing here changes a run.

use super::ctx::Ctx;
use super::instance::Instance;
use super::layout::{Slot, Thread};
use crate::scheduler::threads::ThreadStatus;

const LINE_BYTES: usize = 64;

/// Threads of an instance that are looked at. Loops that receive or sleep begin first.
const THREADS: usize = 4;

/// Slots below the top of a stack that are fetched: the local variables of the waiting functions.
const STACK_SLOTS: usize = 48;

/// Slots above the top, for the functions that are called next.
const FREE_SLOTS: usize = 16;

/// Fetches bytes at any address.
#[inline(always)]
pub fn fetch_bytes(address: usize, bytes: usize) {
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        let _line = address.wrapping_add(line * LINE_BYTES) as *const i8;
        #[cfg(target_arch = "x86_64")]
        // SAFETY: any address may be fetched.
        unsafe {
            std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(_line);
        }
    }
}

/// Fetches a value without reading it.
#[inline(always)]
pub fn fetch<T: ?Sized>(value: &T) {
    let unaligned = LINE_BYTES.saturating_sub(align_of_val(value));
    fetch_bytes((&raw const *value).addr(), size_of_val(value) + unaligned);
}

/// The parts of an instance, in the order of their pointers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Context,
    Threads,
    Coroutines,
    Stacks,
    /// Tables, functions and other objects on the stacks.
    Objects,
}

impl Instance {
    /// Fetches a part of the instance, for its threads with this status.
    #[inline(always)]
    pub fn prefetch(&self, stage: Stage, status: ThreadStatus) {
        let cx = self.context();
        if stage == Stage::Context {
            fetch(&cx.totals);
            return fetch_bytes((&raw const *cx).addr(), std::mem::offset_of!(Ctx, exit) + LINE_BYTES);
        }
        let threads = cx.threads.borrow();
        let threads = threads.first_slots(THREADS);
        if stage == Stage::Threads {
            return fetch(threads);
        }
        for thread in threads.iter().filter(|thread| thread.is_live() && thread.status == status) {
            let Some(coroutine) = Thread::of(thread.coroutine) else { return };
            if stage == Stage::Coroutines {
                thread.request.as_deref().into_iter().for_each(fetch);
                fetch_bytes(coroutine.addr(), 2 * LINE_BYTES);
                continue;
            }
            // SAFETY: the coroutine of a live thread is anchored, and does not run.
            let slots = unsafe { (*coroutine).last_slots(STACK_SLOTS) };
            if stage == Stage::Stacks {
                thread.request.iter().for_each(|request| request.prefetch());
                fetch_bytes(slots.as_ptr().addr(), (slots.len() + FREE_SLOTS) * size_of::<Slot>());
            } else {
                slots
                    .iter()
                    .filter_map(|slot| slot.object_address())
                    .for_each(|object| fetch_bytes(object, 1));
            }
        }
    }
}
