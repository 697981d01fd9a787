//! Hunts PBFT and HotStuff with twins. Four replicas tolerate one twinned replica, but not two, and not with a planted bug.

use super::subject::{Bug, Subject, patched, program};

/// Greatest number of runs for a violation.
const MAX_RUNS: &str = "200";

const fn twinned(file: &'static str, bugs: &'static [Bug]) -> Subject {
    let words = &["-n", "4", "--twins", "1"];
    Subject { long_runs: 75, words, limits: &["crash", "restart"], bugs, ..program(file) }
}

const PBFT_VOTES: &[&str] = &["committed[", "commit(|committed("];
const PBFT_BUGS: &[Bug] = &[
    patched("a quorum of 2f", "quorum = service.quorum", "quorum = 2 * f", PBFT_VOTES),
    patched(
        "a second vote in one view",
        "if not has_voted then accept(proposal) end",
        "accept(proposal)",
        PBFT_VOTES,
    ),
    patched(
        "a view change ignores prepared requests",
        "ipairs(signed.change.prepared)",
        "ipairs {}",
        &["committed[", "new_view("],
    ),
];
const PBFT: Subject = twinned("apps/pbft.lua", PBFT_BUGS);

const HOTSTUFF_VOTES: &[&str] = &["committed[", "vote(|proposal("];
const HOTSTUFF_BUGS: &[Bug] = &[
    patched("a quorum of 2f", "quorum = service.quorum", "quorum = 2 * f", HOTSTUFF_VOTES),
    patched(
        "a second vote in one view",
        "block.view > voted_view",
        "block.view >= voted_view",
        HOTSTUFF_VOTES,
    ),
];
const HOTSTUFF: Subject = twinned("apps/hotstuff.lua", HOTSTUFF_BUGS);

fn breaks_agreement(subject: &Subject, bug: &Bug) {
    let (outcome, report) = subject.hunt(Some(bug), &["--count", MAX_RUNS]);
    let hit = &report["violation"];
    assert_eq!(outcome.status, Some(1), "{}: {outcome:#?}", bug.name);
    assert!(hit["name"] == "agreement" && hit["confirmed"] == true, "{hit:#}");
    bug.is_explained_by(hit);
}

fn tolerates_exactly_one_twin(subject: Subject) {
    subject.bugs.iter().for_each(|bug| breaks_agreement(&subject, bug));
    subject.passes_long();
    let two_twins = Subject { words: &["-n", "4", "--twins", "2"], ..subject };
    assert_eq!(two_twins.first_violation(None, &["--count", MAX_RUNS])["name"], "agreement");
}

#[test]
#[ignore = "full tier: slow"]
fn quick() {
    for subject in [PBFT, HOTSTUFF] {
        subject.bugs.iter().for_each(|bug| drop(subject.workspace(Some(bug))));
        subject.passes(3);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn pbft_tolerates_exactly_one_twin() {
        tolerates_exactly_one_twin(PBFT);
    }

    #[test]
    #[ignore = "long tier"]
    fn hotstuff_tolerates_exactly_one_twin() {
        tolerates_exactly_one_twin(HOTSTUFF);
    }
}
