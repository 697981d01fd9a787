//! The consistency levels that a history can be checked at. Their names are the ones that Jepsen and Elle use.

use serde::{Deserialize, Serialize};

use crate::{HistoryError, Model};

/// A level never implies one that is listed after it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
    ReadCommitted,
    StrongSessionReadCommitted,
    Causal,
    SnapshotIsolation,
    StrongSessionSnapshotIsolation,
    Serializable,
    StrongSessionSerializable,
    /// For transactions, this is strict serializability.
    #[default]
    Linearizable,
}

use Level::*;

impl Level {
    pub const ALL: [Level; 12] = [
        Linearizable,
        Serializable,
        StrongSessionSerializable,
        SnapshotIsolation,
        StrongSessionSnapshotIsolation,
        ReadCommitted,
        StrongSessionReadCommitted,
        Causal,
        ReadYourWrites,
        MonotonicReads,
        MonotonicWrites,
        WritesFollowReads,
    ];

    pub fn name(self) -> &'static str {
        match self {
            ReadYourWrites => "read-your-writes",
            MonotonicReads => "monotonic-reads",
            MonotonicWrites => "monotonic-writes",
            WritesFollowReads => "writes-follow-reads",
            ReadCommitted => "read-committed",
            StrongSessionReadCommitted => "strong-session-read-committed",
            Causal => "causal",
            SnapshotIsolation => "snapshot-isolation",
            StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Serializable => "serializable",
            StrongSessionSerializable => "strong-session-serializable",
            Linearizable => "linearizable",
        }
    }

    /// Finds a level by any of Elle's names for it. Spaces and underscores count as hyphens.
    pub fn named(name: &str) -> Result<Level, HistoryError> {
        match name.trim_start_matches(':').replace([' ', '_'], "-").as_str() {
            "strict-serializable" | "strong-serializable" | "PL-SS" => Ok(Linearizable),
            "sequential" => Ok(StrongSessionSerializable),
            // Adya's repeatable read only differs in reads by predicate, which no model has.
            "conflict-serializable" | "PL-3" | "repeatable-read" | "PL-2.99" => Ok(Serializable),
            "PL-SI" => Ok(SnapshotIsolation),
            "strong-session-PL-2" => Ok(StrongSessionReadCommitted),
            "PL-2" => Ok(ReadCommitted),
            wanted => {
                let level = Level::ALL.into_iter().find(|level| level.name() == wanted);
                level.ok_or_else(|| HistoryError::NoLevel(name.to_owned()))
            }
        }
    }

    /// Rejects a model that the level isn't defined for.
    pub fn accepts(self, model: Model) -> Result<(), HistoryError> {
        if self != Linearizable && matches!(model, Model::Set | Model::Queue) {
            return Err(HistoryError::OnlyLinearizable { model: model.name(), level: self.name() });
        }
        Ok(())
    }

    /// Whether the verdict depends on which session an operation belongs to.
    pub fn uses_sessions(self) -> bool {
        !matches!(self, ReadCommitted | SnapshotIsolation | Serializable | Linearizable)
    }

    /// Some levels that imply this one, starting with the weakest.
    pub(crate) fn stronger(self) -> &'static [Level] {
        match self {
            ReadYourWrites | MonotonicReads | MonotonicWrites | WritesFollowReads => {
                &[Causal, StrongSessionSerializable, Linearizable]
            }
            ReadCommitted => &[SnapshotIsolation, Serializable, Linearizable],
            StrongSessionReadCommitted | Causal => {
                &[StrongSessionSnapshotIsolation, StrongSessionSerializable, Linearizable]
            }
            SnapshotIsolation => &[Serializable, Linearizable],
            StrongSessionSnapshotIsolation | Serializable => &[StrongSessionSerializable, Linearizable],
            StrongSessionSerializable => &[Linearizable],
            Linearizable => &[],
        }
    }

    /// Some levels that this one implies, whose anomalies are worse. The weakest comes first.
    pub(crate) fn weaker(self) -> &'static [Level] {
        match self {
            StrongSessionReadCommitted | SnapshotIsolation | Serializable => &[ReadCommitted],
            StrongSessionSnapshotIsolation => &[ReadCommitted, SnapshotIsolation],
            StrongSessionSerializable | Linearizable => &[ReadCommitted, Serializable],
            _ => &[],
        }
    }
}
