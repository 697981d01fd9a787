//! Folders as inputs of experiments.

use super::*;

/// Whether a stored run of this program is out of date after each of: nothing, a changed file, and a new file.
fn staleness(source: &str) -> [bool; 3] {
    let workspace = Workspace::with(source);
    std::fs::create_dir(workspace.path().join("data")).expect("a new folder");
    workspace.write("data/a.txt", "1");
    workspace.write("e.toml", "app = 'app.lua'");
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    ["unrelated", "data/a.txt", "data/b.txt"].map(|name| {
        workspace.write(name, "2");
        splay_with(&workspace, "experiment run e.toml", &[]).ended(0).err.contains("out of date")
    })
}

#[test]
#[ignore = "full tier: slow"]
fn folders_and_patterns_of_commands() {
    assert_eq!(staleness("os.execute('ls data')"), [false, true, true]);
    assert_eq!(staleness(r#"os.execute('cat "data"/*.txt')"#), [false, true, true]);
    assert_eq!(staleness("os.execute('cat data/a*')"), [false, true, false]);
}

#[test]
fn a_folder_of_results_is_no_input() {
    assert_eq!(staleness(r#"os.execute('mkdir -p data; echo "2 * 3" > data/out')"#), [false; 3]);
}

#[test]
#[ignore = "full tier: slow"]
fn functions_of_the_c_library() {
    let declared = "local ffi = require 'ffi' \
        ffi.cdef 'void *opendir(const char *); int openat(int, const char *, int); int __open_2(const char *, int);'";
    for (call, has_folder) in [
        ("opendir('data')", true),
        ("openat(-100, 'data/a.txt', 0)", false),
        ("__open_2('data/a.txt', 0)", false),
    ] {
        assert_eq!(staleness(&format!("{declared} ffi.C.{call}")), [false, true, has_folder], "{call}");
    }
}
