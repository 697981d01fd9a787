//! Wraps the bytecode of a chunk into a function that returns the chunk's function. Each instance calls it
//! and gets functions of its own that share one copy of the bytecode. The chunk keeps its lines, and is a
//! main chunk in tracebacks.
//!
//! A dump is `ESC "LJ" version flags [name]`, functions (inner ones first, each after its length) and a zero.
//! The wrapper is one more function after them, as LuaJIT compiles it from [`WRAPPER`].

use std::sync::OnceLock;

use crate::vm::instance::compile_in_new_state;

/// Its main function only makes one function and returns it.
const WRAPPER: &[u8] = b"return function() end";

/// Flag of dumps without line information, whose functions have another form.
pub(in crate::vm) const STRIPPED: u64 = splay_luajit::headers::BCDUMP_F_STRIP;

/// Reads a number of seven bits a byte.
pub(in crate::vm) fn number(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..35).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Flags of a dump, and its functions.
pub(in crate::vm) fn parts(dump: &[u8]) -> Option<(u64, &[u8])> {
    let mut rest = dump.strip_prefix(b"\x1bLJ")?.get(1..)?;
    let flags = number(&mut rest)?;
    if flags & STRIPPED == 0 {
        let name = number(&mut rest)?;
        rest = rest.get(usize::try_from(name).ok()?..)?;
    }
    Some((flags, rest))
}

/// The main function of [`WRAPPER`], with its length.
fn wrapper() -> Option<&'static [u8]> {
    static MADE: OnceLock<Option<Vec<u8>>> = OnceLock::new();
    let made = MADE.get_or_init(|| {
        let dump = compile_in_new_state("=wrapper", WRAPPER).ok()?;
        let (_, inner) = parts(&dump)?;
        let mut rest = inner;
        let length = number(&mut rest)?;
        Some(rest.get(usize::try_from(length).ok()?..)?.strip_suffix(&[0])?.to_vec())
    });
    made.as_deref()
}

/// Returns bytecode of a function that returns the function of `chunk`; `None` if that is not bytecode with
/// line information.
pub(in crate::vm) fn wrap(chunk: &[u8]) -> Option<Vec<u8>> {
    let (flags, _) = parts(chunk)?;
    if flags & STRIPPED != 0 {
        return None;
    }
    Some([chunk.strip_suffix(&[0])?, wrapper()?, &[0]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vm::Stack;
    use crate::vm::instance::open_heap;

    #[test]
    fn functions_are_made_anew_and_stay_main_chunks() {
        let source = b"local count = 0\nreturn function(...) count = count + select('#', ...)\n\
            return count, debug.traceback() end, debug.getinfo(1, 'S').what";
        let wrapped = wrap(&compile_in_new_state("@x.lua", source).unwrap()).unwrap();
        let heap = open_heap(false, None).unwrap();
        // SAFETY: the state lives until the end of the test.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        assert!(stack.load(&wrapped, c"@x.lua"), "{:?}", stack.text(-1));
        for _ in 0..2 {
            stack.push_value(1);
            stack.call(0, 1);
            stack.call(0, 2);
            assert_eq!(stack.text(-1).as_deref(), Some("main"));
            stack.pop(1);
            stack.push_nil();
            stack.call(1, 2);
            assert_eq!(stack.number(-2), Some(1.0), "upvalues are not shared");
            assert!(stack.text(-1).unwrap().contains("x.lua:3:"));
            stack.set_top(1);
        }
    }

    #[test]
    fn other_bytes_are_unchanged() {
        assert_eq!(wrap(b"return 1"), None);
        assert_eq!(wrap(b"\x1bLJ"), None);
        assert_eq!(wrap(b""), None);
    }
}
