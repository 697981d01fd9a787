//! Runs that an earlier release has simulated with another model.

/// The first release with the present model of networks and files.
const FIRST_WITH_PRESENT_MODEL: [u32; 2] = [0, 3];

/// Whether the release with this version had another model.
pub fn has_earlier_model(version: &str) -> bool {
    is_before(version, FIRST_WITH_PRESENT_MODEL)
}

/// Whether the release with this version let a packet reserve its whole path when it was sent. Those releases also put the
/// simulator's own CPU time into counters.csv, and didn't count drops by cause.
pub fn has_earlier_links(version: &str) -> bool {
    is_before(version, [0, 6])
}

/// Whether the release with this version gave every node one core.
pub fn ignores_cores(version: &str) -> bool {
    is_before(version, [0, 7])
}

/// Whether the release with this version had several mechanisms for one processor or link, which let work escape its queue.
pub fn has_earlier_queues(version: &str) -> bool {
    is_before(version, [0, 7])
}

/// Whether the release with this version counted each write to a stream as a message, and no bytes on the wire.
pub fn counts_writes(version: &str) -> bool {
    is_before(version, [0, 7])
}

/// Whether the release with this version named files in error texts by their paths as typed.
pub fn has_paths_in_errors(version: &str) -> bool {
    is_before(version, [0, 8])
}

fn is_before(version: &str, release: [u32; 2]) -> bool {
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    numbers.get(..2).is_some_and(|numbers| numbers < &release[..])
}

/// Whether the release with this version compiled programs to other bytecode, so that their hashes say nothing about a change.
pub fn has_earlier_bytecode(version: &str) -> bool {
    version.starts_with("0.1.")
}

/// The likely reasons why this release doesn't repeat a run of another, as a clause.
pub fn changes_since(version: &str) -> &'static str {
    if is_before(version, [0, 7]) {
        "the order of `pairs` and other results have been corrected"
    } else {
        "SPLAY's libraries or models have changed"
    }
}

/// Says why runs of such a release can differ. `what` names them.
pub fn explain(version: &str, what: &str) -> String {
    format!(
        "release {version} made {what}; later ones have corrected the model of networks, files and processors, and the \
         shipped programs (see the changelog). Use release {version} to get exactly the same results"
    )
}
