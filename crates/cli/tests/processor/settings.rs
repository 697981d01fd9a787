//! Tests that the settings for cores and costs reach every engine, and experiments.

use super::simulate;
use crate::support::experiment::{column, experiment};
use crate::support::testbed::inside;
use crate::support::{Workspace, without_prefix};

/// Six threads spend the same time. Prints how many rounds that takes, which a busy machine can't reduce.
const ROUNDS: &str = r#"
require "splay.base"
events.run(function()
  local began = misc.time()
  splay.parallel.times(6, function() require("splay.cpu").spend(0.5) end)
  local rounds = math.floor((misc.time() - began) / 0.5 + 0.01)
  require "splay.measure"("rounds", rounds)
  print("took " .. rounds)
end)"#;

const CORES: [&str; 2] = ["--cores=2", "--groups=large=1:cores=6,small=1:cores=1,plain=1"];

fn assert_rounds(output: &str) {
    let mut lines: Vec<_> = output.lines().filter(|line| line.contains("took")).map(without_prefix).collect();
    lines.sort();
    assert_eq!(lines, [(1, "took 1"), (2, "took 6"), (3, "took 3")], "{output}");
}

#[test]
fn a_group_overrides_the_cores_of_all_nodes() {
    assert_rounds(&simulate(&Workspace::with(ROUNDS), "10s", &CORES).out);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_sockets_have_the_same_cores() {
    assert_rounds(&Workspace::with(ROUNDS).run(3, &CORES).ended(0).out);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_has_the_same_cores() {
    let script = format!("splay submit app.lua --wait {}", CORES.join(" "));
    assert_rounds(&inside(&Workspace::with(ROUNDS), 1, &script).ended(0).out);
}

#[test]
fn cores_and_costs_are_factors() {
    for (factor, expected) in [
        ("cores = [1, 2, 6]", [6.0, 3.0, 1.0]),
        ("[groups]\nall = ['1', '1:cores=3', '1:cores=6']", [6.0, 2.0, 1.0]),
        // A message of 1,000 bytes precedes the rounds.
        ("cpu_model = ['off', 'send=500ms,receive=1ns', 'send=500ms,byte=500us']", [6.0, 7.0, 8.0]),
    ] {
        let send = "require('splay.messages').send({ ip = '10.9.9.9', port = 1 }, 'x', ('x'):rep(1000)) splay.parallel";
        let workspace = Workspace::with(&ROUNDS.replace("splay.parallel", send));
        workspace.write("e.toml", &format!("app = 'app.lua'\nseeds = 1\n{factor}\n"));
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        let rounds: Vec<f64> =
            column(&workspace, "rounds").iter().map(|mean| mean.parse().unwrap()).collect();
        assert_eq!(rounds, expected, "{factor}");
    }
}
