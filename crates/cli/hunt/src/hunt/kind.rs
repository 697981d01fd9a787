//! The kinds of faults that a hunt generates.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
pub use splay_model::faults::FaultKind;
use splay_model::faults::{CrashMode, Fault};
use splay_model::script::NodeSelector;
use splay_model::seed::SplitMix64;

use super::blackout::is_blackout;

/// Parses a word of `--kinds`, and lists the kinds in the help.
pub fn parser() -> impl TypedValueParser<Value = FaultKind> {
    let values = FaultKind::ALL
        .iter()
        .map(|kind| kind.texts())
        .map(|[name, help]| PossibleValue::new(name).help(help));
    PossibleValuesParser::new(values).try_map(|name| FaultKind::named(&name))
}

/// Chooses how a leave of this kind stops its node.
pub fn leave_mode(kind: FaultKind, random: &mut SplitMix64) -> CrashMode {
    if kind == FaultKind::Leave && random.below(2) == 0 { CrashMode::Killed } else { CrashMode::Gracefully }
}

/// The narrowest kind that includes a fault; `None`: hunts never generate it.
pub fn narrowest_kind(fault: &Fault<NodeSelector>) -> Option<FaultKind> {
    if is_blackout(fault) { Some(FaultKind::Blackout) } else { fault.row().hunt_kind }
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
