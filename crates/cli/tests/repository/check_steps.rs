//! Tests the summary of `scripts/check`, with steps that pass, skip and fail.

use assert_cmd::Command;

use crate::support::Outcome;

const CHECK: &str = r#"
set -euo pipefail
default_steps=(passes) full_steps=(skips passes)
describe() { :; }
step_passes() { :; }
step_skips() { scripts/steps/skip "needs root"; scripts/steps/skip "needs etcd"; }
step_fails() { run false; echo "went on"; }
. scripts/steps/run-steps
"#;

fn check(steps: &[&str], ci: &str) -> Outcome {
    let mut command = Command::new("bash");
    command.args(["-c", CHECK, "check"]).args(steps).env("CI", ci);
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    Outcome::of(command)
}

#[test]
fn skips_are_counted_and_named() {
    let out = check(&["full"], "").ended(0).out;
    assert!(out.contains(" s  2 skipped\n    needs etcd\n    needs root\npasses "), "{out}");
    assert!(out.contains(" s  ok\n==> 2 skipped; the rest passed in "), "{out}");
}

#[test]
fn a_skip_fails_in_ci() {
    assert!(check(&[], "true").ended(0).out.contains("==> all passed"));
    assert!(check(&["full"], "true").ended(1).err.contains("allows no skip"));
}

#[test]
fn the_first_failed_command_ends_it() {
    let outcome = check(&["fails", "passes"], "").ended(1);
    assert_eq!(outcome.out, "==> fails: \n");
    assert!(outcome.err.contains("last command:  false\n"), "{outcome:?}");
}
