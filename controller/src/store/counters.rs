//! Work of a job's instances in each second: the sum over splayds.

use std::collections::BTreeMap;

use splay_protocol::api::JobCounters;
use splay_protocol::session::CounterRow;
use sqlx::any::AnyRow;
use sqlx::{AssertSqlSafe, Row as _};

use super::pool::Connection;
use super::{Result, Store};
use crate::state::MAX_NUMBER;

/// Most rows in an answer.
const MAX_ROWS: i64 = 100_000;

impl Store {
    /// Returns the rows of a job after `after` seconds, in the order of time.
    pub async fn counters(&self, job: &str, after: u32) -> Result<Vec<JobCounters>> {
        let text = "SELECT seconds, live, messages, sent_bytes, calls, cpu_us FROM counters WHERE job = $1 AND seconds > $2 ORDER BY seconds LIMIT $3";
        let query = sqlx::query(text).bind(job.to_owned()).bind(i64::from(after)).bind(MAX_ROWS);
        let row = |row: &AnyRow| {
            let number = |column: usize| row.try_get::<i64, _>(column).map(|value| value as u64);
            Ok(JobCounters {
                seconds: number(0)? as u32,
                live: number(1)? as u32,
                messages: number(2)?,
                bytes: number(3)?,
                calls: number(4)?,
                cpu_seconds: number(5)? as f64 / 1e6,
            })
        };
        query.fetch_all(&self.read).await?.iter().map(row).collect()
    }
}

/// Adds the work on single splayds to the sums.
pub(super) async fn add(connection: &mut Connection, counters: &[(String, Vec<CounterRow>)]) -> Result<()> {
    let mut sums: BTreeMap<(&str, u32), [u64; 5]> = BTreeMap::new();
    for (job, rows) in counters {
        for row in rows {
            let sum = sums.entry((job, row.seconds)).or_default();
            let values = [row.live.into(), row.messages, row.sent_bytes, row.calls, row.cpu_us];
            for (sum, value) in sum.iter_mut().zip(values) {
                *sum = sum.saturating_add(value);
            }
        }
    }
    // A sum that has reached the largest number stays there: more could leave the range of the column.
    let sum = |name: &&str| {
        format!(
            "{name} = CASE WHEN counters.{name} >= {MAX_NUMBER} THEN {MAX_NUMBER} \
             ELSE counters.{name} + excluded.{name} END"
        )
    };
    let columns = ["live", "messages", "sent_bytes", "calls", "cpu_us"];
    let text = format!(
        "INSERT INTO counters (job, seconds, {}) VALUES ($1, $2, $3, $4, $5, $6, $7) \
         ON CONFLICT (job, seconds) DO UPDATE SET {}",
        columns.join(", "),
        columns.iter().map(sum).collect::<Vec<_>>().join(", ")
    );
    for ((job, seconds), sum) in sums {
        let mut query =
            sqlx::query(AssertSqlSafe(text.as_str())).bind(job.to_owned()).bind(i64::from(seconds));
        for value in sum {
            // A splayd can report any number, and the sum must fit.
            query = query.bind(value.min(MAX_NUMBER) as i64);
        }
        query.execute(&mut *connection).await?;
    }
    Ok(())
}
