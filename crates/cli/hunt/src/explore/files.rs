//! Gives each process of an exploration its own copy of the files that instances have written.

use std::cell::{Cell, RefCell};
use std::io;
use std::path::{Path, PathBuf};

use rustix::process::Pid;
use splay_engines::sim::folders::InstanceFolders;

pub struct BranchFiles {
    folders: InstanceFolders,
    /// The folder of this process, if it has one.
    own: RefCell<Option<PathBuf>>,
    forks: Cell<u64>,
    /// The program had a file open that cannot be copied, so two processes have one folder.
    is_shared: Cell<bool>,
}

impl BranchFiles {
    /// The folders are temporary ones.
    pub fn new(folders: InstanceFolders) -> BranchFiles {
        BranchFiles { folders, own: RefCell::default(), forks: Cell::new(0), is_shared: Cell::new(false) }
    }

    /// Forks this process with the given function. The files are copied first, because the original goes on at once.
    pub fn branch(&self, fork: fn() -> io::Result<Option<Pid>>) -> io::Result<Option<Pid>> {
        let name = format!("{}-{}", std::process::id(), self.forks.replace(self.forks.get() + 1));
        let copy = match self.folders.snapshot().zip(self.folders.temporary_path()) {
            Some((snapshot, root)) => {
                let folder = root.join(name);
                std::fs::create_dir(&folder)?;
                Some((snapshot.copy_to(&folder)?, folder))
            }
            None => None,
        };
        self.is_shared.update(|was_shared| was_shared || copy.is_none());
        let child = fork()?;
        if child.is_none() {
            let (snapshot, folder) = copy.unzip();
            snapshot.iter().try_for_each(|snapshot| self.folders.switch_to(snapshot))?;
            self.own.replace(folder);
        }
        Ok(child)
    }

    /// Whether this process may have seen the writes of another.
    pub fn are_mixed(&self) -> bool {
        self.is_shared.get() && has_files(&self.folders.path())
    }

    /// Removes the folder of a process that is about to end.
    pub fn remove(&self) {
        // The command removes what is left.
        let _ = self.own.take().map(std::fs::remove_dir_all);
    }
}

fn has_files(folder: &Path) -> bool {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).any(|path| path.is_file() || has_files(&path))
}
