//! Reads and fills tables that LuaJIT stores as plain arrays. Lua's interface takes about a hundred
//! instructions for an element, and most messages consist of small lists.

use std::os::raw::c_int;
use std::slice;

use mlua::ffi::{self, lua_State};

use crate::vm::raw::layout::{Slot, Table, Thread};

/// Returns the elements of a table whose keys are exactly 1 to n, if LuaJIT stores it as an array.
///
/// # Safety
/// The table is alive, and not changed while the elements are used.
pub(crate) unsafe fn elements<'a>(table: *const Table) -> Option<&'a [Slot]> {
    if cfg!(not(target_pointer_width = "64")) {
        return None;
    }
    // SAFETY: the table is alive; an array part has N slots, the first of them for the key 0.
    let slots = unsafe {
        let table = &*table;
        if table.hash_mask != 0 {
            return None;
        }
        if table.array_size == 0 {
            return Some(&[]);
        }
        slice::from_raw_parts(table.array, table.array_size as usize)
    };
    let (zeroth, slots) = slots.split_first()?;
    let length = slots.iter().position(|slot| slot.is_nil()).unwrap_or(slots.len());
    let whole = zeroth.is_nil() && slots[length..].iter().all(|slot| slot.is_nil());
    whole.then(|| &slots[..length])
}

/// An entry of a table whose key is a string.
#[derive(Clone, Copy)]
pub(super) struct Field<'a> {
    /// See [`rank`].
    pub rank: u64,
    pub name: &'a [u8],
    pub value: Slot,
}

/// Orders texts as far as their first eight bytes reach.
pub(super) fn rank(text: &[u8]) -> u64 {
    match text.first_chunk() {
        Some(prefix) => u64::from_be_bytes(*prefix),
        None => text.iter().enumerate().fold(0, |rank, (at, byte)| rank | u64::from(*byte) << (56 - 8 * at)),
    }
}

/// Most fields of a table that [`fields`] reads.
const MAX_FIELDS: usize = 8;

/// The entries of a table that has strings as keys, at least one and no others, and how many they are. `None`: another
/// table, or one with more entries.
///
/// # Safety
/// The table is alive, and not changed while the fields are used.
pub(super) unsafe fn fields<'a>(table: *const Table) -> Option<([Field<'a>; MAX_FIELDS], usize)> {
    if cfg!(not(target_pointer_width = "64")) {
        return None;
    }
    let mut fields = [Field { rank: 0, name: &[], value: Slot::NIL }; MAX_FIELDS];
    let mut count = 0;
    // SAFETY: the table is alive; an array part has N slots.
    unsafe {
        let table = &*table;
        let mut positions = (0..table.array_size as usize).map(|index| *table.array.add(index));
        if table.hash_mask as usize >= MAX_FIELDS || !positions.all(Slot::is_nil) {
            return None;
        }
        for node in table.nodes().iter().filter(|node| !node.value.is_nil()) {
            let name = node.key.bytes()?;
            fields[count] = Field { rank: rank(name), name, value: node.value };
            count += 1;
        }
    }
    (count > 0).then_some((fields, count))
}

/// Moves the `count` values below the table on top into it, as its elements 1 to `count`. Only the table is
/// left.
///
/// # Safety
/// The stack holds the table and at least one value. The table is new and empty, and has room for N
/// elements.
pub(super) unsafe fn fill(l: *mut lua_State, count: c_int) {
    let elements = count as usize;
    // SAFETY: the caller guarantees the slots of the stack, and the array has one for 0 before the others.
    // The collector has not seen the new table, so it needs no write barrier.
    unsafe {
        let thread = l.cast::<Thread>();
        let table = (*thread).top.sub(1);
        let first = table.sub(elements);
        let array = (*ffi::lua_topointer(l, -1).cast::<Table>()).array.cast_mut();
        first.copy_to_nonoverlapping(array.add(1), elements);
        first.write(table.read());
        (*thread).top = first.add(1);
    }
}
