//! Files and folders that only their owner can read.
//!
//! The usual umask lets every account on the machine read a new file, and changing its mode afterwards leaves a moment in which
//! someone can open it. So whatever holds a store, a job's files or a token gets its mode when it's created.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use tempfile::TempDir;

/// The bits of a mode that concern the group and everybody else.
const OTHERS: u32 = 0o077;

/// Creates a folder and its missing parents. Folders that exist keep their modes, because they may hold the user's other files.
pub fn create_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates a folder that only holds SPLAY's files, or closes the one that is there. A volume of Kubernetes belongs to root and
/// stays open, so the files in it have to be private too.
pub fn create_own_folder(path: &Path) -> io::Result<()> {
    create_folder(path)?;
    restrict(path)
}

/// Creates a folder with a new name, which is removed when it's dropped.
pub fn temporary_folder(parent: &Path, prefix: &str) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir_in(parent)
}

/// Makes every file and folder private that this process or its children create from now on.
pub fn mask_new_files() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// The options for a file that is created if it's missing. The caller chooses how to write to it.
pub fn options() -> OpenOptions {
    let mut options = File::options();
    options.create(true).mode(0o600);
    options
}

/// Like [`fs::write`].
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    create(path)?.write_all(content)
}

/// Like [`File::create`].
pub fn create(path: &Path) -> io::Result<File> {
    restrict(path)?;
    options().write(true).truncate(true).open(path)
}

/// Opens a file for appending, and creates it if it's missing.
pub fn append(path: &Path) -> io::Result<File> {
    restrict(path)?;
    options().append(true).open(path)
}

/// Closes a file or folder to other accounts, if it exists. One that somebody else owns is left as its owner has set it.
pub fn restrict(path: &Path) -> io::Result<()> {
    let mode = match path.metadata() {
        Ok(metadata) if metadata.is_file() || metadata.is_dir() => metadata.permissions().mode(),
        // A device such as /dev/null is everybody's.
        Ok(_) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if mode & OTHERS == 0 {
        return Ok(());
    }
    match fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)) {
        // File systems without modes, such as FAT, answer like this too.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_and_replaced_files_are_private_but_the_folder_around_them_stays_as_it_is() {
        let home = tempfile::tempdir().unwrap();
        let mode = |name: &str| home.path().join(name).metadata().unwrap().permissions().mode() & 0o777;
        fs::write(home.path().join("old"), "longer").unwrap();
        for (name, mode) in [(".", 0o755), ("old", 0o644)] {
            fs::set_permissions(home.path().join(name), Permissions::from_mode(mode)).unwrap();
        }
        create_folder(&home.path().join("a/b")).unwrap();
        for name in ["old", "new"] {
            write(&home.path().join(name), b"key").unwrap();
            assert_eq!(fs::read(home.path().join(name)).unwrap(), b"key");
        }
        assert_eq!([".", "a", "a/b", "old", "new"].map(mode), [0o755, 0o700, 0o700, 0o600, 0o600]);
        create_own_folder(home.path()).unwrap();
        assert_eq!(mode("."), 0o700);
    }
}
