//! `where`, prompts and `:threads` see the locals of a program's file in both kinds of Lua state.

use crate::support::{Outcome, Workspace};

/// No function uses `is_seed` or `name`, and the only one that used `doubled` is garbage.
const LOCALS: &str = "require 'splay.base'
local is_seed, name, rounds, doubled = job.position <= 3, 'node ' .. job.position, 0, 0
;(function() doubled = 2 * job.position end)()
do
  local hidden = job.position
  function reveal() return hidden end
end
for i = 1, 300 do rounds = rounds * i end
local log = { is_leader = function() return job.position == 5 end }
local function start() events.periodic(1, function() rounds = rounds + 1 end) end
";

const ENDINGS: &[&str] = &[
    "events.run(start)",
    "return events.run(start)",
    "local function main(first) local inner = 7 events.run(first) end\nmain(start)",
    "local function main() local inner = 7 events.run(start) end\nreturn main()",
    "pcall(events.run, start)",
    "events.run(start)\nprint 'over'",
];

const STATES: [&str; 2] = ["separate", "shared"];

fn simulate(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["sim", "app.lua", "-n", "8", "--for", "4s"], words].concat()))
}

/// Each rule restarts the nodes that match at its time, so the events say which they were.
fn matches(workspace: &Workspace) -> Vec<String> {
    let events = workspace.result("events.jsonl");
    let events = events.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let begun = events.filter(|event| event["over"] != true);
    begun.filter_map(|event| Some(event["fault"].as_str()?.strip_prefix("crash ")?.to_owned())).collect()
}

#[test]
fn where_sees_them_however_the_file_ends() {
    let script = "at 2.5s crash all where `log:is_leader()`
        at 2.6s crash all where `name == 'node 4' or doubled == 12`
        at 2.7s crash all where `hidden == 7 and rounds == 2`
        at 2.8s crash all where `not is_seed`";
    for ending in ENDINGS {
        let workspace = Workspace::with(&format!("{LOCALS}{ending}"));
        for options in ["separate --jit=off", "shared --jit=off", "shared --jit=on"] {
            let mut words = vec!["--faults", script, "--lua-states"];
            words.extend(options.split(' '));
            let said = simulate(&workspace, &words).ended(0).err;
            assert_eq!(matches(&workspace), ["{5}", "{4, 6}", "{7}", "{8}"], "{ending}, {options}");
            assert!(!said.contains("warning: where"), "{ending}, {options}: {said}");
        }
    }
}

#[test]
fn a_prompt_and_its_threads_are_the_same() {
    for ending in ENDINGS {
        let workspace = Workspace::with(&format!("{LOCALS}{ending}"));
        let answers = STATES.map(|states| {
            simulate(&workspace, &["--lua-states", states, "--record", "a.rec"]).ended(0);
            let mut replay = workspace.splay(&["replay", "a.rec", "--until", "2.5s", "--instance", "2"]);
            replay.write_stdin("is_seed, name, doubled, rounds\nrounds = 40\n:go 1s\nrounds\n:threads\n");
            Outcome::of(replay).ended(0).out
        });
        assert_eq!(answers[0], answers[1], "{ending}");
        for wanted in ["true\t\"node 2\"\t4\t2", "41", "in main chunk"] {
            assert!(answers[0].contains(wanted), "{ending}: no {wanted:?} in {}", answers[0]);
        }
    }
}

#[test]
fn where_warns_of_a_name_that_no_candidate_has() {
    let workspace = Workspace::with(&format!("{LOCALS}if is_seed then role = 'seed' end\nevents.run(start)"));
    for states in STATES {
        let script = "at 1s crash all where `role and not is_sead and misc`";
        let said = simulate(&workspace, &["-q", "--lua-states", states, "--faults", script]).ended(0).err;
        assert!(said.contains("`is_sead` is nil, because no candidate has"), "{said}");
        assert_eq!(said.matches("is nil, because").count(), 1, "{said}");
    }
}

#[test]
fn where_never_drops_a_local() {
    let names: Vec<String> = (1..=61).map(|number| format!("v{number}")).collect();
    let values = ["1"; 61].join(", ");
    let source = format!(
        "require 'splay.base'\nlocal {} = {values}\nevents.run(function() events.sleep(9) end)",
        names.join(", ")
    );
    let workspace = Workspace::with(&source);
    let rule = |count: usize| format!("at 1s crash all where `{}`", names[..count].join(" and "));
    simulate(&workspace, &["--faults", &rule(60)]).ended(0);
    assert_eq!(matches(&workspace), ["{1..8}"]);
    let said = simulate(&workspace, &["--faults", &rule(61)]).ended(1).err;
    assert!(said.contains("more than 60 upvalues"), "{said}");
}

#[test]
#[ignore = "full tier: slow"]
fn an_endless_where_fails_after_a_number_of_instructions() {
    let workspace = Workspace::with(&format!("{LOCALS}events.run(start)"));
    let script =
        "at 1s crash 1 where `(function() while true do pcall(function() while true do end end) end end)()`";
    let said = simulate(&workspace, &["--jit=on", "--faults", script]).ended(1).err;
    assert!(said.contains("still running after a billion instructions"), "{said}");
}
