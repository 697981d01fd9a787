//! Tests the metrics that are computed when a file names them, pooled repetitions, and unknown metrics, against hand
//! counts. `exports/churn.py` recounts them on random inputs.

use crate::experiment::numbers::Study;
use crate::support::Outcome;
use crate::support::experiment::{column, experiment};

/// Node 1 publishes after 1 s and after 5 s. Node N gets the first message after (N - 1) / 10 s, and only nodes 2 and 3
/// get the second.
const SPREAD: &str = "local delay = (job.position - 1) / 10
    events.sleep(1 + delay) measure('arrival', delay, 'a')
    events.sleep(4) if job.position <= 3 then measure('arrival', delay, 'b') end
    events.sleep(100)";

fn cells<const N: usize>(study: &Study, metrics: [&str; N]) -> [String; N] {
    metrics.map(|metric| column(&study.workspace, metric).join(" "))
}

#[test]
fn a_message_that_never_gets_there_makes_the_mean_infinite() {
    let keys = "instances = 10\nfor = '9s'\nplot = [{ cdf = 'arrival.reach90' }, { x = 'instances', y = 'arrival.reach90' }]\n\
                table = [{ columns = ['arrival.reach30', 'arrival.reach90', 'arrival.reach90.p50', 'arrival.reached'] }]";
    let study = Study::run(SPREAD, keys, &[]).ended(0).said("1 of 2 messages never reached 90% of the nodes");
    let metrics = [
        "arrival.reach30",
        "arrival.reach90",
        "arrival.reach90.p50",
        "arrival.reach90.missed",
        "arrival.reached",
    ];
    assert_eq!(cells(&study, metrics), ["0.2", "inf", "0.8", "1", "0.65"]);
    assert_eq!([study.column(1, "arrival.reach90"), study.column(1, "share")], ["0.8", "0.5"]);
    assert!(
        study.outcome.out.contains('∞') && study.file("plot-2.svg").contains('∞'),
        "{:#?}",
        study.outcome
    );
    assert!(!study.outcome.err.contains("warning"), "{:#?}", study.outcome);
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
fn messages_that_the_end_of_the_run_cuts_short_are_left_out() {
    let file =
        |keys: &str, metric: &str| format!("instances = 10\n{keys}\ntable = [{{ columns = '{metric}' }}]");
    for (keys, metric, value) in [
        // The second message has had 0.5 s, and the first needed 0.9 s.
        ("for = '5.5s'", "arrival.reached", "1"),
        ("for = '5.5s'", "arrival.reach90", "0.8"),
        ("for = '5.5s'", "arrival.reach30", "0.2"),
        ("for = '5.5s'\nreach_within = '1s'", "arrival.reached", "1"),
        ("for = '2s'", "arrival.reached", "1"),
    ] {
        let study = Study::run(SPREAD, &file(keys, metric), &[]).ended(0);
        assert_eq!(cells(&study, [metric]), [value], "{keys}");
        assert!(!study.outcome.err.contains("warning"), "{keys}: {:#?}", study.outcome);
    }
    Study::run(SPREAD, &file("for = '1.45s'", "arrival.reached"), &[]).ended(4).said("early enough to judge");
    // Nothing is on its way when the programs have finished.
    let study =
        Study::run(&SPREAD.replace("events.sleep(100)", ""), &file("", "arrival.reached"), &[]).ended(0);
    assert_eq!(cells(&study, ["arrival.reached"]), ["0.65"]);
}

#[test]
fn a_miswritten_number_in_a_name_gets_a_hint() {
    for (metric, hint) in [
        ("arrival.reach0.95", "as in `arrival.reach95` for 95%"),
        ("arrival.reach0.5.median", "a percentage from 1 to 100"),
        ("arrival.above20ms", "as in `arrival.above0.02`"),
        ("arrival.reach95.below1s", "as in `arrival.reach95.below0.02`"),
    ] {
        let keys = format!("table = [{{ columns = '{metric}' }}]");
        Study::run("measure('arrival', 0, 1)", &keys, &[]).ended(4).said(hint);
    }
}

#[test]
fn only_nodes_that_stay_up_count() {
    // Node 4 exits before the first message, node 3 is down when it's published, and node 2 crashes 6 s later.
    let program = format!("if job.position == 4 then events.exit() return end {SPREAD}");
    let keys = "instances = 5\nfor = '9s'\nfaults = \"at 0.5s crash {3} for 1s\\nat 7s crash {2}\"\n\
                plot = [{ x = 'key', y = 'arrival.reached' }]";
    // Nodes 1 and 5 count for `a`, and node 3 too for `b`, which it records at 6.7 s.
    assert_eq!(Study::run(&program, keys, &[]).ended(0).column(1, "arrival.reached"), "1 0.6666666666666666");
    // Now node 2 counts too, but nodes 3 and 5 are too late.
    let study = Study::run(&program, &format!("reach_within = '250ms'\n{keys}"), &[]).ended(0);
    assert_eq!(study.column(1, "arrival.reached"), "0.6666666666666666 0.5");
}

#[test]
fn samples_that_cannot_show_the_reach_are_refused_or_warned_about() {
    let keys = "instances = 3\ntable = [{ columns = 'arrival.reached' }]";
    Study::run("measure('arrival', 0) measure('arrival', 1)", keys, &[])
        .ended(4)
        .said("several samples of `arrival`");
    Study::run("if job.position > 1 then measure('arrival', 0.1, 1) end", keys, &[])
        .ended(0)
        .said("unless each publisher records 0");
    Study::run("measure('arival', 0, 1)", keys, &[]).ended(4).said("no run measures `arrival.reached`");
}

#[test]
fn runs_without_sessions_count_only_if_no_node_was_down() {
    let table = "table = [{ columns = 'arrival.reached' }]";
    for (faults, status) in [("", 0), ("at 7s crash {2}", 4)] {
        let keys = format!("instances = 10\nfor = '9s'\nfaults = '{faults}'");
        let study = Study::run(SPREAD, &keys, &[]).ended(0);
        let run =
            study.workspace.path().join("runs/experiments/e/runs").join(&column(&study.workspace, "id")[0]);
        for name in ["sessions.csv.gz", "crc32.json"] {
            std::fs::remove_file(run.join(name)).unwrap();
        }
        study.workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}\n{table}"));
        let shown = experiment(&study.workspace, &["show", "e.toml"]).ended(status);
        assert!(
            if status == 0 {
                shown.out.contains("0.65")
            } else {
                shown.err.contains("when its nodes were up")
            },
            "{shown:#?}"
        );
    }
}

#[test]
fn the_users_names_keep_their_meaning() {
    let figures =
        [("figures.lua", "return function() return { utilization = 7, ['arrival.reached'] = 8 } end")];
    let keys = "table = [{ columns = ['utilization', 'arrival.reached', 'cpu_seconds', 'arrival.above1'] }]";
    let program =
        "measure('arrival', 1) measure('arrival', 2) measure('cpu_seconds', 9) measure('arrival.above1', 6)";
    let study = Study::with_files(program, keys, &figures, &[]).ended(0);
    assert_eq!(
        cells(&study, ["utilization", "arrival.reached", "cpu_seconds", "arrival.above1"]),
        ["7", "8", "9", "6"]
    );
}

#[test]
fn utilization_counts_the_cores_of_live_nodes() {
    let program = "if job.position <= 2 then require('splay.cpu').spend(2) end events.sleep(100)";
    let keys = "for = '8s'\nfaults = 'at 4s crash {2}'\ngroups = { servers = '2:cores=4', clients = 3 }\n\
                table = [{ columns = ['servers/cpu_seconds', 'servers/utilization', 'clients/utilization', 'utilization'] }]";
    let study = Study::run(program, keys, &[]).ended(0);
    let shown =
        cells(&study, ["servers/cpu_seconds", "servers/utilization", "clients/utilization", "utilization"]);
    // 4 s of work, by 1.5 live servers that have 48 core seconds. The clients have another 24.
    assert_eq!(shown, [4.0 / 1.5, 4.0 / 48.0, 0.0, 4.0 / 72.0].map(|value: f64| value.to_string()));
}

#[test]
fn an_interval_over_repetitions_counts_their_levels() {
    let keys = "seeds = '1-4'\ninstances = 1\nrepetitions = 'n'\narguments.n = [1, 2, 6]\n\
                plot = [{ x = 'instances', y = 'size' }, { x = 'n', y = 'size' }]";
    let study = Study::run("measure('size', p.n)", keys, &[]).ended(0);
    assert_eq!([study.column(1, "size"), study.column(1, "n"), study.column(2, "n_")], ["3", "3", "4 4 4"]);
    // t = 4.303 for two degrees of freedom, and the variance is 7.
    assert!((study.column(1, "margin").parse::<f64>().unwrap() - 6.572).abs() < 0.001);
    assert!(study.file("plot-1.svg").contains("3 levels of n"));
    assert_eq!(column(&study.workspace, "seed")[..4], ["1", "1000001", "2000001", "2"]);
    let part = experiment(&study.workspace, &["run", "e.toml", "--only=n=6"]).ended(0);
    assert!(part.err.contains("0 of them missing"), "{part:#?}");
    study.workspace.write("new.lua", &study.workspace.read("app.lua").replace("p.n)", "2 * p.n)"));
    let compared = experiment(&study.workspace, &["compare", "e.toml", "app.lua", "new.lua"]).ended(0);
    assert!(compared.out.contains("3.0 ± 6.6"), "{compared:#?}");
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
fn a_sweep_warns_early_about_an_unknown_metric_and_fails_at_the_end() {
    let keys = "seeds = '1-2'\narguments.n = [1, 2]\nplot = [{ x = 'n', y = 'hopz.p90' }]";
    let study = Study::run("measure('hops', 1)", keys, &["--jobs=1"])
        .ended(4)
        .said("e.toml:4: the first run does not measure `hopz.p90`")
        .said("e.toml:4: no run measures `hopz.p90`");
    assert_eq!(column(&study.workspace, "seed").len(), 4);
}

#[test]
fn a_sweep_continues_because_a_later_run_may_compute_any_name() {
    let program = "if job.total == 3 then measure(('spohzyx'):reverse(), 1) end";
    let keys = "instances = [1, 2, 3]\ntable = [{ columns = 'xyzhops' }]";
    Study::run(program, keys, &["--jobs=1"]).ended(0);
}

#[test]
fn the_summary_fits_the_terminal() {
    let program = "for i = 1, 12 do measure('a_long_name_' .. i, math.random()) end";
    let study = Study::run(program, "seeds = '1-2'\narguments.n = [1, 2]", &[]).ended(0);
    let shown = |columns: &str| {
        let mut command = study.workspace.splay(&["experiment", "show", "e.toml"]);
        command.env("COLUMNS", columns);
        Outcome::of(command).ended(0).out
    };
    let (whole, narrow) = (shown(""), shown("60"));
    assert_eq!(whole.lines().count(), 3);
    assert!(narrow.lines().all(|line| line.chars().count() <= 60), "{narrow}");
    for (number, row) in whole.lines().enumerate() {
        let (level, cells) = row.trim_start().split_once(' ').unwrap();
        let parts = narrow.lines().skip(number).step_by(4);
        let parts = parts.flat_map(|part| part.trim_start().strip_prefix(level).unwrap().split_whitespace());
        assert_eq!(Vec::from_iter(parts), Vec::from_iter(cells.split_whitespace()));
    }
}
