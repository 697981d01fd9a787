//! Splayds, their common settings, and the controller itself.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use splay_model::Limits;

/// States of a splayd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SplaydState {
    /// The session is open.
    Online,
    /// The session is closed. The splayd may come back, and its instances count as running.
    Offline,
    /// Offline for longer than the grace time: its instances count as lost. It may come back.
    Lost,
    /// An admin has revoked its key.
    Revoked,
}

/// A splayd: `GET /splayds`, `GET /splayds/ID`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Splayd {
    /// Identifier.
    pub id: String,
    /// Name.
    pub name: String,
    /// Current state.
    pub state: SplaydState,
    /// Time of the last change of state.
    pub since: f64,
    /// Time of enrolment.
    pub enrolled_at: f64,
    /// Labels of the splayd, overridden by those that an admin set.
    pub labels: BTreeMap<String, String>,
    /// Address of its instances.
    pub address: String,
    /// First and last port of its instances.
    pub ports: (u16, u16),
    /// Version of splayd.
    pub version: String,
    /// Operating system.
    pub os: String,
    /// Processor architecture.
    pub architecture: String,
    /// Version of the kernel.
    pub kernel: String,
    /// Number of seats.
    pub max_instances: u32,
    /// Seats in use.
    pub used_instances: u32,
    /// The highest per-instance limits that a job may request.
    pub maxima: Limits,
    /// Country code, or empty if unknown.
    pub country: String,
    /// Degrees north and east.
    pub place: Option<(f64, f64)>,
    /// Digests of the native libraries that it allows.
    pub native: Vec<String>,
    /// Confinement that the machine does not support.
    pub degraded: Vec<String>,
    /// Last status of its machine.
    pub status: Option<MachineStatus>,
    /// Whether the splayd has stopped accepting new instances.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// ID of the exclusive job that has reserved the splayd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclusive: Option<String>,
}

/// A splayd's state change. `GET /splayds/ID/availability` returns the last 10,000.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SplaydChange {
    /// Time of the change.
    pub at: f64,
    /// New state.
    pub state: SplaydState,
}

/// Status of a machine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
pub struct MachineStatus {
    /// Load average over 1, 5 and 15 minutes.
    pub load: (f64, f64, f64),
    /// Available memory.
    pub free_memory_bytes: u64,
    /// Total memory.
    pub memory_bytes: u64,
    /// Free disk space for the files of instances.
    pub free_disk_bytes: u64,
    /// Seconds since the machine started.
    pub uptime: f64,
    /// Clock offset from the controller in seconds (positive if ahead), and the offset's error bound.
    pub clock: Option<(f64, f64)>,
    /// Size of the reports in its spool.
    pub spool_bytes: u64,
    /// True if the disk has no room for another job.
    #[serde(default)]
    pub disk_full: bool,
    /// When the status was reported.
    pub at: f64,
}

/// A clock that differs from the controller's by more seconds is wrong.
const MAX_CLOCK_OFFSET_SECONDS: f64 = 1.0;

impl MachineStatus {
    /// Seconds by which its clock is ahead of the controller's, if it is wrong.
    pub fn wrong_clock(&self) -> Option<f64> {
        let (ahead, error) = self.clock?;
        (ahead.abs() - error > MAX_CLOCK_OFFSET_SECONDS).then_some(ahead)
    }
}

/// `PATCH /splayds/ID` (admin). `POST /splayds/ID/revoke` shuts the splayd out for good, `DELETE /splayds/ID` also
/// removes it from the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeSplayd {
    /// Labels to add to its own or to override; absent: they stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Whether it takes no new instances; absent: that stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained: Option<bool>,
}

/// Hosts that no instance may contact: `GET`, `PUT /blacklist` (admin).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(deny_unknown_fields)]
pub struct Blacklist {
    /// Host names or addresses; `*` is a wildcard.
    pub hosts: Vec<String>,
}

/// A build of a native library: `GET /native`, `DELETE /native/SHA256` (admin).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NativeLib {
    /// Name that programs pass to `require`.
    pub name: String,
    /// `linux`.
    pub os: String,
    /// `x86_64`.
    pub architecture: String,
    /// SHA-256 digest, hexadecimal.
    pub sha256: String,
    /// Size in bytes.
    pub bytes: u64,
    /// Time at which it was added.
    pub added_at: f64,
}

/// `POST /native` (admin).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewNativeLib {
    /// Name that programs pass to `require`.
    pub name: String,
    /// `linux`.
    pub os: String,
    /// `x86_64`.
    pub architecture: String,
    /// The library in base64.
    pub base64: String,
}

/// `GET /health`: needs no token.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// `ok`.
    pub status: String,
    /// Version of the controller.
    pub version: String,
    /// The controller's clock.
    pub time: f64,
    /// Time at which the controller started.
    pub started_at: f64,
    /// Splayds with an open session.
    pub splayds_online: u32,
    /// Jobs that have not ended.
    pub jobs_active: u32,
    /// Maximum total size of a job's files, or of a native library.
    pub max_upload_bytes: u64,
    /// Maximum number of files per job.
    pub max_upload_files: u32,
}
