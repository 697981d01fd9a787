//! Hunts the programs of the guide with the default faults.

use std::collections::BTreeSet;

use super::subject::{Subject, checkout, lua_files, program, subjects};

subjects! {
    broadcast: Subject { limits: &["crash", "restart"], ..program("docs/code/byzantine/broadcast.lua") },
    calc: program("docs/code/calls/calc.lua"),
    pace: program("docs/code/calls/pace.lua"),
    relay: program("docs/code/calls/relay.lua"),
    silence: program("docs/code/calls/silence.lua"),
    view: program("docs/code/checking/view.lua"),
    lookups: Subject { arguments: &["interval=2"], long_runs: 25, ..program("docs/code/churn/lookups.lua") },
    sybils: Subject { words: &["--groups", "sybils=2,honest=4", "--for", "10s"], ..program("docs/code/attacks/sybils.lua") },
    leader: program("docs/code/etcd/leader.lua"),
    store_under_ycsb: Subject {
        words: &["-n", "7", "--for", "20s", "--kinds", "partition,loss,pause,delay,reorder,duplicate"],
        arguments: &["leader=1"],
        long_runs: 30,
        ..program("docs/code/evaluation/store.lua")
    },
    gossip: program("docs/code/experiment/gossip.lua"),
    death: program("docs/code/failures/death.lua"),
    average: program("docs/code/gossip/average.lua"),
    rounds: Subject { is_judged: true, ..program("docs/code/gossip/rounds.lua") },
    rumor: program("docs/code/gossip/rumor.lua"),
    hello: program("docs/code/hello/hello.lua"),
    fence: program("docs/code/hunting/fence.lua"),
    spread: program("docs/code/hunting/spread.lua"),
    average_over_a_layer: program("docs/code/layers/average.lua"),
    bank: Subject { words: &["-n", "5", "--kinds", "partition,loss,pause"], ..program("docs/code/layers/bank.lua") },
    shards: Subject {
        words: &["--groups", "east=3,west=3", "--for", "40s", "--kinds", "partition,loss,pause,delay"],
        long_runs: 50,
        ..program("docs/code/layers/shards.lua")
    },
    store: Subject { long_runs: 25, ..program("docs/code/layers/store.lua") },
    delays: program("docs/code/measuring/delays.lua"),
    faulty: program("docs/code/nbd/faulty.lua"),
    votes: program("docs/code/objstore/votes.lua"),
    old: program("docs/code/old-splay/old.lua"),
    blocks: Subject { words: &["--groups", "fast=2,home=3", "--for", "20s"], arguments: &["size=1000"], long_runs: 50, ..program("docs/code/propagation/blocks.lua") },
    fingers: program("docs/code/ring/fingers.lua"),
    join: program("docs/code/ring/join.lua"),
    ring: Subject { is_judged: true, ..program("docs/code/ring/ring.lua") },
    stabilize: program("docs/code/ring/stabilize.lua"),
    failover: Subject { words: &["-n", "4", "--sandbox", "--for", "5s"], long_runs: 20, ..program("docs/code/testbed/failover.lua") },
    counter: program("docs/code/tests/counter.lua"),
    periodic: program("docs/code/threads/periodic.lua"),
    race: program("docs/code/threads/race.lua"),
    signals: program("docs/code/threads/signals.lua"),
    ticks: program("docs/code/threads/ticks.lua"),
    load: Subject { long_runs: 75, ..program("docs/code/traffic/load.lua") },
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
    const CODE: &str = "docs/code";
    let others = WRONG.iter().chain(&NO_JOBS).map(|file| format!("{CODE}/{file}"));
    let listed: BTreeSet<String> =
        SUBJECTS.iter().map(|subject| subject.file.to_owned()).chain(others).collect();
    let chapters = std::fs::read_dir(checkout().join(CODE)).unwrap().map(|entry| entry.unwrap().file_name());
    let files = chapters.flat_map(|chapter| lua_files(&format!("{CODE}/{}", chapter.display())));
    assert_eq!(listed, files.collect());
}
