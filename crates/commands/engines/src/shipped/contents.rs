//! The texts of the shipped applications. An installed command embeds them. `./splay` builds with `SPLAY_CHECKOUT`, and that
//! command reads them from the checkout, so that a change of an application needs no build.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use splay_runtime::registry::Source;
use splay_simulator::recording::hash;

use super::listing::file_names;
use super::{Application, FigureFile};

static EMBEDDED: &[Source] = include!(concat!(env!("OUT_DIR"), "/applications.rs"));

/// A detached command finds a copy of the checkout's applications here, relative to the parent of its own folder.
pub const COPIED_FOLDER: &str = "applications";

/// Each file by its path in apps/.
pub static FILES: LazyLock<Vec<Source>> =
    LazyLock::new(|| checkout_folder().map_or_else(|| EMBEDDED.to_vec(), |folder| read(&folder)));

/// `None`: this build embeds the applications.
pub fn checkout_folder() -> Option<PathBuf> {
    let original = Path::new(option_env!("SPLAY_CHECKOUT")?).join("apps");
    let copy = std::env::current_exe().ok().and_then(|own| Some(own.ancestors().nth(2)?.join(COPIED_FOLDER)));
    Some(copy.filter(|copy| copy.is_dir()).unwrap_or(original))
}

/// In the order of their names.
pub static APPLICATIONS: LazyLock<Vec<Application>> = LazyLock::new(|| {
    let application = |(path, text): &Source| {
        let name = path.strip_suffix(".lua").filter(|name| !name.contains('/'))?;
        let source =
            str::from_utf8(text).unwrap_or_else(|_| String::from_utf8_lossy(text).into_owned().leak());
        Some(Application { name, source })
    };
    let mut all: Vec<Application> = FILES.iter().filter_map(application).collect();
    all.sort_by_key(|application| application.name);
    all
});

pub static FIGURE_FILES: LazyLock<Vec<FigureFile>> = LazyLock::new(|| {
    let in_folders = FILES.iter().filter(|(name, _)| name.contains('/') && !name.starts_with("bench/"));
    in_folders.map(|&(name, content)| FigureFile { name, content }).collect()
});

/// A number that changes with the name or the text of any file.
pub fn digest(files: &[Source]) -> u64 {
    let hashes = files.iter().flat_map(|(name, text)| [hash(name.as_bytes()), hash(text)]);
    hash(&hashes.flat_map(u128::to_le_bytes).collect::<Vec<u8>>()) as u64
}

#[allow(clippy::print_stderr, reason = "commands that need no application go on")]
fn read(folder: &Path) -> Vec<Source> {
    if let Err(error) = fs::read_dir(folder) {
        eprintln!("splay: this build takes the applications from {}: {error}", folder.display());
        return Vec::new();
    }
    let mut files: Vec<Source> = Vec::new();
    for name in file_names(folder) {
        let path = folder.join(&name);
        match fs::read(&path) {
            Ok(text) => files.push((name.leak(), text.leak())),
            Err(error) => eprintln!("splay: cannot read {}: {error}", path.display()),
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checkout_has_the_embedded_files() {
        assert!(read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../apps")) == EMBEDDED);
    }

    #[test]
    fn an_edit_changes_the_digest_and_a_stray_file_does_not() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("ring/runs")).unwrap();
        let after = |name: &str, text: &str| {
            fs::write(folder.path().join(name), text).unwrap();
            digest(&read(folder.path()))
        };
        let first = after("ring.lua", "print(1)");
        assert_eq!(after("ring/runs/samples.csv", "1"), first);
        let second = after("ring.lua", "print(2)");
        assert_ne!(second, first);
        assert_ne!(after("ring/hops.csv", "1"), second);
    }
}
