//! Which nodes took part in a run's checks, and which of them dropped out after restarting.
//!
//! A node that fails only weakens the checks that are about it. A client that gives up doesn't affect a comparison of the replicas,
//! for example, whereas a history depends on servers that never record an operation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splay_report::InstanceNumber;
use splay_report::checks::Role;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attendance {
    pub members: BTreeSet<(Role, InstanceNumber)>,
    /// The nodes whose own errors ended them after a restart, each with the roles that it could no longer have played.
    pub failed_restarts: BTreeSet<(Role, InstanceNumber)>,
    /// A replica that restarted, and was still running without a state at the end.
    pub stuck: Option<InstanceNumber>,
    /// Some replica has exposed a state after restarting.
    pub has_recovered: bool,
}
