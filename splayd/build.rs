//! Embeds the Lua files of apps/, and lets native libraries of jobs find Lua's functions in the executable.

#[path = "../crates/lua/lualib/embed.rs"]
mod embed;

use std::path::PathBuf;
use std::{env, fs};

fn main() {
    let exports =
        fs::canonicalize("../crates/lua/luajit/exports.list").expect("the list of exported symbols");
    println!("cargo:rerun-if-changed={}", exports.display());
    println!("cargo:rustc-link-arg-bins=-Xlinker");
    println!("cargo:rustc-link-arg-bins=--dynamic-list={}", exports.display());
    let apps = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo")).join("../apps");
    let files = embed::lua_files(&apps.canonicalize().expect("the folder of the applications"), &["runs"]);
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    fs::write(out.join("applications.rs"), embed::embedded(&files)).expect("write the generated list");
}
