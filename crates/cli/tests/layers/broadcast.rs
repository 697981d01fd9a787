//! Tests the broadcast protocols and their bench.

use super::{says, splay};
use crate::support::Workspace;

const PROTOCOLS: [&str; 4] = ["rumor", "plumtree", "gossipsub", "scribe"];
const MEMBERSHIPS: &[&str] = &["cyclon", "hyparview", "peersampling"];

fn fixture(name: &str) -> String {
    let path = format!("{}/tests/layers/broadcast_{name}.lua", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).expect(&path)
}

fn bench() -> Workspace {
    let workspace = Workspace::with("require 'direct' require('bench.broadcast').run 'direct'");
    workspace.write("direct.lua", &fixture("direct"));
    workspace
}

fn is_accepted(protocol: &str, lower_layers: &[&str]) {
    for over in lower_layers {
        let command = format!("sim app.lua -n 15 --sandbox -- protocol={protocol} over={over} fail=0.2");
        let printed = splay(&bench(), &command).ended(0).out;
        assert!(printed.contains("broadcast correct: 12 nodes, 10 messages"), "{command}: {printed}");
    }
}

#[test]
fn the_bench_accepts_rumor() {
    is_accepted("rumor", MEMBERSHIPS);
}

#[test]
fn the_bench_accepts_plumtree() {
    is_accepted("plumtree", MEMBERSHIPS);
}

#[test]
fn the_bench_accepts_gossipsub() {
    is_accepted("gossipsub", MEMBERSHIPS);
}

#[test]
fn the_bench_accepts_scribe() {
    is_accepted("scribe", &["pastry"]);
}

#[test]
fn the_bench_rejects_each_planted_bug_for_its_reason() {
    for (bug, reason) in [
        ("twice", "is delivered twice"),
        ("cut", "a delivered value was never broadcast"),
        ("origin", "has the origin"),
        ("waits", "`broadcast` has waited"),
        ("alias", "instead of a copy"),
        ("deaf", "broadcast wrong: reliability below 99 %"),
        ("selfless", "does not deliver its own broadcast"),
        ("unready", "broadcast wrong: node 1 is not ready"),
    ] {
        let outcome =
            splay(&bench(), &format!("sim app.lua -n 5 -- direct.copies=2 direct.bug={bug}")).ended(1);
        let said = outcome.out + &outcome.err;
        assert!(said.contains(reason), "{bug}: {said}");
    }
}

/// Three copies take one hop, and two of them are redundant. Headers are below 0.2 % of the larger size, which takes several round trips.
#[test]
fn the_metrics_equal_a_count_by_hand() {
    for (size, metric) in
        [(100, "10 messages, reliability 100.0 %, delay 30 ms,"), (60000, "redundancy 2.00")]
    {
        says(&bench(), &format!("sim app.lua -n 5 --latency 30ms -- direct.copies=3 size={size}"), 0, metric);
    }
}

#[test]
fn two_layers_stay_apart_and_stop() {
    const HEARD: &str =
        "first false, first same, first same, second 30000, second 30000, second 30000, second late";
    for protocol in PROTOCOLS {
        let command = format!("sim app.lua -n 4 --for 10m -- protocol={protocol}");
        let outcome = splay(&Workspace::with(&fixture("pair")), &command).ended(0);
        assert_eq!(outcome.lines(), [HEARD; 4], "{protocol}");
        assert!(outcome.err.contains("4 finished"), "{protocol}: {}", outcome.err);
    }
}

#[test]
fn a_broadcast_before_the_join_is_not_lost() {
    for protocol in PROTOCOLS {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
             local channel = require('{protocol}').start {{ deliver = function(value) print(value) end }}
             if job.position == 2 then channel:broadcast 'early' end
             events.run()"
        ));
        assert_eq!(
            splay(&workspace, "sim app.lua -n 2 --for 20s").ended(0).lines(),
            ["early"; 2],
            "{protocol}"
        );
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_bench_runs_on_real_sockets() {
    let outcome =
        bench().run(5, &["--", "protocol=gossipsub", "gossipsub.heartbeat=0.3", "settle=0", "rate=50"]);
    let printed = outcome.ended(0).out;
    assert!(printed.contains("broadcast correct: 5 nodes"), "{printed}");
}

/// HyParView is ready before the first node has a neighbour, and a node can lose its only one at once.
#[test]
fn plumtree_keeps_a_value_until_it_has_a_neighbour() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('plumtree').start { deliver = function(text) print(text) end }
         if job.position == 1 then channel:broadcast 'early' end
         events.run()",
    );
    assert_eq!(splay(&workspace, "sim app.lua -n 2 --for 10s").ended(0).lines(), ["early"; 2]);
}

/// No timeout expires, so each value has to arrive along the tree, which the slow links cause to be optimized.
#[test]
#[ignore = "full tier: slow"]
fn plumtree_keeps_delivering_while_its_tree_changes() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('plumtree').start { timeout = 1000, deliver = function(value) if #value > 1 then print 'delivered' end end }
         events.run(function()
           events.sleep(10)
           if job.position > 1 then return end
           channel:broadcast 'x'
           events.sleep(5)
           for _ = 1, 5 do channel:broadcast(('x'):rep(20000)) events.sleep(1) end
         end)",
    );
    for seed in 1..=2 {
        let command =
            format!("sim app.lua -n 50 --seed {seed} --topology regions --bandwidth 1Mbps --for 40s");
        assert_eq!(splay(&workspace, &command).ended(0).lines().len(), 5 * 50, "seed {seed}");
    }
}

/// During its backoff, node 2 relies on gossip. The gossip stops when all of its peers graft it again.
#[test]
fn gossipsub_loses_nothing_when_a_node_returns_to_the_mesh() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { deliver = function(value) print(value) end }
         events.run(function()
           events.sleep(10)
           for i = 1, 200 do
             if job.position == 1 then channel:broadcast(i) end
             if job.position == 2 and i == 50 then channel:leave 'all' channel:join 'all' end
             events.sleep(0.1)
           end
         end)",
    );
    assert_eq!(splay(&workspace, "sim app.lua -n 4 --seed 1 --for 40s").ended(0).lines().len(), 4 * 200);
}

#[test]
#[ignore = "full tier: slow"]
fn gossipsub_delivers_to_a_lone_subscriber_or_warns() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local channel = require('gossipsub').start { dial = 4, receive = function(message) print(message.data) end }
         if job.position == 2 then channel:join 'rare' end
         events.run(function()
           events.sleep(8)
           if job.position == 1 then channel:publish('rare', 'news') end
         end)",
    );
    let mut warnings = 0;
    for seed in 1..=8 {
        let outcome = splay(&workspace, &format!("sim app.lua -n 30 --seed {seed} --for 15s")).ended(0);
        let has_warned = outcome.err.contains("a message expired");
        assert_eq!(outcome.lines().is_empty(), has_warned, "seed {seed}");
        warnings += u32::from(has_warned);
    }
    assert!((1..8).contains(&warnings), "{warnings}");
}
