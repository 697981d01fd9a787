//! Compares the adaptive windows of Raft and PBFT with fixed ones, where pipelining helps and where it does harm.
//! `scripts/bench/pipelining` prints a table for the same settings.

use super::regions::{PROGRAM, latencies};
use super::splay;
use crate::support::Workspace;

const REGIONS: &str = include_str!("../../../../docs/code/evaluation/regions.csv");

/// Each of the default's figures can be this multiple of the best fixed window's.
const TOLERANCE: f64 = 1.1;

struct Setting {
    options: &'static str,
    load: &'static str,
    seeds: u64,
}

/// The highest load of the manual's evaluation.
const MANUAL: Setting = Setting {
    options: "--topology regions.csv --jitter 2ms --cpu-model send=500us,receive=500us --groups replicas=5,clients=5",
    load: "threads=64",
    seeds: 3,
};
const BUSY_PROCESSORS: Setting = Setting {
    options: "--latency 20ms --cpu-model send=500us,receive=500us --groups replicas=7,clients=4",
    load: "threads=16",
    seeds: 3,
};
const SLOW_LINKS: Setting = Setting {
    options: "--latency 20ms --bandwidth 1Mbps --groups replicas=5,clients=4",
    load: "threads=16 bytes=100",
    seeds: 3,
};
/// A single loss can stall PBFT for a second, so runs differ widely.
const LOSS: Setting = Setting {
    options: "--latency 20ms --loss 1% --groups replicas=4,clients=4",
    load: "threads=4",
    seeds: 30,
};
const WIDE_AREA: Setting =
    Setting { options: "--latency 50ms --groups replicas=4,clients=4", load: "rate=25", seeds: 3 };

/// Returns the mean latency, its 99th percentile and the time between two commands, in milliseconds. The last one shows a
/// window that leaves commands unfinished.
fn measure(setting: &Setting, protocol: &str, window: &str) -> [f64; 3] {
    let (workspace, mut all) = (Workspace::with(PROGRAM), Vec::new());
    workspace.write("regions.csv", REGIONS);
    for seed in 1..=setting.seeds {
        let arguments =
            format!("over={protocol} {protocol}.leader=1 warm_up=2 timeout=60 {} {window}", setting.load);
        splay(
            &workspace,
            format!("sim app.lua --seed {seed} --for 15s {} -- {arguments}", setting.options).trim(),
        )
        .ended(0);
        all.extend(latencies(&workspace, None));
    }
    all.sort_by(f64::total_cmp);
    let (count, measured_ms) = (all.len() as f64, 12_000.0 * setting.seeds as f64);
    [all.iter().sum::<f64>() / count, all[all.len() * 99 / 100], measured_ms / count]
}

/// Returns the figures of the default, and of the window that was the default before it adapted.
fn compare(setting: &Setting, protocol: &str) -> [[f64; 3]; 2] {
    // Raft's setting is only an upper limit, so it has no large fixed window.
    let windows: &[u32] = if protocol == "raft" { &[1] } else { &[4, 1, 24] };
    let default = measure(setting, protocol, "");
    let fixed = Vec::from_iter(
        windows.iter().map(|size| measure(setting, protocol, &format!("{protocol}.window={size}"))),
    );
    let is_close = |figures: &[f64; 3]| (0..3).all(|index| default[index] <= TOLERANCE * figures[index]);
    assert!(
        fixed.iter().all(is_close),
        "{protocol} {}: {default:.1?} against {fixed:.1?} ms",
        setting.options
    );
    [default, fixed[0]]
}

#[test]
#[ignore = "full tier: slow"]
fn both_logs_pipeline_across_a_wide_area() {
    for (protocol, delays) in [("raft", 4.0), ("pbft", 5.0)] {
        let [default, fixed] = compare(&WIDE_AREA, protocol);
        assert!(default[1] <= TOLERANCE * delays * 50.0, "{protocol}: {default:.0?} ms");
        assert!(fixed[1] > TOLERANCE * default[1], "{protocol}: {fixed:.0?} ms");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn raft_pipelines_again_after_the_network_has_become_slower() {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("faults", "at 8s delay 30ms");
    let options = "--latency 20ms --groups replicas=3,clients=1 --faults faults --for 22s";
    splay(&workspace, &format!("sim app.lua {options} -- raft.leader=1 rate=100 warm_up=18")).ended(0);
    let longest = latencies(&workspace, None).into_iter().reduce(f64::max).expect("some commands");
    assert!(longest <= TOLERANCE * 4.0 * 50.0, "{longest} ms");
}

/// About 6,000 commands finish before the crash. If the new view arrives too late, view changes follow each other instead.
#[test]
#[ignore = "full tier: slow"]
fn pbft_replaces_its_primary_under_the_manuals_highest_load() {
    let workspace = Workspace::with(include_str!("../../../../docs/code/evaluation/store.lua"));
    workspace.write("regions.csv", REGIONS);
    workspace.write("faults", "at 8s crash 1 of replicas where `log:is_leader()`");
    let options = format!("--seed 4 --for 20s --faults faults {}", MANUAL.options);
    splay(&workspace, &format!("sim app.lua {options} -- protocol=pbft {}", MANUAL.load)).ended(0);
    let commands = latencies(&workspace, None).len();
    assert!(commands > 9000, "{commands} commands");
}

mod long {
    use super::*;

    macro_rules! settings {
        ($($name:ident: $setting:expr,)*) => {
            $(#[test]
            #[ignore = "long tier"]
            fn $name() {
                compare(&$setting, "raft");
                compare(&$setting, "pbft");
            })*
        };
    }

    settings! {
        in_the_manuals_evaluation: MANUAL,
        with_busy_processors: BUSY_PROCESSORS,
        on_slow_links: SLOW_LINKS,
        under_loss: LOSS,
    }
}
