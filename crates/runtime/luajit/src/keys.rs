//! The interface of `keys.c`, which makes the order of `pairs` and printed identities independent of the heap. `keys.h`
//! explains how.

use std::cell::Cell;
use std::ffi::c_void;

use mlua_sys::{lua_Alloc, lua_State};

use crate::assert_layout;

/// What one instance has done with its objects.
#[derive(Debug, Default)]
#[repr(C)]
pub struct Counters {
    /// Objects that have become keys.
    pub keys: Cell<u32>,
    /// Objects that have been printed.
    pub printed: Cell<u32>,
    /// Chooses the range of printed numbers, which the registry keeps under the key `-instance`. If it's 0, objects
    /// show their addresses.
    pub instance: Cell<u32>,
}

assert_layout!(Counters {
    keys: SplayCounters_keys,
    printed: SplayCounters_printed,
    instance: SplayCounters_instance,
} size = SplayCounters_SIZE);

/// The part of a state that assigns hashes.
#[derive(Debug)]
#[repr(C)]
pub struct Keys {
    pub seed: [u64; 2],
    /// The counters in use. They start as `own`, and must stay alive for as long as they're here.
    pub counters: Cell<*const Counters>,
    pub own: Counters,
    /// The hash that new functions start with: 0 or `SPLAY_HASH_SHARED`.
    pub function_hash: Cell<u32>,
    is_simulated: u32,
    /// A function that `pairs` loops may treat as `next`, except for tables with `wrapped_metatable`. Both must stay alive.
    pub next_wrapper: Cell<*const c_void>,
    pub wrapped_metatable: Cell<*const c_void>,
}

assert_layout!(Keys {
    counters: SplayKeys_counters,
    own: SplayKeys_own,
    function_hash: SplayKeys_function_hash,
    next_wrapper: SplayKeys_next_wrapper,
} size = SplayKeys_SIZE);

unsafe extern "C-unwind" {
    /// Like `lua_newstate`, but the seed decides the order of `pairs`. Without a seed, the state draws a secret one.
    pub fn splay_new_state(allocate: lua_Alloc, data: *mut c_void, seed: Option<&u64>) -> *mut lua_State;

    /// The result lives as long as the state.
    pub fn splay_keys(state: *mut lua_State) -> *const Keys;

    /// Returns the number that `tostring` prints for the value on top of the stack.
    pub fn splay_identity_of_top(state: *mut lua_State) -> *const c_void;

    /// Gives the object on top of the stack a hash, unless it already has one. Returns whether it did.
    pub fn splay_set_hash_of_top(state: *mut lua_State, hash: u32) -> bool;

    /// Pushes a table with the same keys, in the same order, as the table on top. The caller must set all of its values.
    pub fn splay_copy_keys_of_top(state: *mut lua_State);

    /// The hash function of keys, which is only exported for tests.
    pub fn splay_siphash(seed: &[u64; 2], data: *const u8, length: usize) -> u64;
}
