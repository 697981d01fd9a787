//! Begins transactions of SQLite, also after one has failed on a full disk.
//!
//! SQLite rolls such a transaction back by itself, and sqlx goes on counting it as open. sqlx would make savepoints of all later
//! transactions, and after one more rollback none of them would reach the disk.

use sqlx::{Any, AnyPool, Connection as _, Error, Executor as _, Transaction};

/// Begins a transaction that is part of no other one.
pub(super) async fn begin(pool: &AnyPool) -> Result<Transaction<'static, Any>, Error> {
    loop {
        // sqlx refuses a statement of its caller while it counts an open transaction, and then rolls that one back.
        match pool.begin_with("BEGIN").await {
            Err(Error::InvalidSavePointStatement) => {}
            result => return result,
        }
        let mut connection = pool.acquire().await?;
        if connection.is_in_transaction() {
            // With a transaction to roll back, the count is right again.
            connection.execute("BEGIN").await?;
            drop(connection.begin_with("BEGIN").await);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::store::Store;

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
}
