//! The rows that runs append to the user's table appear exactly once.

use std::time::Duration;

use rand::RngExt;
use rustix::process::Signal;

use crate::support::Workspace;
use crate::support::experiment::{experiment, says};

/// Writes a header unless the table exists, and then a row for each instance.
const PROGRAM: &str = "require 'splay.base'
    local exists = io.open 'rows.csv'
    local file = assert(io.open('rows.csv', 'a'))
    if not exists then file:write 'size,number\\n' end
    file:write(job.total, ',', math.random(1e9), '\\n')
    file:close()
    require('splay.measure')('noise', math.random())";

/// Real instances share the table, so only the first looks. The others never close it. All stay for a while, so that an interrupt
/// finds rows written.
const REAL_PROGRAM: &str = "require 'splay.base'
    events.run(function()
      if job.position > 1 then repeat events.sleep(0.01) until (io.open 'rows.csv' or io.tmpfile()):read() end
      local file = assert(io.open('rows.csv', 'a'))
      if job.position == 1 and file:seek 'end' == 0 then file:write 'size,number\\n' end
      file:write(job.total, ',', math.random(1e9), '\\n')
      if job.position == 1 then file:close() end
      require('splay.measure')('noise', math.random())
      events.sleep(0.05)
    end)";

fn sweep(seeds: u32) -> Workspace {
    sweep_of(PROGRAM, "sim", seeds)
}

fn sweep_of(program: &str, engine: &str, seeds: u32) -> Workspace {
    let workspace = Workspace::with(program);
    let tables = "table = [{ columns = 'noise' }]\nplot = [{ cdf = 'noise', by = 'instances' }]";
    workspace.write(
        "e.toml",
        &format!("app = 'app.lua'\nengine = '{engine}'\ninstances = [1, 2]\nseeds = '1-{seeds}'\n{tables}"),
    );
    workspace
}

/// The sorted rows after the header.
fn rows(workspace: &Workspace) -> Vec<String> {
    let table = workspace.read("rows.csv");
    let mut rows: Vec<String> =
        table.strip_prefix("size,number\n").expect(&table).lines().map(str::to_owned).collect();
    rows.sort();
    rows
}

#[test]
fn interrupts_change_neither_the_tables_nor_the_appended_rows() {
    let tables = ["table-1.csv", "table-1.tex", "plot-1.tidy.csv", "samples.csv.gz", "sessions.csv.gz"];
    assert_interrupts_change_nothing([sweep(12), sweep(12)], Duration::from_millis(2), &tables);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn interrupts_of_real_runs_change_neither_the_tables_nor_the_appended_rows() {
    let sweeps = [(); 2].map(|()| sweep_of(REAL_PROGRAM, "run", 12));
    assert_interrupts_change_nothing(
        sweeps,
        Duration::from_millis(100),
        &["table-1.csv", "table-1.tex", "plot-1.tidy.csv"],
    );
}

/// Each interrupt comes up to `delay` after a run is stored.
fn assert_interrupts_change_nothing([whole, interrupted]: [Workspace; 2], delay: Duration, tables: &[&str]) {
    let outcome = experiment(&whole, &["run", "e.toml", "--jobs=2"]).ended(0);
    assert!(!outcome.err.contains("rows.csv"), "{outcome:#?}");
    assert_eq!(rows(&whole).len(), 36);
    let results = |workspace: &Workspace| workspace.path().join("runs/experiments/e");
    let stored = || std::fs::read_dir(results(&interrupted).join("runs")).map_or(0, Iterator::count);
    for signal in [Signal::KILL, Signal::INT, Signal::KILL, Signal::TERM].into_iter().cycle().take(12) {
        let before = stored();
        let sweep = interrupted.start(&["experiment", "run", "e.toml", "--jobs=2"]);
        // The critical moments are those just after a run is stored.
        for _ in (0..100_000).take_while(|_| stored() == before && before < 24) {
            std::thread::sleep(Duration::from_micros(100));
        }
        std::thread::sleep(delay.mul_f64(rand::rng().random()));
        sweep.signal(signal);
        sweep.wait();
    }
    experiment(&interrupted, &["run", "e.toml"]).ended(0);
    assert_eq!(rows(&interrupted), rows(&whole));
    for name in tables {
        let [one, other] = [&whole, &interrupted].map(|own| std::fs::read(results(own).join(name)).unwrap());
        assert!(one == other, "{name}");
    }
}

#[test]
fn a_sweep_does_not_repeat_runs_whose_rows_are_there() {
    let workspace = sweep(2);
    let run = || experiment(&workspace, &["run", "e.toml"]);
    let remove_table = || std::fs::remove_file(workspace.path().join("rows.csv")).unwrap();
    run().ended(0);
    let first = rows(&workspace);
    says(&run().ended(0), "0 of them missing");
    assert_eq!(rows(&workspace), first);
    remove_table();
    says(&run().ended(0), "0 of them missing");
    assert_eq!(rows(&workspace), first);

    workspace.write("rows.csv", "size,number\n");
    run().ended(0);
    assert_eq!(rows(&workspace), first);

    workspace.write("old.lua", PROGRAM);
    workspace.write("app.lua", &PROGRAM.replace("1e9", "1e8"));
    experiment(&workspace, &["clean", "e.toml"]);
    says(&run().ended(2), "rows.csv already has the rows of 4 runs");
    experiment(&workspace, &["compare", "e.toml", "old.lua"]).ended(0);
    assert_eq!(rows(&workspace), first);
    remove_table();
    run().ended(0);
    assert!(rows(&workspace).len() == 6 && rows(&workspace) != first);
}

#[test]
fn a_run_keeps_only_its_own_rows() {
    let workspace = sweep(1);
    workspace.write("rows.csv", &format!("size,number\n{}", "0,0\n".repeat(100_000)));
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    crate::support::Outcome::of(workspace.splay(&["sim", "app.lua", "-n=2"])).ended(0);
    assert_eq!(rows(&workspace).len(), 100_005);
    let files = walkdir::WalkDir::new(workspace.path().join("runs")).into_iter().map(Result::unwrap);
    assert!(files.map(|file| file.metadata().unwrap().len()).all(|bytes| bytes < 200_000));
}

#[test]
fn real_runs_can_write_the_table_again_and_keep_no_copy() {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("e.toml", "app = 'app.lua'\nengine = 'run'\ninstances = 1\nseeds = '1-3'");
    let run = || experiment(&workspace, &["run", "e.toml"]);
    workspace.write("rows.csv", &format!("size,number\n{}", "0,0\n".repeat(100_000)));
    assert!(!run().ended(0).err.contains("rows.csv"));
    let new = rows(&workspace).split_off(100_000);
    assert_eq!(new.len(), 3);
    let files = walkdir::WalkDir::new(workspace.path().join("runs")).into_iter().map(Result::unwrap);
    assert!(files.map(|file| file.metadata().unwrap().len()).all(|bytes| bytes < 200_000));
    std::fs::remove_file(workspace.path().join("rows.csv")).unwrap();
    says(&run().ended(0), "0 of them missing");
    assert_eq!(rows(&workspace), new);
    workspace.write("app.lua", &PROGRAM.replace("1e9", "1e8"));
    says(&run().ended(2), "rows.csv already has the rows of 3 runs");
}

#[test]
fn a_real_run_that_does_more_than_append_gets_the_real_file() {
    for (step, name, expected) in [
        ("assert(io.open 'log':read '*a' == 'old\\na\\n')", "log", "old\na\nb\n"),
        ("assert(io.popen 'cat log':read '*a' == 'old\\na\\n')", "log", "old\na\nb\n"),
        ("assert(io.popen 'cat l$(echo og)':read '*a' == 'old\\na\\n')", "log", "old\na\nb\n"),
        ("os.execute 'echo x >> l$(echo og)'", "log", "old\na\nx\nb\n"),
        ("os.execute 'mv log moved'", "moved", "old\na\nb\n"),
        ("assert(os.rename('log', 'moved'))", "moved", "old\na\nb\n"),
        ("io.open('log', 'w'):close()", "log", "b\n"),
        ("assert(not io.open('nowhere/log', 'a'))", "log", "old\na\nb\n"),
    ] {
        let workspace = Workspace::with(&format!(
            "local file = io.open('log', 'a') file:write 'a\\n' file:flush() {step} file:write 'b\\n'"
        ));
        workspace.write("log", "old\n");
        workspace.write("e.toml", "app = 'app.lua'\nengine = 'run'\ninstances = 1");
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        assert_eq!(workspace.read(name), expected, "{step}");
    }
}

#[test]
fn a_sweep_does_not_add_to_the_rows_of_another_release() {
    let workspace = sweep(1);
    let run = || experiment(&workspace, &["run", "e.toml"]);
    let released =
        std::fs::File::open(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.8.0/sweep.tar.gz"));
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(released.unwrap())).entries().unwrap() {
        let mut entry = entry.unwrap();
        if entry.path().unwrap().starts_with("runs") {
            entry.unpack_in(workspace.path()).unwrap();
        }
    }
    workspace.write("rows.csv", "size,number\n1,1\n");
    for _ in 0..2 {
        says(&run().ended(2), "rows.csv may have the rows of another release's runs");
        assert_eq!(rows(&workspace), ["1,1"]);
    }
    std::fs::remove_file(workspace.path().join("rows.csv")).unwrap();
    run().ended(0);
    assert_eq!(rows(&workspace).len(), 3);
}

/// Runs a sweep of two seeds, and stops it with a signal while the second run waits after `steps`.
fn interrupted_after(steps: &str, engine: &str, signal: Signal) -> Workspace {
    interrupted_while(steps, engine, signal, |_| ())
}

/// The same, with an action just before the signal.
fn interrupted_while(
    steps: &str,
    engine: &str,
    signal: Signal,
    action: impl FnOnce(&Workspace),
) -> Workspace {
    let workspace = Workspace::with(&format!(
        "local function add(file) file:write(math.random(1e9), '\\n') file:close() end
        {steps}
        os.execute 'sh pause.sh'"
    ));
    workspace.write("e.toml", &format!("app = 'app.lua'\nengine = '{engine}'\ninstances = 1\nseeds = '1-2'"));
    workspace
        .write("pause.sh", "mkdir first || { mkdir waiting && while [ -d waiting ]; do sleep 0.01; done; }");
    let sweep = workspace.start(&["experiment", "run", "e.toml", "--jobs=1"]);
    let waiting = workspace.path().join("waiting");
    for _ in (0..6000).take_while(|_| !waiting.exists()) {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(waiting.exists(), "{steps}");
    action(&workspace);
    sweep.signal(signal);
    std::thread::sleep(Duration::from_millis(200));
    std::fs::rename(&waiting, workspace.path().join("over")).unwrap();
    sweep.wait();
    workspace.write("waiting", "");
    workspace
}

#[test]
fn an_interrupted_real_run_leaves_no_rows_that_a_shell_command_has_seen() {
    let header = "if not io.open 'rows.csv' then local new = io.open('rows.csv', 'w') new:write 'size,number\\n' new:close() end";
    for signal in [Signal::INT, Signal::KILL] {
        for mode in ["a", "a+"] {
            let steps =
                format!("{header} add(io.open('rows.csv', '{mode}')) os.execute 'wc -l rows.csv >> counts'");
            let workspace = interrupted_after(&steps, "run", signal);
            experiment(&workspace, &["run", "e.toml"]).ended(0);
            let mut added = rows(&workspace);
            assert_eq!(added.len(), 2, "{signal:?} {mode}");
            added.dedup();
            assert_eq!(added.len(), 2, "{signal:?} {mode}");
            assert_eq!(workspace.read("counts"), "2 rows.csv\n3 rows.csv\n3 rows.csv\n");
        }
    }
}

#[test]
fn a_sweep_stops_before_it_repeats_rows_that_it_cannot_take_back() {
    let absolute = "add(io.open(io.popen 'pwd':read() .. '/rows.csv', 'a'))";
    let sorted = "add(io.open('rows.csv', 'a')) os.execute 'echo 0 >> rows.csv; sort -o rows.csv rows.csv'";
    let rewritten = "add(io.open('rows.csv', 'a'))
        local text, new = io.open 'rows.csv':read '*a', io.open('new', 'w')
        new:write(text) new:close() os.rename('new', 'rows.csv')";
    let echoed = "os.execute(('echo %d >> rows.csv'):format(math.random(1e9)))";
    let cases = [
        (absolute, "sim"),
        (absolute, "run"),
        (sorted, "run"),
        (rewritten, "run"),
        (echoed, "sim"),
        (echoed, "run"),
    ];
    for (steps, engine) in cases {
        let workspace = interrupted_after(steps, engine, Signal::KILL);
        let (before, run) = (workspace.read("rows.csv"), || experiment(&workspace, &["run", "e.toml"]));
        for _ in 0..2 {
            says(&run().ended(2), "rows.csv may have rows of a run that didn't finish");
            assert_eq!(workspace.read("rows.csv"), before);
        }
        std::fs::remove_file(workspace.path().join("rows.csv")).unwrap();
        run().ended(0);
        workspace.write("app.lua", &workspace.read("app.lua").replace("1e9", "1e8"));
        says(&run().ended(2), "rows.csv already has the rows of 1 run");
    }
}

#[test]
fn rows_that_the_user_adds_behind_an_unfinished_runs_stay() {
    let mut table = String::new();
    let workspace = interrupted_while("add(io.open('rows.csv', 'a'))", "run", Signal::KILL, |workspace| {
        table = workspace.read("rows.csv") + "mine\n";
        workspace.write("rows.csv", &table);
    });
    says(&experiment(&workspace, &["run", "e.toml"]).ended(2), "rows.csv may have rows");
    assert_eq!(workspace.read("rows.csv"), table);
}

#[test]
fn only_runs_append_to_a_table_with_an_absolute_name() {
    let workspace = Workspace::new();
    let table = workspace.path().join("rows.csv");
    workspace.write(
        "app.lua",
        &format!(
            "require 'splay.base'
            local p = require('splay.cli').parameters {{ n = 0 }}
            local file = io.open({table:?}, 'a') file:write(p.n, '\\n') file:close()
            events.run(function() events.sleep(9) end)"
        ),
    );
    let faults = "faults = ['at 5s crash 1', 'at 6s crash 1', 'at 7s crash 1']";
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 1\narguments.n = 7\n{faults}"));
    for _ in 0..2 {
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        assert_eq!(workspace.read("rows.csv"), "7\n7\n7\n");
    }
}

#[test]
fn parallel_real_runs_with_shell_commands_share_a_header() {
    let workspace = sweep_of(&format!("{PROGRAM} os.execute 'sleep 0.05'"), "run", 3);
    workspace.write("e.toml", &workspace.read("e.toml").replace("[1, 2]", "[1]"));
    experiment(&workspace, &["run", "e.toml", "--jobs=3"]).ended(0);
    let first = rows(&workspace);
    assert_eq!(first.len(), 3);
    std::fs::remove_file(workspace.path().join("rows.csv")).unwrap();
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), "0 of them missing");
    assert_eq!(rows(&workspace), first);
}
