//! Keeps the files and records of submitted jobs within the quota of their user and the room on the disk, and deletes
//! the data of ended jobs. The hub never waits for it.

mod holdings;

use std::collections::HashMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use splay_model::churn::ChurnSchedule;
use splay_model::quantity::size_text;
use splay_protocol::api::NativeLib;
use tokio::sync::Mutex;

use self::holdings::Holdings;
use crate::disk::DataDisk;
use crate::hub::{Hub, HubStopped};
use crate::result_files::ResultStorage;
use crate::state::{Event, JobSpec, Micros, Rejected};
use crate::store::{KeptJob, Store, StoreError, kept_files, record_bytes};

/// The default quota on a large disk, and with PostgreSQL.
const MAX_DEFAULT_QUOTA: u64 = 8 << 30;

/// After this time the submissions of a user are counted again, because records grow with their jobs.
const ESTIMATE_LIFETIME: Duration = Duration::from_secs(60);

/// Reason why a submission or deletion fails.
#[derive(Debug, thiserror::Error)]
pub enum SubmissionError {
    /// The quota of the user or the disk has no room.
    #[error("{0}")]
    NoRoom(String),
    /// A job that is submitted again has lost this file.
    #[error("the file `{0}` was deleted: submit the program again with its files")]
    FileDeleted(String),
    #[error(transparent)]
    Rejected(#[from] Rejected),
    #[error(transparent)]
    Stopped(#[from] HubStopped),
    #[error(transparent)]
    Store(#[from] StoreError),
}

type Result<T> = std::result::Result<T, SubmissionError>;

/// Size of a user's submissions at a time, with all files of later ones, whether they were new or not.
#[derive(Debug, Clone, Copy)]
struct Estimate {
    counted: Instant,
    bytes: u64,
}

/// The submissions of all users.
pub struct Submissions {
    hub: Hub,
    store: Store,
    results: ResultStorage,
    disk: DataDisk,
    /// Configured quota of each user.
    quota: Option<u64>,
    /// A user's lock is held until the hub has the new job. So each other submission of the user is a job, or abandoned.
    users: std::sync::Mutex<HashMap<String, Arc<Mutex<Option<Estimate>>>>>,
    /// Held while files are added or removed.
    files: Mutex<()>,
}

impl Submissions {
    /// `quota` is the configured size of one user's submissions.
    pub fn new(
        hub: Hub,
        store: Store,
        results: ResultStorage,
        disk: DataDisk,
        quota: Option<u64>,
    ) -> Submissions {
        Submissions { hub, store, results, disk, quota, users: Default::default(), files: Mutex::default() }
    }

    /// Stores the files of a job by their digests, and passes the job to the hub. Its other files must be stored.
    pub async fn submit(
        &self,
        spec: JobSpec,
        churn: Option<ChurnSchedule>,
        files: Vec<(String, Vec<u8>)>,
    ) -> Result<()> {
        let mut sent: HashMap<String, Vec<u8>> = files.into_iter().collect();
        // Before the quota, or the user would delete other jobs in vain.
        for file in &spec.files {
            if !sent.contains_key(&file.sha256) && !self.store.has_file(&file.sha256).await? {
                return Err(SubmissionError::FileDeleted(file.path.clone()));
            }
        }
        let new = KeptJob {
            job: spec.id.clone(),
            record_bytes: record_bytes(&spec, churn.as_ref().map_or(0, |churn| churn.events().len())),
            deleted: false,
            files: kept_files(&spec),
        };
        let user = self
            .users
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(spec.owner.clone())
            .or_default()
            .clone();
        let mut estimate = user.lock().await;
        let mut deleted = self.plan_room(&spec.owner, &new, &mut estimate).await?;
        let mut stored = self.store_files(&spec, new.record_bytes, &mut sent).await;
        // Deleted jobs are forgotten only after the new one is accepted, unless the disk needs their room first.
        if matches!(stored, Err(SubmissionError::NoRoom(_))) && !deleted.is_empty() {
            self.forget_all(std::mem::take(&mut deleted)).await?;
            stored = self.store_files(&spec, new.record_bytes, &mut sent).await;
        }
        stored?;
        match self.hub.apply(Event::Submit(Box::new(spec), churn)).await? {
            Err(rejected) if rejected != Rejected::Delayed => {
                self.forget(&new.job).await?;
                return Err(rejected.into());
            }
            result => result?,
        }
        if let Err(error) = self.forget_all(deleted).await {
            // The user's next submission counts again.
            tracing::warn!(job = new.job, "deleted jobs have not made room: {error}");
        }
        Ok(())
    }

    /// The quota of a user on a disk with room.
    pub fn max_quota(&self) -> u64 {
        self.quota.unwrap_or(MAX_DEFAULT_QUOTA)
    }

    /// The quota of a user who has `own` bytes and adds `more`.
    async fn quota(&self, own: u64, more: u64) -> Result<u64> {
        if let Some(quota) = self.quota {
            return Ok(quota);
        }
        let space = self.disk.room_for(&self.store, more).await?.space;
        Ok(MAX_DEFAULT_QUOTA.min(own.saturating_add(space) / 2))
    }

    /// Returns the user's deleted jobs that must be forgotten, so that a new one fits into the quota.
    async fn plan_room(
        &self,
        owner: &str,
        new: &KeptJob,
        estimate: &mut Option<Estimate>,
    ) -> Result<Vec<String>> {
        let at_most = new.record_bytes + new.files.iter().map(|file| file.bytes).sum::<u64>();
        if let Some(known) = estimate.as_mut().filter(|known| known.counted.elapsed() < ESTIMATE_LIFETIME)
            && known.bytes + at_most <= self.quota(known.bytes, at_most).await?
        {
            known.bytes += at_most;
            return Ok(Vec::new());
        }
        let jobs = self.store.kept_jobs(owner).await?;
        let holdings = Holdings::new(&jobs, new);
        let (own, more) = (holdings.bytes, holdings.new_bytes);
        let quota = self.quota(own, more).await?;
        let Some((deleted, left)) = holdings.make_room(quota) else {
            // A full disk makes the default quota small, and is the real reason.
            self.check_disk(new.record_bytes).await?;
            let limit = match self.quota {
                None if quota < MAX_DEFAULT_QUOTA => "half of the space on the controller's disk",
                _ => "the controller's option max_user_submission_bytes",
            };
            let advice = if more > quota {
                "it is larger than the whole quota"
            } else {
                "`splay delete JOB` makes room"
            };
            let (own, quota, more) = (size_text(own), size_text(quota), size_text(more));
            return Err(SubmissionError::NoRoom(format!(
                "the submissions of {owner} take {own} of {quota} ({limit}), and this one needs {more}; {advice}"
            )));
        };
        *estimate = deleted.is_empty().then(|| Estimate { counted: Instant::now(), bytes: left + more });
        Ok(deleted.into_iter().map(str::to_owned).collect())
    }

    async fn forget_all(&self, deleted: Vec<String>) -> Result<()> {
        for job in deleted {
            tracing::info!(job, "this deleted job is forgotten, to make room for a new one");
            self.forget(&job).await?;
        }
        Ok(())
    }

    async fn store_files(
        &self,
        spec: &JobSpec,
        record_bytes: u64,
        sent: &mut HashMap<String, Vec<u8>>,
    ) -> Result<()> {
        let own = spec.files.iter().map(|file| (&file.sha256, &file.path));
        let needed: HashMap<&String, &String> =
            own.chain(spec.native.iter().map(|build| (&build.sha256, &build.name))).collect();
        let _files = self.files.lock().await;
        let (mut new, mut bytes) = (Vec::new(), record_bytes);
        for (sha256, name) in needed {
            if !self.store.has_file(sha256).await? {
                let data = sent.get(sha256).ok_or_else(|| SubmissionError::FileDeleted(name.clone()))?;
                bytes += data.len() as u64;
                new.push(sha256);
            }
        }
        self.check_disk(bytes).await?;
        let new = new.into_iter().filter_map(|sha256| sent.remove_entry(sha256)).collect();
        Ok(self.store.add_submission(spec, record_bytes, new).await?)
    }

    async fn check_disk(&self, bytes: u64) -> Result<()> {
        if self.disk.room_for(&self.store, bytes).await?.fits {
            return Ok(());
        }
        let bytes = size_text(bytes);
        Err(SubmissionError::NoRoom(format!(
            "the controller's disk has no room for {bytes}; `splay delete JOB` makes room"
        )))
    }

    async fn release_files(&self, job: &str, with_program: bool) -> Result<()> {
        let _files = self.files.lock().await;
        Ok(self.disk.insist(&self.store, || self.store.release_files(job, with_program)).await?)
    }

    /// Removes a job whose data were deleted, or a submission that has not become a job.
    async fn forget(&self, job: &str) -> Result<()> {
        self.release_files(job, true).await?;
        Ok(self.hub.apply(Event::ForgetJob(job.to_owned())).await??)
    }

    /// Removes the submissions from before this time whose request was cut before they became jobs.
    pub async fn forget_abandoned(&self, before: Micros) -> Result<()> {
        for job in self.store.abandoned_submissions(before).await? {
            let id = job.clone();
            // On a full disk, a job can be in memory alone.
            if !self.hub.query(move |state| state.jobs().contains_key(&id)).await? {
                self.forget(&job).await?;
            }
        }
        Ok(())
    }

    /// Deletes the logs, results and inputs of an ended job, also on a full disk.
    pub async fn delete_data(&self, job: &str, why: String) -> Result<()> {
        match self.hub.apply(Event::Remove { job: job.to_owned(), why }).await? {
            // The hub waits for the room that this makes.
            Err(Rejected::Delayed) => {
                self.results.remove(job).await;
                self.disk.insist(&self.store, || self.store.remove_job_data(job)).await?;
            }
            result => result?,
        }
        self.release_files(job, false).await
    }

    /// Stores a build of a native library.
    pub async fn add_native(&self, library: &NativeLib, data: Vec<u8>) -> Result<()> {
        let _files = self.files.lock().await;
        self.check_disk(library.bytes).await?;
        self.store.put_files(vec![(library.sha256.clone(), data)]).await?;
        Ok(self.store.add_native(library).await?)
    }

    /// Removes a build of a native library. Returns false if there is none.
    pub async fn remove_native(&self, sha256: &str) -> Result<bool> {
        let _files = self.files.lock().await;
        Ok(self.disk.insist(&self.store, || self.store.remove_native(sha256)).await?)
    }
}
