//! Events in the history of a job.

use serde::{Deserialize, Serialize};
use splay_protocol::api::{ChurnFlaw, JobEvent, JobEventKind, JobState, KillCause};
use splay_protocol::session::{Ending, OwnEnd, UsageTotals};

use super::form::Optional;
use super::job::{StoredEnding, StoredJobState, StoredOwnEnd, StoredUsage};
use super::reasons::{StoredChurnFlaw, StoredKillCause};

#[derive(Serialize, Deserialize)]
#[serde(remote = "JobEvent")]
pub struct StoredEvent {
    number: u64,
    at: f64,
    #[serde(flatten, with = "StoredEventKind")]
    what: JobEventKind,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "JobEventKind", tag = "kind", rename_all = "snake_case")]
enum StoredEventKind {
    State {
        #[serde(with = "StoredJobState")]
        state: JobState,
        why: String,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredKillCause>")]
        kill_cause: Option<KillCause>,
    },
    Started {
        position: u32,
        late_ms: f64,
        step: u64,
    },
    InstanceEnded {
        position: u32,
        #[serde(with = "StoredEnding")]
        ending: Ending,
        detail: String,
        step: u64,
        late_ms: f64,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredUsage>")]
        usage: Option<UsageTotals>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredOwnEnd>")]
        own_end: Option<OwnEnd>,
    },
    Limit {
        position: u32,
        limit: String,
        allowed: u64,
        reached: u64,
    },
    Moved {
        position: u32,
        from: String,
        to: String,
    },
    Note {
        text: String,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredChurnFlaw>")]
        flaw: Option<ChurnFlaw>,
    },
}
