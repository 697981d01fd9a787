//! Tests the setting `attack`, whose hooks drop, delay and rewrite a layer's traffic.

use super::{mean, samples, says, splay};
use crate::support::Workspace;
use crate::support::testbed::inside;

/// Node 1 attacks with the hooks. Both nodes send a datagram and a message on a link, and make a call. Node 2 prints what it gets.
fn seen_by_honest_node(hooks: &str) -> Vec<String> {
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
         local messages = require 'splay.messages'
         local attack = job.position == 1 and {{ {hooks} }}
         local self = require('splay.layer').new('probe', {{ attack = attack }})
         local rpc, links, other = self:rpc(2), self:links(), messages.nodes(1)[1]
         local function note(what, value)
           if job.position == 2 then print(('%s %s at %d'):format(what, tostring(value), misc.time() - job.started)) end
         end
         function self.on.ask(from, list) self.multicast({{ from }}, 'told', list) assert(list[1] == 1) end
         function self.on.told(_, list) note('told', list[1]) end
         function self.on.linked(_, number) note('linked', number) end
         function rpc.serve.double(number) note('called', number) return 2 * number end
         rpc.serve.size = 7
         events.run(function()
           self.send(other, 'ask', {{ 1 }})
           links.send(other, 'linked', 2)
           events.thread(function() note('size', (rpc.call(other, 'size'))) end)
           events.thread(function() note('ping', rpc.ping(other) ~= nil) end)
           note('double', (rpc.call(other, {{ 'double', 3 }})))
         end)"
    ));
    let outcome = splay(&workspace, "sim app.lua -n 2 --for 9s --latency 10ms").ended(0);
    assert!(!outcome.err.contains("died"), "{outcome:#?}");
    let mut lines = Vec::from_iter(outcome.lines().into_iter().map(str::to_owned));
    lines.sort();
    lines
}

#[test]
fn hooks_drop_delay_and_rewrite() {
    const HONEST: [&str; 6] =
        ["called 3 at 0", "double 6 at 0", "linked 2 at 0", "ping true at 0", "size 7 at 0", "told 1 at 0"];
    let changes = [
        ("", &[][..]),
        ("send = { told = function(send, to, list) list[1] = 9 send(to, list) end }", &[(5, "told 9 at 0")]),
        (
            "send = { linked = function(send, to) messages.after(3, function() send(to, 4) end) end }",
            &[(2, "linked 4 at 3")],
        ),
        ("send = { double = function(send, to, number) send(to, number + 1) end }", &[(0, "called 4 at 0")]),
        ("send = { ['*'] = function() end }", &[(0, ""), (2, ""), (5, "")]),
        ("receive = { ask = function(honest, ...) events.sleep(1) honest(...) end }", &[(5, "told 1 at 1")]),
        (
            "receive = { double = function(honest, number) return honest(number) + 1 end }",
            &[(1, "double 7 at 0")],
        ),
        (
            "receive = { size = function(honest) events.sleep(1) return -honest() end }",
            &[(4, "size -7 at 1")],
        ),
        (
            "receive = { ['*'] = function() end }",
            &[(1, "double nil at 2"), (3, "ping false at 2"), (4, "size nil at 2"), (5, "")],
        ),
    ];
    for (hooks, changed) in changes {
        let mut expected = HONEST.to_vec();
        changed.iter().for_each(|(index, line)| expected[*index] = line);
        expected.retain(|line| !line.is_empty());
        assert_eq!(seen_by_honest_node(hooks), expected, "{hooks}");
    }
}

/// Node 2 calls node 1, which either drops all calls or has crashed.
#[test]
fn a_dropped_call_looks_like_a_call_to_a_dead_node() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local layer, measure = require 'splay.layer', require 'splay.measure'
         local function drop(_, number) if number then measure('dropped', number) end end
         local attack = job.position == 1 and { receive = { ['*'] = drop } }
         local self = layer.new('probe', { attack = attack }, { timeout = 0 })
         local rpc, other = self:rpc(layer.timeouts(self.p)), require('splay.nodes').in_job(1)
         function rpc.serve.double(number) return 2 * number end
         local function note(ok, reason) print(ok, reason, misc.time() - job.started) end
         events.run(function()
           if attack then return end
           events.sleep(1)
           note(rpc.acall(other, { 'double', 1 }))
           note(rpc.call(other, { 'double', 2 }, 100))
           note(rpc.ping(other))
         end)",
    );
    workspace.write("crash", "at 0.5s crash {1}");
    for (network, timeout) in
        [("--latency 10ms", 0), ("--latency 10ms", 3), ("--latency 700ms --jitter 50ms", 0)]
    {
        let run = |faults| {
            let command =
                format!("sim app.lua -n 2 --for 200s --seed 1 {network}{faults} -- probe.timeout={timeout}");
            let lines = splay(&workspace, &command).ended(0).out;
            let summary = workspace.summary();
            let kinds = summary["messages"].as_object().expect("counts by kind").iter();
            (lines, Vec::from_iter(kinds.map(|(kind, counts)| format!("{kind} {}", counts["sent"]))))
        };
        let (dead, dropped) = (run(" --faults crash"), run(""));
        assert_eq!(dead.0.matches("timeout").count(), 3, "{dead:?}");
        assert_eq!(dropped, dead, "{network}, timeout {timeout}");
        // Retransmissions don't give a hook that drops at random another chance.
        assert_eq!(samples(&workspace, "dropped"), [1.0, 2.0]);
    }
}

/// The hooks see traffic in both directions, and the run has the same packets as without them.
#[test]
#[ignore = "full tier: slow"]
fn hooks_that_pass_everything_on_change_no_bundled_layer() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local measure, seen = require 'splay.measure', { send = 0, receive = 0 }
         local function hooks(direction)
           return { ['*'] = function(honest, ...) seen[direction] = seen[direction] + 1 return honest(...) end }
         end
         local attack = arg[2] == 'hooks' and { send = hooks 'send', receive = hooks 'receive' }
         local layer = require(arg[1]).start { attack = attack }
         if layer.broadcast then layer:watch('deliver', print) end
         events.run(function()
           events.sleep(12)
           if layer.broadcast then layer:broadcast(job.position) end
           if layer.lookup then print(layer:lookup(tostring(job.position))) end
           events.sleep(3)
           measure('send', seen.send) measure('receive', seen.receive)
         end)",
    );
    workspace.write("f", "at 6s crash {8}");
    for protocol in [
        "chord",
        "pastry",
        "kademlia",
        "cyclon",
        "peersampling",
        "hyparview",
        "rumor",
        "plumtree",
        "gossipsub",
        "scribe",
    ] {
        let run = |mode| {
            let command =
                format!("sim app.lua -n 8 --faults f --loss 2% --seed 1 --for 25s -- {protocol} {mode}");
            let outcome = splay(&workspace, &command).ended(0);
            (outcome.out, workspace.summary()["messages"].clone())
        };
        assert_eq!(run("honest"), run("hooks"), "{protocol}");
        for direction in ["send", "receive"] {
            assert!(mean(&samples(&workspace, direction)) > 0.0, "{protocol}, {direction}");
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn attacks_on_a_converged_ring_are_equal_on_all_engines() {
    let workspace = Workspace::with(include_str!("attacked_everywhere.lua"));
    let script = "lines() { splay \"$@\" app.lua --groups attackers=2,honest=2 --for 6s > $1; }
                  lines sim; lines run --workers 2 & lines submit --wait; wait";
    let outcome = inside(&workspace, 2, script).ended(0);
    for engine in ["sim", "run", "submit"] {
        let output = workspace.read(engine);
        let mut lines = Vec::from_iter(output.lines().filter_map(|line| Some(line.split_once("node ")?.1)));
        lines.sort_unstable();
        let expected = ["1: 4 1 true", "2: 1 101 timeout", "3: 2 102 timeout", "4: 3 4 true"];
        assert_eq!(lines, expected, "{engine}: {}", outcome.err);
    }
}

#[test]
fn a_wrong_attack_is_refused() {
    for (attack, text) in [
        ("{ receive = { find_nod = print } }", "kademlia has no message or call `find_nod`"),
        ("{ find_node = print }", "it has the tables `send` and `receive`, not `find_node`"),
        ("{ send = { store = true } }", "has a function for each kind"),
    ] {
        let workspace = Workspace::with(&format!(
            "require('kademlia').start {{ attack = {attack} }} require('splay.events').run()"
        ));
        says(&workspace, "sim app.lua -n 2 --for 1s", 1, text);
    }
}

/// A lookup that asks n nodes meets no attacker with the probability (honest share)^n. The lookups of one run share its attackers, so
/// the interval is over runs.
#[test]
#[ignore = "full tier: slow"]
fn chord_avoids_attackers_as_often_as_chance_has_it() {
    const SEEDS: u32 = 12;
    const STUDENTS_T: f64 = 2.201; // for 95% and 11 degrees of freedom
    let workspace = Workspace::with(include_str!("attacked_chord.lua"));
    let (mut shares, mut misses) = (Vec::new(), Vec::new());
    for seed in 1..=SEEDS {
        splay(&workspace, &format!("sim app.lua -n 300 --groups attackers=20% --for 9s --seed {seed}"))
            .ended(0);
        let [unmet, expected] = ["unmet", "expected"].map(|name| mean(&samples(&workspace, name)));
        shares.push(unmet);
        misses.push(unmet - expected);
    }
    let miss = mean(&misses);
    let variance = misses.iter().map(|other| (other - miss).powi(2)).sum::<f64>() / f64::from(SEEDS - 1);
    let interval = STUDENTS_T * (variance / f64::from(SEEDS)).sqrt();
    let text = format!("{:.3} ± {interval:.3} instead of {:.3}", mean(&shares), mean(&shares) - miss);
    println!("{text}");
    assert!(miss.abs() <= interval && interval < 0.05, "{text}");
}
