//! Exchanges take as long as over the kernel. `linux.csv` has the kernel's times;
//! `scripts/bench/run tcp --kernel-times FILE` measures them again, best on an idle machine.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use splay_model::seed::Seed;
use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::{Simulation, SimulationConfig};

use super::*;

/// Tolerance of a median, without and with random losses. With losses, single times of the kernel spread by a factor of
/// up to ten.
const TOLERANCE: (f64, f64) = (0.15, 0.35);

const LOSSY_SEEDS: u64 = 101;

/// A known difference: the kernel lets a small send buffer overflow several times, and is faster than the model.
const SLOWER_THAN_LINUX: &str = "send-buffer";

fn simulate(program: &Arc<Program>, arguments: &[&str], model: &ModelConfig, seed: u64) -> f64 {
    let config = SimulationConfig {
        arguments: arguments.iter().map(ToString::to_string).collect(),
        instances: 2,
        seed: Seed::new(seed),
        network: NetworkConfig { model: Some(model.clone()), ..NetworkConfig::default() },
        ..SimulationConfig::new(program.clone())
    };
    let seconds = Rc::new(Cell::new(f64::INFINITY));
    let printed = seconds.clone();
    let sink = move |report: Event| {
        if let EventKind::Output { line, .. } = &report.what {
            printed.set(String::from_utf8_lossy(line).split(' ').nth(2).unwrap().parse().unwrap());
        }
    };
    Simulation::new(config, Recorder::new(), sink).unwrap().run(Duration::from_secs(600)).unwrap();
    seconds.get()
}

#[test]
#[ignore = "full tier: slow"]
fn exchanges_take_as_long_as_on_linux() {
    compare_with_linux("blocks");
}

#[test]
#[ignore = "full tier: slow"]
fn batched_transfers_take_as_long_as_on_linux() {
    compare_with_linux("whole");
}

fn compare_with_linux(reads: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/bench/lua/tcp.lua");
    let (program, mut misses) = (Arc::new(Program::load(&file).unwrap()), Vec::new());
    for line in include_str!("linux.csv").lines().skip(1) {
        let cells: Vec<&str> = line.split(',').collect();
        let [round_trip_ms, mbps, loss_percent, queue, linux] =
            [2, 3, 4, 5, 6].map(|n| cells[n].parse::<f64>().unwrap());
        let model = ModelConfig {
            bandwidth_bps: Some((mbps * 1e6) as u64),
            loss: loss_percent / 100.0,
            queue_packets: Some(queue as u32),
            ..ModelConfig::new(DelaySource::AllPairs(Latency::Constant(Duration::from_secs_f64(
                round_trip_ms / 2e3,
            ))))
        };
        let (seeds, tolerance) = if model.loss > 0.0 { (LOSSY_SEEDS, TOLERANCE.1) } else { (1, TOLERANCE.0) };
        let mut times: Vec<f64> =
            (1..=seeds).map(|seed| simulate(&program, &[cells[0], cells[1], reads], &model, seed)).collect();
        times.sort_by(f64::total_cmp);
        let median = times[times.len() / 2];
        if ((median / linux - 1.0).abs() > tolerance) != (cells[0] == SLOWER_THAN_LINUX) {
            misses.push(format!("{line}: {median} s"));
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}
