//! `--groups`, as all engines check it.

use splay_model::groups::{Group, Groups};
use splay_model::topology::{Generator, Shape};

use super::churn::ExpandedChurn;
use crate::failure::Failure;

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

/// Rejects a group that is pinned to a region which the topology does not give it.
pub fn check_regions(groups: &Groups, topology: Option<&str>, is_shuffled: bool) -> Result<(), Failure> {
    let generator = match topology.filter(|text| Generator::is_named(text)).map(str::parse::<Generator>) {
        Some(parsed) => Some(parsed.map_err(|error| Failure::Usage(error.to_string()))?),
        None => None,
    };
    let regions =
        generator.filter(|made| made.shape == Shape::Regions && !is_shuffled).map(|made| made.regions);
    let Some(group) = groups.pinned_beyond(regions.unwrap_or(0) as usize) else { return Ok(()) };
    Err(usage(match regions {
        Some(count) => format!("`{group}` names a region that is not among the topology's first {count}"),
        None if is_shuffled => format!("`{group}` is pinned, so the places cannot be shuffled"),
        None => format!("`{group}` needs --topology regions"),
    }))
}
