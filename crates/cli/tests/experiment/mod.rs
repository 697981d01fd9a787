//! Tests `splay experiment`: interrupted and divided runs give the same table, versions are compared by seed, and an archive
//! proves its results.

mod appends;
mod counting;
mod damaged_results;
mod engines;
mod exports;
mod figures;
mod files;
mod limits;
mod machines;
mod metrics;
mod numbers;
mod plots;
mod processes;
mod reach;
mod references;
mod shared_prefixes;
mod sites;
mod slips;
mod verdicts;
mod versions;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::{Outcome, Workspace, eventually, has_namespaces, python_with};

/// Every instance calls a random one and measures how long that takes.
const PROGRAM: &str = r#"require "splay.base"
local cli, measure = require "splay.cli", require "splay.measure"
local rpc = require "splay.rpc"
local p = cli.parameters { calls = 1 }
function echo(...) return ... end
events.run(function()
  assert(rpc.server(job.me))
  events.sleep(1)
  for n = 1, p.calls do
    local start = misc.time()
    assert(rpc.call(job.nodes[math.random(#job.nodes)], { "echo", n }))
    -- The clock has a resolution of 0.1 microseconds.
    measure("delay", math.floor((misc.time() - start) * 1e6 + 0.5) / 1e6, "call " .. n)
  end
end)
"#;

const EXPERIMENT: &str = r#"app = "calls.lua"
seeds = "1-3"
instances = [3, 6]
latency = { fixed = "10ms", varied = "uniform(5ms,15ms)" }
for = "3s"

[arguments]
calls = 2

[[plot]]
x = "instances"
y = "delay"
by = "latency"
"#;

fn workspace() -> Workspace {
    let workspace = Workspace::new();
    workspace.write("calls.lua", PROGRAM);
    workspace.write("calls.toml", EXPERIMENT);
    workspace
}

fn experiment(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["experiment"], words].concat()))
}

/// The identifiers of the runs that are whole.
fn runs(workspace: &Workspace, folder: &str) -> BTreeSet<String> {
    let entries = std::fs::read_dir(workspace.path().join(folder).join("experiments/calls/runs"));
    entries
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}

#[test]
#[ignore = "full tier: slow"]
fn killed_and_divided_runs_are_the_same_table() {
    let workspace = workspace();
    let whole = experiment(&workspace, &["run", "calls.toml"]).ended(0);
    assert_eq!(whole.out.lines().count(), 5, "{whole:#?}");
    let all = runs(&workspace, "runs");
    assert_eq!(all.len(), 12);

    for _ in 0..2 {
        let before = runs(&workspace, "killed").len();
        let running =
            workspace.start(&["experiment", "run", "calls.toml", "--results", "killed", "--jobs", "1"]);
        eventually("another run is whole", || runs(&workspace, "killed").len() > before);
        running.signal(Signal::KILL);
        running.wait();
    }
    let resumed = experiment(&workspace, &["run", "calls.toml", "--results", "killed"]).ended(0);
    assert!(!resumed.err.contains(", 12 to do"), "{resumed:#?}");
    assert_eq!((&resumed.out, runs(&workspace, "killed")), (&whole.out, all.clone()));

    let part = |part| {
        drop(experiment(&workspace, &["run", "calls.toml", "--results", "parts", "--part", part]).ended(0))
    };
    part("2/3");
    assert_eq!(runs(&workspace, "parts").len(), 4);
    part("1/3");
    part("3/3");
    let shown = experiment(&workspace, &["show", "calls.toml", "--results", "parts"]).ended(0);
    assert_eq!((&shown.out, runs(&workspace, "parts")), (&whole.out, all));
    for name in [
        "report.html",
        "runs.csv",
        "samples.csv.gz",
        "instances.csv.gz",
        "counters.csv.gz",
        "plot-1.svg",
        "plot-1.pdf",
        "plot-1.csv",
    ] {
        assert!(workspace.path().join("runs/experiments/calls").join(name).is_file(), "{name}");
    }
}

/// Pods of one index have the same host name, process identifier, folder and part.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn twin_containers_record_the_values_of_one() {
    if !has_namespaces() {
        return splay_testing::skip("needs namespaces");
    }
    let workspace = workspace();
    let whole = experiment(&workspace, &["run", "calls.toml"]).ended(0);
    let twins = [(); 3].map(|()| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--pid", "--fork", "--mount-proc", env!("CARGO_BIN_EXE_splay")]);
        command.args(["experiment", "run", "calls.toml", "--results", "shared", "--part", "1/1"]);
        command.current_dir(workspace.path()).spawn().unwrap()
    });
    let statuses = twins.map(|mut twin| twin.wait().unwrap().code());
    let shown = experiment(&workspace, &["show", "calls.toml", "--results", "shared"]);
    assert_eq!((shown.out, statuses), (whole.out, [Some(0); 3]));
}

#[test]
#[ignore = "full tier: slow"]
fn a_run_belongs_to_one_process() {
    let workspace = workspace();
    let whole = experiment(&workspace, &["run", "calls.toml"]).ended(0);
    let running = [(); 3].map(|()| {
        workspace.start(&[
            "experiment",
            "run",
            "calls.toml",
            "--results",
            "shared",
            "--part",
            "any",
            "--jobs",
            "1",
        ])
    });
    for process in running {
        process.wait().ended(0);
    }
    let shown = experiment(&workspace, &["show", "calls.toml", "--results", "shared"]).ended(0);
    assert_eq!((&shown.out, runs(&workspace, "shared")), (&whole.out, runs(&workspace, "runs")));
    let left = std::fs::read_dir(workspace.path().join("shared/experiments/calls/under-way")).unwrap();
    assert_eq!(left.count(), 0);
}

#[test]
#[ignore = "full tier: slow"]
fn a_killed_run_has_failed_and_the_others_go_on() {
    let workspace = workspace();
    // As the kernel does for memory, in the middle of a run. The samples before it may end in half a row.
    let killed = PROGRAM.replace(
        "for n = 1, p.calls do",
        "for n = 1, 5000 do measure('filler', n, ('x'):rep(50)) end
  if job.position == 1 and #job.nodes == 6 then
    local own = io.open('/proc/self/stat'):read('*a'):match('^%d+')
    os.execute('kill -9 ' .. own)
  end
  for n = 1, p.calls do",
    );
    workspace.write("calls.lua", &killed);
    let failed = experiment(&workspace, &["run", "calls.toml"]).ended(1);
    assert_eq!(failed.err.matches("failed: killed by signal 9: out of memory?").count(), 6, "{failed:#?}");
    let table: Vec<Vec<&str>> = failed.out.lines().map(|line| line.split_whitespace().collect()).collect();
    let counts: Vec<[&str; 3]> = table[1..].iter().map(|row| [row[0], row[2], row[3]]).collect();
    assert_eq!(counts, [["3", "3", "0"], ["3", "3", "0"], ["6", "0", "3"], ["6", "0", "3"]], "{failed:#?}");
    // Every row of all runs is whole.
    let file = workspace.path().join("runs/experiments/calls/samples.csv.gz");
    let table = Command::new("gzip").arg("-dc").arg(file).output().unwrap().stdout;
    let mut rows = csv::Reader::from_reader(&table[..]);
    let rows: Vec<csv::StringRecord> = rows.records().collect::<Result<_, _>>().unwrap();
    assert!(rows.len() > 6 * 3 * 5000);
    // A part fails for its own runs alone, and a plot of runs that all failed says so.
    let parts = ["1/2", "2/2"].map(|part| experiment(&workspace, &["run", "calls.toml", "--part", part]));
    assert!(parts.iter().all(|part| part.err.contains("this part: 0 runs, 3 failed")), "{parts:#?}");
    workspace.write("storm.toml", &EXPERIMENT.replace("[3, 6]", "[6]").replace("1-3", "1"));
    experiment(&workspace, &["run", "storm.toml"]).ended(1);
    assert!(workspace.read("runs/experiments/storm/plot-1.svg").contains("no data"));
}

/// The array of Slurm's own variables, and what the tasks carry out.
#[test]
#[ignore = "full tier: slow"]
fn every_array_of_slurm_has_all_runs() {
    let workspace = workspace();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/slurm/experiment.sh");
    let path = std::path::Path::new(env!("CARGO_BIN_EXE_splay")).parent().unwrap();
    let path = format!("{}:{}", path.display(), std::env::var("PATH").unwrap());
    for (ids, step) in [(vec![0, 1, 2, 3], "1"), (vec![1, 2, 3], "1"), (vec![10, 15, 20], "5")] {
        let mut lines = Vec::new();
        for id in &ids {
            let output = Command::new("bash")
                .args([script, "calls.toml", "--dry-run"])
                .current_dir(workspace.path())
                .env("PATH", &path)
                .env("SLURM_ARRAY_TASK_ID", id.to_string())
                .env("SLURM_ARRAY_TASK_MIN", ids[0].to_string())
                .env("SLURM_ARRAY_TASK_MAX", ids[ids.len() - 1].to_string())
                .env("SLURM_ARRAY_TASK_STEP", step)
                .env("SLURM_ARRAY_TASK_COUNT", ids.len().to_string())
                .output()
                .unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            let text = String::from_utf8(output.stdout).unwrap();
            let large = text.lines().filter(|line| line.contains("instances=6")).count();
            assert!(large.abs_diff(6 / ids.len()) <= 1, "{text}");
            lines.extend(text.lines().map(str::to_owned));
        }
        assert_eq!(lines.len(), 12);
        lines.sort_unstable();
        lines.dedup();
        assert_eq!(lines.len(), 12, "{ids:?}");
    }
}

#[test]
fn a_key_of_another_engine_is_named_before_the_first_run() {
    let workspace = workspace();
    workspace.write("calls.toml", &format!("engine = \"testbed\"\nduplicate = \"5%\"\n{EXPERIMENT}"));
    let refused = experiment(&workspace, &["run", "calls.toml"]).ended(4);
    let message = "calls.toml:2: not supported with engine = \"testbed\": `duplicate` (line 2) needs engine = \"sim\"\n";
    assert!(refused.err.contains(message), "{refused:#?}");
}

/// Of each level, before the first run.
#[test]
fn an_unknown_parameter_is_named_with_its_line() {
    let workspace = workspace();
    let two = EXPERIMENT.replace("calls = 2", "calls = [2, \"two\"]") + "only = { calls = 2 }\n";
    for (text, message) in [
        (EXPERIMENT.replace("calls = 2", "cals = 2"), "8: unknown parameter `cals`; did you mean `calls`?"),
        (two, "8: parameter `calls`: `two` is not a number"),
    ] {
        workspace.write("calls.toml", &text);
        let refused = experiment(&workspace, &["run", "calls.toml"]).ended(4);
        assert!(refused.err.contains(&format!("calls.toml:{message}")), "{refused:#?}");
        assert!(runs(&workspace, "runs").is_empty());
    }
}

#[test]
#[ignore = "full tier: slow"]
fn versions_are_compared_by_seed() {
    let workspace = workspace();
    workspace.write("slow.lua", &PROGRAM.replace("return ...", "events.sleep(0.1) return ..."));
    let same = experiment(&workspace, &["compare", "calls.toml", "calls.lua"]).ended(0);
    assert!(same.err.contains("12 pairs of runs; 12 with the same recording"), "{same:#?}");
    assert_eq!(same.out.lines().filter(|line| line.ends_with(" 0 ± 0")).count(), 4, "{same:#?}");
    let slower = experiment(&workspace, &["compare", "calls.toml", "calls.lua", "slow.lua"]).ended(0);
    // The program waits 100 ms more, whatever the network does.
    let is_exact = |line: &&str| line.split_whitespace().rev().take(3).eq(["0", "±", "0.1"]);
    assert_eq!(slower.out.lines().filter(is_exact).count(), 2, "{slower:#?}");
    let missing = experiment(&workspace, &["compare", "calls.toml", "nothing.lua"]).ended(1);
    assert!(missing.err.contains("`nothing.lua` is neither a file nor a Git revision"), "{missing:#?}");
}

#[test]
#[ignore = "full tier: slow"]
fn an_archive_proves_its_results() {
    let workspace = workspace();
    let early = experiment(&workspace, &["pack", "calls.toml"]).ended(1);
    assert!(early.err.contains("12 runs are missing"), "{early:#?}");
    experiment(&workspace, &["run", "calls.toml"]).ended(0);
    experiment(&workspace, &["pack", "calls.toml"]).ended(0);
    let elsewhere = Workspace::new();
    std::fs::rename(workspace.path().join("calls.tar.gz"), elsewhere.path().join("calls.tar.gz")).unwrap();
    let verified = experiment(&elsewhere, &["verify", "calls.tar.gz", "--count", "4"]).ended(0);
    assert!(verified.err.contains("4 of 12 runs repeated: every recording is the same"), "{verified:#?}");

    assert!(
        Command::new("tar")
            .args(["xzf", "calls.tar.gz"])
            .current_dir(elsewhere.path())
            .status()
            .unwrap()
            .success()
    );
    assert!(elsewhere.read("calls/README.md").contains("splay experiment verify . --count 10"));
    // Another recording in the table: the results are not those of the program.
    let table = elsewhere.read("calls/results/runs.csv");
    let row = table.lines().nth(1).unwrap().split(',').nth(5).unwrap().to_owned();
    elsewhere.write("calls/results/runs.csv", &table.replace(&row, &"0".repeat(32)));
    let forged = experiment(&elsewhere, &["verify", "calls", "--count", "12"]).ended(1);
    assert!(forged.err.contains("12 of 12 runs repeated: 1 differs"), "{forged:#?}");
    elsewhere.write("calls/results/runs.csv", &table);
    let plot = elsewhere.read("calls/results/plot-1.csv");
    elsewhere.write("calls/results/plot-1.csv", &plot.replace("fixed,3,0.", "fixed,3,0.9"));
    let drawn = experiment(&elsewhere, &["verify", "calls", "--count", "1"]).ended(1);
    assert!(drawn.err.contains("results/plot-1.csv does not follow from"), "{drawn:#?}");
    // Another program has other runs.
    elsewhere.write("calls/calls.lua", &PROGRAM.replace("sleep(1)", "sleep(2)"));
    let changed = experiment(&elsewhere, &["verify", "calls"]).ended(1);
    assert!(changed.err.contains("they were changed after the runs"), "{changed:#?}");
}

/// One documented line for each program. Skipped where they are not installed.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn tables_open_in_pandas_and_duckdb() {
    let Some(python) = python_with("pandas, duckdb") else { return };
    let workspace = workspace();
    experiment(&workspace, &["run", "calls.toml"]).ended(0);
    workspace.write(
        "read.py",
        "import pandas, duckdb
folder = 'runs/experiments/calls/'
runs, samples = pandas.read_csv(folder + 'runs.csv'), pandas.read_csv(folder + 'samples.csv.gz')
joined = samples.merge(runs, left_on='run', right_on='id')
print(len(runs), len(samples), len(joined), joined.groupby('instances').value.count().to_dict())
print(duckdb.execute(f\"select count(*), count(distinct run) from '{folder}samples.csv.gz'\").fetchone())
print(duckdb.execute(f\"select max(live) from '{folder}counters.csv.gz'\").fetchone())
",
    );
    let mut command = assert_cmd::Command::new(&python);
    command.arg("read.py").current_dir(workspace.path()).timeout(Duration::from_secs(60));
    // Two samples of each instance: 2 latencies, 3 seeds, 3 and 6 instances.
    let read = Outcome::of(command).ended(0);
    assert_eq!(read.out, "12 108 108 {3: 36, 6: 72}\n(108, 12)\n(6,)\n");
}

/// Two programs in one plot, keys that change together, and values of others beside the own ones.
#[test]
#[ignore = "full tier: slow"]
fn own_values_stand_beside_a_reference() {
    let workspace = Workspace::new();
    let program = |factor: u32| {
        format!(
            "require 'splay.base'\nlocal p = require('splay.cli').parameters {{ rounds = 1 }}\n\
             events.run(function() for n = 1, p.rounds do require('splay.measure')('cost', {factor} * n, n) end end)\n"
        )
    };
    workspace.write("cheap.lua", &program(1));
    workspace.write("dear.lua", &program(3));
    workspace.write(
        "cost.toml",
        r#"app = { cheap = "cheap.lua", dear = "dear.lua" }
title = "Costs"
figures = "own.lua"

[together.size]
1 = { instances = 1, arguments = { rounds = 1 } }
4 = { instances = 2, arguments = { rounds = 4 } }

[[plot]]
x = "size"
y = "total"
by = "app"
y_unit = "cents"
y_times = 100
log = "xy"
size = "column"
reference = { paper = "paper.csv" }
tolerance = "5%"

[[plot]]
x = "key"
y = "cost"
panels = "app"
only = { size = 4 }
reference = "3 * x"

[[plot]]
histogram = "cost"
by = "app"
only = { size = 4 }
"#,
    );
    workspace.write(
        "own.lua",
        "return function(run) return { total = run.figures.cost * run.figures['cost.count'] } end\n",
    );
    // Total for each instance: 1 and 10, three times as much for the dear one.
    workspace.write(
        "paper.csv",
        "# by hand\nsize,app,total\n1,cheap,100\n4,cheap,2000\n1,dear,300\n4,dear,5900\n16,dear,1\n",
    );
    let near = experiment(&workspace, &["run", "cost.toml"]).ended(0);
    let rows: Vec<Vec<&str>> = near.out.lines().map(|line| line.split_whitespace().collect()).collect();
    assert!(rows.contains(&vec!["app", "size", "reference", "measured"]), "{near:#?}");
    assert!(rows.contains(&vec!["dear", "4", "5900", "6000"]), "{near:#?}");
    assert!(
        near.err.contains("plot 1: 4 of 4 values within 5 % of the reference; 1 row not planned"),
        "{near:#?}"
    );
    assert!(near.err.contains("paper.csv: `total` by `size` and `app`; 5 values"), "{near:#?}");
    let panels = workspace.read("runs/experiments/cost/plot-2.tidy.csv");
    assert!(panels.starts_with("panel,line,key,cost,margin,n,source\ncheap,,1,1,,1,measured\n"), "{panels}");
    assert!(workspace.read("runs/experiments/cost/report.html").contains("<h1>Costs</h1>"));

    workspace.write("paper.csv", "size,app,total\n1,cheap,100\n4,dear,5000\n");
    let far = experiment(&workspace, &["show", "cost.toml", "--format", "latex"]).ended(1);
    assert!(far.err.contains("plot 1: 1 of 2 values within 5 % of the reference; 1 differs"), "{far:#?}");
    assert!(far.out.contains("  dear & 4 & 5000 & 6000 ! \\\\\n"), "{far:#?}");
    workspace.write("paper.csv", "size,apps,total\n1,cheap,many\n");
    let wrong = experiment(&workspace, &["show", "cost.toml"]).ended(4);
    assert!(
        wrong.err.contains("cost.toml:9: `reference`: paper.csv:2: column `total`: `many` is not a number"),
        "{wrong:#?}"
    );

    workspace.write("paper.csv", "Size;App;Total\r\n1;cheap;100,5\r\n4k;dear;1\r\n");
    let saved = experiment(&workspace, &["show", "cost.toml"]).ended(0);
    assert!(saved.out.contains(" 100.5 ") && saved.err.contains("paper.csv:3: not compared"), "{saved:#?}");

    // Everything that the file names is in the archive.
    workspace.write("paper.csv", "size,app,total\n1,cheap,100\n");
    experiment(&workspace, &["pack", "cost.toml"]).ended(0);
    let verified = experiment(&workspace, &["verify", "cost.tar.gz", "--count", "2"]).ended(0);
    assert!(verified.err.contains("2 of 4 runs repeated: every recording is the same"), "{verified:#?}");
}

#[test]
fn a_wrong_reference_is_found_before_the_first_run() {
    let workspace = workspace();
    for (reference, message) in [
        ("none.csv", "calls.toml:10: `reference`: none.csv: "),
        ("2 * z(x)", "calls.toml:10: `reference`: `2 * z(x)`: "),
    ] {
        workspace.write("calls.toml", &format!("{EXPERIMENT}reference = \"{reference}\"\n"));
        let refused = experiment(&workspace, &["run", "calls.toml"]).ended(4);
        assert!(refused.err.contains(message), "{refused:#?}");
        assert!(runs(&workspace, "runs").is_empty());
    }
}

#[test]
fn a_first_look_and_what_it_leaves() {
    let workspace = workspace();
    let look = ["run", "calls.toml", "--seeds", "1-2", "--only", "instances=3", "--only", "latency=fixed"];
    let first = experiment(&workspace, &look).ended(0);
    assert_eq!((runs(&workspace, "runs").len(), first.out.lines().count()), (2, 2), "{first:#?}");
    let strange = experiment(&workspace, &["run", "calls.toml", "--only", "instances=few"]).ended(2);
    assert!(strange.err.contains("--only: instances has no level few (its levels: 3, 6)"), "{strange:#?}");
    experiment(&workspace, &["run", "calls.toml"]).ended(0);
    workspace.write("calls.toml", &EXPERIMENT.replace("[3, 6]", "3"));
    let dry = experiment(&workspace, &["clean", "calls.toml", "--dry-run"]).ended(0);
    assert!(dry.err.contains("would delete 6 runs that no experiment needs"), "{dry:#?}");
    experiment(&workspace, &["clean", "calls.toml"]).ended(0);
    assert_eq!(runs(&workspace, "runs").len(), 6);
}

#[test]
fn an_error_names_the_line_of_the_user() {
    let workspace = workspace();
    workspace.write(
        "figures.lua",
        "return function(run)\n  return { first = run.samples.nothing[1].value }\nend\n",
    );
    let wrong = experiment(&workspace, &["run", "calls.toml"]).ended(2);
    assert!(wrong.err.contains("figures.lua:2: attempt to index field 'nothing'"), "{wrong:#?}");
    assert!(!wrong.err.contains("runner.lua"), "{wrong:#?}");
    std::fs::remove_file(workspace.path().join("figures.lua")).unwrap();
    workspace.write("calls.lua", &PROGRAM.replace("events.sleep(1)", "events.sleep(nil + 1)"));
    let failed = experiment(&workspace, &["run", "calls.toml"]).ended(1);
    assert!(failed.err.contains("failed: exit status 1: calls.lua:8: attempt to perform"), "{failed:#?}");
}
