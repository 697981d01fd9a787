//! Globals of nested code: the harmless part of Lua's libraries, and replacements for the rest.

use std::ffi::{CStr, CString, c_int};
use std::sync::OnceLock;

use mlua::ffi;
use splay_runtime::vm::{BYTECODE, LuaType, NativeError, NativeFunction, Return, Stack, State};

use super::operators::{Chunk, instantiate};
use super::{arguments, math, number, text};
use crate::objstore::nested::nested;

const STANDARD_LIBRARIES: [(&CStr, NativeFunction); 5] = [
    (c"", ffi::luaopen_base),
    (c"table", ffi::luaopen_table),
    (c"string", ffi::luaopen_string),
    (c"math", ffi::luaopen_math),
    (c"bit", ffi::luaopen_bit),
];

const REMOVED_GLOBALS: [&CStr; 12] = [
    c"xpcall",
    c"loadfile",
    c"dofile",
    c"loadstring",
    c"getfenv",
    c"setfenv",
    c"newproxy",
    c"gcinfo",
    c"coroutine",
    c"module",
    c"require",
    c"package",
];

/// Steps that a caught error costs: unwinding takes about as long.
const PCALL_ERROR_STEPS: usize = 300;

/// LuaJIT's functions that take long for long tables or call Lua, with their replacements.
const COUNTED_FUNCTIONS: [(&CStr, &CStr, NativeFunction); 4] = [
    (c"table", c"insert", counted::<0>),
    (c"table", c"concat", counted::<1>),
    (c"table", c"sort", sort),
    (c"string", c"format", counted::<3>),
];

static ORIGINALS: [OnceLock<NativeFunction>; COUNTED_FUNCTIONS.len()] =
    [const { OnceLock::new() }; COUNTED_FUNCTIONS.len()];

/// Counts the work of LuaJIT's function, then calls it.
unsafe extern "C-unwind" fn counted<const N: usize>(state: State) -> c_int {
    // SAFETY: called by Lua; the original expects nothing but the state it is given.
    unsafe {
        let counted = super::enter_nested(state, |meter, stack| {
            meter.charge(stack.raw_len(1))?;
            Ok(Return::Values(0))
        });
        debug_assert_eq!(counted, 0);
        ORIGINALS[N].get().expect("set before this is called")(state)
    }
}

nested! {
    with boxes:

    /// `a < b`, counted. A `table.sort` with LuaJIT's own comparison could not be cut.
    fn less(meter, stack) {
        meter.charge(4)?;
        let less = stack.is_less(1, 2);
        stack.push_bool(less);
        Ok(Return::Values(1))
    }

    /// `table.sort(t [, less])`
    fn sort(meter, stack) {
        stack.check_table(1)?;
        stack.set_top(2);
        if stack.is_nil(2) {
            stack.push_native(less);
            stack.replace(2);
        }
        stack.push_native(*ORIGINALS[2].get().expect("set before this is called"));
        stack.insert(1);
        stack.call(2, 0);
        Ok(Return::Values(0))
    }

    /// `pcall(f, ...)`: as Lua's, but an error of the host's functions returns `false`, a negative number and
    /// the message. It does not catch an exhausted budget.
    fn pcall(meter, stack) {
        if stack.top() == 0 {
            return Err(NativeError::Argument(1, "value expected".to_owned()));
        }
        meter.take_numbered_error();
        let worked = stack.protected_call(stack.top() - 1, ffi::LUA_MULTRET, 0);
        if meter.spent().is_some() {
            return Err(if worked { meter.check().expect_err("spent") } else { NativeError::OnStack });
        }
        if worked {
            stack.reserve(1);
            stack.push_bool(true);
            stack.insert(1);
            return Ok(Return::Values(stack.top()));
        }
        meter.charge(PCALL_ERROR_STEPS)?;
        stack.push_bool(false);
        match meter.take_numbered_error() {
            Some(numbered_error) => {
                stack.push_int(-i64::from(numbered_error.number));
                stack.push_str(&numbered_error.message);
                Ok(Return::Values(3))
            }
            None => {
                stack.insert(-2);
                Ok(Return::Values(2))
            }
        }
    }
}

nested! {
    /// `load(chunk [, name [, mode [, env]]]) -> function`, or nil and a message. Text only.
    fn load(meter, stack) {
        let mut pieces;
        let source: &[u8] = match stack.kind(1) {
            LuaType::String => &stack.check_bytes(1)?,
            _ => {
                stack.check_function(1)?;
                pieces = Vec::new();
                loop {
                    stack.push_value(1);
                    if !stack.protected_call(0, 1, 0) {
                        if meter.spent().is_some() {
                            return Err(NativeError::OnStack);
                        }
                        meter.take_numbered_error();
                        stack.push_nil();
                        stack.insert(-2);
                        return Ok(Return::Values(2));
                    }
                    if !matches!(stack.kind(-1), LuaType::String | LuaType::Nil) {
                        return Err("reader function must return a string".into());
                    }
                    let piece = stack.bytes(-1).unwrap_or_default();
                    if piece.is_empty() {
                        break;
                    }
                    meter.charge(piece.len())?;
                    pieces.extend_from_slice(&piece);
                    if pieces.len() > meter.memory_bytes() {
                        return Err(meter.out_of_memory());
                    }
                    stack.pop(1);
                }
                &pieces
            }
        };
        let name = match stack.kind(2) {
            LuaType::None | LuaType::Nil if stack.kind(1) == LuaType::String => source.to_vec(),
            LuaType::None | LuaType::Nil => b"=(load)".to_vec(),
            _ => stack.check_bytes(2)?.to_vec(),
        };
        let mode = stack.bytes(3);
        let mode = mode.as_deref().unwrap_or(b"bt");
        let refused = if source.first() == Some(&BYTECODE) {
            Some("attempt to load a binary chunk")
        } else if !mode.contains(&b't') {
            Some("attempt to load a text chunk")
        } else {
            None
        };
        if let Some(refused) = refused {
            stack.push_nil();
            stack.push_str(refused);
            return Ok(Return::Values(2));
        }
        meter.charge(source.len())?;
        let name: Vec<u8> = name.into_iter().take_while(|byte| *byte != 0).collect();
        let name = CString::new(name).expect("cut before the first zero byte");
        let chunk = Chunk::new(source);
        if !stack.load(&chunk.text, &name) {
            meter.check()?;
            stack.push_nil();
            stack.insert(-2);
            return Ok(Return::Values(2));
        }
        if chunk.takes_operators && !instantiate(stack) {
            return Err(NativeError::OnStack);
        }
        if stack.kind(4) == LuaType::Table {
            stack.push_value(4);
            stack.set_environment(-2);
        }
        Ok(Return::Values(1))
    }

    /// `collectgarbage(what)`: "collect" (also "step") and "count"; anything else does nothing.
    fn collect(meter, stack) {
        let used = meter.account().used();
        let what = if stack.is_nil(1) { &b"collect"[..] } else { &stack.check_bytes(1)? };
        match what {
            b"count" => stack.push_number(used as f64 / 1024.0),
            b"collect" | b"step" => {
                // A collection takes about as long as so many instructions.
                meter.charge(used / 16)?;
                stack.collect_garbage();
                stack.push_int(0);
            }
            b"stop" | b"restart" | b"setpause" | b"setstepmul" | b"incremental" | b"generational" => {
                stack.push_int(0);
            }
            _ => return Err(NativeError::Argument(1, "invalid option".to_owned())),
        }
        Ok(Return::Values(1))
    }

    /// `print(...)`: sends a line to the host, with tabs between the values.
    fn print(meter, stack) {
        let mut line = Vec::new();
        for index in 1..=stack.top() {
            if index > 1 {
                line.push(b'\t');
            }
            stack.push_display(index);
            let shown = stack.bytes(-1).ok_or("'tostring' must return a string to 'print'")?;
            meter.charge(shown.len() / 16)?;
            line.extend_from_slice(&shown);
            stack.pop(1);
        }
        (meter.print.get())(meter, &line);
        Ok(Return::Values(0))
    }
}

/// Opens the libraries and replaces functions.
pub(super) fn open(stack: Stack) {
    for (name, open) in STANDARD_LIBRARIES {
        stack.push_native(open);
        stack.push_str(&name.to_string_lossy());
        stack.call(1, 0);
    }
    for name in REMOVED_GLOBALS {
        stack.push_nil();
        stack.set_global(name);
    }
    for (n, (library, name, replacement)) in COUNTED_FUNCTIONS.iter().enumerate() {
        stack.global(library);
        stack.field(-1, name);
        let original = stack.native(-1);
        ORIGINALS[n].get_or_init(|| original.expect("LuaJIT has that function"));
        stack.pop(1);
        stack.push_native(*replacement);
        stack.set_field(-2, name);
        stack.pop(1);
    }
    stack.global(c"string");
    stack.add_functions(&text::FUNCTIONS);
    for name in [c"dump", c"gfind"] {
        stack.push_nil();
        stack.set_field(-2, name);
    }
    stack.pop(1);
    let globals: [(&CStr, NativeFunction); 4] =
        [(c"pcall", pcall), (c"load", load), (c"collectgarbage", collect), (c"print", print)];
    for (name, function) in globals {
        stack.push_native(function);
        stack.set_global(name);
    }
    number::open(stack);
    math::open(stack);
    assert!(stack.load(include_bytes!("prelude.lua"), c"=prelude"), "the prelude is Lua");
    stack.push_native(arguments::convert);
    stack.call(1, 0);
}
