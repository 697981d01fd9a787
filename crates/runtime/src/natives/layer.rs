//! `splay.layer_core`: the parts of `splay.layer` that are native, such as those that send.

mod arguments;
pub(super) mod members;
mod reports;

use splay_model::message_kind;

use super::rpc::urpc;
use super::{function_table, messages};
use crate::codec::message::{decode_value, encode_value_within};
use crate::native;
use crate::vm::{LuaType, NativeError, NativeFunction, NativeModule, Return, Stack, upvalue};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.layer_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"senders", senders),
                (c"is_name", is_name),
                (c"copy", copy),
                (c"arguments", arguments::arguments),
                (c"find_stray_argument", arguments::find_stray_argument),
                (c"declare", arguments::declare),
                (c"is_protocol", arguments::is_protocol),
                (c"count_calls", count_calls),
                (c"warn", reports::warn),
                (c"record", reports::record),
                (c"forget_suspect", reports::forget_suspect),
                (c"population", members::population),
                (c"draw", members::draw),
                (c"serve", serve),
                (c"stop_serving", stop_serving),
            ],
        );
    },
};

/// Replaces the kind at index 2 by its full name. The upvalues are the prefix, and a table of the full names so far.
#[inline]
fn add_prefix(stack: Stack) -> Result<(), NativeError> {
    if stack.kind(2) != LuaType::String {
        return Err(stack.wrong_type(2, "kind"));
    }
    stack.push_value(2);
    stack.raw_get(upvalue(2));
    if stack.is_nil(-1) {
        stack.pop(1);
        stack.push_bytes(&[&*stack.bytes(upvalue(1)).unwrap_or_default(), &stack.check_bytes(2)?].concat());
        stack.push_value(2);
        stack.push_value(-2);
        stack.raw_set(upvalue(2));
    }
    stack.replace(2);
    Ok(())
}

native! {
    /// `senders(prefix) -> send, broadcast`: those of `splay.messages`, for kinds with a prefix.
    fn senders(cx, stack) {
        stack.set_top(1);
        stack.new_table(0, 4);
        let functions: [NativeFunction; 2] = [send, multicast];
        for function in functions {
            stack.push_value(1);
            stack.push_value(2);
            stack.push_closure(function, 2);
        }
        Ok(Return::Values(2))
    }

    fn send(cx, stack) {
        add_prefix(stack)?;
        messages::of_layers::send(cx, stack, &[messages::check_address(stack, 1)?])
    }

    fn multicast(cx, stack) {
        add_prefix(stack)?;
        messages::of_layers::send(cx, stack, &messages::check_nodes(stack, 1)?)
    }

    /// `copy(...) -> ...`: the values as the receiver of a message would get them.
    fn copy(_cx, stack) {
        let (count, mut bytes) = (stack.top(), Vec::new());
        for index in 1..=count {
            bytes.clear();
            encode_value_within(stack, index, super::transfer::MAX_BYTES, &mut bytes).map_err(|error| error.to_string())?;
            decode_value(stack, &bytes).map_err(|error| error.to_string())?;
            stack.replace(index);
        }
        Ok(Return::Values(count))
    }

    /// `is_name(text) -> boolean`: whether a layer can have this name.
    fn is_name(_cx, stack) {
        stack.push_bool(stack.bytes(1).as_deref().is_some_and(message_kind::is_layer));
        Ok(Return::Values(1))
    }

    /// `count_calls(layer)`: gives the remote calls of a layer their own kinds.
    fn count_calls(cx, stack) {
        cx.totals.kinds.borrow_mut().add_layer(&stack.check_bytes(1)?)?;
        Ok(Return::Values(0))
    }

    /// `serve()`: serves remote calls on the port of the instance.
    fn serve(cx, stack) {
        let me = messages::own_address(cx, stack)?;
        urpc::serve_layers(cx, me).map_err(|error| format!("cannot serve calls on port {}: {error}", me.port()))?;
        Ok(Return::Values(0))
    }

    /// `stop_serving()`
    fn stop_serving(cx, _stack) {
        urpc::stop_serving_layers(cx);
        Ok(Return::Values(0))
    }
}
