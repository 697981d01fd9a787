//! Rules of GossipSub that its verdict does not show. The scripted peers of `gossipsub_peers.lua` talk to one node.

use crate::support::{Outcome, Workspace};

const PEERS: &str = include_str!("gossipsub_peers.lua");
const NO_MESH: &[&str] = &["d=0", "d_low=0", "d_high=0"];

fn passes(scenario: &str, instances: &str, arguments: &[&str]) {
    let node = std::fs::read_to_string(super::apps().join("gossipsub.lua")).expect("the application");
    let source = format!("SCENARIO = '{scenario}' if job.position > 1 then {PEERS} return end\n{node}");
    let workspace = Workspace::with(&source);
    let mut command = workspace.splay(&["sim", "app.lua", "-n", instances, "--for", "520s", "--"]);
    command.args(["dial=0", "stay"]).args(arguments);
    let outcome = Outcome::of(command);
    assert!(outcome.out.contains(" passed\n"), "{outcome:#?}");
}

#[test]
fn no_side_grafts_during_a_backoff() {
    passes("backoff", "2", &[]);
}

#[test]
fn a_node_joins_and_leaves_topics() {
    passes("membership", "2", &[]);
}

#[test]
fn messages_age_in_the_cache() {
    passes("cache", "2", NO_MESH);
}

#[test]
fn a_publisher_keeps_its_fanout_for_a_minute() {
    passes("fanout", "41", &[]);
}

#[test]
fn gossip_adapts_to_the_number_of_peers() {
    passes("adaptive_gossip", "41", NO_MESH);
}

/// A node needs 2.4 s for each copy of a message, so the deliveries take longer than the cache lasts.
#[test]
fn samples_wait_for_slow_deliveries() {
    let sample = |words: &str| {
        let workspace = Workspace::new();
        let command = format!("sim gossipsub -n 20 --bandwidth 100kbps -- sample size=30000 {words}");
        let outcome = Outcome::of(workspace.splay(&command.split(' ').collect::<Vec<_>>())).ended(0);
        let samples = workspace.read("runs/gossipsub/latest/samples.csv");
        (samples.matches(",delay,").count(), outcome.out)
    };
    for messages in [1, 2] {
        let (deliveries, printed) = sample(&format!("messages={messages}"));
        assert_eq!((deliveries, printed.as_str()), (19 * messages, ""));
    }
    let (deliveries, printed) = sample("messages=2 patience=1");
    assert!(deliveries < 38 && printed.contains("lacks 2 of 2 messages"), "{printed}");
}
