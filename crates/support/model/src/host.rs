//! The hardware on which a run was measured, without which its times can't be compared with another run's.

use serde::{Deserialize, Serialize};

/// The file in a results folder that lists the run's hosts.
pub const HOSTS_FILE: &str = "hosts.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    pub machine: String,
    pub cpu: String,
    /// The cores that SPLAY may use.
    pub cores: usize,
    pub kernel: String,
    /// The file system that holds the instances' files.
    pub file_system: String,
}
