//! Runs `splay` under valgrind, whose tools count instructions and find invalid accesses to memory.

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

const STATUS_FINDING: i32 = 99;

const USE_AFTER_FREE: &str = r#"
local bytes = require("ffi").cast("const char *", ("x"):rep(40 + job.position))
if arg[1] and job.position == 1 then collectgarbage() collectgarbage() end
if job.position == 1 then print(bytes[3]) end
"#;

/// Only the call has the name of the host while the collector runs.
const COMPUTED_NAME: &str = r#"
require "splay.base"
local rpc = require "splay.urpc"
rpc.settings.default_timeout = nil
setmetatable(rpc.settings, { __index = function() collectgarbage() collectgarbage() return 1 end })
local node = setmetatable({ port = 9 }, { __index = function() return ("x"):rep(40) end })
events.run(function() print(rpc.ping(node)) end)
"#;

fn under(tool: &str, program: &str, words: &str) -> Outcome {
    let workspace = Workspace::with(program);
    let mut command = Command::new("valgrind");
    command.args(["--quiet", &format!("--tool={tool}"), &format!("--error-exitcode={STATUS_FINDING}")]);
    // LuaJIT compares strings by words, and so reads their padding.
    command.args((tool == "memcheck").then_some("--undef-value-errors=no"));
    command.arg(assert_cmd::cargo::cargo_bin("splay")).args(words.split(' '));
    command.current_dir(workspace.path()).timeout(Duration::from_secs(300));
    Outcome::of(command)
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn memcheck_finds_nothing_in_applications() {
        if is_installed("valgrind") {
            under("memcheck", "", "sim plumtree -n65 --for=5s").ended(0);
            under("memcheck", "", "sim raft -n3 --for=5s --sandbox").ended(0);
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn the_cache_of_exposed_states_keeps_its_strings_alive() {
        if is_installed("valgrind") {
            under("memcheck", include_str!("../checks/vacuity/collected_state.lua"), "sim app.lua -n1")
                .ended(0);
            under("memcheck", include_str!("../checks/vacuity/states.lua"), "sim app.lua -n1 --for=3s")
                .ended(0);
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn memcheck_finds_a_use_of_a_collected_string() {
        if is_installed("valgrind") {
            under("memcheck", USE_AFTER_FREE, "sim app.lua -n1").ended(0);
            let outcome =
                under("memcheck", USE_AFTER_FREE, "sim app.lua -n1 -- collect").ended(STATUS_FINDING);
            assert!(
                outcome.err.contains("Invalid read of size 1") && outcome.err.contains("free'd"),
                "{outcome:?}"
            );
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn a_simulation_runs_under_valgrind() {
        if !is_installed("valgrind") {
            return;
        }
        // More than 64 instances share a Lua state.
        assert_eq!(
            under("callgrind", PROGRAM, "sim app.lua -n65 --record=app.rec").ended(0).lines(),
            ["true"]
        );
        // Last, because it fills the machine's memory if the process maps too much.
        under("memcheck", COMPUTED_NAME, "sim app.lua").ended(0);
    }
}
