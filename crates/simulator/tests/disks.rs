//! Files of simulated instances: what a crash loses, and which instances share files.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::scenario::{FaultPlan, ScenarioConfig};
use splay_model::script::Script;
use splay_model::seed::Seed;
use splay_runtime::host::{Event, EventKind, InstanceMode, SandboxConfig};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Modes, Simulation, SimulationConfig};

/// Runs instances for 5 s, with a folder of its own for each. Returns their lines.
fn run(program: &str, instances: u32, faults: &str, seed: u64, sandbox: bool) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let program = format!("local events = require 'splay.events' {program}");
    let program = Arc::new(Program::from_source("app.lua", program.as_bytes(), None).unwrap());
    let plan = FaultPlan::new(&Script::parse(faults).unwrap(), instances, Seed::new(seed)).unwrap();
    let root = folder.path().to_owned();
    let sandboxed =
        move |position: u32| InstanceMode::Sandboxed(SandboxConfig::new(root.join(position.to_string())));
    let config = SimulationConfig {
        instances,
        seed: Seed::new(seed),
        modes: if sandbox { Modes(Arc::new(sandboxed)) } else { Modes::default() },
        own_folders: (!sandbox).then(|| folder.path().to_owned()),
        scenario: ScenarioConfig { churn: None, faults: Some(plan), grace: Duration::from_secs(1) },
        ..SimulationConfig::new(program)
    };
    let lines = Rc::new(RefCell::new(Vec::new()));
    let written = lines.clone();
    let sink = move |report: Event| match report.what {
        EventKind::Output { instance, line, .. } => {
            written.borrow_mut().push(format!("{instance}: {}", String::from_utf8_lossy(&line)));
        }
        EventKind::ThreadDied { error, .. } => panic!("{error}"),
        _ => {}
    };
    let mut simulation = Simulation::new(config, Recorder::new(), sink).unwrap();
    simulation.run(Duration::from_secs(5)).unwrap();
    simulation.stop();
    drop(simulation);
    lines.take()
}

/// Writes the words `one`, `two` ... in different ways at the first start, and prints the sizes of the files at
/// each later one.
const WRITER: &str = "
    local function size(name)
      local file = io.open(name) if not file then return 'none' end
      local text = file:read('*a') file:close() return #text
    end
    if io.open('synced') then
      print(size('buffered'), size('flushed'), size('synced'), size('closed'), size('renamed'))
    else
      local synced = io.open('synced', 'w') synced:write(('s'):rep(100)) assert(synced:sync())
      local buffered = io.open('buffered', 'w') buffered:write(('b'):rep(100))
      local flushed = io.open('flushed', 'w')
      for _ = 1, 10 do flushed:write(('f'):rep(10)) flushed:flush() end
      local closed = io.open('closed', 'w') closed:write(('c'):rep(100)) closed:close()
      local old = io.open('old', 'w') old:write(('o'):rep(100)) old:sync() old:close()
      assert(os.rename('old', 'renamed')) assert(io.sync('renamed'))
      keep = { synced, buffered, flushed }
    end
    events.run(function() events.sleep(100) end)";

fn sizes(faults: &str, seed: u64, sandbox: bool) -> Vec<u32> {
    let lines = run(WRITER, 1, faults, seed, sandbox);
    assert_eq!(lines.len(), 1, "{lines:?}");
    let words = lines[0].strip_prefix("1: ").unwrap().split('\t');
    words.map(|word| word.parse().unwrap_or_else(|_| panic!("{lines:?}"))).collect()
}

#[test]
fn a_crash_loses_what_was_not_synced() {
    for sandbox in [true, false] {
        assert_eq!(sizes("at 1s crash {1} for 1s", 1, sandbox), [0, 100, 100, 100, 100], "killed");
        assert_eq!(sizes("at 1s crash {1} gracefully for 1s", 1, sandbox), [100; 5], "ended");
        let failures: Vec<Vec<u32>> =
            (1..=8).map(|seed| sizes("at 1s crash {1} silently for 1s", seed, sandbox)).collect();
        assert!(failures.iter().all(|sizes| (sizes[0], sizes[2], sizes[4]) == (0, 100, 100)), "{failures:?}");
        let kept = |file: usize| failures.iter().map(move |sizes| sizes[file]);
        assert!(kept(1).any(|size| size % 10 > 0), "torn: {failures:?}");
        assert!(kept(3).any(|size| size < 100), "closed is not synced: {failures:?}");
        assert_eq!(sizes("at 1s crash {1} silently for 1s", 3, sandbox), failures[2], "repeatable");
    }
}

#[test]
fn overwritten_bytes_return() {
    let program = "
        local file = io.open('data', 'r+')
        if file then
          print(file:read('*a'))
        else
          file = io.open('data', 'w+') file:write(('a'):rep(6)) file:sync()
          file:seek('set', 2) file:write('bb') file:flush() file:seek('end') file:write('cc') file:flush()
          file:seek('set', 0) print(file:read('*a'))
        end
        events.run(function() events.sleep(100) end)";
    let mut ends = BTreeSet::new();
    for seed in 1..=20 {
        let lines = run(program, 1, "at 1s crash {1} silently for 1s", seed, true);
        assert_eq!(lines[0], "1: aabbaacc");
        ends.insert(lines[1].clone());
    }
    let possible = ["1: aaaaaa", "1: aabaaa", "1: aabbaa", "1: aabbaac", "1: aabbaacc"];
    assert!(ends.iter().all(|end| possible.contains(&&end[..])) && ends.len() > 2, "{ends:?}");
}

/// Has the durable file `a` with the content `old`, and executes `changes`. After a restart it prints the files `a` and `b`.
fn changing_names(changes: &str) -> String {
    format!(
        "local function read(name) local file = io.open(name) return file and file:read('*a') or '-' end
        local function put(name, text) local file = io.open(name, 'w') file:write(text) file:sync() return file end
        if io.open('begun') then return print(read('a') .. '/' .. read('b')) end
        put('begun', '') put('a', 'old') {changes}
        events.run(function() events.sleep(100) end)"
    )
}

/// Returns the different lines of a program over many seeds, sorted and joined.
fn outcomes(program: &str, faults: &str, sandbox: bool) -> String {
    let lines = (1..=60).flat_map(|seed| run(program, 1, faults, seed, sandbox));
    let different: BTreeSet<String> = lines.map(|line| line["1: ".len()..].to_owned()).collect();
    Vec::from_iter(different).join(" ")
}

const POWER_FAILURE: &str = "at 1s restart {1} silently";

#[test]
#[ignore = "full tier: slow"]
fn a_power_failure_loses_unsynced_names_from_some_change_on() {
    for (changes, expected) in [
        ("io.open('b', 'w')", "old/ old/-"),
        ("io.open('b', 'a')", "old/ old/-"),
        ("io.open('a', 'w')", "/- old/-"),
        ("os.remove('a')", "-/- old/-"),
        ("os.rename('a', 'b')", "-/old old/-"),
        ("put('b', 'new') os.rename('b', 'a')", "new/- old/new"),
        ("os.rename('a', 'b') io.open('a', 'w') os.remove('b')", "-/old /- /old old/-"),
        // A file that returns has lost a part of its unsynced writes.
        ("local a = io.open('a', 'a') a:write('+') a:close() os.remove('a')", "-/- old+/- old/-"),
        // The sync of a file does not cover later changes of other names.
        ("local b = put('b', 'new') os.remove('a') b:sync()", "-/new old/new"),
    ] {
        for sandbox in [false, true] {
            assert_eq!(outcomes(&changing_names(changes), POWER_FAILURE, sandbox), expected, "{changes}");
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn synced_names_survive_a_power_failure() {
    for (changes, expected) in [
        ("put('b', 'new')", "old/new"),
        ("put('a', 'new')", "new/-"),
        ("put('b', 'new') os.rename('b', 'a') io.sync('a')", "new/-"),
        ("local b = put('b', 'new') os.rename('b', 'a') b:sync()", "new/-"),
        ("os.rename('a', 'b') io.open('b'):sync()", "-/old"),
        ("os.remove('a') assert(io.sync('.'))", "-/-"),
        ("os.remove('a') io.sync('begun')", "-/-"),
        ("os.remove('a') put('b', 'new')", "-/new"),
        ("os.remove('a') for _ = 1, 64 do io.open('other', 'w'):close() end", "-/-"),
    ] {
        for sandbox in [false, true] {
            assert_eq!(outcomes(&changing_names(changes), POWER_FAILURE, sandbox), expected, "{changes}");
        }
    }
    assert_eq!(outcomes(&changing_names("os.remove('a') io.open('.'):sync()"), POWER_FAILURE, false), "-/-");
    assert_eq!(outcomes(&changing_names("os.remove('a')"), "at 1s restart {1}", false), "-/-", "only killed");
}

#[test]
fn files_of_the_current_folder_return_after_a_power_failure() {
    for (changes, expected) in [
        ("os.remove('src/lib.rs')", "false true"),
        ("os.rename('src/lib.rs', 'other')", "false true"),
        ("os.remove('src/lib.rs') io.sync('src') io.open('src/lib.rs', 'w')", "false"),
    ] {
        let program = format!(
            "local file = io.open('src/lib.rs')
            if io.open('begun') then return print(file ~= nil and file:read(3) == '//!') end
            io.open('begun', 'w'):sync() {changes}
            events.run(function() events.sleep(100) end)"
        );
        assert_eq!(outcomes(&program, POWER_FAILURE, false), expected, "{changes}");
    }
}

#[test]
fn no_file_returns_to_an_empty_disk() {
    let program = "
        if os.time() % 100 > 1 then return print(io.open('a') ~= nil) end
        if os.time() % 100 == 0 then io.open('a', 'w'):sync() os.remove('a') end
        events.run(function() events.sleep(100) end)";
    let faults = "at 1s restart {1} without its files\nat 2s restart {1} silently";
    assert_eq!(outcomes(program, faults, true), "false");
}

#[test]
fn disk_faults_are_the_same_with_and_without_the_sandbox() {
    let program = "
        if os.time() % 100 > 0 then return print(io.open('a') ~= nil) end
        local file = io.open('a', 'w+')
        file:write 'old'
        local function code(ok, _, code) return ok and 0 or code end
        events.run(function()
          events.sleep(2)
          local appended = code(file:write 'more')
          file:seek 'set'
          local overwritten = code(file:write 'O')
          file:seek 'set'
          print(appended, overwritten, code(file:read(1)), code(file:sync()), code(io.open('b', 'w')))
        end)";
    for (fault, line) in [
        ("full disk of {1}", "1: 28\t0\t0\t0\t0"),
        ("read errors 100% of {1}", "1: 0\t0\t5\t0\t0"),
        ("write errors 100% of {1}", "1: 5\t5\t0\t5\t5"),
        ("restart {1}", "1: true"),
        ("restart {1} without its files", "1: false"),
    ] {
        for sandbox in [false, true] {
            assert_eq!(run(program, 1, &format!("at 1s {fault}"), 1, sandbox), [line], "{fault}, {sandbox}");
        }
    }
}

#[test]
fn a_journal_keeps_the_records_that_it_has_returned() {
    let program = "
        local log, records = require('splay.journal').open('log')
        if os.time() % 100 > 0 then print(records[1]) else log:append('old') end
        events.run(function()
          if os.time() % 100 == 0 then events.sleep(1) log:replace { 'new' } end
          events.sleep(100)
        end)";
    // The steps of `replace` are 2 empty, 3 write, 4 sync, 5 rename, 6 sync.
    let faults = "at 1s restart {1} before step 6\nat 2s restart {1} silently";
    assert_eq!(outcomes(program, faults, false), "new");
}

#[test]
fn restricted_io_finds_its_synced_files_after_a_power_failure() {
    let start = "io = require 'splay.restricted_io' assert(io.init { directory = '.' })";
    for (changes, expected) in [("put('b', 'new')", "old/new"), ("io.rename('a', 'b')", "-/old old/-")] {
        let program = format!("{start} {}", changing_names(changes));
        assert_eq!(outcomes(&program, POWER_FAILURE, false), expected, "{changes}");
    }
}

#[test]
fn instances_write_files_of_their_own() {
    assert!(Path::new("Cargo.toml").exists(), "tests run in the folder of the crate");
    let program = "
        assert(io.open('Cargo.toml'):read('*l') == '[package]')
        local log = assert(io.open('log', 'a')) log:write(job.position, '\\n') log:close()
        assert(os.remove('Cargo.toml') and not io.open('Cargo.toml'))
        local file = assert(io.open('Cargo.toml', 'w')) file:write('mine') file:close()
        events.run(function()
          events.sleep(1)
          print(io.open('log'):read('*a') .. io.open('Cargo.toml'):read('*a'))
          for line in io.lines('log') do print(line) end
          print((select(2, io.open('missing'))))
        end)";
    let mut lines = run(program, 2, "at 9s drop", 1, false);
    lines.sort();
    let missing = |instance| format!("{instance}: missing: No such file or directory");
    assert_eq!(lines, ["1: 1", "1: 1", "1: mine", &missing(1), "2: 2", "2: 2", "2: mine", &missing(2)]);
    assert!(Path::new("Cargo.toml").exists() && !Path::new("log").exists());
}
