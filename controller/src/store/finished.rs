//! Ended jobs, and the search for those whose logs and results have expired.

use std::collections::HashMap;

use splay_protocol::api::{JobState, JobSummary};
use sqlx::Row as _;
use sqlx::any::AnyRow;

use super::job_pages::submitted_us;
use super::{Result, Store, Value, number, parse_form, parse_record, set_aside, text};
use crate::state::{FinishedJob, Job, JobProgress, Micros, StoredJob};
use crate::stored::{StoredJobState, StoredSummary, to_json};

pub(super) fn row(job: &FinishedJob) -> Vec<Value> {
    vec![
        text(&job.summary.id),
        text(&job.summary.owner),
        text(to_json::<StoredJobState, _>(&job.summary.state).trim_matches('"')),
        number(job.ended_us),
        number(job.removed_us),
        number(job.log_lines),
        number(job.log_bytes),
        number(job.result_bytes),
        Value::Text(to_json::<StoredSummary, _>(&job.summary)),
        number(submitted_us(&job.summary)),
    ]
}

pub(super) const COLUMNS: [&str; 10] = [
    "job",
    "owner",
    "state",
    "ended_us",
    "removed_us",
    "log_lines",
    "log_bytes",
    "result_bytes",
    "summary",
    "submitted_us",
];

/// Totals over the ended jobs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FinishedFigures {
    /// Number of jobs by state.
    pub states: HashMap<JobState, u32>,
    /// Lines of their logs.
    pub log_lines: u64,
    /// Bytes of their logs.
    pub log_bytes: u64,
}

impl Store {
    /// Returns the last `most` ended jobs of one user or of all users, oldest first.
    pub async fn finished(&self, owner: Option<&str>, most: u32) -> Result<Vec<JobSummary>> {
        let text = "SELECT summary FROM finished_jobs WHERE (owner = $1 OR $1 = '') ORDER BY ended_us DESC, job DESC LIMIT $2";
        let query = sqlx::query(text).bind(owner.unwrap_or("").to_owned()).bind(i64::from(most));
        let rows = query.fetch_all(&self.read).await?;
        let summary =
            |row: &AnyRow| Ok(set_aside(parse_form::<StoredSummary, _>("finished_jobs", row.try_get(0)?)));
        rows.iter().rev().filter_map(|row| summary(row).transpose()).collect()
    }

    /// Returns the totals over all ended jobs that are not in memory.
    pub async fn finished_figures(&self) -> Result<FinishedFigures> {
        // PostgreSQL's SUM has a type that sqlx cannot read here.
        let text = "SELECT state, COUNT(*), CAST(SUM(log_lines) AS BIGINT), CAST(SUM(log_bytes) AS BIGINT) FROM finished_jobs GROUP BY state";
        let mut figures = FinishedFigures::default();
        for row in sqlx::query(text).fetch_all(&self.read).await? {
            let name = format!("\"{}\"", row.try_get::<String, _>(0)?);
            let state = parse_form::<StoredJobState, _>("finished_jobs", name)?;
            figures.states.insert(state, row.try_get::<i64, _>(1)? as u32);
            figures.log_lines += row.try_get::<i64, _>(2)? as u64;
            figures.log_bytes += row.try_get::<i64, _>(3)? as u64;
        }
        Ok(figures)
    }

    /// Returns the ended jobs that have logs or results.
    pub async fn stored_jobs(&self) -> Result<Vec<StoredJob>> {
        let text = "SELECT job, owner, log_bytes, result_bytes, files FROM \
                    (SELECT *, (SELECT COUNT(*) FROM results WHERE results.job = finished_jobs.job AND missing = '') AS files \
                    FROM finished_jobs WHERE removed_us = 0) AS kept WHERE log_bytes + result_bytes + files > 0";
        let job = |row: &AnyRow| {
            Ok(StoredJob {
                job: row.try_get(0)?,
                owner: row.try_get(1)?,
                log_bytes: row.try_get::<i64, _>(2)? as u64,
                result_bytes: row.try_get::<i64, _>(3)? as u64,
                result_files: row.try_get::<i64, _>(4)? as u64,
            })
        };
        sqlx::query(text).fetch_all(&self.read).await?.iter().map(job).collect()
    }

    /// Returns the jobs that [have unfetched data](JobProgress::has_unfetched_data).
    pub async fn unfetched_jobs(&self) -> Result<Vec<String>> {
        let mut jobs = Vec::new();
        for row in sqlx::query("SELECT job, data FROM job_states ORDER BY job").fetch_all(&self.read).await? {
            if parse_record::<JobProgress>("job_states", row.try_get(1)?)?.has_unfetched_data() {
                jobs.push(row.try_get(0)?);
            }
        }
        Ok(jobs)
    }

    /// Returns a job, ended or not.
    pub async fn job(&self, id: &str) -> Result<Option<Job>> {
        Ok(self.load_jobs("jobs.id = $1", "job_hosts.job = $1", id).await?.pop())
    }

    /// Returns the jobs whose logs and results have expired, each with a reason.
    pub async fn expired_jobs(&self, keep: &RetentionRules, now: Micros) -> Result<Vec<(String, String)>> {
        let mut found: HashMap<String, String> = HashMap::new();
        let id = |row: &AnyRow| row.try_get::<String, _>(0);
        if keep.jobs > 0 {
            let text = "SELECT job FROM (SELECT job, ROW_NUMBER() OVER (PARTITION BY owner ORDER BY ended_us DESC, job DESC) \
                        AS age FROM finished_jobs WHERE removed_us = 0) AS kept WHERE age > $1";
            for row in sqlx::query(text).bind(i64::from(keep.jobs)).fetch_all(&self.read).await? {
                let jobs = if keep.jobs == 1 { "job".to_owned() } else { format!("{} jobs", keep.jobs) };
                found.insert(id(&row)?, format!("they are only kept for each user's last {jobs}"));
            }
        }
        if keep.days > 0.0 {
            let before = now.saturating_sub((keep.days * 86_400e6) as u64);
            let text = "SELECT job FROM finished_jobs WHERE removed_us = 0 AND ended_us < $1";
            for row in sqlx::query(text).bind(before as i64).fetch_all(&self.read).await? {
                let unit = if keep.days == 1.0 { "day" } else { "days" };
                found.insert(id(&row)?, format!("they are kept for {} {unit}", keep.days));
            }
        }
        let mut found: Vec<_> = found.into_iter().collect();
        found.sort();
        Ok(found)
    }
}

/// Rules for the removal of logs and results of ended jobs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RetentionRules {
    /// Number of jobs of each user whose logs and results are kept; 0: no limit.
    pub jobs: u32,
    /// Days after the end of a job; 0: no limit.
    pub days: f64,
}
