//! Finds the line of the program that an instruction comes from. `lua_getinfo` can't, because the hook doesn't save the
//! program counter.

use crate::vm::raw::layout::Frame;

/// `lineinfo` is the third pointer from the end of `GCproto`, which the code follows.
const POINTERS_BEFORE_CODE: usize = 3;

/// A line of a file of the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceLine {
    /// Index in [`super::DataFlow::files`].
    pub file: u32,
    pub number: u32,
}

/// Does the same as LuaJIT's `lj_debug_line`; `None`: the bytecode has no lines.
pub(super) fn line_number(frame: Frame<'_>) -> Option<u32> {
    let (code, [first, count]) = (frame.function().code(), frame.function().lines());
    // The header of a function has no entry.
    let index = ((frame.address() - code) / size_of::<u32>()).checked_sub(1)?;
    // SAFETY: the running function keeps its prototype alive. Each instruction has an entry, which is just wide enough
    // for the number of lines.
    let offset = unsafe {
        let offsets = *std::ptr::with_exposed_provenance::<*const u8>(code).sub(POINTERS_BEFORE_CODE);
        match count {
            _ if offsets.is_null() => return None,
            0..0x100 => u32::from(*offsets.add(index)),
            0x100..0x1_0000 => u32::from(offsets.cast::<u16>().add(index).read_unaligned()),
            _ => offsets.cast::<u32>().add(index).read_unaligned(),
        }
    };
    Some(first + offset)
}
