//! Tests nodes behind NAT, on their own and in the shipped overlays.

use super::simulate;
use crate::support::{Outcome, Workspace};

/// Node 1 is behind NAT. Node 2 tries to reach it before and after node 1 has spoken, and node 3 only afterwards.
const DOORS: &str = r#"require "splay.base"
local messages = require "splay.messages"
local links, all = messages.reliable(), messages.nodes()
local function at(seconds) events.sleep(job.started + seconds - misc.time()) end
function links.on.knock(from, how) if job.position == 1 then print(how .. " from " .. from.position) end end
function links.broken(_, reason) if misc.time() < job.started + 4 then print(job.position .. ": " .. reason) end end
local function knock(node)
  messages.send(node, "knock", "datagram")
  links.send(node, "knock", "link")
end
events.run(function()
  at(1.5)
  if job.position == 2 then knock(all[1]) end
  at(2.2)
  if job.position == 1 then knock(all[2]) end
  at(3)
  knock(all[1])
  at(4.2)
  if arg[1] and job.position == 2 then
    at(121) messages.send(all[1], "knock", "timely datagram")
    at(123) messages.send(all[1], "knock", "late datagram")
  end
  at(arg[1] and 125 or 4.3)
  events.exit()
end)"#;

const EXPECTED: [&str; 6] = [
    "2: connection refused",
    "3: connection refused",
    "datagram from 1",
    "datagram from 2",
    "link from 1",
    "link from 2",
];

fn sorted(mut lines: Vec<&str>) -> Vec<&str> {
    lines.sort_unstable();
    lines
}

#[test]
fn only_replies_get_in() {
    let workspace = Workspace::with(DOORS);
    let outcome = simulate(&workspace, "-n 3 --groups home=1:nat", &["--", "long"]).ended(0);
    assert_eq!(sorted(outcome.lines()), [&EXPECTED[..], &["timely datagram from 2"]].concat());
}

#[test]
#[ignore = "full tier: runs in real time"]
fn only_replies_get_in_on_real_sockets() {
    assert_eq!(sorted(Workspace::with(DOORS).run(3, &["--groups", "home=1:nat"]).ended(0).lines()), EXPECTED);
}

#[test]
fn an_exploration_refuses_it() {
    let workspace = Workspace::with(DOORS);
    let outcome =
        Outcome::of(workspace.splay(&["explore", "app.lua", "--groups", "home=1:nat,others=2"])).ended(2);
    assert!(outcome.err.contains("network options don't apply"), "{}", outcome.err);
}

#[test]
fn subscribers_behind_nat_find_a_small_topic() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local channel = require("gossipsub").start { receive = function() print "got" end }
        events.run(function()
          if job.position % 25 == 0 then channel:join "rare" end
          events.sleep(10)
          if job.position <= 4 then channel:join "rare" end
          events.sleep(40)
          if job.position == 25 then channel:publish("rare", 1) end
        end)"#,
    );
    assert_eq!(simulate(&workspace, "-n 100 --for 55s --groups home=4:nat", &[]).ended(0).lines().len(), 8);
}

const BROADCASTS: &str = r#"require "splay.base"
    local channel = require(arg[1]).start { deliver = function(value) print(value) end }
    events.run(function()
      events.sleep(10)
      if job.position <= 2 or job.position == job.total then channel:broadcast(job.position) end
    end)"#;

#[test]
#[ignore = "full tier: slow"]
fn nodes_behind_nat_send_and_receive_broadcasts() {
    let workspace = Workspace::with(BROADCASTS);
    // A number takes the first nodes, so that even the oldest ones can't be dialled.
    for groups in ["home=60%:nat", "home=10:nat"] {
        for layer in ["gossipsub", "plumtree"] {
            let outcome =
                simulate(&workspace, "-n 100 --seed 1 --for 16s --groups", &[groups, "--", layer]).ended(0);
            assert_eq!(outcome.lines().len(), 3 * 100, "{layer} with {groups}");
        }
    }
}

#[test]
fn nodes_behind_nat_reconnect_after_their_peers_have_rebooted() {
    let workspace =
        Workspace::with(&BROADCASTS.replace("sleep(10)", "sleep(job.started + 40 - misc.time())"));
    let words = ["at 15s restart public silently", "--", "gossipsub"];
    let outcome =
        simulate(&workspace, "--groups public=6,home=4:nat --seed 1 --for 46s --faults", &words).ended(0);
    assert_eq!(outcome.lines().len(), 3 * 10);
}

#[test]
fn too_few_public_nodes_are_reported() {
    let workspace = Workspace::with(BROADCASTS);
    for (layer, setting, enough) in
        [("gossipsub", "gossipsub.d_high", 24), ("plumtree", "hyparview.active", 12)]
    {
        for value in [enough - 1, enough] {
            let words = [layer, &format!("{setting}={value}")];
            let outcome = simulate(&workspace, "-n 10 --for 1s --groups home=8:nat --", &words).ended(0);
            assert_eq!(
                outcome.err.contains(&format!("raise `{setting}`")),
                value < enough,
                "{}",
                outcome.err
            );
        }
    }
}

#[test]
fn a_view_that_cannot_be_filled_causes_few_requests() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        require("hyparview").start()
        local function refusals() return require("splay.messages").counts()["hyparview.refuse"].received end
        events.run(function()
          events.sleep(60)
          local before = refusals()
          events.sleep(60)
          print(refusals() - before)
        end)"#,
    );
    let outcome = simulate(&workspace, "--seed 1 --for 121s --groups", &["public=8,home=12:nat"]).ended(0);
    let refusals: u32 = outcome.lines().iter().map(|line| line.parse::<u32>().unwrap()).sum();
    // Each hidden node asks the public ones about twice a minute, instead of every second.
    assert!((1..=12 * 8 * 3).contains(&refusals), "{refusals}");
}
