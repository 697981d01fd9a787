//! Prefetches for the sweep. LuaJIT has its objects in one linked list. With pointers into that list, many parts of it can be
//! followed at the same time.

use std::collections::VecDeque;
use std::ptr;

use crate::vm::raw::layout::{Object, Table};
use crate::vm::raw::prefetch::fetch_unaligned;

/// Segments that are followed side by side.
const SEGMENTS_AT_ONCE: usize = 48;
/// Most objects of a segment that are fetched at once, so that all stay in the cache.
const MAX_SEGMENT_OBJECTS: usize = 128;

/// The list of objects, divided into segments.
#[derive(Debug, Default)]
pub(super) struct Segments {
    /// The first object of each segment, from the end of the list to its beginning.
    firsts: Vec<*const Object>,
    /// During a sweep, the segments that are being fetched, which have left `firsts`.
    cursors: VecDeque<Cursor>,
}

/// A position within a segment.
#[derive(Debug)]
struct Cursor {
    next: *const Object,
    end: *const Object,
    /// The number of fetched objects that the sweep hasn't been told about yet.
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
        while self.cursors.len() < SEGMENTS_AT_ONCE
            && let Some(next) = self.firsts.pop()
        {
            fetch_unaligned(next.addr(), size_of::<Table>());
            let end = self.firsts.last().copied().unwrap_or(ptr::null());
            self.cursors.push_back(Cursor { next, end, fetched: 0 });
        }
        let mut open: Vec<&mut Cursor> = self.cursors.iter_mut().filter(|cursor| cursor.is_open()).collect();
        while !open.is_empty() {
            // SAFETY: as promised by the caller.
            open.retain_mut(|cursor| unsafe { cursor.advance() });
        }

        // The cursors behind an unfinished segment keep their places, so no object is fetched twice.
        let mut count = None;
        while let Some(cursor) = self.cursors.front_mut() {
            *count.get_or_insert(0) += std::mem::take(&mut cursor.fetched);
            if cursor.next != cursor.end {
                break;
            }
            self.cursors.pop_front();
        }
        count
    }
}

impl Cursor {
    /// Whether it may fetch another object.
    #[inline(always)]
    fn is_open(&self) -> bool {
        self.next != self.end && self.fetched < MAX_SEGMENT_OBJECTS
    }

    /// Passes an object. Returns whether it's still open.
    #[inline(always)]
    unsafe fn advance(&mut self) -> bool {
        // SAFETY: the object is in the list.
        let object = unsafe { &*self.next };

        self.next = object.next;
        self.fetched += 1;
        fetch_unaligned(self.next.addr(), size_of::<Table>());
        self.is_open()
    }
}
