//! Stops the jobs of a testbed that is about to end, and waits for their logs and results, which are still on the splayds.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use splay_common::failure::{Failure, print_status};
use splay_protocol::api::{JobState, JobSummary, Kill, ResultFile};

use crate::testbed::client::Client;
use crate::testbed::fetch_job;

/// As long as a local splayd gives its jobs when it stops.
const GRACE_SECONDS: f64 = 2.0;

/// A splayd that delivers nothing for this long may never answer.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(6);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub fn finish_jobs(client: &Client, interrupted: impl Fn() -> bool) -> Result<(), Failure> {
    let kill = Kill { reason: "the testbed was stopped".to_owned(), grace_time: Some(GRACE_SECONDS) };
    let mut killed = BTreeSet::new();
    let mut unfinished: Vec<String> = Vec::new();
    let (mut delivered, mut last_delivery) = (0, Instant::now());
    while !interrupted() {
        let mut jobs: Vec<JobSummary> = client.get("/jobs")?;
        jobs.retain(|job| job.state != JobState::Queued && !job.state.is_final());
        for id in &unfinished {
            if !jobs.iter().any(|job| job.id == *id) {
                // This has the job judged. Until then, it may have checks for which the folder would be kept.
                fetch_job(client, id)?;
            }
        }
        unfinished = jobs.iter().map(|job| job.id.clone()).collect();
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
            bytes += fetch_job(client, &id)?.logs.stored_bytes;
        }
        if bytes != delivered {
            (delivered, last_delivery) = (bytes, Instant::now());
        } else if last_delivery.elapsed() >= SILENCE_TIMEOUT {
            print_status(&format!(
                "nothing has arrived for {} s, so these jobs may lack log lines or results: {}",
                SILENCE_TIMEOUT.as_secs(),
                unfinished.join(", ")
            ));
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
