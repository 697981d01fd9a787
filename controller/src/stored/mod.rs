//! How the database keeps values of the API and of the session protocol. Each type here repeats the fields of such a
//! value under their stored names, so a change of the API or the protocol does not change what is stored. Fields that
//! only one side has do not compile. A record may lack a field that is newer, and have one that is unknown.

mod event;
mod form;
mod job;
mod reasons;
mod splayd;
mod submission;

use serde::{Deserializer, Serializer};
use splay_protocol::api::{
    ChurnFlaw, FileInfo, JobCheck, JobEvent, JobState, JobSummary, KillCause, LogShortage, SplaydState,
};
use splay_protocol::session::{Ending, EtcdAccess, OwnEnd, UsageTotals};
use splay_protocol::submission::Near;
use splay_protocol::submission::Submission;

pub use event::StoredEvent;
pub use form::{Form, List, Optional, from_json, to_json};
pub use job::{
    StoredCheck, StoredEnding, StoredEtcdAccess, StoredFile, StoredInstanceState, StoredJobState,
    StoredLogsInfo, StoredSummary, StoredUsage, StoredVerdict,
};
use job::{StoredLogShortage, StoredOwnEnd};
use reasons::{StoredChurnFlaw, complete_event, complete_summary};
pub use reasons::{StoredKillCause, complete_kill_cause};
pub use splayd::{StoredSplaydInfo, StoredSplaydState};
use submission::StoredNear;
pub use submission::StoredSubmission;

macro_rules! forms {
    ($($form:ty => $value:ty $(, $complete:ident)?;)*) => {$(
        impl Form<$value> for $form {
            fn write<S: Serializer>(value: &$value, serializer: S) -> Result<S::Ok, S::Error> {
                <$form>::serialize(value, serializer)
            }

            fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<$value, D::Error> {
                <$form>::deserialize(deserializer)$(.map($complete))?
            }
        }
    )*};
}

forms! {
    StoredCheck => JobCheck;
    StoredChurnFlaw => ChurnFlaw;
    StoredEnding => Ending;
    StoredEtcdAccess => EtcdAccess;
    StoredEvent => JobEvent, complete_event;
    StoredFile => FileInfo;
    StoredJobState => JobState;
    StoredKillCause => KillCause;
    StoredLogShortage => LogShortage;
    StoredNear => Near;
    StoredOwnEnd => OwnEnd;
    StoredSplaydState => SplaydState;
    StoredSubmission => Submission;
    StoredSummary => JobSummary, complete_summary;
    StoredUsage => UsageTotals;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_other_releases_are_read() {
        let lacking = r#"{"instances":3,"limits":{"ports":2},"filters":{"hosts":["a"]}}"#;
        let submission = from_json::<StoredSubmission, Submission>(lacking).unwrap();
        assert_eq!((submission.instances, submission.limits.ports, submission.factor), (3, 2, 1.25));
        let newer = r#"{"instances":3,"colour":"red","filters":{"moon":1},"limits":{"stars":9}}"#;
        assert_eq!(from_json::<StoredSubmission, Submission>(newer).unwrap().instances, 3);
    }

    #[test]
    fn stored_forms_are_golden() {
        let state = JobState::QueueTimeout;
        assert_eq!(to_json::<StoredJobState, _>(&state), r#""queue_timeout""#);
        let emulation = r#""emulation":{"cores":4,"group_cores":{"a":8},"queue":30,"queueing":"fifo","pins":{"a":[0,3]},"site_names":{"listed":["x"]}}"#;
        let submission = from_json::<StoredSubmission, Submission>(&format!("{{{emulation}}}")).unwrap();
        assert!(to_json::<StoredSubmission, _>(&submission).contains(emulation));
        let event = r#"{"number":3,"at":1.5,"kind":"moved","position":2,"from":"a","to":"b"}"#;
        assert_eq!(to_json::<StoredEvent, _>(&from_json::<StoredEvent, JobEvent>(event).unwrap()), event);
        let ended = r#"{"number":4,"at":2.0,"kind":"instance_ended","position":2,"ending":"exit_code","detail":"","step":0,"late_ms":0.0}"#;
        assert_eq!(to_json::<StoredEvent, _>(&from_json::<StoredEvent, JobEvent>(ended).unwrap()), ended);
        let ended = ended.replace('}', r#","own_end":{"ending":"exit_code","exit_code":-3}}"#);
        assert_eq!(to_json::<StoredEvent, _>(&from_json::<StoredEvent, JobEvent>(&ended).unwrap()), ended);
    }
}
