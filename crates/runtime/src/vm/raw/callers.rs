//! Looks at the callers of a native function, without changing the Lua heap.

use std::ffi::CStr;

use mlua::ffi;
use splay_luajit::headers;

use super::stack::Stack;
use crate::vm::error_names::with_paths;

/// LuaJIT's numbers of `pcall` and `xpcall` (`lj_ffdef.h`).
const PROTECTING: [u8; 2] = [headers::FF_pcall, headers::FF_xpcall];

impl Stack<'_> {
    /// Describes the function at a level, as `debug.getinfo` does.
    fn caller(self, level: i32, what: &CStr) -> Option<ffi::lua_Debug> {
        // SAFETY: the state is alive, and the record is plain data.
        unsafe {
            let mut info = std::mem::zeroed();
            let exists = ffi::lua_getstack(self.raw(), level, &mut info) == 1;
            (exists && ffi::lua_getinfo(self.raw(), what.as_ptr(), &mut info) != 0).then_some(info)
        }
    }

    /// File and line of the innermost caller that is no library of SPLAY.
    pub(crate) fn line_of_program(self) -> Option<String> {
        let mut callers = (1..).map_while(|level| self.caller(level, c"Sl"));
        let info = callers.find(|info| info.currentline > 0 && !is_library(info))?;
        // SAFETY: LuaJIT ends the text with a zero.
        let file = unsafe { CStr::from_ptr(info.short_src.as_ptr()) }.to_string_lossy();
        Some(with_paths(&format!("{file}:{}", info.currentline)))
    }

    /// Whether the function at a level belongs to a library of SPLAY.
    pub(crate) fn is_library_at(self, level: i32) -> bool {
        self.caller(level, c"S").is_some_and(|info| is_library(&info))
    }

    /// Whether the function at a level is `pcall` or `xpcall`.
    pub(crate) fn is_protecting(self, level: i32) -> bool {
        self.caller(level, c"f").is_some_and(|_| {
            // SAFETY: the function is on the stack.
            let number = self.slot(-1).and_then(|slot| unsafe { (*slot.function()?).native_number() });
            self.pop(1);
            number.is_some_and(|number| PROTECTING.contains(&number))
        })
    }
}

/// The short name wouldn't do: the program's own folder may have a subfolder called `splay`.
fn is_library(info: &ffi::lua_Debug) -> bool {
    // SAFETY: the function is on the stack, and LuaJIT ends its chunk's name with a zero.
    let chunk = unsafe { CStr::from_ptr(info.source) }.to_bytes();
    chunk.starts_with(b"@splay/")
}
