//! Rules of Pastry and Scribe that the checks of the applications do not see.

use crate::apps;
use crate::support::{Outcome, Workspace};

/// Runs a function body on each of 32 nodes of Pastry after their joins, and returns the printed words after `result`.
fn pastry_results(options: &[&str], body: &str) -> Vec<String> {
    let workspace = Workspace::with(&format!(
        r#"local pastry = require "pastry"
events.run(function()
  pastry.start {{ neighbours = 7 }}
  events.sleep(30)
  {body}
end)"#
    ));
    workspace.write("pastry.lua", &std::fs::read_to_string(apps().join("pastry.lua")).expect("readable"));
    workspace.write("crashes", "at 35s crash {25..32}");
    let words = [&["sim", "app.lua", "-n", "32", "--for", "50s"], options].concat();
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    outcome.out.lines().filter_map(|line| Some(line.split_once(" result ")?.1.to_owned())).collect()
}

/// The topology puts instances into four regions in turn, so each has seven near nodes.
#[test]
#[ignore = "full tier: slow"]
fn the_neighbours_of_a_pastry_node_are_in_its_region() {
    let body = r#"local near = 0
  for _, node in ipairs(pastry.neighbours()) do
    if tonumber(node.ip:match "%d+$") % 4 == job.position % 4 then near = near + 1 end
  end
  print("result " .. near)"#;
    assert_eq!(pastry_results(&["--topology", "regions:regions=4"], body), ["7"; 32]);
}

#[test]
#[ignore = "full tier: slow"]
fn seeds_change_the_identifiers_of_pastry() {
    let ids = |seed| pastry_results(&["--seed", seed], r#"print("result " .. pastry.me.id)"#);
    let (first, second) = (ids("1"), ids("2"));
    assert!(first.len() == 32 && first.iter().all(|id| !second.contains(id)), "{first:?} {second:?}");
}

/// The leaf sets of other nodes still name the dead ones, and must not pass them on.
#[test]
fn pastry_adds_no_dead_node_to_a_leaf_set() {
    let body = r#"local before, live, dead = {}, 0, 0
  for _, leaf in ipairs(pastry.leafs()) do before[leaf.id] = true end
  function pastry.new_leafs(leafs)
    for _, leaf in ipairs(leafs) do
      local crashes = tonumber(leaf.ip:match "%d+$") > 24
      if not before[leaf.id] and crashes then dead = dead + 1 end
      if not before[leaf.id] and not crashes then live = live + 1 end
    end
  end
  events.sleep(job.started + 49 - misc.time())
  print(("result %s %d"):format(tostring(live > 0), dead))"#;
    assert_eq!(pastry_results(&["--faults", "crashes"], body), ["true 0"; 24]);
}

/// A script replaces Pastry: node 1 is the root, and the route of node 2 leads through node 3, but after 3 s through node 4.
#[test]
fn scribe_loses_no_message_when_a_parent_changes() {
    let workspace = Workspace::with(
        r#"require "splay.base"
local rpc = require "splay.urpc"
pastry = { me = { ip = job.me.ip, port = job.me.port, id = job.position } }
require("splay.layer").new("pastry").node = pastry
function pastry.forward() end
function pastry.start() assert(rpc.server(job.me.port)) end
function pastry.route(key, message)
  if job.position == 1 then return pastry.deliver(key, message) end
  local id = job.position > 2 and 1 or misc.time() - job.started < 3 and 3 or 4
  local hop = misc.merge(job.nodes[id], { id = id })
  if pastry.forward(key, message, hop) ~= false then rpc.call(hop, { "pastry.route", key, message }) end
end
local scribe, count = require "scribe", 0
events.run(function()
  scribe.start()
  if job.position == 2 then scribe.join("news", function() count = count + 1 end) end
  events.sleep(2)
  for _ = 1, 600 do
    if job.position == 1 then scribe.multicast("news", "") end
    events.sleep(0.01)
  end
  events.sleep(1.5) -- node 2 expires at node 3 just after 8 s, and the renewal at 9 s removes it
  if job.position == 2 then print(count, scribe.parent("news").id) end
  if job.position == 3 then print(scribe.children "news") end
end)"#,
    );
    workspace.write("scribe.lua", &std::fs::read_to_string(apps().join("scribe.lua")).expect("readable"));
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "4", "--for", "10s"])).ended(0);
    assert_eq!(outcome.lines(), ["600\t4", "0"]);
}
