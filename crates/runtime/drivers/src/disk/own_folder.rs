//! Folder of a simulated instance for the files that it writes under relative names. It also sees the files of
//! the current folder, but never changes them.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use splay_files::paths::is_table;
use splay_files::{Use, mirror, shell, snapshot};

/// Beginning of the names that `os.tmpname` gives in a simulation. They are the same in all simulations.
const TEMPORARY: &str = "/tmp/splay-sim-";

/// Use of a file that a program opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It reads the file.
    Read,
    /// It writes an empty file.
    Truncate,
    /// It writes at the end.
    Append,
    /// It reads and writes an existing file.
    Update,
}

impl Access {
    /// Access of a mode of `io.open`.
    pub fn of_mode(mode: &[u8]) -> Access {
        match mode.first() {
            Some(b'w') => Access::Truncate,
            Some(b'a') => Access::Append,
            _ if mode.contains(&b'+') => Access::Update,
            _ => Access::Read,
        }
    }
}

#[derive(Debug)]
pub struct OwnFolder {
    folder: PathBuf,
    /// Files of the current folder that the instance has removed. It never sees them again.
    hidden: RefCell<BTreeSet<PathBuf>>,
    /// By path in the folder.
    uses: RefCell<BTreeMap<PathBuf, FileUse>>,
}

/// Use that an instance made of a file with a relative name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileUse {
    /// Name that the program gave.
    pub name: PathBuf,
    /// It has read the file, or may have meant to.
    pub reads: bool,
    /// It has opened the file for reading, which may only be a test for whether the file exists.
    pub probes: bool,
    /// It has written the file.
    pub writes: bool,
    /// It has only appended, after this many bytes from the current folder.
    pub appends_after: Option<u64>,
}

/// See [`OwnFolder::adapt_command`].
pub struct AdaptedCommand {
    pub text: Vec<u8>,
    /// A written file that the command doesn't name. Through a wildcard or a script, it would find the version from before the run.
    pub stale: Option<PathBuf>,
}

impl FileUse {
    /// Whether the file is a result, and not state that a later run would inherit. A program that only appends may first test
    /// whether the file exists, to decide on a header.
    pub fn is_output(&self) -> bool {
        self.writes && !self.reads && (!self.probes || self.appends_after.is_some())
    }
}

impl OwnFolder {
    /// `folder` is created when the instance writes the first file.
    pub fn new(folder: PathBuf) -> OwnFolder {
        OwnFolder { folder, hidden: RefCell::default(), uses: RefCell::default() }
    }

    /// The files that the instance has used, by their paths in the folder.
    pub fn uses(&self) -> Vec<(PathBuf, FileUse)> {
        let within = |path: &Path| path.strip_prefix(&self.folder).unwrap_or(path).to_owned();
        self.uses.borrow().iter().map(|(path, file_use)| (within(path), file_use.clone())).collect()
    }

    /// Returns to the state at the start of the run.
    pub(super) fn wipe(&self) {
        // The program finds files that cannot be removed, and reports more than a message here could.
        let _ = std::fs::remove_dir_all(&self.folder);
        self.hidden.take();
    }

    /// Path of a file in the folder.
    pub fn path_within(&self, path: &Path) -> PathBuf {
        self.folder.join(path)
    }

    /// Path in the folder for a name; `None`: the name is not the instance's own.
    pub fn own_path(&self, name: &Path) -> Option<PathBuf> {
        let temporary = name.to_str().is_some_and(|text| text.starts_with(TEMPORARY));
        if name.is_absolute() && !temporary {
            return None;
        }
        if !temporary {
            // On another machine, this fetches the file and its folder before the callers look for them.
            mirror::locate(name);
        }
        let mut parts: Vec<&std::ffi::OsStr> = Vec::new();
        for component in name.components() {
            match component {
                Component::Normal(part) => parts.push(part),
                // Names above the current folder stay apart from those below it.
                Component::ParentDir if parts.last().is_none_or(|last| *last == "..up") => {
                    parts.push("..up".as_ref());
                }
                Component::ParentDir => drop(parts.pop()),
                _ => {}
            }
        }
        Some(parts.into_iter().fold(self.folder.clone(), |path, part| path.join(part)))
    }

    /// Path of the file that a program sees under a name.
    pub(super) fn visible_path(&self, name: &Path) -> PathBuf {
        self.own_path(name).filter(|own| !self.sees_shared(own)).unwrap_or_else(|| name.to_owned())
    }

    /// Whether a name leads to a file of the current folder that is not empty.
    pub fn inherits(&self, name: &Path) -> bool {
        self.own_path(name).is_some_and(|own| self.sees_shared(&own))
            && snapshot::locate(name).metadata().is_ok_and(|metadata| metadata.len() > 0)
    }

    fn sees_shared(&self, own: &Path) -> bool {
        !own.exists() && !self.hides_shared(own)
    }

    /// A real file under a temporary name belongs to some other program.
    fn hides_shared(&self, own: &Path) -> bool {
        let name = own.strip_prefix(&self.folder).ok().and_then(Path::to_str);
        name.is_some_and(|name| name.starts_with(&TEMPORARY[1..])) || self.hidden.borrow().contains(own)
    }

    /// Path of the file that a program opens under a name. A file of the current folder is copied before the
    /// program changes it.
    pub fn path(&self, name: &Path, access: Access) -> io::Result<PathBuf> {
        let Some(own) = self.own_path(name) else { return Ok(name.to_owned()) };
        let mut uses = self.uses.borrow_mut();
        let file_use = uses.entry(own.clone()).or_default();
        file_use.name = name.to_owned();
        file_use.reads |= matches!(access, Access::Read | Access::Update);
        file_use.writes |= access != Access::Read;
        let sees_shared = self.sees_shared(&own);
        if access == Access::Read {
            return Ok(if sees_shared { name.to_owned() } else { own });
        }
        if sees_shared && access != Access::Truncate {
            // The copy below depends on the file, and the simulation may write it back as a result.
            splay_files::uses::note(name, Use::Update);
        }
        // Devices and pipes are not copied.
        if sees_shared && snapshot::locate(name).metadata().is_ok_and(|metadata| !metadata.is_file()) {
            return Ok(name.to_owned());
        }
        let parent = name.parent().filter(|parent| !parent.as_os_str().is_empty());
        if let (Some(folder), true) =
            (own.parent(), parent.is_none_or(|parent| snapshot::locate(parent).is_dir()))
        {
            if let Some(parent) = parent {
                splay_files::uses::note_output_folder(parent);
            }
            std::fs::create_dir_all(folder)?;
        }
        let is_copied = sees_shared && access != Access::Truncate && snapshot::locate(name).exists();
        let copied_bytes = if is_copied { std::fs::copy(name, &own)? } else { 0 };
        file_use.appends_after = match access {
            Access::Append if sees_shared => Some(copied_bytes),
            Access::Append if own.exists() => file_use.appends_after,
            _ => None,
        };
        Ok(own)
    }

    /// As [`OwnFolder::path`], for a file that the program opens for reading but hasn't read yet.
    pub fn probe(&self, name: &Path) -> PathBuf {
        let visible = self.visible_path(name);
        if let Some(own) = self.own_path(name) {
            let mut uses = self.uses.borrow_mut();
            let file_use = uses.entry(own).or_default();
            file_use.probes = true;
            // Nothing shows whether the program would have read a missing file. Only a table is taken to be a result.
            file_use.reads |= !is_table(name) && !snapshot::locate(&visible).exists();
        }
        visible
    }

    /// The instance's own copy of a folder that native code writes to. It starts with the files that the current folder has there.
    pub fn private_folder(&self, name: &Path) -> io::Result<PathBuf> {
        let Some(own) = self.own_path(name) else { return Ok(name.to_owned()) };
        if self.sees_shared(&own) && name.exists() {
            std::fs::create_dir_all(&own)?;
            for entry in std::fs::read_dir(name)? {
                let entry = entry?;
                if entry.path().is_file() {
                    std::fs::copy(entry.path(), own.join(entry.file_name()))?;
                }
            }
        }
        Ok(own)
    }

    /// Makes a shell command find the instance's own version of each file that it names. The command reaches this folder through a
    /// descriptor, so that its output doesn't depend on where the results are. `None`: the instance has written no file.
    pub fn adapt_command(&self, command: &[u8]) -> Option<AdaptedCommand> {
        let (folder, current) = (self.folder.canonicalize().ok()?, std::env::current_dir().ok()?);
        let mut text = format!("exec 9<'{}'; ", folder.to_string_lossy().replace('\'', r"'\''")).into_bytes();
        let start_of = |word: &Path| word.as_os_str().as_bytes().as_ptr().addr() - command.as_ptr().addr();
        let mut words: Vec<&Path> = shell::words_of(command).collect();
        words.sort_by_key(|word| (start_of(word), Reverse(word.as_os_str().len())));
        let (mut copied, mut named) = (0, Vec::new());
        for word in words {
            let own = self.own_path(word.strip_prefix(&current).unwrap_or(word));
            if let Some(own) = own.filter(|own| own.is_file())
                && start_of(word) >= copied
            {
                text.extend(&command[copied..start_of(word)]);
                text.extend(
                    Path::new("/dev/fd/9").join(own.strip_prefix(&self.folder).ok()?).as_os_str().as_bytes(),
                );
                copied = start_of(word) + word.as_os_str().len();
                named.push(own);
            }
        }
        text.extend(&command[copied..]);
        let uses = self.uses.borrow();
        let stale = uses
            .iter()
            .find(|(own, file_use)| file_use.writes && !named.contains(own) && file_use.name.is_file());
        Some(AdaptedCommand { text, stale: stale.map(|(_, file_use)| file_use.name.clone()) })
    }

    /// Removes a file. Returns its path.
    pub fn remove(&self, name: &Path) -> io::Result<PathBuf> {
        let Some(own) = self.own_path(name) else { return remove(name).map(|()| name.to_owned()) };
        let sees_shared = !self.hides_shared(&own) && snapshot::locate(name).exists();
        match remove(&own) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && sees_shared => {}
            result => result?,
        }
        if sees_shared {
            self.hidden.borrow_mut().insert(own.clone());
        }
        Ok(own)
    }

    /// Renames a file. Returns both paths.
    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<(PathBuf, PathBuf)> {
        let old = self.path(from, Access::Update)?;
        // Creates the folder of the new name.
        let new = self.path(to, Access::Truncate)?;
        std::fs::rename(&old, &new)?;
        if self.own_path(from).is_some() && snapshot::locate(from).exists() {
            self.hidden.borrow_mut().insert(old.clone());
        }
        Ok((old, new))
    }
}

/// Removes a file or an empty folder, like `os.remove`.
pub fn remove(path: &Path) -> io::Result<()> {
    if std::fs::symlink_metadata(path)?.is_dir() {
        std::fs::remove_dir(path)
    } else {
        std::fs::remove_file(path)
    }
}
