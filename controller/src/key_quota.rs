//! Bounds the key stores of all jobs of a user together. Jobs fill them after their submission has passed its quota.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use crate::disk::DataDisk;
use crate::store::{Store, StoreError};

/// The stores of a user take at most this part of the space on the disk, because the write-ahead log can take as much again.
const DISK_PART: u64 = 4;

/// A count reads all rows of a user. It is repeated after this time, and sooner while the user has no room.
const COUNT_LIFETIME: Duration = Duration::from_secs(60);
const COUNT_LIFETIME_WHEN_FULL: Duration = Duration::from_secs(1);

/// Bytes that a user may still add.
struct Allowance {
    counted: Instant,
    bytes: u64,
}

/// The room for the key stores of each user.
pub struct KeyQuota {
    store: Store,
    disk: DataDisk,
    max_bytes: u64,
    users: std::sync::Mutex<HashMap<String, Arc<Mutex<Option<Allowance>>>>>,
}

impl KeyQuota {
    /// `max_bytes` is the quota on a disk with room.
    pub fn new(store: Store, disk: DataDisk, max_bytes: u64) -> KeyQuota {
        KeyQuota { store, disk, max_bytes, users: Default::default() }
    }

    /// Takes the room to replace `old` bytes in the database by `new` ones; false: the user has none.
    pub async fn replace(&self, owner: &str, old: usize, new: usize) -> Result<bool, StoreError> {
        let user = self
            .users
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(owner.to_owned())
            .or_default()
            .clone();
        let mut known = user.lock().await;
        let left = |allowance: &Allowance| allowance.bytes.saturating_add(old as u64).checked_sub(new as u64);
        let is_fresh = |allowance: &Allowance| {
            let lifetime = if left(allowance).is_some() { COUNT_LIFETIME } else { COUNT_LIFETIME_WHEN_FULL };
            allowance.counted.elapsed() < lifetime
        };
        let allowance = match known.take().filter(is_fresh) {
            Some(allowance) => known.insert(allowance),
            None => known.insert(self.count(owner).await?),
        };
        let Some(bytes) = left(allowance) else { return Ok(false) };
        allowance.bytes = bytes;
        Ok(true)
    }

    async fn count(&self, owner: &str) -> Result<Allowance, StoreError> {
        let own = self.store.key_bytes(owner).await?;
        let space = self.disk.room_for(&self.store, 0).await?.space;
        let quota = self.max_bytes.min(own.saturating_add(space) / DISK_PART);
        Ok(Allowance { counted: Instant::now(), bytes: quota.saturating_sub(own) })
    }
}
