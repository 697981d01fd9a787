//! The interface of `frames.c`, which saves the local variables of a waiting coroutine in an array.
//!
//! Levels count as in `lua_getstack`, and must exist. Stack indices must be positive.

use std::ffi::{c_int, c_void};

use mlua_sys::lua_State;

unsafe extern "C-unwind" {
    /// If the function at a level is written in Lua and returns right after its present call, returns the address of that
    /// call. Otherwise it returns null.
    pub fn splay_last_call(coroutine: *mut lua_State, level: c_int) -> *const c_void;

    /// Saves the first `count` locals of a level in the array on top of `state`, which needs room for them from index `first`.
    pub fn splay_save_variables(
        state: *mut lua_State,
        first: c_int,
        coroutine: *mut lua_State,
        level: c_int,
        count: c_int,
    );

    /// Pushes the present value of a saved variable.
    pub fn splay_push_variable(state: *mut lua_State, array: c_int, index: c_int);

    /// Makes an upvalue of a Lua function, numbered from 1, stand for a saved variable. If no closure uses that variable, the
    /// function gets a copy.
    pub fn splay_bind_variable(
        state: *mut lua_State,
        function: c_int,
        upvalue: c_int,
        array: c_int,
        index: c_int,
    );
}
