//! Tests faults that begin between two steps of a node, and the fault `call`.

use crate::support::{Outcome, Workspace};

/// At 1 s, node 1 takes these steps: 1 timer, 2 send, 3 empty, 4 write, 5 send, 6 rename, 7 wait.
const PROGRAM: &str = r#"require "splay.base"
local udp, start = require("splay.socket").udp(), job.started
assert(udp:setsockname("*", job.me.port))
local function read(name) local file = io.open(name) return file and "'" .. file:read("*a") .. "'" or "none" end
events.run(function()
  while job.position > 1 do
    local data = udp:receive()
    print(("%s at %.0f"):format(data, misc.time() - start))
  end
  if misc.time() > start + 0.5 then return print("new " .. read("new") .. ", state " .. read("state")) end
  events.sleep(1)
  udp:sendto("first", job.nodes[2].ip, job.nodes[2].port)
  pcall(function()
    local file = io.open("new", "w")
    file:write("x")
    file:close()
  end)
  udp:sendto("second", job.nodes[2].ip, job.nodes[2].port)
  pcall(os.rename, "new", "state")
  print("done")
  events.sleep(9)
end)"#;

fn lines(rule: &str, options: &[&str]) -> String {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("faults", rule);
    let words = [&["sim", "app.lua", "--for", "5s", "--faults", "faults"], options].concat();
    Outcome::of(workspace.splay(&words)).ended(0).lines().join("; ")
}

#[test]
fn a_crash_keeps_the_steps_before_it_and_no_other() {
    let whole = "done; new none, state 'x'; first at 1; second at 1";
    for (step, expected) in [
        (2, "new none, state none"),
        (3, "new none, state none; first at 1"),
        (4, "new '', state none; first at 1"),
        (5, "new 'x', state none; first at 1"),
        (6, "new 'x', state none; first at 1; second at 1"),
        (7, whole),
        (99, whole),
    ] {
        // The third shares one Lua state.
        for options in [&["-n", "2"][..], &["-n", "2", "--sandbox"], &["-n", "70"]] {
            assert_eq!(
                lines(&format!("at 1s restart {{1}} before step {step}"), options),
                expected,
                "{step} {options:?}"
            );
        }
    }
}

#[test]
fn pauses_and_cuts_separate_two_messages_of_one_instant() {
    for (fault, expected) in [
        ("pause {1}", "done; first at 1; second at 3"),
        ("delay 1s from {1} to {2}", "done; first at 1; second at 2"),
        ("partition {1}", "done; first at 1"),
    ] {
        assert_eq!(lines(&format!("at 1s {fault} for 2s before step 5"), &["-n", "2"]), expected, "{fault}");
    }
}

#[test]
fn code_is_called_in_both_engines() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(2) end)");
    workspace.write(
        "faults",
        "at 500ms call `events.sleep(0.1) print(job.position .. '/' .. #job.nodes)` on {2} # a remark",
    );
    let simulated = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "3", "--faults", "faults"]));
    for outcome in [simulated, workspace.run(3, &["--faults", "faults"])] {
        assert_eq!(outcome.ended(0).lines(), ["2/3"]);
    }
}

#[test]
fn wrong_rules_are_refused_with_their_line() {
    let workspace = Workspace::with(PROGRAM);
    for (engine, rule, message) in [
        ("sim", "crash 1 before step 1", "a single node first"),
        ("sim", "crash {1} gracefully before step 1", "not graceful"),
        ("sim", "crash {1} before step 0", "expected a step number"),
        ("run", "crash {1} before step 1", "only `splay sim`"),
        ("sim", "call f() on {1}", "backquotes"),
        ("sim", "call `f(` on {1}", "unexpected symbol"),
    ] {
        workspace.write("faults", &format!("\nat 1s {rule}"));
        let outcome =
            Outcome::of(workspace.splay(&[engine, "app.lua", "-n", "2", "--faults", "faults"])).ended(4);
        assert!(outcome.err.contains("faults:2") && outcome.err.contains(message), "{outcome:?}");
    }
}
