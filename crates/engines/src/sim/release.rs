//! Runs that an earlier release has simulated with another model.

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

/// Says why runs of such a release can differ. `what` names them.
pub fn explain(version: &str, what: &str) -> String {
    format!(
        "release {version} made {what}; release {} has corrected the model of networks and files, and the shipped \
         programs (see its changelog). Use release {version} for an exact repetition",
        env!("CARGO_PKG_VERSION")
    )
}
