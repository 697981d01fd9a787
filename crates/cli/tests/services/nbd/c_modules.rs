//! Tests C modules for Lua 5.3 that link to other libraries.

use std::path::Path;

use super::CALLBACKS;
use super::clients::{client, succeed};
use crate::support::{Outcome, Workspace};

#[test]
fn linked_libraries_call_lua53_and_are_loaded_once() {
    let workspace = Workspace::new();
    // Only Lua 5.3 has `lua_rotate`, but both interpreters have `lua_pushinteger`.
    workspace.write(
        "counter.c",
        "void lua_pushinteger(void *, long long), lua_rotate(void *, int, int); int plain(void); static int count;
         int lua_count(void *L) { lua_pushinteger(L, count += plain()); lua_rotate(L, 1, 0); return 1; }
         int luaopen_counter(void *L) { return lua_count(L); }",
    );
    workspace.write("plain.c", "int plain(void) { return 10; }");
    workspace.write("middle.c", "int lua_count(void *); int middle(void *L) { return lua_count(L); }");
    workspace.write("outer.c", "int middle(void *); int luaopen_outer(void *L) { return middle(L); }");
    workspace.write("versions", "ONE { global: *; };");
    let build = "mkdir lib && link='cc -shared -fPIC -Llib -Wl,-z,now,-rpath,$ORIGIN:$ORIGIN/lib' &&
        $link plain.c -o lib/libp.so &&
        $link counter.c -o lib/libc1.so -lp -Wl,--version-script=versions &&
        $link middle.c -o lib/libm1.so -lc1 -Wl,-soname,libm1.so &&
        $link outer.c -o outer.so -lm1 && ln -s lib/libc1.so counter.so";
    succeed(client("sh").current_dir(workspace.path()).args(["-c", build]));
    let script = "package.cpath = './?.so' print(require 'outer', require 'counter')";
    workspace.write("disk.lua", &format!("{CALLBACKS}{script}"));
    let outcome = Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"])).ended(0);
    assert!(outcome.out.starts_with("10\t20\n"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn luasec_shakes_hands_over_a_luasocket_connection() {
    if !splay_testing::needs("LuaSec (package lua-sec)", Path::new("/usr/share/lua/5.3/ssl.lua").exists()) {
        return;
    }
    let workspace = Workspace::new();
    crate::support::certificates::write(&workspace, &["localhost"]);
    let script = "local socket, ssl = require 'socket', require 'ssl'
        local listener = assert(socket.bind('127.0.0.1', 0))
        local near = assert(socket.connect('127.0.0.1', (select(2, listener:getsockname()))))
        near = assert(ssl.wrap(near, { mode = 'client', protocol = 'any' }))
        local far = assert(ssl.wrap(listener:accept(),
          { mode = 'server', protocol = 'any', key = 'server-key.pem', certificate = 'server-cert.pem' }))
        near:settimeout(0.01) far:settimeout(0.01)
        repeat local a, b = near:dohandshake(), far:dohandshake() until a and b
        far:settimeout(30) near:send 'secret\\n' print((far:receive()))";
    workspace.write("disk.lua", &format!("{CALLBACKS}{script}"));
    let mut command = workspace.splay(&["nbd", "--dump-plugin", "disk.lua"]);
    command.env_remove("LUA_PATH").env_remove("LUA_CPATH");
    let outcome = Outcome::of(command).ended(0);
    assert!(outcome.out.starts_with("secret\nname=lua\nlua_version=5.3"), "{outcome:#?}");
}
