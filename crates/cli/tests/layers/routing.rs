//! Tests the routing protocols and their bench.

use super::{bench_with, says, two_layers_stop};
use crate::support::Workspace;

const PROTOCOLS: [&str; 3] = ["chord", "pastry", "kademlia"];
const WRONG: &str = include_str!("routing_wrong.lua");

#[test]
#[ignore = "full tier: slow"]
fn each_protocol_passes_the_bench_and_stops() {
    for protocol in PROTOCOLS {
        let command = format!("sim app.lua -n 10 --sandbox -- protocol={protocol} lookups=5");
        says(&bench_with("routing", WRONG), &command, 0, "routing correct: 8 nodes");
        two_layers_stop(
            protocol,
            "#second:replicas('a', 9) == 4 and select(2, first:lookup 'a') == 'stopped'",
        );
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_store_keeps_its_keys_while_nodes_join() {
    let workspace = Workspace::with(include_str!("../../../../docs/code/layers/store.lua"));
    workspace.write("joins", "at 0s join 3\nat 25s join 8");
    for protocol in PROTOCOLS {
        let command = format!("sim app.lua --churn joins --for 45s -- over={protocol}");
        says(&workspace, &command, 0, "30 of 30 keys");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_bench_rejects_each_planted_bug_for_its_reason() {
    let workspace = bench_with("routing", WRONG);
    for (bug, reason) in [
        ("self", "fail or disagree"),
        ("one", "one node has all keys"),
        ("twice", "`replicas` is not the owner and further live nodes"),
        ("order", "the next replica has not taken over"),
        ("mute", "without `keys_changed`"),
        ("stale", "routing wrong"),
    ] {
        says(
            &workspace,
            &format!("sim app.lua -n 10 -- limit=3 lookups=1 fail=0.3 wrong.bug={bug}"),
            1,
            reason,
        );
    }
}

/// Half of the nodes have left, and the table still names them.
#[test]
fn a_lookup_that_names_a_dead_node_has_failed() {
    let workspace = bench_with(
        "routing",
        "local layer, dht = require 'splay.layer', require 'splay.dht'
         return { start = function(settings)
           local self = layer.new('wrong', settings, { keys_changed = layer.ignore })
           function self:lookup(key) return self:members()[dht.id(key, 20) % job.total + 1], 1 end
           function self:replicas(key) return { (self:lookup(key)) } end
           self:set_ready()
           return self
         end }",
    );
    workspace.write("f", "at 5s crash {6..10}");
    says(&workspace, "sim app.lua -n 10 --faults f -- fail=0 limit=1", 1, "routing wrong");
    let samples = workspace.read("runs/app/latest/samples.csv");
    let [failed, right] = [",failed,1", ",failed,0"].map(|text| samples.matches(text).count() as f64);
    assert!((0.35..0.65).contains(&(failed / (failed + right))), "{failed} and {right}");
}

/// Node 2 owns every key until it crashes. The judge is still waiting for the dead node 5 by then.
#[test]
fn a_lookup_has_not_failed_if_its_owner_dies_later() {
    let workspace = bench_with(
        "routing",
        "local layer = require 'splay.layer'
         return { start = function(settings)
           local self = layer.new('wrong', settings, { keys_changed = layer.ignore })
           function self:lookup() return self:members()[2], 1 end
           function self:replicas() return {} end
           self:set_ready()
           return self
         end }",
    );
    workspace.write("f", "at 5s crash {5}\nat 40s crash {2}");
    says(&workspace, "sim app.lua -n 5 --faults f -- lookups=2 during=1 fail=0 limit=1", 1, "routing wrong");
    let samples = workspace.read("runs/app/latest/samples.csv");
    assert_eq!([",failed,1", ",failed,0"].map(|text| samples.matches(text).count()), [0, 8]);
}

#[test]
#[ignore = "full tier: slow"]
fn a_first_node_that_restarts_joins_the_others() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring = require(arg[1]).start {}
         local is_back = misc.time() - job.started > 20
         events.run(function()
           if job.position == 1 and is_back then
             ring:wait_ready()
             events.sleep(tonumber(arg[2]))
             print(#ring:replicas('key', 3) .. ' replicas')
           end
         end)",
    );
    // If all nodes restart, the first one has to create the overlay again.
    for (faults, seconds) in [
        ("at 25s crash {1} for 10s", 0),
        ("at 25s restart {1}", 0),
        ("at 25s restart all", 20),
        ("at 25s restart {1}\nat 25.05s restart {2, 3, 4, 5, 6}", 20),
    ] {
        workspace.write("faults", faults);
        for protocol in PROTOCOLS {
            let command = format!("sim app.lua -n 6 --for 80s --faults faults -- {protocol} {seconds}");
            says(&workspace, &command, 0, "3 replicas");
        }
    }
}

#[test]
fn kademlia_finds_a_value_immediately_after_a_restart() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring, key = require('kademlia').start {}, require('splay.dht').hex_id 'key'
         events.run(function()
           if misc.time() > job.started + 10 then return print((ring.get(key))) end
           if job.position == 2 then ring.put(key, 'the stored value') end
         end)",
    );
    workspace.write("f", "at 15s restart {3}");
    says(&workspace, "sim app.lua -n 4 --for 20s --faults f", 0, "the stored value");
}

/// Each node's identifier predicts the owners of keys, and its table has its closest neighbour.
#[test]
#[ignore = "full tier: slow"]
fn identifiers_and_routing_tables_explain_the_lookups() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local dht, messages = require 'splay.dht', require 'splay.messages'
         local ring = require(arg[1]).start {}
         local function to_successor(id, key) return dht.distance(key, id, ring.bits) end
         local metric = ({ chord = to_successor, pastry = dht.ring_distance, kademlia = dht.xor })[arg[1]]
         local function by_distance(id)
           local all = {}
           for i, node in ipairs(messages.nodes()) do all[i] = { node = node, id = ring:id_of(node) } end
           return dht.closest(all, id, nil, metric)
         end
         events.run(function()
           events.sleep(30)
           local key = 'key ' .. job.position
           local hash = type(ring:id_of()) == 'number' and dht.id or dht.hex_id
           assert(ring:lookup(key) == by_distance(hash(key, ring.bits))[1].node, 'another owner')
           local listed, around = {}, by_distance(ring:id_of())
           for _, node in ipairs(ring:routing_table()) do
             assert(node.position and node ~= messages.me() and not listed[node], 'a wrong entry')
             listed[node] = true
           end
           assert(around[1].node == messages.me() and listed[around[2].node], 'no neighbour')
           print 'explained'
         end)",
    );
    for protocol in PROTOCOLS {
        let outcome =
            super::splay(&workspace, &format!("sim app.lua -n 30 --for 32s -- {protocol}")).ended(0);
        assert_eq!(outcome.out.matches("explained").count(), 30, "{protocol}: {outcome:#?}");
    }
}
