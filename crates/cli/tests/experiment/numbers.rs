//! Tests the numbers that `splay experiment` plots, with programs whose samples are known.

use crate::support::{Outcome, Workspace};

/// An experiment of one program, which has run.
pub struct Study {
    pub workspace: Workspace,
    pub outcome: Outcome,
}

impl Study {
    /// `body` is the main thread, with `measure` and the parameters `p.n` and `p.mode`. `keys` follow `app` in the file.
    pub fn run(body: &str, keys: &str, words: &[&str]) -> Study {
        Study::with_files(body, keys, &[], words)
    }

    pub fn with_files(body: &str, keys: &str, files: &[(&str, &str)], words: &[&str]) -> Study {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local measure = require 'splay.measure'
            local p = require('splay.cli').parameters {{ n = 1, mode = '' }}
            events.run(function() {body} end)"
        ));
        workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}\n"));
        files.iter().for_each(|(name, text)| workspace.write(name, text));
        let outcome = Outcome::of(workspace.splay(&[&["experiment", "run", "e.toml"], words].concat()));
        Study { workspace, outcome }
    }

    #[track_caller]
    pub fn ended(self, status: i32) -> Study {
        Study { outcome: self.outcome.ended(status), ..self }
    }

    #[track_caller]
    pub fn said(self, text: &str) -> Study {
        assert!(self.outcome.err.contains(text), "{text}: {:#?}", self.outcome);
        self
    }

    pub fn file(&self, name: &str) -> String {
        self.workspace.read(&format!("runs/experiments/e/{name}"))
    }

    /// The cells of a column of a plot's data, with spaces between them.
    pub fn column(&self, plot: u32, name: &str) -> String {
        let text = self.file(&format!("plot-{plot}.tidy.csv"));
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let column = reader.headers().unwrap().iter().position(|header| header == name).expect(&text);
        reader.records().map(|row| row.unwrap()[column].to_owned()).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn a_run_without_a_sample_counts_as_zero() {
    let keys = "seeds = '3-12'\ninstances = 1\nplot = [{ x = 'instances', y = 'failure.count' }, \
                { x = 'instances', y = 'failure' }, { x = 'key', y = 'failure.count' }]";
    let study = Study::run("if math.random() < 0.5 then measure('failure', 50, 'k') end", keys, &[]).ended(0);
    assert_eq!(study.file("runs.csv").lines().filter(|row| row.contains(",50,")).count(), 3);
    assert_eq!([study.column(1, "failure.count"), study.column(1, "n")], ["0.3", "10"]);
    assert_eq!([study.column(2, "failure"), study.column(2, "n")], ["", "3"]);
    assert_eq!(study.column(3, "failure.count"), "0.3");
    assert_eq!(study.column(2, "lacks"), "7 of 10 have no value");
    assert!(study.file("plot-2.svg").contains("instances 1: 7 of 10 have no value"));
    assert!(study.outcome.out.contains("7 of 10 have no value"), "{:#?}", study.outcome);
}

#[test]
fn a_repeated_run_has_the_counts_of_its_archive() {
    let files = [(
        "figures.lua",
        "return function(run) return { both = (run.figures['a.count'] or -2) + (run.figures['b.count'] or -2) } end",
    )];
    let body = "measure(p.mode, 1)";
    let study = Study::with_files(body, "arguments.mode = ['a', 'b']", &files, &["--jobs=1"]).ended(0);
    assert!(!study.file("runs.csv").contains(",-1"), "{}", study.file("runs.csv"));
    Outcome::of(study.workspace.splay(&["experiment", "pack", "e.toml"])).ended(0);
    Outcome::of(study.workspace.splay(&["experiment", "verify", "e.tar.gz", "--count=1"])).ended(0);
}

#[test]
fn a_count_of_nothing_differs_from_a_misspelt_name() {
    let never = "if p.n > 1 then measure('failure', 1) end";
    let keys = "instances = 1\nplot = [{ x = 'instances', y = 'failure.count' }]";
    // Finding the name in the program's source proves nothing.
    Study::run(never, keys, &[]).ended(4).said("measures = [\"failure\"] makes its count 0");
    let declared = |keys: &str| format!("measures = ['failure']\n{keys}");
    assert_eq!(Study::run(never, &declared(keys), &[]).ended(0).column(1, "failure.count"), "0");
    Study::run(never, &declared(&keys.replace("failure", "faliure")), &[])
        .ended(4)
        .said("no run measures `faliure.count`");
}

#[test]
fn the_program_keeps_its_names_in_all_runs() {
    let body = "for _ = 1, 3 do if p.n == 1 then measure('messages', 70) end events.sleep(1) end";
    let keys = "arguments.n = [1, 2]\nplot = [{ x = 'n', y = 'messages' }, { x = 'n', y = 'engine.messages' }, \
                { x = 'time', y = 'messages', by = 'n' }, { x = 'time', y = 'engine.messages', only.n = 1 }, \
                { x = 'n', y = 'messages.mean' }]";
    let study = Study::run(body, keys, &[]).ended(0);
    assert_eq!([study.column(1, "messages"), study.column(2, "engine.messages")], ["70 ", "0 0"]);
    assert_eq!(study.column(1, "lacks"), " 1 of 1 has no value");
    assert_eq!([study.column(3, "messages"), study.column(4, "engine.messages")], ["70 70 70 ", "0 0 0"]);
    assert_eq!(study.column(5, "messages.mean"), "70 ");
}

#[test]
fn a_table_without_plots_has_each_measure() {
    let study = Study::run("measure('lookup.hops', 70)", "", &[]).ended(0);
    let header: Vec<&str> = study.outcome.out.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(header, ["runs", "failed", "bytes", "calls", "duration", "lookup.hops", "messages"]);
}

#[test]
fn intervals_of_time_are_exact() {
    let rounds =
        "events.rounds(0.1, function(round) measure('round', round) end) events.sleep(0.95) events.exit()";
    let study = Study::run(rounds, "plot = [{ x = 'time', y = 'round', every = 0.1 }]", &[]).ended(0);
    assert!(study.column(1, "round").starts_with("1 2 3 4 5 6 7 8 9"));
    assert!(study.column(1, "seconds").starts_with("0.1 0.2 0.3 0.4 0.5 0.6 0.7 0.8 0.9"));
}

#[test]
fn counters_do_not_fall_at_the_end() {
    let body = "local udp = socket.udp() events.sleep(0.05) while true do udp:sendto('x', job.me.ip, 9) events.sleep(0.1) end";
    let keys = "for = '5.2s'\nplot = [{ x = 'time', y = 'messages' }, { x = 'time', y = 'messages', every = '2s' }, \
                { x = 'time', y = 'live' }]";
    let study = Study::run(body, keys, &[]).ended(0);
    assert_eq!([study.column(1, "messages"), study.column(3, "live")], ["10 10 10 10 10 10", "1 1 1 1 1"]);
    assert_eq!([study.column(2, "seconds"), study.column(2, "messages")], ["0 2 4", "10 10 10"]);
    let uneven = Study::run(body, &keys.replace("'2s'", "1.5"), &[]).ended(0);
    assert_eq!(uneven.column(2, "messages"), "10 10 10 10");
}

#[test]
fn keys_are_in_natural_order() {
    let body = "for n = 11, 1, -1 do measure('delay', n, 'm' .. n) end";
    let study = Study::run(body, "plot = [{ x = 'key', y = 'delay', log = 'x' }]", &[]).ended(0);
    assert_eq!(study.said("`log` does not apply to x").column(1, "delay"), "1 2 3 4 5 6 7 8 9 10 11");
}

#[test]
fn levels_with_units_are_numbers() {
    let keys = "jitter = ['1s', '0ms', '70ms', '1000ms']\nplot = [{ x = 'jitter', y = 'delay', log = 'x' }, \
                { x = 'jitter', y = 'delay', x_unit = 's' }, { x = 'jitter', y = 'delay', x_times = 100 }]";
    let study = Study::run("measure('delay', 1)", keys, &[]).ended(0).said("hides 1 of the points");
    assert_eq!([1, 2, 3].map(|plot| study.column(plot, "jitter")), ["0 70 1000", "0 0.07 1", "0 7 100"]);
    assert!(study.file("plot-1.svg").contains("jitter (ms)"));
}

#[test]
fn only_selects_equal_levels() {
    let keys = "latency = ['uniform(10ms,30ms)', '20ms', '1s']\narguments.n = [0.5, 1.0]\n\
                plot = [{ x = 'latency', y = 'delay', only.n = 1 }]";
    let only = ["--only", "latency=uniform(10ms,30ms),0.02s"];
    let study = Study::run("measure('delay', p.n)", keys, &only).ended(0);
    assert_eq!([study.column(1, "latency"), study.column(1, "delay")], ["uniform(10ms,30ms) 20ms", "1 1"]);
}

#[test]
fn keys_that_change_together_are_factors() {
    let keys = "instances = 4\nplot = [{ x = 'instances', y = 'hops' }]\n[together.size]\n\
                large = { instances = 8, for = '20s' }\nsmall = { instances = 2 }\nusual = {}";
    let body = "measure('hops', job.total)";
    assert_eq!(Study::run(body, keys, &[]).ended(0).column(1, "hops"), "2 4 8");
    assert_eq!(Study::run(body, keys, &["--only=instances=4,8"]).ended(0).column(1, "hops"), "4 8");
}

/// Each of `p.n` clients has a request every 0.5 s. Its latency is 100 in the first two seconds, and then `p.n`.
pub const LOAD: &str = "for step = 0, 19 do
    for _ = 1, p.n do measure('latency', step < 4 and 100 or p.n) end
    events.sleep(0.5)
  end
  events.sleep(100)";

#[test]
#[ignore = "full tier: slow"]
fn latency_runs_against_throughput_after_the_warm_up() {
    let keys = "seeds = '1-2'\nfor = '10s'\nwarm_up = '2s'\narguments.n = [4, 1]\nplot = [\
                { x = 'latency.rate', y = 'latency', along = 'n' }, { x = 'n', y = 'slowest' }, \
                { x = 'n', y = 'slowest', warm_up = 0 }, { x = 'n', y = 'latency.count', warm_up = '9s' }, \
                { cdf = 'latency', only.n = 4 }, { x = 'time', y = 'latency.rate', every = 4, only.n = 4 }]";
    let slowest = "return function(run) return { slowest = run.samples.latency[1].value } end";
    let study = Study::with_files(LOAD, keys, &[("figures.lua", slowest)], &[]).ended(0);
    assert_eq!(["latency.rate", "latency", "n"].map(|name| study.column(1, name)), ["2 8", "1 4", "1 4"]);
    assert_eq!([study.column(2, "slowest"), study.column(3, "slowest")], ["1 4", "100 100"]);
    assert_eq!([study.column(4, "latency.count"), study.column(5, "latency")], ["2 8", "4"]);
    assert_eq!([study.column(6, "seconds"), study.column(6, "latency.rate")], ["4", "8"]);
    for words in [["pack", "e.toml"], ["verify", "e.tar.gz"]] {
        Outcome::of(study.workspace.splay(&[&["experiment"], &words[..]].concat())).ended(0);
    }
    let keys = "for = '10s'\nwarm_up = '1m'\nplot = [{ cdf = 'latency' }]";
    Study::run(LOAD, keys, &[]).ended(4).said("`warm_up` leaves nothing");
}

#[test]
fn a_factor_without_an_effect_is_named() {
    let workspace = Workspace::with("require('splay.measure').record('x', #table.concat(arg))");
    workspace
        .write("e.toml", "app = 'app.lua'\ninstances = 1\narguments = { used = [1, 10], idle = [1, 2] }\n");
    let said = Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(0).err;
    assert!(said.contains("idle` has no effect") && !said.contains("used` has no effect"), "{said}");
}
