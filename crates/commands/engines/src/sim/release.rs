//! Runs that an earlier release has simulated with another model.

use std::path::Path;

use splay_model::seed::Seeding;
use splay_reporters::warnings::remark;

use super::args::SimArgs;

/// The first release with the present model of networks and files.
const FIRST_WITH_PRESENT_MODEL: [u32; 2] = [0, 3];

/// The option that repeats the connections of those releases.
pub const EARLIER_TCP: &str = "--tcp=ideal";

/// The option that also repeats their latency of packets within a host.
pub const EARLIER_NETWORK: &str = "--tcp=earlier";

/// Whether the release with this version had another model.
pub fn has_earlier_model(version: &str) -> bool {
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    numbers.get(..2).is_some_and(|numbers| numbers < &FIRST_WITH_PRESENT_MODEL[..])
}

/// Whether the release with this version compiled programs to other bytecode, so that their hashes say nothing about a change.
pub fn has_earlier_bytecode(version: &str) -> bool {
    version.starts_with("0.1.")
}

/// Releases up to 0.4.0 had no `--lua-states`. Above this number of instances they filled their Lua heaps in another way.
pub const MAX_INSTANCES_WITH_EARLIER_HEAPS: u32 = 64;

/// Says why runs of such a release can differ. `what` names them.
pub fn explain(version: &str, what: &str) -> String {
    format!(
        "release {version} made {what}; later ones have corrected the model of networks, files and processors, and the \
         shipped programs (see the changelog). Use release {version} for an exact repetition"
    )
}

/// Selects the first seeding for the command that a hunt of an earlier release has printed. With other numbers the violation
/// would seem to be gone.
pub(super) fn follow_earlier_hunt(args: &mut SimArgs) {
    let world = &mut args.world;
    let found_seed = world.scenario.faults.as_deref().and_then(seed_of_earlier_hunt);
    if world.seeding.chosen.is_none() && args.seeds.is_none() && found_seed == Some(world.seed) {
        remark("a hunt of an earlier release found these faults, so they run with --seeding 1");
        world.seeding.chosen = Some(Seeding::V1);
    }
}

/// The seed of the violation in the report beside a hunt's script, if that report names no seeding.
fn seed_of_earlier_hunt(script: &Path) -> Option<u64> {
    let text =
        std::fs::read(script.ends_with("found.faults").then(|| script.with_file_name("hunt.json"))?).ok()?;
    let report: serde_json::Value = serde_json::from_slice(&text).ok()?;
    let run = &report["violation"]["after"];
    run["seed"].as_u64().filter(|_| run["seeding"].is_null())
}
