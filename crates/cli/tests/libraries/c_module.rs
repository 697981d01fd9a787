//! Tests C modules for Lua 5.1: where they are found, who may load them, and that each instance has its own variables.

use std::process::Command;

use crate::support::testbed::programs;
use crate::support::{Outcome, Workspace, is_installed, succeeds};

/// A module of one function, written against Lua 5.1's C API (declared here: no headers needed).
const SOURCE: &str = r#"
typedef struct lua_State lua_State;
double luaL_checknumber(lua_State *L, int n);
void lua_pushnumber(lua_State *L, double n);
void lua_createtable(lua_State *L, int elements, int fields);
void lua_pushcclosure(lua_State *L, int (*f)(lua_State *), int n);
void lua_setfield(lua_State *L, int index, const char *key);

static int twice(lua_State *L) {
  lua_pushnumber(L, 2 * luaL_checknumber(L, 1));
  return 1;
}

int luaopen_doubling(lua_State *L) {
  lua_createtable(L, 0, 1);
  lua_pushcclosure(L, twice, 0);
  lua_setfield(L, -2, "twice");
  return 1;
}
"#;

/// A folder with the compiled module and an app that uses it.
fn prepared() -> Workspace {
    let workspace = Workspace::with(
        "if package.cpath then package.cpath = './?.so' end
         local m = require 'doubling'
         print(m and m.twice(21))",
    );
    workspace.write("doubling.c", SOURCE);
    compile(&workspace, "cc -o doubling.so doubling.c");
    workspace
}

fn compile(workspace: &Workspace, command: &str) {
    let mut words = command.split(' ');
    let mut compiler = Command::new(words.next().unwrap());
    compiler.current_dir(workspace.path()).args(["-shared", "-fPIC"]).args(words);
    assert!(compiler.status().expect("a compiler").success(), "{command}");
}

/// A logical clock, which counts in the variable that the macro `TICKS` names.
const CLOCK: &str = r#"
#ifdef __cplusplus
extern "C" {
#endif
void lua_pushnumber(void *L, double n);
void lua_pushcclosure(void *L, int (*f)(void *), int upvalues);
int tick(void) { return ++TICKS; }
static int call(void *L) { lua_pushnumber(L, tick()); return 1; }
int luaopen_clock(void *L) { lua_pushcclosure(L, call, 0); return 1; }
int luaopen_clock_inner(void *L) { return luaopen_clock(L); }
#ifdef __cplusplus
}
#endif
"#;

const STATIC_TICKS: &str = "static int ticks;\n#define TICKS ticks";
const REQUIRE: &str = "require 'clock'";

/// Each instance ticks twice, with a pause in which the others tick, and loads the module anew each time.
fn with_clock(declaration: &str, loading: &str) -> Workspace {
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
         events.run(function()
           local first
           first = ({loading})()
           package.loaded.clock = nil
           events.sleep(0.1)
           local second = ({loading})()
           print('ticks ' .. first .. ' ' .. second)
         end)"
    ));
    workspace.write("clock.c", &format!("{declaration}{CLOCK}"));
    workspace
}

fn with_static_clock(loading: &str) -> Workspace {
    let workspace = with_clock(STATIC_TICKS, loading);
    compile(&workspace, "cc -o clock.so clock.c");
    workspace
}

#[track_caller]
fn assert_separate(outcome: &Outcome, instances: usize) {
    assert_eq!(outcome.out.matches("ticks 1 2\n").count(), instances, "{outcome:#?}");
    assert!(!outcome.err.contains("C module"), "{outcome:#?}");
}

#[track_caller]
fn assert_warns(outcome: &Outcome, reason: &str) {
    let warning = format!("instances share the variables of the C module clock.so, {reason}");
    assert_eq!(outcome.err.matches(&warning).count(), 1, "{}", outcome.err);
}

#[test]
fn each_instance_has_its_own_variables_however_it_loads_a_module() {
    for loading in [
        REQUIRE,
        "require 'clock.inner'",
        "package.loadlib(first and '././clock.so' or './clock.so', 'luaopen_clock')()",
        "require('ffi').cdef 'int tick(void);' or require('ffi').load('./clock.so').tick",
    ] {
        let workspace = with_static_clock(loading);
        assert_separate(&succeeds(&workspace, "sim app.lua -n 64"), 64);
        assert_separate(&workspace.run(5, &[]).ended(0), 5);
    }
}

#[test]
fn each_instance_has_its_own_variables_of_every_kind() {
    let mut kinds = vec![
        ("cc", "int ticks;\n#define TICKS ticks"),
        ("cc", "static __thread int ticks;\n#define TICKS ticks"),
        ("c++", "inline int &ticks() { static int count; return count; }\n#define TICKS ticks()"),
    ];
    if !is_installed("c++") {
        kinds.pop();
    }
    for (compiler, declaration) in kinds {
        let workspace = with_clock(declaration, REQUIRE);
        compile(&workspace, &format!("{compiler} -o clock.so clock.c"));
        assert_separate(&succeeds(&workspace, "sim app.lua -n 3"), 3);
    }
}

#[test]
fn a_restart_and_a_replay_begin_with_fresh_variables() {
    let workspace = with_static_clock(REQUIRE);
    workspace.write("a.trace", "0 1 2 3 4\n0\n");
    assert_separate(&succeeds(&workspace, "sim app.lua --churn a.trace --record a.rec"), 4);
    assert!(succeeds(&workspace, "replay a.rec").err.contains("as recorded"));
}

#[test]
fn shared_variables_bring_a_warning() {
    let workspace = with_static_clock(REQUIRE);
    assert_warns(&succeeds(&workspace, "sim app.lua -n 65"), "because they share one Lua state");
    assert_separate(&succeeds(&workspace, "sim app.lua -n 65 --lua-states separate"), 65);

    let workspace = with_static_clock("package.loadlib('./clock.so', '*') and require 'clock'");
    assert_warns(&succeeds(&workspace, "sim app.lua -n 2"), "because `package.loadlib`");
    assert_separate(&succeeds(&workspace, "sim app.lua -n 1"), 1);

    let workspace = with_clock("extern int ticks;\n#define TICKS ticks", REQUIRE);
    workspace.write("ticks.c", "int ticks;");
    compile(&workspace, "cc -o libticks.so ticks.c");
    compile(&workspace, "cc -o clock.so clock.c -L. -lticks -Wl,-rpath,$ORIGIN");
    assert_warns(&succeeds(&workspace, "sim app.lua -n 2"), "if they are in libticks.so");
}

#[test]
#[ignore = "full tier: slow"]
fn only_the_copies_of_live_instances_count_towards_the_limit() {
    let workspace = with_static_clock(REQUIRE);
    assert_separate(&succeeds(&workspace, "sim app.lua -n 4001 --lua-states separate"), 4001);
    assert_warns(
        &succeeds(&workspace, "sim app.lua -n 4002 --lua-states separate"),
        "because a process holds at most",
    );
    workspace.write("a.trace", &"0 1 2\n".repeat(2100));
    assert_separate(&succeeds(&workspace, "sim app.lua --churn a.trace --lua-states separate"), 4200);
}

#[test]
fn a_c_module_is_found_in_the_folder_of_the_program() {
    for place in ["clock.so", "clock/init.so"] {
        let workspace = with_clock(STATIC_TICKS, REQUIRE);
        std::fs::create_dir_all(workspace.path().join("far/clock")).unwrap();
        compile(&workspace, &format!("cc -o far/{place} clock.c"));
        workspace.write("far/app.lua", &workspace.read("app.lua"));
        let outcome = succeeds(&workspace, "sim far/app.lua -n 2");
        assert_separate(&outcome, 2);
        assert!(!outcome.err.contains("warning"), "{outcome:#?}");
        assert_separate(&succeeds(&workspace, "lua far/app.lua"), 1);
        succeeds(&workspace, "check far/app.lua");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_owner_of_a_testbed_allows_a_module_and_each_instance_has_its_own_variables() {
    programs();
    let workspace = with_static_clock(REQUIRE);
    let in_testbed = |options: &[&str]| {
        let script = "splay libs add clock.so && splay submit app.lua -n 6 --native clock --wait";
        let mut command = workspace.splay(&[&["up", "-n", "1"], options, &["--exec", script]].concat());
        command.env("XDG_CONFIG_HOME", workspace.path());
        Outcome::of(command)
    };
    assert_separate(&in_testbed(&["--allow-native", "clock.so"]).ended(0), 6);
    let other = in_testbed(&["--allow-native", "clock.c"]);
    assert!(
        other.status != Some(0) && other.err.contains("not allow the native library clock"),
        "{other:#?}"
    );
    assert!(in_testbed(&["--allow-native", "missing.so"]).ended(3).err.contains("missing.so"));
}

#[test]
fn a_c_module_loads_in_a_plain_run() {
    let workspace = prepared();
    let outcome = workspace.lua(&["app.lua"], "").ended(0);
    assert_eq!(outcome.out, "42\n");
    assert!(workspace.run(1, &[]).ended(0).out.contains("42"));
}

#[test]
fn a_c_module_does_not_load_in_the_sandbox() {
    let outcome = prepared().run(1, &["--sandbox"]);
    assert!(outcome.out.contains("nil") && !outcome.out.contains("42"), "{outcome:?}");
}
