//! The space that the files of an SQLite database take.

use sqlx::{AssertSqlSafe, Executor as _, Row as _};

use super::{Result, Store, sqlite};

/// The defaults of SQLite.
const PAGE_BYTES: u64 = 4096;
const CHECKPOINT_PAGES: u64 = 1000;

impl Store {
    /// Bytes of the SQLite file that removed data have left, and new ones will use.
    pub async fn reusable_bytes(&self) -> Result<u64> {
        if self.postgres {
            return Ok(0);
        }
        let text = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size";
        // The hub asks, and must not wait for the connections of users.
        Ok(sqlx::query(text).fetch_one(&self.write).await?.try_get::<i64, _>(0)? as u64)
    }

    /// Moves the write-ahead log of SQLite into the database, so that its space can be used again. If a reader needs the log or the
    /// database has no room, the log stays.
    pub async fn shrink_write_ahead_log(&self) {
        if !self.has_write_ahead_log {
            return;
        }
        let Ok(mut connection) = self.write.acquire().await else { return };
        // A backup reads for minutes, and no change must wait for it.
        for statement in ["PRAGMA busy_timeout = 0", "PRAGMA wal_checkpoint(TRUNCATE)"] {
            if let Err(error) = connection.execute(statement).await {
                tracing::debug!("{statement}: {error}");
            }
        }
        if let Err(error) = connection.execute(sqlite::wait_for_locks()).await {
            tracing::debug!("busy_timeout: {error}");
        }
    }

    /// Has SQLite make a checkpoint at the latest when its write-ahead log reaches this size.
    pub async fn checkpoint_at(&self, bytes: u64) {
        let text = format!("PRAGMA wal_autocheckpoint = {}", (bytes / PAGE_BYTES).clamp(1, CHECKPOINT_PAGES));
        if let Err(error) = self.write.execute(AssertSqlSafe(text)).await {
            tracing::debug!("wal_autocheckpoint: {error}");
        }
    }
}
