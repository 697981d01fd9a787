//! The type `bufferlist` of object classes: bytes that grow.
//!
//! A list keeps its bytes in a second userdata, so the garbage collector counts and frees them. Bytes never change once
//! they're written, and a list that outgrows its block moves to a new one.

use std::ffi::CStr;
use std::ptr;

use splay_lua53::sandbox::charge;
use splay_lua53::{NativeResult, REGISTRY, Stack, native53};
use splay_runtime::vm::NativeError;

/// Name of the metatable in the registry.
const TYPE: &CStr = c"ClsLua.Bufferlist";

#[derive(Clone, Copy)]
struct BufferList {
    block: *mut u8,
    length: usize,
    capacity: usize,
}

fn check(stack: Stack, index: i32) -> Result<*mut BufferList, NativeError> {
    let list = stack.userdata(index, TYPE);
    if list.is_null() { Err(stack.wrong_type(index, "ClsLua.Bufferlist")) } else { Ok(list.cast()) }
}

/// The bytes of a bufferlist argument. Pushes their block, which keeps them valid even if a finalizer appends to the list.
pub(super) fn check_bytes<'a>(stack: Stack<'a>, index: i32) -> Result<&'a [u8], NativeError> {
    let list = check(stack, index)?;
    stack.user_value(index);
    // SAFETY: only `push` gives a userdata this metatable, and the block's first `length` bytes have been written.
    Ok(unsafe { std::slice::from_raw_parts((*list).block, (*list).length) })
}

/// Pushes a new bufferlist with the bytes of `first` and `second`.
pub(super) fn push(stack: Stack, first: &[u8], second: &[u8]) {
    let list = stack.new_userdata(size_of::<BufferList>()).cast::<BufferList>();
    let length = first.len() + second.len();
    let block = stack.new_userdata(length).cast::<u8>();
    // SAFETY: both userdata are new, and large enough.
    unsafe {
        ptr::copy_nonoverlapping(first.as_ptr(), block, first.len());
        ptr::copy_nonoverlapping(second.as_ptr(), block.add(first.len()), second.len());
        list.write(BufferList { block, length, capacity: length });
    }
    stack.set_user_value(-2);
    stack.set_metatable(TYPE);
}

fn operands<'a>(stack: Stack<'a>) -> Result<(&'a [u8], &'a [u8]), NativeError> {
    Ok((check_bytes(stack, 1)?, check_bytes(stack, 2)?))
}

fn compare(stack: Stack, holds: fn(&[u8], &[u8]) -> bool) -> NativeResult {
    let (a, b) = operands(stack)?;
    charge(a.len().min(b.len()) / 64);
    stack.push_bool(holds(a, b));
    Ok(1)
}

native53! {
    /// `bufferlist.new() -> bufferlist`, empty.
    fn new(stack) {
        push(stack, &[], &[]);
        Ok(1)
    }

    /// `list:str() -> string`
    fn str(stack) {
        stack.push_bytes(check_bytes(stack, 1)?);
        Ok(1)
    }

    /// `list:append(string)`
    fn append(stack) {
        let list = check(stack, 1)?;
        stack.check_type(2, "string")?;
        let bytes = stack.check_bytes(2)?;
        // SAFETY: the list is on the stack, and is unchanged between each check of its capacity and the copy.
        unsafe {
            let old = *list;
            let length = old.length + bytes.len();
            if length > old.capacity {
                let capacity = length.max(2 * old.capacity);
                let block = stack.new_userdata(capacity).cast::<u8>();
                if (*list).length != old.length {
                    return Err("a finalizer changed the bufferlist during `append`".into());
                }
                ptr::copy_nonoverlapping(old.block, block, old.length);
                *list = BufferList { block, capacity, ..old };
                stack.set_user_value(1);
            }
            ptr::copy_nonoverlapping(bytes.as_ptr(), (*list).block.add(old.length), bytes.len());
            (*list).length = length;
        }
        Ok(0)
    }

    /// `#list`, `list:length()`
    fn length(stack) {
        stack.push_int(check_bytes(stack, 1)?.len() as i64);
        Ok(1)
    }

    fn equal(stack) { compare(stack, |a, b| a == b) }
    fn less(stack) { compare(stack, |a, b| a < b) }
    fn less_or_equal(stack) { compare(stack, |a, b| a <= b) }

    /// `a .. b`: a new list.
    fn concatenate(stack) {
        let (a, b) = operands(stack)?;
        push(stack, a, b);
        Ok(1)
    }
}

/// Adds the global `bufferlist`.
pub(super) fn add(stack: Stack) {
    stack.new_table(0, 7);
    stack.add_functions(&[
        (c"__len", length),
        (c"__eq", equal),
        (c"__lt", less),
        (c"__le", less_or_equal),
        (c"__concat", concatenate),
    ]);
    stack.push_bytes(TYPE.to_bytes());
    stack.set_field(-2, c"__name");
    stack.new_table(0, 3);
    stack.add_functions(&[(c"str", str), (c"append", append), (c"length", length)]);
    stack.set_field(-2, c"__index");
    stack.set_field(REGISTRY, TYPE);
    stack.new_table(0, 1);
    stack.add_functions(&[(c"new", new)]);
    stack.set_global(c"bufferlist");
}
