//! SPLAY's own queues either carry the traffic, or say that they haven't.

use super::*;
use crate::support::experiment::{column, experiment};
use crate::support::testbed::{inside, programs};
use crate::support::{has_namespaces, is_installed};

const BURST: &str = "require 'splay.base'
    local messages = require 'splay.messages'
    function messages.on.part(_, number) print(number) end
    events.run(function()
      if job.position > 1 then return end
      events.sleep(0.5)
      for number = 1, 400 do messages.send(job.nodes[2], 'part', number, ('x'):rep(1200)) end
      events.exit()
    end)";

#[track_caller]
fn assert_warns_once(outcome: &Outcome, setting: &str) {
    let warnings = outcome.err.lines().filter(|line| line.contains("warning") && line.contains(setting));
    assert_eq!(warnings.count(), 1, "{}", outcome.err);
}

#[test]
fn an_overflow_is_counted_and_names_its_setting() {
    let workspace = Workspace::with(BURST);
    assert_warns_once(&succeeds(&workspace, "sim app.lua -n 2 --bandwidth 1Gbps --for 2s"), "--queue");
    assert_eq!(workspace.result("drops.csv"), "seconds,cause,packets\n1,queue,299\n");
    let file = "app = 'app.lua'\ninstances = 2\nfor = '2s'\nbandwidth = '1Gbps'\nqueue = [99, 400]\n";
    workspace.write("e.toml", &format!("{file}[[plot]]\nx = 'time'\ny = 'drops:queue'\nby = 'queue'"));
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    assert_eq!([column(&workspace, "drops"), column(&workspace, "drops:loss")], [["150", "0"], ["0", "0"]]);
    assert!(workspace.read("runs/experiments/e/plot-1.csv").contains("99,0,300,"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_engines_count_overflows_too() {
    let workspace = Workspace::with(BURST);
    let options = "app.lua --groups a=1,b=1:down=100kbps --queue 8 --queueing fifo --for 4s";
    let check = |outcome: Outcome| {
        assert_warns_once(&outcome, "--queue");
        let drops = workspace.result("drops.csv");
        let count = |row: &str| row.split_once(",queue,").expect(&drops).1.parse::<usize>().unwrap();
        assert_eq!(
            drops.lines().skip(1).map(count).sum::<usize>() + outcome.lines().len(),
            400,
            "{outcome:?}"
        );
        assert!((10..40).contains(&outcome.lines().len()), "{outcome:?}");
    };
    check(succeeds(&workspace, &format!("run {options}")));
    check(inside(&workspace, 2, &format!("splay submit {options} --wait --results runs")).ended(0));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_burst_waits_for_a_real_link() {
    if !has_namespaces() || !is_installed("tc") {
        return;
    }
    let workspace = Workspace::with(BURST);
    let script = "ip link set lo up && tc qdisc add dev lo root tbf rate 5mbit burst 3000 limit 1500000 && \"$0\" run app.lua -n 2 --for 4s";
    let mut command = assert_cmd::Command::new("unshare");
    command.args(["-rn", "sh", "-c", script]).arg(programs()).current_dir(workspace.path());
    assert_eq!(Outcome::of(command).ended(0).lines().len(), 400);
}

#[test]
fn a_link_carries_forty_megabytes_or_names_its_limit() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local gossip = require('gossipsub').start { deliver = function(value) print(value[1]) end }
        if arg[1] then require('splay.messages').reliable().max_queued_bytes = 5e6 end
        events.run(function()
          events.sleep(20)
          for part = 1, job.position == 1 and 40 or 0 do gossip:broadcast { part, ('x'):rep(1e6) } end
        end)",
    );
    let command = "sim app.lua -n 2 --bandwidth 1Gbps --for 30s";
    assert_eq!(succeeds(&workspace, command).lines().len(), 80);
    assert_warns_once(&succeeds(&workspace, &format!("{command} -- small")), "max_queued_bytes");
}

/// A shared state recognizes long strings by their addresses, and remembers only a few.
#[test]
fn long_strings_that_differ_in_one_byte_stay_apart() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local links = require('splay.messages').reliable()
        local function block(number) return ('x'):rep(number * 9999) .. 'y' .. ('x'):rep(2e5 - number * 9999) end
        function links.on.block(_, parts, number)
          assert(parts.one == block(number) and parts.other == block(number + 1))
          if math.random(5) == 1 then collectgarbage() end
          if job.position == job.total then return print(number) end
          links.send(job.nodes[job.position + 1], 'block', parts, number)
        end
        for _ = 1, job.position == 1 and 30 or 0 do
          local number = math.random(10, 14)
          links.on.block(nil, { one = block(number), other = block(number + 1) }, number)
        end
        events.run()",
    );
    assert_eq!(succeeds(&workspace, "sim app.lua -n 5 --lua-states shared --for 30s").lines().len(), 30);
}

#[test]
fn changing_the_load_loses_no_request() {
    let workspace = Workspace::with(
        "require 'splay.base'
        events.run(function()
          for _, rate in ipairs { 20, 50, 1e-9 } do
            local step = require('splay.load').open { rate = rate, request = function() print(1) events.sleep(1.5) end }
            events.sleep(2)
            step.stop()
            if arg[1] then events.sleep(1) end
          end
        end)",
    );
    let requests = succeeds(&workspace, "sim app.lua --for 10s").lines().len();
    assert!(requests > 100);
    assert_eq!(workspace.result("samples.csv").matches(",latency,").count(), requests);
    assert_warns_once(&succeeds(&workspace, "sim app.lua --for 10s -- pauses"), "between two workloads");
}

#[test]
fn a_plot_shows_the_modelled_cpu_of_each_seed() {
    let workspace = Workspace::with(
        "require 'splay.base'
        events.run(function() (math.random() < 0.5 and require('splay.cpu').spend or events.sleep)(9) end)",
    );
    workspace.write(
        "e.toml",
        "app = 'app.lua'\nfor = '4s'\nseeds = '1-8'\n[[plot]]\nx = 'time'\ny = 'cpu_seconds'",
    );
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    let table = workspace.read("runs/experiments/e/plot-1.tidy.csv");
    assert!(
        table.contains(",lowest,highest\n") && table.matches(",8,measured,0,1\n").count() >= 3,
        "{table}"
    );
    assert!(workspace.read("runs/experiments/e/plot-1.svg").contains("<polygon"));
}

#[test]
fn both_of_networkxs_edge_lists_are_read() {
    let workspace = Workspace::new();
    for text in [
        "0 1 5\n1 2 20\n2 3 70\n",
        "0 1 {'weight': 5}\n1 2 {'weight': np.int64(20)}\n2 3 {'delay': '70ms', 'owner': 'a, b'}\n",
    ] {
        workspace.write("net.txt", text);
        assert!(succeeds(&workspace, "topology show net.txt 3 4").out.contains("latency 70ms"), "{text}");
        assert!(succeeds(&workspace, "topology show net.txt 1 3").out.contains("latency 25ms"), "{text}");
    }
}
