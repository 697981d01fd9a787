//! Embeds the libraries of lualib/, and its annotations of native objects.

mod embed;

use std::path::PathBuf;
use std::{env, fs};

use embed::{embedded, lua_files};

fn main() {
    println!("cargo:rerun-if-changed=embed.rs");
    let root =
        PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo")).join("../../../lualib");
    let root = root.canonicalize().expect("lualib folder");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    let sources = lua_files(&root, &["tests", "meta"]);
    fs::write(out.join("sources.rs"), embedded(&sources)).expect("write generated list");
    let annotations = lua_files(&root.join("meta"), &[]);
    fs::write(out.join("annotations.rs"), embedded(&annotations)).expect("write generated list");
}
