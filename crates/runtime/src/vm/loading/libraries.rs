//! The libraries that a program can require: native modules, and embedded Lua files, which are compiled once
//! per process. [`super::package`] has the other modules.
//!
//! The compiled libraries keep their line numbers for tracebacks, which costs memory in every Lua state.

use std::ffi::{CString, c_char, c_int};
use std::fmt::Display;
use std::path::Path;
use std::sync::OnceLock;

use mlua::ffi;
use splay_files::code;
use splay_model::similarity::most_similar;

use super::error_names;
use super::own_modules::{BUILTIN_PREFIX, ask_for_builtin, is_replaced};
use crate::BUILTINS;
use crate::host::InstanceMode;
use crate::native;
use crate::registry::{is_part, native_modules, sources};
use crate::vm::ctx::Ctx;
use crate::vm::raw::native::{NativeError, Return};
use crate::vm::raw::stack::{LuaType, Stack, State};
use crate::vm::sharing::shared::SharedInstance;

/// A native module: its name for `require`, and a function that pushes its table.
#[derive(Debug)]
pub struct NativeModule {
    /// Name, for example `splay.events_core`.
    pub name: &'static str,
    /// Pushes the module's table (called once per instance, at the first `require`).
    pub open: fn(&Ctx, Stack),
}

/// Bytecode of the embedded libraries, each compiled at its first use in the process. It has line
/// information, without which a state is only 4 KB smaller.
static COMPILED: OnceLock<Vec<OnceLock<Vec<u8>>>> = OnceLock::new();

/// Stands before the source of every library, on its first line. Libraries `require` others through a
/// function that their chunk gets as an argument. So a program that changes the global `require` does not
/// affect them, and a sandboxed program cannot reach their function.
const LIBRARY_PREFIX: &[u8] = b"local require=...;";

/// Libraries that a sandboxed program may not require, because the sandbox has set them up.
const OUTSIDE_SANDBOX: &[&str] = &["splay.restricted_io"];

unsafe extern "C-unwind" {
    /// `mlua` has a function of this name that doesn't pass the mode on.
    fn luaL_loadbufferx(
        state: State,
        source: *const c_char,
        length: usize,
        name: *const c_char,
        mode: *const c_char,
    ) -> c_int;
}

/// What a chunk is compiled for. See `SPLAY_MODE_PROGRAM` in `keys.h` of `splay-luajit`.
#[derive(Debug, Clone, Copy)]
pub enum ChunkKind {
    Module,
    Program,
}

/// Compiles Lua source to LuaJIT bytecode with line information, on a state that is used for nothing else. The error is
/// LuaJIT's `file:line: message`.
///
/// Equal sources give equal bytecode. That needs `string.dump` with the mode `d`, which sorts the keys of constant tables.
/// Otherwise their order would depend on the secret seed of the state that compiled them.
pub fn compile(stack: Stack, name: &str, source: &[u8], kind: ChunkKind) -> Result<Vec<u8>, String> {
    let chunk = CString::new(name).map_err(|_| format!("{name:?} contains a zero byte"))?;
    let mode = match kind {
        ChunkKind::Module => c"bt",
        ChunkKind::Program => c"btP",
    };
    // SAFETY: the state is valid, and the source has this length.
    let status = unsafe {
        luaL_loadbufferx(stack.raw(), source.as_ptr().cast(), source.len(), chunk.as_ptr(), mode.as_ptr())
    };
    if status != ffi::LUA_OK {
        let message = stack.text(-1).unwrap_or_default();
        stack.pop(1);
        return Err(message);
    }
    let function = stack.top();
    stack.reserve(8);
    // SAFETY: the state is valid, and `luaopen_string` is called as LuaJIT expects it.
    unsafe {
        ffi::lua_pushcfunction(stack.raw(), ffi::luaopen_string);
        ffi::lua_call(stack.raw(), 0, 1);
    }
    stack.push_str("dump");
    stack.raw_get(function + 1);
    stack.push_value(function);
    stack.push_str("d");
    let dumped =
        stack.protected_call(2, 1, 0).then(|| stack.bytes(-1).as_deref().map(<[u8]>::to_vec)).flatten();
    stack.set_top(function - 1);
    dumped.ok_or_else(|| format!("{name}: cannot be dumped"))
}

fn library(name: &[u8]) -> Option<usize> {
    sources().binary_search_by(|(have, _)| have.as_bytes().cmp(name)).ok()
}

/// Index of the native module of that name.
pub(in crate::vm) fn native_module(name: &[u8]) -> Option<usize> {
    native_modules().iter().position(|module| module.name.as_bytes() == name)
}

/// Pushes a native module that the instances of a state have in common. Returns false if that is none.
fn push_common_module(cx: &Ctx, stack: Stack, name: &[u8]) -> bool {
    let Some(module) = native_module(name).map(|index| native_modules()[index]) else { return false };
    let common = BUILTINS.common_modules.contains(&module.name);
    if common {
        stack.stored(cx.common(stack, module.name, || (module.open)(cx, stack)));
    }
    common
}

/// Whether there is an embedded library of that name.
pub(crate) fn is_library(name: &[u8]) -> bool {
    library(name).is_some()
}

/// Whether programs may require an embedded library. `sandboxed` programs get fewer.
pub(crate) fn is_offered(name: &str, sandboxed: bool) -> bool {
    !is_part(name) && !(sandboxed && OUTSIDE_SANDBOX.contains(&name))
}

/// Suggests a library for a name that no library has: one with a similar name, or with `splay.` before it.
pub fn suggest_library(name: &str) -> Option<String> {
    if is_library(name.as_bytes()) {
        return None;
    }
    let full = format!("splay.{name}");
    let offered = || sources().iter().map(|(name, _)| *name).filter(|name| is_offered(name, false));
    if offered().any(|library| library == full) {
        return Some(full);
    }
    most_similar(name, offered()).map(str::to_owned)
}

/// Pushes the chunk of an embedded library, which expects the libraries' `require` as its argument. Returns
/// false if there is no library of that name.
pub(crate) fn push_library(stack: Stack, name: &[u8]) -> Result<bool, String> {
    let Some(index) = library(name) else { return Ok(false) };
    let (name, source) = sources()[index];
    let compiled = COMPILED.get_or_init(|| sources().iter().map(|_| OnceLock::new()).collect());
    let chunk = std::fmt::from_fn(|f| write!(f, "@{}.lua", name.replace('.', "/")));
    let bytecode = match compiled[index].get() {
        Some(bytecode) => bytecode,
        None => {
            let bytecode = crate::vm::instance::compile_in_new_state(
                &chunk.to_string(),
                &[LIBRARY_PREFIX, source].concat(),
            )?;
            compiled[index].get_or_init(|| bytecode)
        }
    };
    if !load_shared(stack, bytecode, &chunk) {
        return Err(stack.text(-1).unwrap_or_default());
    }
    if let Some(member) = Ctx::shared_instance_of(stack)
        && let Some(standard) = member.standard()
        && standard.push_for_library(stack.context(), member, stack, name)
    {
        stack.set_environment(-2);
    }
    Ok(true)
}

/// Loads bytecode that lives as long as the instance. Pushes its function, or an error message. A shared
/// state loads it once for all instances.
pub(in crate::vm) fn load_shared(stack: Stack, bytecode: &[u8], name: &dyn Display) -> bool {
    match Ctx::shared_instance_of(stack) {
        Some(member) => member.load(stack, bytecode, name),
        None => stack.load(bytecode, &chunk_name(name)),
    }
}

pub(in crate::vm) fn chunk_name(name: &dyn Display) -> CString {
    CString::new(name.to_string().replace('\0', "\\0")).expect("zero bytes were replaced")
}

/// Runs an embedded library for its effect.
pub(in crate::vm) fn run_library(stack: Stack, name: &str) -> Result<(), String> {
    let found = push_library(stack, name.as_bytes())?;
    assert!(found, "{name} is embedded");
    push_require(stack);
    if stack.protected_call(1, 0, 0) {
        return Ok(());
    }
    Err(format!("{name}: {}", stack.text(-1).unwrap_or_default()))
}

/// Libraries that `splay.base` makes global. It does so only when the program requires it.
pub(in crate::vm) const BASE_LIBRARIES: [&str; 5] =
    ["splay.coxpcall", "splay.events", "splay.socket", "splay.log", "splay.misc"];

/// Loads the libraries that a program requires, if the program cannot notice that they are loaded early.
pub(in crate::vm) fn preload_libraries(stack: Stack, requires: &[String]) -> Result<(), String> {
    // A program's text may name anything. Libraries that the sandbox refuses are not loaded for it either.
    let offered = |name: &&str| is_library(name.as_bytes()) && is_offered(name, true);
    for name in requires.iter().map(String::as_str).filter(offered) {
        let names = if name == "splay.base" { &BASE_LIBRARIES[..] } else { &[name] };
        for name in names {
            push_require(stack);
            stack.push_str(name);
            if !stack.protected_call(1, 0, 0) {
                return Err(format!("{name}: {}", stack.text(-1).unwrap_or_default()));
            }
        }
    }
    Ok(())
}

/// Pushes the `require` of the libraries. A shared state has one function for all, so that library functions which
/// use it can be the same.
pub(in crate::vm) fn push_require(stack: Stack) {
    match Ctx::shared_instance_of(stack) {
        Some(member) => member.push_native(stack, require_library),
        None => stack.stored(stack.context().rare().require.get()),
    }
}

/// Stores the global `require` for the libraries.
pub(in crate::vm) fn store_require(cx: &Ctx, stack: Stack) {
    stack.global(c"require");
    stack.push_closure(require_builtin, 1);
    cx.rare().require.set(stack.store());
}

/// Stores the table of the loaded modules.
pub(in crate::vm) fn store_modules(stack: Stack) -> i32 {
    stack.field(ffi::LUA_REGISTRYINDEX, crate::vm::sharing::shared::LOADED);
    stack.store()
}

/// Replaces functions that the instance can reach by those that the instances of its state have in common.
pub(in crate::vm) fn share_functions(stack: Stack) {
    if let Some(member) = Ctx::shared_instance_of(stack) {
        stack.push_value(ffi::LUA_GLOBALSINDEX);
        member.replace_functions(stack);
        stack.pop(1);
    }
}

/// Code that the program loads may do anything with its globals.
fn end_loans(stack: Stack) {
    if let Some(member) = Ctx::shared_instance_of(stack) {
        stack.context().end_loans(member, stack);
    }
}

/// Reads, prepares and loads a Lua source file; the function is on top. `module` is the name that was given to `require`.
pub(crate) fn load_file(stack: Stack, path: &Path, module: Option<&str>) -> Result<(), String> {
    let source = read_source(path, module)?;
    error_names::note_file(&path.to_string_lossy());
    load_module(stack, &format!("@{}", path.display()), &source)
}

fn read_source(path: &Path, module: Option<&str>) -> Result<Vec<u8>, String> {
    code::load(path, module).map_err(|error| {
        let reason = error.to_string();
        let reason = reason.split(" (os error").next().unwrap_or_default();
        format!("cannot open {}: {reason}", error_names::name_of(&path.to_string_lossy()))
    })
}

/// As [`load_source`], for a text that many instances load.
pub(in crate::vm) fn load_module(stack: Stack, name: &str, source: &[u8]) -> Result<(), String> {
    match Ctx::shared_instance_of(stack) {
        Some(member) => {
            member.load_module(stack, name, source)?;
            stack.context().end_loans_for_module(member, stack);
            Ok(())
        }
        // The fields of a table constructor are in a different order after a trip through bytecode. A simulation
        // must see the same order as in a shared state.
        None if stack.context().driver().is_virtual()
            && splay_compat::prepare(source).first() != Some(&BYTECODE) =>
        {
            let bytecode = crate::vm::instance::compile_in_new_state(name, &splay_compat::prepare(source))?;
            if stack.load(&bytecode, &chunk_name(&name)) {
                Ok(())
            } else {
                Err(stack.text(-1).unwrap_or_default())
            }
        }
        None => load_source(stack, name, source),
    }
}

/// Prepares (see [`splay_compat`]) and loads Lua source; the function is on top. Bytecode is
/// accepted only outside the sandbox.
pub(crate) fn load_source(stack: Stack, name: &str, source: &[u8]) -> Result<(), String> {
    let prepared = splay_compat::prepare(source);
    if prepared.first() == Some(&BYTECODE) && matches!(stack.context().mode(), InstanceMode::Sandboxed(_)) {
        return Err("bytecode cannot be loaded in the sandbox".to_owned());
    }
    end_loans(stack);
    if stack.load(&prepared, &chunk_name(&name)) {
        stack.context().expect_replacements_by_chunk(stack);
        return Ok(());
    }
    let message = stack.text(-1).unwrap_or_default();
    stack.pop(1);
    Err(message)
}

/// First byte of LuaJIT bytecode.
pub const BYTECODE: u8 = 0x1b;

native! {
    /// Runs the chunk of a library, the first upvalue, with the libraries' `require`.
    fn open_library(cx, stack) {
        if let Some(global) = stack.bytes(1).as_deref().and_then(|name| name.strip_prefix(b"splay.")) {
            cx.end_loan(stack, global);
        }
        let _library = stack.setting_up_library();
        let _originals = cx.member.as_ref().and_then(|member| {
            Some(member.standard()?.with_originals(member, &stack.bytes(1)?))
        });
        stack.push_value(ffi::lua_upvalueindex(1));
        push_require(stack);
        stack.call(1, 1);
        stack.mark_as_shared();
        if let Some(member) = Ctx::shared_instance_of(stack) {
            member.replace_functions(stack);
        }
        Ok(Return::Values(1))
    }

    /// `require(name)` of the libraries in a separate state. The upvalue is Lua's own `require`.
    fn require_builtin(cx, stack) {
        stack.set_top(1);
        ask_for_builtin(cx, stack);
        stack.push_value(ffi::lua_upvalueindex(1));
        stack.insert(1);
        stack.call(1, 1);
        Ok(Return::Values(1))
    }

    /// `require(name)` of the libraries in a shared state. Modules that programs do not see are the same for all instances.
    fn require_library(cx, stack) {
        ask_for_builtin(cx, stack);
        let name = stack.check_bytes(1)?;
        stack.set_top(1);
        if push_common_module(cx, stack, &name) {
            return Ok(Return::Values(1));
        }
        cx.push_modules(stack);
        stack.push_value(1);
        stack.raw_get(2);
        if stack.truth(3) {
            return Ok(Return::Values(1));
        }
        if let Some(standard) = cx.member.as_ref().and_then(SharedInstance::standard) {
            stack.push_value(1);
            standard.push(stack);
            if stack.kind(-1) == LuaType::Table {
                return Ok(Return::Values(1));
            }
        }
        stack.push_native(search_embedded);
        stack.push_value(1);
        stack.call(1, 1);
        if stack.kind(-1) != LuaType::Function {
            // A module of the program.
            stack.global(c"require");
            stack.push_value(1);
            stack.call(1, 1);
            return Ok(Return::Values(1));
        }
        stack.push_value(1);
        stack.call(1, 1);
        if stack.is_nil(-1) {
            stack.push_bool(true);
        }
        stack.push_value(1);
        stack.push_value(-2);
        stack.raw_set(2);
        Ok(Return::Values(1))
    }

    /// Opens the native module whose number is the first upvalue.
    fn open_native(cx, stack) {
        let index = stack.number(ffi::lua_upvalueindex(1)).unwrap_or(0.0) as usize;
        let module = native_modules()[index];
        let _library = stack.setting_up_library();
        if !push_common_module(cx, stack, module.name.as_bytes()) {
            (module.open)(cx, stack);
        }
        Ok(Return::Values(1))
    }

    /// `require` searcher for native modules and embedded libraries.
    pub(crate) fn search_embedded(cx, stack) {
        let name = stack.check_bytes(1)?;
        if let Some(index) = native_module(&name) {
            stack.push_int(index as i64);
            stack.push_closure(open_native, 1);
            return Ok(Return::Values(1));
        }
        if is_replaced(cx, &name) {
            return Ok(Return::Values(0));
        }
        match push_library(stack, name.strip_prefix(BUILTIN_PREFIX).unwrap_or(&name)) {
            Ok(true) => {
                stack.push_closure(open_library, 1);
                Ok(Return::Values(1))
            }
            Ok(false) => {
                stack.push_str(&format!("\n\tno embedded library '{}'", String::from_utf8_lossy(&name)));
                Ok(Return::Values(1))
            }
            Err(message) => Err(NativeError::Message(message)),
        }
    }
}
