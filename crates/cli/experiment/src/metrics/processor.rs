//! The metrics `cpu_seconds` and `utilization`, for all nodes of a run and for each group.

use std::path::Path;

use serde::Deserialize;
use splay_common::failure::Failure;
use splay_model::environment::Environment;
use splay_model::groups::{Group, Groups};
use splay_model::processor::Cores;
use splay_reporters::results;
use splay_reporters::summary::{InstanceRow, Summary};

use crate::file::metric::{CPU_SECONDS, ENGINE, Metrics, UTILIZATION};
use crate::metrics::row::WholeRun;

/// The keys of options.json that decide the cores. They're the same on every engine.
#[derive(Deserialize)]
struct Options {
    cores: Option<u32>,
    groups: Option<String>,
}

/// The metrics of a stored run, with the engine's prefix. There are none unless it lists how long each of its nodes was live.
pub fn metrics(folder: &Path) -> Result<WholeRun, Failure> {
    let mut metrics = Metrics::new();
    let Some(summary) = Summary::read_if_present(folder)? else { return Ok(WholeRun::default()) };
    let nodes = &summary.per_instance;
    if nodes.len() != summary.instances as usize || nodes.iter().any(|node| node.live.is_none()) {
        return Ok(WholeRun::default());
    }
    let path = folder.join("options.json");
    let cores = cores_of(&results::read(&path)?, summary.instances)
        .map_err(|why| Failure::Usage(format!("{}: {why}", path.display())))?;
    let mut add = |prefix: &str, members: Vec<&InstanceRow>| {
        let (mut seconds, mut live, mut live_cores) = (0.0, 0.0, 0.0);
        for node in members {
            let share = node.live.unwrap_or_default();
            seconds += node.usage.fields.cpu_seconds;
            live += share;
            live_cores += share * f64::from(cores.of_member(node.group.as_deref()));
        }
        for (name, divisor) in [(CPU_SECONDS, live), (UTILIZATION, live_cores * summary.duration_seconds)] {
            if divisor > 0.0 {
                metrics.insert(format!("{ENGINE}{prefix}{name}"), seconds / divisor);
            }
        }
    };
    add("", nodes.iter().collect());
    for group in summary.groups.keys() {
        add(&format!("{group}/"), nodes.iter().filter(|node| node.group.as_ref() == Some(group)).collect());
    }
    let of_group =
        |node: &InstanceRow| (node.group.clone().unwrap_or_default(), cores.of_member(node.group.as_deref()));
    Ok(WholeRun { metrics, cores: nodes.iter().map(of_group).collect() })
}

fn cores_of(options: &Options, instances: u32) -> Result<Cores, String> {
    let written = options.groups.iter().flat_map(|groups| groups.split(','));
    let groups: Vec<Group> = written.map(str::parse).collect::<Result<_, _>>()?;
    let mut environment = Environment::default();
    environment.add_groups(&Groups::new(&groups, instances)?);
    Ok(Cores { of_all: options.cores, ..environment.cores })
}
