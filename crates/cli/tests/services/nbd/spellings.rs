//! Tests that a script doesn't silently miss a file whose name spells a whole number differently.

use super::{CALLBACKS, ask};
use crate::support::Workspace;

/// Stores each block in a file, and reads the three blocks from 1 onwards.
fn disk(name: &str) -> Workspace {
    let workspace = Workspace::new();
    let script = "function open() return {} end function get_size() return 4096 end
        function pread(_, count, offset)
          local file = io.open(NAME)
          return file and file:read(count) or '-'
        end
        function pwrite(_, data, offset)
          local file = io.open('new', 'w') file:write(data) file:close()
          assert(os.rename('new', NAME))
        end
        function trim(_, _, offset) os.remove(NAME) end";
    workspace.write("disk.lua", &script.replace("NAME", name));
    workspace
}

const READ: &str = "print(disk:pread(1, 512) .. disk:pread(1, 1024) .. disk:pread(1, 1536))";

#[test]
fn a_script_keeps_the_files_that_it_wrote_on_luajit() {
    for name in ["'b' .. offset / 512", "('v1.0-%s-%s.dat'):format(offset / 1024, offset / 512)"] {
        let workspace = disk(name);
        ask(&workspace, &["--lua", "luajit"], "disk:pwrite('a', 512) disk:pwrite('b', 1024)");
        let changes = "disk:trim(1, 512) disk:pwrite('c', 1024)";
        let outcome = ask(&workspace, &[], &format!("{READ} {changes} {READ}"));
        assert_eq!(outcome.out, "ab-\n-c-\n", "{name}");
        assert!(outcome.err.starts_with("note: disk.lua:3: using `"), "{outcome:#?}");
        let outcome = ask(&workspace, &["--lua", "luajit"], READ);
        assert_eq!((&outcome.out[..], &outcome.err[..]), ("-c-\n", ""), "{name}");
    }
}

#[test]
fn any_other_miss_gets_one_warning() {
    for (name, options, stored, missed) in [
        ("'b' .. offset / 512", &["--lua", "luajit"][..], "b2.0", "b2"),
        ("'b' .. offset // 512", &[], "b2.0", "b2"),
        ("'b' .. offset // 512 .. '.0'", &[], "b2", "b2.0"),
    ] {
        let workspace = disk(name);
        workspace.write(stored, "x");
        let outcome = ask(&workspace, options, &format!("{READ} {READ}"));
        let warning = format!("warning: disk.lua:3: `{missed}` doesn't exist, but `{stored}` does");
        assert!(outcome.err.starts_with(&warning) && outcome.err.lines().count() == 1, "{outcome:#?}");
        assert_eq!(outcome.out, "---\n---\n");
    }
}

#[test]
fn a_file_that_luajit_has_superseded_gets_a_warning() {
    let workspace = disk("'b' .. offset / 512");
    ask(&workspace, &[], "disk:pwrite('a', 512)");
    ask(&workspace, &["--lua", "luajit"], "disk:pwrite('b', 512)");
    let outcome = ask(&workspace, &[], READ);
    assert!(outcome.err.starts_with("warning: disk.lua:3: `b1.0` is older than `b1`"), "{outcome:#?}");
}

#[test]
fn every_function_that_can_miss_a_file_warns() {
    for lua in ["5.3", "luajit"] {
        let workspace = Workspace::new();
        workspace.write("2.0", "");
        let misses = "io.open '2'\nio.open('2', 'r+')\nos.rename('2', '2')\nos.remove '2'\nloadfile '2'";
        workspace.write("disk.lua", &format!("{CALLBACKS}{misses}"));
        let err = ask(&workspace, &["--lua", lua], "").err;
        assert!((2..=6).all(|line| err.contains(&format!("warning: disk.lua:{line}: `2`"))), "{lua}: {err}");
    }
}

#[test]
fn a_script_whose_files_are_all_there_gets_no_message() {
    let workspace = disk("'b' .. offset / 512");
    for (name, contents) in [("b1", "x"), ("b1.0", "a"), ("b2.0", "b"), ("b30", "x"), ("b3.00", "x")] {
        workspace.write(name, contents);
    }
    let outcome = ask(&workspace, &[], READ);
    assert_eq!((&outcome.out[..], &outcome.err[..]), ("ab-\n", ""));
}
