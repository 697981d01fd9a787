//! Embeds the applications of apps/ with the figures of their papers.

#[path = "../runtime/source_entries.rs"]
mod source_entries;

use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::{env, fs};

use source_entries::source_entries;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let apps = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("set by cargo")).join("../../apps");
    let apps = apps.canonicalize().expect("the folder of the applications");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    fs::write(out.join("applications.rs"), applications(&apps)).expect("write the generated list");
}

/// The lists of applications and of the files of their figures as Rust code, in the order of their names, and a digest of all.
fn applications(folder: &Path) -> String {
    println!("cargo:rerun-if-changed={}", folder.display());
    let mut files = source_entries(folder);
    files.retain(|file| file.is_file() && file.extension().is_some_and(|extension| extension == "lua"));
    let mut digest = DefaultHasher::new();
    let mut names = Vec::new();
    let mut code = String::from("static APPLICATIONS: &[Application] = &[\n");
    for file in files {
        println!("cargo:rerun-if-changed={}", file.display());
        fs::read(&file).expect("read an application").hash(&mut digest);
        let name = file.file_stem().expect("has a name").to_string_lossy();
        names.push(name.clone().into_owned());
        let path = file.display().to_string();
        writeln!(code, "    Application {{ name: {name:?}, source: include_str!({path:?}) }},")
            .expect("to a string");
    }
    writeln!(code, "];\nstatic FIGURE_FILES: &[FigureFile] = &[").expect("to a string");
    for application in &names {
        let folder = folder.join(application);
        if !folder.is_dir() {
            continue;
        }
        for file in source_entries(&folder).into_iter().filter(|file| file.is_file()) {
            println!("cargo:rerun-if-changed={}", file.display());
            fs::read(&file).expect("read a file of a figure").hash(&mut digest);
            let name = file.file_name().expect("has a name").to_string_lossy();
            let (name, path) = (format!("{application}/{name}"), file.display().to_string());
            writeln!(code, "    FigureFile {{ name: {name:?}, content: include_bytes!({path:?}) }},")
                .expect("to a string");
        }
    }
    writeln!(code, "];\nconst DIGEST: &str = \"{:016x}\";", digest.finish()).expect("to a string");
    code
}
