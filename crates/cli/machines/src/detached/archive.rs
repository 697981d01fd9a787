//! The archives in which a detached command gets its files and returns its results.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use crate::detached_plan::names::WORK;

fn create<W: Write>(output: W) -> tar::Builder<GzEncoder<W>> {
    tar::Builder::new(GzEncoder::new(output, Compression::fast()))
}

/// Packs these parts of the working folder, and the folders of results in `stored`.
pub fn pack_inputs(paths: &[PathBuf], stored: &[PathBuf], path: &Path) -> io::Result<()> {
    let mut archive = create(File::create(path)?);
    archive.append_dir(WORK, ".")?;
    for path in paths {
        let added = archive.append_path_with_name(path, Path::new(WORK).join(path));
        added.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    }
    archive.follow_symlinks(false);
    for folder in stored.iter().filter(|folder| folder.is_dir()) {
        archive.append_dir_all(Path::new(WORK).join(folder), folder)?;
    }
    archive.into_inner()?.finish().map(drop)
}

pub fn pack_results(runs: &Path, output: impl Write) -> io::Result<()> {
    let mut archive = create(output);
    archive.follow_symlinks(false);
    if runs.try_exists()? {
        archive.append_dir_all("", runs)?;
    }
    archive.into_inner()?.finish()?.flush()
}

/// No entry can lead out of the folder.
pub fn unpack(input: impl Read, folder: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(GzDecoder::new(input));
    archive.unpack(folder)?;
    // The checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
}

/// Copies unpacked results into the user's folder. Each file and each new folder appears atomically, so an interruption can't leave
/// half a run behind. Returns a file that was changed after `since`, if it has replaced one.
pub fn merge(from: &Path, into: &Path, since: SystemTime) -> io::Result<Option<PathBuf>> {
    fs::create_dir_all(into)?;
    let mut replaced = None;
    for entry in fs::read_dir(from)? {
        let (source, path) = entry.map(|entry| (entry.path(), into.join(entry.file_name())))?;
        let partial = into.join(format!(".partial-{:08x}", rand::random::<u32>()));
        if let Ok(target) = source.read_link() {
            // Only links such as `latest`, which stay in their folder.
            if target.file_name() == Some(target.as_os_str()) {
                let _ = fs::remove_file(&path);
                std::os::unix::fs::symlink(target, path)?;
            }
        } else if source.is_dir() && !path.exists() {
            merge(&source, &partial, since)?;
            fs::rename(partial, path)?;
        } else if source.is_dir() {
            replaced = replaced.or(merge(&source, &path, since)?);
        } else {
            let is_newer = path.metadata().and_then(|old| old.modified()).is_ok_and(|at| at > since);
            // The user's folder may link to another file system.
            fs::hard_link(&source, &partial).or_else(|_| fs::copy(&source, &partial).map(drop))?;
            fs::rename(partial, &path)?;
            replaced = is_newer.then_some(path).or(replaced);
        }
    }
    Ok(replaced)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn results_follow_the_links_of_the_user_and_name_a_newer_file() {
        let [from, into, scratch] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        fs::create_dir(from.path().join("app")).unwrap();
        fs::write(from.path().join("app/runs.csv"), "fetched").unwrap();
        symlink("..", from.path().join("out")).unwrap();
        symlink(&scratch, into.path().join("app")).unwrap();
        let merged = || merge(from.path(), into.path(), SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!([merged(), merged()], [None, Some(into.path().join("app/runs.csv"))]);
        assert!(scratch.path().join("runs.csv").exists() && !into.path().join("out").exists());
    }
}
