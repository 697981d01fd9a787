//! The Lua files that go with a program to other machines.
//!
//! A job is sent before it runs, so it takes along whatever it could load: the modules that it requires by name, and, if it can
//! choose a module while it runs, every layer in its folder, every shipped one, and all that LuaRocks has installed for it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

pub use splay_files::paths::folder_of;
use splay_files::{SizeLimit, code, snapshot, uses};
pub use splay_runtime::requires::module_files;
use splay_runtime::requires::{ROCKS_FOLDER, required};
use walkdir::WalkDir;

use crate::failure::Failure;
use crate::shipped;

/// The library of all layers. It loads the layer below by a name that is a setting.
const LAYER_LIBRARY: &str = "splay.layer";

/// A larger Lua file beside a program is data, and isn't read to find out whether it's a layer.
const MAX_LAYER_BYTES: u64 = 1 << 20;

/// The files of a program by their path within its folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProgramFiles {
    /// Path of the main file in `files`.
    pub app: String,
    pub files: BTreeMap<String, Vec<u8>>,
}

impl ProgramFiles {
    pub fn load(app: &Path) -> Result<ProgramFiles, Failure> {
        ProgramFiles::collect(app, read_program(app)?)
    }

    /// Adds the modules to a main file whose content is known.
    pub fn collect(app: &Path, source: Vec<u8>) -> Result<ProgramFiles, Failure> {
        let folder = folder_of(app);
        let name = app.file_name().map(|name| name.to_string_lossy().into_owned());
        let name = name.ok_or_else(|| Failure::Usage(format!("`{}` is not a file name", app.display())))?;
        let mut to_read = vec![required(&source)];
        let mut files = BTreeMap::from([(name.clone(), source)]);
        let (mut has_layers, mut searched) = (false, BTreeSet::new());
        while let Some(requires) = to_read.pop() {
            let mut modules = requires.names;
            if !has_layers && (requires.has_computed || modules.iter().any(|module| module == LAYER_LIBRARY))
            {
                has_layers = true;
                modules.extend(own_layers(folder));
                modules.extend(installed_modules(folder)?);
                modules.extend(
                    shipped::all()
                        .iter()
                        .map(|application| application.name)
                        .filter(|name| shipped::module(name).is_some())
                        .map(str::to_owned),
                );
            }
            for module in modules {
                let candidates = module_files(&module);
                if candidates.iter().any(|candidate| files.contains_key(candidate))
                    || !searched.insert(module.clone())
                {
                    continue;
                }
                let own = candidates.iter().find(|file| code::exists(&folder.join(file)));
                for missing in candidates.iter().take_while(|file| Some(*file) != own) {
                    uses::note_for_job(&folder.join(missing));
                }
                let path = folder.join(own.unwrap_or(&candidates[0]));
                let bytes = match own {
                    Some(_) => code::load(&path, Some(&module)).map(Some),
                    None => code::load_shipped(&module, shipped::module(&module)),
                };
                if let Some(bytes) = bytes.map_err(|source| Failure::Read { path, source })? {
                    to_read.push(required(&bytes));
                    files.insert(own.unwrap_or(&candidates[0]).clone(), bytes);
                }
            }
        }
        Ok(ProgramFiles { app: name, files })
    }
}

/// The modules in a folder that are layers. Other files stay on the user's machine, because a job can be public.
pub fn own_layers(folder: &Path) -> Vec<String> {
    let name_of_layer = |file: PathBuf| {
        let name = file.file_name()?.to_str()?.strip_suffix(".lua")?;
        let place = snapshot::locate(&file);
        if !place.is_file() {
            return None;
        }
        let modules = required(&SizeLimit::LUA.read(&place).ok()?).names;
        modules.iter().any(|module| module == LAYER_LIBRARY).then(|| name.to_owned())
    };
    let is_small =
        |file: &PathBuf| snapshot::locate(file).metadata().is_ok_and(|file| file.len() <= MAX_LAYER_BYTES);
    snapshot::list_folder(folder).into_iter().flatten().filter(is_small).filter_map(name_of_layer).collect()
}

/// The Lua modules in a project's `lua_modules`.
fn installed_modules(folder: &Path) -> Result<Vec<String>, Failure> {
    let rocks = folder.join(ROCKS_FOLDER);
    let mut modules = Vec::new();
    for file in data_files_below(&rocks)? {
        let path = file.strip_prefix(&rocks).expect("the files are below their folder");
        if let Some(name) = path.to_str().and_then(|path| path.strip_suffix(".lua")) {
            modules.push(name.replace('/', "."));
        }
    }
    Ok(modules)
}

/// Reads the main file of a program, in the version that this process runs.
pub fn read_program(path: &Path) -> Result<Vec<u8>, Failure> {
    code::load(path, None).map_err(|source| Failure::Read { path: path.to_owned(), source })
}

pub fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|source| Failure::Read { path: path.to_owned(), source })
}

/// All files below a folder, in the order of their names. Any other path stands for itself.
pub fn files_below(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in WalkDir::new(path).follow_links(true).sort_by_file_name() {
        match entry {
            Ok(entry) if entry.file_type().is_dir() => {}
            Ok(entry) => files.push(entry.into_path()),
            Err(error) => match error.path() {
                // A link that leads nowhere mustn't hide the other files.
                Some(link) if link.is_symlink() && !link.exists() => files.push(link.to_owned()),
                _ => return Err(Failure::Folder { path: path.to_owned(), source: error.into() }),
            },
        }
    }
    Ok(files)
}

/// Like [`files_below`], for the user's data: all runs of a sweep get the files that a folder had when it was first listed.
pub fn data_files_below(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = match snapshot::list_folder(path) {
        Ok(entries) => entries,
        Err(_) if !path.is_dir() => return Ok(vec![path.to_owned()]),
        Err(source) => return Err(Failure::Folder { path: path.to_owned(), source }),
    };
    let mut files = Vec::new();
    for entry in entries {
        files.extend(data_files_below(&entry)?);
    }
    Ok(files)
}

/// The path of a file in the job's folder.
pub fn path_in_job(path: &Path, folder: &Path) -> Option<String> {
    // The snapshot may have the only copy of the file, so its folders don't have to exist either.
    let absolute = |path: &Path| {
        let path = Path::new(".").join(path);
        path.ancestors().find_map(|base| Some(base.canonicalize().ok()?.join(path.strip_prefix(base).ok()?)))
    };
    let within =
        absolute(path).and_then(|path| path.strip_prefix(absolute(folder)?).ok().map(Path::to_owned));
    let path = match within {
        Some(path) => path,
        None if path.is_absolute() || path.components().any(|part| part == Component::ParentDir) => {
            PathBuf::from(path.file_name()?)
        }
        None => path.to_owned(),
    };
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let parts: Option<Vec<&str>> = parts.map(|part| part.as_os_str().to_str()).collect();
    parts.map(|parts| parts.join("/"))
}

/// Reads one of the user's data files, in the version that the command's runs get.
pub fn read_data(path: &Path) -> Result<Vec<u8>, Failure> {
    snapshot::read_data(path, SizeLimit::JOB_FILE)
        .map_err(|source| Failure::Read { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_link_is_listed_with_the_other_files() {
        let folder = tempfile::tempdir().unwrap();
        let [link, file] = ["a", "b"].map(|name| folder.path().join(name));
        std::os::unix::fs::symlink("nowhere", &link).unwrap();
        std::fs::write(&file, "").unwrap();
        assert_eq!(files_below(folder.path()).unwrap(), [link, file]);
    }

    #[test]
    fn modules_belong_to_the_program() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("app.lua", "require 'splay.base' require 'lib.ring'");
        write("lib/ring.lua", "require 'lib.deep'");
        write("lib/deep/init.lua", "require 'lib.ring'");
        let app = folder.path().join("app.lua");
        let program = ProgramFiles::load(&app).unwrap();
        assert_eq!(program.app, "app.lua");
        assert_eq!(
            program.files.keys().collect::<Vec<_>>(),
            ["app.lua", "lib/deep/init.lua", "lib/ring.lua"]
        );

        write("flood.lua", "require 'splay.layer'");
        write("notes.lua", "return 'private'");
        assert_eq!(ProgramFiles::load(&app).unwrap(), program);
        write("app.lua", "require(arg[1])");
        let files = ProgramFiles::load(&app).unwrap().files;
        assert!(files.contains_key("flood.lua") && files.contains_key("cyclon.lua"));
        assert!(!files.contains_key("notes.lua"));
    }
}
