//! The files and records of submitted jobs, and their owners. A file is stored once, as long as a job or a native library
//! refers to it.

use std::collections::{BTreeMap, BTreeSet};

use splay_protocol::submission::{CHURN_FILE, FAULTS_FILE, TOPOLOGY_FILE};
use sqlx::{AssertSqlSafe, Row as _};

use super::pool::Connection;
use super::{Result, Store, number, parse_record, results, set_aside, text, upsert};
use crate::state::{JobSpec, Micros};

/// Size of the small rows that every job has.
const JOB_BYTES: u64 = 4 << 10;

/// Size of a row without long texts, with its entries in indexes.
const ROW_BYTES: u64 = 200;

/// A file that a job keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptFile {
    /// Digest of its content.
    pub sha256: String,
    /// Bytes that count for the owner of the job.
    pub bytes: u64,
    /// True if it stays when the data of the job are deleted.
    pub program: bool,
}

/// The part of a job that counts as its submission.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeptJob {
    /// Identifier of the job.
    pub job: String,
    /// Size of its rows other than logs, results and files.
    pub record_bytes: u64,
    /// True if its logs and results were removed.
    pub deleted: bool,
    /// The files that it still has.
    pub files: Vec<KeptFile>,
}

/// Returns the files of a job, each content once. Native libraries count for no user.
pub fn kept_files(spec: &JobSpec) -> Vec<KeptFile> {
    let own = spec.files.iter().map(|file| {
        let program = file.path == spec.app
            || file.path.ends_with(".lua")
            || [TOPOLOGY_FILE, FAULTS_FILE, CHURN_FILE].contains(&file.path.as_str());
        (&file.sha256, file.bytes, program)
    });
    let mut files: BTreeMap<&String, KeptFile> = BTreeMap::new();
    for (sha256, bytes, program) in own.chain(spec.native.iter().map(|build| (&build.sha256, 0, true))) {
        let new = || KeptFile { sha256: sha256.clone(), bytes, program };
        files.entry(sha256).or_insert_with(new).program |= program;
    }
    files.into_values().collect()
}

/// Size of the record of a new job with this many steps of churn. The store measures it after the end of the job.
pub fn record_bytes(spec: &JobSpec, steps: usize) -> u64 {
    let description = serde_json::to_string(spec).expect("records have text keys only");
    JOB_BYTES + description.len() as u64 + ROW_BYTES * (spec.files.len() + steps) as u64
}

async fn insert_job(connection: &mut Connection, spec: &JobSpec, record_bytes: u64) -> Result<()> {
    let row = vec![text(&spec.id), text(&spec.owner), number(spec.submitted_us), number(record_bytes)];
    upsert(connection, "submissions", &["job", "owner", "submitted_us", "record_bytes"], 1, vec![row])
        .await?;
    let row = |file: KeptFile| {
        vec![text(&spec.id), text(&file.sha256), number(file.bytes), number(file.program.into())]
    };
    let rows = kept_files(spec).into_iter().map(row).collect();
    upsert(connection, "job_files", &["job", "sha256", "bytes", "program"], 2, rows).await
}

async fn insert_files(connection: &mut Connection, mut files: Vec<(String, Vec<u8>)>) -> Result<()> {
    // In one order: otherwise two transactions with the same files can wait for each other.
    files.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    for (sha256, data) in files {
        let text = "INSERT INTO files (sha256, data) VALUES ($1, $2) ON CONFLICT (sha256) DO NOTHING";
        sqlx::query(text).bind(sha256).bind(data).execute(&mut *connection).await?;
    }
    Ok(())
}

async fn remove_file_if_unused(connection: &mut Connection, sha256: String) -> Result<()> {
    let text = "DELETE FROM files WHERE sha256 = $1 AND NOT EXISTS (SELECT 1 FROM job_files WHERE sha256 = $1) \
                AND NOT EXISTS (SELECT 1 FROM native WHERE sha256 = $1)";
    sqlx::query(text).bind(sha256).execute(connection).await?;
    Ok(())
}

async fn release_files(connection: &mut Connection, job: &str, with_program: bool) -> Result<()> {
    let text = "DELETE FROM job_files WHERE job = $1 AND program <= $2 RETURNING sha256";
    let query = sqlx::query(text).bind(job.to_owned()).bind(i64::from(with_program));
    for row in query.fetch_all(&mut *connection).await? {
        remove_file_if_unused(connection, row.try_get(0)?).await?;
    }
    Ok(())
}

/// Sets the size of a job's record to that of its rows.
pub(super) async fn measure_record(connection: &mut Connection, job: &str) -> Result<()> {
    let sum = |(table, bytes): (&str, &str)| {
        format!("(SELECT COALESCE(SUM({ROW_BYTES} + {bytes}), 0) FROM {table} WHERE job = $1)")
    };
    let sums = [
        ("job_states", "LENGTH(data)"),
        ("job_hosts", "LENGTH(data)"),
        ("job_events", "LENGTH(data)"),
        ("job_keys", "LENGTH(data)"),
        ("views", "LENGTH(data)"),
        ("results", "LENGTH(path)"),
        ("counters", "0"),
        ("job_files", "0"),
    ];
    let text = format!(
        "UPDATE submissions SET record_bytes = {JOB_BYTES} + COALESCE((SELECT LENGTH(spec) FROM jobs WHERE id = $1), 0) \
         + {} WHERE job = $1",
        sums.map(sum).join(" + ")
    );
    sqlx::query(AssertSqlSafe(text)).bind(job.to_owned()).execute(connection).await?;
    Ok(())
}

/// Removes the rows that a job has after its data and files are gone.
pub(super) async fn forget_job(connection: &mut Connection, job: &str) -> Result<()> {
    for text in [
        "DELETE FROM jobs WHERE id = $1",
        "DELETE FROM job_states WHERE job = $1",
        "DELETE FROM job_hosts WHERE job = $1",
        "DELETE FROM job_events WHERE job = $1",
        "DELETE FROM finished_jobs WHERE job = $1",
        "DELETE FROM submissions WHERE job = $1",
    ] {
        sqlx::query(text).bind(job.to_owned()).execute(&mut *connection).await?;
    }
    Ok(())
}

/// Gives the jobs of earlier versions their rows.
pub(super) async fn fill_from_earlier_jobs(connection: &mut Connection) -> Result<()> {
    let text = "SELECT id FROM jobs WHERE NOT EXISTS (SELECT 1 FROM submissions WHERE job = jobs.id)";
    for row in sqlx::query(text).fetch_all(&mut *connection).await? {
        // One at a time: a record can have the text of a large topology.
        let query = sqlx::query("SELECT spec FROM jobs WHERE id = $1").bind(row.try_get::<String, _>(0)?);
        let spec = query.fetch_one(&mut *connection).await?.try_get(0)?;
        let Some(spec) = set_aside(parse_record::<JobSpec>("jobs", spec)) else { continue };
        insert_job(connection, &spec, 0).await?;
        measure_record(connection, &spec.id).await?;
    }
    Ok(())
}

/// The caller must not add and release files at the same time: PostgreSQL would remove a file that a new job has just
/// found there.
impl Store {
    /// Stores files by their digests.
    pub async fn put_files(&self, files: Vec<(String, Vec<u8>)>) -> Result<()> {
        let mut transaction = self.begin().await?;
        insert_files(&mut transaction, files).await?;
        Ok(transaction.commit().await?)
    }

    /// Returns a file by its digest.
    pub async fn file(&self, sha256: &str) -> Result<Option<Vec<u8>>> {
        let query = sqlx::query("SELECT data FROM files WHERE sha256 = $1").bind(sha256.to_owned());
        let row = query.fetch_optional(&self.read).await?;
        Ok(row.map(|row| row.try_get(0)).transpose()?)
    }

    /// True if the file with this digest is stored.
    pub async fn has_file(&self, sha256: &str) -> Result<bool> {
        let query = sqlx::query("SELECT sha256 FROM files WHERE sha256 = $1").bind(sha256.to_owned());
        Ok(query.fetch_optional(&self.read).await?.is_some())
    }

    /// Stores the files of a new job, and counts them and its record for its owner.
    pub async fn add_submission(
        &self,
        spec: &JobSpec,
        record_bytes: u64,
        files: Vec<(String, Vec<u8>)>,
    ) -> Result<()> {
        let mut transaction = self.begin().await?;
        insert_files(&mut transaction, files).await?;
        insert_job(&mut transaction, spec, record_bytes).await?;
        Ok(transaction.commit().await?)
    }

    /// Returns the jobs of a user, oldest first.
    pub async fn kept_jobs(&self, owner: &str) -> Result<Vec<KeptJob>> {
        let text = "SELECT job_files.job, sha256, bytes, program FROM submissions \
                    JOIN job_files ON job_files.job = submissions.job WHERE owner = $1";
        let mut files: BTreeMap<String, Vec<KeptFile>> = BTreeMap::new();
        for row in sqlx::query(text).bind(owner.to_owned()).fetch_all(&self.read).await? {
            let (bytes, program) = (row.try_get::<i64, _>(2)? as u64, row.try_get::<i64, _>(3)? != 0);
            files.entry(row.try_get(0)?).or_default().push(KeptFile {
                sha256: row.try_get(1)?,
                bytes,
                program,
            });
        }
        let text = "SELECT submissions.job, record_bytes, COALESCE(removed_us, 0) FROM submissions \
                    LEFT JOIN finished_jobs ON finished_jobs.job = submissions.job WHERE submissions.owner = $1 \
                    ORDER BY submissions.submitted_us";
        let mut jobs = Vec::new();
        for row in sqlx::query(text).bind(owner.to_owned()).fetch_all(&self.read).await? {
            let job: String = row.try_get(0)?;
            let (record_bytes, deleted) = (row.try_get::<i64, _>(1)? as u64, row.try_get::<i64, _>(2)? != 0);
            jobs.push(KeptJob { files: files.remove(&job).unwrap_or_default(), job, record_bytes, deleted });
        }
        Ok(jobs)
    }

    /// Returns the submissions from before this time that have not become jobs: their request was cut.
    pub async fn abandoned_submissions(&self, before: Micros) -> Result<BTreeSet<String>> {
        let text = "SELECT job FROM submissions WHERE submitted_us < $1 \
                    AND NOT EXISTS (SELECT 1 FROM jobs WHERE id = submissions.job)";
        let rows = sqlx::query(text).bind(before as i64).fetch_all(&self.read).await?;
        rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    /// Takes the files from a job, and removes those that nothing else refers to.
    pub async fn release_files(&self, job: &str, with_program: bool) -> Result<()> {
        let mut transaction = self.begin().await?;
        release_files(&mut transaction, job, with_program).await?;
        Ok(transaction.commit().await?)
    }

    /// Removes the logs, results, counters, views and keys of a job, without a change of its state.
    pub async fn remove_job_data(&self, job: &str) -> Result<()> {
        let mut transaction = self.begin().await?;
        results::remove_job_data(&mut transaction, job).await?;
        Ok(transaction.commit().await?)
    }

    /// Removes the description of a build. Jobs that use it keep the file. Returns false if there is no such build.
    pub async fn remove_native(&self, sha256: &str) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let query = sqlx::query("DELETE FROM native WHERE sha256 = $1").bind(sha256.to_owned());
        let found = query.execute(&mut *transaction).await?.rows_affected() > 0;
        if found {
            remove_file_if_unused(&mut transaction, sha256.to_owned()).await?;
        }
        transaction.commit().await?;
        Ok(found)
    }
}
