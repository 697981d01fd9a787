//! Counters of requests.

use serde::{Deserialize, Serialize};

/// Requests of one kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCount {
    /// Successful requests.
    pub success: u64,
    /// Failed requests.
    pub fail: u64,
}

impl RequestCount {
    pub(super) fn count(&mut self, success: bool) {
        if success { self.success += 1 } else { self.fail += 1 }
    }
}

/// Counters of a store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    pub gets: RequestCount,
    pub sets: RequestCount,
    pub deletes: RequestCount,
    pub updates: RequestCount,
    pub creates: RequestCount,
    pub swaps: RequestCount,
    pub compared_deletes: RequestCount,
    pub expired: u64,
    pub watchers: u64,
}

impl Stats {
    /// Formats the counters as etcd does.
    pub fn json(&self) -> String {
        let counts = [
            ("gets", self.gets),
            ("sets", self.sets),
            ("delete", self.deletes),
            ("update", self.updates),
            ("create", self.creates),
            ("compareAndSwap", self.swaps),
            ("compareAndDelete", self.compared_deletes),
        ];
        let counts = counts.map(|(name, RequestCount { success, fail })| {
            format!("\"{name}Success\":{success},\"{name}Fail\":{fail}")
        });
        format!("{{{},\"expireCount\":{},\"watchers\":{}}}", counts.join(","), self.expired, self.watchers)
    }
}
