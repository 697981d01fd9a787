//! Result files: their received sizes, and their bytes if they are not in a folder.

use std::collections::BTreeMap;

use splay_protocol::api::{MissingResult, ResultFile};
use splay_protocol::session::ResultPart;
use sqlx::Row as _;
use sqlx::any::AnyRow;

use super::pool::Connection;
use super::{Result, Store, Value, number, text, upsert};

/// Names a result file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResultKey {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance.
    pub position: u32,
    /// Relative path.
    pub path: String,
}

/// The state of a result file of `bytes` bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResultRow {
    /// The file has its room, and `received` bytes have arrived.
    Stored { bytes: u64, received: u64 },
    /// The file is left out.
    Missing { bytes: u64, why: String },
}

impl Store {
    /// Returns the result files of a job, by position and path.
    pub async fn results(&self, job: &str) -> Result<Vec<ResultFile>> {
        let text = "SELECT position, path, total_bytes, received_bytes FROM results WHERE job = $1 AND missing = '' ORDER BY position, path";
        let rows = sqlx::query(text).bind(job.to_owned()).fetch_all(&self.read).await?;
        let file = |row: &AnyRow| {
            Ok(ResultFile {
                position: row.try_get::<i64, _>(0)? as u32,
                path: row.try_get(1)?,
                bytes: row.try_get::<i64, _>(2)? as u64,
                received_bytes: row.try_get::<i64, _>(3)? as u64,
            })
        };
        rows.iter().map(file).collect()
    }

    /// Returns the result files of a job that are left out, by position and path.
    pub async fn missing_results(&self, job: &str) -> Result<Vec<MissingResult>> {
        let text = "SELECT position, path, total_bytes, missing FROM results WHERE job = $1 AND missing <> '' ORDER BY position, path";
        let rows = sqlx::query(text).bind(job.to_owned()).fetch_all(&self.read).await?;
        let file = |row: &AnyRow| {
            Ok(MissingResult {
                position: row.try_get::<i64, _>(0)? as u32,
                path: row.try_get(1)?,
                bytes: row.try_get::<i64, _>(2)? as u64,
                why: row.try_get(3)?,
            })
        };
        rows.iter().map(file).collect()
    }

    /// Returns the state of a result file.
    pub async fn result_row(&self, key: &ResultKey) -> Result<Option<ResultRow>> {
        let text = "SELECT total_bytes, received_bytes, missing FROM results WHERE job = $1 AND position = $2 AND path = $3";
        let query = sqlx::query(text).bind(key.job.clone()).bind(i64::from(key.position));
        let Some(row) = query.bind(key.path.clone()).fetch_optional(&self.write).await? else {
            return Ok(None);
        };
        let (bytes, received) = (row.try_get::<i64, _>(0)? as u64, row.try_get::<i64, _>(1)? as u64);
        let why: String = row.try_get(2)?;
        Ok(Some(if why.is_empty() {
            ResultRow::Stored { bytes, received }
        } else {
            ResultRow::Missing { bytes, why }
        }))
    }

    /// Reads a result file from `offset` to the end of the stored part there.
    pub async fn result_bytes(
        &self,
        job: &str,
        position: u32,
        path: &str,
        offset: u64,
    ) -> Result<Option<Vec<u8>>> {
        let text = "SELECT first_byte, data FROM result_parts WHERE job = $1 AND position = $2 AND path = $3 AND first_byte <= $4 ORDER BY first_byte DESC LIMIT 1";
        let query = sqlx::query(text).bind(job.to_owned()).bind(i64::from(position)).bind(path.to_owned());
        let Some(row) = query.bind(offset as i64).fetch_optional(&self.read).await? else { return Ok(None) };
        let first = row.try_get::<i64, _>(0)? as u64;
        let mut data: Vec<u8> = row.try_get(1)?;
        let before = usize::try_from(offset - first).unwrap_or(usize::MAX);
        if before >= data.len() {
            return Ok(None);
        }
        data.drain(..before);
        Ok(Some(data))
    }
}

async fn remove_rows(connection: &mut Connection, text: &'static str, key: &ResultKey) -> Result<()> {
    let query = sqlx::query(text).bind(key.job.clone()).bind(i64::from(key.position));
    query.bind(key.path.clone()).execute(connection).await?;
    Ok(())
}

const REMOVE_FILE: &str = "DELETE FROM results WHERE job = $1 AND position = $2 AND path = $3";
const REMOVE_PARTS: &str = "DELETE FROM result_parts WHERE job = $1 AND position = $2 AND path = $3";

/// Stores or removes the rows of result files. A file that is left out keeps no parts.
pub(super) async fn store_rows(
    connection: &mut Connection,
    files: &BTreeMap<ResultKey, Option<ResultRow>>,
) -> Result<()> {
    let mut rows = Vec::new();
    for (key, row) in files {
        if !matches!(row, Some(ResultRow::Stored { .. })) {
            remove_rows(connection, REMOVE_PARTS, key).await?;
        }
        let (bytes, received, why) = match row {
            Some(ResultRow::Stored { bytes, received }) => (*bytes, *received, ""),
            Some(ResultRow::Missing { bytes, why }) => (*bytes, 0, why.as_str()),
            None => {
                remove_rows(connection, REMOVE_FILE, key).await?;
                continue;
            }
        };
        let position = number(key.position.into());
        rows.push(vec![
            text(&key.job),
            position,
            text(&key.path),
            number(bytes),
            number(received),
            text(why),
        ]);
    }
    let columns = ["job", "position", "path", "total_bytes", "received_bytes", "missing"];
    upsert(connection, "results", &columns, 3, rows).await
}

/// Stores parts of result files. The first part of a file replaces an earlier file.
pub(super) async fn store_parts(connection: &mut Connection, parts: &[ResultPart]) -> Result<()> {
    for part in parts {
        if part.offset == 0 {
            let key = ResultKey { job: part.job.clone(), position: part.position, path: part.path.clone() };
            remove_rows(connection, REMOVE_PARTS, &key).await?;
        }
        let row = vec![
            text(&part.job),
            number(part.position.into()),
            text(&part.path),
            number(part.offset),
            Value::Bytes(part.data.to_vec()),
        ];
        let columns = ["job", "position", "path", "first_byte", "data"];
        upsert(connection, "result_parts", &columns, 4, vec![row]).await?;
    }
    Ok(())
}

/// Removes the logs, results, counters, views and keys of a job.
pub(super) async fn remove_job_data(connection: &mut Connection, job: &str) -> Result<()> {
    for text in [
        "DELETE FROM logs WHERE job = $1",
        "DELETE FROM results WHERE job = $1",
        "DELETE FROM result_parts WHERE job = $1",
        "DELETE FROM job_keys WHERE job = $1",
        "DELETE FROM counters WHERE job = $1",
        "DELETE FROM views WHERE job = $1",
    ] {
        sqlx::query(text).bind(job.to_owned()).execute(&mut *connection).await?;
    }
    Ok(())
}
