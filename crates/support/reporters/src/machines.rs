//! The conditions under which a testbed's machines have measured a run, for its summary.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_report::InstanceNumber;
use splay_report::event::{from_seconds, seconds};

/// A clock that is off by more than this, which is a round trip around the world, could hide almost any stale read.
pub const MAX_CLOCK_ERROR: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MachineClock {
    pub machine: String,
    /// Seconds that were added to the machine's own clock at the end of the run.
    pub offset: f64,
    /// How far the corrected clock may have been from the reference.
    #[serde(serialize_with = "seconds", deserialize_with = "from_seconds")]
    pub uncertainty: Duration,
    /// The furthest that the machine's times have jumped during the run.
    #[serde(serialize_with = "seconds", deserialize_with = "from_seconds")]
    pub step: Duration,
    /// The instances that ran only on this machine.
    #[serde(skip)]
    pub instances: BTreeSet<InstanceNumber>,
}

/// A time in which a machine was cut off.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    pub machine: String,
    #[serde(serialize_with = "seconds", deserialize_with = "from_seconds")]
    pub from: Duration,
    #[serde(serialize_with = "seconds", deserialize_with = "from_seconds")]
    pub to: Duration,
    /// The machine that it couldn't reach; `None`: the controller, or the reference clock.
    pub peer: Option<String>,
}
