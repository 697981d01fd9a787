//! The measures of the applications that repeat no figure of a paper.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::seed::Seed;
use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::network::NetworkConfig;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Mean of each measure of a run.
struct Means(BTreeMap<String, (f64, f64)>);

impl Means {
    /// Runs an application with delays of 1 ms, until it ends or for `seconds`.
    fn of(app: &str, instances: u32, arguments: &[&str], seconds: u64) -> Means {
        Means::with_seed(1, app, instances, arguments, seconds)
    }

    fn with_seed(seed: u64, app: &str, instances: u32, arguments: &[&str], seconds: u64) -> Means {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").join(app);
        let config = SimulationConfig {
            arguments: arguments.iter().map(ToString::to_string).collect(),
            instances,
            seed: Seed::new(seed),
            shares_lua_state: instances > 64,
            network: NetworkConfig { latency: Duration::from_millis(1), ..NetworkConfig::default() },
            ..SimulationConfig::new(Arc::new(Program::load(&file).expect("program loads")))
        };
        let sums: Rc<RefCell<BTreeMap<String, (f64, f64)>>> = Rc::default();
        let measured = sums.clone();
        let sink = move |report: Event| match report.what {
            EventKind::Measured { samples } => {
                for sample in samples {
                    let mut sums = measured.borrow_mut();
                    let entry = sums.entry(sample.name).or_default();
                    *entry = (entry.0 + sample.value, entry.1 + 1.0);
                }
            }
            EventKind::ThreadDied { error, .. } => panic!("{error}"),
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

    /// Checks a mean against a value, with a tolerance in the same unit.
    #[track_caller]
    fn near(&self, measure: &str, expected: f64, tolerance: f64) {
        let mean = self.mean(measure);
        assert!((mean - expected).abs() <= tolerance, "{measure}: {mean}, not {expected} ± {tolerance}");
    }
}

#[test]
#[ignore = "full tier: needs a process of its own"]
fn the_nodes_of_a_swarm_send_most_of_what_they_receive() {
    // The ratio varies by about 0.035 from run to run, and also with the order of `pairs`.
    let runs: Vec<Means> = (1..=10).map(|seed| Means::with_seed(seed, "swarm.lua", 20, &[], 200)).collect();
    let ratio = runs.iter().map(|means| means.mean("ratio")).sum::<f64>() / runs.len() as f64;
    assert!((ratio - 0.8).abs() <= 0.2, "{ratio}");
    for means in runs {
        // The first node needs a second to send the file once, and would need 19 for all.
        assert!((1.0..10.0).contains(&means.mean("download")), "{}", means.mean("download"));
    }
}

#[test]
#[ignore = "full tier: needs a process of its own"]
fn squirrel_hits_as_often_as_one_large_cache() {
    // Of 800 requests, only the first for each version misses: ten objects, of which five change.
    Means::of("webcache.lua", 20, &["objects=10"], 200).near("hit_ratio", 1.0 - 15.0 / 800.0, 1e-9);
}
