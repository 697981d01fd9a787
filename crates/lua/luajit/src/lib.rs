//! LuaJIT as SPLAY needs it: `build.rs` compiles it with the options that simulations and the watchdog rely on.
//! `mlua` finds its functions here. Every crate that uses `mlua` names this one: `use splay_luajit as _;`.

use mlua_sys as _;

unsafe extern "C" {
    /// LuaJIT has a function named after its version.
    #[link_name = "luaJIT_version_2_1_1788856981"]
    fn version();
}

/// Refers to the one version whose memory layout `splay-runtime` knows: a program with another one does not link.
#[used]
static VERSION: unsafe extern "C" fn() = version;
