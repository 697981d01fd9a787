//! What a replay says about a run that another release made.
//!
//! SPLAY reads what any release has stored, but only promises to repeat its own runs. A replay therefore tries today's engine, and
//! never imitates another. If the run diverges or can't even start, the release is the likely reason, and the user can go back to it.

use splay_common::failure::Failure;

use crate::spec::RELEASE;

/// Adds the likely reason to the description of a problem, if `release` isn't this one.
pub(super) fn explain(release: &str, problem: &str) -> String {
    if release == RELEASE {
        return problem.to_owned();
    }
    format!(
        "release {release} made this run, so use that release to repeat it exactly. Any release can read a recording with \
         `splay replay --list` and `--extract`.\n{problem}"
    )
}

/// The failure to start a run that `release` made.
pub(super) fn attribute(release: &str, failure: Failure) -> Failure {
    if release == RELEASE { failure } else { Failure::NotRepeated(explain(release, &failure.to_string())) }
}
