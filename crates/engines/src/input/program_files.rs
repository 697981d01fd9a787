//! The files that make a program: its own, and the modules that it requires from its folder or from the shipped ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use splay_runtime::requires::{chooses_layer, defines_layer, required};

use crate::failure::Failure;
use crate::shipped;

/// The files of a program by their path within its folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProgramFiles {
    /// Path of the main file in `files`.
    pub app: String,
    pub files: BTreeMap<String, Vec<u8>>,
}

impl ProgramFiles {
    pub fn load(app: &Path) -> Result<ProgramFiles, Failure> {
        ProgramFiles::collect(app, read_file(app)?)
    }

    /// Adds the modules to a main file whose content is known.
    pub fn collect(app: &Path, source: Vec<u8>) -> Result<ProgramFiles, Failure> {
        let folder = app.parent().unwrap_or(Path::new(""));
        let name = app.file_name().map(|name| name.to_string_lossy().into_owned());
        let name = name.ok_or_else(|| Failure::Usage(format!("`{}` names no file", app.display())))?;
        let mut files: BTreeMap<String, Vec<u8>> = BTreeMap::new();
        let mut to_read = vec![source.clone()];
        files.insert(name.clone(), source);
        let mut has_layers = false;
        while let Some(text) = to_read.pop() {
            let mut modules = required(&text);
            // A protocol runs its demonstration only as the program.
            let is_unused =
                |module: &str| module.strip_suffix(".demo").is_some_and(|of| defines_layer(&text, of));
            modules.retain(|module| text == files[&name] || !is_unused(module));
            if !has_layers && chooses_layer(&text) {
                has_layers = true;
                modules.extend(layers(folder));
            }
            for module in modules {
                let path = module.replace('.', "/");
                let candidates = [format!("{path}.lua"), format!("{path}/init.lua")];
                if candidates.iter().any(|candidate| files.contains_key(candidate)) {
                    continue;
                }
                let (file, bytes) = match candidates.iter().find(|file| folder.join(file).is_file()) {
                    Some(file) => (file, Some(read_file(&folder.join(file))?)),
                    None => (&candidates[0], shipped::module(&module).map(<[u8]>::to_vec)),
                };
                to_read.extend(bytes.clone());
                files.extend(bytes.map(|bytes| (file.clone(), bytes)));
            }
        }
        Ok(ProgramFiles { app: name, files })
    }

    /// The lines that `sha256sum` prints for the files in a folder.
    pub(crate) fn checksums(&self, folder: &str) -> String {
        let line = |(path, bytes): (&String, &Vec<u8>)| {
            format!("{}  {folder}{path}\n", hex::encode(Sha256::digest(bytes)))
        };
        self.files.iter().map(line).collect()
    }

    /// One hash for the whole program.
    pub fn hash(&self) -> String {
        hex::encode(Sha256::digest(self.checksums("")))
    }
}

/// The modules that a program can choose as a layer while it runs: those in its folder, and the shipped ones.
fn layers(folder: &Path) -> Vec<String> {
    let name_of_layer = |file: PathBuf| {
        let name = file.file_name()?.to_str()?.strip_suffix(".lua").filter(|_| file.is_file())?;
        let is_layer = required(&std::fs::read(&file).ok()?).iter().any(|module| module == "splay.layer");
        is_layer.then(|| name.to_owned())
    };
    let entries = std::fs::read_dir(folder.join(".")).into_iter().flatten().flatten();
    let protocols = shipped::all()
        .iter()
        .map(|application| application.name)
        .filter(|name| shipped::module(name).is_some());
    entries.filter_map(|entry| name_of_layer(entry.path())).chain(protocols.map(str::to_owned)).collect()
}

pub fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|source| Failure::Read { path: path.to_owned(), source })
}

/// All files below a folder, in the order of their names. Any other path stands for itself.
pub fn files_below(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = std::fs::read_dir(path).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
    let mut files = Vec::new();
    for entry in entries.map_err(|source| Failure::Folder { path: path.to_owned(), source })? {
        files.extend(files_below(&entry.path())?);
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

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
        write("lib/deep/init.lua", "require 'lib.ring' -- changed");
        assert_ne!(ProgramFiles::load(&app).unwrap().hash(), program.hash());
    }
}
