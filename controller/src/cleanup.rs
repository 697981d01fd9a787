//! Removes what has expired: the data of ended jobs, tokens, and old changes of the splayds' states.

use std::sync::Arc;
use std::time::Duration;

use crate::clock::now_us;
use crate::state::Micros;
use crate::store::{RetentionRules, Store};
use crate::submissions::{SubmissionError, Submissions};

/// Interval between two searches for what has expired.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(600);

/// No request takes longer, so a submission of this age that is no job is abandoned.
const LONGEST_REQUEST: Micros = 3_600_000_000;

/// For 90 days, a splayd that shows an expired join token is told so, and not that the token is unknown.
const EXPIRED_JOIN_TOKEN_LIFETIME: Micros = 90 * 86_400_000_000;

/// Cleans up at intervals, until the task is aborted.
pub async fn remove_expired(submissions: Arc<Submissions>, store: Store, rules: RetentionRules) {
    loop {
        // First the jobs: their removal works on a full disk, and makes room for the rest.
        let results = [clean_jobs(&submissions, &store, &rules).await, clean_tables(&store).await];
        for error in results.into_iter().filter_map(Result::err) {
            tracing::warn!("the cleanup is not complete: {error}");
        }
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}

async fn clean_jobs(
    submissions: &Submissions,
    store: &Store,
    rules: &RetentionRules,
) -> Result<(), SubmissionError> {
    for (job, why) in store.expired_jobs(rules, now_us()).await? {
        tracing::info!(job, "logs and results are removed: {why}");
        match submissions.delete_data(&job, why).await {
            // The record of the job cannot be read.
            Err(SubmissionError::Rejected(rejected)) => tracing::warn!("{rejected}"),
            result => result?,
        }
    }
    submissions.forget_abandoned(now_us().saturating_sub(LONGEST_REQUEST)).await
}

async fn clean_tables(store: &Store) -> Result<(), SubmissionError> {
    let now = now_us();
    store.remove_expired_tokens(now).await?;
    store.trim_join_tokens(now.saturating_sub(EXPIRED_JOIN_TOKEN_LIFETIME)).await?;
    Ok(store.trim_availability().await?)
}
