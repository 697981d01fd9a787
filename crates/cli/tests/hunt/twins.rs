//! Tests twins: what the other nodes see of them, and what checks leave out.

use crate::support::{Outcome, Workspace, without_prefix};

fn simulate(source: &str, faults: &str, status: i32) -> Outcome {
    let workspace = Workspace::with(source);
    workspace.write("faults", faults);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "3", "--for", "5s", "--faults", "faults"]))
        .ended(status)
}

fn sorted_lines(outcome: &Outcome) -> Vec<(u32, &str)> {
    let mut lines: Vec<_> = outcome.out.lines().map(without_prefix).collect();
    lines.sort_unstable();
    lines
}

#[test]
fn both_twins_hear_and_speak_as_their_node() {
    let source = r#"
        require "splay.base"
        local messages, signatures = require "splay.messages", require "splay.signatures"
        function messages.on.hello(sender, signature)
          print(("%d of %d hears %d"):format(job.position, job.total, sender.position))
          assert(signatures.verify(sender, "hello", signature))
        end
        events.run(function()
          events.sleep(1)
          if job.position == 3 then return end
          for position = 1, 2 do messages.send(job.nodes[position], "hello", signatures.sign("hello")) end
        end)"#;
    let (own, other) = ("1 of 3 hears 1", "1 of 3 hears 2");
    let by_two = [(2, "2 of 3 hears 1"), (2, "2 of 3 hears 1"), (2, "2 of 3 hears 2")];
    let expected = [&[(1, own), (1, other)][..], &by_two, &[(4, own), (4, other)]].concat();
    assert_eq!(sorted_lines(&simulate(source, "at 0s twin {1}", 0)), expected);
}

#[test]
fn a_call_reaches_the_twin_on_its_side() {
    for module in ["rpc", "urpc", "rpcq"] {
        let source = format!(
            r#"require "splay.base"
            local rpc = require "splay.{module}"
            function visit(position) print("from " .. position) end
            events.run(function()
              assert(rpc.server(job.me))
              events.sleep(1)
              if job.position > 1 then assert(rpc.a_call(job.nodes[1], {{ "visit", job.position }})) end
            end)"#
        );
        for (side, expected) in [(2, [(1, "from 2"), (4, "from 3")]), (3, [(1, "from 3"), (4, "from 2")])] {
            let faults = format!("at 0s twin {{1}}\nat 0s partition {{1, {side}}}");
            assert_eq!(sorted_lines(&simulate(&source, &faults, 0)), expected, "{module}");
        }
    }
}

#[test]
fn checks_leave_out_a_twinned_node() {
    let source = r#"
        require "splay.base"
        local check = require "splay.check"
        check.expose(function() return { lies = job.position == 1 } end)
        check.always("no own lie", function() return job.position ~= 1 end)
        check.global("no lie", function(nodes)
          for _, node in ipairs(nodes) do
            if node.state and node.state.lies then return false end
          end
          return true
        end)
        events.run(function() events.sleep(3) end)"#;
    simulate(source, "at 0s twin {1}", 0);
    let outcome = simulate(source, "at 0s twin {2}", 1);
    assert!(outcome.err.contains("no own lie") && outcome.err.contains("no lie"), "{outcome:?}");
}

#[test]
fn wrong_twins_are_refused() {
    for (faults, message) in [
        ("at 1s twin {1}", "a twin lasts for the whole run"),
        ("at 0s twin 1", "needs numbers"),
        ("at 0s twin {4}", "there is no node 4: the run has 3"),
        ("at 0s twin {1}\nat 0s twin {1, 2}", "node 1 already has a twin"),
        ("at 0s twin {1}\nat 1s pause {5}", "there is no node 5"),
    ] {
        let outcome = simulate("print(1)", faults, 4);
        assert!(outcome.err.contains(message), "{outcome:?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_keeps_only_the_twin_that_it_needs_and_none_that_is_spared() {
    let workspace = Workspace::with(include_str!("../../../../docs/code/byzantine/broadcast.lua"));
    let hunt = |more: &[&str]| {
        Outcome::of(
            workspace
                .splay(&[&["hunt", "app.lua", "-n", "5", "--for", "10s", "--twins", "2"], more].concat()),
        )
    };
    let found = hunt(&[]).ended(1);
    let twins: Vec<&str> = found.out.lines().filter(|rule| rule.contains("twin")).collect();
    assert_eq!(twins, ["at 0s twin {1}"], "{found:?}");
    assert!(found.err.contains("twin {1} as {6}") && !found.err.contains("not be reproduced"), "{found:?}");
    // The waits for signatures belong to the message.
    let delivery = |line: &&str| line.contains("<64 bytes>") && line.contains("delivered = ");
    assert_eq!(found.err.lines().filter(delivery).count(), 2, "{found:?}");
    let picture = workspace.read("runs/app/latest/found.svg");
    assert!(picture.contains("twin of 1"), "{picture}");
    // Without its faults, a longer repetition passes: it asks for no verdict.
    let after = found.err.split_whitespace().skip_while(|word| *word != "--judge-after").nth(1).unwrap();
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n5", "--for=20s", "--judge-after", after])).ended(0);
    hunt(&["--spare", "1", "--count", "60"]).ended(0);
}

/// Node 3 votes after the order of node 2, and so completes the quorum of node 1.
#[test]
fn a_quorum_has_its_line_after_the_causes_of_its_votes() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local check, messages = require "splay.check", require "splay.messages"
        local nodes, votes, is_decided = messages.nodes(), {}, false
        function messages.on.order() messages.send(nodes[1], "vote", 700) end
        function messages.on.vote(from)
          votes[from.position] = true
          is_decided = misc.size(votes) == 2
        end
        check.always("undecided", function() return not is_decided end)
        events.run(function()
          events.sleep(1)
          if job.position ~= 2 then return end
          messages.send(nodes[1], "vote", 700)
          events.sleep(0.1)
          messages.send(nodes[3], "order")
        end)"#,
    );
    let found =
        Outcome::of(workspace.splay(&["hunt", "app.lua", "--groups=all=3", "--latency=20ms"])).ended(1);
    let (order, quorum) = (
        found.err.find("2 > 3  order"),
        found.err.find("1.140000 s  2, 3 > 1  vote(700), the first at 1.020 s"),
    );
    assert!(order.is_some() && order < quorum, "{}", found.err);
}
