//! Breaks a correct solution of a lab in twenty ordinary ways. A hunt must pass none of them.

use crate::support::{Outcome, Workspace};

/// A reliable broadcast: each node sends one message, and repeats all that it knows to its neighbour.
const SOLUTION: &str = r#"require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
check.assume_no("crash restart", "messages are kept in memory")
local seen, nodes = {}, job.nodes
check.expose(function() return { seen = seen } end)
local sent = check.set("every message arrives", 8, "seen")
local is_sent = false
check.eventually("each node sends", function() return is_sent end, 5)

local function broadcast(text)
  seen[text] = true
end
function messages.on.gossip(_, texts)
  for text in pairs(texts) do seen[text] = true end
end
local function gossip()
  messages.send(nodes[job.position % #nodes + 1], "gossip", seen)
end

events.run(function()
  messages.every(1, gossip)
  events.sleep(job.position / 2)
  local text = "from " .. job.position
  local update = sent:add(text)
  broadcast(text)
  update:ok()
  is_sent = true
end)
"#;

const START: &str = "  messages.every(1, gossip)\n";
const EXPOSE: &str = "check.expose(function() return { seen = seen } end)";
const STORE: &str = "  seen[text] = true\n";

/// The mistake, the text that it replaces, and its replacement.
const MISTAKES: [(&str, &str, &str); 20] = [
    (
        "a crash before any check",
        "local seen, nodes = {}, job.nodes",
        "local seen, nodes = {}, job.node.list",
    ),
    ("a crash at startup", START, "  math.randon()\n"),
    ("a crash on one node", "  is_sent = true\n", "  is_sent = true\n  assert(job.position < 3)\n"),
    ("a crash in a handler", "pairs(texts)", "pairs(text)"),
    ("a syntax error", "local function gossip()", "local function gossip("),
    ("an exit before the checks", "local seen,", "os.exit(0) local seen,"),
    ("an early exit", START, "  os.exit(0)\n"),
    (
        "an early exit of one node",
        START,
        "  if job.position == 3 then os.exit(0) end\n  messages.every(1, gossip)\n",
    ),
    ("an exit after sending", "  is_sent = true\n", "  is_sent = true\n  events.sleep(1)\n  os.exit(0)\n"),
    ("blocking forever", STORE, "  events.wait 'never'\n"),
    ("sleeping forever", "events.sleep(job.position / 2)", "events.sleep(1e6)"),
    ("no call of events.run", "events.run(function()", "local main = (function()"),
    ("exposing nothing", EXPOSE, ""),
    ("exposing nil", EXPOSE, "check.expose(function() local _ = seen end)"),
    (
        "exposing a stale copy",
        EXPOSE,
        "local copy = misc.dup(seen) check.expose(function() return { seen = copy } end)",
    ),
    ("never acknowledging", "  update:ok()\n", ""),
    ("never gossiping", START, ""),
    ("a misspelt kind", "\"gossip\", seen", "\"gosip\", seen"),
    ("an invented message", "do seen[text] = true end", "do seen[text], seen[text .. '!'] = true, true end"),
    (
        "no repetition after a loss",
        START,
        "  events.thread(function() for _ = 1, 4 do events.sleep(1) gossip() end end)\n",
    ),
];

fn hunt(program: &str) -> Outcome {
    let words = ["hunt", "app.lua", "-n3", "--for=30s", "--count=40", "--latency=20ms", "-j1"];
    Outcome::of(Workspace::with(program).splay(&words))
}

#[test]
#[ignore = "full tier: slow"]
fn the_solution_passes_and_no_mistake_does() {
    hunt(SOLUTION).ended(0);
    for (mistake, from, to) in MISTAKES {
        assert_eq!(SOLUTION.matches(from).count(), 1, "{mistake}");
        let outcome = hunt(&SOLUTION.replace(from, to));
        assert!(matches!(outcome.status, Some(1 | 4 | 5)), "{mistake}: {outcome:#?}");
    }
}
