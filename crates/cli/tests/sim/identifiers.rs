//! Tests that seeds vary the nodes' identifiers.

use crate::support::experiment::{column, experiment};
use crate::support::{Workspace, succeeds};

/// Measures the largest share of a ring that one node owns, relative to the mean share.
const BALANCE: &str = "
local dht, measure = require 'splay.dht', require 'splay.measure'
local p = require('splay.cli').parameters { id = 'node_id' }
if job.position > 1 then return end
local ids = {}
for i, node in ipairs(job.nodes) do ids[i] = dht[p.id](node, 40) end
table.sort(ids)
local most = ids[1] + 2 ^ 40 - ids[#ids]
for i = 2, #ids do most = math.max(most, ids[i] - ids[i - 1]) end
measure('busiest', most / 2 ^ 40 * #ids)";

/// n times the largest of n uniform spacings has the mean H(n), and a standard deviation below π / √6.
#[test]
#[ignore = "full tier: many runs"]
fn the_busiest_nodes_load_is_the_harmonic_number() {
    const SEEDS: usize = 100;
    for (nodes, id) in [(16, "node_id"), (128, "node_id"), (16, "id")] {
        let workspace = Workspace::with(BALANCE);
        let options = format!("seeds = '1-{SEEDS}'\ninstances = {nodes}");
        workspace.write("e.toml", &format!("app = 'app.lua'\n{options}\narguments = {{ id = '{id}' }}"));
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        let mut loads: Vec<f64> =
            column(&workspace, "busiest").iter().map(|text| text.parse().unwrap()).collect();
        let mean = loads.iter().sum::<f64>() / SEEDS as f64;
        let harmonic: f64 = (1..=nodes).map(|k| 1.0 / f64::from(k)).sum();
        let standard_error = std::f64::consts::PI / (6.0 * SEEDS as f64).sqrt();
        assert!(
            (mean - harmonic).abs() < 3.0 * standard_error,
            "{nodes}, {id}: {mean} instead of {harmonic}"
        );
        loads.sort_by(f64::total_cmp);
        loads.dedup();
        assert_eq!(loads.len(), SEEDS, "every seed has its own ring");
    }
}

#[test]
fn each_seed_has_its_own_port_unless_that_is_pinned() {
    let workspace = Workspace::with("print(job.me.port)");
    let ports = |options| {
        [1, 2, 12_000, 12_001].map(|seed| {
            succeeds(&workspace, &format!("sim app.lua -n 1 --seed {seed}{options}")).lines().concat()
        })
    };
    assert_eq!(ports(""), ["20000", "20001", "31999", "20000"]);
    assert_eq!(ports(" --first-port 20000"), ["20000"; 4]);
}

#[test]
fn a_run_with_varied_addresses_works_in_the_sandbox_and_replays() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local messages = require 'splay.messages'
         function messages.on.hello(from) print(from) end
         events.run(function() if job.position == 1 then messages.send(job.nodes[2], 'hello') end end)",
    );
    let outcome = succeeds(&workspace, "sim app.lua -n 2 --for 1s --seed 7 --sandbox --record r");
    assert_eq!(outcome.lines(), ["10.0.0.1:20006"]);
    succeeds(&workspace, "replay r");
}

/// Pins the texts that are hashed, so that published seeds keep their rings.
#[test]
fn the_bundled_rings_keep_their_identifiers() {
    let workspace = Workspace::with(
        "local digest = require('crypto').evp.digest
         for name, expected in pairs {
           chord = tonumber(digest('sha1', 'sim-3/10.0.0.1:20000'):sub(1, 10), 16),
           kademlia = digest('sha1', 'sim-3/10.0.0.1:20000'),
           pastry = digest('sha1', 'sim-3 10.0.0.1:20000'):sub(1, 32),
         } do
           assert(require(name).new({}):id_of() == expected, name)
         end
         print 'same' os.exit()",
    );
    assert!(succeeds(&workspace, "sim app.lua -n 1 --seed 3 --first-port 20000").out.contains("same"));
}
