//! Tests that `splay nbd` calls a script as nbdkit does, and serves the same bytes.

use std::path::Path;

use super::clients::{client, python, succeed};
use super::{CALLBACKS, ask, has_nbdkit};
use crate::support::{Outcome, Workspace, eventually};

/// Sends the same random requests to both servers. `SEED=N` draws other requests.
fn compare_with_nbdkit(script: &str, options: &[&str]) {
    let Some(python) = python() else { return };
    if !splay_testing::needs("nbdkit's Lua plugin (package nbdkit-plugin-lua)", has_nbdkit()) {
        return;
    }
    let seed = std::env::var("SEED").unwrap_or_else(|_| "1".to_owned());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/services/nbd/scripts");
    let words = ["-U", "-", "lua", script, "--run", &format!("{python} ../requests.py \"$uri\" {seed}")];
    let server = |program: &str| {
        let mut command = client(program);
        // Both find the machine's Lua packages.
        command.current_dir(&folder).env_remove("LUA_PATH").env_remove("LUA_CPATH");
        command
    };
    let theirs = succeed(server("nbdkit").args(words));
    let ours = succeed(server(env!("CARGO_BIN_EXE_splay")).arg("nbd").args(options).args(words));
    assert!(theirs.matches("EIO").count() < theirs.lines().count() / 3, "{script} mostly fails:\n{theirs}");
    assert_eq!(ours.lines().count(), theirs.lines().count());
    for (ours, theirs) in ours.lines().zip(theirs.lines()) {
        assert_eq!(ours, theirs, "in {folder:?}: splay nbd {options:?} {words:?}");
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn scripts_serve_the_same_bytes_as_on_nbdkit() {
    for script in ["sparse.lua", "words.lua", "commands.lua", "generated.lua"] {
        compare_with_nbdkit(script, &[]);
    }
    let has_modules =
        ["re.lua", "dkjson.lua"].iter().all(|file| Path::new("/usr/share/lua/5.3").join(file).exists());
    if splay_testing::needs("Lua 5.3 modules (packages lua-lpeg and lua-dkjson)", has_modules) {
        compare_with_nbdkit("installed.lua", &[]);
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn luajit_serves_the_same_bytes_while_integers_fit() {
    for script in ["sparse.lua", "commands.lua"] {
        compare_with_nbdkit(script, &["--lua", "luajit"]);
    }
}

/// `SEED=N` generates other scripts.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn generated_scripts_act_as_on_nbdkit_and_survive_signals() {
    let Some(python) = python() else { return };
    if splay_testing::needs("nbdkit's Lua plugin (package nbdkit-plugin-lua)", has_nbdkit()) {
        let seed = std::env::var("SEED").unwrap_or_else(|_| "1".to_owned());
        let driver = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services/nbd/compare.py");
        succeed(client(python).args(["-B", driver, env!("CARGO_BIN_EXE_splay"), &seed, "40"]));
    }
}

#[test]
fn only_globals_that_are_meant_as_callbacks_are_used() {
    let workspace = Workspace::new();
    for (source, used) in [
        ("function block_size() return 512, 4096, 65536 end", "has_block_size=1"),
        ("function block_size() return 512, 4096, 65536 end size = block_size()", "has_block_size=1"),
        ("function cache(_, count, offset) end function trim(h, n, at) cache(h, n, at) end", "has_cache=1"),
        ("function can_cache() return true end can_extents = can_cache", "has_can_cache=1 has_can_extents=1"),
        ("for _, name in ipairs { 'can_multi_conn' } do _G[name] = type end", "has_can_multi_conn=1"),
        ("parallel = 4", "thread_model=parallel"),
        ("function block_size() return 4096 end", ""),
        ("function block_size(bytes) size = bytes end block_size(512)", ""),
        ("function cache(key, value) end", ""),
        ("function extents(first, last, step) end function trim() extents(1, 2, 3) end", ""),
        ("function can_cache(block) return true end function trim() return can_cache(1) end", ""),
        ("parallel = 4 size = parallel * 512", ""),
        ("parallel = '4'", ""),
    ] {
        workspace.write("disk.lua", &format!("{CALLBACKS}{source}"));
        let outcome = Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"])).ended(0);
        let is_extra = |line: &&str| {
            ["block_size", "cache", "extents", "conn", "parallel"].iter().any(|name| line.contains(name))
        };
        assert_eq!(outcome.out.lines().filter(is_extra).collect::<Vec<_>>().join(" "), used, "{source}");
    }
}

#[test]
fn an_unused_helper_with_other_results_is_ignored() {
    let workspace = Workspace::new();
    let helpers = "function block_size(level) return math.floor(512 << level) end
        function can_multi_conn() return 'yes' end function extents() return { { 0, 512 } } end";
    workspace.write("disk.lua", &format!("{CALLBACKS}{helpers}"));
    let outcome =
        ask(&workspace, &[], "local list = disk:extents(4096, 0) print(#list, list[1].length, list[1].zero)");
    assert_eq!(outcome.out, "1\t4096\tfalse\n");
    assert_eq!(outcome.err.matches("warning: disk.lua: ignoring").count(), 3, "{outcome:#?}");
}

#[test]
fn a_real_callback_still_fails_its_request() {
    let workspace = Workspace::new();
    workspace.write("disk.lua", &format!("{CALLBACKS}function extents(h, count, offset) error 'no map' end"));
    assert_eq!(ask(&workspace, &[], "print(disk:extents(4096, 0))").out, "nil\tEIO\n");
}

#[test]
fn open_gets_the_name_of_the_export_if_it_asks() {
    let workspace = Workspace::new();
    for (source, export, size) in [
        ("function open(_, disk) return #disk + 1 end", "", "1\n"),
        ("function open(_, disk) return #disk + 1 end", "abc", "4\n"),
        ("function open(...) return select('#', ...) end", "", "1\n"),
        ("function open(_, size) return size or 7 end open(true, 1)", "", "7\n"),
    ] {
        workspace
            .write("disk.lua", &format!("{source} function get_size(h) return h end function pread() end"));
        assert_eq!(ask(&workspace, &["-e", export], "print(disk.size)").out, size, "{source}");
    }
}

#[test]
fn callbacks_are_looked_up_for_each_request() {
    let workspace = Workspace::new();
    let source = "function zero() print 'first' zero = nil end
        function pwrite() print 'pwrite' function zero() print 'second' end end";
    workspace.write("disk.lua", &format!("{CALLBACKS}{source}"));
    assert_eq!(
        ask(&workspace, &[], "for _ = 1, 3 do assert(disk:zero(1, 0)) end").out,
        "first\npwrite\nsecond\n"
    );
}

#[test]
fn lua53_scripts_have_the_callbacks_and_errors_that_splay_adds() {
    let workspace = Workspace::new();
    let additions = "function extents() return { { 1024, 'hole,zero' }, { length = 3072 } } end
        function pwrite() error { errno = 'ENOSPC', message = 'full' } end
        function flush() return math.maxinteger end";
    workspace.write("disk.lua", &format!("{CALLBACKS}{additions}"));
    let code =
        "local list = disk:extents(4096, 0) print(#list, list[1].zero, disk:flush(), disk:pwrite('x', 0))";
    let outcome = ask(&workspace, &[], code);
    assert_eq!(outcome.out, "2\ttrue\ttrue\tnil\tENOSPC\n");
    assert_eq!(outcome.err, "splay nbd: lua[1]: error: pwrite: full\n");
}

#[test]
fn dump_plugin_needs_no_parameters() {
    let workspace = Workspace::new();
    let additions = "function config_complete() error 'no file' end function dump_plugin() print 'own=1' end";
    workspace.write("disk.lua", &format!("{CALLBACKS}{additions}"));
    let outcome = Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"])).ended(0);
    assert!(
        outcome.out.ends_with("requests\nhas_get_size=1\nhas_open=1\nhas_pread=1\nown=1\n"),
        "{outcome:#?}"
    );
}

#[test]
fn a_server_can_exit_with_its_parent() {
    let workspace = Workspace::new();
    workspace.write("disk.lua", CALLBACKS);
    let parent = "\"$0\" nbd --exit-with-parent -U socket -P pid disk.lua >log 2>&1 & until [ -s pid ]; do sleep 0.05; done";
    succeed(client("sh").current_dir(workspace.path()).args(["-c", parent, env!("CARGO_BIN_EXE_splay")]));
    eventually("it removes its socket", || !workspace.path().join("socket").exists());
}
