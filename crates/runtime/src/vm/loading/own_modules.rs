//! Lets a program have its own module with a library's name, such as `json.lua`.
//!
//! The program's `require "json"` then finds that file, as it would in plain Lua. SPLAY's libraries still need the built-in module,
//! and they share `package.loaded` with the program, so they load it under a second name: `splay.builtin.json`.

use std::cell::RefCell;
use std::path::Path;

use rustc_hash::FxHashMap;
use splay_files::code;

use crate::registry::sources;
use crate::requires::module_files;
use crate::vm::ctx::Ctx;
use crate::vm::raw::stack::Stack;

pub(super) const BUILTIN_PREFIX: &[u8] = b"splay.builtin.";

/// These libraries and their submodules can't be replaced. A copy of LuaSocket or LuaSec would bypass the scheduler and the
/// simulated network.
const RESERVED: [&str; 3] = ["splay", "socket", "ssl"];

/// Remembers the answers of [`is_replaced`], so that thousands of instances don't each look for the file.
#[derive(Default)]
pub(in crate::vm) struct ReplacedLibraries(RefCell<FxHashMap<&'static str, bool>>);

/// Whether a file of the user can take the place of the library with this name.
pub fn can_be_replaced(name: &str) -> bool {
    !RESERVED.contains(&name.split('.').next().unwrap_or_default())
}

/// Whether this is the name of a library, and the program's folder has a module with the same name.
pub(crate) fn is_replaced(cx: &Ctx, name: &[u8]) -> bool {
    let program = &cx.setup.program;
    let name = str::from_utf8(name).ok().filter(|name| can_be_replaced(name));
    let library = name.and_then(|name| sources().iter().find(|(library, _)| *library == name));
    let (Some((name, _)), Some(folder)) = (library, &program.directory) else { return false };
    *cx.setup.modules.replaced.0.borrow_mut().entry(name).or_insert_with(|| {
        // A program called json.lua doesn't mean to require itself.
        let is_module =
            |file: &String| !Path::new(&program.name).ends_with(file) && code::exists(&folder.join(file));
        module_files(name).iter().any(is_module)
    })
}

/// Changes the first argument of a library's `require` to the second name, if the program has replaced that module.
pub(super) fn ask_for_builtin(cx: &Ctx, stack: Stack) {
    if let Some(name) = stack.bytes(1).filter(|name| is_replaced(cx, name)) {
        stack.push_bytes(&[BUILTIN_PREFIX, &name].concat());
        stack.replace(1);
    }
}
