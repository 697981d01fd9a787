//! Ended jobs in the order of their submission, by pages.

use splay_protocol::api::JobSummary;
use sqlx::Row as _;
use sqlx::any::AnyRow;

use super::pool::Connection;
use super::{Result, Store, parse_form, set_aside};
use crate::state::Micros;
use crate::stored::StoredSummary;

/// Converts the time of submission of a summary.
pub(super) fn submitted_us(job: &JobSummary) -> Micros {
    (job.submitted_at * 1e6).round() as u64
}

/// Fills in the time of submission for jobs of earlier versions.
pub(super) async fn fill_submission_times(connection: &mut Connection) -> Result<()> {
    let text = "SELECT job, summary FROM finished_jobs WHERE submitted_us = 0";
    for row in sqlx::query(text).fetch_all(&mut *connection).await? {
        let summary = parse_form::<StoredSummary, JobSummary>("finished_jobs", row.try_get(1)?);
        let Some(summary) = set_aside(summary) else { continue };
        let query = sqlx::query("UPDATE finished_jobs SET submitted_us = $1 WHERE job = $2");
        let query = query.bind(submitted_us(&summary) as i64).bind(row.try_get::<String, _>(0)?);
        query.execute(&mut *connection).await?;
    }
    Ok(())
}

impl Store {
    /// Returns the last `most` ended jobs of one user or of all users that were submitted before another job, oldest first.
    pub async fn finished_before(
        &self,
        owner: Option<&str>,
        before: Option<&(Micros, String)>,
        most: u32,
    ) -> Result<Vec<JobSummary>> {
        let text = "SELECT summary FROM finished_jobs WHERE (owner = $1 OR $1 = '') \
                    AND (submitted_us < $2 OR (submitted_us = $2 AND job < $3)) \
                    ORDER BY submitted_us DESC, job DESC LIMIT $4";
        let (at, job) = before.cloned().unwrap_or((i64::MAX as u64, String::new()));
        let query = sqlx::query(text).bind(owner.unwrap_or("").to_owned()).bind(at as i64);
        let rows = query.bind(job).bind(i64::from(most)).fetch_all(&self.read).await?;
        let summary =
            |row: &AnyRow| Ok(set_aside(parse_form::<StoredSummary, _>("finished_jobs", row.try_get(0)?)));
        rows.iter().rev().filter_map(|row| summary(row).transpose()).collect()
    }
}
