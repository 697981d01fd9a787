//! Tests the setting `members`, and the record of a layer's settings.

use serde_json::json;

use super::{says, splay};
use crate::support::Workspace;

const SHARDS: &str = include_str!("../../../../docs/code/layers/shards.lua");

#[test]
fn a_sharded_store_stays_linearizable_while_keys_move() {
    let workspace = Workspace::with(SHARDS);
    workspace.write("f", "at 8s crash {1}\nat 12s crash {5}");
    let outcome = splay(&workspace, "sim app.lua --groups east=3,west=3 --for 90s --faults f").ended(0);
    assert!(outcome.err.contains("checks held: `store`") && !outcome.out.contains(" 0 in"), "{outcome:#?}");
    assert!(outcome.out.contains("in the east"), "{outcome:#?}");
}

#[test]
fn two_groups_have_separate_overlays() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local group, heard = require('splay.groups').of(), {}
         local channel = require(arg[1]).start { members = group, deliver = function(text) heard[#heard + 1] = text end }
         events.run(function()
           events.sleep(15)
           if job.position % 6 == 0 then channel:broadcast(group) end
           events.sleep(10)
           print(group .. ' heard ' .. table.concat(heard, ' ') .. '.')
         end)",
    );
    for protocol in ["rumor", "plumtree", "gossipsub", "scribe"] {
        let out =
            splay(&workspace, &format!("sim app.lua --groups a=6,b=6 --for 26s -- {protocol}")).ended(0).out;
        assert_eq!(
            ["a heard a.", "b heard b."].map(|line| out.matches(line).count()),
            [6, 6],
            "{protocol}: {out}"
        );
    }
}

#[test]
fn a_log_runs_on_the_nodes_of_an_argument() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local log = require(arg[1]).start { apply = function() print 'applies' end }
         events.run(function() if job.position == 1 then assert(log:submit 'x') end end)",
    );
    for protocol in ["raft", "pbft", "hotstuff"] {
        let command = format!("sim app.lua -n 7 --for 9s -- {protocol} {protocol}.members=7,3-5");
        let out = splay(&workspace, &command).ended(0).out;
        let nodes: Vec<bool> = (1..=7).map(|node| out.contains(&format!("[{node}]"))).collect();
        assert_eq!(nodes, [false, false, true, true, true, false, true], "{protocol}: {out}");
    }
}

#[test]
fn wrong_members_are_refused() {
    for (program, message) in [
        ("require('chord').start { members = 'sevrers' }", "the job has no group `sevrers`"),
        ("require('raft').start { members = { 1, 9 } }", "entry 2 is not a node of the job"),
        ("require('raft').start { members = { 1, job.nodes[1] } }", "node 1 is listed twice"),
        ("require('kademlia').start { members = { 1, 2 } }", "node 3 starts kademlia"),
        ("require('pastry').start { members = { 1, 2 } }", "node 3 starts pastry"),
        ("require('cyclon').start { members = {} }", "an array of nodes or positions expected"),
        (
            "require('cyclon').start { members = { 1, 2 } }",
            "node 3 starts cyclon, but isn't among its `members`",
        ),
        (
            "require('cyclon').start {} require('rumor').start { members = { 1, 2 } }",
            "which has other `members`",
        ),
    ] {
        says(&Workspace::with(program), "sim app.lua -n 3 --for 1s", 1, message);
    }
}

#[test]
fn a_protocol_keeps_its_own_setting_of_that_name() {
    let program = "print(#require('splay.layer').new('mine', { members = { 7, 8 } }, { members = {}, x = 1 }).p.members)";
    assert_eq!(splay(&Workspace::with(program), "sim app.lua -n 1 -- mine.x=2").ended(0).lines(), ["2"]);
}

#[test]
fn gossipsub_finds_the_few_subscribers_of_a_topic_over_stable_neighbours() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { over = 'hyparview', receive = function() print 'got' end }
         events.run(function()
           if job.position % 13 > 0 then return end
           channel:join 'news' events.sleep(20) channel:publish('news', 1)
         end)",
    );
    assert_eq!(splay(&workspace, "sim app.lua -n 40 --for 22s").ended(0).lines(), ["got"; 9]);
}

#[test]
fn a_run_records_the_settings_which_depend_only_on_the_live_nodes() {
    let workspace =
        Workspace::with("require 'splay.base' require('scribe').start { leafs = 8 } events.run()");
    workspace.write("churn", "at 0s set replacement ratio 100%\nfrom 8s to 12h const churn 10 per 1m");
    splay(&workspace, "sim app.lua -n 5 --churn churn --for 9s -- scribe.timeout=4 pastry.leafs=4").ended(0);
    let layers = &workspace.summary()["layers"];
    let [pastry, scribe] = [0, 1].map(|index| &layers[index]["settings"]);
    assert_eq!(
        json!([pastry["period"], pastry["leafs"], pastry["timeout"], scribe["over"], layers[2]]),
        json!([0.5, 4, 4, "pastry", null]),
        "{layers:#}"
    );
}

#[test]
fn kademlia_keeps_the_latest_value_even_from_a_slow_clock() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring, id = require('kademlia').start {}, require('splay.dht').hex_id 'key'
         events.run(function()
           events.sleep(10 + job.position)
           if job.position == 1 then ring.put(id, 'red') elseif job.position == 6 then ring.put(id, false) end
           events.sleep(45)
           print('reads ' .. tostring(ring.get(id)), select(2, pcall(ring.put, id, ('x'):rep(2e6))))
         end)",
    );
    workspace.write("f", "at 0s clock of {6} behind 100s");
    let out = splay(&workspace, "sim app.lua -n 20 --for 80s --faults f").ended(0).out;
    assert_eq!(
        ["reads false", "up to 1048576 bytes"].map(|text| out.matches(text).count()),
        [20, 20],
        "{out}"
    );
}

/// 64 clients with 4 kB each fill 43 calls. With one call in flight, a round trip of 40 ms allows 50 commands a second.
#[test]
fn raft_sends_more_than_one_call_at_a_time() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local count, command = 0, ('x'):rep(4000)
         local log = require('raft').start { replicas = 3, apply = function() count = count + 1 end }
         for _ = 1, log.is_replica and 0 or 16 do events.thread(function() repeat until not log:submit(command) end) end
         events.run(function() events.sleep(6) if job.position == 1 then print(count) end end)",
    );
    let outcome = splay(&workspace, "sim app.lua -n 7 --for 6.1s --latency uniform(15ms,25ms)").ended(0);
    assert!(outcome.lines()[0].parse::<u32>().unwrap() > 4 * 6 * 50, "{outcome:?}");
}
