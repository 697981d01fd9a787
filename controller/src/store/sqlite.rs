//! Sets up connections to SQLite, and begins transactions, also after one has failed on a full disk.
//!
//! SQLite rolls such a transaction back by itself, and sqlx goes on counting it as open. sqlx would make savepoints of all later
//! transactions, and after one more rollback none of them would reach the disk.

use std::path::Path;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use splay_drivers::system::file_system::FileSystem;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Error, Executor as _, SqliteConnection};

use super::pool::{Pool, Transaction};

/// A change waits this long for another process's lock. A backup can hold one for minutes.
pub(super) const LOCK_TIMEOUT: Duration = Duration::from_secs(3600);

/// The characters of a path that a URL has to escape.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// The URL of a database in this file, which is created if it's missing.
pub fn file_url(path: &Path) -> String {
    // SQLite would take a relative path that begins with `file:` for a URL of its own.
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    format!("sqlite://{}?mode=rwc", percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED))
}

pub(super) fn wait_for_locks() -> AssertSqlSafe<String> {
    AssertSqlSafe(format!("PRAGMA busy_timeout = {}", LOCK_TIMEOUT.as_millis()))
}

/// Whether the URL names an SQLite file on a network file system.
pub(super) fn is_remote(url: &str) -> bool {
    url.starts_with("sqlite:")
        && url
            .parse::<SqliteConnectOptions>()
            .is_ok_and(|options| FileSystem::of(options.get_filename()).is_remote())
}

/// A write-ahead log needs shared memory, so SQLite doesn't support it on a network file system.
pub(super) async fn configure(connection: &mut SqliteConnection, is_remote: bool) -> Result<(), Error> {
    if is_remote {
        match connection.execute("PRAGMA journal_mode = TRUNCATE").await {
            // SQLITE_BUSY: another controller is still using the log, and backing it up has to work.
            Err(Error::Database(error)) if error.code().as_deref() == Some("5") => {}
            result => result.map(drop)?,
        }
    }
    connection.execute(wait_for_locks()).await?;
    if !is_remote {
        connection.execute("PRAGMA journal_mode = WAL").await?;
    }
    // A commit must be on disk before the controller acknowledges a report.
    connection.execute("PRAGMA synchronous = FULL").await.map(drop)
}

/// Begins a transaction that is part of no other one.
pub(super) async fn begin(pool: &Pool) -> Result<Transaction, Error> {
    loop {
        // sqlx refuses a statement of its caller while it counts an open transaction, and then rolls that one back.
        match pool.acquire().await?.begin(Some("BEGIN")).await {
            Err(Error::InvalidSavePointStatement) => {}
            result => return result,
        }
        let mut connection = pool.acquire().await?;
        if connection.is_in_transaction() {
            // With a transaction to roll back, the count is right again.
            connection.execute("BEGIN").await?;
            drop(connection.begin(Some("BEGIN")).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::store::Store;

    #[tokio::test]
    async fn a_database_and_its_copy_are_in_the_folder_of_any_name() {
        let parent = tempfile::tempdir().unwrap();
        for name in ["run%20one", "why?mode=ro", "a#b", "it's \"so\"", "donne\u{301}es", "a b\\c", "100%"] {
            let folder = parent.path().join(name);
            std::fs::create_dir(&folder).unwrap();
            let store = Store::open_file(&folder.join("test.db")).await.unwrap();
            store.copy_to(&folder.join("copy.db")).await.unwrap();
            assert!(folder.join("test.db").exists() && folder.join("copy.db").exists(), "{name}");
        }
    }

    #[tokio::test]
    async fn changes_are_stored_after_sqlite_has_rolled_back_by_itself() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_file(&folder.path().join("test.db")).await.unwrap();
        let mut failed = store.begin().await.unwrap();
        sqlx::query("ROLLBACK").execute(&mut *failed).await.unwrap();
        drop(failed);
        drop(store.begin().await.unwrap());
        store.set_blacklist(vec!["host".to_owned()]).await.unwrap();
        // Another connection reads it.
        assert_eq!(store.blacklist().await.unwrap(), ["host"]);
    }

    #[tokio::test]
    async fn a_database_on_a_network_gives_up_its_write_ahead_log_and_keeps_its_data() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let earlier = Store::open_file(&path("live")).await.unwrap();
        earlier.set_blacklist(vec!["host".to_owned()]).await.unwrap();
        for (from, to) in [("live", "killed"), ("live-wal", "killed-wal")] {
            std::fs::copy(path(from), path(to)).unwrap();
        }
        for name in ["killed", "live"] {
            let store = Store::connect_with(&super::file_url(&path(name)), true).await.unwrap();
            assert_eq!(store.blacklist().await.unwrap(), ["host"]);
            store.set_blacklist(Vec::new()).await.unwrap();
            assert!(!path("killed-wal").exists() && !path("killed-shm").exists());
        }
    }
}
