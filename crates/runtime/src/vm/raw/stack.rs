//! The wrapper of Lua's C interface, which native modules and services use.
//!
//! A [`Stack`] has the lifetime of a native call, or of the borrow of an instance. So have the strings and objects that it lends:
//!
//! ```compile_fail
//! fn keep(stack: splay_runtime::vm::Stack<'_>) -> Option<splay_runtime::vm::LuaBytes<'static>> {
//!     stack.bytes(1)
//! }
//! ```
//!
//! The types do not express two rules:
//! - Indices are within the frame, and pushes within [`MIN_FREE`] or [`Stack::reserve`]. `scripts/check assertions` checks that.
//! - A borrowed userdata stays on the stack, or in a table there, while it is used. The tests under memcheck look for breaches.
//!
//! Any call may raise a Lua error. LuaJIT unwinds with the platform's unwinder, so Rust's destructors run.
//!
//! mlua is used only at the edges, and hot paths work on the stack through this wrapper. mlua also runs out
//! of handles at about 8,000 per state, so coroutines are anchored in a Lua table instead.

mod functions;

use std::ffi::{CStr, c_int, c_void};
use std::marker::PhantomData;

use mlua::ffi;
use splay_luajit::headers;

pub use super::layout::LuaBytes;
use super::layout::{Slot, Thread};
use crate::memory::caught;
use crate::vm::ctx::Ctx;

/// A raw Lua state (a coroutine or the main one).
pub type State = *mut ffi::lua_State;

/// A function that Lua calls.
pub type NativeFunction = ffi::lua_CFunction;

/// The pseudo-index of the globals.
pub const GLOBALS: i32 = ffi::LUA_GLOBALSINDEX;

/// The pseudo-index of the registry.
pub const REGISTRY: i32 = ffi::LUA_REGISTRYINDEX;

/// The pseudo-index of an upvalue of the running native function, from 1.
pub const fn upvalue(number: i32) -> i32 {
    GLOBALS - number
}

/// Slots that LuaJIT keeps free after the last one of a stack (LJ_STACK_EXTRA).
const SPARE_SLOTS: isize = headers::LJ_STACK_EXTRA;

/// Stack slots a native function may use without [`Stack::reserve`] (LUA_MINSTACK).
pub const MIN_FREE: i32 = headers::LUA_MINSTACK;

/// Most values of a frame (LUAI_MAXCSTACK).
const MAX_FRAME_VALUES: i32 = headers::LUAI_MAXCSTACK;

/// Type of a Lua value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LuaType {
    None,
    Nil,
    Boolean,
    LightUserdata,
    Number,
    String,
    Table,
    Function,
    Userdata,
    Thread,
}

/// View of one state's stack. Copyable; see the module's invariants.
#[derive(Debug, Clone, Copy)]
pub struct Stack<'a>(State, PhantomData<&'a ()>);

// SAFETY (whole block): a `Stack` is only made from a live state (see the module's invariants),
// every index is relative to that state's current frame, and pushes stay within the slots that
// Lua guarantees or that `reserve` asked for.
#[allow(clippy::undocumented_unsafe_blocks)]
impl<'a> Stack<'a> {
    /// Wraps a live state.
    ///
    /// # Safety
    /// For `'a`, the state is alive and used by this OS thread only, and so is the instance that runs.
    #[inline]
    pub unsafe fn from_raw(state: State) -> Self {
        Stack(state, PhantomData)
    }
    /// The raw state.
    #[inline]
    pub fn raw(self) -> State {
        self.0
    }
    /// The instance that runs. `None`: a shared state calls a function of a program that has ended, or the state has no instance.
    #[inline]
    pub fn running(self) -> Option<&'a Ctx> {
        unsafe { Ctx::running() }
    }
    /// The instance that runs, where there must be one.
    #[inline]
    pub fn context(self) -> &'a Ctx {
        self.running().expect("native functions run inside an instance")
    }
    /// Value of the frame; `None`: there is none, or the index is a pseudo-index.
    #[inline(always)]
    pub(crate) fn slot(self, index: i32) -> Option<Slot> {
        debug_assert!(
            index <= REGISTRY || index != 0 && -index <= self.top(),
            "index {index} is outside the frame"
        );
        let thread = Thread::of(self.0)?;
        unsafe {
            let (base, top) = ((*thread).base, (*thread).top);
            if index > 0 {
                let slot = base.wrapping_add(index as usize - 1);
                (slot < top).then(|| *slot)
            } else {
                (index > ffi::LUA_REGISTRYINDEX).then(|| *top.offset(index as isize))
            }
        }
    }
    /// Number of values in the frame.
    #[inline]
    pub fn top(self) -> i32 {
        match Thread::of(self.0) {
            Some(thread) => unsafe { (*thread).top.offset_from((*thread).base) as i32 },
            None => unsafe { ffi::lua_gettop(self.0) },
        }
    }
    /// Cuts or extends (with nil) the frame.
    #[inline]
    pub fn set_top(self, top: i32) {
        match Thread::of(self.0) {
            Some(thread) if top >= 0 && top <= self.top() => unsafe {
                (*thread).top = (*thread).base.add(top as usize);
            },
            _ => unsafe { ffi::lua_settop(self.0, top) },
        }
    }
    /// Removes the topmost `n` values.
    #[inline]
    pub fn pop(self, n: i32) {
        debug_assert!((0..=self.top()).contains(&n), "{n} values are more than the frame has");
        match Thread::of(self.0) {
            Some(thread) => unsafe { (*thread).top = (*thread).top.sub(n as usize) },
            None => unsafe { ffi::lua_settop(self.0, -n - 1) },
        }
    }
    /// Makes room for `n` more values; false when the stack cannot grow.
    #[inline]
    pub fn reserve(self, n: i32) -> bool {
        let there = Thread::of(self.0).is_some_and(|thread| unsafe {
            (*thread).last.offset_from((*thread).top) >= n as isize && self.top() + n <= MAX_FRAME_VALUES
        });
        there || unsafe { ffi::lua_checkstack(self.0, n) != 0 }
    }
    /// Turns a relative index into an absolute one.
    #[inline]
    pub fn absolute(self, index: i32) -> i32 {
        if index > 0 || index <= ffi::LUA_REGISTRYINDEX { index } else { self.top() + index + 1 }
    }
    /// Pushes a copy of a value.
    #[inline]
    pub fn push_value(self, index: i32) {
        unsafe { ffi::lua_pushvalue(self.0, index) }
    }
    /// Removes the value at `index`.
    #[inline]
    pub fn remove(self, index: i32) {
        unsafe { ffi::lua_remove(self.0, index) }
    }
    /// Moves the top value to `index`.
    #[inline]
    pub fn insert(self, index: i32) {
        unsafe { ffi::lua_insert(self.0, index) }
    }
    /// Replaces the value at `index` by the top one.
    #[inline]
    pub fn replace(self, index: i32) {
        unsafe { ffi::lua_replace(self.0, index) }
    }
    /// Moves the top `n` values to another stack of the same instance.
    #[inline]
    pub fn move_to(self, other: Stack, n: i32) {
        if self.0 != other.0 {
            unsafe { ffi::lua_xmove(self.0, other.0, n) }
        }
    }
    /// Type of a value.
    #[inline]
    pub fn kind(self, index: i32) -> LuaType {
        match self.slot(index) {
            Some(slot) => slot.kind(),
            None => self.kind_apart(index),
        }
    }
    /// As [`Stack::kind`], through Lua's interface.
    #[cold]
    pub(in crate::vm) fn kind_apart(self, index: i32) -> LuaType {
        match unsafe { ffi::lua_type(self.0, index) } {
            ffi::LUA_TNIL => LuaType::Nil,
            ffi::LUA_TBOOLEAN => LuaType::Boolean,
            ffi::LUA_TLIGHTUSERDATA => LuaType::LightUserdata,
            ffi::LUA_TNUMBER => LuaType::Number,
            ffi::LUA_TSTRING => LuaType::String,
            ffi::LUA_TTABLE => LuaType::Table,
            ffi::LUA_TFUNCTION => LuaType::Function,
            ffi::LUA_TUSERDATA => LuaType::Userdata,
            ffi::LUA_TTHREAD => LuaType::Thread,
            _ => LuaType::None,
        }
    }
    /// Name of a value's type, as `type()` gives it.
    pub fn type_name(self, index: i32) -> &'static str {
        match self.kind(index) {
            LuaType::None => "no value",
            LuaType::Nil => "nil",
            LuaType::Boolean => "boolean",
            LuaType::LightUserdata | LuaType::Userdata => "userdata",
            LuaType::Number => "number",
            LuaType::String => "string",
            LuaType::Table => "table",
            LuaType::Function => "function",
            LuaType::Thread => "thread",
        }
    }
    /// Nil or absent.
    #[inline]
    pub fn is_nil(self, index: i32) -> bool {
        matches!(self.kind(index), LuaType::None | LuaType::Nil)
    }
    /// Truth of a value (nil and false are false).
    #[inline]
    pub fn truth(self, index: i32) -> bool {
        match self.slot(index).and_then(Slot::boolean) {
            Some(truth) => truth,
            None => unsafe { ffi::lua_toboolean(self.0, index) != 0 },
        }
    }
    /// A number, or a string that reads as one.
    #[inline]
    pub fn number(self, index: i32) -> Option<f64> {
        let slot = self.slot(index);
        if let Some(number) = slot.and_then(Slot::number) {
            return Some(number);
        }
        if index > 0 && slot.is_none_or(|slot| slot.kind() != LuaType::String) {
            return None;
        }
        unsafe {
            if ffi::lua_isnumber(self.0, index) != 0 { Some(ffi::lua_tonumber(self.0, index)) } else { None }
        }
    }
    /// Bytes of a string, or of a number (which becomes a string in place).
    #[inline]
    pub fn bytes(self, index: i32) -> Option<LuaBytes<'a>> {
        let slot = self.slot(index).filter(|slot| slot.is_string()).or_else(|| self.string_apart(index))?;
        unsafe { LuaBytes::lend(slot) }
    }
    /// Finds a string through Lua's interface, which converts numbers and knows pseudo-indices.
    fn string_apart(self, index: i32) -> Option<Slot> {
        let text = unsafe { ffi::lua_tolstring(self.0, index, std::ptr::null_mut()) };
        (!text.is_null()).then(|| Slot::of_string(text.cast()))
    }
    /// Text of a string or number, invalid UTF-8 replaced.
    pub fn text(self, index: i32) -> Option<String> {
        self.bytes(index).as_deref().map(|bytes| match std::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(bytes).into_owned(),
        })
    }
    /// Address that identifies a table, function, string, userdata or thread.
    #[inline]
    pub fn pointer(self, index: i32) -> *const c_void {
        unsafe { ffi::lua_topointer(self.0, index) }
    }
    /// Memory of a full userdata, or a light one's address.
    #[inline]
    pub fn userdata(self, index: i32) -> *mut c_void {
        match self.slot(index).and_then(|slot| unsafe { slot.memory() }) {
            Some((memory, _)) => memory.cast(),
            None => unsafe { ffi::lua_touserdata(self.0, index) },
        }
    }
    /// Memory of a full userdata that is as large as a `T`; whether it is one is the caller's to know.
    #[inline]
    pub fn object<T>(self, index: i32) -> Option<*mut T> {
        let (memory, length) = match self.slot(index) {
            Some(slot) => unsafe { slot.memory() }?,
            None if self.kind(index) == LuaType::Userdata => {
                (self.userdata(index).cast(), self.raw_len(index))
            }
            None => return None,
        };
        (length == size_of::<T>()).then(|| memory.cast())
    }
    /// Stream of an open file of `io`.
    pub(crate) fn stream(self, index: i32) -> Option<*mut libc::FILE> {
        unsafe { self.slot(index)?.stream() }
    }
    /// State of a coroutine value.
    #[inline]
    pub fn thread(self, index: i32) -> Option<State> {
        let state = unsafe { ffi::lua_tothread(self.0, index) };
        (!state.is_null()).then_some(state)
    }
    /// Pushes the value of a slot.
    ///
    /// # Safety
    /// The value is alive, and belongs to this state. The stack has room for it, because it does not grow here.
    #[inline]
    pub(crate) unsafe fn push_slot(self, slot: Slot) {
        let thread = self.0.cast::<Thread>();
        unsafe {
            debug_assert!((*thread).top.offset_from((*thread).last) < SPARE_SLOTS - 1, "the stack is full");
            (*thread).top.write(slot);
            (*thread).top = (*thread).top.add(1);
        }
    }
    /// Pushes nil.
    #[inline]
    pub fn push_nil(self) {
        unsafe { ffi::lua_pushnil(self.0) }
    }
    /// Pushes a boolean.
    #[inline]
    pub fn push_bool(self, value: bool) {
        unsafe { ffi::lua_pushboolean(self.0, c_int::from(value)) }
    }
    /// Pushes a number.
    #[inline]
    pub fn push_number(self, value: f64) {
        unsafe { ffi::lua_pushnumber(self.0, value) }
    }
    /// Pushes a whole number.
    #[inline]
    pub fn push_int(self, value: i64) {
        self.push_number(value as f64)
    }
    /// Pushes a string of bytes.
    #[inline]
    pub fn push_bytes(self, value: &[u8]) {
        unsafe { ffi::lua_pushlstring_(self.0, value.as_ptr().cast(), value.len()) }
    }
    /// Pushes a string.
    #[inline]
    pub fn push_str(self, value: &str) {
        self.push_bytes(value.as_bytes())
    }
    /// Pushes a light userdata.
    #[inline]
    #[expect(clippy::not_unsafe_ptr_arg_deref, reason = "the address is kept, never followed")]
    pub fn push_light(self, value: *mut c_void) {
        unsafe { ffi::lua_pushlightuserdata(self.0, value) }
    }
    /// Pushes a native function without upvalues.
    #[inline]
    pub fn push_native(self, function: ffi::lua_CFunction) {
        unsafe { ffi::lua_pushcclosure(self.0, function, 0) }
    }
    /// Pops `upvalues` values and pushes a native function that has them as upvalues.
    #[inline]
    pub fn push_closure(self, function: ffi::lua_CFunction, upvalues: i32) {
        unsafe { ffi::lua_pushcclosure(self.0, function, upvalues) }
    }
    /// Pushes a table with room for N elements and fields.
    #[inline]
    pub fn new_table(self, elements: i32, fields: i32) {
        unsafe { ffi::lua_createtable(self.0, elements, fields) }
    }
    /// Pushes a new full userdata of `size` bytes and returns its memory (uninitialised, 8-aligned).
    #[inline]
    pub fn new_userdata(self, size: usize) -> *mut c_void {
        unsafe { ffi::lua_newuserdata(self.0, size) }
    }
    /// Pushes `table[key]`, metamethods included.
    #[inline]
    pub fn field(self, index: i32, key: &CStr) {
        unsafe { ffi::lua_getfield_(self.0, index, key.as_ptr()) }
    }
    /// Pops a value and stores it as `table[key]`, metamethods included.
    #[inline]
    pub fn set_field(self, index: i32, key: &CStr) {
        unsafe { ffi::lua_setfield(self.0, index, key.as_ptr()) }
    }
    /// Pops a key and pushes `table[key]` without metamethods.
    #[inline]
    pub fn raw_get(self, index: i32) {
        unsafe { ffi::lua_rawget_(self.0, index) }
    }
    /// Pops value and key and stores without metamethods.
    #[inline]
    pub fn raw_set(self, index: i32) {
        unsafe { ffi::lua_rawset(self.0, index) }
    }
    /// Pops a key and pushes `table[key]`, metamethods included.
    #[inline]
    pub fn get(self, index: i32) {
        unsafe { ffi::lua_gettable_(self.0, index) }
    }
    /// Pushes `table[n]` without metamethods.
    #[inline]
    pub fn raw_get_index(self, index: i32, n: i32) {
        unsafe { ffi::lua_rawgeti_(self.0, index, n) }
    }
    /// Pops a value and stores it as `table[n]` without metamethods.
    #[inline]
    pub fn raw_set_index(self, index: i32, n: i32) {
        unsafe { ffi::lua_rawseti_(self.0, index, n) }
    }
    /// `#value` without metamethods.
    #[inline]
    pub fn raw_len(self, index: i32) -> usize {
        match self.slot(index).and_then(|slot| unsafe { slot.memory() }) {
            Some((_, length)) => length,
            None => unsafe { ffi::lua_objlen(self.0, index) },
        }
    }
    /// Pops a key; pushes the next key and value and returns true, or pushes nothing at the end.
    #[inline]
    pub fn next(self, index: i32) -> bool {
        unsafe { ffi::lua_next(self.0, index) != 0 }
    }
    /// Pops a table and makes it the value's metatable.
    #[inline]
    pub fn set_metatable(self, index: i32) {
        unsafe {
            ffi::lua_setmetatable(self.0, index);
        }
    }
    /// Pushes the metatable, if there is one.
    #[inline]
    pub fn metatable(self, index: i32) -> bool {
        unsafe { ffi::lua_getmetatable(self.0, index) != 0 }
    }
    /// Pops a table and makes it the environment of a userdata.
    #[inline]
    pub fn set_environment(self, index: i32) {
        unsafe {
            ffi::lua_setfenv(self.0, index);
        }
    }
    /// Pushes the environment of a userdata.
    #[inline]
    pub fn environment(self, index: i32) {
        unsafe { ffi::lua_getfenv(self.0, index) }
    }
    /// Pushes a field of a value's metatable, if there is one.
    pub fn meta_field(self, index: i32, name: &CStr) -> bool {
        unsafe { ffi::luaL_getmetafield_(self.0, index, name.as_ptr()) != 0 }
    }
    /// Pushes the registry's metatable of this name. Returns whether it is new.
    pub fn named_metatable(self, name: &CStr) -> bool {
        unsafe { ffi::luaL_newmetatable_(self.0, name.as_ptr()) != 0 }
    }
    /// Memory of an argument with that metatable. Raises an error for any other value.
    pub fn check_userdata(self, index: i32, metatable: &CStr) -> *mut c_void {
        unsafe { ffi::luaL_checkudata(self.0, index, metatable.as_ptr()) }
    }
    /// Whether a value is cdata, for which Lua's interface has no constant.
    pub fn is_cdata(self, index: i32) -> bool {
        unsafe { ffi::lua_type(self.0, index) == 10 }
    }
    /// Pushes the coroutine of this stack.
    pub fn push_thread(self) {
        unsafe { ffi::lua_pushthread(self.0) };
    }
    /// Replaces the topmost values by their concatenation, metamethods included.
    pub fn concat(self, n: i32) {
        unsafe { ffi::lua_concat(self.0, n) }
    }
    /// Pushes `tostring(value)`, even if the program has replaced that function.
    pub fn push_plain_display(self, index: i32) {
        unsafe { ffi::luaL_tolstring(self.0, index, std::ptr::null_mut()) };
    }
    /// Raw equality.
    #[inline]
    pub fn raw_equal(self, a: i32, b: i32) -> bool {
        unsafe { ffi::lua_rawequal(self.0, a, b) != 0 }
    }
    /// Pushes a global.
    #[inline]
    pub fn global(self, name: &CStr) {
        self.field(ffi::LUA_GLOBALSINDEX, name)
    }
    /// Pops a value into a global.
    #[inline]
    pub fn set_global(self, name: &CStr) {
        self.set_field(ffi::LUA_GLOBALSINDEX, name)
    }
    /// Whether the collector hasn't been stopped.
    pub fn is_collecting(self) -> bool {
        unsafe { ffi::lua_gc(self.0, headers::LUA_GCISRUNNING, 0) != 0 }
    }
    /// Collects all garbage.
    pub fn collect_garbage(self) {
        unsafe {
            ffi::lua_gc(self.0, ffi::LUA_GCCOLLECT, 0);
        }
    }
    /// Calls unprotected: errors reach the caller.
    #[inline]
    pub fn call(self, arguments: i32, results: i32) {
        unsafe { ffi::lua_call(self.0, arguments, results) }
    }
    /// Calls protected: on error the message is on top and the result is false.
    #[inline]
    pub fn protected_call(self, arguments: i32, results: i32, handler: i32) -> bool {
        caught(|| unsafe { ffi::lua_pcall(self.0, arguments, results, handler) == ffi::LUA_OK })
    }
    /// Loads source or bytecode; on success the function is on top, else the message.
    pub fn load(self, chunk: &[u8], name: &CStr) -> bool {
        unsafe {
            ffi::luaL_loadbuffer(self.0, chunk.as_ptr().cast(), chunk.len(), name.as_ptr()) == ffi::LUA_OK
        }
    }
    /// Pops a value into the registry for the running instance. Returns a reference to it.
    pub fn store(self) -> i32 {
        let reference = self.store_for_all();
        if let Some(member) = Ctx::shared_instance_of(self) {
            member.keep(reference);
        }
        reference
    }
    /// As [`Stack::store`], for as long as the state lives.
    pub(in crate::vm) fn store_for_all(self) -> i32 {
        unsafe { ffi::luaL_ref(self.0, ffi::LUA_REGISTRYINDEX) }
    }
    /// Pushes a stored value.
    #[inline]
    pub fn stored(self, reference: i32) {
        self.raw_get_index(ffi::LUA_REGISTRYINDEX, reference)
    }
    /// Removes a stored value.
    pub fn forget(self, reference: i32) {
        if let Some(member) = Ctx::shared_instance_of(self) {
            member.forget(reference);
        }
        self.forget_for_all(reference);
    }
    /// Removes a value of [`Stack::store_for_all`].
    pub(in crate::vm) fn forget_for_all(self, reference: i32) {
        unsafe { ffi::luaL_unref(self.0, ffi::LUA_REGISTRYINDEX, reference) }
    }
    /// Pushes `tostring(value)`.
    pub fn push_display(self, index: i32) {
        let index = self.absolute(index);
        match self.kind(index) {
            LuaType::String => self.push_value(index),
            LuaType::Number => {
                self.push_value(index);
                let _ = self.bytes(-1);
            }
            LuaType::Nil | LuaType::None => self.push_str("nil"),
            LuaType::Boolean => self.push_str(if self.truth(index) { "true" } else { "false" }),
            _ => {
                self.global(c"tostring");
                self.push_value(index);
                self.call(1, 1);
            }
        }
    }
    /// Adds a native function to the table on top. Instances of a shared state have the same one.
    pub fn add_function(self, name: &CStr, function: ffi::lua_CFunction) {
        let _library = self.setting_up_library();
        match Ctx::shared_instance_of(self) {
            Some(member) => member.push_native(self, function),
            None => self.push_native(function),
        }
        self.set_field(-2, name);
    }
    /// Adds native functions to the table on top.
    pub fn add_functions(self, functions: &[(&CStr, ffi::lua_CFunction)]) {
        for (name, function) in functions {
            self.add_function(name, *function);
        }
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::super::memory::Heap;
    use super::*;

    fn with_one_value(misuse: fn(Stack)) {
        let heap = Heap::open(None).unwrap();
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        stack.push_nil();
        misuse(stack);
    }

    #[test]
    #[should_panic = "more than the frame has"]
    fn a_pop_has_a_bound() {
        with_one_value(|stack| stack.pop(2));
    }

    #[test]
    #[should_panic = "outside the frame"]
    fn an_index_has_a_bound() {
        with_one_value(|stack| _ = stack.kind(-2));
    }

    #[test]
    #[should_panic = "the stack is full"]
    fn a_direct_push_has_a_bound() {
        // SAFETY: the assertion comes before the write.
        with_one_value(|stack| (0..1000).for_each(|_| unsafe { stack.push_slot(Slot::NIL) }));
    }
}
