//! Embeds the libraries of lualib/, its annotations of native objects, and the applications of apps/.

mod embed;

use std::path::{Path, PathBuf};
use std::{env, fs};

use embed::{embedded, lua_files, source_entries};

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
    let applications = application_files(&root.with_file_name("apps"));
    fs::write(out.join("applications.rs"), embedded(&applications)).expect("write generated list");
}

/// The applications and the files in their folders, named by their paths in apps/.
fn application_files(apps: &Path) -> Vec<(String, PathBuf)> {
    println!("cargo:rerun-if-changed={}", apps.display());
    let mut files = Vec::new();
    for entry in source_entries(apps) {
        if entry.is_dir() {
            files.extend(source_entries(&entry).into_iter().filter(|file| file.is_file()));
        } else if entry.extension().is_some_and(|extension| extension == "lua") {
            files.push(entry);
        }
    }
    let name = |file: &Path| file.strip_prefix(apps).expect("it is in apps/").display().to_string();
    files.into_iter().map(|file| (name(&file), file)).collect()
}
