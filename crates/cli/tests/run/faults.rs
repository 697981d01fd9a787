//! Tests `splay run --faults`: faults between real sockets.

use crate::support::{Outcome, Workspace};

/// Each instance calls the next one every 50 ms and prints when calls begin to fail or to succeed.
const TALK: &str = r#"
require "splay.base"
local rpc = require "splay.rpc"
function ping() return true end
events.run(function()
  rpc.server(job.me)
  local peer = job.nodes[job.position % #job.nodes + 1]
  local was
  events.periodic(0.05, function()
    local ok = rpc.call(peer, {"ping"}, 0.2) == true
    if ok ~= was then print(ok and "heard" or "silence") end
    was = ok
  end)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn faults_strike_real_sockets_and_processes() {
    let workspace = Workspace::with(TALK);
    workspace.write(
        "trouble.txt",
        "from 1s to 2s partition {1} from rest\nat 3s crash {3} for 1s\nat 3.5s slow 1 by 2 times\n",
    );
    let outcome = workspace.run(3, &["--faults", "trouble.txt", "--for", "5s", "--workers", "2"]).ended(0);
    let messages: Vec<&str> =
        outcome.err.lines().filter_map(|line| line.split_once("s ")).map(|line| line.1).collect();
    for fault in
        ["partition {1} from {2..3}", "over: partition {1} from {2..3}", "crash {3}", "over: crash {3}"]
    {
        assert_eq!(messages.iter().filter(|line| **line == fault).count(), 1, "{fault}: {outcome:#?}");
    }
    // A busy machine may cause a few more changes.
    for instance in [1, 2, 3] {
        let log = workspace.result(&format!("instances/{instance}.log"));
        let mut words = log.lines().map(|line| line.rsplit(' ').next().unwrap_or_default());
        for word in ["heard", "silence", "heard"] {
            assert!(words.any(|found| found == word), "{instance} lacks `{word}`: {log}");
        }
    }
    let events = workspace.result("events.jsonl");
    assert_eq!(events.matches(r#""event":"started","instance":3"#).count(), 2, "{events}");
}

#[test]
fn faults_of_simulations_are_rejected() {
    let workspace = Workspace::with(TALK);
    for (script, expected) in [
        (
            "at 1s pause 1\nat 1s crash {1} silently\n",
            "trouble.txt:2:7: crash: only `splay sim` can do this silently",
        ),
        (
            "at 1s full disk of {1}\n",
            "trouble.txt:1:7: full disk: in a real run, instances only have separate files",
        ),
        ("at 1s bandwidth 1Mbps\n", "trouble.txt:1:7: bandwidth: only `splay sim`"),
        ("at 1s pause {9}\n", "trouble.txt:1:7: there is no node 9: the run has 2"),
    ] {
        workspace.write("trouble.txt", script);
        let words = ["run", "app.lua", "-n", "2", "--faults", "trouble.txt"];
        let outcome = Outcome::of(workspace.splay(&words)).ended(4);
        assert!(outcome.err.contains(expected), "{outcome:#?}");
    }
}

#[test]
fn simulations_refuse_a_script_from_a_pipe() {
    let workspace = Workspace::with("");
    for (option, file) in [("--faults", "/dev/stdin"), ("--churn", "/dev/stdin"), ("--faults", "-")] {
        let mut splay = workspace.splay(&["sim", "app.lua", "-n", "2", option, file]);
        splay.write_stdin("at 0.5s crash {2}\n");
        let outcome = Outcome::of(splay).ended(2);
        assert!(outcome.err.contains("needs a regular file, not a pipe"), "{outcome:?}");
    }
}

#[test]
fn churn_in_a_file_of_faults_finds_the_nodes_of_the_size() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(2) end)");
    workspace.write("leaving", "at 1s leave 30%");
    workspace.write("joining", "at 0s join 5");
    for (arguments, status, advises) in [
        (["-n", "10", "--faults", "leaving"], 0, false),
        (["-n", "10", "--faults", "joining"], 2, true),
        (["-n", "1", "--faults", "joining"], 0, false),
        (["-n", "10", "--churn", "leaving"], 0, false),
    ] {
        let outcome =
            Outcome::of(workspace.splay(&[&["sim", "app.lua"], &arguments[..]].concat())).ended(status);
        assert_eq!(outcome.err.contains("pass the script with --churn"), advises, "{outcome:#?}");
    }
}
