//! Exports the Lua C API of the linked LuaJIT from the command: C modules that a program loads
//! find it there. Links the hooks of `src/file_hooks.rs`. Embeds the commit for `splay --version`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Functions of the C library that have a hook.
const HOOKED: [&str; 19] = [
    "open",
    "open64",
    "__open_2",
    "__open64_2",
    "openat",
    "openat64",
    "__openat_2",
    "__openat64_2",
    "opendir",
    "fopen",
    "fopen64",
    "tmpfile",
    "tmpfile64",
    "rename",
    "unlink",
    "remove",
    "system",
    "popen",
    "pclose",
];

fn main() {
    let exports = fs::canonicalize("../runtime/luajit/exports.list").expect("the list of exported symbols");
    println!("cargo:rerun-if-changed={}", exports.display());
    println!("cargo:rustc-link-arg-bins=-Xlinker");
    println!("cargo:rustc-link-arg-bins=--dynamic-list={}", exports.display());
    for name in HOOKED {
        // `_FORTIFY_SOURCE` turns a call without a mode into one of `__open_2`.
        let hook = name.trim_matches(|letter: char| !letter.is_ascii_alphabetic());
        println!("cargo:rustc-link-arg-bins=-Wl,--defsym={name}=splay_{hook}");
    }
    for name in [
        "dlopen", "getenv", "fwrite", "fputc", "fflush", "fseeko64", "ftello64", "setvbuf", "ferror",
        "fclose",
    ] {
        println!("cargo:rustc-link-arg-bins=-Wl,--wrap={name}");
    }
    println!("cargo:rerun-if-changed=build.rs");
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo")).join("../..");
    let root = root.canonicalize().expect("the folder of the sources");
    let commit = commit(&root).map_or(String::new(), |commit| format!(" ({commit})"));
    println!(
        "cargo:rustc-env=SPLAY_VERSION={}{commit}",
        env::var("CARGO_PKG_VERSION").expect("set by cargo")
    );
}

/// The commit of the sources, if it is known.
fn commit(root: &Path) -> Option<String> {
    println!("cargo:rerun-if-changed=commit.txt");
    println!("cargo:rerun-if-env-changed=SPLAY_COMMIT");
    if let Some(commit) = env::var("SPLAY_COMMIT").ok().filter(|commit| !commit.is_empty()) {
        return Some(commit);
    }
    // `git archive` writes the commit into this file.
    let archived = fs::read_to_string("commit.txt").expect("read commit.txt");
    if !archived.starts_with('$') {
        return Some(archived.trim().to_owned());
    }
    let git = |words: &[&str]| {
        let output = Command::new("git").arg("-C").arg(root).args(words).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // The sources may lie in a folder of another repository.
    if Path::new(&git(&["rev-parse", "--show-toplevel"])?) != root {
        return None;
    }
    for file in ["HEAD", "logs/HEAD"] {
        let path = root.join(git(&["rev-parse", "--git-path", file])?);
        if path.exists() {
            println!("cargo:rerun-if-changed={}", path.display());
        }
    }
    git(&["rev-parse", "--short=10", "HEAD"])
}
