//! Lends the bytes of a Lua string to safe Rust, without copying them.
//!
//! A plain slice would dangle if the string were popped and then collected, and the borrow checker can't see either step. So
//! [`LuaBytes`] gives the string LuaJIT's `FIXED` mark, which the collector never frees, and removes the mark when it is dropped.
//! That's cheaper than a reference in the registry, and it can't fail for lack of memory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::ops::Deref;

use super::{FIXED, MARKS, Slot};

thread_local! {
    /// Counts the loans of each string that already had the mark: a keyword, or a string that is lent several times.
    /// It has no destructor, because Lua's finalisers can still run while the thread exits.
    static REPEATED_LOANS: RefCell<ManuallyDrop<BTreeMap<*mut u8, usize>>> =
        const { RefCell::new(ManuallyDrop::new(BTreeMap::new())) };
}

/// The bytes of a Lua string, which stays alive for as long as this value does.
#[derive(Debug, Default)]
pub struct LuaBytes<'a> {
    bytes: &'a [u8],
    /// The string's marks. Null for the default value, which is empty.
    marks: *mut u8,
}

impl LuaBytes<'_> {
    /// Returns `None` if the value isn't a string.
    ///
    /// # Safety
    /// The value is alive now, and its state stays open until the result is dropped.
    #[inline]
    pub(in crate::vm) unsafe fn lend(slot: Slot) -> Option<Self> {
        // SAFETY: the string is alive now, and the mark keeps it so.
        unsafe {
            let (bytes, marks) = (slot.bytes()?, slot.object::<u8>().add(MARKS));
            if *marks & FIXED != 0 {
                repeat_loan(marks);
            }
            *marks |= FIXED;
            Some(LuaBytes { bytes, marks })
        }
    }
}

#[cold]
fn repeat_loan(marks: *mut u8) {
    REPEATED_LOANS.with_borrow_mut(|loans| *loans.entry(marks).or_default() += 1);
}

impl Drop for LuaBytes<'_> {
    #[inline(never)]
    fn drop(&mut self) {
        REPEATED_LOANS.with_borrow_mut(|loans| {
            if let Some(count) = loans.get_mut(&self.marks) {
                *count -= 1;
                if *count == 0 {
                    loans.remove(&self.marks);
                }
            } else if !self.marks.is_null() {
                // SAFETY: the mark has kept the string alive, and this is its last loan.
                unsafe { *self.marks &= !FIXED };
            }
        });
    }
}

impl Deref for LuaBytes<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use mlua::ffi;

    use crate::vm::raw::memory::Heap;
    use crate::vm::raw::stack::Stack;

    #[test]
    fn a_popped_string_lives_until_its_last_loan_ends() {
        let heap = Heap::open(None).unwrap();
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        let live_megabytes = || {
            stack.collect_garbage();
            // SAFETY: the state is open.
            unsafe { ffi::lua_gc(stack.raw(), ffi::LUA_GCCOUNT, 0) / 1024 }
        };
        let text = vec![b'x'; 1 << 20];
        for first_to_end in 0..2 {
            stack.push_bytes(&text);
            let mut loans = vec![stack.bytes(-1).unwrap(), stack.bytes(-1).unwrap()];
            stack.pop(1);
            loans.remove(first_to_end);
            assert_eq!(live_megabytes(), 1);
            assert!(*loans[0] == text);
            loans.clear();
            assert_eq!(live_megabytes(), 0);
        }
    }
}
