//! `splay.layer_core`: the parts of `splay.layer` that send, and that read the command line.

mod members;
mod reports;

use std::path::PathBuf;

use splay_files::snapshot;
use splay_model::message_kind;

use super::rpc::urpc;
use super::{function_table, messages};
use crate::host::InstanceMode;
use crate::vm::{
    Ctx, LuaType, NativeError, NativeFunction, NativeModule, Return, Stack, push_package, upvalue,
};
use crate::{native, registry};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.layer_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"senders", senders),
                (c"is_name", is_name),
                (c"arguments", arguments),
                (c"is_protocol", is_protocol),
                (c"count_calls", count_calls),
                (c"warn", reports::warn),
                (c"warn_of_timeout", reports::warn_of_timeout),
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

/// The files that a module can have by `package.path`. The sandbox has no such search.
fn files_along_path(cx: &Ctx, stack: Stack, name: &str) -> Vec<PathBuf> {
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) {
        return Vec::new();
    }
    push_package(cx, stack);
    stack.field(-1, c"path");
    let path = stack.text(-1).unwrap_or_default();
    stack.pop(2);
    path.split(';').map(|template| template.replace('?', name).into()).collect()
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

    /// `is_name(text) -> boolean`: whether a layer can have this name.
    fn is_name(_cx, stack) {
        stack.push_bool(stack.bytes(1).as_deref().is_some_and(message_kind::is_layer));
        Ok(Return::Values(1))
    }

    /// `arguments(protocol) -> array` of the program's arguments that begin with this name and a dot; nothing if there are none.
    fn arguments(cx, stack) {
        let protocol = stack.check_bytes(1)?;
        let is_meant = |word: &&String| {
            word.trim_start_matches('-').as_bytes().strip_prefix(&*protocol).is_some_and(|rest| rest.starts_with(b"."))
        };
        let words: Vec<&String> = cx.setup().arguments.iter().filter(is_meant).collect();
        if words.is_empty() {
            return Ok(Return::Values(0));
        }
        stack.new_table(words.len() as i32, 0);
        for (index, word) in (1..).zip(words) {
            stack.push_str(word);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `is_protocol(name) -> boolean`: whether the module of this name makes layers that read the parameters `name.x`.
    fn is_protocol(cx, stack) {
        let name = stack.text(1).filter(|name| message_kind::is_layer(name.as_bytes()));
        stack.push_bool(name.is_some_and(|name| {
            let file = cx.setup().program.directory.as_ref().map(|folder| folder.join(format!("{name}.lua")));
            let defines = |source: &[u8]| crate::requires::defines_layer(source, &name);
            let in_file = |file: PathBuf| snapshot::read(&file).ok().map(|source| defines(&source));
            // The search path comes last, because simulated instances have none until they use it.
            let known = file.and_then(in_file).or_else(|| registry::shipped_module(&name).map(defines));
            known.or_else(|| files_along_path(cx, stack, &name).into_iter().find_map(in_file)) == Some(true)
        }));
        Ok(Return::Values(1))
    }

    /// `count_calls(layer, setting)`: gives the remote calls of a layer their own kinds. `setting` names their timeout, if any.
    fn count_calls(cx, stack) {
        let replies = cx.totals.kinds.borrow_mut().add_layer(&stack.check_bytes(1)?)?;
        if let Some(setting) = stack.text(2) {
            cx.totals.layers.watch_replies(replies, setting);
        }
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
