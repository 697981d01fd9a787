//! Blocks of log lines.
//!
//! Splayds send blocks of lines, which are stored as they are. Reading merges the blocks of all splayds by
//! time.

use sqlx::Row as _;

use super::{Result, Store};

/// Sender and time span of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockInfo {
    /// Identifier of the sender.
    pub splayd: String,
    /// Number of the report.
    pub sequence: u64,
    /// Time of the first line.
    pub first_us: u64,
    /// Time of the last line.
    pub last_us: u64,
    /// Number of log lines in the block.
    pub lines: u64,
    /// Grows with each block that a controller stores; 0 for blocks of early versions.
    pub arrival: u64,
}

/// Compressed lines.
pub type Block = Vec<u8>;

impl Store {
    /// Returns the blocks of a job's log, by splayd and report.
    pub async fn log_blocks(&self, job: &str) -> Result<Vec<BlockInfo>> {
        let text = "SELECT splayd, sequence, first_us, last_us, line_count, arrival FROM logs WHERE job = $1 ORDER BY splayd, sequence";
        let rows = sqlx::query(text).bind(job.to_owned()).fetch_all(&self.read).await?;
        let mut blocks = Vec::with_capacity(rows.len());
        for row in rows {
            blocks.push(BlockInfo {
                splayd: row.try_get(0)?,
                sequence: row.try_get::<i64, _>(1)? as u64,
                first_us: row.try_get::<i64, _>(2)? as u64,
                last_us: row.try_get::<i64, _>(3)? as u64,
                lines: row.try_get::<i64, _>(4)? as u64,
                arrival: row.try_get::<i64, _>(5)? as u64,
            });
        }
        Ok(blocks)
    }

    /// Returns the arrival of the latest block of all jobs.
    pub async fn last_arrival(&self) -> Result<u64> {
        let row = sqlx::query("SELECT MAX(arrival) FROM logs").fetch_one(&self.write).await?;
        Ok(row.try_get::<Option<i64>, _>(0)?.unwrap_or(0) as u64)
    }

    /// Returns the compressed lines of a block.
    pub async fn log_block(&self, job: &str, splayd: &str, sequence: u64) -> Result<Option<Block>> {
        let text = "SELECT data FROM logs WHERE job = $1 AND splayd = $2 AND sequence = $3";
        let query = sqlx::query(text).bind(job.to_owned()).bind(splayd.to_owned()).bind(sequence as i64);
        let row = query.fetch_optional(&self.read).await?;
        Ok(row.map(|row| row.try_get(0)).transpose()?)
    }
}
