//! Finds the running layers of an instance, which `splay.layer` keeps in the array `layers` of the instance's own table.

use std::collections::BTreeMap;

use super::links::raw_field;
use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::{Function, Slot};
use crate::vm::raw::stack::{LuaType, Stack};

/// The upvalues of a Lua function, with their names.
fn variables(function: &Function) -> impl Iterator<Item = (&[u8], Slot)> {
    let upvalues = function.upvalues().unwrap_or_default().iter().enumerate();
    // SAFETY: the upvalues live as long as the function.
    upvalues.map(|(index, upvalue)| (function.upvalue_name(index), unsafe { upvalue.value() }))
}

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
    pub(in crate::vm) fn push_layers(&self, stack: Stack) {
        self.push_own_field(stack, "layers");
    }

    /// The running layers with their names.
    pub(in crate::vm) fn layers(&self, stack: Stack) -> Vec<(String, Slot)> {
        self.push_layers(stack);
        let (array, mut layers) = (stack.top(), Vec::new());
        for index in 1..=stack.raw_len(array) as i32 {
            stack.raw_get_index(array, index);
            stack.field(-1, c"name");
            layers.extend(stack.text(-1).zip(stack.slot(-2)));
            stack.pop(2);
        }
        stack.pop(1);
        layers
    }

    /// Pushes a table with the present values of a layer's variables, which inherits the layer's fields. The functions of a layer
    /// are those that have it as `self`, or have its parameters, and those of the same file that they refer to.
    pub(in crate::vm) fn push_layer_variables(&self, stack: Stack, layer: Slot) {
        // SAFETY: a running layer keeps its values.
        unsafe { stack.push_slot(layer) };
        let first = stack.top();
        raw_field(stack, first, "p");
        let parameters = stack.slot(-1);
        let is_mark =
            |(name, value): (&[u8], Slot)| name == b"self" && value == layer || Some(value) == parameters;
        let is_own = |function: &&Function| {
            !function.chunk_name().starts_with(b"@splay/") && variables(function).any(is_mark)
        };
        let mut functions: Vec<&Function> =
            self.own_functions().into_iter().map(|(_, function)| function).filter(is_own).collect();
        let mut found = BTreeMap::new();
        while let Some(function) = functions.pop() {
            for (name, value) in variables(function) {
                if !found.contains_key(name) && stack.reserve(8) {
                    // The stack keeps the value alive while the table is made.
                    // SAFETY: a running layer keeps its values.
                    unsafe { stack.push_slot(value) };
                    found.insert(name.to_vec(), stack.top());
                    // SAFETY: the value is on the stack.
                    let called = value.function().map(|called| unsafe { &*called });
                    functions.extend(called.filter(|called| {
                        called.upvalues().is_some() && called.chunk_name() == function.chunk_name()
                    }));
                }
            }
        }
        stack.new_table(0, 0);
        for (name, index) in
            found.iter().filter(|(name, index)| *name != b"self" && stack.kind(**index) != LuaType::Function)
        {
            stack.push_bytes(name);
            stack.push_value(*index);
            stack.raw_set(-3);
        }
        stack.new_table(0, 1);
        stack.push_value(first);
        stack.set_field(-2, c"__index");
        stack.set_metatable(-2);
        stack.replace(first);
        stack.set_top(first);
    }

    /// Pushes the table of the functions that a layer serves; any other value: it serves none.
    pub(crate) fn push_served(&self, stack: Stack, name: &[u8]) {
        self.push_own_field(stack, "served");
        if stack.kind(-1) == LuaType::Table {
            stack.push_bytes(name);
            stack.raw_get(-2);
            stack.replace(-2);
        }
    }
}
