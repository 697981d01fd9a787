use std::collections::BTreeMap;

use splay_common::shipped;
use splay_engines::report::loaded_program::read_list;
use splay_lualib as _;

use super::{says, shell, splay};
use crate::support::Workspace;

/// Returns the files that a run has loaded from outside the workspace.
fn borrowed_files(workspace: &Workspace) -> Vec<String> {
    let app = std::fs::read_dir(workspace.path().join("tried")).unwrap().next().unwrap().unwrap();
    let files = read_list(&app.path().join("latest")).unwrap();
    assert!(!files.is_empty());
    shell(workspace, "rm -r tried");
    files
        .into_iter()
        .filter(|file| file.path.as_ref().is_none_or(|path| path.starts_with('/')))
        .map(|file| file.name)
        .collect()
}

#[test]
#[ignore = "full tier: runs every application and starts each of its experiments"]
fn a_copy_loads_no_bundled_file() {
    let splay_folder = assert_cmd::cargo::cargo_bin("splay").with_file_name("");
    for application in shipped::all() {
        let (workspace, name) = (Workspace::new(), application.name);
        splay(&workspace, &format!("apps copy {name}")).ended(0);
        splay(&workspace, &format!("sim {name}.lua -n 6 --for 20s --runs tried"));
        assert_eq!(borrowed_files(&workspace), [""; 0], "{name}");
        for (figure, _) in application.figures() {
            let has_quick = workspace.read(&format!("{figure}.toml")).contains("\n[quick");
            let variant = if has_quick { " --quick" } else { "" };
            let plan =
                splay(&workspace, &format!("experiment run {figure}.toml{variant} --dry-run")).ended(0).out;
            let mut commands: Vec<&str> = plan.lines().filter(|line| line.starts_with("splay ")).collect();
            commands.sort_by_key(|line| line.split(' ').nth(2));
            commands.dedup_by_key(|line| line.split(' ').nth(2));
            assert!(!commands.is_empty(), "{plan}");
            for command in commands {
                let words: Vec<&str> = command
                    .split(' ')
                    .skip(2)
                    .filter(|word| !word.starts_with("--for=") && !word.starts_with("--jit="))
                    .collect();
                shell(
                    &workspace,
                    &format!(
                        "{}/splay sim -q --for=1ms --runs=tried {} 2>errors || cat errors",
                        splay_folder.display(),
                        words.join(" ")
                    ),
                );
                assert_eq!(borrowed_files(&workspace), [""; 0], "{command}");
            }
        }
    }
}

#[test]
fn a_bare_name_says_that_it_does_not_run_the_copy() {
    let workspace = Workspace::new();
    workspace.write("chord.lua", "error 'mine'");
    says(splay(&workspace, "sim chord --for 1s"), 0, "to run your own file, write chord.lua");
}

#[test]
fn an_incomplete_copy_from_an_earlier_release_gets_its_modules() {
    for (version, files) in &shipped::released::RELEASES {
        for (name, copied) in [("pbft", "pbft"), ("hotstuff", "hotstuff"), ("raft", "raft.lua")] {
            let workspace = Workspace::new();
            shell(&workspace, &format!("mkdir {name}"));
            for (path, source) in files.iter().filter(|(path, _)| path.starts_with(copied)) {
                workspace.write(path, &format!("-- edited\n{}", String::from_utf8_lossy(source)));
            }
            println!("{name} of {version}");
            says(splay(&workspace, &format!("sim {name}.lua -n 6")), 0, " correct: ");
        }
    }
}

/// The files that the latest run of app.lua has loaded, by name.
fn loaded_files(workspace: &Workspace) -> BTreeMap<String, Vec<u8>> {
    let results = workspace.folder_of_results();
    let content = |name: &str| std::fs::read(results.join("program").join(name)).unwrap();
    read_list(&results).unwrap().into_iter().map(|file| (file.name.clone(), content(&file.name))).collect()
}

#[test]
fn an_old_copy_changes_no_other_protocol() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local apply = function() return true end
         require('pbft').start { apply = apply }
         require('raft').start { apply = apply }",
    );
    shell(&workspace, "mkdir pbft");
    let files = shipped::released::files_of("0.5.0").unwrap();
    for (path, source) in files.iter().filter(|(path, _)| path.starts_with("pbft")) {
        workspace.write(path, &String::from_utf8_lossy(source));
    }
    for more in ["", " --sandbox", " --lua-states shared"] {
        let line = format!("sim app.lua -n 4 --for 2s --record r.rec{more}");
        says(splay(&workspace, &line), 0, "your copy of pbft seems to be from release 0.5.0");
        let loaded = loaded_files(&workspace);
        assert!(loaded["0_5_0/raft/interface.lua"] == files["raft/interface.lua"]);
        assert!(loaded["pbft/node.lua"] == files["pbft/node.lua"]);
        for name in ["raft.lua", "raft/interface.lua"] {
            assert!(loaded[name] == shipped::file(name).unwrap(), "{name}");
        }
    }
    let elsewhere = Workspace::new();
    shell(&elsewhere, &format!("cp {}/r.rec .", workspace.path().display()));
    says(splay(&elsewhere, "replay r.rec"), 0, "as recorded");
}

#[test]
fn a_marked_copy_gets_no_old_helpers_however_it_is_edited() {
    let workspace = Workspace::with("require 'splay.base' require('chord').start {}");
    splay(&workspace, "apps copy chord").ended(0);
    let mark = format!("-- Copied from SPLAY {}", env!("CARGO_PKG_VERSION"));
    assert_eq!(workspace.read("chord.lua").lines().last(), Some(&mark[..]));
    shell(&workspace, "rm -r chord");
    let old = String::from_utf8_lossy(shipped::file("0.5.0/chord.lua").unwrap());
    workspace.write("chord.lua", &format!("{old}\n{mark}\n"));
    let outcome = splay(&workspace, "sim app.lua -n 2 --for 1s");
    assert!(!outcome.err.contains("0.5.0"), "{outcome:#?}");
    assert!(loaded_files(&workspace)["chord/interface.lua"] == shipped::file("chord/interface.lua").unwrap());
}
