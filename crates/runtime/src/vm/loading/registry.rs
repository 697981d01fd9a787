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
    /// Libraries that are public, although their names look like those of [parts](is_part).
    pub nested_libraries: &'static [&'static str],
}

struct Registry {
    modules: Vec<&'static NativeModule>,
    /// In the order of their names.
    sources: Vec<Source>,
    nested_libraries: Vec<&'static str>,
}

static REGISTRY: OnceLock<Registry> = OnceLock::new();

impl Registry {
    fn new(extensions: &[Extension]) -> Registry {
        let mut registry = Registry {
            modules: BUILTINS.modules.iter().collect(),
            sources: SPLAY_LUALIB_SOURCES.to_vec(),
            nested_libraries: Vec::new(),
        };
        for extension in extensions {
            registry.modules.extend(extension.modules);
            registry.sources.extend(extension.sources);
            registry.nested_libraries.extend(extension.nested_libraries);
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

/// Whether an embedded file is private: a part in the folder of its library, such as `splay.layer.members`, or one of
/// `splay.boot`, which the runtime loads by itself.
pub fn is_part(name: &str) -> bool {
    name.matches('.').count() > 1 && !Registry::get().nested_libraries.contains(&name)
}
