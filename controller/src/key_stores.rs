//! The key stores of jobs that ask for `etcd`. Each store serves etcd's v2 API to the job's
//! instances alone. A change is in the database before the client gets its answer. The leading
//! controller loads a store when it is first used.

use std::collections::HashMap;
use std::sync::Arc;

use hyper::upgrade::OnUpgrade;
use splay_etcd::Member;
use splay_etcd::disk::{changes_bytes, restore, snapshot_bytes};
use splay_etcd::server::{Changes, ClientLimits, Site, now};
use splay_etcd::service::Service;
use splay_etcd::store::View;
use splay_protocol::api::JobEventKind;
use splay_protocol::session::EtcdAccess;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Mutex, OwnedSemaphorePermit, broadcast, watch};

use crate::disk::DataDisk;
use crate::hub::{Hub, JobFeed};
use crate::key_quota::KeyQuota;
use crate::state::JobSpec;
use crate::store::{Store, StoreError};

/// A new snapshot is written when the changes since the last one are larger than it, and than this
/// size.
const MIN_SNAPSHOT_INTERVAL_BYTES: usize = 1 << 20;

/// A store takes at most this part of the space on the disk. Its snapshot, its changes and the write-ahead log each take as
/// much as the store.
const DISK_PART: u64 = 8;

/// A key store in memory.
struct OpenStore {
    site: Arc<Site>,
    /// True if all connections must close: the job has ended, or the database has failed.
    closed: watch::Receiver<bool>,
}

type OpenStores = Arc<Mutex<HashMap<String, Arc<OpenStore>>>>;

/// The key stores of all jobs. Cheap to clone.
#[derive(Clone)]
pub struct KeyStores {
    hub: Hub,
    store: Store,
    disk: DataDisk,
    quota: Arc<KeyQuota>,
    max_bytes: usize,
    open: OpenStores,
}

impl KeyStores {
    /// `max_bytes` limits the keys, values and history of one job.
    pub fn new(hub: Hub, store: Store, disk: DataDisk, quota: KeyQuota, max_bytes: usize) -> KeyStores {
        KeyStores { hub, store, disk, quota: Arc::new(quota), max_bytes, open: OpenStores::default() }
    }

    /// Serves a connection of one of the job's instances until the job ends, and holds the slot meanwhile.
    pub async fn serve(
        &self,
        spec: &JobSpec,
        upgrade: OnUpgrade,
        slot: OwnedSemaphorePermit,
    ) -> Result<(), StoreError> {
        let open = self.open(spec).await?;
        let mut closed = open.closed.clone();
        tokio::spawn(async move {
            let _slot = slot;
            let Ok(connection) = upgrade.await else { return };
            tokio::select! {
                () = open.site.clone().serve(connection) => {}
                _ = closed.wait_for(|closed| *closed) => {}
            }
        });
        Ok(())
    }

    /// Lists the keys of a job, also after its end.
    pub async fn list(&self, job: &str) -> Result<Vec<View>, StoreError> {
        let open = self.open.lock().await.get(job).cloned();
        match open {
            Some(open) => Ok(open.site.with_service(|service| service.keys(now()))),
            None => Ok(self.read(job).await?.keys(now())),
        }
    }

    async fn read(&self, job: &str) -> Result<Service, StoreError> {
        let kept = self.store.keys(job).await?;
        let member = Member::new(job, Vec::new(), Vec::new());
        let service = restore(member, now(), kept.snapshot.as_deref(), &kept.changes);
        service.map_err(|why| StoreError::Record("job_keys", why))
    }

    async fn open(&self, spec: &JobSpec) -> Result<Arc<OpenStore>, StoreError> {
        let mut all = self.open.lock().await;
        if let Some(open) = all.get(&spec.id) {
            return Ok(open.clone());
        }
        // Subscribes before it reads the job's state, so that it cannot miss the end.
        let feed = self.hub.subscribe();
        let space = self.disk.room_for(&self.store, 0).await?.space;
        let room = (self.max_bytes as u64).min(space / DISK_PART) as usize;
        let service = self.read(&spec.id).await?.with_room(room);
        let limits = ClientLimits {
            authorization: spec.etcd.as_ref().map(EtcdAccess::authorization),
            max_body_bytes: self.max_bytes / 4,
            is_loopback: false,
        };
        let (site, changes) = Site::logged(service, limits);
        let (close, closed) = watch::channel(false);
        let open = Arc::new(OpenStore { site: site.clone(), closed });
        all.insert(spec.id.clone(), open.clone());
        let (job, owner, stores) = (spec.id.clone(), spec.owner.clone(), self.clone());
        tokio::spawn(async move {
            tokio::select! {
                kept = stores.store_changes(&job, &owner, changes, &site) => {
                    if let Err(error) = kept {
                        // Another controller may have written. The store is read again at the next
                        // use.
                        tracing::warn!(job, "the job's keys: {error}");
                    }
                }
                () = site.clone().sweep() => {}
                () = wait_for_end(&job, &stores.hub, feed) => {}
            }
            stores.open.lock().await.remove(&job);
            let _ = close.send(true);
        });
        Ok(open)
    }

    /// Stores changes until an error occurs.
    async fn store_changes(
        &self,
        job: &str,
        owner: &str,
        mut changes: Changes,
        site: &Site,
    ) -> Result<(), StoreError> {
        let mut stored = site.with_service(Service::applied);
        // Bytes of the stored snapshot, of the changes after it, and of the last snapshot that was made.
        let (mut snapshot, mut written, mut expected) = (0, 0, 0);
        while let Some(entries) = changes.next().await {
            let (count, bytes) = (entries.len() as u64, changes_bytes(stored + 1, entries));
            let only_removes = entries.iter().all(|entry| entry.write.bytes() == 0);
            let fits = self.quota.replace(owner, 0, bytes.len()).await?;
            if fits || only_removes {
                written += bytes.len();
                if let Err(error) = self.store.add_key_changes(job, stored + 1, bytes).await {
                    changes.refuse("etcdserver: the change cannot be kept");
                    return Err(error);
                }
                changes.apply();
                stored += count;
            } else {
                changes.refuse("etcdserver: no space");
            }
            // Without room, even a small snapshot is worth its time.
            if written > expected && (written > MIN_SNAPSHOT_INTERVAL_BYTES || !fits) {
                let state = changes.save();
                let bytes =
                    tokio::task::spawn_blocking(move || snapshot_bytes(&state)).await.unwrap_or_default();
                expected = bytes.len();
                if self.quota.replace(owner, snapshot + written, expected).await? {
                    (snapshot, written) = (expected, 0);
                    self.store.set_key_snapshot(job, stored, bytes).await?;
                }
            }
        }
        Ok(())
    }
}

/// Waits until a job has ended.
async fn wait_for_end(job: &str, hub: &Hub, mut feed: broadcast::Receiver<JobFeed>) {
    loop {
        let id = job.to_owned();
        let ended =
            hub.query(move |state| state.jobs().get(&id).is_none_or(|job| job.progress.state.is_final()));
        if ended.await.unwrap_or(true) {
            return;
        }
        loop {
            match feed.recv().await {
                Ok(JobFeed::Event(of, event)) if *of == *job => {
                    if matches!(&event.what, JobEventKind::State { state, .. } if state.is_final()) {
                        return;
                    }
                }
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => break,
                Err(RecvError::Closed) => return,
            }
        }
    }
}
