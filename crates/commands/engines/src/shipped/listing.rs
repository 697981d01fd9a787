//! Lists the files of apps/, for the build script and for a command that reads its checkout.

#[path = "../../../../lua/lualib/source_entries.rs"]
mod source_entries;

use std::path::Path;

use source_entries::source_entries;

/// The relative paths of each application, of the files in the folder of its name, and of the test benches.
pub fn file_names(folder: &Path) -> Vec<String> {
    let mut files = Vec::new();
    for program in source_entries(folder) {
        if program.extension().is_some_and(|extension| extension == "lua") {
            let figures = program.with_extension("");
            files.push(program);
            if figures.is_dir() {
                files.extend(source_entries(&figures));
            }
        }
    }
    if folder.join("bench").is_dir() {
        files.extend(source_entries(&folder.join("bench")));
    }
    files.retain(|file| file.is_file());
    files.iter().filter_map(|file| Some(file.strip_prefix(folder).ok()?.to_str()?.to_owned())).collect()
}
