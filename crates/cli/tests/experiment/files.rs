//! Tests that the results of `splay experiment` follow the files that its programs read, and that archives have these files.

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::experiment::{column, experiment};
use crate::support::{Outcome, Workspace};

const EXPERIMENT: &str = "app = 'app.lua'\ninstances = 2\n";

/// A program that measures the value of a Lua expression.
fn measuring(expression: &str) -> String {
    format!(
        "require 'splay.base'\nlocal function number(text) return tonumber(text:match '%d+') end\n\
         local function write(mode) local file = io.open('log', mode) file:write(math.random()) file:close() end\n\
         events.run(function() require 'splay.measure'('size', {expression}) end)\n"
    )
}

/// A workspace with the experiment `e.toml`, and 500 in `data.lua`.
fn workspace(expression: &str, keys: &str) -> Workspace {
    let workspace = Workspace::with(&measuring(expression));
    workspace.write("e.toml", keys);
    workspace.write("data.lua", "return 500\n");
    workspace
}

fn run(workspace: &Workspace) -> Outcome {
    experiment(workspace, &["run", "e.toml"]).ended(0)
}

fn folder(workspace: &Workspace, name: &str) {
    std::fs::create_dir_all(workspace.path().join(name)).unwrap();
}

/// Checks that the runs stay while `data.lua` has the same content, and are repeated after a change.
#[track_caller]
fn follows_the_data(workspace: &Workspace, what: &str) {
    run(workspace);
    workspace.write("data.lua", "return 500\n");
    assert!(run(workspace).err.contains(" 0 of them missing"), "{what}");
    workspace.write("data.lua", "return 900\n");
    let again = run(workspace);
    assert!(again.err.contains("data.lua has changed"), "{what}: {again:#?}");
    assert!(column(workspace, "size").iter().all(|size| size == "900"), "{what}");
}

const WAYS_TO_READ: [&str; 11] = [
    "number(io.open('data.lua'):read '*a')",
    "number(io.open('data.lua', 'r+'):read '*a')",
    "number(io.lines('data.lua')())",
    "number(io.input('data.lua'):read '*a')",
    "dofile 'data.lua'",
    "loadfile('data.lua')()",
    "require(('DATA'):lower())",
    "number(io.popen('cat <data.lua'):read '*a')",
    "(function() local ffi = require 'ffi' ffi.cdef 'int open(const char *, int); long read(int, void *, long);' \
     local text = ffi.new 'char[20]' ffi.C.read(ffi.C.open('data.lua', 0), text, 19) return number(ffi.string(text)) end)()",
    "(function() local ffi = require 'ffi' ffi.cdef 'void *fopen(const char *, const char *); char *fgets(char *, int, void *);' \
     return number(ffi.string(ffi.C.fgets(ffi.new 'char[20]', 20, ffi.C.fopen('data.lua', 'r')))) end)()",
    "os.execute(\"cp 'data.lua' copy\" .. job.position) and dofile('copy' .. job.position)",
];

#[test]
#[ignore = "full tier: slow"]
fn every_way_to_read_a_file_counts() {
    for engine in ["sim", "run"] {
        for way in WAYS_TO_READ {
            let keys = format!("engine = '{engine}'\n{EXPERIMENT}");
            follows_the_data(&workspace(way, &keys), &format!("{engine}: {way}"));
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn files_count_in_a_shared_state_a_sandbox_and_a_common_prefix() {
    let read = "require(('DATA'):lower())";
    for keys in ["instances = 1", "instances = 70", "sandbox = true", "sandbox = true\nengine = 'run'"] {
        follows_the_data(&workspace(read, &format!("app = 'app.lua'\n{keys}\n")), keys);
    }
    for read in ["dofile 'data.lua', events.sleep(10)", "events.sleep(10) and nil or dofile 'data.lua'"] {
        let keys = format!("{EXPERIMENT}faults = {{ none = '', late = 'at 8s loss 1%' }}\n");
        let workspace = workspace(&format!("({{ {read} }})[1]"), &keys);
        assert!(run(&workspace).err.contains("2 runs shared a common prefix"));
        follows_the_data(&workspace, read);
    }
}

#[test]
fn a_native_library_counts() {
    let read = "(function() local ffi = require 'ffi' ffi.cdef 'int size(void);' return ffi.load('./model.so').size() end)()";
    let workspace = workspace(read, EXPERIMENT);
    for size in ["500", "900"] {
        workspace.write("model.c", &format!("int size(void) {{ return {size}; }}"));
        let words = ["-shared", "-fPIC", "-o", "model.so", "model.c"];
        assert!(Command::new("cc").current_dir(workspace.path()).args(words).status().unwrap().success());
        run(&workspace);
        assert_eq!(column(&workspace, "size"), [size]);
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_file_that_appears_or_disappears_counts() {
    for looks in ["io.open 'more.lua'", "pcall(require, 'more')", "os.rename('more.lua', 'more.lua')"] {
        let workspace = workspace(&format!("{looks} and 2 or 1"), EXPERIMENT);
        run(&workspace);
        workspace.write("more.lua", "");
        let shown = experiment(&workspace, &["show", "e.toml"]).ended(1);
        assert!(shown.err.contains("more.lua has appeared") && shown.out.is_empty(), "{looks}: {shown:#?}");
        run(&workspace);
        assert_eq!(column(&workspace, "size"), ["2"], "{looks}");
        std::fs::remove_file(workspace.path().join("more.lua")).unwrap();
        // A run with other modules is stored beside the first one, which counts again now.
        let said = if looks.contains("require") { " 0 of them missing" } else { "more.lua is missing" };
        assert!(run(&workspace).err.contains(said), "{looks}");
        assert_eq!(column(&workspace, "size"), ["1"], "{looks}");
        assert_eq!(column(&workspace, "size"), ["1"], "{looks}");
    }
}

#[test]
fn only_the_runs_that_read_a_file_are_repeated() {
    let workspace = workspace(
        "dofile(arg[1]:sub(6))",
        &format!("{EXPERIMENT}arguments.load = ['data.lua', 'other.lua']"),
    );
    workspace.write("other.lua", "return 1");
    run(&workspace);
    workspace.write("other.lua", "return 2");
    assert!(run(&workspace).err.contains("2 runs, 1 to do"));
    assert_eq!(column(&workspace, "size"), ["500", "2"]);
}

#[test]
#[ignore = "full tier: slow"]
fn files_that_runs_write_are_no_inputs() {
    let writes = [
        "io.open 'log', write 'w', io.open 'log'",
        "job.position == 1 and write 'a'",
        "os.execute('echo ' .. math.random() .. ' >log'), io.open 'log'",
        "io.open '/dev/urandom', io.open '/proc/uptime'",
    ];
    for keys in ["instances = 1", "instances = 2", "engine = 'run'"] {
        for write in writes {
            let workspace = workspace(
                &format!("1 + 0 * #{{ {write} }}"),
                &format!("app = 'app.lua'\nseeds = '1-3'\n{keys}"),
            );
            run(&workspace);
            assert!(run(&workspace).err.contains("3 runs, 0 of them missing"), "{keys}: {write}");
        }
    }
}

#[test]
fn an_archive_has_the_files_that_runs_and_metrics_read() {
    let outside = Workspace::new();
    outside.write("key", "secret");
    let key = outside.path().join("key").display().to_string();
    let workspace = Workspace::new();
    ["study", "data"].iter().for_each(|name| folder(&workspace, name));
    let read = format!(
        "dofile 'data/sizes.lua' + require(('PART'):lower()) + (io.open 'none' and 1 or 0), io.open '{key}' and ''"
    );
    workspace.write("study/app.lua", &measuring(&read));
    workspace.write("study/e.toml", EXPERIMENT);
    workspace.write("study/part.lua", "return 20");
    workspace.write("study/figures.lua", "return function() return { price = dofile 'data/price.lua' } end");
    workspace.write("data/sizes.lua", "return 500");
    workspace.write("data/unused.lua", "");
    for price in ["3", "4"] {
        workspace.write("data/price.lua", &format!("return {price}"));
        experiment(&workspace, &["run", "study/e.toml"]).ended(0);
        assert_eq!([column(&workspace, "size"), column(&workspace, "price")], [["520"], [price]]);
    }
    let packed = experiment(&workspace, &["pack", "study/e.toml"]).ended(0);
    assert!(packed.err.contains(&format!("read by an absolute path: {key}\n")), "{packed:#?}");

    let reviewer = Workspace::new();
    reviewer.write("none", "");
    let archive = workspace.path().join("e.tar.gz");
    experiment(&reviewer, &["verify", archive.to_str().unwrap()]).ended(0);
    let listed = Command::new("tar").arg("xvzf").arg(archive).current_dir(reviewer.path()).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let names: BTreeSet<&str> =
        listed.lines().map(|name| &name[2..]).filter(|name| name.ends_with(".lua")).collect();
    assert_eq!(
        names,
        ["data/price.lua", "data/sizes.lua", "study/app.lua", "study/figures.lua", "study/part.lua"].into()
    );
    assert!(!listed.contains("key"), "{listed}");
    experiment(&reviewer, &["verify", "e"]).ended(0);
    reviewer.write("e/data/sizes.lua", "return 501");
    assert!(experiment(&reviewer, &["verify", "e"]).ended(1).err.contains("1 of 1 runs repeated: 1 differs"));

    workspace.write("data/sizes.lua", "return 900");
    let refused = experiment(&workspace, &["pack", "study/e.toml"]).ended(1);
    assert!(refused.err.contains("data/sizes.lua has changed"), "{refused:#?}");
}

#[test]
fn each_program_has_the_modules_and_metrics_of_its_folder() {
    let workspace = Workspace::new();
    workspace.write("e.toml", "app = ['a/app.lua', 'b/app.lua', 'c/app.lua']\ninstances = 1\n");
    for (name, size) in [("a", 1), ("b", 2), ("c", 3)] {
        folder(&workspace, name);
        workspace.write(&format!("{name}/app.lua"), &measuring("require(('DATA'):lower())"));
        workspace.write(&format!("{name}/data.lua"), &format!("return {size}"));
    }
    workspace.write("a/figures.lua", "return function() return { cost = 10 } end");
    workspace.write("b/figures.lua", "return function() return { cost = 20 } end");
    assert!(run(&workspace).err.contains("c/app.lua has no figures.lua beside it"));
    assert_eq!([column(&workspace, "size"), column(&workspace, "cost")], [["1", "2", "3"], ["10", "20", ""]]);
    experiment(&workspace, &["pack", "e.toml"]).ended(0);
    experiment(&workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
fn a_run_is_the_same_outside_of_its_experiment() {
    let order = "(function() local set, sum = {}, dofile 'data.lua' for i = 1, 50 do set[{}] = i end \
                 for _, i in pairs(set) do sum = (sum * 31 + i) % 1e9 end print(sum) return sum end)()";
    let workspace = workspace(order, EXPERIMENT);
    run(&workspace);
    Outcome::of(workspace.splay(&["sim", "app.lua", "--seed=1", "--instances=2"])).ended(0);
    assert!(workspace.result("simulation.json").contains(&column(&workspace, "recording")[0]));
}

#[test]
fn raw_samples_keep_their_numbers_and_guard_their_keys() {
    let workspace = workspace("-0.1, '=2+2'", "app = 'app.lua'\ninstances = 1");
    run(&workspace);
    let table = Command::new("gzip")
        .arg("-dc")
        .arg(workspace.path().join("runs/experiments/e/samples.csv.gz"))
        .output();
    assert!(table.unwrap().stdout.ends_with(b",1,size,-0.1,'=2+2\n"));
}

#[test]
fn a_result_file_of_an_earlier_run_is_no_input() {
    let writes = "io.open('out' .. job.position, 'w'):write(math.random()) and 1";
    let workspace = workspace(writes, &format!("{EXPERIMENT}seeds = '1-5'\n"));
    workspace.write("out1", "earlier");
    run(&workspace);
    assert_eq!(column(&workspace, "seed"), ["1", "2", "3", "4", "5"]);
    assert!(run(&workspace).err.contains(" 0 of them missing"));
}

#[test]
fn clean_keeps_a_run_whose_record_is_damaged() {
    let workspace = workspace("1", EXPERIMENT);
    run(&workspace);
    let name = format!("runs/experiments/e/runs/{}/run.json", column(&workspace, "id")[0]);
    workspace.write(&name, "{");
    assert!(experiment(&workspace, &["clean", "e.toml"]).ended(3).err.contains(&name));
    assert_eq!(workspace.read(&name), "{");
    run(&workspace);
    experiment(&workspace, &["clean", "e.toml"]).ended(0);
}
