//! Fetches the memory of instances into the processor's cache before they run. The prefetcher follows pointers for a batch of
//! instances, one level at a time, so that it waits for memory once for each level. Nothing here changes a run.

use super::coroutines::Coroutine;
use super::ctx::{Ctx, TimerTarget};
use super::instance::Instance;
use super::layout::{Function, Slot, Table, Thread, Upvalue};
use super::parts::Tasks;
use crate::scheduler::threads::{ThreadId, ThreadStatus};

const LINE_BYTES: usize = 64;

/// Threads of an instance that are looked at. Loops that receive or sleep begin first.
const THREADS: usize = 4;

/// Slots below the top of a stack that are fetched: the local variables of the waiting functions.
const STACK_SLOTS: usize = 32;

/// Slots above the top, for the functions that are called next.
const FREE_SLOTS: usize = 16;

/// Code uses only a part of larger tables.
const MAX_ENTRIES: usize = 33;

/// Objects for each instance of a batch, on average.
const MAX_OBJECTS: usize = 48;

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
    fetch_unaligned((&raw const *value).addr(), size_of_val(value));
}

/// The reason why an instance runs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    Timer,
    Datagram,
}

/// How far the prefetcher follows the values of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// Not at all.
    Entries,
    /// To functions: the table has handlers or globals.
    Functions,
    /// To tables, but no further: the table is an upvalue, where protocols keep their views.
    Tables,
}

/// The threads that may run next.
#[derive(Clone, Copy)]
enum Resumed {
    None,
    One(ThreadId),
    WithRequests,
}

/// Memory that has been fetched, and that leads to more.
#[derive(Clone, Copy)]
enum Lead {
    Context(*const Ctx, Trigger),
    Tasks(*const Tasks, Resumed),
    Threads(*const Tasks, Resumed),
    Coroutine(Coroutine),
    Stack(Coroutine),
    Table(*const Table, Reach),
    Entries(*const Table, Reach),
    Function(*const Function),
    Upvalue(*const Upvalue),
}

/// The memory of the prefetcher itself.
pub struct Prefetcher {
    level: Vec<Lead>,
    next: Vec<Lead>,
    /// Objects of this batch, each in the place of its hash.
    seen: [u32; 512],
    objects_left: usize,
}

impl Default for Prefetcher {
    fn default() -> Self {
        Prefetcher { level: Vec::new(), next: Vec::new(), seen: [0; 512], objects_left: 0 }
    }
}

impl Prefetcher {
    /// Fetches instances, none of which runs.
    pub fn fetch<'a>(&mut self, instances: impl Iterator<Item = (&'a Instance, Trigger)>) {
        for (instance, trigger) in instances {
            fetch(instance.context());
            self.next.push(Lead::Context(instance.context(), trigger));
        }
        self.objects_left = self.next.len() * MAX_OBJECTS;
        self.seen.fill(0);
        while !self.next.is_empty() {
            let mut level = std::mem::replace(&mut self.next, std::mem::take(&mut self.level));
            // SAFETY: each lead is reachable from one of the instances, and no Lua code runs meanwhile.
            level.iter().for_each(|lead| unsafe { self.follow(*lead) });
            level.clear();
            self.level = level;
        }
    }

    #[inline(always)]
    unsafe fn follow(&mut self, lead: Lead) {
        // SAFETY: the caller keeps everything alive that a lead points to.
        unsafe {
            match lead {
                Lead::Context(cx, trigger) => self.context(&*cx, trigger),
                Lead::Tasks(tasks, thread) => {
                    fetch((*tasks).threads.borrow().first_slots(THREADS));
                    (*tasks)
                        .extensions
                        .borrow()
                        .iter()
                        .take(2)
                        .for_each(|(_, extension)| fetch(&**extension));
                    (*tasks).watched.borrow().first_handler().into_iter().for_each(fetch);
                    self.next.push(Lead::Threads(tasks, thread));
                }
                Lead::Threads(tasks, thread) => self.threads(&*tasks, thread),
                Lead::Coroutine(coroutine) => {
                    let slots = (*coroutine.state.cast::<Thread>()).last_slots(STACK_SLOTS);
                    fetch_bytes(slots.as_ptr().addr(), (slots.len() + FREE_SLOTS) * size_of::<Slot>());
                    self.next.push(Lead::Stack(coroutine));
                }
                // The collector keeps all objects below the top of a stack alive.
                Lead::Stack(coroutine) => {
                    let slots = (*coroutine.state.cast::<Thread>()).last_slots(STACK_SLOTS);
                    slots.iter().for_each(|slot| self.value(*slot, Reach::Entries));
                }
                Lead::Table(table, _) if !Slot::of_table(table).is_collectable_object() => {}
                Lead::Table(table, reach) => {
                    let (array, nodes) = ((*table).array_part(), (*table).nodes());
                    if array.len() <= MAX_ENTRIES && nodes.len() <= MAX_ENTRIES {
                        fetch_unaligned(array.as_ptr().addr(), size_of_val(array));
                        fetch_unaligned(nodes.as_ptr().addr(), size_of_val(nodes));
                        self.next.extend((reach != Reach::Entries).then_some(Lead::Entries(table, reach)));
                    }
                }
                Lead::Entries(table, reach) => {
                    // The elements of an array are alike.
                    let elements = Some((*table).array_part())
                        .filter(|array| array.get(1).is_some_and(|first| first.is_object()));
                    let values = elements
                        .unwrap_or_default()
                        .iter()
                        .chain((*table).nodes().iter().map(|node| &node.value));
                    for value in values.filter(|value| reach == Reach::Tables || value.function().is_some()) {
                        self.value(*value, Reach::Entries);
                    }
                }
                Lead::Function(function) if !(*function).is_collectable() => {}
                Lead::Function(function) => {
                    for upvalue in (*function).upvalues().unwrap_or_default() {
                        if self.is_new((&raw const **upvalue).addr()) {
                            fetch(*upvalue);
                            self.next.push(Lead::Upvalue(*upvalue));
                        }
                    }
                }
                Lead::Upvalue(upvalue) => self.value((*upvalue).value(), Reach::Tables),
            }
        }
    }

    #[inline(always)]
    fn context(&mut self, cx: &Ctx, trigger: Trigger) {
        let timer = cx.timers.borrow().next_target().filter(|_| trigger == Trigger::Timer);
        match timer {
            Some(TimerTarget::Periodic(periodic)) => self.value(periodic.function, Reach::Entries),
            None => self.value(cx.mailbox.handlers(), Reach::Functions),
            Some(_) => {}
        }
        if let Some(member) = cx.member.as_ref().filter(|_| !matches!(timer, Some(TimerTarget::Native(_)))) {
            // Remote calls run global functions.
            let serves = timer.is_none() && cx.mailbox.handlers().is_nil();
            self.value(member.globals_table(), if serves { Reach::Functions } else { Reach::Entries });
        }
        cx.kinds.prefetch();
        if let Some(tasks) = cx.tasks.get() {
            fetch(&**tasks);
            let threads = match timer {
                Some(TimerTarget::Thread(id)) => Resumed::One(id),
                Some(_) => Resumed::None,
                None => Resumed::WithRequests,
            };
            self.next.push(Lead::Tasks(&raw const **tasks, threads));
        }
    }

    fn threads(&mut self, tasks: &Tasks, resumed: Resumed) {
        tasks.watched.borrow().first_handler().into_iter().for_each(|handler| handler.prefetch());
        let threads = tasks.threads.borrow();
        let (candidates, status) = match resumed {
            Resumed::None => return,
            Resumed::One(id) => (threads.get(id).map_or(&[][..], std::slice::from_ref), None),
            Resumed::WithRequests => (threads.first_slots(THREADS), Some(ThreadStatus::Request)),
        };
        for thread in candidates
            .iter()
            .filter(|thread| thread.is_live() && status.is_none_or(|status| thread.status == status))
        {
            if let Some(request) = &thread.request {
                fetch(&**request);
            }
            if thread.coroutine != Coroutine::NONE {
                fetch_unaligned(thread.coroutine.state.addr(), size_of::<Thread>());
                self.next.push(Lead::Coroutine(thread.coroutine));
            }
        }
    }

    #[inline(always)]
    fn value(&mut self, value: Slot, reach: Reach) {
        if !value.is_object() || !self.is_new(value.address()) {
            return;
        }
        fetch_unaligned(value.address(), LINE_BYTES);
        if let Some(table) = value.table() {
            self.next.push(Lead::Table(table, reach));
        } else if let Some(function) = value.function() {
            self.next.push(Lead::Function(function));
        }
    }

    /// Whether the batch has not met an object, and has room for it.
    #[inline(always)]
    fn is_new(&mut self, address: usize) -> bool {
        let tag = (address >> 3) as u32;
        let place = &mut self.seen[(tag.wrapping_mul(0x9e37_79b9) >> 23) as usize];
        let is_new = *place != tag && self.objects_left > 0;
        *place = tag;
        self.objects_left -= usize::from(is_new);
        is_new
    }
}

/// Fetches the lines that a range of bytes touches.
#[inline(always)]
fn fetch_unaligned(address: usize, bytes: usize) {
    if bytes > 0 {
        fetch_bytes(address, address % LINE_BYTES + bytes);
    }
}
