//! Compares uplinks, downlinks and latencies with hand calculations.

use std::collections::BTreeMap;

use super::{numbers, simulate};
use crate::support::Workspace;
use crate::support::testbed::inside;

/// Node 1 sends a block to each of the others, or with `gather` each of them sends one to node 1. Prints the transfer times.
const FAN: &str = r#"require "splay.base"
local messages = require "splay.messages"
local p = require("splay.cli").parameters { size = 1000000, gather = false }
local links, all, left = messages.reliable(), messages.nodes(), p.gather and job.total - 1 or 1
function links.broken() end
function links.on.block(_, sent)
  print(misc.time() - sent)
  left = left - 1
  if left == 0 then events.exit() end
end
events.run(function()
  events.sleep(job.started + 1 - misc.time())
  if p.gather == (job.position == 1) then return end
  links.broadcast(p.gather and { all[1] } or { unpack(all, 2) }, "block", misc.time(), ("x"):rep(p.size))
  events.exit()
end)"#;

/// Seconds that a link needs for this payload, in segments of 1,448 bytes with 52 bytes of headers.
fn seconds_for(bytes: f64, megabits: f64) -> f64 {
    bytes * 1500.0 / 1448.0 * 8.0 / (megabits * 1e6)
}

#[track_caller]
fn assert_last(times: &[f64], count: usize, expected: f64, tolerance: f64) {
    let last = times.iter().copied().fold(0.0, f64::max);
    assert!(
        times.len() == count && (1.0..1.0 + tolerance).contains(&(last / expected)),
        "{times:?}, not {expected}"
    );
}

const HOME: &str = "-n 9 --groups home=1:up=20Mbps:down=50Mbps";

#[test]
fn all_flows_of_a_node_share_its_uplink_and_its_downlink() {
    let workspace = Workspace::with(FAN);
    for network in
        ["--latency 1ms", "--topology star:latency=500us", "--latency 1ms --queueing fifo --bandwidth 1Gbps"]
    {
        let times = |arguments| {
            numbers(&simulate(&workspace, &format!("{HOME} {network} {arguments}"), &[]).ended(0))
        };
        assert_last(&times(""), 8, seconds_for(8e6, 20.0), 0.02);
        assert_last(&times("-- gather"), 8, seconds_for(8e6, 50.0), 0.02);
    }
}

#[test]
fn a_slow_receiver_leaves_the_rest_of_the_uplink_to_the_others() {
    // Whatever waits in the slow receiver's queue has used the uplink too, so that queue has to be short.
    let line = "--groups hub=1:up=20Mbps,slow=1:down=4Mbps,fast=1 --latency 1ms --queue 10";
    let times = numbers(&simulate(&Workspace::with(FAN), line, &[]).ended(0));
    assert_last(&times[..1], 1, seconds_for(1e6, 16.0), 0.04);
    assert_last(&times[1..], 1, seconds_for(1e6, 4.0), 0.02);
}

#[test]
fn each_instance_at_a_vertex_of_shadow_has_the_whole_bandwidth() {
    let workspace = Workspace::with(FAN);
    let graph = "graph [ node [ id 0 host_bandwidth_up \"4 Mbit\" host_bandwidth_down \"100 Mbit\" ]
        edge [ source 0 target 0 latency \"1 ms\" packet_loss 0.0 ] ]";
    workspace.write("one.gml", graph);
    let times =
        |more| numbers(&simulate(&workspace, &format!("-n 5 --topology one.gml {more}"), &[]).ended(0));
    assert_last(&times("-- gather"), 4, seconds_for(1e6, 4.0), 0.02);
    assert_last(&times("--groups fast=1:up=40Mbps"), 4, seconds_for(4e6, 40.0), 0.02);
    assert_last(&times("--bandwidth 2Mbps"), 4, seconds_for(4e6, 2.0), 0.02);
}

/// A busy machine only makes a transfer slower, so the upper bound is wide.
#[test]
#[ignore = "full tier: runs in real time"]
fn real_sockets_have_the_same_access_links() {
    let workspace = Workspace::with(FAN);
    let groups = "home=1:up=4Mbps:down=8Mbps";
    for (direction, megabits) in [("gather=false", 4.0), ("gather", 8.0)] {
        let outcome = workspace.run(5, &["--groups", groups, "--", "size=400000", direction]).ended(0);
        assert_last(&numbers(&outcome), 4, seconds_for(1.6e6, megabits) - 0.3, 0.8);
    }
    let script = format!("splay submit app.lua -n 5 --groups {groups} --wait -- size=400000");
    let outcome = inside(&workspace, 2, &script).ended(0);
    assert_last(&numbers(&outcome), 4, seconds_for(1.6e6, 4.0) - 0.5, 1.0);
}

#[test]
fn a_group_is_spread_over_its_regions_by_weight() {
    let workspace = Workspace::with("");
    let groups = "--groups fast=20%:bandwidth=1Gbps@eu-west*3+us-east,home=80%@eu-west*5+us-east*2+sa-east";
    simulate(&workspace, &format!("-n 100 --topology regions {groups}"), &[]).ended(0);
    let mut counts = BTreeMap::new();
    for instance in workspace.summary()["per_instance"].as_array().unwrap() {
        *counts.entry(format!("{} {}", instance["group"], instance["site"]).replace('"', "")).or_insert(0) +=
            1;
    }
    let expected = [
        ("fast eu-west", 15),
        ("fast us-east", 5),
        ("home eu-west", 50),
        ("home sa-east", 10),
        ("home us-east", 20),
    ];
    assert_eq!(counts, expected.map(|(place, count)| (place.to_owned(), count)).into());
}

#[test]
fn a_share_is_spread_over_the_sites() {
    let workspace = Workspace::with(
        "local groups = require 'splay.groups' if groups.is 'half' then print(groups.site()) end",
    );
    workspace.write("two.csv", "1,20\n20,1\n");
    let outcome = simulate(&workspace, "-n 20 --topology two.csv --groups half=50%:nat", &[]).ended(0);
    let at_site = |site| outcome.lines().iter().filter(|line| **line == site).count();
    assert_eq!([at_site("1"), at_site("2")], [5, 5]);
}

#[test]
fn a_site_that_is_chosen_by_number_is_named() {
    let workspace = Workspace::with("");
    let graph =
        r#"graph [ node [ id 0 label "a" ] node [ id 1 label "b" ] edge [ source 0 target 1 latency 1 ] ]"#;
    workspace.write("two.gml", graph);
    let outcome = simulate(&workspace, "-n 2 --topology two.gml --groups g=1@1", &[]).ended(0);
    assert!(outcome.err.contains("site 1 is `a`"), "{}", outcome.err);
}

#[test]
fn a_group_named_like_a_keyword_is_not_mistaken_for_it() {
    let workspace = Workspace::with("");
    let run = |rule| simulate(&workspace, "--groups servers=3,rest=2 --faults", &[rule]);
    assert!(run("at 1s crash rest").ended(4).err.contains("`rest` is both a keyword and a group"));
    run("at 1s partition servers from rest").ended(0);
    run("at 1s partition {1} from rest").ended(0);
}

#[test]
fn each_pair_keeps_the_latency_that_it_has_drawn() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local messages = require "splay.messages"
        function messages.on.at(from, sent)
          local here, there = job.position, from.position
          if here ~= there then print(math.min(here, there), math.max(here, there), ("%.4f"):format(misc.time() - sent)) end
        end
        events.run(function()
          for _ = 1, 2 do
            events.sleep(1)
            messages.broadcast(messages.nodes(), "at", misc.time())
          end
        end)"#,
    );
    let outcome = simulate(&workspace, "-n 40 --latency", &["uniform(40ms,130ms) per pair"]).ended(0);
    let mut pairs: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for (pair, delay) in outcome.lines().iter().filter_map(|line| line.rsplit_once('\t')) {
        pairs.entry(pair).or_default().push(delay.parse().unwrap());
    }
    assert!(
        pairs.values().all(|all| all.len() == 4 && all.iter().all(|delay| (delay - all[0]).abs() < 2e-4))
    );
    let mut delays: Vec<f64> = pairs.values().map(|all| all[0]).collect();
    delays.sort_by(f64::total_cmp);
    // Kolmogorov and Smirnov: the critical distance for 780 samples is 1.63 / sqrt(780) at the level of 1 %.
    let distance =
        |(index, delay): (usize, &f64)| ((delay - 0.04) / 0.09 - (index as f64 + 0.5) / 780.0).abs();
    assert!(delays.len() == 780 && delays.iter().enumerate().map(distance).all(|distance| distance < 0.058));
}

#[test]
#[ignore = "full tier: slow"]
fn plumtree_waits_for_values_that_take_long() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local channel = require("plumtree").start {}
        events.run(function()
          for publisher = 1, 6 do
            events.sleep(10)
            if job.position == publisher then channel:broadcast(("x"):rep(256000)) end
          end
        end)"#,
    );
    let line = "-n 60 --seed 1 --topology regions --groups fast=20%,home=80%:up=10Mbps --for";
    // The nodes need the first three values to measure how long one takes.
    let grafts = |timeout| {
        let [first, all] = ["40s", "70s"].map(|time| {
            simulate(&workspace, line, &[time, "--", timeout]).ended(0);
            workspace.summary()["messages"]["plumtree.graft"]["sent"].as_u64().unwrap_or(0)
        });
        all - first
    };
    let (measured, short) = (grafts("plumtree.timeout=0"), grafts("plumtree.timeout=0.5"));
    assert!(2 * measured < short, "{measured} grafts, and {short} with a short timeout");
}
