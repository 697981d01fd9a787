//! The allocator of one instance's Lua heap: counts bytes, and refuses those beyond a limit.
//!
//! The limit holds only while the program's own code runs. Allocations of the host between resumes (new
//! coroutines, tracebacks) are never refused: no code could catch that error.

use std::alloc::{Layout, alloc, dealloc, realloc};
use std::cell::{Cell, RefCell};
use std::ffi::c_void;
use std::ptr::{self, NonNull};

use mlua::ffi;
use splay_luajit::keys::splay_new_state;

use super::addresses::layout;
use super::arena::Arena;
use super::layout::for_each_userdata;
use super::stack::{Stack, State};
use super::valgrind;
use crate::memory::{caught, fallible, give_up, is_caught};
use crate::vm::running::coroutines::Coroutine;

/// LuaJIT expects no more than this of an allocator.
const ALIGNMENT: usize = ffi::SYS_MIN_ALIGN;

/// State of the allocator. LuaJIT knows its address, so all of it is in cells.
#[derive(Debug, Default)]
struct HeapAccount {
    used: Cell<usize>,
    /// Bytes; 0: no limit.
    limit: Cell<usize>,
    enforced: Cell<bool>,
    /// The size that the heap would have had after the last allocation that the limit refused; 0: none.
    refused: Cell<usize>,
    /// Source of blocks; `None`: the global allocator.
    arena: Option<Arena>,
    /// Blocks come from the C library instead: see [`valgrind::is_memcheck`].
    uses_malloc: bool,
}

/// An open Lua state and its allocator. Dropping it closes the state.
#[derive(Debug)]
pub struct Heap {
    account: NonNull<HeapAccount>,
    state: State,
    /// Bytes in use after the last collection that [`Heap::begin`] made.
    collected: Cell<usize>,
    /// Coroutines that can run another thread.
    pub(in crate::vm) idle: RefCell<Vec<Coroutine>>,
}

impl Heap {
    /// Opens a bare state; `None` if there is no memory for it. A simulated state has a seed, which decides the order of
    /// `pairs`, and an arena. Other states draw a secret seed, and only take an arena where LuaJIT can't use the global
    /// allocator.
    pub fn open(seed: Option<u64>) -> Option<Heap> {
        let arena =
            if seed.is_some() || layout().is_allocator_too_high { Some(Arena::take()?) } else { None };
        let arena = arena.filter(|_| !valgrind::is_memcheck());
        let account = HeapAccount { arena, uses_malloc: valgrind::is_memcheck(), ..HeapAccount::default() };
        let account = NonNull::from(Box::leak(Box::new(account)));
        // SAFETY: the account outlives the state: `drop` closes the state first.
        let state = caught(|| unsafe { splay_new_state(allocate, account.as_ptr().cast(), seed.as_ref()) });
        if state.is_null() {
            // SAFETY: made above, and no state refers to it.
            drop(unsafe { Box::from_raw(account.as_ptr()) });
            return None;
        }
        Some(Heap { account, state, collected: Cell::new(0), idle: RefCell::default() })
    }

    /// The main state.
    pub fn state(&self) -> State {
        self.state
    }

    fn account(&self) -> &HeapAccount {
        // SAFETY: made by `open`, freed by `drop`.
        unsafe { self.account.as_ref() }
    }

    /// Sets the limit in bytes.
    pub fn limit(&self, bytes: usize) {
        self.account().limit.set(bytes);
        // LuaJIT does not collect when an allocation is refused, so the collector has to keep garbage low.
        self.collect_eagerly();
    }

    /// Collects when a tenth of the heap is garbage instead of half.
    pub fn collect_eagerly(&self) {
        // SAFETY: the state is open.
        unsafe {
            ffi::lua_gc(self.state, ffi::LUA_GCSETPAUSE, 110);
            ffi::lua_gc(self.state, ffi::LUA_GCSETSTEPMUL, 400);
        }
    }

    /// Frees all garbage. The next collection comes when the heap has doubled.
    pub fn collect_with_room(&self) {
        // SAFETY: the state is open and between two resumes. The pause counts from one collection to the next.
        unsafe {
            let pause = ffi::lua_gc(self.state, ffi::LUA_GCSETPAUSE, 200);
            ffi::lua_gc(self.state, ffi::LUA_GCCOLLECT, 0);
            ffi::lua_gc(self.state, ffi::LUA_GCSETPAUSE, pause);
        }
    }

    /// Calls the finalisers of all userdata, the newest first, as closing the state would. The state stays open.
    ///
    /// # Safety
    /// No code runs in the state.
    pub unsafe fn finalise_userdata(&self) {
        // Afterwards the list has no garbage, which could not be handed to Lua again.
        self.collect();
        // SAFETY: the collector frees nothing while it is stopped, so the values stay alive.
        unsafe {
            let (stack, mut due) = (Stack::from_raw(self.state()), Vec::new());
            ffi::lua_gc(self.state(), ffi::LUA_GCSTOP, 0);
            for_each_userdata(self.state(), |userdata| {
                due.extend(userdata.unless_finalised());
                userdata.cancel_finaliser();
            });
            let top = stack.top();
            for value in due {
                stack.push_slot(value);
                if stack.meta_field(-1, c"__gc") {
                    stack.insert(-2);
                    // LuaJIT ignores the errors of finalisers too.
                    stack.protected_call(1, 0, 0);
                }
                stack.set_top(top);
            }
            ffi::lua_gc(self.state(), ffi::LUA_GCRESTART, 0);
        }
    }

    /// Bytes in use, garbage included.
    pub fn used(&self) -> usize {
        self.account().used.get()
    }

    /// Frees all garbage.
    pub fn collect(&self) {
        // SAFETY: the state is open and between two resumes.
        unsafe { ffi::lua_gc(self.state, ffi::LUA_GCCOLLECT, 0) };
    }

    /// Enforces the limit, because the program's code is about to run. Collects first if little memory is
    /// left and much may be garbage.
    #[inline]
    pub fn begin(&self) {
        let account = self.account();
        let limit = account.limit.get();
        if limit > 0 {
            let used = account.used.get();
            if used > limit / 4 * 3 && used > self.collected.get() + limit / 16 {
                self.collect();
                self.collected.set(account.used.get());
            }
            account.enforced.set(true);
        }
    }

    /// Raises the limit by an eighth for `body`, so that an instance that ended for lack of memory can still
    /// publish its state.
    pub fn with_room<T>(&self, body: impl FnOnce() -> T) -> T {
        let account = self.account();
        let limit = account.limit.get();
        account.limit.set(limit + limit / 8);
        let result = body();
        account.limit.set(limit);
        result
    }

    /// Stops enforcing the limit, because the program's code has yielded.
    #[inline]
    pub fn end(&self) {
        self.account().enforced.set(false);
    }

    /// If the limit has refused an allocation since the last call, returns the limit and the size that was
    /// asked for.
    #[inline]
    pub fn take_refusal(&self) -> Option<(usize, usize)> {
        match self.account().refused.take() {
            0 => None,
            size => Some((self.account().limit.get(), size)),
        }
    }
}

impl Drop for Heap {
    fn drop(&mut self) {
        // SAFETY: the state is open; after it is closed nothing refers to the account.
        unsafe {
            ffi::lua_close(self.state);
            drop(Box::from_raw(self.account.as_ptr()));
        }
    }
}

/// Allocates or resizes a block. Returns null and does nothing if there is no memory.
///
/// # Safety
/// The block is null, or came from here for `old` bytes.
unsafe fn allocate_globally(block: *mut c_void, old: usize, new: usize) -> *mut c_void {
    let Ok(layout) = Layout::from_size_align(new, ALIGNMENT) else { return ptr::null_mut() };
    // SAFETY: as promised by the caller; LuaJIT asks for no empty blocks.
    unsafe {
        if block.is_null() {
            alloc(layout).cast()
        } else {
            realloc(block.cast(), Layout::from_size_align_unchecked(old, ALIGNMENT), new).cast()
        }
    }
}

unsafe extern "C" fn allocate(data: *mut c_void, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
    // SAFETY: `data` is the account given to `splay_new_state`. Blocks come from its arena, or from the
    // global allocator with these layouts.
    unsafe {
        let account = &*data.cast::<HeapAccount>();
        // Most calls make or free small blocks of an instance without a limit.
        if let (Some(arena), false) = (&account.arena, account.enforced.get()) {
            if new == 0 && arena.free_small(block, old) {
                account.used.set(account.used.get() - old);
                return ptr::null_mut();
            }
            if block.is_null()
                && let Some(block) = arena.reuse(new)
            {
                account.used.set(account.used.get() + new);
                return block;
            }
        }
        allocate_otherwise(account, block, old, new)
    }
}

/// Handles all other calls of [`allocate`].
#[inline(never)]
unsafe fn allocate_otherwise(
    account: &HeapAccount,
    block: *mut c_void,
    old: usize,
    new: usize,
) -> *mut c_void {
    // SAFETY: as promised to the caller.
    unsafe {
        let used = account.used.get();
        if new == 0 {
            if !block.is_null() {
                match &account.arena {
                    Some(arena) => arena.free(block, old),
                    None if account.uses_malloc => libc::free(block),
                    None => dealloc(block.cast(), Layout::from_size_align_unchecked(old, ALIGNMENT)),
                }
                account.used.set(used - old);
            }
            return ptr::null_mut();
        }
        let old = if block.is_null() { 0 } else { old };
        if account.enforced.get() && new > old && used + (new - old) > account.limit.get() {
            account.refused.set(used + (new - old));
            return ptr::null_mut();
        }
        let moved = match &account.arena {
            Some(arena) if block.is_null() => arena.allocate(new),
            Some(arena) => arena.resize(block, old, new),
            None if account.uses_malloc => libc::realloc(block, new),
            None => fallible(|| allocate_globally(block, old, new)),
        };
        if !moved.is_null() {
            account.used.set(used - old + new);
        } else if !is_caught() || account.limit.get() > 0 {
            // LuaJIT would raise an error that nobody catches, or one that blames an instance which has kept to its limit.
            give_up(new);
        }
        moved
    }
}
