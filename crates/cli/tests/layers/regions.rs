//! Tests the logs across regions: their first leader, and their latency against the round trips of a quorum.

use splay_model::seed::SplitMix64;

use super::{says, splay};
use crate::support::Workspace;

pub(super) const PROGRAM: &str = include_str!("regions.lua");

/// Sites at random points of a map, each with one replica and one client.
struct Map {
    /// One-way delays in milliseconds.
    delays: Vec<Vec<f64>>,
}

/// The `k`-th smallest value, counting from 1.
fn kth(values: impl Iterator<Item = f64>, k: usize) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[k - 1]
}

impl Map {
    fn random(sites: usize, random: &mut SplitMix64) -> Map {
        let points: Vec<(f64, f64)> =
            (0..sites).map(|_| (110.0 * random.unit(), 60.0 * random.unit())).collect();
        let delay = |a: &(f64, f64), b: &(f64, f64)| 0.5 + (a.0 - b.0).hypot(a.1 - b.1).ceil();
        Map { delays: points.iter().map(|a| points.iter().map(|b| delay(a, b)).collect()).collect() }
    }

    /// Writes the topology, and returns the options that use it.
    fn options(&self, workspace: &Workspace) -> String {
        let names: Vec<String> = (0..self.delays.len()).map(|site| format!("s{site}")).collect();
        let mut table = vec![format!("rtt (ms),{}", names.join(","))];
        for (name, row) in names.iter().zip(&self.delays) {
            let cells: Vec<String> = row.iter().map(|delay| (2.0 * delay).to_string()).collect();
            table.push(format!("{name},{}", cells.join(",")));
        }
        workspace.write("map.csv", &table.join("\n"));
        let group = format!("{}@{}", names.len(), names.join("+"));
        format!("--topology map.csv --groups replicas={group},clients={group}")
    }

    fn between_replicas(&self, from: usize, to: usize) -> f64 {
        if from == to { 0.0 } else { self.delays[from][to] }
    }

    fn raft(&self, leader: usize, client: usize) -> f64 {
        let n = self.delays.len();
        let majority = kth((0..n).map(|other| self.between_replicas(leader, other)), n / 2 + 1);
        2.0 * (self.delays[client][leader] + majority)
    }

    fn pbft(&self, primary: usize, client: usize) -> f64 {
        let n = self.delays.len();
        let f = (n - 1) / 3;
        // When each replica has finished a phase: it has voted, and has the votes of a quorum.
        let phase = |voted: Vec<f64>| -> Vec<f64> {
            let quorum =
                |to| kth((0..n).map(|from| voted[from] + self.between_replicas(from, to)), (n + f) / 2 + 1);
            (0..n).map(|replica| quorum(replica).max(voted[replica])).collect()
        };
        let committed = phase(phase((0..n).map(|replica| self.between_replicas(primary, replica)).collect()));
        self.delays[client][primary]
            + kth((0..n).map(|from| committed[from] + self.delays[from][client]), f + 1)
    }
}

/// The latencies in milliseconds, at one site or at all.
pub(super) fn latencies(workspace: &Workspace, site: Option<&str>) -> Vec<f64> {
    type Row = std::collections::BTreeMap<String, String>;
    let samples = workspace.result("samples.csv");
    let rows: Vec<Row> =
        csv::Reader::from_reader(samples.as_bytes()).deserialize().map(Result::unwrap).collect();
    assert!(rows.iter().all(|row| row["measure"] != "failed"));
    let own =
        rows.iter().filter(|row| row["measure"] == "latency" && site.is_none_or(|site| row["site"] == site));
    own.map(|row| 1000.0 * row["value"].parse::<f64>().unwrap()).collect()
}

fn mean_latency(workspace: &Workspace, site: Option<&str>) -> f64 {
    let values = latencies(workspace, site);
    values.iter().sum::<f64>() / values.len() as f64
}

fn compare_with_quorums(seeds: impl IntoIterator<Item = u64>) {
    let workspace = Workspace::with(PROGRAM);
    for seed in seeds {
        let mut random = SplitMix64::new(seed);
        let sites = 4 + random.below(4) as usize;
        let (map, leader) = (Map::random(sites, &mut random), random.below(sites as u32) as usize);
        let options = map.options(&workspace);
        for protocol in ["raft", "pbft"] {
            for (rate, seconds) in [(1, 12), (20, 4)] {
                let arguments = format!("over={protocol} rate={rate} {protocol}.leader=s{leader}");
                let command = format!("sim app.lua --seed {seed} --for {seconds}s {options} -- {arguments}");
                splay(&workspace, &command).ended(0);
                for client in 0..sites {
                    let wanted =
                        if protocol == "raft" { map.raft(leader, client) } else { map.pbft(leader, client) };
                    let measured = mean_latency(&workspace, Some(&format!("s{client}")));
                    let error = (measured / wanted - 1.0).abs();
                    assert!(error < 0.05, "{command}: site {client} has {measured} ms instead of {wanted}");
                }
            }
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn each_site_waits_for_the_round_trips_of_a_quorum() {
    // On the third map, the quorum is so far away that a slowly growing window outlasts the warm-up.
    compare_with_quorums([1, 2, 33]);
}

#[test]
#[ignore = "full tier: slow"]
fn any_replica_can_lead_first() {
    let workspace = Workspace::with(PROGRAM);
    let options = Map::random(4, &mut SplitMix64::new(1)).options(&workspace);
    for protocol in ["raft", "pbft", "hotstuff"] {
        let command = format!("sim app.lua --for 1.001s {options} -- over={protocol} {protocol}.leader");
        for (leader, position) in [("1", 1), ("s2", 3), ("4", 4)] {
            let outcome = splay(&workspace, &format!("{command}={leader}")).ended(0);
            assert_eq!(outcome.lines(), [format!("leader {position}")], "{protocol}");
        }
        says(&workspace, &format!("{command}=Paris"), 1, "not `Paris`; the replicas are 1 in s0, 2 in s1");
    }
    for leader in ["3", "job.nodes[3]", "require('splay.messages').node(job.nodes[3])"] {
        workspace.write("app.lua", &PROGRAM.replace("start {", &format!("start {{ leader = {leader},")));
        says(&workspace, "sim app.lua -n 4 --for 2s -- over=hotstuff hotstuff.turn=1", 0, "leader 3");
    }
}

#[test]
fn raft_elects_another_leader_if_the_preferred_one_hears_nothing() {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("f", "at 0s drop from all to {2}");
    let warning = "another replica than `leader` has won";
    says(&workspace, "sim app.lua -n 5 --seed 1 --for 10s --faults f -- raft.leader=2", 0, warning);
}

/// The limits lie halfway between four delays and the five of a leader that waits for each reply. On the slow link, a call
/// for each command would need twice the bandwidth.
#[test]
fn raft_pipelines_despite_reordering_and_loss_but_batches_on_a_slow_link() {
    let workspace = Workspace::with(PROGRAM);
    let latency = |network: &str, arguments: &str| {
        let options = format!("--seed 1 --for 7s --groups replicas=5,clients=1 {network}");
        splay(&workspace, &format!("sim app.lua {options} -- raft.leader=1 {arguments}")).ended(0);
        mean_latency(&workspace, None)
    };
    for network in ["--latency uniform(30ms,50ms)", "--latency 40ms --loss 1%"] {
        let (pipelined, waiting) = (latency(network, "rate=100"), latency(network, "rate=100 raft.window=1"));
        assert!(pipelined < 180.0 && waiting > 180.0, "{network}: {pipelined} and {waiting} ms");
    }
    let slow = "--latency 20ms --bandwidth 1Mbps";
    let (pipelined, waiting) = (latency(slow, "rate=200"), latency(slow, "rate=200 raft.window=1"));
    assert!(pipelined < 1.25 * waiting, "{pipelined} and {waiting} ms");
}

/// Each of the two dead servers may cost a client three election timeouts, but only once.
#[test]
fn a_raft_client_remembers_which_servers_were_silent() {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("faults", "at 2s crash {1, 2} silently");
    let options = "--seed 1 --for 30s --latency 200ms --groups replicas=5,clients=40 --faults faults";
    splay(&workspace, &format!("sim app.lua {options} -- raft.leader=1 raft.timeout=1 threads=1 timeout=20"))
        .ended(0);
    let longest = latencies(&workspace, None).into_iter().reduce(f64::max).expect("some commands");
    assert!((6000.0..9000.0).contains(&longest), "{longest} ms");
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn each_site_waits_for_the_round_trips_of_a_quorum() {
        super::compare_with_quorums(3..40);
    }
}
