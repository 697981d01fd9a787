//! The kinds of faults that a hunt can generate. Users name them in `--kinds` and `check.tolerates`.

use serde::{Deserialize, Serialize};

macro_rules! kinds {
    ($($kind:ident $name:literal $help:literal,)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FaultKind {
            $(#[doc = $help] $kind,)*
        }

        impl FaultKind {
            pub const ALL: &[FaultKind] = &[$(FaultKind::$kind),*];

            /// Its name, and what it does.
            pub fn texts(self) -> [&'static str; 2] {
                match self {
                    $(FaultKind::$kind => [$name, $help],)*
                }
            }
        }
    };
}

kinds! {
    Partition "partition" "Cut some nodes off from the others",
    Drop "drop" "Drop all packets from one node to another",
    Loss "loss" "Lose packets",
    Delay "delay" "Delay packets by random amounts",
    Duplicate "duplicate" "Deliver datagrams twice",
    Reorder "reorder" "Hold packets back, so that later ones overtake them",
    Pause "pause" "Pause a node",
    Crash "crash" "Stop a node for a while",
    Restart "restart" "Restart a node immediately",
    Reset "reset" "Break connections",
    Clock "clock" "Set a node's clock to the wrong time",
    Wipe "wipe" "Restart a node with an empty disk",
    Corrupt "corrupt" "Change a byte of a datagram",
    Disk "disk" "Make file reads and writes fail",
    Join "join" "Start a node late, as churn does",
    Leave "leave" "Remove a node, gracefully or not, as churn does",
    GracefulLeave "graceful-leave" "Remove a node, but always call its job.on_stop first",
    Blackout "blackout" "Cut the power to all nodes at once",
}

impl FaultKind {
    pub fn name(self) -> String {
        self.texts()[0].to_owned()
    }

    /// Parses a word of `--kinds`.
    pub fn named(name: &str) -> Result<FaultKind, String> {
        let found = FaultKind::ALL.iter().find(|kind| kind.texts()[0].eq_ignore_ascii_case(name.trim()));
        found.copied().ok_or_else(|| format!("unknown fault kind `{name}`"))
    }

    pub fn is_churn(self) -> bool {
        matches!(self, FaultKind::Join | FaultKind::Leave | FaultKind::GracefulLeave)
    }
}
