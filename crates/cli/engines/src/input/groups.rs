//! `--groups`, as all engines check it.

use splay_common::failure::Failure;
use splay_model::groups::{Group, Groups};
use splay_model::topology::PlaceOrder;

use super::churn::ExpandedChurn;

fn usage(message: String) -> Failure {
    Failure::Usage(format!("--groups: {message}"))
}

/// The number of nodes of a job, and its groups. `instances` is the value of -n, and `most` its limit.
pub fn divide(
    groups: &[Group],
    instances: u32,
    churn: Option<&ExpandedChurn>,
    most: u32,
) -> Result<(u32, Groups), Failure> {
    let nodes = match churn {
        Some(churn) => churn.trace.nodes(),
        None => match Groups::instances(groups, instances).map_err(usage)? {
            nodes if nodes > most => return Err(usage(format!("a job has at most {most} instances"))),
            nodes => nodes,
        },
    };
    Ok((nodes, Groups::new(groups, nodes).map_err(usage)?))
}

/// Rejects a pinned group in a job that cannot give it its sites.
pub fn check_pins(groups: &Groups, topology: Option<&str>, order: PlaceOrder) -> Result<(), Failure> {
    match groups.pinned().next() {
        Some(group) if order == PlaceOrder::Shuffled => {
            Err(usage(format!("`{group}` is pinned, so the placement can't be shuffled")))
        }
        Some(group) if topology.is_none() => {
            Err(usage(format!("`{group}` needs --topology regions, or a file with such sites")))
        }
        _ => Ok(()),
    }
}
