//! Prefetches for the marking. LuaJIT goes depth first from the top of its gray objects. This file visits the same objects
//! before, one level at a time, so that it waits for memory once for each level.

use std::ptr;

use crate::vm::raw::layout::{Function, Object, Slot, Table, Thread, Upvalue};
use crate::vm::raw::prefetch::{Seen, fetch, fetch_unaligned};

/// Gray objects whose descendants are fetched together.
const ROOTS_AT_ONCE: usize = 48;
/// Most objects that are fetched at once, so that all stay in the cache.
const MAX_OBJECTS: usize = 2048;
/// The values of larger tables and stacks become gray objects first, and are fetched as those.
const MAX_VALUES: usize = 256;
/// Leads that take about as long as memory needs to answer.
const LEADS_PER_MISS: usize = 12;
/// Bytes of a table, the largest of the frequent objects.
const OBJECT_BYTES: usize = 64;

/// Memory that has been fetched, and that leads to more.
#[derive(Clone, Copy)]
enum Lead {
    Object(Slot),
    Entries(*const Table),
    Stack(*const Thread),
    Upvalue(*const Upvalue),
}

#[derive(Default)]
pub(super) struct MarkPrefetcher {
    leads: Vec<Lead>,
    seen: Seen<4096>,
    /// The work of marking the fetched objects, as LuaJIT counts it.
    bytes: usize,
    /// A gray object below the fetched ones. It is the next of a list, so each has to arrive before its successor is known.
    scout: Option<ptr::NonNull<Object>>,
    scouted: usize,
}

impl MarkPrefetcher {
    /// Fetches the objects that are marked next. Returns their bytes.
    ///
    /// # Safety
    /// `gray` is the top of the collector's gray objects, or null.
    pub unsafe fn fetch(&mut self, mut gray: *const Object) -> usize {
        self.bytes = 0;
        self.leads.clear();
        self.seen.begin(MAX_OBJECTS);
        // SAFETY: the collector would read the same objects.
        unsafe {
            for _ in 0..ROOTS_AT_ONCE {
                let Some(root) = gray.as_ref() else { break };
                gray = Object::next_gray(gray);
                fetch_unaligned(gray.addr(), OBJECT_BYTES);
                self.object(root.slot());
            }
            (self.scout, self.scouted) = (ptr::NonNull::new(gray.cast_mut()), 0);
            let mut done = 0;
            while let Some(&lead) = self.leads.get(done) {
                self.follow(lead);
                done += 1;
                if done.is_multiple_of(LEADS_PER_MISS) {
                    self.advance_scout();
                }
            }
        }
        self.bytes
    }

    /// Fetches one more of the gray objects for the next call of [`MarkPrefetcher::fetch`].
    ///
    /// # Safety
    /// The sweep has not begun.
    #[inline(always)]
    pub unsafe fn advance_scout(&mut self) {
        if let Some(scout) = self.scout.filter(|_| self.scouted < ROOTS_AT_ONCE) {
            // SAFETY: the object has been gray in this cycle, so it links to another such object, or to none.
            let next = unsafe { Object::next_gray(scout.as_ptr()) };
            fetch_unaligned(next.addr(), OBJECT_BYTES);
            (self.scout, self.scouted) = (ptr::NonNull::new(next.cast_mut()), self.scouted + 1);
        }
    }

    #[inline(always)]
    unsafe fn follow(&mut self, lead: Lead) {
        // SAFETY: each lead is reachable from a gray object.
        unsafe {
            match lead {
                Lead::Object(object) if object.is_unmarked() => self.object(object),
                Lead::Object(_) => {}
                Lead::Entries(table) => {
                    (*table).array_part().iter().for_each(|value| self.value(*value));
                    for node in (*table).nodes().iter().filter(|node| !node.value.is_nil()) {
                        self.value(node.key);
                        self.value(node.value);
                    }
                }
                Lead::Stack(thread) => {
                    (*thread).last_slots(MAX_VALUES).iter().for_each(|slot| self.value(*slot))
                }
                Lead::Upvalue(upvalue) => self.value((*upvalue).value()),
            }
        }
    }

    /// Fetches the parts of an object whose header is there.
    #[inline(always)]
    unsafe fn object(&mut self, object: Slot) {
        // SAFETY: the object is alive.
        unsafe {
            if let Some(table) = object.table() {
                let (array, nodes) = ((*table).array_part(), (*table).nodes());
                if array.len() + nodes.len() <= MAX_VALUES {
                    fetch_unaligned(array.as_ptr().addr(), size_of_val(array));
                    fetch(nodes);
                    self.leads.push(Lead::Entries(table));
                    self.bytes += OBJECT_BYTES + size_of_val(array) + size_of_val(nodes);
                }
            } else if let Some(function) = object.function() {
                let upvalues = (*function).upvalues().unwrap_or_default();
                for upvalue in upvalues {
                    if self.seen.is_new((&raw const **upvalue).addr()) {
                        fetch(*upvalue);
                        self.leads.push(Lead::Upvalue(*upvalue));
                    }
                }
                self.bytes += size_of::<Function>() + size_of_val(upvalues);
            } else if let Some(thread) = object.thread() {
                fetch((*thread).slots());
                self.leads.push(Lead::Stack(thread));
                self.bytes += size_of_val((*thread).slots());
            }
        }
    }

    #[inline(always)]
    fn value(&mut self, value: Slot) {
        if value.is_string() {
            fetch_unaligned(value.address(), 1);
        } else if value.is_object() && self.seen.is_new(value.address()) {
            fetch_unaligned(value.address(), OBJECT_BYTES);
            self.leads.push(Lead::Object(value));
        }
    }
}
