//! Tests runs that share their beginning: each result equals that of the run from its start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::{Outcome, Workspace};

/// Has files open for writing and for reading, and depends on the addresses of its tables.
const PROGRAM: &str = r#"require "splay.base"
local rpc, measure, check = require "splay.urpc", require "splay.measure", require "splay.check"
local p = require("splay.cli").parameters { pipe = false, most = 1e9 }
local log, seen = assert(io.open("log", "a")), {}
local reader, pipe = assert(io.open("log")), p.pipe and io.popen("echo x")
function tell(number)
  seen[{}] = number
  log:write(number, "\n")
  if number % 3 == 0 then log:sync() end
  return select(2, next(seen))
end
events.run(function()
  assert(rpc.server(job.me))
  local failures = 0
  while true do
    events.sleep(math.random())
    local answer = rpc.call(misc.random_pick(job.nodes), { "tell", math.random(1000) }, 0.7)
    measure("answer", answer or 0)
    print(reader:read("*l"), io.type(pipe))
    failures = failures + (not answer and misc.time() > job.started + 6 and 1 or 0)
    if failures > p.most then check.unreachable("calls fail", failures) end
  end
end)"#;

const VARIANTS: &str = r#"app = "app.lua"
latency = "uniform(5ms,50ms)"
[faults]
none = ""
early = "at 0.5s loss 10%"
power = "at 4s restart 50% silently"
step = "at 4s pause {1} for 1s before step 1"
both = "at 2s pause 1 for 3s\nat 3.5s crash 1"
other = "at 2s pause 1 for 3s\nat 6s partition 30%"
"#;

/// Adds the files of a run, without the figures of real time.
fn add_files(folder: &Path, below: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in std::fs::read_dir(folder.join(below)).unwrap().map(Result::unwrap) {
        let (name, path) = (entry.file_name().into_string().unwrap(), below.join(entry.file_name()));
        if entry.path().is_dir() {
            add_files(folder, &path, files);
        } else if name == "run.json" {
            let mut run: Value = serde_json::from_slice(&std::fs::read(entry.path()).unwrap()).unwrap();
            assert!(run["recording"].is_string() && run["results"].is_string(), "{run}");
            run["real_seconds"].take();
            run["finished_at"].take();
            files.insert(path, run.to_string().into_bytes());
        } else if !["simulation.json", "summary", "counters", "crc32"]
            .iter()
            .any(|timed| name.contains(timed))
        {
            files.insert(path, std::fs::read(entry.path()).unwrap());
        }
    }
}

/// Makes the variants in both ways and compares them. Returns the messages of the way that shares.
fn compare(keys: &str, status: i32) -> String {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("e.toml", &format!("{keys}\n{VARIANTS}"));
    let [(told, shared), (alone_told, alone)] = ["--jobs=3", "--from-start"].map(|option| {
        let told = Outcome::of(workspace.splay(&["experiment", "run", "e.toml", option])).ended(status).err;
        let mut files = BTreeMap::new();
        add_files(&workspace.path().join("runs/experiments/e/runs"), Path::new(""), &mut files);
        std::fs::remove_dir_all(workspace.path().join("runs")).unwrap();
        (told, files)
    });
    assert!(!alone_told.contains("shared"), "{alone_told}");
    assert_eq!(shared.keys().collect::<Vec<_>>(), alone.keys().collect::<Vec<_>>());
    assert!(shared.keys().any(|path| path.iter().any(|part| part == "files")));
    for (path, bytes) in &shared {
        assert!(*bytes == alone[path], "{} differs", path.display());
    }
    told
}

#[test]
#[ignore = "full tier: slow"]
fn branches_of_an_experiment_equal_whole_runs() {
    for (keys, runs) in
        [("instances = [4, 70]\nfor = '8s'", 10), ("instances = 4\nsandbox = true\nfor = ['5s', '8s']", 12)]
    {
        let told = compare(keys, 0);
        assert!(told.contains(&format!("{runs} runs shared a common prefix")), "{told}");
    }
}

#[test]
fn failed_branches_have_the_logs_of_whole_runs() {
    assert!(compare("instances = 4\nfor = '12s'\narguments = { most = 0 }", 1).contains("5 runs shared"));
}

#[test]
#[ignore = "full tier: slow"]
fn runs_that_cannot_branch_are_made_from_their_start() {
    assert!(!compare("instances = 3\nfor = '8s'\narguments = { pipe = true }", 0).contains("shared"));
    assert!(!compare("instances = 3\nfor = '8s'\narguments = { most = -1 }", 1).contains("shared"));
}

#[test]
fn a_hunt_leaves_no_folder() {
    let workspace = Workspace::with(PROGRAM);
    let temporary = tempfile::tempdir().unwrap();
    let mut hunt =
        workspace.splay(&["hunt", "app.lua", "-n", "2", "--for", "15s", "--kinds", "pause", "--json"]);
    hunt.args(["--", "most=0"]).env("TMPDIR", temporary.path());
    let found: Value = serde_json::from_str(&Outcome::of(hunt).ended(1).out).unwrap();
    assert_eq!(found["violation"]["confirmed"], true, "{found}");
    assert_eq!(std::fs::read_dir(temporary.path()).unwrap().count(), 0, "no folder remains");
}
