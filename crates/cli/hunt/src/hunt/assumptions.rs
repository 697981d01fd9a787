//! Adds the faults that the application names in `check.tolerates` to those of a hunt, and removes those of `check.assume_no`.

use std::collections::BTreeSet;

use splay_common::failure::Failure;
use splay_model::groups::Groups;

use super::generate::FaultGenerator;
use super::kind::FaultKind;
use super::limits::spared_nodes;
use super::plan::Remarks;
use super::quorums::ReplicatedGroup;

/// Moves the declarations of replicated groups from `tolerated` to the generator, which leaves only kinds of faults.
pub fn take_groups(
    tolerated: &mut BTreeSet<String>,
    groups: &Groups,
    generator: &mut FaultGenerator,
) -> Result<(), Failure> {
    for word in std::mem::take(tolerated).iter().flat_map(|faults| faults.split_whitespace()) {
        match ReplicatedGroup::declared(word, groups) {
            Some(Ok(group)) => generator.limits.replicated.extend((!group.is_empty()).then_some(group)),
            Some(Err(error)) => return Err(Failure::Usage(format!("check.tolerates: `{word}`: {error}"))),
            None => drop(tolerated.insert(word.to_owned())),
        }
    }
    Ok(())
}

pub fn add_tolerated(tolerated: &BTreeSet<String>, generator: &mut FaultGenerator) -> Result<(), Failure> {
    for name in tolerated {
        let kind =
            FaultKind::named(name).map_err(|error| Failure::Usage(format!("check.tolerates: {error}")))?;
        if !generator.kinds.contains(&kind) {
            generator.kinds.push(kind);
        }
    }
    Ok(())
}

/// Tells the user which of the tolerated faults the options leave out.
pub fn note_untried(tolerated: &BTreeSet<String>, generator: &FaultGenerator, remarks: &mut Remarks) {
    let is_left_out = |name: &&str| FaultKind::named(name).is_ok_and(|kind| !generator.kinds.contains(&kind));
    let untried: Vec<&str> = tolerated.iter().map(String::as_str).filter(is_left_out).collect();
    if !untried.is_empty() {
        remarks.note(&format!("not tried: {}, which the program tolerates", untried.join(" ")));
    }
}

/// Applies each pair of faults and reason to the generator, and tells the user. `is_permanent`: the hunt has `--permanent`.
pub fn apply(
    assumptions: &[(String, String)],
    groups: &Groups,
    is_permanent: bool,
    generator: &mut FaultGenerator,
    remarks: &mut Remarks,
) -> Result<(), Failure> {
    for (faults, reason) in assumptions {
        let mut keeps_crashes = false;
        for fault in faults.split_whitespace() {
            keeps_crashes |= exclude(fault, groups, generator)
                .map_err(|error| Failure::Usage(format!("check.assume_no: {error}")))?;
        }
        remarks.note(&format!("skipping `{faults}` faults: {reason} (override with --kinds)"));
        if is_permanent && keeps_crashes {
            remarks.note("--permanent still tries crashes from which a node never returns");
        }
    }
    Ok(())
}

/// Excludes a kind of faults: everywhere (`crash`), or at some nodes (`crash:1`). Returns whether that is about crashes, but
/// leaves the [permanent](super::permanent) ones.
fn exclude(fault: &str, groups: &Groups, generator: &mut FaultGenerator) -> Result<bool, String> {
    if fault.contains(':') {
        let Some(spared) = spared_nodes(&[fault.parse()?], groups)?.pop() else { return Ok(false) };
        Ok(generator.limits.assume_spared(spared, generator.nodes))
    } else {
        let excluded = FaultKind::named(fault).map_err(|error| error + "; separate kinds with spaces")?;
        generator.kinds.retain(|kind| *kind != excluded);
        Ok(excluded == FaultKind::Crash)
    }
}
