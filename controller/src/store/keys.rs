//! Key stores of jobs: for each job, the last snapshot and the later changes.

use sqlx::Row as _;

use super::{Result, Store};

/// Stored state of a job's key store.
#[derive(Debug, Default)]
pub struct StoredKeys {
    /// Complete state at some time.
    pub snapshot: Option<Vec<u8>>,
    /// Later changes, in order.
    pub changes: Vec<Vec<u8>>,
}

impl Store {
    /// Reads the key store of a job.
    pub async fn keys(&self, job: &str) -> Result<StoredKeys> {
        // The number of a snapshot is that of the last change in it.
        let text = "SELECT whole, data FROM job_keys WHERE job = $1 ORDER BY whole DESC, number";
        let mut kept = StoredKeys::default();
        for row in sqlx::query(text).bind(job.to_owned()).fetch_all(&self.write).await? {
            let data = row.try_get(1)?;
            match row.try_get::<i64, _>(0)? {
                0 => kept.changes.push(data),
                _ => kept.snapshot = Some(data),
            }
        }
        Ok(kept)
    }

    /// Size of the key stores of all jobs of a user.
    pub async fn key_bytes(&self, owner: &str) -> Result<u64> {
        let text = "SELECT COALESCE(SUM(LENGTH(data)), 0) FROM submissions \
                    JOIN job_keys ON job_keys.job = submissions.job WHERE owner = $1";
        let row = sqlx::query(text).bind(owner.to_owned()).fetch_one(&self.read).await?;
        Ok(row.try_get::<i64, _>(0)? as u64)
    }

    /// Adds changes; the first one has the number `first`. Fails if that number exists: if two
    /// controllers both believe that they lead, only one can write.
    pub async fn add_key_changes(&self, job: &str, first: u64, data: Vec<u8>) -> Result<()> {
        let text = "INSERT INTO job_keys (job, whole, number, data) VALUES ($1, 0, $2, $3)";
        self.change(sqlx::query(text).bind(job.to_owned()).bind(first as i64).bind(data)).await?;
        Ok(())
    }

    /// Replaces all changes up to number `last` by a snapshot.
    pub async fn set_key_snapshot(&self, job: &str, last: u64, data: Vec<u8>) -> Result<()> {
        let mut transaction = self.begin().await?;
        let text = "DELETE FROM job_keys WHERE job = $1 AND number <= $2";
        let query = sqlx::query(text).bind(job.to_owned()).bind(last as i64);
        query.execute(&mut *transaction).await?;
        let text = "INSERT INTO job_keys (job, whole, number, data) VALUES ($1, 1, $2, $3)";
        let query = sqlx::query(text).bind(job.to_owned()).bind(last as i64).bind(data);
        query.execute(&mut *transaction).await?;
        Ok(transaction.commit().await?)
    }
}
