//! Keeps the order of `pairs` and printed identities the same whether or not instances share a Lua state.
//!
//! LuaJIT is patched to hash an object by how many objects became keys before it (see `crates/runtime/luajit/keys.h`). Two
//! things follow for a shared state. Each instance needs its own counters, so that one node can't reorder another's
//! tables. And an object that all instances have, such as a library function, can't take its number from whichever of
//! them uses it first. Those objects get a fixed hash instead, and they get it in separate states too.

use std::ffi::c_void;

use splay_luajit::headers::{SPLAY_HASH_BY_ADDRESS, SPLAY_HASH_SHARED};
pub(in crate::vm) use splay_luajit::keys::{Counters, Keys};
use splay_luajit::keys::{splay_copy_keys_of_top, splay_identity_of_top, splay_keys, splay_set_hash_of_top};

use super::layout::Slot;
use super::stack::{LuaType, REGISTRY, Stack};

/// The counter of keys starts here while a library is set up, far from the numbers that programs reach.
const FIRST_LIBRARY_KEY: u32 = 1 << 31;

/// See [`Stack::setting_up_library`].
#[must_use]
pub(in crate::vm) struct LibrarySetup<'a> {
    keys: &'a Keys,
    counters: &'a Counters,
    outer_hash: u32,
    outer_count: u32,
}

impl Drop for LibrarySetup<'_> {
    fn drop(&mut self) {
        self.keys.function_hash.set(self.outer_hash);
        self.counters.keys.set(self.outer_count);
    }
}

impl<'a> Stack<'a> {
    pub(in crate::vm) fn keys(self) -> &'a Keys {
        // SAFETY: the state is open for as long as the stack exists.
        unsafe { &*splay_keys(self.raw()) }
    }

    /// The counters of the running instance.
    pub(in crate::vm) fn counters(self) -> &'a Counters {
        // SAFETY: an instance outlives the calls that it makes, and the state's own counters live as long as the state.
        unsafe { &*self.keys().counters.get() }
    }

    /// The running instance, for [`Stack::push_printed`].
    pub(crate) fn printer(self) -> u32 {
        self.counters().instance.get()
    }

    /// Pushes the table whose keys are the objects that an instance has printed, or nil.
    pub(crate) fn push_printed(self, printer: u32) {
        if printer == 0 {
            return self.push_nil();
        }
        self.push_number(-f64::from(printer));
        self.raw_get(REGISTRY);
    }

    /// Whether a program could tell the table at an index from a copy, even after dropping it: it has been a key, or is among
    /// the [printed objects](Stack::push_printed) at the positive index `printed`.
    pub(crate) fn has_identity(self, index: i32, printed: i32) -> bool {
        // SAFETY: the stack keeps the table.
        if self.slot(index).and_then(Slot::table).is_some_and(|table| unsafe { (*table).hash } != 0) {
            return true;
        }
        if self.is_nil(printed) {
            return false;
        }
        self.push_value(index);
        self.raw_get(printed);
        let is_printed = !self.is_nil(-1);
        self.pop(1);
        is_printed
    }

    /// Call this before code that a shared state may run only once, or later than a separate state would. Until the result
    /// is dropped, new functions get the hash of shared objects, and new keys don't advance the instance's counter.
    pub(in crate::vm) fn setting_up_library(self) -> LibrarySetup<'a> {
        let (keys, counters) = (self.keys(), self.counters());
        let outer_hash = keys.function_hash.replace(SPLAY_HASH_SHARED);
        LibrarySetup { keys, counters, outer_hash, outer_count: counters.keys.replace(FIRST_LIBRARY_KEY) }
    }

    /// Gives the value on top the hash of shared objects. Returns false if it's no object, or already has a hash.
    pub(in crate::vm) fn mark_as_shared(self) -> bool {
        self.slot(-1).is_some_and(|slot| {
            // SAFETY: the value on top is an object.
            slot.is_object() && unsafe { splay_set_hash_of_top(self.raw(), SPLAY_HASH_SHARED) }
        })
    }

    /// Like [`Stack::mark_as_shared`], but also for the objects in a table.
    pub(in crate::vm) fn mark_all_as_shared(self) {
        if self.mark_as_shared() && self.kind(-1) == LuaType::Table && self.reserve(3) {
            self.push_nil();
            while self.next(-2) {
                self.mark_all_as_shared();
                self.pop(1);
            }
        }
    }

    /// Pushes a table in which objects can be keys without advancing a counter. `keys.h` says how it may be used.
    pub(crate) fn new_identity_table(self) {
        self.new_table(0, 0);
        // SAFETY: the value on top is an object.
        unsafe { splay_set_hash_of_top(self.raw(), SPLAY_HASH_BY_ADDRESS) };
    }

    /// Pushes a table with the same keys, in the same order, as the table on top. The caller must set all of its values.
    pub(in crate::vm) fn copy_keys(self) {
        assert_eq!(self.kind(-1), LuaType::Table);
        // SAFETY: the value on top is a table, and LuaJIT makes room for the copy.
        unsafe { splay_copy_keys_of_top(self.raw()) };
    }

    /// The number that `tostring` prints for a value. Outside simulations, it's the value's address.
    pub fn identity(self, index: i32) -> *const c_void {
        self.push_value(index);
        // SAFETY: a value is on top.
        let identity = unsafe { splay_identity_of_top(self.raw()) };
        self.pop(1);
        identity
    }
}
