//! Gives lists in bytecode room for all their elements.
//!
//! The bytecode of `{ "found", key, node }` has a template with the constants, and adds the other elements
//! when it runs. LuaJIT makes the template as long as the list, but leaves out the empty end when it dumps
//! bytecode. Each list made from loaded bytecode then grows with each element. Messages are such lists.
//!
//! `bcwrite_proto` in LuaJIT's `lj_bcwrite.c` defines the form of a function in a dump.

use std::collections::HashMap;

use splay_luajit::headers::{self, TDUP, TNEW, TSETB};

use super::factory::{STRIPPED, number, parts};

/// Kinds of constants.
const TABLE: u64 = headers::BCDUMP_KGC_TAB;
const INT64: u64 = headers::BCDUMP_KGC_I64;
const UINT64: u64 = headers::BCDUMP_KGC_U64;
const COMPLEX: u64 = headers::BCDUMP_KGC_COMPLEX;
const TEXT: u64 = headers::BCDUMP_KGC_STR;

/// Kinds of values in a template.
const INTEGER: u64 = headers::BCDUMP_KTAB_INT;
const DOUBLE: u64 = headers::BCDUMP_KTAB_NUM;
const STRING: u64 = headers::BCDUMP_KTAB_STR;

fn write_number(into: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        into.push(value as u8 | 0x80);
        value >>= 7;
    }
    into.push(value as u8);
}

fn skip(bytes: &mut &[u8], count: u64) -> Option<()> {
    *bytes = bytes.get(usize::try_from(count).ok()?..)?;
    Some(())
}

fn skip_numbers(bytes: &mut &[u8], count: usize) -> Option<()> {
    (0..count).try_for_each(|_| number(bytes).map(drop))
}

/// Skips one value of a template.
fn skip_item(bytes: &mut &[u8]) -> Option<()> {
    match number(bytes)? {
        INTEGER => skip_numbers(bytes, 1),
        DOUBLE => skip_numbers(bytes, 2),
        text @ STRING.. => skip(bytes, text - STRING),
        _ => Some(()),
    }
}

/// The instructions that make tables from each template. A file of data can have thousands of both.
fn uses_of_templates(code: &[[u8; 4]]) -> HashMap<u16, Vec<usize>> {
    let mut uses: HashMap<u16, Vec<usize>> = HashMap::new();
    for (at, instruction) in code.iter().enumerate().filter(|(_, instruction)| instruction[0] == TDUP) {
        uses.entry(u16::from_le_bytes([instruction[2], instruction[3]])).or_default().push(at);
    }
    uses
}

/// Slots that a template needs. It has `places`, the first one unused, and the code stores further elements
/// in the tables made from it.
fn wanted(code: &[[u8; 4]], uses: &[usize], places: u64) -> u64 {
    let mut most = places.max(1);
    for &at in uses {
        let register = code[at][1];
        for instruction in &code[at + 1..] {
            match *instruction {
                [TDUP | TNEW, again, ..] if again == register => break,
                [TSETB, _, index, table] if table == register && u64::from(index) == most => most += 1,
                _ => {}
            }
        }
    }
    if most > 1 { most } else { places }
}

/// Rewrites one function.
fn function(body: &[u8], stripped: bool) -> Option<Vec<u8>> {
    let mut rest = body;
    let upvalues = u64::from(*body.get(3)?);
    skip(&mut rest, 4)?;
    let constants = number(&mut rest)?;
    number(&mut rest)?;
    let instructions = number(&mut rest)?;
    if !stripped && number(&mut rest)? > 0 {
        skip_numbers(&mut rest, 2)?;
    }
    let (code, _) = rest.get(..usize::try_from(instructions * 4).ok()?)?.as_chunks::<4>();
    skip(&mut rest, instructions * 4 + upvalues * 2)?;
    let mut made = body[..body.len() - rest.len()].to_vec();
    let uses = uses_of_templates(code);
    for constant in (0..constants).rev() {
        let before = rest;
        match number(&mut rest)? {
            TABLE => {
                let (places, pairs) = (number(&mut rest)?, number(&mut rest)?);
                let items = rest;
                (0..places).try_for_each(|_| skip_item(&mut rest))?;
                let uses = uses.get(&u16::try_from(constant).ok()?).map_or(&[][..], Vec::as_slice);
                let wanted = wanted(code, uses, places);
                write_number(&mut made, TABLE);
                write_number(&mut made, wanted);
                write_number(&mut made, pairs);
                made.extend_from_slice(&items[..items.len() - rest.len()]);
                made.resize(made.len() + usize::try_from(wanted - places).ok()?, 0);
                let items = rest;
                (0..2 * pairs).try_for_each(|_| skip_item(&mut rest))?;
                made.extend_from_slice(&items[..items.len() - rest.len()]);
                continue;
            }
            INT64 | UINT64 => skip_numbers(&mut rest, 2)?,
            COMPLEX => skip_numbers(&mut rest, 4)?,
            text @ TEXT.. => skip(&mut rest, text - TEXT)?,
            _ => {}
        }
        made.extend_from_slice(&before[..before.len() - rest.len()]);
    }
    made.extend_from_slice(rest);
    Some(made)
}

/// Returns the bytecode with room in its lists; `None` if its form is unknown.
pub(in crate::vm) fn with_room(dump: &[u8]) -> Option<Vec<u8>> {
    let (flags, mut rest) = parts(dump)?;
    let mut made = dump[..dump.len() - rest.len()].to_vec();
    loop {
        let length = number(&mut rest)?;
        if length == 0 {
            made.push(0);
            return Some(made);
        }
        let body = rest.get(..usize::try_from(length).ok()?)?;
        skip(&mut rest, length)?;
        let body = function(body, flags & STRIPPED != 0)?;
        write_number(&mut made, body.len() as u64);
        made.extend_from_slice(&body);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vm::instance::{compile_in_new_state, open_heap};
    use crate::vm::raw::stack::Stack;

    /// Runs a chunk whose first argument is `x`. Returns the size of its result in bytes, and the result as
    /// text.
    fn run(bytecode: &[u8]) -> (usize, String) {
        let heap = open_heap(false, None).unwrap();
        // SAFETY: the state lives until the end of the function.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        assert!(stack.load(bytecode, c"=x"), "{:?}", stack.text(-1));
        stack.push_str("x");
        stack.call(1, 1);
        heap.collect();
        let before = heap.used();
        stack.push_value(-1);
        stack.call(0, 1);
        let taken = heap.used() - before;
        stack.collect_garbage();
        stack.global(c"table");
        stack.field(-1, c"concat");
        stack.push_value(-3);
        stack.push_str(" ");
        stack.call(2, 1);
        (taken, stack.text(-1).unwrap())
    }

    #[test]
    fn lists_are_made_at_their_length() {
        let plain =
            run(&compile_in_new_state("=x", b"local x = ... return function() return {x, x, x, x} end")
                .unwrap());
        for (list, text) in [
            ("{'a', x, x, x}", "a x x x"),
            ("{x, 'a', x, x}", "x a x x"),
            ("{'a', x and 1, x or 2, #x}", "a 1 x 1"),
            ("{'a', 2.5, -1, x}", "a 2.5 -1 x"),
            ("{'a', true and x, 1e300 and x, 'd'}", "a x x d"),
        ] {
            let source = format!("local x = ... return function() return {list} end");
            assert_eq!(
                run(&compile_in_new_state("=x", source.as_bytes()).unwrap()),
                (plain.0, text.to_owned()),
                "{list}"
            );
        }
    }

    #[test]
    fn everything_else_stays_as_it_is() {
        let source = b"local x, y = ...
            local t = {1, nil, x, a = x, [x] = 1, b = false, 'last'}
            local function inner() t[#t + 1] = x return 7LL, 8ULL, 2i, 'a text' end
            if y then t = {} end
            t[5] = 'z'
            return function() inner() return {t[1], t.a, t.x, #t, tostring(t.b), t[4], t[5], t[6]} end";
        let (_, text) = run(&compile_in_new_state("=x", source).unwrap());
        assert_eq!(text, "1 x 1 6 false last z x");
    }

    #[test]
    fn other_bytes_are_unchanged() {
        let dump = compile_in_new_state("=x", b"return {'a', ...}").unwrap();
        for end in 0..dump.len() {
            assert_eq!(with_room(&dump[..end]), None, "{end}");
        }
        assert_eq!(with_room(&dump).as_deref(), Some(&dump[..]));
        assert_eq!(with_room(b"return 1"), None);
    }
}
