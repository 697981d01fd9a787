//! `check.converges` skips the comparisons that can't change its verdict. A function as its goal sees all nodes after every
//! change, so it serves as the reference.

use crate::support::{Outcome, Workspace};

/// All nodes keep counting. A random one may change the compared field, before or after the deadline, and change it back.
const PROGRAM: &str = r#"require "splay.base"
local check = require "splay.check"
local state = { value = { "x" }, count = 0 }
check.expose(function() return state end)
local function agree(nodes)
  local first
  for _, node in ipairs(nodes) do
    if node.exposes then
      first = first or node.state.value[1]
      if node.state.value[1] ~= first then return false end
    end
  end
  return true
end
local goal = arg[1] == "field" and "value" or agree
check.converges("same", 3, goal)
events.run(function()
  while true do
    events.sleep(math.random() / 4)
    state.count = state.count + 1
    local draw = math.random(400)
    if draw == 1 then state.value[1] = "y" end
    if draw == 2 then check.converges("same", 3, goal) end
    if draw > 380 then state.value[1] = "x" end
  end
end)
"#;

#[test]
fn a_field_is_violated_exactly_when_an_equivalent_function_is() {
    let workspace = Workspace::with(PROGRAM);
    let mut violations = 0;
    const SEEDS: usize = 16;
    for seed in 1..=SEEDS {
        let verdicts = ["field", "function"].map(|goal| {
            let (seed, faults) = (seed.to_string(), "at 4s crash 1 for 1s");
            let words = [
                "sim", "app.lua", "-n", "5", "--for", "12s", "--seed", &seed, "--faults", faults, "--", goal,
            ];
            Outcome::of(workspace.splay(&words));
            let events = workspace.result("events.jsonl");
            let events = events.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
            let mut violations = events.filter(|event| event["event"] == "violated");
            violations.next().map(|event| event["at"].to_string())
        });
        assert_eq!(verdicts[0], verdicts[1], "seed {seed}");
        violations += usize::from(verdicts[0].is_some());
    }
    assert!(0 < violations && violations < SEEDS, "{violations} of {SEEDS} runs have a violation");
}

#[test]
fn false_in_place_of_a_field_means_the_whole_state() {
    let workspace = Workspace::with(
        r#"require "splay.base"
local check = require "splay.check"
check.expose(function() return job.position == 1 and { "stray" } or {} end)
check[arg[1]]("whole", 1, false)
events.run(function() events.sleep(3) end)
"#,
    );
    for check in ["converges", "set"] {
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--", check]));
        let events = workspace.result("events.jsonl");
        assert!(events.lines().any(|line| line.contains("violated") && line.contains("stray")), "{events}");
    }
}
