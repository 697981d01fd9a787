//! The files that make a program: its own, and the modules that it requires from its folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use splay_runtime::requires::required;

use crate::failure::Failure;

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
        while let Some(text) = to_read.pop() {
            for module in required(&text) {
                let path = module.replace('.', "/");
                for candidate in [format!("{path}.lua"), format!("{path}/init.lua")] {
                    let file = folder.join(&candidate);
                    if files.contains_key(&candidate) {
                        break;
                    }
                    if file.is_file() {
                        let bytes = read_file(&file)?;
                        to_read.push(bytes.clone());
                        files.insert(candidate, bytes);
                        break;
                    }
                }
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
