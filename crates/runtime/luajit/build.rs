//! Patches and builds LuaJIT. The options are here rather than in a Cargo configuration file, because Cargo only reads
//! those files inside the checkout: `cargo install` would silently build a different LuaJIT.
//!
//! `luajit-src` copies the sources and runs `make` in one step. To patch them in between, we give `make` an extra
//! makefile, which runs this program again with the argument `patch`.

use std::path::{Path, PathBuf};
use std::{env, fs};

use diffy::patch_set::{FileOperation, ParseOptions, PatchSet};

/// Options of the C compiler.
const OPTIONS: [&str; 4] = [
    // On ARM, GCC would fuse multiplications and additions, which rounds differently from build to build.
    "-ffp-contract=off",
    // The watchdog's hook also interrupts code that the JIT compiler has compiled.
    "-DLUAJIT_ENABLE_CHECKHOOK",
    // Strings get no random identifiers, because keys.c hashes their contents instead.
    "-DLUAJIT_SECURITY_STRID=0",
    // LuaJIT's first hash reads 16 bytes of a string, in which messages of one protocol are alike. With the second one,
    // which reads all bytes, a large simulation does not compare each new message with hundreds of others.
    "-DLUAJIT_SECURITY_STRHASH=1",
];

/// Lets explanations and the profiler follow a program's instructions.
const HOOK: &str = "instruction_hook.h";

/// The version whose memory layout `splay-runtime` reads (`vm/raw/layout.rs`).
const VERSION: &str = "LuaJIT 2.1.1794386141";

const PATCH_MAKEFILE: &str =
    r#"$(if $(shell "$$SPLAY_BUILD_SCRIPT" patch && echo done),,$(error can't patch LuaJIT))"#;

fn main() {
    if env::args().nth(1).is_some_and(|argument| argument == "patch") {
        return patch_sources();
    }
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-env-changed=TARGET_CFLAGS");
    println!("cargo:rerun-if-changed={HOOK}");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo names a folder"));
    fs::copy(HOOK, out.join(HOOK)).expect("the folder is writable");
    fs::write(out.join("patch.mk"), PATCH_MAKEFILE).expect("the folder is writable");
    let build_script = env::current_exe().expect("the build script has a path");
    // The compiler runs two folders below. A whole path could have spaces, at which `make` splits it.
    let given = env::var("TARGET_CFLAGS").unwrap_or_default();
    let mut flags = format!("{given} {} -include ../../{HOOK}", OPTIONS.join(" "));
    let mut variables = vec![
        // One file with all of LuaJIT takes a fifth less time to compile than its parts.
        ("LJCORE_O", "ljamalg.o"),
        ("MAKEFILES", "../../patch.mk"),
        ("SPLAY_BUILD_SCRIPT", build_script.to_str().expect("Cargo's paths are UTF-8")),
    ];
    if cfg!(clippy) {
        // Clippy links nothing. It only needs the headers that the build generates.
        variables.push(("CCOPT", "-O0"));
    } else if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        // Its checks of itself and of its callers, and half the time to compile.
        flags.push_str(" -DLUA_USE_ASSERT -DLUA_USE_APICHECK");
        variables.push(("CCOPT", "-O1 -fomit-frame-pointer"));
    }
    variables.push(("TARGET_CFLAGS", &flags));
    for (name, value) in variables {
        // SAFETY: a build script has one thread here.
        unsafe { env::set_var(name, value) };
    }

    // A debugger wants `CCDEBUG=-g`.
    let built = luajit_src::Build::new().debug(false).build();
    let header =
        fs::read_to_string(built.include_dir().join("luajit.h")).expect("LuaJIT's build leaves luajit.h");
    assert!(
        header.contains(&format!("\"{VERSION}\"")),
        "SPLAY reads the memory of {VERSION}, and Cargo has chosen another version: build with --locked"
    );
    extract_headers(&out);
    println!("cargo:rustc-link-search=native={}", built.lib_dir().display());
    for library in built.libs() {
        // Whole, since `mlua-sys`, which needs it, may stand behind it on the linker's command line.
        println!("cargo:rustc-link-lib=static:+whole-archive={library}");
    }
}

/// Applies SPLAY's changes to the copy of LuaJIT's `src` folder, which is the current directory.
fn patch_sources() {
    fs::write("splay_keys.h", include_str!("keys.h")).expect("the folder is writable");
    fs::write("splay_keys.c", include_str!("keys.c")).expect("the folder is writable");
    fs::write("splay_frames.c", include_str!("frames.c")).expect("the folder is writable");
    for file in PatchSet::parse(include_str!("luajit.patch"), ParseOptions::unidiff()) {
        let file = file.expect("luajit.patch is a unified diff");
        let (FileOperation::Modify { modified: name, .. }, Some(patch)) =
            (file.operation().strip_prefix(2), file.patch().as_text())
        else {
            panic!("luajit.patch only edits existing text files");
        };
        let original = fs::read_to_string(&*name).unwrap_or_else(|error| panic!("{name}: {error}"));
        let patched = diffy::apply(&original, patch).unwrap_or_else(|error| panic!("{name}: {error}"));
        fs::write(&*name, patched).expect("the folder is writable");
    }
}

/// Writes the module `headers`, with the values that headers.c lists.
fn extract_headers(out: &Path) {
    println!("cargo:rerun-if-changed=headers.c");
    let source = fs::canonicalize("headers.c").expect("headers.c is beside the build script");
    // The compiler gets LuaJIT's options from TARGET_CFLAGS only when cross-compiling.
    let mut compiler = cc::Build::new().warnings(false).get_compiler().to_command();
    compiler
        .current_dir(out.join("luajit-build/src"))
        .args(OPTIONS)
        .args(["-I.", "-fno-lto", "-S", "-o", "-"]);
    let output = compiler.arg(source).output().expect("start the C compiler");
    assert!(output.status.success(), "compile headers.c: {}", String::from_utf8_lossy(&output.stderr));
    let assembly = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<&str> =
        assembly.lines().filter_map(|line| line.split('"').nth(1)?.strip_prefix("rust: ")).collect();
    fs::write(out.join("headers.rs"), lines.join("\n")).expect("the folder is writable");
}
