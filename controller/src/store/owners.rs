//! The owner of a removed user's jobs.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use sqlx::Row as _;

use super::{Result, Store, StoreError, json, text, upsert};

/// Jobs that SQLite changes at a time: a record can have the text of a large topology.
const BATCH: usize = 100;

impl Store {
    /// Returns the names of all owners of ended jobs.
    pub async fn owners(&self) -> Result<BTreeSet<String>> {
        let rows = sqlx::query("SELECT DISTINCT owner FROM finished_jobs").fetch_all(&self.read).await?;
        rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    /// Gives the ended jobs of a user to another owner.
    pub async fn rename_owner(&self, from: &str, to: &str) -> Result<()> {
        let query = sqlx::query("UPDATE submissions SET owner = $1 WHERE owner = $2");
        self.change(query.bind(to.to_owned()).bind(from.to_owned())).await?;
        let query = sqlx::query("SELECT job FROM finished_jobs WHERE owner = $1").bind(from.to_owned());
        let rows = query.fetch_all(&self.read).await?;
        let ids: Vec<String> =
            rows.iter().map(|row| row.try_get(0)).collect::<std::result::Result<_, _>>()?;
        // With PostgreSQL, the controller commits changes of jobs at the same time. One job cannot cause a deadlock.
        for some in ids.chunks(if self.postgres { 1 } else { BATCH }) {
            let mut transaction = self.begin().await?;
            for id in some {
                for (table, column, key) in [("jobs", "spec", "id"), ("finished_jobs", "summary", "job")] {
                    let select = format!("SELECT {column} FROM {table} WHERE {key} = $1");
                    let query = sqlx::query(sqlx::AssertSqlSafe(select)).bind(id.clone());
                    let Some(row) = query.fetch_optional(&mut *transaction).await? else { continue };
                    let record: String = row.try_get(0)?;
                    let mut record: Json = serde_json::from_str(&record)
                        .map_err(|error| StoreError::Record(table, error.to_string()))?;
                    record["owner"] = to.into();
                    if table == "jobs" {
                        let row = vec![text(id), json(&record)];
                        upsert(&mut transaction, "jobs", &["id", "spec"], 1, vec![row]).await?;
                        continue;
                    }
                    let update = "UPDATE finished_jobs SET owner = $1, summary = $2 WHERE job = $3";
                    let query = sqlx::query(update).bind(to.to_owned()).bind(record.to_string());
                    query.bind(id.clone()).execute(&mut *transaction).await?;
                }
            }
            transaction.commit().await?;
        }
        Ok(())
    }
}
