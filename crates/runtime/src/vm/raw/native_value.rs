//! Creates the values that messages can carry although they're userdata: partial views, vectors and sized values.

use std::ffi::CStr;

use super::layout::NativeKind;
use super::stack::{REGISTRY, Stack};
use crate::registry::native_modules;
use crate::vm::loading::libraries::native_module;

/// The metatable of a kind of value.
pub(super) struct Metatable {
    /// The native module whose table it is.
    pub module: &'static str,
    /// The field of the registry that keeps it.
    pub key: &'static CStr,
}

/// Pushes a value. `fill` initialises its memory, which is 8-aligned. The stack has room for five values.
#[inline]
pub(super) fn push(
    stack: Stack,
    kind: NativeKind,
    metatable: &Metatable,
    bytes: usize,
    fill: impl FnOnce(*mut u8),
) {
    fill(stack.new_userdata(bytes).cast());
    // SAFETY: the new userdata is on top.
    unsafe { stack.slot(-1).expect("it is on top").mark_as(kind) };
    // A value can arrive before the program has required its library.
    stack.field(REGISTRY, metatable.key);
    if stack.is_nil(-1) {
        stack.pop(1);
        stack.reserve(8);
        let module = native_module(metatable.module.as_bytes()).expect("the runtime has it");
        (native_modules()[module].open)(stack.context(), stack);
        stack.push_value(-1);
        stack.set_field(REGISTRY, metatable.key);
    }
    stack.set_metatable(-2);
}
