//! Fetches the memory of instances into the processor's cache before they run. The prefetcher follows pointers for a batch of
//! instances, one level at a time, so that it waits for memory once for each level. Nothing here changes a run.

use splay_drivers::driver::Trigger;
use splay_scheduler::threads::{ThreadId, ThreadStatus};

use super::layout::{Function, Slot, Table, Thread, Upvalue};
use super::stack::LuaType;
use crate::vm::ctx::{Ctx, TimerTarget};
use crate::vm::instance::Instance;
use crate::vm::parts::Tasks;
use crate::vm::running::coroutines::Coroutine;

const LINE_BYTES: usize = 64;
/// The counts of references before the value of an `Rc`.
const RC_HEADER_BYTES: usize = 16;

/// Threads of an instance that are looked at. Loops that receive or sleep begin first.
const THREADS: usize = 4;

/// Slots below the top of a stack that are fetched: the local variables of the waiting functions.
const STACK_SLOTS: usize = 32;

/// Slots above the top, for the functions that are called next.
const FREE_SLOTS: usize = 16;

/// An address as text, with the header of its string.
const SHORT_STRING_BYTES: usize = 40;
/// A partial view of 20 entries, with the header of its userdata.
const PARTIAL_VIEW_BYTES: usize = 216;
/// Code uses only a part of larger tables.
const MAX_ENTRIES: usize = 33;

/// The processor overlaps the waits for fewer records by itself.
const MIN_RECORDS: usize = 3;
/// An address, a port, and an identifier or an age.
const RECORD_FIELDS: usize = 4;

/// Objects for each instance of a batch, on average.
const MAX_OBJECTS: usize = 96;

/// Fetches bytes at any address into the second-level cache, which has twice as many requests in flight as the first.
#[inline(always)]
pub fn fetch_bytes(address: usize, bytes: usize) {
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        let _line = address.wrapping_add(line * LINE_BYTES) as *const i8;
        #[cfg(target_arch = "x86_64")]
        // SAFETY: any address may be fetched.
        unsafe {
            std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T1 }>(_line);
        }
    }
}

/// Fetches a value without reading it.
#[inline(always)]
pub fn fetch<T: ?Sized>(value: &T) {
    fetch_unaligned((&raw const *value).addr(), size_of_val(value));
}

/// Fetches a list of small records with their strings, such as a view that is about to be sent or sorted. It goes one level at a
/// time, so it waits for memory three times in all, rather than three times for each record.
///
/// # Safety
/// The elements are alive.
#[inline]
pub(crate) unsafe fn fetch_records(elements: &[Slot]) {
    if elements.len() < MIN_RECORDS || elements[1].table().is_none() {
        return;
    }
    let records = || elements.iter().take(MAX_ENTRIES).filter_map(|slot| slot.table());
    // SAFETY: as the caller promised.
    let fields =
        || records().map(|record| unsafe { (*record).nodes() }).filter(|nodes| nodes.len() <= RECORD_FIELDS);
    records().for_each(|record| fetch_unaligned(record.addr(), size_of::<Table>()));
    fields().for_each(fetch);
    for field in fields().flatten().filter(|field| field.value.is_string()) {
        fetch_unaligned(field.value.address(), LINE_BYTES);
    }
}

/// How far the prefetcher follows the values of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// Not at all.
    Entries,
    /// To the strings, which messages copy: the table is a record within a view.
    Strings,
    /// To functions: the table has handlers or globals.
    Functions,
    /// To tables, but no further: the table is an upvalue, where protocols keep their views.
    Tables,
}

/// The threads that may run next.
#[derive(Clone, Copy)]
enum Resumed {
    /// No Lua code runs.
    Nothing,
    /// A new one.
    New,
    One(ThreadId),
    WithRequests,
}

/// Memory that has been fetched, and that leads to more.
#[derive(Clone, Copy)]
enum Lead {
    Context(*const Ctx, Trigger),
    Timers(*const Ctx),
    Tasks(*const Tasks, Resumed, Trigger),
    Handler(*const Tasks, Trigger),
    Threads(*const Tasks, Resumed, Trigger),
    Coroutine(Coroutine),
    Stack(Coroutine),
    Table(*const Table, Reach),
    Entries(*const Table, Reach),
    Function(*const Function),
    Upvalue(*const Upvalue),
}

/// The memory of the prefetcher itself.
#[derive(Default)]
pub struct Prefetcher {
    level: Vec<Lead>,
    next: Vec<Lead>,
    seen: Seen<1024>,
}

impl Prefetcher {
    /// Fetches instances, none of which runs.
    pub fn fetch<'a>(&mut self, instances: impl Iterator<Item = (&'a Instance, Trigger)>) {
        for (instance, trigger) in instances {
            fetch(instance.context());
            self.next.push(Lead::Context(instance.context(), trigger));
        }
        self.seen.begin(self.next.len() * MAX_OBJECTS);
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
                Lead::Timers(cx) => self.timer(&*cx),
                Lead::Tasks(tasks, resumed, trigger) => self.parts(&*tasks, resumed, trigger),
                Lead::Threads(tasks, resumed, trigger) => self.threads(&*tasks, resumed, trigger),
                Lead::Handler(tasks, trigger) => {
                    if let Some(handler) = (*tasks).watched.borrow().first_handler() {
                        handler.prefetch_further(trigger);
                    }
                }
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
                Lead::Entries(table, Reach::Strings) => {
                    for node in (*table).nodes().iter().filter(|node| node.value.is_string()) {
                        fetch_unaligned(node.value.address(), SHORT_STRING_BYTES);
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
                    for value in
                        values.filter(|value| (reach == Reach::Functions) == value.function().is_some())
                    {
                        self.value(*value, Reach::Strings);
                    }
                }
                Lead::Function(function) if !(*function).is_collectable() => {}
                Lead::Function(function) => {
                    for upvalue in (*function).upvalues().unwrap_or_default() {
                        if self.seen.is_new((&raw const **upvalue).addr()) {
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
        cx.kinds.prefetch();
        cx.tasks.get().into_iter().for_each(|tasks| fetch(&**tasks));
        let timers = cx.timers.borrow();
        if let Some(first) = timers.separate_memory() {
            // The next timer goes into the following line.
            fetch_unaligned(first.as_ptr().addr(), size_of_val(first) + LINE_BYTES);
        }
        match trigger {
            Trigger::Timer if timers.separate_memory().is_some() => self.next.push(Lead::Timers(cx)),
            Trigger::Timer => self.timer(cx),
            Trigger::Datagram => {
                self.value(cx.mailbox.handlers(), Reach::Functions);
                // Without handlers, the datagram may be a call of a program's own protocol.
                self.globals(
                    cx,
                    if cx.mailbox.handlers().is_nil() { Reach::Functions } else { Reach::Entries },
                );
                self.tasks(cx, Resumed::WithRequests, trigger);
            }
            Trigger::Call => {
                self.globals(cx, Reach::Functions);
                self.tasks(cx, Resumed::New, trigger);
            }
            Trigger::Reply => {
                self.globals(cx, Reach::Entries);
                self.tasks(cx, Resumed::WithRequests, trigger);
            }
            Trigger::Acknowledgement => self.tasks(cx, Resumed::Nothing, trigger),
        }
    }

    /// Follows the earliest timer of an instance.
    #[inline(always)]
    fn timer(&mut self, cx: &Ctx) {
        let resumed = match cx.timers.borrow().next_target() {
            Some(TimerTarget::Periodic(periodic)) => {
                self.value(periodic.function, Reach::Entries);
                Resumed::New
            }
            Some(TimerTarget::Thread(id)) => Resumed::One(id),
            Some(TimerTarget::Native(_) | TimerTarget::Function(_)) | None => {
                return self.tasks(cx, Resumed::Nothing, Trigger::Timer);
            }
        };
        self.globals(cx, Reach::Entries);
        self.tasks(cx, resumed, Trigger::Timer);
    }

    #[inline(always)]
    fn globals(&mut self, cx: &Ctx, reach: Reach) {
        cx.member.iter().for_each(|member| self.value(member.globals_table(), reach));
    }

    #[inline(always)]
    fn tasks(&mut self, cx: &Ctx, resumed: Resumed, trigger: Trigger) {
        self.next.extend(cx.tasks.get().map(|tasks| Lead::Tasks(&raw const **tasks, resumed, trigger)));
    }

    /// Fetches the threads and the state of native modules.
    #[inline(always)]
    fn parts(&mut self, tasks: &Tasks, resumed: Resumed, trigger: Trigger) {
        let extensions = tasks.extensions.borrow();
        if extensions.spilled() {
            fetch(&extensions[..]);
        }
        if !matches!(resumed, Resumed::Nothing) {
            fetch(tasks.threads.borrow().first_slots(THREADS));
        }
        match tasks.watched.borrow().first_handler() {
            Some(handler) => fetch_unaligned(
                (&raw const *handler).addr() - RC_HEADER_BYTES,
                RC_HEADER_BYTES + size_of_val(handler),
            ),
            None => extensions.iter().take(2).for_each(|(_, extension)| fetch(&**extension)),
        }
        self.next.push(Lead::Threads(tasks, resumed, trigger));
    }

    fn threads(&mut self, tasks: &Tasks, resumed: Resumed, trigger: Trigger) {
        if let Some(handler) = tasks.watched.borrow().first_handler() {
            handler.prefetch(trigger);
            self.next.push(Lead::Handler(tasks, trigger));
        }
        let threads = tasks.threads.borrow();
        let (candidates, status) = match resumed {
            Resumed::Nothing | Resumed::New => return,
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
        if !value.is_object() || !self.seen.is_new(value.address()) {
            return;
        }
        fetch_unaligned(value.address(), LINE_BYTES);
        if let Some(table) = value.table() {
            self.next.push(Lead::Table(table, reach));
        } else if let Some(function) = value.function() {
            self.next.push(Lead::Function(function));
        } else if reach == Reach::Tables && value.kind() == LuaType::Userdata {
            fetch_unaligned(value.address(), PARTIAL_VIEW_BYTES);
        }
    }
}

/// The objects of a batch. It forgets some of them, whose memory is then fetched twice.
pub(in crate::vm) struct Seen<const N: usize> {
    /// Each object is at the index of its hash.
    tags: [u32; N],
    room: usize,
}

impl<const N: usize> Default for Seen<N> {
    fn default() -> Self {
        Seen { tags: [0; N], room: 0 }
    }
}

impl<const N: usize> Seen<N> {
    /// Begins a batch of at most `room` objects.
    pub fn begin(&mut self, room: usize) {
        self.tags.fill(0);
        self.room = room;
    }

    /// Whether the batch has not met an object, and has room for it.
    #[inline(always)]
    pub fn is_new(&mut self, address: usize) -> bool {
        let tag = (address >> 3) as u32;
        let known = &mut self.tags[(tag.wrapping_mul(0x9e37_79b9) >> (u32::BITS - N.ilog2())) as usize];
        let is_new = *known != tag && self.room > 0;
        *known = tag;
        self.room -= usize::from(is_new);
        is_new
    }
}

/// Fetches the lines that a range of bytes touches.
#[inline(always)]
pub fn fetch_unaligned(address: usize, bytes: usize) {
    if bytes > 0 {
        fetch_bytes(address, address % LINE_BYTES + bytes);
    }
}
