//! Reads values, strings, tables and coroutines directly in LuaJIT's memory. Lua's interface takes ten to
//! twenty instructions for a value, and a message has dozens.
//!
//! The layout is that of `lj_obj.h` on 64-bit machines (`LJ_GC64`). The version of LuaJIT is fixed, and tests
//! compare the values read here with those of Lua's interface.

use std::slice;

use super::stack::{LuaType, State};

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
}

impl Thread {
    /// Returns a state in LuaJIT's layout, if the layout on this machine is known.
    #[inline(always)]
    pub fn of(state: State) -> Option<*mut Thread> {
        cfg!(target_pointer_width = "64").then_some(state.cast())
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
            !matches!(*next.sub(1), [CALL, _, _, 1])
        }
    }
}

/// Address of the state that all coroutines share.
///
/// # Safety
/// The coroutine is alive.
#[inline]
pub(super) unsafe fn state_of(state: State) -> *const u8 {
    // SAFETY: as promised by the caller.
    unsafe { (*state.cast::<Thread>()).global }
}

/// `GCtab`.
#[repr(C)]
pub(crate) struct Table {
    next: u64,
    flags: [u8; 8],
    pub array: *const Slot,
    gray: u64,
    metatable: u64,
    nodes: *const Node,
    pub array_size: u32,
    /// 0: the table has no hash part.
    pub hash_mask: u32,
}

/// `Node`: an entry of the hash part.
#[repr(C)]
pub(crate) struct Node {
    pub value: Slot,
    pub key: Slot,
    next: u64,
}

impl Table {
    /// The hash part. Entries without a value are free.
    ///
    /// # Safety
    /// The table is alive, and not changed while the entries are used.
    pub unsafe fn nodes<'a>(&self) -> &'a [Node] {
        // SAFETY: as promised by the caller. Without a hash part, there is one free entry for all tables.
        unsafe { slice::from_raw_parts(self.nodes, self.hash_mask as usize + 1) }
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

/// `GCudata`; its memory follows.
#[repr(C)]
pub(super) struct Userdata {
    next: *mut Userdata,
    /// Flags of the collector.
    marks: u8,
    object_type: u8,
    kind: u8,
    environment: u64,
    length: u32,
    metatable: *const Table,
    padding: u64,
}

/// `UDTYPE_IO_FILE`: the kind of userdata that has a [`LuaFile`].
const FILE_USERDATA: u8 = 1;

/// `LJ_GC_FINALIZED`: the collector calls no finaliser for an object with this mark.
const FINALISED: u8 = 8;

/// Visits the userdata of a state, except for garbage whose finaliser is already due.
///
/// # Safety
/// `main` is the main coroutine of an open state, in which no code runs meanwhile.
pub(super) unsafe fn for_each_userdata(main: State, mut visit: impl FnMut(&mut Userdata)) {
    let Some(main) = Thread::of(main) else { return };
    // SAFETY: the collector's list has only userdata after the main coroutine.
    unsafe {
        let mut next: *mut Userdata = std::ptr::with_exposed_provenance_mut((*main).next as usize);
        while let Some(userdata) = next.as_mut() {
            visit(userdata);
            next = userdata.next;
        }
    }
}

impl Userdata {
    pub fn file(&self) -> Option<&LuaFile> {
        // SAFETY: the memory follows the header.
        (self.kind == FILE_USERDATA).then(|| unsafe { &*(&raw const *self).add(1).cast() })
    }

    /// Whether its `__gc` is a function in Lua.
    ///
    /// # Safety
    /// No code runs in its state meanwhile.
    pub unsafe fn has_lua_finaliser(&self) -> bool {
        // SAFETY: the collector keeps the metatable of each userdata that it has not finalised.
        unsafe {
            let is_lua_finaliser = |node: &Node| {
                node.value.function().is_some_and(|function| (*function).native == 0)
                    && node.key.bytes() == Some(b"__gc")
            };
            self.marks & FINALISED == 0
                && self.metatable.as_ref().is_some_and(|table| table.nodes().iter().any(is_lua_finaliser))
        }
    }

    pub fn cancel_finaliser(&mut self) {
        self.marks |= FINALISED;
    }
}

/// `IOFileUD`: the memory of a file.
#[repr(C)]
pub(crate) struct LuaFile {
    /// Null: closed.
    pub stream: *mut libc::FILE,
    kind: u32,
}

/// `IOFILE_TYPE_STDF`.
const STANDARD_FILE: u32 = 2;

impl LuaFile {
    pub fn is_standard(&self) -> bool {
        self.kind == STANDARD_FILE
    }
}

/// `GCfunc` of a function in Lua; the upvalues follow.
#[repr(C)]
pub(crate) struct Function {
    next: u64,
    flags: [u8; 2],
    /// 0: a function in Lua.
    native: u8,
    upvalue_count: u8,
    environment: u64,
    gray: u64,
    /// First instruction, which follows the [`Prototype`].
    code: *const [u8; 4],
}

/// `GCupval`: a variable of an outer function.
#[repr(C)]
pub(crate) struct Upvalue {
    next: u64,
    flags: [u8; 3],
    /// Nothing assigns to the variable after its declaration.
    immutable: u8,
    own: [u64; 2],
    value: *mut Slot,
}

/// `GCproto`: what functions with the same code have in common.
#[repr(C)]
struct Prototype {
    next: u64,
    flags: [u8; 4],
    instructions: u32,
    unused: u32,
    gray: u64,
    /// Constants that the collector manages end here; numbers begin.
    constants: *const u64,
    upvalues: u64,
    counts: [u32; 3],
    more_flags: u32,
    chunk_name: u64,
    lines: [u32; 2],
    debugging: [u64; 3],
}

/// Instructions of LuaJIT 2.1 (`lj_bc.h`): a new function, a global read and written.
const FNEW: u8 = 51;
const GGET: u8 = 54;
const GSET: u8 = 55;

/// Calls a function. The last byte is the number of results that the caller takes, and 1, or 0 for all.
const CALL: u8 = 66;

/// Bits of a frame's link that are not 0 if no Lua code called the function (`lj_frame.h`).
const FRAME_KIND: u64 = 3;

impl Function {
    /// Variables of outer functions; `None`: a native function.
    pub fn upvalues(&self) -> Option<&[&Upvalue]> {
        // SAFETY: they follow the header.
        (self.native == 0).then(|| unsafe {
            slice::from_raw_parts((&raw const *self).add(1).cast(), usize::from(self.upvalue_count))
        })
    }

    /// Address of the code of a function in Lua.
    pub fn code(&self) -> usize {
        self.code.addr()
    }

    /// Names of the globals that a function in Lua reads, with those of the functions that it makes. `None`: it
    /// writes some.
    ///
    /// # Safety
    /// The function is alive.
    pub unsafe fn globals(&self) -> Option<Vec<Slot>> {
        let mut names = Vec::new();
        // SAFETY: as promised by the caller.
        unsafe { (*self.code.cast::<Prototype>().sub(1)).globals(&mut names) }.then_some(names)
    }
}

impl Prototype {
    /// See [`Function::globals`].
    unsafe fn globals(&self, names: &mut Vec<Slot>) -> bool {
        // SAFETY: the instructions follow the header. The last two bytes count constants backwards.
        unsafe {
            let first = (&raw const *self).add(1).cast::<[u8; 4]>();
            slice::from_raw_parts(first, self.instructions as usize).iter().all(|instruction| {
                let [operation, _, low, high] = *instruction;
                let constant = || *self.constants.sub(usize::from(u16::from_le_bytes([low, high])) + 1);
                match operation {
                    GGET => names.push(Slot(constant() | (STRING << TAG_SHIFT).cast_unsigned())),
                    FNEW => {
                        let inner: *const Prototype = std::ptr::with_exposed_provenance(constant() as usize);
                        return (*inner).globals(names);
                    }
                    _ => {}
                }
                operation != GSET
            })
        }
    }
}

impl Upvalue {
    /// # Safety
    /// The function that has it is alive.
    pub unsafe fn value(&self) -> Slot {
        // SAFETY: as promised by the caller.
        unsafe { *self.value }
    }

    /// Whether the variable keeps its value.
    pub fn is_fixed(&self) -> bool {
        self.immutable != 0
    }

    /// Replaces the value by an equal one that the registry keeps alive.
    ///
    /// # Safety
    /// The function that has it is alive.
    pub unsafe fn replace(&self, value: Slot) {
        // SAFETY: as promised by the caller.
        unsafe { *self.value = value }
    }
}

/// `TValue`: a double, or a tag above 47 bits of something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct Slot(u64);

const TAG_SHIFT: u32 = 47;
const NIL: i64 = !0;
const FALSE: i64 = !1;
const TRUE: i64 = !2;
const LIGHT_USERDATA: i64 = !3;
const STRING: i64 = !4;
const THREAD: i64 = !6;
const FUNCTION: i64 = !8;
const TABLE: i64 = !11;
const USERDATA: i64 = !12;
/// A whole number, on machines where LuaJIT has them. Smaller tags are doubles.
const INTEGER: i64 = !13;

impl Slot {
    /// Address of the fields that the interpreter reads most, if the value is a table, a function or userdata.
    #[inline(always)]
    pub fn object_address(self) -> Option<usize> {
        let tag = self.0.cast_signed() >> TAG_SHIFT;
        (USERDATA..STRING)
            .contains(&tag)
            .then_some((self.0 & ((1 << TAG_SHIFT) - 1)) as usize + std::mem::offset_of!(Function, code))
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
        stack.push_native(super::super::instance::open_standard);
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
        stack.push_native(super::super::instance::open_standard);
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
                assert_eq!(stack.bytes(index).map(<[u8]>::len), (lua == LuaType::String).then_some(length));
            }
        }
        assert_eq!(stack.bytes(4), Some(&b"0"[..]));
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
