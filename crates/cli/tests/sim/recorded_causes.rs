//! Tests what pages and recordings know of a run: fates, causes and states. `scripts/suites/pages/check` looks at the pages.

use serde_json::{Value, json};

use crate::support::{Outcome, Workspace};

#[test]
#[ignore = "full tier: slow"]
fn watching_does_not_change_a_run() {
    // Each look makes strings, tables and a random number, on which the lines of the program depend.
    let workspace = Workspace::with(
        r#"require "splay.base"
        local keys = {}
        view = { status = function() return ({ "s" .. math.random(1e6) })[1] end }
        events.run(function()
          for n = 1, 9 do
            events.sleep(math.random())
            keys["k" .. n .. job.position] = true
            print(next(keys), {})
          end
        end)"#,
    );
    for instances in ["3", "70"] {
        let [plain, watched, recorded] = ["--no-progress", "--page", "--record=run.rec"].map(|option| {
            Outcome::of(workspace.splay(&["sim", "app.lua", "-q", "-n", instances, option])).ended(0);
            let figures: Value = serde_json::from_str(&workspace.result("simulation.json")).unwrap();
            [figures["recording"].clone(), figures["results"].clone()]
        });
        assert_eq!([&plain, &plain], [&watched, &recorded]);
        Outcome::of(workspace.splay(&["replay", "run.rec", "--page=again.html"])).ended(0);
        assert!(workspace.read("again.html").matches(r#"{"status":"s"#).count() >= 27);
    }
}

/// Two messages reach node 1 at one instant. It answers the first through an event, the second from a new thread.
const CAUSES: &str = r#"require "splay.base"
local udp, received = require("splay.socket").udp(), 0
assert(udp:setsockname("*", job.me.port))
local function send(to) udp:sendto("hello", job.nodes[to].ip, job.nodes[to].port) end
require("splay.check").expose(function() return { received = received } end)
events.run(function()
  events.thread(function() events.wait("first") send(2) events.sleep(1) send(3) end)
  events.sleep(1)
  if job.position > 1 then send(1) end
  while udp:receive() do
    received = received + 1
    if received == 1 and job.position == 1 then events.fire("first") end
    if received == 2 then events.thread(function() send(3) end) end
  end
end)"#;

#[test]
fn recordings_and_pages_have_fates_causes_and_states() {
    let workspace = Workspace::with(CAUSES);
    workspace.write("faults", "at 2s drop from {1} to {3}");
    let words = ["sim", "app.lua", "-n", "3", "--for", "3s", "--faults", "faults", "--record", "run.rec"];
    Outcome::of(workspace.splay(&words)).ended(0);
    let listed = Outcome::of(workspace.splay(&["replay", "run.rec", "--list", "--notes", "--instance", "1"]))
        .ended(0)
        .out;
    for line in [
        "1.020000 [  1] packet   3 to 3 arrives at 1.040000, because of packet 2\n",
        "1.020000 [  1] packet   4 to 2 arrives at 1.040000, because of packet 1\n",
        "2.020000 [  1] packet   5 to 3 is lost\n",
        "0.000000 [  1] state    {\"received\":0}\n",
        "1.020000 [  1] state    {\"received\":2}\n",
    ] {
        assert!(listed.contains(line), "{line}{listed}");
    }
    assert!(!Outcome::of(workspace.splay(&["replay", "run.rec", "--list"])).ended(0).out.contains("packet"));
    Outcome::of(workspace.splay(&["replay", "run.rec", "--page=page.html"])).ended(0);
    assert!(workspace.read("page.html").contains(&format!("\"cause\":{}", json!([0, 0, 1, 3, 0]))));
}

/// Only a timer keeps the function that uses `ticks`, and no function uses `unused`.
const LOCALS: &str = r#"require "splay.base"
local commit_index, unused = 0, "constant"
local ticks = 100 * job.position
local function other() local commit_index = -1 return function() return commit_index end end
inner = other()
function commit() commit_index = commit_index + job.position end
events.periodic(1, function() ticks = ticks + 1 commit() end)
events.run(function() events.sleep(5) events.exit() end)
print(unused)"#;

#[test]
fn questions_see_the_locals_of_the_file() {
    let workspace = Workspace::with(LOCALS);
    for instances in ["3", "70"] {
        Outcome::of(workspace.splay(&["sim", "app.lua", "-q", "-n", instances, "--record", "run.rec"]))
            .ended(0);
        let mut command = workspace.splay(&["replay", "run.rec", "--until", "2.5s", "--instance", "3"]);
        for code in [
            "commit_index",
            "ticks .. unused",
            "commit_index = 40",
            "commit() return commit_index",
            "nothing",
        ] {
            command.args(["-e", code]);
        }
        assert_eq!(
            Outcome::of(command).ended(0).out,
            "6\n\"302constant\"\n43\nnil\n",
            "{instances} instances"
        );
    }
}

#[test]
fn wrong_words_are_named() {
    let workspace = Workspace::with("view = { status = 'on', words = { looks = { on = 'blue' } } }");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--page"])).ended(0);
    assert_eq!(
        outcome.err.matches("view.words of instance 1: `looks`: unknown variant `blue`").count(),
        1,
        "{outcome:?}"
    );
    std::fs::create_dir(workspace.path().join("app")).unwrap();
    workspace.write("app.lua", "view = { status = 'on' }");
    workspace.write("app/words.json", r#"{ "story": { "on": "{n} is {status} in {tern}" } }"#);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "--page"])).ended(0);
    assert_eq!(outcome.err.matches("name the field").count(), 1, "{outcome:?}");
    assert!(outcome.err.contains("the field `tern`, which no node has had"), "{outcome:?}");
    workspace.write("app.lua", "require 'switch'");
    workspace.write("switch.lua", "view = { status = arg[1] and 'off' or 'on' }");
    let misspelt = r#"{ "looks": { "off": "has", "of": "has" }, "story": { "crash onn": "" }, "messages": [["swich(*", ""]] }"#;
    workspace.write("app/words.json", misspelt);
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "--page"])).ended(0);
    let notes = outcome.err.lines().filter(|line| line.ends_with("nor in this run"));
    assert_eq!(notes.filter_map(|note| note.split('`').nth(1)).collect::<Vec<_>>(), ["of", "onn", "swich"]);
    workspace.write("app/words.json", "{\n\"messages\": { \"switch(*\": \"on\" } }");
    for words in [&["sim", "app.lua", "--page"][..], &["hunt", "app.lua"]] {
        let outcome = Outcome::of(workspace.splay(words)).ended(4);
        assert!(outcome.err.contains("app/words.json:2: `messages`: invalid type: map"), "{outcome:?}");
    }
}

#[test]
fn a_history_is_violated_when_its_conflicting_transactions_end() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local history = require('splay.check').history('store', 'registers')
        events.run(function()
          events.sleep(3 - job.position)
          local step = job.position == 2 and { 'write', 'x', 7 } or { 'read', 'x' }
          history:invoke('txn', step):ok(step)
          events.sleep(20)
        end)",
    );
    let err = Outcome::of(workspace.splay(&["sim", "app.lua", "-n2", "--page=page.html"])).ended(1).err;
    for text in ["T1: [2] txn(", "T2: [1] txn(", "because T2 did not see what T1 wrote to x"] {
        assert!(err.contains(text), "{err}");
    }
    assert!(workspace.read("page.html").contains(r#""violations":[{"at":2000000,"#));
}
