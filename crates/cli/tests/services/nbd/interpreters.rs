//! Tests that `splay nbd` runs a script on Lua 5.3, and suggests `--lua luajit` if the script needs it.

use super::{CALLBACKS, ask};
use crate::support::{Outcome, Workspace};

const OPTION: &str = "--lua luajit";

fn disk(source: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("wide.lua", "return 1ULL");
    workspace.write("disk.lua", &format!("{CALLBACKS}{source}"));
    workspace
}

fn dump(workspace: &Workspace, options: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["nbd", "--dump-plugin", "disk.lua"], options].concat()))
}

#[test]
fn a_script_that_only_loads_on_luajit_names_the_option() {
    for (source, status) in [
        ("require 'splay.events'", 1),
        ("local ffi = require 'ffi'", 1),
        ("x = table.getn {}", 1),
        ("assert(jit, 'too new')", 1),
        ("x = 1ULL", 4),
    ] {
        let workspace = disk(source);
        let outcome = dump(&workspace, &[]).ended(status);
        assert!(outcome.err.contains(OPTION), "{source}: {outcome:#?}");
        assert!(dump(&workspace, &["--lua", "luajit"]).ended(0).out.contains("=LuaJIT"), "{source}");
    }
    let typo = dump(&disk("x = = 1"), &[]).ended(4);
    assert!(!typo.err.contains(OPTION), "{typo:#?}");
}

#[test]
fn a_callback_that_needs_luajit_fails_and_names_the_option() {
    for (statement, needs_luajit) in [
        ("bit.bnot(1)", true),
        ("local unpack = unpack unpack {}", true),
        ("require('splay.events').sleep(0)", true),
        ("require 'wide'", true),
        ("error 'bad sector'", false),
    ] {
        let workspace = disk(&format!("function pread() {statement} return 'x' end"));
        let outcome = ask(&workspace, &[], "print(disk:pread(1, 0))");
        assert_eq!(outcome.out, "nil\tEIO\n", "{statement}");
        assert_eq!(outcome.err.contains(OPTION), needs_luajit, "{statement}: {outcome:#?}");
    }
}

#[test]
fn a_global_that_only_a_module_reads_is_not_a_callback() {
    for (loading, is_helper) in [
        ("require 'lib.sizes'", true),
        ("package.path = 'lib/?.lua' pcall(require, 'sizes')", true),
        ("local file = 'lib/sizes.lua' dofile(file)", true),
        ("", false),
    ] {
        let workspace = disk(&format!("function cache(key) return -#key end {loading}"));
        std::fs::create_dir(workspace.path().join("lib")).unwrap();
        workspace.write("lib/sizes.lua", "return function() return not not 1 + -cache 'size' end");
        let outcome = dump(&workspace, &[]).ended(0);
        assert_eq!(outcome.out.contains("has_cache"), !is_helper, "{loading}: {outcome:#?}");
    }
}
