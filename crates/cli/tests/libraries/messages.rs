//! Tests `splay.messages` between instances, the tools that know its kinds, and large simulations.

use assert_cmd::Command;

use serde_json::json;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

/// Each instance sends 3 `push` to the next one, which answers them with `pull`, and one `note` over a link.
const RING: &str = r#"require "splay.base"
local messages = require "splay.messages"
local on, links, all = messages.on, messages.reliable(), messages.nodes()
function on.push(from, number) messages.send(from, "pull", number, { [from] = true }) end
function on.pull(_, _, set) assert(set[messages.me()]) end
function on.note(from) print(from.position) end
events.run(function()
  events.sleep(1)
  local next = all[job.position % #all + 1]
  for number = 1, 3 do messages.send(next, "push", number) end
  links.send(next, "note")
  events.sleep(1)
  links.broken = function() end
  events.sleep(0.5)
  events.exit()
end)
"#;

fn simulate(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat()))
}

#[test]
#[ignore = "full tier: runs in real time"]
fn local_engines_count_the_same_messages() {
    let workspace = Workspace::with(RING);
    // An array, a string of four letters and a small number take 7 bytes; a map of one node to true takes 11 more.
    let expected = json!({
        "note": { "sent": 3, "received": 3, "bytes": 3 * 6, "dropped": 0 },
        "pull": { "sent": 9, "received": 9, "bytes": 9 * 18, "dropped": 0 },
        "push": { "sent": 9, "received": 9, "bytes": 9 * 7, "dropped": 0 },
    });
    for (is_simulated, words) in
        [(true, &[][..]), (true, &["--sandbox"]), (false, &[]), (false, &["--sandbox"])]
    {
        let outcome = if is_simulated {
            simulate(&workspace, &[&["-n", "3"], words].concat())
        } else {
            workspace.run(3, words)
        };
        let outcome = outcome.ended(0);
        let mut senders = outcome.lines();
        senders.sort_unstable();
        assert_eq!(senders, ["1", "2", "3"], "{words:?}");
        assert_eq!(workspace.summary()["messages"], expected, "{words:?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn messages_pass_between_the_splayds_of_a_testbed() {
    let outcome = inside(&Workspace::with(RING), 2, "splay submit app.lua -n 3 --wait").ended(0);
    let mut senders = outcome.lines();
    senders.sort_unstable();
    assert_eq!(senders, ["1", "2", "3"], "{outcome:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_sums_the_messages_of_a_job() {
    let script =
        "id=$(splay submit app.lua -n 3 --detach); splay logs --follow $id >&2; splay job $id --json";
    let outcome = inside(&Workspace::with(RING), 2, script).ended(0);
    let job: serde_json::Value = serde_json::from_str(&outcome.out).unwrap();
    let counts = &job["messages"];
    assert_eq!(
        [&counts["push"]["sent"], &counts["push"]["received"], &counts["pull"]["received"]],
        [9, 9, 9],
        "{job}"
    );
}

#[test]
fn messages_that_a_link_cannot_write_at_the_end_count_as_dropped() {
    let workspace = Workspace::with(RING);
    workspace.write("faults", "at 0s partition {1}\n");
    simulate(&workspace, &["-n", "3", "--faults", "faults"]).ended(0);
    assert_eq!(
        workspace.summary()["messages"]["note"],
        json!({ "sent": 1, "received": 1, "bytes": 6, "dropped": 2 })
    );
}

#[test]
fn a_fault_strikes_one_kind() {
    let workspace = Workspace::with(RING);
    workspace.write(
        "faults",
        "at 0s drop from {1} to all only pull\nat 0s loss 100% only psuh\nat 0s loss 100% only note\n",
    );
    for is_simulated in [true, false] {
        let words = ["--faults", "faults"];
        let outcome = if is_simulated {
            simulate(&workspace, &[&["-n", "3"], &words[..]].concat())
        } else {
            workspace.run(3, &words)
        };
        let outcome = outcome.ended(16);
        let counts = &workspace.summary()["messages"];
        assert_eq!(
            [&counts["push"]["received"], &counts["pull"]["sent"], &counts["pull"]["received"]],
            [9, 9, 6]
        );
        assert!(outcome.err.contains("`note`, but 3 of its messages took reliable links"), "{}", outcome.err);
        assert!(
            outcome.err.contains("`psuh`, but no instance sent such a message; did you mean `push`?"),
            "{}",
            outcome.err
        );
    }
}

#[test]
fn a_message_without_a_handler_is_reported() {
    let workspace = Workspace::with(&RING.replace("on.pull", "on.other"));
    let outcome = simulate(&workspace, &["-n", "3"]).ended(0);
    assert_eq!(outcome.err.matches("dropped a message pull from 10.0.0.").count(), 1, "{}", outcome.err);
    assert!(outcome.err.contains("had no handler: 9 pull"), "{}", outcome.err);
}

#[test]
fn calls_count_apart_from_their_retransmissions() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local urpc = require "splay.urpc"
        function echo() end
        events.run(function()
          urpc.server(job.me)
          events.sleep(1)
          if job.position == 1 then assert(urpc.acall(job.nodes[2], "echo", 30)) end
        end)"#,
    );
    workspace.write("faults", "from 0s to 1.1s drop from {1} to {2}\n");
    simulate(&workspace, &["-n", "2", "--for", "60s", "--faults", "faults"]).ended(0);
    let counts = &workspace.summary()["messages"];
    let sent = ["call", "reply", "retransmission"].map(|kind| &counts[format!("urpc.{kind}")]["sent"]);
    assert_eq!(sent, [1, 1, 1], "{counts}");
    assert!(counts["urpc.acknowledgement"].is_null(), "{counts}");
}

#[test]
fn a_reply_after_the_timeout_counts_as_received() {
    for library in ["urpc", "rpcq"] {
        let workspace = Workspace::with(&format!(
            r#"require "splay.base"
            local rpc = require "splay.{library}"
            function echo() end
            events.run(function()
              rpc.server(job.me)
              if job.position == 2 then return end
              rpc.call(job.nodes[2], "echo", 1)
              for _ = 1, 10 do assert(not rpc.acall(job.nodes[2], "echo", 0.03)) end
            end)"#
        ));
        simulate(&workspace, &["-n", "2", "--for", "5s", "--latency", "20ms"]).ended(0);
        let counts = &workspace.summary()["messages"];
        let (replies, repeated) =
            (&counts[format!("{library}.reply")], &counts[format!("{library}.retransmission")]);
        assert_eq!([&replies["sent"], &replies["received"]], [11, 11], "{counts}");
        assert_eq!(repeated["sent"], repeated["received"], "{counts}");
    }
}

#[test]
fn recordings_pages_and_traces_name_the_kinds() {
    let workspace = Workspace::with(RING);
    simulate(&workspace, &["-n", "2", "--record", "ring.rec", "--trace", "ring.trace", "--page"]).ended(0);
    let listed = Outcome::of(workspace.splay(&["replay", "ring.rec", "--list"])).ended(0);
    assert!(listed.out.contains("pull(3, {[10.0.0.1:20000] = true})"), "{}", listed.out);
    let trace = std::fs::read(workspace.path().join("ring.trace")).unwrap();
    assert!(trace.windows(4).filter(|name| name == b"push").count() >= 12);
}

#[test]
fn experiments_have_figures_for_each_kind() {
    let workspace = Workspace::with(RING);
    let file = "app = 'app.lua'\nseeds = '1'\ninstances = 3\nloss = ['0%', '100%']\nfor = '3s'\n";
    workspace.write("kinds.toml", file);
    Outcome::of(workspace.splay(&["experiment", "run", "kinds.toml"])).ended(0);
    let table = workspace.read("runs/experiments/kinds/runs.csv");
    let mut rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let column = rows.next().unwrap().iter().position(|name| *name == "messages:pull").expect(&table);
    assert_eq!(rows.map(|row| row[column]).collect::<Vec<_>>(), ["3", "0"]);
}

#[test]
fn global_checks_see_node_values() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local check, first = require "splay.check", require("splay.messages").nodes()[1]
        check.expose(function() return { vote = first, seen = { [first] = true } } end)
        check.global("different votes", function(all) return #all < 2 or all[1].state.vote ~= all[2].state.vote end)
        events.run(function() events.sleep(2) end)"#,
    );
    let outcome = simulate(&workspace, &["-n", "2", "--record", "votes.rec"]).ended(1);
    assert!(outcome.err.contains("different votes"), "{}", outcome.err);
    let shown = Outcome::of(workspace.splay(&["replay", "votes.rec", "--until", "1ns", "-e", ":exposed"]));
    assert!(shown.out.contains("seen = {[10.0.0.1:20000] = true}"), "{shown:?}");
}

#[test]
fn silent_instances_have_no_log() {
    let workspace = Workspace::with(
        "if job.position == 7 then print 'here' end\nif job.position == 9 then os.exit(3) end",
    );
    simulate(&workspace, &["-n", "100"]).ended(1);
    assert_eq!(std::fs::read_dir(workspace.folder_of_results().join("instances")).unwrap().count(), 2);
    assert!(workspace.result("instances/7.log").contains("here"));
    assert!(workspace.result("instances/9.log").contains("exited with status 3"));
}

#[test]
fn the_graph_of_a_run_needs_no_complete_node_list() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local messages = require "splay.messages"
        local next = messages.node { ip = "10.0.0." .. job.position % 100 + 1, port = job.me.port }
        view = { links = function() return { next } end }
        events.run(function()
          events.sleep(1)
          if job.position == 1 then assert(require("splay.graph").record()) end
          events.sleep(1)
        end)"#,
    );
    simulate(&workspace, &["-n", "100", "--list-type", "head", "--list-size", "1"]).ended(0);
    let samples = workspace.result("samples.csv");
    assert!(
        samples.contains(",diameter,50") && samples.matches(",indegree,1.0,").count() == 100,
        "no ring: {samples}"
    );
}

#[test]
#[ignore = "full tier: slow"]
fn too_little_memory_is_an_error_at_the_start() {
    let workspace = Workspace::with(
        "require 'splay.base'\nkept = ('x'):rep(200000) .. job.position\nevents.run(function() events.sleep(1) print 'begun' end)",
    );
    for instances in ["16000000", "100000"] {
        let mut command = Command::new("bash");
        let line = r#"ulimit -v 12000000 && exec "$0" sim app.lua --list-type head --list-size 1 -n "$1""#;
        command.args(["-c", line, env!("CARGO_BIN_EXE_splay"), instances]).current_dir(workspace.path());
        let outcome = Outcome::of(command).ended(5);
        assert!(outcome.err.contains(&format!("{instances} instances need about")), "{}", outcome.err);
        assert_eq!(outcome.out, "");
    }
}

#[test]
fn a_closed_link_to_a_vanished_node_does_not_hold_up_the_next() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local links = require("splay.messages").reliable()
        function links.broken(_, reason) print(reason) end
        function links.on.step(_, number) print(number) end
        events.run(function()
          if job.position == 1 then return end
          events.sleep(2)
          links.send(job.first, "step", 1)
          links.close(job.first)
          events.sleep(10)
          links.send(job.first, "step", 2)
        end)"#,
    );
    workspace.write("faults", "from 1s to 5s pause {1}\nat 4s restart {1} silently\n");
    assert_eq!(simulate(&workspace, &["-n", "2", "--faults", "faults"]).ended(0).lines(), ["timeout", "2"]);
}

/// With this many instances, the simulator uses calendars and prefetches. Neither may change a run.
#[test]
#[ignore = "full tier: slow"]
fn recordings_of_2000_nodes_stay_as_they_are() {
    let recordings = [
        ("avg", "399d5c0d91aeb153"),
        ("avg --loss 5% --jitter 5ms", "1ac88d5e7ea738e7"),
        ("cyclon --topology regions", "54eb9d6f645a046b"),
        ("avg --churn churn", "78c008f2194da310"),
        ("avg_msg", "df5210630d7e9530"),
        ("cyclon_msg --loss 5% --jitter 5ms", "ccebf10a57c49f78"),
        ("cyclon_map --topology regions", "eb68cedb1cb097e3"),
        ("avg_msg --churn churn", "7cc985ac88abb54b"),
    ];
    let workspace = Workspace::new();
    workspace.write("churn", "from 1s to 3s const churn 20%\n");
    for (line, expected) in recordings {
        let (name, options) = line.split_once(' ').unwrap_or((line, ""));
        let program = format!("{}/../../scripts/bench/lua/gossip/{name}.lua", env!("CARGO_MANIFEST_DIR"));
        let words =
            "-n 2000 --list-type random --list-size 20 --for 3s".split(' ').chain(options.split_whitespace());
        let outcome =
            Outcome::of(workspace.splay(&["sim", &program].into_iter().chain(words).collect::<Vec<_>>()));
        assert!(outcome.err.contains(&format!("recording {expected}")), "{line}: {}", outcome.err);
    }
}

#[test]
fn the_module_json_writes_node_values() {
    let workspace = Workspace::with(
        r#"
        local json, me = require "json", require("splay.messages").me()
        local copy = json.decode(json.encode { leader = me, list = { me } })
        assert(copy.leader.port == job.me.port and copy.list[1].ip == job.me.ip)"#,
    );
    Outcome::of(workspace.splay(&["sim", "app.lua"])).ended(0);
}
