//! All libraries that programs can require: those of the runtime, and those that the host program adds when it
//! starts, such as services. [`crate::vm`] loads them.

use std::sync::OnceLock;

use crate::BUILTINS;
use crate::requires::defines_layer;
use crate::vm::NativeModule;

// SAFETY: `splay-lualib` defines them with these types. If the linker misses them, a program lacks `use splay_lualib as _;`.
unsafe extern "Rust" {
    safe static SPLAY_LUALIB_SOURCES: &'static [Source];
    safe static SPLAY_LUALIB_ANNOTATIONS: &'static [Source];
    safe static SPLAY_LUALIB_APPLICATIONS: &'static [Source];
}

/// Name and text of an embedded Lua file.
pub type Source = (&'static str, &'static [u8]);

/// Libraries that a host program adds to those of the runtime.
#[derive(Debug, Clone, Copy)]
pub struct Extension {
    /// Native modules.
    pub modules: &'static [NativeModule],
    /// Lua files.
    pub sources: &'static [Source],
    /// Those of the Lua files that are no libraries of their own.
    pub parts: &'static [Part],
}

/// A Lua file that is no library of its own: programs use it through others.
#[derive(Debug, Clone, Copy)]
pub struct Part {
    pub name: &'static str,
    /// Libraries whose documentation has its functions.
    pub documented_in: &'static [&'static str],
    /// Only its methods are public.
    pub methods_only: bool,
}

impl Part {
    /// A part that programs never see.
    pub const fn hidden(name: &'static str) -> Part {
        Part { name, documented_in: &[], methods_only: false }
    }

    /// A part whose functions are those of other libraries.
    pub const fn functions(name: &'static str, libraries: &'static [&'static str]) -> Part {
        Part { documented_in: libraries, ..Part::hidden(name) }
    }

    /// A part with the methods of objects that other libraries return.
    pub const fn methods(name: &'static str, libraries: &'static [&'static str]) -> Part {
        Part { methods_only: true, ..Part::functions(name, libraries) }
    }
}

/// Parts of the runtime's libraries, and files that the runtime itself loads.
const PARTS: &[Part] = &[
    Part::functions("splay.rpc.calls", &["splay.rpc", "splay.urpc", "splay.rpcq"]),
    Part::methods("splay.messages.links", &["splay.messages"]),
    Part::hidden("splay.messages.connections"),
    Part::hidden("splay.check.agreement"),
    Part::hidden("splay.check.global"),
    Part::hidden("splay.check.updates"),
    Part::methods("splay.layer.lifetime", &["splay.layer"]),
    Part::methods("splay.layer.settings", &["splay.layer"]),
    Part::methods("splay.layer.transports", &["splay.layer"]),
    Part::methods("splay.layer.peers", &["splay.layer"]),
    Part::methods("splay.layer.warnings", &["splay.layer"]),
    Part::hidden("splay.layer.attack"),
    Part::hidden("splay.layer.calls"),
    Part::hidden("splay.layer.converged"),
    Part::hidden("splay.layer.members"),
    Part::hidden("splay.layer.monitor"),
    Part::hidden("splay.layer.suspects"),
    Part::hidden("splay.layer.timeouts"),
    Part::hidden("splay.layer.view"),
    Part::hidden("splay.load.keys"),
    Part::hidden("splay.load.settings"),
    Part::hidden("splay.load.ycsb"),
    Part::hidden("splay.setup.globals"),
    Part::hidden("splay.suspects.list"),
    Part::functions("splay.misc.extras", &["splay.misc"]),
    Part::functions("splay.events.locks", &["splay.events"]),
    Part::functions("splay.log.loggers", &["splay.log"]),
    Part::functions("splay.socket.api", &["splay.socket"]),
    Part::functions("splay.socket.helpers", &["splay.socket"]),
    Part::methods("socket.http.connection", &["socket.http"]),
    Part::hidden("socket.smtp.message"),
    Part::hidden("splay.socket.certificates"),
    Part::hidden("splay.boot.compat51"),
    // It loads any module for any caller.
    Part::hidden("splay.boot.lazy"),
    Part::hidden("splay.boot.loading"),
    Part::hidden("splay.boot.partial_job"),
    Part::hidden("splay.boot.prelude"),
    Part::hidden("splay.boot.published"),
    Part::hidden("splay.boot.sandbox"),
    Part::hidden("splay.boot.shared_loading"),
    Part::hidden("splay.boot.shared_state"),
    Part::hidden("splay.boot.simulated_files"),
    Part::hidden("splay.boot.simulated_io"),
    Part::hidden("splay.boot.virtual"),
    Part::hidden("splay.socket.wrapped"),
];

struct Registry {
    modules: Vec<&'static NativeModule>,
    /// In the order of their names.
    sources: Vec<Source>,
    parts: Vec<&'static Part>,
}

static REGISTRY: OnceLock<Registry> = OnceLock::new();

impl Registry {
    fn new(extensions: &[Extension]) -> Registry {
        let mut registry = Registry {
            modules: BUILTINS.modules.iter().collect(),
            sources: SPLAY_LUALIB_SOURCES.to_vec(),
            parts: PARTS.iter().collect(),
        };
        for extension in extensions {
            registry.modules.extend(extension.modules);
            registry.sources.extend(extension.sources);
            registry.parts.extend(extension.parts);
        }
        registry.sources.sort_unstable_by_key(|(name, _)| *name);
        registry
    }

    fn get() -> &'static Registry {
        REGISTRY.get_or_init(|| Registry::new(&[]))
    }
}

/// Adds libraries to those of the runtime. The host program calls this once, before anything else of the runtime.
///
/// # Panics
/// If the runtime was in use before.
pub fn add_libraries(extensions: &[Extension]) {
    let registry = REGISTRY.get_or_init(|| Registry::new(extensions));
    let added: usize = extensions.iter().map(|extension| extension.modules.len()).sum();
    assert_eq!(
        registry.modules.len(),
        BUILTINS.modules.len() + added,
        "libraries are added before the first use"
    );
}

/// Returns the text of a module that comes with the host program, by its name for `require`.
pub type FindModule = fn(&str) -> Option<&'static [u8]>;

static SHIPPED: OnceLock<FindModule> = OnceLock::new();

/// Lets `require` find further modules, after all those of the user. Unlike libraries, they are code of the program.
pub fn ship_modules(find: FindModule) {
    let _ = SHIPPED.set(find);
}

/// See [`ship_modules`].
pub(crate) fn shipped_module(name: &str) -> Option<&'static [u8]> {
    SHIPPED.get()?(name)
}

/// Every native module that `require` can open.
pub fn native_modules() -> &'static [&'static NativeModule] {
    &Registry::get().modules
}

/// Name and text of every embedded Lua file, in the order of their names.
pub fn sources() -> &'static [Source] {
    &Registry::get().sources
}

/// The text of a file in lualib/meta, which describes native objects.
///
/// # Panics
/// If there is no such file.
pub fn annotations(name: &str) -> &'static str {
    let (_, text) =
        SPLAY_LUALIB_ANNOTATIONS.iter().find(|file| file.0 == name).expect("a file of lualib/meta");
    str::from_utf8(text).expect("annotations are UTF-8")
}

/// The files of apps/, by their paths in that folder.
pub fn bundled_files() -> &'static [Source] {
    SPLAY_LUALIB_APPLICATIONS
}

/// The text of a module that `require` finds without a copy: a protocol, or a Lua file in a folder. Other applications are
/// programs, which would never return.
pub fn bundled_module(name: &str) -> Option<&'static [u8]> {
    let path = format!("{}.lua", name.replace('.', "/"));
    bundled_file(&path).filter(|source| is_bundled_module(&path, source))
}

/// Whether a Lua file of apps/ is a [module](bundled_module).
pub fn is_bundled_module(path: &str, source: &[u8]) -> bool {
    path.contains('/') || defines_layer(source, path.trim_end_matches(".lua"))
}

/// The content of a file, by its path in apps/.
pub fn bundled_file(path: &str) -> Option<&'static [u8]> {
    bundled_files().iter().find(|(file, _)| *file == path).map(|(_, content)| *content)
}

/// Every Lua file that is no library of its own.
pub fn parts() -> &'static [&'static Part] {
    &Registry::get().parts
}

/// The part of that name; `None`: the file is a library, or there is none.
pub fn part(name: &str) -> Option<&'static Part> {
    parts().iter().copied().find(|part| part.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_exist() {
        let names: Vec<&str> = sources().iter().map(|(name, _)| *name).collect();
        for name in parts().iter().flat_map(|part| part.documented_in.iter().chain([&part.name])) {
            assert!(names.contains(name), "{name}");
        }
    }
}
