//! The published figures of the applications, in small: what a run measures is near what the paper has. The
//! experiments in apps/NAME/ repeat the figures in full. `splay-cli` tests the cheap ones by name.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::churn::ChurnTrace;
use splay_model::scenario::{FaultPlan, ScenarioConfig};
use splay_model::script::Script;
use splay_runtime::host::Report;
use splay_runtime::program::Program;
use splay_simulator::network::NetworkConfig;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Mean of each measure of a run, and of the samples with each key as `measure/key`.
struct Means(BTreeMap<String, (f64, f64)>);

impl Means {
    /// Runs an application with delays of 1 ms, until it ends or for `seconds`.
    fn of(app: &str, instances: u32, arguments: &[&str], faults: &str, seconds: u64) -> Means {
        let plan = (!faults.is_empty()).then(|| {
            let script = Script::parse(faults).expect("a script");
            FaultPlan::new(&script, instances, Some(1)).expect("a plan")
        });
        let scenario = ScenarioConfig { churn: None, faults: plan, grace: Duration::ZERO };
        Means::under(scenario, app, instances, arguments, seconds)
    }

    fn under(scenario: ScenarioConfig, app: &str, instances: u32, arguments: &[&str], seconds: u64) -> Means {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").join(app);
        let config = SimulationConfig {
            arguments: arguments.iter().map(ToString::to_string).collect(),
            instances,
            network: NetworkConfig { latency: Duration::from_millis(1), ..NetworkConfig::default() },
            scenario,
            ..SimulationConfig::new(Arc::new(Program::load(&file).expect("program loads")))
        };
        let sums: Rc<RefCell<BTreeMap<String, (f64, f64)>>> = Rc::default();
        let measured = sums.clone();
        let sink = move |report| match report {
            Report::Measured { samples } => {
                for sample in samples {
                    let keyed = format!("{}/{}", sample.name, sample.key);
                    for name in [sample.name, keyed] {
                        let mut sums = measured.borrow_mut();
                        let entry = sums.entry(name).or_default();
                        *entry = (entry.0 + sample.value, entry.1 + 1.0);
                    }
                }
            }
            Report::ThreadDied { error, .. } => panic!("{error}"),
            _ => {}
        };
        let mut simulation = Simulation::new(config, Recorder::new(), sink).expect("instances");
        simulation.run(Duration::from_secs(seconds)).expect("runs");
        simulation.stop();
        drop(simulation);
        Means(sums.take())
    }

    fn mean(&self, measure: &str) -> f64 {
        let (sum, count) = self.0.get(measure).unwrap_or_else(|| panic!("{measure} in {:?}", self.0.keys()));
        sum / count
    }

    /// Checks a mean against the paper's value, with a tolerance in the same unit.
    #[track_caller]
    fn near(&self, measure: &str, expected: f64, tolerance: f64) {
        let mean = self.mean(measure);
        assert!((mean - expected).abs() <= tolerance, "{measure}: {mean}, paper: {expected} ± {tolerance}");
    }
}

#[test]
fn chord_has_the_path_length_of_its_paper() {
    let means = Means::of("chord.lua", 64, &["r=1", "after=30", "timeout=1", "lookups=10"], "", 600);
    means.near("hops", 3.0, 0.4);
    means.near("failed", 0.0, 0.0);
}

#[test]
fn chord_lookups_survive_failures() {
    let arguments = ["r=20", "period=30", "timeout=0.25", "after=1401", "during=2", "lookups=10"];
    let means = Means::of("chord.lua", 100, &arguments, "at 1400s crash 30%", 2000);
    // Lost are the keys of the failed nodes, and no other lookup fails.
    means.near("lost", 0.3, 0.08);
    // Table II has 2.0 with ten times as many nodes, which take 1.4 times as many hops.
    means.near("timeouts", 1.4, 0.5);
}

#[test]
fn chord_lookups_survive_churn() {
    // The paper's highest rate for each node: every 25 s, one of 100 fails and a new one joins.
    let times = || (0..40).map(|change| 1400 + 25 * change);
    let leaving = times().map(|at| format!("0 {at}\n"));
    let joining = times().map(|at| format!("{at} 3000\n"));
    let trace = "0 3000\n".repeat(60) + &leaving.chain(joining).collect::<String>();
    let churn = Some(ChurnTrace::parse(&trace).expect("a trace").schedule());
    let scenario = ScenarioConfig { churn, faults: None, grace: Duration::ZERO };
    let arguments = ["r=20", "period=30", "timeout=0.5", "after=1500", "during=900", "lookups=30"];
    let means = Means::under(scenario, "chord.lua", 140, &arguments, 2900);
    means.near("failed", 0.0015, 0.0015);
    assert!(means.mean("timeouts") > 0.0, "lookups meet failed nodes");
}

#[test]
fn rumors_miss_as_many_nodes_as_in_the_paper() {
    for (mode, k, residue, traffic) in
        [("push", 1, 0.18, 1.7), ("push", 2, 0.037, 3.3), ("pull", 1, 0.031, 2.7)]
    {
        let (mode, k) = (format!("mode={mode}"), format!("k={k}"));
        let means = Means::of("rumor.lua", 500, &[&mode, &k, "rounds", "rumors=20"], "", 300);
        means.near("residue", residue, residue / 4.0);
        means.near("traffic", traffic, 0.2);
    }
}

#[test]
fn anti_entropy_follows_its_formulas() {
    let push = Means::of("antientropy.lua", 500, &["known=0.5", "mode=push"], "", 60);
    push.near("missing/1", 0.303, 0.05);
    push.near("missing/3", 0.065, 0.03);
    let pull = Means::of("antientropy.lua", 500, &["known=0.5", "mode=pull"], "", 60);
    pull.near("missing/1", 0.25, 0.05);
    pull.near("missing/2", 0.0625, 0.03);
    pull.near("missing/4", 0.0, 0.005);
}

#[test]
fn an_epidemic_takes_a_logarithmic_time() {
    let means = Means::of("epidemic.lua", 256, &["fanout=1"], "", 60);
    means.near("rounds", 13.5, 3.0);
}

#[test]
fn cyclon_is_like_a_random_graph() {
    let means = Means::of("cyclon.lua", 300, &["c=20", "l=8", "sample=40"], "", 300);
    means.near("clustering", 40.0 / 300.0, 0.03);
    means.near("path", 1.87, 0.1);
    means.near("indegree", 20.0, 0.1);
    // 4.3 in a random graph; the paper's is narrower.
    assert!(means.mean("deviation") < 4.0, "{}", means.mean("deviation"));
    means.near("outside/80", 0.0, 0.01);
}

#[test]
fn peer_sampling_policies_differ_in_their_degrees() {
    let deviation = |policy: &[&str]| {
        let arguments = [&["c=20", "sample=40"][..], policy].concat();
        Means::of("peersampling.lua", 200, &arguments, "", 300).mean("deviation")
    };
    let (swapper, blind) = (deviation(&["H=0", "S=10"]), deviation(&["H=0", "S=0"]));
    // 4.2 in a random graph.
    assert!(swapper < 4.2 && 4.2 < blind, "{swapper} {blind}");
}

#[test]
fn hyparview_reaches_the_survivors() {
    for (fail, reliability, tolerance) in [("fail=0.5", 1.0, 0.01), ("fail=0.9", 0.95, 0.1)] {
        let means = Means::of("hyparview.lua", 300, &["flood", "sample=10", fail], "", 300);
        means.near("reliability", reliability, tolerance);
    }
}

#[test]
fn hyparview_is_like_a_random_graph_of_degree_five() {
    let means = Means::of("hyparview.lua", 300, &["flood", "sample=20"], "", 300);
    // Table 1 has 6.4 and 9.0 for 10,000 nodes. Each hop less reaches a quarter of them: 2.5 hops for 300.
    means.near("path", 3.9, 0.3);
    means.near("last_hop", 6.5, 1.2);
    means.near("clustering", 0.0, 0.04);
}

#[test]
fn plumtree_sends_hardly_any_copy_twice() {
    let redundancy = |flood| {
        Means::of("hyparview.lua", 200, &["sample=10", "messages=30", flood], "", 300).mean("redundancy")
    };
    let (tree, flood) = (redundancy("flood=false"), redundancy("flood=true"));
    // Each of 5 neighbours but one gets a copy: 3 more than needed.
    assert!(tree < 0.4 && (2.5..3.1).contains(&flood), "{tree} {flood}");
}

#[test]
fn kademlia_stays_below_its_bound() {
    let means = Means::of("kademlia.lua", 64, &["lookups=3", "k=1"], "", 200);
    assert!((1.5..6.0).contains(&means.mean("steps")), "{}", means.mean("steps"));
}

#[test]
fn pastry_has_the_hops_of_its_paper() {
    let means = Means::of("pastry.lua", 64, &["lookups=10", "after=30"], "", 100);
    means.near("hops", 1.5, 0.15);
}

#[test]
fn failures_cost_pastry_few_hops_until_it_repairs_its_tables() {
    let hops = |more: &[&str], faults| {
        Means::of("pastry.lua", 300, &[&["period=5", "lookups=10"], more].concat(), faults, 400).mean("hops")
    };
    let before = hops(&["after=100"], "");
    let failed = hops(&["after=101"], "at 100s crash 10%") / before;
    let repaired = hops(&["after=150", "warmup=40"], "at 100s crash 10%") / before;
    // The paper has 2.96 and 2.74 hops for 2.73, among 5000 nodes. In a small ring the leaf sets hide most failures.
    assert!((0.97..1.09).contains(&failed) && (repaired - 1.0).abs() < 0.03, "{failed} {repaired}");
}

#[test]
fn raft_elects_as_fast_as_in_its_paper() {
    let arguments = ["servers=6", "elections", "period=0.075", "timeout=0.15", "spread=0.15"];
    let means = Means::of("raft.lua", 6, &arguments, "", 200);
    // The first of four timeouts between 150 and 300 ms ends after 180 ms on average. A crash comes half a heartbeat
    // after the last one, and some votes are split.
    means.near("downtime", 0.16, 0.04);
}

#[test]
fn vivaldi_needs_enough_neighbours() {
    let error = |neighbours| Means::of("vivaldi.lua", 100, &["bound=2", neighbours], "", 100).mean("error");
    let (few, many) = (error("neighbours=4"), error("neighbours=32"));
    assert!(many < 0.15 && 2.0 * many < few, "{many} {few}");
}

#[test]
fn t_man_needs_few_rounds() {
    let means = Means::of("tman.lua", 256, &[], "", 60);
    means.near("rounds", 6.0, 3.0);
}

#[test]
fn scribe_delays_messages_little() {
    let means = Means::of("scribe.lua", 64, &["messages=5"], "", 100);
    let penalty = means.mean("delay") / means.mean("direct");
    assert!((1.0..2.5).contains(&penalty), "{penalty}");
}

#[test]
fn the_nodes_of_a_swarm_send_most_of_what_they_receive() {
    let means = Means::of("swarm.lua", 20, &[], "", 200);
    means.near("ratio", 0.8, 0.2);
    // The first node needs a second to send the file once, and would need 19 for all.
    assert!((1.0..10.0).contains(&means.mean("download")), "{}", means.mean("download"));
}

#[test]
fn squirrel_hits_as_often_as_one_large_cache() {
    // Of 800 requests, only the first for each version misses: ten objects, of which five change.
    Means::of("webcache.lua", 20, &["objects=10"], "", 200).near("hit_ratio", 1.0 - 15.0 / 800.0, 1e-9);
}
