//! Use of a sandboxed instance's disk quota. The program's files lie flat in the instance's folder, and
//! `splay.restricted_io` reports their use. Native modules, such as object stores, have folders next to them.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use splay_drivers::disk_share::{BLOCK_BYTES, JobDisk};

use crate::host::{InstanceMode, SandboxConfig};
use crate::vm::Ctx;

/// Files that count for each folder of a native module. While it is open, so are they.
const FOLDER_FILES: u32 = 2;

/// Use of the quota.
#[derive(Debug, Default)]
pub struct DiskUsage {
    read: Cell<bool>,
    /// Bytes, files and open files of `splay.restricted_io`.
    pub(super) io: Cell<(u64, u32, u32)>,
    /// Bytes that native modules hold, in memory or on the disk.
    bytes: Cell<u64>,
    /// Open folders of native modules.
    open: Cell<u32>,
    /// Bytes of folders that are not open, by name.
    closed: RefCell<BTreeMap<String, u64>>,
    job: OnceCell<JobShare>,
}

/// An instance's part of the bytes of its job.
#[derive(Debug)]
struct JobShare {
    job: Arc<JobDisk>,
    own_bytes: Cell<u64>,
    directory: PathBuf,
}

impl JobShare {
    fn resize(&self, bytes: u64) -> bool {
        let fits = self.job.resize(&self.directory, self.own_bytes.get(), bytes);
        if fits {
            self.own_bytes.set(bytes);
        }
        fits
    }
}

impl Drop for JobShare {
    fn drop(&mut self) {
        self.job.leave(std::mem::take(&mut self.directory), self.own_bytes.get());
    }
}

fn folder_bytes(folder: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(folder) else { return 0 };
    entries.flatten().filter_map(|entry| entry.metadata().ok()).map(|data| data.len()).sum()
}

impl DiskUsage {
    /// Returns the instance's use of the quota. Folders of earlier runs count from the first call on.
    pub fn of(cx: &Ctx) -> Rc<DiskUsage> {
        let disk = cx.extension::<DiskUsage>();
        if let InstanceMode::Sandboxed(sandbox) = cx.mode()
            && !disk.read.replace(true)
        {
            let entries = std::fs::read_dir(&sandbox.directory).into_iter().flatten().flatten();
            for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
                let name = entry.file_name().to_string_lossy().into_owned();
                disk.closed.borrow_mut().insert(name, folder_bytes(&entry.path()));
            }
            if let Some(job) = sandbox.job_disk.clone() {
                let directory = sandbox.directory.clone();
                let own_bytes = Cell::new(job.take_over(&directory));
                disk.job.get_or_init(|| JobShare { job, own_bytes, directory });
            }
        }
        disk
    }

    /// Bytes, files and open files of native modules.
    pub(super) fn native(&self) -> (u64, u32, u32) {
        let closed = self.closed.borrow();
        let bytes = self.bytes.get() + closed.values().sum::<u64>();
        let files = FOLDER_FILES * (self.open.get() + closed.len() as u32);
        (bytes, files, FOLDER_FILES * self.open.get())
    }

    /// All bytes that count against the quota.
    pub fn used_bytes(&self) -> u64 {
        self.native().0 + self.io.get().0
    }

    /// Counts the instance's bytes and `more` for its job. False: the machine has no room for them.
    pub fn count_for_job(&self, more: u64) -> bool {
        let bytes = || self.used_bytes() + BLOCK_BYTES * u64::from(self.io.get().1);
        self.job.get().is_none_or(|share| share.resize(bytes().saturating_add(more)))
    }

    /// Counts bytes of a native module.
    pub fn reserve(&self, bytes: u64) {
        self.bytes.set(self.bytes.get() + bytes);
    }

    /// Gives reserved bytes back.
    pub fn release(&self, bytes: u64) {
        self.bytes.set(self.bytes.get().saturating_sub(bytes));
        self.count_for_job(0);
    }

    /// Finds the folder that a native module has under a name of the program. `kind` keeps those of different
    /// modules apart. Fails if a limit does not allow another open folder.
    pub fn open_folder(
        cx: &Ctx,
        sandbox: &SandboxConfig,
        kind: &str,
        name: &str,
    ) -> Result<NativeFolder, String> {
        let usage = DiskUsage::of(cx);
        let folder = format!("{kind}_{}", crate::natives::crypto::md5_of(name.as_bytes()));
        usage.check_limits(cx, sandbox, &folder)?;
        usage.closed.borrow_mut().remove(&folder);
        usage.open.set(usage.open.get() + 1);
        Ok(NativeFolder { path: sandbox.directory.join(&folder), name: folder, usage })
    }

    fn check_limits(&self, cx: &Ctx, sandbox: &SandboxConfig, folder: &str) -> Result<(), String> {
        let (_, io_files, io_open) = self.io.get();
        let (_, files, open) = self.native();
        let known = self.closed.borrow().contains_key(folder);
        let files = files + io_files + if known { 0 } else { FOLDER_FILES };
        if files > sandbox.max_files {
            cx.limit_met("max_files", sandbox.max_files.into(), files.into());
            return Err("Maximum number of files reached.".to_owned());
        }
        let open = open + io_open + FOLDER_FILES;
        if open > sandbox.max_file_descriptors {
            cx.limit_met("max_file_descriptors", sandbox.max_file_descriptors.into(), open.into());
            return Err("Maximum file descriptors reached".to_owned());
        }
        Ok(())
    }
}

/// A folder of a native module. It counts as open until this is dropped.
#[derive(Debug)]
pub struct NativeFolder {
    pub path: PathBuf,
    name: String,
    usage: Rc<DiskUsage>,
}

impl Drop for NativeFolder {
    fn drop(&mut self) {
        self.usage.open.set(self.usage.open.get() - 1);
        self.usage.closed.borrow_mut().insert(std::mem::take(&mut self.name), folder_bytes(&self.path));
    }
}
