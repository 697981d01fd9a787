//! Instances share their bytecode and its compiled form, but still run as they would alone in the interpreter.

use crate::support::{Outcome, Workspace};

/// Returns the lines, which have to be the same in every mode.
fn lines_in_every_mode(source: &str, words: &[&str]) -> Vec<String> {
    let workspace = Workspace::with(source);
    let [reference, others @ ..] =
        [("separate", "off"), ("separate", "on"), ("shared", "off"), ("shared", "on")].map(
            |(states, jit)| {
                let modes = [format!("--lua-states={states}"), format!("--jit={jit}")];
                let line = [&["sim", "app.lua", &modes[0], &modes[1]], words].concat();
                (modes.join(" "), Outcome::of(workspace.splay(&line)).ended(0))
            },
        );
    for (modes, outcome) in others {
        assert_eq!(outcome.lines(), reference.1.lines(), "{modes}");
    }
    reference.1.lines().into_iter().map(str::to_owned).collect()
}

#[test]
fn compiled_code_uses_each_instance_s_own_methods_for_files() {
    let source = "require 'splay.base'
        local file = io.open 'log'
        if file then return print(#file:read '*a') end
        file = io.open('log', 'w')
        local function append() file:write 'x' file:sync() end
        events.run(function()
          for _ = 1, 5 do events.sleep(0.1) append() end
          events.sleep(9)
        end)";
    assert_eq!(lines_in_every_mode(source, &["-n60", "--faults=at 2s restart all"]), ["5"; 60]);
}

/// Each walk removes its key and waits, while another thread adds keys. The first node gives the same loops other iterators.
#[test]
fn a_walk_that_meets_new_keys_continues_in_one_way() {
    let source = "require 'splay.base'
        if job.position == 1 then
          local plain = next
          next = function(t, key) return plain(t, key) end
          pairs = function(t) return next, t end
        end
        local walks = {
          function(t, visit) for key in pairs(t) do visit(key) end end,
          function(t, visit) for key in next, t do visit(key) end end,
        }
        events.run(function()
          local digest = 0
          for round = 1, 40 do
            local pending = { a = 1, b = 2, c = 3 }
            if job.position > 1 then
              events.thread(function() for i = 1, 10 do pending[round .. i] = i events.sleep(0.7) end end)
            end
            walks[round % 2 + 1](pending, function(key)
              digest = (digest * 31 + pending[key]) % 1000003
              pending[key] = nil
              events.sleep(1)
            end)
          end
          local has_nodes = false
          for key in next, job do has_nodes = has_nodes or key == 'nodes' end
          print(digest, has_nodes)
        end)";
    let lines = lines_in_every_mode(source, &["-n3"]);
    assert!(lines.len() == 3 && lines.iter().all(|line| line.ends_with("true")), "{lines:?}");
}
