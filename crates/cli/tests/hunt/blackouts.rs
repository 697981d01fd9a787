//! Tests which programs get a power failure of all nodes, and what a hunt lists as not tried.

use serde_json::{Value, json};

use crate::support::{Outcome, Workspace};

/// Each node logs its ticks. A node that has lost some would get them from a peer, unless that peer has just restarted too.
const TICKS: &str = r#"require "splay.base"
local check, mode = require "splay.check", arg[1]
if arg[2] == "tolerates" then check.tolerates "blackout" end
if arg[2] == "assumes" then check.assume_no("blackout", "a majority stays up") end
check.assume_no("clock pause crash", "the ticks follow the clock")
local file = assert(io.open("ticks", "a+"))
local kept, start = #file:read "*a", misc.time() - job.started
local has_lost = (mode == "memory" and 0 or kept) < math.floor(start) - 1
check.expose(function() return has_lost and start end)
check.global("some node has the ticks", function(nodes)
  return #nodes < 3 or not nodes[1].state or nodes[1].state ~= nodes[2].state or nodes[1].state ~= nodes[3].state
end)
events.run(function()
  if mode ~= "never" then file:sync() end
  while true do
    while kept < misc.time() - job.started do
      kept = kept + 1
      file:write "."
      file:flush()
      if mode == "always" then file:sync() end
    end
    events.sleep(1)
  end
end)"#;

fn hunt(words: &str, status: i32) -> (Value, String) {
    let line = format!("hunt app.lua -n3 --json {words}");
    let outcome = Outcome::of(Workspace::with(TICKS).splay(&Vec::from_iter(line.split(' ')))).ended(status);
    (serde_json::from_str(&outcome.out).unwrap(), outcome.err)
}

#[test]
#[ignore = "full tier: slow"]
fn a_program_that_syncs_has_to_survive_a_blackout() {
    let (report, _) = hunt("--count=40 -- always", 0);
    let untried =
        json!(["pause", "crash", "clock", "wipe", "corrupt", "disk", "join", "leave", "permanent", "twins"]);
    assert_eq!(report["not_tried"], untried);
    let (report, _) = hunt("--count=40 -- once", 1);
    assert!(
        report["violation"]["faults"].as_str().unwrap().ends_with("restart all silently\n"),
        "{report:#}"
    );
}

#[test]
fn a_program_that_relies_on_its_peers_is_not_blamed() {
    for (words, reason) in [
        ("-- never", "never syncs its files"),
        ("-- memory", "even when all nodes restart cleanly"),
        ("-- once assumes", "a majority stays up"),
        ("--at-most=restart:1 -- once", "too few nodes"),
    ] {
        let (report, said) = hunt(&format!("--count=20 {words}"), 0);
        assert!(said.contains(reason), "{said}");
        assert!(report["not_tried"].as_array().unwrap().contains(&json!("blackout")), "{report:#}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn any_program_can_ask_for_blackouts() {
    hunt("--count=40 -- never tolerates", 1);
    hunt("--count=8 --kinds=blackout -- never", 1);
}
