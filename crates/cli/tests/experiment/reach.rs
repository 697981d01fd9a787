//! Tests CDFs over nodes against hand counts.

use crate::experiment::numbers::Study;
use crate::support::experiment::{column, experiment};

/// Node 1 publishes. Message 1 takes 1 s to reach nodes 2 to 8, message 2 takes 2 s to reach nodes 2 to 4, and any further
/// message reaches nobody.
const SPREAD: &str = "for message, last in ipairs { 8, 4 } do
      if job.position > 1 and job.position <= last then measure('arrival', message, message) end
    end";

#[test]
fn the_curve_ends_at_the_fraction_that_was_reached() {
    let keys = "seeds = '1-2'\ninstances = 10\narguments.n = [2, 4]\n\
                plot = [{ cdf = 'arrival', over = 'nodes', messages = 'n', by = 'n' }, { cdf = 'arrival', only.n = 2 }]";
    let study = Study::run(SPREAD, keys, &["--matplotlib"]).ended(0);
    // 7 and then 10 arrivals, of 20 and of 40.
    assert_eq!([study.column(1, "arrival"), study.column(1, "share")], ["1 2 1 2", "0.35 0.5 0.175 0.25"]);
    assert_eq!([study.column(1, "n"), study.column(2, "share")], ["2 2 2 2", "0.7 1"]);
    for name in ["plot-1.svg", "plot-1.py"] {
        assert!(study.file(name).contains("fraction of nodes"), "{name}");
    }
    assert!(study.file("plot-1.py").contains("(0.0, 1.04)"), "the axis includes 1");
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
    study.said("no node recorded `arrival` for 2 of the 4 messages in the run with seed 1, n 4; 2 runs");
}

#[test]
fn receivers_leave_out_the_publisher() {
    let keys = "instances = 11\nplot = [{ cdf = 'arrival', over = 'receivers', messages = 2, reference = 'x.csv', tolerance = 0 }]";
    let study = Study::with_files(SPREAD, keys, &[("x.csv", "arrival,share\n1,0.35\n9,0.5\n")], &[]).ended(0);
    assert!(study.file("plot-1.svg").contains("fraction of receivers"));
    study.said("2 of 2 values within");
}

#[test]
fn a_publisher_that_records_nothing_gets_a_hint() {
    let keys = "instances = 4\nplot = [{ cdf = 'arrival', over = 'nodes', messages = 2 }]";
    Study::run(SPREAD, keys, &[]).ended(0).said("lacks one node per message");
}

#[test]
fn each_group_is_a_fraction_of_its_members() {
    let keys = "groups = { near = 4, far = 5, cut = 1 }\n\
                plot = [{ cdf = ['near/arrival', 'far/arrival', 'cut/arrival'], over = 'nodes', messages = 2 }]";
    let study = Study::run(SPREAD, keys, &[]).ended(0);
    assert_eq!(study.column(1, "line"), "near/arrival near/arrival far/arrival cut/arrival");
    // 3 and then 6 of 8, 4 of 10, and none of 2.
    assert_eq!(study.column(1, "share"), "0.375 0.75 0.4 0");
    Study::run(SPREAD, &keys.replace("cut/", "cot/"), &[]).ended(4).said("no run measures `cot/arrival`");
}

#[test]
fn a_node_that_restarts_counts_once_and_one_that_is_down_still_counts() {
    let keys = "instances = 4\nfor = '6s'\nfaults = \"at 0.5s crash {4}\\nat 2s restart {3}\"\n\
                plot = [{ cdf = 'arrival', over = 'nodes', messages = 1 }]";
    let study = Study::run("events.sleep(1) measure('arrival', 1) events.sleep(9)", keys, &[]).ended(0);
    assert_eq!(column(&study.workspace, "arrival.count"), ["4"]);
    assert_eq!(study.column(1, "share"), "0.75");
    study.said("a fraction of all 4 nodes that ever started");
}

#[test]
fn samples_that_contradict_the_plot_are_errors() {
    let keys = "instances = 10\nplot = [{ cdf = 'arrival', over = 'nodes', messages = 1 }]";
    Study::run(SPREAD, keys, &[])
        .ended(4)
        .said("e.toml:3: `arrival` in the run with seed 1: its samples have 2 different keys");
    Study::run("measure('arrival', 1) measure('arrival', 2)", keys, &[]).ended(4).said("has several samples");
}

#[test]
fn a_message_that_starts_to_spread_during_the_warm_up_is_left_out() {
    let program =
        "events.sleep(job.position) measure('arrival', 9, 1) events.sleep(5) measure('arrival', 1, 2)";
    let keys = "instances = 4\nwarm_up = '2.5s'\nplot = [{ cdf = 'arrival', over = 'nodes', messages = 1 }]";
    let study = Study::run(program, keys, &[]).ended(0);
    assert_eq!([study.column(1, "arrival"), study.column(1, "share")], ["1", "1"]);
}
