//! Embeds the applications of apps/ with the figures of their papers, unless the command reads them from its checkout.

#[path = "src/shipped/listing.rs"]
mod listing;

use std::path::PathBuf;
use std::{env, fs};

fn main() {
    println!("cargo:rerun-if-env-changed=SPLAY_CHECKOUT");
    let rows = if env::var_os("SPLAY_CHECKOUT").is_some() { String::new() } else { embedded_rows() };
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    fs::write(out.join("applications.rs"), format!("&[\n{rows}]")).expect("write the generated list");
}

fn embedded_rows() -> String {
    let apps = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo")).join("../../../apps");
    let apps = apps.canonicalize().expect("the folder of the applications");
    println!("cargo:rerun-if-changed={}", apps.display());
    let row = |name: &String| format!("    ({name:?}, include_bytes!({:?})),\n", apps.join(name));
    listing::file_names(&apps).iter().map(row).collect()
}
