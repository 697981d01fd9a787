//! Finds the running layers of an instance, which `splay.layer` keeps in the array `layers` of the instance's own table.

use super::ctx::Ctx;
use super::links::raw_field;
use super::stack::{LuaType, Stack};

impl Ctx {
    /// Pushes a field of the instance's own table. It does not make that table.
    fn push_own_field(&self, stack: Stack, name: &str) {
        if self.own.get() == 0 {
            return stack.push_nil();
        }
        self.push_own(stack);
        raw_field(stack, stack.top(), name);
        stack.replace(-2);
    }

    /// Pushes the layers in the order of their start, or nil. A call of the array returns their common `view`.
    pub(super) fn push_layers(&self, stack: Stack) {
        self.push_own_field(stack, "layers");
    }

    /// Pushes the function that a layer serves as `layer:name`, or nil.
    pub(crate) fn push_layer_function(&self, stack: Stack, name: &[u8]) {
        self.push_own_field(stack, "served");
        if stack.kind(-1) == LuaType::Table {
            stack.push_bytes(name);
            stack.raw_get(-2);
            stack.replace(-2);
        }
    }
}
