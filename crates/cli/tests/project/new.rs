//! Tests `splay new`: the application of each template runs, passes its test and has no findings.

use std::path::Path;

use crate::support::{Outcome, Workspace, free_ports, is_installed};

fn new(workspace: &Workspace, words: &[&str]) -> Outcome {
    let mut all = vec!["new"];
    all.extend(words);
    Outcome::of(workspace.splay(&all))
}

/// Creates, tests and runs an application; returns the output of its five instances.
fn generated(template: &str) -> Vec<String> {
    let workspace = Workspace::new();
    let outcome = new(&workspace, &["fresh", "--template", template]).ended(0);
    assert!(outcome.out.contains("splay run fresh.lua -n 5\n"), "{outcome:?}");
    assert!(outcome.out.contains("splay check fresh.lua\n"), "{outcome:?}");
    // The test requires the application, so both are checked together.
    Outcome::of(workspace.splay(&["check"])).ended(0);
    let tested = Outcome::of(workspace.splay(&["test"])).ended(0);
    assert!(tested.out.ends_with(" passed, 0 failed\n") && tested.out.contains("fresh_test.lua"));
    assert!(!tested.out.contains("\n0 passed"), "{tested:?}");
    let first = free_ports(5).to_string();
    let ran = Outcome::of(workspace.splay(&["run", "fresh.lua", "-n", "5", "--first-port", &first])).ended(0);
    let mut lines: Vec<String> = ran.lines().into_iter().map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn hello() {
    let lines = generated("hello");
    for instance in 1..=5 {
        assert!(lines.contains(&format!("hello, I am instance {instance} of 5")), "{lines:?}");
    }
    assert_eq!(lines.iter().filter(|line| *line == "tick 3").count(), 5, "{lines:?}");
}

#[test]
fn rpc() {
    let lines = generated("rpc");
    assert_eq!(lines.len(), 5, "{lines:?}");
    assert!(lines.iter().all(|line| line.contains(" has counted ")), "{lines:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn gossip() {
    let lines = generated("gossip");
    assert_eq!(lines.len(), 5, "{lines:?}");
    assert!(lines.iter().all(|line| line.starts_with("heard \"hello\" in round ")), "{lines:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn dht() {
    assert_eq!(generated("dht"), ["10 of 10 values found"; 5]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn consensus() {
    let mut lines = generated("consensus");
    assert_eq!(lines.len(), 5, "{lines:?}");
    lines.dedup();
    assert_eq!(lines.len(), 1, "they disagree: {lines:?}");
    assert!(lines[0].starts_with("decided: value of "), "{lines:?}");
}

#[test]
fn nothing_is_written_over() {
    let workspace = Workspace::new();
    workspace.write("ring_test.lua", "mine");
    let outcome = new(&workspace, &["ring"]).ended(6);
    assert!(outcome.err.contains("ring_test.lua") && outcome.err.contains("already exists"), "{outcome:?}");
    assert_eq!(workspace.read("ring_test.lua"), "mine");
    assert!(!workspace.path().join("ring.lua").exists() && !workspace.path().join(".luarc.json").exists());

    workspace.write(".luarc.json", "{}");
    workspace.write(".luacheckrc", "-- mine");
    new(&workspace, &["other"]).ended(0);
    assert_eq!(workspace.read(".luarc.json"), "{}");
    assert_eq!(workspace.read(".luacheckrc"), "-- mine");
    new(&workspace, &["other"]).ended(6);
}

#[test]
fn a_folder_is_made_with_settings_for_editors() {
    let workspace = Workspace::new();
    let outcome = new(&workspace, &["apps/deep/ring.lua", "-t", "rpc"]).ended(0);
    assert!(outcome.out.contains("splay test apps/deep/ring_test.lua"), "{outcome:?}");
    let settings = workspace.read("apps/deep/.luarc.json");
    let settings: serde_json::Value = serde_json::from_str(&settings).unwrap();
    assert_eq!(settings["runtime.version"], "LuaJIT");
    assert!(workspace.read("apps/deep/ring.lua").contains("splay test ring_test.lua"));
}

#[test]
fn unusable_names() {
    let workspace = Workspace::new();
    assert!(new(&workspace, &["json"]).ended(2).err.contains("a library has this name"));
    new(&workspace, &["no.dots"]).ended(2);
    new(&workspace, &["ring", "-t", "none"]).ended(2);
    assert_eq!(std::fs::read_dir(workspace.path()).unwrap().count(), 0);
}

#[test]
fn editors_find_a_stub_of_each_module_that_a_template_requires() {
    for template in ["hello", "rpc", "gossip", "dht", "consensus"] {
        let workspace = Workspace::new();
        new(&workspace, &["fresh", "-t", template]).ended(0);
        let settings: serde_json::Value = serde_json::from_str(&workspace.read(".luarc.json")).unwrap();
        let library = settings["workspace.library"][0].as_str().expect("a folder");
        assert!(!Path::new(library).is_absolute(), "{library}");
        assert!(workspace.read(&format!("{library}/globals.lua")).contains("\njob.nodes = nil"));
        for source in [workspace.read("fresh.lua"), workspace.read("fresh_test.lua")] {
            let required = source.split("require").skip(1).filter_map(|rest| rest.split('"').nth(1));
            for module in required.filter(|module| *module != "fresh") {
                let stub = workspace.read(&format!("{library}/library/{}.lua", module.replace('.', "/")));
                assert!(stub.starts_with(&format!("---@meta {module}\n")), "{stub}");
            }
        }
    }
}

#[test]
#[ignore = "full tier: needs luacheck"]
fn luacheck_accepts_the_templates_and_every_global_but_finds_a_typo() {
    if !is_installed("luacheck") {
        return;
    }
    let workspace = Workspace::new();
    let luacheck = || {
        let mut command = assert_cmd::Command::new("luacheck");
        // Its launcher needs the system's Lua modules, which tests don't see otherwise.
        command
            .args([".", "--no-color"])
            .current_dir(workspace.path())
            .env_remove("LUA_PATH")
            .env_remove("LUA_CPATH");
        Outcome::of(command)
    };
    for template in ["hello", "rpc", "gossip", "dht", "consensus"] {
        new(&workspace, &[&format!("my_{template}"), "-t", template]).ended(0);
    }
    let stubs = workspace.read(".splay/stubs/globals.lua");
    let declared = stubs.lines().filter(|line| !line.starts_with(['-', ' ']) && !line.starts_with("local "));
    let uses: Vec<String> =
        declared.filter_map(|line| Some(format!("print({})\n", line.split_once(" = ")?.0))).collect();
    assert!(uses.contains(&"print(events)\n".to_owned()), "{uses:?}");
    workspace.write("globals.lua", &uses.concat());
    assert!(luacheck().ended(0).out.contains("0 warnings / 0 errors in 11 files"));

    workspace.write("typo.lua", "evnets.sleep(1)\n");
    assert!(luacheck().ended(1).out.contains("undefined variable 'evnets'"));
}

#[test]
fn stubs_are_renewed_and_settings_kept() {
    let workspace = Workspace::new();
    new(&workspace, &["ring"]).ended(0);
    workspace.write(".splay/stubs/globals.lua", "-- old");
    workspace.write(".luarc.json", "{}");
    new(&workspace, &["other"]).ended(0);
    assert_eq!(workspace.read(".luarc.json"), "{}");
    assert!(workspace.read(".splay/stubs/globals.lua").contains("splay.Job"));
}

/// `splay WORDS`, with a cache of its own.
fn splay(workspace: &Workspace, words: &[&str]) -> Outcome {
    let mut command = workspace.splay(words);
    command.env("XDG_CACHE_HOME", workspace.path().join("cache"));
    Outcome::of(command)
}

#[test]
fn applications_run_by_their_names() {
    let workspace = Workspace::new();
    let list = splay(&workspace, &["apps"]).ended(0).out;
    assert!(list.contains("\nchord           Chord, a ring of nodes that "), "{list}");
    assert!(list.contains("\n                I. Stoica et al., \"Chord: A Scalable "), "{list}");

    // One that requires others as modules.
    let outcome = splay(&workspace, &["sim", "scribe", "-n", "10"]).ended(0);
    assert!(outcome.out.contains(" correct"), "{outcome:?}");
    assert!(workspace.read("runs/scribe/latest/summary.txt").contains("scribe, shipped with splay "));
    let options: serde_json::Value =
        serde_json::from_str(&workspace.read("runs/scribe/latest/options.json")).expect("JSON");
    assert_eq!(options["command_line"][2], "scribe");
    assert!(splay(&workspace, &["check", "chord"]).ended(0).out.contains("nothing found"));

    let outcome = splay(&workspace, &["run", "chrod"]).ended(3);
    assert_eq!(
        outcome.err,
        "splay: no such file: chrod; did you mean the application chord? (`splay apps` lists them)\n"
    );

    // A file of that name comes first.
    workspace.write("scribe", "print('mine')");
    assert_eq!(splay(&workspace, &["sim", "scribe"]).ended(0).lines(), ["mine"]);
}

#[test]
fn an_application_shows_its_parameters() {
    let workspace = Workspace::new();
    let shown = splay(&workspace, &["apps", "chord"]).ended(0).out;
    assert!(shown.starts_with("Chord, a ring of nodes ") && shown.contains("\n  timeout="), "{shown}");
    assert!(shown.contains("\nLeft out: moving keys, voluntary departure.\nAdded: "), "{shown}");
    let unknown = splay(&workspace, &["apps", "chrod"]).ended(2);
    assert!(unknown.err.contains("there's no application named `chrod`; did you mean chord?"), "{unknown:?}");
}

#[test]
fn a_copy_has_the_files_that_it_shares_with_another_application() {
    let workspace = Workspace::new();
    splay(&workspace, &["apps", "copy", "hotstuff"]).ended(0);
    assert!(splay(&workspace, &["sim", "hotstuff.lua", "-n", "4"]).ended(0).out.contains("log correct"));
}

#[test]
fn applications_are_copied_and_no_file_is_written_over() {
    let workspace = Workspace::new();
    workspace.write("pastry.lua", "mine");
    let outcome = splay(&workspace, &["apps", "copy", "scribe"]).ended(0);
    assert!(
        outcome.out.starts_with("written: scribe.lua\n") && outcome.out.contains("kept:    pastry.lua"),
        "{outcome:?}"
    );
    assert!(
        workspace.read("scribe.lua").starts_with("-- Scribe, ") && workspace.read("pastry.lua") == "mine"
    );
    let outcome = splay(&workspace, &["apps", "copy", "pastry"]).ended(6);
    assert!(outcome.err.contains("`pastry.lua`: it already exists"), "{outcome:?}");
    assert_eq!(workspace.read("pastry.lua"), "mine");
    let outcome = splay(&workspace, &["apps", "copy", "scrib"]).ended(2);
    assert!(
        outcome.err.contains("there's no application named `scrib`; did you mean scribe?"),
        "{outcome:?}"
    );
}
