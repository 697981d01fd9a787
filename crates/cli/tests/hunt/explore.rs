//! Tests `splay explore`.

use crate::support::{Outcome, Workspace};

const FENCE: &str = include_str!("../../../../docs/code/hunting/fence.lua");

fn explore(workspace: &Workspace, words: &[&str]) -> Outcome {
    let mut all = vec!["explore", "app.lua"];
    all.extend(words);
    Outcome::of(workspace.splay(&all))
}

#[test]
fn an_order_that_breaks_a_lock_is_found_and_repeated() {
    let workspace = Workspace::with(FENCE);
    let outcome = explore(&workspace, &["-n", "3", "--", "fenced=0"]).ended(1);
    assert!(outcome.err.contains("splay: violated: writes follow the tokens: 1 after 2\n"), "{outcome:?}");
    assert!(outcome.err.contains(" 3 > 1  write(2): newest = 2\n"), "{outcome:?}");
    assert!(workspace.result("found.svg").contains("write"), "the same lines");
    assert!(workspace.result("found.schedule").contains("deliver 2 > 1 #"), "{outcome:?}");
    let (_, command) = outcome.err.split_once("to see it again: splay ").expect("a command");
    let words: Vec<&str> = command.trim().split(' ').collect();
    let again = Outcome::of(workspace.splay(&words)).ended(1);
    assert!(again.err.contains("writes follow the tokens: 1 after 2"), "{again:?}");
}

#[test]
fn a_small_program_is_covered_completely() {
    let workspace = Workspace::with(
        "require 'splay.base' local rpc, check = require 'splay.urpc', require 'splay.check'\n\
         local notes = {} function note(who) notes[#notes + 1] = who end\n\
         check.expose(function() return notes end)\n\
         check.always('each comes once', function() return #notes < 3 end)\n\
         events.run(function()\n\
           rpc.server(job.me)\n\
           if job.position > 1 then rpc.call(job.nodes[1], { 'note', job.position }) end\n\
         end)",
    );
    let outcome = explore(&workspace, &["-n", "3", "--for", "100ms", "--json"]).ended(0);
    let report: serde_json::Value = serde_json::from_str(&outcome.out).expect("JSON");
    assert_eq!(
        (&report["complete"], &report["violation"]),
        (&true.into(), &serde_json::Value::Null),
        "{report}"
    );
    assert!(report["runs"].as_u64().unwrap() > 1, "{report}");
}

/// The first node keeps the senders of notes in memory and in a journal.
/// Term 1 gets two leaders only if node 3's message comes first, and "b" overtakes "a". In between, both orders pass through the
/// same exposed states.
const REMEMBERED: &str = r#"
require "splay.base"
local check, messages, state, leaders = require "splay.check", require "splay.messages", { n = 0 }, {}
check.expose(function() return state end)
check.global("one leader per term", function(nodes)
  for _, node in ipairs(nodes) do
    local term = node.state.term
    if term and (leaders[term] or node.position) ~= node.position then return false end
    if term then leaders[term] = node.position end
  end
  return true
end)
function messages.on.hello(from)
  state.n = state.n + 1
  state.term = state.n == 1 and from.position == tonumber(arg[1]) and 1 or nil
  for _, text in ipairs(state.n == 2 and { "a", "b" } or {}) do messages.send(job.nodes[2], "letter", text) end
end
function messages.on.letter(_, text)
  state.n = state.n + 1
  if state.n == 1 and text == "b" then state.term = 1 end
end
events.run(function()
  events.sleep(0.01)
  if job.position > 1 then messages.send(job.nodes[1], "hello") end
end)"#;

#[test]
fn what_a_condition_remembers_is_part_of_the_state() {
    for first in ["2", "3"] {
        let outcome = explore(&Workspace::with(REMEMBERED), &["-n3", "-j1", "--", first]).ended(1);
        assert!(outcome.err.contains("violated: one leader per term"), "{outcome:?}");
    }
}

const NOTES: &str = r#"
require "splay.base"
local messages, check, journal = require "splay.messages", require "splay.check", require "splay.journal"
local disk, order = journal.open("notes"), ""
function messages.on.note(from)
  order = order .. from.position
  disk:append(from.position)
  local again, records = journal.open("notes")
  again:close()
  if table.concat(records) ~= order then check.unreachable("the journal is its own", order) end
end
check.always("order", function() return order ~= (arg or {})[1], order end)
events.run(function()
  events.sleep(0.01)
  if job.position > 1 then messages.send(job.nodes[1], "note") end
end)"#;

#[test]
fn each_order_has_its_own_files() {
    let workspace = Workspace::with(NOTES);
    for option in ["--jobs=1", "--jobs=3", "--sandbox"] {
        let outcome = explore(&workspace, &["-n", "4", "--for", "1s", option]).ended(0);
        assert!(
            outcome.err.contains("covered every ordering of messages and timers within 1s in 6 runs"),
            "three notes have six orders: {outcome:?}"
        );
    }
    assert!(explore(&workspace, &["-n", "4", "--", "423"]).ended(1).err.contains("violated: order: 423"));
}

#[test]
fn a_periodic_program_has_a_run_and_its_deadlines_are_named() {
    let workspace = Workspace::with(include_str!("../../../../docs/code/hunting/spread.lua"));
    let said = explore(&workspace, &["-n", "2", "--for", "30s", "--depth", "2"]).ended(5).err;
    assert!(said.contains("`all have the same items`; not supported") && !said.contains(" 0 runs"), "{said}");
}

#[test]
fn what_would_be_ignored_is_refused() {
    let workspace = Workspace::with(FENCE);
    for words in [&["--loss", "5%"][..], &["--latency", "5ms"], &["--faults", "x"], &["--depth", "0"]] {
        explore(&workspace, words).ended(2);
    }
    let outcome =
        Outcome::of(workspace.splay(&["sim", "app.lua", "--schedule", "x", "--loss", "5%"])).ended(2);
    assert!(outcome.err.contains("don't apply"), "{outcome:?}");
    workspace.write("order", "# first\nwait\ndeliver 1 to 2\n");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "--schedule", "order"])).ended(4);
    assert!(outcome.err.contains("order:3: `deliver 1 to 2` is neither"), "{outcome:?}");
    workspace.write("app.lua", &format!("pipe = io.popen('true') {NOTES}"));
    let outcome = explore(&workspace, &["-n", "3"]).ended(2);
    assert!(outcome.err.contains("writes files"), "{outcome:?}");
    workspace.write("app.lua", "require 'splay.base'");
    explore(&workspace, &["-n", "2"]).ended(5);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_refused_fork_is_a_shortage_rather_than_a_crash() {
    if !rustix::process::geteuid().is_root() {
        return splay_testing::skip("only root can count processes under an unused account");
    }
    let workspace = Workspace::with(FENCE);
    let mut command = std::process::Command::new("setpriv");
    // With either capability, the limit wouldn't apply.
    command.args(["--ruid=54321", "--bounding-set=-sys_resource,-sys_admin", "prlimit", "--nproc=4"]);
    command.arg(assert_cmd::cargo::cargo_bin("splay")).args(["explore", "app.lua", "-n3", "-j1"]);
    let outcome = Outcome::from(command.current_dir(workspace.path()).output().unwrap()).ended(5);
    assert!(outcome.err.contains("`ulimit -u`") && !outcome.err.contains("crashed"), "{outcome:?}");
}
