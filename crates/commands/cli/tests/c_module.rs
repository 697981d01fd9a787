//! Native Lua 5.1 modules load in a plain run through `package.cpath`, and never in the sandbox.

use std::process::Command;

use crate::support::Workspace;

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
    let compiled = Command::new("cc")
        .current_dir(workspace.path())
        .args(["-shared", "-fPIC", "-o", "doubling.so", "doubling.c"])
        .status()
        .expect("a C compiler");
    assert!(compiled.success());
    workspace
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
