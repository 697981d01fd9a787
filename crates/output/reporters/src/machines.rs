//! The conditions under which a testbed's machines have measured a run, for its summary.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;
use splay_report::InstanceNumber;
use splay_report::event::seconds;

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct MachineClock {
    pub machine: String,
    /// Seconds that were added to the machine's own clock at the end of the run.
    pub offset: f64,
    /// How far the corrected clock may have been from the reference.
    #[serde(serialize_with = "seconds")]
    pub uncertainty: Duration,
    /// How far corrections during the run have moved the machine's times against each other.
    #[serde(serialize_with = "seconds")]
    pub step: Duration,
    /// The instances that ran only on this machine.
    #[serde(skip)]
    pub instances: BTreeSet<InstanceNumber>,
}

/// A time in which a machine was cut off.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Outage {
    pub machine: String,
    #[serde(serialize_with = "seconds")]
    pub from: Duration,
    #[serde(serialize_with = "seconds")]
    pub to: Duration,
    /// The machine that it couldn't reach; `None`: the controller, or the reference clock.
    pub peer: Option<String>,
}
