//! Keeps a hunt from generating the faults that the application names in `check.assume_no`.

use splay_engines::failure::Failure;
use splay_model::groups::Groups;

use super::generate::FaultGenerator;
use super::kind::FaultKind;
use super::limits::spared_nodes;
use super::note;

/// Applies each pair of faults and reason to the generator, and tells the user.
pub fn apply(
    assumptions: &[(String, String)],
    groups: &Groups,
    generator: &mut FaultGenerator,
) -> Result<(), Failure> {
    for (faults, reason) in assumptions {
        for fault in faults.split_whitespace() {
            exclude(fault, groups, generator)
                .map_err(|error| Failure::Usage(format!("check.assume_no: {error}")))?;
        }
        note(&format!("without {faults}, unless --kinds is given: {reason}"));
    }
    Ok(())
}

/// Excludes a kind of faults: everywhere (`crash`), or at some nodes (`crash:1`).
fn exclude(fault: &str, groups: &Groups, generator: &mut FaultGenerator) -> Result<(), String> {
    if fault.contains(':') {
        generator.limits.spared.extend(spared_nodes(&[fault.parse()?], groups)?);
    } else {
        let excluded = FaultKind::named(fault).map_err(|error| error + "; spaces separate the kinds")?;
        generator.kinds.retain(|kind| *kind != excluded);
    }
    Ok(())
}
