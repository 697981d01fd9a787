//! Names in the debugging information of Lua functions: of chunks, upvalues and local variables.

use std::ffi::CStr;

use splay_luajit::headers;

use super::functions::Prototype;
use super::{Function, STRING, Slot, TAG_SHIFT};

/// `VARNAME__MAX`: a smaller first byte stands for a hidden variable of a loop, and 0 ends the list.
const FIRST_LETTER: u8 = headers::VARNAME__MAX;

/// `PROTO_UV_LOCAL`: the upvalue is a register of the enclosing function, and not one of its upvalues.
const IS_REGISTER: u16 = headers::PROTO_UV_LOCAL;

/// The other bits are flags.
const UPVALUE_INDEX: u16 = 0xff;

/// An upvalue that is a local variable of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::vm) struct FileUpvalue {
    /// First line and number of lines of the function that has it.
    pub lines: [u32; 2],
    /// Its index in that function, from 0.
    pub index: usize,
    pub name: Vec<u8>,
    /// Its register in the main chunk. Of two variables with one name, the later one has the higher register.
    pub register: u16,
}

impl Function {
    /// Name of the chunk of a function in Lua, such as `@chord.lua`.
    pub(crate) fn chunk_name(&self) -> &[u8] {
        let name = Slot(self.prototype().chunk_name | (STRING << TAG_SHIFT).cast_unsigned());
        // SAFETY: the function keeps the name alive.
        unsafe { name.bytes() }.unwrap_or_default()
    }

    /// First line and number of lines of a function in Lua.
    pub(in crate::vm) fn lines(&self) -> [u32; 2] {
        self.prototype().lines
    }

    /// Name of an upvalue of a function in Lua; empty: it has no such upvalue, or its bytecode has no names.
    pub(in crate::vm) fn upvalue_name(&self, index: usize) -> &[u8] {
        self.prototype().upvalue_name(index)
    }

    /// For the main chunk of a file: the upvalues of all its functions that are its own local variables.
    pub(in crate::vm) fn file_upvalues(&self) -> Vec<FileUpvalue> {
        let mut found = Vec::new();
        self.prototype().add_file_upvalues(None, &mut found);
        found
    }
}

impl Prototype {
    fn upvalue_name(&self, index: usize) -> &[u8] {
        if self.upvalue_names.is_null() || index >= usize::from(self.upvalue_count) {
            return b"";
        }
        // SAFETY: each upvalue has a name that ends with a zero, and the names follow each other.
        unsafe {
            let name = |at: *const u8| CStr::from_ptr(at.cast()).to_bytes();
            (0..index).fold(name(self.upvalue_names), |before, _| name(before.as_ptr().add(before.len() + 1)))
        }
    }

    /// Name of the variable that a register has at an instruction; `None`: a temporary or hidden one.
    pub(super) fn local_name(&self, instruction: usize, register: usize) -> Option<&[u8]> {
        let (mut at, mut start, mut before) = (self.local_names, 0, register);
        // SAFETY: each entry has a name, the distance of its start from that of the one before, and its length.
        unsafe {
            while !at.is_null() && *at != 0 {
                let name = (*at >= FIRST_LETTER).then(|| CStr::from_ptr(at.cast()).to_bytes());
                at = at.add(name.map_or(0, <[u8]>::len) + 1);
                start += read_number(&mut at);
                if start > instruction {
                    break;
                }
                if instruction < start + read_number(&mut at) {
                    let Some(fewer) = before.checked_sub(1) else { return name };
                    before = fewer;
                }
            }
        }
        None
    }

    /// `own`: for each of its upvalues the register in the main chunk, if it is there; `None`: this is the main chunk.
    fn add_file_upvalues(&self, own: Option<&[Option<u16>]>, found: &mut Vec<FileUpvalue>) {
        for child in self.children() {
            let register_of = |&source: &u16| match (own, source & IS_REGISTER != 0) {
                (None, true) => Some(source & UPVALUE_INDEX),
                (Some(own), false) => own[usize::from(source & UPVALUE_INDEX)],
                _ => None,
            };
            let registers: Vec<Option<u16>> = child.upvalue_sources().iter().map(register_of).collect();
            for (index, register) in registers.iter().enumerate() {
                let name = child.upvalue_name(index).to_vec();
                found.extend(register.map(|register| FileUpvalue {
                    lines: child.lines,
                    index,
                    name,
                    register,
                }));
            }
            child.add_file_upvalues(Some(&registers), found);
        }
    }
}

/// Reads a number in ULEB128, and moves the pointer behind it.
///
/// # Safety
/// Such a number is there.
unsafe fn read_number(at: &mut *const u8) -> usize {
    let mut number = 0;
    for shift in (0..usize::BITS).step_by(7) {
        // SAFETY: as promised by the caller.
        let byte = unsafe { **at };
        *at = at.wrapping_add(1);
        number |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            break;
        }
    }
    number
}
