//! The end of a job as an exit status and as text. Pure.

use splay_protocol::api::{JobState, JobSummary, KillCause};

/// Exit statuses of `--wait`, for `--help`.
pub const STATUSES: &str = "\
Exit status with --wait, in addition to those above:
  0    all instances succeeded, left because of churn, or were stopped by --for
  1    a check was violated, or the job finished but an instance failed: an error, a non-zero
       exit status, an exceeded limit, or an uncaught error in a thread
  10   the job was killed by a user or by a time limit other than --for
  11   the job failed: it couldn't be deployed, loaded or kept running
  12   the job was rejected: the testbed doesn't have the splayds it needs
  13   the job waited in the queue for longer than --queue-timeout
  15   a history was too long to check within --check-time, or the clocks were too uncertain
  16   the instances succeeded, but log lines or result files are missing (`splay job` says why),
       a machine was cut off from the others, a clock jumped, or a fault was applied too late
  130  interrupted; the job keeps running unless you passed --kill-on-exit";

/// The exit status for a job; `None`: it is not over.
pub fn exit_status(job: &JobSummary) -> Option<u8> {
    match job.state {
        // As for `splay run`: an instance whose server could not start may end with status 0.
        JobState::Ended => Some(u8::from(job.has_failures())),
        JobState::Killed => Some(10),
        JobState::Failed => Some(11),
        JobState::Refused => Some(12),
        JobState::QueueTimeout => Some(13),
        _ => None,
    }
}

pub fn state_text(state: JobState) -> String {
    state.name().replace('_', " ")
}

/// The API counts a job at its time limit as killed, but that is the usual way to end a measurement.
fn shown_state(state: JobState, cause: Option<KillCause>) -> JobState {
    if state == JobState::Killed && cause == Some(KillCause::TimeLimit) { JobState::Ended } else { state }
}

pub fn reached_state_text(state: JobState, cause: Option<KillCause>) -> String {
    state_text(shown_state(state, cause))
}

/// Whether the list of jobs describes this one with the name of `state`. Failed instances make a job `failed` too.
pub fn is_listed_as(job: &JobSummary, state: JobState) -> bool {
    shown_state(job.state, job.kill_cause) == state || state == JobState::Failed && job.has_failures()
}

/// What became of a job. `outcome` in the controller's `web/outcome.js` uses the same words.
pub fn outcome_text(job: &JobSummary) -> String {
    match shown_state(job.state, job.kill_cause) {
        state @ (JobState::Running | JobState::Ended) if job.has_failures() => {
            format!("{} with failures", state.name())
        }
        state => state_text(state),
    }
}

/// What became of a job's instances: `20 instances, 18 finished, 2 failed`. `instanceCounts` in `web/outcome.js` uses the same words.
fn instances_text(job: &JobSummary) -> String {
    let mut text = splay_reporters::summary::instances(job.instances);
    for (count, what) in [(job.running, "running"), (job.finished, "finished"), (job.failed, "failed")] {
        if count > 0 {
            text.push_str(&format!(", {count} {what}"));
        }
    }
    // The others were stopped with the job or by churn.
    let has_run = job.started_at.is_some() && matches!(job.state, JobState::Ended | JobState::Killed);
    if has_run && job.failed == 0 && job.finished < job.instances {
        text.push_str(", none failed");
    }
    text
}

/// Describes a job: `job 7 ended: 20 instances, 20 finished`.
pub fn summary_text(job: &JobSummary, is_violated: bool) -> String {
    let checks = if is_violated { ", checks violated" } else { "" };
    let mut text = format!("job {} {}{checks}: {}", job.id, outcome_text(job), instances_text(job));
    if let Some(deaths) = job.thread_deaths() {
        text.push_str(&format!("; {deaths}"));
    }
    // A normal end needs no reason.
    if !job.why.is_empty() && job.state != JobState::Ended {
        text.push_str(&format!(" ({})", job.why));
    }
    text
}

/// Tells a user who has stopped following a job how to get back to it.
pub fn goes_on_text(id: &str) -> String {
    format!("job {id} is still running: `splay logs {id} -f` follows it, `splay kill {id}` ends it")
}

/// Reports the new seat of an instance. The splayd stays the same if only its jobd ended.
pub fn move_text(position: u32, from: &str, to: &str) -> String {
    if from == to {
        format!("instance {position} restarts on {to}")
    } else {
        format!("instance {position} moved from {from} to {to}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_outcome_tells_failures_and_time_limits_from_other_ends() {
        let limit = "it reached its time limit of 4 s";
        for (state, why, finished, failed, text) in [
            ("ended", "", 4, 0, "ended: 4 instances, 4 finished"),
            ("ended", "", 0, 4, "ended with failures: 4 instances, 4 failed"),
            ("killed", limit, 0, 0, "ended: 4 instances, none failed"),
            ("killed", limit, 1, 1, "ended with failures: 4 instances, 1 finished, 1 failed"),
            ("killed", "by ann", 0, 1, "killed: 4 instances, 1 failed"),
            ("failed", "broken", 0, 0, "failed: 4 instances"),
        ] {
            let job = serde_json::json!({
                "id": "7", "name": "", "owner": "", "state": state, "why": why, "instances": 4, "running": 0,
                "kill_cause": (why == limit).then_some(KillCause::TimeLimit),
                "finished": finished, "failed": failed, "submitted_at": 1.0, "started_at": 2.0, "ended_at": 3.0,
            });
            let reason = if why.is_empty() { String::new() } else { format!(" ({why})") };
            let job = serde_json::from_value(job).unwrap();
            assert_eq!(summary_text(&job, false), format!("job 7 {text}{reason}"));
        }
    }

    #[test]
    fn filters_use_the_words_of_the_list() {
        use JobState::{Ended, Failed, Killed, Running};
        let limit = "it reached its time limit of 4 s";
        for (state, why, failed, thread_errors, listed) in [
            ("ended", "", 0, 0, &[Ended][..]),
            ("ended", "", 1, 0, &[Ended, Failed]),
            ("killed", limit, 0, 0, &[Ended]),
            ("killed", limit, 0, 2, &[Ended, Failed]),
            ("killed", "by ann", 0, 0, &[Killed]),
            ("killed", "by ann", 1, 0, &[Killed, Failed]),
            ("failed", "broken", 0, 0, &[Failed]),
            ("running", "", 0, 1, &[Running, Failed]),
        ] {
            let job = serde_json::json!({
                "id": "7", "name": "", "owner": "", "state": state, "why": why, "instances": 4, "running": 0,
                "kill_cause": (why == limit).then_some(KillCause::TimeLimit),
                "finished": 0, "failed": failed, "thread_errors": thread_errors, "submitted_at": 1.0,
            });
            let job = serde_json::from_value(job).unwrap();
            for state in [Running, Ended, Killed, Failed] {
                assert_eq!(is_listed_as(&job, state), listed.contains(&state), "{state:?}: {job:?}");
            }
        }
    }

    #[test]
    fn statuses_are_told_in_the_help() {
        for exit_status in [0, 1, 10, 11, 12, 13, 16, 130] {
            assert!(
                STATUSES.lines().any(|line| line.trim().starts_with(&format!("{exit_status} "))),
                "{exit_status}"
            );
        }
    }
}
