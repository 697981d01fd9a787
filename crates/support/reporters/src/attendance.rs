//! Whether the replicas of a run took part in its checks again after restarting.

use serde::{Deserialize, Serialize};
use splay_report::InstanceNumber;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attendance {
    /// A replica that restarted, and was still running without a state at the end.
    pub stuck: Option<InstanceNumber>,
    /// Some replica has exposed a state after restarting.
    pub has_recovered: bool,
}
