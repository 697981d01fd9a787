//! Tests the layers and their benches in conditions that the grid doesn't have. Several follow bug reports of other implementations.

use super::{bench_with, says, splay};
use crate::support::Workspace;

/// Four replicas and a client. The arguments are the protocol, the bytes of the state and of a command, the client's threads, and their
/// pause. After a minute, each node prints its count and the bytes of the blocks that it has sent on request.
const LOG: &str = "require 'splay.base'
    local count, padding = 0, ('s'):rep(arg[2])
    local log = require(arg[1]).start {
      replicas = 4, apply = function() count = count + 1 return count end,
      snapshot = function() return { count, padding } end, restore = function(state) count = state[1] end,
    }
    events.run(function()
      for _ = 1, log.is_replica and 0 or arg[4] do
        events.thread(function() while true do log:submit(('c'):rep(arg[3])) events.sleep(tonumber(arg[5])) end end)
      end
      events.sleep(60)
      print('', count, require('splay.messages').counts()['hotstuff.blocks'].bytes)
      os.exit()
    end)";

/// Runs `LOG` while replica 4 is cut off for a while, and checks that it catches up. Returns the bytes of blocks for each command.
fn catches_up(options: &str, faults: &str) -> f64 {
    let workspace = Workspace::with(LOG);
    workspace.write("f", faults);
    let out = splay(&workspace, &format!("sim app.lua -n 5 --seed 1 --faults f {options}")).ended(0).out;
    let column = |node: u32, index: usize| -> f64 {
        let line = out.lines().find(|line| line.starts_with(&format!("[{node}]"))).expect("each node prints");
        line.split('\t').nth(index).and_then(|number| number.parse().ok()).expect("a number")
    };
    assert!(column(1, 1) > 50.0 && column(4, 1) > 0.95 * column(1, 1), "{out}");
    (1..=4).map(|node| column(node, 2)).sum::<f64>() / column(1, 1)
}

#[test]
fn a_pbft_replica_catches_up_with_a_large_state() {
    catches_up("--bandwidth 1Mbps -- pbft 500000 10 1 0.5", "from 5s to 35s partition {4} from rest");
}

#[test]
fn a_hotstuff_replica_is_not_flooded_with_missing_blocks() {
    let faults = "from 5s to 45s partition {4} from rest";
    let bytes = catches_up("--bandwidth 10Mbps -- hotstuff 0 5000 8 0.05", faults);
    // A copy takes about 3 s, and the replica asks again after 0.5, 1.5 and 3.5 s.
    assert!(bytes > 0.0 && bytes < 4.0 * 5000.0, "{bytes}");
}

#[test]
fn the_order_of_a_logs_members_does_not_matter() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local members = job.position % 2 == 0 and { 1, 2, 3, 4 } or { 4, 3, 2, 1 }
         local log = require('hotstuff').start { members = members, apply = function() return 'done' end }
         events.run(function() print(log:submit('x', 5)) end)",
    );
    let out = splay(&workspace, "sim app.lua -n 4 --for 6s").ended(0).out;
    assert_eq!(out.matches("true\tdone").count(), 4, "{out}");
}

#[test]
fn a_log_warns_of_faults_that_it_cannot_survive() {
    let workspace = Workspace::with(
        "require 'splay.base' require(arg[1]).start { replicas = 3, apply = function() end } events.run()",
    );
    workspace.write("replica", "at 1s restart {2}");
    workspace.write("client", "at 1s restart {4}");
    let warning = "instance 2 restarted, which the program doesn't tolerate: without `raft.files`";
    let err = splay(&workspace, "sim app.lua -n 4 --for 3s --faults replica -- raft").ended(0).err;
    let (before, _) = err.split_once(warning).expect(&err);
    assert!(before.contains("1.000s restart {2}"), "the warning overtook its cause: {err}");
    let outcome = splay(&workspace, "sim app.lua -n 4 --for 3s --faults client -- raft").ended(0);
    assert!(!outcome.err.contains("warning"), "{outcome:#?}");
    says(&workspace, "sim app.lua -n 4 --for 1s -- pbft", 0, "tolerate no Byzantine fault");
}

#[test]
#[ignore = "full tier: slow"]
fn gossipsub_reconnects_a_subscriber_that_restarts_silently() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local count = 0
         local channel = require('gossipsub').start { receive = function() count = count + 1 end }
         if job.position <= 3 then channel:join 'few' end
         events.run(function()
           events.sleep(job.started + 60 - misc.time())
           if job.position == 3 then channel:publish('few', 1) end
           events.sleep(5)
           if job.position <= 2 then print('received', count) end
         end)",
    );
    workspace.write("f", "at 30s restart {3} silently");
    for seed in 1..=4 {
        let out =
            splay(&workspace, &format!("sim app.lua -n 50 --for 66s --faults f --seed {seed}")).ended(0).out;
        assert_eq!(out.matches("received\t1").count(), 2, "seed {seed}: {out}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn gossipsub_warns_if_its_heartbeat_is_too_fast_for_the_network() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { d = 1, d_low = 1, d_high = 2, heartbeat = tonumber(arg[1]) }
         events.run(function() for _ = 1, 20 do events.sleep(2) channel:broadcast 'x' end end)",
    );
    for (heartbeat, is_too_fast) in [("0.1", true), ("1", false)] {
        let command = format!("sim app.lua -n 20 --for 45s --latency 400ms --seed 1 -- {heartbeat}");
        let err = splay(&workspace, &command).ended(0).err;
        assert_eq!(err.contains("raise `gossipsub.heartbeat`"), is_too_fast, "{err}");
    }
}

#[test]
fn hyparview_forms_one_overlay_without_its_oldest_members() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('plumtree').start { deliver = function() print 'delivered' end }
         events.run(function()
           events.sleep(90)
           if job.position == job.total then channel:broadcast 'x' end
         end)",
    );
    workspace.write("f", "at 0s crash {1..10}");
    for seed in 1..=3 {
        let out =
            splay(&workspace, &format!("sim app.lua -n 20 --for 95s --faults f --seed {seed}")).ended(0).out;
        assert_eq!(out.matches("delivered").count(), 10, "seed {seed}: {out}");
    }
}

#[test]
fn kademlia_counts_the_copies_that_it_has_stored() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring = require('kademlia').start { k = 20 }
         events.run(function()
           events.sleep(10)
           if job.position <= 2 then print('copies', ring.put(require('splay.dht').hex_id 'key', 'value')) end
         end)",
    );
    workspace.write("f", "from 9s to 60s partition {1} from rest");
    let out = splay(&workspace, "sim app.lua -n 6 --for 40s --faults f").ended(0).out;
    assert!(out.contains("copies\t0") && out.contains("copies\t4"), "{out}");
}

#[test]
fn a_bench_does_not_take_slow_nodes_for_dead() {
    let workspace = bench_with(
        "broadcast",
        "return { start = function(settings)
           local self = require('splay.layer').new('mute', settings, { deliver = function() end })
           function self:broadcast(value) self.p.deliver(misc.dup(value), require('splay.messages').me()) end
           self:set_ready()
           return self
         end }",
    );
    says(&workspace, "sim app.lua -n 10 --latency 2s", 1, "10 nodes, 10 messages, reliability 10.0 %");
    says(&workspace, "sim app.lua -n 10 --latency 20s", 1, "no other node answers");
    workspace.write("f", "at 0s crash {9, 10}");
    says(
        &workspace,
        "sim app.lua -n 10 --faults f -- protocol=gossipsub",
        0,
        "no answer from 2 of the nodes",
    );
    let workspace = bench_with("membership", "return require 'peersampling'");
    workspace.write("f", "at 30s crash {2..10}");
    says(&workspace, "sim app.lua -n 10 --faults f", 1, "no other node answers");
    let workspace = bench_with("log", "return require 'raft'");
    let slow = "sim app.lua -n 6 --latency 2s -- timeout=60 crash=none";
    says(&workspace, slow, 0, "log correct: 6 nodes");
    says(&workspace, "sim app.lua -n 8 -- raft.members=5-8", 1, "the bench chooses the replicas");
}

#[test]
fn the_broadcast_bench_posts_once_at_a_node_that_answers_late() {
    let workspace = bench_with(
        "broadcast",
        "return { start = function(settings)
           local channel = require('plumtree').start(settings)
           local broadcast = channel.broadcast
           function channel:broadcast(value) print 'posts' return broadcast(self, value) end
           return channel
         end }",
    );
    workspace.write("f", "from 12s to 18s pause {2..10}");
    let out = splay(&workspace, "sim app.lua -n 10 --faults f --seed 1 -- rate=1 reliability=0").ended(0).out;
    assert_eq!(out.matches("posts").count(), 20, "{out}");
}

#[test]
fn a_faulty_hotstuff_replica_cannot_keep_another_from_fetching() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local count, messages = 0, require 'splay.messages'
         local log = require('hotstuff').start { replicas = 4, apply = function() count = count + 1 return count end }
         events.run(function()
           if job.position == 1 then events.sleep(11) log:stop() end
           while job.position == 1 do
             messages.send(job.nodes[4], 'hotstuff.blocks', {})
             messages.send(job.nodes[4], 'hotstuff.proposal', 1, {}, { digest = 'unknown' }, 'forged')
             events.sleep(0.2)
           end
           for _ = 1, log.is_replica and 0 or 40 do log:submit 'x' events.sleep(0.3) end
           print('submitted', not log.is_replica)
         end)",
    );
    workspace.write("f", "from 2s to 12s partition {4} from rest");
    says(&workspace, "sim app.lua -n 5 --faults f --for 60s --seed 1", 0, "submitted\ttrue");
}

/// The publisher's copy reaches node 3 two hundred heartbeats after node 2's.
#[test]
fn gossipsub_does_not_forward_a_very_late_copy() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { heartbeat = 0.1 }
         events.run(function() events.sleep(5) if job.position == 1 then channel:broadcast 'once' end end)",
    );
    workspace.write("f", "at 4s delay 20s between {1} and {3}");
    splay(&workspace, "sim app.lua -n 3 --seed 1 --for 90s --faults f").ended(0);
    assert_eq!(workspace.summary()["messages"]["gossipsub.publish"]["sent"], 3);
}

/// Node 1 needs many heartbeats to download the value, while all of its peers announce it.
#[test]
fn gossipsub_can_limit_its_requests_for_a_message_that_is_on_its_way() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { factor = 1, dial = 35 }
         events.run(function()
           events.sleep(5)
           if job.position == 2 then channel:broadcast(('x'):rep(300000)) end
           events.sleep(5)
           if job.position == 1 then print(require('splay.messages').counts()['gossipsub.i_want'].sent) end
         end)",
    );
    let command = "sim app.lua -n 36 --seed 1 --for 11s --groups slow=1:down=1Mbps -- cyclon.c=30";
    assert!(splay(&workspace, command).ended(0).err.contains("set `gossipsub.wants`"));
    assert_eq!(splay(&workspace, &format!("{command} gossipsub.wants=3")).ended(0).lines(), ["3"]);
}

#[test]
fn plumtree_warns_of_a_broadcast_during_the_joins() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('plumtree').start { deliver = function() print 'delivered' end }
         events.run(function() events.sleep(tonumber(arg[1])) if job.position == 1 then channel:broadcast 'x' end end)",
    );
    for (seconds, is_early) in [(0, true), (4, false)] {
        let outcome =
            splay(&workspace, &format!("sim app.lua -n 12 --seed 1 --for 9s -- {seconds}")).ended(0);
        assert_eq!(outcome.lines().len() < 12, is_early, "{outcome:#?}");
        assert_eq!(outcome.err.contains("still joining"), is_early, "{outcome:#?}");
    }
}

#[test]
fn scribe_reports_the_settings_that_pastry_uses() {
    let workspace = Workspace::with(
        "local channel = require('scribe').start { leafs = 4 }
         events.run(function() channel:wait_ready() print(channel.p.leafs) end)",
    );
    let outcome = splay(&workspace, "sim app.lua -n 2 --for 9s -- pastry.leafs=8").ended(0);
    assert_eq!(outcome.lines(), ["8", "8"]);
    assert!(outcome.err.contains("`leafs` has no effect"), "{outcome:#?}");
}

/// The joins of the newcomers go through routing tables in which many nodes are dead.
#[test]
#[ignore = "full tier: slow"]
fn scribe_is_ready_only_once_a_live_parent_has_accepted_the_node() {
    let workspace = Workspace::with(
        "local channel = require('scribe').start { timeout = 10, leafs = 4, deliver = function() end }
         events.run(function()
           channel:wait_ready()
           local parent = channel.view.parent()
           if job.position > 20 then print(not parent or require('splay.messages').node(parent).position > 8) end
         end)",
    );
    workspace.write("f", "at 10s crash {1..8} silently\nat 10s join {21..28}");
    for seed in 1..=2 {
        let command = format!("sim app.lua -n 28 --for 60s --faults f --seed {seed}");
        assert_eq!(splay(&workspace, &command).ended(0).lines(), ["true"; 8], "seed {seed}");
    }
}

/// One forwarder passes a value on 4.5 s late. Meanwhile its children move to parents that have already forwarded the value.
#[test]
#[ignore = "full tier: slow"]
fn scribe_loses_no_value_when_nodes_change_parents() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('scribe').start { leafs = 4, deliver = function() print 'got' end }
         local scribe, pastry = channel.node, require('splay.layer').find('pastry').node
         local all, spread = scribe.group 'all nodes of scribe', scribe.spread
         function forwarder() return scribe.parent(all) and scribe.children(all) > 0 or nil end
         events.run(function()
           events.sleep(job.started + 10 - misc.time())
           local forwarders = misc.table_keyset(require('splay.observer').look 'forwarder')
           if job.position ~= math.min(unpack(forwarders)) then return end
           function scribe.spread(id, stamp, data)
             events.thread(function() events.sleep(4.5) spread(id, stamp, data) end)
           end
           function pastry.receive() return false end
           channel:broadcast 'x'
         end)",
    );
    assert_eq!(splay(&workspace, "sim app.lua -n 60 --for 16s --seed 1").ended(0).lines(), ["got"; 60]);
}

/// The contact acknowledges the request and then loses it, as if it had crashed.
#[test]
fn pastry_repeats_a_lost_join_after_one_timeout() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring = require('pastry').start { timeout = 3 }
         local admit = ring.node.admit
         function ring.node.admit(...) return math.floor(misc.time() - job.started) == 10 or admit(...) end
         events.run(function()
           ring:wait_ready()
           if job.position == 5 then print(math.floor(misc.time() - job.started)) end
         end)",
    );
    workspace.write("f", "at 10s join {5}");
    assert_eq!(splay(&workspace, "sim app.lua -n 5 --for 25s --faults f --seed 1").ended(0).lines(), ["13"]);
}

#[test]
fn scribe_warns_if_the_network_is_too_slow() {
    let workspace = Workspace::with(
        "local channel = require('scribe').start { deliver = function() end }
         events.run(function() events.sleep(20) for _ = 1, arg[1] do channel:broadcast(('x'):rep(1e6)) end end)",
    );
    says(&workspace, "sim app.lua -n 2 --seed 1 --for 22s --bandwidth 1Mbps -- 70", 0, "64 MiB were queued");
}

/// Forty commands of 5 kB are waiting at any time. The fewer fit into a batch, the fewer are done after a minute, unless PBFT
/// makes up for that with a larger window.
#[test]
#[ignore = "full tier: slow"]
fn the_bytes_of_a_batch_are_a_setting() {
    let workspace = Workspace::with(LOG);
    for protocol in ["pbft", "hotstuff"] {
        let count = |bytes: u32| -> u32 {
            let window = if protocol == "pbft" { " pbft.window=4" } else { "" };
            let settings = format!("{protocol}.timeout=100 {protocol}.batch_bytes={bytes}{window}");
            let command =
                format!("sim app.lua -n 5 --seed 1 --latency 500ms -- {protocol} 0 5000 40 0 {settings}");
            let out = splay(&workspace, &command).ended(0).out;
            out.lines().filter_map(|line| line.split('\t').nth(1)?.parse().ok()).max().expect("a count")
        };
        assert!(count(50_000) > 2 * count(5000), "{protocol}");
    }
}

#[test]
fn a_request_that_reaches_only_one_byzantine_replica_is_executed() {
    let workspace = Workspace::with(LOG);
    workspace.write("f", "at 0s drop between {5} and {1,2,3} one-way");
    for protocol in ["pbft", "hotstuff"] {
        let command = format!("sim app.lua -n 5 --seed 1 --faults f -- {protocol} 0 1 1 1");
        let out = splay(&workspace, &command).ended(0).out;
        let count = out.lines().filter_map(|line| line.split('\t').nth(1)?.parse::<u32>().ok()).max();
        assert!(count >= Some(10), "{protocol}: {out}");
    }
}

/// Each half has enough subscribers for a mesh. With `dial=2`, random links are unlikely to join them.
#[test]
fn the_islands_of_a_rare_gossipsub_topic_merge() {
    let workspace = Workspace::with(
        "channel = require('gossipsub').start { dial = 2, d_low = 2, receive = function() print 'got' end }
         if job.position <= 6 then channel:join 't' end
         require('splay.events').run()",
    );
    workspace.write(
        "f",
        "from 0s to 60s partition {1..3, 7..33} from rest\nat 150s call `channel:publish('t', 1)` on {1}",
    );
    let outcome = splay(&workspace, "sim app.lua -n 60 --seed 1 --for 160s --faults f").ended(0);
    assert_eq!(outcome.lines(), ["got"; 6]);
}

#[test]
fn layers_that_share_a_name_and_only_some_members_are_refused() {
    let workspace = Workspace::with(
        "require('cyclon').start { members = job.position <= 3 and { 1, 2, 3 } or { tonumber(arg[1]), 4, 5, 6 } }
         require('splay.events').run()",
    );
    says(&workspace, "sim app.lua -n 6 --for 1s -- 3", 16, "different `members` but share node 3");
    let outcome = splay(&workspace, "sim app.lua -n 7 --for 1s -- 7").ended(0);
    assert!(!outcome.err.contains("warning"), "{outcome:#?}");
}

#[test]
fn pbft_replaces_a_dead_primary_although_clients_give_up_early() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local log = require('pbft').start { replicas = 4, apply = function() return 'done' end }
         events.run(function()
           events.sleep(6)
           for _ = 1, log.is_replica and 0 or 20 do print(log:submit(1, 0.5)) end
         end)",
    );
    workspace.write("f", "at 5s crash {2}");
    says(&workspace, "sim app.lua -n 5 --seed 1 --for 30s --faults f", 0, "true\tdone");
}

#[test]
fn only_layers_that_fail_behind_nat_warn_of_it() {
    let workspace = Workspace::with("require(arg[1]).start {} require('splay.events').run()");
    let warns = |layer: &str, groups: &str| {
        let err =
            splay(&workspace, &format!("sim app.lua --groups {groups} --for 1s -- {layer}")).ended(0).err;
        err.contains("doesn't work behind NAT")
    };
    for layer in ["cyclon", "peersampling", "rumor", "scribe", "chord", "pastry", "kademlia"] {
        assert!(warns(layer, "public=6,home=2:nat"), "{layer}");
    }
    for layer in ["hyparview", "plumtree", "gossipsub", "raft", "pbft", "hotstuff"] {
        assert!(!warns(layer, "public=6,home=2:nat"), "{layer}");
    }
    for log in ["raft", "pbft", "hotstuff"] {
        assert!(warns(log, "public=3,home=2:nat"), "{log}");
    }
}

#[test]
fn a_pbft_client_behind_nat_never_waits_for_a_timeout() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local log = require('pbft').start { apply = function() return 'done' end }
         events.run(function()
           for _ = 1, log.is_replica and 0 or 3 do events.sleep(130) print(log:submit(1, 0.5)) end
         end)",
    );
    let outcome = splay(&workspace, "sim app.lua --groups replicas=4,clients=1:nat --for 400s").ended(0);
    assert_eq!(outcome.lines(), ["true\tdone"; 3]);
}

#[test]
fn raft_commits_nothing_while_most_disks_are_full() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local log = require('raft').start { replicas = 3, files = 'log', apply = function() return 'done' end }
         events.run(function()
           for _ = 1, log.is_replica and 0 or 2 do events.sleep(6) print(log:submit(1, 10)) end
         end)",
    );
    for full in ["1,2", "1,3", "2,3"] {
        workspace.write("f", &format!("at 9s full disk of {{{full}}}"));
        let outcome = splay(&workspace, "sim app.lua -n 4 --seed 1 --sandbox --faults f --for 30s").ended(1);
        assert_eq!(outcome.lines(), ["true\tdone", "nil\ttimeout"], "{full}");
        assert!(outcome.err.contains("a replica has stopped"), "{}", outcome.err);
    }
}
