//! A call of `splay.urpc` runs at most once, whether or not its reply is acknowledged.

use crate::support::{Outcome, Workspace};

/// Each node calls random others for three minutes, with various timeouts, handlers and sizes.
const PROGRAM: &str = r#"require "splay.base"
local rpc, measure = require "splay.urpc", require "splay.measure"
local p = require("splay.cli").parameters { gap = 0.5, large = 0, cleaning = 120 }
rpc.settings.cleaning_after = p.cleaning
local seen = {}

function note(token, seconds, bytes)
  measure(seen[token] and "again" or "ran", 1)
  seen[token] = true
  if seconds > 0 then events.sleep(seconds) end
  return token, ("x"):rep(bytes)
end

events.run(function()
  rpc.server(job.me.port)
  for i = 1, 180 / p.gap do
    events.sleep(2 * p.gap * math.random())
    events.thread(function()
      local token, timeout = job.position .. " " .. i, 0.5 + 4 * math.random()
      local seconds = math.random() < 0.2 and timeout * math.random() / 4 or 0
      local bytes = math.random() < p.large and 3000 or 0
      local answer = rpc.call(misc.random_pick_one(job.nodes), { "note", token, seconds, bytes }, timeout)
      assert(answer == nil or answer == token)
      measure(answer and "answered" or "failed", 1)
    end)
  end
end)"#;

/// Copies arrive long after their caller has given up, and some wait in the socket of a paused server.
const DISORDER: &str = "at 0s loss 15%
at 0s duplicate 20%
at 0s jitter 5ms
at 0s reorder 10% by 100s
at 0s reorder 10% by 1s
from 20s to 170s pause {1}
from 10s to 170s every 20s for 3s pause 2";

struct Counts {
    ran: usize,
    again: usize,
    answered: usize,
    failed: usize,
    acknowledgements: u64,
}

fn simulate(faults: &str, words: &str) -> Counts {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("faults.txt", faults);
    let command = format!("sim app.lua -n 6 --for 400s --latency 20ms --faults faults.txt {words}");
    Outcome::of(workspace.splay(&command.split(' ').collect::<Vec<_>>())).ended(0);
    let samples = workspace.result("samples.csv");
    let count = |name: &str| samples.matches(&format!(",{name},")).count();
    let acknowledgements = workspace.summary()["messages"]["urpc.acknowledgement"]["sent"].as_u64();
    Counts {
        ran: count("ran"),
        again: count("again"),
        answered: count("answered"),
        failed: count("failed"),
        acknowledgements: acknowledgements.unwrap_or(0),
    }
}

#[test]
fn late_duplicates_never_run() {
    for seed in 1..=3 {
        let counts = simulate(DISORDER, &format!("--seed {seed}"));
        assert_eq!((counts.again, counts.acknowledgements), (0, 0), "seed {seed}");
        assert!(counts.answered > 1000 && counts.failed > 100, "seed {seed}");
    }
    // The duplicates are late enough for a server that forgets sooner.
    assert!(simulate(DISORDER, "-- cleaning=20").again > 0);
}

#[test]
fn a_lost_reply_is_sent_again() {
    // A call that is sent three times fails with a probability of 1 in 4,600.
    let counts = simulate("at 0s loss 3%", "--seed 1");
    assert!(counts.failed <= 4 && counts.answered > 2000, "{} failed", counts.failed);
    assert_eq!((counts.again, counts.acknowledgements), (0, 0));
}

#[test]
fn large_replies_and_busy_servers_are_acknowledged() {
    let faults = "at 0s loss 10%\nat 0s duplicate 20%\nat 0s reorder 10% by 20s";
    for words in ["-- large=0.5", "-- gap=0.05"] {
        let counts = simulate(faults, words);
        assert_eq!(counts.again, 0, "{words}");
        assert!((100..counts.ran as u64).contains(&counts.acknowledgements), "{words}");
    }
}
