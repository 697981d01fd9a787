//! The native functions behind nbdkit scripts: calls from LuaJIT into Lua 5.3, and access to a script's source.

use std::cell::RefCell;
use std::ffi::CStr;
use std::path::PathBuf;

use splay_compat::lexer::TokenKind;
use splay_files::code;
use splay_lua53::bridge::{Value, call, push_results};
use splay_lua53::sandbox::Budget;
use splay_lua53::spellings::{miss_warning, other_spellings};
use splay_lua53::{Interpreter, REGISTRY, Sandbox, Stack};
use splay_runtime::host::InstanceMode;
use splay_runtime::natives::sandbox::find_own_module;
use splay_runtime::vm::{Ctx, NativeError, NativeFunction, Return};
use splay_runtime::{native, registry};

use crate::nbd::translate;

pub const FUNCTIONS: [(&CStr, NativeFunction); 6] = [
    (c"host53", host53),
    (c"string53", string53),
    (c"spellings", spellings),
    (c"tokens", tokens),
    (c"translate", translate_source),
    (c"module_source", module_source),
];

/// The registry field with the functions of `host.lua`.
const HOST: &CStr = c"splay.host";

/// This memory doesn't count towards the instance's limit, so it has the same bound as a sandboxed handler's.
const STRING_BUDGET: Budget = Budget { steps: u64::MAX, memory_bytes: 64 << 20, deadline: None };

thread_local! {
    static STRING_LIBRARY: RefCell<Sandbox> = const { RefCell::new(Sandbox::new(|_| {})) };
}

/// The Lua 5.3 state in which `splay nbd` runs its script.
#[derive(Default)]
struct Host(RefCell<Option<Interpreter>>);

impl Host {
    fn open() -> Interpreter {
        let interpreter = Interpreter::default();
        let loaded = interpreter.run(|lua| {
            lua.load(include_bytes!("host.lua"), c"=splay nbd").expect("host.lua compiles");
            assert!(lua.protected_call(0), "{}", lua.error_message());
            lua.set_field(REGISTRY, HOST);
        });
        loaded.expect("host.lua loads");
        interpreter
    }
}

fn in_host<T>(cx: &Ctx, body: impl FnOnce(Stack) -> T) -> Result<T, NativeError> {
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) {
        return Err("not permitted".into());
    }
    Ok(cx.extension::<Host>().0.borrow_mut().get_or_insert_with(Host::open).run(body)?)
}

/// Returns the path of a user's module, and its name in messages.
fn find_module(cx: &Ctx, name: &str, templates: &str) -> Option<(PathBuf, PathBuf)> {
    if registry::sources().iter().any(|source| source.0 == name)
        || registry::native_modules().iter().any(|module| module.name == name)
    {
        return None;
    }
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) {
        return find_own_module(cx, name).map(|(folder, file)| (folder.join(&file), file));
    }
    let paths = templates.replace('?', &name.replace('.', "/"));
    let path = paths.split(';').map(PathBuf::from).find(|path| code::exists(path))?;
    Some((path.clone(), path))
}

native! {
    /// `host53(name, ...) -> ...` calls a function of `host.lua`. The server rejects sizes that are large enough to be rounded.
    fn host53(cx, stack) {
        let results = in_host(cx, |lua| {
            lua.field(REGISTRY, HOST);
            call(stack, lua)
        })?;
        push_results(stack, &results?)
    }

    /// `string53(name, ...) -> ...` calls a function of Lua 5.3's string library.
    fn string53(cx, stack) {
        let results = STRING_LIBRARY.with_borrow_mut(|sandbox| {
            sandbox.run(STRING_BUDGET, |lua| {
                lua.push_globals();
                lua.field(-1, c"string");
                call(stack, lua)
            })
        });
        let results = results.map_err(|spent| spent.text())?.flatten()?;
        if results.iter().any(|result| matches!(result, Value::Rounded(_))) {
            return Err("the result needs more than 53 bits, which LuaJIT's numbers don't have".into());
        }
        push_results(stack, &results)
    }

    /// `spellings(name) -> { { other name, warning to print if it exists } ... }`
    fn spellings(cx, stack) {
        let name = &*stack.check_bytes(1)?;
        stack.new_table(0, 0);
        for (index, other) in (1..).zip(other_spellings(name)) {
            stack.new_table(2, 0);
            stack.push_bytes(&other);
            stack.raw_set_index(-2, 1);
            stack.push_str(&miss_warning(name, &other));
            stack.raw_set_index(-2, 2);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `tokens(source) -> { text ... }`
    fn tokens(cx, stack) {
        let source = &*stack.check_bytes(1)?;
        stack.new_table(0, 0);
        for (index, token) in (1..).zip(translate::tokens(source)) {
            if matches!(token.kind, TokenKind::End | TokenKind::Broken) {
                break;
            }
            stack.push_bytes(&source[token.start..token.end]);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `translate(source) -> source, whether it uses Lua 5.3's operators`, or nothing if it needs no change.
    fn translate_source(cx, stack) {
        let Some(translation) = translate::rewrite(&stack.check_bytes(1)?) else { return Ok(Return::Values(0)) };
        stack.push_bytes(&translation.source);
        stack.push_bool(translation.has_new_operators);
        Ok(Return::Values(2))
    }

    /// `module_source(name, package.path) -> source, file`, or nothing unless it's one of the user's Lua modules.
    fn module_source(cx, stack) {
        let (name, templates) = (stack.text(1).unwrap_or_default(), stack.text(2).unwrap_or_default());
        let Some((path, file)) = find_module(cx, &name, &templates) else { return Ok(Return::Values(0)) };
        let file = file.display().to_string();
        stack.push_bytes(&code::load(&path, Some(&name)).map_err(|error| format!("cannot open {file}: {error}"))?);
        stack.push_str(&file);
        Ok(Return::Values(2))
    }
}
