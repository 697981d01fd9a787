//! Tests the replicated logs and their bench.

use std::path::Path;

use crate::support::{Outcome, Workspace};

const PROTOCOLS: [&str; 3] = ["raft", "pbft", "hotstuff"];
const BYZANTINE: [&str; 2] = ["pbft", "hotstuff"];

fn read(file: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect(file)
}

fn bench(protocol: &str) -> Workspace {
    Workspace::with(&format!("require '{protocol}'\nrequire('bench.log').run '{protocol}'\n"))
}

fn sim(workspace: &Workspace, words: &str) -> Outcome {
    Outcome::of(workspace.splay(&["sim", "app.lua"].into_iter().chain(words.split(' ')).collect::<Vec<_>>()))
}

#[track_caller]
fn assert_correct(outcome: Outcome, nodes: u32) {
    let outcome = outcome.ended(0);
    assert!(outcome.out.contains(&format!("log correct: {nodes} nodes")), "{outcome:#?}");
}

#[test]
fn the_bench_accepts_each_protocol() {
    for protocol in PROTOCOLS {
        assert_correct(sim(&bench(protocol), "-n1 -- seconds=1"), 1);
        let words = "-n8 --sandbox --list-type=random --list-size=2 -- seconds=1";
        assert_correct(sim(&bench(protocol), words), 8);
    }
}

#[test]
fn a_client_restarts_and_a_replica_catches_up_with_and_without_snapshots() {
    for protocol in PROTOCOLS {
        for snapshots in [true, false] {
            let workspace = bench(protocol);
            workspace.write("f", "at 4s restart {6}\nfrom 3s to 10s partition {3} from rest\n");
            let compact = if protocol == "raft" { " raft.compact=10" } else { "" };
            assert_correct(sim(&workspace, &format!("-n6 --faults=f -- snapshots={snapshots}{compact}")), 6);
            if protocol == "pbft" {
                let kind = if snapshots { "pbft.state" } else { "pbft.fetch" };
                assert!(workspace.summary()["messages"][kind]["received"].as_u64() > Some(0), "{kind}");
            }
        }
    }
}

#[test]
fn raft_with_files_survives_a_restart_of_all_replicas() {
    for arguments in ["raft.compact=10", "snapshots=false"] {
        let workspace = bench("raft");
        workspace.write("f", "at 6s restart {1,2,3,4}\n");
        assert_correct(sim(&workspace, &format!("-n6 --sandbox --faults=f -- raft.files=r {arguments}")), 6);
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_bench_rejects_wrong_modules() {
    let workspace = bench("wrong");
    workspace.write("wrong.lua", &read("tests/layers/log/wrong.lua"));
    assert_correct(sim(&workspace, "-n6"), 6);
    for (bug, reason) in [
        ("repeats", "a command applied twice"),
        ("drops", "an acknowledged command lost"),
        ("swaps", "a result from another log"),
        ("no_result", "a result that is not from `apply`"),
        ("stale", "not linearizable"),
        ("lags", "log wrong: replica 2 has applied"),
        ("silent", "log wrong: a client of node 1 has no answer"),
    ] {
        let outcome = sim(&workspace, &format!("-n6 -- wrong.bug={bug}")).ended(1);
        assert!(outcome.out.contains(reason) || outcome.err.contains(reason), "{bug}: {outcome:#?}");
    }
}

#[test]
fn the_bench_rejects_a_single_server_without_failover() {
    let workspace = bench("single");
    workspace.write("single.lua", &read("tests/layers/log/single.lua"));
    assert_correct(sim(&workspace, "-n6 -- crash=follower"), 6);
    let outcome = sim(&workspace, "-n6").ended(1);
    assert!(outcome.out.contains("no answer after the crash of replica 2"), "{outcome:#?}");
    assert!(outcome.err.contains("treats the busiest as the leader"), "{outcome:#?}");
    sim(&workspace, "-n6 -- replicas=3").ended(1);

    for claim in ["== 3", "~= 2", "== (age < 5 and 2 or age < 15 and 3 or 4)"] {
        let lie = format!(
            "function self.is_leader() local age = misc.time() - job.started return job.position {claim} end
             self:set_ready()"
        );
        workspace.write("single.lua", &read("tests/layers/log/single.lua").replace("self:set_ready()", &lie));
        assert!(
            sim(&workspace, "-n6").ended(1).out.contains("no answer after the crash of replica 2"),
            "{claim}"
        );
    }

    // Stopping its layer doesn't stop a server that uses plain remote calls, on the judge's node or another.
    let plain = read("tests/layers/log/single.lua")
        .replace("self:rpc(1)", "require 'splay.urpc'")
        .replace("rpc.serve.execute", "_G.execute")
        .replace("command })", "command }, 1)");
    for server in ["1", "2"] {
        workspace.write("single.lua", &plain.replace('2', server));
        let outcome = sim(&workspace, "-n6").ended(1);
        assert!(outcome.out.contains(&format!("after the crash of replica {server}")), "{outcome:#?}");
    }
}

#[test]
fn the_bench_expects_a_successor_to_the_leader() {
    let workspace = bench("own");
    workspace.write(
        "own.lua",
        "return { start = function(settings)
           local log = require('pbft').start(settings)
           function log.is_leader() return job.position == 1 end
           return log
         end }",
    );
    assert!(sim(&workspace, "-n6 -- seconds=2").ended(1).out.contains("`is_leader()` returns true after"));
}

#[test]
fn three_replicas_suffice_for_a_crash() {
    for protocol in PROTOCOLS {
        let workspace = bench(protocol);
        let outcome = sim(&workspace, "-n5 --seed=1 -- replicas=3 seconds=2").ended(0);
        assert!(workspace.read("runs/app/latest/samples.csv").contains(",recovery,"), "{outcome:#?}");
        let outcome = sim(&workspace, "-n5 --seed=1 -- replicas=2 seconds=2").ended(0);
        assert!(outcome.err.contains("failover isn't tested"), "{outcome:#?}");
    }
}

/// The module hides its layer from `stop_all`, like one that is written without layers. Node 1 has the shortest timeout, and leads.
#[test]
fn the_bench_accepts_a_correct_module_whose_leader_is_the_judge() {
    let workspace = bench("own");
    workspace.write(
        "own.lua",
        "return { start = function(settings)
           settings.timeout, settings.spread = job.position == 1 and 0.5 or 2, 0.5
           local log = require('raft').start(settings)
           require('splay.base_core').own().layers = nil
           return log
         end }",
    );
    let outcome = sim(&workspace, "-n6 --seed=1 -- seconds=2").ended(0);
    assert!(outcome.out.lines().any(|line| line.starts_with("[2]") && line.contains("log correct: 6 nodes")));
}

/// A call to the dead leader times out after 3 s.
#[test]
fn recovery_includes_the_time_until_clients_notice_the_crash() {
    let workspace = bench("raft");
    // With seed 1, node 3 leads until it's cut off, so it has sent the most bytes overall.
    workspace.write("f", "from 10s to 13s partition {3} from rest");
    let plain = (1..=4).map(|seed| format!("--seed={seed} -- seconds=2 raft.timeout=1"));
    for options in plain.chain(["--seed=1 --faults=f -- seconds=12 raft.timeout=1".to_owned()]) {
        assert_correct(sim(&workspace, &format!("-n6 {options}")), 6);
        let samples = workspace.read("runs/app/latest/samples.csv");
        let times = samples
            .lines()
            .filter_map(|line| line.split_once(",recovery,")?.1.split(',').next()?.parse().ok());
        assert!(times.fold(0.0, f64::max) >= 3.0, "{options}");
    }
}

#[test]
fn the_bench_names_the_parameters_that_a_slow_network_needs() {
    let workspace = bench("raft");
    let slow = "-n6 --seed=1 --latency=1500ms -- timeout=60";
    let outcome = sim(&workspace, slow).ended(1);
    assert!(outcome.out.contains("`limit`") && outcome.err.contains("`warm_up`"), "{outcome:#?}");
    let outcome = sim(&workspace, &format!("{slow} warm_up=60 limit=600")).ended(0);
    assert!(!outcome.err.contains("`warm_up`"), "{outcome:#?}");
}

#[test]
fn replicas_and_clients_that_have_not_joined_are_reported() {
    let workspace = bench("raft");
    workspace.write("churn", "at 0.9s leave 1\nat 1h increase 3");
    let outcome = sim(&workspace, "-n3 --churn=churn --for=1s");
    for text in ["not all of the 4 replicas are running", "on nodes that haven't joined"] {
        assert!(outcome.err.contains(text), "{outcome:#?}");
    }
}

#[test]
fn two_logs_keep_the_contract_and_stop() {
    let workspace = Workspace::with(&read("tests/layers/log/contract.lua"));
    for protocol in PROTOCOLS {
        let outcome = sim(&workspace, &format!("-n6 --for=200s -- over={protocol}"));
        let count = |text: &str| outcome.out.lines().filter(|line| line.ends_with(text)).count();
        assert_eq!((count(" used"), count(" stopped")), (1, 6), "{outcome:#?}");
        assert!(outcome.err.contains("3 failed, 3 finished"), "{outcome:#?}");
        assert!(format!("{}{}", outcome.out, outcome.err).contains("echo: error in `apply`"), "{outcome:#?}");
    }
}

#[test]
fn the_bank_runs_over_each_protocol() {
    let workspace = Workspace::with(&read("../../docs/code/layers/bank.lua"));
    for protocol in PROTOCOLS {
        let outcome = sim(&workspace, &format!("-n8 --for=15s -- over={protocol}")).ended(0);
        assert!(outcome.lines()[0].starts_with("80 transfers, total 300 = "), "{outcome:#?}");
    }
}

/// Replica 3 misses the batch, so retransmissions carry it too.
#[test]
#[ignore = "full tier: slow"]
fn a_batch_can_outgrow_a_datagram() {
    for protocol in BYZANTINE {
        let workspace = bench(protocol);
        workspace.write("f", "from 0s to 1s partition {3} from rest\n");
        let load = "clients=700 think=0 warm_up=0 seconds=0";
        assert_correct(sim(&workspace, &format!("-n4 --faults=f -- {load} {protocol}.batch=800")), 4);
    }
}

#[test]
fn reliable_links_hide_loss() {
    for protocol in BYZANTINE {
        let workspace = bench(protocol);
        // With this timeout, the protocol repeats nothing before the verdict.
        let words = format!("-n6 --loss=5% -- seconds=3 crash=none timeout=1000 {protocol}.timeout=1000");
        sim(&workspace, &words).ended(1);
        assert_correct(sim(&workspace, &format!("{words} {protocol}.reliable")), 6);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_bench_runs_on_real_sockets() {
    for protocol in PROTOCOLS {
        assert_correct(bench(protocol).run(5, &["--", "warm_up=0", "seconds=1", "clients=6"]), 5);
    }
}

/// An election takes at most 2 s, and a call to the dead leader 3 s.
#[test]
fn concurrent_sessions_follow_a_new_leader() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local log = require("raft").start { replicas = 3, apply = function() return 1 end }
        events.run(function()
          for tenths = 1, log.is_replica and 0 or 250 do
            events.thread(function() assert(log:submit(1, 2) or tenths < 120, "no answer") end)
            events.sleep(0.1)
          end
        end)"#,
    );
    for node in 1..=3 {
        workspace.write("f", &format!("at 4.2s crash {{{node}}}"));
        let outcome = sim(&workspace, "-n7 --for=28s --seed=1 --latency=50ms --faults=f").ended(0);
        assert!(!outcome.err.contains("no answer"), "{outcome:?}");
    }
}

#[test]
fn pbft_answers_a_backlog_of_statuses_only_once() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local log = require("pbft").start { reliable = true, apply = function() return 1 end }
        events.run(function()
          while job.position == 5 do log:submit(1, 5) events.sleep(1) end
          local before = 0
          while events.sleep(1) do
            local sent = require("splay.messages").counts()["pbft.new_view"].sent
            print(sent - before)
            before = sent
          end
        end)"#,
    );
    workspace.write("f", "from 5s to 40s partition {2} from rest");
    let outcome = sim(&workspace, "-n5 --for=80s --seed=1 --faults=f").ended(0);
    // About 50 statuses arrive together, and a replica answers at most eight per second.
    let burst = outcome.lines().iter().map(|line| line.parse::<u32>().unwrap()).max().unwrap();
    assert!((1..=8).contains(&burst), "{burst}");
}
