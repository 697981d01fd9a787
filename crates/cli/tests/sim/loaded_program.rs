//! The results of a run keep the Lua files that it has loaded, and no others.

use serde_json::Value;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

fn names(workspace: &Workspace) -> Vec<String> {
    let list: Vec<Value> = serde_json::from_str(&workspace.result("program.json")).unwrap();
    let mut names: Vec<String> = list.iter().map(|file| file["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

#[test]
fn every_way_to_load_a_file_is_recorded() {
    let workspace = Workspace::with(
        "require 'splay.base' require 'cyclon'\n\
         if false then require 'unused' end\n\
         events.run(function() events.sleep(0.2) require(('LATE'):lower()) if dofile then dofile 'plain.lua' end end)",
    );
    for name in ["unused", "late", "plain"] {
        workspace.write(&format!("{name}.lua"), &format!("return '{name}'"));
    }
    let all = ["app.lua", "cyclon.lua", "late.lua", "plain.lua"];
    for (words, expected) in
        [(&["-n", "2"][..], &all[..]), (&["-n", "70"], &all), (&["--sandbox"], &all[..3])]
    {
        Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat())).ended(0);
        assert_eq!(names(&workspace), expected, "{words:?}");
    }
    workspace.run(2, &[]).ended(0);
    assert_eq!(names(&workspace), all);
    let mut check = std::process::Command::new("sha256sum");
    check.args(["--check", "program.sha256"]).current_dir(workspace.folder_of_results());
    assert!(check.output().unwrap().status.success());
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_records_what_was_loaded_and_not_what_was_sent() {
    let workspace =
        Workspace::with("require 'cyclon' if false then require 'unused' end require(('LATE'):lower())");
    for name in ["unused", "late"] {
        workspace.write(&format!("{name}.lua"), "");
    }
    inside(&workspace, 2, "splay submit app.lua -n 2 --file late.lua --wait --results runs").ended(0);
    assert_eq!(names(&workspace), ["app.lua", "cyclon.lua", "late.lua"]);
}

#[test]
fn the_stored_program_has_a_module_of_the_working_folder() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path().join("paper")).unwrap();
    workspace.write("paper/app.lua", "print(require 'cyclon')");
    workspace.write("cyclon.lua", "return 'edited'");
    assert_eq!(
        Outcome::of(workspace.splay(&["sim", "paper/app.lua", "-n", "1"])).ended(0).lines(),
        ["edited"]
    );
    let mut again = workspace.splay(&["sim", "app.lua", "-n", "1"]);
    again.current_dir(workspace.folder_of_results().join("program"));
    assert_eq!(Outcome::of(again).ended(0).lines(), ["edited"]);
}

#[test]
fn all_instances_load_the_first_version_of_a_module() {
    // The script stands for the user's editor. A command that names the module would count as the program's own work.
    let workspace = Workspace::with("print(require 'value') os.execute 'sh edit.sh'");
    workspace.write("value.lua", "return 1");
    workspace.write("edit.sh", "echo return 2 > value.lua");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"])).ended(0);
    assert_eq!(outcome.lines(), ["1", "1"]);
    assert!(outcome.err.contains("value.lua changed while this command ran"), "{outcome:#?}");
}

#[test]
fn a_module_that_the_program_rewrites_is_reported() {
    let workspace = Workspace::with("print(require 'value') io.output(arg[1]):write 'return 2' io.close()");
    workspace.write("value.lua", "return 1");
    let path = workspace.path().join("value.lua").display().to_string();
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2", "--", &path])).ended(0);
    assert_eq!(outcome.lines(), ["1", "2"]);
    assert!(
        workspace.summary()["warnings"][0].as_str().unwrap().contains("value.lua changed during the run")
    );
}
