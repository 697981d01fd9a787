//! Embeds the Lua files of each service: `lua/NAME` becomes the array in `NAME.rs`.

#[path = "../runtime/lualib/embed.rs"]
mod embed;

use std::path::PathBuf;
use std::{env, fs};

use embed::{embedded, lua_files, source_entries};

fn main() {
    println!("cargo:rerun-if-changed=lua");
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    for service in source_entries(&root.join("lua")).into_iter().filter(|entry| entry.is_dir()) {
        let file = out.join(service.file_name().expect("has a name")).with_extension("rs");
        fs::write(file, embedded(&lua_files(&service, &[]))).expect("write the embedded files");
    }
}
