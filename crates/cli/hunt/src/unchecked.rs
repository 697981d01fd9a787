//! Decides whether a search without a violation has passed, or has checked too little to say.

use splay_report::checks::{Check, CheckKind, CheckState, Checks, Deadline, Gap};

use crate::monitor::unreachable;

/// No run violated anything, but a check was never exercised, or there was none.
pub const STATUS_UNCHECKED: u8 = 5;

/// Why the absence of violations says nothing; `None`: the search has passed. `checks` are those of all runs together.
pub fn reason(checks: &Checks) -> Option<String> {
    if checks.is_empty() {
        let help = "see `splay doc splay.check` and `splay doc proof.judge`";
        return Some(format!("nothing was checked, except that no instance or thread failed: {help}"));
    }
    if !checks.has(CheckState::Held) {
        return Some("nothing was checked: no run exercised any of the program's checks".to_owned());
    }
    let has_progress =
        checks.in_state(CheckState::Held).any(|check| check.kind.demands_progress() && !is_met_by_few(check));
    if !has_progress && let Some(check) = checks.iter().find(|check| is_met_by_few(check)) {
        return Some(format!(
            "the hunt is inconclusive: most nodes never met `{}`, and the runs ended before its deadline; try a longer --for",
            check.name
        ));
    }
    let idle = checks.in_state(CheckState::NeverExercised).find(|check| !is_only_cut_off(check, checks))?;
    Some(format!("the hunt is inconclusive: no run exercised `{}`", idle.name))
}

/// Whether only a minority of the nodes met a `check.eventually`, while others were still waiting.
pub fn is_met_by_few(check: &Check) -> bool {
    check.gap == Some(Gap::SomeInstances)
        && check.evidence.is_some_and(|evidence| evidence.is_from_minority())
}

/// The lines about the checks of a search. No run can show that the code around a `check.unreachable` ever ran.
pub fn lines(checks: &Checks) -> Vec<String> {
    let mut lines = checks.lines();
    if checks.in_state(CheckState::Held).any(|check| check.name == unreachable::NAME) {
        let advice = "add check.reachable next to it to show that this code runs";
        lines.push(format!(
            "warning: the only check is check.unreachable, which also holds in dead code; {advice}"
        ));
    }
    lines
}

/// Whether a deadline merely lay beyond the end of the runs, in a program that has shown progress otherwise. The last request of
/// a client always does, and a judge ends a run as soon as it has its verdict.
fn is_only_cut_off(check: &Check, all: &Checks) -> bool {
    let has_progress = all.in_state(CheckState::Held).any(|other| other.kind.demands_progress());
    let has_judge = all.iter().any(|other| other.kind == CheckKind::Verdict);
    match check.kind.row().deadline {
        Some(Deadline::Convergence) if has_judge => !matches!(check.gap, Some(Gap::NoState | Gap::NoSuccess)),
        Some(Deadline::Progress) if has_judge => has_progress,
        Some(Deadline::Progress) => has_progress && matches!(check.gap, Some(Gap::TimeLimit | Gap::Excused)),
        Some(Deadline::Convergence) | None => false,
    }
}
