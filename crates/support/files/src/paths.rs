//! Works on the text of paths, without looking at the disk.

use std::path::{Component, Path, PathBuf};

/// Removes a leading `./`, so that both spellings of a path compare as equal.
pub fn plain(path: &Path) -> &Path {
    path.strip_prefix(".").unwrap_or(path)
}

/// The folder of a program, as `require` writes it.
pub fn folder_of(program: &Path) -> &Path {
    program.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Removes each `..` from an absolute path, along with the name before it.
pub fn without_parents(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            result.pop();
        } else {
            result.push(part);
        }
    }
    result
}

/// Files of the kernel are no inputs. The own folders of simulated instances are below /proc too.
pub fn is_of_kernel(path: &Path) -> bool {
    ["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder))
}

/// Whether a file is a table of results. A program that opens one for reading is taken to look whether it needs a header.
pub fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "csv" || ending == "tsv")
}
