//! `load.ycsb`: its proportions, measures and history.

use std::collections::BTreeSet;

use super::*;

const PROGRAM: &str = include_str!("ycsb.lua");
const SIM: &str = "sim app.lua -n 3 --seed 1 --latency 1ms --for 4s";

fn values(samples: &[Row], measure: &str) -> Vec<f64> {
    samples.iter().filter(|row| row["measure"] == measure).map(|row| number(row, "value")).collect()
}

#[test]
fn the_core_workloads_have_their_published_proportions() {
    // Each operation, its share and its seconds.
    let workloads: [(&str, &[(&str, f64, f64)]); 6] = [
        ("a", &[("read", 0.5, 0.012), ("update", 0.5, 0.022)]),
        ("b", &[("read", 0.95, 0.012), ("update", 0.05, 0.022)]),
        ("C", &[("read", 1.0, 0.012)]),
        ("d", &[("read", 0.95, 0.012), ("insert", 0.05, 0.032)]),
        ("e", &[("scan", 0.95, 0.042), ("insert", 0.05, 0.032)]),
        ("f", &[("read", 0.5, 0.012), ("read_modify_write", 0.5, 0.034)]),
    ];
    let workspace = Workspace::with(PROGRAM);
    for ((workload, operations), kind) in workloads.into_iter().zip(["closed", "open"].into_iter().cycle()) {
        let outcome =
            splay_with(&workspace, &format!("{SIM} -- workload={workload} loop={kind}"), &[]).ended(0);
        let reads_and_writes = !["C", "e"].contains(&workload);
        assert!(!reads_and_writes || outcome.err.contains("checks held: `store`"), "{outcome:#?}");
        let samples = rows(&workspace.result("samples.csv"));
        let total = values(&samples, "latency").len() as f64;
        for (operation, share, seconds) in operations {
            let own = values(&samples, &format!("{operation}.latency"));
            let deviation = (total * share * (1.0 - share)).sqrt();
            assert!((own.len() as f64 - total * share).abs() <= 4.0 * deviation, "{workload}, {operation}");
            assert!(!own.is_empty() && own.iter().all(|value| (value - seconds).abs() < 1e-5), "{own:?}");
        }
        let inserted: Vec<u64> = values(&samples, "insert").iter().map(|key| *key as u64).collect();
        let distinct: BTreeSet<u64> = inserted.iter().copied().filter(|key| *key > 50).collect();
        assert_eq!(distinct.len(), inserted.len());
        if workload == "d" {
            let read = values(&samples, "read");
            let new: Vec<u64> = read.iter().map(|key| *key as u64).filter(|key| *key > 50).collect();
            assert!(2 * new.len() > read.len() && new.iter().all(|key| distinct.contains(key)));
        }
        if workload == "e" {
            let lengths = values(&samples, "length");
            assert!(lengths.contains(&1.0) && lengths.contains(&100.0) && !lengths.contains(&101.0));
        }
    }
}

#[test]
fn the_history_shows_a_wrong_store_and_allows_unknown_outcomes() {
    let workspace = Workspace::with(PROGRAM);
    for bug in ["caches", "truncates"] {
        let outcome = splay_with(&workspace, &format!("{SIM} -- loop=open bug={bug}"), &[]).ended(1);
        assert!(outcome.err.contains("not linearizable"), "{outcome:#?}");
    }
    let outcome = splay_with(&workspace, &format!("{SIM} -- bug=times_out"), &[]).ended(0);
    assert!(outcome.err.contains("checks held: `store`"), "{outcome:#?}");
    let samples = rows(&workspace.result("samples.csv"));
    assert!(!values(&samples, "failed").is_empty());
    assert_eq!(values(&samples, "update.failed"), values(&samples, "failed"));
}

/// A client that keeps every value that it has read misses its own writes, but never goes back in time.
#[test]
fn each_client_is_a_session() {
    let workspace = Workspace::with(PROGRAM);
    for kind in ["closed", "open"] {
        let command = format!("{SIM} -- loop={kind} bug=caches");
        splay_with(&workspace, &format!("{command} level=read-your-writes"), &[]).ended(1);
        let outcome = splay_with(&workspace, &format!("{command} level=monotonic-reads"), &[]).ended(0);
        assert!(outcome.err.contains("checks held: `store`"), "{outcome:#?}");
    }
}

#[test]
fn an_experiment_counts_zero_failures_of_an_operation() {
    let workspace = Workspace::with(PROGRAM);
    let file = "app = 'app.lua'\ninstances = 2\nfor = '2s'\n[[table]]\ncolumns = ['update.failed.count']";
    workspace.write("e.toml", file);
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    assert_eq!(
        number(&rows(&workspace.read("runs/experiments/e/table-1.csv"))[0], "update.failed.count"),
        0.0
    );
}

/// The long tier runs the whole experiment.
#[test]
#[ignore = "full tier: slow"]
fn the_evaluation_of_the_guide_shows_the_sites_and_the_crash() {
    let [program, file] =
        ["store.lua", "evaluation.toml"].map(|name| app(&format!("docs/code/evaluation/{name}")));
    for path in [&program, &file] {
        assert!(std::fs::read_to_string(path).unwrap().lines().count() <= 40, "{path}");
    }
    let workspace = Workspace::new();
    splay_with(&workspace, "experiment run --seeds 1 --only protocol=raft --only threads=1,4", &[&file])
        .ended(0);
    let plot =
        |number: u32| rows(&workspace.read(&format!("runs/experiments/evaluation/plot-{number}.tidy.csv")));
    let sites = plot(1);
    assert_eq!(sites.len(), 5);
    // The round trips to Virginia and from there to Dublin. Processing and jitter add a little.
    for (site, seconds) in [("Virginia", 0.069), ("Dublin", 0.136), ("Tokyo", 0.214)] {
        let bar = sites.iter().find(|row| row["site"] == site).expect(site);
        assert!((seconds..seconds + 0.01).contains(&number(bar, "latency.median")), "{bar:?}");
    }
    let throughput: Vec<f64> = plot(4).iter().map(|row| number(row, "throughput")).collect();
    // The outage takes most of two seconds, which needn't include a whole one.
    let has_outage = throughput.array_windows().any(|[first, second]| first + second < throughput[0] / 4.0);
    assert!(throughput[0] > 100.0 && has_outage && throughput.last() > Some(&50.0), "{throughput:?}");
}
