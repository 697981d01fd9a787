//! An experiment knows which code made each run: files that are edited during a sweep, and runs of other releases.
//!
//! Release 0.4.0 made `released/0.4.0/study.tar.gz`: three experiments with their runs, and two archives. Release 0.8.0 made
//! `released/0.8.0/sweep.tar.gz`: an experiment that sets `tcp` and `port`, with its runs and its archive.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::experiment::{column, experiment, says};
use crate::support::{Outcome, Workspace};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

const OVER_CYCLON: &str = "require 'splay.base' local overlay = require('cyclon').start {}\n\
    events.run(function() events.sleep(2) require 'splay.measure'('load', require 'weight' * #overlay:neighbours()) end)";

fn shell(workspace: &Workspace, line: &str) {
    assert!(
        Command::new("sh").args(["-ec", line]).current_dir(workspace.path()).status().unwrap().success(),
        "{line}"
    );
}

fn unpacked(archive: &str) -> Workspace {
    let workspace = Workspace::new();
    shell(&workspace, &format!("tar xzf '{RELEASED}/{archive}'"));
    workspace
}

fn records(workspace: &Workspace) -> Vec<PathBuf> {
    let runs = std::fs::read_dir(workspace.path().join("runs/experiments/e/runs")).unwrap();
    runs.map(|run| run.unwrap().path().join("run.json")).collect()
}

fn edit_json(path: &PathBuf, edit: impl FnOnce(&mut Value)) {
    let mut value: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    edit(&mut value);
    std::fs::write(path, value.to_string()).unwrap();
}

fn over_cyclon() -> Workspace {
    let workspace = Workspace::with(OVER_CYCLON);
    workspace.write("weight.lua", "return 3");
    workspace.write("e.toml", "app = 'app.lua'\nseeds = '1-2'\ninstances = 6\nfor = '3s'\n");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    workspace
}

#[test]
fn edits_during_a_sweep_do_not_reach_its_runs() {
    let workspace = Workspace::new();
    let place = workspace.path().display();
    // The first run waits for the edits. `later` is loaded only by the runs after it.
    let program = format!(
        "require 'splay.base' local sum = 1 + require(('COMPUTED'):lower()) + dofile 'plain.lua'\n\
         if io.open '{place}/edited' then require 'later' end\n\
         os.execute 'touch begun; until [ -e edited ]; do sleep 0.01; done'\n\
         events.run(function() require 'splay.measure'('sum', sum) end)"
    );
    let first = [
        ("app.lua", &program[..]),
        ("computed.lua", "return 10"),
        ("plain.lua", "return 100"),
        ("later.lua", ""),
    ];
    for (name, text) in first {
        workspace.write(name, text);
    }
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 1\nseeds = '1-3'\n");
    let sweep = std::thread::scope(|scope| {
        let sweep = scope.spawn(|| experiment(&workspace, &["run", "e.toml", "-j", "1"]));
        let deadline = Instant::now() + Duration::from_secs(50);
        while !workspace.path().join("begun").exists() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }
        workspace.write("app.lua", &program.replace("sum = 1", "sum = 2"));
        workspace.write("plain.lua", "return 200");
        workspace.write("later.lua", "error 'edited'");
        std::fs::remove_file(workspace.path().join("computed.lua")).unwrap();
        workspace.write("edited", "");
        sweep.join().unwrap()
    });
    for name in ["app.lua", "computed.lua", "plain.lua", "later.lua"] {
        says(&sweep, &format!("{name} changed during the sweep"));
    }
    assert!(sweep.out.contains("111"), "{sweep:#?}");
    assert!(column(&workspace, "sum").iter().all(|sum| sum == "111"));
    experiment(&workspace, &["show", "e.toml"]).ended(1);
}

#[test]
fn each_version_of_a_module_keeps_its_runs_until_clean() {
    let workspace = over_cyclon();
    let before = column(&workspace, "load");
    workspace.write("weight.lua", "return 5");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), "weight.lua has changed");
    assert_ne!(column(&workspace, "load"), before);
    workspace.write("weight.lua", "return 3");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), " 0 of them missing");
    assert_eq!(column(&workspace, "load"), before);
    says(&experiment(&workspace, &["clean", "e.toml"]).ended(0), "splay: deleted 2 runs that");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), " 0 of them missing");
}

#[test]
fn runs_with_other_shipped_code_stay_and_are_named() {
    let workspace = over_cyclon();
    for record in records(&workspace) {
        edit_json(&record, |record| record["shipped"]["cyclon.lua"] = "another hash".into());
    }
    let note = "with another version of the shipped cyclon.lua made 2 of these runs";
    says(&experiment(&workspace, &["show", "e.toml"]).ended(0), note);
    says(&experiment(&workspace, &["clean", "e.toml"]).ended(0), "splay: deleted 0 runs that");

    let mixed = experiment(&workspace, &["run", "e.toml", "--seeds", "1-3"]).ended(0);
    let warning = "1 of its 1 rows average over different versions";
    for text in [", 1 to do", note, warning] {
        says(&mixed, text);
    }
    assert!(workspace.read("runs/experiments/e/report.html").contains(warning));

    let refreshed = experiment(&workspace, &["run", "e.toml", "--seeds", "1-3", "--refresh"]).ended(0);
    says(&refreshed, ", 2 to do");
    assert!(!refreshed.err.contains("version"), "{refreshed:#?}");
}

#[test]
#[ignore = "full tier: slow"]
fn runs_of_earlier_releases_are_shown_kept_and_packed() {
    let earlier = unpacked("0.3.0/cyclon-runs.tar.gz");
    earlier.write("e.toml", "app = 'cyclon'\nseeds = '1-2'\ninstances = [6, 10]\n");
    let study = unpacked("0.4.0/study.tar.gz");
    for (workspace, file, note) in [
        (&earlier, "e.toml", "release 0.3.0 made 4 of"),
        (&study, "own.toml", "release 0.4.0 made 4 of"),
        (&study, "shipped.toml", "release 0.4.0 made 2 of"),
        (&study, "real.toml", "release 0.4.0 made 1 of"),
    ] {
        says(&experiment(workspace, &["clean", file]).ended(0), "splay: deleted 0 runs that");
        says(&experiment(workspace, &["show", file]).ended(0), note);
        says(&experiment(workspace, &["run", file, "--dry-run"]).ended(0), "are kept, but not reused");
        experiment(workspace, &["pack", file, "-o", "new.tar.gz"]).ended(0);
    }
    assert_eq!(column(&earlier, "run.release"), ["0.3.0"; 4]);
    says(&experiment(&study, &["show", "own.toml"]), "--lua-states=separate and others --lua-states=shared");
    says(&experiment(&study, &["show", "real.toml"]), "don't record their machines");

    says(&experiment(&study, &["show", "own.toml"]), "release 0.4.0 kept no copy of the program");
    experiment(&study, &["pack", "own.toml", "-o", "new.tar.gz"]).ended(0);
    shell(&study, "tar tzf new.tar.gz | grep -q own/weight.lua");
    study.write("weight.lua", "return 4");
    says(&experiment(&study, &["show", "own.toml"]).ended(1), "no stored run matches");
}

#[test]
fn a_sweep_of_another_release_stays_reachable_after_it_is_measured_again() {
    let workspace = unpacked("0.8.0/sweep.tar.gz");
    let stored = || {
        let runs = records(&workspace).into_iter().map(|path| std::fs::read_to_string(path).unwrap());
        BTreeSet::from_iter(runs)
    };
    let shown = |more: &[&str]| {
        let outcome = experiment(&workspace, &[&["show", "e.toml"], more].concat()).ended(0);
        (column(&workspace, "run.release"), column(&workspace, "id"), outcome)
    };
    let before = stored();
    let (releases, ids, outcome) = shown(&[]);
    assert_eq!(releases, ["0.8.0"; 2]);
    says(&outcome, "release 0.8.0 made 2 of these runs");
    experiment(&workspace, &["pack", "e.toml", "-o", "new.tar.gz"]).ended(0);

    let file = workspace.read("e.toml");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(4), "`tcp`");
    let file = file.replace("tcp = \"ideal\"\n", "").replace("port =", "first_port =");
    workspace.write("e.toml", &file);
    // One new run must not be completed with an old one.
    let again = experiment(&workspace, &["run", "e.toml", "--seeds", "1"]).ended(0);
    says(&again, "the runs of release 0.8.0 are left out; `show` and `pack` use them with --release 0.8.0");
    assert_eq!(shown(&[]).0, [env!("CARGO_PKG_VERSION")]);
    says(&experiment(&workspace, &["clean", "e.toml"]).ended(0), "deleted 0 runs");
    assert!(stored().is_superset(&before));

    let (_, same_ids, outcome) = shown(&["--release", "0.8.0"]);
    assert_eq!(same_ids, ids);
    says(&outcome, "it was measured with --tcp=ideal");
    experiment(&workspace, &["pack", "e.toml", "--release", "0.8.0", "-o", "new.tar.gz"]).ended(0);
    shell(
        &workspace,
        &format!("tar xzOf new.tar.gz e/results/samples.csv.gz | gzip -d | grep -q {}", ids[1]),
    );
    says(&experiment(&workspace, &["show", "e.toml", "--release", "0.7.0"]).ended(1), "with runs: 0.8.0");

    // Other settings, or another program, would give the stored numbers a wrong label.
    let program = workspace.read("app.lua");
    for (name, text, original) in [
        ("e.toml", file.replace("first_port = 21000\n", ""), &file),
        ("e.toml", format!("latency = '9ms'\n{file}"), &file),
        ("app.lua", format!("{program} -- edited"), &program),
    ] {
        workspace.write(name, &text);
        says(&experiment(&workspace, &["show", "e.toml", "--release", "0.8.0"]).ended(1), "no stored run");
        workspace.write(name, original);
    }
}

#[test]
fn an_archive_with_an_option_that_is_gone_names_its_release() {
    let outcome = experiment(&unpacked("0.8.0/sweep.tar.gz"), &["verify", "e.tar.gz"]).ended(9);
    says(&outcome, "`tcp`");
    says(&outcome, "release 0.8.0 made this archive");
}

#[test]
#[ignore = "full tier: slow"]
fn an_honest_archive_of_another_release_is_not_called_altered() {
    let study = unpacked("0.4.0/study.tar.gz");
    for (release, archive) in [
        ("0.2.0", format!("{RELEASED}/0.2.0/changed.tar.gz")),
        ("0.3.0", format!("{RELEASED}/0.3.0/service.tar.gz")),
        ("0.4.0", "own.tar.gz".to_owned()),
        ("0.4.0", "shipped.tar.gz".to_owned()),
        ("0.5.0", format!("{RELEASED}/0.5.0/traffic.tar.gz")),
    ] {
        let outcome = experiment(&study, &["verify", &archive]).ended(9);
        says(&outcome, " runs repeated: ");
        says(&outcome, &format!("release {release} made this archive"));
        assert!(!outcome.err.contains("altered"), "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn an_archive_is_repeated_with_its_own_shipped_files() {
    for app in ["app.lua", "cyclon"] {
        let workspace = over_cyclon();
        workspace.write("e.toml", &format!("app = '{app}'\ninstances = 6\nfor = '3s'\n"));
        for action in ["run", "pack"] {
            experiment(&workspace, &[action, "e.toml"]).ended(0);
        }
        experiment(&workspace, &["verify", "e.tar.gz"]).ended(0);
        shell(
            &workspace,
            "tar xzf e.tar.gz; sed -i '1i error \"from the archive\"' e/results/shipped/*/cyclon.lua",
        );
        let outcome = experiment(&workspace, &["verify", "e"]).ended(1);
        for text in ["after the runs, or removed: results/shipped/", "from the archive", "1 differs"] {
            says(&outcome, text);
        }
    }
}

#[test]
fn another_build_excuses_a_difference_but_not_an_altered_file() {
    let workspace = over_cyclon();
    for record in records(&workspace) {
        edit_json(&record, |record| (record["build"], record["results"]) = ("other".into(), "other".into()));
    }
    experiment(&workspace, &["pack", "e.toml"]).ended(0);
    let honest = experiment(&workspace, &["verify", "e.tar.gz"]).ended(9);
    says(&honest, "2 of 2 runs repeated: 2 differ");
    says(&honest, "another build of release");
    assert!(!honest.err.contains("altered"), "{honest:#?}");
    shell(&workspace, "tar xzf e.tar.gz; echo '-- a comment' >> e/weight.lua");
    says(&experiment(&workspace, &["verify", "e"]).ended(1), "after the runs, or removed: weight.lua");
}

fn measuring(statements: &str, keys: &str) -> Workspace {
    let workspace = Workspace::with(&format!("local measure = require 'splay.measure' {statements}"));
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 1\n{keys}"));
    workspace
}

#[test]
fn a_file_that_changes_after_it_was_read_is_named() {
    let read = "measure('v', io.open('data'):read '*n')";
    let dependent = "data changed after the run had read it";
    for (change, keys, warning) in [
        ("local file = io.open('data', 'a') file:write '2' file:close()", "engine = 'run'", dependent),
        ("os.execute './edit' io.open 'data'", "", dependent),
        // The run has seen only the snapshot, so this is no different from an edit by the user.
        ("os.execute './edit'", "", "data changed during the sweep"),
    ] {
        let workspace = measuring(&format!("{read} {change}"), keys);
        workspace.write("data", "1");
        shell(&workspace, "echo 'echo 22 > data' > edit; chmod +x edit");
        says(&experiment(&workspace, &["run", "e.toml"]).ended(0), warning);
    }
}

#[test]
fn another_search_path_repeats_the_run() {
    let workspace = measuring("measure('v', require 'm')", "");
    shell(&workspace, "mkdir a b; echo 'return 1' > a/m.lua; echo 'return 2' > b/m.lua");
    let measured = |folder: &str| {
        let mut command = workspace.splay(&["experiment", "run", "e.toml"]);
        command.env("LUA_PATH", format!("{}/{folder}/?.lua;;", workspace.path().display()));
        Outcome::of(command).ended(0);
        column(&workspace, "v").concat()
    };
    assert_eq!(["a", "b", "a"].map(measured), ["1", "2", "1"]);
}

#[test]
fn compare_names_a_file_that_does_not_follow_the_revision() {
    let workspace = measuring("measure('v', dofile 'c.lua')", "");
    shell(
        &workspace,
        "echo 'return 1' > c.lua; git init -q; git add .; git -c user.name=a -c user.email=a@example.org commit -qm 1",
    );
    assert!(!experiment(&workspace, &["compare", "e.toml", "HEAD"]).ended(0).err.contains("warning"));
    workspace.write("c.lua", "return 2");
    says(&experiment(&workspace, &["compare", "e.toml", "HEAD"]).ended(0), "the runs read the current c.lua");
}

#[test]
fn clean_leaves_a_running_sweep_alone() {
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let clean =
        format!("os.execute '{} experiment clean e.toml 2>> refusal' measure('v', 1)", splay.display());
    let workspace = measuring(&clean, "");
    experiment(&workspace, &["run", "e.toml", "--seeds", "5-6", "-j", "1"]).ended(0);
    assert_eq!(column(&workspace, "v"), ["1", "1"]);
    assert!(workspace.read("refusal").contains("is still running this experiment"));
}
