//! Tests the rule for timeouts, and the bundled protocols under the loads that fixed timeouts can't bear.

use super::{application_after, splay};
use crate::support::Workspace;

/// Node 1 calls a function that takes `arg[1]` seconds on node 2, after 5 s and after 30 s. It prints each outcome and its duration.
const CALLS: &str = "require 'splay.base'
    local layer = require 'splay.layer'
    local echo = layer.new('echo', {}, { timeout = 0 })
    local rpc, runs = echo:rpc(layer.timeouts(echo.p)), 0
    function rpc.serve.work() runs = runs + 1 events.sleep(tonumber(arg[1])) return runs end
    events.run(function()
      for _, at in ipairs(job.position == 1 and { 5, 30 } or {}) do
        events.sleep(job.started + at - misc.time())
        for _ = 1, 30 do rpc.ping(job.nodes[3]) end
        local start = misc.time()
        print(('%s %.1f'):format(tostring(rpc.call(job.nodes[2], 'work')), misc.time() - start))
      end
    end)";

fn calls(faults: &str, arguments: &str) -> Vec<String> {
    let workspace = Workspace::with(CALLS);
    workspace.write("f", faults);
    let outcome =
        splay(&workspace, &format!("sim app.lua -n 3 --latency 1ms --for 60s --faults f -- {arguments}"));
    outcome.ended(0).lines().iter().map(ToString::to_string).collect()
}

#[test]
fn a_dead_peer_costs_one_second_each_time() {
    assert_eq!(calls("at 1s crash {2} silently", "0"), ["nil 1.0"; 2]);
}

#[test]
fn a_call_waits_for_a_slow_handler_only_while_its_node_lives() {
    let lines = calls("at 32.2s crash {2} silently", "8");
    let seconds: f64 = lines[1].strip_prefix("nil ").and_then(|text| text.parse().ok()).expect("a failure");
    // The node dies after 2.1 s, and was last heard at most 0.4 s earlier.
    assert!(lines[0] == "1 8.0" && (2.7..=3.2).contains(&seconds), "{lines:?}");
}

#[test]
fn the_calls_of_other_libraries_wait_in_the_same_way() {
    let calls = "local plain = require 'splay.urpc'
        local timed = layer.timeouts { timeout = 0 }:calls(plain)
        local rpc, runs = { serve = _G }, 0
        plain.server(job.me)
        function rpc.ping(node) return timed:ping(node) end
        function rpc.call(node, name) local ok, results = timed:acall(node, name) return ok and results[1] or nil end";
    let workspace =
        Workspace::with(&CALLS.replace("local rpc, runs = echo:rpc(layer.timeouts(echo.p)), 0", calls));
    workspace.write("f", "at 32.2s crash {2} silently");
    let outcome = splay(&workspace, "sim app.lua -n 3 --latency 1ms --for 60s --faults f -- 8");
    assert_eq!(outcome.ended(0).lines(), ["1 8.0", "nil 3.5"]);
}

#[test]
fn a_slow_handler_runs_once_although_signs_of_life_and_its_reply_are_lost() {
    let faults = "from 7s to 7.4s partition {1} from {2}\nfrom 13s to 13.2s partition {1} from {2}";
    let lines = calls(faults, "8");
    assert!(lines[0].starts_with("1 8.") && lines[0] != "1 8.0" && lines[1] == "2 8.0", "{lines:?}");
}

#[test]
fn a_large_call_is_no_round_trip() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local layer = require 'splay.layer'
         local echo = layer.new('echo', {}, { timeout = 0 })
         local timeouts = layer.timeouts(echo.p)
         local rpc, value = echo:rpc(timeouts), ('x'):rep(500000)
         function rpc.serve.put() return true end
         function rpc.serve.get() return value end
         events.run(function()
           if job.position == 2 then return end
           print(rpc.call(job.nodes[2], { 'put', value }), rpc.call(job.nodes[2], 'get') == value, timeouts:get())
         end)",
    );
    let outcome = splay(&workspace, "sim app.lua -n 2 --bandwidth 1Mbps --for 30s").ended(0);
    assert_eq!(Vec::from_iter(outcome.lines()[0].split_whitespace()), ["true", "true", "1"]);
}

#[test]
fn a_fixed_timeout_wins() {
    assert_eq!(calls("at 59s crash {2}", "8 echo.timeout=2.5"), ["nil 2.5"; 2]);
}

#[test]
fn one_distant_peer_among_near_ones_only_times_out_once() {
    assert_eq!(calls("at 0s delay 1500ms between {1} and {2}", "0"), ["nil 1.0", "2 3.0"]);
}

#[test]
#[ignore = "full tier: slow"]
fn pbft_keeps_working_under_overload() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local log, done = require('pbft').start { apply = function() return 1 end }, 0
         for _ = 1, log.is_replica and 0 or 64 do
           events.thread(function() while log:submit 'x' do done = done + 1 end end)
         end
         events.run(function() events.sleep(15) if not log.is_replica then print(done) end end)",
    );
    let outcome = splay(
        &workspace,
        "sim app.lua --groups replicas=4,clients=5 --seed 1 --for 16s --cpu-model send=2ms,receive=2ms",
    )
    .ended(0);
    // The primary needs 4 ms for a request and its reply.
    let done: u32 = outcome.lines().iter().map(|line| line.parse::<u32>().expect("a count")).sum();
    assert!(done > 2000, "{outcome:#?}");
}

/// Both first holders of the values leave within two refreshes of the others' arrival.
#[test]
#[ignore = "full tier: slow"]
fn kademlia_republishes_many_values_in_time() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local ring, id = require('kademlia').start {}, require('splay.dht').hex_id
         local function count(f) return misc.size(require('splay.parallel').times(300, f)) end
         events.run(function()
           events.sleep(5)
           if job.position == 1 then count(function(i) ring.put(id('k' .. i), i) end) end
           if job.position < 4 then return end
           events.sleep(25)
           print(count(function(i) return ring.get(id('k' .. i)) end))
         end)",
    );
    workspace.write("f", "at 10s join {3, 4}\nat 35s leave {1, 2}");
    let outcome =
        splay(&workspace, "sim app.lua -n 4 --seed 1 --latency 100ms --for 60s --faults f").ended(0);
    assert_eq!(outcome.lines(), ["300"]);
}

#[test]
fn periodic_calls_of_a_layer_have_random_phases() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local layer = require('splay.layer').new 'ticks'
         layer:periodic(10, function() print(misc.time() - job.started) layer:stop() end)
         events.run()",
    );
    let outcome = splay(&workspace, "sim app.lua -n 20 --seed 1").ended(0);
    let times = Vec::from_iter(outcome.lines().iter().map(|line| line.parse::<f64>().expect("seconds")));
    assert!(
        times.len() == 20 && times[0] >= 5.0 && times[19] <= 15.0 && times[19] - times[0] > 5.0,
        "{times:?}"
    );
}

#[test]
#[ignore = "full tier: slow"]
fn the_stores_place_their_data_by_the_seed() {
    for (store, function, place) in [("kvstore", "ring", "result('key')"), ("objstore", "keepers", "result")]
    {
        let prelude = format!(
            "require 'splay.base'
             local dht = require 'splay.dht'
             local original = dht.{function}
             dht.{function} = function(names, second, third)
               local result = original(names, second, third)
               if job.position == 1 then print(table.concat({place}, ' ')) end
               os.exit(0)
             end"
        );
        let workspace = application_after(&prelude, store);
        let places = [1, 2].map(|seed| {
            splay(&workspace, &format!("sim app.lua -n 20 --for 5s --seed {seed}")).lines()[0].to_owned()
        });
        assert_ne!(places[0], places[1], "{store}");
    }
}
