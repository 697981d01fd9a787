//! Disables parts of a correct program, and checks that no kind of check then reports a plain "held". Set
//! `SPLAY_EVIDENCE_SEED=N` to try other sizes, victims and times.
#![expect(clippy::print_stdout, reason = "a failed test shows the commands that it ran")]

use serde_json::{Value, json};
use splay_model::seed::SplitMix64;

use crate::support::{Outcome, Workspace, splay};

const KINDS: [&str; 8] = ["always", "eventually", "global", "goal", "converges", "set", "counter", "history"];
const STORE: &str = include_str!("vacuity/store.lua");
const HEAD: &str = "require 'splay.base' local check = require 'splay.check'\n";

fn seeds(count: u64) -> std::ops::Range<u64> {
    let first = std::env::var("SPLAY_EVIDENCE_SEED").map_or(1, |seed| seed.parse().unwrap());
    first..first + count
}

/// Simulates the store, and returns its check. The test's output has the command that repeats the run.
fn simulate(seed: u64, nodes: u32, faults: &str, arguments: &str) -> (Value, Outcome) {
    let workspace = Workspace::with(STORE);
    let faults = (!faults.is_empty()).then(|| format!("--faults={faults}"));
    let options = format!("-n{nodes} --seed={seed} --for=20s --latency=10ms -- {arguments}");
    println!(
        "splay sim store.lua {} {options}",
        faults.as_ref().map_or(String::new(), |word| format!("'{word}'"))
    );
    let mut command = workspace.splay(&["sim", "app.lua"]);
    command.args(faults).args(options.split(' '));
    let outcome = Outcome::of(command);
    let check = workspace.summary()["checks"][0].clone();
    assert_eq!(
        check["gap"].is_string(),
        outcome.err.contains("held, but") || outcome.err.contains("not checked"),
        "{outcome:#?}"
    );
    (check, outcome)
}

/// The check's gap, or else its state.
fn verdict(check: &Value) -> &str {
    check["gap"].as_str().or(check["state"].as_str()).unwrap()
}

fn for_each_kind(test: impl Fn(&str, u64, u32, &mut SplitMix64)) {
    for seed in seeds(2) {
        let mut random = SplitMix64::new(seed);
        for kind in KINDS {
            test(kind, seed, 5 + random.below(5), &mut random);
        }
    }
}

#[test]
fn the_evidence_of_a_correct_program_matches_its_own_log() {
    for_each_kind(|kind, seed, nodes, _| {
        let (check, outcome) = simulate(seed, nodes, "", &format!("kind={kind}"));
        let count = |text: &str| outcome.lines().iter().filter(|line| **line == text).count();
        let all = format!("on {nodes} of {nodes}");
        let evidence = match kind {
            "always" => format!("{all} nodes, until 20 s)"),
            "eventually" => format!("{all} nodes)"),
            "history" => format!(
                "{} reads and {} writes succeeded, {all} nodes, until ",
                count("read"),
                count("wrote")
            ),
            "set" | "counter" => {
                format!("{} acknowledged updates, {all} live nodes, until 20 s)", count("wrote"))
            }
            _ => format!("{all} live nodes, until 20 s)"),
        };
        assert_eq!(verdict(&check), "held");
        assert!(
            outcome.err.contains(&format!("checks held: `it` ({evidence}")),
            "{evidence}\n{}",
            outcome.err
        );
    });
}

#[test]
fn reads_that_never_answer_are_noticed() {
    for_each_kind(|kind, seed, nodes, _| {
        let expected = match kind {
            "always" => "unanswered",
            "eventually" => "violated",
            "history" => "no_read",
            "set" | "counter" => "no_success",
            _ => "constant_states",
        };
        assert_eq!(verdict(&simulate(seed, nodes, "", &format!("kind={kind} reads=false")).0), expected);
    });
}

#[test]
fn nodes_that_never_join_are_noticed() {
    for_each_kind(|kind, seed, nodes, random| {
        let members = 2 + random.below((nodes - 3) / 2);
        let (check, outcome) = simulate(seed, nodes, "", &format!("kind={kind} members={members}"));
        assert_eq!(verdict(&check), "few_nodes");
        assert!(outcome.err.contains(&format!("on {members} of {nodes} ")), "{}", outcome.err);
    });
}

#[test]
fn the_death_of_the_declaring_node_is_noticed() {
    for_each_kind(|kind, seed, nodes, random| {
        let victim = 2 + random.below(nodes - 1);
        let at = if kind == "eventually" { 0.25 } else { f64::from(11 + random.below(8)) + 0.5 };
        let crash = format!("at {at}s crash node {victim}");
        let (check, _) = simulate(seed, nodes, &crash, &format!("kind={kind} declarer={victim}"));
        let (verdict, until) = (verdict(&check), check["evidence"]["until_seconds"].as_f64());
        match kind {
            "eventually" => assert_eq!(check["state"], "never_exercised"),
            "history" => {
                assert!(verdict == "stopped_early" && (at - 1.1..=at).contains(&until.unwrap()), "{check}")
            }
            // These conditions outlive their node, and keep comparing the others.
            "converges" | "set" | "counter" => {
                assert_eq!(
                    (verdict, until, &check["evidence"]["nodes"]),
                    ("held", Some(20.0), &json!(nodes - 1))
                );
            }
            _ => assert_eq!((verdict, until), ("stopped_early", Some(at))),
        }
    });
}

#[test]
fn a_goal_that_is_reached_once_never_holds_in_a_disabled_program() {
    for seed in seeds(1) {
        let nodes = 5 + SplitMix64::new(seed).below(5);
        for kind in ["reachable", "verdict"] {
            for (faults, part, holds) in [
                ("", "declarer=2", true),
                ("at 1s crash node 2", "declarer=2", false),
                ("", "reads=false", false),
                ("", "members=2", false),
            ] {
                let (check, _) = simulate(seed, nodes, faults, &format!("kind={kind} {part}"));
                assert_eq!(check["state"] == "held", holds, "{check}");
                let counted = if kind == "verdict" { "live_nodes" } else { "started_nodes" };
                assert_eq!(check["evidence"][counted] == nodes, holds, "{check}");
            }
        }
    }
}

#[test]
fn a_single_client_of_busy_nodes_gets_no_warning() {
    for kind in ["always", "eventually", "history", "reachable", "verdict"] {
        assert_eq!(verdict(&simulate(1, 5, "", &format!("kind={kind} declarer=2")).0), "held");
    }
}

#[test]
fn a_goal_that_a_few_nodes_reach_alone_gets_a_warning() {
    for kind in ["reachable", "verdict"] {
        assert_eq!(verdict(&simulate(1, 5, "", &format!("kind={kind} declarer=2 members=2")).0), "few_nodes");
    }
}

#[test]
fn each_transport_tells_unanswered_calls_from_slow_and_late_ones() {
    for transport in ["rpc", "urpc", "rpcq"] {
        for (start, delay, timeout, expected) in [
            (1.0, 99, 60.0, "unanswered"),
            (8.5, 99, 0.1, "unanswered"),
            (1.0, 5, 60.0, "held"),
            (8.5, 1, 60.0, "held"),
        ] {
            let workspace = Workspace::with(&format!(
                "{HEAD} local rpc = require 'splay.{transport}'
                check.always('it', function() return true end)
                function get() events.sleep({delay}) end
                events.run(function()
                  rpc.server(job.me) events.sleep({start}) rpc.call(job.nodes[1], {{ 'get' }}, {timeout})
                end)"
            ));
            splay(&workspace, "sim app.lua -n2 --for=9s").ended(0);
            assert_eq!(verdict(&workspace.summary()["checks"][0]), expected, "{transport} {start} {delay}");
        }
    }
}

#[test]
fn an_answer_counts_even_if_its_caller_is_killed_as_it_arrives() {
    for (transport, arrival) in [("rpc", 1.08), ("urpc", 1.04), ("rpcq", 1.08)] {
        let workspace = Workspace::with(&format!(
            "{HEAD} local rpc = require 'splay.{transport}'
            check.always('it', function() return true end)
            function get() events.sleep(1) end
            events.run(function()
              rpc.server(job.me)
              if job.position == 2 and misc.time() == job.started then rpc.call(job.nodes[1], 'get') end
            end)"
        ));
        workspace.write("faults", &format!("at {arrival}s restart {{2}} before step 1"));
        splay(&workspace, "sim app.lua -n2 --for=9s --latency=20ms --faults=faults").ended(0);
        assert_eq!(verdict(&workspace.summary()["checks"][0]), "held", "{transport}");
    }
}

#[test]
fn an_exploration_shows_the_evidence_of_its_fullest_run() {
    let workspace = Workspace::with(&format!(
        "{HEAD} local messages, h = require 'splay.messages', check.history('it', 'register')
        function messages.on.put(from) h:invoke('write', from.position):ok() h:invoke('read'):ok(from.position) end
        events.run(function() if job.position > 1 then messages.broadcast(job.nodes, 'put') end end)"
    ));
    let err = splay(&workspace, "explore app.lua -n2").ended(0).err;
    assert!(err.contains("`it` (2 reads and 2 writes succeeded, on 2 of 2 nodes)"), "{err}");
}

#[test]
fn a_condition_only_misses_the_time_in_which_its_node_is_down() {
    for (faults, expected) in
        [("at 5s restart node 2", "held"), ("from 5s to 7s crash node 2", "stopped_early")]
    {
        assert_eq!(verdict(&simulate(1, 3, faults, "kind=global declarer=2").0), expected);
    }
}

#[test]
fn a_hunt_adds_up_the_evidence_and_keeps_the_gaps() {
    let hunt = |arguments: &str, status| {
        let line = format!("hunt app.lua -n6 --count=4 -j1 --for=30s --kinds=clock -- {arguments}");
        splay(&Workspace::with(STORE), &line).ended(status).err
    };
    assert!(hunt("kind=history", 0).contains("checks held: `it` (4 runs: "));
    assert!(hunt("kind=history reads=false", 5).contains("no read succeeded"));
    let few = hunt("kind=converges members=2", 0);
    assert!(few.contains("held, but most of the live nodes") && few.contains("(4 runs: "), "{few}");
}

#[test]
fn each_model_knows_its_reads_and_writes() {
    for (model, operations, expected, reads, writes) in [
        ("register", "h:invoke('cas', nil, 1):ok(true) h:invoke('cas', 2, 3):ok(false)", "held", 2, 1),
        ("register", "h:invoke('cas', nil, 1):ok(true) h:invoke('read'):fail()", "some_operations", 1, 1),
        ("map", "h:invoke('cas', 1, nil, 1):ok(true) h:invoke('cas', 2, nil, 1):ok(true)", "held", 2, 2),
        (
            "register",
            "h:invoke('write', 1):ok() h:invoke('read'):ok(1) h:invoke('cas', 1, 2)",
            "some_operations",
            1,
            1,
        ),
        ("map", "h:invoke('put', 1, 1):ok() h:invoke('get', 2):ok(nil)", "no_read_of_write", 1, 1),
        ("set", "h:invoke('add', 1):ok() h:invoke('contains', 2):ok(false)", "no_read_of_write", 1, 1),
        ("set", "h:invoke('add', 1):ok() h:invoke('remove', 1):ok() h:invoke('read'):ok({})", "held", 1, 2),
        ("map", "h:invoke('get', 1):ok(nil)", "some_operations", 1, 0),
        ("map", "h:invoke('put', 1, 1):ok() h:invoke('delete', 1):ok()", "no_read", 0, 2),
        ("queue", "h:invoke('enqueue', 1):ok() h:invoke('dequeue'):ok(1)", "held", 1, 1),
        (
            "append",
            "h:invoke('txn', { 'append', 1, 1 }):ok() h:invoke('txn', { 'read', 1 })",
            "no_read",
            0,
            1,
        ),
        (
            "registers",
            "local r, w = { 'read', 1 }, { 'write', 1, 1 } h:invoke('txn', r, w):ok(r, w)",
            "no_read_of_write",
            1,
            1,
        ),
    ] {
        let workspace =
            Workspace::with(&format!("{HEAD} local h = check.history('h', '{model}') {operations}"));
        splay(&workspace, "sim app.lua").ended(0);
        let check = &workspace.summary()["checks"][0];
        let found = (verdict(check), &check["evidence"]["reads"], &check["evidence"]["writes"]);
        assert_eq!(found, (expected, &json!(reads), &json!(writes)), "{operations}");
    }
}

#[test]
fn one_server_is_enough_for_a_set_or_counter() {
    for (sort, right, wrong) in [("set", "{ 1 }", "{}"), ("counter", "3", "2")] {
        for (value, expected) in [(right, "held"), (wrong, "violated")] {
            let workspace = Workspace::with(&format!(
                "{HEAD} local it, value = check.{sort}('it', 2)
                if job.position == 1 then check.expose(function() return value end) else it:add(1):ok() end
                events.run(function() events.sleep(1) value = {value} events.sleep(9) end)"
            ));
            splay(&workspace, "sim app.lua -n4 --for=5s");
            assert_eq!(verdict(&workspace.summary()["checks"][0]), expected, "{sort}");
        }
    }
}

#[test]
fn a_node_that_cannot_restart_keeps_a_hunt_from_passing() {
    for start in ["recover() events.run(main)", "events.run(function() recover() main() end)"] {
        let workspace = Workspace::with(&format!(
            "{HEAD} local value = 0
            local function recover() assert(not io.open 'log', 'torn record') io.open('log', 'w'):close() end
            local function main() events.sleep(1) value = 1 events.sleep(99) end
            check.expose(function() return value end) check.converges('it', 3) {start}"
        ));
        let err = splay(&workspace, "hunt app.lua -n5 -j1 --sandbox --count=10 --kinds=restart").ended(1).err;
        assert!(err.contains("no instance fails") && err.contains("torn record"), "{err}");
        workspace.write("f", "at 5s restart node 2");
        let err = splay(&workspace, "sim app.lua -n3 --for=9s --sandbox --faults=f").ended(1).err;
        assert!(err.contains("`it` held, but node 2 failed after restarting"), "{err}");
    }
}

/// The first two nodes are replicas. After a restart, the nodes that `arg[1]` names call the function that `arg[2]` names.
fn replicas_and_clients(declaration: &str) -> Workspace {
    Workspace::with(&format!(
        "{HEAD} local value, is_replica = 0, job.position <= 2
        local mishaps = {{ fail = function() error 'torn record' end, hang = function() events.sleep(999) end }}
        events.run(function()
          if io.open 'log' and arg[1] == (is_replica and 'replicas' or 'clients') then mishaps[arg[2]]() end
          io.open('log', 'w'):close()
          if is_replica then check.expose(function() return value end) {declaration} end
          events.sleep(1) value = 1 events.sleep(999)
        end)"
    ))
}

#[test]
#[ignore = "full tier: slow"]
fn only_the_nodes_of_a_check_have_to_come_back() {
    let converges = "check.converges('it', 3)";
    let global = "check.global('it', function() return true end)";
    let always = "check.always('it', function() return true end)";
    for (declaration, arguments, status, text) in [
        (converges, "clients fail", 1, "no instance fails"),
        (converges, "clients hang", 0, "checks held"),
        (always, "replicas fail", 1, "no instance fails"),
        (converges, "replicas hang", 1, "hasn't exposed a state since it restarted"),
        (global, "replicas hang", 5, "in most runs with a restart, a node never exposed a state"),
    ] {
        let line = format!(
            "hunt app.lua --groups=all_nodes=4 -j1 --sandbox --count=8 --kinds=restart -- {arguments}"
        );
        let err = splay(&replicas_and_clients(declaration), &line).ended(status).err;
        assert!(err.contains(text), "{declaration} {arguments}: {err}");
    }
}

#[test]
fn a_hunt_reports_its_weakest_run() {
    let workspace = Workspace::with(STORE);
    let hunt = "hunt app.lua -n4 --latency=10ms -j1 --for=30s --kinds=partition --json --count";
    let report = |runs: u64| -> Value {
        serde_json::from_str(&splay(&workspace, &format!("{hunt} {runs} -- kind=history")).ended(0).out)
            .unwrap()
    };
    // A longer hunt begins with the runs of a shorter one, so the sums reveal each run's reads.
    let sums: Vec<u64> =
        (1..=5).map(|runs| report(runs)["checks"][0]["evidence"]["reads"].as_u64().unwrap()).collect();
    let reads = std::iter::once(sums[0]).chain(sums.windows(2).map(|pair| pair[1] - pair[0]));
    let (fewest, run) = reads.zip(1..).min().unwrap();
    let weakest = &report(5)["weakest"][0];
    assert_eq!((&weakest["run"], &weakest["evidence"]["reads"]), (&json!(run), &json!(fewest)));
}

#[test]
#[ignore = "full tier: slow"]
fn a_set_that_is_too_large_to_read_at_every_step_still_shows_lost_and_invented_elements() {
    for (mistake, expected) in
        [("", "held"), ("items[9000] = nil", "node 1 lacks 9000"), ("items.x = true", "node 1 has \"x\"")]
    {
        let workspace = Workspace::with(&format!(
            "{HEAD} local items, set = {{}}, check.set('it', 2)
            check.expose(function() return items end)
            events.run(function()
              for i = 1, 15000 do set:add(i * 1000):ok() items[i * 1000] = true events.sleep(0.01) end
              {mistake} events.sleep(5)
            end)"
        ));
        let err = splay(&workspace, "sim app.lua").err;
        assert!(err.contains("only reads them every few steps") && err.contains(expected), "{err}");
    }
}

#[test]
fn a_deadline_that_only_the_source_meets_keeps_a_hunt_from_passing() {
    let body = "check.eventually('it', function() return job.position == 1 end, 60) events.run(function() events.sleep(99) end)";
    let outcome =
        splay(&Workspace::with(&format!("{HEAD}{body}")), "hunt app.lua -n5 -j1 --count=10").ended(5);
    assert!(outcome.err.contains("most nodes never met `it`"), "{outcome:#?}");
}

#[test]
fn a_hunt_tries_tolerated_disk_faults() {
    for kind in ["wipe", "disk"] {
        let workspace = Workspace::with(&format!("{HEAD} check.tolerates '{kind}' check.reachable 'it' ()"));
        let hunt = |options| splay(&workspace, &format!("hunt app.lua -n2 -j1 --count=2 {options}"));
        hunt("").ended(0);
        hunt("--sandbox").ended(0);
        assert!(hunt("--kinds=loss").ended(0).err.contains(&format!("not tried: {kind}")));
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_set_never_misses_an_element_that_appears_briefly() {
    let workspace = Workspace::with(include_str!("vacuity/sets.lua"));
    for seed in seeds(48) {
        let outcome = splay(&workspace, &format!("sim app.lua --seed={seed}"));
        let expected = outcome.lines().first().map(|line| format!("node 1 {line}"));
        assert_eq!(
            workspace.summary()["checks"][0]["reason"],
            expected.unwrap(),
            "splay sim sets.lua --seed={seed}"
        );
    }
}

#[test]
#[ignore = "full tier: slow"]
fn checks_see_every_change_to_a_large_state() {
    let workspace = Workspace::with(include_str!("vacuity/states.lua"));
    for seed in seeds(2) {
        splay(&workspace, &format!("sim app.lua --seed={seed}")).ended(0);
        assert_eq!(verdict(&workspace.summary()["checks"][0]), "held", "splay sim states.lua --seed={seed}");
    }
}

#[test]
fn the_evidence_shows_what_stopped_during_the_run() {
    let simulate = |body: &str, faults: &str| {
        let workspace = Workspace::with(&format!("{HEAD} {body}"));
        workspace.write("f", faults);
        splay(&workspace, "sim app.lua -n5 --for=9s --faults=f").ended(0).err
    };
    let ticking = "local tick = 0
        check.expose(function() return tick end)
        check.global('it', function() return true end)
        check.always('own', function() return true end)
        events.run(function()
          while job.position < 3 or tick < 3 do events.sleep(1) tick = tick + 1 end
        end)";
    let history = "local h = check.history('it', 'register')
        h:invoke('write', 1):ok() h:invoke('read'):ok(1) h:invoke('read'):info() h:invoke('read')";
    for (body, faults, expected) in [
        (ticking, "at 8s loss 1%", "`it` (on 5 of 5 live nodes, until 3 s)"),
        (ticking, "at 1.5s crash {3..5}", "`own` (on 5 of 5 nodes, until 9 s; 3 nodes stopped early)"),
        (
            &format!("if job.position > 2 then return end {ticking}"),
            "at 8s loss 1%",
            "`it` held, but 3 of the 5 nodes never",
        ),
        (history, "at 8s loss 1%", "; 10 operations didn't succeed)"),
    ] {
        let err = simulate(body, faults);
        assert!(err.contains(expected), "{expected}\n{err}");
    }
}
