//! `splay new`: writes an application from a template, with a test and settings for editors.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use splay_common::failure::Failure;
use splay_common::shell::shell_line;
use splay_runtime::registry::sources;

use crate::command::doc::write_stubs;

const EXAMPLES: &str = "\
Examples:
  splay new ring                    create ring.lua and ring_test.lua in this folder
  splay run ring.lua -n 5           run the application
  splay test ring_test.lua          run its test
  splay new apps/rumor -t gossip    create a gossip protocol in the `apps` folder

Existing files, including .luarc.json and .luacheckrc, are never overwritten. Library stubs for a Lua
language server are written to .splay/stubs; run `splay doc --stubs .splay/stubs` to update them.

Exit status: 0 success, 2 usage error or invalid name, 6 a file already exists or can't be written.";

/// Settings of the Lua language server. Their paths are relative, so that they hold on every machine.
/// Instances call global functions of each other, hence the disabled warning.
const EDITOR_SETTINGS: &str = r#"{
  "runtime.version": "LuaJIT",
  "workspace.library": [".splay/stubs"],
  "workspace.checkThirdParty": false,
  "diagnostics.disable": ["lowercase-global"]
}
"#;

const LUACHECK_SETTINGS: &str = r#"std = "luajit"
exclude_files = { ".splay", "lua_modules", "runs" }

-- SPLAY defines these. A program may set `view`, and a test may set `job`.
globals = { "job", "view" }
read_globals = {
  "coxpcall", "crypto", "events", "json", "log", "misc", "socket", "splay", "io.sync",
}

-- Remote calls find global functions by name, so these can look unused (131).
allow_defined_top = true
ignore = { "131" }
"#;

/// Folder of the stubs that the settings name.
const STUBS_FOLDER: &str = ".splay/stubs";

/// Create an application and its test from a template.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct NewArgs {
    /// Name of the application, optionally including a folder.
    #[arg(value_name = "NAME")]
    name: PathBuf,
    /// Start from this template.
    #[arg(short, long, value_enum, default_value_t = Template::Hello, value_name = "TEMPLATE")]
    template: Template,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Template {
    /// Threads that print and sleep.
    Hello,
    /// Instances that call each other's functions.
    Rpc,
    /// A rumor that spreads through one-way messages.
    Gossip,
    /// A replicated distributed hash table.
    Dht,
    /// Agreement on a single value (Paxos).
    Consensus,
}

impl Template {
    /// The module's name in the template, and the sources of application and test.
    fn sources(self) -> (&'static str, &'static str, &'static str) {
        macro_rules! template {
            ($name:literal) => {
                (
                    $name,
                    include_str!(concat!("../../templates/", $name, ".lua")),
                    include_str!(concat!("../../templates/", $name, "_test.lua")),
                )
            };
        }
        match self {
            Template::Hello => template!("hello"),
            Template::Rpc => template!("rpc"),
            Template::Gossip => template!("gossip"),
            Template::Dht => template!("dht"),
            Template::Consensus => template!("consensus"),
        }
    }
}

pub fn execute(args: NewArgs) -> Result<ExitCode, Failure> {
    let name = module_name(&args.name)?;
    let folder = args.name.parent().unwrap_or(Path::new(""));
    let (from, app, test) = args.template.sources();
    let app_path = folder.join(format!("{name}.lua"));
    let test_path = folder.join(format!("{name}_test.lua"));
    // Check both files before writing either.
    for path in [&app_path, &test_path] {
        if path.symlink_metadata().is_ok() {
            return Err(Failure::Write { path: path.clone(), source: exists() });
        }
    }
    if !folder.as_os_str().is_empty() {
        fs::create_dir_all(folder).map_err(|source| Failure::Write { path: folder.to_owned(), source })?;
    }
    write_new(&app_path, &renamed(app, from, &name))?;
    write_new(&test_path, &renamed(test, from, &name))?;
    for (name, text) in [(".luarc.json", EDITOR_SETTINGS), (".luacheckrc", LUACHECK_SETTINGS)] {
        let settings = folder.join(name);
        if settings.symlink_metadata().is_err() {
            write_new(&settings, text)?;
        }
    }
    write_stubs(&folder.join(STUBS_FOLDER))?;
    let command = |words: &[&str], path: &Path| {
        let mut words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
        words.insert(2, path.to_string_lossy().into_owned());
        shell_line(&words)
    };
    let text = format!(
        "written: {}, {}\nrun it:   {}\ntest it:  {}\ncheck it: {}\n",
        app_path.display(),
        test_path.display(),
        command(&["splay", "run", "-n", "5"], &app_path),
        command(&["splay", "test"], &test_path),
        command(&["splay", "check"], &app_path),
    );
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

/// The name of the application for `require`.
fn module_name(path: &Path) -> Result<String, Failure> {
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let name = name.strip_suffix(".lua").unwrap_or(&name);
    let reason = if !name.starts_with(|c: char| c.is_ascii_alphabetic())
        || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
    {
        "a name must start with a letter and contain only letters, digits, - and _"
    } else if name.ends_with("_test") {
        "files named *_test.lua are tests"
    } else if LUA_LIBRARIES.contains(&name) || sources().iter().any(|(library, _)| *library == name) {
        "a library has this name, and `require` would find that one"
    } else {
        return Ok(name.to_owned());
    };
    Err(Failure::Usage(format!("cannot name an application `{name}`: {reason}")))
}

/// Module names that LuaJIT itself uses.
const LUA_LIBRARIES: [&str; 12] =
    ["bit", "coroutine", "debug", "ffi", "io", "jit", "math", "os", "package", "splay", "string", "table"];

/// Renames a template: in the names of its files, and in the `require` of its test.
fn renamed(source: &str, from: &str, name: &str) -> String {
    source
        .replace(&format!("{from}.lua"), &format!("{name}.lua"))
        .replace(&format!("{from}_test.lua"), &format!("{name}_test.lua"))
        .replace(&format!("require \"{from}\""), &format!("require \"{name}\""))
}

/// Writes a file that must not exist yet.
pub(super) fn write_new(path: &Path, text: &str) -> Result<(), Failure> {
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(path)
        .map_err(|error| if error.kind() == io::ErrorKind::AlreadyExists { exists() } else { error })
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|source| Failure::Write { path: path.to_owned(), source })
}

fn exists() -> io::Error {
    io::Error::new(
        io::ErrorKind::AlreadyExists,
        "it already exists; move it away, or choose another name or folder",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_cannot_be_required_are_refused() {
        splay_services::init();
        for name in ["", "..", "1st", "a b", "a.b", "json", "string", "x_test"] {
            assert!(module_name(Path::new(name)).is_err(), "{name}");
        }
        assert_eq!(module_name(Path::new("apps/my-ring_2.lua")).unwrap(), "my-ring_2");
    }

    #[test]
    fn nothing_of_a_template_keeps_its_name() {
        for template in Template::value_variants() {
            let (from, app, test) = template.sources();
            for source in [app, test] {
                let text = renamed(source, from, "fresh");
                assert!(!text.contains(&format!("{from}.lua")), "{text}");
                assert!(!text.contains(&format!("{from}_test")), "{text}");
                assert!(text.contains("fresh_test.lua"), "{text}");
            }
            assert!(renamed(test, from, "fresh").contains("require \"fresh\""), "{template:?}");
        }
    }

    #[test]
    fn editor_settings_are_json() {
        let settings: serde_json::Value = serde_json::from_str(EDITOR_SETTINGS).unwrap();
        assert_eq!(settings["workspace.library"][0], STUBS_FOLDER);
    }
}
