//! Faults that select nodes by their state, with `where`.

use splay_model::seed::SplitMix64;

use super::*;

/// The leader of second N, counted from 0, is node N % total + 1. Asking for it has side effects.
const ROTATION: &str = r#"
require "splay.base"
local messages = require "splay.messages"
local asked = 0
local log = {}
function log:is_leader()
  asked = asked + math.random(5)
  messages.send(job.nodes[1], "hello", asked)
  return math.floor(misc.time() - job.started) % job.total + 1 == job.position
end
print("up", job.position)
function messages.on.hello() end
events.run(function()
  while log do
    events.sleep(math.random() / 4)
    messages.send(job.nodes[math.random(#job.nodes)], "hello", asked)
  end
end)"#;

const LEADER: &str = "1 of all_nodes where `log:is_leader()`";

fn simulate(workspace: &Workspace, options: &str, script: &str) -> Outcome {
    splay_with(workspace, &format!("sim app.lua --groups all_nodes=5 --for 8s {options} --faults"), &[script])
}

#[test]
#[ignore = "full tier: slow"]
fn a_rule_with_where_equals_the_rule_with_the_nodes_that_match() {
    let workspace = Workspace::with(ROTATION);
    for seed in 1..=12 {
        let random = &mut SplitMix64::new(seed);
        let (mut selecting, mut listing) = (String::new(), String::new());
        for second in [random.below(3), 4 + random.below(3)] {
            let leader = second % 5 + 1;
            let followers: Vec<String> =
                (1..=5).filter(|node| *node != leader).map(|node| node.to_string()).collect();
            let (set, nodes) = match random.below(3) {
                0 => (LEADER, format!("{{{leader}}}")),
                1 => ("{1..5} where `log:is_leader() and 0`", format!("{{{leader}}}")),
                _ => ("all where `not log:is_leader()`", format!("{{{}}}", followers.join(", "))),
            };
            let faults = [
                "crash X for 1s",
                "restart X",
                "pause X for 1s",
                "partition X for 1s",
                "loss 50% from X to all",
            ];
            let rule = format!("at {second}.5s {}\n", faults[random.below(5) as usize]);
            selecting += &rule.replace('X', set);
            listing += &rule.replace('X', &nodes);
        }
        let options =
            format!("--seed {seed} {}", ["", "--sandbox", "--lua-states shared"][seed as usize % 3]);
        let [selected, listed] =
            [&selecting, &listing].map(|script| simulate(&workspace, &options, script).ended(0));
        assert_eq!(fingerprint(&selected), fingerprint(&listed), "seed {seed}:\n{selecting}\n{listing}");
    }
}

#[test]
fn later_rules_find_the_same_nodes() {
    let workspace = Workspace::with(ROTATION);
    for (selecting, listing) in [
        (format!("at 1.5s crash {LEADER}\nat 3.5s restart {LEADER}"), "at 1.5s crash {2} for 2s"),
        (format!("group old = {LEADER}\nat 1.5s crash old\nat 3.5s restart old"), "at 1.5s crash {2} for 2s"),
        (
            format!("group old = {LEADER}\nat 2.5s partition old from all_nodes for 1s\nat 4.5s restart old"),
            "at 2.5s partition {3} from {1, 2, 4, 5} for 1s\nat 4.5s restart {3}",
        ),
        (format!("from 1.5s to 4s every 2s restart {LEADER}"), "at 1.5s restart {2}\nat 3.5s restart {4}"),
    ] {
        let [selected, listed] =
            [&selecting[..], listing].map(|script| simulate(&workspace, "", script).ended(0));
        assert_eq!(fingerprint(&selected), fingerprint(&listed), "{selecting}");
    }
}

#[test]
fn the_results_and_a_recording_have_the_nodes() {
    let workspace = Workspace::with(ROTATION);
    simulate(&workspace, "--record a.rec", &format!("at 2.5s crash {LEADER}\nat 2.6s pause {LEADER}"))
        .ended(0);
    assert_eq!(recorded_faults(&workspace), ["crash {3}"]);
    let warnings = workspace.summary()["warnings"].to_string();
    assert!(
        warnings.contains(&format!("at 2.6s, no live node matches {LEADER}, so the pause doesn't")),
        "{warnings}"
    );
    splay_with(&workspace, "replay a.rec", &[]).ended(0);
}

#[test]
fn an_error_fails_the_run() {
    let workspace = Workspace::with(ROTATION);
    for (code, status, error) in [
        ("log:is_laeder()", 1, "attempt to call method 'is_laeder'"),
        ("job.position == 4 and error('boom')", 1, "boom"),
        ("cuont > 1", 1, "no global or top-level local called `cuont`"),
        ("events.sleep(1)", 1, "where `events.sleep(1)`: "),
        ("x = 1", 4, "script:1:7: where:1:"),
        ("false) or (true", 4, "script:1:7: where:1:"),
    ] {
        let said = simulate(&workspace, "", &format!("at 1s crash 1 where `{code}`")).ended(status).err;
        assert!(said.contains(error) && !said.contains("no live node"), "{code}: {said}");
    }
}

#[test]
fn a_testbed_refuses() {
    let workspace = Workspace::with(ROTATION);
    let said =
        splay_with(&workspace, "submit app.lua -n 2 --faults", &["at 1s crash 1 where `true`"]).ended(4).err;
    assert!(said.contains("doesn't support `where`"), "{said}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_workers_of_a_real_run_agree() {
    let workspace = Workspace::with(ROTATION);
    let script = "at 0.3s crash {3}\nat 0.4s crash 1 where `job.position > 3 and log`\nat 0.5s pause 1 where `false`\n\
                  at 0.6s partition all where `job.position < 3`\nat 0.7s restart 1 where `job.position > 3 and log`";
    for workers in [1, 3] {
        let line = format!("run app.lua -n 5 --for 1.5s --workers {workers} --faults");
        let outcome = splay_with(&workspace, &line, &[script]).ended(0);
        let faults = recorded_faults(&workspace);
        let victim =
            ["4", "5"].into_iter().find(|node| faults[1] == format!("crash {{{node}}}")).expect(&faults[1]);
        assert_eq!(faults[2..], ["partition {1..2} from {3..5}"]);
        assert_eq!(outcome.out.matches("up\t").count(), 6, "{outcome:#?}");
        assert_eq!(outcome.out.matches(&format!("up\t{victim}")).count(), 2, "{outcome:#?}");
        assert_eq!(outcome.err.matches("no live node matches").count(), 1, "{outcome:#?}");
    }
    splay_with(
        &workspace,
        "run app.lua -n 4 --for 5s --workers 2 --faults",
        &["at 0.2s crash 1 where `x.y`"],
    )
    .ended(1);
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_shrinks_a_rule_with_where() {
    let check =
        "require('splay.check').always('3 stays', function() return job.position ~= 3 or begun < 1 end)";
    let begun = "require 'splay.base'\nlocal begun = misc.time() - job.started";
    let workspace = Workspace::with(&format!("{begun}\n{check}\n{ROTATION}"));
    let script = "at 0.5s pause 1 where `log:is_leader()` for 1s\nat 2.5s restart 1 where `log:is_leader()`";
    let outcome =
        splay_with(&workspace, "hunt app.lua -n 5 --for 5s --count 3 --json --faults", &[script]).ended(1);
    let report: serde_json::Value = serde_json::from_str(&outcome.out).unwrap();
    assert_eq!(report["violation"]["confirmed"], true, "{report:#}");
    assert_eq!(
        report["violation"]["faults"].as_str().map(str::trim),
        Some("at 2.5s restart {3}"),
        "{report:#}"
    );
}
