//! Reads the dynamic symbols and dependencies of a 64-bit little-endian shared library. In any other file, it finds none.

use std::ffi::CStr;

const SECTION_HEADER_BYTES: usize = 64;

/// A kind of section: its `sh_type`, and the size of its entries.
type Table = (usize, usize);
const SYMBOLS: Table = (11, 24);
const DYNAMIC: Table = (6, 16);

const DT_NEEDED: usize = 1;
const STB_WEAK: u8 = 2;
const STB_GNU_UNIQUE: u8 = 10;

fn number(file: &[u8], at: usize, bytes: usize) -> Option<usize> {
    let field = file.get(at..)?.get(..bytes)?;
    Some(field.iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte)))
}

/// Returns the offsets of a table's entries, and the strings that they refer to.
fn entries(file: &[u8], (kind, entry_bytes): Table) -> Option<(Vec<usize>, &[u8])> {
    let headers = file.strip_prefix(b"\x7fELF\x02\x01").and(file.get(number(file, 0x28, 8)?..))?;
    let mut headers = headers
        .as_chunks::<SECTION_HEADER_BYTES>()
        .0
        .iter()
        .map(|header| &header[..])
        .take(number(file, 0x3c, 2)?);
    let table = headers.clone().find(|header| number(header, 4, 4) == Some(kind))?;
    let strings = headers.nth(number(table, 0x28, 4)?)?;
    let start = number(table, 0x18, 8)?;
    let count = file.get(start..)?.get(..number(table, 0x20, 8)?)?.len() / entry_bytes;
    let offsets = (0..count).map(|index| start + index * entry_bytes).collect();
    Some((offsets, file.get(number(strings, 0x18, 8)?..)?))
}

fn string(strings: &[u8], at: usize) -> Option<&CStr> {
    CStr::from_bytes_until_nul(strings.get(at..)?).ok()
}

/// Whether it has a function that `require` could call.
pub(super) fn is_lua_module(file: &[u8]) -> bool {
    let (symbols, strings) = entries(file, SYMBOLS).unwrap_or_default();
    let mut names = symbols.into_iter().filter_map(|at| string(strings, number(file, at, 4)?));
    names.any(|name| name.to_bytes().starts_with(b"luaopen_"))
}

/// The names of the libraries that it links to.
pub(super) fn needed(file: &[u8]) -> impl Iterator<Item = &CStr> {
    let (tags, strings) = entries(file, DYNAMIC).unwrap_or_default();
    let needed = tags.into_iter().filter(|at| number(file, *at, 8) == Some(DT_NEEDED));
    needed.filter_map(|at| string(strings, number(file, at + 8, 8)?))
}

/// GCC marks the static variables of C++ templates and inline functions as unique, which makes the linker merge them across all
/// libraries in the process. As weak symbols, they stay in their own library.
pub(super) fn make_unique_symbols_local(file: &mut [u8]) {
    for at in entries(file, SYMBOLS).unwrap_or_default().0 {
        let info = &mut file[at + 4];
        if *info >> 4 == STB_GNU_UNIQUE {
            *info = STB_WEAK << 4 | *info & 0xf;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn c_library() -> Vec<u8> {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        std::fs::read(maps.split_whitespace().find(|word| word.contains("/libc.so")).unwrap()).unwrap()
    }

    #[test]
    fn the_c_library_needs_the_linker_and_is_no_lua_module() {
        let file = c_library();
        assert!(needed(&file).any(|name| name.to_bytes().starts_with(b"ld-linux")));
        assert!(!is_lua_module(&file));
    }

    proptest! {
        #[test]
        fn damaged_headers_cause_no_panic(damage in prop::collection::vec((0..4096usize, any::<u8>()), 1..400)) {
            let mut file = c_library();
            let sections = number(&file, 0x28, 8).unwrap();
            for (at, byte) in damage {
                let at = (sections + at).min(file.len() - 1);
                file[at] = byte;
            }
            prop_assert!(needed(&file).count() < file.len() && !is_lua_module(&file));
            make_unique_symbols_local(&mut file);
        }
    }
}
