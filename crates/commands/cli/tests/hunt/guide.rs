//! Hunts the programs of the guide with the default faults.

use std::collections::BTreeSet;

use super::subject::{Subject, checkout, lua_files, program, subjects};

subjects! {
    broadcast: Subject { limits: &["crash", "restart"], ..program("docs/guide/code/byzantine/broadcast.lua") },
    calc: program("docs/guide/code/calls/calc.lua"),
    pace: program("docs/guide/code/calls/pace.lua"),
    relay: program("docs/guide/code/calls/relay.lua"),
    silence: program("docs/guide/code/calls/silence.lua"),
    view: program("docs/guide/code/checking/view.lua"),
    lookups: Subject { arguments: &["interval=2"], long_runs: 25, ..program("docs/guide/code/churn/lookups.lua") },
    leader: program("docs/guide/code/etcd/leader.lua"),
    store_under_ycsb: Subject {
        words: &["-n", "7", "--failures", "--for", "20s", "--kinds", "partition,loss,pause,delay,reorder,duplicate"],
        arguments: &["leader=1"],
        long_runs: 30,
        ..program("docs/guide/code/evaluation/store.lua")
    },
    gossip: program("docs/guide/code/experiment/gossip.lua"),
    death: program("docs/guide/code/failures/death.lua"),
    average: program("docs/guide/code/gossip/average.lua"),
    rounds: Subject { is_judged: true, ..program("docs/guide/code/gossip/rounds.lua") },
    rumor: program("docs/guide/code/gossip/rumor.lua"),
    hello: program("docs/guide/code/hello/hello.lua"),
    fence: program("docs/guide/code/hunting/fence.lua"),
    spread: program("docs/guide/code/hunting/spread.lua"),
    average_over_a_layer: program("docs/guide/code/layers/average.lua"),
    bank: Subject { words: &["-n", "5", "--failures", "--kinds", "partition,loss,pause"], ..program("docs/guide/code/layers/bank.lua") },
    shards: Subject {
        words: &["--groups", "east=3,west=3", "--failures", "--for", "40s", "--kinds", "partition,loss,pause,delay"],
        long_runs: 50,
        ..program("docs/guide/code/layers/shards.lua")
    },
    store: Subject { long_runs: 25, ..program("docs/guide/code/layers/store.lua") },
    delays: program("docs/guide/code/measuring/delays.lua"),
    faulty: program("docs/guide/code/nbd/faulty.lua"),
    votes: program("docs/guide/code/objstore/votes.lua"),
    old: program("docs/guide/code/old-splay/old.lua"),
    blocks: Subject { words: &["--groups", "fast=2,home=3", "--failures", "--for", "20s"], arguments: &["size=1000"], long_runs: 50, ..program("docs/guide/code/propagation/blocks.lua") },
    fingers: program("docs/guide/code/ring/fingers.lua"),
    join: program("docs/guide/code/ring/join.lua"),
    ring: Subject { is_judged: true, ..program("docs/guide/code/ring/ring.lua") },
    stabilize: program("docs/guide/code/ring/stabilize.lua"),
    failover: Subject { words: &["-n", "4", "--failures", "--sandbox", "--for", "5s"], long_runs: 20, ..program("docs/guide/code/testbed/failover.lua") },
    counter: program("docs/guide/code/tests/counter.lua"),
    periodic: program("docs/guide/code/threads/periodic.lua"),
    race: program("docs/guide/code/threads/race.lua"),
    signals: program("docs/guide/code/threads/signals.lua"),
    ticks: program("docs/guide/code/threads/ticks.lua"),
    load: Subject { long_runs: 75, ..program("docs/guide/code/traffic/load.lua") },
}

/// Programs that the guide shows in order to fail or to hang.
const WRONG: [&str; 2] = [
    "hunting/lock.lua",  // has two owners after a pause
    "threads/stuck.lua", // never waits
];

/// Files that aren't distributed programs. Most are loaded by another command.
const NO_JOBS: [&str; 11] = [
    "experiment/figures.lua",    // splay experiment
    "lab/broadcast.lua",         // lab.lua
    "lab/grade.lua",             // splay lua
    "lab/lab.lua",               // grade.lua
    "lab/solution.lua",          // lab.lua
    "layers/flood.lua",          // splay bench
    "measuring/train.lua",       // only computes
    "nbd/memory.lua",            // splay nbd
    "objstore/counter.lua",      // splay objstore
    "tests/counter_test.lua",    // splay test
    "traffic/slow_requests.lua", // splay traffic
];

#[test]
fn each_program_is_hunted_or_listed() {
    const CODE: &str = "docs/guide/code";
    let others = WRONG.iter().chain(&NO_JOBS).map(|file| format!("{CODE}/{file}"));
    let listed: BTreeSet<String> =
        SUBJECTS.iter().map(|subject| subject.file.to_owned()).chain(others).collect();
    let chapters = std::fs::read_dir(checkout().join(CODE)).unwrap().map(|entry| entry.unwrap().file_name());
    let files = chapters.flat_map(|chapter| lua_files(&format!("{CODE}/{}", chapter.display())));
    assert_eq!(listed, files.collect());
}
