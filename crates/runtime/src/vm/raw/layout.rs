//! Reads values, strings, tables and coroutines directly in LuaJIT's memory. Lua's interface takes ten to
//! twenty instructions for a value, and a message has dozens.
//!
//! The layout is that of `lj_obj.h` on 64-bit machines (`LJ_GC64`). The build checks each offset against LuaJIT's
//! headers, and tests compare the values read here with those of Lua's interface.

mod collector;
mod field_use;
mod functions;
mod instructions;
mod lua_bytes;
mod names;
mod userdata;

use std::slice;

use splay_luajit::assert_layout;
use splay_luajit::headers::{self, CALL};

use super::stack::{LuaType, State};
pub(in crate::vm) use collector::{CollectorState, Object, Phase};
pub(crate) use field_use::{FieldUse, use_of_field};
pub(in crate::vm) use functions::GlobalUse;
pub(crate) use functions::{Function, Upvalue};
pub(in crate::vm) use instructions::{Access, Frame};
pub use lua_bytes::LuaBytes;
pub(in crate::vm) use names::FileUpvalue;
pub(crate) use userdata::LuaFile;
use userdata::Userdata;
pub(in crate::vm) use userdata::{NativeKind, for_each_userdata};

/// The beginning of `lua_State`.
#[repr(C)]
pub(crate) struct Thread {
    next: u64,
    flags: [u8; 8],
    /// State that all coroutines share.
    global: *const u8,
    gray: u64,
    /// First slot of the running function.
    pub base: *mut Slot,
    /// First free slot.
    pub top: *mut Slot,
    /// Last slot.
    pub last: *mut Slot,
    /// First slot.
    first: *mut Slot,
    open_upvalues: u64,
    globals: *const Table,
}

assert_layout!(Thread {
    next: lua_State_nextgc,
    global: lua_State_glref,
    gray: lua_State_gclist,
    base: lua_State_base,
    top: lua_State_top,
    last: lua_State_maxstack,
    first: lua_State_stack,
    open_upvalues: lua_State_openupval,
    globals: lua_State_env,
});

impl Thread {
    /// Returns a state in LuaJIT's layout, if the layout on this machine is known.
    #[inline(always)]
    pub fn of(state: State) -> Option<*mut Thread> {
        cfg!(target_pointer_width = "64").then_some(state.cast())
    }

    /// # Safety
    /// The coroutine is alive.
    #[inline]
    pub(in crate::vm) unsafe fn globals(state: State) -> *const Table {
        // SAFETY: as promised by the caller.
        unsafe { (*state.cast::<Thread>()).globals }
    }

    /// # Safety
    /// The coroutine and the table are alive. The collector visits all coroutines last, so it needs no write barrier.
    #[inline]
    pub(in crate::vm) unsafe fn set_globals(state: State, globals: *const Table) {
        // SAFETY: as promised by the caller.
        unsafe { (*state.cast::<Thread>()).globals = globals }
    }

    /// The whole stack, with its free slots.
    ///
    /// # Safety
    /// As [`Thread::last_slots`].
    pub unsafe fn slots(&self) -> &[Slot] {
        // SAFETY: both pointers are within the stack.
        unsafe { slice::from_raw_parts(self.first, self.last.offset_from_unsigned(self.first)) }
    }

    /// Up to `most` slots below the top.
    ///
    /// # Safety
    /// The coroutine does not run while they are used.
    #[inline(always)]
    pub unsafe fn last_slots(&self, most: usize) -> &[Slot] {
        // SAFETY: both pointers are within the stack.
        unsafe {
            let count = self.top.offset_from_unsigned(self.first).min(most);
            slice::from_raw_parts(self.top.sub(count), count)
        }
    }

    /// Whether the caller of the running native function may use its results. Lua code that calls it as a statement does
    /// not.
    ///
    /// # Safety
    /// A native function runs on this coroutine.
    pub unsafe fn wants_results(&self) -> bool {
        // SAFETY: the slot below the frame has a return address of Lua code, or another frame's kind in the lowest bits.
        unsafe {
            let link = (*self.base.sub(1)).0;
            if link & FRAME_KIND != 0 {
                return true;
            }
            let next: *const [u8; 4] = std::ptr::with_exposed_provenance(link as usize);
            // The last byte of a call is the number of results plus 1, or 0 for all.
            !matches!(*next.sub(1), [CALL, _, _, 1])
        }
    }
}

/// Address of the state that all coroutines share.
///
/// # Safety
/// The coroutine is alive.
#[inline]
pub(in crate::vm) unsafe fn state_of(state: State) -> *const u8 {
    // SAFETY: as promised by the caller.
    unsafe { (*state.cast::<Thread>()).global }
}

/// `PRNGState` of LuaJIT, which `math.random` keeps as its upvalue.
pub(crate) type RandomState = [u64; 4];

assert_layout!(RandomState {} size = PRNGState_SIZE);

/// `GCtab`.
#[repr(C)]
pub(crate) struct Table {
    next: u64,
    flags: [u8; 4],
    /// 0 until the table becomes a key (see `keys.h`).
    pub hash: u32,
    pub array: *const Slot,
    gray: u64,
    pub metatable: u64,
    nodes: *const Node,
    pub array_size: u32,
    /// 0: the table has no hash part.
    pub hash_mask: u32,
}

assert_layout!(Table {
    hash: GCstr_sid,
    array: GCtab_array,
    gray: GCtab_gclist,
    metatable: GCtab_metatable,
    nodes: GCtab_node,
    array_size: GCtab_asize,
    hash_mask: GCtab_hmask,
});

/// `Node`: an entry of the hash part.
#[repr(C)]
pub(crate) struct Node {
    pub value: Slot,
    pub key: Slot,
    next: u64,
}

assert_layout!(Node {
    value: Node_val,
    key: Node_key,
    next: Node_next,
} size = Node_SIZE);

impl Table {
    /// The hash part. Entries without a value are free.
    ///
    /// # Safety
    /// The table is alive, and not changed while the entries are used.
    pub unsafe fn nodes<'a>(&self) -> &'a [Node] {
        // SAFETY: as promised by the caller. Without a hash part, there is one free entry for all tables.
        unsafe { slice::from_raw_parts(self.nodes, self.hash_mask as usize + 1) }
    }

    /// The array part, from the key 0 on.
    ///
    /// # Safety
    /// As [`Table::nodes`].
    #[inline]
    pub unsafe fn array_part<'a>(&self) -> &'a [Slot] {
        if self.array_size == 0 {
            &[]
        } else {
            // SAFETY: as promised by the caller.
            unsafe { slice::from_raw_parts(self.array, self.array_size as usize) }
        }
    }

    /// The value of a field, without metamethods. A search of a small table is faster than interning the name.
    ///
    /// # Safety
    /// The table is alive.
    #[inline]
    pub unsafe fn field(&self, name: &[u8]) -> Slot {
        // SAFETY: as promised by the caller. The key of an entry with a value is alive.
        let is_meant = |node: &&Node| !node.value.is_nil() && unsafe { node.key.bytes() } == Some(name);
        // SAFETY: the same.
        unsafe { self.nodes() }.iter().find(is_meant).map_or(Slot::NIL, |node| node.value)
    }
}

/// `GCstr`; its bytes follow.
#[repr(C)]
struct Text {
    next: u64,
    flags: [u8; 4],
    id: u32,
    hash: u32,
    length: u32,
}

assert_layout!(Text {
    flags: GCstr_marked,
    id: GCstr_sid,
    hash: GCstr_hash,
    length: GCstr_len,
} size = GCstr_SIZE);

/// `LJ_GC_FIXED`: the collector never frees an object with this mark.
const FIXED: u8 = headers::LJ_GC_FIXED;

/// Offset of the collector's marks in each object.
const MARKS: usize = headers::GChead_marked;

/// Bits of a frame's link that are not 0 if no Lua code called the function (`lj_frame.h`).
const FRAME_KIND: u64 = headers::FRAME_TYPE;

/// `TValue`: a double, or a tag above 47 bits of something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct Slot(u64);

const TAG_SHIFT: u32 = headers::POINTER_BITS;
const NIL: i64 = headers::LJ_TNIL;
const FALSE: i64 = headers::LJ_TFALSE;
const TRUE: i64 = headers::LJ_TTRUE;
const LIGHT_USERDATA: i64 = headers::LJ_TLIGHTUD;
const STRING: i64 = headers::LJ_TSTR;
const THREAD: i64 = headers::LJ_TTHREAD;
const FUNCTION: i64 = headers::LJ_TFUNC;
const TABLE: i64 = headers::LJ_TTAB;
const USERDATA: i64 = headers::LJ_TUDATA;
/// A whole number, on machines where LuaJIT has them. Smaller tags are doubles.
const INTEGER: i64 = headers::LJ_TNUMX;

impl Slot {
    /// Whether the value is a table, a function, userdata or a coroutine.
    #[inline(always)]
    pub fn is_object(self) -> bool {
        (USERDATA..STRING).contains(&self.tag())
    }

    /// Whether it is an object that has not been made [permanent](Slot::make_permanent).
    ///
    /// # Safety
    /// The slot's value is alive.
    #[inline(always)]
    pub unsafe fn is_collectable_object(self) -> bool {
        // SAFETY: as promised by the caller.
        self.is_object() && unsafe { *self.object::<u8>().add(MARKS) } & FIXED == 0
    }

    /// Marks a table or function as one that lives as long as its state. Its owner still has to keep it reachable.
    ///
    /// # Safety
    /// The slot's value is alive.
    pub(in crate::vm) unsafe fn make_permanent(self) {
        if matches!(self.tag(), TABLE | FUNCTION) {
            // SAFETY: as promised by the caller.
            unsafe { *self.object::<u8>().add(MARKS) |= FIXED };
        }
    }

    /// The key of an element in the array part of a table.
    #[inline]
    pub fn of_index(index: u32) -> Slot {
        Slot(f64::from(index).to_bits())
    }

    /// The value of a table.
    #[inline]
    pub fn of_table(table: *const Table) -> Slot {
        Slot(table.expose_provenance() as u64 | (TABLE << TAG_SHIFT).cast_unsigned())
    }

    /// The string whose bytes begin at this address.
    pub(super) fn of_string(bytes: *const u8) -> Slot {
        Slot((bytes.expose_provenance() - size_of::<Text>()) as u64 | (STRING << TAG_SHIFT).cast_unsigned())
    }

    pub const NIL: Slot = Slot(u64::MAX);

    #[inline(always)]
    fn tag(self) -> i64 {
        self.0.cast_signed() >> TAG_SHIFT
    }

    #[inline(always)]
    fn object<T>(self) -> *mut T {
        std::ptr::with_exposed_provenance_mut((self.0 & ((1 << TAG_SHIFT) - 1)) as usize)
    }

    #[inline]
    pub fn is_nil(self) -> bool {
        self.tag() == NIL
    }

    #[inline]
    pub fn kind(self) -> LuaType {
        match self.tag() {
            NIL => LuaType::Nil,
            FALSE | TRUE => LuaType::Boolean,
            LIGHT_USERDATA => LuaType::LightUserdata,
            STRING => LuaType::String,
            THREAD => LuaType::Thread,
            FUNCTION => LuaType::Function,
            TABLE => LuaType::Table,
            USERDATA => LuaType::Userdata,
            // Tags are the highest of negative numbers.
            tag if !(INTEGER + 1..0).contains(&tag) => LuaType::Number,
            _ => LuaType::None,
        }
    }

    /// Address of a value that the collector manages.
    pub fn address(self) -> usize {
        self.object::<u8>().addr()
    }

    /// Address of the function, if it is one.
    #[inline]
    pub fn function(self) -> Option<*const Function> {
        (self.tag() == FUNCTION).then(|| self.object::<Function>().cast_const())
    }

    /// Address of the coroutine, if it is one.
    #[inline]
    pub fn thread(self) -> Option<*const Thread> {
        (self.tag() == THREAD).then(|| self.object::<Thread>().cast_const())
    }

    /// Whether the collector has not reached an object in its present cycle.
    ///
    /// # Safety
    /// The slot's value is an object, and alive.
    #[inline(always)]
    pub unsafe fn is_unmarked(self) -> bool {
        // SAFETY: as promised by the caller.
        unsafe { (*self.object::<Object>()).is_unmarked() }
    }

    /// Address of the table, if it is one.
    #[inline]
    pub fn table(self) -> Option<*const Table> {
        (self.tag() == TABLE).then(|| self.object::<Table>().cast_const())
    }

    #[inline]
    pub fn is_string(self) -> bool {
        self.tag() == STRING
    }

    #[inline]
    pub fn boolean(self) -> Option<bool> {
        match self.tag() {
            FALSE => Some(false),
            TRUE => Some(true),
            _ => None,
        }
    }

    #[inline]
    pub fn number(self) -> Option<f64> {
        match self.tag() {
            INTEGER => Some(f64::from(self.0 as i32)),
            tag if !(INTEGER..0).contains(&tag) => Some(f64::from_bits(self.0)),
            _ => None,
        }
    }

    /// Bytes of the string, if it is one.
    ///
    /// # Safety
    /// The slot's value is alive as long as the bytes are used.
    #[inline]
    pub unsafe fn bytes<'a>(self) -> Option<&'a [u8]> {
        let text: *const Text = self.object();
        // SAFETY: as promised by the caller; the bytes follow the header.
        (self.tag() == STRING)
            .then(|| unsafe { slice::from_raw_parts(text.add(1).cast(), (*text).length as usize) })
    }

    /// Its stream, if it is an open file.
    ///
    /// # Safety
    /// The slot's value is alive.
    pub unsafe fn stream(self) -> Option<*mut libc::FILE> {
        // SAFETY: as promised by the caller.
        let userdata = (self.tag() == USERDATA).then(|| unsafe { &*self.object::<Userdata>() })?;
        Some(userdata.file()?.stream).filter(|stream| !stream.is_null())
    }

    /// Address and size of its memory, if it is a full userdata.
    ///
    /// # Safety
    /// The slot's value is alive.
    #[inline]
    pub unsafe fn memory(self) -> Option<(*mut u8, usize)> {
        let userdata: *mut Userdata = self.object();
        // SAFETY: as promised by the caller; the memory follows the header.
        (self.tag() == USERDATA).then(|| unsafe { (userdata.add(1).cast(), (*userdata).length as usize) })
    }
}

#[cfg(test)]
mod tests {
    use mlua::ffi;

    use super::super::memory::Heap;
    use super::super::stack::{LuaType, Stack, State};
    use super::Thread;

    /// Counts its calls in the global `wanted` if the caller takes a result.
    unsafe extern "C-unwind" fn count(state: State) -> std::ffi::c_int {
        // SAFETY: Lua calls it.
        unsafe {
            let stack = Stack::from_raw(state);
            let wanted = Thread::of(state).is_none_or(|thread| (*thread).wants_results());
            stack.global(c"wanted");
            stack.push_number(stack.number(-1).unwrap_or_default() + f64::from(u8::from(wanted)));
            stack.set_global(c"wanted");
        }
        0
    }

    #[test]
    fn statements_want_no_results() {
        let heap = Heap::open(None).unwrap();
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        stack.push_native(crate::vm::instance::open_standard);
        stack.call(0, 0);
        stack.push_native(count);
        stack.set_global(c"count");
        for (code, expected) in [
            ("count()", 0.0),
            ("count(1, 2) count(3)", 0.0),
            ("for _ = 1, 3 do count() end", 0.0),
            ("local function f() return count() end f()", 0.0),
            ("local x = count()", 1.0),
            ("return count()", 1.0),
            ("local x, y = 1, count()", 1.0),
            ("print(count()) count()", 1.0),
            ("local t = { count() } if count() then end", 2.0),
            ("pcall(count)", 1.0),
            ("local function f() return count() end local x = f()", 1.0),
            ("coroutine.wrap(count)()", 1.0),
            ("table.sort({ 1, 2 }, count)", 1.0),
        ] {
            stack.push_number(0.0);
            stack.set_global(c"wanted");
            assert!(stack.load(code.as_bytes(), c"=test"), "{code}");
            stack.call(0, 0);
            stack.global(c"wanted");
            if cfg!(target_pointer_width = "64") {
                assert_eq!(stack.number(-1), Some(expected), "{code}");
            }
        }
    }

    #[test]
    fn values_equal_those_of_luas_interface() {
        let heap = Heap::open(None).unwrap();
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        stack.push_nil();
        stack.push_bool(false);
        stack.push_bool(true);
        for number in [0.0, -1.5, f64::INFINITY, f64::NEG_INFINITY, f64::NAN, -0.0, 1e300, 4_294_967_296.0] {
            stack.push_number(number);
        }
        stack.push_str("");
        stack.push_str("some text");
        stack.push_str("12");
        stack.new_table(0, 0);
        stack.push_light(std::ptr::null_mut());
        stack.push_light((&raw const heap).cast_mut().cast());
        let memory = stack.new_userdata(24);
        assert_eq!((stack.userdata(-1), stack.raw_len(-1)), (memory, 24));
        stack.push_native(crate::vm::instance::open_standard);
        // SAFETY: pushes a coroutine.
        unsafe { ffi::lua_newthread(stack.raw()) };
        let top = stack.top();
        // SAFETY: the state is open.
        assert_eq!(top, unsafe { ffi::lua_gettop(stack.raw()) });
        for index in 1..=top {
            let lua = stack.kind_apart(index);
            assert_ne!(lua, LuaType::None, "{index}");
            assert_eq!((stack.kind(index), stack.kind(index - top - 1)), (lua, lua), "{index}");
            // SAFETY: the state is open.
            let truth = unsafe { ffi::lua_toboolean(stack.raw(), index) } != 0;
            assert_eq!(stack.truth(index), truth);
            // SAFETY: the same.
            let number = unsafe { ffi::lua_tonumber(stack.raw(), index) };
            match stack.number(index) {
                Some(found) => assert_eq!(found.to_bits(), number.to_bits()),
                None => assert_eq!(number, 0.0),
            }
            // SAFETY: the same.
            assert_eq!(stack.userdata(index), unsafe { ffi::lua_touserdata(stack.raw(), index) });
            if lua != LuaType::Number {
                // SAFETY: the same; no number becomes a string.
                let length = unsafe { ffi::lua_objlen(stack.raw(), index) };
                assert_eq!(stack.raw_len(index), length);
                assert_eq!(
                    stack.bytes(index).as_deref().map(<[u8]>::len),
                    (lua == LuaType::String).then_some(length)
                );
            }
        }
        assert_eq!(stack.bytes(4).as_deref(), Some(&b"0"[..]));
        assert_eq!(
            (stack.kind(top + 1), stack.kind(ffi::LUA_REGISTRYINDEX)),
            (LuaType::None, LuaType::Table)
        );
        stack.pop(2);
        assert_eq!(stack.top(), top - 2);
        stack.set_top(3);
        stack.set_top(5);
        assert_eq!((stack.top(), stack.kind(3), stack.kind(5)), (5, LuaType::Boolean, LuaType::Nil));
        assert!(stack.reserve(10) && stack.reserve(3000) && !stack.reserve(1_000_000));
    }
}
