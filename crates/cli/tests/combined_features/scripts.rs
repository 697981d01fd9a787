//! Groups in scripts of churn and faults.

use super::*;

const IDLE: &str = "require 'splay.base' events.run(function() events.sleep(99) end)";

/// The positions that have started more than once, and the number of all.
fn restarted(line: &str, script: &str) -> (Vec<u64>, usize) {
    let workspace = Workspace::with(IDLE);
    splay_with(&workspace, &format!("sim app.lua --for 30s {line}"), &[script]).ended(0);
    let summary = workspace.summary();
    let all = summary["per_instance"].as_array().expect("a list");
    (
        all.iter().filter(|row| row["starts"] != 1).filter_map(|row| row["instance"].as_u64()).collect(),
        all.len(),
    )
}

#[test]
fn rules_keep_to_their_group() {
    let churn = "from 1s to 21s const churn 900% of b";
    assert_eq!(restarted("--groups a=4,b=3,c=2 --churn", churn), (vec![5, 6, 7], 9));
    assert_eq!(restarted("-n 12 --groups b=25% --churn", churn), (vec![4, 8, 12], 12));
    assert_eq!(restarted("--groups a=1,b=2 --churn", "from 1s to 21s const churn 900%"), (vec![1, 2, 3], 3));
    let (crashed, _) = restarted("--groups a=990,b=10 --faults", "at 1s restart 30% of b");
    assert!(crashed.len() == 3 && crashed[0] > 990, "{crashed:?}");
}

#[test]
fn a_group_can_join_late() {
    let script = "from 2s to 4s join 2 of b\nat 9s stop";
    let trace = splay_with(&Workspace::new(), "churn expand --groups b=2,a=1", &[script]).ended(0).out;
    assert!(trace.ends_with("\n2.5 9\n3.5 9\n0 9\n"), "{trace}");
}

#[test]
fn rules_that_cannot_apply_are_refused() {
    let workspace = Workspace::with(IDLE);
    for (script, expected) in [
        ("at 1s leave 1 of c", "script:1:7: the job has no group `c`"),
        ("at 1s join 1 of b", "only 1 of the 3 members"),
        ("at 1s join 4 of b", "there are 3 nodes"),
        ("at 1s leave 1 of a\nat 2s leave 1", "needs `of GROUP`"),
        ("from 1s to 2s leave 1 of a churn 1 of b", "a rule can name only one group"),
        ("at 0s set replacement ratio 50%\nat 1s leave 1", "groups keep their members"),
    ] {
        let error = splay_with(&workspace, "sim app.lua --groups a=2,b=3 --churn", &[script]).ended(4).err;
        assert!(error.contains(expected), "{script}: {error}");
    }
}

#[test]
fn a_node_that_joins_during_its_crash_starts_afterwards() {
    let script = "at 1s leave 1 of b\nat 3s join 1 of b\nfrom 2s to 4s crash b";
    assert_eq!(restarted("--groups a=1,b=1 --churn", script), (vec![2], 2));
}
