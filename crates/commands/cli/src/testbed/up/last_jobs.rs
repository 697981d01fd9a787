//! Stops the jobs of a testbed that is about to end, and waits for their results, which are still on the splayds.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use splay_common::failure::Failure;
use splay_protocol::api::{JobState, JobSummary, Kill, ResultFile};

use crate::testbed::client::Client;

/// As long as a local splayd gives its jobs when it stops.
const GRACE_SECONDS: f64 = 2.0;

/// A splayd that delivers nothing for this long may never answer.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(6);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub fn finish_jobs(client: &Client, interrupted: impl Fn() -> bool) -> Result<(), Failure> {
    let kill = Kill { reason: "the testbed was stopped".to_owned(), grace_time: Some(GRACE_SECONDS) };
    let mut killed = BTreeSet::new();
    let (mut delivered, mut last_delivery) = (0, Instant::now());
    while last_delivery.elapsed() < SILENCE_TIMEOUT && !interrupted() {
        let mut jobs: Vec<JobSummary> = client.get("/jobs")?;
        jobs.retain(|job| job.state != JobState::Queued && !job.state.is_final());
        if jobs.is_empty() {
            break;
        }
        let mut bytes = 0;
        for JobSummary { id, state, .. } in jobs {
            if state != JobState::Stopping && killed.insert(id.clone()) {
                // The controller refuses to kill a job that has just ended.
                let _ = client.send_empty("POST", &format!("/jobs/{id}/kill"), Some(&kill));
            }
            let files: Vec<ResultFile> = client.get(&format!("/jobs/{id}/results"))?;
            bytes += files.iter().map(|file| file.received_bytes).sum::<u64>();
        }
        if bytes != delivered {
            (delivered, last_delivery) = (bytes, Instant::now());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
