//! Tests that `splay sim` runs under valgrind, whose tools count instructions and cache misses.

use std::time::Duration;

use assert_cmd::Command;

use crate::support::{Outcome, Workspace, is_installed};

const PROGRAM: &str = r#"
require "splay.base"
local rpc = require "splay.urpc"
local mapped_kb = tonumber(io.open("/proc/self/status"):read("*a"):match("VmSize:%s*(%d+)"))
assert(mapped_kb < 2^30, "memcheck cannot track so many addresses")
events.run(function()
  rpc.server(job.me)
  events.sleep(1)
  if job.position == 2 then print(rpc.ping(job.nodes[1]) ~= nil) end
  events.sleep(1)
  os.exit(0)
end)
"#;

fn simulate(tool: &str, words: &[&str]) {
    let workspace = Workspace::with(PROGRAM);
    let mut command = Command::new("valgrind");
    command.args(["--quiet", tool]).arg(assert_cmd::cargo::cargo_bin("splay")).args(["sim", "app.lua"]);
    command.args(words).current_dir(workspace.path()).timeout(Duration::from_secs(300));
    assert_eq!(Outcome::of(command).ended(0).lines(), ["true"]);
}

#[test]
fn a_simulation_runs_under_valgrind() {
    if !is_installed("valgrind") {
        return;
    }
    // More than 64 instances share a Lua state.
    simulate("--tool=callgrind", &["-n", "65", "--record", "app.rec"]);
    // Last, because it fills the machine's memory if the process maps too much.
    simulate("--tool=memcheck", &["-n", "2"]);
}
