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
        splay(&workspace, &format!("sim {name}.lua -n 6 --for 20s --results tried"));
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
                // No script takes effect within the short run.
                let dropped = ["--for=", "--jit=", "--faults=", "--churn="];
                let words: Vec<&str> = command
                    .split(' ')
                    .skip(2)
                    .filter(|word| !dropped.iter().any(|option| word.starts_with(option)))
                    .collect();
                shell(
                    &workspace,
                    &format!(
                        "{}/splay sim -q --for=1ms --results=tried {} 2>errors || cat errors",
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
