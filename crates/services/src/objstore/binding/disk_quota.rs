//! Space and folders of object stores. In the sandbox they share the instance's disk quota with its files.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use splay_runtime::host::InstanceMode;
use splay_runtime::natives::sandbox::disk_usage::{DiskUsage, NativeFolder};
use splay_runtime::vm::Ctx;

use crate::objstore::objects::{Bounded, Space};

/// Space of one store: its own limit, and the instance's quota if there is one.
#[derive(Debug)]
pub(super) struct StoreQuota {
    own: Bounded,
    quota: Option<(Rc<DiskUsage>, u64)>,
    /// Bytes that the quota refused and that the host does not know of yet.
    refused: Cell<u64>,
}

impl StoreQuota {
    /// Makes the quota of a store that may have `max_bytes`.
    pub(super) fn new(cx: &Ctx, max_bytes: u64) -> Rc<StoreQuota> {
        let quota = match cx.mode() {
            InstanceMode::Sandboxed(sandbox) => Some((DiskUsage::of(cx), sandbox.max_disk_bytes)),
            _ => None,
        };
        Rc::new(StoreQuota { own: Bounded::new(max_bytes), quota, refused: Cell::new(0) })
    }

    /// Reports to the host that the instance's quota refused something.
    pub(super) fn report_refusal(&self, cx: &Ctx) {
        let refused = self.refused.take();
        if let (true, Some((_, allowed))) = (refused > 0, &self.quota) {
            cx.limit_met("max_disk_bytes", *allowed, refused);
        }
    }
}

impl Space for StoreQuota {
    fn room(&self) -> u64 {
        let quota =
            self.quota.as_ref().map_or(u64::MAX, |(disk, most)| most.saturating_sub(disk.used_bytes()));
        let own = self.own.room();
        if quota < own {
            // A transaction that needs more is refused before anything is reserved.
            self.refused.set(self.quota.as_ref().map_or(0, |(_, most)| most + 1));
        }
        own.min(quota)
    }

    fn reserve(&self, bytes: u64) -> bool {
        if let Some((disk, most)) = &self.quota {
            let reached = disk.used_bytes() + bytes;
            if reached > *most {
                self.refused.set(reached);
                return false;
            }
            if !disk.count_for_job(bytes) {
                // The machine has refused, and not the quota.
                splay_drivers::system::refused_writes::note_share_used_up();
                self.refused.set(0);
                return false;
            }
        }
        let reserved = self.own.reserve(bytes);
        if let (true, Some((disk, _))) = (reserved, &self.quota) {
            disk.reserve(bytes);
        }
        reserved
    }

    fn release(&self, bytes: u64) {
        self.own.release(bytes);
        if let Some((disk, _)) = &self.quota {
            disk.release(bytes);
        }
    }
}

/// Directory of a store. In the sandbox each name has a folder of the instance's own.
#[derive(Debug)]
pub(super) enum StoreFolder {
    Named(PathBuf),
    Sandboxed(NativeFolder),
}

impl StoreFolder {
    /// Finds the folder of a name. Fails if a limit does not allow another open store.
    pub(super) fn take(cx: &Ctx, name: &str) -> Result<StoreFolder, String> {
        match cx.mode() {
            InstanceMode::Sandboxed(sandbox) => {
                DiskUsage::open_folder(cx, sandbox, "objstore", name).map(StoreFolder::Sandboxed)
            }
            _ => match cx.disk().as_ref().and_then(|disk| disk.own_folder.as_ref()) {
                Some(own) => own
                    .private_folder(name.as_ref())
                    .map(StoreFolder::Named)
                    .map_err(|error| format!("{name}: {error}")),
                None => Ok(StoreFolder::Named(PathBuf::from(name))),
            },
        }
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            StoreFolder::Named(path) => path,
            StoreFolder::Sandboxed(folder) => &folder.path,
        }
    }
}
