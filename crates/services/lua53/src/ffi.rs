//! The parts of Lua's C interface that this crate uses, under the names that `c/symbols.h` gives them.

use std::ffi::{c_char, c_int, c_void};

/// A raw Lua 5.3 state.
#[repr(transparent)]
#[derive(Debug, Clone, Copy)]
pub struct State(pub(crate) *mut c_void);

/// A function that Lua calls.
pub type NativeFunction = unsafe extern "C-unwind" fn(State) -> c_int;

type Allocator = unsafe extern "C-unwind" fn(*mut c_void, *mut c_void, usize, usize) -> *mut c_void;
type Writer = unsafe extern "C" fn(State, *const u8, usize, *mut c_void) -> c_int;

/// The pseudo-index of the registry.
pub const REGISTRY: c_int = -1_001_000;
pub const FIRST_UPVALUE: c_int = REGISTRY - 1;
pub const RIDX_GLOBALS: i64 = 2;
pub const MULTRET: c_int = -1;
pub const GCCOLLECT: c_int = 2;
pub const GCCOUNT: c_int = 3;

/// `l53_Counters` in `c/sandbox.h`.
#[repr(C)]
pub struct Counters {
    pub ticks: i64,
    pub zone_base: usize,
    pub zone_bytes: usize,
}

/// `lua_Debug`.
#[repr(C)]
pub struct Frame {
    event: c_int,
    texts: [*const c_char; 4],
    pub line: c_int,
    defining_lines: [c_int; 2],
    counts: [u8; 4],
    pub short_source: [c_char; 60],
    call: *mut c_void,
}

unsafe extern "C-unwind" {
    pub fn l53_newstate(allocate: Allocator, data: *mut c_void) -> State;
    pub fn l53L_newstate() -> State;
    pub fn l53_close(state: State);
    pub fn l53_gettop(state: State) -> c_int;
    pub fn l53_settop(state: State, top: c_int);
    pub fn l53_checkstack(state: State, slots: c_int) -> c_int;
    pub fn l53_pushvalue(state: State, index: c_int);
    pub fn l53_rotate(state: State, index: c_int, by: c_int);
    pub fn l53_copy(state: State, from: c_int, to: c_int);
    pub fn l53_type(state: State, index: c_int) -> c_int;
    pub fn l53_isinteger(state: State, index: c_int) -> c_int;
    pub fn l53_toboolean(state: State, index: c_int) -> c_int;
    pub fn l53_tonumberx(state: State, index: c_int, valid: *mut c_int) -> f64;
    pub fn l53_tointegerx(state: State, index: c_int, valid: *mut c_int) -> i64;
    pub fn l53_tolstring(state: State, index: c_int, length: *mut usize) -> *const u8;
    pub fn l53_tocfunction(state: State, index: c_int) -> Option<NativeFunction>;
    pub fn l53_touserdata(state: State, index: c_int) -> *mut c_void;
    pub fn l53_pushnil(state: State);
    pub fn l53_pushboolean(state: State, value: c_int);
    pub fn l53_pushinteger(state: State, value: i64);
    pub fn l53_pushnumber(state: State, value: f64);
    pub fn l53_pushlstring(state: State, bytes: *const u8, length: usize) -> *const u8;
    pub fn l53_pushlightuserdata(state: State, address: *mut c_void);
    pub fn l53_pushcclosure(state: State, function: NativeFunction, upvalues: c_int);
    pub fn l53_createtable(state: State, elements: c_int, fields: c_int);
    pub fn l53_newuserdata(state: State, bytes: usize) -> *mut c_void;
    pub fn l53_getuservalue(state: State, index: c_int) -> c_int;
    pub fn l53_setuservalue(state: State, index: c_int);
    pub fn l53_getfield(state: State, index: c_int, key: *const c_char) -> c_int;
    pub fn l53_setfield(state: State, index: c_int, key: *const c_char);
    pub fn l53_setglobal(state: State, name: *const c_char);
    pub fn l53_rawget(state: State, index: c_int) -> c_int;
    pub fn l53_rawgeti(state: State, index: c_int, key: i64) -> c_int;
    pub fn l53_rawset(state: State, index: c_int);
    pub fn l53_next(state: State, index: c_int) -> c_int;
    pub fn l53_concat(state: State, values: c_int);
    pub fn l53_pcallk(
        state: State,
        arguments: c_int,
        results: c_int,
        handler: c_int,
        context: isize,
        continuation: *const c_void,
    ) -> c_int;
    pub fn l53_dump(state: State, write: Writer, data: *mut c_void, strip: c_int) -> c_int;
    pub fn l53_gc(state: State, action: c_int, value: c_int) -> c_int;
    pub fn l53_getstack(state: State, level: c_int, frame: *mut Frame) -> c_int;
    pub fn l53_getinfo(state: State, what: *const c_char, frame: *mut Frame) -> c_int;
    pub fn l53_error(state: State) -> c_int;
    pub fn l53L_argerror(state: State, index: c_int, message: *const c_char) -> c_int;
    pub fn l53L_len(state: State, index: c_int) -> i64;
    pub fn l53L_where(state: State, level: c_int);
    pub fn l53L_tolstring(state: State, index: c_int, length: *mut usize) -> *const u8;
    pub fn l53L_testudata(state: State, index: c_int, name: *const c_char) -> *mut c_void;
    pub fn l53L_setmetatable(state: State, name: *const c_char);
    pub fn l53L_loadbufferx(
        state: State,
        chunk: *const u8,
        length: usize,
        name: *const c_char,
        mode: *const c_char,
    ) -> c_int;
    pub fn l53L_openlibs(state: State);
    pub fn l53L_requiref(state: State, name: *const c_char, open: NativeFunction, global: c_int);
    pub fn l53open_base(state: State) -> c_int;
    pub fn l53open_math(state: State) -> c_int;
    pub fn l53open_string(state: State) -> c_int;
    pub fn l53open_table(state: State) -> c_int;
    pub fn l53open_utf8(state: State) -> c_int;
    pub fn l53_counters() -> *mut Counters;
}
