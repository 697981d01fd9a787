//! Each limit of an experiment, from both sides. Inputs within the limits work, and the others are refused cheaply.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::support::experiment::{column, experiment, says};
use crate::support::{Outcome, Workspace};

const PROGRAM: &str = "local p = require('splay.cli').parameters { text = '', n = 0 }
    require('splay.measure')('length', #p.text)";
const WAITING: &str =
    "require 'splay.base' events.run(function() require('splay.measure')('ticks', 1) events.sleep(9) end)";
const RUN: &str = "experiment run e.toml";
const PLOT: &str = "[[plot]]\nx = 'instances'\ny = 'length'\n";

fn workspace(keys: &str) -> Workspace {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 2\n{keys}"));
    workspace
}

/// Runs `splay WORDS`, with limits on the CPU time and the memory of each of its processes.
fn capped(workspace: &Workspace, seconds: u32, megabytes: u32, words: &str) -> Outcome {
    let mut command = assert_cmd::Command::new("sh");
    let script = format!("ulimit -t {seconds} && ulimit -d {megabytes}000 && exec \"$0\" {words}");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_splay")]);
    command.current_dir(workspace.path()).timeout(Duration::from_secs(200));
    Outcome::of(command)
}

#[track_caller]
fn works(workspace: &Workspace, words: &str) -> Outcome {
    capped(workspace, 20, 2000, words).ended(0)
}

#[track_caller]
fn refuses(workspace: &Workspace, words: &str, status: i32, message: &str) {
    let outcome = capped(workspace, 2, 200, words).ended(status);
    says(&outcome, message);
    assert!(outcome.err.len() < 1000, "{} bytes", outcome.err.len());
}

/// Extends a file with zeros, which take no room on the disk.
fn set_length(workspace: &Workspace, name: &str, bytes: u64) {
    File::options()
        .append(true)
        .create(true)
        .open(workspace.path().join(name))
        .unwrap()
        .set_len(bytes)
        .unwrap();
}

#[test]
fn the_size_of_the_file() {
    let workspace = workspace("#");
    let mut text = workspace.read("e.toml");
    text += &"x".repeat((1 << 20) - text.len());
    workspace.write("e.toml", &text);
    works(&workspace, RUN);
    for bytes in [(1 << 20) + 1, 3 << 30] {
        set_length(&workspace, "e.toml", bytes);
        refuses(&workspace, RUN, 3, "e.toml: an experiment's file may have at most 1 MiB");
    }
}

#[test]
fn the_size_of_the_files_that_it_names() {
    for (keys, name, mebibytes) in [
        (format!("{PLOT}reference = 'r.csv'"), "r.csv", 16),
        ("churn = 'c.trace'".to_owned(), "c.trace", 128),
        ("topology = 't.csv'".to_owned(), "t.csv", 2048),
        ("figures = 'f.lua'".to_owned(), "f.lua", 128),
    ] {
        let workspace = workspace(&keys);
        set_length(&workspace, name, (mebibytes << 20) + 1);
        let command = if name == "f.lua" { "experiment show e.toml" } else { RUN };
        refuses(&workspace, command, 3, &format!("may have at most {mebibytes} MiB"));
    }
}

#[test]
fn titles() {
    for keys in ["title".to_owned(), format!("{PLOT}title"), format!("{PLOT}y_label")] {
        let with_length = |length| workspace(&format!("{keys} = '{}'", "é".repeat(length)));
        works(&with_length(1000), RUN);
        for length in [1001, 500_000] {
            refuses(&with_length(length), RUN, 4, "may have at most 1000 characters");
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_number_of_keys() {
    let with_arguments = |count| {
        let workspace = workspace(&format!(
            "[arguments]\n{}",
            String::from_iter((0..count).map(|at| format!("a{at}=1\n")))
        ));
        workspace.write("app.lua", "require('splay.measure')('given', #arg)");
        workspace
    };
    let most = with_arguments(198);
    works(&most, RUN);
    assert_eq!(column(&most, "given"), ["198"]);
    for count in [199, 20_000] {
        refuses(&with_arguments(count), RUN, 4, "at most 200 options and arguments");
    }
}

#[test]
fn arguments() {
    let with_length =
        |length| workspace(&format!("engine = ['sim', 'run']\narguments.text = '{}'", "\"".repeat(length)));
    let longest = with_length(120_000 - "text=".len());
    works(&longest, RUN);
    assert_eq!(column(&longest, "length"), ["119995"; 2]);
    refuses(&with_length(119_996), RUN, 4, "the arguments may have at most 120000 bytes together");
}

#[test]
fn a_long_inline_script_reaches_every_run() {
    let script = format!("at 1s crash node 1{}; at 2s crash node 2", " ".repeat(70_000));
    let workspace = workspace(&format!("for = '4s'\nfaults = '{script}'"));
    workspace.write("app.lua", WAITING);
    works(&workspace, RUN);
    assert_eq!(workspace.read("runs/experiments/e/runs.csv").lines().count(), 2);
    assert_eq!(column(&workspace, "duration"), ["2"]);
    let arguments = ["sim", "app.lua", "-n=2", "--for=4s", "--seeds=1-2", "--faults", &script];
    says(&Outcome::of(workspace.splay(&arguments)).ended(0), "2 of 2 seeds passed");
    assert_eq!(workspace.result("seeds/2/app/latest/events.jsonl").matches("\"event\":\"fault\"").count(), 2);
}

#[test]
#[ignore = "full tier: slow"]
fn formulas() {
    let with_formula = |formula: &str| workspace(&format!("{PLOT}reference = {formula:?}"));
    let value_of = |formula: &str| {
        let workspace = with_formula(formula);
        works(&workspace, RUN);
        let table = workspace.read("runs/experiments/e/plot-1.tidy.csv");
        let rows = csv::Reader::from_reader(table.as_bytes()).into_records().map(Result::unwrap);
        rows.last().unwrap()[2].to_owned()
    };
    let sum = |steps| {
        format!("(function() local sum = 0 for i = 1, {steps} do sum = sum + 1 end return sum end)()")
    };
    let longest = format!("{}x ", "x+".repeat(49_999));
    assert_eq!([value_of(&longest), value_of(&sum("9e6"))], ["100000", "9000000"]);
    for (formula, message) in [
        (format!("{longest} "), "a formula may have at most 100000 bytes"),
        (format!("{}y", "x+".repeat(40_000)), "`y` is neither"),
        (sum("11e6"), "more than 20 million steps"),
        ("(function() while true do end end)()".to_owned(), "more than 20 million steps"),
        ("(function() local t while true do t = { t, 1, 2, 3 } end end)()".to_owned(), "more than 64 MB"),
        ("#('x'):rep(2e9)".to_owned(), "attempt to index"),
        ("(function() local s = 'x' while true do s = s .. s end end)()".to_owned(), "can't join strings"),
    ] {
        refuses(&with_formula(&formula), RUN, 4, message);
    }
}

#[test]
fn the_intervals_of_a_plot() {
    let workspace = Workspace::with(WAITING);
    // The warm-up leaves only a few of the intervals to draw.
    let write = |end| {
        let plot = "x = 'time', y = 'ticks.count', every = '1us', warm_up = '0.9999s'";
        workspace.write("e.toml", &format!("app = 'app.lua'\nfor = '{end}us'\nplot = [{{ {plot} }}]"));
    };
    write(999_999);
    works(&workspace, RUN);
    write(1_000_001);
    experiment(&workspace, &["run", "e.toml"]).ended(4);
    refuses(
        &workspace,
        "experiment show e.toml",
        4,
        "`every` divides a run into more than 1000000 intervals",
    );
}

#[test]
fn a_huge_file_beside_the_program_is_not_read() {
    let workspace = workspace("");
    workspace.write("app.lua", "require 'splay.layer'");
    set_length(&workspace, "data.lua", 3 << 30);
    capped(&workspace, 2, 1000, RUN).ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn one_wrong_value_among_many_is_found_before_any_run() {
    let values = Vec::from_iter((1..=300).map(|value| value.to_string())).join(", ");
    let workspace = workspace(&format!("arguments.n = [{values}]"));
    let starts = workspace.path().join("starts");
    workspace.write("app.lua", &format!("os.execute [[printf . >> {starts:?}]] {PROGRAM}"));
    says(&works(&workspace, "experiment run e.toml --dry-run"), "300 runs are missing");
    assert_eq!(workspace.read("starts").len(), 16);
    workspace.write("e.toml", &workspace.read("e.toml").replace("250", "'many'"));
    says(&experiment(&workspace, &["run", "e.toml", "--dry-run"]).ended(4), "many");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Writes an archive with one entry, which claims to have `bytes`.
fn write_archive(workspace: &Workspace, kind: tar::EntryType, bytes: u64, content: &[u8]) {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(bytes);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, "e/results/samples.csv.gz", content).unwrap();
    std::fs::write(workspace.path().join("e.tar.gz"), gzip(&archive.into_inner().unwrap())).unwrap();
}

#[test]
#[ignore = "full tier: slow"]
fn the_expansion_of_an_archive() {
    const VERIFY: &str = "experiment verify e.tar.gz";
    const TOO_FAR: &str = "it expands to more than 256 MiB, and to more than 100 times its size";
    let workspace = workspace("");
    write_archive(&workspace, tar::EntryType::Regular, 3 << 30, b"");
    refuses(&workspace, VERIFY, 3, TOO_FAR);
    for kind in [tar::EntryType::Symlink, tar::EntryType::GNULongName] {
        write_archive(&workspace, kind, 200 << 20, b"");
        refuses(&workspace, VERIFY, 3, "entries that `pack` never writes");
    }
    let mebibyte = gzip(&vec![0; 1 << 20]);
    // Within the limit, it gets as far as looking for the experiment.
    for (mebibytes, status, message) in
        [(255, 1, "no experiment file"), (257, 3, TOO_FAR), (3000, 3, TOO_FAR)]
    {
        let table = mebibyte.repeat(mebibytes);
        write_archive(&workspace, tar::EntryType::Regular, table.len() as u64, &table);
        refuses(&workspace, VERIFY, status, message);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn the_files_that_it_names_at_their_limits() {
        for (keys, name, start, mebibytes) in [
            (format!("instances = 2\n{PLOT}reference = 'r.csv'"), "r.csv", "instances,length\n2,0\n#", 16),
            ("churn = 'c.trace'".to_owned(), "c.trace", "0\n0\n#", 128),
            ("figures = 'f.lua'".to_owned(), "f.lua", "return function() return {} end --", 128),
        ] {
            let workspace = Workspace::with(PROGRAM);
            workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}"));
            workspace.write(name, &(start.to_owned() + &" ".repeat((mebibytes << 20) - start.len())));
            capped(&workspace, 200, 4000, RUN).ended(0);
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn the_numbers_of_seeds_and_runs() {
        for (keys, runs) in
            [("seeds = '1-100000'", 100_000), ("seeds = '1-50000'\narguments.n = [1, 2, 3, 4, 5]", 250_000)]
        {
            let planned = capped(&workspace(keys), 100, 2000, "experiment run e.toml --dry-run").ended(0);
            says(&planned, &format!("{runs} runs are missing"));
        }
        for (keys, message) in [
            ("seeds = '1-100001'", "more than 100000 seeds"),
            ("seeds = '1-99999,100001-100002'", "more than 100000 seeds"),
            ("seeds = '1-50001'\narguments.n = [1, 2, 3, 4, 5]", "the limit is 250000"),
        ] {
            refuses(&workspace(keys), RUN, 4, message);
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn pack_writes_no_archive_that_verify_refuses() {
        let workspace = workspace("");
        workspace.write("app.lua", "require('splay.measure')('size', io.open 'zeros':seek 'end')");
        set_length(&workspace, "zeros", 257 << 20);
        for words in [["run", "e.toml"], ["pack", "e.toml"], ["verify", "e.tar.gz"]] {
            experiment(&workspace, &words).ended(0);
        }
    }
}
