//! Memory for the Lua heaps of simulations, which is faster and denser than the global allocator's.
//!
//! Each process reserves one range of addresses and cuts it into zones. The heaps opened on one OS thread
//! share a zone, so that thousands of them lie close together on few huge pages: a simulation changes the
//! heap at every packet, and would otherwise spend its time on page lookups. Heaps take chunks of the zone as
//! they need them. Small blocks come from a heap's chunks, large ones from the zone.

use std::cell::{Cell, RefCell};
use std::ffi::c_void;
use std::ptr;
use std::rc::{Rc, Weak};
use std::sync::{Mutex, OnceLock};

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous};

use super::addresses::layout;
use super::free_list::FreeList;
use super::valgrind;

/// Largest block. LuaJIT's strings and tables are smaller.
const MAX_BLOCK_BYTES: usize = 4 << 30;

/// Bytes that a heap takes of its zone at a time: few compared with a state's 80 kB, many compared with a
/// block.
const CHUNK_BYTES: usize = 8 << 10;

/// Larger blocks come from the zone.
const MAX_SMALL_BYTES: usize = 2 << 10;

/// Blocks are multiples of this. LuaJIT's own allocator aligns no more, and most objects are so small that 16
/// would cost a tenth of the heap.
const ALIGNMENT: usize = 8;

/// Up to this size there is a class for every multiple of [`ALIGNMENT`]; beyond, four for every
/// doubling.
const MAX_FINE_BYTES: usize = 512;

/// log2 of [`MAX_FINE_BYTES`].
const FINE_LOG: usize = 9;

const FINE_CLASSES: usize = MAX_FINE_BYTES / ALIGNMENT;

/// Four for each doubling from [`MAX_FINE_BYTES`] to [`MAX_SMALL_BYTES`].
const SMALL_CLASSES: usize = FINE_CLASSES + 4 * (MAX_SMALL_BYTES / MAX_FINE_BYTES).ilog2() as usize;

/// Four for each doubling from `MAX_FINE_BYTES` to `MAX_BLOCK_BYTES`.
pub const CLASSES: usize = FINE_CLASSES + 4 * (MAX_BLOCK_BYTES / MAX_FINE_BYTES).ilog2() as usize;

/// Free blocks of at least this size give their pages back.
const MIN_RETURNED_BYTES: usize = 4 << 20;

/// Heaps that begin at the same place within a page compete for the same cache lines.
const SPREAD_BYTES: usize = 64;
const SPREADS: usize = 31;

/// Bytes by which a zone grows if the range cannot be reserved as a whole: batch systems limit the addresses of a process
/// (`ulimit -v`).
const GROWTH_BYTES: usize = 32 << 20;

/// State of a zone's addresses.
#[derive(Clone, Copy, Default)]
struct ZoneEntry {
    in_use: bool,
    /// Bytes from its start that are mapped.
    mapped: usize,
}

/// The zones that were used so far.
static ZONE_TABLE: Mutex<Vec<ZoneEntry>> = Mutex::new(Vec::new());

thread_local! {
    /// Zone of the heaps of this OS thread, while there are any.
    static ZONE: RefCell<Weak<Zone>> = const { RefCell::new(Weak::new()) };
}

/// Whether the whole range could be reserved.
fn reserved() -> bool {
    static RESERVED: OnceLock<bool> = OnceLock::new();
    let zones = &layout().heaps;
    *RESERVED.get_or_init(|| !valgrind::is_present() && map(zones.base, zones.zone_bytes * zones.count))
}

/// Maps memory at an address. It takes none until it is written.
fn map(address: usize, bytes: usize) -> bool {
    // SAFETY: with NOREPLACE nothing that is mapped is touched; where the kernel cannot give
    // this very address, the mapping elsewhere (very old kernels) stays unused.
    let mapped = unsafe {
        mmap_anonymous(
            address as *mut c_void,
            bytes,
            ProtFlags::READ | ProtFlags::WRITE,
            MapFlags::PRIVATE | MapFlags::NORESERVE | MapFlags::FIXED_NOREPLACE,
        )
    };
    matches!(mapped, Ok(place) if place as usize == address)
}

/// Memory that the heaps of an OS thread share. It ends with the last of them, and the next heap starts
/// another one.
#[derive(Debug)]
struct Zone {
    number: usize,
    base: usize,
    /// First byte after it.
    end: usize,
    /// First byte that was never used.
    unused: Cell<usize>,
    /// First byte that is not mapped.
    mapped: Cell<usize>,
    chunks: RefCell<Vec<usize>>,
    /// Free large blocks by class.
    blocks: RefCell<Vec<Vec<usize>>>,
    /// Arenas taken so far.
    arenas: Cell<usize>,
}

impl Zone {
    /// Takes the lowest free zone.
    fn take() -> Option<Zone> {
        let mut table = ZONE_TABLE.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let zones = &layout().heaps;
        let number = table.iter().position(|zone| !zone.in_use).unwrap_or(table.len());
        if number == zones.count {
            return None;
        }
        if number == table.len() {
            table.push(ZoneEntry::default());
        }
        let base = zones.base + number * zones.zone_bytes;
        let mapped = if reserved() { zones.zone_bytes } else { table[number].mapped };
        table[number] = ZoneEntry { in_use: true, mapped };
        drop(table);
        if mapped > 0 {
            // SAFETY: the range is mapped. Where there are no huge pages, there are small ones.
            let _ = unsafe { madvise(base as *mut c_void, mapped, Advice::LinuxHugepage) };
        }
        Some(Zone {
            number,
            base,
            end: base + zones.zone_bytes,
            unused: Cell::new(base),
            mapped: Cell::new(base + mapped),
            chunks: RefCell::default(),
            blocks: RefCell::new(vec![Vec::new(); CLASSES]),
            arenas: Cell::new(0),
        })
    }

    /// Returns bytes that were never used; 0: the zone is full, or the process may have no more addresses.
    fn fresh(&self, bytes: usize) -> usize {
        let at = self.unused.get();
        if at + bytes > self.end || (at + bytes > self.mapped.get() && !self.grow(at + bytes)) {
            return 0;
        }
        self.unused.set(at + bytes);
        at
    }

    /// Maps the zone up to this address at least.
    #[cold]
    fn grow(&self, until: usize) -> bool {
        let from = self.mapped.get();
        let bytes = (until - from).next_multiple_of(GROWTH_BYTES).min(self.end - from);
        let grown = map(from, bytes);
        if grown {
            self.mapped.set(from + bytes);
        }
        grown
    }

    fn chunk(&self) -> usize {
        self.chunks.borrow_mut().pop().unwrap_or_else(|| self.fresh(CHUNK_BYTES))
    }

    fn block(&self, class: usize) -> usize {
        let free = self.blocks.borrow_mut()[class].pop();
        free.unwrap_or_else(|| self.fresh(size_of_class(class)))
    }

    fn free_block(&self, block: usize, class: usize) {
        let size = size_of_class(class);
        if size >= MIN_RETURNED_BYTES {
            let first = block.next_multiple_of(PAGE_BYTES);
            let length = (block + size - first) / PAGE_BYTES * PAGE_BYTES;
            // SAFETY: the block is free, and its next user expects nothing of its content.
            let _ = unsafe { madvise(first as *mut c_void, length, Advice::LinuxDontNeed) };
        }
        self.blocks.borrow_mut()[class].push(block);
    }
}

impl Drop for Zone {
    fn drop(&mut self) {
        let used = (self.unused.get() - self.base).next_multiple_of(PAGE_BYTES);
        // SAFETY: the heaps that lived here are closed. The next ones find zeroes, as these did.
        let _ = unsafe { madvise(self.base as *mut c_void, used, Advice::LinuxDontNeed) };
        let entry = ZoneEntry { in_use: false, mapped: self.mapped.get() - self.base };
        ZONE_TABLE.lock().unwrap_or_else(std::sync::PoisonError::into_inner)[self.number] = entry;
    }
}

/// The memory of one heap.
#[derive(Debug)]
pub struct Arena {
    zone: Rc<Zone>,
    chunks: RefCell<Vec<usize>>,
    /// Unused range of the newest chunk.
    unused: Cell<(usize, usize)>,
    /// By class.
    free: [FreeList; SMALL_CLASSES],
}

impl Arena {
    /// Takes an arena in this OS thread's zone. Returns `None` if addresses cannot be reserved here or all
    /// zones are in use.
    pub fn take() -> Option<Arena> {
        let zone = ZONE.with_borrow_mut(|current| {
            let zone = match current.upgrade() {
                Some(zone) => zone,
                None => Rc::new(Zone::take()?),
            };
            *current = Rc::downgrade(&zone);
            Some(zone)
        })?;
        let number = zone.arenas.replace(zone.arenas.get() + 1);
        let arena = Arena {
            zone,
            chunks: RefCell::default(),
            unused: Cell::new((0, 0)),
            free: [const { FreeList::new() }; SMALL_CLASSES],
        };
        if arena.another_chunk() {
            let (from, to) = arena.unused.get();
            arena.unused.set((from + number % SPREADS * SPREAD_BYTES, to));
        }
        Some(arena)
    }

    /// Starts another chunk. Returns false if there is none.
    fn another_chunk(&self) -> bool {
        let chunk = self.zone.chunk();
        if chunk == 0 {
            return false;
        }
        self.chunks.borrow_mut().push(chunk);
        self.unused.set((chunk, chunk + CHUNK_BYTES));
        true
    }

    /// Takes a small block that was used before, if one is free.
    #[inline(always)]
    pub fn reuse(&self, bytes: usize) -> Option<*mut c_void> {
        let class = class_of(bytes);
        // SAFETY: each list has the blocks of one class.
        unsafe { self.free.get(class)?.pop(size_of_class(class)) }.map(|block| block as *mut c_void)
    }

    /// A block of at least `bytes` (not 0); null if the arena is full.
    pub fn allocate(&self, bytes: usize) -> *mut c_void {
        if let Some(block) = self.reuse(bytes) {
            return block;
        }
        let class = class_of(bytes);
        if class >= SMALL_CLASSES {
            return self.allocate_large(class);
        }
        let size = size_of_class(class);
        let (at, end) = self.unused.get();
        if at + size <= end {
            self.unused.set((at + size, end));
            return at as *mut c_void;
        }
        // The rest of the chunk becomes a free block, as large as possible.
        if let Some(class) = (0..SMALL_CLASSES).rev().find(|&class| at + size_of_class(class) <= end) {
            // SAFETY: the rest of the chunk is used by nobody.
            unsafe { self.free[class].push(at, size_of_class(class)) };
        }
        if !self.another_chunk() {
            return ptr::null_mut();
        }
        let (at, end) = self.unused.get();
        self.unused.set((at + size, end));
        at as *mut c_void
    }

    #[cold]
    fn allocate_large(&self, class: usize) -> *mut c_void {
        if class < CLASSES { self.zone.block(class) as *mut c_void } else { ptr::null_mut() }
    }

    /// Takes back a block of `bytes`.
    ///
    /// # Safety
    /// The block came from this arena for that size and is not used any more.
    pub unsafe fn free(&self, block: *mut c_void, bytes: usize) {
        // SAFETY: as promised by the caller.
        if !unsafe { self.free_small(block, bytes) } {
            let class = class_of(bytes);
            self.zone.free_block(block as usize, class);
        }
    }

    /// As [`Arena::free`], for small blocks. Returns false and does nothing for others.
    ///
    /// # Safety
    /// As [`Arena::free`], or the block is null and `bytes` is 0.
    #[inline(always)]
    pub unsafe fn free_small(&self, block: *mut c_void, bytes: usize) -> bool {
        let class = class_of(bytes);
        let Some(free) = self.free.get(class).filter(|_| bytes > 0) else { return false };
        // SAFETY: the block has the size of its class, and nobody else has it.
        unsafe { free.push(block as usize, size_of_class(class)) };
        true
    }

    /// Resizes a block, and moves it if necessary. Returns null and does nothing if there is no room.
    ///
    /// # Safety
    /// The block came from this arena for `old` bytes. If another address is returned, it is not used any
    /// more.
    pub unsafe fn resize(&self, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
        if class_of(old) == class_of(new) {
            return block;
        }
        let moved = self.allocate(new);
        if !moved.is_null() {
            // SAFETY: two blocks of the arena do not overlap, and both have that many bytes.
            unsafe {
                ptr::copy_nonoverlapping(block.cast::<u8>(), moved.cast::<u8>(), old.min(new));
                self.free(block, old);
            }
        }
        moved
    }
}

impl Drop for Arena {
    fn drop(&mut self) {
        // The heap is closed, and its large blocks were freed one by one.
        self.zone.chunks.borrow_mut().extend(self.chunks.borrow_mut().drain(..).rev());
    }
}

/// Size of a page on x86-64 and most other machines. If it is larger, less memory is returned.
const PAGE_BYTES: usize = 4096;

#[inline]
pub fn class_of(bytes: usize) -> usize {
    if bytes <= MAX_FINE_BYTES {
        return bytes.max(1).div_ceil(ALIGNMENT) - 1;
    }
    // 2^log < bytes <= 2^(log+1), in quarters of 2^log.
    let log = (bytes - 1).ilog2() as usize;
    let quarter = ((bytes - 1) >> (log - 2)) & 3;
    FINE_CLASSES + (log - FINE_LOG) * 4 + quarter
}

#[inline]
pub fn size_of_class(class: usize) -> usize {
    if class < FINE_CLASSES {
        return (class + 1) * ALIGNMENT;
    }
    let (doubling, quarter) = ((class - FINE_CLASSES) / 4, (class - FINE_CLASSES) % 4);
    (1 << (FINE_LOG + doubling - 2)) * (5 + quarter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_hold_the_requested_size() {
        let mut before = 0;
        for bytes in (1..5000).chain([65_536, 65_537, 1 << 20, (1 << 20) + 1, 300 << 20, MAX_BLOCK_BYTES]) {
            let class = class_of(bytes);
            assert!(class < CLASSES && class >= before, "{bytes}");
            assert!(size_of_class(class) >= bytes, "{bytes}");
            assert!(bytes < 64 || size_of_class(class) <= bytes + bytes / 4 + ALIGNMENT, "{bytes}");
            assert_eq!(class_of(size_of_class(class)), class);
            before = class;
        }
        assert!(class_of(MAX_BLOCK_BYTES + 1) >= CLASSES);
    }

    #[test]
    fn the_same_calls_give_the_same_addresses() {
        let run = || {
            let arena = Arena::take().expect("addresses can be reserved");
            let first = arena.unused.get().0;
            let mut addresses = Vec::new();
            let mut held = Vec::new();
            for step in 0..2000_usize {
                let bytes = 1 + step * 7919 % 9000;
                let block = arena.allocate(bytes);
                addresses.push((block as usize).wrapping_sub(first));
                held.push((block, bytes));
                if step % 3 == 0 {
                    let (block, bytes) = held.swap_remove(step % held.len());
                    // SAFETY: allocated above, once.
                    unsafe { arena.free(block, bytes) };
                } else if step % 5 == 0 {
                    let at = step % held.len();
                    let (block, bytes) = held[at];
                    // SAFETY: allocated above; the old address is forgotten.
                    let moved = unsafe { arena.resize(block, bytes, bytes * 2) };
                    addresses.push((moved as usize).wrapping_sub(first));
                    held[at] = (moved, bytes * 2);
                }
            }
            addresses
        };
        assert_eq!(run(), run());
    }

    #[test]
    fn only_a_block_has_a_limit() {
        let arena = Arena::take().expect("addresses can be reserved");
        assert!((0..3).all(|_| !arena.allocate(256 << 20).is_null()));
        assert!(arena.allocate(MAX_BLOCK_BYTES + 1).is_null());
        assert!(!arena.allocate(100).is_null());
    }

    #[test]
    fn memory_of_closed_heaps_is_reused() {
        let begin = |count: usize| (0..count).map(|_| Arena::take().expect("addresses")).collect::<Vec<_>>();
        let fill = |arena: &Arena| (0..500).map(|n| arena.allocate(n * 4 + 1) as usize).collect::<Vec<_>>();
        let arenas = begin(3);
        let seen: Vec<_> = arenas.iter().map(fill).collect();
        let zone = arenas[0].zone.clone();
        let used = zone.unused.get();
        drop(arenas);
        let arena = Arena::take().expect("addresses");
        assert!(Rc::ptr_eq(&zone, &arena.zone));
        fill(&arena);
        assert_eq!(zone.unused.get(), used);
        drop((arena, zone));
        // The last heap is gone, so the next ones begin at the same addresses.
        assert_eq!(begin(3).iter().map(fill).collect::<Vec<_>>(), seen);
    }
}
