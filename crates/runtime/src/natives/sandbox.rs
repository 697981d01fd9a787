//! The native part of the sandbox: the program's own modules, its native libraries, its files.
//! `splay.boot.sandbox` (Lua) trims the globals, and [`super::socket`] has the limits of sockets.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use md5::{Digest as _, Md5};
use splay_files::code;

use crate::host::{FileNote, InstanceConfig, InstanceMode, SandboxConfig};
use crate::native;
use crate::program::Program;
use crate::requires::module_files;
use crate::vm::{
    Ctx, FileAccess, LuaType, NativeError, NativeModule, Return, Stack, is_library, is_offered, load_source,
    push_library, search_shipped, suggest_library,
};

use super::function_table;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.sandbox_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"permits", permits),
                (c"refuse", refuse),
                (c"own", own),
                (c"shipped", search_shipped),
                (c"native", native_library),
                (c"chunk", chunk),
                (c"settings", settings),
                (c"dump", function_source::dump),
            ],
        );
    },
};

pub mod disk_usage;
mod function_source;

use disk_usage::DiskUsage;

/// Native modules that programs of the original SPLAY could require; they contain pure functions.
const PERMITTED_NATIVE_MODULES: &[&str] = &["splay.data_bits_core", "splay.misc_core"];

/// Functions that a sandboxed program lacks: the name in Lua's message, and the full name.
const DENIED_FUNCTIONS: &[(&str, &str)] = &[
    ("loadfile", "loadfile"),
    ("dofile", "dofile"),
    ("newproxy", "newproxy"),
    ("execute", "os.execute"),
    ("getenv", "os.getenv"),
    ("setlocale", "os.setlocale"),
    ("popen", "io.popen"),
    ("loadlib", "package.loadlib"),
    ("debug", "debug.debug"),
    ("getinfo", "debug.getinfo"),
    ("getlocal", "debug.getlocal"),
    ("setlocal", "debug.setlocal"),
    ("getupvalue", "debug.getupvalue"),
    ("setupvalue", "debug.setupvalue"),
    ("getmetatable", "debug.getmetatable"),
    ("setmetatable", "debug.setmetatable"),
    ("getregistry", "debug.getregistry"),
    ("sethook", "debug.sethook"),
    ("gethook", "debug.gethook"),
    ("getfenv", "debug.getfenv"),
    ("setfenv", "debug.setfenv"),
];

/// The program, and the folder of its own modules.
#[derive(Default)]
struct OwnModules {
    directory: OnceCell<PathBuf>,
    program: OnceCell<Arc<Program>>,
}

/// Name, in the instance's folder, of the list of its files under `results/`, a hash and a name in each line.
/// No file of the program can have this name: theirs begin with `pfs_`.
pub const RESULTS_INDEX: &str = "results_index";

/// A longer name is not that of a result.
const MAX_RESULT_NAME_BYTES: usize = 255;

/// Lines in the index, each once.
#[derive(Default)]
struct ResultNames(RefCell<BTreeSet<String>>);

/// A name that is too long or no plain text gets a backslash. The controller then tells the user that the file is missing.
fn result_index_line(path: &[u8]) -> String {
    let name = path.strip_prefix(b"results/").unwrap_or(path);
    let shown = match std::str::from_utf8(name) {
        _ if name.len() > MAX_RESULT_NAME_BYTES => {
            format!("{}\\...", name[..MAX_RESULT_NAME_BYTES].escape_ascii())
        }
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => name.escape_ascii().to_string(),
    };
    format!("{} {shown}\n", hex::encode(Md5::digest(path)))
}

/// Prepares a sandboxed instance; does nothing for the others.
pub(super) fn install(cx: &Ctx, config: &InstanceConfig) {
    if let InstanceMode::Sandboxed(_) = cx.mode() {
        let own = cx.extension::<OwnModules>();
        let _ = own.program.set(config.program.clone());
        if let Some(directory) = &config.program.directory {
            let _ = own.directory.set(directory.clone());
        }
    }
}

/// Name of the function that the sandbox lacks, if that is the reason for the error `message`.
pub(crate) fn denied_by(message: &str) -> Option<&'static str> {
    let rest = message.split_once("attempt to call ")?.1;
    let (kind, rest) = rest.split_once(" '")?;
    let name = rest.strip_suffix("' (a nil value)")?;
    let full = DENIED_FUNCTIONS.iter().find(|(short, _)| *short == name)?.1;
    let is_global = !full.contains('.');
    (kind == if is_global { "global" } else { "field" }).then_some(full)
}

fn is_module_name(name: &str) -> bool {
    name.split('.').all(|word| {
        !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
    })
}

/// Says how to give the sandbox a module that `require` finds outside it. Empty if there is no way.
fn remedy(name: &str) -> String {
    let dotted = name.replace('/', ".");
    let is_internal =
        is_library(name.as_bytes()) || matches!(name.split('.').next(), Some("ffi" | "jit" | "splay"));
    if is_internal || !is_module_name(&dotted) {
        String::new()
    } else if dotted != name {
        format!("; write its name with dots: {dotted}")
    } else {
        format!("; if it's a Lua library, copy {}.lua to the program's folder", name.replace('.', "/"))
    }
}

/// File of one of the program's own modules. Names are words with dots between, so none leads out of the folder.
fn own_file(directory: &Path, name: &str) -> Option<PathBuf> {
    if !is_module_name(name) {
        return None;
    }
    module_files(name).map(PathBuf::from).into_iter().find(|file| code::exists(&directory.join(file)))
}

/// The folder of a sandboxed program, and the file in it that contains one of its own modules.
pub fn find_own_module(cx: &Ctx, name: &str) -> Option<(PathBuf, PathBuf)> {
    let directory = cx.extension::<OwnModules>().directory.get()?.to_path_buf();
    let file = own_file(&directory, name)?;
    Some((directory, file))
}

/// Loads one of the program's own modules; messages name the file without the host's folders.
fn load_own(stack: Stack, directory: &Path, file: &Path, module: &str) -> Result<(), String> {
    let source = code::load(&directory.join(file), Some(module))
        .map_err(|error| format!("cannot open {}: {error}", file.display()))?;
    load_source(stack, &format!("@{}", file.display()), &source)
}

fn sandbox(cx: &Ctx) -> Result<&SandboxConfig, NativeError> {
    match cx.mode() {
        InstanceMode::Sandboxed(sandbox) => Ok(sandbox),
        _ => Err("there is no sandbox".into()),
    }
}

fn note_file(cx: &Ctx, note: FileNote, name: &[u8]) -> Result<(), NativeError> {
    if let Some(notes) = &sandbox(cx)?.file_notes {
        notes.add(note, name);
    }
    Ok(())
}

/// Pushes an array of the hashes in the names `pfs_<hash>` of a folder's files.
fn push_hashes(stack: Stack, directory: &Path) {
    stack.new_table(0, 0);
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    // The order of a folder differs between file systems, and a simulation has to repeat itself.
    let mut entries: Vec<_> = entries.flatten().collect();
    entries.sort_by_cached_key(std::fs::DirEntry::file_name);
    let mut count = 0;
    for entry in entries {
        let is_file = entry.file_type().is_ok_and(|kind| kind.is_file());
        if let Some(hash) = entry.file_name().to_string_lossy().strip_prefix("pfs_")
            && is_file
            && hash.len() == 32
            && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
        {
            count += 1;
            stack.push_str(hash);
            stack.raw_set_index(-2, count);
        }
    }
}

native! {
    /// `permits(name) -> boolean`: the program may have that library.
    fn permits(cx, stack) {
        let name = stack.check_bytes(1)?;
        let name = std::str::from_utf8(&name).unwrap_or_default();
        let embedded = is_library(name.as_bytes()) && is_offered(name, true) && !crate::vm::is_replaced(cx, name.as_bytes());
        stack.push_bool(embedded || PERMITTED_NATIVE_MODULES.contains(&name));
        Ok(Return::Values(1))
    }

    /// `refuse(name) -> name` of a similar library; or nil and a remedy.
    /// It raises Lua's error instead if the program tests for an
    /// optional module: `pcall` has called `require`, or the function that calls `require`.
    fn refuse(cx, stack) {
        note_file(cx, FileNote::MissingModule, &stack.check_bytes(1)?)?;
        if stack.is_protecting(2) || stack.is_protecting(3) {
            stack.push_str(&format!("module '{}' not found: not permitted in the sandbox", stack.text(1).unwrap_or_default()));
            return Err(NativeError::OnStack);
        }
        let meant = stack.text(1).and_then(|name| suggest_library(&name));
        let Some(meant) = meant.filter(|name| is_offered(name, true)) else {
            stack.push_nil();
            stack.push_str(&remedy(&stack.text(1).unwrap_or_default()));
            return Ok(Return::Values(2));
        };
        stack.push_str(&meant);
        Ok(Return::Values(1))
    }

    /// `own(name) -> chunk`, nil if the program has no such module, or nil and an error.
    fn own(cx, stack) {
        let name = stack.check_bytes(1)?;
        let found = std::str::from_utf8(&name).ok().and_then(|name| find_own_module(cx, name));
        let Some((directory, file)) = found else { return Ok(Return::Values(0)) };
        if let Err(message) = load_own(stack, &directory, &file, &String::from_utf8_lossy(&name)) {
            stack.push_nil();
            stack.push_str(&message);
            return Ok(Return::Values(2));
        }
        Ok(Return::Values(1))
    }

    /// `native(name) -> function`, nil if the job has no such library, or nil and an error.
    fn native_library(cx, stack) {
        let name = stack.check_bytes(1)?;
        let libraries = &sandbox(cx)?.native;
        let found = libraries.iter().find(|library| library.name.as_bytes() == &*name);
        let Some(library) = found else { return Ok(Return::Values(0)) };
        match super::native_library::open(cx, library) {
            Ok(opener) => {
                stack.push_native(opener);
                Ok(Return::Values(1))
            }
            Err(message) => {
                stack.push_nil();
                stack.push_str(&message);
                Ok(Return::Values(2))
            }
        }
    }

    /// `chunk(name) -> function`: an embedded library, not yet run.
    fn chunk(cx, stack) {
        if push_library(stack, &stack.check_bytes(1)?)? { Ok(Return::Values(1)) } else { Err("no such library".into()) }
    }

    /// `limit(name, reached)`: a limit of files has refused something.
    fn limit(cx, stack) {
        let sandbox = sandbox(cx)?;
        let reached = stack.check_number(2)? as u64;
        let (limit, allowed) = match &*stack.check_bytes(1)? {
            b"max_size" => ("max_disk_bytes", sandbox.max_disk_bytes),
            b"max_files" => ("max_files", sandbox.max_files.into()),
            b"max_file_descriptors" => ("max_file_descriptors", sandbox.max_file_descriptors.into()),
            _ => return Err("no such limit".into()),
        };
        cx.limit_met(limit, allowed, reached);
        Ok(Return::Values(0))
    }

    /// `stores(files, bytes, descriptors) -> files, bytes, descriptors, is_short`: takes the program's use of the file
    /// limits. Returns the use of native modules, such as object stores, and whether the machine lacks room for the job.
    fn stores(cx, stack) {
        let disk = DiskUsage::of(cx);
        let amount = |index| stack.check_number(index).map(|number| number.max(0.0) as u64);
        let (files, bytes, open) = (amount(1)?, amount(2)?, amount(3)?);
        disk.io.set((bytes, files.min(u32::MAX.into()) as u32, open.min(u32::MAX.into()) as u32));
        let (bytes, files, open) = disk.native();
        stack.push_number(f64::from(files));
        stack.push_number(bytes as f64);
        stack.push_number(f64::from(open));
        stack.push_bool(!disk.count_for_job(0));
        Ok(Return::Values(4))
    }

    /// `no_room()`: a write was refused because the machine lacks room for the job.
    fn no_room(_cx, _stack) {
        splay_drivers::system::refused_writes::note_share_used_up();
        Ok(Return::Values(0))
    }

    /// `result(name)`: the program has created a file under `results/`. Its name, which the folder does not
    /// show, goes to the index that the host reads after the instance has ended.
    fn result(cx, stack) {
        let sandbox = sandbox(cx)?;
        let line = result_index_line(&stack.check_bytes(1)?);
        let names = cx.extension::<ResultNames>();
        let mut names = names.0.borrow_mut();
        if names.len() < sandbox.max_files as usize && names.insert(line.clone()) {
            let folder = sandbox.index_directory.as_ref().unwrap_or(&sandbox.directory);
            let open = |()| std::fs::File::options().create(true).append(true).open(folder.join(RESULTS_INDEX));
            let file = std::fs::create_dir_all(folder).and_then(open);
            if let Err(error) = file.and_then(|mut file| std::io::Write::write_all(&mut file, line.as_bytes())) {
                tracing::warn!(%error, "a result's name is not kept");
            }
        }
        Ok(Return::Values(0))
    }

    /// `missing(name)`: the program has tried to read a file that doesn't exist.
    fn missing(cx, stack) {
        note_file(cx, FileNote::MissingFile, &stack.check_bytes(1)?)?;
        Ok(Return::Values(0))
    }

    /// `written(name)`: the program has a file of its own outside of `results/`.
    fn written(cx, stack) {
        let name = stack.check_bytes(1)?;
        let path = sandbox(cx)?.directory.join(format!("pfs_{}", hex::encode(Md5::digest(&*name))));
        note_file(cx, FileNote::Written(path), &name)?;
        Ok(Return::Values(0))
    }

    /// `fault(access) -> nil`, or a reason and a code: `access` is "read", "write" or "grow".
    fn fault(cx, stack) {
        let access = match &*stack.check_bytes(1)? {
            b"read" => FileAccess::Read,
            b"write" => FileAccess::Write,
            _ => FileAccess::Grow,
        };
        let Some(error) = cx.disk_fault(access) else { return Ok(Return::Values(0)) };
        stack.push_str(&super::socket::text(&error));
        stack.push_int(i64::from(error.raw_os_error().unwrap_or_default()));
        Ok(Return::Values(2))
    }

    /// `sent(name) -> name, path` of a file that the program was given: its usual spelling, and the real file.
    /// Otherwise nil, and the name of one with the same last part.
    fn sent(cx, stack) {
        let name = stack.check_bytes(1)?;
        let name = std::str::from_utf8(&name).unwrap_or_default();
        let files = &sandbox(cx)?.sent;
        if let Some((name, path)) = files.find(name) {
            stack.push_str(&name);
            stack.push_bytes(path.as_os_str().as_encoded_bytes());
            return Ok(Return::Values(2));
        }
        stack.push_nil();
        match files.similar(name) {
            Some(similar) => stack.push_str(similar),
            None => stack.push_nil(),
        }
        Ok(Return::Values(2))
    }

    /// `alias(name, hash)`: tells a simulated disk the name of a file, which the folder does not show.
    fn alias(cx, stack) {
        if let (Some(disk), Some(name), Some(hash)) = (cx.disk(), stack.text(1), stack.text(2)) {
            disk.set_alias(format!("pfs_{hash}").into(), name.into());
        }
        Ok(Return::Values(0))
    }

    /// `settings() -> table` for `restricted_io.init`. The folder already exists.
    fn settings(cx, stack) {
        let sandbox = sandbox(cx)?;
        let directory = sandbox.directory.to_str().ok_or("the folder's name is not UTF-8")?;
        std::fs::create_dir_all(&sandbox.directory).map_err(|error| format!("{directory}: {error}"))?;
        stack.new_table(0, 10);
        stack.push_native(stores);
        stack.set_field(-2, c"stores");
        stack.push_native(no_room);
        stack.set_field(-2, c"no_room");
        stack.push_native(limit);
        stack.set_field(-2, c"limit");
        stack.push_native(result);
        stack.set_field(-2, c"result");
        stack.push_native(fault);
        stack.set_field(-2, c"fault");
        if cx.disk().is_some() {
            stack.push_native(alias);
            stack.set_field(-2, c"alias");
        }
        if sandbox.file_notes.is_some() {
            stack.push_native(missing);
            stack.set_field(-2, c"missing");
            stack.push_native(written);
            stack.set_field(-2, c"written");
        }
        if !sandbox.sent.is_empty() {
            stack.push_native(sent);
            stack.set_field(-2, c"sent");
        }
        stack.push_str(directory);
        stack.set_field(-2, c"directory");
        push_hashes(stack, &sandbox.directory);
        debug_assert_eq!(stack.kind(-1), LuaType::Table);
        stack.set_field(-2, c"hashes");
        for (key, limit) in [
            (c"max_size", sandbox.max_disk_bytes),
            (c"max_files", sandbox.max_files.into()),
            (c"max_file_descriptors", sandbox.max_file_descriptors.into()),
        ] {
            stack.push_number(limit as f64);
            stack.set_field(-2, key);
        }
        Ok(Return::Values(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_modules_stay_in_their_folder() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lualib/splay");
        for name in ["", ".", "..", "../json", "a..b", "/etc/passwd", "meta/globals", ".log", "log.", "log\0"]
        {
            assert_eq!(own_file(&folder, name), None, "{name:?}");
        }
        assert_eq!(own_file(&folder, "log").unwrap(), Path::new("log.lua"));
        assert_eq!(own_file(&folder.join(".."), "splay.log").unwrap(), Path::new("splay/log.lua"));
    }

    #[test]
    fn denied_names() {
        assert_eq!(denied_by("app:1: attempt to call field 'execute' (a nil value)"), Some("os.execute"));
        assert_eq!(denied_by("app:1: attempt to call global 'dofile' (a nil value)"), Some("dofile"));
        assert_eq!(denied_by("app:1: attempt to call method 'load' (a nil value)"), None);
        assert_eq!(denied_by("app:1: attempt to call global 'foo' (a nil value)"), None);
        assert_eq!(denied_by("boom"), None);
    }
}
