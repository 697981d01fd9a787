//! Tests the files that a killed program leaves in each engine, and that a copy of the process changes no file of a run.

use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

use splay_model::seed::SplitMix64;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

const SEED: u64 = 1;

const FILES: usize = 400;

fn pick<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize]
}

/// Operations on one file for `files/writer.c`. Each has a name, a word and two numbers.
fn random_operations(number: usize, random: &mut SplitMix64) -> String {
    let old_bytes = pick(random, &[0, 100, 4096, 9000]);
    let mode = pick(random, &["w", "w", "a", "a", "w+", "a+", "r+"]);
    let reads = mode.ends_with('+');
    let mut all = format!("open w {number} 0; write o {old_bytes} 0; close - 0 0; open {mode} {number} 0;");
    if random.below(2) == 0 {
        all += &format!(
            " setvbuf {} {} 0;",
            pick(random, &["no", "line", "full"]),
            pick(random, &[50, 1000, 20_000])
        );
    }
    for letter in ('a'..='l').take(1 + random.below(12) as usize) {
        all += &match random.below(12) {
            0 => " flush - 0 0;".to_owned(),
            1 => format!(" seek set {} 0;", pick(random, &[0, 50, 4096, 5000])),
            2 => " seek end 0 0;".to_owned(),
            3 if reads => format!(" seek set 0 0; read - {} 0;", pick(random, &[10, 3000, 100_000])),
            3 => " seek cur 0 0;".to_owned(),
            _ => {
                let (short, long) = (1 + random.below(5000), 1 + random.below(20_000));
                let length = pick(random, &[1, 100, 100, short, short, 4095, 4096, 4097, 8192, long]);
                let within = random.below(length);
                format!(" write {letter} {length} {};", pick(random, &[length - 1, within, length]))
            }
        };
    }
    all
}

/// Returns the size and a hash of each file that the C library leaves after SIGKILL.
fn left_by_c_library(operations: &str) -> Vec<String> {
    let workspace = Workspace::new();
    workspace.write("writer.c", include_str!("files/writer.c"));
    workspace.write("operations", operations);
    let folder = workspace.path();
    let compiled = Command::new("cc").args(["-w", "writer.c", "-o", "writer"]).current_dir(folder).status();
    assert!(compiled.unwrap().success());
    let input = File::open(folder.join("operations")).unwrap();
    let status = Command::new(folder.join("writer")).current_dir(folder).stdin(input).status().unwrap();
    assert_eq!(status.signal(), Some(libc::SIGKILL));
    let describe = |number| {
        let text = workspace.read(&format!("file{number}"));
        let hash = text.bytes().fold(0, |hash, byte| (hash * 31 + u32::from(byte)) % 1_000_003);
        format!("{} {hash}", text.len())
    };
    (0..FILES).map(describe).collect()
}

/// Runs the program in an engine with options. Returns its lines.
fn lines(workspace: &Workspace, engine: &str, options: &[&str]) -> Vec<String> {
    let outcome = match engine {
        "run" => workspace.run(1, options),
        _ => Outcome::of(workspace.splay(&[&[engine, "app.lua"], options].concat())),
    };
    outcome.ended(0).lines().into_iter().map(str::to_owned).collect()
}

/// Compares an engine with the C library of this machine: glibc, on a file system with blocks of 4096 bytes.
fn compare_with_c_library(engine: &str, variants: &[&[&str]]) {
    let mut random = SplitMix64::new(SEED);
    let by_file: Vec<String> = (0..FILES).map(|number| random_operations(number, &mut random)).collect();
    let operations = by_file.join("\n").replace(';', "");
    let expected = left_by_c_library(&operations);
    let program =
        format!("FILES, OPERATIONS = {FILES}, [[{operations}]]\n{}", include_str!("files/writer.lua"));
    for options in variants {
        let workspace = Workspace::with(&program);
        workspace.write("faults", "at 1s restart {1}");
        let found = lines(&workspace, engine, &[&["--faults", "faults"], *options].concat());
        assert_eq!(found.len(), FILES);
        for ((found, expected), operations) in found.iter().zip(&expected).zip(&by_file) {
            assert_eq!(found, expected, "seed {SEED}, {options:?}: {operations}");
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_simulated_kill_leaves_the_bytes_of_the_c_library() {
    // The third shares one Lua state.
    compare_with_c_library("sim", &[&[], &["--sandbox"], &["-n", "70"]]);
}

#[test]
#[ignore = "full tier: slow"]
fn a_real_kill_leaves_the_bytes_of_the_c_library() {
    compare_with_c_library("run", &[&[], &["--sandbox"]]);
}

/// Writes 50 records of 100 bytes without a flush, and prints the size of its file after a restart. Its view and its finaliser
/// would complete the file.
const RECORDS: &str = r#"require "splay.base"
events.run(function()
  local old = io.open("log")
  if old then return print(#old:read("*a") .. " bytes") end
  local file = assert(io.open("log", "w"))
  for i = 1, 50 do file:write(("%099d\n"):format(i)) end
  view = { label = function() return tostring(file:seek("end")) end }
  if newproxy then
    guard = newproxy(true)
    getmetatable(guard).__gc = function() io.open("log", "a"):write(("x"):rep(5000)) end
  end
  events.sleep(600)
end)"#;

#[test]
fn crashes_and_stops_of_churn_cut_a_record() {
    for engine in ["sim", "run"] {
        for (option, script) in [("--faults", "at 0.5s crash {1} for 0.1s"), ("--churn", "0 0.5 0.6")] {
            let workspace = Workspace::with(RECORDS);
            workspace.write("script", script);
            assert_eq!(lines(&workspace, engine, &[option, "script"]), ["4096 bytes"], "{engine}: {script}");
        }
        let workspace = Workspace::with(RECORDS);
        workspace.write("script", "0 0.5g 0.6");
        assert_eq!(
            lines(&workspace, engine, &["--churn", "script", "--sandbox"]),
            ["5000 bytes"],
            "{engine}"
        );
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_stop_of_churn_cuts_a_record_on_a_testbed() {
    let workspace = Workspace::with(&RECORDS.replace("\"log\"", "\"results/log\""));
    workspace.write("day.trace", "0 2\n0 2g\n0 3\n");
    let script = "\
        id=$(splay submit app.lua --churn day.trace --grace 0s --detach)\n\
        splay logs $id -f\n\
        splay results $id -o found\n";
    inside(&workspace, 1, script).ended(0);
    assert_eq!([1, 2, 3].map(|node| workspace.read(&format!("found/{node}/log")).len()), [4096, 5000, 5000]);
}

/// Runs `look` in each look at its state, but not at its end. It then prints what it finds in its files and in its pipe.
const WATCHED: &str = r#"require "splay.base"
local function read(name) local file = io.open(name) return file and file:read("*a") end
local log, input, pipe = io.open("log", "w"), io.open("input"), io.popen("cat input")
local temporary = io.tmpfile()
input:setvbuf("no")
view = { state = function() return { seen = look and look(log, input, pipe, temporary) } end }
events.run(function()
  local letters = ""
  for i = 1, 5 do
    log:write("entry ", i, "\n")
    temporary:write(i)
    letters = letters .. tostring(input:read(1))
    events.sleep(1)
  end
  look = nil
  log:close()
  temporary:seek("set")
  print(#read("log"), letters, read("input"), read("new"), pipe:read("*a"), temporary:read("*a"))
end)"#;

fn watched(look: &str) -> Workspace {
    let workspace =
        Workspace::with(&format!("function look(log, input, pipe, temporary) {look} end\n{WATCHED}"));
    workspace.write("input", "abcdefgh");
    workspace
}

#[test]
#[ignore = "full tier: slow"]
fn looks_change_no_file_of_the_run() {
    let mut changing = Vec::new();
    for look in [
        "return log:seek('end')",
        "log:write('more') log:close()",
        "input:seek('set', 1)",
        "pipe:read('*a')",
        "temporary:flush()",
        "io.open('input', 'w')",
        "io.open('new', 'a')",
        "os.remove('input')",
        "os.rename('input', 'new')",
        "os.execute('rm input')",
        "local ffi = require 'ffi' ffi.cdef 'int unlink(const char *)' ffi.C.unlink('input')",
    ] {
        for option in ["--record=run.rec", "--page=run.html"] {
            let outcome = Outcome::of(watched(look).splay(&["sim", "app.lua", option]));
            if outcome.lines() != ["40\tabcde\tabcdefgh\tnil\tabcdefgh\t12345"]
                || outcome.err.contains("missing")
            {
                changing.push((look, option, outcome.out));
            }
        }
    }
    assert!(changing.is_empty(), "{changing:#?}");
}

#[test]
fn looks_read_files_from_the_position_of_the_program() {
    let workspace =
        watched("return input:read('*a') .. '/' .. io.open('input'):read(2) .. '/' .. log:seek('end')");
    lines(&workspace, "sim", &["--record=run.rec"]);
    let recording = Outcome::of(workspace.splay(&["replay", "run.rec", "--list", "--notes"])).ended(0).out;
    for seen in ["bcdefgh/ab/0", "cdefgh/ab/0", "fgh/ab/0"] {
        assert!(recording.contains(&format!("\"{seen}\"")), "{seen}: {recording}");
    }
}

#[test]
fn branches_of_an_exploration_read_a_file_independently() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local rpc, check = require "splay.urpc", require "splay.check"
        local input, letters = io.open("input"), ""
        function note() letters = letters .. (input:read(1) or "?") end
        check.always("letters are in order", function() return ("abc"):sub(1, #letters) == letters end)
        events.run(function()
          rpc.server(job.me)
          if job.position > 1 then rpc.call(job.nodes[1], "note") end
        end)"#,
    );
    workspace.write("input", "abc");
    Outcome::of(workspace.splay(&["explore", "app.lua", "-n", "3", "--for", "100ms"])).ended(0);
}

#[test]
fn a_journal_belongs_to_one_instance_of_one_run() {
    let workspace = Workspace::with(
        r#"local log, records = assert(require("splay.journal").open(arg[1]))
        log:append(1)
        if job then print(#records) end
        if arg[2] then os.remove(arg[1]) end
        if job then require("splay.events").run(function() require("splay.events").sleep(0.3) end) end"#,
    );
    let restart = ["--faults", "at 0.2s restart {1}", "--", "state"];
    for _ in 0..2 {
        let mut lines = lines(&workspace, "sim", &[&["-n2"], &restart[..]].concat());
        lines.extend(workspace.run(2, &restart).ended(0).lines().into_iter().map(str::to_owned));
        assert_eq!(lines, ["0", "0", "1"].repeat(2));
    }
    assert_eq!(workspace.run(1, &[&restart[..], &["remove"]].concat()).ended(0).lines(), ["0", "0"]);
    let kept = workspace.path().join("kept");
    let absolute = ["--", kept.to_str().unwrap()];
    assert_eq!([0; 2].map(|_| lines(&workspace, "run", &absolute)), [["0"], ["1"]]);
    assert!(workspace.run(2, &absolute).ended(1).err.contains("is the journal of instance"));

    workspace.lua(&["app.lua", "state"], "").ended(0);
    for outcome in [
        workspace.run(2, &["--", "state"]),
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n2", "--", "state"])),
    ] {
        assert_eq!(outcome.lines(), ["1", "1"]);
        assert!(outcome.err.contains("begin with the journal `state`"), "{outcome:#?}");
    }
}

#[test]
fn a_single_simulated_instance_has_its_own_files() {
    let workspace = Workspace::with(
        r#"local log, records = require("splay.journal").open("state")
        log:append(1)
        io.open("table.csv", "a"):write("row\n")
        print(#records, io.open("input"):read("*a"))"#,
    );
    workspace.write("input", "given");
    for _ in 0..2 {
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua"])).ended(0);
        assert_eq!(outcome.lines(), ["0\tgiven"]);
        let folder = outcome.err.lines().find_map(|line| line.split_once("both read and wrote are in "));
        assert!(workspace.path().join(folder.expect(&outcome.err).1).join("state").is_file());
    }
    assert!(!workspace.path().join("state").exists());
    assert_eq!(workspace.read("table.csv"), "row\nrow\n");
}

#[test]
fn the_command_of_a_hunt_repeats_a_run_with_files_each_time() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local log, records = require("splay.journal").open("state")
        log:append(1)
        require("splay.check").always("no second start", function() return #records ~= 1 end)
        events.run(function() events.sleep(60) end)"#,
    );
    let hunt =
        Outcome::of(workspace.splay(&["hunt", "app.lua", "-n3", "--kinds=restart", "--json"])).ended(1);
    let report: serde_json::Value = serde_json::from_str(&hunt.out).unwrap();
    let words = report["violation"]["command_line"].as_array().unwrap();
    let words: Vec<&str> = words.iter().flat_map(serde_json::Value::as_str).collect();
    let repeat = || Outcome::of(workspace.splay(&words[1..])).ended(1).err;
    let [_, _, said] = [repeat(), repeat(), repeat()];
    assert!(!workspace.path().join("state").exists());
    // The simulation has status 1, so `&&` would skip the replay.
    assert!(said.contains("; splay replay "), "{said}");
}
