//! Finds the line of the program that an instruction comes from. `lua_getinfo` can't, because the hook doesn't save the
//! program counter.

use crate::vm::raw::layout::Frame;

/// A line of a file of the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceLine {
    /// Index in [`super::DataFlow::files`].
    pub file: u32,
    pub number: u32,
}

/// `None`: the bytecode has no lines.
pub(super) fn line_number(frame: Frame<'_>) -> Option<u32> {
    frame.function().line_at(frame.address())
}
