//! Asks a live instance for the globals and the members of modules that the runtime offers. No code of the
//! program runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::seed::Seed;
use splay_runtime::host::{InstanceConfig, InstanceMode, OutputStream};
use splay_runtime::program::Program;
use splay_runtime::registry::{native_modules, sources};
use splay_runtime::requires::module_files;
use splay_runtime::standalone::ProgramOutput;
use splay_services::Scripts;
use splay_simulator::simulate_program;

use crate::names::Module;

/// Questions to the runtime.
#[derive(Debug, Default)]
pub struct RuntimeQuery {
    /// The kind of the file, if it is no application.
    pub scripts: Option<&'static Scripts>,
    /// Required modules of the libraries.
    pub libraries: BTreeSet<String>,
    /// Other required modules: whether `require` would find a file.
    pub others: BTreeSet<String>,
    /// Members of modules that the program uses.
    pub members: BTreeSet<(Module, String)>,
    /// Folder of the program's own modules.
    pub folder: Option<PathBuf>,
}

impl RuntimeQuery {
    /// Adds the questions of another file that the same kind of instance runs.
    pub fn add(&mut self, other: RuntimeQuery) {
        self.others.extend(other.others);
        self.members.extend(other.members);
    }
}

/// The answers.
#[derive(Debug, Default)]
pub struct RuntimeNames {
    /// The kind of the file, if it is no application.
    pub scripts: Option<&'static Scripts>,
    /// Globals after the required libraries are loaded.
    pub globals: BTreeSet<String>,
    /// Modules that `require` would not find.
    pub missing: BTreeSet<String>,
    /// Members that do not exist in an existing module.
    pub absent: BTreeSet<(Module, String)>,
    /// All members of the modules in question.
    pub members: BTreeMap<Module, BTreeSet<String>>,
}

/// Globals that an instance of a job has in addition.
const MAY_BE: [&str; 2] = ["job", "arg"];

const PROBE: &str = r#"
local out, path, cpath = print, package.path, package.cpath
local require, pcall, type, next = require, pcall, type, next
local scope = _G
local function find(name)
  return package.searchpath(name, path) or package.searchpath(name, cpath)
    or require("splay.base_core").shipped(name)
end
local function library(name) pcall(require, name) end
local function other(name)
  if not package.loaded[name] and not package.preload[name] and not find(name) then
    out("missing", name)
  end
end
local function keys(kind, name, t, seen)
  if seen[t] then return end
  seen[t] = true
  for key in next, t do
    if type(key) == "string" then out("key", kind, name, key) end
  end
  local meta = debug.getmetatable(t)
  if meta and type(meta.__index) == "table" then keys(kind, name, meta.__index, seen) end
end
local function member(kind, name, field)
  local ok, t
  if kind == "required" then ok, t = pcall(require, name) else ok, t = true, scope[name] end
  if not ok or type(t) ~= "table" then return end
  local found, value = pcall(function() return t[field] end)
  if found and value == nil then out("absent", kind, name, field) end
  keys(kind, name, t, {})
end
local function globals()
  for key in next, scope do
    if type(key) == "string" then out("global", key) end
  end
end
-- Replaces the globals by those of a script: a name, or a name and a field, a line.
local function script(names)
  scope = {}
  for name, field in names:gmatch("([^ \n]+) ?([^\n]*)") do
    if field == "" then
      scope[name] = scope[name] or true
    else
      if type(scope[name]) ~= "table" then scope[name] = {} end
      scope[name][field] = true
    end
  end
end
"#;

/// Modules of LuaJIT itself.
pub const LUA_MODULES: [&str; 12] =
    ["string", "table", "math", "os", "io", "coroutine", "debug", "package", "bit", "jit", "ffi", "_G"];

/// Whether `require` of this name loads a library of the runtime.
pub fn is_library(name: &str) -> bool {
    library_names().any(|library| library == name)
}

/// Precedes the name of a user's module that replaces a library, so that no lint takes it for that library.
pub const OWN_MODULE: &str = "own:";

/// Whether another file beside `file` has the name of this library.
pub fn hides_library(file: &Path, name: &str) -> bool {
    let is_other_file = |path: &String| !file.ends_with(path) && file.with_file_name(path).is_file();
    sources().iter().any(|(library, _)| *library == name) && module_files(name).iter().any(is_other_file)
}

/// Names of all modules that the runtime itself can load.
pub fn library_names() -> impl Iterator<Item = &'static str> {
    let native = native_modules().iter().map(|module| module.name);
    sources().iter().map(|(name, _)| *name).chain(native).chain(LUA_MODULES)
}

pub fn query_runtime(query: &RuntimeQuery) -> Result<RuntimeNames, Failure> {
    let mut source = PROBE.to_owned();
    let quoted = |text: &str| format!("{text:?}");
    let mut line = |function: &str, words: &[&str]| {
        let words: Vec<String> = words.iter().map(|word| quoted(word)).collect();
        writeln!(source, "{function}({})", words.join(", ")).expect("to a string");
    };
    let plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ');
    query.libraries.iter().for_each(|name| line("library", &[name]));
    query
        .others
        .iter()
        .filter(|name| plain(name) && !name.starts_with(OWN_MODULE))
        .for_each(|name| line("other", &[name]));
    if let Some(scripts) = query.scripts {
        line("script", &[&(scripts.globals)()?]);
    }
    line("globals", &[]);
    for (module, field) in query.members.iter().filter(|(_, field)| plain(field)) {
        match module {
            // Files of the program itself are not executed.
            Module::Required(name) if is_library(name) => line("member", &["required", name, field]),
            Module::Required(_) => {}
            Module::Global(name) => line("member", &["global", name, field]),
        }
    }
    let program = Program::from_source("(question)", source.as_bytes(), query.folder.clone())?;
    let config = InstanceConfig {
        program: Arc::new(program),
        arguments: Vec::new(),
        job: None,
        mode: InstanceMode::Hosted,
        jit: false,
        compact: false,
        seed: Some(0),
        max_memory_bytes: None,
    };
    let mut runtime = RuntimeNames { scripts: query.scripts, ..RuntimeNames::default() };
    let mut read_line = |_: OutputStream, line: &[u8]| runtime.read_line(&String::from_utf8_lossy(line));
    let output = ProgramOutput { line: &mut read_line, thread_died: &mut |_| {} };
    simulate_program(config, Seed::new(0), Duration::from_secs(60), output).map_err(Failure::Worker)?;
    // Without an answer, every global would seem to be undefined.
    if runtime.globals.is_empty() {
        return Err(Failure::system("load the libraries")(std::io::ErrorKind::OutOfMemory));
    }
    if query.scripts.is_none() {
        runtime.globals.extend(MAY_BE.map(str::to_owned));
    }
    Ok(runtime)
}

impl RuntimeNames {
    fn read_line(&mut self, line: &str) {
        let module = |kind: &str, name: &str| match kind {
            "required" => Module::Required(name.to_owned()),
            _ => Module::Global(name.to_owned()),
        };
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["global", name] => {
                self.globals.insert(name.to_owned());
            }
            ["missing", name] => {
                self.missing.insert(name.to_owned());
            }
            ["absent", kind, name, field] => {
                self.absent.insert((module(kind, name), field.to_owned()));
            }
            ["key", kind, name, field] => {
                self.members.entry(module(kind, name)).or_default().insert(field.to_owned());
            }
            _ => {}
        }
    }
}
