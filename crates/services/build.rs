//! Embeds the Lua files of each service: `lua/NAME` becomes the array in `NAME.rs`.

#[path = "../runtime/embed.rs"]
mod embed;

use std::path::PathBuf;
use std::{env, fs};

use embed::{embedded, lua_files};

fn main() {
    println!("cargo:rerun-if-changed=lua");
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    for service in fs::read_dir(root.join("lua")).expect("read the folder lua") {
        let service = service.expect("directory entry");
        let file = out.join(service.file_name()).with_extension("rs");
        fs::write(file, embedded(&lua_files(&service.path(), &[]))).expect("write the embedded files");
    }
}
