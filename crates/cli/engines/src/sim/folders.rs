//! The folders in which the instances of a simulation keep their files. Instances reach them through a descriptor. So their
//! paths do not depend on the place of the results, and a copy of the process can continue in a copy of the folders.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::spec::SimSpec;
use rustix::fs::{Mode, OFlags};
use rustix::io::FdFlags;
use splay_common::failure::Failure;
use splay_common::temporary::TemporaryFolder;
use splay_runtime::fork::descriptors::{link_of, open_descriptors, replace_descriptor};

/// Lowest number of the descriptor. It is above those that are in use, so that all runs have the same one.
const DESCRIPTOR: RawFd = 100;

/// Name of the folder with a folder for each instance.
pub(super) const FILES: &str = "files";

pub struct InstanceFolders {
    /// The folder that contains [`FILES`].
    parent: OwnedFd,
    temporary: Option<TemporaryFolder>,
    /// Descriptors that were open before the simulation.
    inherited: BTreeSet<RawFd>,
}

/// The files of a simulation at one moment.
pub struct FilesSnapshot {
    parent: PathBuf,
    open: Vec<OpenFile>,
}

#[derive(Clone)]
struct OpenFile {
    descriptor: RawFd,
    /// Relative to the parent folder, if the file is in it.
    path: PathBuf,
    flags: OFlags,
    offset: u64,
}

impl InstanceFolders {
    /// The folders of a new run, below one that exists.
    pub fn within(parent: &Path) -> Result<InstanceFolders, Failure> {
        splay_files::shell::begin_run();
        let opened =
            File::open(parent).and_then(|file| Ok(rustix::io::fcntl_dupfd_cloexec(file, DESCRIPTOR)?));
        let parent = opened.map_err(|source| Failure::Folder { path: parent.to_owned(), source })?;
        Ok(InstanceFolders { parent, temporary: None, inherited: open_descriptors().unwrap_or_default() })
    }

    /// As [`InstanceFolders::within`], in a folder that is removed with this value.
    pub fn temporary(what: &str) -> Result<InstanceFolders, Failure> {
        let temporary = TemporaryFolder::create(what)?;
        let folders = InstanceFolders::within(temporary.path())?;
        Ok(InstanceFolders { temporary: Some(temporary), ..folders })
    }

    /// Path of the folder with all others, valid in this process.
    pub fn path(&self) -> PathBuf {
        link_of(self.parent.as_raw_fd()).join(FILES)
    }

    /// Path of the temporary folder, if the folders are in one.
    pub fn temporary_path(&self) -> Option<PathBuf> {
        self.temporary.as_ref().map(|folder| folder.path().to_owned())
    }

    /// Creates the folder of an instance.
    pub(super) fn create(&self, instance: u32) -> Result<PathBuf, Failure> {
        let path = self.path().join(instance.to_string());
        match fs::create_dir_all(&path) {
            Ok(()) => Ok(path),
            Err(source) => Err(Failure::Write {
                path: fs::read_link(link_of(self.parent.as_raw_fd())).unwrap_or(path),
                source,
            }),
        }
    }

    /// See [`splay_simulator::SimulationConfig::own_folders`]. The sandbox has folders of its own.
    pub(super) fn own_folders(&self, spec: &SimSpec) -> Option<PathBuf> {
        (!spec.common.sandbox).then(|| self.path())
    }

    /// Lists the open files. Returns `None` if a copy cannot have its own: a pipe, a removed file, an object store, or a
    /// writable file elsewhere.
    pub fn snapshot(&self) -> Option<FilesSnapshot> {
        let parent = fs::read_link(link_of(self.parent.as_raw_fd())).ok()?;
        let mut open = Vec::new();
        for &descriptor in open_descriptors().ok()?.difference(&self.inherited) {
            let metadata = fs::metadata(link_of(descriptor)).ok()?;
            // The sockets of instances are simulated.
            if metadata.file_type().is_socket() {
                continue;
            }
            // SAFETY: it is open, and no other thread closes descriptors.
            let file = unsafe { BorrowedFd::borrow_raw(descriptor) };
            let flags = rustix::fs::fcntl_getfl(file).ok()? & (OFlags::RWMODE | OFlags::APPEND);
            // Native modules open their files with this flag, Lua's `io` does not.
            let is_native = rustix::io::fcntl_getfd(file).ok()?.contains(FdFlags::CLOEXEC);
            let path = fs::read_link(link_of(descriptor)).ok()?;
            let path = path.strip_prefix(&parent).unwrap_or(&path).to_owned();
            let is_shared = path.is_absolute() && flags != OFlags::RDONLY;
            if !metadata.is_file() || metadata.nlink() == 0 || is_native || is_shared {
                return None;
            }
            open.push(OpenFile { descriptor, path, flags, offset: rustix::fs::tell(file).ok()? });
        }
        Some(FilesSnapshot { parent, open })
    }

    /// Continues with the files of a snapshot, also those that are open.
    pub fn switch_to(&self, snapshot: &FilesSnapshot) -> io::Result<()> {
        replace_descriptor(self.parent.as_raw_fd(), File::open(&snapshot.parent)?)?;
        snapshot.open.iter().try_for_each(|open| {
            let mut file =
                File::from(rustix::fs::openat(&self.parent, &open.path, open.flags, Mode::empty())?);
            file.seek(SeekFrom::Start(open.offset))?;
            replace_descriptor(open.descriptor, file)
        })
    }
}

impl FilesSnapshot {
    /// Copies the files below another folder. They have not changed since the snapshot.
    pub fn copy_to(&self, parent: &Path) -> io::Result<FilesSnapshot> {
        let files = self.parent.join(FILES);
        if files.exists() {
            copy_folder(&files, &parent.join(FILES))?;
        }
        Ok(FilesSnapshot { parent: parent.to_owned(), open: self.open.clone() })
    }
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    for entry in walkdir::WalkDir::new(from) {
        let entry = entry?;
        let copy = to.join(entry.relative_path());
        if entry.file_type().is_dir() {
            fs::create_dir(copy)?;
        } else {
            fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
