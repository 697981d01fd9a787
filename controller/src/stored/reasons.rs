//! The typed reasons in a job's records. Releases up to 0.8.0 only stored the sentence for people, so reading such a record
//! derives the type from that sentence, once. Nothing else may look into it.

use serde::{Deserialize, Serialize};
use splay_protocol::api::{ChurnFlaw, JobEvent, JobEventKind, JobState, JobSummary, KillCause};

#[derive(Serialize, Deserialize)]
#[serde(remote = "KillCause", rename_all = "snake_case")]
pub enum StoredKillCause {
    TimeLimit,
    Request,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ChurnFlaw", rename_all = "snake_case")]
pub enum StoredChurnFlaw {
    NoSeat,
    MissedEvents,
}

pub fn complete_kill_cause(cause: &mut Option<KillCause>, state: JobState, why: &str) {
    if cause.is_some() {
        return;
    }
    *cause = match state {
        JobState::Stopping | JobState::Killed if why.starts_with("it reached its time limit") => {
            Some(KillCause::TimeLimit)
        }
        JobState::Killed => Some(KillCause::Request),
        _ => None,
    };
}

pub(super) fn complete_summary(mut job: JobSummary) -> JobSummary {
    complete_kill_cause(&mut job.kill_cause, job.state, &job.why);
    job
}

pub(super) fn complete_event(mut event: JobEvent) -> JobEvent {
    match &mut event.what {
        JobEventKind::State { state, why, kill_cause } => complete_kill_cause(kill_cause, *state, why),
        JobEventKind::Note { text, flaw: flaw @ None } => {
            *flaw = match text.strip_prefix("the churn differed from its schedule: ") {
                Some(reason) if reason.starts_with("no seat for") => Some(ChurnFlaw::NoSeat),
                Some(_) => Some(ChurnFlaw::MissedEvents),
                None => None,
            };
        }
        _ => {}
    }
    event
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::stored::{StoredEvent, from_json};

    fn read(mut event: Value) -> Value {
        event["number"] = json!(1);
        event["at"] = json!(1.0);
        json!(from_json::<StoredEvent, JobEvent>(&event.to_string()).unwrap())
    }

    #[test]
    fn only_a_record_without_a_cause_gets_one_from_its_sentence() {
        let limit = "it reached its time limit of 4 s";
        for (state, why, stored, cause) in [
            ("stopping", limit, None, Some("time_limit")),
            ("killed", limit, None, Some("time_limit")),
            ("killed", limit, Some("request"), Some("request")),
            ("killed", "by ann", None, Some("request")),
            ("failed", "broken", None, None),
        ] {
            let event = read(json!({ "kind": "state", "state": state, "why": why, "kill_cause": stored }));
            assert_eq!(event["kill_cause"].as_str(), cause, "{state}: {why}");
        }
    }

    #[test]
    fn stored_notes_about_churn_remain_flaws() {
        for (text, flaw) in [
            ("the churn differed from its schedule: no seat for 2 instances", Some("no_seat")),
            ("the churn differed from its schedule: an event was 9 s late", Some("missed_events")),
            ("the churn differed from its schedule: 1 instance missed events", Some("missed_events")),
            ("no seat for 2 instances", None),
        ] {
            assert_eq!(read(json!({ "kind": "note", "text": text }))["flaw"].as_str(), flaw, "{text}");
        }
    }
}
