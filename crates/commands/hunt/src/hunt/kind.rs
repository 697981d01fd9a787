//! The kinds of faults that a hunt generates.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use splay_model::faults::{CrashMode, Fault};
use splay_model::script::NodeSelector;
use splay_model::seed::SplitMix64;

use super::blackout::is_blackout;
use super::limits::struck_nodes;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub enum FaultKind {
    /// Cut some nodes off from the others.
    Partition,
    /// Drop all packets from one node to another.
    Drop,
    /// Lose packets.
    Loss,
    /// Delay packets by random amounts.
    Delay,
    /// Deliver datagrams twice.
    Duplicate,
    /// Hold packets back, so that later ones overtake them.
    Reorder,
    /// Pause a node.
    Pause,
    /// Stop a node for a while.
    Crash,
    /// Restart a node immediately.
    Restart,
    /// Break connections.
    Reset,
    /// Set a node's clock to the wrong time.
    Clock,
    /// Restart a node with an empty disk.
    Wipe,
    /// Change a byte of a datagram.
    Corrupt,
    /// Make file reads and writes fail.
    Disk,
    /// Start a node late, as churn does.
    Join,
    /// Remove a node, gracefully or not, as churn does.
    Leave,
    /// Remove a node, but always call its job.on_stop first.
    GracefulLeave,
    /// Cut the power to all nodes at once.
    Blackout,
}

impl FaultKind {
    pub fn is_churn(self) -> bool {
        matches!(self, FaultKind::Join | FaultKind::Leave | FaultKind::GracefulLeave)
    }

    /// Chooses how a leave of this kind stops its node.
    pub fn leave_mode(self, random: &mut SplitMix64) -> CrashMode {
        if self == FaultKind::Leave && random.below(2) == 0 {
            CrashMode::Killed
        } else {
            CrashMode::Gracefully
        }
    }

    /// The narrowest kind that includes a fault; `None`: hunts never generate it.
    pub fn of(fault: &Fault<NodeSelector>) -> Option<FaultKind> {
        match fault {
            _ if is_blackout(fault) => Some(FaultKind::Blackout),
            Fault::Leave(_, CrashMode::Gracefully) => Some(FaultKind::GracefulLeave),
            Fault::Reset(_) => Some(FaultKind::Reset),
            _ => struck_nodes(fault).map(|(kind, _)| kind).or_else(|| FaultKind::named(fault.name()).ok()),
        }
    }

    pub fn name(self) -> String {
        self.to_possible_value().expect("--kinds accepts every kind").get_name().to_owned()
    }

    pub fn needs_sandbox(self) -> bool {
        matches!(self, FaultKind::Wipe | FaultKind::Disk)
    }

    /// Parses a word of `--kinds`.
    pub fn named(name: &str) -> Result<FaultKind, String> {
        FaultKind::from_str(name.trim(), true).map_err(|_| format!("unknown fault kind `{name}`"))
    }
}

/// Faults that most protocols promise to tolerate. Most do not promise that for an empty disk, changed bytes,
/// a failing disk or a changing membership.
pub const DEFAULT_KINDS: [FaultKind; 11] = [
    FaultKind::Partition,
    FaultKind::Drop,
    FaultKind::Loss,
    FaultKind::Delay,
    FaultKind::Duplicate,
    FaultKind::Reorder,
    FaultKind::Pause,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::Reset,
    FaultKind::Clock,
];

/// Faults that change only the order of packets.
pub const REORDERING_KINDS: [FaultKind; 2] = [FaultKind::Delay, FaultKind::Reorder];
