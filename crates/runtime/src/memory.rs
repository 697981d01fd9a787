//! The global allocator of a process, which ends with a message instead of an abort if it gets no more memory.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ffi::CString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{Mode, OFlags};
use rustix::mm::{Advice, madvise};

/// Exit status of a process without memory.
const STATUS: i32 = 5;

thread_local! {
    /// Lua allocates: the program gets an error that it can catch.
    static MAY_FAIL: Cell<bool> = const { Cell::new(false) };
    /// A program's code runs, so that somebody catches an error of LuaJIT.
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

static IS_REFUSAL_FATAL: AtomicBool = AtomicBool::new(false);

/// From now on, the process ends if the system refuses memory to a program. A program that caught the error would go on, and its
/// results would silently depend on the machine.
pub fn make_refusals_fatal() {
    IS_REFUSAL_FATAL.store(true, Ordering::Relaxed);
}

/// Appears in the results of a run that has run out of memory, which may leave it unable to write a summary. It contains the
/// number of bytes that the run could get, or nothing if that's unknown.
pub const SHORTAGE_FILE: &str = "out-of-memory";

static SHORTAGE_PATH: Mutex<Option<CString>> = Mutex::new(None);

pub fn record_shortages_in(results: &Path) {
    if let Ok(mut path) = SHORTAGE_PATH.lock() {
        *path = CString::new(results.join(SHORTAGE_FILE).into_os_string().into_vec()).ok();
    }
}

/// Writes [`SHORTAGE_FILE`]. It allocates nothing.
pub fn record_shortage(reachable_bytes: Option<u64>) {
    let Ok(path) = SHORTAGE_PATH.try_lock() else { return };
    let Some(path) = path.as_deref() else { return };
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC | OFlags::CLOEXEC;
    // Without the file, the run still fails with a message.
    if let (Ok(file), Some(bytes)) = (rustix::fs::open(path, flags, Mode::from(0o666)), reachable_bytes) {
        let _ = write!(std::fs::File::from(file), "{bytes}");
    }
}

/// Calls a function that handles errors of LuaJIT.
#[inline]
pub(crate) fn caught<T>(call: impl FnOnce() -> T) -> T {
    let before = IS_CAUGHT.replace(true);
    let result = call();
    IS_CAUGHT.set(before);
    result
}

/// Whether LuaJIT may raise an error for lack of memory.
pub(crate) fn is_caught() -> bool {
    IS_CAUGHT.get() && !IS_REFUSAL_FATAL.load(Ordering::Relaxed)
}

/// Calls a function whose allocations may fail.
pub(crate) fn fallible<T>(allocate: impl FnOnce() -> T) -> T {
    let before = MAY_FAIL.replace(true);
    let result = allocate();
    MAY_FAIL.set(before);
    result
}

/// Ends the process with a message, because `bytes` more are refused. It allocates nothing.
pub fn give_up(bytes: usize) -> ! {
    let mut text = [0_u8; 256];
    let mut rest = &mut text[..];
    let limit = rustix::process::getrlimit(rustix::process::Resource::As).current;
    record_shortage(limit);
    // Everything fits: the numbers have 20 digits at most.
    let _ = write!(rest, "splay: not enough memory: {bytes} bytes more are refused");
    let _ = match limit {
        Some(limit) => writeln!(rest, "; this process may take {} MB (`ulimit -v`)", limit / 1_000_000),
        None => writeln!(rest),
    };
    let length = 256 - rest.len();
    let _ = std::io::stderr().write_all(&text[..length]);
    // SAFETY: ends the process at once. Handlers of its end could allocate.
    unsafe { libc::_exit(STATUS) }
}

/// Larger blocks come from the system's allocator. It grows them without a copy, and returns them to the kernel. mimalloc
/// would keep a huge page for each size through which a vector has grown.
const MAX_SMALL_BYTES: usize = 80 << 10;
/// Blocks from this size on get huge pages: a simulation reads its tables of instances and sockets at random.
const MIN_HUGE_BYTES: usize = 8 << 20;
/// With larger pages the advice may fail, which only costs time.
const PAGE_BYTES: usize = 4096;

/// Takes small blocks from another allocator, and ends the process with a message where it has no memory.
pub struct Allocator<A>(pub A);

#[inline(always)]
fn checked(block: *mut u8, bytes: usize) -> *mut u8 {
    if block.is_null() && !MAY_FAIL.get() {
        give_up(bytes);
    }
    if bytes >= MIN_HUGE_BYTES && !block.is_null() {
        advise_huge_pages(block, bytes);
    }
    block
}

#[cold]
fn advise_huge_pages(block: *mut u8, bytes: usize) {
    let offset = block.addr() % PAGE_BYTES;
    // SAFETY: the advice changes no content. Where there are no huge pages, there are small ones.
    let _ = unsafe { madvise(block.wrapping_sub(offset).cast(), offset + bytes, Advice::LinuxHugepage) };
}

// SAFETY: the size of a block decides which allocator has it.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Allocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let is_small = layout.size() <= MAX_SMALL_BYTES;
        // SAFETY: as the caller promised.
        checked(unsafe { if is_small { self.0.alloc(layout) } else { System.alloc(layout) } }, layout.size())
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let is_small = layout.size() <= MAX_SMALL_BYTES;
        // SAFETY: as the caller promised.
        let block =
            unsafe { if is_small { self.0.alloc_zeroed(layout) } else { System.alloc_zeroed(layout) } };
        checked(block, layout.size())
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: as the caller promised.
        unsafe {
            match (layout.size() <= MAX_SMALL_BYTES, bytes <= MAX_SMALL_BYTES) {
                (true, true) => checked(self.0.realloc(block, layout, bytes), bytes),
                (false, false) => checked(System.realloc(block, layout, bytes), bytes),
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, layout.size().min(bytes));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let is_small = layout.size() <= MAX_SMALL_BYTES;
        // SAFETY: as the caller promised.
        unsafe { if is_small { self.0.dealloc(block, layout) } else { System.dealloc(block, layout) } }
    }
}
