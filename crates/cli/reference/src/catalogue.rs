//! The documentation of all embedded libraries by module. Several sources may form a module.
//! [`crate::annotations`] parses them.

use splay_runtime::registry::{annotations, is_part, sources};

use crate::annotations::{Entry, Module, parse};

/// Modules whose table is that of another module, or a table inside of it.
pub const SHARED_TABLES: &[(&str, &str)] = &[
    ("cjson.safe", "cjson"),
    ("crypto.evp", "crypto"),
    ("crypto.hmac", "crypto"),
    ("crypto.rand", "crypto"),
    ("etcd.luasocket", "splay.etcd"),
    ("mime.core", "mime"),
    ("socket", "splay.socket"),
    ("socket.core", "splay.socket"),
];

/// Annotations of native objects: name of the file, and module that creates them.
pub const NATIVE: &[(&str, &str)] = &[
    ("globals", GLOBALS),
    ("sockets", "splay.socket"),
    ("tls", "ssl"),
    ("partial_view", "splay.partial_view"),
    ("sized", "splay.messages"),
    ("vector", "splay.vector"),
];

/// Name of the pseudo-module that describes globals.
pub const GLOBALS: &str = "globals";

/// A module's name and its documentation.
pub type Named = (&'static str, Module);

/// All modules that an application may require, by name, then the globals.
pub fn catalogue() -> Vec<Named> {
    select(&|_| true)
}

/// The part of the catalogue whose names are wanted. It parses only their sources.
pub fn select(is_wanted: &dyn Fn(&str) -> bool) -> Vec<Named> {
    splay_services::init();
    let read = |source: &[u8]| parse(&String::from_utf8_lossy(source));
    let mut modules: Vec<Named> = sources()
        .iter()
        .filter(|(name, _)| is_wanted(name) && !is_part(name))
        .map(|(name, source)| (*name, read(source)))
        .collect();
    modules.extend(is_wanted(GLOBALS).then(|| (GLOBALS, Module::default())));
    let mut add = |name: &str, part: Module, main: bool| {
        let (_, module) =
            modules.iter_mut().find(|(have, _)| *have == name).expect("parts are of modules that exist");
        for entry in part.entries {
            if module.entries.iter().all(|have| have.name != entry.name) {
                module.entries.push(entry);
            }
        }
        module.types.extend(part.types);
        if main {
            module.about = part.about;
        }
    };
    for (_, source) in sources().iter().filter(|(name, _)| is_part(name)) {
        let Some((share, libraries)) = contribution(source) else { continue };
        for (position, module) in libraries.iter().enumerate().filter(|(_, module)| is_wanted(module)) {
            let mut parsed = read(source);
            if share == Share::Methods {
                parsed.entries.retain(|entry| entry.class().is_some());
            }
            if position > 0 {
                // Types belong to one module; examples to the module that they show.
                parsed.types.clear();
                rename(&mut parsed.entries, variable(libraries[0]), variable(module));
            }
            add(module, parsed, share == Share::Body);
        }
    }
    for (file, module) in NATIVE.iter().filter(|(_, module)| is_wanted(module)) {
        add(module, parse(annotations(file)), *module == GLOBALS);
    }
    modules
}

/// What a private part adds to the documentation of its libraries.
#[derive(Clone, Copy, PartialEq)]
enum Share {
    Methods,
    Functions,
    /// The functions and the description, because the library's own file only loads the part.
    Body,
}

/// Reads the annotation in a part's opening comment, such as `---@methods-of splay.layer`. Without one, programs never see the part.
fn contribution(source: &[u8]) -> Option<(Share, Vec<&str>)> {
    let text = str::from_utf8(source).expect("the libraries are UTF-8");
    text.lines().take_while(|line| line.starts_with("---")).find_map(|line| {
        let mut words = line.split(' ');
        let share = match words.next()? {
            "---@methods-of" => Share::Methods,
            "---@functions-of" => Share::Functions,
            "---@body-of" => Share::Body,
            _ => return None,
        };
        Some((share, words.collect()))
    })
}

/// Renames the variable of the module in the examples.
fn rename(entries: &mut [Entry], from: &str, to: &str) {
    let (from, to) = (format!("{from}."), format!("{to}."));
    for example in entries.iter_mut().flat_map(|entry| &mut entry.about.examples) {
        for line in &mut example.lines {
            *line = line.replace(&from, &to);
        }
    }
}

/// All entries with the name of their module.
pub fn entries(catalogue: &[Named]) -> impl Iterator<Item = (&'static str, &Entry)> {
    catalogue.iter().flat_map(|(name, module)| module.entries.iter().map(|entry| (*name, entry)))
}

/// Whether `name` means this module: its full name, or the name without `splay.`.
pub fn is_called(module: &str, name: &str) -> bool {
    module == name || module.strip_prefix("splay.") == Some(name)
}

/// The usual variable for a module: the last part of its name.
pub fn variable(module: &str) -> &str {
    module.rsplit('.').next().unwrap_or(module)
}

/// An entry's name as programs write it: `events.wait`, `Tcp:receive`, `job.me`.
pub fn full_name(module: &str, entry: &Entry) -> String {
    if module == GLOBALS || entry.class().is_some() {
        entry.name.clone()
    } else {
        format!("{}.{}", variable(module), entry.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_sources_exist() {
        splay_services::init();
        let names: Vec<&str> = sources().iter().map(|(name, _)| *name).collect();
        for name in SHARED_TABLES.iter().flat_map(|(module, other)| [module, other]) {
            assert!(names.contains(name), "{name}");
        }
        for (part, source) in sources() {
            for library in contribution(source).into_iter().flat_map(|(_, libraries)| libraries) {
                assert!(is_part(part) && names.contains(&library), "{part}: {library}");
            }
        }
    }

    #[test]
    fn parts_are_in_their_modules() {
        let catalogue = catalogue();
        let has = |module: &str, name: &str| {
            entries(&catalogue).any(|(have, entry)| have == module && entry.name == name)
        };
        for (module, name) in [
            ("splay.rpcq", "ecall"),
            ("splay.misc", "random_string"),
            ("splay.events", "Lock:unlock"),
            ("splay.log", "new"),
            ("splay.socket", "Udp:settimeout"),
            ("socket.http", "Connection:sendheaders"),
            (GLOBALS, "job.me"),
        ] {
            assert!(has(module, name), "{module} {name}");
        }
        assert!(!has("socket.http", "put"));
    }
}
