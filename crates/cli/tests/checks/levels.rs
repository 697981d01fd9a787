//! Consistency levels and sessions in programs, and histories as files.

use serde_json::Value;

use crate::support::{Outcome, Workspace};

/// Node 1 writes, and then a client reads the old value. `arg[2]` says who that client is.
const STALE: &str = r#"
require "splay.base"
local history = require "splay.check".history("my/store", "map", { level = arg[1] })
local client = arg[2] == "named" and history:session("ann") or history
events.run(function()
  client:invoke("get", "y"):ok(nil)
  if job.position == 1 then client:invoke("put", "x", 1):ok() end
  events.sleep(0.3)
  local function read() client:invoke("get", "x"):ok(nil) end
  if arg[2] == "named" then
    if job.position == 2 then read() end
  elseif job.position == 1 and arg[2] == "thread" then
    events.thread(read)
  elseif job.position == 1 then
    read()
  end
end)
"#;

fn stale(words: &[&str]) -> (Workspace, Outcome) {
    let workspace = Workspace::new();
    workspace.write("app.lua", STALE);
    let outcome = Outcome::of(workspace.splay(words));
    (workspace, outcome)
}

fn has(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "no `{wanted}` in:\n{text}");
}

fn threads_are_sessions(engine: &str) {
    let run = |client| stale(&[engine, "app.lua", "-n2", "--", "causal", client]).1;
    has(&run("thread").ended(0).err, "; level `causal`, but not `linearizable`)");
    has(&run("same").ended(1).err, "breaks the level `causal`: WriteCOInitRead");
}

#[test]
fn a_session_is_a_thread_or_a_name() {
    threads_are_sessions("sim");
    let moved = stale(&["sim", "app.lua", "-n2", "--", "causal", "named"]).1.ended(1).err;
    has(&moved, "T2: [2] get(x) -> nil, from 0.300 s to 0.300 s, in session ann\n");
    has(&moved, "because T2 follows T1 in their session");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_runs_have_sessions_too() {
    threads_are_sessions("run");
}

#[test]
fn a_restart_begins_a_new_session_unless_it_has_a_name() {
    let workspace = Workspace::new();
    workspace.write("restart.faults", "at 1s restart {1}");
    workspace.write(
        "app.lua",
        r#"require "splay.base"
        local history = require "splay.check".history("h", "register", { level = "read your writes" })
        local client = arg[1] and history:session(arg[1]) or history
        events.run(function()
          client:invoke("read"):ok(nil)
          client:invoke("write", math.random()):ok()
          events.sleep(100)
        end)"#,
    );
    let words = ["sim", "app.lua", "-n1", "--for=20s", "--faults=restart.faults", "--", "ann"];
    has(&Outcome::of(workspace.splay(&words[..5])).ended(0).err, "checks held: `h`");
    has(&Outcome::of(workspace.splay(&words)).ended(1).err, "a session missed its own write");
}

#[test]
fn a_history_that_tests_little_says_so() {
    let workspace = Workspace::new();
    let warnings = |body: &str| {
        let head = r#"require "splay.base" local h = require "splay.check".history("h", "map", { level = "causal" })"#;
        workspace.write("app.lua", &format!("{head} events.run(function() {body} end)"));
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n1"])).ended(0).err
    };
    let write = r#"h:invoke("put", "x", 1):ok()"#;
    has(
        &warnings(&format!(r#"{write} h:invoke("get", "y"):ok(nil)"#)),
        "never exercised: no read could have seen a write",
    );
    has(
        &warnings(&format!(r#"{write} h:session(2):invoke("get", "x"):ok(1)"#)),
        "held, but no session had two",
    );
}

#[test]
fn instances_must_agree_on_the_level() {
    let workspace = Workspace::new();
    workspace.write(
        "app.lua",
        r#"local level = job.position == 1 and "causal" or "serializable"
        require "splay.check".history("h", "register", { level = level }):invoke("read"):ok(nil)"#,
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n2"])).ended(1);
    has(&outcome.err, "at the level `causal`, and others at `serializable`");
}

#[test]
fn a_saved_history_can_be_checked_at_any_level() {
    let (workspace, _) = stale(&["sim", "app.lua", "-n2", "--", "causal", "thread"]);
    let file = "runs/app/latest/histories/my%2Fstore.json";
    let check = |more: &[&str]| Outcome::of(workspace.splay(&[&["check", file], more].concat()));
    has(
        &check(&[]).ended(0).out,
        "held (3 reads and 1 write succeeded; level `causal`, but not `linearizable`)",
    );
    let json: Value = serde_json::from_str(&check(&["--level=serializable", "--json"]).ended(0).out).unwrap();
    assert_eq!((&json["state"], &json["evidence"]["reads_after_writes"]), (&"held".into(), &1.into()));
    has(&check(&["--level=linearizable"]).ended(1).out, "get(x) -> nil, on line 7");
    has(&check(&["--level=eventual"]).ended(2).err, "unknown level `eventual`: linearizable, serializable");
}

#[test]
fn each_key_of_a_linearizable_map_is_saved_as_a_register() {
    let workspace = Workspace::new();
    workspace.write(
        "app.lua",
        r#"local h = require "splay.check".history("h", "map")
        for _, key in ipairs { "../a", "true", true } do
          h:invoke("put", key, { city = "Berne", age = 30 }):ok()
          h:invoke("get", key):ok(key ~= "../a" and { age = 30, city = "Berne" } or nil)
        end"#,
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n1"])).ended(1);
    has(&outcome.err, r#"put("../a", { age = 30, city = "Berne" }) -> ok"#);
    for (key, status) in [("%2E%2E%2Fa", 1), ("true", 0), ("true~3", 0)] {
        let file = format!("runs/app/latest/histories/h/{key}.json");
        Outcome::of(workspace.splay(&["check", &file, "--model=register"])).ended(status);
    }
}

#[test]
fn a_file_that_cannot_be_judged_never_passes() {
    let workspace = Workspace::new();
    let check = |text: &str, more: &[&str]| {
        workspace.write("history.edn", text);
        Outcome::of(workspace.splay(&[&["check", "history.edn"], more].concat()))
    };
    has(&check("[]", &[]).ended(5).out, "never exercised");
    has(&check("\n{:type :ok]", &[]).ended(4).err, "history.edn:2: invalid EDN");
    has(
        &check("{:process 0 :type :ok :f :add :value 1}", &["--level=causal"]).ended(2).err,
        "a set can only be",
    );
    let round = ["write :value 1", "write :value 2", "read :value 1"]
        .map(|rest| format!("{{:process 0 :type :ok :f :{rest}}}\n"));
    let outcome = check(&round.concat().repeat(100), &["--level=causal", "--check-time=1ms"]);
    has(&outcome.ended(15).out, "too long to check");
    std::fs::File::create(workspace.path().join("huge.json")).unwrap().set_len(1 << 30).unwrap();
    has(&Outcome::of(workspace.splay(&["check", "huge.json"])).ended(4).err, "at most 256 MiB");
}
