//! The part of [`Stack`] that looks into functions and their callers.

use std::ffi::{CStr, c_int, c_void};

use mlua::ffi;

use super::{NativeFunction, Stack, State};
use crate::vm::raw::layout::Thread;

unsafe extern "C" {
    fn lua_upvalueid(state: State, index: c_int, number: c_int) -> *mut c_void;
    fn lua_upvaluejoin(state: State, index: c_int, number: c_int, other: c_int, other_number: c_int);
}

// SAFETY (whole block): as in the parent module.
#[allow(clippy::undocumented_unsafe_blocks)]
impl<'a> Stack<'a> {
    /// Source and line of a Lua function's definition; `None` for a native one.
    pub fn definition(self, index: i32) -> Option<(String, i32)> {
        unsafe {
            let mut record = std::mem::zeroed::<ffi::lua_Debug>();
            self.push_value(index);
            ffi::lua_getinfo(self.0, c">S".as_ptr(), &raw mut record);
            let source = CStr::from_ptr(record.short_src.as_ptr()).to_string_lossy().into_owned();
            (record.linedefined >= 0).then_some((source, record.linedefined))
        }
    }
    /// Name of a Lua function's chunk, as given to [`Stack::load`], and the lines of its definition; `None` for a
    /// native one. The main function of a chunk begins on line 0.
    pub fn chunk_and_lines(self, index: i32) -> Option<(Vec<u8>, u32, u32)> {
        unsafe {
            let mut record = std::mem::zeroed::<ffi::lua_Debug>();
            self.push_value(index);
            ffi::lua_getinfo(self.0, c">S".as_ptr(), &raw mut record);
            let first = u32::try_from(record.linedefined).ok()?;
            let last = u32::try_from(record.lastlinedefined).ok()?;
            Some((CStr::from_ptr(record.source).to_bytes().to_vec(), first, last))
        }
    }
    /// Names of a Lua function's upvalues.
    pub fn upvalue_names(self, index: i32) -> Vec<String> {
        (1..)
            .map_while(|number| self.push_upvalue(index, number).inspect(|_| self.pop(1)))
            .map(|name| name.to_string_lossy().into_owned())
            .collect()
    }
    /// Pushes an upvalue of a function, and returns its name; `None`: it has fewer.
    #[inline]
    pub fn push_upvalue(self, index: i32, number: i32) -> Option<&'a CStr> {
        let name = unsafe { ffi::lua_getupvalue(self.0, index, number) };
        (!name.is_null()).then(|| unsafe { CStr::from_ptr(name) })
    }
    /// Pops a value into an upvalue of a function.
    pub fn set_upvalue(self, index: i32, number: i32) {
        unsafe { ffi::lua_setupvalue(self.0, index, number) };
    }
    /// Identifies an upvalue among the closures that share it.
    pub fn upvalue_id(self, index: i32, number: i32) -> *const c_void {
        unsafe { lua_upvalueid(self.0, index, number) }
    }
    /// Makes a Lua function share an upvalue of another one.
    pub fn join_upvalue(self, index: i32, number: i32, other: i32, other_number: i32) {
        unsafe { lua_upvaluejoin(self.0, index, number, other, other_number) }
    }
    /// Whether a value is a function that is not written in Lua.
    pub fn is_native(self, index: i32) -> bool {
        unsafe { ffi::lua_iscfunction(self.0, index) != 0 }
    }
    /// The code of a native function, unless LuaJIT has it in assembly.
    #[inline]
    pub fn native(self, index: i32) -> Option<NativeFunction> {
        unsafe { ffi::lua_tocfunction(self.0, index) }
    }
    /// The bytecode of a Lua function.
    pub fn dump(self, index: i32) -> Option<Vec<u8>> {
        unsafe extern "C-unwind" fn write(
            _: State,
            data: *const c_void,
            size: usize,
            out: *mut c_void,
        ) -> c_int {
            unsafe {
                (*out.cast::<Vec<u8>>()).extend_from_slice(std::slice::from_raw_parts(data.cast(), size))
            };
            0
        }
        let mut bytecode = Vec::<u8>::new();
        self.push_value(index);
        let status = unsafe { ffi::lua_dump_(self.0, write, (&raw mut bytecode).cast()) };
        self.pop(1);
        (status == 0).then_some(bytecode)
    }
    /// Whether the caller of the running native function may use its results. A statement does not.
    #[inline]
    pub(crate) fn wants_results(self) -> bool {
        Thread::of(self.0).is_none_or(|thread| unsafe { (*thread).wants_results() })
    }
}
