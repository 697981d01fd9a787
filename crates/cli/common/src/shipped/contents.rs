//! Sorts the embedded files of apps/ into applications and the files that belong to them.

use std::sync::LazyLock;

use splay_runtime::registry::{Source, bundled_files};
use splay_simulator::recording::hash;

use super::{Application, FigureFile};

/// In the order of their names.
pub static APPLICATIONS: LazyLock<Vec<Application>> = LazyLock::new(|| {
    let application = |(path, text): &Source| {
        let name = path.strip_suffix(".lua").filter(|name| !name.contains('/'))?;
        let source =
            str::from_utf8(text).unwrap_or_else(|_| String::from_utf8_lossy(text).into_owned().leak());
        Some(Application { name, source })
    };
    let mut all: Vec<Application> = bundled_files().iter().filter_map(application).collect();
    all.sort_by_key(|application| application.name);
    all
});

pub static FIGURE_FILES: LazyLock<Vec<FigureFile>> = LazyLock::new(|| {
    let in_folders = bundled_files()
        .iter()
        .filter(|(name, _)| name.split_once('/').is_some_and(|(folder, _)| super::find(folder).is_some()));
    in_folders.map(|&(name, content)| FigureFile { name, content }).collect()
});

/// A number that changes with the name or the text of any file.
pub fn digest(files: &[Source]) -> u64 {
    let hashes = files.iter().flat_map(|(name, text)| [hash(name.as_bytes()), hash(text)]);
    hash(&hashes.flat_map(u128::to_le_bytes).collect::<Vec<u8>>()) as u64
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn the_checkout_has_the_embedded_files() {
        let apps = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../apps");
        assert!(bundled_files().len() > APPLICATIONS.len());
        for (name, content) in bundled_files() {
            assert!(fs::read(apps.join(name)).unwrap() == *content, "{name}");
        }
    }

    #[test]
    fn an_edit_changes_the_digest() {
        let first = digest(&[("ring.lua", b"print(1)")]);
        assert_ne!(digest(&[("ring.lua", b"print(2)")]), first);
        assert_ne!(digest(&[("ring.lua", b"print(1)"), ("ring/hops.csv", b"1")]), first);
    }
}
