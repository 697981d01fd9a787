//! The table `package` of an instance: where `require` searches, and in which order.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use mlua::ffi;
use rustc_hash::FxHashMap;
use splay_files::code;

use super::error_names::name_of;
use super::libraries::{load_file, load_module, search_embedded, store_require};
use super::own_modules::ReplacedLibraries;
use crate::requires::{C_ROCKS_FOLDER, ROCKS_FOLDER};
use crate::vm::ctx::Ctx;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::Stack;
use crate::vm::sharing::shared::LOADED;
use crate::{native, registry};

/// The place of a module.
#[derive(Clone)]
enum Found {
    File(Rc<str>),
    Shipped(Rc<[u8]>),
}

/// The modules that an instance has found with an unchanged table `package`, by name. The other instances of its shared state
/// then need neither that table nor a search.
#[derive(Default)]
pub(in crate::vm) struct KnownModules {
    found: RefCell<FxHashMap<String, Found>>,
    pub(super) replaced: ReplacedLibraries,
}

impl Found {
    fn load(&self, stack: Stack, name: &str) -> Result<(), String> {
        match self {
            Found::File(file) => load_file(stack, Path::new(&**file), Some(name)),
            Found::Shipped(source) => load_module(stack, &format!("@{}.lua", name.replace('.', "/")), source),
        }
    }

    /// Loads the module for a searcher, whose second argument is true if the program has never seen `package`.
    fn load_and_note(self, cx: &Ctx, stack: Stack, name: &str) -> Result<(), String> {
        if stack.truth(2) {
            cx.setup.modules.found.borrow_mut().insert(name.to_owned(), self.clone());
        }
        self.load(stack, name)
    }
}

native! {
    /// `known_module(name) -> chunk`: see [`KnownModules`]. Errors are left to the search.
    pub(crate) fn known_module(cx, stack) {
        let name = stack.text(1).unwrap_or_default();
        let known = cx.setup.modules.found.borrow().get(&name).cloned();
        Ok(Return::Values(known.is_some_and(|found| found.load(stack, &name).is_ok()).into()))
    }

    /// The last searcher of `require`, for the modules that come with the command.
    pub(crate) fn search_shipped(cx, stack) {
        let name = stack.text(1).unwrap_or_default();
        let source = code::load_shipped(&name, registry::shipped_module(&name))
            .map_err(|error| format!("error loading module '{name}': {error}"))?;
        let Some(source) = source else { return Ok(Return::Values(0)) };
        Found::Shipped(source.into()).load_and_note(cx, stack, &name)?;
        Ok(Return::Values(1))
    }

    /// `require` searcher for Lua files along `package.path`.
    fn search_files(cx, stack) {
        stack.set_top(2);
        let name = stack.text(1).unwrap_or_default();
        push_package(cx, stack);
        stack.field(-1, c"path");
        let path = stack.text(-1).ok_or("'package.path' must be a string")?;
        let mut tried = String::new();
        for template in path.split(';').filter(|template| !template.is_empty()) {
            let file = template.replace('?', &name.replace('.', "/"));
            if code::exists(Path::new(&file)) {
                Found::File(file.as_str().into()).load_and_note(cx, stack, &name).map_err(|error| {
                    format!("error loading module '{name}' from file '{}':\n\t{error}", name_of(&file))
                })?;
                return Ok(Return::Values(1));
            }
            tried.push_str(&format!("\n\tno file '{file}'"));
        }
        stack.push_str(&tried);
        Ok(Return::Values(1))
    }
}

/// Adds the folders of a distribution's packages (Debian's, Fedora's) after those that LuaJIT knows, unless
/// LUA_PATH or LUA_CPATH replace these. The table `package` is on top.
fn add_system_folders(stack: Stack) {
    let libraries = [
        format!("/usr/lib/{}-linux-gnu/lua/5.1/?.so", std::env::consts::ARCH),
        "/usr/lib/lua/5.1/?.so".to_owned(),
        "/usr/lib64/lua/5.1/?.so".to_owned(),
    ];
    for (name, last, added) in [
        (
            c"path",
            "/usr/local/share/lua/5.1/?/init.lua",
            "/usr/share/lua/5.1/?.lua;/usr/share/lua/5.1/?/init.lua",
        ),
        (c"cpath", "/usr/local/lib/lua/5.1/?.so", &libraries.join(";")),
    ] {
        stack.field(-1, name);
        let path = stack.text(-1).unwrap_or_default();
        stack.pop(1);
        stack.push_str(&path.replacen(last, &format!("{last};{added}"), 1));
        stack.set_field(-2, name);
    }
}

/// Puts our searchers in `package.loaders` (after `preload`) and the app's folder first in both search paths. In
/// the sandbox the only searcher is that of embedded libraries, and `splay.boot.sandbox` decides what programs may
/// `require`.
pub(in crate::vm) fn install(cx: &Ctx, stack: Stack, directory: Option<&Path>, sandboxed: bool) {
    store_require(cx, stack);
    stack.global(c"package");
    if sandboxed {
        stack.new_table(1, 0);
        stack.push_native(search_embedded);
        stack.raw_set_index(-2, 1);
        stack.set_field(-2, c"loaders");
    } else {
        complete_package(stack, directory);
    }
    stack.pop(1);
}

/// Pushes the instance's table `package`. Where instances share a state, they have none until they need it.
pub(crate) fn push_package(cx: &Ctx, stack: Stack) {
    cx.push_own(stack);
    stack.field(-1, c"package");
    let standard = cx.member.as_ref().and_then(|member| member.standard());
    if let (true, Some(standard)) = (stack.is_nil(-1), standard) {
        stack.pop(1);
        // LuaJIT's function also sets globals and modules.
        // SAFETY: pushes a coroutine, which stays on the stack.
        let apart = unsafe { Stack::from_raw(ffi::lua_newthread(stack.raw())) };
        apart.new_table(0, 4);
        apart.replace(ffi::LUA_GLOBALSINDEX);
        apart.new_table(0, 4);
        apart.set_field(ffi::LUA_REGISTRYINDEX, LOADED);
        apart.push_native(ffi::luaopen_package);
        apart.push_str("package");
        apart.call(1, 0);
        apart.global(c"package");
        apart.move_to(stack, 1);
        stack.remove(-2);
        standard.push_preload(stack);
        stack.set_field(-2, c"preload");
        cx.push_modules(stack);
        stack.set_field(-2, c"loaded");
        complete_package(stack, cx.setup.program.directory.as_deref());
        stack.push_value(-1);
        stack.set_field(-3, c"package");
    }
    stack.remove(-2);
}

/// See [`install`]. The table `package` is on top.
fn complete_package(stack: Stack, directory: Option<&Path>) {
    stack.field(-1, c"loaders");
    // loaders: preload, Lua file, C module, all-in-one C module
    for n in (3..=4).rev() {
        stack.raw_get_index(-1, n);
        stack.raw_set_index(-2, n + 1);
    }
    stack.push_native(search_embedded);
    stack.raw_set_index(-2, 2);
    stack.push_native(search_files);
    stack.raw_set_index(-2, 3);
    stack.pop(1);
    add_system_folders(stack);
    if let Some(directory) = directory {
        let directory = directory.display();
        for (name, ending, rocks) in [(c"path", "lua", ROCKS_FOLDER), (c"cpath", "so", C_ROCKS_FOLDER)] {
            stack.field(-1, name);
            let others = stack.text(-1).unwrap_or_default();
            stack.pop(1);
            let own = format!("{directory}/?.{ending};{directory}/?/init.{ending}");
            let installed = format!("{directory}/{rocks}/?.{ending};{directory}/{rocks}/?/init.{ending}");
            stack.push_str(&format!("{own};{installed};{others}"));
            stack.set_field(-2, name);
        }
    }
}
