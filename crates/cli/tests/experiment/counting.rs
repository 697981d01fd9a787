//! Tests which time, nodes, requests and runs count, against hand counts. `exports/rules.py` recounts them on random inputs.

use crate::experiment::numbers::Study;
use crate::support::experiment::{column, experiment, says};
use crate::support::{Outcome, Workspace};

fn cells<const N: usize>(study: &Study, metrics: [&str; N]) -> [String; N] {
    metrics.map(|metric| column(&study.workspace, metric).join(" "))
}

/// Sends 100 datagrams of one byte at the start, and then one in the middle of each second.
const JOIN_AND_BEAT: &str = "local udp = socket.udp()
    for _ = 1, 100 do udp:sendto('x', job.me.ip, 9) end
    events.sleep(0.5)
    while true do udp:sendto('x', job.me.ip, 9) measure('beat', misc.time() % 100) events.sleep(1) end";

#[test]
fn the_warm_up_applies_to_traffic_and_to_the_nodes_that_divide_it() {
    let keys = "groups = { a = 1, b = 2 }\nfor = '10s'\nwarm_up = '2s'\nfaults = 'at 6s crash {3}'\n\
                plot = [{ x = 'a', y = 'a/messages', warm_up = 0 }, { x = 'a', y = 'a/messages', warm_up = 4.5 }]";
    let study = Study::run(JOIN_AND_BEAT, keys, &[]).ended(0);
    assert_eq!(
        cells(&study, ["messages", "bytes", "b/messages", "live", "b/live"]),
        ["8", "8", "8", "2.5", "1.5"]
    );
    assert_eq!([study.column(1, "a/messages"), study.column(2, "a/messages")], ["110", "5"]);
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
    let show = |table: &str| {
        study.workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}\ntable = [{{ {table} }}]"));
        experiment(&study.workspace, &["show", "e.toml"])
    };
    says(&show("columns = 'a/calls'").ended(4), "`a/calls` is only counted for the whole run");
    show("columns = 'a/calls', warm_up = 0").ended(0);
}

#[test]
fn a_crashed_node_stops_counting_but_a_finished_one_does_not() {
    let body = "if job.position == 2 then require('splay.cli').crash(1, 4, 4) end
                events.sleep(job.position == 3 and 1 or 100)";
    for (warm_up, live) in [(0, "2.5"), (4, "2")] {
        let study =
            Study::run(body, &format!("instances = 3\nfor = '8s'\nwarm_up = {warm_up}"), &[]).ended(0);
        assert_eq!(cells(&study, ["live"]), [live]);
        assert!(!study.file("runs.csv").contains("crashed"));
    }
}

#[test]
fn a_real_run_is_flawed_if_its_time_is_up_before_all_instances_have_started() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local start = socket.gettime() while socket.gettime() - start < 0.02 do end
         events.run(function() events.sleep(100) end)",
    );
    says(
        &workspace.run(300, &["--for=0.1s", "--workers=1"]).ended(16),
        "hadn't started when the time was up",
    );
    let summary = workspace.summary();
    assert!(summary["mean_live"].as_f64().unwrap() <= 300.0 - summary["never_started"].as_f64().unwrap());
}

/// Requests take 0.25 s, and every fourth one fails.
const REQUESTS: &str = "require('splay.load').closed { clients = 1, request = function(_, number)
      events.sleep(0.25) return number % 4 > 0
    end }";

#[test]
fn a_failed_request_is_infinitely_slow_except_in_the_mean_of_successes() {
    let keys = "for = '4.1s'\nplot = [{ cdf = 'latency' }, { x = 'for', y = 'latency', y_label = 'delay' }]\n\
                table = [{ columns = ['latency', 'latency.p75', 'latency.p80', 'latency.above1', 'tail'] }]";
    let figures = [(
        "figures.lua",
        "return function(run) return { tail = math.min(run.figures['latency.p99'], 9) } end",
    )];
    let study = Study::with_files(REQUESTS, keys, &figures, &[]).ended(0);
    let metrics = [
        "latency",
        "latency.p75",
        "latency.p80",
        "latency.above1",
        "latency.count",
        "latency.missed",
        "tail",
    ];
    assert_eq!(cells(&study, metrics), ["0.25", "0.25", "inf", "0.25", "12", "4", "9"]);
    assert_eq!(study.column(1, "share"), "0.75");
    assert!(study.outcome.out.contains("latency of successes"), "{:#?}", study.outcome);
    assert!(study.file("plot-2.svg").contains("delay of successes"));
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
    let alone = Outcome::of(study.workspace.splay(&["sim", "app.lua", "-n=1", "--for=4.1s"])).ended(0);
    let words = alone.err.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("latency 16 ∞ 0.25 ∞ ∞ splay: latency of successes 12 0.25 0.25 0.25 0.25"),
        "{words}"
    );
}

#[test]
fn equal_delays_are_neither_above_nor_below_in_any_unit() {
    let body = "for _ = 1, 50 do
          events.sleep(math.random())
          local start = misc.time() events.sleep(0.15)
          measure('s', misc.time() - start) measure('ms', (misc.time() - start) * 1000)
        end";
    let keys = "plot = [{ histogram = 's', bin = 0.1 }, { cdf = 's', reference = 'all.csv', tolerance = 0.001 }]\n\
                table = [{ columns = ['s.above0.15', 's.below0.15', 'ms.above150', 'ms.below150', 's.above0.149999'] }]";
    let study = Study::with_files(body, keys, &[("all.csv", "s,share\n0.15,1\n")], &[]).ended(0);
    let metrics = ["s.above0.15", "s.below0.15", "ms.above150", "ms.below150", "s.above0.149999"];
    assert_eq!(cells(&study, metrics), ["0", "0", "0", "0", "1"]);
    assert_eq!([study.column(1, "s"), study.column(1, "share")], ["0.2", "1"]);
}

#[test]
fn every_kind_of_plot_says_which_runs_have_failed() {
    let body = "measure('delay', 1, 'k') events.sleep(2) assert(p.n == 1 or math.random() < 0.5)";
    let plots = [
        "x = 'n', y = 'delay'",
        "x = 'n', y = 'delay', style = 'box'",
        "x = 'instances', y = 'delay', by = 'n', style = 'heatmap'",
        "x = 'duration', y = 'delay', along = 'n'",
        "x = 'time', y = 'delay', by = 'n'",
        "x = 'key', y = 'delay', by = 'n'",
        "cdf = 'delay', by = 'n'",
        "histogram = 'delay', by = 'n'",
    ];
    let keys = format!(
        "seeds = '1-4'\ninstances = 1\narguments.n = [1, 2]\nplot = [{{ {} }}]",
        plots.join(" }, { ")
    );
    let study = Study::run(body, &keys, &["--matplotlib"]).ended(1);
    let failed = column(&study.workspace, "status").iter().filter(|status| *status != "0").count();
    assert!((1..4).contains(&failed));
    let text = format!("{failed} of 4 failed");
    assert!(study.outcome.out.contains(&text), "{:#?}", study.outcome);
    for number in 1..=8 {
        assert_eq!(study.column(number, "lacks"), format!(" {text}"), "plot {number}");
        assert_eq!(study.column(number, "delay"), if number <= 4 { "1 " } else { "1 1" }, "plot {number}");
        for ending in ["svg", "py"] {
            assert!(study.file(&format!("plot-{number}.{ending}")).contains(&text), "plot-{number}.{ending}");
        }
    }
}

#[test]
fn references_appear_along_time_and_in_heat_maps() {
    let keys = "instances = 2\nfor = '6s'\narguments = { n = [1, 2], mode = ['a', 'b'] }\nplot = [\
        { x = 'bytes', y = 'beat.count', along = 'time', every = 2, only = { n = 1, mode = 'a' }, reference = 'r.csv', tolerance = 0.1 },\
        { x = 'n', y = 'beat.count', by = 'mode', style = 'heatmap', reference = '77 * x' }]";
    for (reference, status) in [(4, 0), (5, 1)] {
        let file = format!("bytes,beat.count\n206,{reference}\n");
        let study =
            Study::with_files(JOIN_AND_BEAT, keys, &[("r.csv", &file)], &["--matplotlib"]).ended(status);
        for picture in ["plot-2.svg", "plot-2.py"] {
            assert_eq!(study.file(picture).matches("ref. 154").count(), 2, "{picture}");
        }
    }
}

#[test]
fn an_offline_period_revives_no_crashed_node() {
    let body = "if job.position == 2 then events.sleep(3) require('splay.measure_core').record('cli_crashed', 1) os.exit(0) end events.sleep(99)";
    let keys = "for = '10s'\nwarm_up = '2s'\nchurn = 't'";
    let study = Study::with_files(body, keys, &[("t", "0\n0 4o 6\n")], &[]).ended(0);
    assert_eq!(cells(&study, ["live"]), ["1.125"]);
}

#[test]
fn a_request_that_hangs_during_a_warm_up_belongs_to_it() {
    for (of_load, of_experiment) in [(0, 10), (10, 0)] {
        let body = format!(
            "local function request(number)
               if number % 10 == 0 then measure('hung', 1) events.sleep(misc.time() - job.started < 15 and 1e6 or 0) end
               events.sleep(0.1)
             end
             require('splay.load').open {{ rate = 10, warm_up = {of_load}, request = request }}
             events.sleep(99)"
        );
        let keys = |warm_up| format!("for = '20s'\nwarm_up = '{warm_up}s'");
        let count = |body: &str, warm_up, metric| {
            cells(&Study::run(body, &keys(warm_up), &[]).ended(0), [metric])[0].parse::<f64>().unwrap()
        };
        let expected = count(&body, 10, "hung.count") - count(&body, 15, "hung.count");
        assert!(expected > 0.0);
        assert_eq!(count(&body, of_experiment, "latency.missed"), expected, "{of_load}");
    }
}

/// Requests of a round duration begin and end at the very instants at which `pending` is recorded.
#[test]
fn a_hung_request_counts_for_its_operation_too() {
    for seconds in [0.25, 0.1, 0.37] {
        let body = format!(
            "local reads = 0
             local function read()
               reads = reads + 1
               events.sleep((reads == 9 or reads == 30) and 1e6 or {seconds})
             end
             local function update() events.sleep({seconds}) end
             require('splay.load').ycsb {{ workload = 'a', clients = 6, read = read, update = update }}
             events.sleep(99)"
        );
        let metrics = ["latency.missed", "read.latency.missed", "update.latency.missed", "read.latency.p100"];
        let study =
            Study::run(&body, &format!("for = '12s'\ntable = [{{ columns = {metrics:?} }}]"), &[]).ended(0);
        assert_eq!(cells(&study, metrics), ["2", "2", "0", "inf"], "{seconds}");
        assert!(!study.file("runs.csv").contains("load_pending"));
        let alone = Outcome::of(study.workspace.splay(&["sim", "app.lua", "-n=1", "--for=12s"])).ended(0);
        says(&alone, "read.latency of successes");
        assert!(
            !alone.err.contains("update.latency of") && !alone.err.contains("load_pending"),
            "{alone:#?}"
        );
    }
}

#[test]
fn a_measure_whose_name_resembles_a_workloads_is_shown() {
    let study = Study::run("measure('upload_pending', 7)", "instances = 1", &[]).ended(0);
    assert_eq!(cells(&study, ["upload_pending"]), ["7"]);
    says(&Outcome::of(study.workspace.splay(&["sim", "app.lua", "-n=1"])).ended(0), "upload_pending");
}

#[test]
fn the_rounding_of_the_clock_is_no_margin() {
    let body = "for _ = 1, 50 do
          events.sleep(math.random())
          local start = misc.time() events.sleep(0.15)
          measure('s', misc.time() - start) measure('ms', (misc.time() - start) * 1000)
          measure('near', 0.15 + 1e-8 * math.random())
        end";
    let study = Study::run(body, "seeds = '1-4'\ntable = [{ columns = ['s', 'ms', 'near'] }]", &[]).ended(0);
    let means = column(&study.workspace, "s");
    assert!(means.iter().any(|mean| *mean != means[0]));
    let seeds = Outcome::of(study.workspace.splay(&["sim", "app.lua", "-n=1", "--seeds=1-4"])).ended(0);
    study.workspace.write(
        "later.lua",
        &study.workspace.read("app.lua").replace("(math.random())", "(2 * math.random())"),
    );
    let compared = experiment(&study.workspace, &["compare", "e.toml", "later.lua"]).ended(0);
    // Only `near` really varies.
    for (text, margins) in [(study.outcome.out, 1), (seeds.err, 1), (compared.out, 0)] {
        let small = text.split("± ").skip(1).filter(|margin| margin.trim_start().starts_with("0.00000"));
        assert!(text.contains("0.15") && small.count() == margins, "{text}");
    }
}

#[test]
fn a_row_with_failed_runs_has_the_same_n_in_every_format() {
    let keys = "seeds = '1-4'\ninstances = 1\ntable = [{ columns = 'delay' }]";
    let study = Study::run("measure('delay', 1) assert(math.random() < 0.5)", keys, &[]).ended(1);
    let n = column(&study.workspace, "status").iter().filter(|status| *status == "0").count();
    assert!((1..4).contains(&n));
    assert!(study.file("table-1.csv").contains(&format!(",,{n},")), "{}", study.file("table-1.csv"));
    assert!(study.file("table-1.tex").contains(&format!("  {n} & ")), "{}", study.file("table-1.tex"));
}

#[test]
fn an_open_loop_makes_no_requests_for_its_time_offline() {
    let body = "require('splay.load').open { rate = 10, request = function() events.sleep(0.01) end } events.sleep(999)";
    let study = Study::with_files(body, "for = '110s'\nchurn = 't'", &[("t", "0 5o 105\n")], &[]).ended(0);
    let [count, longest] =
        cells(&study, ["latency.count", "latency.p99"]).map(|cell| cell.parse::<f64>().unwrap());
    assert!((60.0..140.0).contains(&count) && longest < 0.02, "{count} {longest}");
}

#[test]
fn a_plot_along_time_shows_a_measure_against_a_running_total() {
    let keys =
        "instances = 2\nfor = '6s'\nplot = [{ x = 'bytes', y = 'beat.count', along = 'time', every = 2 }]";
    let study = Study::run(JOIN_AND_BEAT, keys, &[]).ended(0);
    assert_eq!(
        ["time", "bytes", "beat.count"].map(|name| study.column(1, name)),
        ["0 2 4", "204 208 212", "4 4 4"]
    );
    assert!(study.file("plot-1.svg").contains("bytes in total"));
}

#[test]
fn seeds_print_the_means_of_their_measures() {
    let workspace = Workspace::with(
        "local measure = require 'splay.measure' measure('hops', job.position) measure('noise', math.random())
         if math.random() < 0.3 then measure('rare', 1) end",
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n=2", "--seeds=1-6"])).ended(0);
    for text in ["hops: 1.5 ± 0\n", "noise: 0.", " of 6 ha"] {
        says(&outcome, text);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn each_job_gets_all_the_files_of_a_list() {
    let workspace = Workspace::with(
        "require('splay.measure')('sum', io.open 'a.txt':read '*n' + io.open 'b.txt':read '*n')",
    );
    workspace
        .write("e.toml", "app = 'app.lua'\nengine = 'testbed'\ninstances = 1\nfile = ['a.txt', 'b.txt']");
    workspace.write("a.txt", "3\n");
    for (second, sum) in [("4\n", "7"), ("5\n", "8")] {
        workspace.write("b.txt", second);
        crate::support::testbed::inside(&workspace, 1, "splay experiment run e.toml").ended(0);
        assert_eq!(column(&workspace, "sum"), [sum]);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_finished_job_still_has_its_samples() {
    let workspace = Workspace::with("require('splay.measure')('hops', job.position, '=1+1')");
    let script = "splay submit app.lua -n 2 --wait --results kept
        splay job \"$(splay jobs | grep -oE -m1 'j[0-9a-f]{12}')\" --samples > later.csv
        diff <(sort later.csv) <(sort kept/app/latest/samples.csv)";
    crate::support::testbed::inside(&workspace, 1, script).ended(0);
    assert!(workspace.read("later.csv").contains(",2,hops,2.0,'=1+1\n"), "{}", workspace.read("later.csv"));
}
