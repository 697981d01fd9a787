//! A store: objects with their versions and sizes. It is in memory only, or has a directory, which gets every
//! change before others see it.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use splay_model::Errno;

use crate::objstore::objects::changes::{Changes, DecodeError, Mutation};
use crate::objstore::objects::directory::{Directory, DirectoryError, Flush};
use crate::objstore::objects::object::{Object, apply};
use crate::objstore::objects::space::Space;
use crate::objstore::objects::transaction::Transaction;

/// Bytes that an object counts in addition to its name and content.
const SLOT_BYTES: u64 = 64;

/// The log is rewritten when it exceeds twice the store's size by this much. So each byte is rewritten about
/// once.
const REWRITE_BYTES: u64 = 1 << 20;

/// Bounds of objects and transactions.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Greatest size of an object's data.
    pub max_object_bytes: u64,
    /// Greatest size of a transaction's changes.
    pub max_transaction_bytes: u64,
}

impl Default for Limits {
    /// 128 MiB for both, as in RADOS.
    fn default() -> Self {
        Limits { max_object_bytes: 128 << 20, max_transaction_bytes: 128 << 20 }
    }
}

/// The result of a transaction, to be committed to its store.
#[derive(Debug)]
pub struct PreparedTransaction {
    pub(crate) oid: Vec<u8>,
    pub(crate) base: u64,
    pub(crate) at: Duration,
    pub(crate) bytes: u64,
    pub(crate) mutations: Vec<Mutation>,
}

/// An error that prevents a commit.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no room.
    #[error("no room in the store")]
    Full,
    /// The object has changed since the transaction began.
    #[error("the object has changed since the transaction began")]
    Stale,
    /// The directory failed.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
}

impl StoreError {
    /// The error number for clients.
    pub fn errno(&self) -> Errno {
        match self {
            StoreError::Full => Errno::ENOSPC,
            StoreError::Stale => Errno::ESTALE,
            StoreError::Directory(error) => error.errno(),
        }
    }
}

/// The effect of changes from another store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applied {
    /// They were applied.
    Done,
    /// The store had them already: its object has the same or a later version.
    Known,
}

/// An error that prevents changes from another store.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The bytes are no changes.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// Earlier changes of the object are missing.
    #[error("changes of the object from version {have} to {base} are missing")]
    Gap {
        /// Version in this store.
        have: u64,
        /// Version that the changes require.
        base: u64,
    },
    /// The changes do not fit the object.
    #[error("changes that do not fit: {0}")]
    Misfit(Errno),
    /// The changes cannot be stored.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Size of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Statistics {
    /// Number of objects.
    pub objects: u64,
    /// Bytes of all objects ([`Object::bytes`]), names, and removed objects that are remembered.
    pub bytes: u64,
    /// Bytes of its directory's files; 0: there is no directory.
    pub disk_bytes: u64,
    /// Greatest version so far.
    pub version: u64,
}

/// A present or removed object with its last version.
#[derive(Debug, Default)]
struct Slot {
    object: Option<Object>,
    version: u64,
    /// Bytes that it counts, with its name.
    bytes: u64,
}

/// An object store.
pub struct Store {
    slots: BTreeMap<Vec<u8>, Slot>,
    objects: u64,
    bytes: u64,
    version: u64,
    limits: Limits,
    space: Rc<dyn Space>,
    directory: Option<Directory>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Store").field("statistics", &self.statistics()).finish_non_exhaustive()
    }
}

fn name_bytes(oid: &[u8]) -> u64 {
    oid.len() as u64 + SLOT_BYTES
}

impl Store {
    /// Makes a store in memory, whose bytes are reserved in `space`.
    pub fn memory(limits: Limits, space: Rc<dyn Space>) -> Store {
        Store { slots: BTreeMap::new(), objects: 0, bytes: 0, version: 0, limits, space, directory: None }
    }

    /// Opens a store in memory and in a directory, which is made if necessary. Only the files of the
    /// directory are reserved in `space`.
    pub fn open(
        path: &Path,
        flush: Flush,
        limits: Limits,
        space: Rc<dyn Space>,
    ) -> Result<Store, StoreError> {
        let mut store = Store::memory(limits, space.clone());
        let directory = Directory::open(path, flush, space, |changes| {
            store.take(changes);
        })?;
        for (oid, slot) in &mut store.slots {
            slot.bytes = name_bytes(oid) + slot.object.as_ref().map_or(0, Object::bytes);
            store.bytes += slot.bytes;
        }
        store.directory = Some(directory);
        Ok(store)
    }

    /// Applies changes that were checked before.
    fn take(&mut self, changes: Changes) -> &mut Slot {
        let slot = self.slots.entry(changes.oid).or_default();
        let before = slot.object.is_some();
        if changes.whole {
            slot.object = None;
        }
        for mutation in changes.mutations {
            apply(&mut slot.object, mutation);
        }
        if let Some(object) = &mut slot.object {
            object.mtime = changes.at;
        }
        slot.version = changes.version;
        self.version = self.version.max(changes.version);
        self.objects = self.objects + u64::from(slot.object.is_some()) - u64::from(before);
        slot
    }

    /// Size of the store.
    pub fn statistics(&self) -> Statistics {
        let disk_bytes = self.directory.as_ref().map_or(0, Directory::bytes);
        Statistics { objects: self.objects, bytes: self.bytes, disk_bytes, version: self.version }
    }

    /// Returns an object.
    pub fn object(&self, oid: &[u8]) -> Option<&Object> {
        self.slots.get(oid)?.object.as_ref()
    }

    /// Version of a present or removed object; 0: it never existed.
    pub fn version(&self, oid: &[u8]) -> u64 {
        self.slots.get(oid).map_or(0, |slot| slot.version)
    }

    /// Iterates over names, versions and presence of all objects, with removed ones, in the order of names.
    pub fn versions(&self) -> impl Iterator<Item = (&[u8], u64, bool)> {
        self.slots.iter().map(|(oid, slot)| (oid.as_slice(), slot.version, slot.object.is_some()))
    }

    /// Returns up to `max` names of present objects behind a name, in order.
    pub fn names(&self, after: &[u8], max: usize) -> Vec<&[u8]> {
        let range = (std::ops::Bound::Excluded(after), std::ops::Bound::Unbounded);
        let there = self.slots.range::<[u8], _>(range).filter(|(_, slot)| slot.object.is_some());
        there.map(|(oid, _)| oid.as_slice()).take(max).collect()
    }

    /// Begins a transaction on one object. Nothing is locked: the commit fails if the object changes
    /// meanwhile.
    pub fn begin<'a>(&'a self, oid: &'a [u8], now: Duration) -> Transaction<'a> {
        let slot = self.slots.get(oid);
        let base = slot.and_then(|slot| slot.object.as_ref());
        let (bytes, version) = slot.map_or((0, 0), |slot| (slot.bytes, slot.version));
        Transaction::new(oid, base, bytes, name_bytes(oid), version, now, self.limits, self.space.room())
    }

    /// Commits a transaction, in the directory first, then in memory. With `ship` it returns the changes as
    /// data for other stores.
    pub fn commit(
        &mut self,
        draft: PreparedTransaction,
        ship: bool,
    ) -> Result<(u64, Option<Vec<u8>>), StoreError> {
        if self.version(&draft.oid) != draft.base {
            return Err(StoreError::Stale);
        }
        let version = self.version + 1;
        let changes = Changes {
            oid: draft.oid,
            base: draft.base,
            version,
            at: draft.at,
            whole: false,
            mutations: draft.mutations,
        };
        let encoded = (ship || self.directory.is_some()).then(|| changes.encode());
        self.store_changes(changes, draft.bytes, encoded.as_deref())?;
        Ok((version, encoded.filter(|_| ship)))
    }

    /// Stores and applies changes. `bytes`: size of the object after them.
    fn store_changes(
        &mut self,
        changes: Changes,
        bytes: u64,
        encoded: Option<&[u8]>,
    ) -> Result<(), StoreError> {
        // A removed object keeps its name and version.
        let bytes = bytes.max(name_bytes(&changes.oid));
        let before = self.slots.get(&changes.oid).map_or(0, |slot| slot.bytes);
        if self.directory.is_some() {
            self.write(encoded.expect("encoded for the directory"), changes.at)?;
        } else if bytes > before && !self.space.reserve(bytes - before) {
            return Err(StoreError::Full);
        } else if bytes < before {
            self.space.release(before - bytes);
        }
        self.bytes = self.bytes + bytes - before;
        self.take(changes).bytes = bytes;
        self.rewrite_if_outdated();
        Ok(())
    }

    /// Appends to the directory's log. If there is no room, the log is rewritten first.
    fn write(&mut self, encoded: &[u8], at: Duration) -> Result<(), StoreError> {
        let directory = self.directory.as_mut().expect("a store with a directory");
        match directory.append(encoded, at) {
            Err(DirectoryError::Full) if directory.bytes() > self.bytes + self.bytes / 2 => {}
            other => return Ok(other?),
        }
        self.rewrite()?;
        Ok(self.directory.as_mut().expect("a store with a directory").append(encoded, at)?)
    }

    /// Rewrites the log if most of it is outdated.
    fn rewrite_if_outdated(&mut self) {
        let Some(directory) = &self.directory else { return };
        // The new log needs room beside the old one, so it is made while there is some.
        let garbage = directory.bytes().saturating_sub(2 * self.bytes);
        if garbage > REWRITE_BYTES || garbage > 0 && self.space.room() < directory.bytes() {
            // The old log stays valid; the next commit tries again.
            let _ = self.rewrite();
        }
    }

    /// Rewrites the directory's log with the present objects only.
    fn rewrite(&mut self) -> Result<(), DirectoryError> {
        let Some(directory) = &mut self.directory else { return Ok(()) };
        let whole = |(oid, slot): (&Vec<u8>, &Slot)| whole(oid, slot).encode();
        directory.rewrite(self.slots.iter().map(whole))
    }

    /// Writes all commits to the disk, so that they survive a crash of the machine.
    pub fn flush(&mut self) -> Result<(), StoreError> {
        match &mut self.directory {
            Some(directory) => Ok(directory.flush()?),
            None => Ok(()),
        }
    }

    /// Forgets the names and versions of removed objects, which take memory, and returns their number.
    /// Another store that still has such an object can then restore it.
    pub fn forget_removed(&mut self) -> Result<u64, StoreError> {
        let (mut count, mut bytes) = (0, 0);
        self.slots.retain(|_, slot| {
            if slot.object.is_none() {
                count += 1;
                bytes += slot.bytes;
            }
            slot.object.is_some()
        });
        self.bytes -= bytes;
        match self.directory {
            Some(_) => self.rewrite()?,
            None => self.space.release(bytes),
        }
        Ok(count)
    }

    // ---- other stores ------------------------------------------------------------------------

    /// Applies changes that another store made (see [`Store::commit`] and [`Store::whole`]). With `force` a
    /// whole object replaces the present one even if that has the same or a later version. The caller uses it
    /// after two stores have diverged.
    pub fn apply(&mut self, encoded: &[u8], force: bool) -> Result<Applied, ApplyError> {
        let changes = Changes::decode(encoded)?;
        let slot = self.slots.get(&changes.oid);
        let have = slot.map_or(0, |slot| slot.version);
        if changes.version <= have && !(force && changes.whole) {
            return Ok(Applied::Known);
        }
        if !changes.whole && changes.base != have {
            return Err(ApplyError::Gap { have, base: changes.base });
        }
        let bytes = {
            let held = slot.map_or(0, |slot| slot.bytes);
            let object = slot.and_then(|slot| slot.object.as_ref()).filter(|_| !changes.whole);
            let (oid, room) = (changes.oid.as_slice(), self.space.room());
            let limits = Limits { max_transaction_bytes: u64::MAX, ..self.limits };
            let name = name_bytes(oid);
            let mut trial = Transaction::new(oid, object, held, name, have, changes.at, limits, room);
            for mutation in &changes.mutations {
                trial.repeat(mutation).map_err(|error| match error {
                    Errno::ENOSPC => ApplyError::Store(StoreError::Full),
                    error => ApplyError::Misfit(error),
                })?;
            }
            trial.bytes()
        };
        self.store_changes(changes, bytes, Some(encoded))?;
        Ok(Applied::Done)
    }

    /// Returns a present or removed object as changes for another store; `None`: it never existed.
    pub fn whole(&self, oid: &[u8]) -> Option<Vec<u8>> {
        self.slots.get_key_value(oid).map(|(oid, slot)| whole(oid, slot).encode())
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if self.directory.is_none() {
            self.space.release(self.bytes);
        }
    }
}

fn whole(oid: &[u8], slot: &Slot) -> Changes {
    let (at, mutations) = match &slot.object {
        Some(object) => (object.mtime, object.mutations()),
        None => (Duration::ZERO, Vec::new()),
    };
    Changes { oid: oid.to_vec(), base: 0, version: slot.version, at, whole: true, mutations }
}
