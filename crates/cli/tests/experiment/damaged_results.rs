//! Truncating or deleting any one file of stored results gives an error, a repeated run or the same numbers.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use splay_common::program_files::files_below;
use splay_model::seed::SplitMix64;

use crate::support::experiment::{experiment, says};
use crate::support::{Outcome, Workspace};

const PROGRAM: &str = r#"require "splay.base"
local rpc, measure = require "splay.urpc", require "splay.measure"
view = { id = job.position, size = 8, links = { job.nodes[1] } }
function ping() return true end
events.run(function()
  rpc.server(job.me.port)
  for round = 1, 6 do
    events.sleep(0.5)
    measure("delay", math.random(), "=key" .. round % 2)
    rpc.call(job.nodes[round % 3 + 1], "ping", 0.2)
  end
end)"#;

/// Every table of a run is behind one of these plots or columns.
const EXPERIMENT: &str = r#"app = "app.lua"
seeds = "1-2"
groups = "a=1,b=2"
for = "4s"
warm_up = "1s"
faults = "at 1s loss 30% for 1s"
plot = [{ x = "time", y = "delay" }, { x = "time", y = "a/bytes" }, { x = "time", y = "drops:loss" },
        { x = "time", y = "messages" }, { x = "key", y = "delay.p90" }]
"#;

const STORE: &str = "runs/experiments/e";

/// The ways to damage a file: deleting it, and cutting it to nothing, at a random byte and at the end of a random line.
fn damages(content: &[u8], random: &mut SplitMix64) -> Vec<Option<usize>> {
    let mut below = |limit: usize| random.next_u64() as usize % limit.max(1);
    let line_ends: Vec<usize> = (1..content.len()).filter(|end| content[end - 1] == b'\n').collect();
    let mut all = vec![None, Some(0), Some(below(content.len()))];
    all.extend(line_ends.get(below(line_ends.len())).map(|end| Some(*end)));
    all
}

/// Calls `check` with each damage to each of the files, and restores the whole folder after each.
fn for_each_damage(
    folder: &Path,
    is_target: impl Fn(&Path) -> bool,
    seed: u64,
    mut check: impl FnMut(&Path, &str),
) {
    let files: BTreeMap<PathBuf, Vec<u8>> = files_below(folder)
        .unwrap()
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect();
    let mut random = SplitMix64::new(seed);
    for (path, content) in files.iter().filter(|(path, _)| is_target(path)) {
        for length in damages(content, &mut random) {
            match length {
                None => fs::remove_file(path).unwrap(),
                Some(length) => fs::write(path, &content[..length]).unwrap(),
            }
            check(path, &format!("seed {seed}: {} cut to {length:?}", path.display()));
            fs::remove_dir_all(folder).unwrap();
            for (path, content) in &files {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            }
        }
    }
}

/// The printed table, and the data of the plots and of all runs. Only runs.csv has real times.
fn numbers(workspace: &Workspace, outcome: &Outcome) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from([("table".to_owned(), outcome.out.clone())]);
    for entry in fs::read_dir(workspace.path().join(STORE)).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        let mut text = String::new();
        if name.ends_with(".csv.gz") {
            MultiGzDecoder::new(fs::File::open(entry.path()).unwrap()).read_to_string(&mut text).unwrap();
        } else if name.ends_with(".csv") && name != "runs.csv" {
            text = fs::read_to_string(entry.path()).unwrap();
        } else {
            continue;
        }
        all.insert(name, text);
    }
    all
}

fn check_experiment(has_checksums: bool, is_target: impl Fn(&Path) -> bool) {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("e.toml", EXPERIMENT);
    workspace.write("figures.lua", "return function(run) return { last = run.samples.delay[1].value } end");
    let expected = numbers(&workspace, &experiment(&workspace, &["run", "e.toml"]).ended(0));
    let store = workspace.path().join(STORE);
    let runs: Vec<PathBuf> =
        fs::read_dir(store.join("runs")).unwrap().map(|run| run.unwrap().path()).collect();
    if !has_checksums {
        for run in &runs {
            fs::remove_file(run.join("crc32.json")).unwrap();
        }
    }
    let (mut refused, mut unharmed) = (0, 0);
    let is_target = |path: &Path| !path.starts_with(&runs[1]) && is_target(path);
    for_each_damage(&store, is_target, 1, |path, what| {
        let mut outcome = experiment(&workspace, &["show", "e.toml"]);
        if outcome.status == Some(0) {
            unharmed += 1;
        } else {
            refused += 1;
            let name = path.strip_prefix(&store).unwrap().to_str().unwrap();
            assert!(outcome.out.is_empty() && outcome.err.contains(name), "{what}: {outcome:#?}");
            outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
            says(&outcome, "2 runs, 1 to do");
        }
        assert_eq!(numbers(&workspace, &outcome), expected, "{what}");
    });
    assert!(refused > 0 && unharmed > 0, "{refused} refused, {unharmed} unharmed");
}

#[test]
#[ignore = "full tier: runs hundreds of commands"]
fn an_experiment_never_shows_other_numbers() {
    // Of the files that `show` writes anew, one of each kind will do.
    check_experiment(true, |path| {
        let name = path.file_name().unwrap().to_str().unwrap();
        !name.starts_with("plot-") || name == "plot-1.csv"
    });
}

#[test]
#[ignore = "full tier: runs hundreds of commands"]
fn an_experiment_without_checksums_never_shows_other_numbers() {
    // Not every release wrote the times of faults or the sessions, so nothing tells whether a run has lost them.
    check_experiment(false, |path| {
        path.parent().unwrap().parent().unwrap().ends_with("e/runs")
            && !path.ends_with("fault_times.csv.gz")
            && !path.ends_with("sessions.csv.gz")
    });
}

#[test]
#[ignore = "full tier: runs hundreds of commands"]
fn a_single_run_is_never_drawn_or_replayed_differently() {
    let workspace = Workspace::with(PROGRAM);
    let splay = |words: &[&str]| Outcome::of(workspace.splay(words));
    splay(&["sim", "app.lua", "-n", "3", "--for", "4s", "--record", "run.rec"]).ended(0);
    let folder = fs::canonicalize(workspace.folder_of_results()).unwrap();
    let recording = folder.join("run.rec");
    fs::rename(workspace.path().join("run.rec"), &recording).unwrap();
    let commands =
        [&["plot", folder.to_str().unwrap(), "-o", "-"][..], &["replay", recording.to_str().unwrap()]];
    let expected = commands.map(|words| splay(words).ended(0).out);
    let mut refused = 0;
    for_each_damage(
        &folder,
        |_| true,
        1,
        |_, what| {
            for (words, expected) in commands.iter().zip(&expected) {
                let outcome = splay(words);
                refused += u32::from(outcome.status != Some(0));
                assert!(outcome.status != Some(0) || outcome.out == *expected, "{what}: {outcome:#?}");
            }
        },
    );
    assert!(refused > 0);
}

#[test]
fn texts_that_look_like_formulas_are_guarded_in_files_but_not_in_metrics() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local measure = require "splay.measure"
        if job.position == 2 then return end
        events.run(function() measure("@m", 1, "=1+1") measure("@m", 2, "'=1+1") end)"#,
    );
    workspace.write("sites.csv", "from,to,rtt\n=a,b,10\n");
    workspace.write("e.toml", "app = 'app.lua'\nseeds = '1'\ninstances = 2\ntopology = 'sites.csv'");
    let figures = r#"return function(run)
      local first, second = unpack(run.samples["@m"])
      assert(first.key == "=1+1" and second.key == "'=1+1" and first.site == "=a")
      return { seen = 1 }
    end"#;
    workspace.write("figures.lua", figures);
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    let samples = &numbers(&workspace, &outcome)["samples.csv.gz"];
    assert!(outcome.out.contains("seen") && samples.contains(",'@m,1.0,'=1+1,,'=a"), "{samples}");
    let run = fs::read_dir(workspace.path().join(STORE).join("runs")).unwrap().next().unwrap().unwrap();
    let places = fs::read_to_string(run.path().join("places.csv")).unwrap();
    assert_eq!(places, "position,place\n1,\"'=a\"\n2,\"b\"\n");
}

#[test]
fn levels_that_look_like_formulas_are_guarded_and_read_back() {
    let workspace = Workspace::with("require 'splay.measure'('length', #arg[1])");
    workspace
        .write("e.toml", "app = 'app.lua'\nseeds = '1'\ninstances = 1\n[arguments]\nword = ['=1+1', '-5']");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    let table = workspace.read("runs/experiments/e/runs.csv");
    assert!(table.contains(",'=1+1,") && table.contains(",-5,"), "{table}");
    experiment(&workspace, &["pack", "e.toml", "-o", "e.tar.gz"]).ended(0);
    experiment(&workspace, &["verify", "e.tar.gz"]).ended(0);
}
