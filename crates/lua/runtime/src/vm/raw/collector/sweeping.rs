//! Prefetches for the sweep. LuaJIT has its objects in one linked list. With pointers into that list, many parts of it can be
//! followed at the same time.

use std::ptr;

use crate::vm::raw::layout::{Object, Table};
use crate::vm::raw::prefetch::fetch_unaligned;

/// Segments that are followed side by side.
const SEGMENTS_AT_ONCE: usize = 48;
/// Most objects of a segment that are fetched at once, so that all stay in the cache.
const MAX_SEGMENT_OBJECTS: usize = 64;

/// The list of objects, divided into segments.
#[derive(Debug, Default)]
pub(super) struct Segments {
    /// The first object of each segment, from the end of the list to its beginning.
    firsts: Vec<*const Object>,
}

/// A position within a segment.
struct Cursor {
    next: *const Object,
    end: *const Object,
    fetched: usize,
}

impl Segments {
    pub fn clear(&mut self) {
        self.firsts.clear();
    }

    #[cfg(test)]
    pub fn firsts(&self) -> &[*const Object] {
        &self.firsts
    }

    pub fn reverse(&mut self) {
        self.firsts.reverse();
    }

    /// Adds a segment, if its first object stays in the list until the next sweep.
    pub fn begin_at(&mut self, first: &Object) {
        if first.stays_in_list() {
            self.begin_at_any(first);
        }
    }

    pub fn begin_at_any(&mut self, first: &Object) {
        if self.firsts.last() != Some(&ptr::from_ref(first)) {
            self.firsts.push(first);
        }
    }

    /// Fetches objects from the beginning of the list, and removes them from the segments. Returns their number; `None`: no
    /// segment is left.
    ///
    /// # Safety
    /// The segments are in the list, and none of their objects is freed.
    pub unsafe fn fetch(&mut self) -> Option<usize> {
        let firsts = self.firsts.iter().rev().copied();
        let ends = firsts.clone().skip(1).chain([ptr::null()]);
        let mut cursors: Vec<Cursor> = firsts
            .zip(ends)
            .take(SEGMENTS_AT_ONCE)
            .map(|(next, end)| Cursor { next, end, fetched: 0 })
            .collect();
        cursors.iter().for_each(|cursor| fetch_unaligned(cursor.next.addr(), size_of::<Table>()));
        let mut open: Vec<&mut Cursor> = cursors.iter_mut().collect();
        for _ in 0..MAX_SEGMENT_OBJECTS {
            // SAFETY: as promised by the caller.
            open.retain_mut(|cursor| unsafe { cursor.advance() });
        }

        let mut count = None;
        for cursor in cursors {
            *count.get_or_insert(0) += cursor.fetched;
            self.firsts.pop();
            if cursor.next != cursor.end {
                self.firsts.push(cursor.next);
                break;
            }
        }
        count
    }
}

impl Cursor {
    /// Passes an object. Returns false at the end of the segment.
    #[inline(always)]
    unsafe fn advance(&mut self) -> bool {
        // SAFETY: the object is in the list.
        let object = unsafe { &*self.next };

        self.next = object.next;
        self.fetched += 1;
        fetch_unaligned(self.next.addr(), size_of::<Table>());
        self.next != self.end
    }
}
