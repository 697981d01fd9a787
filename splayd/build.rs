//! Lets native libraries of jobs find Lua's functions in the executable, and links the hooks of `src/jobd/file_hooks.rs`.

use std::fs;

fn main() {
    let exports =
        fs::canonicalize("../crates/runtime/luajit/exports.list").expect("the list of exported symbols");
    println!("cargo:rerun-if-changed={}", exports.display());
    println!("cargo:rustc-link-arg-bins=-Xlinker");
    println!("cargo:rustc-link-arg-bins=--dynamic-list={}", exports.display());
    for name in ["fopen64", "fwrite", "fputc", "fflush", "fseeko64", "setvbuf", "ferror", "fclose"] {
        println!("cargo:rustc-link-arg-bins=-Wl,--wrap={name}");
    }
}
