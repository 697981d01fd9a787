//! LuaJIT has the options of `build.rs`: without them, endless loops can't be interrupted.

use std::ffi::{CStr, c_int};
use std::time::{Duration, Instant};

use mlua_sys::{
    LUA_MASKCOUNT, LUA_OK, lua_Debug, lua_State, lua_close, lua_error, lua_pcall, lua_pushstring,
    lua_sethook, lua_tostring, luaL_loadstring, luaL_newstate, luaL_openlibs,
};
use splay_luajit as _;

/// Runs a chunk and returns its string, or the message of its error.
fn run(state: *mut lua_State, chunk: &CStr) -> Result<String, String> {
    // SAFETY: the state is open, and every chunk of this test leaves one string.
    unsafe {
        let status = match luaL_loadstring(state, chunk.as_ptr()) {
            LUA_OK => lua_pcall(state, 0, 1, 0),
            refused => refused,
        };
        let text = CStr::from_ptr(lua_tostring(state, -1)).to_string_lossy().into_owned();
        if status == LUA_OK { Ok(text) } else { Err(text) }
    }
}

fn open() -> *mut lua_State {
    // SAFETY: a new state, whose libraries are opened before anything else happens to it.
    unsafe {
        let state = luaL_newstate();
        luaL_openlibs(state);
        state
    }
}

#[test]
fn a_hook_interrupts_compiled_code() {
    unsafe extern "C-unwind" fn stop(state: *mut lua_State, _: *mut lua_Debug) {
        // SAFETY: a hook may raise an error.
        unsafe {
            lua_pushstring(state, c"interrupted".as_ptr());
            lua_error(state);
        }
    }
    struct Shared(*mut lua_State);
    // SAFETY: LuaJIT allows `lua_sethook` from another thread while the state runs.
    unsafe impl Send for Shared {}

    let state = open();
    let shared = Shared(state);
    let watchdog = std::thread::spawn(move || {
        let shared = shared;
        std::thread::sleep(Duration::from_millis(200));
        // SAFETY: the state is closed after this thread has been joined.
        unsafe { lua_sethook(shared.0, Some(stop), LUA_MASKCOUNT, 1 as c_int) };
    });
    let begin = Instant::now();
    // It ends by itself after several seconds, so that a missing option fails the test and does not hang it.
    let outcome = run(state, c"local n = 0 for i = 1, 2e10 do n = n + i % 3 end return tostring(n)");
    watchdog.join().unwrap();
    // SAFETY: nothing uses the state after this.
    unsafe { lua_close(state) };
    assert_eq!(outcome, Err("interrupted".to_owned()), "after {:?}", begin.elapsed());
}
