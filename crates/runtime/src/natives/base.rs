//! `splay.base_core` and the native globals: output, `os.exit`, `loadstring`, thread names.

use std::path::Path;

use crate::host::{EndReason, InstanceMode, OutputStream};
use crate::native;
use crate::vm::{
    Ctx, GLOBALS, LuaType, NativeModule, Return, Stack, known_module, load_file, load_source, name_of,
    own_modules, push_package, request_mark, search_embedded, search_shipped, upvalue,
};

use super::function_table;

/// Functions that the prelude needs.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.base_core",
    open: |cx, stack| {
        function_table(
            stack,
            &[
                (c"write", write),
                (c"running", running),
                (c"exit", exit),
                (c"flush", flush),
                (c"level", level),
                (c"common", common),
                (c"own", own),
                (c"identity_table", identity_table),
                (c"close_dropped_sockets", close_dropped_sockets),
                (c"is_node", is_node),
                (c"globals", globals),
                (c"package", package),
                (c"not_found", not_found),
                (c"embedded", search_embedded),
                (c"shipped", search_shipped),
                (c"known_module", known_module),
                (c"own_modules", own_modules),
            ],
        );
        stack.push_light(request_mark());
        stack.set_field(-2, c"request");
        stack.push_str(match cx.mode() {
            InstanceMode::Interpreter => "interpreter",
            InstanceMode::Hosted => "hosted",
            InstanceMode::Sandboxed(_) => "sandboxed",
        });
        stack.set_field(-2, c"mode");
    },
};

/// Sets the native globals that are the same for all instances of a simulation.
pub(super) fn install(cx: &Ctx, stack: Stack) {
    stack.push_value(GLOBALS);
    if !matches!(cx.mode(), InstanceMode::Interpreter) {
        stack.add_function(c"print", print);
    }
    stack.add_functions(&[(c"loadstring", loadstring), (c"loadfile", loadfile)]);
    stack.pop(1);
    stack.global(c"os");
    stack.add_function(c"exit", exit);
    stack.pop(1);
    stack.global(c"coroutine");
    stack.add_function(c"running", running);
    stack.pop(1);
    if matches!(cx.mode(), InstanceMode::Interpreter) {
        stack.global(c"debug");
        stack.field(-1, c"sethook");
        stack.push_closure(sethook, 1);
        stack.set_field(-2, c"sethook");
        stack.pop(1);
    }
    // `tostring(thread)` returns the thread's name.
    push_any_thread(stack);
    stack.new_table(0, 2);
    stack.push_native(thread_display);
    stack.set_field(-2, c"__tostring");
    stack.push_bool(false);
    stack.set_field(-2, c"__metatable");
    stack.set_metatable(-2);
    stack.pop(1);
}

/// Sets the globals `arg` and `job`.
pub(crate) fn install_own(cx: &Ctx, stack: Stack) {
    push_arguments(cx, stack);
    stack.set_global(c"arg");
    if cx.job.is_some() {
        super::job::push(cx, stack);
        stack.set_global(c"job");
    }
}

fn push_any_thread(stack: Stack) {
    stack.push_thread();
}

/// Pushes `arg`: the command line, with the program's name at 0. A sandboxed program has `arg` only if it has
/// arguments, as in the original's jobs, and never its name, which is a path of the host.
pub(crate) fn push_arguments(cx: &Ctx, stack: Stack) {
    let (setup, confined) = (cx.setup(), matches!(cx.mode(), InstanceMode::Sandboxed(_)));
    if confined && setup.arguments.is_empty() {
        return stack.push_nil();
    }
    stack.new_table(setup.arguments.len() as i32, 1);
    if !confined {
        stack.push_str(&setup.program.name);
        stack.raw_set_index(-2, 0);
    }
    if matches!(cx.mode(), InstanceMode::Interpreter) {
        // Programs start others with it: `os.execute(arg[-1] .. " other.lua")`.
        let interpreter = std::env::args().next().unwrap_or_else(|| "splay".to_owned());
        stack.push_str(&format!("{interpreter} lua"));
        stack.raw_set_index(-2, -1);
    }
    for (n, argument) in setup.arguments.iter().enumerate() {
        stack.push_str(argument);
        stack.raw_set_index(-2, n as i32 + 1);
    }
}

fn nil_and_message(stack: Stack, message: &str) -> Return {
    stack.push_nil();
    stack.push_str(message);
    Return::Values(2)
}

native! {
    /// `print(...)`: one line of the instance's output.
    fn print(cx, stack) {
        let count = stack.top();
        let mut line = Vec::with_capacity(80);
        for index in 1..=count {
            if index > 1 {
                line.push(b'\t');
            }
            stack.push_display(index);
            let text = stack.bytes(-1).ok_or("'tostring' must return a string to 'print'")?;
            line.extend_from_slice(&text);
            stack.pop(1);
        }
        line.push(b'\n');
        cx.write(OutputStream::Out, &line);
        Ok(Return::Values(0))
    }

    /// `write(stream, ...)`: stream 1 is output, 2 is errors; strings and numbers only.
    fn write(cx, stack) {
        let stream = if stack.check_number(1)? == 2.0 { OutputStream::Err } else { OutputStream::Out };
        for index in 2..=stack.top() {
            cx.write(stream, &stack.check_bytes(index)?);
        }
        Ok(Return::Values(0))
    }

    /// `level(n)`: the following lines belong to a message of `splay.log` of that level.
    fn level(cx, stack) {
        let level = stack.check_number(1)?;
        cx.level.set(if (1.0..=4.0).contains(&level) { level as u8 } else { 0 });
        Ok(Return::Values(0))
    }

    /// `debug.sethook`, the upvalue, of `splay lua`: what waits inside a hook blocks.
    fn sethook(cx, stack) {
        cx.hooked.set(true);
        stack.push_value(upvalue(1));
        stack.insert(1);
        stack.call(stack.top() - 1, 0);
        Ok(Return::Values(0))
    }

    /// `own()`: a table of the instance, for values that library functions keep. Such functions have no upvalues that
    /// differ between the instances of a simulation, which can share them.
    fn own(cx, stack) {
        cx.push_own(stack);
        Ok(Return::Values(1))
    }

    /// `is_node(value)`: whether it is a table, or a node value of `splay.messages`.
    fn is_node(_cx, stack) {
        stack.push_bool(stack.kind(1) == LuaType::Table || stack.node(1).is_some());
        Ok(Return::Values(1))
    }

    /// `common(name, make)`: the table that `make` returns, the same one for all instances of a simulation. Programs must
    /// not reach it, or gain nothing by changing it, and its functions may refer only to what all instances have.
    fn common(cx, stack) {
        stack.set_top(2);
        cx.push_common(stack)?;
        Ok(Return::Values(1))
    }

    /// `identity_table()`: a table whose keys can be objects without changing the order of the program's tables.
    fn identity_table(_cx, stack) {
        stack.new_identity_table();
        Ok(Return::Values(1))
    }

    /// `globals()` of the program.
    fn globals(cx, stack) {
        cx.push_globals(stack);
        Ok(Return::Values(1))
    }

    /// `package()` of the program.
    fn package(cx, stack) {
        push_package(cx, stack);
        Ok(Return::Values(1))
    }

    /// `flush()` does nothing: only unfinished lines are buffered.
    fn flush(cx, stack) {
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `not_found(name, tried) -> text`: the error of `require` after the name, with a similar one and what the searchers said.
    fn not_found(cx, stack) {
        let name = stack.text(1).unwrap_or_default();
        let hint = crate::vm::suggest_library(&name).map(|meant| format!(" did you mean '{meant}'?"));
        let mut lines = Vec::new();
        for line in stack.text(2).unwrap_or_default().split('\n') {
            // LuaJIT's searchers for C modules return nothing but this text.
            lines.push(match line.strip_prefix("\tno file '").and_then(|rest| rest.strip_suffix('\'')) {
                Some(path) => format!("\tno file '{}'", crate::vm::error_names::name_of(path)),
                None => line.to_owned(),
            });
        }
        stack.push_str(&format!("' not found:{}{}", hint.unwrap_or_default(), lines.join("\n")));
        Ok(Return::Values(1))
    }

    /// `os.exit([code])`: ends the instance.
    fn exit(cx, stack) {
        let code = match stack.kind(1) {
            LuaType::None | LuaType::Nil => 0,
            LuaType::Boolean => i32::from(!stack.truth(1)),
            _ => stack.check_number(1)? as i32,
        };
        cx.end_in_order(EndReason::Exit(code), None);
        Ok(Return::Suspend)
    }

    /// `close_dropped_sockets()`, after a full collection in a simulation.
    fn close_dropped_sockets(cx, _stack) {
        super::socket::dropped::close_dropped_sockets(cx);
        Ok(Return::Values(0))
    }

    /// `coroutine.running()`: nil in the main chunk, as in Lua 5.1.
    fn running(cx, stack) {
        if cx.mark_escaped(stack) {
            push_any_thread(stack);
        } else {
            stack.push_nil();
        }
        Ok(Return::Values(1))
    }

    /// `tostring` of a coroutine: the thread's name, or an identity for the program's own coroutines.
    fn thread_display(cx, stack) {
        let text = match stack.thread(1).and_then(|state| cx.thread_of(state)) {
            Some(id) => name_of(id),
            None => format!("thread: {:p}", stack.identity(1)),
        };
        stack.push_str(&text);
        Ok(Return::Values(1))
    }

    /// `loadstring(source[, name])`: function, or nil and a message.
    fn loadstring(cx, stack) {
        let source = stack.check_bytes(1)?;
        let name = match stack.bytes(2).as_deref() {
            Some(name) => String::from_utf8_lossy(name).into_owned(),
            None => String::from_utf8_lossy(&source).into_owned(),
        };
        Ok(match load_source(stack, &name, &source) {
            Ok(()) => Return::Values(1),
            Err(message) => nil_and_message(stack, &message),
        })
    }

    /// `loadfile(name)`: function, or nil and a message.
    fn loadfile(cx, stack) {
        let name = stack.text(1).ok_or_else(|| stack.wrong_type(1, "string"))?;
        Ok(match load_file(stack, Path::new(&name), None) {
            Ok(()) => Return::Values(1),
            Err(message) => nil_and_message(stack, &message),
        })
    }
}
