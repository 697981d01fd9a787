//! A law: in a symmetric program, no node and no site is special. Each test counts an outcome over many seeds, and applies Pearson's
//! chi-squared test.

use crate::support::{Outcome, Workspace};

/// There are this many possible outcomes.
const CHOICES: usize = 6;
const SEEDS: usize = 60;
/// With five degrees of freedom, one in 10,000 fair samples exceeds this.
const LIMIT: f64 = 25.7;

/// `program` prints one number from 1 to [`CHOICES`].
fn assert_fair(program: &str, options: &str) {
    let workspace = Workspace::with(program);
    workspace.write("six.csv", &format!("{}\n", ["10"; CHOICES].join(",")).repeat(CHOICES));
    // The first six nodes share the link to the seventh.
    let links = "# read as links\nfrom,to,latency_ms,bandwidth_mbps\nhere,there,10,1\n";
    workspace.write("shared.csv", links);
    // Eight nodes, but only one at a time.
    workspace.write("relay", &String::from_iter((0..8).map(|node| format!("{node} {}\n", node + 1))));
    let mut counts = [0.0_f64; CHOICES];
    for seed in 1..=SEEDS {
        let command = format!("sim app.lua --for=2s --seed={seed} {options}");
        let outcome = Outcome::of(workspace.splay(&Vec::from_iter(command.split_whitespace()))).ended(0);
        counts[outcome.lines()[0].parse::<usize>().unwrap() - 1] += 1.0;
    }
    let expected = (SEEDS / CHOICES) as f64;
    let statistic: f64 = counts.iter().map(|count| (count - expected).powi(2) / expected).sum();
    assert!(statistic < LIMIT, "{options}: {counts:?}");
}

/// Six nodes ask the seventh at the same instant, and it names the first.
const RACE: &str = "require 'splay.base'
    local messages, rpc = require 'splay.messages', require 'splay.rpc'
    function ask(position) print(position) end
    function messages.on.ask(from) ask(from.position) end
    events.run(function()
      if job.position == 7 then return rpc.server(job.me) end
      events.sleep(1)
      if arg[1] then rpc.call(job.nodes[7], { 'ask', job.position }) else messages.send(job.nodes[7], 'ask') end
    end)";

#[test]
#[ignore = "full tier: many runs"]
fn every_node_is_equally_likely_to_win_a_race() {
    for options in [
        "-n7",
        "-n7 --bandwidth=1Mbps",
        "-n7 --topology=shared.csv --groups=near=6@here,far=1@there",
        "-n7 -- call",
    ] {
        assert_fair(RACE, options);
    }
}

#[test]
#[ignore = "full tier: many runs"]
fn every_node_is_equally_likely_to_own_the_most_keys() {
    let ring = "local dht, most, busiest = require 'splay.dht', 0, nil
        local function id(node) return dht.id(node.ip .. ':' .. node.port, 40) end
        for position, node in ipairs(job.nodes) do
          local gap = math.huge
          for other, before in ipairs(job.nodes) do
            if other ~= position then gap = math.min(gap, dht.distance(id(before), id(node), 40)) end
          end
          if gap > most then most, busiest = gap, position end
        end
        print(busiest)";
    assert_fair(ring, "-n6");
}

#[test]
#[ignore = "full tier: many runs"]
fn every_site_is_equally_likely_to_be_drawn() {
    assert_fair("print(require('splay.groups').site(1))", "-n2 --topology=six.csv");
    let first = "if job.position == 1 then print(require('splay.groups').site(1)) end";
    assert_fair(first, "--topology=six.csv --churn=relay");
}
