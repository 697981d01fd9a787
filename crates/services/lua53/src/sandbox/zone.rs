//! The memory of a sandbox: one range of addresses that can be restored byte for byte. Blocks get the same offsets in
//! every run.

use std::cell::{Cell, UnsafeCell};
use std::ffi::c_void;
use std::ptr;

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};
use splay_runtime::vm::size_classes::{CLASSES, class_of, size_of_class};

use super::charge;

/// The size of a zone for a memory limit. It's larger than the limit, because blocks of different classes share nothing.
fn zone_bytes(memory_bytes: usize) -> usize {
    memory_bytes.max(64 << 20).saturating_mul(4)
}

/// If a run used more than this beyond the frozen part, that memory is returned to the system.
const MAX_KEPT_BYTES: usize = 1 << 20;

/// Bytes allocated at once that count as a step: clearing or copying them takes about as long as an
/// instruction.
const BYTES_PER_STEP: usize = 64;

/// Smaller blocks cost no step of their own.
const MIN_CHARGED_BYTES: usize = 256;

/// A zone and its counters.
pub(super) struct Zone {
    base: usize,
    mapped_bytes: usize,
    /// End of the addresses that this run may use, which doesn't depend on the limits of earlier runs.
    end: Cell<usize>,
    /// First byte that was not used since the last restore.
    unused: Cell<usize>,
    free: UnsafeCell<[usize; CLASSES]>,
    used: Cell<usize>,
    max_used: Cell<usize>,
    frozen: UnsafeCell<Frozen>,
}

/// Condition to which a zone is restored.
struct Frozen {
    image: Vec<u8>,
    free: [usize; CLASSES],
    used: usize,
}

impl Zone {
    /// Maps a zone for runs with this memory limit.
    pub(super) fn map(memory_bytes: usize) -> Option<Box<Zone>> {
        let mapped_bytes = zone_bytes(memory_bytes);
        let (access, flags) = (ProtFlags::READ | ProtFlags::WRITE, MapFlags::PRIVATE | MapFlags::NORESERVE);
        // SAFETY: the kernel chooses unused addresses.
        let base = unsafe { mmap_anonymous(ptr::null_mut(), mapped_bytes, access, flags) }.ok()? as usize;
        Some(Box::new(Zone {
            base,
            mapped_bytes,
            end: Cell::new(base),
            unused: Cell::new(base),
            free: UnsafeCell::new([0; CLASSES]),
            used: Cell::new(0),
            max_used: Cell::new(0),
            frozen: UnsafeCell::new(Frozen { image: Vec::new(), free: [0; CLASSES], used: 0 }),
        }))
    }

    pub(super) fn fits(&self, memory_bytes: usize) -> bool {
        zone_bytes(memory_bytes) <= self.mapped_bytes
    }

    /// Sets the memory limit for the next run. Returns the zone's address and size.
    pub(super) fn limit(&self, memory_bytes: usize) -> (usize, usize) {
        assert!(self.fits(memory_bytes));
        self.end.set(self.base + zone_bytes(memory_bytes));
        self.max_used.set(self.used.get() + memory_bytes);
        (self.base, self.mapped_bytes)
    }

    /// Saves the present content of the zone.
    pub(super) fn freeze(&self) {
        let length = self.unused.get() - self.base;
        // SAFETY: the bytes up to `unused` are mapped and belong to the zone, whose user waits; the
        // cells are used by nobody else meanwhile.
        unsafe {
            let image = std::slice::from_raw_parts(self.base as *const u8, length).to_vec();
            *self.frozen.get() = Frozen { image, free: *self.free.get(), used: self.used.get() };
        }
    }

    /// Restores the frozen content of the zone.
    pub(super) fn restore(&self) {
        // SAFETY: as in `freeze`; nothing but the zone's own state refers to what lies in it, and
        // that state is put back with it.
        unsafe {
            let frozen = &*self.frozen.get();
            ptr::copy_nonoverlapping(frozen.image.as_ptr(), self.base as *mut u8, frozen.image.len());
            *self.free.get() = frozen.free;
            let end = self.base + frozen.image.len();
            if self.unused.get() > end + MAX_KEPT_BYTES {
                let first = end.next_multiple_of(PAGE_BYTES);
                let length = self.unused.get() - first;
                let _ = madvise(first as *mut c_void, length, Advice::LinuxDontNeed);
            }
            self.unused.set(end);
            self.used.set(frozen.used);
        }
    }

    fn allocate(&self, bytes: usize) -> usize {
        let class = class_of(bytes);
        // SAFETY: a free block begins with the address of the next one of its class.
        unsafe {
            let free = &mut *self.free.get();
            let Some(head) = free.get_mut(class) else { return 0 };
            if *head != 0 {
                let block = *head;
                *head = *(block as *const usize);
                return block;
            }
        }
        let (at, size) = (self.unused.get(), size_of_class(class));
        if at + size > self.end.get() {
            return 0;
        }
        self.unused.set(at + size);
        at
    }

    /// # Safety
    /// The block came from [`Zone::allocate`] for that size and is not used any more.
    unsafe fn free(&self, block: usize, bytes: usize) {
        // SAFETY: as promised; blocks are at least as large as an address.
        unsafe {
            let free = &mut *self.free.get();
            let class = class_of(bytes);
            *(block as *mut usize) = free[class];
            free[class] = block;
        }
    }

    /// Allocates, frees and resizes as an allocator of Lua. Returns null if the limit does not allow it.
    ///
    /// # Safety
    /// `block` is null, or came from this function for `old` bytes and is not used any more if the result is
    /// another one.
    unsafe fn change(&self, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
        let old = if block.is_null() { 0 } else { old };
        if new == 0 {
            if !block.is_null() {
                // SAFETY: as promised by the caller.
                unsafe { self.free(block as usize, old) };
                self.used.set(self.used.get() - old);
            }
            return ptr::null_mut();
        }
        let used = (self.used.get() - old).saturating_add(new);
        if new > old && used > self.max_used.get() {
            return ptr::null_mut();
        }
        if new >= MIN_CHARGED_BYTES {
            charge(new / BYTES_PER_STEP);
        }
        if !block.is_null() && class_of(old) == class_of(new) {
            self.used.set(used);
            return block;
        }
        let moved = self.allocate(new) as *mut c_void;
        if !moved.is_null() {
            self.used.set(used);
            if !block.is_null() {
                // SAFETY: two blocks do not overlap, and have so many bytes.
                unsafe {
                    ptr::copy_nonoverlapping(block.cast::<u8>(), moved.cast::<u8>(), old.min(new));
                    self.free(block as usize, old);
                }
            }
        }
        moved
    }
}

impl Drop for Zone {
    fn drop(&mut self) {
        // SAFETY: the state that lived here is forgotten.
        let _ = unsafe { munmap(self.base as *mut c_void, self.mapped_bytes) };
    }
}

/// Pages of x86-64 and most others.
const PAGE_BYTES: usize = 4096;

/// The allocator of a sandbox.
pub(super) unsafe extern "C-unwind" fn allocate(
    data: *mut c_void,
    block: *mut c_void,
    old: usize,
    new: usize,
) -> *mut c_void {
    // SAFETY: `data` is the zone given to `lua_newstate`, and the blocks are its own.
    unsafe { (*data.cast::<Zone>()).change(block, old, new) }
}
