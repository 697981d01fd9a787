//! Tests that the build scripts ignore what editors and runs leave among the sources.

#[path = "../../../runtime/lualib/source_entries.rs"]
mod source_entries;

use std::fs;

#[test]
fn only_sources_are_embedded() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    for name in ["chord", "runs"] {
        fs::create_dir(path(name)).unwrap();
    }
    for name in ["chord.lua", "hops.csv", "chord.lua~", "#chord.lua#", "._chord.lua", "plot.svg"] {
        fs::write(path(name), "").unwrap();
    }
    for name in [".#chord.lua", "gone.lua"] {
        std::os::unix::fs::symlink("nowhere", path(name)).unwrap();
    }
    assert_eq!(source_entries::source_entries(folder.path()), ["chord", "chord.lua", "hops.csv"].map(path));
}
