//! The files that a folder or a pattern of the shell stands for.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use crate::caller;
use crate::file_state::Stamp;

/// Of a larger folder, only its own names count.
const MAX_ENTRIES: usize = 10_000;

#[derive(Debug)]
pub struct Listing {
    /// Files and folders, sorted.
    pub entries: Vec<PathBuf>,
    /// `false`: only the names count.
    pub has_contents: bool,
}

impl Listing {
    /// Lists everything below a folder, or else what matches a pattern.
    pub fn of(path: &Path) -> Listing {
        let mut listing = caller::as_host(|| {
            if !path.is_dir() {
                let options =
                    glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
                let matches = glob::glob_with(&path.to_string_lossy(), options).into_iter().flatten();
                return Listing { entries: matches.flatten().collect(), has_contents: true };
            }
            // The working folder also has the results, and the experiment's own file.
            let working = std::env::current_dir().unwrap_or_default();
            let holds_results = path.canonicalize().is_ok_and(|folder| working.starts_with(folder));
            match (!holds_results).then(|| everything_below(path)).flatten() {
                Some(entries) => Listing { entries, has_contents: true },
                None => Listing { entries: names_in(path), has_contents: false },
            }
        });
        listing.entries.sort_unstable();
        listing
    }

    pub fn stamp(&self) -> Stamp {
        let mut hasher = DefaultHasher::new();
        for entry in &self.entries {
            (entry.file_name(), self.has_contents.then(|| Stamp::of(entry))).hash(&mut hasher);
        }
        Stamp::Listing(hasher.finish())
    }
}

fn names_in(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn everything_below(folder: &Path) -> Option<Vec<PathBuf>> {
    let walk = walkdir::WalkDir::new(folder).min_depth(1).into_iter().flatten();
    let entries: Vec<PathBuf> = walk.take(MAX_ENTRIES + 1).map(walkdir::DirEntry::into_path).collect();
    (entries.len() <= MAX_ENTRIES).then_some(entries)
}
