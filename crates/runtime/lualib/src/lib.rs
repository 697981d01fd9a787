//! The files of lualib/ and apps/. The runtime's `registry` finds them through the linker, and no library depends on this crate. So a
//! change of Lua compiles only this crate and the programs. Each program or test that runs Lua has `use splay_lualib as _;`.

type Sources = &'static [(&'static str, &'static [u8])];

#[unsafe(no_mangle)]
static SPLAY_LUALIB_SOURCES: Sources = include!(concat!(env!("OUT_DIR"), "/sources.rs"));

#[unsafe(no_mangle)]
static SPLAY_LUALIB_ANNOTATIONS: Sources = include!(concat!(env!("OUT_DIR"), "/annotations.rs"));

#[unsafe(no_mangle)]
static SPLAY_LUALIB_APPLICATIONS: Sources = include!(concat!(env!("OUT_DIR"), "/applications.rs"));
