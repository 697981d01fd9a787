//! Tests that the command line accepts what people type, and that hints name the slip.

use crate::support::{Outcome, Workspace, splay_with};

/// Node 1 violates a check when node 2 greets it.
const GREETING: &str = "require 'splay.base'
    local messages, check = require 'splay.messages', require 'splay.check'
    function messages.on.hello() check.unreachable('greeted') end
    events.run(function()
      if job.position == 2 then events.sleep(1) messages.send(messages.nodes()[1], 'hello') end
    end)";

const IDLE: &str = "require 'splay.base' events.run(function() events.sleep(9) print(math.random()) end)";

#[test]
fn a_number_of_runs_leads_to_the_option() {
    let workspace = Workspace::with(GREETING);
    for wrong in ["--runs 20", "--seeds 20"] {
        let refused = splay_with(&workspace, &format!("hunt app.lua {wrong}"), &[]).ended(2);
        assert!(refused.err.contains("--count"), "{refused:?}");
    }
}

#[test]
fn a_hunt_takes_a_count_or_a_range_of_seeds() {
    let workspace = Workspace::with(GREETING);
    let first_seed = |options: &str| {
        splay_with(&workspace, &format!("hunt app.lua -n 2 --for 2s -j 1 {options}"), &[]).ended(1);
        let hunt: serde_json::Value =
            serde_json::from_str(&workspace.read("runs/app/latest/hunt.json")).unwrap();
        hunt["violation"]["after"]["seed"].as_u64()
    };
    assert_eq!(first_seed("--seeds 7-9"), Some(7));

    workspace.write(
        "app.lua",
        &format!("require('splay.check').always('fine', function() return true end) {IDLE}"),
    );
    for options in ["--seeds 7-9", "--count 3"] {
        let out =
            splay_with(&workspace, &format!("hunt app.lua -n 2 --for 2s -j 1 --json {options}"), &[]).out;
        assert_eq!(serde_json::from_str::<serde_json::Value>(&out).unwrap()["runs"], 3, "{options}");
    }
    for wrong in ["--seeds 3,7", "--seeds 9-7", "--seeds 0", "--seeds 1-3 --seed 5", "--seeds 1-3 --count 2"]
    {
        splay_with(&workspace, &format!("hunt app.lua {wrong}"), &[]).ended(2);
    }
}

#[test]
fn a_single_seed_that_looks_like_a_count_is_refused() {
    let workspace = Workspace::with(IDLE);
    workspace.write("e.toml", "app = 'app.lua'\nseeds = 5\n");
    workspace.write("list.toml", "app = 'app.lua'\nseeds = [5]\n");
    for (line, status) in [
        ("sim app.lua --seeds 5", 2),
        ("sim app.lua --seeds 1", 0),
        ("experiment run e.toml --dry-run", 4),
        ("experiment run list.toml --dry-run", 0),
        ("experiment run list.toml --dry-run --seeds 5", 2),
    ] {
        let said = splay_with(&workspace, line, &[]).ended(status).err;
        assert_eq!(said.contains("write 1-5 for 5 seeds"), status != 0, "{line}");
    }
}

#[test]
fn fault_rules_can_be_repeated_or_separated_by_semicolons() {
    let workspace = Workspace::with(IDLE);
    workspace.write("one.faults", "at 1s crash node 1 # for ever\n");
    workspace.write("both.faults", "at 1s crash node 1\nat 2s crash node 2\n");
    let sim = |faults: &[&str]| splay_with(&workspace, "sim app.lua -n 3", faults);
    let expected = sim(&["--faults", "both.faults"]).ended(0);
    assert_eq!(expected.lines().len(), 1);
    for faults in [
        &["--faults", "at 1s crash node 1", "--seed=1", "--faults=at 2s crash node 2"][..],
        &["--faults", "one.faults", "--faults", "at 2s crash node 2"],
        &["--faults", "at 1s crash node 1; at 2s crash node 2;"],
        &["--faults", "group a = {2}; at 1s crash node 1;at 2s crash a # not; at 3s crash node 3"],
        &["--faults", "both.faults", "--", "--faults", "at 3s crash node 3"],
    ] {
        assert_eq!(sim(faults).ended(0).out, expected.out, "{faults:?}");
    }
    let code = sim(&["--faults", "at 1s call `print('a; at b')` on {1}"]).ended(0);
    assert!(code.lines().contains(&"a; at b"), "{code:?}");

    workspace.write("wrong.faults", "at 1s crahs node 1\n");
    let wrong = sim(&["--faults", "one.faults", "--faults", "wrong.faults"]).ended(4);
    assert!(wrong.err.contains("wrong.faults:1:"), "{wrong:?}");
}

#[test]
fn an_experiment_needs_no_action_and_help_finds_topics() {
    let workspace = Workspace::with(IDLE);
    workspace.write("e.toml", "app = 'app.lua'\n");
    let out = |line: &str| splay_with(&workspace, line, &[]).ended(0).out;
    for line in [
        "experiment e.toml --dry-run",
        "experiment --dry-run e.toml",
        "experiment -j 1 --dry-run e.toml",
        "experiment e.toml --dry-run --results run",
    ] {
        assert_eq!(out(line), out("experiment run e.toml --dry-run"));
    }
    assert!(splay_with(&workspace, "experiment shwo e.toml", &[]).ended(2).err.contains("`show`?"));

    assert_eq!(out("help faults"), out("doc faults"));
    assert_eq!(out("help events.wait"), out("doc events.wait"));
    assert_eq!(out("help check"), out("check --help"));
    assert!(splay_with(&workspace, "help rum", &[]).ended(2).err.contains("`run`?"));
}

#[test]
fn a_results_folder_can_be_replayed() {
    let workspace = Workspace::with(GREETING);
    for command in ["hunt app.lua -n 2 --for 2s -j 1", "sim app.lua -n 2"] {
        splay_with(&workspace, command, &[]).ended(1);
        for folder in ["runs/app/latest", "runs/app"] {
            let replay = splay_with(&workspace, "replay", &[folder]).ended(0);
            assert!(replay.err.contains("violates `greeted`"), "{command}: {replay:?}");
        }
    }
    workspace.write("app.lua", IDLE);
    assert!(
        splay_with(&workspace, "replay runs/app", &[]).ended(9).err.contains("differs from the original")
    );
    assert!(splay_with(&workspace, "replay runs", &[]).ended(3).err.contains("this folder has neither"));
}

#[test]
fn people_see_node_numbers_and_scripts_see_addresses() {
    let workspace = Workspace::with(GREETING);
    let sim = splay_with(&workspace, "sim app.lua -n 2 --record a.rec", &[]).ended(1);
    assert!(sim.err.contains("datagram 2 > 1 "), "{sim:?}");
    let flight = splay_with(&workspace, "replay a.rec --until 1.01s -e :flight", &[]).ended(0);
    assert!(flight.out.contains(" 2 > 1 "), "{flight:?}");
    let list = splay_with(&workspace, "replay a.rec --list", &[]).ended(0);
    assert!(list.out.contains("datagram 10.0.0.2:20000 > 10.0.0.1:20000 "), "{list:?}");
}

#[test]
fn a_colon_on_reliable_links_is_named() {
    for (call, expected) in [
        ("links:send(messages.me(), 'a')", "app.lua:2: call `send` with a dot, not a colon"),
        ("links:broadcast(messages.nodes(), 'a')", "app.lua:2: call `broadcast` with a dot, not a colon"),
        ("links.send(messages.nodes(), 'a')", "app.lua:2: bad argument #1 to 'send'"),
    ] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base' local messages = require 'splay.messages' local links = messages.reliable()\n\
             events.run(function() {call} end)"
        ));
        let outcome = splay_with(&workspace, "sim app.lua -n 2 --for 1s", &[]).ended(1);
        assert!(outcome.err.contains(expected), "{outcome:?}");
    }
}

#[test]
fn a_colon_for_a_dot_is_named() {
    for (code, status, expected) in [
        ("local cli = require 'splay.cli' cli:parameters { a = 1 }", 1, "with a dot: `cli.parameters(...)`"),
        (
            "local check = require 'splay.check' check:expose(print)",
            1,
            "function with a dot: `check.expose(...)`",
        ),
        (
            "local messages = require 'splay.messages' function messages.on:hello(from) print(from) end
             events.run(function() messages.send(messages.me(), 'hello') end)",
            0,
            "with a dot: `function messages.on.hello(from, ...)`",
        ),
    ] {
        let workspace = Workspace::with(&format!("require 'splay.base' {code}"));
        let outcome = splay_with(&workspace, "sim app.lua --for 1s", &[]).ended(status);
        assert!(outcome.err.contains(expected), "{outcome:?}");
    }
}

#[test]
fn a_key_of_an_experiment_below_arguments_is_named() {
    let workspace = Workspace::with("require('splay.cli').parameters { fanout = 2 }");
    for (line, is_key) in [("for = '1s'", true), ("seeds = '1-3'", true), ("rounds = 3", false)] {
        workspace.write("e.toml", &format!("app = 'app.lua'\n[arguments]\n{line}\n"));
        let outcome = splay_with(&workspace, "experiment run e.toml", &[]).ended(4);
        assert_eq!(outcome.err.contains("move it above the first table"), is_key, "{outcome:?}");
    }
}

#[test]
fn an_experiment_accepts_semicolons_between_rules() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(3) end)");
    let faults = "at 1s crash node 1; at 2s crash node 9";
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 2\nfaults = '{faults}'\n"));
    let outcome = splay_with(&workspace, "experiment run e.toml", &[]).ended(4);
    assert!(outcome.err.contains("there is no node 9"), "{outcome:?}");
}

#[test]
fn long_scripts_are_combined_for_several_seeds() {
    let workspace = Workspace::with(IDLE);
    workspace.write("long.txt", &"at 0s pause {1} for 1s\n".repeat(3_000));
    splay_with(
        &workspace,
        "sim app.lua -n 2 --for 2s --seeds 1-2 --faults long.txt --faults",
        &["at 1s loss 1%"],
    )
    .ended(0);
}

#[test]
fn an_unknown_key_of_an_experiment_points_to_arguments() {
    let workspace = Workspace::with(IDLE);
    for (line, expected) in [
        (
            "fanout = [1, 2]",
            "e.toml:2: unknown key `fanout`; if it's a parameter of the program, put it under [arguments]",
        ),
        (
            "[parameters]\nfanout = [1, 2]",
            "e.toml:2: the table of the program's parameters is called [arguments]",
        ),
        ("instance = [5, 10]", "did you mean `instances`?"),
        ("list_sise = 3", "did you mean `list_size`?"),
        ("duration = '1s'", "did you mean `for`?"),
        ("warmup = '1s'", "did you mean `warm_up`?"),
    ] {
        workspace.write("e.toml", &format!("app = 'app.lua'\n{line}\n"));
        let outcome = splay_with(&workspace, "experiment run e.toml", &[]).ended(4);
        assert!(outcome.err.contains(expected), "{outcome:?}");
    }
}

#[test]
fn requiring_socket_sets_the_global() {
    let workspace = Workspace::with(
        "require 'socket.url' local before = rawget(_G, 'socket')\n\
         local module = require 'socket' print(before, socket == module)",
    );
    for mode in ["--lua-states=shared", "--lua-states=separate", "--sandbox"] {
        let outcome = splay_with(&workspace, "sim app.lua -n 2", &[mode]).ended(0);
        assert_eq!(outcome.lines(), ["nil\ttrue"; 2], "{mode}");
        assert!(!outcome.err.contains("warning"), "{outcome:?}");
    }
}

#[test]
fn identifiers_of_mixed_types_are_refused() {
    for (call, is_refused) in
        [("distance(5, '0010', 16)", true), ("xor(5, '0010')", true), ("distance(5, 16, 16)", false)]
    {
        let workspace = Workspace::with(&format!("require('splay.dht').{call}"));
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-q"])).ended(is_refused.into());
        assert_eq!(outcome.err.contains("a number and another a string"), is_refused, "{call}: {outcome:?}");
    }
}

#[test]
fn one_warning_of_a_library_does_not_hide_another() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local check = require 'splay.check'
         check.expose(function() return 1 end)
         check.expose(function() return setmetatable({}, { __newindex = {} }) end)
         check.global('anything', function() return true end)
         events.run(function() events.sleep(1) end)",
    );
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "-q"])).ended(0);
    for warning in ["hides an earlier one", "checks see only plain data"] {
        assert!(outcome.err.contains(warning), "{outcome:?}");
    }
}
