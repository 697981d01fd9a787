//! The same program, options and seed give the same recording in every process. `determinism_sources.rs`
//! tests the sources of difference one by one.

use crate::repeat;

use splay_model::seed::Seed;
use splay_runtime::program::Program;

/// Applications of all kinds: calls by datagrams and by streams, views, files, trees, locks.
const APPS: [&str; 12] = [
    "chord",
    "cyclon",
    "epidemic",
    "kademlia",
    "pastry",
    "rumor",
    "antientropy",
    "hyparview",
    "vivaldi",
    "raft",
    "kvstore",
    "swarm",
];

#[test]
#[ignore = "full tier: slow"]
fn applications_repeat_themselves() {
    repeat_applications(3);
}

fn repeat_applications(times: usize) {
    for app in APPS {
        let reported = repeat::repeat(&repeat::apps().join(format!("{app}.lua")), 12, times);
        let entries = reported.rsplit("fingerprint ").next().and_then(|rest| rest.split(' ').next());
        assert!(entries.is_some_and(|entries| entries.parse::<u64>().unwrap() > 100), "{app}: {reported}");
    }
}

#[test]
fn one_process_repeats_itself() {
    let program = || Program::load(&repeat::apps().join("cyclon.lua")).expect("loads");
    let first = repeat::simulate(program(), Seed::new(7), 12);
    assert!(!first.1.is_empty());
    assert_eq!(repeat::simulate(program(), Seed::new(7), 12), first);
    assert_ne!(repeat::simulate(program(), Seed::new(8), 12).0, first.0);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn applications_repeat_themselves_a_hundred_times() {
        repeat_applications(100);
    }
}
