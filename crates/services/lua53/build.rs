//! Builds Lua 5.3 from its unmodified sources, with the configuration in `c/`.

use std::env;

/// Options of the C compiler, which runs in this folder.
const OPTIONS: [&str; 4] = [
    "-Ic",
    "-DLUA_USER_H=<config.h>",
    // Lua's own makefile and the distributions enable this. It adds `bit32`, `math.pow` and a few others.
    "-DLUA_COMPAT_5_2",
    // Errors unwind through the interpreter's frames.
    "-fexceptions",
];

fn main() {
    println!("cargo:rerun-if-changed=c");
    println!("cargo:rerun-if-env-changed=CFLAGS");
    let given = env::var("CFLAGS").unwrap_or_default();
    let architecture = env::var("CARGO_CFG_TARGET_ARCH").expect("set by cargo");
    let flags = format!("{given} {} -DL53_ARCHITECTURE={architecture}", OPTIONS.join(" "));
    // SAFETY: a build script has one thread here.
    unsafe { env::set_var("CFLAGS", flags) };
    lua_src::Build::new()
        // Clippy links nothing.
        .opt_level(if cfg!(clippy) { "0" } else { "2" })
        .debug(env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some())
        .build(lua_src::Lua53)
        .print_cargo_metadata();
}
