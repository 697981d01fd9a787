//! The archives in which a detached command gets its files and returns its results.

use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use splay_engines::shipped;
use splay_model::quantity::size_text;

use super::names::WORK;

/// A larger working folder is more likely a home directory than a study.
const MAX_BYTES: u64 = 256 << 20;

type Builder = tar::Builder<GzEncoder<File>>;

fn create(path: &Path) -> io::Result<Builder> {
    Ok(Builder::new(GzEncoder::new(File::create(path)?, Compression::fast())))
}

/// Packs the working folder. Of the results in `runs`, it takes only the folders in `stored`.
pub fn pack_inputs(runs: &Path, stored: &[PathBuf], path: &Path) -> io::Result<()> {
    let (mut paths, mut bytes) = (Vec::new(), 0);
    list(Path::new("."), &Path::new(".").join(runs), &mut paths, &mut bytes)?;
    let mut archive = create(path)?;
    for path in paths {
        let added = archive.append_path_with_name(&path, Path::new(WORK).join(&path));
        added.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    }
    if let Some(folder) = shipped::checkout_folder() {
        archive.append_dir_all(shipped::COPIED_FOLDER, folder)?;
    }
    archive.follow_symlinks(false);
    for folder in stored.iter().filter(|folder| folder.is_dir()) {
        archive.append_dir_all(Path::new(WORK).join(folder), folder)?;
    }
    archive.into_inner()?.finish().map(drop)
}

/// Leaves out hidden files, which may be keys, and caches such as Cargo's `target`.
fn list(folder: &Path, runs: &Path, paths: &mut Vec<PathBuf>, bytes: &mut u64) -> io::Result<()> {
    paths.push(folder.to_owned());
    for entry in fs::read_dir(folder)? {
        let (name, path) = entry.map(|entry| (entry.file_name(), entry.path()))?;
        if name.as_bytes().starts_with(b".") || path == runs || path.join("CACHEDIR.TAG").exists() {
            continue;
        }
        if path.is_dir() {
            list(&path, runs, paths, bytes)?;
        } else if path.is_file() {
            *bytes += path.metadata()?.len();
            if *bytes > MAX_BYTES {
                let (limit, path) = (size_text(MAX_BYTES), path.display());
                return Err(io::Error::other(format!(
                    "it exceeds {limit} at {path}; run the command in a folder of its own"
                )));
            }
            paths.push(path);
        }
    }
    Ok(())
}

pub fn pack_results(runs: &Path, path: &Path) -> io::Result<()> {
    fs::create_dir_all(runs)?;
    let mut archive = create(path)?;
    archive.follow_symlinks(false);
    archive.append_dir_all("", runs)?;
    archive.into_inner()?.finish().map(drop)
}

/// No entry can lead out of the folder.
pub fn unpack(path: &Path, folder: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(path)?));
    archive.unpack(folder)?;
    // The checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
}
